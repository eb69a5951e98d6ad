/* Members that ask for only some of their group's events, and the events that none asks for.
 *
 * An event goes only to a member whose filter it matches. One that matches none is unclaimed: its
 * member may be restarting, or belong to a version that is being rolled out. It waits while the
 * others are served, and is offered again when a member with a new filter joins. When events have
 * been unclaimed for UNCLAIMED_NS with the same kinds of members, they become dead letters.
 * A group without a filter promises no type, so it skips what no member's client expects. */
#include "catalyst/groups/internal.h"

#define UNCLAIMED_NS (300 * CHASSIS_NS_PER_S)

/* ---- the filters of members ---- */

int cat_interest_init(struct cat_interest *interest, const struct cat_groups *all,
                      const struct cat_member_options *o, struct chassis_error *err)
{
    *interest = (struct cat_interest){.asks_for = o->asks_for};
    int rc = o->filter.len != 0 ? all->options.filter(o->filter, &interest->filter, err) : 0;
    if (rc == 0 && o->filter.len != 0 && o->expected.len != 0) {
        rc = all->options.filter(o->expected, &interest->expected, err);
    }
    if (rc != 0) {
        cat_interest_fini(interest);
        return rc;
    }
    chassis_buf_append_view(&interest->encoded, o->filter);
    return 0;
}

void cat_interest_fini(struct cat_interest *interest)
{
    cat_filter_free(interest->filter);
    cat_filter_free(interest->expected);
    chassis_buf_fini(&interest->encoded);
}

static bool is_selective(const struct cat_group *g, const struct cat_member *m)
{
    return m->interest.asks_for != NULL ||
           (m->interest.filter != NULL &&
            !chassis_view_eq(chassis_buf_view(&m->interest.encoded), g->config.filter));
}

static bool has_same_interest(const struct cat_group *g, const struct cat_member *m)
{
    chassis_list_foreach (link, &g->members) {
        const struct cat_member *other = chassis_list_entry(link, struct cat_member, link);
        if (other != m && other->interest.asks_for == NULL && m->interest.asks_for == NULL &&
            chassis_view_eq(chassis_buf_view(&other->interest.encoded),
                            chassis_buf_view(&m->interest.encoded))) {
            return true;
        }
    }
    return false;
}

static void offer_unclaimed(struct cat_group *g)
{
    struct cat_state *p = &g->consumer;
    for (size_t i = p->head; g->has_unclaimed && i < p->head + p->n_slots; i++) {
        if (p->slots[i].entry != NULL && p->slots[i].entry->unclaimed) {
            cat_state_end_wait(p, p->slots[i].entry);
        }
    }
    g->has_unclaimed = false;
}

void cat_interest_joined(struct cat_group *g, const struct cat_member *m)
{
    g->n_selective += is_selective(g, m);
    if ((g->has_unclaimed || g->unclaimed_until_ns != 0) && !has_same_interest(g, m)) {
        g->unclaimed_until_ns = 0;
        offer_unclaimed(g);
    }
}

void cat_interest_left(struct cat_group *g, const struct cat_member *m)
{
    g->n_selective -= is_selective(g, m);
    if (g->unclaimed_until_ns != 0 && !has_same_interest(g, m)) {
        g->unclaimed_until_ns = 0;
    }
}

void cat_interests_recount(struct cat_group *g)
{
    g->n_selective = 0;
    chassis_list_foreach (link, &g->members) {
        g->n_selective += is_selective(g, chassis_list_entry(link, struct cat_member, link));
    }
}

/* ---- choosing ---- */

static bool asks_for(const struct cat_member *m, const struct cat_event *event)
{
    return cat_filter_matches(m->interest.filter, event, &m->group->all->scratch) &&
           (m->interest.asks_for == NULL || m->interest.asks_for(m->data, event));
}

static bool expects(const struct cat_member *m, const struct cat_event *event)
{
    return m->interest.filter != NULL &&
           cat_filter_matches(m->interest.expected, event, &m->group->all->scratch);
}

static enum cat_choice choose_among_all(struct cat_group *g, const struct cat_event *event,
                                        struct cat_member **ret_member)
{
    struct cat_member *best = NULL;
    bool claimed = false, expected = g->config.filter.len != 0;
    chassis_list_foreach (link, &g->members) {
        struct cat_member *m = chassis_list_entry(link, struct cat_member, link);
        bool better = m->usable != 0 && (best == NULL || cat_member_is_preferred(m, best));
        if ((better || !claimed) && asks_for(m, event)) {
            claimed = true;
            best = better ? m : best;
        }
        expected = expected || claimed || expects(m, event);
    }
    *ret_member = best;
    if (claimed) {
        return best != NULL ? CAT_CHOSEN : CAT_NO_CREDIT;
    }
    return expected ? CAT_UNCLAIMED : CAT_UNWANTED;
}

enum cat_choice cat_group_choose(struct cat_group *g, const struct cat_log_event *stored,
                                 const struct cat_event *event, struct cat_member **ret_member)
{
    struct cat_member *first = chassis_heap_top(&g->able);
    struct cat_event parsed;
    if (g->n_selective != 0 && event == NULL &&
        cat_event_parse(stored->bytes, &parsed, NULL) == 0) {
        event = &parsed;
    }
    if (g->n_selective == 0 || event == NULL || (first != NULL && asks_for(first, event))) {
        *ret_member = first;
        return first != NULL ? CAT_CHOSEN : CAT_NO_CREDIT;
    }
    return choose_among_all(g, event, ret_member);
}

void cat_group_set_aside(struct cat_group *g, struct cat_entry *e)
{
    struct cat_holder nobody = {0};
    uint64_t now = cat_groups_now(g->all);
    if (g->unclaimed_until_ns == 0) {
        g->unclaimed_until_ns = now + UNCLAIMED_NS;
    }
    cat_state_deliver(&g->consumer, e, &nobody, now, cat_groups_wall_ms(g->all));
    if (now < g->unclaimed_until_ns) {
        uint64_t left_ns = g->unclaimed_until_ns - now, ack_wait_ns = g->consumer.rules.ack_wait_ns;
        cat_state_defer(&g->consumer, &nobody, e->sequence, now,
                        left_ns < ack_wait_ns ? left_ns : ack_wait_ns);
        e->unclaimed = g->has_unclaimed = true;
    } else {
        cat_state_term(&g->consumer, &nobody, e->sequence,
                       chassis_view_str("no member asks for it: start one that does, or narrow the "
                                        "group's filters with 'dctl groups update'"));
    }
    chassis_heap_fini(&nobody.in_flight);
}
