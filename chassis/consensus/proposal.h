/* The proposals of this node that have not ended: found by their sequence, failed, timed out. */
#ifndef CHASSIS_CONSENSUS_PROPOSAL_H
#define CHASSIS_CONSENSUS_PROPOSAL_H

#include "consensus/node.h"

enum { PROPOSAL_BUCKETS = 16384 };

/* Stored in chassis_proposal.internal. */
struct proposal_state {
    struct chassis_list link; /* queue or sent */
    union {
        struct chassis_consensus *node;          /* until the loop accepts it */
        struct chassis_proposal *next_in_bucket; /* from then on */
    };
    uint64_t sequence;
    uint64_t deadline_ns;
    uint64_t floor;      /* applied index when first submitted */
    uint32_t digest;     /* of the request; 0 = none */
    uint32_t held_bytes; /* of the permit */
    uint32_t attempts;   /* that may have reached a log; if any, the outcome may be unknown */
};
_Static_assert(sizeof(struct proposal_state) <= sizeof(((struct chassis_proposal *)0)->internal),
               "internal of chassis_proposal is too small");

static inline struct proposal_state *proposal_state(struct chassis_proposal *p)
{
    return (struct proposal_state *)(void *)p->internal;
}
static inline struct chassis_proposal *proposal_of(struct chassis_list *link)
{
    return (struct chassis_proposal *)(void *)((char *)link -
                                               offsetof(struct chassis_proposal, internal));
}

void proposal_enqueue(struct chassis_consensus *n, struct chassis_proposal *p);
/* NULL if it has ended. */
struct chassis_proposal *proposal_find(struct chassis_consensus *n, uint64_t sequence);
void proposal_fail(struct chassis_consensus *n, struct chassis_proposal *p, int status,
                   const char *text);
void propose_fail_all(struct chassis_consensus *n, int status, const char *text);
void proposal_expire(struct chassis_consensus *n, uint64_t now);
/* Take a proposal of ours out of the table because its entry is being applied; NULL if unknown. */
struct chassis_proposal *propose_take(struct chassis_consensus *n, uint64_t sequence);
/* Any thread: completes the proposal and returns its permit. */
void propose_finish(struct chassis_consensus *n, struct chassis_proposal *p);
/* The same when nothing else is under way. This thread runs `done` if its executor is idle. */
void propose_finish_lone(struct chassis_consensus *n, struct chassis_proposal *p);

#endif
