/* A queue whose thread waits may be run by whoever has something for it. */
#include "fixture.h"

#include "rpc/client/channel.h"
#include "rpc/client/resolver.h"
#include "lib/system.h"

static const struct chassis_call_options patient = {.timeout_ms = 600000};

static void an_answer_to_an_idle_queue_leaves_on_the_thread_that_has_it(void **state)
{
    static struct result r;
    unsigned here = 0;
    while (here == 0) { /* the queue may have something to do just then */
        probe_park(rig.client, &patient, &r);
        here = probe_release_here();
        assert_ok(result_wait(&r));
        assert_string_equal(r.first, "released");
    }
}

enum { CALLERS = 4, CALLS = 200 };
static atomic_uint calling;

static void *call_on(void *data)
{
    unsigned *released = data;
    for (unsigned i = 0; i < CALLS; i++) {
        struct result r;
        probe(rig.client, "Park", "", NULL, &r);
        *released += r.code == 0 && strcmp(r.first, "released") == 0;
    }
    calling--;
    return NULL;
}

static void *release_on(void *data)
{
    while (calling != 0) {
        probe_release_here();
        poll(NULL, 0, 0);
    }
    return NULL;
}

static void many_threads_may_answer_while_the_queue_works(void **state)
{
    unsigned released[CALLERS] = {0};
    calling = CALLERS;
    struct test_threads callers = test_spawn(CALLERS, call_on, released, sizeof *released);
    test_join(test_spawn(2, release_on, NULL, 0));
    test_join(callers);
    for (unsigned i = 0; i < CALLERS; i++) {
        assert_int_equal(released[i], CALLS);
    }
}

/* Never says where to. */
static int silent_start(struct chassis_resolver *base, const char *name,
                        chassis_endpoints_cb update, void *data,
                        struct chassis_resolution **ret_resolution, struct chassis_error *err)
{
    *ret_resolution = (struct chassis_resolution *)base;
    return 0;
}
static void silent_stop(struct chassis_resolver *base, struct chassis_resolution *resolution)
{
}

struct late {
    struct chassis_task task;
    struct chassis_client *client;
    struct result result;
    pthread_t on;
    atomic_bool ran;
};

static void call_that_waits(struct chassis_task *task)
{
    struct late *late = chassis_container_of(task, struct late, task);
    const struct chassis_call_options options = {.timeout_ms = 20};
    late->on = pthread_self();
    chassis_client_call_bytes(late->client, "/draft.test.Probe/Echo", V(""), &options, on_reply,
                              &late->result);
    late->ran = true;
}

/* The queue's thread sleeps for as long as it knew to when the timer was not there yet. */
static void a_timer_that_is_set_elsewhere_wakes_the_queues_thread(void **state)
{
    struct chassis_resolver silent = {silent_start, silent_stop};
    static struct result parked;
    bool here = false;
    struct chassis_client *client =
        RIG_CLIENT(&rig, .target = "draft:///probe", .resolver = &silent);
    probe_park(rig.client, &patient, &parked);
    while (!here) {
        struct late late = {.task.run = call_that_waits, .client = client};
        result_init(&late.result);
        chassis_dispatch(probe_parked_on(), &late.task);
        here = late.ran && pthread_equal(late.on, pthread_self());
        test_wait_until(late.ran && late.result.done);
        assert_int_equal(result_wait(&late.result), CHASSIS_DEADLINE_EXCEEDED);
    }
    probe_release();
    result_wait(&parked);
    chassis_client_free(client);
}

static void *release_what_is_parked(void *data)
{
    while (probe_parked() != 0) {
        probe_release_here();
    }
    return NULL;
}

/* The last answers lead to the queues' end while who gave them is still about to leave. */
static void a_server_ends_while_others_answer_for_it(void **state)
{
    enum { ROUNDS = 10, PARKED = 16, RELEASERS = 3 };
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct result results[PARKED];
        rig_start_with(&rig, (struct chassis_server_options){0},
                       (struct chassis_http_options){.n_threads = 2});
        for (unsigned i = 0; i < PARKED; i++) {
            probe_park(rig.client, &patient, &results[i]);
        }
        struct test_threads releasers = test_spawn(RELEASERS, release_what_is_parked, NULL, 0);
        chassis_server_drain(rig.server, 60000);
        for (unsigned i = 0; i < PARKED; i++) {
            assert_ok(result_wait(&results[i]));
            assert_string_equal(results[i].first, "released");
        }
        rig_stop(&rig);
        test_join(releasers);
    }
}

struct after {
    struct chassis_task deferred;
    struct chassis_executor *ex;
    int code;
    atomic_bool ran;
};

static void run_after(struct chassis_task *task)
{
    chassis_container_of(task, struct after, deferred)->ran = true;
}

static void defer_after(const struct chassis_reply *reply, void *data)
{
    struct after *after = data;
    after->code = reply->code;
    chassis_defer(after->ex, &after->deferred);
}

/* The queue's thread is about to sleep when a deadline passes: nothing else comes. */
static void what_a_deadline_defers_on_its_queue_is_run(void **state)
{
    const struct chassis_call_options options = {.timeout_ms = 20};
    struct chassis_resolver silent = {silent_start, silent_stop};
    static struct result parked;
    rig_start_with(&rig, (struct chassis_server_options){0},
                   (struct chassis_http_options){.n_threads = 1});
    struct chassis_client *client =
        RIG_CLIENT(&rig, .target = "draft:///probe", .resolver = &silent);
    probe_park(rig.client, &patient, &parked);
    struct after after = {.deferred.run = run_after, .ex = &rpc_client_env_queue()->executor};
    chassis_client_call_bytes(client, "/draft.test.Probe/Echo", V(""), &options, defer_after,
                              &after);
    test_wait_until(after.ran);
    assert_int_equal(after.code, CHASSIS_DEADLINE_EXCEEDED);
    probe_release();
    result_wait(&parked);
    chassis_client_free(client);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_answer_to_an_idle_queue_leaves_on_the_thread_that_has_it),
        TEST(many_threads_may_answer_while_the_queue_works),
        TEST(a_timer_that_is_set_elsewhere_wakes_the_queues_thread),
        TEST_OWN_SERVER(what_a_deadline_defers_on_its_queue_is_run),
        cmocka_unit_test(a_server_ends_while_others_answer_for_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
