#include "test.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>

#include "loop/loop.h"
#include "lib/system.h"
#include "os/os.h"

static int setup(void **state)
{
    struct chassis_loop *loop = NULL;
    assert_ok(chassis_loop_start("test-loop", &loop, NULL));
    *state = loop;
    return 0;
}
static int teardown(void **state)
{
    chassis_loop_stop(*state);
    return 0;
}

struct numbered {
    struct chassis_task task;
    unsigned number, *next;
    bool *in_order;
    atomic_uint *done;
};
static void run_numbered(struct chassis_task *task)
{
    struct numbered *n = chassis_container_of(task, struct numbered, task);
    *n->in_order = *n->in_order && n->number == (*n->next)++;
    ++*n->done;
}
static void tasks_run_in_the_order_posted(void **state)
{
    struct chassis_executor *ex = chassis_loop_executor(*state);
    enum { N = 10000 };
    atomic_uint done = 0;
    struct numbered *tasks = calloc(N, sizeof *tasks);
    unsigned next = 0;
    bool in_order = true;
    for (unsigned i = 0; i < N; i++) {
        tasks[i] = (struct numbered){{.run = run_numbered}, i, &next, &in_order, &done};
        chassis_post(ex, &tasks[i].task);
    }
    test_wait_until(done >= N);
    assert_true(in_order);
    free(tasks);
}

struct counter {
    struct chassis_task task;
    unsigned *count;
};
static void run_counter(struct chassis_task *task)
{
    (*chassis_container_of(task, struct counter, task)->count)++;
}
struct poster {
    struct chassis_executor *ex;
    struct counter tasks[500];
};
static void *post_many(void *data)
{
    struct poster *p = data;
    for (unsigned i = 0; i < 500; i++) {
        chassis_post(p->ex, &p->tasks[i].task);
    }
    return NULL;
}
static void nothing_posted_by_many_threads_is_lost_when_the_loop_stops(void **state)
{
    struct chassis_loop *loop = NULL;
    assert_ok(chassis_loop_start("many", &loop, NULL));
    unsigned count = 0;
    struct poster posters[4];
    for (unsigned t = 0; t < 4; t++) {
        posters[t].ex = chassis_loop_executor(loop);
        for (unsigned i = 0; i < 500; i++) {
            posters[t].tasks[i] = (struct counter){{.run = run_counter}, &count};
        }
    }
    test_join(test_spawn(4, post_many, posters, sizeof *posters));
    chassis_loop_stop(loop);
    assert_int_equal(count, 2000);
}

struct turn {
    struct chassis_task first, second, batch;
    struct chassis_executor *ex;
    char trace[8];
    atomic_uint done;
};
static void mark(struct turn *t, char c)
{
    t->trace[strlen(t->trace)] = c;
}
static void turn_batch(struct chassis_task *task)
{
    struct turn *t = chassis_container_of(task, struct turn, batch);
    mark(t, 'B');
    t->done++;
}
static void turn_second(struct chassis_task *task)
{
    struct turn *t = chassis_container_of(task, struct turn, second);
    mark(t, '2');
    chassis_defer(t->ex, &t->batch);
}
static void turn_first(struct chassis_task *task)
{
    struct turn *t = chassis_container_of(task, struct turn, first);
    mark(t, '1');
    chassis_defer(t->ex, &t->batch);
}
static int post_both(void *data)
{
    struct turn *t = data;
    chassis_post(t->ex, &t->first);
    chassis_post(t->ex, &t->second);
    return 0;
}
static void deferred_work_runs_once_after_everything_queued_in_the_turn(void **state)
{
    struct turn t = {.first.run = turn_first, .second.run = turn_second, .batch.run = turn_batch};
    t.ex = chassis_loop_executor(*state);
    chassis_loop_call(*state, post_both, &t); /* from the loop: both stand in one turn's inbox */
    test_wait_until(t.done >= 1);
    assert_string_equal(t.trace, "12B");
}

struct ticking {
    struct chassis_timer timers[3];
    struct chassis_executor *ex;
    uint64_t begun_ns, rang_ns[3];
    char order[4];
    atomic_uint done;
};
static struct ticking *ticking;
static void ring(struct chassis_timer *timer)
{
    size_t i = (size_t)(timer - ticking->timers);
    ticking->rang_ns[i] = chassis_now_ns(ticking->ex);
    ticking->order[strlen(ticking->order)] = (char)('0' + i);
    ticking->done++;
}
static int arm_timers(void *data)
{
    struct ticking *t = data;
    t->begun_ns = chassis_now_ns(t->ex);
    chassis_post_after(t->ex, &t->timers[0], 30 * CHASSIS_NS_PER_MS);
    chassis_post_after(t->ex, &t->timers[1], 3 * CHASSIS_NS_PER_MS);
    chassis_post_after(t->ex, &t->timers[2], 500);
    chassis_post_after(t->ex, &t->timers[2], 12 * CHASSIS_NS_PER_MS); /* re-armed */
    return 0;
}
static void timers_ring_in_order_and_never_early(void **state)
{
    struct ticking t = {.timers = {{.run = ring}, {.run = ring}, {.run = ring}},
                        .ex = chassis_loop_executor(*state)};
    ticking = &t;
    chassis_loop_call(*state, arm_timers, &t);
    test_wait_until(t.done >= 3);
    assert_string_equal(t.order, "120");
    assert_true(t.rang_ns[0] - t.begun_ns >= 30 * CHASSIS_NS_PER_MS);
    assert_true(t.rang_ns[1] - t.begun_ns >= 3 * CHASSIS_NS_PER_MS);
    assert_true(t.rang_ns[2] - t.begun_ns >= 12 * CHASSIS_NS_PER_MS);
}

static int arm_and_cancel(void *data)
{
    struct ticking *t = data;
    for (int i = 0; i < 3; i++) {
        chassis_post_after(t->ex, &t->timers[i], (uint64_t)(i + 1) * CHASSIS_NS_PER_MS);
    }
    chassis_cancel(t->ex, &t->timers[0]);
    chassis_cancel(t->ex, &t->timers[2]);
    chassis_cancel(t->ex, &t->timers[2]); /* not armed: left alone */
    chassis_post_after(t->ex, &t->timers[2], 10 * CHASSIS_NS_PER_MS);
    return 0;
}
static void a_cancelled_timer_never_rings(void **state)
{
    struct ticking t = {.timers = {{.run = ring}, {.run = ring}, {.run = ring}},
                        .ex = chassis_loop_executor(*state)};
    ticking = &t;
    chassis_loop_call(*state, arm_and_cancel, &t);
    test_wait_until(t.done >= 2);
    assert_string_equal(t.order, "12");
}

static void on_usr1(int signal, void *data)
{
    ++*(atomic_uint *)data;
}
static void a_signal_reaches_its_callback(void **state)
{
    atomic_uint done = 0;
    assert_int_equal(chassis_loop_on_signal(*state, SIGUSR1, on_usr1, &done, NULL), 0);
    kill(getpid(), SIGUSR1);
    test_wait_until(done >= 1);
    kill(getpid(), SIGUSR1);
    test_wait_until(done >= 2);
}

struct run {
    struct chassis_loop *loop;
    const char *const *argv;
    const char *const *environment;
    struct chassis_child *child;
    struct chassis_buf *out, *err;
    unsigned n_lines;
    int exit_code, signal;
    struct chassis_error error;
    bool kill_at_line;
    bool slow; /* each line takes 5 ms, as when it is copied to a slow terminal */
    atomic_uint done;
};
static void on_line(struct chassis_child *child, enum chassis_child_stream stream,
                    struct chassis_view line, void *data)
{
    struct run *r = data;
    struct chassis_buf *to = stream == CHASSIS_CHILD_STDOUT ? r->out : r->err;
    chassis_buf_append_view(to, line);
    chassis_buf_append_byte(to, '|');
    r->n_lines++;
    if (r->slow) {
        poll(NULL, 0, 5);
    }
    if (r->kill_at_line) {
        chassis_child_kill(child, SIGTERM);
    }
}
static void on_exited(struct chassis_child *child, int exit_code, int signal, void *data)
{
    struct run *r = data;
    r->exit_code = exit_code;
    r->signal = signal;
    r->done++;
}
static int spawn_it(void *data)
{
    struct run *r = data;
    struct chassis_child_options options = {
        .argv = r->argv,
        .environment = r->environment,
        .own_group = true,
        .line = on_line,
        .exited = on_exited,
        .data = r,
    };
    r->out = test_buf();
    r->err = test_buf();
    return chassis_child_spawn(r->loop, &options, &r->child, &r->error);
}
static void a_childs_output_comes_in_lines_and_then_its_exit_code(void **state)
{
    const char *const argv[] = {"sh", "-c", "echo one; echo; echo $X >&2; printf tail; exit 7",
                                NULL};
    const char *const environment[] = {"X=from-env", "PATH=/bin:/usr/bin", NULL};
    struct run r = {.loop = *state, .argv = argv, .environment = environment};
    assert_ok(chassis_loop_call(*state, spawn_it, &r));
    test_wait_until(r.done >= 1);
    assert_int_equal(r.exit_code, 7);
    assert_int_equal(r.signal, 0);
    assert_string_equal(r.out->data, "one||tail|");
    assert_string_equal(r.err->data, "from-env|");
}
static void a_very_long_line_comes_in_pieces_and_nothing_is_lost(void **state)
{
    const char *const argv[] = {"sh", "-c", "head -c 50000 /dev/zero | tr '\\0' x; echo; echo end",
                                NULL};
    struct run r = {.loop = *state, .argv = argv};
    assert_ok(chassis_loop_call(*state, spawn_it, &r));
    test_wait_until(r.done >= 1);
    size_t x = 0;
    for (size_t i = 0; i < r.out->len; i++) {
        x += r.out->data[i] == 'x';
    }
    assert_int_equal(x, 50000);
    assert_int_equal(r.n_lines, 50000 / CHASSIS_CHILD_LINE_MAX + 2);
}
static void a_slow_reader_gets_all_that_a_child_has_written(void **state)
{
    /* The second script leaves a descendant that keeps the pipes open. */
    static const char *const scripts[] = {"", "sleep 1000 & echo $! >&2;"};
    for (size_t i = 0; i < TEST_COUNT(scripts); i++) {
        const char *const argv[] = {
            "sh", "-c",
            test_printf(
                "%s seq -f %%01000.0f 400 | dd bs=1M iflag=fullblock status=none; printf end",
                scripts[i]),
            NULL};
        struct run r = {.loop = *state, .argv = argv, .slow = true};
        assert_ok(chassis_loop_call(*state, spawn_it, &r));
        test_wait_until(r.done >= 1);
        if (r.err->len != 0) {
            kill((pid_t)strtol((const char *)r.err->data, NULL, 10), SIGKILL);
        }
        assert_int_equal(r.out->len, 400 * 1001 + 4);
        assert_string_equal(r.out->data + r.out->len - 8, "400|end|");
    }
}
static void a_child_can_be_signalled_with_its_whole_group(void **state)
{
    const char *const argv[] = {"sh", "-c", "sleep 1000 & echo ready; wait", NULL};
    struct run r = {.loop = *state, .argv = argv, .kill_at_line = true};
    assert_ok(chassis_loop_call(*state, spawn_it, &r));
    test_wait_until(r.done >= 1);
    assert_int_equal(r.signal, SIGTERM);
}
static void a_program_that_is_not_there_is_a_clear_error(void **state)
{
    const char *const argv[] = {"/no/such/program", NULL};
    struct run r = {.loop = *state, .argv = argv};
    assert_int_equal(chassis_loop_call(*state, spawn_it, &r), -ENOENT);
    assert_string_equal(r.error.text, "start '/no/such/program': No such file or directory");
}
static void stopping_the_loop_kills_what_still_runs(void **state)
{
    struct chassis_loop *loop = NULL;
    assert_ok(chassis_loop_start("stopping", &loop, NULL));
    const char *const argv[] = {"sleep", "1000", NULL};
    struct run r = {.loop = loop, .argv = argv};
    assert_ok(chassis_loop_call(loop, spawn_it, &r));
    pid_t pid = chassis_child_pid(r.child);
    chassis_loop_stop(loop);
    assert_int_equal(kill(pid, 0), -1);
    assert_int_equal(errno, ESRCH);
}

struct probing {
    struct chassis_loop *loop;
    const char *address;
    uint64_t timeout_ms, answered_ns;
    int status;
    atomic_uint done;
};
static void on_probe(int status, void *data)
{
    struct probing *p = data;
    p->status = status;
    p->answered_ns = chassis_os_monotonic_ns();
    p->done++;
}
static int begin_probe(void *data)
{
    struct probing *p = data;
    return chassis_loop_probe_tcp(p->loop, p->address, p->timeout_ms, on_probe, p, NULL);
}
static void a_probe_tells_an_open_port_from_a_closed_one(void **state)
{
    struct sockaddr_in addr;
    int fd = test_listen(1, &addr);
    struct probing p = {.loop = *state,
                        .address = test_printf("localhost:%d", ntohs(addr.sin_port)),
                        .timeout_ms = 5000,
                        .status = 1};
    assert_ok(chassis_loop_call(*state, begin_probe, &p));
    test_wait_until(p.done >= 1);
    assert_int_equal(p.status, 0);
    close(fd);
    assert_ok(chassis_loop_call(*state, begin_probe, &p));
    test_wait_until(p.done >= 2);
    assert_int_equal(p.status, -ECONNREFUSED);
    p.address = "example.org:80";
    assert_int_equal(chassis_loop_call(*state, begin_probe, &p), CHASSIS_INVALID_ARGUMENT);
}
/* The queue of the port is full, so that nobody answers; the loop has slept for longer than the
 * probe may take. */
static void a_probe_waits_its_time_also_on_a_loop_that_was_asleep(void **state)
{
    enum { ASLEEP_MS = 300, TIMEOUT_MS = 200, FULL = 4 };
    struct sockaddr_in addr;
    int fd = test_listen(0, &addr), callers[FULL];
    char *address = test_printf("127.0.0.1:%d", ntohs(addr.sin_port));
    for (unsigned i = 0; i < FULL; i++) {
        callers[i] = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
        (void)connect(callers[i], (struct sockaddr *)&addr, sizeof addr);
    }
    poll(NULL, 0, ASLEEP_MS);
    struct probing p = {.loop = *state, .address = address, .timeout_ms = TIMEOUT_MS};
    uint64_t begin = chassis_os_monotonic_ns();
    assert_ok(chassis_loop_call(*state, begin_probe, &p));
    test_wait_until(p.done >= 1);
    uint64_t took = p.answered_ns - begin;
    assert_int_equal(p.status, CHASSIS_DEADLINE_EXCEEDED);
    assert_true(took >= (TIMEOUT_MS - 1) * CHASSIS_NS_PER_MS); /* libuv's time is rounded down */
    for (unsigned i = 0; i < FULL; i++) {
        close(callers[i]);
    }
    close(fd);
}

static void start_and_stop(void *data)
{
    struct chassis_loop *loop = NULL;
    struct chassis_error err = {0};
    if (chassis_loop_start("faulty", &loop, &err) != 0) {
        assert_null(loop);
        assert_true(strncmp(err.text, "start event loop 'faulty': ", 27) == 0);
        return;
    }
    const char *const argv[] = {"true", NULL};
    struct run r = {.loop = loop, .argv = argv};
    int rc = chassis_loop_call(loop, spawn_it, &r);
    if (rc == 0) {
        test_wait_until(r.done >= 1);
    } else {
        assert_int_equal(rc, -EAGAIN);
    }
    chassis_loop_stop(loop);
}
static void every_failure_on_the_way_up_is_reported_and_leaks_nothing(void **state)
{
    assert_int_equal(test_each_fault("loop.", start_and_stop, NULL), 4);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    /* As the runtime does: watched signals are blocked everywhere but on the loop. */
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGUSR1);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
    const struct CMUnitTest tests[] = {
        TEST(tasks_run_in_the_order_posted),
        cmocka_unit_test(nothing_posted_by_many_threads_is_lost_when_the_loop_stops),
        TEST(deferred_work_runs_once_after_everything_queued_in_the_turn),
        TEST(timers_ring_in_order_and_never_early),
        TEST(a_cancelled_timer_never_rings),
        TEST(a_signal_reaches_its_callback),
        TEST(a_childs_output_comes_in_lines_and_then_its_exit_code),
        TEST(a_very_long_line_comes_in_pieces_and_nothing_is_lost),
        TEST(a_slow_reader_gets_all_that_a_child_has_written),
        TEST(a_child_can_be_signalled_with_its_whole_group),
        TEST(a_program_that_is_not_there_is_a_clear_error),
        cmocka_unit_test(stopping_the_loop_kills_what_still_runs),
        TEST(a_probe_waits_its_time_also_on_a_loop_that_was_asleep),
        TEST(a_probe_tells_an_open_port_from_a_closed_one),
        cmocka_unit_test(every_failure_on_the_way_up_is_reported_and_leaks_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
