#include "rig.h"

#include "loop/loop.h"

/* ---- server and client ---- */

bool rig_one_port(void)
{
    return getenv("DRAFT_TEST_ONE_PORT") != NULL;
}

int rig_run(const struct CMUnitTest *tests, size_t n, CMFixtureFunction setup,
            CMFixtureFunction teardown, const char *const *left_out)
{
    struct CMUnitTest chosen[64];
    size_t n_chosen = 0;
    for (size_t i = 0; i < n && n <= TEST_COUNT(chosen); i++) {
        const char *const *name = left_out;
        while (*name != NULL && strcmp(*name, tests[i].name) != 0) {
            name++;
        }
        if (*name == NULL || !rig_one_port()) {
            chosen[n_chosen++] = tests[i];
        }
    }
    return n_chosen != 0 ? _cmocka_run_group_tests("tests", chosen, n_chosen, setup, teardown) : 1;
}

static int start_http(struct rig *rig, const struct chassis_listener_options *listener,
                      struct chassis_error *err)
{
    assert_ok(chassis_loop_start("loop", &rig->loop, NULL));
    const struct chassis_http_options options = {
        .loop = rig->loop,
        .address = listener->address,
        .identity = listener->identity,
        .client_certificate_required = listener->client_certificate_required,
        .plaintext_beyond_loopback = listener->plaintext_beyond_loopback,
        .server = rig->server,
        .one_port = true,
    };
    return chassis_http_start(&options, &rig->http, err);
}

void rig_start(struct rig *rig, struct chassis_server_options options)
{
    struct chassis_error err = {0};
    const struct chassis_listener_options listener = {.address = "127.0.0.1:0"};
    *rig = (struct rig){0};
    assert_ok(chassis_os_pool_start("worker", 4, &rig->pool));
    options.workers = chassis_os_pool_executor(rig->pool);
    if (options.listeners == NULL) {
        options.listeners = &listener;
        options.n_listeners = 1;
    }
    const struct chassis_listener_options *first = options.listeners;
    options.listeners += rig_one_port();
    options.n_listeners -= rig_one_port();
    if (chassis_server_new(&options, &rig->server, &err) != 0 ||
        chassis_server_add(rig->server, probe_service(), &err) != 0 ||
        chassis_server_start(rig->server, &err) != 0 ||
        (rig_one_port() && start_http(rig, first, &err) != 0)) {
        fail_msg("%s", chassis_error_text(&err));
    }
    chassis_server_set_serving(rig->server, "", true);
    snprintf(rig->address, sizeof rig->address, "localhost:%u",
             chassis_server_port(rig->server, 0));
    if (first->identity == NULL) {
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
    if (rig->http != NULL) {
        chassis_server_drain(rig->server, 0);
        chassis_http_stop(rig->http);
    }
    chassis_server_free(rig->server);
    chassis_os_pool_stop(rig->pool);
    chassis_loop_stop(rig->loop);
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
    chassis_client_call_bytes(client, path_of(method, path), V(request), options, on_reply, ret);
}

int probe(struct chassis_client *client, const char *method, const char *request,
          const struct chassis_call_options *options, struct result *ret)
{
    probe_start(client, method, request, options, ret);
    return result_wait(ret);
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
