/* The time limit of a proposal, a read or a query. */
#ifndef CHASSIS_CONSENSUS_TIMEOUT_H
#define CHASSIS_CONSENSUS_TIMEOUT_H

#include <sys/param.h>

#include <chassis/executor.h>

/* The result can be added to a time. chassis_call_time_left_ns gives UINT64_MAX without a deadline. */
static inline uint64_t consensus_timeout_ns(uint64_t given_ns, unsigned default_s)
{
    return given_ns != 0 ? MIN(given_ns, UINT64_MAX / 4) : default_s * CHASSIS_NS_PER_S;
}

#endif
