/* Peers, their flows, and the streams that those copy. */
#include "base/hash.h"
#include "base/view.h"
#include "catalyst/sites/link/internal.h"

enum { RETRY_MIN_MS = 100, RETRY_MAX_MS = 10000, DEDUPE_MS = 120000 };

void *cat_named_find(const struct chassis_table *table, struct chassis_view name)
{
    struct cat_named *named =
        chassis_table_chain(table, (uint32_t)chassis_fnv1a(name.data, name.len));
    while (named != NULL && !chassis_view_is(name, named->name)) {
        named = named->chain.next;
    }
    return named;
}

void *cat_named_add(struct chassis_table *table, struct chassis_view name, size_t size)
{
    struct cat_named *named = chassis_base_zalloc(size + name.len + 1);
    named->name = memcpy((char *)named + size, name.data, name.len);
    chassis_table_add(table, &named->chain, (uint32_t)chassis_fnv1a(name.data, name.len));
    return named;
}

void cat_text_set(char **text, const char *to)
{
    size_t size = to != NULL && to[0] != '\0' ? strlen(to) + 1 : 0;
    char *copy = size != 0 ? memcpy(chassis_base_alloc(size), to, size) : NULL;
    free(*text);
    *text = copy;
}

void cat_links_release(struct cat_links *all)
{
    if (--all->holds == 0 && all->closed != NULL) {
        chassis_defer(all->o.loop, &all->task);
    }
}

struct cat_peer *cat_peer_of(struct cat_links *all, struct chassis_view name)
{
    struct cat_peer *peer = cat_named_find(&all->peers, name);
    if (peer == NULL) {
        peer = cat_named_add(&all->peers, name, sizeof *peer);
        peer->all = all;
    }
    return peer;
}

/* ---- streams ---- */

struct cat_copied *cat_copied_of(struct cat_links *all, struct chassis_view name)
{
    struct cat_copied *stream = cat_named_find(&all->streams, name);
    if (stream == NULL) {
        stream = cat_named_add(&all->streams, name, sizeof *stream);
        stream->all = all;
    }
    return stream;
}

static void on_created(void *data, int status, const struct chassis_error *err)
{
    struct cat_copied *stream = data;
    stream->creating = false;
    cat_frame_text(chassis_view_str(status != 0 ? chassis_error_text(err) : ""), stream->failure,
                   sizeof stream->failure);
    if (status == 0 && !stream->all->o.centre && stream->all->closed == NULL) {
        chassis_post_after(stream->all->o.loop, &stream->all->timer, 0); /* to note its number */
    }
    cat_links_release(stream->all);
}

bool cat_link_routes_have(const struct cat_link_routes *routes, const char *stream, bool up)
{
    for (uint32_t i = 0; i < routes->n; i++) {
        if (routes->list[i].up == up && strcmp(routes->list[i].stream, stream) == 0) {
            return true;
        }
    }
    return false;
}

/* A class brings up the events of microcontrollers by naming this stream, so that nobody has to give
 * each board a rule. */
static bool is_for_devices(const struct cat_copied *stream)
{
    const struct cat_link_routes *routes = stream->all->routes; /* a centre has none */
    return routes != NULL && strcmp(stream->named.name, "devices") == 0 &&
           cat_link_routes_have(routes, "devices", true);
}

static void create(struct cat_copied *stream)
{
    struct cat_selection devices = {.source = chassis_view_str("/devices/>")};
    struct cat_links *all = stream->all;
    const struct cat_stream_config config = {.name = chassis_view_str(stream->named.name),
                                             .takes = {&devices, is_for_devices(stream) ? 1 : 0},
                                             .bytes_max = all->o.stream_bytes_max,
                                             .dedupe_ms = DEDUPE_MS};
    stream->creating = true;
    all->holds++;
    cat_stream_create(all->o.broker, &config, on_created, stream);
}

int cat_copied_get(struct cat_copied *stream, struct cat_stream_info *ret_info,
                   struct chassis_error *err)
{
    const char *name = stream->named.name;
    int rc = cat_stream_get(stream->all->o.broker, chassis_view_str(name), ret_info, err);
    if (rc == 0 && !chassis_view_is(ret_info->config.backend, "journal")) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "stream '%s' must have the backend 'journal' to be copied", name);
    }
    if (rc != CHASSIS_NOT_FOUND) {
        return rc;
    }
    if (!stream->creating && stream->all->closed == NULL) {
        create(stream);
    }
    if (stream->failure[0] != '\0') {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "create stream '%s': %s", name,
                                 stream->failure);
    }
    return chassis_error_set(err, CHASSIS_BUSY, "stream '%s' is being created", name);
}

/* ---- flows ---- */

struct cat_flow *cat_flow_find(const struct cat_peer *peer, const struct cat_copied *stream,
                               bool sends)
{
    struct cat_flow *f = peer != NULL ? peer->flows : NULL;
    while (f != NULL && (f->stream != stream || f->sends != sends)) {
        f = f->next;
    }
    return f;
}

struct cat_flow *cat_flow_of(struct cat_peer *peer, struct chassis_view name, bool sends)
{
    struct cat_copied *stream = cat_copied_of(peer->all, name);
    struct cat_flow *f = cat_flow_find(peer, stream, sends);
    if (f != NULL) {
        return f;
    }
    f = chassis_base_zalloc(sizeof *f);
    f->next = peer->flows;
    f->peer = peer;
    f->stream = stream;
    f->sends = sends;
    f->backoff = (struct backoff){.min_ms = RETRY_MIN_MS, .max_ms = RETRY_MAX_MS};
    chassis_list_init(&f->dirty);
    (sends ? cat_outflow_init : cat_inflow_init)(f);
    peer->flows = f;
    return f;
}

void cat_flow_changed(struct cat_flow *f)
{
    if (chassis_list_empty(&f->dirty)) {
        chassis_list_append(&f->peer->all->dirty, &f->dirty);
    }
}

static void set_refusal(struct cat_flow *f, const char *text)
{
    cat_text_set(&f->refusal, text);
    if (f->sends) {
        f->out.refuses = f->refusal != NULL;
    } else {
        f->in.stored_due = true;
    }
    cat_link_wake(f->link);
}

void cat_flow_wait(struct cat_flow *f, const struct chassis_error *why)
{
    struct cat_links *all = f->peer->all;
    if (all->closed != NULL) {
        return;
    }
    if (why->code != CHASSIS_BUSY && f->refusal == NULL) {
        char text[CAT_LINK_TEXT_SIZE];
        cat_frame_text(chassis_view_str(chassis_error_text(why)), text, sizeof text);
        chassis_log_warn(all->o.log, "a stream cannot be copied for now",
                         chassis_f_str("peer", f->peer->named.name),
                         chassis_f_view("stream", cat_flow_stream(f)), chassis_f_str("why", text));
        set_refusal(f, text);
    }
    chassis_post_after(all->o.loop, &f->retry, backoff_next_ns(&f->backoff, &all->prng));
}

void cat_flow_goes_on(struct cat_flow *f)
{
    backoff_reset(&f->backoff);
    if (f->refusal != NULL) {
        set_refusal(f, NULL);
    }
}
