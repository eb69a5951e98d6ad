/* Notices that Catalyst has taken no events for a while, and gives senders their grace period.
 *
 * Threads: the connector's, except for drs_outages_poll. Zeroed, it can be closed.
 */
#ifndef DRS_SOURCES_OUTAGES_H
#define DRS_SOURCES_OUTAGES_H

#include "drasi/connectors/catalyst.h"
#include "drasi/connectors/sources/feed.h"

struct drs_outages {
    struct drs_remote remote; /* a callback cannot wait for a call of its own client */
    uint64_t available_ns;    /* since then Catalyst takes events */
    uint64_t polled_ms;
};

/* The property `gracePeriod`, or its default. */
uint32_t drs_outages_grace_ms(const struct drs_connector *c);
/* Sets the feed's grace period for the newest outage. */
int drs_outages_open(struct drs_outages *o, struct drs_connector *c, const EVENTS(Stream) * stream,
                     struct drs_feed *feed, struct chassis_error *err);
void drs_outages_close(struct drs_outages *o);
/* Fails if the stream shows a later outage. The next attempt has its grace period. */
int drs_outages_check(const struct drs_outages *o, const EVENTS(Stream) * stream,
                      struct chassis_error *err);
/* Asks Catalyst and checks the answer, at most every 3 s. Call it where events arrive, before they
 * are applied: a subscription can outlast a freeze. */
int drs_outages_poll(struct drs_outages *o, struct chassis_error *err);

#endif
