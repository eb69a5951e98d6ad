/* An agent whose calls the test answers. */
#include "extension/agent.h"
#include "extension/proto.h"
#include "loop/loop.h"
#include "test.h"

static struct {
    const struct chassis_method *method;
    chassis_reply_cb done;
    void *data;
} last_call;

__typeof__(chassis_client_call) __wrap_chassis_client_call;
__typeof__(chassis_client_cancel) __wrap_chassis_client_cancel;

void __wrap_chassis_client_call(struct chassis_client *client, const struct chassis_method *method,
                                const void *request, const struct chassis_call_options *options,
                                chassis_reply_cb done, void *data)
{
    last_call.method = method;
    last_call.done = done;
    last_call.data = data;
}

/* It always comes too late. */
void __wrap_chassis_client_cancel(struct chassis_client *client, uint64_t id)
{
}

static bool closed;

static void on_closed(void *data)
{
    closed = true;
}

static int open_and_close(void *executor)
{
    struct chassis_agent_options options = {.extension.name = "pdf", .executor = executor};
    struct chassis_agent *agent;
    int rc = chassis_agent_open(&options, &agent, NULL);
    if (rc == 0) {
        chassis_agent_close(agent, 60000, on_closed, NULL);
    }
    return rc;
}

static int answer(void *message)
{
    last_call.done(&(struct chassis_reply){.message = message}, last_call.data);
    return 0;
}

static void a_job_that_arrives_during_the_close_is_kept(void **state)
{
    struct chassis_loop *loop;
    assert_ok(chassis_loop_start("agent", &loop, NULL));
    assert_ok(chassis_loop_call(loop, open_and_close, chassis_loop_executor(loop)));

    EXT(Job) job = EXT_INIT(JOB);
    EXT(TakeResponse) taken = EXT_INIT(TAKE_RESPONSE);
    taken.jobs = (EXT(Job) *[]){&job};
    taken.n_jobs = 1;
    assert_ok(chassis_loop_call(loop, answer, &taken));
    assert_string_equal(last_call.method->name, "Beat");
    assert_false(closed);

    EXT(Attempt) attempt = EXT_INIT(ATTEMPT);
    EXT(BeatResponse) beaten = EXT_INIT(BEAT_RESPONSE);
    beaten.stop = (EXT(Attempt) *[]){&attempt};
    beaten.n_stop = 1;
    assert_ok(chassis_loop_call(loop, answer, &beaten));
    assert_true(closed);
    chassis_loop_stop(loop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_job_that_arrives_during_the_close_is_kept),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
