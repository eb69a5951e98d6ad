/* Which calls give way in overload. Servers and clients agree on it without talking, so that the
 * calls of one request share their fate (DAGOR: Zhou et al., SoCC 2018). */
#ifndef CHASSIS_RPC_RANK_H
#define CHASSIS_RPC_RANK_H

#include <chassis/call.h>

#include "base/bytes.h"

#define CHASSIS_PRIORITY_HEADER "draft-priority"
enum { RPC_PRIORITIES = 3, RPC_RANKS = 1 << 16 };

static inline const char *rpc_priority_name(enum chassis_priority priority)
{
    return priority == CHASSIS_PRIORITY_LOW    ? "low"
           : priority == CHASSIS_PRIORITY_HIGH ? "high"
                                               : "normal";
}

/* Below RPC_RANKS. Within a priority the lowest rank is refused first. */
static inline uint32_t rpc_trace_rank(const uint8_t trace_id[16])
{
    const uint64_t golden = 0x9e3779b97f4a7c15U;
    uint64_t mixed = chassis_get_le64(trace_id) * golden ^ chassis_get_le64(trace_id + 8);
    return (uint32_t)((mixed ^ mixed >> 32) * golden >> 48);
}

#endif
