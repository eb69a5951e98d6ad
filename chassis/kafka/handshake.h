/* Gives each TLS handshake of a client the newest certificate.
 *
 * librdkafka reads a certificate once, and a new client would lose its waiting events and its place in
 * a group. But OpenSSL reports each new SSL_CTX. The one that librdkafka makes for a client gets a
 * callback that chooses the certificate.
 * Threads: any. Ownership: the struct must outlive the client.
 */
#ifndef CHASSIS_KAFKA_HANDSHAKE_H
#define CHASSIS_KAFKA_HANDSHAKE_H

#include <pthread.h>

#include "kafka/certificate.h"

struct kafka_handshakes {
    pthread_mutex_t mutex; /* guards the certificate */
    struct kafka_certificate certificate;
};

void kafka_handshakes_init(struct kafka_handshakes *h, struct kafka_certificate certificate);
/* Call these two around rd_kafka_new, on its thread. The second returns false if there is a
 * certificate to renew, but librdkafka has an OpenSSL of its own. */
void kafka_handshakes_begin_attaching(struct kafka_handshakes *h);
bool kafka_handshakes_end_attaching(void);
/* Later handshakes no longer use the certificate, so it may be closed. */
void kafka_handshakes_detach(struct kafka_handshakes *h);
void kafka_handshakes_fini(struct kafka_handshakes *h);

#endif
