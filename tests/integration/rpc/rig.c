#include "rig.h"

#include "http/lines/lines.h"
#include "lib/serve.h"
#include "rpc/client/batch.h"

enum { CALLERS_MAX = 40, DIAL_MS = 2000 };

atomic_bool rig_probes_block;

/* With RIG_LINES, the probes are blocking calls. Those after a connection's first go on a line. */
__attribute__((constructor)) static void choose_way(void)
{
    if (getenv("RIG_LINES") != NULL) {
        rig_use_lines();
    }
}

void rig_use_lines(void)
{
    rig_probes_block = true;
    rpc_lines = http_lines_prepare();
    http_lines_misses_min = 0;
}

/* ---- blocking calls with a callback ---- */

struct caller {
    struct rpc_wait_group group;
    struct rpc_unary *unary;
    chassis_reply_cb done;
    void *data;
};

static atomic_uint n_callers;

static void report_reply(const struct chassis_reply *reply, void *data)
{
    struct caller *c = data;
    if (reply->code == 0) {
        rpc_outgoing_report(&c->unary->out, 0);
    }
    c->done(reply, c->data);
}

static void *caller_main(void *data)
{
    struct caller *c = data;
    struct chassis_queue one;
    chassis_queue_init(&one);
    chassis_queue_push(&one, &c->unary->task);
    rpc_batch_send_and_wait(&one, &c->group);
    rpc_unary_collect(c->unary);
    free(c);
    n_callers--;
    return NULL;
}

/* A test may hold new connections up. */
static void wait_for_dials(void)
{
    uint64_t until_ns = chassis_os_monotonic_ns() + DIAL_MS * CHASSIS_NS_PER_MS;
    test_wait_until(http_lines_dialing == 0 || chassis_os_monotonic_ns() > until_ns);
}

void rig_call_blocking(struct chassis_client *client, const char *path, struct chassis_view request,
                       const struct chassis_call_options *options, chassis_reply_cb done,
                       void *data)
{
    wait_for_dials();
    struct caller *c = malloc(sizeof *c);
    pthread_t thread;
    *c = (struct caller){.group.pending = 1, .done = done, .data = data};
    const struct rpc_request r = {.path = path, .encoded = request, .waiter = &c->group};
    c->unary = rpc_unary_start(client, &r, options, report_reply, c);
    n_callers++;
    assert_ok(pthread_create(&thread, NULL, caller_main, c));
    pthread_detach(thread);
}

/* ---- server and client ---- */

void rig_start(struct rig *rig, struct chassis_server_options options)
{
    rig_start_with(rig, options, (struct chassis_http_options){0});
}

void rig_start_with(struct rig *rig, struct chassis_server_options options,
                    struct chassis_http_options ports)
{
    struct chassis_error err = {0};
    *rig = (struct rig){0};
    assert_ok(chassis_os_pool_start("worker", 4, &rig->pool));
    options.workers = chassis_os_pool_executor(rig->pool);
    assert_ok(chassis_server_new(&options, &rig->server, &err));
    ports.server = rig->server;
    ports.grpc_address = ports.grpc_address != NULL ? ports.grpc_address : "127.0.0.1:0";
    ports.n_threads = ports.n_threads != 0 ? ports.n_threads : 2;
    if (chassis_server_add(rig->server, probe_service(), &err) != 0 ||
        chassis_server_start(rig->server, &err) != 0 ||
        chassis_http_start(&ports, &rig->http, &err) != 0) {
        fail_msg("%s", chassis_error_text(&err));
    }
    chassis_server_set_serving(rig->server, "", true);
    snprintf(rig->address, sizeof rig->address, "localhost:%u", chassis_http_grpc_port(rig->http));
    if (ports.identity == NULL) {
        rig->client = rig_client(rig, (struct chassis_client_options){0});
    }
    probe_calls = 0;
    probe_cancels = 0;
    probe_sent = 0;
    probe_refused = 0;
    probe_bytes_peak = 0;
}

struct chassis_client *rig_client(const struct rig *rig, struct chassis_client_options options)
{
    struct chassis_error err = {0};
    struct chassis_client *client = NULL;
    if (options.target == NULL) {
        options.target = rig->address;
    }
    if (chassis_client_new(&options, &client, &err) != 0) {
        fail_msg("%s", chassis_error_text(&err));
    }
    return client;
}

void rig_stop(struct rig *rig)
{
    chassis_client_free(rig->client);
    serve_end(rig->server, rig->http, 0);
    chassis_os_pool_stop(rig->pool);
}

/* ---- results ---- */

void result_init(struct result *r)
{
    memset(r, 0, sizeof *r);
    pthread_mutex_init(&r->lock, NULL);
    pthread_cond_init(&r->changed, NULL);
}

void on_reply(const struct chassis_reply *reply, void *data)
{
    struct result *r = data;
    pthread_mutex_lock(&r->lock);
    const char *trailer = reply->trailer(reply, "x-trace");
    const char *header = reply->trailer(reply, "x-probe-back");
    r->code = reply->code;
    r->not_run = reply->not_run;
    snprintf(r->text, sizeof r->text, "%s", reply->text);
    snprintf(r->trailer, sizeof r->trailer, "%s", trailer != NULL ? trailer : "");
    if (reply->encoded.len != 0) {
        snprintf(r->first, sizeof r->first, "%.*s", CHASSIS_VIEW_ARG(reply->encoded));
    }
    if (header != NULL) {
        snprintf(r->details, sizeof r->details, "%s", header);
    }
    if (reply->details.len != 0 && reply->details.len < sizeof r->details) {
        memcpy(r->details, reply->details.data, reply->details.len);
        r->details_len = reply->details.len;
    }
    r->times++;
    r->done = true;
    pthread_cond_broadcast(&r->changed);
    pthread_mutex_unlock(&r->lock);
}

static void on_message(struct chassis_client_stream *stream, const void *message,
                       struct chassis_view encoded, void *data)
{
    struct result *r = data;
    pthread_mutex_lock(&r->lock);
    if (r->messages++ == 0) {
        r->raw_len = encoded.len < sizeof r->raw ? encoded.len : sizeof r->raw;
        memcpy(r->raw, encoded.data, r->raw_len);
        snprintf(r->first, sizeof r->first, "%.*s", CHASSIS_VIEW_ARG(encoded));
    }
    if (r->counted) {
        pthread_cond_broadcast(&r->changed);
    }
    pthread_mutex_unlock(&r->lock);
}

static void on_closed(struct chassis_client_stream *stream, const struct chassis_reply *status,
                      void *data)
{
    on_reply(status, data);
}

static void on_writable(struct chassis_client_stream *stream, void *data)
{
    struct result *r = data;
    r->writable++;
}

const struct chassis_stream_handlers result_stream = {on_message, on_writable, on_closed};

int result_wait(struct result *r)
{
    pthread_mutex_lock(&r->lock);
    while (!r->done) {
        pthread_cond_wait(&r->changed, &r->lock);
    }
    pthread_mutex_unlock(&r->lock);
    return r->code;
}

void result_wait_messages(struct result *r, unsigned n)
{
    pthread_mutex_lock(&r->lock);
    r->counted = true;
    while (r->messages < n) {
        pthread_cond_wait(&r->changed, &r->lock);
    }
    pthread_mutex_unlock(&r->lock);
}

static const char *path_of(const char *method, char path[128])
{
    snprintf(path, 128, "%s%s", method[0] == '/' ? "" : "/" RIG_SERVICE "/", method);
    return path;
}

void probe_start(struct chassis_client *client, const char *method, const char *request,
                 const struct chassis_call_options *options, struct result *ret)
{
    char path[128];
    result_init(ret);
    bool blocks = rig_probes_block && client->executor == NULL && n_callers < CALLERS_MAX;
    (blocks ? rig_call_blocking : chassis_client_call_bytes)(client, path_of(method, path),
                                                             V(request), options, on_reply, ret);
}

int probe(struct chassis_client *client, const char *method, const char *request,
          const struct chassis_call_options *options, struct result *ret)
{
    probe_start(client, method, request, options, ret);
    int code = result_wait(ret);
    wait_for_dials();
    return code;
}

void probe_park(struct chassis_client *client, const struct chassis_call_options *options,
                struct result *ret)
{
    unsigned before = probe_parked();
    probe_start(client, "Park", "", options, ret);
    test_wait_until(probe_parked() == before + 1);
}

struct chassis_client_stream *probe_open(struct chassis_client *client, const char *method,
                                         const struct chassis_call_options *options,
                                         struct result *ret)
{
    char path[128];
    struct chassis_client_stream *stream = NULL;
    result_init(ret);
    assert_ok(chassis_stream_open_path(client, path_of(method, path), options, &result_stream, ret,
                                       &stream, NULL));
    return stream;
}
