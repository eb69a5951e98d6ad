/* Limits how often a client tries to connect to one broker.
 *
 * librdkafka drops its backoff while a request of the admin API waits for a broker. A refused connection
 * or an unknown name is then tried thousands of times a second.
 */
#ifndef CHASSIS_KAFKA_PACE_H
#define CHASSIS_KAFKA_PACE_H

#include "kafka/connection.h"

void kafka_pace_connections(rd_kafka_conf_t *conf);

#endif
