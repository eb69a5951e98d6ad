/* Five servers for each test of a file, and a client of them. The test sets what each server does. */
#ifndef TESTS_INTEGRATION_RPC_NODES_H
#define TESTS_INTEGRATION_RPC_NODES_H

#include "rig.h"

#include <google/protobuf/wrappers.pb-c.h>
#include <pthread.h>

#include <chassis/metrics.h>

#include "lib/serve.h"

typedef Google__Protobuf__StringValue Text;

enum { HELD_MAX = 64 };

struct noted {
    char trace[33], tenant[32], state[32];
    uint64_t left_ms;
    enum chassis_priority priority;
};
/* TSan does not see the order that a call's way through gRPC gives. */
static pthread_mutex_t noted_lock = PTHREAD_MUTEX_INITIALIZER;

/* A server whose one handler does what the test has set. */
struct node {
    struct chassis_pool *pool;
    struct chassis_server *server;
    struct chassis_http *http;
    char address[32];
    void (*_Atomic act)(struct node *node, struct chassis_call *call);
    struct chassis_client *next;
    atomic_int code;
    const char *_Atomic pushback;
    atomic_bool leaves; /* it says that its failed calls have not run */
    atomic_uint calls, cancels, retried;
    struct noted noted; /* by the latest `note` */
    struct chassis_call *_Atomic held[HELD_MAX];
    atomic_uint n_held;
};
static struct node nodes[5], *const a = nodes, *const b = nodes + 1;
static struct chassis_client *client;
static struct result r;

#define METHOD(n, level)                                                                           \
    {                                                                                              \
        .name = (n), .path = "/t.Node/" n, .service = "t.Node", .kind = CHASSIS_UNARY,             \
        .request = (const void *)&google__protobuf__string_value__descriptor,                      \
        .response = (const void *)&google__protobuf__string_value__descriptor,                     \
        .idempotency = (level)                                                                     \
    }
static const struct chassis_method get = METHOD("Get", CHASSIS_NO_SIDE_EFFECTS),
                                   put = METHOD("Put", CHASSIS_IDEMPOTENT),
                                   post = METHOD("Post", CHASSIS_IDEMPOTENCY_UNKNOWN);
static const Text empty = GOOGLE__PROTOBUF__STRING_VALUE__INIT;

static inline void handle(const void *handlers, struct chassis_call *call, const void *request)
{
    struct node *node = chassis_call_data(call);
    const char *before = chassis_call_metadata(call, "grpc-previous-rpc-attempts");
    node->retried += before != NULL ? (unsigned)atoi(before) : 0;
    node->calls++;
    atomic_load (&node->act)(node, call);
}

static inline void answer(struct node *node, struct chassis_call *call)
{
    Text detail = empty;
    detail.value = "the last one's detail";
    if (node->code == 0) {
        chassis_call_reply(call, &empty);
        return;
    }
    if (node->code == CHASSIS_RESOURCE_EXHAUSTED || node->leaves) {
        chassis_call_set_trailer(call, "draft-not-run", V("1"));
    }
    const char *pushback = node->pushback;
    if (pushback != NULL) {
        chassis_call_set_trailer(call, "grpc-retry-pushback-ms", V(pushback));
    }
    chassis_call_add_detail(call, &detail);
    chassis_call_fail(call, node->code, "as the test wishes");
}

static inline void on_cancel(struct chassis_call *call, void *node)
{
    ((struct node *)node)->cancels++;
    chassis_call_fail(call, CHASSIS_CANCELLED, "cancelled");
}

static inline void hang(struct node *node, struct chassis_call *call)
{
    chassis_call_on_cancel(call, on_cancel, node);
}

static inline void note(struct node *node, struct chassis_call *call)
{
    const char *tenant = chassis_call_metadata(call, "x-tenant");
    const char *state = chassis_call_metadata(call, "tracestate");
    struct noted noted;
    snprintf(noted.trace, sizeof noted.trace, "%s", chassis_call_trace_id(call));
    snprintf(noted.tenant, sizeof noted.tenant, "%s", tenant != NULL ? tenant : "");
    snprintf(noted.state, sizeof noted.state, "%s", state != NULL ? state : "");
    noted.left_ms = chassis_call_time_left_ns(call) / CHASSIS_NS_PER_MS;
    noted.priority = chassis_call_priority(call);
    pthread_mutex_lock(&noted_lock);
    node->noted = noted;
    pthread_mutex_unlock(&noted_lock);
    answer(node, call);
}

static inline struct noted read_note(const struct node *node)
{
    pthread_mutex_lock(&noted_lock);
    struct noted noted = node->noted;
    pthread_mutex_unlock(&noted_lock);
    return noted;
}

/* The three ways to fail: `code` chooses. It names no parent. */
enum { BY_ERROR, BY_CODE, WITH_DETAILS, WITH_ANOTHER_STATUS };
static inline void forward(struct node *node, struct chassis_call *call)
{
    struct chassis_error err = {0};
    if (chassis_client_call_sync(node->next, &put, &empty, NULL, chassis_call_arena(call), NULL,
                                 &err) == 0) {
        chassis_call_reply(call, &empty);
    } else if (node->code == BY_ERROR) {
        chassis_call_fail_error(call, &err);
    } else if (node->code == WITH_DETAILS) {
        chassis_call_fail_from(call, &err);
    } else {
        chassis_call_fail(call, node->code == BY_CODE ? err.code : CHASSIS_UNAVAILABLE,
                          "it failed");
    }
}

static inline int start_nodes(void **state)
{
    static const struct chassis_method_binding bindings[] = {
        {.method = &get, .message = handle},
        {.method = &put, .message = handle},
        {.method = &post, .message = handle},
    };
    static const struct chassis_service_type type = {
        .name = "t.Node", .methods = bindings, .n_methods = TEST_COUNT(bindings)};
    chassis_log_set_level("rpc", CHASSIS_LOG_ERROR);
    for (struct node *n = nodes; n < nodes + TEST_COUNT(nodes); n++) {
        *n = (struct node){.act = answer};
        assert_ok(chassis_os_pool_start("worker", 2, &n->pool));
        const struct chassis_server_options options = {.workers =
                                                           chassis_os_pool_executor(n->pool)};
        assert_ok(chassis_server_new(&options, &n->server, NULL));
        assert_ok(chassis_server_add(n->server, (struct chassis_service){.type = &type, .data = n},
                                     NULL));
        assert_ok(serve_grpc(n->server, "127.0.0.1:0", &n->http, NULL));
        snprintf(n->address, sizeof n->address, "127.0.0.1:%u", chassis_http_grpc_port(n->http));
    }
    return 0;
}

static inline int stop_nodes(void **state)
{
    chassis_client_free(client);
    client = NULL;
    for (struct node *n = nodes; n < nodes + TEST_COUNT(nodes); n++) {
        serve_end(n->server, n->http, 0);
        chassis_os_pool_stop(n->pool);
        chassis_client_free(n->next);
    }
    return 0;
}

static inline const char *target_of(const struct node *first, unsigned n)
{
    return n == 1 ? first->address : test_printf("%s,%s", first->address, first[1].address);
}

#define CLIENT(first, n, ...)                                                                      \
    RIG_CLIENT(NULL, .target = target_of(first, n), .timeout_ms = 60000, __VA_ARGS__)

static inline void start(const struct chassis_method *method, struct chassis_call_options options,
                         struct result *ret)
{
    result_init(ret);
    chassis_client_call(client, method, &empty, &options, on_reply, ret);
}

#define START(method, ...) start(method, (struct chassis_call_options){__VA_ARGS__}, &r)
#define CALL(method, ...)  (START(method, __VA_ARGS__), result_wait(&r))

/* Of the clients of these nodes; 0 if there is no such line. */
static inline long metric(const char *name, const struct node *first, unsigned n, const char *label)
{
    struct chassis_buf all = {0};
    chassis_metrics_render(&all);
    const char *line =
        test_printf("draft_rpc_client_%s{target=\"%s\",%s} ", name, target_of(first, n), label);
    const char *found = strstr((const char *)all.data, line);
    long value = found != NULL ? atol(found + strlen(line)) : 0;
    chassis_buf_fini(&all);
    return value;
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, start_nodes, stop_nodes)

#endif
