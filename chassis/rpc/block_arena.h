/* CHASSIS_BLOCK_ARENA: an answer arena that stands in for that of the call until a block ends.
 *
 * Threads: it counts only on the thread that has begun it.
 */
#ifndef CHASSIS_RPC_BLOCK_ARENA_H
#define CHASSIS_RPC_BLOCK_ARENA_H

#include "base/scope.h"
#include "base/table.h"

struct chassis_block_arena_ {
    struct chassis_block_arena_ *outer;
    struct chassis_call *call;
    struct scope_block memory;
    struct chassis_table lists; /* in its arena (lists.c) */
};

extern _Thread_local struct chassis_block_arena_ *rpc_innermost_block;

/* NULL unless this thread is within such a block of `call`. */
static inline struct chassis_block_arena_ *rpc_find_block(const struct chassis_call *call)
{
    struct chassis_block_arena_ *block = rpc_innermost_block;
    return block != NULL && block->call == call ? block : NULL;
}

#endif
