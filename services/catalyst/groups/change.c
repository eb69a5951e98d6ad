/* Create, update, seek and delete of consumer groups. Each completes when it is durable. */
#include <stdlib.h>

#include "catalyst/broker/codec.h"
#include "catalyst/groups/change.h"

/* ---- the steps of a change ---- */

static void change_abandon(struct cat_work *work)
{
    struct cat_group_change *ch = chassis_container_of(work, struct cat_group_change, work);
    chassis_buf_fini(&ch->commit.payload);
    chassis_buf_fini(&ch->row);
    free(ch);
}

static void answer_change(struct cat_group_change *ch, int status, const struct chassis_error *err)
{
    if (ch->done != NULL) {
        ch->done(ch->data, status, err);
    }
    ch->done = NULL;
    ch->data = NULL;
}

static void on_blocked(struct cat_commit *commit, const struct chassis_error *err)
{
    answer_change(chassis_container_of(commit, struct cat_group_change, commit), err->code, err);
}

void cat_group_change_end(struct cat_group_change *ch, int status, const struct chassis_error *err)
{
    struct cat_groups *all = ch->work.group->all;
    ch->work.group->changing = false;
    answer_change(ch, status, err);
    cat_work_end(&ch->work, all);
    chassis_buf_fini(&ch->row);
    free(ch);
}

static struct cat_group_change *change_new(struct cat_group *g, cat_done_cb done, void *data)
{
    struct cat_group_change *ch = chassis_base_zalloc(sizeof *ch);
    *ch = (struct cat_group_change){.done = done, .data = data, .commit.blocked = on_blocked};
    g->changing = true;
    cat_work_begin(&ch->work, g->all, g, change_abandon);
    return ch;
}

static int may_change(const struct cat_group *g, struct chassis_error *err)
{
    if (!g->changing) {
        return 0;
    }
    chassis_error_set(err, CHASSIS_BUSY, "group '%.*s' is being changed",
                      CHASSIS_VIEW_ARG(g->config.name));
    return cat_catalog_explain_wait(g->all->catalog, err);
}

struct cat_group_change *cat_group_change_begin(struct cat_groups *all, struct chassis_view stream,
                                                struct chassis_view name, cat_done_cb done,
                                                void *data)
{
    struct chassis_error err = {0};
    struct cat_group *g = cat_groups_live(all, stream, name, &err);
    if (g == NULL || may_change(g, &err) != 0) {
        done(data, err.code, &err);
        return NULL;
    }
    return change_new(g, done, data);
}

static void state_saved(void *data, int status, const struct chassis_error *err)
{
    cat_group_change_end(data, status, err);
}

void cat_group_change_commit(struct cat_group_change *ch)
{
    struct cat_group *g = ch->work.group;
    struct chassis_error err = {0};
    cat_group_reload(g);
    cat_group_dirty(g);
    if (cat_group_attend(g, &err) != 0) {
        cat_group_end_members(g, err.code, &err);
    }
    cat_group_touch(g);
    cat_group_save(g, state_saved, ch);
}

/* True if the node has stopped leading: the change has ended, and nothing is applied. */
static bool ends_unknown(struct cat_group_change *ch)
{
    struct chassis_error err = {0};
    if (ch->commit.status == 0) {
        return false;
    }
    cat_group_change_end(ch, cat_commit_error(&ch->commit, &err), &err);
    return true;
}

/* Commits the first `n` of a group's rows: configuration, state and leases. A row without data is
 * deleted. False if the catalog refuses: the change has ended. */
static bool commit_rows(struct cat_group_change *ch, const struct chassis_view rows[3], size_t n,
                        void (*committed)(struct cat_commit *commit))
{
    struct cat_group *g = ch->work.group;
    struct chassis_error err = {0};
    struct chassis_buf key = {0};
    struct cat_number_key number = cat_number_key(g->number);
    cat_group_key(g->stream_number, g->config.name, &key);
    struct cat_change changes[] = {
        {CAT_ROW_GROUP, chassis_buf_view(&key), rows[0]},
        {CAT_ROW_STATE, chassis_view(&number, sizeof number), rows[1]},
        {CAT_ROW_LEASES, chassis_view(&number, sizeof number), rows[2]},
    };
    ch->commit.done = committed;
    int rc = cat_catalog_commit(g->all->catalog, changes, n, &ch->commit, &err);
    chassis_buf_fini(&key);
    if (rc != 0) {
        cat_group_change_end(ch, rc, &err);
    }
    return rc == 0;
}

/* ---- create ---- */

static int check_namesake(const struct cat_groups *all, const struct cat_group_config *config,
                          struct chassis_error *err)
{
    const struct cat_group *other = cat_group_namesake(all, config);
    return other == NULL
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "it would share its dead-letter stream with group '%.*s' of "
                                   "stream '%.*s': choose another name, or set dead_letter_stream",
                                   CHASSIS_VIEW_ARG(other->config.name),
                                   CHASSIS_VIEW_ARG(other->config.stream));
}

static void answer_makers(struct cat_group_wait *w, int status, const struct chassis_error *err)
{
    for (struct cat_group_wait *next; w != NULL; w = next) {
        next = w->next;
        w->done(w->data, status, err);
        free(w);
    }
}

/* The group keeps its name, since its rows are stored once there is room. */
static void make_blocked(struct cat_commit *commit, const struct chassis_error *err)
{
    struct cat_group *g = chassis_container_of(commit, struct cat_group_change, commit)->work.group;
    struct cat_group_wait *makers = g->makers;
    g->makers = NULL;
    answer_makers(makers, err->code, err);
}

static void made(void *data, int status, const struct chassis_error *err)
{
    struct cat_group *g = data;
    struct cat_group_wait *makers = g->makers;
    g->makers = NULL;
    if (status == 0) {
        g->state = CAT_GROUP_LIVE;
        cat_origin_note(g);
        cat_group_measured(g);
        if (g->config.push.url.len != 0) {
            cat_group_notify_push(g, true);
        }
    } else if (g->state == CAT_GROUP_MAKING) {
        cat_group_gone(g, status, err);
    }
    answer_makers(makers, status, err);
}

static void make_committed(struct cat_commit *commit)
{
    struct cat_group_change *ch = chassis_container_of(commit, struct cat_group_change, commit);
    struct cat_group *g = ch->work.group;
    struct chassis_error err = {0};
    if (ends_unknown(ch)) {
        return;
    }
    if (g->state != CAT_GROUP_MAKING) {
        cat_group_remove_rows(g);
        chassis_error_set(&err, CHASSIS_NOT_FOUND, "stream '%.*s' was deleted meanwhile",
                          CHASSIS_VIEW_ARG(g->config.stream));
    }
    cat_group_change_end(ch, err.code, err.code != 0 ? &err : NULL);
}

static void make_resolved(void *data, int status, uint64_t sequence,
                          const struct chassis_error *cause)
{
    struct cat_group_change *ch = data;
    struct cat_group *g = ch->work.group;
    struct cat_groups *all = g->all;
    struct chassis_error err = {0};
    if (status != 0 || g->state != CAT_GROUP_MAKING) {
        status = status != 0 ? status : CHASSIS_NOT_FOUND;
        chassis_error_set(&err, status, "%s",
                          cause != NULL ? chassis_error_text(cause) : "its stream was deleted");
        cat_group_change_end(ch, status, &err);
        return;
    }
    g->consumer.next = sequence != 0 ? sequence : 1;
    cat_state_row_encode(&g->consumer, &g->replayed, cat_groups_now(all), cat_groups_wall_ms(all),
                         &ch->row);
    struct chassis_view rows[3] = {chassis_buf_view(&g->row), chassis_buf_view(&ch->row)};
    ch->commit.blocked = make_blocked;
    commit_rows(ch, rows, 2, make_committed);
}

/* Compares configurations, ignoring the group's number and creation time. */
static bool same_config(const struct cat_group *g, const struct cat_group_config *config)
{
    struct chassis_buf row = {0};
    struct cat_group_row as = {g->number, g->created_ns, *config};
    cat_group_row_encode(&as, &row);
    bool same = chassis_view_eq(chassis_buf_view(&row), chassis_buf_view(&g->row));
    chassis_buf_fini(&row);
    return same;
}

static void wait_for_making(struct cat_group *g, cat_done_cb done, void *data)
{
    struct cat_group_wait *w = chassis_base_zalloc(sizeof *w);
    *w = (struct cat_group_wait){.next = g->makers, .done = done, .data = data};
    g->makers = w;
}

static int create(struct cat_groups *all, const struct cat_group_config *config, cat_done_cb done,
                  void *data, struct chassis_error *err)
{
    struct cat_group_config c = *config;
    struct cat_stream_info stream;
    int rc = cat_group_validate(all, &c, err);
    if (rc == 0) {
        rc = cat_stream_get(all->options.broker, c.stream, &stream, err);
    }
    if (rc != 0) {
        return rc;
    }
    struct cat_group *g = cat_groups_find(all, c.stream, c.name);
    if (g != NULL && !same_config(g, &c)) {
        return chassis_error_set(
            err, CHASSIS_ALREADY_EXISTS,
            "group '%.*s' of stream '%.*s' exists with another configuration: update it",
            CHASSIS_VIEW_ARG(c.name), CHASSIS_VIEW_ARG(c.stream));
    }
    if (g != NULL) {
        if (g->state == CAT_GROUP_MAKING) {
            wait_for_making(g, done, data);
        } else {
            done(data, 0, NULL);
        }
        return 0;
    }
    if (check_namesake(all, &c, err) != 0) {
        return err->code;
    }
    if (all->n >= CAT_GROUPS_MAX) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "there are %u groups, the most: delete some", CAT_GROUPS_MAX);
    }
    if (cat_origin_admit(all, &c, err) != 0) {
        return err->code;
    }
    struct chassis_buf row = {0};
    struct cat_group_row as = {++all->last_number,
                               cat_clock_wall(cat_broker_clock(all->options.broker)), c};
    cat_group_row_encode(&as, &row);
    g = cat_group_new(all, &row, stream.number, CAT_GROUP_MAKING);
    cat_groups_insert(all, g);
    wait_for_making(g, done, data);
    cat_resolve(all->options.broker, g->config.stream, c.start, make_resolved,
                change_new(g, made, g));
    return 0;
}

void cat_group_create(struct cat_groups *all, const struct cat_group_config *config,
                      cat_done_cb done, void *data)
{
    struct chassis_error err = {0};
    int rc = create(all, config, done, data, &err);
    if (rc != 0) {
        chassis_error_wrap(&err, "create group '%.*s'", CHASSIS_VIEW_ARG(config->name));
        done(data, rc, &err);
    }
}

/* ---- update, delete ---- */

/* Applies a new configuration once it is durable. */
static void apply(struct cat_group *g, struct chassis_buf *row)
{
    struct chassis_error err = {0};
    bool was_pushed = g->config.push.url.len != 0;
    struct chassis_view dead_stream = g->config.dead_letter_stream;
    struct chassis_buf old = chassis_buf_move(&g->row);
    cat_group_set_row(g, row);
    cat_group_detach(g);
    cat_filter_free(g->filter);
    g->filter = NULL;
    cat_interests_recount(g);
    if (!chassis_view_eq(g->config.dead_letter_stream, dead_stream)) {
        cat_ranges_fini(&g->replayed); /* they refer to the old dead-letter stream */
        cat_origin_note(g);
    }
    chassis_buf_fini(&old);
    struct cat_state_rules rules = cat_group_rules(&g->config);
    g->generation += rules.ordered != g->consumer.rules.ordered;
    cat_state_change(&g->consumer, &rules, cat_groups_now(g->all));
    if (g->leases != NULL) {
        cat_leases_shorten(g);
    }
    cat_group_dirty(g);
    cat_group_reload(g);
    bool pushed = g->config.push.url.len != 0;
    if (pushed != was_pushed) {
        chassis_error_set(&err, CHASSIS_FAILED_PRECONDITION, "group '%.*s' is %s now",
                          CHASSIS_VIEW_ARG(g->config.name),
                          pushed ? "pushed to a URL" : "for members that join");
        cat_group_end_members(g, err.code, &err);
    } else if (cat_group_attend(g, &err) != 0) {
        cat_group_end_members(g, err.code, &err);
    }
    if (pushed || was_pushed) {
        cat_group_notify_push(g, true);
    }
    cat_group_touch(g);
}

static void update_committed(struct cat_commit *commit)
{
    struct cat_group_change *ch = chassis_container_of(commit, struct cat_group_change, commit);
    if (ends_unknown(ch)) {
        return;
    }
    if (ch->work.group->state == CAT_GROUP_LIVE) {
        apply(ch->work.group, &ch->row);
    }
    cat_group_change_end(ch, 0, NULL);
}

static int update(struct cat_groups *all, const struct cat_group_config *config, cat_done_cb done,
                  void *data, struct chassis_error *err)
{
    struct cat_group_config c = *config;
    int rc = cat_group_validate(all, &c, err);
    struct cat_group *g = rc == 0 ? cat_groups_live(all, c.stream, c.name, err) : NULL;
    if (g == NULL || may_change(g, err) != 0) {
        return rc != 0 ? rc : err->code;
    }
    /* Namesakes that an older release has made can still be changed. */
    if (g->config.dead_letter_stream.len != 0 && check_namesake(all, &c, err) != 0) {
        return err->code;
    }
    if (cat_origin_admit(all, &c, err) != 0) {
        return err->code;
    }
    c.start = g->config.start;
    struct cat_group_change *ch = change_new(g, done, data);
    struct cat_group_row as = {g->number, g->created_ns, c};
    cat_group_row_encode(&as, &ch->row);
    struct chassis_view rows[3] = {chassis_buf_view(&ch->row)};
    commit_rows(ch, rows, 1, update_committed);
    return 0;
}

void cat_group_update(struct cat_groups *all, const struct cat_group_config *config,
                      cat_done_cb done, void *data)
{
    struct chassis_error err = {0};
    int rc = update(all, config, done, data, &err);
    if (rc != 0) {
        chassis_error_wrap(&err, "update group '%.*s'", CHASSIS_VIEW_ARG(config->name));
        done(data, rc, &err);
    }
}

static const struct chassis_view no_rows[3];

static void removal_committed(struct cat_commit *commit)
{
    struct cat_group_change *ch = chassis_container_of(commit, struct cat_group_change, commit);
    if (!ends_unknown(ch)) {
        cat_group_change_end(ch, 0, NULL);
    }
}

void cat_group_delete(struct cat_groups *all, struct chassis_view stream, struct chassis_view name,
                      cat_done_cb done, void *data)
{
    struct chassis_error err = {0};
    struct cat_group_change *ch = cat_group_change_begin(all, stream, name, done, data);
    if (ch != NULL && commit_rows(ch, no_rows, 3, removal_committed)) {
        chassis_error_set(&err, CHASSIS_NOT_FOUND, "group '%.*s' was deleted",
                          CHASSIS_VIEW_ARG(name));
        cat_group_gone(ch->work.group, err.code, &err);
    }
}

static void nobody(void *data, int status, const struct chassis_error *err)
{
}

void cat_group_remove_rows(struct cat_group *g)
{
    commit_rows(change_new(g, nobody, NULL), no_rows, 3, removal_committed);
}

/* Forgets the replayed sequences of a deleted dead-letter stream: a new one starts at 1 again. */
static void forget_replayed(struct cat_groups *all, struct chassis_view name)
{
    for (size_t i = 0; i < all->n; i++) {
        struct cat_group *g = all->sorted[i];
        struct chassis_buf dead = {0};
        if (g->replayed.n == 0) {
            continue;
        }
        cat_dead_letter_stream(&g->config, &dead);
        if (chassis_view_eq(chassis_buf_view(&dead), name)) {
            cat_ranges_fini(&g->replayed);
            cat_group_dirty(g);
        }
        chassis_buf_fini(&dead);
    }
}

void cat_groups_stream_deleted(void *data, uint32_t number, struct chassis_view name)
{
    struct cat_groups *all = data;
    struct chassis_error err = {0};
    chassis_error_set(&err, CHASSIS_NOT_FOUND, "stream '%.*s' was deleted", CHASSIS_VIEW_ARG(name));
    forget_replayed(all, name);
    for (size_t i = cat_groups_after(all, name, chassis_view(NULL, 0), chassis_view(NULL, 0));
         i < all->n && chassis_view_eq(all->sorted[i]->config.stream, name);) {
        struct cat_group *g = all->sorted[i];
        if (g->stream_number != number) {
            i++;
            continue;
        }
        bool live = g->state == CAT_GROUP_LIVE;
        cat_group_ref(g);
        cat_group_gone(g, err.code, &err);
        if (live) {
            cat_group_remove_rows(g);
        }
        cat_group_unref(g);
    }
    cat_origins_forget(all, name);
}

/* ---- seek ---- */

static void seek_resolved(void *data, int status, uint64_t sequence,
                          const struct chassis_error *cause)
{
    struct cat_group_change *ch = data;
    struct cat_group *g = ch->work.group;
    struct chassis_error err = {0};
    if (status != 0 || g->state != CAT_GROUP_LIVE) {
        status = status != 0 ? status : CHASSIS_NOT_FOUND;
        chassis_error_set(&err, status, "%s",
                          cause != NULL ? chassis_error_text(cause) : "the group was deleted");
        cat_group_change_end(ch, status, &err);
        return;
    }
    cat_group_detach(g);
    g->generation++;
    cat_state_seek(&g->consumer, sequence != 0 ? sequence : 1);
    cat_group_change_commit(ch);
}

void cat_group_seek(struct cat_groups *all, struct chassis_view stream, struct chassis_view name,
                    struct cat_start start, cat_done_cb done, void *data)
{
    struct cat_group_change *ch = cat_group_change_begin(all, stream, name, done, data);
    if (ch != NULL) {
        cat_resolve(all->options.broker, stream, start, seek_resolved, ch);
    }
}
