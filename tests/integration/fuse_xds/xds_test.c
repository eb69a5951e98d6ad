/* xDS over real gRPC: our own client speaks it, everything else is as in production but the store. */
#include "test.h"

#include <pthread.h>
#include <stdatomic.h>

#include <chassis/client.h>
#include <chassis/message.h>

#include "base/assert.h"
#include "envoy/service/discovery/v3/ads.chassis.h"
#include "envoy/service/endpoint/v3/eds.chassis.h"
#include "fuse/xds/rpc.h"
#include "loop/loop.h"
#include "os/os.h"
#include "lib/serve.h"
#include "unit/fuse/fixture.h"
#include "lib/messages.h"

typedef Envoy__Service__Discovery__V3__DiscoveryResponse response_t;
typedef Envoy__Service__Discovery__V3__DeltaDiscoveryResponse delta_response_t;
#define REQUEST       (&envoy__service__discovery__v3__discovery_request__descriptor)
#define DELTA_REQUEST (&envoy__service__discovery__v3__delta_discovery_request__descriptor)

static struct rig {
    struct chassis_loop *loop;
    struct chassis_server *server;
    struct chassis_http *http;
    struct chassis_client *client;
    struct fuse_model *model;
    struct fuse_statics statics;
    struct fuse_proxies proxies;
    struct fuse_store store;
    struct fuse_xds *xds;
    struct chassis_service services[FUSE_XDS_SERVICES];
    uint64_t revision;
} rig;

static int64_t wall_ns(void *data)
{
    return chassis_wall_ns(chassis_clock_posix());
}

static void store_quarantine(struct fuse_store *store, const char *group, const char *route,
                             struct chassis_view record, fuse_store_done_cb done, void *data)
{
    done(0, NULL, 1, data);
}
static const struct fuse_store_ops store_ops = {.quarantine = store_quarantine};

static int loop_start(void *data)
{
    struct chassis_executor *loop = chassis_loop_executor(rig.loop);
    fuse_proxies_init(&rig.proxies, loop);
    rig.xds = fuse_xds_new(&(struct fuse_xds_options){.model = rig.model,
                                                      .statics = &rig.statics,
                                                      .proxies = &rig.proxies,
                                                      .store = &rig.store,
                                                      .loop = loop,
                                                      .log = chassis_log_module("fuse.xds"),
                                                      .wall_ns = wall_ns});
    fuse_xds_ready(rig.xds);
    return 0;
}
static int loop_barrier(void *data)
{
    return 0;
}
static int loop_stop(void *data)
{
    fuse_xds_free(rig.xds);
    fuse_proxies_fini(&rig.proxies);
    fuse_model_free(rig.model);
    return 0;
}
static int loop_instance(void *data)
{
    fixture_put_instance(rig.model, ++rig.revision, *(struct fuse_instance *)data);
    return 0;
}
static int loop_count(void *data)
{
    return (int)rig.proxies.n;
}

static void add_instance(const char *service, const char *pid, const char *address)
{
    struct fuse_instance instance = {.pid = pid, .service = service, .rpc_address = address};
    chassis_loop_call(rig.loop, loop_instance, &instance);
}

static int set_up(void **state)
{
    memset(&rig, 0, sizeof rig);
    struct chassis_error err = {0};
    struct chassis_server_options options = {.streams_max = 4096};
    chassis_log_set_level("", CHASSIS_LOG_ERROR);
    assert_ok(chassis_loop_start("loop", &rig.loop, &err));
    rig.model = fuse_model_new();
    rig.store.ops = &store_ops;
    options.loop = chassis_loop_executor(rig.loop);
    fuse_xds_services(&rig.xds, rig.services);
    assert_ok(chassis_server_new(&options, &rig.server, &err));
    for (unsigned i = 0; i < FUSE_XDS_SERVICES; i++) {
        assert_ok(chassis_server_add(rig.server, rig.services[i], &err));
    }
    chassis_loop_call(rig.loop, loop_start, NULL);
    assert_ok(serve_grpc(rig.server, "127.0.0.1:0", &rig.http, &err));
    const struct chassis_client_options client = {
        .target = test_printf("127.0.0.1:%u", chassis_http_grpc_port(rig.http))};
    assert_ok(chassis_client_new(&client, &rig.client, &err));
    return 0;
}

static int tear_down(void **state)
{
    chassis_client_free(rig.client);
    serve_end(rig.server, rig.http, 0);
    chassis_loop_call(rig.loop, loop_stop, NULL);
    chassis_loop_stop(rig.loop);
    return 0;
}

/* ---- a stream ---- */

struct seen {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct chassis_client_stream *stream;
    const char *names; /* one, acknowledged with each answer */
    atomic_uint *total;
    unsigned answers, resources, removed;
    bool refuse, delta, closed;
    int code;
    char text[256];
};

/* The server may have ended the stream already: `closed` tells why. */
static void send_request(struct seen *s, const void *request)
{
    int rc = chassis_stream_send(s->stream, request);
    assert_true(rc == 0 || rc == CHASSIS_CANCELLED);
}

static void say(struct seen *s, const char *nonce, const char *error)
{
    const char *node = nonce == NULL ? "'node':{'id':'node'}," : "";
    const char *detail = error != NULL ? test_printf("'errorDetail':{'message':'%s'},", error) : "";
    const char *common = test_printf("%s%s'typeUrl':'%s','responseNonce':'%s'", node, detail,
                                     fuse_type_urls[FUSE_ENDPOINTS], nonce != NULL ? nonce : "");
    if (!s->delta) {
        send_request(s, test_message(REQUEST, "{%s,'resourceNames':['%s']}", common, s->names));
    } else if (nonce == NULL) {
        send_request(s, test_message(DELTA_REQUEST, "{%s,'resourceNamesSubscribe':['%s']}", common,
                                     s->names));
    } else {
        send_request(s, test_message(DELTA_REQUEST, "{%s}", common));
    }
}

static void on_message(struct chassis_client_stream *stream, const void *message,
                       struct chassis_view encoded, void *data)
{
    struct seen *s = data;
    const char *nonce;
    pthread_mutex_lock(&s->lock);
    s->stream = stream;
    if (s->delta) {
        const delta_response_t *r = message;
        s->resources += (unsigned)r->n_resources;
        s->removed += (unsigned)r->n_removed_resources;
        nonce = r->nonce;
    } else {
        const response_t *r = message;
        s->resources += (unsigned)r->n_resources;
        nonce = r->nonce;
    }
    say(s, nonce, s->refuse ? "no" : NULL);
    s->answers++;
    if (s->total != NULL) {
        atomic_fetch_add(s->total, 1);
    }
    pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->lock);
}

static void on_closed(struct chassis_client_stream *stream, const struct chassis_reply *status,
                      void *data)
{
    struct seen *s = data;
    pthread_mutex_lock(&s->lock);
    s->closed = true;
    s->code = status->code;
    snprintf(s->text, sizeof s->text, "%s", status->text);
    pthread_cond_broadcast(&s->changed);
    pthread_mutex_unlock(&s->lock);
}

static const struct chassis_stream_handlers stream_handlers = {on_message, NULL, on_closed};

static void seen_open(struct seen *s, bool delta, const char *name)
{
    struct chassis_error err = {0};
    const struct chassis_call_options options = {.closed_after_half_close = true};
    s->names = name;
    s->delta = delta;
    pthread_mutex_init(&s->lock, NULL);
    pthread_cond_init(&s->changed, NULL);
    assert_ok(chassis_stream_open(rig.client,
                                  delta ? &ads_delta_aggregated_resources_method
                                        : &ads_stream_aggregated_resources_method,
                                  &options, &stream_handlers, s, &s->stream, &err));
    pthread_mutex_lock(&s->lock);
    say(s, NULL, NULL);
    pthread_mutex_unlock(&s->lock);
}

static void wait_answers(struct seen *s, unsigned n)
{
    pthread_mutex_lock(&s->lock);
    while (s->answers < n) {
        pthread_cond_wait(&s->changed, &s->lock);
    }
    pthread_mutex_unlock(&s->lock);
}

static void wait_closed(struct seen *s)
{
    pthread_mutex_lock(&s->lock);
    while (!s->closed) {
        pthread_cond_wait(&s->changed, &s->lock);
    }
    pthread_mutex_unlock(&s->lock);
}

static void seen_close(struct seen *s)
{
    chassis_stream_cancel(s->stream);
    wait_closed(s);
}

/* ---- tests ---- */

static void follows(bool delta)
{
    struct seen s = {0};
    add_instance("echo", "1", "10.0.0.1:1");
    seen_open(&s, delta, "echo");
    wait_answers(&s, 1);
    assert_int_equal(s.resources, 1);
    add_instance("echo", "2", "10.0.0.2:1");
    wait_answers(&s, 2);
    s.refuse = true;
    add_instance("echo", "3", "10.0.0.3:1");
    wait_answers(&s, 3);
    s.refuse = false;
    add_instance("echo", "4", "10.0.0.4:1");
    wait_answers(&s, 4);
    assert_int_equal(s.resources, 4);
    assert_int_equal(chassis_loop_call(rig.loop, loop_count, NULL), 1);
    seen_close(&s);
    test_wait_until(chassis_loop_call(rig.loop, loop_count, NULL) == 0);
}

static void a_client_follows_instances(void **state)
{
    follows(false);
}

static void a_client_follows_instances_by_delta(void **state)
{
    follows(true);
}

static void a_thousand_clients_have_a_change(void **state)
{
    enum { CLIENTS = 1000 };
    struct seen *all = chassis_base_zalloc(CLIENTS * sizeof *all);
    atomic_uint total = 0;
    add_instance("echo", "1", "10.0.0.1:1");
    for (unsigned i = 0; i < CLIENTS; i++) {
        all[i].total = &total;
        seen_open(&all[i], i % 2 == 0, "echo");
    }
    test_wait_until(atomic_load(&total) == CLIENTS);
    uint64_t began = chassis_os_monotonic_ns();
    add_instance("echo", "2", "10.0.0.2:1");
    test_wait_until(atomic_load(&total) == 2 * CLIENTS);
    printf("%u clients had a change after %.1f ms\n", CLIENTS,
           (double)(chassis_os_monotonic_ns() - began) / 1e6);
    assert_int_equal(chassis_loop_call(rig.loop, loop_count, NULL), CLIENTS);
    for (unsigned i = 0; i < CLIENTS; i++) {
        chassis_stream_cancel(all[i].stream);
    }
    for (unsigned i = 0; i < CLIENTS; i++) {
        wait_closed(&all[i]);
    }
    test_wait_until(chassis_loop_call(rig.loop, loop_count, NULL) == 0);
    free(all);
}

static void what_is_no_request_ends_the_stream_in_words(void **state)
{
    struct seen s = {0};
    seen_open(&s, true, "echo");
    wait_answers(&s, 1); /* there is none */
    assert_int_equal(s.removed, 1);
    assert_int_equal(chassis_stream_send_bytes(s.stream, V("\x0a\xff")), 0);
    chassis_stream_half_close(s.stream);
    wait_closed(&s);
    assert_int_equal(s.code, CHASSIS_INVALID_ARGUMENT);
    test_wait_until(chassis_loop_call(rig.loop, loop_count, NULL) == 0);
}

static void a_stream_that_is_half_closed_ends_well(void **state)
{
    struct seen s = {0};
    seen_open(&s, false, "echo");
    chassis_stream_half_close(s.stream);
    wait_closed(&s);
    assert_int_equal(s.code, 0);
}

static void draining_sends_proxies_elsewhere(void **state)
{
    struct seen s = {0}, late = {0};
    add_instance("echo", "1", "10.0.0.1:1");
    seen_open(&s, false, "echo");
    wait_answers(&s, 1);
    chassis_server_refuse(rig.server);
    chassis_loop_call(rig.loop, loop_barrier, NULL);
    chassis_stream_half_close(s.stream);
    wait_closed(&s);
    assert_int_equal(s.code, CHASSIS_UNAVAILABLE);
    seen_open(&late, false, "echo");
    chassis_stream_half_close(late.stream);
    wait_closed(&late);
    assert_int_equal(late.code, CHASSIS_UNAVAILABLE);
}

static response_t *fetch_echo(void)
{
    void *request = test_message(REQUEST, "{'resourceNames':['echo','other','echo']}");
    void *response = NULL;
    assert_ok(chassis_client_call_sync(rig.client, &eds_fetch_endpoints_method, request, NULL,
                                       test_arena(), &response, NULL));
    return response;
}

static void one_answer_can_be_fetched(void **state)
{
    assert_int_equal(fetch_echo()->n_resources, 0);
    add_instance("echo", "1", "10.0.0.1:1");
    response_t *r = fetch_echo();
    assert_int_equal(r->n_resources, 1);
    assert_string_equal(r->type_url, fuse_type_urls[FUSE_ENDPOINTS]);
    assert_int_equal(chassis_loop_call(rig.loop, loop_count, NULL), 0);
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
/* An argument names the cases to run. */
int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        T(a_client_follows_instances),
        T(a_client_follows_instances_by_delta),
        T(a_thousand_clients_have_a_change),
        T(what_is_no_request_ends_the_stream_in_words),
        T(a_stream_that_is_half_closed_ends_well),
        T(draining_sends_proxies_elsewhere),
        T(one_answer_can_be_fetched),
    };
    cmocka_set_test_filter(argc > 1 ? argv[1] : NULL);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
