/* Connections to Kafka by the engine's keys, and their failures as statuses.
 * Threads: any.
 */
#ifndef CAT_ENGINES_KAFKA_CLIENT_H
#define CAT_ENGINES_KAFKA_CLIENT_H

#include "catalyst/engines/remote.h"
#include "kafka/connection.h"

/* `options` has the type, the callbacks, the properties and the owner. */
int cat_kafka_connect(const struct cat_engine_plugin_options *engine,
                      struct kafka_certificate certificate, struct kafka_connection_options options,
                      struct kafka_connection **ret_connection, struct chassis_error *err);
int cat_kafka_status(rd_kafka_resp_err_t error);
/* If no server answered, the text has the reason, such as a refused login. */
int cat_kafka_failed(struct kafka_connection *connection, rd_kafka_resp_err_t error,
                     struct chassis_error *err, const char *what, const char *name);

#endif
