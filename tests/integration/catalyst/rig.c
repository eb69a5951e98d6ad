#include "rig.h"

#include <stdlib.h>

#include "base/assert.h"
#include "catalyst/event/build.h"
#include "catalyst/rpc/http.h"
#include "http/http.h"
#include "loop/loop.h"
#include "os/disk.h"
#include "os/os.h"
#include "os/future.h"
#include "rpc/server.h"

struct rig rig;

/* ---- life ---- */

static int64_t wall_ns(void *data)
{
    return chassis_wall_ns(chassis_clock_posix());
}

static int secret(void *data, const char *name, struct chassis_buf *ret_secret,
                  struct chassis_error *err)
{
    if (strcmp(name, "hook") != 0) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "no secret '%s'", name);
    }
    chassis_buf_append_str(ret_secret, "open-sesame");
    return 0;
}

static void open_all(void *data)
{
    struct chassis_error err = {0};
    struct chassis_journal_options journal = {.disk = chassis_disk_posix(),
                                              .directory = rig.directory,
                                              .owner = rig.loop,
                                              .writer = rig.writer,
                                              .preparer = rig.preparer,
                                              .log = chassis_log_module("journal"),
                                              .segment_bytes = 4 << 20,
                                              .reserve_bytes = 1 << 20};
    struct cat_broker_options broker = {.loop = rig.loop,
                                        .workers = chassis_os_pool_executor(rig.workers),
                                        .log = chassis_log_module("broker"),
                                        .wall_ns = wall_ns,
                                        .publish_bytes_max = rig.publish_bytes_max};
    struct cat_groups_options groups = {.loop = rig.loop,
                                        .log = chassis_log_module("groups"),
                                        .filter = cat_group_filter_of,
                                        .push = cat_push_group};
    groups.push_data = rig.push = cat_push_new(&(struct cat_push_options){
        .loop = rig.loop,
        .log = chassis_log_module("push"),
        .secret = secret,
        .origin = "broker.test",
        .unvalidated_hosts = {&rig.unvalidated_host, rig.unvalidated_host != NULL}});
    int rc = chassis_journal_open(&journal, &rig.journal, &err);
    if (rc == 0) {
        broker.journal = rig.journal;
        rc = cat_broker_open(&broker, &rig.broker, &err);
    }
    if (rc == 0) {
        groups.broker = rig.broker;
        rc = cat_groups_open(&groups, &rig.groups, &err);
    }
    if (rc != 0) {
        CHASSIS_PANIC("%s", chassis_error_text(&err));
    }
    cat_push_start(rig.push, rig.groups);
    rig.service =
        (struct cat_service){.broker = rig.broker, .groups = rig.groups, .loop = rig.loop};
}

static void serve(void)
{
    struct chassis_error err = {0};
    struct chassis_server_options options = {.loop = rig.loop,
                                             .workers = chassis_os_pool_executor(rig.workers),
                                             .queue_bytes_max = rig.queue_bytes_max,
                                             .operator_loopback = true};
    struct chassis_service services[] = {
        cat_producer_service(&rig.service), cat_consumer_service(&rig.service),
        cat_event_service(&rig.service),    cat_stream_service(&rig.service),
        cat_group_service(&rig.service),    cat_dead_letter_service(&rig.service),
    };
    struct chassis_http_route routes[CAT_HTTP_ROUTES];
    int rc = chassis_server_new(&options, &rig.server, &err);
    for (unsigned i = 0; i < sizeof services / sizeof services[0] && rc == 0; i++) {
        rc = chassis_server_add(rig.server, services[i], &err);
    }
    rc = rc == 0 ? chassis_server_start(rig.server, &err) : rc;
    cat_http_routes(&rig.service, routes);
    static const char *const origins[] = {"https://app.example"};
    struct chassis_http_options http = {.address = "127.0.0.1:0",
                                        .grpc_address = "127.0.0.1:0",
                                        .origins = origins,
                                        .n_origins = 1,
                                        .server = rig.server,
                                        .routes = routes,
                                        .n_routes = CAT_HTTP_ROUTES,
                                        .name = "catalyst",
                                        .version = "1"};
    rc = rc == 0 ? chassis_http_start(&http, &rig.http, &err) : rc;
    rig.http_port = chassis_http_port(rig.http);
    snprintf(rig.address, sizeof rig.address, "127.0.0.1:%u", chassis_http_grpc_port(rig.http));
    const struct chassis_client_options client = {
        .target = rig.address, .timeout_ms = 30000, .executor = rig.reader};
    rc = rc == 0 ? chassis_client_new(&client, &rig.client, &err) : rc;
    if (rc != 0) {
        fail_msg("%s", chassis_error_text(&err));
    }
}

static void rig_open(void)
{
    assert_int_equal(chassis_loop_start("loop", &rig.uv, NULL), 0);
    rig.loop = chassis_loop_executor(rig.uv);
    assert_int_equal(chassis_os_thread_start("reader", &rig.reader), 0);
    assert_int_equal(chassis_os_thread_start("writer", &rig.writer), 0);
    assert_int_equal(chassis_os_thread_start("preparer", &rig.preparer), 0);
    assert_int_equal(chassis_os_pool_start("worker", 2, &rig.workers), 0);
    chassis_os_call(rig.loop, open_all, NULL);
    serve();
}

static void close_journal(void *future)
{
    chassis_journal_close(rig.journal, chassis_future_done, future);
}

static void close_broker(void *future)
{
    cat_broker_close(rig.broker, close_journal, future);
}

static void close_groups(void *future)
{
    cat_push_free(rig.push);
    cat_groups_close(rig.groups, close_broker, future);
}

static void close_push(void *future)
{
    cat_push_close(rig.push, close_groups, future);
}

void rig_drain(void)
{
    chassis_server_refuse(rig.server);
}

static void rig_close(void)
{
    rig_drain();
    chassis_http_quiesce(rig.http, 5000);
    chassis_server_drain(rig.server, 5000);
    chassis_http_stop(rig.http);
    chassis_client_free(rig.client);
    chassis_server_free(rig.server);
    struct chassis_future *closed = chassis_future_new();
    chassis_os_post_call(rig.loop, close_push, closed);
    chassis_future_wait(closed);
    chassis_os_thread_stop(rig.reader);
    chassis_os_thread_stop(rig.writer);
    chassis_os_thread_stop(rig.preparer);
    chassis_loop_stop(rig.uv);
    chassis_os_pool_stop(rig.workers);
    /* Only now: a batch is freed after its call is answered. */
    assert_int_equal(atomic_load(&rig.service.batch_memory), 0);
}

void rig_restart(void)
{
    rig_close();
    rig_open();
}

int rig_setup(void **state)
{
    rig = (struct rig){0};
    chassis_arena_init(&rig.arena, NULL, 0, 0);
    test_tmpdir(rig.directory);
    rig_open();
    return 0;
}

int rig_teardown(void **state)
{
    rig_close();
    chassis_arena_fini(&rig.arena);
    test_rmtree(rig.directory);
    return 0;
}

void rig_new_client(void)
{
    const struct chassis_client_options client = {.target = rig.address, .timeout_ms = 30000};
    assert_int_equal(chassis_client_new(&client, &rig.client, NULL), 0);
}

void rig_free_client(struct chassis_client *former)
{
    chassis_client_free(rig.client);
    rig.client = former;
}

/* ---- calls ---- */

void *rig_request(const struct chassis_method *method, const char *json)
{
    return test_parse_message(chassis_message_descriptor(method->request), json);
}

void *rig_check_call(const struct chassis_method *method, const void *request, int code,
                     const char *text, const char *file, int line)
{
    struct chassis_error err = {0};
    void *response = NULL;
    int rc =
        chassis_client_call_sync(rig.client, method, request, NULL, &rig.arena, &response, &err);
    test_check_status(rc, &err, code, text, file, line);
    return response;
}

void rig_stream(const char *name)
{
    rig_call(RPC(stream, create), "{'config':{'name':'%s'}}", name);
}

const EV(Stream) * stream_of(const char *name)
{
    const EV(GetStreamResponse) *res = rig_call(RPC(stream, get), "{'name':'%s'}", name);
    return res->stream;
}

const EV(Group) * group_of(const char *name)
{
    const EV(GetGroupResponse) *res = rig_call(RPC(group, get), "{'stream':'s','name':'%s'}", name);
    return res->group;
}

/* ---- events ---- */

struct chassis_view rig_event(unsigned n, const char *source, const char *type, const char *data)
{
    static struct chassis_buf bytes;
    char id[16];
    snprintf(id, sizeof id, "%u", n);
    struct cat_event_parts parts = {.id = V(id),
                                    .source = V(source != NULL ? source : "/test"),
                                    .type = V(type != NULL ? type : "test.type"),
                                    .data_kind = data != NULL ? CAT_DATA_TEXT : CAT_DATA_NONE,
                                    .data = V(data)};
    chassis_buf_clear(&bytes);
    cat_event_build(&parts, &bytes);
    return chassis_buf_view(&bytes);
}

void rig_publish_json(const char *stream, const char *events)
{
    const EV(PublishRequest) *req = rig_request(
        RPC(event, publish), test_json("{'stream':'%s','batch':{'events':[%s]}}", stream, events));
    const EV(PublishResponse) *res = rig_call_message(RPC(event, publish), req, 0);
    assert_int_equal(res->accepted, req->batch->n_events);
}

void rig_publish(const char *stream, unsigned from, unsigned n)
{
    struct chassis_buf *events = test_buf();
    for (unsigned i = 0; i < n; i++) {
        chassis_buf_printf(events, "%s{'id':'%u'," TEST_EVENT "}", i != 0 ? "," : "", from + i);
    }
    rig_publish_json(stream, (const char *)events->data);
}

/* ---- taps ---- */

static void on_message(struct chassis_client_stream *stream, const void *message,
                       struct chassis_view encoded, void *data)
{
    struct tap *tap = data;
    pthread_mutex_lock(&tap->lock);
    while (tap->paused) {
        pthread_cond_wait(&tap->changed, &tap->lock);
    }
    if (tap->n == tap->cap) {
        tap->cap = tap->cap != 0 ? tap->cap * 2 : 64;
        tap->messages = realloc(tap->messages, tap->cap * sizeof *tap->messages);
    }
    tap->messages[tap->n] = (struct chassis_buf){0};
    chassis_buf_append_view(&tap->messages[tap->n++], encoded);
    if (tap->n == tap->awaited) {
        pthread_cond_broadcast(&tap->changed);
    }
    pthread_mutex_unlock(&tap->lock);
}

static void on_closed(struct chassis_client_stream *stream, const struct chassis_reply *status,
                      void *data)
{
    struct tap *tap = data;
    pthread_mutex_lock(&tap->lock);
    tap->closed = true;
    tap->code = status->code;
    snprintf(tap->text, sizeof tap->text, "%s", status->text);
    pthread_cond_broadcast(&tap->changed);
    pthread_mutex_unlock(&tap->lock);
}

static void open_tap(struct tap *tap, const struct chassis_method *method, bool ours_to_end)
{
    static const struct chassis_stream_handlers handlers = {on_message, NULL, on_closed};
    const struct chassis_call_options options = {.closed_after_half_close = ours_to_end};
    struct chassis_error err = {0};
    memset(tap, 0, sizeof *tap);
    tap->method = method;
    tap->ids = test_buf();
    pthread_mutex_init(&tap->lock, NULL);
    pthread_cond_init(&tap->changed, NULL);
    if (chassis_stream_open_path(rig.client, method->path, &options, &handlers, tap, &tap->stream,
                                 &err) != 0) {
        fail_msg("%s", chassis_error_text(&err));
    }
}

void tap_open(struct tap *tap, const struct chassis_method *method)
{
    open_tap(tap, method, true);
}

void tap_open_ending(struct tap *tap, const struct chassis_method *method)
{
    open_tap(tap, method, false);
}

void tap_consume(struct tap *tap, const char *source, const char *type, const char *const *options)
{
    const char *attributes = "";
    for (size_t i = 0; options != NULL && options[i] != NULL; i += 2) {
        attributes = test_printf("%s%s'%s':{'ceString':'%s'}", attributes, i != 0 ? "," : "",
                                 options[i], options[i + 1]);
    }
    /* Not one that the server ends: its refusal may come before the half-close. */
    tap_open(tap, &actors_consumer_consume_method);
    tap_send(tap, "{'message':{'source':'%s','type':'%s','attributes':{%s}}}", source, type,
             attributes);
    chassis_stream_half_close(tap->stream);
}

void tap_send_bytes(struct tap *tap, struct chassis_view bytes)
{
    int rc = CHASSIS_RESOURCE_EXHAUSTED;
    for (int i = 0; i < 30000 && rc == CHASSIS_RESOURCE_EXHAUSTED; i++) {
        rc = chassis_stream_send_bytes(tap->stream, bytes);
        if (rc == CHASSIS_RESOURCE_EXHAUSTED) {
            poll(NULL, 0, 1);
        }
    }
    assert_int_equal(rc, 0);
}

void tap_send_json(struct tap *tap, const char *json)
{
    struct chassis_buf *out = test_buf();
    chassis_encode(rig_request(tap->method, json), out);
    tap_send_bytes(tap, chassis_buf_view(out));
}

void tap_wait(struct tap *tap, size_t n)
{
    pthread_mutex_lock(&tap->lock);
    tap->awaited = n;
    while (tap->n < n && !tap->closed) {
        pthread_cond_wait(&tap->changed, &tap->lock);
    }
    bool enough = tap->n >= n;
    pthread_mutex_unlock(&tap->lock);
    if (!enough) {
        fail_msg("the stream ended after %zu messages: %d %s", tap->n, tap->code, tap->text);
    }
}

void tap_wait_closed(struct tap *tap)
{
    pthread_mutex_lock(&tap->lock);
    while (!tap->closed) {
        pthread_cond_wait(&tap->changed, &tap->lock);
    }
    pthread_mutex_unlock(&tap->lock);
}

static void tap_free(struct tap *tap)
{
    tap_wait_closed(tap);
    for (size_t i = 0; i < tap->n; i++) {
        chassis_buf_fini(&tap->messages[i]);
    }
    free(tap->messages);
    tap->messages = NULL;
    tap->n = tap->cap = 0;
}

int tap_closed(struct tap *tap)
{
    tap_free(tap);
    return tap->code;
}

int tap_end(struct tap *tap)
{
    chassis_stream_half_close(tap->stream);
    tap_free(tap);
    return tap->code;
}

void tap_cancel(struct tap *tap)
{
    chassis_stream_cancel(tap->stream);
    tap_free(tap);
}

void tap_pause(struct tap *tap, bool paused)
{
    pthread_mutex_lock(&tap->lock);
    tap->paused = paused;
    pthread_cond_broadcast(&tap->changed);
    pthread_mutex_unlock(&tap->lock);
}

void *tap_message(struct tap *tap, size_t i)
{
    void *message = NULL;
    tap_wait(tap, i + 1);
    pthread_mutex_lock(&tap->lock);
    struct chassis_view bytes = chassis_buf_view(&tap->messages[i]);
    pthread_mutex_unlock(&tap->lock);
    assert_ok(chassis_decode(chassis_message_descriptor(tap->method->response), bytes, &rig.arena,
                             &message, NULL));
    return message;
}

static void note_deliveries(struct tap *tap, EV(Delivery) * *deliveries, size_t n)
{
    for (size_t i = 0; i < n; i++, tap->n_ids++) {
        chassis_buf_printf(tap->ids, "%s ", deliveries[i]->event->id);
    }
}

size_t tap_deliveries(struct tap *tap)
{
    while (tap->n_noted < tap->n) {
        const void *message = tap_message(tap, tap->n_noted++);
        if (tap->method == RPC(group, join)) {
            const EV(JoinResponse) *res = message;
            note_deliveries(tap, res->deliveries, res->n_deliveries);
        } else {
            const EV(SubscribeResponse) *res = message;
            note_deliveries(tap, res->deliveries, res->n_deliveries);
        }
    }
    return tap->n_ids;
}

char *tap_ids(struct tap *tap, size_t n)
{
    test_wait_until(tap_deliveries(tap) >= n);
    return (char *)tap->ids->data;
}
