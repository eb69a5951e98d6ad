/* Groups by name, their memory, opening and closing. */
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "catalyst/broker/codec.h"
#include "catalyst/groups/internal.h"

/* ---- found by name ---- */

static int compare_names(const struct cat_group *g, struct chassis_view stream,
                         struct chassis_view name)
{
    int c = chassis_view_cmp(g->config.stream, stream);
    return c != 0 ? c : chassis_view_cmp(g->config.name, name);
}

/* The first group that is not before (stream, name). */
static size_t lower_bound(const struct cat_groups *all, struct chassis_view stream,
                          struct chassis_view name)
{
    size_t low = 0, high = all->n;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if (compare_names(all->sorted[mid], stream, name) < 0) {
            low = mid + 1;
        } else {
            high = mid;
        }
    }
    return low;
}

struct cat_group *cat_groups_find(const struct cat_groups *all, struct chassis_view stream,
                                  struct chassis_view name)
{
    size_t i = lower_bound(all, stream, name);
    bool there = i < all->n && compare_names(all->sorted[i], stream, name) == 0;
    return there ? all->sorted[i] : NULL;
}

struct cat_group *cat_groups_live(const struct cat_groups *all, struct chassis_view stream,
                                  struct chassis_view name, struct chassis_error *err)
{
    struct cat_group *g = cat_groups_find(all, stream, name);
    if (all->closing) {
        chassis_error_set(err, CHASSIS_SHUTTING_DOWN, "the service is shutting down");
    } else if (g == NULL || g->state != CAT_GROUP_LIVE) {
        chassis_error_set(err, CHASSIS_NOT_FOUND, "no group '%.*s' in stream '%.*s'",
                          CHASSIS_VIEW_ARG(name), CHASSIS_VIEW_ARG(stream));
    } else {
        return g;
    }
    return NULL;
}

size_t cat_groups_after(const struct cat_groups *all, struct chassis_view stream,
                        struct chassis_view after_stream, struct chassis_view after_name)
{
    size_t from = lower_bound(all, stream, chassis_view(NULL, 0));
    if (after_stream.len == 0) {
        return from;
    }
    size_t after = lower_bound(all, after_stream, after_name);
    if (after < all->n && compare_names(all->sorted[after], after_stream, after_name) == 0) {
        after++;
    }
    return after > from ? after : from;
}

void cat_groups_insert(struct cat_groups *all, struct cat_group *g)
{
    all->sorted = array_grow(all->sorted, &all->cap, all->n + 1, sizeof *all->sorted);
    size_t i = lower_bound(all, g->config.stream, g->config.name);
    memmove(&all->sorted[i + 1], &all->sorted[i], (all->n - i) * sizeof(struct cat_group *));
    all->sorted[i] = g;
    all->n++;
}

static void forget_name(struct cat_group *g)
{
    struct cat_groups *all = g->all;
    size_t i = lower_bound(all, g->config.stream, g->config.name);
    CHASSIS_ASSERT(i < all->n && all->sorted[i] == g);
    all->n--;
    memmove(&all->sorted[i], &all->sorted[i + 1], (all->n - i) * sizeof(struct cat_group *));
}

/* ---- life of one group ---- */

void cat_groups_ref(struct cat_groups *all)
{
    all->under_way++;
}

void cat_groups_unref(struct cat_groups *all)
{
    CHASSIS_ASSERT(all->under_way != 0);
    if (--all->under_way == 0 && all->closing && !all->in_iteration && !all->iteration.queued) {
        chassis_defer(all->options.loop, &all->iteration);
    }
}

void cat_group_ref(struct cat_group *g)
{
    g->refs++;
    cat_groups_ref(g->all);
}

void cat_work_begin(struct cat_work *work, struct cat_groups *all, struct cat_group *g,
                    void (*abandon)(struct cat_work *work))
{
    *work = (struct cat_work){.group = g, .abandon = abandon};
    chassis_list_append(&all->works, &work->link);
    if (g != NULL) {
        cat_group_ref(g);
    } else {
        cat_groups_ref(all);
    }
}

void cat_work_end(struct cat_work *work, struct cat_groups *all)
{
    chassis_list_remove(&work->link);
    if (work->group != NULL) {
        cat_group_unref(work->group);
    } else {
        cat_groups_unref(all);
    }
}

static void free_waits(struct cat_group_wait *w)
{
    for (struct cat_group_wait *next; w != NULL; w = next) {
        next = w->next;
        free(w);
    }
}

static void group_free(struct cat_group *g)
{
    chassis_list_remove(&g->link);
    g->all->entries -= g->counted;
    free_waits(g->makers);
    free_waits(g->savers);
    cat_state_fini(&g->consumer);
    chassis_heap_fini(&g->pulled.in_flight);
    cat_leases_free(g->leases);
    cat_ranges_fini(&g->replayed);
    chassis_heap_fini(&g->able);
    cat_filter_free(g->filter);
    chassis_buf_fini(&g->row);
    cat_group_unmeasured(g);
    free(g->backoff_ms);
    free(g->push);
    free(g);
}

void cat_group_unref(struct cat_group *g)
{
    struct cat_groups *all = g->all;
    CHASSIS_ASSERT(g->refs != 0);
    if (--g->refs == 0 && g->state == CAT_GROUP_GONE) {
        CHASSIS_ASSERT(g->reader == NULL && g->n_members == 0);
        group_free(g);
    }
    cat_groups_unref(all);
}

struct cat_state_rules cat_group_rules(const struct cat_group_config *c)
{
    return (struct cat_state_rules){
        .ack_wait_ns = c->ack_wait_ms * CHASSIS_NS_PER_MS,
        .backoff_ms = c->backoff_ms.items,
        .n_backoff = (uint32_t)c->backoff_ms.n,
        .deliveries_max = c->deliveries_max,
        .in_flight_max = c->in_flight_max,
        .ordered = c->ordered_by_key,
    };
}

void cat_group_set_row(struct cat_group *g, struct chassis_buf *row)
{
    struct cat_group_row decoded;
    struct cat_group_lists lists;
    chassis_buf_fini(&g->row);
    g->row = chassis_buf_move(row);
    int rc = cat_group_row_decode(chassis_buf_view(&g->row), &lists, &decoded, NULL);
    CHASSIS_ASSERT(rc == 0);
    size_t len = decoded.config.backoff_ms.n * sizeof *g->backoff_ms;
    if (len != 0) {
        g->backoff_ms = chassis_base_realloc(g->backoff_ms, len);
        memcpy(g->backoff_ms, decoded.config.backoff_ms.items, len);
    }
    g->config = decoded.config;
    g->config.backoff_ms.items = g->backoff_ms;
    g->consumer.rules.backoff_ms = g->backoff_ms; /* the array may have moved */
    g->consumer.rules.n_backoff = (uint32_t)g->config.backoff_ms.n;
    g->number = decoded.number;
    g->created_ns = decoded.created_ns;
}

struct cat_group *cat_group_new(struct cat_groups *all, struct chassis_buf *row,
                                uint32_t stream_number, enum cat_group_state state)
{
    struct cat_group *g = chassis_base_zalloc(sizeof *g);
    g->all = all;
    chassis_list_append(&all->groups, &g->link);
    cat_group_set_row(g, row);
    g->stream_number = stream_number;
    g->state = state;
    chassis_list_init(&g->members);
    chassis_list_init(&g->unflushed);
    chassis_list_init(&g->touched_link);
    chassis_list_init(&g->dirty_link);
    struct cat_state_rules rules = cat_group_rules(&g->config);
    cat_state_init(&g->consumer, &rules, 1);
    return g;
}

void cat_group_notify_push(struct cat_group *g, bool there)
{
    const struct cat_groups_options *o = &g->all->options;
    if (o->push != NULL && !g->all->closing) {
        o->push(o->push_data, g->config.stream, g->config.name, there ? &g->config : NULL);
    }
}

void cat_group_gone(struct cat_group *g, int status, const struct chassis_error *err)
{
    struct cat_groups *all = g->all;
    bool pushed = g->config.push.url.len != 0 && g->state == CAT_GROUP_LIVE;
    g->state = CAT_GROUP_GONE;
    g->generation++;
    g->refs++;
    forget_name(g);
    cat_group_end_members(g, status, err);
    cat_group_detach(g);
    cat_group_save_forget(g);
    chassis_list_remove(&g->touched_link);
    g->touched = false;
    chassis_heap_remove(&all->due, &cat_groups_by_due, g);
    if (pushed) {
        cat_group_notify_push(g, false);
    }
    if (--g->refs == 0) {
        group_free(g);
    }
}

/* ---- open, close ---- */

struct loading {
    struct cat_groups *all;
    struct chassis_error *err;
    int rc;
};

/* The stream lost its tail, so those sequences come again with other events. The group has no members. */
static void clamp(struct cat_group *g, uint64_t next)
{
    if (g->consumer.next > next) {
        chassis_log_warn(g->all->options.log, "stream ends before the group's position: going back",
                         chassis_f_view("stream", g->config.stream),
                         chassis_f_view("group", g->config.name),
                         chassis_f_u64("place", g->consumer.next), chassis_f_u64("last", next - 1));
        g->generation++;
        cat_state_cut(&g->consumer, next, cat_groups_now(g->all));
        cat_group_reload(g);
        cat_group_dirty(g);
    }
}

static void on_rewound(void *data, struct chassis_view name, uint64_t next)
{
    struct cat_groups *all = data;
    for (size_t i = cat_groups_after(all, name, chassis_view(NULL, 0), chassis_view(NULL, 0));
         i < all->n && chassis_view_eq(all->sorted[i]->config.stream, name); i++) {
        if (all->sorted[i]->state == CAT_GROUP_LIVE) {
            clamp(all->sorted[i], next);
            cat_group_touch(all->sorted[i]);
        }
    }
    cat_groups_save_now(all);
}

/* Replayed sequences that the dead-letter stream does not have belong to a deleted stream. */
static void check_replayed(struct cat_group *g)
{
    struct cat_stream_info stream;
    struct chassis_buf dead = {0};
    if (g->replayed.n == 0) {
        return;
    }
    cat_dead_letter_stream(&g->config, &dead);
    if (cat_stream_get(g->all->options.broker, chassis_buf_view(&dead), &stream, NULL) != 0 ||
        stream.log.last < g->replayed.items[g->replayed.n - 1].to) {
        cat_ranges_fini(&g->replayed);
        cat_group_dirty(g);
    }
    chassis_buf_fini(&dead);
}

static int load_one(struct loading *l, struct chassis_view key, struct chassis_view value)
{
    struct cat_groups *all = l->all;
    struct cat_group_row decoded;
    struct cat_stream_info stream;
    struct chassis_view consumer;
    struct chassis_buf row = {0};
    struct cat_group_lists lists;
    l->rc = cat_group_row_decode(value, &lists, &decoded, l->err);
    if (l->rc == 0 && key.len < 4) {
        l->rc = chassis_error_set(l->err, CHASSIS_CORRUPT, "the key of a group is malformed");
    }
    if (l->rc != 0) {
        return 1;
    }
    uint32_t number = chassis_get_be32(key.data);
    cat_group_row_encode(&decoded, &row); /* as this version would have written it */
    struct cat_group *g = cat_group_new(all, &row, number, CAT_GROUP_LIVE);
    all->last_number = g->number > all->last_number ? g->number : all->last_number;
    int found = cat_stream_get(all->options.broker, g->config.stream, &stream, NULL);
    bool away = found == CHASSIS_UNAVAILABLE; /* members cannot join until the stream opens */
    if (!away && (found != 0 || stream.number != number)) {
        g->state = CAT_GROUP_GONE; /* its stream was deleted; load_finish removes the rows */
        return 0;
    }
    cat_groups_insert(all, g);
    struct cat_number_key state_key = cat_number_key(g->number);
    l->rc = cat_catalog_get(all->catalog, CAT_ROW_STATE,
                            chassis_view(state_key.bytes, sizeof state_key.bytes), &consumer);
    if (l->rc != 0) {
        chassis_error_set(l->err, CHASSIS_CORRUPT, "it has no place");
        l->rc = CHASSIS_CORRUPT;
    } else {
        l->rc = cat_state_row_decode(consumer, cat_groups_now(all), cat_groups_wall_ms(all),
                                     &g->consumer, &g->replayed, l->err);
    }
    if (l->rc == 0) {
        l->rc = cat_leases_load(g, l->err);
    }
    if (l->rc != 0) {
        chassis_error_wrap(l->err, "group '%.*s' of stream '%.*s'",
                           CHASSIS_VIEW_ARG(g->config.name), CHASSIS_VIEW_ARG(g->config.stream));
        return 1;
    }
    if (!away && (stream.config.durability != CAT_FSYNC ||
                  !chassis_view_eq(stream.config.backend, chassis_view_str("journal")))) {
        clamp(g, stream.log.last + 1);
    }
    check_replayed(g);
    return 0;
}

static void load_finish(struct cat_groups *all)
{
    chassis_list_foreach_safe (link, &all->groups) {
        struct cat_group *g = chassis_list_entry(link, struct cat_group, link);
        if (g->state == CAT_GROUP_GONE) {
            cat_group_remove_rows(g);
        }
    }
    cat_origins_load(all);
    for (size_t i = 0; i < all->n; i++) {
        cat_origin_note(all->sorted[i]);
        cat_group_measured(all->sorted[i]);
        cat_group_touch(all->sorted[i]);
        if (all->sorted[i]->config.push.url.len != 0) {
            cat_group_notify_push(all->sorted[i], true);
        }
    }
    cat_origins_sweep(all);
}

static void groups_free(struct cat_groups *all)
{
    while (!chassis_list_empty(&all->groups)) {
        group_free(chassis_list_entry(all->groups.next, struct cat_group, link));
    }
    cat_groups_free_left(all); /* the consumer states no longer refer to the members */
    chassis_heap_fini(&all->due);
    chassis_buf_fini(&all->infos);
    cat_filter_scratch_fini(&all->scratch);
    chassis_buf_fini(&all->unopened.views);
    cat_origins_free(all);
    free(all->sorted);
    free(all);
}

struct cat_groups *cat_groups_new(const struct cat_groups_options *options)
{
    struct cat_groups *all = chassis_base_zalloc(sizeof *all);
    all->options = *options;
    all->options.entries_max = options->entries_max != 0 ? options->entries_max : 1 << 20;
    all->catalog = cat_broker_catalog(options->broker);
    all->set_ns = cat_clock_set(cat_broker_clock(options->broker));
    all->iteration.run = cat_groups_iteration;
    all->due_timer.run = cat_groups_due;
    all->save_timer.run = cat_groups_save_due;
    all->measure_timer.run = cat_groups_measure;
    chassis_list_init(&all->groups);
    chassis_list_init(&all->works);
    chassis_list_init(&all->touched);
    chassis_list_init(&all->dirty);
    chassis_list_init(&all->left);
    cat_catalog_rows(all->catalog, CAT_ROW_GROUP, &all->unopened);
    cat_broker_listen(options->broker,
                      (struct cat_stream_listener){cat_groups_stream_deleted, on_rewound,
                                                   cat_groups_centre_time_changed, all});
    return all;
}

int cat_groups_load(struct cat_groups *all, struct chassis_error *err)
{
    struct loading l = {.all = all, .err = err};
    struct chassis_view key, value;
    for (unsigned i = 0; i < CAT_SLICE_ROWS; i++) {
        if (!cat_rows_next(&all->unopened, &key, &value)) {
            load_finish(all);
            return 0;
        }
        if (load_one(&l, key, value) != 0) {
            chassis_error_wrap(err, "open groups");
            return l.rc;
        }
    }
    return 1;
}

int cat_groups_open(const struct cat_groups_options *options, struct cat_groups **ret_groups,
                    struct chassis_error *err)
{
    struct cat_groups *all = cat_groups_new(options);
    int rc;
    while ((rc = cat_groups_load(all, err)) > 0) {
    }
    if (rc != 0) {
        cat_broker_listen(options->broker, (struct cat_stream_listener){0});
        chassis_cancel(options->loop, &all->save_timer);
        groups_free(all);
        return rc;
    }
    *ret_groups = all;
    return 0;
}

/* Called by the iteration task once all states are saved and no work is pending. */
void cat_groups_closed(struct cat_groups *all)
{
    void (*closed)(void *data) = all->closed;
    void *data = all->closed_data;
    chassis_cancel(all->options.loop, &all->due_timer);
    chassis_cancel(all->options.loop, &all->save_timer);
    cat_groups_end_series(all);
    for (size_t i = 0; i < all->n; i++) {
        chassis_heap_remove(&all->due, &cat_groups_by_due, all->sorted[i]);
    }
    groups_free(all);
    closed(data);
}

void cat_groups_abandon(struct cat_groups *all)
{
    while (!chassis_list_empty(&all->works)) {
        struct cat_work *work = chassis_list_entry(all->works.next, struct cat_work, link);
        chassis_list_remove(&work->link);
        work->abandon(work);
    }
    chassis_list_foreach (link, &all->groups) {
        struct cat_group *g = chassis_list_entry(link, struct cat_group, link);
        while (!chassis_list_empty(&g->members)) {
            struct chassis_list *member = g->members.next;
            chassis_list_remove(member);
            chassis_list_append(&all->left, member);
        }
    }
    groups_free(all);
}

void cat_groups_stop(struct cat_groups *all)
{
    all->stopping = true;
}

void cat_groups_close(struct cat_groups *all, void (*closed)(void *data), void *data)
{
    struct chassis_error err = {0};
    CHASSIS_ASSERT(!all->closing);
    cat_broker_listen(all->options.broker, (struct cat_stream_listener){0});
    cat_groups_stop(all);
    all->closing = true;
    all->closed = closed;
    all->closed_data = data;
    chassis_error_set(&err, CHASSIS_SHUTTING_DOWN, "the service is shutting down");
    for (size_t i = 0; i < all->n; i++) {
        cat_group_end_members(all->sorted[i], CHASSIS_SHUTTING_DOWN, &err);
        cat_group_detach(all->sorted[i]);
        cat_group_save_passed(all->sorted[i]);
    }
    cat_groups_save_now(all);
    chassis_defer(all->options.loop, &all->iteration);
}
