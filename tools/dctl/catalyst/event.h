/* CloudEvents as people and scripts read and write them: the CloudEvents JSON format and the rows of
 * a table, to and from the protobuf format on the wire; positions in a stream; filters.
 *
 * Threads: one at a time. Ownership: results live in the arena given, or in dctl->arena.
 */
#ifndef DCTL_EVENT_H
#define DCTL_EVENT_H

#include "draft/events/v1/events.chassis.h"
#include "cli/value.h"

typedef Core__MessageBroker__Actors__V1__CloudEvent cloud_event;
typedef Draft__Events__V1__Delivery event_delivery;

/* Parses an event in CloudEvents JSON, or a line of `events consume -o json`. Missing attributes
 * come from --id, --source, --type, --subject and --extension. */
int dctl_event_parse(struct dctl *d, struct chassis_arena *arena, struct chassis_view json,
                     cloud_event **ret_event, struct chassis_error *err);
/* Makes an event with `data`. All attributes come from options; --type must be given. */
int dctl_event_of_data(struct dctl *d, struct chassis_arena *arena, struct chassis_view data,
                       cloud_event **ret_event, struct chassis_error *err);
/* True if a line begins with a comment or a Markdown fence. */
bool dctl_is_wrapping(const char *line);
/* The event in the CloudEvents JSON format. */
struct dctl_node *dctl_event_node(struct chassis_arena *arena, const cloud_event *event);
/* {"sequence", "time", "attempt", "event"}; for tables also type, source, subject and data. */
struct dctl_node *dctl_delivery_node(struct dctl *d, struct chassis_arena *arena,
                                     const event_delivery *delivery);

/* "new", "earliest", a sequence, an RFC 3339 time, or a duration ago ("10m"). NULL without a text. */
int dctl_start_parse(struct dctl *d, const char *text, Draft__Events__V1__Start **ret_start,
                     struct chassis_error *err);
/* What --source, --type, --subject and --sql ask for: *ret_n filters that must all match. */
void dctl_filters(struct dctl *d, Draft__Events__V1__Filter ***ret_filters, size_t *ret_n);
/* "STREAM/GROUP", or a group of "default". */
void dctl_group_name(struct dctl *d, const char *text, char **ret_stream, char **ret_group);

/* clang-format off */
#define DCTL_FILTER_OPTIONS \
    {"source", 0, DCTL_STRING, "TEXT", \
     "Only events of this source; TEXT* = begins with, *TEXT = ends with; several: any.", NULL, \
     true}, \
    {"type", 't', DCTL_STRING, "TEXT", "The same for the type.", NULL, true}, \
    {"subject", 0, DCTL_STRING, "TEXT", "The same for the subject.", NULL, true}, \
    {"sql", 0, DCTL_STRING, "EXPRESSION", \
     "CloudEvents SQL that must be true: \"subject = 'eu' AND type LIKE 'order.%'\".", NULL, \
     false}
#define DCTL_QUIET_OPTION {"quiet", 'q', DCTL_FLAG, NULL, "Do not print each of them.", NULL, false}
#define DCTL_FROM_OPTION \
    {"from", 0, DCTL_STRING, "PLACE", \
     "new (default), earliest, a sequence, an RFC 3339 time, or how long ago (10m). " \
     "Or a field of the message Start, as NAME=NUMBER: sequence=7. " \
    "SEQUENCE@EPOCH, with the epoch of the event before, notices a restored stream.", NULL, false}
#define DCTL_DESCRIPTION_OPTION {"description", 0, DCTL_STRING, "TEXT", "For people.", NULL, false}
#define DCTL_CONFIG_FILE_OPTION \
    {"file", 'f', DCTL_FILE, "FILE", \
     "A configuration as JSON, or what `get -o json` printed; options count before it; " \
     "- = standard input.", NULL, false}
/* clang-format on */

#endif
