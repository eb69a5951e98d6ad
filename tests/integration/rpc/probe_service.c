/* The service that the rig serves. */
#include "rig.h"

#include <google/protobuf/wrappers.pb-c.h>

atomic_uint probe_calls, probe_cancels, probe_sent, probe_refused, probe_bytes_peak;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct chassis_call *parked[128];
static unsigned n_parked;
static struct chassis_peer last_peer;
static char last_name[128];

unsigned probe_parked(void)
{
    pthread_mutex_lock(&lock);
    unsigned n = n_parked;
    pthread_mutex_unlock(&lock);
    return n;
}

/* Answered where the call's own work is done: many at a time leave together. */
struct release {
    struct chassis_task task;
    struct chassis_call *call;
};

static _Thread_local unsigned released_here;

static void release_run(struct chassis_task *task)
{
    const struct release *r = chassis_container_of(task, struct release, task);
    released_here++;
    chassis_call_reply_bytes(r->call, V("released"));
}

struct chassis_call *probe_parked_call(void)
{
    pthread_mutex_lock(&lock);
    struct chassis_call *call = parked[0];
    pthread_mutex_unlock(&lock);
    return call;
}

struct chassis_executor *probe_parked_on(void)
{
    return chassis_call_executor(probe_parked_call());
}

static void release_by(void (*pass)(struct chassis_executor *ex, struct chassis_task *task))
{
    for (;;) {
        pthread_mutex_lock(&lock);
        struct chassis_call *call = n_parked != 0 ? parked[--n_parked] : NULL;
        pthread_mutex_unlock(&lock);
        if (call == NULL) {
            return;
        }
        struct release *r = chassis_arena_zalloc(chassis_call_arena(call), sizeof *r);
        r->task.run = release_run;
        r->call = call;
        pass(chassis_call_executor(call), &r->task);
    }
}

void probe_release(void)
{
    release_by(chassis_post);
}

unsigned probe_release_here(void)
{
    unsigned before = released_here;
    release_by(chassis_dispatch);
    return released_here - before;
}

static void park_cancelled(struct chassis_call *call, void *data)
{
    bool found = false;
    pthread_mutex_lock(&lock);
    for (unsigned i = 0; i < n_parked; i++) {
        if (parked[i] == call) {
            parked[i] = parked[--n_parked];
            found = true;
            break;
        }
    }
    pthread_mutex_unlock(&lock);
    if (found) {
        probe_cancels++;
        chassis_call_fail(call, CHASSIS_CANCELLED, "cancelled");
    }
}

static void park(const void *handlers, struct chassis_call *call, const void *request)
{
    probe_calls++;
    pthread_mutex_lock(&lock);
    assert_true(n_parked < TEST_COUNT(parked));
    parked[n_parked++] = call;
    pthread_mutex_unlock(&lock);
    chassis_call_on_cancel(call, park_cancelled, NULL);
}

void probe_last_peer(struct chassis_peer *ret, char name[128])
{
    pthread_mutex_lock(&lock);
    *ret = last_peer;
    memcpy(name, last_name, sizeof last_name);
    pthread_mutex_unlock(&lock);
}

static void echo(const void *handlers, struct chassis_call *call, const void *request)
{
    const struct chassis_view *raw = request;
    const char *header = chassis_call_metadata(call, "x-probe");
    probe_calls++;
    const struct chassis_peer *peer = chassis_call_peer(call);
    pthread_mutex_lock(&lock);
    last_peer = *peer;
    snprintf(last_name, sizeof last_name, "%s", peer->name);
    pthread_mutex_unlock(&lock);
    chassis_call_set_trailer(call, "x-trace", V(chassis_call_trace_id(call)));
    if (header != NULL) {
        chassis_call_set_header(call, "x-probe-back", V(header));
    }
    chassis_call_reply_bytes(call, *raw);
}

/* Fails with the status named by the request ("14") and one detail. */
static void fail_as_asked(const void *handlers, struct chassis_call *call, const void *request)
{
    const struct chassis_view *raw = request;
    char text[16];
    probe_calls++;
    snprintf(text, sizeof text, "%.*s", CHASSIS_VIEW_ARG(*raw));
    Google__Protobuf__StringValue detail = GOOGLE__PROTOBUF__STRING_VALUE__INIT;
    detail.value = "detail of it";
    chassis_call_add_detail(call, &detail);
    chassis_call_fail(call, chassis_status_from_grpc(atoi(text)), "failed with %s as asked", text);
}

/* Far more than a queue and a window hold. */
unsigned probe_flood(void)
{
    return 6144;
}

/* Sends 1 KiB messages until refused, then waits for room. */
static void flood_on(struct chassis_call *call, void *data)
{
    static const uint8_t kilobyte[1024];
    unsigned *n = data;
    for (unsigned all = probe_flood(); *n < all;) {
        int rc = chassis_call_send_bytes(call, chassis_view(kilobyte, sizeof kilobyte));
        unsigned queued = (unsigned)chassis_call_queued_bytes(call);
        if (queued > probe_bytes_peak) {
            probe_bytes_peak = queued;
        }
        if (rc == CHASSIS_RESOURCE_EXHAUSTED) {
            probe_refused++;
            return;
        }
        if (rc != 0) {
            break;
        }
        ++*n;
        probe_sent++;
    }
    chassis_call_finish(call);
}

static void flood_cancelled(struct chassis_call *call, void *data)
{
    probe_cancels++;
    chassis_call_fail(call, CHASSIS_CANCELLED, "cancelled");
}

static void flood(const void *handlers, struct chassis_call *call, const void *request)
{
    unsigned *n = chassis_arena_zalloc(chassis_call_arena(call), sizeof *n);
    chassis_call_on_cancel(call, flood_cancelled, NULL);
    chassis_call_on_writable(call, flood_on, n);
    flood_on(call, n);
}

/* The same on a worker, in a simple loop. */
static void pour(const void *handlers, struct chassis_call *call, const void *request)
{
    static const uint8_t kilobyte[1024];
    for (unsigned i = 0, all = probe_flood(); i < all; i++) {
        int rc = chassis_call_send_bytes(call, chassis_view(kilobyte, sizeof kilobyte));
        if (rc != 0) {
            chassis_call_fail(call, rc, "sent %u", i);
            return;
        }
        probe_sent++;
    }
    chassis_call_finish(call);
}

static void early(const void *handlers, struct chassis_call *call, const void *request)
{
    char letters[10000];
    chassis_call_compress(call);
    chassis_call_set_header(call, "x-early", V("1"));
    if (((const struct chassis_view *)request)->len == 0) {
        park(handlers, call, request);
        chassis_call_send_headers(call);
        return;
    }
    memset(letters, 'x', sizeof letters);
    chassis_call_send_bytes(call, chassis_view(letters, sizeof letters));
    chassis_call_finish(call);
}

/* Answers with all values of "x-many" and the bytes of "x-raw-bin"; fails with an Any if there are none. */
static void tell(const void *handlers, struct chassis_call *call, const void *request)
{
    size_t n;
    struct chassis_buf out = {0};
    const struct chassis_pair *all = chassis_call_all_metadata(call, &n);
    for (size_t i = 0; i < n; i++) {
        bool binary = strcmp(all[i].key, "x-raw-bin") == 0;
        if (binary || strcmp(all[i].key, "x-many") == 0 || strcmp(all[i].key, "tracestate") == 0) {
            chassis_buf_append_view(&out, all[i].value);
            chassis_buf_append_byte(&out, ';');
        }
    }
    if (out.len == 0) {
        chassis_call_add_detail_any(call, "type.googleapis.com/a.B", chassis_view("\1\0\2", 3));
        chassis_call_fail(call, CHASSIS_NOT_FOUND, "none");
    } else {
        chassis_call_reply_bytes(call, chassis_buf_view(&out));
    }
    chassis_buf_fini(&out);
}

static void end_at_drain(struct chassis_call *call, void *data)
{
    chassis_call_fail(call, CHASSIS_SHUTTING_DOWN, "draining");
}
static void chat_message(const void *handlers, struct chassis_call *call, const void *request)
{
    if (chassis_view_eq(*(const struct chassis_view *)request, V("until drain"))) {
        chassis_call_on_drain(call, end_at_drain, NULL);
    }
    chassis_call_send_bytes(call, *(const struct chassis_view *)request);
}
static void chat_end(const void *handlers, struct chassis_call *call, const void *request)
{
    chassis_call_finish(call);
}
/* Answers the first message, then ends the call while the client has more to say. */
static void refuse_message(const void *handlers, struct chassis_call *call, const void *request)
{
    chassis_call_send_bytes(call, V("one answer"));
    chassis_call_fail(call, CHASSIS_ABORTED, "refused '%.*s'",
                      CHASSIS_VIEW_ARG(*(const struct chassis_view *)request));
}
static void sum_message(const void *handlers, struct chassis_call *call, const void *request)
{
    size_t *sum = chassis_call_state(call);
    if (sum == NULL) {
        sum = chassis_arena_zalloc(chassis_call_arena(call), sizeof *sum);
        chassis_call_set_state(call, sum);
    }
    *sum += ((const struct chassis_view *)request)->len;
}
static void sum_end(const void *handlers, struct chassis_call *call, const void *request)
{
    const size_t *sum = chassis_call_state(call);
    char text[32];
    snprintf(text, sizeof text, "%zu", sum != NULL ? *sum : 0);
    chassis_call_reply_bytes(call, V(text));
}

/* Encoded, typed as a StringValue: answered with the bytes that came. */
static void bytes(const void *handlers, struct chassis_call *call, const void *request)
{
    assert_null(request);
    chassis_call_reply_bytes(call, chassis_call_encoded(call));
}

/* Gathers what comes in a turn and answers it in a deferred task, each with "<message>/<turn>"; the
 * burst is corked. Everything on the call's executor. */
struct gather {
    struct chassis_task task;
    struct chassis_call *call;
    unsigned n, turn;
    bool over;
    char texts[512][16];
};
static void gather_flush(struct chassis_task *task)
{
    struct gather *g = chassis_container_of(task, struct gather, task);
    g->turn++;
    chassis_call_cork(g->call);
    for (unsigned i = 0; i < g->n; i++) {
        char text[40];
        snprintf(text, sizeof text, "%s/%u", g->texts[i], g->turn);
        assert_ok(chassis_call_send_bytes(g->call, V(text)));
    }
    g->n = 0;
    if (g->over) {
        chassis_call_finish(g->call);
    }
    chassis_call_uncork(g->call);
}
static void gather_open(const void *handlers, struct chassis_call *call, const void *request)
{
    struct gather *g = chassis_arena_zalloc(chassis_call_arena(call), sizeof *g);
    g->call = call;
    g->task.run = gather_flush;
    chassis_call_set_state(call, g);
}
static void gather_message(const void *handlers, struct chassis_call *call, const void *request)
{
    struct gather *g = chassis_call_state(call);
    assert_null(request);
    assert_true(g->n < 512);
    snprintf(g->texts[g->n++], sizeof g->texts[0], "%.*s",
             CHASSIS_VIEW_ARG(chassis_call_encoded(call)));
    chassis_defer(chassis_call_executor(call), &g->task);
}
static void gather_end(const void *handlers, struct chassis_call *call, const void *request)
{
    struct gather *g = chassis_call_state(call);
    g->over = true;
    chassis_defer(chassis_call_executor(call), &g->task);
}

#define METHOD(n, ...)                                                                             \
    .method = (&(const struct chassis_method){                                                     \
        .name = n, .path = "/" RIG_SERVICE "/" n, .service = RIG_SERVICE, __VA_ARGS__})
#define TYPED .request = (const void *)&google__protobuf__string_value__descriptor
static const struct chassis_method_binding bindings[] = {
    {METHOD("Echo", .kind = CHASSIS_UNARY), .message = echo},
    {METHOD("Fail", .kind = CHASSIS_UNARY), .message = fail_as_asked},
    {METHOD("Park", .kind = CHASSIS_UNARY), .message = park},
    {METHOD("Flood", .kind = CHASSIS_SERVER_STREAM), .message = flood},
    {METHOD("Chat", .kind = CHASSIS_BIDI_STREAM), .message = chat_message, .end = chat_end},
    {METHOD("Sum", .kind = CHASSIS_CLIENT_STREAM), .message = sum_message, .end = sum_end},
    {METHOD("Operate", .kind = CHASSIS_UNARY), .message = echo},
    {METHOD("Peer", .kind = CHASSIS_UNARY), .message = echo},
    {METHOD("Service", .kind = CHASSIS_UNARY), .message = echo},
    {METHOD("Small", .kind = CHASSIS_UNARY), .message = echo},
    {METHOD("Refuse", .kind = CHASSIS_BIDI_STREAM), .message = refuse_message},
    {METHOD("Bytes", .kind = CHASSIS_UNARY, TYPED), .message = bytes},
    {METHOD("Gather", .kind = CHASSIS_BIDI_STREAM, TYPED), .open = gather_open,
     .message = gather_message, .end = gather_end},
    {METHOD("Rare", .kind = CHASSIS_UNARY), .message = park},
    {METHOD("Pour", .kind = CHASSIS_SERVER_STREAM), .message = pour},
    {METHOD("Early", .kind = CHASSIS_SERVER_STREAM), .message = early},
    {METHOD("Tell", .kind = CHASSIS_UNARY), .message = tell},
};
static const struct chassis_service_type type = {
    .name = RIG_SERVICE, .methods = bindings, .n_methods = TEST_COUNT(bindings)};
static const struct chassis_method_options method_options[] = {
    {.method = "Operate", .access = CHASSIS_ACCESS_OPERATOR},
    {.method = "Peer", .access = CHASSIS_ACCESS_PEER},
    {.method = "Service", .access = CHASSIS_ACCESS_SERVICE},
    {.method = "Small", .request_bytes_max = 100, .never_blocks = true},
    {.method = "Flood", .never_blocks = true},
    {.method = "Bytes", .encoded = true},
    {.method = "Gather", .encoded = true, .never_blocks = true},
    {.method = "Rare", .rare = true},
    {.method = NULL},
};

struct chassis_service probe_service(void)
{
    return (struct chassis_service){.type = &type, .options = method_options};
}
