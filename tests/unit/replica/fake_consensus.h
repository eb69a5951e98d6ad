/* Consensus of one node without a log: commands are applied in the order they are proposed, on the
 * executor of the test. Threads: one. */
#ifndef TESTS_FAKE_CONSENSUS_H
#define TESTS_FAKE_CONSENSUS_H

#include <chassis/consensus.h>

#include "os/os.h"

struct chassis_consensus {
    struct chassis_store *store;
    struct chassis_executor *executor;
    const struct chassis_state_machine *machine;
    bool leader;                 /* ask_leader reaches this machine, or fails */
    bool deposed;                /* commands are forwarded, unless they are `leader_only` */
    int64_t wall_ns;             /* of entries */
    struct chassis_clock *clock; /* has the time between entries; NULL = `wall_ns` */
    uint64_t applied;
    uint32_t version; /* of the cluster; 0 = 1 */
    int refusal;      /* of each proposal; 0 = none */
    bool holds_next;  /* the next proposal waits in `held` */
    struct chassis_proposal *held;
    unsigned proposals;     /* seen */
    enum chassis_room room; /* as its status says */
    bool tight;             /* its disk will soon be low */
    bool followers_low;     /* compaction is urgent, although this node has room */
    uint64_t store_used_bytes, store_limit_bytes; /* as its status says */
};

#endif
