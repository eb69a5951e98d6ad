/* Turns an event of Catalyst into the change of its subject's node.
 *
 * Threads: any. Ownership: the settings borrow the connector's properties. What a change gains lies in
 * the arena, or borrows the event.
 */
#ifndef DRS_SOURCES_EVENT_H
#define DRS_SOURCES_EVENT_H

#include "drasi/connectors/catalyst.h"
#include "drasi/connectors/sources/feed.h"

/* The properties of the source with these names. */
struct drs_event_settings {
    const char *time_property; /* "" = none */
    bool plain_values, skip_retained;
    struct drs_value reading_fields, reading_range; /* lists, or null */
    bool has_decimals;                              /* the cluster's version has them */
};

struct drs_event_settings drs_event_settings_of(const struct drs_connector *c);
/* Appends the settings that shape the nodes to the origin of a feed. Defaults add nothing. */
void drs_event_settings_print(const struct drs_event_settings *settings, struct chassis_buf *out);

struct chassis_view drs_event_data(const drs_cloud_event *event);
/* Fills a change that has its label and time. False if the source skips the event. */
bool drs_event_read(const struct drs_event_settings *settings, const drs_cloud_event *event,
                    struct chassis_arena *arena, struct drs_feed_change *change);

#endif
