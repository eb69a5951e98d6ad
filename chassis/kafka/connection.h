/* A client of librdkafka with TLS and a login, and why it last failed.
 *
 * Its owner must poll it, or the library's errors pile up in its queue.
 * Threads: any. Ownership: it keeps no text of `struct kafka_access` but `user` and `mechanism`.
 */
#ifndef CHASSIS_KAFKA_CONNECTION_H
#define CHASSIS_KAFKA_CONNECTION_H

#include <librdkafka/rdkafka.h>
#include <pthread.h>

#include "kafka/certificate.h"

enum { KAFKA_TEXT_SIZE = 512 };

/* A text that is not set is NULL. */
struct kafka_access {
    const char *servers; /* "host:port,…" */
    const char *client_id;
    bool tls;
    const char *ca, *certificate, *key; /* PEM files; the default authorities are the system's */
    struct kafka_certificate reloaded;  /* of those two files */
    const char *mechanism;              /* of SASL, in capitals; NULL = no login */
    const char *user;                   /* OAUTHBEARER has none */
    /* Reads the password, or the token of OAUTHBEARER. Runs in `open` and `tend`. */
    int (*read_password)(void *data, struct chassis_buf *ret_password, struct chassis_error *err);
    void *data;
};

struct kafka_connection_options {
    rd_kafka_type_t type;
    rd_kafka_conf_t *conf; /* with the owner's callbacks, or NULL. `open` takes it. */
    /* Names and values in turn, up to a NULL name. A NULL value is skipped. They win over `access`. */
    const char *const *properties;
    void *owner;
    /* Gets the library's log, with advice added. Runs on the library's threads, also after `close`.
     * With the property log.queue it runs in the polls. May be NULL. */
    void (*log)(void *data, int level, const char *facility, const char *text);
    void *log_data;
};

struct kafka_connection;

int kafka_connection_open(const struct kafka_access *access,
                          const struct kafka_connection_options *options,
                          struct kafka_connection **ret_connection, struct chassis_error *err);
/* Waits up to `wait_ms`. After that it returns false, and the client's threads end on their own. */
bool kafka_connection_close(struct kafka_connection *c, uint64_t wait_ms);
rd_kafka_t *kafka_connection_get_client(const struct kafka_connection *c);
/* The connection is the `opaque` of the library's callbacks. */
void *kafka_connection_get_owner(const struct kafka_connection *c);

/* Call it often. It reads the password again after a refused login, and a token every few seconds.
 * After a broker has failed, it lets the client try `servers` again. */
void kafka_connection_tend(struct kafka_connection *c);
/* Copies the last failure to reach a broker or to log in. Returns false if there is none. */
bool kafka_connection_get_failure(struct kafka_connection *c, char out[KAFKA_TEXT_SIZE]);
void kafka_connection_forget_failure(struct kafka_connection *c);

/* Starts a thread in which all signals are blocked. */
int kafka_thread_start(const char *name, void *(*run)(void *data), void *data,
                       pthread_t *ret_thread, struct chassis_error *err);

#endif
