/* chassis_fetch: inheritance, retries and metrics around the HTTP client. */
#include <chassis/fetch.h>

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>

#include <chassis/trace.h>

#include "base/assert.h"
#include "base/default_arena.h"
#include "base/host_port.h"
#include "base/prng.h"
#include "base/view.h"
#include "fetch/fetch.h"
#include "os/os.h"
#include "proto/check.h"
#include "rpc/blocking.h"
#include "rpc/child.h"
#include "rpc/client/client_call.h"
#include "rpc/client/client_metrics.h"
#include "rpc/client/retry.h"
#include "rpc/span.h"
#include "runtime/internal.h"

enum { HOSTS_MAX = 32, HANDLES_KEPT = 16, TIMEOUT_MS = 10000, ANSWER_BYTES = 4 << 20 };

struct host {
    char *name;
    struct rpc_target *metrics;
    struct rpc_budget retries;
};

struct runtime_fetch {
    pthread_mutex_t lock;             /* guards all of it, and the cancellation of requests */
    struct host hosts[HOSTS_MAX + 1]; /* the last stands for all further ones */
    unsigned n_hosts, n_idle;
    struct chassis_fetch_handle *idle[HANDLES_KEPT];
    struct chassis_prng prng;
};

/* One call of chassis_fetch. */
struct exchange {
    struct chassis *c;
    struct runtime_fetch *f;
    struct host *host;
    struct chassis_fetch_handle *handle; /* NULL in tests */
    struct chassis_fetch_request request;
    struct rpc_child child;
    pthread_cond_t cancelled;
    uint64_t deadline_ns;
    unsigned attempts;
};

/* ---- what requests share ---- */

static void fetch_free(struct runtime_fetch *f)
{
    for (unsigned i = 0; i < f->n_idle; i++) {
        chassis_fetch_handle_free(f->idle[i]);
    }
    for (unsigned i = 0; i < f->n_hosts; i++) {
        free(f->hosts[i].name);
    }
    pthread_mutex_destroy(&f->lock);
    free(f);
}

static struct runtime_fetch *fetch_of(struct chassis *c)
{
    pthread_mutex_lock(&c->shared_mutex);
    if (c->fetch == NULL) {
        uint64_t seed;
        chassis_base_random_bytes(&seed, sizeof seed);
        c->fetch = chassis_base_zalloc(sizeof *c->fetch);
        c->free_fetch = fetch_free;
        pthread_mutex_init(&c->fetch->lock, NULL);
        chassis_prng_init(&c->fetch->prng, seed);
    }
    pthread_mutex_unlock(&c->shared_mutex);
    return c->fetch;
}

/* Under the lock. */
static struct host *host_of(struct exchange *x, const char *name)
{
    struct runtime_fetch *f = x->f;
    unsigned i = 0;
    while (i < MIN(f->n_hosts, HOSTS_MAX) && strcmp(f->hosts[i].name, name) != 0) {
        i++;
    }
    struct host *host = &f->hosts[i];
    if (i == f->n_hosts) {
        f->n_hosts++;
        host->name = chassis_base_strdup(i < HOSTS_MAX ? name : "other");
        host->metrics = rpc_target(host->name);
        rpc_budget_init(&host->retries, (unsigned)x->c->settings.client_retries, RPC_RETRIES_PER_S,
                        chassis_os_monotonic_ns());
    }
    return host;
}

/* Foreign URLs count as one host: strangers must not add labels to the metrics. */
static int exchange_open(struct exchange *x, struct chassis_error *err)
{
    char host[CHASSIS_FETCH_HOST_MAX] = "test", name[CHASSIS_FETCH_HOST_MAX + 16];
    uint16_t port = 0;
    bool real = x->c->fetch_instead == NULL;
    int rc = real ? chassis_fetch_host(x->request.url, host, &port, err) : 0;
    if (rc != 0) {
        return rc;
    }
    host_port_join(host, port, name, sizeof name);
    pthread_mutex_lock(&x->f->lock);
    x->host = host_of(x, x->request.public_only ? "foreign" : name);
    rpc_budget_call(&x->host->retries);
    x->handle = x->f->n_idle != 0 ? x->f->idle[--x->f->n_idle] : NULL;
    pthread_mutex_unlock(&x->f->lock);
    return real && x->handle == NULL ? chassis_fetch_handle_new(&x->handle, err) : 0;
}

static void exchange_close(struct exchange *x)
{
    pthread_mutex_lock(&x->f->lock);
    if (x->handle != NULL && x->f->n_idle < HANDLES_KEPT) {
        x->f->idle[x->f->n_idle++] = x->handle;
        x->handle = NULL;
    }
    pthread_mutex_unlock(&x->f->lock);
    chassis_fetch_handle_free(x->handle);
    chassis_fetch_request_fini(&x->request);
}

/* ---- the request ---- */

/* RFC 9110, 5.6.2. */
static bool is_token(const char *text)
{
    const char *c = text;
    while (*c != '\0' && (isalnum((unsigned char)*c) || strchr("!#$%&'*+-.^_`|~", *c) != NULL)) {
        c++;
    }
    return *c == '\0' && c != text;
}

/* Also the values of the label `method`. The first five may be repeated. */
static const char *const methods[] = {"GET",    "HEAD", "OPTIONS", "PUT",
                                      "DELETE", "POST", "PATCH",   "other"};
enum { IDEMPOTENT_METHODS = 5, OTHER_METHOD = sizeof methods / sizeof methods[0] - 1 };

static unsigned method_number(const char *method)
{
    unsigned i = 0;
    while (i < OTHER_METHOD && strcmp(methods[i], method) != 0) {
        i++;
    }
    return i;
}

/* Continues this thread's trace. `from` may be NULL. */
static void write_trace(struct chassis_call *from, struct chassis_buf *out)
{
    char traceparent[CHASSIS_TRACEPARENT_SIZE];
    struct chassis_buf state = {0};
    if (!chassis_traceparent(traceparent)) {
        return;
    }
    chassis_buf_printf(out, "traceparent: %s%c", traceparent, '\0');
    rpc_span_state(from, &state);
    if (state.len != 0) {
        chassis_buf_printf(out, "tracestate: %.*s%c", CHASSIS_VIEW_ARG(state), '\0');
    }
    chassis_buf_fini(&state);
}

static int write_headers(const struct chassis_fetch *r, struct chassis_call *from,
                         struct chassis_buf *out, struct chassis_error *err)
{
    bool traced = !r->foreign_url && !r->detached;
    for (size_t i = 0; i < r->n_headers; i++) {
        const struct chassis_metadata *h = &r->headers[i];
        if (h->key == NULL || h->value == NULL || !is_token(h->key) ||
            strpbrk(h->value, "\r\n") != NULL) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "header %zu of the HTTP request has no valid name, no value, "
                                     "or a line break",
                                     i + 1);
        }
        traced = traced && strcasecmp(h->key, "traceparent") != 0;
        chassis_buf_printf(out, "%s: %s%c", h->key, h->value, '\0');
    }
    if (traced) {
        write_trace(from, out);
    }
    chassis_buf_append_byte(out, 0);
    return 0;
}

/* ---- attempts ---- */

static void on_parent_cancelled(struct rpc_child *child)
{
    struct exchange *x = chassis_container_of(child, struct exchange, child);
    pthread_mutex_lock(&x->f->lock);
    atomic_store(&x->request.cancelled, true);
    pthread_cond_signal(&x->cancelled);
    pthread_mutex_unlock(&x->f->lock);
    if (x->handle != NULL) {
        chassis_fetch_handle_cancel(x->handle, &x->request);
    }
}

static void attempt(struct exchange *x)
{
    struct chassis_fetch_request *r = &x->request;
    uint64_t now_ns = chassis_os_monotonic_ns();
    r->status = r->retry_after_ms = 0;
    chassis_error_clear(&r->error);
    chassis_fetch_request_fini(r);
    if (now_ns >= x->deadline_ns) {
        chassis_error_set(&r->error, CHASSIS_DEADLINE_EXCEEDED, "the deadline has passed");
    } else if (atomic_load(&r->cancelled)) {
        chassis_error_set(&r->error, CHASSIS_CANCELLED, "the call was cancelled");
    } else {
        r->timeout_ms = (uint32_t)MIN((x->deadline_ns - now_ns) / CHASSIS_NS_PER_MS + 1, INT32_MAX);
        rpc_target_count_attempt(x->host->metrics,
                                 x->attempts++ == 0 ? RPC_FIRST_ATTEMPT : RPC_RETRY);
        if (x->handle != NULL) {
            chassis_fetch_handle_run(x->handle, r);
        } else {
            x->c->fetch_instead(r, x->c->fetch_instead_data);
        }
    }
}

static bool is_unavailable(const struct chassis_fetch_request *r)
{
    return r->error.code == CHASSIS_UNAVAILABLE || r->status == 429 ||
           (r->status >= 502 && r->status <= 504);
}

/* False: no attempt follows. */
static bool wait_for_retry(struct exchange *x)
{
    const struct chassis_fetch_request *r = &x->request;
    if (!is_unavailable(r) || (r->at_most_once && !r->unsent) ||
        x->attempts >= x->c->settings.client_attempts) {
        return false;
    }
    uint64_t now_ns = chassis_os_monotonic_ns();
    pthread_mutex_lock(&x->f->lock);
    uint64_t due_ns =
        now_ns + MAX(r->retry_after_ms * CHASSIS_NS_PER_MS,
                     rpc_retry_delay_ns(x->attempts + 1, chassis_prng_unit(&x->f->prng)));
    bool in_time = due_ns < x->deadline_ns;
    bool paid = in_time && rpc_budget_take(&x->host->retries, now_ns);
    while (paid && !atomic_load(&r->cancelled) &&
           chassis_os_cond_wait_until(&x->cancelled, &x->f->lock, due_ns)) {
    }
    pthread_mutex_unlock(&x->f->lock);
    if (in_time && !paid) {
        rpc_target_count_failed_fast(x->host->metrics, RPC_NO_BUDGET);
    }
    return paid;
}

/* `parent` may be NULL. */
static int run(struct exchange *x, struct chassis_call *parent, uint64_t timeout_ms,
               struct chassis_error *err)
{
    struct chassis_fetch_request *r = &x->request;
    uint64_t started_ns = chassis_os_monotonic_ns();
    uint64_t left_ns = MIN(timeout_ms, INT32_MAX) * CHASSIS_NS_PER_MS;
    pthread_cond_init(&x->cancelled, NULL);
    if (parent != NULL) {
        uint64_t parents_ns = chassis_call_time_left_ns(parent);
        left_ns = MIN(left_ns, parents_ns);
        rpc_child_begin(&x->child, parent, on_parent_cancelled);
    }
    x->deadline_ns = started_ns + left_ns;
    do {
        attempt(x);
    } while (wait_for_retry(x));
    /* TOO_LARGE would tell the service's caller that its own request was wrong. */
    int rc = r->error.code == CHASSIS_TOO_LARGE ? CHASSIS_RESOURCE_EXHAUSTED : r->error.code;
    rpc_child_end(&x->child, is_unavailable(r) ? CHASSIS_UNAVAILABLE : rc, chassis_view(NULL, 0));
    pthread_cond_destroy(&x->cancelled);
    chassis_histogram_observe(
        rpc_target_seconds(x->host->metrics, methods[method_number(r->method)]),
        (double)(chassis_os_monotonic_ns() - started_ns) / 1e9);
    return rc == 0 ? 0
                   : chassis_error_set(err, rc, "%s %s: %s", r->method,
                                       r->public_only ? "of a foreign URL" : x->host->name,
                                       chassis_error_text(&r->error));
}

/* ---- the answer ---- */

/* NULL: the arena is full. */
static struct chassis_metadata *copy_headers(const struct chassis_buf *from,
                                             struct chassis_arena *arena)
{
    size_t texts = 0;
    for (size_t i = 0; i < from->len; i++) {
        texts += from->data[i] == '\0';
    }
    struct chassis_metadata *all = chassis_arena_zalloc(arena, (texts / 2 + 1) * sizeof *all);
    char *next = chassis_arena_alloc(arena, from->len + 1);
    if (all == NULL || next == NULL || from->len == 0) {
        return next != NULL ? all : NULL;
    }
    memcpy(next, from->data, from->len);
    for (size_t i = 0; i < texts / 2; i++) {
        for (all[i].key = next; *next != '\0'; next++) {
            *next = (char)tolower((unsigned char)*next);
        }
        all[i].value = ++next;
        next += strlen(next) + 1;
    }
    return all;
}

static int hand_over(const struct chassis_fetch_request *r, struct chassis_arena *arena,
                     struct chassis_view *ret_body, const struct chassis_metadata **ret_headers,
                     struct chassis_error *err)
{
    const char *body =
        ret_body != NULL ? chassis_arena_text(arena, chassis_buf_view(&r->answer)) : "";
    const struct chassis_metadata *headers =
        ret_headers != NULL ? copy_headers(&r->answer_headers, arena) : NULL;
    if (body == NULL || (ret_headers != NULL && headers == NULL)) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "the answer of %zu bytes (HTTP %u) does not fit into the arena",
                                 r->answer.len, r->status);
    }
    if (ret_body != NULL) {
        *ret_body = chassis_view(body, r->answer.len);
    }
    if (ret_headers != NULL) {
        *ret_headers = headers;
    }
    return 0;
}

/* Names are those of OpenTelemetry. Path and query may hold secrets, and are left out. */
static void end_span(struct chassis_span *span, const struct exchange *x, int rc)
{
    chassis_span_set_text(span, "http.request.method", x->request.method);
    if (x->host != NULL) {
        chassis_span_set_text(span, "server.address", x->host->name);
    }
    if (x->request.status != 0) {
        chassis_span_set_number(span, "http.response.status_code", x->request.status);
    }
    if (x->attempts > 1) {
        chassis_span_set_number(span, "http.request.resend_count", x->attempts - 1);
    }
    chassis_span_end(span, rc == 0 && x->request.status >= 500 ? CHASSIS_UNAVAILABLE : rc);
}

static int check_live(const struct chassis_fetch *request, struct dead_stack dead,
                      struct chassis_error *err)
{
    const struct chassis_call_options headers = {.metadata = request->headers,
                                                 .n_metadata = request->n_headers};
    CHASSIS_TRY(message_check_pointer(request->url, dead, "chassis_fetch's URL", err));
    CHASSIS_TRY(message_check_bytes(request->body, dead, "chassis_fetch", err));
    return rpc_request_check_headers(&headers, dead, err);
}

TAKES_DEAD_STACK int chassis_fetch(struct chassis *c, const struct chassis_fetch *request,
                                   struct chassis_arena *arena, unsigned *ret_status,
                                   struct chassis_view *ret_body, struct chassis_error *err)
{
    CHASSIS_TRY(check_live(request, DEAD_STACK(), err));
    const char *method = request->method != NULL ? request->method : "GET";
    if (request->url == NULL || !is_token(method)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "an HTTP request needs a URL, and a method of one word");
    }
    if (ret_body != NULL || request->ret_headers != NULL) {
        CHASSIS_TRY(arena_use_default(&arena, err));
    }
    bool bound;
    struct chassis_call *from = rpc_inherit_from(NULL, request->detached, true, &bound);
    struct chassis_buf headers = {0};
    int rc =
        chassis_check_may_block(c->loop != NULL ? chassis_loop(c) : NULL, "chassis_fetch", err);
    struct chassis_span *span = request->detached ? NULL : chassis_span_begin_client(method);
    rc = rc != 0 ? rc : write_headers(request, from, &headers, err);
    size_t bytes_max = request->answer_bytes_max != 0 ? request->answer_bytes_max : ANSWER_BYTES;
    struct exchange x = {
        .c = c,
        .f = fetch_of(c),
        .request = {.method = method,
                    .url = request->url,
                    .headers = (const char *)headers.data,
                    .body = request->body,
                    .answer_bytes_max = ret_body != NULL ? (uint32_t)MIN(bytes_max, INT32_MAX) : 0,
                    .keep_headers = request->ret_headers != NULL,
                    .at_most_once =
                        !request->idempotent && method_number(method) >= IDEMPOTENT_METHODS,
                    .public_only = request->foreign_url,
                    .tls = request->tls != NULL ? *request->tls : (struct chassis_tls_files){0}},
    };
    uint64_t timeout_ms = request->timeout_ms != 0 ? request->timeout_ms : TIMEOUT_MS;
    rc = rc != 0 ? rc : exchange_open(&x, err);
    rc = rc != 0 ? rc : run(&x, bound ? from : NULL, timeout_ms, err);
    rc = rc != 0 ? rc : hand_over(&x.request, arena, ret_body, request->ret_headers, err);
    if (rc == 0 && ret_status != NULL) {
        *ret_status = x.request.status;
    }
    end_span(span, &x, rc);
    exchange_close(&x);
    chassis_buf_fini(&headers);
    return rc;
}
