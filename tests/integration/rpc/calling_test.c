/* What a client does by default, against real servers: inheritance, relayed failures, ejection,
 * hedging, pushback, throttling, interceptors. tests/unit/rpc/calling_test.c has the algorithms. */
#include "rig.h"

#include <google/protobuf/wrappers.pb-c.h>

#include <chassis/fanout.h>
#include <chassis/metrics.h>

#include "rpc/context.h"
#include "rpc/span.h"
#include "lib/serve.h"

typedef Google__Protobuf__StringValue Text;

enum { HELD_MAX = 64 };

/* A server whose one handler does what the test has set. */
struct node {
    struct chassis_pool *pool;
    struct chassis_server *server;
    struct chassis_http *http;
    char address[32];
    void (*_Atomic act)(struct node *node, struct chassis_call *call);
    struct chassis_client *next;
    atomic_int code;
    const char *pushback;
    atomic_bool leaves; /* it says that its failed calls have not run */
    atomic_uint calls, cancels, retried;
    char trace[33], tenant[32], state[32]; /* these and the next two: of the latest `note` */
    uint64_t left_ms;
    enum chassis_priority priority;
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

static void handle(const void *handlers, struct chassis_call *call, const void *request)
{
    struct node *node = chassis_call_data(call);
    const char *before = chassis_call_metadata(call, "grpc-previous-rpc-attempts");
    node->retried += before != NULL ? (unsigned)atoi(before) : 0;
    node->calls++;
    atomic_load (&node->act)(node, call);
}

static void answer(struct node *node, struct chassis_call *call)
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
    if (node->pushback != NULL) {
        chassis_call_set_trailer(call, "grpc-retry-pushback-ms", V(node->pushback));
    }
    chassis_call_add_detail(call, &detail);
    chassis_call_fail(call, node->code, "as the test wishes");
}

static void on_cancel(struct chassis_call *call, void *node)
{
    ((struct node *)node)->cancels++;
    chassis_call_fail(call, CHASSIS_CANCELLED, "cancelled");
}

static void hang(struct node *node, struct chassis_call *call)
{
    chassis_call_on_cancel(call, on_cancel, node);
}

static void note(struct node *node, struct chassis_call *call)
{
    const char *tenant = chassis_call_metadata(call, "x-tenant");
    const char *state = chassis_call_metadata(call, "tracestate");
    snprintf(node->trace, sizeof node->trace, "%s", chassis_call_trace_id(call));
    snprintf(node->tenant, sizeof node->tenant, "%s", tenant != NULL ? tenant : "");
    snprintf(node->state, sizeof node->state, "%s", state != NULL ? state : "");
    node->left_ms = chassis_call_time_left_ns(call) / CHASSIS_NS_PER_MS;
    node->priority = chassis_call_priority(call);
    answer(node, call);
}

/* The three ways to fail: `code` chooses. It names no parent. */
enum { BY_ERROR, BY_CODE, WITH_DETAILS, WITH_ANOTHER_STATUS };
static void forward(struct node *node, struct chassis_call *call)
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

static int start_nodes(void **state)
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

static int stop_nodes(void **state)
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

static const char *target_of(const struct node *first, unsigned n)
{
    return n == 1 ? first->address : test_printf("%s,%s", first->address, first[1].address);
}

#define CLIENT(first, n, ...)                                                                      \
    RIG_CLIENT(NULL, .target = target_of(first, n), .timeout_ms = 60000, __VA_ARGS__)

static void start(const struct chassis_method *method, struct chassis_call_options options,
                  struct result *ret)
{
    result_init(ret);
    chassis_client_call(client, method, &empty, &options, on_reply, ret);
}

#define START(method, ...) start(method, (struct chassis_call_options){__VA_ARGS__}, &r)
#define CALL(method, ...)  (START(method, __VA_ARGS__), result_wait(&r))

/* Of the clients of these nodes; 0 if there is no such line. */
static long metric(const char *name, const struct node *first, unsigned n, const char *label)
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

/* ---- inheritance ---- */

static void expect_inherited(struct chassis_call *from, bool trace, bool bound)
{
    assert_int_equal(strcmp(a->trace, chassis_call_trace_id(from)) == 0, trace);
    assert_int_equal(a->left_ms < 31000, bound);
    assert_int_equal(a->priority, bound ? CHASSIS_PRIORITY_LOW : CHASSIS_PRIORITY_NORMAL);
}

static int call_sync(struct chassis_call_options options)
{
    return chassis_client_call_sync(client, &post, &empty, &options, test_arena(), NULL, NULL);
}

static void what_a_call_inherits_depends_on_its_form(void **state)
{
    struct chassis_call *work = chassis_context_new(&(struct chassis_context_options){
        .kind = "test", .timeout_ms = 30000, .priority = CHASSIS_PRIORITY_LOW});
    client = CLIENT(a, 1);
    a->act = note;
    chassis_current_swap(work);
    assert_ok(call_sync((struct chassis_call_options){0}));
    expect_inherited(work, true, true);
    assert_ok(call_sync((struct chassis_call_options){.detached = true}));
    expect_inherited(work, false, false);
    assert_ok(CALL(&post, 0));
    expect_inherited(work, true, false);
    assert_ok(CALL(&post, .parent = work));
    expect_inherited(work, true, true);

    chassis_call_cancel(work);
    assert_int_equal(call_sync((struct chassis_call_options){0}), CHASSIS_CANCELLED);
    assert_int_equal(CALL(&post, .parent = work), CHASSIS_CANCELLED);
    assert_int_equal(a->calls, 4);
    assert_ok(CALL(&post, 0));
    chassis_call_finish(work); /* what a handler does after its answer is not bound any more */
    assert_ok(call_sync((struct chassis_call_options){0}));
    expect_inherited(work, true, false);
    chassis_current_swap(NULL);
    chassis_context_end(work, 0);
}

static void a_cancellation_reaches_the_end_of_a_chain(void **state)
{
    uint64_t id;
    client = CLIENT(a, 1);
    a->next = CLIENT(b, 1);
    a->act = forward;
    b->act = hang;
    START(&post, .ret_id = &id);
    test_wait_until(b->calls == 1);
    chassis_client_cancel(client, id);
    assert_int_equal(result_wait(&r), CHASSIS_CANCELLED);
    test_wait_until(b->cancels == 1);
}

static void a_call_may_outlive_its_parent(void **state)
{
    struct chassis_call *work = chassis_context_new(&(struct chassis_context_options){.kind = "t"});
    client = CLIENT(a, 1);
    a->act = hang;
    START(&post, .parent = work, .timeout_ms = 300);
    chassis_context_end(work, 0);
    assert_int_equal(result_wait(&r), CHASSIS_DEADLINE_EXCEEDED);
}

static void the_tracestate_goes_with_its_own_trace(void **state)
{
    const struct chassis_metadata another = {
        "traceparent", "00-22222222222222222222222222222222-2222222222222222-00"};
    struct chassis_call *work = chassis_context_new(&(struct chassis_context_options){
        .kind = "t", .traceparent = V("00-11111111111111111111111111111111-1111111111111111-00")});
    rpc_span_set_state(work, V("a=1"));
    client = CLIENT(a, 1);
    a->act = note;
    assert_ok(CALL(&post, .parent = work, .metadata = &another, .n_metadata = 1));
    assert_string_equal(a->state, "");
    chassis_call_finish(work);
    assert_ok(CALL(&post, .parent = work));
    assert_string_equal(a->state, "a=1");
    chassis_context_end(work, 0);
}

/* ---- failures ---- */

/* client ──▶ nodes 0 and 1 ──▶ nodes 2 and 3 ──▶ node 4 */
static void a_failing_last_service_ejects_nobody_and_multiplies_no_calls(void **state)
{
    client = CLIENT(nodes, 2);
    for (int i = 0; i < 4; i++) {
        nodes[i].act = forward;
        nodes[i].code = i % 2 == 0 ? BY_ERROR : BY_CODE;
        nodes[i].next = i < 2 ? CLIENT(nodes + 2, 2) : CLIENT(nodes + 4, 1, .attempts_max = 1);
    }
    nodes[4].code = CHASSIS_UNAVAILABLE;
    for (int i = 0; i < 100; i++) {
        assert_int_equal(CALL(&put, 0), CHASSIS_UNAVAILABLE);
    }
    assert_int_equal(nodes[4].calls, 100);
    assert_int_equal(metric("endpoints", nodes, 2, "state=\"used\""), 2);
    assert_int_equal(metric("endpoints", nodes + 2, 2, "state=\"used\""), 4);
    assert_int_equal(metric("seconds_count", nodes, 2, "method=\"/t.Node/Put\""), 100);
}

static void only_the_status_of_the_failed_call_is_relayed(void **state)
{
    client = CLIENT(a, 1);
    a->next = CLIENT(b, 1);
    a->act = forward;
    b->code = CHASSIS_NOT_FOUND;
    assert_int_equal(CALL(&put, 0), CHASSIS_NOT_FOUND);
    assert_int_equal(r.details_len, 0);
    a->code = WITH_DETAILS;
    assert_int_equal(CALL(&put, 0), CHASSIS_NOT_FOUND);
    assert_non_null(memmem(r.details, r.details_len, "the last one's detail", 21));
    a->code = WITH_ANOTHER_STATUS;
    assert_int_equal(CALL(&put, 0), CHASSIS_UNAVAILABLE);
    assert_int_equal(a->calls, 2 + 3);
    assert_int_equal(a->retried, 1 + 2);
}

/* `b` answers nothing, so even a failing `a` is the cheaper. */
static long ejected_by(int code)
{
    static struct result open[100];
    unsigned n = 0;
    chassis_client_free(client);
    client = CLIENT(a, 2);
    a->code = code;
    a->calls = b->calls = 0;
    b->act = hang;
    for (; a->calls < 25 && metric("endpoints", a, 2, "state=\"ejected\"") == 0; n++) {
        unsigned before = b->calls;
        assert_true(n < TEST_COUNT(open));
        start(&post, (struct chassis_call_options){0}, &open[n]);
        test_wait_until(open[n].done || b->calls != before);
    }
    return metric("endpoints", a, 2, "state=\"ejected\"");
}

static void failures_eject_an_instance_and_answers_do_not(void **state)
{
    assert_int_equal(ejected_by(CHASSIS_INTERNAL), 1);
    assert_int_equal(a->calls, 20);
    assert_int_equal(ejected_by(CHASSIS_NOT_FOUND), 0);
    assert_int_equal(ejected_by(CHASSIS_INVALID_ARGUMENT), 0);
    assert_int_equal(ejected_by(CHASSIS_CANCELLED), 0);
}

static void the_server_says_when_to_retry(void **state)
{
    client = CLIENT(a, 1);
    a->code = CHASSIS_UNAVAILABLE;
    a->pushback = "200";
    uint64_t start_ns = chassis_os_monotonic_ns();
    assert_int_equal(CALL(&put, 0), CHASSIS_UNAVAILABLE);
    assert_true(chassis_os_monotonic_ns() - start_ns >= 400 * CHASSIS_NS_PER_MS);
    assert_int_equal(a->calls, 3);
    static const char *const never[] = {"-1", "100000" /* after the deadline */, "soon"};
    for (unsigned i = 0; i < TEST_COUNT(never); i++) {
        a->pushback = never[i];
        int code = CALL(&put, 0); /* newer releases of gRPC refuse a value that is no number */
        assert_true(code == CHASSIS_UNAVAILABLE || (code == CHASSIS_INTERNAL && i == 2));
        assert_int_equal(a->calls, 4 + i);
    }
}

static void a_refused_call_tries_one_other_instance_and_then_fewer_are_sent(void **state)
{
    client = CLIENT(a, 2);
    a->code = b->code = CHASSIS_RESOURCE_EXHAUSTED;
    assert_int_equal(CALL(&post, 0), CHASSIS_RESOURCE_EXHAUSTED);
    assert_true(r.not_run && a->calls == 1 && b->calls == 1);
    test_wait_until(CALL(&post, 0) != 0 && strstr(r.text, "are not sent now") != NULL);
    assert_true(r.not_run && r.code == CHASSIS_RESOURCE_EXHAUSTED);
    assert_int_equal(metric("failed_fast_total", a, 2, "why=\"throttled\""), 1);
    a->code = b->code = 0;
    for (int i = 0; i < 20; i++) { /* each priority has its own throttle */
        assert_ok(CALL(&post, .metadata = &(struct chassis_metadata){"draft-priority", "high"},
                       .n_metadata = 1));
    }
}

static void fail_and_then_refuse(struct node *node, struct chassis_call *call)
{
    bool first = chassis_call_metadata(call, "grpc-previous-rpc-attempts") == NULL;
    node->code = first ? CHASSIS_UNAVAILABLE : CHASSIS_RESOURCE_EXHAUSTED;
    answer(node, call);
}

static void a_refused_retry_does_not_hide_an_attempt_that_ran(void **state)
{
    client = CLIENT(a, 1);
    a->act = fail_and_then_refuse;
    assert_int_equal(CALL(&put, 0), CHASSIS_RESOURCE_EXHAUSTED);
    assert_int_equal(a->calls, 2);
    assert_false(r.not_run);
}

/* ---- the budget ---- */

static void hold(struct node *node, struct chassis_call *call)
{
    node->held[node->n_held++] = call;
}

static unsigned count_ended(const struct result *results)
{
    unsigned n = 0;
    for (unsigned i = 0; i < HELD_MAX; i++) {
        n += results[i].done;
    }
    return n;
}

/* One at a time, so that the retries overload no node on a slow machine. */
static void answer_held_calls(struct node *node, const struct result *results)
{
    for (unsigned i = 0; i < node->n_held; i++) {
        unsigned before = count_ended(results);
        test_wait_until(node->held[i] != NULL);
        answer(node, node->held[i]);
        test_wait_until(count_ended(results) > before);
    }
}

/* The budget has about 11 retries, and the instance that leaves has at least 32 calls. */
static void calls_that_a_leaving_instance_refuses_need_no_budget(void **state)
{
    static struct result results[HELD_MAX];
    client = CLIENT(a, 2, .retries_percent = 1);
    test_wait_until(CALL(&post, 0) == 0 && a->calls != 0 && b->calls != 0); /* both offer bundles */
    a->act = b->act = hold;
    for (unsigned i = 0; i < HELD_MAX; i++) {
        start(&post, (struct chassis_call_options){0}, &results[i]);
        test_wait_until(a->n_held + b->n_held == i + 1);
    }
    struct node *goes = a->n_held > b->n_held ? a : b, *stays = goes == a ? b : a;
    stays->act = answer;
    answer_held_calls(stays, results);
    goes->code = CHASSIS_SHUTTING_DOWN;
    goes->leaves = true;
    answer_held_calls(goes, results);
    unsigned n_failed = 0;
    for (unsigned i = 0; i < HELD_MAX; i++) {
        n_failed += result_wait(&results[i]) != 0;
    }
    assert_int_equal(n_failed, 0);
    assert_int_equal(stays->retried, goes->n_held);
}

/* Only the budget can end these calls in time. */
static void refusals_need_the_budget_in_overload_or_when_all_instances_leave(void **state)
{
    static const int codes[] = {CHASSIS_RESOURCE_EXHAUSTED, CHASSIS_UNAVAILABLE};
    a->pushback = b->pushback = "0";
    a->leaves = b->leaves = true;
    for (unsigned i = 0; i < TEST_COUNT(codes); i++) {
        chassis_client_free(client);
        client = CLIENT(a, 2, .attempts_max = UINT32_MAX / 2);
        long before = metric("failed_fast_total", a, 2, "why=\"budget\"");
        a->code = b->code = codes[i];
        assert_int_equal(CALL(&post, 0), codes[i]);
        assert_int_equal(metric("failed_fast_total", a, 2, "why=\"budget\""), before + 1);
    }
}

static void a_client_without_retries_makes_no_free_one(void **state)
{
    client = CLIENT(a, 2, .retries_percent = -1);
    a->code = b->code = CHASSIS_SHUTTING_DOWN;
    a->leaves = b->leaves = true;
    assert_int_equal(CALL(&post, 0), CHASSIS_UNAVAILABLE);
    assert_int_equal(a->calls + b->calls, 1);
}

/* ---- hedging ---- */

static void hang_at_first(struct node *node, struct chassis_call *call)
{
    (chassis_call_metadata(call, "grpc-previous-rpc-attempts") == NULL ? hang : answer)(node, call);
}

static void put_off_at_first(struct node *node, struct chassis_call *call)
{
    if (chassis_call_metadata(call, "grpc-previous-rpc-attempts") != NULL) {
        answer(node, call);
        return;
    }
    chassis_call_set_trailer(call, "grpc-retry-pushback-ms", V("100"));
    chassis_call_fail(call, CHASSIS_UNAVAILABLE, "as the test wishes");
}

/* Two calls of 100 ms set the hedge's delay. At its minimum of 2 ms, it may be over before this
 * thread has sent the first attempt, and then there is no hedge. */
static void learn_what_is_slow(const struct chassis_method *method)
{
    for (int i = 0; i < 20; i++) { /* the last of them makes hedges possible */
        a->act = b->act = i < 2 ? put_off_at_first : answer;
        assert_ok(CALL(method, 0));
    }
    a->act = b->act = hang_at_first;
    a->calls = b->calls = 0;
}

static void a_hedged_call_is_answered_once(void **state)
{
    client = CLIENT(a, 2, .hedges_percent = 100);
    learn_what_is_slow(&get);
    assert_ok(CALL(&get, 0));
    assert_int_equal(metric("attempts_total", a, 2, "kind=\"hedge\""), 1);
    test_wait_until(
        chassis_server_calls_in_flight(a->server) + chassis_server_calls_in_flight(b->server) == 0);
    chassis_client_free(client);
    client = NULL;
    assert_int_equal(r.times, 1);
}

static void both_attempts_end_with_the_call(void **state)
{
    uint64_t id;
    client = CLIENT(a, 2, .hedges_percent = 100);
    learn_what_is_slow(&get);
    a->act = b->act = hang;
    START(&get, .ret_id = &id);
    test_wait_until(a->calls == 1 && b->calls == 1);
    chassis_client_cancel(client, id);
    assert_int_equal(result_wait(&r), CHASSIS_CANCELLED);
    test_wait_until(a->cancels == 1 && b->cancels == 1);
    START(&get, 0);
    test_wait_until(a->calls == 2 && b->calls == 2);
    chassis_client_free(client);
    client = NULL;
    assert_true(r.times == 1 && r.code == CHASSIS_CANCELLED);
}

static void a_failed_hedge_leaves_the_first_attempt_running(void **state)
{
    client = CLIENT(a, 2, .hedges_percent = 100);
    learn_what_is_slow(&get);
    a->code = b->code = CHASSIS_UNAVAILABLE;
    assert_int_equal(CALL(&get, .timeout_ms = 1000), CHASSIS_DEADLINE_EXCEEDED);
}

/* The first attempt fails after the hedge. */
static void forbid_a_retry_in_the_hedge(struct node *node, struct chassis_call *call)
{
    if (chassis_call_metadata(call, "grpc-previous-rpc-attempts") != NULL) {
        chassis_call_set_trailer(call, "grpc-retry-pushback-ms", V("-1"));
    } else {
        const struct node *other = node == a ? b : a;
        test_wait_until(other->calls != 0 && chassis_server_calls_in_flight(other->server) == 0);
    }
    chassis_call_fail(call, CHASSIS_UNAVAILABLE, "as the test wishes");
}

static void a_hedge_can_forbid_the_retry(void **state)
{
    client = CLIENT(a, 2, .hedges_percent = 100);
    learn_what_is_slow(&get);
    a->act = b->act = forbid_a_retry_in_the_hedge;
    assert_int_equal(CALL(&get, 0), CHASSIS_UNAVAILABLE);
    assert_int_equal(a->calls + b->calls, 2);
}

static void only_methods_without_side_effects_are_hedged(void **state)
{
    client = CLIENT(a, 2, .hedges_percent = 100);
    learn_what_is_slow(&put);
    assert_int_equal(CALL(&put, .timeout_ms = 300), CHASSIS_DEADLINE_EXCEEDED);
    chassis_client_free(client);
    client = CLIENT(a, 2, .hedges_percent = -1);
    learn_what_is_slow(&get);
    assert_int_equal(CALL(&get, .timeout_ms = 300), CHASSIS_DEADLINE_EXCEEDED);
}

/* ---- interceptors ---- */

static struct chassis_buf seen;

static int begin(struct chassis_outgoing *call, void *name, struct chassis_error *err)
{
    chassis_buf_printf(&seen, "+%s ", (char *)name);
    if (*(char *)name == '1') {
        chassis_outgoing_add_metadata(call, "x-tenant", V(chassis_outgoing_target(call)));
    }
    bool refuse = *(char *)name == '2' && strcmp(chassis_outgoing_path(call), post.path) == 0;
    return refuse ? chassis_error_set(err, CHASSIS_PERMISSION_DENIED, "not that") : 0;
}

static void end(struct chassis_outgoing *call, int code, uint64_t duration_ns, void *name)
{
    chassis_buf_printf(&seen, "-%s:%d ", (char *)name, chassis_status_to_grpc(code));
}

static void expect_seen(const char *text)
{
    assert_string_equal((char *)seen.data, text);
    chassis_buf_fini(&seen);
}

static void interceptors_surround_a_call_once(void **state)
{
    const struct chassis_client_interceptor three[] = {
        {"1", begin, end, "1"}, {"2", begin, end, "2"}, {"3", begin, end, "3"}};
    client = CLIENT(a, 1, .interceptors = three, .n_interceptors = 3);
    a->act = note;
    a->code = CHASSIS_UNAVAILABLE;
    assert_int_equal(CALL(&put, 0), CHASSIS_UNAVAILABLE);
    expect_seen("+1 +2 +3 -3:14 -2:14 -1:14 ");
    assert_string_equal(a->tenant, a->address);
    assert_int_equal(CALL(&post, 0), CHASSIS_PERMISSION_DENIED);
    expect_seen("+1 +2 -2:7 -1:7 ");
    assert_string_equal(r.text, "not that");
    assert_int_equal(a->calls, 3);
    probe_open(client, "/t.Node/None", NULL, &r);
    assert_int_equal(result_wait(&r), CHASSIS_UNIMPLEMENTED);
    expect_seen("+1 +2 +3 -3:12 -2:12 -1:12 ");
}

/* ---- answers that cannot be read ---- */

static void answer_with_broken_text(struct node *node, struct chassis_call *call)
{
    chassis_call_reply_bytes(call, V("\x0a\x01\xff"));
}

static void an_unreadable_answer_is_not_the_callers_mistake(void **state)
{
    struct chassis_error err = {0};
    client = CLIENT(a, 1, .hedges_percent = -1);
    a->act = answer_with_broken_text;
    assert_int_equal(CALL(&get, 0), CHASSIS_INTERNAL);
    assert_int_equal(chassis_client_call_sync(client, &get, &empty, NULL, test_arena(), NULL, &err),
                     CHASSIS_INTERNAL);
    assert_string_equal(err.text, r.text);
}

static void interceptors_learn_of_an_unreadable_answer_in_every_form(void **state)
{
    const struct chassis_client_interceptor one = {"0", NULL, end, "0"};
    struct chassis_fanout fanout = {0};
    client = CLIENT(a, 1, .interceptors = &one, .n_interceptors = 1);
    assert_ok(chassis_client_call_sync(client, &put, &empty, NULL, test_arena(), NULL, NULL));
    expect_seen("-0:0 ");
    a->act = answer_with_broken_text;
    assert_int_equal(CALL(&put, 0), CHASSIS_INTERNAL);
    expect_seen("-0:13 ");
    assert_int_equal(chassis_client_call_sync(client, &put, &empty, NULL, test_arena(), NULL, NULL),
                     CHASSIS_INTERNAL);
    expect_seen("-0:13 ");
    for (int i = 0; i < 2; i++) {
        chassis_fanout_add(&fanout, &put, client, &empty, NULL, test_arena(), NULL, NULL);
    }
    assert_int_equal(chassis_fanout_run(&fanout, NULL), CHASSIS_INTERNAL);
    expect_seen("-0:13 -0:13 ");
}

static bool was_relayed;

static void note_relayed(const struct chassis_reply *reply, void *data)
{
    was_relayed = reply->trailer(reply, "draft-relayed") != NULL;
    on_reply(reply, data);
}

static void an_unreadable_answer_is_not_held_against_who_passes_it_on(void **state)
{
    client = CLIENT(a, 1, .hedges_percent = -1);
    a->next = CLIENT(b, 1, .hedges_percent = -1);
    a->act = forward;
    b->act = answer_with_broken_text;
    result_init(&r);
    chassis_client_call(client, &post, &empty, NULL, note_relayed, &r);
    assert_int_equal(result_wait(&r), CHASSIS_INTERNAL);
    assert_true(was_relayed);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, start_nodes, stop_nodes)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(what_a_call_inherits_depends_on_its_form),
        TEST(a_cancellation_reaches_the_end_of_a_chain),
        TEST(a_call_may_outlive_its_parent),
        TEST(the_tracestate_goes_with_its_own_trace),
        TEST(a_failing_last_service_ejects_nobody_and_multiplies_no_calls),
        TEST(only_the_status_of_the_failed_call_is_relayed),
        TEST(failures_eject_an_instance_and_answers_do_not),
        TEST(the_server_says_when_to_retry),
        TEST(a_refused_call_tries_one_other_instance_and_then_fewer_are_sent),
        TEST(a_refused_retry_does_not_hide_an_attempt_that_ran),
        TEST(calls_that_a_leaving_instance_refuses_need_no_budget),
        TEST(refusals_need_the_budget_in_overload_or_when_all_instances_leave),
        TEST(a_client_without_retries_makes_no_free_one),
        TEST(a_hedged_call_is_answered_once),
        TEST(both_attempts_end_with_the_call),
        TEST(a_failed_hedge_leaves_the_first_attempt_running),
        TEST(a_hedge_can_forbid_the_retry),
        TEST(only_methods_without_side_effects_are_hedged),
        TEST(interceptors_surround_a_call_once),
        TEST(an_unreadable_answer_is_not_the_callers_mistake),
        TEST(interceptors_learn_of_an_unreadable_answer_in_every_form),
        TEST(an_unreadable_answer_is_not_held_against_who_passes_it_on),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
