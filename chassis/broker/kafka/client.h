/* A client of librdkafka with the service's address, TLS and login, and why it fails.
 *
 * Threads: any.
 */
#ifndef CHASSIS_BROKER_KAFKA_CLIENT_H
#define CHASSIS_BROKER_KAFKA_CLIENT_H

#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdatomic.h>

#include "broker/kafka/settings.h"

#define KAFKA_SESSION_MS "30000" /* of a silent member; the ack wait of Catalyst's groups */

enum { KAFKA_TEXT_SIZE = 512 };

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
    rd_kafka_t *rk;
    const struct kafka_context *context;
    void *owner;
    /* Whether a line about a reset offset reports no gap. May be NULL; runs in the polls. */
    bool (*excuses_reset)(void *owner, const char *text);
    pthread_mutex_t mutex; /* guards the fields below */
    uint64_t login_failed_ns, renewed_ns;
    char failure[KAFKA_TEXT_SIZE]; /* of the last connection */
};

/* Takes `conf`, which has the callbacks. Their opaque is the client. `properties` has names and
 * values in turn, up to a NULL name. Those of the settings win over them. */
int kafka_client_open(const struct kafka_context *context, rd_kafka_type_t type,
                      rd_kafka_conf_t *conf, const char *const *properties, void *owner,
                      struct kafka_client **ret_client, struct chassis_error *err);
/* Waits up to `wait_ms`. After that the client's threads end on their own. */
void kafka_client_close(struct kafka_client *client, uint64_t wait_ms);
/* Reads the password again from time to time, if a login has failed lately. */
void kafka_client_renew_login(struct kafka_client *client);
/* Writes the last failure of a connection, or else the text of `error`. */
void kafka_client_explain(struct kafka_client *client, rd_kafka_resp_err_t error,
                          char out[KAFKA_TEXT_SIZE]);
void kafka_client_forget_failure(struct kafka_client *client);

/* Starts a thread in which all signals are blocked. */
int kafka_thread_start(const char *name, void *(*run)(void *data), void *data,
                       pthread_t *ret_thread, struct chassis_error *err);

#endif
