#include "salvage.h"

#include <stdlib.h>

#include "base/assert.h"
#include "fuse/control_plane/invalid.h"
#include "fuse/control_plane/record.h"

enum { AGAIN_MS = 1000 };

struct fuse_salvage_wait {
    struct fuse_tree_node node;
    uint64_t known; /* the valid version that the substitute covers; 0 = none */
    char name[];
};

static void put(struct fuse_salvage *s, struct fuse_route *route, const struct fuse_entry *meta)
{
    fuse_model_put_route(s->model, route, meta->version, meta->created_version, meta->time_ns,
                         meta->actor);
    fuse_route_unref(route);
}

static void drop(struct fuse_salvage *s, struct fuse_tree_node *node)
{
    struct fuse_salvage_wait *wait = fuse_tree_entry(node, struct fuse_salvage_wait, node);
    fuse_tree_remove(&s->waiting, node);
    s->asked = s->asked != wait ? s->asked : NULL;
    free(wait);
}

static void cover_newest(struct fuse_salvage *s, const struct fuse_stored_version *versions,
                         unsigned n)
{
    const struct fuse_entry *entry = fuse_model_route(s->model, s->asked->name);
    if (entry == NULL || entry->route->invalid == NULL) {
        return;
    }
    struct fuse_route *route = NULL;
    for (unsigned i = 0; i < n && route == NULL && versions[i].version > s->asked->known; i++) {
        struct fuse_record record;
        if (fuse_record_decode(versions[i].encoded, &record, NULL) != 0) {
            continue;
        }
        if (record.kind == FUSE_RECORD_DELETED) {
            return;
        }
        route = fuse_invalid_covering(s->asked->name, entry->route->invalid, record.route);
    }
    if (route != NULL) {
        put(s, route, entry);
    }
}

static void ask_next(struct chassis_timer *timer);

static void ask_after(struct fuse_salvage *s, uint64_t ms)
{
    s->again.run = ask_next;
    chassis_post_after(s->loop, &s->again, ms * CHASSIS_NS_PER_MS);
}

static void on_versions(int code, const struct chassis_error *err,
                        const struct fuse_stored_version *versions, unsigned n, void *data)
{
    struct fuse_salvage *s = data;
    s->reading = false;
    if (code == 0 && s->asked != NULL) {
        cover_newest(s, versions, n);
        drop(s, &s->asked->node);
        s->salvaged(s->data);
    }
    if (s->waiting.n != 0) {
        ask_after(s, code == 0 ? 0 : AGAIN_MS);
    }
}

static void ask_next(struct chassis_timer *timer)
{
    struct fuse_salvage *s = chassis_container_of(timer, struct fuse_salvage, again);
    if (!s->reading && s->waiting.n != 0) {
        s->reading = true;
        s->asked = fuse_tree_entry(s->waiting.root, struct fuse_salvage_wait, node);
        s->store->ops->versions(s->store, s->asked->name, on_versions, s);
    }
}

static void wait_for_versions(struct fuse_salvage *s, const char *name, uint64_t known)
{
    size_t size = strlen(name) + 1;
    struct fuse_salvage_wait *wait = chassis_base_zalloc(sizeof *wait + size);
    wait->node.key = memcpy(wait->name, name, size);
    wait->known = known;
    fuse_tree_put(&s->waiting, &wait->node);
    ask_after(s, 0);
}

void fuse_salvage_put(struct fuse_salvage *s, const char *name, const char *cause,
                      struct chassis_view record, const struct fuse_entry *meta)
{
    const struct fuse_entry *old = fuse_model_route(s->model, name);
    fuse_salvage_forget(s, name);
    if (!fuse_invalid_has_match(record)) {
        wait_for_versions(s, name, old != NULL && old->route->invalid == NULL ? old->version : 0);
        record = old != NULL ? old->route->encoded : record;
    }
    struct fuse_route *route = fuse_invalid_covering(name, cause, record);
    put(s, route != NULL ? route : fuse_invalid_covering_nothing(name, cause), meta);
}

void fuse_salvage_forget(struct fuse_salvage *s, const char *name)
{
    struct fuse_tree_node *node = fuse_tree_find(&s->waiting, name);
    if (node != NULL) {
        drop(s, node);
    }
}

void fuse_salvage_forget_all(struct fuse_salvage *s)
{
    while (s->waiting.root != NULL) {
        drop(s, s->waiting.root);
    }
    chassis_cancel(s->loop, &s->again);
}

bool fuse_salvage_is_settled(const struct fuse_salvage *s)
{
    return s->waiting.n == 0;
}
