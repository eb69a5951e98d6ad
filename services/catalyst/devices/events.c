/* CloudEvents from devices, and about them. */
#include "base/hex.h"
#include "base/json_lex.h"
#include "base/prng.h"
#include "catalyst/devices/internal.h"
#include "catalyst/event/build.h"

#define SOURCE        "/devices/"
#define YEAR_10000_MS UINT64_C(253402300800000)

struct batch {
    struct cat_publish publish;
    struct cat_publish_order order; /* separate, to wait for no other producer */
    struct cat_device *device;
    struct cat_device_mark *mark; /* stays where it is while the device is held */
    uint64_t sequences[CAT_MARK_WINDOW];
    struct chassis_buf bytes[CAT_MARK_WINDOW];
    struct cat_publish_event events[];
};

struct cat_device_mark *cat_device_mark(struct cat_device *d, uint64_t store)
{
    for (size_t i = 0; i < d->n_marks; i++) {
        if (d->marks[i].store == store) {
            return &d->marks[i];
        }
    }
    return NULL;
}

uint64_t cat_device_stored_so_far(const struct cat_device *d, struct cat_device_mark *marks)
{
    uint64_t n = 0;
    for (uint32_t i = 0; d->publishing != NULL && i < d->publishing->n_events; i++) {
        const struct batch *b = chassis_container_of(d->publishing, struct batch, publish);
        if (b->events[i].status == 0 && b->events[i].sequence != 0) {
            n += cat_mark_add(&marks[b->mark - d->marks], b->sequences[i]);
        }
    }
    return n;
}

static void on_published(struct cat_publish *publish)
{
    struct batch *b = chassis_container_of(publish, struct batch, publish);
    struct cat_device *d = b->device;
    uint64_t stored = 0, lost = 0;
    bool withheld = false;
    if (d->publishing == publish) {
        d->publishing = NULL;
    }
    for (uint32_t i = 0; i < publish->n_events; i++) {
        if (b->mark != NULL && b->events[i].status == 0) {
            stored += cat_mark_add(b->mark, b->sequences[i]);
        } else if (b->mark != NULL && b->events[i].status == CHASSIS_TOO_LARGE) {
            lost += cat_mark_add(b->mark, b->sequences[i]);
        }
        withheld = withheld || b->events[i].withheld;
        chassis_buf_fini(&b->bytes[i]);
    }
    if (publish->err.code != 0) {
        cat_device_warn(d, "an event was not stored", chassis_error_text(&publish->err));
    } else if (withheld) {
        cat_device_warn(d, "an event was kept out of a stream that takes its type",
                        "under strict access rules the stream needs a rule that names devices, "
                        "such as --take 'source=" SOURCE ">,type=TYPE'");
    }
    d->row.stored += stored;
    d->dirty = d->dirty || stored != 0;
    chassis_counter_add(d->all->metrics.stored, stored);
    cat_device_lose(d, lost);
    cat_devices_release(d->all, d);
    free(b);
}

static struct batch *batch_new(struct cat_device *d, size_t n)
{
    struct batch *b = chassis_base_zalloc(sizeof *b + n * sizeof b->events[0]);
    b->device = d;
    b->publish =
        (struct cat_publish){.events = b->events, .order = &b->order, .done = on_published};
    cat_devices_hold(d->all, d);
    return b;
}

static bool is_json(struct chassis_view text)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct lexer l = {text.data, text.data, text.data + text.len, &arena,
                      &(struct chassis_error){0}};
    bool valid = lex_skip(&l, 0) == 0 && lex_peek(&l) == 0 && l.p == l.end;
    chassis_arena_fini(&arena);
    return valid;
}

/* Data that should be JSON but is not is kept as bytes. */
static int batch_add(struct batch *b, const char *source, const char *id,
                     const struct cat_device_event *e, struct chassis_error *err)
{
    uint32_t i = b->publish.n_events;
    struct chassis_buf *out = &b->bytes[i];
    struct cat_value subject = cat_value_string(chassis_view_str(b->device->name));
    if (e->type.len > CAT_DEVICE_WORD_MAX || e->data.len > CAT_DEVICE_EVENT_MAX) {
        return chassis_error_set(err, CHASSIS_TOO_LARGE,
                                 "its type may have %d bytes and its data %d", CAT_DEVICE_WORD_MAX,
                                 CAT_DEVICE_EVENT_MAX);
    }
    cat_event_build(&(struct cat_event_parts){.id = chassis_view_str(id),
                                              .source = chassis_view_str(source),
                                              .type = e->type},
                    out);
    if (b->mark == NULL) {
        cat_build_attribute(out, chassis_view_str("subject"), &subject);
    }
    if (e->time_ms != 0 && e->time_ms < YEAR_10000_MS) {
        struct cat_value time = cat_value_timestamp((int64_t)(e->time_ms / 1000),
                                                    (int32_t)(e->time_ms % 1000 * 1000000));
        cat_build_attribute(out, chassis_view_str("time"), &time);
    }
    if (e->data.len != 0) {
        bool json = !e->binary && is_json(e->data);
        struct cat_value media = cat_value_string(
            chassis_view_str(json ? "application/json" : "application/octet-stream"));
        cat_build_attribute(out, chassis_view_str("datacontenttype"), &media);
        cat_build_data(out, json ? CAT_DATA_TEXT : CAT_DATA_BINARY, e->data);
    }
    int rc = cat_event_parse(chassis_buf_view(out), &b->events[i].event, err);
    if (rc != 0) {
        chassis_buf_fini(out);
        return rc;
    }
    b->sequences[b->publish.n_events++] = e->sequence;
    return 0;
}

static uint64_t time_of(const struct cat_exchange *x, const struct cat_device_event *e)
{
    uint64_t age_ms = x->uptime_ms - e->uptime_ms;
    bool computable = e->boot == x->boot && e->uptime_ms <= x->uptime_ms && age_ms < x->came_ms;
    return e->time_ms == 0 && computable ? x->came_ms - age_ms : e->time_ms;
}

void cat_device_publish(struct cat_device *d, const struct cat_exchange *x)
{
    char source[sizeof SOURCE + CAT_DEVICE_NAME_MAX], id[40];
    struct batch *b = batch_new(d, x->n_events < CAT_MARK_WINDOW ? x->n_events : CAT_MARK_WINDOW);
    b->mark = cat_device_mark(d, x->store);
    uint64_t expected = b->mark->sequence + 1, end = expected + CAT_MARK_WINDOW, lost = 0;
    snprintf(source, sizeof source, SOURCE "%s", d->name);
    for (size_t i = 0; i < x->n_events && expected < end && x->events[i].sequence <= expected;
         i++) {
        struct chassis_error err = {0};
        struct cat_device_event e = x->events[i];
        e.time_ms = time_of(x, &e);
        snprintf(id, sizeof id, "%016" PRIx64 "-%" PRIu64, x->store, e.sequence);
        if (e.sequence < expected || cat_mark_has(b->mark, e.sequence)) {
            chassis_counter_add(d->all->metrics.repeated, 1);
        } else if (batch_add(b, source, id, &e, &err) != 0) {
            cat_device_warn(d, "an event is refused permanently", chassis_error_text(&err));
            lost += cat_mark_add(b->mark, e.sequence);
        }
        expected += e.sequence == expected;
    }
    cat_device_lose(d, lost);
    /* A device chooses its types, so a rule on a type alone would let it pose as a service. */
    const struct cat_devices_options *o = &d->all->options;
    if (o->has_strict_rules != NULL && o->has_strict_rules(o->rules_data)) {
        b->publish.source_prefix = chassis_view_str(SOURCE);
    }
    d->publishing = &b->publish;
    cat_publish(d->all->options.broker, &b->publish);
}

void cat_devices_recover(struct cat_devices *all, const struct cat_log_event *stored)
{
    struct cat_event e;
    char source[sizeof SOURCE + CAT_DEVICE_NAME_MAX + 1], id[40];
    uint64_t store;
    if (cat_event_parse(stored->bytes, &e, NULL) != 0 ||
        !chassis_view_starts_with(e.source, chassis_view_str(SOURCE)) ||
        cat_event_is_forwarded(&e)) { /* a site may claim any source */
        return;
    }
    snprintf(source, sizeof source, "%.*s", CHASSIS_VIEW_ARG(e.source));
    snprintf(id, sizeof id, "%.*s", CHASSIS_VIEW_ARG(e.id));
    struct cat_device *d = cat_device_find(all, source + strlen(SOURCE));
    if (d == NULL || !hex_number(id, 16, HEX_LOWER_CASE, &store) || id[16] != '-') {
        return;
    }
    struct cat_device_mark *mark = cat_device_mark(d, store);
    uint64_t sequence = strtoull(id + 17, NULL, 10);
    if (mark != NULL && sequence <= INT64_MAX) {
        d->row.stored += cat_mark_add(mark, sequence);
        d->dirty = true;
    }
}

void cat_device_announce(struct cat_device *d, const char *what, uint64_t value)
{
    uint8_t random[16];
    char id[2 * sizeof random + 1], type[32], data[48];
    struct batch *b = batch_new(d, 1);
    chassis_base_random_bytes(random, sizeof random);
    hex_encode(random, sizeof random, id);
    snprintf(type, sizeof type, "draft.device.%s", what);
    snprintf(data, sizeof data, "{\"%s\":%" PRIu64 "}", what, value);
    struct cat_device_event e = {.type = chassis_view_str(type), .data = chassis_view_str(data)};
    int rc = batch_add(b, "/catalyst/devices", id, &e, NULL);
    CHASSIS_ASSERT(rc == 0);
    cat_publish(d->all->options.broker, &b->publish);
}

void cat_device_lose(struct cat_device *d, uint64_t n)
{
    if (n != 0) {
        d->row.lost += n;
        d->dirty = d->must_save = true;
        chassis_counter_add(d->all->metrics.lost, n);
        cat_device_save(d, NULL); /* the next exchange tries again */
        cat_device_announce(d, "lost", n);
    }
}
