/* What a client does by default, against real servers: inheritance, interceptors, and answers that
 * cannot be read. */
#include "nodes.h"

#include <chassis/fanout.h>

#include "rpc/context.h"
#include "rpc/span.h"

/* ---- inheritance ---- */

static void expect_inherited(struct chassis_call *from, bool trace, bool bound)
{
    const struct noted noted = read_note(a);
    assert_int_equal(strcmp(noted.trace, chassis_call_trace_id(from)) == 0, trace);
    assert_int_equal(noted.left_ms < 31000, bound);
    assert_int_equal(noted.priority, bound ? CHASSIS_PRIORITY_LOW : CHASSIS_PRIORITY_NORMAL);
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
    assert_string_equal(read_note(a).state, "");
    chassis_call_finish(work);
    assert_ok(CALL(&post, .parent = work));
    assert_string_equal(read_note(a).state, "a=1");
    chassis_context_end(work, 0);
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
    assert_string_equal(read_note(a).tenant, a->address);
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(what_a_call_inherits_depends_on_its_form),
        TEST(a_cancellation_reaches_the_end_of_a_chain),
        TEST(a_call_may_outlive_its_parent),
        TEST(the_tracestate_goes_with_its_own_trace),
        TEST(interceptors_surround_a_call_once),
        TEST(an_unreadable_answer_is_not_the_callers_mistake),
        TEST(interceptors_learn_of_an_unreadable_answer_in_every_form),
        TEST(an_unreadable_answer_is_not_held_against_who_passes_it_on),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
