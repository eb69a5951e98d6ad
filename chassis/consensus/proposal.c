#include "consensus/proposal.h"

#include "base/assert.h"
#include "consensus/timeout.h"

static void run_done(struct chassis_task *task)
{
    struct chassis_proposal *p = chassis_container_of(task, struct chassis_proposal, task);
    p->done(p);
}

static void release(struct chassis_consensus *n, struct chassis_proposal *p)
{
    uint32_t held = proposal_state(p)->held_bytes;
    if (held != 0) {
        uint64_t timeout = consensus_timeout_ns(p->timeout_ns, 10);
        uint64_t accepted = proposal_state(p)->deadline_ns - timeout;
        chassis_histogram_observe(n->metrics.proposal, (double)(node_now(n) - accepted) / 1e9);
    }
    chassis_buf_fini(&p->command);
    atomic_fetch_sub(&n->outstanding_bytes, held);
    atomic_fetch_sub(&n->outstanding, held != 0);
    p->task.run = run_done;
}

void propose_finish(struct chassis_consensus *n, struct chassis_proposal *p)
{
    release(n, p);
    if (p->executor == NULL) {
        p->done(p);
    } else {
        chassis_post(p->executor, &p->task);
    }
}

void propose_finish_lone(struct chassis_consensus *n, struct chassis_proposal *p)
{
    release(n, p);
    chassis_dispatch(p->executor, &p->task);
}

static struct chassis_proposal **bucket(struct chassis_consensus *n, uint64_t sequence)
{
    return &n->buckets[sequence % PROPOSAL_BUCKETS];
}

void proposal_enqueue(struct chassis_consensus *n, struct chassis_proposal *p)
{
    struct proposal_state *s = proposal_state(p);
    s->next_in_bucket = *bucket(n, s->sequence);
    *bucket(n, s->sequence) = p;
    chassis_list_append(&n->queue, &s->link);
}

static void forget(struct chassis_consensus *n, struct chassis_proposal *p)
{
    struct proposal_state *s = proposal_state(p);
    struct chassis_proposal **at = bucket(n, s->sequence);
    while (*at != p) {
        CHASSIS_ASSERT(*at != NULL);
        at = &proposal_state(*at)->next_in_bucket;
    }
    *at = s->next_in_bucket;
    chassis_list_remove(&s->link);
}

struct chassis_proposal *proposal_find(struct chassis_consensus *n, uint64_t sequence)
{
    struct chassis_proposal *p = *bucket(n, sequence);
    while (p != NULL && proposal_state(p)->sequence != sequence) {
        p = proposal_state(p)->next_in_bucket;
    }
    return p;
}

struct chassis_proposal *propose_take(struct chassis_consensus *n, uint64_t sequence)
{
    struct chassis_proposal *p = proposal_find(n, sequence);
    if (p != NULL) {
        forget(n, p);
    }
    return p;
}

void proposal_fail(struct chassis_consensus *n, struct chassis_proposal *p, int status,
                   const char *text)
{
    forget(n, p);
    /* A proposal that was sent may be in a log. Its outcome is unknown, whatever failed now. */
    p->status = proposal_state(p)->attempts != 0 ? CHASSIS_OUTCOME_UNKNOWN : status;
    if (proposal_state(p)->attempts != 0) {
        chassis_error_set(&p->error, p->status,
                          "the command was sent to the log but not confirmed (%s): ask again with "
                          "the same request id",
                          text);
    } else {
        chassis_error_set(&p->error, p->status, "%s", text);
    }
    propose_finish(n, p);
}

void propose_fail_all(struct chassis_consensus *n, int status, const char *text)
{
    chassis_list_foreach_safe (link, &n->queue) {
        proposal_fail(n, proposal_of(link), status, text);
    }
    chassis_list_foreach_safe (link, &n->sent) {
        proposal_fail(n, proposal_of(link), status, text);
    }
}

static void expire(struct chassis_consensus *n, struct chassis_list *list, uint64_t now)
{
    chassis_list_foreach_safe (link, list) {
        struct chassis_proposal *p = proposal_of(link);
        if (proposal_state(p)->deadline_ns <= now) {
            proposal_fail(n, p, CHASSIS_NO_QUORUM,
                          n->leader == 0
                              ? "no leader within the timeout: too few nodes are reachable"
                              : "the leader did not take the command within the timeout");
        }
    }
}

void proposal_expire(struct chassis_consensus *n, uint64_t now)
{
    expire(n, &n->queue, now);
    expire(n, &n->sent, now);
}
