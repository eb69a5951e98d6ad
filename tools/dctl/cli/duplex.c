/* Streams of all kinds: see connect.h. */
#include <pthread.h>
#include <stdlib.h>

#include "base/assert.h"
#include "connect.h"
#include "os/future.h"
#include "os/os.h"
#include "proto/message.h"
#include "rpc/client/failover.h"

enum { TRIES_MAX = 3, SILENCE_MS = 4000, SILENCE_DOUBLINGS_MAX = 8, SEND_WAIT_MS = 200 };

/* Owner: the main thread. The executor thread uses the fields under the mutex, and the follower.
 * The stream stays open for the sender, so its end first shows as an unexpected `writable`. */
struct dctl_duplex {
    struct chassis_client_stream *stream;
    struct dctl_follower *follower;
    pthread_mutex_t mutex; /* guards what follows */
    pthread_cond_t changed;
    struct chassis_error status;
    bool done, poked;
    bool sending, writable; /* the main thread is in dctl_duplex_send */
    bool not_run;           /* no server ran the call, so it may go to the next instance */
    bool over;              /* the server ended it */
    bool enough;            /* the follower wants no more */
    const char *expected;   /* what the server owes; NULL = nothing */
    struct dctl_reconnect *reconnect;
    uint64_t heard_ns; /* the end of the last message; UINT64_MAX during one */
    bool reported;     /* the silence since then */
    bool abandoned;    /* because of it */
};

/* A watch runs for long. The main thread only waits meanwhile, so its arena can be swapped. */
static bool deliver(struct dctl_follower *f, const void *message, struct chassis_view encoded)
{
    if (!f->transient) {
        return f->message(f, message, encoded);
    }
    struct chassis_arena kept = f->d->arena;
    chassis_arena_init(&f->d->arena, NULL, 0, 0);
    bool more = f->message(f, message, encoded);
    chassis_arena_fini(&f->d->arena);
    f->d->arena = kept;
    return more;
}

static void on_message(struct chassis_client_stream *stream, const void *message,
                       struct chassis_view encoded, void *data)
{
    struct dctl_duplex *x = data;
    if (x->enough) {
        return; /* set by this thread only */
    }
    x->follower->messages++;
    pthread_mutex_lock(&x->mutex);
    x->heard_ns = UINT64_MAX; /* a slow output is not the server's silence */
    pthread_mutex_unlock(&x->mutex);
    bool more = deliver(x->follower, message, encoded);
    pthread_mutex_lock(&x->mutex);
    x->heard_ns = chassis_os_monotonic_ns();
    x->reported = false;
    if (!more) {
        x->enough = true;
        pthread_cond_signal(&x->changed);
    }
    pthread_mutex_unlock(&x->mutex);
}

static void on_writable(struct chassis_client_stream *stream, void *data)
{
    struct dctl_duplex *x = data;
    pthread_mutex_lock(&x->mutex);
    x->writable = x->sending;
    x->over = x->over || !x->sending;
    pthread_cond_signal(&x->changed);
    pthread_mutex_unlock(&x->mutex);
}

static void on_closed(struct chassis_client_stream *stream, const struct chassis_reply *status,
                      void *data)
{
    struct dctl_duplex *x = data;
    pthread_mutex_lock(&x->mutex);
    if (status->code != 0) {
        chassis_error_set(&x->status, status->code, "%s",
                          status->text[0] != '\0' ? status->text
                                                  : chassis_status_text(status->code));
    }
    x->not_run = status->not_run;
    x->done = true;
    pthread_cond_signal(&x->changed);
    pthread_mutex_unlock(&x->mutex);
}

static void duplex_free(struct dctl_duplex *x)
{
    pthread_cond_destroy(&x->changed);
    pthread_mutex_destroy(&x->mutex);
    free(x);
}

/* Opens by `method`, or by `path` if `method` is NULL. */
static int open_stream(struct dctl *d, const struct chassis_method *method, const char *path,
                       const struct chassis_call_options *options, struct dctl_follower *f,
                       struct chassis_error *err)
{
    static const struct chassis_stream_handlers handlers = {
        .message = on_message, .writable = on_writable, .closed = on_closed};
    struct chassis_call_options held = *options;
    if (!dctl_connect(d, method, err)) {
        return dctl_code_of(err);
    }
    struct dctl_duplex *x = chassis_base_zalloc(sizeof *x);
    x->follower = f;
    f->messages = 0;
    f->duplex = x;
    pthread_mutex_init(&x->mutex, NULL);
    pthread_cond_init(&x->changed, NULL);
    held.closed_after_half_close = true; /* sent here, received on the executor */
    int rc = method != NULL
                 ? chassis_stream_open(d->client, method, &held, &handlers, x, &x->stream, err)
                 : chassis_stream_open_path(d->client, path, &held, &handlers, x, &x->stream, err);
    if (rc != 0) {
        duplex_free(x);
    }
    return rc;
}

int dctl_duplex_open(struct dctl *d, const struct chassis_method *method,
                     const struct chassis_call_options *options, struct dctl_follower *f,
                     struct chassis_error *err)
{
    return open_stream(d, method, NULL, options, f, err);
}

void dctl_duplex_expect(struct dctl_duplex *x, const char *what, struct dctl_reconnect *r)
{
    pthread_mutex_lock(&x->mutex);
    x->expected = what;
    x->reconnect = r;
    x->heard_ns = x->heard_ns != UINT64_MAX ? chassis_os_monotonic_ns() : UINT64_MAX;
    pthread_mutex_unlock(&x->mutex);
}

/* The caller holds the mutex. Each move doubles the limit, so a slow link gets through in the end. */
static void check_silence(struct dctl_duplex *x)
{
    const struct dctl *d = x->follower->d;
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (x->expected == NULL || x->reported || x->over || now_ns < x->heard_ns) {
        return;
    }
    uint64_t limit_ms = (uint64_t)SILENCE_MS << x->reconnect->silences;
    if (now_ns - x->heard_ns < limit_ms * CHASSIS_NS_PER_MS) {
        return;
    }
    x->reported = true;
    dctl_printf(d->err, "dctl: waiting for %s: no answer from %s for %llu s\n", x->expected,
                d->target, (unsigned long long)(limit_ms / 1000));
    if (dctl_n_endpoints(d) > 1) {
        x->abandoned = x->over = true;
        x->reconnect->silences += x->reconnect->silences < SILENCE_DOUBLINGS_MAX;
    }
}

/* False if the stream was abandoned meanwhile. */
static bool wait_for_room(struct dctl_duplex *x)
{
    pthread_mutex_lock(&x->mutex);
    while (!x->writable && !x->abandoned) {
        chassis_os_cond_wait_until(&x->changed, &x->mutex,
                                   chassis_os_monotonic_ns() + SEND_WAIT_MS * CHASSIS_NS_PER_MS);
        check_silence(x);
    }
    x->writable = false;
    bool room = !x->abandoned;
    pthread_mutex_unlock(&x->mutex);
    return room;
}

/* Sends `message`, or `bytes` if `message` is NULL. Waits for room. */
static bool send_waiting(struct dctl_duplex *x, const void *message, struct chassis_view bytes)
{
    int rc;
    pthread_mutex_lock(&x->mutex);
    x->sending = true;
    x->writable = false;
    pthread_mutex_unlock(&x->mutex);
    while ((rc = message != NULL
                     ? chassis_stream_send(x->stream, message)
                     : chassis_stream_send_bytes(x->stream, bytes)) == CHASSIS_RESOURCE_EXHAUSTED &&
           wait_for_room(x)) {
    }
    pthread_mutex_lock(&x->mutex);
    x->sending = false;
    x->over = x->over || x->writable || rc != 0;
    pthread_mutex_unlock(&x->mutex);
    return rc == 0;
}

bool dctl_duplex_send(struct dctl_duplex *x, const void *message)
{
    return send_waiting(x, message, chassis_view(NULL, 0));
}

bool dctl_duplex_send_bytes(struct dctl_duplex *x, struct chassis_view encoded)
{
    return send_waiting(x, NULL, encoded);
}

void dctl_duplex_poke(struct dctl_duplex *x)
{
    pthread_mutex_lock(&x->mutex);
    x->poked = true;
    pthread_cond_signal(&x->changed);
    pthread_mutex_unlock(&x->mutex);
}

bool dctl_duplex_wait(struct dctl_duplex *x, uint64_t ms)
{
    uint64_t deadline_ns = chassis_os_monotonic_ns() + ms * CHASSIS_NS_PER_MS;
    pthread_mutex_lock(&x->mutex);
    while (!x->over && !x->enough && !x->poked &&
           chassis_os_cond_wait_until(&x->changed, &x->mutex, deadline_ns)) {
    }
    if (!x->poked) {
        check_silence(x);
    }
    x->poked = false;
    bool open = !x->over && !x->enough;
    pthread_mutex_unlock(&x->mutex);
    return open;
}

/* A server that hangs does not end the stream. The caller holds the mutex. */
static void cancel_unless_it_ends(struct dctl_duplex *x)
{
    uint64_t deadline_ns = chassis_os_monotonic_ns() + SILENCE_MS * CHASSIS_NS_PER_MS;
    while (!x->done && chassis_os_cond_wait_until(&x->changed, &x->mutex, deadline_ns)) {
    }
    if (!x->done) { /* on_closed needs the mutex, so the stream is still there */
        chassis_stream_cancel(x->stream);
    }
}

static void abandon(void *stream)
{
    rpc_stream_avoid_endpoint(stream);
    chassis_stream_cancel(stream);
}

int dctl_duplex_close(struct dctl_duplex *x, bool cancel, struct chassis_error *err)
{
    if (x->abandoned) {
        chassis_os_call(dctl_executor(), abandon, x->stream);
    } else if (cancel) {
        chassis_stream_cancel(x->stream);
    } else {
        chassis_stream_half_close(x->stream);
    }
    pthread_mutex_lock(&x->mutex);
    if (x->expected != NULL && !x->over) {
        cancel_unless_it_ends(x);
    }
    while (!x->done) {
        pthread_cond_wait(&x->changed, &x->mutex);
    }
    pthread_mutex_unlock(&x->mutex);
    bool asked = x->enough || cancel;
    if (x->abandoned && !asked) {
        chassis_error_set(&x->status, CHASSIS_UNAVAILABLE, "the server does not answer");
    }
    int rc = x->status.code != 0 && !(asked && x->status.code == CHASSIS_CANCELLED)
                 ? chassis_error_set(err, x->status.code, "%s", x->status.text)
                 : 0;
    duplex_free(x);
    return rc;
}

/* Ends sending and waits for the end. Cancels as soon as the follower has enough. */
static void follow_to_end(struct dctl_duplex *x)
{
    chassis_stream_half_close(x->stream);
    pthread_mutex_lock(&x->mutex);
    while (!x->done && !x->enough) {
        pthread_cond_wait(&x->changed, &x->mutex);
    }
    if (!x->done) { /* on_closed needs the mutex, so the stream is still there */
        chassis_stream_cancel(x->stream);
    }
    while (!x->done) {
        pthread_cond_wait(&x->changed, &x->mutex);
    }
    pthread_mutex_unlock(&x->mutex);
}

static int follow(struct dctl *d, const struct chassis_method *method, const char *path,
                  const struct chassis_view *requests, size_t n_requests,
                  const struct chassis_call_options *options, struct dctl_follower *f,
                  struct chassis_error *err)
{
    for (unsigned tries = 1;; tries++) {
        if (open_stream(d, method, path, options, f, err) != 0) {
            return err->code;
        }
        struct dctl_duplex *x = f->duplex;
        for (size_t i = 0; i < n_requests && send_waiting(x, NULL, requests[i]); i++) {
        }
        follow_to_end(x);
        f->enough = x->enough;
        /* The client skips an instance that did not answer, so a retry goes to the next. */
        bool again = x->not_run && f->messages == 0 && tries < TRIES_MAX;
        int rc = again || x->enough || x->status.code == 0
                     ? 0
                     : chassis_error_set(err, x->status.code, "%s", x->status.text);
        duplex_free(x);
        if (!again) {
            return rc;
        }
    }
}

int dctl_follow(struct dctl *d, const struct chassis_method *method, const void *request,
                const struct chassis_call_options *options, struct dctl_follower *f,
                struct chassis_error *err)
{
    struct chassis_buf bytes = {0};
    chassis_message_encode(request, &bytes);
    struct chassis_view encoded = chassis_buf_view(&bytes);
    int rc = follow(d, method, NULL, &encoded, 1, options, f, err);
    chassis_buf_fini(&bytes);
    return rc;
}

int dctl_follow_path(struct dctl *d, const char *path, const struct chassis_view *requests,
                     size_t n_requests, const struct chassis_call_options *options,
                     struct dctl_follower *f, struct chassis_error *err)
{
    return follow(d, NULL, path, requests, n_requests, options, f, err);
}
