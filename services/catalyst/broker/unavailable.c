/* Unavailable streams: their engine cannot be reached. Opening is tried again until it can. */
#include "catalyst/broker/internal.h"
#include "catalyst/broker/standby.h"

#define AGAIN_NS (2 * CHASSIS_NS_PER_S)

static void arm(struct cat_broker *b)
{
    if (!b->closing) {
        chassis_post_after(b->loop, &b->unavailable, AGAIN_NS);
    }
}

static void show(struct stream *s, struct cat_log *log)
{
    struct cat_broker *b = s->broker;
    uint64_t floor = 1;
    cat_catalog_number(b->catalog, CAT_ROW_FLOOR, s->number, &floor, NULL);
    bool remote = s->phase == STREAM_UNAVAILABLE;
    if (remote && --b->n_unavailable == 0) {
        chassis_log_info(b->log, "every stream is open");
        b->open_failure = (struct chassis_error){0};
    }
    cat_adopt_log(s, log, floor);
    cat_model_show(b, s);
    if (remote) {
        cat_retention_rewind(s);
    } else if (b->standby != NULL) {
        s->dedupe = cat_standby_take(b->standby, s);
    }
    cat_retention_arm(s);
    cat_retention_check(s);
    if (b->opened != NULL) {
        b->opened(b->opened_data, stream_name(s));
    }
}

void cat_broker_on_stream_opened(struct cat_broker *b,
                                 void (*opened)(void *data, struct chassis_view name), void *data)
{
    b->opened = opened;
    b->opened_data = data;
}

static void on_opened(void *data, struct cat_log *log, const struct chassis_error *err)
{
    struct stream *s = data;
    struct cat_broker *b = s->broker;
    s->changing = false;
    b->n_opening--;
    if (b->closing) {
        if (log != NULL) {
            log->ops->close(log);
        }
        cat_broker_close_if_idle(b);
        return;
    }
    if (log != NULL) {
        show(s, log);
        return;
    }
    b->open_failure = *err;
    if (!s->failure_logged) { /* once, not every two seconds */
        chassis_log_error(b->log, "a stream is unavailable: its events are refused",
                          chassis_f_view("stream", stream_name(s)), chassis_f_err(err));
        s->failure_logged = true;
    }
    if (s->phase != STREAM_UNAVAILABLE) {
        cat_model_await(b, s);
        b->n_unavailable++;
    }
    arm(b);
}

void cat_unavailable_open(struct stream *s)
{
    struct cat_broker *b = s->broker;
    struct cat_log_engine *engine;
    struct chassis_error err = {0};
    s->changing = true;
    b->n_opening++;
    if (s->phase != STREAM_UNAVAILABLE &&
        !chassis_view_eq(s->config->is.backend, chassis_view_str("journal"))) {
        cat_model_await(b, s); /* while it opens, its events must not go elsewhere */
        b->n_unavailable++;
    }
    if (cat_engine_for(b, s->config->is.backend, &engine, &err) < 0) {
        on_opened(s, NULL, &err);
    } else {
        cat_open_log(s, engine, on_opened, s);
    }
}

static void on_again(struct chassis_timer *timer)
{
    struct cat_broker *b = chassis_container_of(timer, struct cat_broker, unavailable);
    for (uint32_t i = 0; b->n_unavailable != 0 && i < b->cap_numbers; i++) {
        struct stream *s = b->by_number[i];
        if (s != NULL && s->phase == STREAM_UNAVAILABLE && !s->changing) {
            cat_unavailable_open(s);
        }
    }
}

void cat_unavailable_init(struct cat_broker *b)
{
    b->unavailable.run = on_again;
}

bool cat_broker_find_unavailable(struct cat_broker *b, struct cat_unavailable_stream *it)
{
    it->failure = b->open_failure.text;
    while (b->n_unavailable != 0 && it->next < b->cap_numbers) {
        const struct stream *s = b->by_number[it->next++];
        if (s != NULL && s->phase == STREAM_UNAVAILABLE) {
            it->name = stream_name(s);
            return true;
        }
    }
    return false;
}

int cat_stream_missing(struct cat_broker *b, struct chassis_view name, struct chassis_error *err)
{
    const struct stream *s = cat_model_find(b, name);
    if (s == NULL || s->phase != STREAM_UNAVAILABLE) {
        return cat_stream_not_found(name, err);
    }
    return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                             "stream '%.*s' is away: its backend '%.*s' cannot be reached",
                             CHASSIS_VIEW_ARG(name), CHASSIS_VIEW_ARG(s->config->is.backend));
}

int cat_stream_refuses(struct cat_broker *b, struct chassis_view name, struct chassis_error *err)
{
    const struct stream *s = cat_model_find(b, name);
    if (b->replicated && s != NULL && s->phase == STREAM_UNAVAILABLE && !s->failure_logged) {
        return chassis_error_set(err, CHASSIS_NOT_LEADER,
                                 "the new leader is still opening stream '%.*s': send again",
                                 CHASSIS_VIEW_ARG(name));
    }
    return cat_stream_missing(b, name, err);
}
