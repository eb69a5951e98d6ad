/* Finds the candidates after a NACK: the routes in the response whose current version no proxy of
 * the node group has accepted. */
#include "fuse/xds/nack.h"
#include "fuse/xds/state.h"

struct search {
    struct fuse_subscription *sub;
    struct fuse_group *group;
    void (*each)(const struct fuse_entry *entry, void *data);
    void *data;
    bool fresh; /* a rejected resource was never accepted by any proxy */
};

static void collect(struct search *a, struct fuse_accepted *last, const struct fuse_entry *entry)
{
    struct fuse_group *group = a->group;
    const char *name = entry->route->name;
    if (fuse_snapshot_is_overridden(group->snapshot, name) ||
        (last != NULL && last->sequence > a->sub->sent_sequence)) {
        return;
    }
    if (fuse_accepted_any_item(a->sub, entry, FUSE_ITEM_REFUSED) &&
        !fuse_accepted_is_proven(group, last, entry, (int)a->sub->type)) {
        a->each(entry, a->data);
    }
}

static bool collect_any(const struct fuse_entry *entry, void *data)
{
    struct search *a = data;
    const struct fuse_entry *seen = fuse_snapshot_route(a->group->snapshot, entry->route->name);
    if (seen != NULL && fuse_accepted_find(a->group, entry->route->name) == NULL) {
        collect(a, NULL, seen);
    }
    return true;
}

static void collect_changed(struct search *a)
{
    struct fuse_tree_walk walk;
    fuse_tree_walk_begin(&walk, &a->group->nack.accepted);
    for (struct fuse_tree_node *node; (node = fuse_tree_walk_next(&walk)) != NULL;) {
        struct fuse_accepted *last = fuse_tree_entry(node, struct fuse_accepted, node);
        const struct fuse_entry *entry = fuse_snapshot_route(a->group->snapshot, last->name);
        if (entry != NULL) {
            collect(a, last, entry);
        }
    }
}

/* After a restart no proxy has accepted anything, so no route has a last accepted version. */
static void collect_old(struct search *a)
{
    chassis_list_foreach (link, &a->sub->refused) {
        const struct fuse_item *item = chassis_list_entry(link, struct fuse_item, flight);
        a->fresh = a->fresh || item->slot->proven_sequence == 0;
    }
    if (a->fresh) {
        fuse_model_each_route(a->group->xds->options.model, collect_any, a);
    }
}

void fuse_candidates_each(struct fuse_subscription *sub,
                          void (*each)(const struct fuse_entry *entry, void *data), void *data,
                          bool *ret_fresh)
{
    struct search a = {.sub = sub, .group = sub->session->group, .each = each, .data = data};
    collect_changed(&a);
    collect_old(&a);
    *ret_fresh = a.fresh;
}
