/* Clients of librdkafka: servers, TLS, login, and where the library's log goes.
 * Threads: any.
 */
#ifndef CAT_ENGINES_KAFKA_CLIENT_H
#define CAT_ENGINES_KAFKA_CLIENT_H

#include <librdkafka/rdkafka.h>
#include <pthread.h>

#include "catalyst/engines/remote.h"

/* What the clients of one engine share. It is their `opaque`, and outlives them. */
struct kafka_clients {
    const struct cat_engine_plugin_options *options;
    struct chassis_logger *log; /* of a module, so it outlives `options` */
    pthread_mutex_t lock;
    char trouble[256]; /* the library's last word on a connection; under the lock */
};

struct kafka_setting {
    const char *name, *value; /* a NULL name ends a list; a NULL value is not set */
};

/* `on_delivery` makes it a producer. NULL on failure. */
rd_kafka_t *cat_kafka_client_new(
    struct kafka_clients *clients, const struct kafka_setting *settings,
    void (*on_delivery)(rd_kafka_t *rk, const rd_kafka_message_t *message, void *opaque),
    struct chassis_error *err);
/* Reads the password again, for the client's next connection. */
void cat_kafka_client_renew_login(struct kafka_clients *clients, rd_kafka_t *rk);
int cat_kafka_status(rd_kafka_resp_err_t error);
/* If no server answered, the text has the reason, such as a refused login. */
int cat_kafka_failed(struct kafka_clients *clients, rd_kafka_resp_err_t error,
                     struct chassis_error *err, const char *what, const char *name);

#endif
