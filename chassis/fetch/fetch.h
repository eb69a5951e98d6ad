/* The HTTP client: any method, bodies in memory or in files, http and https.
 *
 * libcurl is loaded at the first use, so a program that fetches nothing does not carry it.
 *
 * Invariants: a redirect is an answer like any other. `done` runs once for each request that was
 * sent. It never runs inside the call that sends or cancels, and always before `closed`.
 * Threads: a client belongs to its executor. It is called there and calls back there. The functions
 * without a client may be called from any thread.
 * Ownership: a request and what it points to are the caller's, and must not change until it is done.
 */
#ifndef CHASSIS_FETCH_FETCH_H
#define CHASSIS_FETCH_FETCH_H

#include <stdatomic.h>

#include <chassis/buf.h>
#include <chassis/client.h>
#include <chassis/executor.h>

enum { CHASSIS_FETCH_HOST_MAX = 256 };

/* Start from zeroed memory. A request that is done can be sent again. */
struct chassis_fetch_request {
    const char *method; /* NULL = "GET" */
    const char *url;
    const char *headers; /* NULL, or "name: value\0name: value\0" and one more NUL */
    struct chassis_view body;
    const char *body_path;     /* the body is this regular file instead */
    const char *answer_path;   /* the body of a 2xx answer is written to this file */
    uint64_t file_bytes_max;   /* of that file; more is TOO_LARGE; 0 = any */
    uint32_t answer_bytes_max; /* of a body in `answer`; more is TOO_LARGE; 0 = it is discarded */
    bool keep_headers;         /* for chassis_fetch_header */
    uint32_t timeout_ms;       /* for the whole exchange; 0 = until nothing moves for a minute */
    uint32_t stalled_s;        /* instead of that minute */
    /* It gets a connection of its own. When a kept one breaks, libcurl sends the request again. */
    bool at_most_once;
    bool proxy_loopback; /* the environment's proxy is used for this machine, too */
    bool no_proxy;       /* it is not used at all */
    /* Only public addresses are contacted, directly and by a connection of its own. Without one the
     * error is CHASSIS_PERMISSION_DENIED. */
    bool public_only;
    /* `ca` is trusted beside the system's authorities. `server_name` is not used. */
    struct chassis_tls_files tls;
    void (*done)(struct chassis_fetch_request *request);

    /* Results. */
    unsigned status; /* 0 = no complete answer; `error` says why */
    /* CHASSIS_UNAVAILABLE, DEADLINE_EXCEEDED, CANCELLED, TOO_LARGE, INVALID_ARGUMENT, or -errno of a
     * file. The text has neither the query nor the password of the URL. */
    struct chassis_error error;
    bool unsent;             /* no connection was made */
    bool bad_certificate;    /* that of the server is not trusted, or a file of `tls` is unusable */
    uint32_t retry_after_ms; /* of the header Retry-After, at most a day; 0 = none */
    struct chassis_buf answer;

    /* Private. */
    struct chassis_buf answer_headers;
    struct chassis_task task;
    struct chassis_fetch_request *next;
    atomic_bool cancelled;
};
/* Frees the results. Needed only with `answer_bytes_max` or `keep_headers`. */
void chassis_fetch_request_fini(struct chassis_fetch_request *request);
/* The first header of the answer with this name, in any case. NULL = none. */
const char *chassis_fetch_header(const struct chassis_fetch_request *request, const char *name);

/* Many requests at once, on one thread of the client's own. Connections are kept for further ones. */
struct chassis_fetcher;
/* `user_agent` is borrowed. CHASSIS_NOT_FOUND: libcurl is not installed. */
int chassis_fetch_open(struct chassis_executor *executor, const char *user_agent,
                       struct chassis_fetcher **ret_fetch, struct chassis_error *err);
void chassis_fetch_send(struct chassis_fetcher *fetch, struct chassis_fetch_request *request);
/* For a request whose `done` has not run. It runs soon, with CHASSIS_CANCELLED or with the answer. */
void chassis_fetch_cancel(struct chassis_fetcher *fetch, struct chassis_fetch_request *request);
/* Cancels all requests. Nothing may be sent afterwards. The executor must run until `closed`, which
 * may be NULL. */
void chassis_fetch_close(struct chassis_fetcher *fetch, void (*closed)(void *data), void *data);

/* One request on the calling thread, which blocks. `done` is not used. It ends within a second when
 * `stop` (may be NULL) becomes true. Returns the code of the request's `error`. */
int chassis_fetch_run(struct chassis_fetch_request *request, const atomic_bool *stop);

/* For blocking requests, one at a time, on any thread. It keeps their connections. */
struct chassis_fetch_handle;
int chassis_fetch_handle_new(struct chassis_fetch_handle **ret_handle, struct chassis_error *err);
void chassis_fetch_handle_free(struct chassis_fetch_handle *handle); /* NULL is fine */
/* As chassis_fetch_run. */
int chassis_fetch_handle_run(struct chassis_fetch_handle *handle,
                             struct chassis_fetch_request *request);
/* From another thread, also before the request runs. It ends at once, now and when it is run again. */
void chassis_fetch_handle_cancel(struct chassis_fetch_handle *handle,
                                 struct chassis_fetch_request *request);

struct sockaddr;
/* False for loopback, private, link-local and all other addresses of a special purpose. */
bool chassis_fetch_is_public(const struct sockaddr *address);

/* The host that a request for `url` would connect to, in lower case. An IPv6 address has no brackets.
 * Check lists of allowed hosts with this, because parsers of URLs disagree. `ret_port` may be NULL.
 * CHASSIS_INVALID_ARGUMENT: it is no http or https URL. */
int chassis_fetch_host(const char *url, char ret_host[CHASSIS_FETCH_HOST_MAX], uint16_t *ret_port,
                       struct chassis_error *err);
/* For a result of chassis_fetch_host. */
bool chassis_fetch_is_loopback(const char *host);
/* For the same. An entry is a host, "*.domain" or "*", with or without ":port". */
bool chassis_fetch_host_listed(const char *const *entries, size_t n, const char *host,
                               uint16_t port);

#endif
