/* A client of ACME (RFC 8555) for one job: an order, or a question for renewal information (RFC 9773).
 *
 * It provisions nothing: proxies answer each challenge of HTTP-01 with its token and the account's
 * thumbprint.
 * Threads: the two jobs block, for at most three minutes. acme_client_cancel may be called from any.
 * Ownership: the caller's memory, zeroed and then filled in. Its texts are borrowed. */
#ifndef FUSE_ACME_CLIENT_H
#define FUSE_ACME_CLIENT_H

#include <chassis/arena.h>

#include "auth/acme.h"
#include "auth/jwt.h"
#include "fetch/fetch.h"

struct acme_client {
    const char *directory, *ca, *email; /* `ca` may be NULL */
    const char *host;
    const char *renewal_id; /* of the present certificate; "" = none */
    struct chassis_buf account_key;

    /* Results. */
    struct chassis_buf failure; /* printable ASCII; empty = none */
    uint64_t retry_after_s;     /* of the last answer; 0 = none */
    struct chassis_acme_chain chain;
    struct chassis_buf key;
    bool has_renewal_info;                /* the directory was read, and offers that */
    int64_t window_start_s, window_end_s; /* both 0 = not known */

    /* Private to client.c and exchange.c. */
    struct chassis_arena arena;
    struct chassis_fetch_handle *handle;
    struct chassis_fetch_request request;
    struct chassis_acme_key *signer;
    const char *nonce_url, *account_url, *nonce;
    struct chassis_jwt_object answer; /* without members if it is no JSON object */
    uint64_t deadline_ns;
};

/* Fails if libcurl is missing. Call acme_client_close also then. */
int acme_client_open(struct acme_client *client, struct chassis_error *err);
void acme_client_close(struct acme_client *client);
/* Sets `chain` and `key`, or `failure`. */
void acme_client_order(struct acme_client *client);
/* Sets the window, if the authority has one. */
void acme_client_ask_window(struct acme_client *client);
/* Whether the job has failed on its way to the authority, so that another machine may succeed. */
bool acme_client_was_cut_off(const struct acme_client *client);
/* The job ends at once, with a failure. */
void acme_client_cancel(struct acme_client *client);

#endif
