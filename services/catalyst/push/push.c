#include "catalyst/push/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "config/redact.h"

CONFIG_TABLE(cat_push_keys, cat_push_options, CAT_PUSH_KEYS);

int cat_push_load(struct cat_push *push, struct chassis_error *err)
{
    return push->client != NULL
               ? 0
               : chassis_fetch_open(push->options.loop, "draft-catalyst", &push->client, err);
}

/* ---- groups ---- */

static char *text_of(struct chassis_view view)
{
    char *text = chassis_base_alloc(view.len + 1);
    memcpy(text, view.len != 0 ? (const void *)view.data : "", view.len);
    text[view.len] = '\0';
    return text;
}

static char *authorization_of(struct cat_push *push, const struct cat_push_config *config)
{
    struct chassis_buf secret = {0}, out = {0};
    struct chassis_error err = {0};
    char *name = text_of(config->token_secret);
    chassis_buf_append_str(&out, "");
    if (name[0] != '\0') {
        int rc = push->options.secret != NULL
                     ? push->options.secret(push->options.secret_data, name, &secret, &err)
                     : chassis_error_set(&err, CHASSIS_NOT_FOUND, "no secrets are known here");
        if (rc == 0) {
            chassis_buf_printf(&out, "Bearer %.*s", CHASSIS_VIEW_ARG(chassis_buf_view(&secret)));
        } else { /* the endpoint will refuse, which shows in the dead letters */
            chassis_log_error(push->options.log, "secret of a push group", chassis_f_err(&err),
                              chassis_f_str("secret", name));
        }
    }
    chassis_buf_fini(&secret);
    free(name);
    return (char *)out.data;
}

static struct cat_pusher *find(struct cat_push *push, struct chassis_view stream,
                               struct chassis_view name)
{
    chassis_list_foreach (it, &push->pushers) {
        struct cat_pusher *p = chassis_list_entry(it, struct cat_pusher, link);
        if (!p->gone && chassis_view_eq(chassis_view_str(p->stream), stream) &&
            chassis_view_eq(chassis_view_str(p->name), name)) {
            return p;
        }
    }
    return NULL;
}

static void configure(struct cat_pusher *p, const struct cat_group_config *config)
{
    const struct cat_push_config *c = &config->push;
    uint32_t longest = config->ack_wait_ms - config->ack_wait_ms / 10;
    free(p->url);
    free(p->authorization);
    p->url = text_of(c->url);
    chassis_buf_clear(&p->shown_url);
    config_redact_to_origin(c->url, &p->shown_url);
    p->authorization = authorization_of(p->push, c);
    p->structured = c->structured;
    p->own_backoff = config->backoff_ms.n == 0;
    p->timeout_ms = c->timeout_ms < longest ? c->timeout_ms : longest;
    p->concurrency = c->concurrency;
    p->per_minute = c->per_minute;
}

void cat_push_group(void *data, struct chassis_view stream, struct chassis_view name,
                    const struct cat_group_config *config)
{
    struct cat_push *push = data;
    struct cat_pusher *p = find(push, stream, name);
    if (config == NULL || config->push.url.len == 0 || push->closed != NULL) {
        if (p != NULL) {
            cat_pusher_let_go(p);
        }
        return;
    }
    bool known = p != NULL && p->member != NULL && p->per_minute == config->push.per_minute &&
                 chassis_view_eq(chassis_view_str(p->url), config->push.url);
    p = p != NULL ? p : cat_pusher_new(push, text_of(stream), text_of(name));
    cat_pusher_leave(p); /* rejoins with the new configuration */
    configure(p, config);
    if (known) {
        cat_pusher_join(p);
    } else if (push->groups != NULL) {
        cat_pusher_begin(p);
    }
}

/* ---- start and close ---- */

int cat_push_check_origin(const char *origin, struct chassis_error *err)
{
    return origin == NULL || origin[0] == '\0' || cat_permit_origin_valid(origin)
               ? 0
               : chassis_error_set(err, CHASSIS_CONFIG,
                                   "catalyst.push.origin: '%s' is not a name of letters, digits, "
                                   "'.', '-', '_' and ':'",
                                   origin);
}

struct cat_push *cat_push_new(const struct cat_push_options *options)
{
    struct cat_push *push = chassis_base_zalloc(sizeof *push);
    push->options = *options;
    chassis_list_init(&push->pushers);
    chassis_list_init(&push->waiting);
    if (options->origin != NULL && options->origin[0] != '\0') {
        snprintf(push->origin, sizeof push->origin, "%s", options->origin);
    } else if (gethostname(push->origin, sizeof push->origin - 1) != 0 ||
               !cat_permit_origin_valid(push->origin)) {
        snprintf(push->origin, sizeof push->origin, "catalyst");
    }
    push->pushed = chassis_counter("catalyst_pushed_total",
                                   "Events posted to push URLs and acknowledged.", NULL, 0);
    push->failed = chassis_counter("catalyst_push_failures_total",
                                   "Posts to push URLs that were not acknowledged.", NULL, 0);
    push->refused = chassis_counter("catalyst_push_unverified_total",
                                    "Times a push URL was asked and did not allow it.", NULL, 0);
    return push;
}

void cat_push_start(struct cat_push *push, struct cat_groups *groups)
{
    push->groups = groups;
    chassis_list_foreach (it, &push->pushers) {
        cat_pusher_begin(chassis_list_entry(it, struct cat_pusher, link));
    }
}

static void client_closed(void *data)
{
    struct cat_push *push = data;
    CHASSIS_ASSERT(chassis_list_empty(&push->pushers));
    push->closed(push->closed_data);
}

void cat_push_close(struct cat_push *push, void (*closed)(void *data), void *data)
{
    push->closed = closed;
    push->closed_data = data;
    chassis_list_foreach_safe (it, &push->pushers) {
        cat_pusher_let_go(chassis_list_entry(it, struct cat_pusher, link));
    }
    if (push->client != NULL) {
        chassis_fetch_close(push->client, client_closed, push);
    } else {
        closed(data);
    }
}

void cat_push_free(struct cat_push *push)
{
    free(push);
}
