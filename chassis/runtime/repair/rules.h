/* What a node with raft.join: auto does while it is no member: pure functions over what it knows of
 * itself, and over the answers of the other nodes to Status. docs/internals/members.md has the rules.
 */
#ifndef CHASSIS_RUNTIME_REPAIR_RULES_H
#define CHASSIS_RUNTIME_REPAIR_RULES_H

#include <stdbool.h>
#include <stdint.h>

#include "draft/cluster/v1/cluster.pb-c.h"

enum {
    JOIN_ID_SIZE = 33,     /* of a cluster id in hexadecimal digits */
    JOIN_QUIET_MS = 5000,  /* before founding; a member dials at least every 3.4 s */
    JOIN_SILENT_MS = 1000, /* of the former member, before it is removed */
    JOIN_TURN_MS = 3000,   /* more, for each silent voter with a lower number */
    JOIN_STALE_MS = 30000, /* after which a change of members that does not advance is ignored */
};

enum join_data {
    JOIN_DATA_NONE,
    JOIN_DATA_UNFIT,   /* damaged, out of date, or wrong */
    JOIN_DATA_REMOVED, /* of a member that was removed */
};

/* Texts are never NULL. */
struct join_self {
    const char *service, *name, *address;
    enum join_data data;
    const char *cluster_id;     /* of its data; "" = not known */
    const char *founding_id;    /* that raft.members and the secret give; "" without a secret */
    const char *begun_in;       /* the cluster in which it has begun to join; "" = none */
    const char *unmounted;      /* a file system of its data that is not mounted; "" = none */
    const char *failed_restore; /* what to do about it; "" = there was none */
    bool new_cluster;           /* raft.new_cluster */
    unsigned n_listed;          /* in raft.members */
    bool listed;                /* it is among them, or there are none */
    bool has_room;              /* for a second copy of its data */
    uint64_t pause_ms;          /* that is left since its last repair */
    bool dialed;                /* lately, as a member, by anybody */
    uint64_t dialed_id;         /* the number under which a member has dialed it; 0 = none has */
    const char *unlisted;       /* a member that is not in raft.members; "" = none is known */
    uint64_t empty_ms;          /* for how long `all_empty` has held in each decision */
    uint64_t silent_ms;         /* the same for `former_silent` */
};

struct join_answer {
    const char *name, *address;
    bool listed;
    const Draft__Cluster__V1__StatusResponse *status; /* NULL = none */
    const char *failure;                              /* why not */
};

enum join_action {
    JOIN_WAIT,
    JOIN_FOUND,
    JOIN_ENTER,   /* remove `former`, if there is one, and enter as a learner */
    JOIN_GIVE_UP, /* its member was removed by an operator */
};
struct join_decision {
    enum join_action action;
    char reason[400];                             /* of JOIN_WAIT */
    const struct join_answer *leader;             /* of JOIN_ENTER */
    const Draft__Cluster__V1__NodeStatus *former; /* of JOIN_ENTER; may be NULL */
    bool would_found;                             /* it may, and no listed node is a member */
    bool all_empty, former_silent;
};
struct join_decision join_decide(const struct join_self *self, const struct join_answer *answers,
                                 unsigned n);

/* The row that a node has given of itself; NULL if there is none. */
const Draft__Cluster__V1__NodeStatus *join_own_row(const struct join_answer *answer);

/* Of the nodes that do not say that they wait to join: one that has answered, else a silent one.
 * NULL if there is none. */
const struct join_answer *join_find_not_waiting(const char *service,
                                                const struct join_answer *answers, unsigned n);

/* A moment by both clocks. */
struct join_moment {
    char boot_id[40]; /* "" = never */
    uint64_t monotonic_ns;
    int64_t wall_ns;
};
/* What is left of a pause that began at `then`. */
uint64_t join_pause_left_ms(const struct join_moment *then, const struct join_moment *now,
                            uint64_t pause_ms);

#endif
