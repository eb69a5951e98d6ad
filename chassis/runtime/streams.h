/* Streams for a service of the platform: the runtime opens their journal, alone or in a cluster.
 *
 * Threads: as marked. Ownership: the runtime frees the streams, after the service's closers.
 */
#ifndef CHASSIS_RUNTIME_STREAMS_H
#define CHASSIS_RUNTIME_STREAMS_H

#include <chassis/chassis.h>

#include "streams/streams.h"

struct chassis_runtime_streams {
    bool replicated;
    /* The runtime sets the journal's disk, executors and logger. Texts are borrowed. */
    struct chassis_streams_options options;
    /* For a backup that allows gaps: appends the payload that replaces a lost record. May be NULL. */
    void (*stand_in)(uint32_t stream, uint64_t index, struct chassis_buf *out);
    /* If not NULL, a lone node with a damaged journal leaves that alone, and starts with an empty one
     * that the next start deletes. This then gets the cause, and the service must refuse its calls. */
    struct chassis_error *damage;
};
/* Call it before the service adds its runners and closers. `configure` runs on the main thread when
 * the configuration is read, also for commands that do not serve: it should change no file. */
void chassis_runtime_with_streams(struct chassis *c,
                                  int (*configure)(struct chassis *c,
                                                   struct chassis_runtime_streams *ret,
                                                   struct chassis_error *err));
/* From the service's first runner on. In a cluster the node starts after the runners, so they can
 * call chassis_streams_listen. */
struct chassis_streams *chassis_runtime_streams(struct chassis *c);
/* As chassis_run, with the commands `--restore FILE` and `--verify`. */
int chassis_runtime_streams_run(struct chassis *c);

#endif
