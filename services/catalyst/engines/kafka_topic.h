/* Kafka's topics: their names, their settings, making and removing them.
 * Threads: any. Everything here blocks, at most KAFKA_ANSWER_MS for each request.
 */
#ifndef CAT_ENGINES_KAFKA_TOPIC_H
#define CAT_ENGINES_KAFKA_TOPIC_H

#include <librdkafka/rdkafka.h>

#include "catalyst/engines/remote.h"

enum { KAFKA_ANSWER_MS = 9000 }; /* so that dctl, which waits for 10 s, gets the cause */
enum { KAFKA_PARTITION = 0 };
#define KAFKA_MESSAGE_BYTES_MAX "2000000" /* room for the largest event */

/* Finds or makes the topic of a stream, and switches Kafka's own retention off for it. */
rd_kafka_resp_err_t cat_kafka_topic_open(rd_kafka_t *rk, const char *stream,
                                         const struct cat_engine_plugin_options *options,
                                         char ret_topic[CAT_REMOTE_NAME_MAX]);
/* The offset of RD_KAFKA_OFFSET_BEGINNING or _END, or the first one at or after a time in ms. That is
 * negative if there is none. */
rd_kafka_resp_err_t cat_kafka_topic_offset(rd_kafka_t *rk, const char *topic, int64_t which,
                                           int timeout_ms, int64_t *ret_offset);
/* Removes the messages before `offset`. */
rd_kafka_resp_err_t cat_kafka_topic_trim(rd_kafka_t *rk, const char *topic, int64_t offset);
rd_kafka_resp_err_t cat_kafka_topic_delete(rd_kafka_t *rk, const char *topic);

#endif
