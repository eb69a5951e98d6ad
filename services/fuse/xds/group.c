#include "fuse/xds/group.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash.h"
#include "fuse/xds/resources/names.h"
#include "fuse/xds/state.h"

/* ---- groups ---- */

struct fuse_group *fuse_group_find(const struct fuse_xds *xds, const char *name)
{
    struct fuse_tree_node *node = fuse_tree_find(&xds->groups, name);
    return node != NULL ? fuse_tree_entry(node, struct fuse_group, node) : NULL;
}

struct fuse_group *fuse_group_get(struct fuse_xds *xds, const char *name)
{
    struct fuse_group *group = fuse_group_find(xds, name);
    if (group != NULL) {
        return group;
    }
    size_t len = strlen(name) + 1;
    group = chassis_base_zalloc(sizeof *group + len);
    memcpy(group->name, name, len);
    group->node.key = group->name;
    group->xds = xds;
    group->snapshot = fuse_snapshot_new(xds->options.model, name);
    for (unsigned type = 0; type < FUSE_N_TYPES; type++) {
        chassis_list_init(&group->wildcards[type].slots);
        chassis_list_init(&group->wildcards[type].subs);
    }
    chassis_list_init(&group->stale);
    chassis_list_init(&group->touched);
    chassis_list_init(&group->sessions);
    fuse_nack_init(group);
    fuse_tree_put(&xds->groups, &group->node);
    fuse_quarantine_apply(group);
    return group;
}

void fuse_group_free(struct fuse_group *group)
{
    CHASSIS_ASSERT(group->n_sessions == 0);
    fuse_nack_fini(group);
    for (unsigned type = 0; type < FUSE_N_TYPES; type++) {
        CHASSIS_ASSERT(group->slots[type].n == 0);
    }
    fuse_tree_remove(&group->xds->groups, &group->node);
    chassis_list_remove(&group->touched);
    fuse_snapshot_free(group->snapshot);
    free(group);
}

void fuse_group_release(struct fuse_group *group)
{
    enum { WAITING_MAX = 1000 };
    bool waits = !fuse_nack_is_idle(group) && group->xds->groups.n < WAITING_MAX;
    if (group->n_sessions == 0 && !group->pinned && !waits) {
        fuse_group_free(group);
    }
}

struct fuse_resource_source fuse_group_source(const struct fuse_group *group)
{
    return (struct fuse_resource_source){.snapshot = group->snapshot,
                                         .statics = group->xds->options.statics};
}

void fuse_group_wake(struct fuse_group *group)
{
    if (chassis_list_empty(&group->touched)) {
        chassis_list_append(&group->xds->touched, &group->touched);
    }
    fuse_xds_wake(group->xds);
}

/* ---- slots ---- */

struct fuse_slot *fuse_slot_find(const struct fuse_group *group, enum fuse_type type,
                                 const char *name)
{
    struct fuse_tree_node *node = fuse_tree_find(&group->slots[type], name);
    return node != NULL ? fuse_tree_entry(node, struct fuse_slot, node) : NULL;
}

static struct fuse_stem *stem_get(struct fuse_tree *stems, const char *name, size_t len)
{
    struct fuse_stem *stem = chassis_base_zalloc(sizeof *stem + len + 1);
    memcpy(stem->name, name, len);
    struct fuse_tree_node *node = fuse_tree_find(stems, stem->name);
    if (node != NULL) {
        free(stem);
        return fuse_tree_entry(node, struct fuse_stem, node);
    }
    stem->node.key = stem->name;
    chassis_list_init(&stem->slots);
    fuse_tree_put(stems, &stem->node);
    return stem;
}

struct fuse_content *fuse_content_ref(struct fuse_content *content)
{
    content->refs++;
    return content;
}

void fuse_content_unref(struct fuse_content *content)
{
    if (content != NULL && --content->refs == 0) {
        chassis_buf_fini(&content->any);
        free(content);
    }
}

static void set_content(struct fuse_slot *slot, struct fuse_content *content)
{
    fuse_content_unref(slot->content);
    slot->content = content;
}

/* FNV-1a of the encoded resource. Values below FUSE_HASH_FIRST are reserved. */
static uint64_t hash_of(struct chassis_view bytes)
{
    uint64_t hash = chassis_fnv1a(bytes.data, bytes.len);
    return hash >= FUSE_HASH_FIRST ? hash : FUSE_HASH_FIRST;
}

static struct fuse_content *content_new(enum fuse_type type, struct chassis_view bytes,
                                        uint64_t revision)
{
    const char *url = fuse_type_urls[type];
    struct fuse_content *content = chassis_base_zalloc(sizeof *content);
    content->refs = 1;
    content->hash = hash_of(bytes);
    content->revision = revision;
    fuse_resource_version(revision, bytes, content->version);
    chassis_buf_reserve(&content->any, bytes.len + strlen(url) + 16);
    fuse_put_text(&content->any, 1, url);
    wire_append_bytes(&content->any, 2, bytes);
    return content;
}

/* Build again; the hash says whether anything changed. */
static void slot_build(struct fuse_slot *slot)
{
    struct fuse_xds *xds = slot->group->xds;
    struct fuse_resource_source source = fuse_group_source(slot->group);
    uint64_t revision = 0;
    chassis_buf_clear(&xds->out);
    chassis_counter_add(xds->metrics.builds, 1);
    if (fuse_resource_build(&source, slot->type, slot->name, &xds->out, &revision)) {
        set_content(slot, content_new(slot->type, chassis_buf_view(&xds->out), revision));
        slot->hash = slot->content->hash;
        return;
    }
    if (slot->type == FUSE_SECRET && fuse_secret_is_withheld(&source, slot->name)) {
        chassis_log_warn(xds->options.log, "a secret is not sent: " FUSE_OWN_KEY_ADVICE,
                         chassis_f_str("secret", slot->name),
                         chassis_f_str("group", slot->group->name));
    }
    slot->hash = FUSE_ABSENT;
    if (slot->n_holding == 0) {
        set_content(slot, NULL);
    }
}

static void slot_refresh(struct fuse_slot *slot)
{
    uint64_t before = slot->hash;
    chassis_list_remove(&slot->stale);
    slot_build(slot);
    if (slot->hash != before) {
        chassis_list_foreach_safe (link, &slot->items) {
            fuse_item_touch(chassis_list_entry(link, struct fuse_item, link));
        }
    }
}

struct fuse_slot *fuse_slot_get(struct fuse_group *group, enum fuse_type type, const char *name)
{
    struct fuse_slot *slot = fuse_slot_find(group, type, name);
    if (slot != NULL) {
        if (!chassis_list_empty(&slot->stale)) {
            slot_refresh(slot);
        }
        return slot;
    }
    size_t len = strlen(name);
    slot = chassis_base_zalloc(sizeof *slot + len + 1);
    memcpy(slot->name, name, len);
    slot->node.key = slot->name;
    slot->group = group;
    slot->type = type;
    slot->name_hash = chassis_fnv1a(name, len);
    chassis_list_init(&slot->items);
    chassis_list_init(&slot->stale);
    chassis_list_init(&slot->wild);
    chassis_list_init(&slot->stem_link);
    fuse_tree_put(&group->slots[type], &slot->node);
    size_t stem_len = fuse_resource_stem(type, name);
    if (stem_len != len) {
        slot->stem = stem_get(&group->stems[type], name, stem_len);
        chassis_list_append(&slot->stem->slots, &slot->stem_link);
    }
    slot_build(slot);
    return slot;
}

void fuse_slot_release(struct fuse_slot *slot)
{
    if (!chassis_list_empty(&slot->items) || slot->in_wild) {
        return;
    }
    struct fuse_group *group = slot->group;
    fuse_tree_remove(&group->slots[slot->type], &slot->node);
    fuse_accepted_untidy(group);
    chassis_list_remove(&slot->stale);
    chassis_list_remove(&slot->stem_link);
    if (slot->stem != NULL && chassis_list_empty(&slot->stem->slots)) {
        fuse_tree_remove(&group->stems[slot->type], &slot->stem->node);
        free(slot->stem);
    }
    set_content(slot, NULL);
    free(slot);
}

void fuse_slot_hold(struct fuse_slot *slot, bool holds)
{
    slot->n_holding += holds ? 1 : -1U;
    if (slot->n_holding == 0 && slot->hash == FUSE_ABSENT) {
        set_content(slot, NULL);
    }
}

/* ---- invalidation ---- */

static void slot_touch(struct fuse_slot *slot)
{
    if (chassis_list_empty(&slot->stale)) {
        chassis_list_append(&slot->group->stale, &slot->stale);
        fuse_group_wake(slot->group);
    } else {
        chassis_counter_add(slot->group->xds->metrics.coalesced, 1);
    }
}

static void touch_name(enum fuse_type type, const char *name, void *data)
{
    struct fuse_group *group = data;
    struct fuse_slot *slot = fuse_slot_find(group, type, name);
    if (slot != NULL) {
        slot_touch(slot);
    }
    struct fuse_tree_node *node = fuse_tree_find(&group->stems[type], name);
    if (node != NULL) {
        struct fuse_stem *stem = fuse_tree_entry(node, struct fuse_stem, node);
        chassis_list_foreach (link, &stem->slots) {
            slot_touch(chassis_list_entry(link, struct fuse_slot, stem_link));
        }
    }
}

static bool same_targets(const struct fuse_route *a, const struct fuse_route *b)
{
    bool same = a->n_targets == b->n_targets && a->http2 == b->http2 &&
                fuse_route_has_websocket_clusters(a) == fuse_route_has_websocket_clusters(b) &&
                a->hash_kind == b->hash_kind && a->breaker.set == b->breaker.set &&
                a->outlier.set == b->outlier.set && a->n_groups == 0 && b->n_groups == 0 &&
                a->n_listeners == 0 && b->n_listeners == 0 && a->filters->n_mirrors == 0 &&
                b->filters->n_mirrors == 0 && a->filters->auth == NULL && b->filters->auth == NULL;
    for (unsigned i = 0; same && i < a->n_targets; i++) {
        const struct fuse_target *x = &a->targets[i], *y = &b->targets[i];
        same = strcmp(x->service, y->service) == 0 && strcmp(x->host, y->host) == 0 &&
               x->port == y->port && strcmp(x->tls_name, y->tls_name) == 0 &&
               (x->weight == 0) == (y->weight == 0);
    }
    return same;
}

static void wildcard_touch(struct fuse_group *group, enum fuse_type type)
{
    if (!chassis_list_empty(&group->wildcards[type].subs)) {
        group->wildcards[type].dirty = true;
        fuse_group_wake(group);
    }
}

void fuse_group_touch(struct fuse_group *group, const struct fuse_change *change)
{
    struct fuse_resource_source source = fuse_group_source(group);
    if (change->service == NULL && (change->before == NULL || change->after == NULL ||
                                    !same_targets(change->before->route, change->after->route))) {
        wildcard_touch(group, FUSE_CLUSTER);
    }
    fuse_resource_touched(&source, change, touch_name, group);
}

void fuse_group_touch_statics(struct fuse_group *group)
{
    wildcard_touch(group, FUSE_LISTENER);
    /* Clusters and endpoints too: the credentials decide which targets with TLS can be reached. */
    for (unsigned type = 0; type < FUSE_N_TYPES; type++) {
        struct fuse_tree_walk walk;
        fuse_tree_walk_begin(&walk, &group->slots[type]);
        for (struct fuse_tree_node *node; (node = fuse_tree_walk_next(&walk)) != NULL;) {
            slot_touch(fuse_tree_entry(node, struct fuse_slot, node));
        }
    }
}

static bool is_stale(const struct fuse_group *group)
{
    bool stale = !chassis_list_empty(&group->stale);
    for (unsigned type = 0; type < FUSE_N_TYPES; type++) {
        stale = stale || group->wildcards[type].dirty;
    }
    return stale;
}

/* ---- wildcards ---- */

struct wildcard_walk {
    struct fuse_group *group;
    enum fuse_type type;
};

static void wildcard_has(const char *name, void *data)
{
    const struct wildcard_walk *walk = data;
    struct fuse_wildcard *wildcard = &walk->group->wildcards[walk->type];
    struct fuse_slot *slot = fuse_slot_get(walk->group, walk->type, name);
    slot->wild_round = wildcard->round;
    if (slot->in_wild) {
        return;
    }
    slot->in_wild = true;
    chassis_list_append(&wildcard->slots, &slot->wild);
    chassis_list_foreach (link, &wildcard->subs) {
        fuse_subscription_wild(chassis_list_entry(link, struct fuse_subscription, wild_link), slot,
                               true);
    }
}

static void wildcard_drop(struct fuse_wildcard *wildcard, struct fuse_slot *slot)
{
    chassis_list_remove(&slot->wild);
    chassis_list_foreach (link, &wildcard->subs) {
        fuse_subscription_wild(chassis_list_entry(link, struct fuse_subscription, wild_link), slot,
                               false);
    }
    slot->in_wild = false; /* this flag kept the slot alive during the loop */
    fuse_slot_release(slot);
}

static void wildcard_refresh(struct fuse_group *group, enum fuse_type type)
{
    struct fuse_wildcard *wildcard = &group->wildcards[type];
    struct wildcard_walk walk = {group, type};
    struct fuse_resource_source source = fuse_group_source(group);
    wildcard->dirty = false;
    wildcard->round++;
    fuse_resource_each(&source, type, wildcard_has, &walk);
    chassis_list_foreach_safe (link, &wildcard->slots) {
        struct fuse_slot *slot = chassis_list_entry(link, struct fuse_slot, wild);
        if (slot->wild_round != wildcard->round) {
            wildcard_drop(wildcard, slot);
        }
    }
}

void fuse_wildcard_join(struct fuse_group *group, struct fuse_subscription *sub)
{
    struct fuse_wildcard *wildcard = &group->wildcards[sub->type];
    if (chassis_list_empty(&wildcard->subs) || wildcard->dirty) {
        wildcard_refresh(group, sub->type);
    }
    chassis_list_append(&wildcard->subs, &sub->wild_link);
    chassis_list_foreach (link, &wildcard->slots) {
        fuse_subscription_wild(sub, chassis_list_entry(link, struct fuse_slot, wild), true);
    }
}

void fuse_wildcard_leave(struct fuse_group *group, struct fuse_subscription *sub)
{
    struct fuse_wildcard *wildcard = &group->wildcards[sub->type];
    chassis_list_remove(&sub->wild_link);
    if (!chassis_list_empty(&wildcard->subs)) {
        return;
    }
    wildcard->dirty = false;
    chassis_list_foreach_safe (link, &wildcard->slots) {
        wildcard_drop(wildcard, chassis_list_entry(link, struct fuse_slot, wild));
    }
}

/* ---- at the end of a loop iteration ---- */

enum { LOOK_MAX = 8 }; /* subscribers checked; with more, assume that one can receive */

static bool any_can_take(const struct fuse_slot *slot)
{
    unsigned n = 0;
    chassis_list_foreach (link, &slot->items) {
        if (n++ == LOOK_MAX ||
            fuse_subscription_can_take(chassis_list_entry(link, struct fuse_item, link)->sub)) {
            return true;
        }
    }
    return n == 0;
}

static bool any_wild_can_take(const struct fuse_wildcard *wildcard)
{
    unsigned n = 0;
    chassis_list_foreach (link, &wildcard->subs) {
        if (n++ == LOOK_MAX || fuse_subscription_can_take(
                                   chassis_list_entry(link, struct fuse_subscription, wild_link))) {
            return true;
        }
    }
    return n == 0;
}

void fuse_group_can_take(struct fuse_group *group)
{
    if (is_stale(group)) {
        fuse_group_wake(group);
    }
}

void fuse_group_refresh(struct fuse_group *group)
{
    chassis_list_remove(&group->touched);
    for (unsigned type = 0; type < FUSE_N_TYPES; type++) {
        if (group->wildcards[type].dirty && any_wild_can_take(&group->wildcards[type])) {
            wildcard_refresh(group, type);
        }
    }
    chassis_list_foreach_safe (link, &group->stale) {
        struct fuse_slot *slot = chassis_list_entry(link, struct fuse_slot, stale);
        if (any_can_take(slot)) {
            slot_refresh(slot);
        }
    }
}
