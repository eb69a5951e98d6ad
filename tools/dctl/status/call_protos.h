/* dctl call --proto: descriptors from .proto files, for a server without reflection.
 *
 * Threads: the main thread.
 */
#ifndef DCTL_STATUS_CALL_PROTOS_H
#define DCTL_STATUS_CALL_PROTOS_H

#include "dctl.h"
#include "proto/dynamic.h"

/* Runs protoc on the files of --proto, and adds them and their imports to `dynamic`, linked. */
int dctl_call_load_protos(struct dctl *d, struct chassis_dynamic *dynamic,
                          struct chassis_error *err);

#endif
