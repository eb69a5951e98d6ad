/* A client certificate for Kafka. The program reloads its files, and shows its end in the metrics.
 *
 * Threads: any. Ownership: the struct may be copied. Close its connections before it.
 */
#ifndef CHASSIS_KAFKA_CERTIFICATE_H
#define CHASSIS_KAFKA_CERTIFICATE_H

#include <chassis/log.h>

#include "auth/identity.h"

struct kafka_certificate {
    struct chassis_auth_identity *identity; /* NULL = nothing is reloaded */
    /* The program's functions, because a service exports none to its plugin. */
    const struct chassis_auth_tls *(*ref)(struct chassis_auth_identity *identity);
    void (*unref)(const struct chassis_auth_tls *tls);
};

/* Begins to watch the files, unless they are NULL. If the chassis cannot use them, it logs a warning
 * and leaves them to librdkafka, which also reads a key with a password. */
static inline struct kafka_certificate
kafka_certificate_open(const char *certificate, const char *key, struct chassis_logger *log)
{
    struct kafka_certificate c = {NULL, chassis_auth_identity_ref, chassis_auth_identity_unref};
    struct chassis_error why = {0};
    if (certificate != NULL &&
        chassis_auth_identity_open_own(NULL, certificate, key, &c.identity, &why) != 0) {
        chassis_log_warn(log, "the certificate for Kafka is not watched: a new one needs a restart",
                         chassis_f_str("file", certificate), chassis_f_err(&why));
    }
    return c;
}

static inline void kafka_certificate_close(struct kafka_certificate *c)
{
    chassis_auth_identity_close(c->identity);
    c->identity = NULL;
}

#endif
