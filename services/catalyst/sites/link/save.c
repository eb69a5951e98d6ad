/* Marks become durable without a write for each event.
 *
 * A checkpoint writes the changed rows of flows. Behind them it writes the end of each stream that
 * receives. After a start those streams are read from there, and their events raise the marks.
 * A checkpoint is also made before events are removed, so those events are always there.
 */
#include "base/view.h"
#include "catalyst/broker/catalog.h"
#include "catalyst/broker/codec.h"
#include "catalyst/sites/link/internal.h"
#include "catalyst/sites/link/stamp.h"

enum { ROWS_PER_COMMIT = 256, SCAN_EVENTS_MAX = 4096 };

/* The key is the stream's name. */
#define CAT_CHECKPOINT_ROW(FIELD, RECORD, LIST, LOCAL)                                             \
    FIELD(number, U32, 1, 0)                                                                       \
    FIELD(end, U64, 1, 0)
RECORD_DEFINE(cat_checkpoint_row, 0, "the checkpoint of sites in a stream", CAT_CHECKPOINT_ROW);

#define CAT_ROUTE_ROW(FIELD, RECORD, LIST, LOCAL)                                                  \
    FIELD(stream, TEXT, 1, CAT_NAME_MAX)                                                           \
    FIELD(up, BOOL, 1, 0)
RECORD_DEFINE(cat_route_row, 0, "a stream of a site", CAT_ROUTE_ROW);

/* The key is CAT_LINK_CENTRE. */
#define CAT_ROUTES_ROW(FIELD, RECORD, LIST, LOCAL)                                                 \
    LIST(routes, cat_route_row, 1, CAT_LINK_ROUTES_MAX)
RECORD_DEFINE(cat_routes_row, 0, "the streams of a site", CAT_ROUTES_ROW);

/* Of the kind of the routes: the site that all other rows belong to. */
#define NAME_KEY    "name"
#define EARLIER_KEY "earlier" /* the same row, as it was before the name changed */
#define CAT_NAME_ROW(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(site, TEXT, 1, CAT_LINK_NAME_MAX)                                                        \
    FIELD(clock_wrong, BOOL, 1, 0)
RECORD_DEFINE(cat_name_row, 0, "the name of a site", CAT_NAME_ROW);

static struct cat_catalog *catalog_of(const struct cat_links *all)
{
    return cat_broker_catalog(all->o.broker);
}

/* ---- writing ---- */

struct writing {
    struct cat_commit commit;
    struct chassis_list link;
    struct cat_links *all;
    struct cat_flow *waiting; /* may be NULL */
};

static void on_written(struct cat_commit *commit)
{
    struct writing *w = chassis_container_of(commit, struct writing, commit);
    w->all->deposed |= commit->status != 0;
    if (w->waiting != NULL) {
        w->waiting->in.saving--;
        cat_inflow_advance(w->waiting);
    }
    cat_links_release(w->all);
    chassis_list_remove(&w->link);
    free(w);
}

static int write_rows(struct cat_links *all, const struct cat_change *changes, size_t n,
                      struct chassis_error *err)
{
    if (all->deposed) {
        return chassis_error_set(err, CHASSIS_NOT_LEADER, "this node has stopped leading");
    }
    struct writing *w = chassis_base_zalloc(sizeof *w);
    *w = (struct writing){.commit.done = on_written, .all = all};
    int rc = cat_catalog_commit(catalog_of(all), changes, n, &w->commit, err);
    if (rc != 0) {
        free(w);
        return rc;
    }
    chassis_list_append(&all->commits, &w->link);
    all->holds++;
    return 0;
}

static int write_row(struct cat_links *all, enum cat_row_kind kind, const char *key,
                     const struct record_layout *layout, const void *row, struct chassis_error *err)
{
    struct chassis_buf bytes = {0};
    cat_row_encode(layout, row, &bytes);
    struct cat_change change = {kind, chassis_view_str(key), chassis_buf_view(&bytes)};
    int rc = write_rows(all, &change, 1, err);
    chassis_buf_fini(&bytes);
    return rc;
}

static int save_flows(struct cat_flow *const *flows, size_t n, struct chassis_error *err)
{
    CHASSIS_ASSERT(n != 0 && n <= ROWS_PER_COMMIT);
    struct cat_change changes[ROWS_PER_COMMIT];
    struct chassis_buf bytes = {0};
    for (size_t i = 0; i < n; i++) {
        struct cat_flow *f = flows[i];
        struct cat_flow_row row = f->row;
        size_t begin = bytes.len;
        row.marks = f->sends ? (struct record_list){f->floors, FLOORS}
                             : (struct record_list){f->marks.list, f->marks.n};
        chassis_buf_printf(&bytes, "%c%s/%s", f->sends ? '>' : '<', f->peer->named.name,
                           f->stream->named.name);
        changes[i] = (struct cat_change){.kind = CAT_ROW_SITE_FLOW, .key.len = bytes.len - begin};
        cat_row_encode(&cat_flow_row_layout, &row, &bytes);
        changes[i].value.len = bytes.len - begin - changes[i].key.len;
    }
    const uint8_t *at = bytes.data; /* it no longer moves */
    for (size_t i = 0; i < n; i++) {
        changes[i].key.data = at;
        changes[i].value.data = at + changes[i].key.len;
        at += changes[i].key.len + changes[i].value.len;
    }
    int rc = write_rows(flows[0]->peer->all, changes, n, err);
    for (size_t i = 0; i < n && rc == 0; i++) {
        chassis_list_remove(&flows[i]->dirty);
    }
    chassis_buf_fini(&bytes);
    return rc;
}

/* A receiver waits for its commit, so a site that reports one loss after another is held back by its
 * window, as it is with events. */
int cat_flow_save(struct cat_flow *f, struct chassis_error *err)
{
    int rc = save_flows(&f, 1, err);
    if (rc == 0 && !f->sends) {
        chassis_list_entry(f->peer->all->commits.prev, struct writing, link)->waiting = f;
        f->in.saving++;
    }
    return rc;
}

static int write_end(struct cat_copied *stream, const struct cat_stream_info *info,
                     struct chassis_error *err)
{
    const struct cat_checkpoint_row row = {info->number, info->log.readable};
    int rc = write_row(stream->all, CAT_ROW_SITE_CHECKPOINT, stream->named.name,
                       &cat_checkpoint_row_layout, &row, err);
    if (rc == 0) {
        stream->number = row.number;
        stream->checkpoint = row.end;
        stream->shortened = false;
    }
    return rc;
}

int cat_copied_track(struct cat_copied *stream, const struct cat_stream_info *info,
                     struct chassis_error *err)
{
    return stream->number != info->number || stream->shortened ? write_end(stream, info, err) : 0;
}

/* Whether the stream exists and has a checkpoint. */
static bool is_tracked(const struct cat_copied *stream, struct cat_stream_info *ret_info)
{
    return stream->number != 0 &&
           cat_stream_get(stream->all->o.broker, chassis_view_str(stream->named.name), ret_info,
                          NULL) == 0 &&
           ret_info->number == stream->number;
}

/* A site writes only to keep the next scan short, so forwarding costs it no sync. */
bool cat_links_need_checkpoint(struct cat_links *all)
{
    struct cat_stream_info info;
    for (struct cat_copied *s = NULL; (s = chassis_table_next(&all->streams, s)) != NULL;) {
        if (is_tracked(s, &info) && info.log.readable >= s->checkpoint + SCAN_EVENTS_MAX) {
            return true;
        }
    }
    return all->o.centre && !chassis_list_empty(&all->dirty);
}

void cat_links_checkpoint(void *links)
{
    struct cat_links *all = links;
    struct cat_flow *flows[ROWS_PER_COMMIT];
    struct cat_stream_info info;
    cat_dropped_count_all(all);
    chassis_list_foreach (item, &all->holding) {
        struct cat_flow *f = chassis_list_entry(item, struct cat_flow, in.holding);
        if (f->in.storing != NULL) {
            cat_inflow_settle(f);
        }
    }
    while (!chassis_list_empty(&all->dirty)) {
        size_t n = 0;
        for (struct chassis_list *item = all->dirty.next;
             item != &all->dirty && n < ROWS_PER_COMMIT; item = item->next) {
            flows[n++] = chassis_list_entry(item, struct cat_flow, dirty);
        }
        if (save_flows(flows, n, NULL) != 0) {
            return; /* the last checkpoint stays valid */
        }
    }
    for (struct cat_copied *s = NULL;
         chassis_list_empty(&all->scans) && (s = chassis_table_next(&all->streams, s)) != NULL;) {
        if (is_tracked(s, &info) && info.log.readable != s->checkpoint) {
            write_end(s, &info, NULL);
        }
    }
}

void cat_links_save_routes(struct cat_links *all)
{
    struct cat_route_row routes[CAT_LINK_ROUTES_MAX];
    for (uint32_t i = 0; i < all->routes->n; i++) {
        const struct cat_link_route *route = &all->routes->list[i];
        routes[i] = (struct cat_route_row){chassis_view_str(route->stream), route->up};
    }
    all->routes_unsaved =
        write_row(all, CAT_ROW_SITE_ROUTES, CAT_LINK_CENTRE, &cat_routes_row_layout,
                  &(struct cat_routes_row){{routes, all->routes->n}}, NULL) != 0;
}

/* ---- the name of a site ---- */

/* The board was cloned from another site, or has joined under a new name. That site's marks would
 * pass over the commands for this one, and what the centre has from it must not be stored again. */
static void begin_as_another_site(struct cat_links *all, struct chassis_view earlier)
{
    struct cat_stream_info info;
    chassis_log_warn(all->o.log,
                     "the data are those of another site: this one begins as a new site",
                     chassis_f_view("earlier", earlier), chassis_f_str("site", all->o.site));
    all->name = NAME_CHANGED;
    snprintf(all->earlier_site, sizeof all->earlier_site, "%.*s", CHASSIS_VIEW_ARG(earlier));
    for (struct cat_flow *f = cat_peer_of(all, chassis_view_str(CAT_LINK_CENTRE))->flows; f != NULL;
         f = f->next) {
        if (f->sends && cat_stream_get(all->o.broker, cat_flow_stream(f), &info, NULL) == 0 &&
            info.number == f->row.number) {
            cat_outflow_set_floor(f, FLOOR_ALL, f->row.position);
        }
        f->marks.n = 0;
        f->row.stored = f->row.lost = 0;
        cat_flow_changed(f);
    }
}

static int load_name(struct cat_links *all, struct chassis_error *err)
{
    struct cat_name_row row;
    struct chassis_view bytes;
    if (cat_catalog_get(catalog_of(all), CAT_ROW_SITE_ROUTES, chassis_view_str(EARLIER_KEY),
                        &bytes) == 0 &&
        cat_row_decode(&cat_name_row_layout, bytes, NULL, 0, &row, NULL) == 0) {
        snprintf(all->earlier_site, sizeof all->earlier_site, "%.*s", CHASSIS_VIEW_ARG(row.site));
    }
    if (cat_catalog_get(catalog_of(all), CAT_ROW_SITE_ROUTES, chassis_view_str(NAME_KEY), &bytes) !=
        0) {
        return 0;
    }
    int rc = cat_row_decode(&cat_name_row_layout, bytes, NULL, 0, &row, err);
    all->clock_wrong = rc == 0 && row.clock_wrong;
    if (rc == 0 && chassis_view_is(row.site, all->o.site)) {
        all->name = NAME_SAVED;
    } else if (rc == 0) {
        begin_as_another_site(all, row.site);
    }
    return rc;
}

static void on_purged(void *log, int status, uint64_t count, const struct chassis_error *err)
{
    if (status != 0) {
        chassis_log_warn(log, "the commands of the earlier site cannot be purged",
                         chassis_f_err(err));
    }
}

/* A stream that also takes the board's own events is left alone. */
static void purge_commands(struct cat_links *all)
{
    struct cat_stream_info info;
    for (struct cat_copied *s = NULL; (s = chassis_table_next(&all->streams, s)) != NULL;) {
        if (is_tracked(s, &info) && info.config.takes.n == 0 &&
            strcmp(s->named.name, "default") != 0 &&
            !cat_link_routes_have(all->routes, s->named.name, true)) {
            cat_stream_purge(all->o.broker, info.config.name, 0, 0, on_purged, all->o.log);
        }
    }
}

/* The checkpoint keeps a later scan from finding the other site's marks in its events. */
static bool save_beginning(struct cat_links *all)
{
    struct cat_stream_info info;
    const struct cat_name_row earlier = {.site = chassis_view_str(all->earlier_site)};
    if (write_row(all, CAT_ROW_SITE_ROUTES, EARLIER_KEY, &cat_name_row_layout, &earlier, NULL) !=
        0) {
        return false;
    }
    purge_commands(all);
    cat_links_checkpoint(all);
    cat_links_save_routes(all);
    for (struct cat_copied *s = NULL; (s = chassis_table_next(&all->streams, s)) != NULL;) {
        if (is_tracked(s, &info) && info.log.readable != s->checkpoint) {
            return false;
        }
    }
    return chassis_list_empty(&all->dirty) && !all->routes_unsaved;
}

/* A new name is written last, so after a crash the site begins once more. */
int cat_links_save_name(struct cat_links *all, struct chassis_error *err)
{
    const struct cat_name_row row = {
        chassis_view_str(all->o.site),
        cat_broker_clock(all->o.broker)->has_centre ? cat_links_lag_s(all) != 0 : all->clock_wrong};
    if (all->name == NAME_SAVED && row.clock_wrong == all->clock_wrong) {
        return 0;
    }
    cat_catalog_set_urgent(catalog_of(all), true);
    if ((all->name != NAME_CHANGED || save_beginning(all)) &&
        write_row(all, CAT_ROW_SITE_ROUTES, NAME_KEY, &cat_name_row_layout, &row, NULL) == 0) {
        all->name = NAME_SAVED;
        all->clock_wrong = row.clock_wrong;
    }
    cat_catalog_set_urgent(catalog_of(all), false);
    return all->name != NAME_CHANGED
               ? 0
               : chassis_error_set(err, CHASSIS_UNAVAILABLE, "the site cannot save its new name");
}

/* ---- after a start ---- */

struct scan {
    struct cat_fetch fetch;
    struct chassis_list link;
    struct cat_copied *stream;
};

static void on_event(struct cat_fetch *fetch, const struct cat_log_event *stored)
{
    struct cat_copied *stream = chassis_container_of(fetch, struct scan, fetch)->stream;
    struct cat_event event;
    struct chassis_view name;
    struct cat_link_mark origin;
    if ((stored->marks & CAT_MARK_COPY) != 0 || cat_event_parse(stored->bytes, &event, NULL) != 0 ||
        !cat_stamp_read(&event, &name, &origin) || cat_name_check("site", name, NULL) != 0 ||
        name.len > CAT_LINK_NAME_MAX) {
        return;
    }
    struct cat_flow *f = cat_flow_of(cat_peer_of(stream->all, name), fetch->stream, false);
    if (cat_link_marks_raise(&f->marks, origin)) {
        f->row.stored++;
        cat_flow_changed(f);
    }
}

static void on_scanned(struct cat_fetch *fetch, int status, uint64_t next,
                       const struct chassis_error *err)
{
    struct scan *scan = chassis_container_of(fetch, struct scan, fetch);
    struct cat_links *all = scan->stream->all;
    if (status != 0) {
        chassis_log_warn(all->o.log, "a stream cannot be read: its last events may be copied again",
                         chassis_f_view("stream", fetch->stream), chassis_f_err(err));
    }
    chassis_list_remove(&scan->link);
    free(scan);
    chassis_list_foreach (item, &all->links) {
        const struct cat_link *link = chassis_list_entry(item, struct cat_link, of_all);
        for (uint32_t i = 0; i < link->n_flows; i++) {
            if (!link->flows[i]->sends) {
                cat_inflow_advance(link->flows[i]);
            }
        }
    }
    cat_links_release(all);
}

static void begin_scan(struct cat_copied *stream)
{
    struct cat_links *all = stream->all;
    struct cat_stream_info info;
    if (!is_tracked(stream, &info) || (all->o.planted & CAT_PLANTED_NO_SCAN) != 0) {
        return;
    }
    stream->shortened = info.log.readable < stream->checkpoint;
    if (info.log.readable <= stream->checkpoint) {
        return;
    }
    struct scan *scan = chassis_base_zalloc(sizeof *scan);
    scan->stream = stream;
    scan->fetch = (struct cat_fetch){
        .stream = chassis_view_str(stream->named.name),
        .from = stream->checkpoint + 1,
        .events_max = (uint32_t)MIN(info.log.readable - stream->checkpoint, UINT32_MAX),
        .past_retention = true,
        .event = on_event,
        .done = on_scanned};
    chassis_list_append(&all->scans, &scan->link);
    all->holds++;
    cat_fetch(all->o.broker, &scan->fetch);
}

struct loading {
    struct cat_links *all;
    struct chassis_error *err;
    int rc;
};

static int load_flow(void *data, struct chassis_view key, struct chassis_view bytes)
{
    struct loading *l = data;
    _Alignas(16) struct cat_link_mark marks[CAT_LINK_MARKS_MAX];
    struct cat_flow_row row;
    const uint8_t *slash = key.len != 0 ? memchr(key.data + 1, '/', key.len - 1) : NULL;
    l->rc = slash != NULL && slash - key.data <= CAT_LINK_NAME_MAX + 1
                ? cat_row_decode(&cat_flow_row_layout, bytes, marks, sizeof marks, &row, l->err)
                : chassis_error_set(l->err, CHASSIS_CORRUPT, "its key is malformed");
    if (l->rc != 0) {
        chassis_error_wrap(l->err, "the marks '%.*s'", CHASSIS_VIEW_ARG(key));
        return l->rc;
    }
    size_t len = (size_t)(slash - key.data);
    struct cat_flow *f =
        cat_flow_of(cat_peer_of(l->all, chassis_view(key.data + 1, len - 1)),
                    chassis_view(slash + 1, key.len - len - 1), key.data[0] == '>');
    f->row = row;
    f->row.marks = (struct record_list){0};
    for (const struct cat_link_mark *m = row.marks.items; f->marks.n < row.marks.n; m++) {
        f->marks.list[f->marks.n++] = *m;
    }
    if (f->sends) {
        memcpy(f->floors, f->marks.list, sizeof f->floors);
    }
    return 0;
}

static int load_checkpoint(void *data, struct chassis_view name, struct chassis_view bytes)
{
    struct loading *l = data;
    struct cat_checkpoint_row row;
    l->rc = cat_row_decode(&cat_checkpoint_row_layout, bytes, NULL, 0, &row, l->err);
    if (l->rc == 0) {
        struct cat_copied *stream = cat_copied_of(l->all, name);
        stream->number = row.number;
        stream->checkpoint = row.end;
    }
    return l->rc;
}

static int load_routes(struct cat_links *all, struct chassis_error *err)
{
    _Alignas(16) uint8_t room[CAT_LINK_ROUTES_MAX * 32];
    struct cat_routes_row row;
    struct chassis_view bytes;
    if (cat_catalog_get(catalog_of(all), CAT_ROW_SITE_ROUTES, chassis_view_str(CAT_LINK_CENTRE),
                        &bytes) != 0) {
        return 0;
    }
    int rc = cat_row_decode(&cat_routes_row_layout, bytes, room, sizeof room, &row, err);
    if (rc != 0) {
        return rc;
    }
    *all->routes = (struct cat_link_routes){0};
    all->routes_from_centre = true;
    for (const struct cat_route_row *r = row.routes.items; all->routes->n < row.routes.n; r++) {
        struct cat_link_route *route = &all->routes->list[all->routes->n++];
        snprintf(route->stream, sizeof route->stream, "%.*s", CHASSIS_VIEW_ARG(r->stream));
        route->up = r->up;
    }
    return 0;
}

int cat_links_load(struct cat_links *all, struct chassis_error *err)
{
    struct loading l = {all, err, 0};
    cat_catalog_each(catalog_of(all), CAT_ROW_SITE_FLOW, load_flow, &l);
    if (l.rc == 0) {
        cat_catalog_each(catalog_of(all), CAT_ROW_SITE_CHECKPOINT, load_checkpoint, &l);
    }
    if (l.rc == 0 && !all->o.centre) {
        l.rc = load_name(all, err);
    }
    if (l.rc == 0 && !all->o.centre) {
        l.rc = cat_links_load_time(all, err);
    }
    if (l.rc != 0 || all->name == NAME_CHANGED) {
        return l.rc;
    }
    int rc = all->o.centre ? 0 : load_routes(all, err);
    for (void *s = NULL; rc == 0 && (s = chassis_table_next(&all->streams, s)) != NULL;) {
        begin_scan(s);
    }
    return rc;
}

void cat_saves_abandon(struct cat_links *all)
{
    chassis_list_foreach_safe (link, &all->commits) {
        struct writing *w = chassis_list_entry(link, struct writing, link);
        chassis_buf_fini(&w->commit.payload);
        free(w);
    }
    chassis_list_foreach_safe (link, &all->scans) {
        free(chassis_list_entry(link, struct scan, link));
    }
}
