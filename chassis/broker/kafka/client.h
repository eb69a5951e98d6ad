/* A connection to Kafka with the service's settings, and where its log goes.
 *
 * Threads: any.
 */
#ifndef CHASSIS_BROKER_KAFKA_CLIENT_H
#define CHASSIS_BROKER_KAFKA_CLIENT_H

#include <stdatomic.h>

#include "broker/kafka/settings.h"
#include "kafka/connection.h"

#define KAFKA_SESSION_MS "30000" /* of a silent member; the ack wait of Catalyst's groups */

/* What all parts of one broker share. It is constant. */
struct kafka_context {
    const struct kafka_host *host;
    struct kafka_settings settings;
    const char *service, *ca;
    struct chassis_executor *loop;
};

/* As chassis_log_at, through the service. It needs at least one field. */
#define kafka_log(host, level, message, ...)                                                       \
    do {                                                                                           \
        if (chassis_log_on((host)->log, CHASSIS_LOG_##level)) {                                    \
            const struct chassis_log_field fields_[] = {__VA_ARGS__};                              \
            (host)->log_write((host)->log, CHASSIS_LOG_##level, (message), fields_,                \
                              sizeof fields_ / sizeof fields_[0]);                                 \
        }                                                                                          \
    } while (0)

struct kafka_client {
    struct kafka_connection *connection;
    rd_kafka_t *rk; /* of the connection */
    const struct kafka_context *context;
    /* Whether a line about a reset offset reports no gap. May be NULL; runs in the polls. */
    bool (*excuses_reset)(void *owner, const char *text);
};

/* Takes `conf`, which has the callbacks. Their opaque is the connection. `properties` has names and
 * values in turn, up to a NULL name. Those of the settings win over them. */
int kafka_client_open(const struct kafka_context *context, rd_kafka_type_t type,
                      rd_kafka_conf_t *conf, const char *const *properties, void *owner,
                      struct kafka_client **ret_client, struct chassis_error *err);
/* Waits up to `wait_ms`. After that the client's threads end on their own. */
void kafka_client_close(struct kafka_client *client, uint64_t wait_ms);

#endif
