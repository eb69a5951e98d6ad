/* Pushed changes on their way into the log.
 *
 * A stream has one command under way, so its changes keep their order when the leader changes.
 * What arrives meanwhile is merged into the next command. When that is full, the stream is not read.
 *
 * Threads: streams are on the loop. Ownership: functions that get a push empty it.
 */
#ifndef DRASI_RPC_PUSH_H
#define DRASI_RPC_PUSH_H

#include "auth/auth.h"
#include "drasi/rpc/access.h"
#include "drasi/rpc/changes.h"

enum { DRS_PUSH_BYTES_MAX = 1 << 20, DRS_PUSH_READ_AHEAD = 32 };

/* Changes of one source that make one command. Zeroed, it is empty. */
struct drs_push {
    char source[DRS_RESOURCE_NAME_MAX + 1];
    struct chassis_buf changes;
    size_t n;
    struct chassis_buf answers; /* streams: to be sent when it is applied */
    bool has_id;
    uint8_t id[CHASSIS_AUTH_MAC_LEN];
};

/* Validates the name and authorizes. */
int drs_push_init(struct drs_push *push, const struct drs_caller *caller, const char *source,
                  struct chassis_error *err);
void drs_push_fini(struct drs_push *push);
/* With `atomic` it joins the change set of the change before it. CHASSIS_TOO_LARGE. */
int drs_push_add(struct drs_push *push, const struct drs_change *change, bool atomic,
                 struct chassis_error *err);
void drs_push_add_answer(struct drs_push *push, const void *message);
/* Request `number` of a stream with this request id is applied once. */
void drs_push_set_id(struct drs_push *push, const char *request_id, uint64_t number);
/* For a unary call, as replica_write. */
void drs_push_write(struct chassis_call *call, struct drs_push *push,
                    void (*reply)(struct chassis_call *call, const void *result));
/* CHASSIS_ABORTED if the machine has left a change out. */
int drs_push_outcome(const struct drs_changed *result, struct chassis_error *err);

/* The state of a stream's call. */
struct drs_push_stream {
    struct drs_caller caller;
    const char *request_id; /* may be NULL */
    uint64_t count;         /* the method's */
    /* Its own. */
    struct chassis_call *call;
    struct drs_push proposed, next, overflow;
    struct replica_step step;
    bool busy, held, closing;
    struct chassis_error error;
};

/* False if the call has ended, because the caller is not authenticated. */
bool drs_push_stream_open(struct chassis_call *call);
void drs_push_stream_add(struct chassis_call *call, struct drs_push *push);
/* Ends the call when all that was added is answered. `err` may be NULL. */
void drs_push_stream_close(struct chassis_call *call, const struct chassis_error *err);

#endif
