/* The last part of an operation that answers with its execution.
 *
 *     load ──┬── a direct execution has started: prepare its job ──┬──▶ add accessors ──▶ answer
 *            ├── the caller waits: until the end, or `wait_ms` ────┤
 *            └─────────────────────────────────────────────────────┘
 *
 * Threads and ownership: see op.h.
 */
#ifndef DRACO_RPC_ANSWER_H
#define DRACO_RPC_ANSWER_H

#include "draco/rpc/op.h"

/* After a start, a direct execution gets its job, and one of http-json/sync/v1 is waited for. */
enum draco_after {
    DRACO_AFTER_OTHER,
    DRACO_AFTER_START,      /* Create or Continue */
    DRACO_AFTER_REPETITION, /* one of these, but an earlier call has done the work */
};

struct draco_answer {
    enum draco_after after;
    uint32_t wait_ms;
    /* Optional. There are no accessors, and op->error says why. It has to end the operation. */
    draco_step failed;
};

/* About op->execution. It replaces op->state. */
void draco_answer(struct draco_op *op, struct draco_answer answer);

#endif
