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
    FUSE_NACK_FALLBACK, /* is the proxy content without any candidate? */
    FUSE_NACK_TRIAL,    /* the first `n_offered` candidates are offered */
    FUSE_NACK_WAITING,  /* for a test proxy */
};
struct fuse_nack {
    enum fuse_nack_phase phase;
    struct fuse_tree accepted;     /* struct fuse_accepted */
    struct chassis_list with_sent; /* those of it that have some */
    uint64_t replaced;         /* when something was last replaced that was sent, not accepted */
    struct chassis_timer tidy; /* some of `accepted` may say nothing any more */
    struct fuse_candidate **candidates; /* oldest version first */
    unsigned n_candidates, cap, n_offered;
    unsigned n_bad;    /* one of the first n_bad is bad; 0 = nothing is known */
    bool has_accepted; /* the test proxy has accepted something */
    bool again;        /* others were refused meanwhile: look at them */
    int type;          /* enum fuse_type */
    struct fuse_subscription *test_proxy;
    uint64_t sequence; /* the server's when the trial began */
    char *words, *proxy;
    struct chassis_timer timer; /* a test proxy must not be silent for ever */
};

void fuse_nack_init(struct fuse_group *group);
void fuse_nack_fini(struct fuse_group *group);
/* A route changed: before the group is touched. */
void fuse_nack_route(struct fuse_group *group, const struct fuse_change *change);
/* The group has this route again: while others are tried it waits with them. */
void fuse_nack_capture(struct fuse_group *group, const char *route);
/* The subscription's response was accepted, refused; its flight list is still there. */
void fuse_nack_accepted(struct fuse_subscription *sub);
void fuse_nack_refused(struct fuse_subscription *sub);
/* The subscription ends. */
void fuse_nack_gone(struct fuse_subscription *sub);
/* Nobody has this slot any more. */
void fuse_nack_forget(struct fuse_slot *slot);
/* The client says, and it is so, that it has the slot's present content. */
void fuse_nack_claimed(struct fuse_slot *slot);
/* Everything that could be sent has been. True: something has to be sent again. */
bool fuse_nack_settle(struct fuse_group *group);
/* Another Fuse has quarantined it: no candidate any more. */
void fuse_nack_leave(struct fuse_group *group, const char *route);
bool fuse_nack_is_idle(const struct fuse_group *group);

/* ---- candidates.c ---- */
/* The subscription's answer was refused; `fresh`: some of it was never accepted by anybody. */
void fuse_candidates_each(struct fuse_subscription *sub,
                          void (*each)(const struct fuse_entry *entry, void *data), void *data,
                          bool *ret_fresh);

/* ---- accepted.c: what was accepted ---- */
enum { FUSE_ACCEPTED_SENT_MAX = 3 };
/* A route that changed, until every resource made of it has been accepted by somebody. */
struct fuse_accepted {
    struct fuse_tree_node node;    /* by name */
    uint64_t sequence;             /* the server's when the group got the present version */
    struct fuse_entry accepted;    /* without a route = nothing */
    struct chassis_list with_sent; /* of NACK handling, while n_sent != 0 */
    unsigned n_sent;
    struct { /* sent, not yet accepted, and replaced since; oldest first */
        struct fuse_entry entry;
        uint64_t from, until; /* the group had it in answers of these sequences */
    } sent[FUSE_ACCEPTED_SENT_MAX];
    char name[];
};
struct fuse_accepted *fuse_accepted_find(const struct fuse_group *group, const char *route);
struct fuse_accepted *fuse_accepted_get(struct fuse_group *group, const char *route);
/* Its present version came. */
void fuse_accepted_changed(struct fuse_group *group, const struct fuse_change *change);
/* Every resource that somebody asks for was accepted with `entry`, the present version. */
bool fuse_accepted_is_over(const struct fuse_group *group, const struct fuse_accepted *last,
                           const struct fuse_entry *entry);
/* Somebody accepted what the subscription has in flight: maybe a version that was replaced meanwhile. */
void fuse_accepted_ack(struct fuse_subscription *sub);
/* Somebody of the group accepted resources of this type with this version. `accepted` may be NULL. */
bool fuse_accepted_is_proven(const struct fuse_group *group, const struct fuse_accepted *last,
                             const struct fuse_entry *entry, int type);
/* Forget what says nothing any more: soon, and the later the more there is to look at. */
void fuse_accepted_untidy(struct fuse_group *group);
void fuse_accepted_tidy(struct chassis_timer *timer);
void fuse_accepted_fini(struct fuse_group *group);
void fuse_entry_copy(struct fuse_entry *to, const struct fuse_entry *from);
void fuse_entry_drop(struct fuse_entry *entry);
/* Slots of the group that are made of a route. */
void fuse_accepted_each_slot(const struct fuse_group *group, const struct fuse_change *change,
                             void (*each)(struct fuse_slot *slot, void *data), void *data);

/* ---- the group's snapshot, with everybody notified ---- */
void fuse_group_override(struct fuse_group *group, const char *route,
                         const struct fuse_entry *instead);
void fuse_group_restore(struct fuse_group *group, const char *route);

/* ---- quarantine.c ---- */
/* The result of a search: the group's snapshot is as it should be already. */
void fuse_quarantine_add(struct fuse_group *group, const struct fuse_entry *rejected,
                         const struct fuse_entry *instead, const char *proxy, const char *words);
/* A route changed or went: quarantines of other versions are over, in every group. */
void fuse_quarantine_route(struct fuse_xds *xds, const struct fuse_change *change);
/* A group came to be. */
void fuse_quarantine_apply(struct fuse_group *group);
/* The model is complete: those of other versions are over. */
void fuse_quarantine_settle(struct fuse_xds *xds);
void fuse_quarantine_fini(struct fuse_xds *xds);

#endif
