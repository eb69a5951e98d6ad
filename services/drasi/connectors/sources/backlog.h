/* Lets the other sources of a query catch up before a backlog is applied.
 *
 * The timers within a backlog run only as far as those sources are known to be read. Otherwise later
 * changes of the backlog drop them.
 * Threads: where the feed is used.
 */
#ifndef DRS_SOURCES_BACKLOG_H
#define DRS_SOURCES_BACKLOG_H

#include "drasi/connectors/connector.h"

/* If the change that was logged at `logged_ms` is old, requests their watermarks and waits up to a
 * second. `asked_ms` keeps the time of that request, and begins as 0. */
int drs_backlog_prepare(struct drs_connector *c, int64_t logged_ms, int64_t *asked_ms,
                        struct chassis_error *err);

#endif
