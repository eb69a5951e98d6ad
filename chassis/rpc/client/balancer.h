/* Chooses the endpoint of an attempt, and learns from its end. It knows no clock and no connection.
 *
 * By cost it looks at two endpoints and takes the cheaper (Mitzenmacher, "The Power of Two Choices",
 * 2001). The first is the next in turn, and wins a tie. The second is random.
 *
 * Invariants: at most half of the breakers are opened. If all endpoints are left out, one is chosen
 * all the same.
 * Threads: the owner guards it. Ownership: the owner keeps the list, and each endpoint until its
 * attempts have ended.
 */
#ifndef CHASSIS_RPC_BALANCER_H
#define CHASSIS_RPC_BALANCER_H

#include "base/prng.h"
#include "rpc/client/cost.h"
#include "rpc/client/ejection.h"

struct rpc_channel;

/* Whether an endpoint gets calls, by the word of its cluster (cluster.h). */
enum rpc_standing {
    RPC_REGULAR,
    RPC_SPARE,   /* while no regular one is in use */
    RPC_SHUNNED, /* only if all are */
};

struct rpc_endpoint {
    enum rpc_standing standing;
    struct rpc_cost cost;
    struct rpc_ejection ejection;
    unsigned turns_lost; /* since its last attempt */
    unsigned looks;      /* attempts that it got although it had lost, since it last won its turn */

    /* The owner's. */
    char *address;     /* without a scheme */
    char *server_name; /* from the resolver; "" = none */
    bool https;
    bool foreign; /* the resolver knows that it does not run the chassis */
    bool learned; /* from its cluster; the target does not name it */
    bool former;  /* the target names it, and its cluster has no voter there */
    struct rpc_channel *channel;
    unsigned refs;      /* the list and each attempt */
    size_t stuck_bytes; /* of attempts whose callers have gone on */
};

struct rpc_balancer {
    struct rpc_endpoint **endpoints;
    size_t n, turn;
    struct chassis_prng prng;
};

enum rpc_way {
    RPC_IN_TURN, /* the attempt's end tells only whether the endpoint is there */
    RPC_BY_COST,
    RPC_ON_TRIAL, /* only as a result: the attempt decides whether an ejected endpoint returns */
};

struct rpc_choice {
    struct rpc_endpoint *endpoint;
    enum rpc_way way;
    uint64_t at_ns;
};

/* What the end of an attempt says about its endpoint. */
enum rpc_verdict {
    RPC_SERVED,      /* also with an answer such as NOT_FOUND */
    RPC_EXCUSED,     /* not served, by no fault of its own: overload, or a relayed failure */
    RPC_FAILED,      /* INTERNAL or DATA_LOSS */
    RPC_UNAVAILABLE, /* said so itself */
    RPC_LATE,        /* the deadline passed */
    RPC_UNREACHABLE,
    RPC_LEAVING,
    RPC_CANCELLED,
};

/* The list is not empty. `avoid` (may be NULL) is only compared, and taken only if there is no other. */
struct rpc_choice rpc_balancer_choose(struct rpc_balancer *b, enum rpc_way way,
                                      const struct rpc_endpoint *avoid, uint64_t now_ns);
/* Chooses the endpoint of `before` again, so that calls which leave together can share a line.
 * `n_before` of them have it. False if it is not quick or healthy enough for one more. */
bool rpc_balancer_follow(const struct rpc_choice *before, size_t n_before, uint64_t now_ns,
                         struct rpc_choice *ret_choice);
/* Whether an endpoint other than `than` is in use. */
bool rpc_balancer_has_other(const struct rpc_balancer *b, const struct rpc_endpoint *than,
                            uint64_t now_ns);
/* Once for each choice. */
void rpc_balancer_learn(struct rpc_balancer *b, const struct rpc_choice *choice,
                        enum rpc_verdict verdict, uint64_t now_ns);

#endif
