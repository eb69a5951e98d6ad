/* Members: joining and leaving, choosing the member for an event, and answers. */
#include <stdlib.h>

#include "catalyst/groups/internal.h"

/* Prefers the member with the fewest events in flight, then the one that has waited longest. */
bool cat_member_is_preferred(const struct cat_member *x, const struct cat_member *y)
{
    return x->load != y->load ? x->load < y->load : x->served < y->served;
}

static bool rather(const void *a, const void *b)
{
    return cat_member_is_preferred(a, b);
}
static const struct chassis_heap_kind by_load = {rather, offsetof(struct cat_member, at_able)};

/* Updates the heap after a member's credit or events in flight changed. */
static void reload(struct cat_member *m)
{
    struct chassis_heap *able = &m->group->able;
    m->load = m->holder.in_flight.n;
    m->group->stalled = false;
    m->group->credit -= m->usable;
    bool joining = m->lease != NULL && m->lease->state == CAT_LEASE_JOINING;
    m->usable = m->holder.suspect == NULL && !joining ? m->credit : 0;
    m->group->credit += m->usable;
    if (m->usable == 0) {
        chassis_heap_remove(able, &by_load, m);
    } else if (m->at_able == 0) {
        chassis_heap_put(able, &by_load, m);
    } else {
        chassis_heap_moved(able, &by_load, m);
    }
}

void cat_group_reload(struct cat_group *g)
{
    chassis_list_foreach (link, &g->members) {
        reload(chassis_list_entry(link, struct cat_member, link));
    }
}

void cat_group_deliver(struct cat_member *m, struct cat_entry *entry,
                       const struct cat_log_event *stored)
{
    struct cat_group *g = m->group;
    CHASSIS_ASSERT(m->usable != 0);
    uint32_t attempt = cat_state_deliver(&g->consumer, entry, &m->holder, cat_groups_now(g->all),
                                         cat_groups_wall_ms(g->all));
    m->credit--;
    m->served = ++g->served;
    reload(m);
    if (chassis_list_empty(&m->flush_link)) {
        chassis_list_append(&g->unflushed, &m->flush_link);
    }
    g->delivered++;
    cat_group_measure(g, CAT_MEASURE_DELIVERED, 1);
    if (attempt > 1) {
        g->redelivered++;
        cat_group_measure(g, CAT_MEASURE_REDELIVERED, 1);
    }
    m->ops->deliver(m->data, stored, attempt);
}

void cat_group_flush(struct cat_group *g)
{
    while (!chassis_list_empty(&g->unflushed)) {
        struct cat_member *m = chassis_list_entry(g->unflushed.next, struct cat_member, flush_link);
        chassis_list_remove(&m->flush_link);
        m->ops->flush(m->data);
    }
}

void cat_group_notify_gap(struct cat_group *g, uint64_t from, uint64_t to)
{
    chassis_list_foreach (link, &g->members) {
        const struct cat_member *m = chassis_list_entry(link, struct cat_member, link);
        if (m->ops->gap != NULL) {
            m->ops->gap(m->data, from, to);
        }
    }
}

/* ---- join, leave ---- */

static char *copy(struct chassis_view text)
{
    size_t len = text.len < 255 ? text.len : 255;
    char *out = chassis_base_zalloc(len + 1);
    if (len != 0) {
        memcpy(out, text.data, len);
    }
    return out;
}

/* The member is freed at the end of the loop iteration, because its callback may be running. */
static void part(struct cat_member *m, bool lost)
{
    struct cat_group *g = m->group;
    chassis_heap_remove(&g->able, &by_load, m);
    g->credit -= m->usable;
    chassis_list_remove(&m->flush_link);
    chassis_list_remove(&m->link);
    g->n_members--;
    g->stalled = false;
    cat_interest_left(g, m);
    if (m->lease != NULL) {
        cat_lease_detach(m);
    }
    for (size_t i = 0; g->all->stopping && i < m->holder.in_flight.n; i++) {
        struct cat_entry *e = m->holder.in_flight.items[i];
        e->attempts = cat_state_excused(&g->consumer, e->attempts);
    }
    if (cat_state_release(&g->consumer, &m->holder, lost) != 0) {
        cat_group_dirty(g);
    }
    m->group = NULL;
    chassis_list_append(&g->all->left, &m->link);
    if (g->n_members == 0) {
        cat_group_detach(g);
        chassis_heap_fini(&g->able);
    }
    chassis_defer(g->all->options.loop, &g->all->iteration);
    cat_group_touch(g);
}

void cat_groups_free_left(struct cat_groups *all)
{
    while (!chassis_list_empty(&all->left)) {
        struct cat_member *m = chassis_list_entry(all->left.next, struct cat_member, link);
        chassis_list_remove(&m->link);
        chassis_heap_fini(&m->holder.in_flight);
        cat_interest_fini(&m->interest);
        free(m->name);
        free(m->address);
        free(m);
    }
}

static void end_member(struct cat_member *m, int status, const struct chassis_error *err)
{
    part(m, false);
    m->ops->ended(m->data, status, err);
}

void cat_group_end_members(struct cat_group *g, int status, const struct chassis_error *err)
{
    while (!chassis_list_empty(&g->members)) {
        end_member(chassis_list_entry(g->members.next, struct cat_member, link), status, err);
    }
}

static bool wants_lease(const struct cat_group *g, const struct cat_member_options *o)
{
    return o->lease.id != 0 && g->config.ordered_by_key;
}

/* A member may notice before Catalyst that its connection is broken. */
static void take_lease(struct cat_member *m, const struct cat_lease_report *report)
{
    struct cat_member *previous = cat_lease_member(m->group, report->id);
    if (previous != NULL) {
        struct chassis_error err = {0};
        end_member(previous, chassis_error_set(&err, CHASSIS_ABORTED, CAT_SUPERSEDED), &err);
    }
    cat_lease_attach(m, report);
}

static int may_join(const struct cat_group *g, const struct cat_member_options *o,
                    struct chassis_error *err)
{
    if (o->push != (g->config.push.url.len != 0)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "group '%.*s' is %s",
                                 CHASSIS_VIEW_ARG(g->config.name),
                                 o->push ? "for members that join" : "pushed to a URL");
    }
    if (g->n_members >= CAT_MEMBERS_MAX) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "group '%.*s' has %u members, the most",
                                 CHASSIS_VIEW_ARG(g->config.name), g->n_members);
    }
    return wants_lease(g, o) ? cat_lease_admit(g, &o->lease, err) : 0;
}

int cat_member_join(struct cat_groups *all, const struct cat_member_options *o,
                    struct cat_member **ret_member, uint64_t *ret_next, struct chassis_error *err)
{
    struct chassis_error own = {0};
    struct cat_group *g = cat_groups_live(all, o->stream, o->group, &own);
    struct cat_interest interest;
    if (g == NULL || may_join(g, o, &own) != 0 || cat_interest_init(&interest, all, o, &own) != 0) {
        return chassis_error_set(err, own.code, "%s", own.text);
    }
    g->n_members++;
    if (cat_group_attend(g, &own) != 0) {
        g->n_members--;
        cat_interest_fini(&interest);
        return chassis_error_set(err, own.code, "join group '%.*s': %s",
                                 CHASSIS_VIEW_ARG(g->config.name), own.text);
    }
    struct cat_member *m = chassis_base_zalloc(sizeof *m);
    *m = (struct cat_member){
        .group = g,
        .interest = interest,
        .ops = o->ops,
        .data = o->data,
        .name = copy(o->name.len != 0 ? o->name : o->address),
        .address = copy(o->address),
        .joined_ns = cat_clock_wall(cat_broker_clock(all->options.broker)),
    };
    chassis_list_init(&m->flush_link);
    chassis_list_append(&g->members, &m->link);
    cat_interest_joined(g, m);
    if (wants_lease(g, o)) {
        take_lease(m, &o->lease);
    }
    *ret_member = m;
    *ret_next = g->consumer.next;
    return 0;
}

void cat_member_credit(struct cat_member *m, uint32_t more)
{
    if (m->group == NULL || more == 0) {
        return;
    }
    more = more < UINT32_MAX - m->credit ? more : UINT32_MAX - m->credit;
    m->credit += more;
    reload(m);
    cat_group_touch(m->group);
}

void cat_member_withdraw(struct cat_member *m)
{
    if (m->group != NULL) {
        m->credit = 0;
        reload(m);
    }
}

void cat_member_leave(struct cat_member *m)
{
    if (m->group != NULL) {
        part(m, false);
    }
}

void cat_member_lose(struct cat_member *m)
{
    if (m->group != NULL) {
        part(m, true);
    }
}

/* ---- answers ---- */

uint32_t cat_group_take_answer(struct cat_group *g, struct cat_holder *holder,
                               const struct cat_answer *a)
{
    uint64_t now = cat_groups_now(g->all);
    uint32_t n = 0;
    uint64_t delay_ns =
        (a->delay_ms < CAT_NACK_DELAY_MAX ? a->delay_ms : CAT_NACK_DELAY_MAX) * CHASSIS_NS_PER_MS;
    struct chassis_view reason = a->reason;
    reason.len = reason.len < CAT_REASON_MAX ? reason.len : CAT_REASON_MAX;
    switch (a->kind) {
    case CAT_ACK:
        n = a->through ? cat_state_ack_through(&g->consumer, holder, a->sequence, now)
                       : cat_state_ack(&g->consumer, holder, a->sequence, now);
        cat_group_measure(g, CAT_MEASURE_ACKS, n);
        break;
    case CAT_NACK:
        n = cat_state_nack(&g->consumer, holder, a->sequence, now, delay_ns, reason);
        cat_group_measure(g, CAT_MEASURE_NACKS, n);
        break;
    case CAT_DEFER:
        n = cat_state_defer(&g->consumer, holder, a->sequence, now, delay_ns);
        break;
    case CAT_TERM:
        n = cat_state_term(&g->consumer, holder, a->sequence, reason);
        break;
    case CAT_IN_PROGRESS:
        n = cat_state_progress(&g->consumer, holder, a->sequence, now);
        break;
    }
    return n;
}

int cat_member_answer(struct cat_member *m, const struct cat_answer *a)
{
    if (m->group == NULL) {
        return CHASSIS_NOT_FOUND;
    }
    if (cat_group_take_answer(m->group, &m->holder, a) == 0) {
        return a->through && a->kind == CAT_ACK ? 0 : CHASSIS_NOT_FOUND;
    }
    if (a->kind != CAT_IN_PROGRESS) {
        reload(m);
        cat_group_dirty(m->group);
    }
    cat_group_touch(m->group);
    return 0;
}

void cat_member_save(struct cat_member *m, cat_done_cb done, void *data)
{
    if (m->group->state == CAT_GROUP_LIVE && m->group->version > m->group->saved_version) {
        cat_group_save(m->group, done, data);
    } else {
        done(data, 0, NULL);
    }
}
