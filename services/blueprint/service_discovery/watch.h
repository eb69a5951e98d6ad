/* What a watch of service_discovery sees: events are struct bp_sd_transition; the marks SYNCED and
 * RESYNC have no process.
 *
 * Threads, ownership: as feed.h. */
#ifndef BP_SERVICE_DISCOVERY_WATCH_H
#define BP_SERVICE_DISCOVERY_WATCH_H

#include "replica/feed.h"
#include "model.h"

void bp_sd_watch_filter(const struct bp_sd_filter *filter, struct chassis_buf *out);

#endif
