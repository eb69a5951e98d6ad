/* Events as records of Kafka, by the protocol binding of CloudEvents. Pure.
 *
 * Threads: any.
 */
#ifndef CHASSIS_BROKER_KAFKA_RECORD_H
#define CHASSIS_BROKER_KAFKA_RECORD_H

#include "broker/kafka/validate.h"

enum { KAFKA_SHORT_LEN = 1024 };

struct kafka_record {
    const char *topic;
    int32_t partition;
    int64_t offset, timestamp_ms; /* the timestamp is negative if there is none */
    struct chassis_view key, value;
    const struct chassis_event_attribute *headers;
    size_t n_headers;
    const char *plain_type; /* for a record that is no CloudEvent; NULL = the topic's name */
};

/* The attribute `partitionkey`, or else the subject. */
struct chassis_view kafka_event_key(const struct chassis_event *event);
/* Drops the data and the further attributes. Cuts the other texts to KAFKA_SHORT_LEN bytes at most,
 * between two characters. */
void kafka_event_shorten(struct chassis_event *event);

/* Calls `add` for each header of the binary mode. The event has an id, a source and a time. */
void kafka_record_write(const struct chassis_event *event,
                        void (*add)(void *data, struct chassis_view name,
                                    struct chassis_view value),
                        void *data);

/* Whether kafka_record_read has made the event of a record that is no CloudEvent. */
bool kafka_event_is_plain(const struct chassis_event *event);
/* Reads the binary mode, the structured mode in JSON, or a record that is no CloudEvent. The event
 * lies in the arena, and a NUL follows each of its texts. Other headers become attributes, and so does
 * a key that the event does not show.
 * CHASSIS_MALFORMED: the record is an invalid CloudEvent. It is then read as one that is none.
 * CHASSIS_TOO_LARGE: the event lacks some headers, and its attribute `droppedheaders` counts them. */
int kafka_record_read(const struct kafka_record *record, struct chassis_arena *arena,
                      struct chassis_event *event, struct chassis_error *err);

#endif
