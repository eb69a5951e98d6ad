/* Connecting to the platform: endpoints, credentials and streams.
 *
 * Threads: the main thread. A follower's `message` runs on dctl's executor thread, one call at a
 * time, while the main thread waits in dctl_follow. */
#ifndef DCTL_CONNECT_H
#define DCTL_CONNECT_H

#include <chassis/client.h>

#include "output.h"

enum { DCTL_ATTEMPT_MS = 1500 }; /* the least time that one of several nodes gets to answer */

/* Makes d->client, unless there is one: of the service that has the method, or of Blueprint if
 * `method` is NULL. README.md says how a service is found. False after an error. */
bool dctl_connect(struct dctl *d, const struct chassis_method *method, struct chassis_error *err);
/* A unary call by its generated name, such as key_value_get, within --timeout. Connects first. The
 * response lives in d->arena. A read may be sent again. */
#define DCTL_READ(d, name, request, ret_response, err)                                             \
    DCTL_CALL(d, name, &(struct chassis_call_options){.idempotent = true}, request, ret_response,  \
              err)
#define DCTL_WRITE(d, name, request, ret_response, err)                                            \
    DCTL_CALL(d, name, NULL, request, ret_response, err)
#define DCTL_CALL(d, name, options, request, ret_response, err)                                    \
    (dctl_connect(d, &name##_method, err)                                                          \
         ? name##_sync((d)->client, request, options, &(d)->arena, ret_response, err)              \
         : dctl_code_of(err))
/* Options with a new request id, so the write may be sent again. Only for methods that apply a
 * repeated id once. */
const struct chassis_call_options *dctl_request_id(struct dctl *d);
/* err->code, in a form that static analysers can see is never 0. */
static inline int dctl_code_of(const struct chassis_error *err)
{
    return err->code != 0 ? err->code : CHASSIS_UNKNOWN;
}

/* Reads all pages of a listing. `field` names the repeated messages of the response. Changes the
 * request's page_token, if it has one. Everything lives in d->arena. */
int dctl_read_all(struct dctl *d, const struct chassis_method *method, void *request,
                  const char *field, void ***ret_items, size_t *ret_n, struct chassis_error *err);
/* The same, printed with a row for each of the messages. */
int dctl_print_all(struct dctl *d, const struct chassis_method *method, void *request,
                   const char *field, struct dctl_node *(*row_of)(struct dctl *d, const void *item),
                   const char *columns, struct chassis_error *err);

/* The executor of the client's callbacks, and its TLS files. Valid once the client exists. */
struct chassis_executor *dctl_executor(void);
struct chassis_tls_files dctl_tls(void);
/* USER@HOST. Servers that accept dctl as an operator record it as the actor of changes. */
const char *dctl_actor(struct dctl *d);
/* From here on talk to `target` ("host:port,…"). */
int dctl_client_at(struct dctl *d, const char *target, struct chassis_error *err);
/* The same for processes that have registered this server name. NULL or "" = none. */
int dctl_client_named(struct dctl *d, const char *target, const char *server_name,
                      struct chassis_error *err);
/* From here on talk to the processes registered as `service`. */
int dctl_client_switch(struct dctl *d, const char *service, struct chassis_error *err);
struct survey_options;
/* The endpoints and credentials of this run. */
int dctl_survey_options(struct dctl *d, struct survey_options *ret_options,
                        struct chassis_error *err);
/* The number of addresses in d->target. */
unsigned dctl_n_endpoints(const struct dctl *d);
/* True if a call that failed with `code` is worth retrying. */
bool dctl_worth_another_try(int code);
/* --timeout, else `otherwise` (milliseconds; 0 = none for a stream, the client's for a call). */
struct chassis_call_options dctl_call_options(const struct dctl *d, uint64_t otherwise_ms);

struct dctl_duplex;
struct dctl_follower {
    /* False ends the stream. `message` is NULL for a stream opened by path. */
    bool (*message)(struct dctl_follower *f, const void *message, struct chassis_view encoded);
    struct dctl *d;
    void *data;
    uint64_t messages;          /* received on this stream */
    bool enough;                /* `message` returned false */
    bool transient;             /* what `message` takes from d->arena is freed after each call */
    struct dctl_duplex *duplex; /* the stream */
};
/* Open a server stream with `request`, hand every message over, wait for the end. 0 when the server
 * or the follower ended it, else the status. */
int dctl_follow(struct dctl *d, const struct chassis_method *method, const void *request,
                const struct chassis_call_options *options, struct dctl_follower *f,
                struct chassis_error *err);
/* The same for any kind of method by path: `requests` encoded, sent in order, then half-closed. */
int dctl_follow_path(struct dctl *d, const char *path, const struct chassis_view *requests,
                     size_t n_requests, const struct chassis_call_options *options,
                     struct dctl_follower *f, struct chassis_error *err);

/* Opens f->duplex, for both ways. The main thread opens, sends, waits and closes. The follower's
 * `message` runs on the executor thread. If it returns false, delivery stops and dctl_duplex_wait
 * returns, but the stream stays open. */
int dctl_duplex_open(struct dctl *d, const struct chassis_method *method,
                     const struct chassis_call_options *options, struct dctl_follower *f,
                     struct chassis_error *err);
/* Waits for room; false when the stream is over. */
bool dctl_duplex_send(struct dctl_duplex *x, const void *message);
bool dctl_duplex_send_bytes(struct dctl_duplex *x, struct chassis_view encoded);
/* From now on the server owes a message every few seconds. If none comes while the main thread sends
 * or waits, dctl says that it waits for `what`. With several endpoints the stream is then over, and
 * the next one avoids this endpoint. `r` counts these moves. */
struct dctl_reconnect;
void dctl_duplex_expect(struct dctl_duplex *x, const char *what, struct dctl_reconnect *r);
/* Call from `message` to wake the main thread in dctl_duplex_wait. */
void dctl_duplex_poke(struct dctl_duplex *x);
/* Waits for a poke, at most `ms`. False if the stream is over or `message` returned false. */
bool dctl_duplex_wait(struct dctl_duplex *x, uint64_t ms);
/* Ends sending and waits for the server's end; with `cancel` does not wait for what is under way.
 * Frees `x`. 0 when the server or the follower ended it, else the status. */
int dctl_duplex_close(struct dctl_duplex *x, bool cancel, struct chassis_error *err);
/* Wait before the `attempt`-th try (from 1): 100 ms growing to 3 s. */
void dctl_pause(unsigned attempt);

enum { DCTL_OUTAGE_MAX_MS = 30000 }; /* for a command that has an end */

/* A stream that is opened again after every break. --timeout counts for all attempts together. */
struct dctl_reconnect {
    struct chassis_call_options options; /* of the next attempt */
    uint64_t began_ns;
    unsigned failures; /* in a row */
    unsigned silences; /* attempts that were given up because the server was silent */
    /* Without --timeout it gives up when attempts have failed for so long; 0 = never. */
    uint64_t outage_max_ms, outage_began_ns;
    bool resumable;   /* a server has answered once, or the caller knows where to resume */
    const char *note; /* follows "trying again" */
    /* dctl_watch calls it before each attempt. Its failure is the attempt's. May be NULL. */
    int (*check)(struct dctl_follower *f, const struct chassis_call_options *options,
                 struct chassis_error *err);
};
struct dctl_reconnect dctl_reconnect_begin(const struct dctl *d, const char *note);
/* Call when an attempt ended with `rc`. Pauses and returns true to retry; else `err` says why. */
bool dctl_reconnect(struct dctl *d, struct dctl_reconnect *r, bool answered, int rc,
                    struct chassis_error *err);
/* dctl_follow again and again, until the follower has enough. It is made transient. It may change
 * the request to say where the next attempt resumes. */
int dctl_watch(struct dctl *d, const struct chassis_method *method, const void *request,
               struct dctl_reconnect *r, struct dctl_follower *f, struct chassis_error *err);

#endif
