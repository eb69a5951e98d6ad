/* The outbox of dctl events produce. It sends batches in order and prints their answers. After a broken
 * connection it sends the unanswered ones again, with the same ids, to whichever node is there.
 *
 * Threads: the main thread. Answers arrive on the executor thread; the meter's mutex guards the fields
 * that it uses.
 */
#ifndef DCTL_EVENTS_SEND_H
#define DCTL_EVENTS_SEND_H

#include "cli/connect.h"
#include "event.h"
#include "cli/meter.h"

enum { DCTL_OUTBOX_BATCHES = 1024, DCTL_OUTBOX_ID_MAX = 256 };

struct dctl_outbox {
    struct dctl *d;
    struct dctl_meter meter;
    struct dctl_follower follower; /* its duplex is NULL while there is no stream */
    struct dctl_reconnect again;
    struct dctl_outbox_batch {
        struct chassis_buf request;
        char id[DCTL_OUTBOX_ID_MAX]; /* of its last event */
    } batches[DCTL_OUTBOX_BATCHES];
    uint64_t added, sent, freed; /* counts of batches; `sent` on the present stream */
    size_t bytes;                /* of those that are not freed */
    bool quiet;
    uint64_t answered, refused;           /* under the mutex */
    char refusal[CHASSIS_ERROR_TEXT_MAX]; /* likewise: the last one that was shown */
    uint64_t repeats;                     /* of that one, which --quiet only counts */
};

void dctl_outbox_init(struct dctl_outbox *o, struct dctl *d);
void dctl_outbox_fini(struct dctl_outbox *o);

/* These three fail when no node has answered for too long, or one has refused the stream. */
/* Waits for room, and sends the events as one batch. */
int dctl_outbox_add(struct dctl_outbox *o, char *stream, cloud_event **events, size_t n,
                    struct chassis_error *err);
/* Returns when `fd` has input, or all batches are answered. */
int dctl_outbox_await_input(struct dctl_outbox *o, int fd, struct chassis_error *err);
/* Returns when all batches are answered. */
int dctl_outbox_flush(struct dctl_outbox *o, struct chassis_error *err);

#endif
