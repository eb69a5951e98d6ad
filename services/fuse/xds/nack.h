/* NACK handling: finds the route that a proxy rejects, by bisection.
 *
 *   NACK ──▶ candidates: routes of the response that no proxy of the group has accepted as they are
 *        ──▶ the group gets the last accepted version of each, or nothing
 *        ──▶ some are offered to the test proxy ── ACK: they are good
 *                                               ── NACK: half of them next ── one left ──▶ quarantine
 *
 * k bad routes among n take O(k log n) rounds. The test proxy is at first the one that sent the NACK.
 * A slot remembers its newest content that was acknowledged. The last accepted version of a route is
 * kept only from a change until that change is acknowledged (accepted.c).
 *
 * During a search new routes join the candidates. So a trial differs from the one before only by what
 * is offered. Without a test proxy the candidates are withheld until there is one.
 * A proxy that rejects even what was accepted before decides nothing until it accepts something.
 *
 * Invariants: a node group has at most one search. A proxy that rejects everything begins none.
 * Threads: the loop. Ownership: the node group.
 */
#ifndef FUSE_XDS_NACK_H
#define FUSE_XDS_NACK_H

#include <chassis/executor.h>

#include "base/list.h"
#include "fuse/control_plane/tree.h"
#include "fuse/control_plane/snapshot.h"

struct fuse_subscription;
struct fuse_group;
struct fuse_slot;
struct fuse_candidate;
struct fuse_xds;

enum fuse_nack_phase {
    FUSE_NACK_IDLE,
    FUSE_NACK_FALLBACK, /* tests whether the proxy accepts without any candidate */
    FUSE_NACK_TRIAL,    /* the first `n_offered` candidates are offered */
    FUSE_NACK_WAITING,  /* for a test proxy */
};
struct fuse_nack {
    enum fuse_nack_phase phase;
    struct fuse_tree accepted;     /* struct fuse_accepted */
    struct chassis_list with_sent; /* entries of `accepted` with n_sent != 0 */
    uint64_t replaced;             /* sequence when a sent, unaccepted version was last replaced */
    struct chassis_timer tidy;     /* drops obsolete entries of `accepted` */
    struct fuse_candidate **candidates; /* oldest version first */
    size_t cap;
    unsigned n_candidates, n_offered;
    unsigned n_bad;    /* one of the first n_bad is bad; 0 = nothing is known */
    bool has_accepted; /* the test proxy has accepted something */
    bool again;        /* other NACKs arrived during the search */
    int type;          /* enum fuse_type */
    struct fuse_subscription *test_proxy;
    uint64_t sequence; /* the server's when the trial began */
    char *words, *proxy;
    struct chassis_timer timer; /* times out a silent test proxy */
};

void fuse_nack_init(struct fuse_group *group);
void fuse_nack_fini(struct fuse_group *group);
/* Call when a route has changed, before fuse_group_touch. */
void fuse_nack_route(struct fuse_group *group, const struct fuse_change *change);
/* Call when the group gets this route back. During a search it joins the candidates. */
void fuse_nack_capture(struct fuse_group *group, const char *route);
/* Call on an ACK or a NACK, before the subscription's flight list is cleared. */
void fuse_nack_accepted(struct fuse_subscription *sub);
void fuse_nack_refused(struct fuse_subscription *sub);
/* The subscription ends. */
void fuse_nack_gone(struct fuse_subscription *sub);
/* Call when a client correctly reports that it already has the slot's current content. */
void fuse_nack_claimed(struct fuse_slot *slot);
/* Call after all possible responses were sent. True if more must be sent now. */
bool fuse_nack_settle(struct fuse_group *group);
/* Drops a candidate that another Fuse has quarantined. */
void fuse_nack_leave(struct fuse_group *group, const char *route);
bool fuse_nack_is_idle(const struct fuse_group *group);

/* ---- candidates.c ---- */
/* Visits the candidates of a NACK. `ret_fresh`: some rejected resource was never accepted. */
void fuse_candidates_each(struct fuse_subscription *sub,
                          void (*each)(const struct fuse_entry *entry, void *data), void *data,
                          bool *ret_fresh);

/* ---- accepted.c: last accepted versions ---- */
enum { FUSE_ACCEPTED_SENT_MAX = 3 };
/* Tracks a changed route until each resource built from it is accepted by some proxy. */
struct fuse_accepted {
    struct fuse_tree_node node;    /* by name */
    uint64_t sequence;             /* the server's when the group got the present version */
    struct fuse_entry accepted;    /* route NULL = no accepted version */
    struct chassis_list with_sent; /* of NACK handling, while n_sent != 0 */
    unsigned n_sent;
    struct { /* sent, not yet accepted, and replaced since; oldest first */
        struct fuse_entry entry;
        uint64_t from, until; /* sequences of the responses that carried it */
    } sent[FUSE_ACCEPTED_SENT_MAX];
    char name[];
};
struct fuse_accepted *fuse_accepted_find(const struct fuse_group *group, const char *route);
struct fuse_accepted *fuse_accepted_get(struct fuse_group *group, const char *route);
/* Records a change of the route. */
void fuse_accepted_changed(struct fuse_group *group, const struct fuse_change *change);
/* Records an ACK of the resources in flight. They may contain a version that was replaced since. */
void fuse_accepted_ack(struct fuse_subscription *sub);
/* True if a proxy of the group accepted this version in a resource of `type`. `last` may be
 * NULL. */
bool fuse_accepted_is_proven(const struct fuse_group *group, const struct fuse_accepted *last,
                             const struct fuse_entry *entry, int type);
/* Schedules the removal of obsolete entries. The delay grows with the number of entries. */
void fuse_accepted_untidy(struct fuse_group *group);
void fuse_accepted_tidy(struct chassis_timer *timer);
void fuse_accepted_fini(struct fuse_group *group);
void fuse_entry_copy(struct fuse_entry *to, const struct fuse_entry *from);
void fuse_entry_drop(struct fuse_entry *entry);
/* True if an item of `sub` that is built from the route has this flag. */
bool fuse_accepted_any_item(const struct fuse_subscription *sub, const struct fuse_entry *entry,
                            uint32_t flag);
/* Visits the group's slots that are built from the changed route. */
void fuse_accepted_each_slot(const struct fuse_group *group, const struct fuse_change *change,
                             void (*each)(struct fuse_slot *slot, void *data), void *data);

/* ---- changing the group's snapshot, and notifying its users ---- */
void fuse_group_override(struct fuse_group *group, const char *route,
                         const struct fuse_entry *instead);
void fuse_group_restore(struct fuse_group *group, const char *route);

/* ---- quarantine.c ---- */
/* Records the result of a search. The group's snapshot must already reflect it. */
void fuse_quarantine_add(struct fuse_group *group, const struct fuse_entry *rejected,
                         const struct fuse_entry *instead, const char *proxy, const char *words);
/* A route was changed or deleted. Ends the quarantines of its other versions in every group. */
void fuse_quarantine_route(struct fuse_xds *xds, const struct fuse_change *change);
/* Applies the known quarantines to a new group. */
void fuse_quarantine_apply(struct fuse_group *group);
/* Call when the model is complete. Ends the quarantines of outdated versions. */
void fuse_quarantine_settle(struct fuse_xds *xds);
void fuse_quarantine_fini(struct fuse_xds *xds);

#endif
