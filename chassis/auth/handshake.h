/* A TLS handshake on trial: it shows whether a server and a client would accept each other's
 * certificates. No data is sent, and nothing blocks.
 *
 * Threads: one at a time for each object. Ownership: a handshake may outlive its client. */
#ifndef CHASSIS_AUTH_HANDSHAKE_H
#define CHASSIS_AUTH_HANDSHAKE_H

#include <chassis/buf.h>

#include "base/host_port.h"

enum chassis_handshake_state {
    CHASSIS_HANDSHAKE_UNDER_WAY,
    CHASSIS_HANDSHAKE_VERIFIED, /* with TLS 1.3 the server may still refuse us */
    /* The others are final. */
    CHASSIS_HANDSHAKE_ACCEPTED,
    CHASSIS_HANDSHAKE_NO_ANSWER,
    CHASSIS_HANDSHAKE_NO_TLS,
    CHASSIS_HANDSHAKE_OTHER_AUTHORITY,
    CHASSIS_HANDSHAKE_OTHER_NAME,
    CHASSIS_HANDSHAKE_OUT_OF_DATE,
    CHASSIS_HANDSHAKE_INVALID, /* any other fault of the server's certificate */
    CHASSIS_HANDSHAKE_REFUSED, /* by an alert of the server */
    CHASSIS_HANDSHAKE_STATES,
};

struct chassis_handshake_client;
/* From PEM; `certificate` and `key` may be empty. NULL if they cannot be used. */
struct chassis_handshake_client *chassis_handshake_client_new(struct chassis_view ca,
                                                              struct chassis_view certificate,
                                                              struct chassis_view key);
void chassis_handshake_client_free(struct chassis_handshake_client *client); /* may be NULL */

struct chassis_handshake;
/* `name` is borrowed. It may be an alternative name, an IP address or the common name. */
struct chassis_handshake *chassis_handshake_start(struct chassis_handshake_client *client,
                                                  const struct host_port *ip, const char *name);
/* Goes on as far as it can. The caller repeats it, and limits the time. */
enum chassis_handshake_state chassis_handshake_step(struct chassis_handshake *handshake);
void chassis_handshake_free(struct chassis_handshake *handshake);

/* Give a context of OpenSSL its authorities and its own certificate, from PEM. */
struct ssl_ctx_st;
bool chassis_auth_ssl_trust(struct ssl_ctx_st *context, struct chassis_view ca);
bool chassis_auth_ssl_show(struct ssl_ctx_st *context, struct chassis_view certificate,
                           struct chassis_view key);

#endif
