/* HTTP requests to other systems: docs/guide/calling.md.
 *
 *     const struct chassis_fetch request = {.url = "https://rates.example/eur"};
 *     int rc = chassis_fetch(c, &request, chassis_call_arena(call), &status, &body, &err);
 *
 * A request inherits deadline, cancellation and trace from chassis_current(). Connections are kept
 * for later requests. Redirects are not followed. libcurl is loaded at the first request.
 *
 * Invariants: GET, HEAD, OPTIONS, PUT and DELETE are retried, within a budget for each host, after a
 * broken connection and after 429, 502, 503 and 504. Any other request is retried only if no
 * connection was made. Errors have neither the query nor the password of the URL.
 * Threads: it blocks, so not on the loop.
 */
#ifndef CHASSIS_FETCH_H
#define CHASSIS_FETCH_H

#include <chassis/client.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis;

struct chassis_fetch {
    const char *method, *url; /* `method` NULL = "GET" */
    const struct chassis_metadata *headers;
    size_t n_headers;
    struct chassis_view body;
    size_t answer_bytes_max; /* 0 = 4 MiB */
    /* The URL comes from a stranger. Only public addresses are contacted, whatever its name resolves
     * to. No proxy is used, and the trace is not passed on. */
    bool foreign_url;
    uint64_t timeout_ms; /* for all attempts together; 0 = 10,000 */
    bool idempotent;     /* may be retried whatever its method */
    bool detached;       /* nothing is taken from chassis_current() */
    /* `ca` is trusted beside the system's authorities. `server_name` is not used. May be NULL. */
    const struct chassis_tls_files *tls;
    /* Receives the answer's headers, in the arena: names in lower case, and one with `key` NULL
     * after the last. May be NULL. */
    const struct chassis_metadata **ret_headers;
};

/* 0 for any complete answer, also for 404 and 500. The body is in `arena`, with a NUL behind it.
 * `ret_status` and `ret_body` may be NULL. Some servers send a status above 599.
 * CHASSIS_UNAVAILABLE, CHASSIS_DEADLINE_EXCEEDED, CHASSIS_CANCELLED, CHASSIS_INVALID_ARGUMENT;
 * CHASSIS_PERMISSION_DENIED: a foreign URL leads to no public address; CHASSIS_RESOURCE_EXHAUSTED:
 * the answer is larger than allowed, or than the arena. */
int chassis_fetch(struct chassis *c, const struct chassis_fetch *request,
                  struct chassis_arena *arena, unsigned *ret_status, struct chassis_view *ret_body,
                  struct chassis_error *err);

/* The rest serves <chassis/strict.h>. */
#ifdef CHASSIS_STRICT
CHASSIS_HEED_(chassis_fetch)
#endif

#ifdef __cplusplus
}
#endif

#endif
