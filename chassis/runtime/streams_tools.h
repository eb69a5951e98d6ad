/* Backup, restore and verify for a service with streams; parts of streams.c. */
#ifndef CHASSIS_RUNTIME_STREAMS_TOOLS_H
#define CHASSIS_RUNTIME_STREAMS_TOOLS_H

#include "base/list.h"
#include "runtime/cluster/service.h"
#include "runtime/streams.h"

/* The backups that are being sent. On the loop. */
struct runtime_backups {
    struct chassis *c;
    const struct chassis_runtime_streams *wanted;
    struct chassis_streams *const *streams; /* set once they are open */
    struct chassis_list sending;
    bool closed;
};
/* Serves ClusterService.Backup. Call it after the closer of the journal was added. */
void runtime_backups_init(struct runtime_backups *backups, struct chassis *c,
                          const struct chassis_runtime_streams *wanted,
                          struct chassis_streams *const *streams);

/* What the service's `configure` has said. */
const struct chassis_runtime_streams *runtime_streams_wanted(struct chassis *c);

#endif
