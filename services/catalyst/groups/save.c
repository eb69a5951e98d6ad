/* Saving consumer states. A few milliseconds after a change, one commit saves all changed groups.
 * So thousands of answers share one fdatasync. One commit is under way at a time.
 * Large states are saved less often.
 */
#include <stdlib.h>

#include "catalyst/broker/codec.h"
#include "catalyst/groups/internal.h"

struct saved {
    struct cat_group *group;
    uint64_t version;
    struct cat_number_key key;
    size_t at, leases_at, end; /* of its rows in `rows` */
    bool leases_changed;       /* an empty row of leases is deleted */
};
struct cat_saving {
    struct cat_work work;
    struct cat_commit commit;
    struct cat_groups *all;
    struct chassis_buf rows;
    uint32_t n;
    bool members_wait; /* for their leases to be saved */
    struct saved groups[CAT_SAVE_GROUPS];
};

static void arm(struct cat_groups *all, uint64_t delay_ms)
{
    all->save_armed = true;
    chassis_post_after(all->options.loop, &all->save_timer, delay_ms * CHASSIS_NS_PER_MS);
}

void cat_group_dirty(struct cat_group *g)
{
    struct cat_groups *all = g->all;
    g->version++;
    if (g->dirty || g->state != CAT_GROUP_LIVE) {
        return;
    }
    g->dirty = true;
    chassis_list_append(&all->dirty, &g->dirty_link);
    cat_groups_ref(all); /* closing waits for it */
    if (!all->save_armed && all->saving == NULL) {
        arm(all, all->closing ? 0 : CAT_SAVE_MS);
    }
}

void cat_group_save_passed(struct cat_group *g)
{
    if (g->passed) {
        cat_group_dirty(g);
    }
}

static void clean(struct cat_group *g)
{
    g->dirty = g->passed = false;
    chassis_list_remove(&g->dirty_link);
    cat_groups_unref(g->all);
}

static void wake_savers(struct cat_group *g, int status, const struct chassis_error *err)
{
    struct cat_group_wait *w;
    while ((w = g->savers) != NULL && (status != 0 || w->version <= g->saved_version)) {
        g->savers = w->next;
        w->done(w->data, status, err);
        free(w);
    }
}

void cat_group_save(struct cat_group *g, cat_done_cb done, void *data)
{
    struct cat_group_wait *w = chassis_base_zalloc(sizeof *w), **last = &g->savers;
    *w = (struct cat_group_wait){.done = done, .data = data, .version = g->version};
    while (*last != NULL) {
        last = &(*last)->next;
    }
    *last = w;
    CHASSIS_ASSERT(g->dirty || g->version > g->saved_version);
    cat_groups_save_urgently(g->all);
}

void cat_group_save_forget(struct cat_group *g)
{
    struct cat_saving *s = g->all->saving;
    for (uint32_t i = 0; s != NULL && i < s->n; i++) {
        s->groups[i].group = s->groups[i].group == g ? NULL : s->groups[i].group;
    }
    if (g->dirty) {
        clean(g);
    }
    struct chassis_error err = {0};
    chassis_error_set(&err, CHASSIS_NOT_FOUND, "the group was deleted");
    wake_savers(g, CHASSIS_NOT_FOUND, &err);
}

static void saving_abandon(struct cat_work *work)
{
    struct cat_saving *s = chassis_container_of(work, struct cat_saving, work);
    chassis_buf_fini(&s->commit.payload);
    chassis_buf_fini(&s->rows);
    free(s);
}

static void saving_free(struct cat_saving *s)
{
    cat_work_end(&s->work, s->all);
    chassis_buf_fini(&s->rows);
    free(s);
}

static void committed(struct cat_commit *commit)
{
    struct cat_saving *s = chassis_container_of(commit, struct cat_saving, commit);
    struct cat_groups *all = s->all;
    uint64_t delay = CAT_SAVE_MS + s->rows.len / (16 << 10);
    struct chassis_error err = {0};
    int status = commit->status != 0 ? cat_commit_error(commit, &err) : 0;
    all->saving = NULL;
    for (uint32_t i = 0; i < s->n; i++) {
        struct cat_group *g = s->groups[i].group;
        if (g != NULL) {
            g->saved_version = status == 0 ? s->groups[i].version : g->saved_version;
            if (g->leases != NULL) {
                cat_leases_saved(g);
            }
            cat_group_ref(g);
            wake_savers(g, status, status != 0 ? &err : NULL);
            cat_group_unref(g);
        }
    }
    if (!chassis_list_empty(&all->dirty) && !all->save_armed) {
        bool now = all->closing || all->save_urgent;
        arm(all, now ? 0 : delay < CAT_SAVE_MAX_MS ? delay : CAT_SAVE_MAX_MS);
    }
    saving_free(s);
}

static void fail_savers(struct cat_group *g, const struct chassis_error *err)
{
    cat_group_ref(g);
    wake_savers(g, err->code, err);
    cat_group_unref(g);
}

/* Also answers those who wait for the next commit. An answer may change the list of dirty groups, so
 * the search begins anew after each. */
static void on_blocked(struct cat_commit *commit, const struct chassis_error *err)
{
    struct cat_saving *s = chassis_container_of(commit, struct cat_saving, commit);
    for (uint32_t i = 0; i < s->n; i++) {
        if (s->groups[i].group != NULL) {
            fail_savers(s->groups[i].group, err);
        }
    }
    const struct chassis_list *dirty = &s->all->dirty;
    for (struct chassis_list *link = dirty->next; link != dirty;) {
        struct cat_group *g = chassis_list_entry(link, struct cat_group, dirty_link);
        if (g->savers != NULL) {
            fail_savers(g, err);
            link = dirty->next;
        } else {
            link = link->next;
        }
    }
}

static void not_taken(struct cat_saving *s, const struct chassis_error *err)
{
    struct cat_groups *all = s->all;
    if (!all->save_failed && !cat_is_change_of_leader(err->code)) {
        chassis_log_warn(all->options.log,
                         "the positions of consumer groups cannot be saved at present",
                         chassis_f_str("error", chassis_error_text(err)));
    }
    all->save_failed = true;
    for (uint32_t i = 0; i < s->n; i++) {
        struct cat_group *g = s->groups[i].group;
        cat_group_ref(g);
        if (all->closing) { /* events with unsaved answers are delivered again */
            clean(g);
        }
        wake_savers(g, err->code, err);
        cat_group_unref(g);
    }
    if (!chassis_list_empty(&all->dirty)) {
        arm(all, CAT_SAVE_MAX_MS);
    }
}

static void take(struct cat_saving *s, struct cat_group *g)
{
    struct saved *saved = &s->groups[s->n++];
    *saved = (struct saved){
        .group = g, .version = g->version, .key = cat_number_key(g->number), .at = s->rows.len};
    cat_state_row_encode(&g->consumer, &g->replayed, cat_groups_now(s->all),
                         cat_groups_wall_ms(s->all), &s->rows);
    saved->leases_at = s->rows.len;
    saved->leases_changed = g->leases != NULL && g->leases->version > g->saved_version;
    if (saved->leases_changed && g->leases->n != 0) {
        cat_leases_encode(g->leases, &s->rows);
        s->members_wait = s->members_wait || g->leases->n_joining != 0;
    }
    saved->end = s->rows.len;
}

static struct cat_change change_of(const struct cat_saving *s, const struct saved *saved,
                                   enum cat_row_kind kind, size_t from, size_t to)
{
    return (struct cat_change){
        .kind = kind,
        .key = chassis_view(saved->key.bytes, sizeof saved->key.bytes),
        .value = to != from ? chassis_view(s->rows.data + from, to - from) : chassis_view(NULL, 0),
    };
}

/* Groups deliver on a full disk too, so a commit that members wait for may use the reserve. */
static int commit_rows(struct cat_saving *s, struct chassis_error *err)
{
    struct cat_change changes[2 * CAT_SAVE_GROUPS];
    size_t n = 0;
    if (CHASSIS_FAULT("catalyst.groups.save")) {
        return chassis_error_set(err, CHASSIS_NO_SPACE, "fault point");
    }
    for (const struct saved *saved = s->groups; saved < s->groups + s->n; saved++) {
        changes[n++] = change_of(s, saved, CAT_ROW_STATE, saved->at, saved->leases_at);
        if (saved->leases_changed) {
            changes[n++] = change_of(s, saved, CAT_ROW_LEASES, saved->leases_at, saved->end);
        }
    }
    cat_catalog_set_urgent(s->all->catalog, s->members_wait);
    int rc = cat_catalog_commit(s->all->catalog, changes, n, &s->commit, err);
    cat_catalog_set_urgent(s->all->catalog, false);
    return rc;
}

static void save(struct cat_groups *all)
{
    struct cat_saving *s = chassis_base_zalloc(sizeof *s);
    struct chassis_error err = {0};
    s->all = all;
    chassis_list_foreach (link, &all->dirty) {
        if (s->n == CAT_SAVE_GROUPS || s->rows.len >= CAT_SAVE_BYTES) {
            break;
        }
        take(s, chassis_list_entry(link, struct cat_group, dirty_link));
    }
    s->commit.done = committed;
    s->commit.blocked = on_blocked;
    cat_work_begin(&s->work, all, NULL, saving_abandon);
    int rc = commit_rows(s, &err);
    if (rc != 0) {
        not_taken(s, &err);
        saving_free(s);
        return;
    }
    all->save_failed = false;
    all->save_urgent = false;
    all->saving = s;
    for (uint32_t i = 0; i < s->n; i++) {
        clean(s->groups[i].group);
    }
}

void cat_groups_save_due(struct chassis_timer *timer)
{
    struct cat_groups *all = chassis_container_of(timer, struct cat_groups, save_timer);
    all->save_armed = false;
    if (all->saving == NULL && !chassis_list_empty(&all->dirty)) {
        save(all);
    }
}

void cat_groups_save_now(struct cat_groups *all)
{
    if (all->saving == NULL && !chassis_list_empty(&all->dirty)) {
        arm(all, 0);
    }
}

void cat_groups_save_urgently(struct cat_groups *all)
{
    all->save_urgent = true;
    cat_groups_save_now(all);
}
