/* The sink that is a stream of Catalyst. The stream is made if it is not there.
 *
 * Threads: the loop, which is also the client's executor. Ownership: client and description are borrowed.
 */
#ifndef CHASSIS_REPLICA_CATALYST_H
#define CHASSIS_REPLICA_CATALYST_H

#include "replica/publish.h"
#include "rpc/client/session.h"

struct replica_catalyst {
    struct replica_sink sink;
    struct session session;
    char stream[129];
    const char *description, *source;
    /* finding the newest event */
    uint64_t first, low, high, chunk; /* of the stream; of what is being read */
    char last_id[REPLICA_EVENT_ID_MAX];
    /* publishing */
    uint64_t request, answered;
    struct chassis_buf batch; /* an encoded CloudEventBatch */
};

void replica_catalyst_init(struct replica_catalyst *catalyst, struct chassis_client *client,
                           struct chassis_executor *loop, const char *stream,
                           const char *description);

#endif
