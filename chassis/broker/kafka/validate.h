/* Which events may be written to Kafka. Pure. The service has this part too, for its outbox.
 *
 * Threads: any.
 */
#ifndef CHASSIS_BROKER_KAFKA_VALIDATE_H
#define CHASSIS_BROKER_KAFKA_VALIDATE_H

#include <chassis/plugin/broker.h>

enum { KAFKA_NAME_LEN_MAX = 255 }; /* of an attribute */

/* Refuses what a CloudEvents SDK could not read, and delays, which Kafka does not have. */
int kafka_event_validate(const struct chassis_event *event, struct chassis_error *err);

#endif
