#include "drasi/connectors/sources/outages.h"

#include <sys/param.h>

#include "base/amount.h"
#include "drasi/connectors/sources/watermark.h"

enum {
    GRACE_DEFAULT_MS = 15000,
    POLL_MS = 3000, /* less than the shortest freeze that Catalyst reports */
};

uint32_t drs_outages_grace_ms(const struct drs_connector *c)
{
    uint64_t ms;
    return amount_parse_ms(drs_property(c, "gracePeriod"), 0, &ms) ? (uint32_t)ms
                                                                   : GRACE_DEFAULT_MS;
}

/* A stream that was made after Catalyst's start or election has had no outage. */
int drs_outages_open(struct drs_outages *o, struct drs_connector *c, const EVENTS(Stream) * stream,
                     struct drs_feed *feed, struct chassis_error *err)
{
    o->available_ns = stream->available_time_ns;
    if (stream->available_time_ns > stream->created_time_ns) {
        feed->resumed_ms =
            MIN((int64_t)(o->available_ns / CHASSIS_NS_PER_MS), drs_watermark_now_ms(c));
        feed->grace_ms = drs_outages_grace_ms(c);
    }
    return drs_catalyst_open(&o->remote, c, false, err);
}

void drs_outages_close(struct drs_outages *o)
{
    drs_remote_close(&o->remote);
}

int drs_outages_check(const struct drs_outages *o, const EVENTS(Stream) * stream,
                      struct chassis_error *err)
{
    if (stream->available_time_ns == o->available_ns) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                             "Catalyst has restarted or stalled, or changed its leader or clock");
}

int drs_outages_poll(struct drs_outages *o, struct chassis_error *err)
{
    EVENTS(Stream) stream;
    uint64_t now_ms = drs_connector_now_ms();
    if (now_ms < o->polled_ms + POLL_MS) {
        return 0;
    }
    o->polled_ms = now_ms;
    int rc = drs_catalyst_stream(&o->remote, drs_property(o->remote.connector, "stream"), false,
                                 &stream, err);
    return rc == 0 ? drs_outages_check(o, &stream, err) : rc;
}
