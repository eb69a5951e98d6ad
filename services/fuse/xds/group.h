/* A node group: its snapshot, and one slot for each resource that its proxies subscribe to.
 *
 * A slot is built for its first subscriber and freed with its last. After a change it is rebuilt
 * once for all sessions, and only when one of them can receive it. So a burst of changes builds
 * only the versions that are sent. Each slot lists its subscribers, so a change needs no search.
 *
 * Invariants: a slot lives while it has subscribers or belongs to a wildcard. Its hash identifies
 * its content (FUSE_ABSENT: no such resource). A deleted resource's bytes stay while a session must
 * keep it, because State-of-the-World responses still carry it.
 * Threads: the loop. Ownership: the server owns the groups, and a group owns its slots. */
#ifndef FUSE_XDS_GROUP_H
#define FUSE_XDS_GROUP_H

#include "base/list.h"
#include "fuse/control_plane/tree.h"
#include "fuse/xds/nack.h"
#include "fuse/xds/resources/resources.h"

struct fuse_subscription;
struct fuse_item;
struct fuse_xds;

/* Reserved values of a content hash. */
enum {
    FUSE_NOTHING = 0,    /* nothing was sent */
    FUSE_ABSENT = 1,     /* there is no such resource */
    FUSE_UNKNOWN = 2,    /* the client has an unknown version */
    FUSE_HASH_FIRST = 3, /* hashes begin here */
};

/* The slots named "name:port". A change to "name" invalidates them all. */
struct fuse_stem {
    struct fuse_tree_node node;
    struct chassis_list slots;
    char name[];
};

/* One version of a resource. It is reference-counted and may outlive its slot. */
struct fuse_content {
    unsigned refs;
    uint64_t hash, revision;
    char version[FUSE_VERSION_MAX];
    struct chassis_buf any; /* google.protobuf.Any */
};

struct fuse_slot {
    struct fuse_tree_node node; /* of its group and type, by name */
    struct fuse_group *group;
    struct fuse_stem *stem; /* NULL if the name is its own stem */
    struct chassis_list stem_link;
    struct chassis_list items;    /* of sessions: struct fuse_item.link */
    struct chassis_list stale;    /* in the group's list while it needs a rebuild */
    struct chassis_list wild;     /* of the wildcard of its type */
    struct fuse_content *content; /* the last content; NULL = none, or no client has it */
    uint64_t hash, name_hash;
    /* For NACK handling: the server's sequence at the last send, the sequence of the last accepted
     * send, and the hash of that content. */
    uint64_t sent_sequence, proven_sequence, proven_hash;
    unsigned n_holding; /* subscribers that have some version */
    uint32_t wild_round;
    enum fuse_type type;
    bool in_wild;
    char name[];
};

struct fuse_wildcard {
    struct chassis_list slots, subs;
    uint32_t round;
    bool dirty; /* its members may have changed */
};

struct fuse_group {
    struct fuse_tree_node node; /* of the server, by name */
    struct fuse_xds *xds;
    struct fuse_snapshot *snapshot;
    struct fuse_tree slots[FUSE_N_TYPES], stems[FUSE_N_TYPES];
    struct fuse_wildcard wildcards[FUSE_N_TYPES];
    struct chassis_list stale;    /* slots to rebuild once a subscriber can receive them */
    struct chassis_list touched;  /* in the server's list while work is pending */
    struct chassis_list sessions; /* struct fuse_xds_session.group_link */
    unsigned n_sessions;
    bool pinned; /* used outside the xDS server: never released */
    struct fuse_nack nack;
    char name[];
};

/* NULL if there is none. */
struct fuse_group *fuse_group_find(const struct fuse_xds *xds, const char *name);
/* Made if it is not there. */
struct fuse_group *fuse_group_get(struct fuse_xds *xds, const char *name);
/* Frees the group if it is unused. */
void fuse_group_release(struct fuse_group *group);
void fuse_group_free(struct fuse_group *group);
struct fuse_resource_source fuse_group_source(const struct fuse_group *group);

/* Call after the model or snapshot changed. The caller passes route changes to NACK handling. */
void fuse_group_touch(struct fuse_group *group, const struct fuse_change *change);
/* Invalidates all resources built from the configuration. */
void fuse_group_touch_statics(struct fuse_group *group);
/* Rebuilds the stale slots that a subscriber can receive now, and notifies their subscribers. */
void fuse_group_refresh(struct fuse_group *group);
/* Call when a subscriber can receive a response again. */
void fuse_group_can_take(struct fuse_group *group);
/* Schedules the group's work for the end of the loop iteration. */
void fuse_group_wake(struct fuse_group *group);

struct fuse_slot *fuse_slot_find(const struct fuse_group *group, enum fuse_type type,
                                 const char *name);
/* Returns an up-to-date slot, creating it if needed. */
struct fuse_slot *fuse_slot_get(struct fuse_group *group, enum fuse_type type, const char *name);
/* Frees the slot if it is unused. */
void fuse_slot_release(struct fuse_slot *slot);
/* Call when a subscriber gets its first version of the resource, or drops its last. */
void fuse_slot_hold(struct fuse_slot *slot, bool holds);
struct fuse_content *fuse_content_ref(struct fuse_content *content);
/* NULL is fine. */
void fuse_content_unref(struct fuse_content *content);

static inline bool fuse_type_has_wildcard(enum fuse_type type)
{
    return type == FUSE_CLUSTER || type == FUSE_LISTENER;
}
/* Subscribes `sub` to all members of its type's wildcard. */
void fuse_wildcard_join(struct fuse_group *group, struct fuse_subscription *sub);
void fuse_wildcard_leave(struct fuse_group *group, struct fuse_subscription *sub);

#endif
