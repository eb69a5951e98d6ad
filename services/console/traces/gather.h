/* Asks many processes for their spans and log records at once. `dctl trace` uses it too.
 *
 * Threads: any that may block, but not the executor of a client.
 */
#ifndef CONSOLE_TRACES_GATHER_H
#define CONSOLE_TRACES_GATHER_H

#include "draft/process/v1/process.chassis.h"

enum { TRACES_AT_ONCE = 256, TRACES_TIMEOUT_MS = 3000 };

/* One process. Zero it, and set `client` or `error`. */
struct traces_question {
    struct chassis_client *client;
    struct chassis_error error;
    /* The answers, in the arena. NULL after an error. Only spans with ids of the right length are kept. */
    Draft__Process__V1__SpansResponse *spans;
    Draft__Process__V1__LogsResponse *logs;
};

/* Returns when all have answered or failed. `logs` may be NULL. `options` has a timeout. */
void traces_gather(struct traces_question *questions, size_t n,
                   const Draft__Process__V1__SpansRequest *spans,
                   const Draft__Process__V1__LogsRequest *logs,
                   const struct chassis_call_options *options, struct chassis_arena *arena);

#endif
