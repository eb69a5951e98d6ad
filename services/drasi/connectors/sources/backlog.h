/* Makes a source with an ordered log wait for its turn, as machine/merge.h decides.
 *
 * Threads: where the feed is used.
 */
#ifndef DRS_SOURCES_BACKLOG_H
#define DRS_SOURCES_BACKLOG_H

#include "drasi/connectors/sources/feed.h"

/* Call it before a change set that was logged at `logged_ms`. It may commit the earlier ones. */
int drs_backlog_await_turn(struct drs_feed *feed, int64_t logged_ms, struct chassis_error *err);
/* Whether this process has been frozen since that monotonic time. */
bool drs_backlog_has_stood_still(const struct drs_connector *c, uint64_t since_ms);

#endif
