#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "fuse/xds/state.h"

/* ---- copies of entries ---- */

void fuse_entry_copy(struct fuse_entry *to, const struct fuse_entry *from)
{
    *to = *from;
    fuse_route_ref(from->route);
    to->actor = chassis_base_strdup(from->actor);
}

void fuse_entry_drop(struct fuse_entry *entry)
{
    if (entry->route != NULL) {
        fuse_route_unref(entry->route);
        free((char *)(uintptr_t)entry->actor);
    }
    *entry = (struct fuse_entry){0};
}

struct fuse_accepted *fuse_accepted_find(const struct fuse_group *group, const char *route)
{
    if (group->nack.accepted.n == 0) {
        return NULL;
    }
    struct fuse_tree_node *node = fuse_tree_find(&group->nack.accepted, route);
    return node != NULL ? fuse_tree_entry(node, struct fuse_accepted, node) : NULL;
}

struct fuse_accepted *fuse_accepted_get(struct fuse_group *group, const char *route)
{
    struct fuse_accepted *last = fuse_accepted_find(group, route);
    if (last == NULL) {
        size_t len = strlen(route) + 1;
        last = chassis_base_zalloc(sizeof *last + len);
        memcpy(last->name, route, len);
        last->node.key = last->name;
        chassis_list_init(&last->with_sent);
        fuse_tree_put(&group->nack.accepted, &last->node);
    }
    return last;
}

static void accepted_free(struct fuse_group *group, struct fuse_accepted *last)
{
    fuse_tree_remove(&group->nack.accepted, &last->node);
    fuse_entry_drop(&last->accepted);
    for (unsigned i = 0; i < last->n_sent; i++) {
        fuse_entry_drop(&last->sent[i].entry);
    }
    chassis_list_remove(&last->with_sent);
    free(last);
}

void fuse_accepted_fini(struct fuse_group *group)
{
    while (group->nack.accepted.root != NULL) {
        accepted_free(group,
                      fuse_tree_entry(group->nack.accepted.root, struct fuse_accepted, node));
    }
}

/* ---- slots built from a route ---- */

struct slot_walk {
    const struct fuse_group *group;
    void (*each)(struct fuse_slot *slot, void *data);
    void *data;
};

static void walk_name(enum fuse_type type, const char *name, void *data)
{
    const struct slot_walk *walk = data;
    struct fuse_slot *slot = fuse_slot_find(walk->group, type, name);
    if (slot != NULL) {
        walk->each(slot, walk->data);
    }
}

void fuse_accepted_each_slot(const struct fuse_group *group, const struct fuse_change *change,
                             void (*each)(struct fuse_slot *slot, void *data), void *data)
{
    struct fuse_resource_source source = fuse_group_source(group);
    struct slot_walk walk = {group, each, data};
    fuse_resource_touched(&source, change, walk_name, &walk);
}

/* True if a proxy accepted the slot at `sequence` or later, or accepted its current content. */
static bool slot_is_proven(const struct fuse_slot *slot, uint64_t sequence)
{
    bool fresh = chassis_list_empty(&slot->stale);
    return (slot->proven_sequence != 0 && slot->proven_sequence >= sequence) ||
           (fresh && slot->proven_hash != FUSE_NOTHING && slot->proven_hash == slot->hash);
}

struct proof {
    int type;          /* of interest; -1 = all */
    uint64_t sequence; /* of the present version */
    bool asked;        /* some slot has a subscriber */
    bool proven, unproven;
    bool routes, clusters;           /* slots of these types exist */
    uint64_t by_routes, by_clusters; /* newest accepted sequence of each type */
    uint64_t sent;                   /* newest sent sequence of any slot */
};

static void prove_slot(struct fuse_slot *slot, void *data)
{
    struct proof *p = data;
    bool asked = !chassis_list_empty(&slot->items), counts = asked && slot->hash != FUSE_ABSENT;
    p->asked = p->asked || asked;
    if (!counts || (p->type >= 0 && p->type != (int)slot->type)) {
        return;
    }
    bool proven = slot_is_proven(slot, p->sequence);
    p->proven = p->proven || proven;
    p->unproven = p->unproven || !proven;
    p->sent = slot->sent_sequence > p->sent ? slot->sent_sequence : p->sent;
    uint64_t at = slot->proven_sequence;
    if (slot->type == FUSE_ROUTES) {
        p->routes = true;
        p->by_routes = at > p->by_routes ? at : p->by_routes;
    } else if (slot->type == FUSE_CLUSTER) {
        p->clusters = true;
        p->by_clusters = at > p->by_clusters ? at : p->by_clusters;
    }
}

bool fuse_accepted_is_proven(const struct fuse_group *group, const struct fuse_accepted *last,
                             const struct fuse_entry *entry, int type)
{
    /* Without `last` the route has not changed since its ACK, so any ACK counts. */
    struct proof proof = {.type = type, .sequence = last != NULL ? last->sequence : 1};
    fuse_accepted_each_slot(group, &(struct fuse_change){.after = entry}, prove_slot, &proof);
    return proof.proven;
}

/* ---- accepted versions ---- */

/* Marks sent[n] as accepted and drops the older versions. */
static void take_sent(struct fuse_accepted *last, unsigned n)
{
    fuse_entry_drop(&last->accepted);
    last->accepted = last->sent[n].entry;
    for (unsigned i = 0; i < n; i++) {
        fuse_entry_drop(&last->sent[i].entry);
    }
    last->n_sent -= n + 1;
    memmove(last->sent, last->sent + n + 1, last->n_sent * sizeof last->sent[0]);
    if (last->n_sent == 0) {
        chassis_list_remove(&last->with_sent);
    }
}

struct item_flags {
    const struct fuse_subscription *sub;
    uint32_t flags;
};

static void add_flags(struct fuse_slot *slot, void *data)
{
    struct item_flags *all = data;
    if (slot->type == all->sub->type) {
        const struct fuse_item *item = fuse_subscription_find(all->sub, slot->name);
        all->flags |= item != NULL ? item->flags : 0;
    }
}

bool fuse_accepted_any_item(const struct fuse_subscription *sub, const struct fuse_entry *entry,
                            uint32_t flag)
{
    struct item_flags all = {.sub = sub};
    fuse_accepted_each_slot(sub->session->group, &(struct fuse_change){.after = entry}, add_flags,
                            &all);
    return (all.flags & flag) != 0;
}

void fuse_accepted_ack(struct fuse_subscription *sub)
{
    struct fuse_group *group = sub->session->group;
    bool decides = sub->type == FUSE_ROUTES;
    chassis_list_foreach_safe (link, &group->nack.with_sent) {
        struct fuse_accepted *last = chassis_list_entry(link, struct fuse_accepted, with_sent);
        for (unsigned i = last->n_sent; decides && i-- > 0;) {
            if (sub->sent_sequence >= last->sent[i].from &&
                sub->sent_sequence < last->sent[i].until &&
                fuse_accepted_any_item(sub, &last->sent[i].entry, FUSE_ITEM_IN_FLIGHT)) {
                take_sent(last, i);
                break;
            }
        }
    }
}

/* A route counts as accepted when its RouteConfiguration is. If no proxy subscribes to one, its
 * cluster decides. */
static uint64_t accepted_at(const struct proof *proof)
{
    return proof->routes ? proof->by_routes : proof->clusters ? proof->by_clusters : 0;
}

/* True if every subscribed resource was accepted with `entry`, the current version. */
static bool is_over(const struct fuse_group *group, const struct fuse_accepted *last,
                    const struct fuse_entry *entry)
{
    struct proof proof = {.type = -1, .sequence = last->sequence};
    fuse_accepted_each_slot(group, &(struct fuse_change){.after = entry}, prove_slot, &proof);
    return !proof.unproven;
}

static void push_sent(struct fuse_group *group, struct fuse_accepted *last,
                      const struct fuse_entry *entry, uint64_t from)
{
    if (last->n_sent == FUSE_ACCEPTED_SENT_MAX) { /* no answers: drop the oldest */
        fuse_entry_drop(&last->sent[0].entry);
        last->n_sent--;
        memmove(last->sent, last->sent + 1, last->n_sent * sizeof last->sent[0]);
    }
    fuse_entry_copy(&last->sent[last->n_sent].entry, entry);
    last->sent[last->n_sent].from = from;
    last->sent[last->n_sent++].until = group->xds->sequence;
    chassis_list_remove(&last->with_sent);
    chassis_list_append(&group->nack.with_sent, &last->with_sent);
}

void fuse_accepted_changed(struct fuse_group *group, const struct fuse_change *change)
{
    const char *name = (change->after != NULL ? change->after : change->before)->route->name;
    struct fuse_accepted *last = fuse_accepted_find(group, name);
    struct proof proof = {.type = -1, .sequence = last != NULL ? last->sequence : 1};
    fuse_accepted_each_slot(group, change, prove_slot, &proof);
    bool kept_away = fuse_snapshot_is_overridden(group->snapshot, name);
    uint64_t since = last != NULL && last->sequence != 0 ? last->sequence : 1;
    bool was_sent = change->before != NULL && !kept_away && proof.sent >= since;
    bool was_accepted = accepted_at(&proof) >= since;
    if (was_sent && !was_accepted) {
        group->nack.replaced = group->xds->sequence;
    }
    if (change->after == NULL) {
        if (last != NULL) {
            accepted_free(group, last);
        }
        return;
    }
    if (last == NULL && !proof.asked && fuse_nack_is_idle(group)) {
        return; /* its resources have no subscriber, and no search runs */
    }
    if (last == NULL) {
        last = fuse_accepted_get(group, name);
    }
    if (was_sent && was_accepted) {
        fuse_entry_drop(&last->accepted);
        fuse_entry_copy(&last->accepted, change->before);
    } else if (was_sent) {
        push_sent(group, last, change->before, since);
    }
    const struct fuse_entry *instead = fuse_snapshot_replacement(group->snapshot, name);
    if (last->accepted.route == NULL && instead != NULL) {
        fuse_entry_copy(&last->accepted, instead);
    }
    last->sequence = group->xds->sequence;
    fuse_accepted_untidy(group);
}

void fuse_accepted_untidy(struct fuse_group *group)
{
    enum { AT_LEAST_NS = 20000000, EACH_NS = 100000 }; /* cleanup takes a few % of the time */
    struct fuse_nack *nack = &group->nack;
    if (nack->accepted.n != 0 && nack->tidy.due_ns == 0) {
        chassis_post_after(group->xds->options.loop, &nack->tidy,
                           AT_LEAST_NS + (uint64_t)nack->accepted.n * EACH_NS);
    }
}

void fuse_accepted_tidy(struct chassis_timer *timer)
{
    struct fuse_nack *nack = chassis_container_of(timer, struct fuse_nack, tidy);
    struct fuse_group *group = chassis_container_of(nack, struct fuse_group, nack);
    if (!fuse_nack_is_idle(group)) {
        return; /* the search may need them, and tidies when it ends */
    }
    struct fuse_tree_node **nodes = fuse_tree_nodes(&group->nack.accepted);
    for (struct fuse_tree_node **at = nodes; *at != NULL; at++) {
        struct fuse_accepted *last = fuse_tree_entry(*at, struct fuse_accepted, node);
        const struct fuse_entry *entry = fuse_snapshot_route(group->snapshot, last->name);
        bool kept_away = fuse_snapshot_is_overridden(group->snapshot, last->name);
        if (!kept_away && (entry == NULL || is_over(group, last, entry))) {
            accepted_free(group, last);
        }
    }
    free(nodes);
}
