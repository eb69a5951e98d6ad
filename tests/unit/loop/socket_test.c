/* Sockets on the loop, the caller-runs tasks that come with them, and lookups. */
#include "test.h"

#include <semaphore.h>
#include <signal.h>
#include <sys/socket.h>

#include "net/resolver.h"
#include "loop/socket.h"
#include "os/future.h"
#include "os/os.h"

static struct chassis_loop *loop;
static struct chassis_executor *ex;

static struct end {
    struct chassis_socket socket;
    int other_fd;
    _Atomic unsigned bytes;
} ends[2];

static void read_byte(struct chassis_socket *socket, unsigned events)
{
    char byte;
    chassis_container_of(socket, struct end, socket)->bytes += read(socket->fd, &byte, 1) == 1;
}

static void watch_all(void *events)
{
    for (unsigned i = 0; i < 2; i++) {
        (void)chassis_socket_watch(loop, &ends[i].socket, events != NULL ? *(unsigned *)events : 0);
    }
}

static void watch_reads(void)
{
    chassis_os_call(ex, watch_all, &(unsigned){CHASSIS_SOCKET_READ});
}

static int setup(void **state)
{
    assert_ok(chassis_loop_start("test-loop", &loop, NULL));
    ex = chassis_loop_executor(loop);
    for (unsigned i = 0; i < 2; i++) {
        int fds[2];
        assert_ok(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds));
        ends[i] = (struct end){.socket = {.fd = fds[0], .ready = read_byte}, .other_fd = fds[1]};
    }
    return 0;
}

static int teardown(void **state)
{
    chassis_os_call(ex, watch_all, NULL);
    chassis_loop_stop(loop);
    for (unsigned i = 0; i < 2; i++) {
        close(ends[i].socket.fd);
        close(ends[i].other_fd);
    }
    return 0;
}

static void a_socket_is_reported_while_it_has_bytes(void **state)
{
    watch_reads();
    assert_int_equal(write(ends[0].other_fd, "abc", 3), 3);
    test_wait_until(ends[0].bytes == 3);
}

static void stop_all(struct chassis_socket *socket, unsigned events)
{
    read_byte(socket, events);
    watch_all(NULL);
}

static void a_socket_that_is_no_longer_watched_gets_no_late_report(void **state)
{
    for (unsigned i = 0; i < 2; i++) {
        ends[i].socket.ready = stop_all;
        assert_int_equal(write(ends[i].other_fd, "a", 1), 1);
    }
    watch_reads();
    test_wait_until(ends[0].bytes + ends[1].bytes != 0);
    chassis_os_call(ex, watch_all, NULL);
    assert_int_equal(ends[0].bytes + ends[1].bytes, 1);
}

static struct {
    struct chassis_executor *disk;
    struct chassis_task sync;
    struct chassis_timer timer;
    pthread_t loop_thread;
    sem_t back;
    _Atomic bool hangs, fired, signalled;
    _Atomic unsigned elsewhere;
} hang;

static void block_signal(void)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGUSR1);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
}

static void on_signal(int signal, void *data)
{
    hang.signalled = true;
}

static void sync_run(struct chassis_task *task)
{
    if (!pthread_equal(pthread_self(), hang.loop_thread)) {
        hang.elsewhere++; /* the disk's thread was not idle yet */
        return;
    }
    block_signal(); /* a thread that waits for the disk takes none */
    hang.hangs = true;
    sem_wait(&hang.back);
}

static void start_sync(void *data)
{
    hang.loop_thread = pthread_self();
    chassis_dispatch(hang.disk, &hang.sync);
}

static bool sync_hangs(void)
{
    unsigned before = hang.elsewhere;
    chassis_os_call(ex, start_sync, NULL);
    test_wait_until(hang.hangs || hang.elsewhere != before);
    return hang.hangs;
}

static void fire(struct chassis_timer *timer)
{
    hang.fired = true;
}

static void arm(void *data)
{
    chassis_post_after(ex, &hang.timer, CHASSIS_NS_PER_MS);
}

static void the_loop_goes_on_while_a_task_on_its_thread_hangs(void **state)
{
    hang.sync.run = sync_run;
    hang.timer.run = fire;
    sem_init(&hang.back, 0, 0);
    assert_ok(chassis_os_thread_start("disk", &hang.disk));
    block_signal();
    assert_ok(chassis_loop_on_signal(loop, SIGUSR1, on_signal, NULL, NULL));
    watch_reads();
    test_wait_until(sync_hangs());
    chassis_os_call(ex, arm, NULL);
    assert_int_equal(write(ends[1].other_fd, "a", 1), 1);
    test_wait_until(hang.fired && ends[1].bytes == 1);
    assert_ok(kill(getpid(), SIGUSR1));
    test_wait_until(hang.signalled);
    sem_post(&hang.back);
    chassis_os_thread_stop(hang.disk);
}

static _Atomic unsigned port_found, answers;

static void on_found(void *data, const struct net_answer *found)
{
    port_found = found->n != 0 ? host_port_of_socket(&found->list[0].any).port : 0;
    answers++;
}

static void look_up(void *data)
{
    struct host_port name = {.host = "localhost", .port = 80};
    net_lookup_cancel(net_lookup_start(ex, &name, on_found, NULL));
    name.port = 81;
    net_lookup_start(ex, &name, on_found, NULL);
}

static void a_name_is_looked_up_unless_that_is_cancelled(void **state)
{
    struct net_addresses found;
    assert_true(net_lookup_numeric(&(struct host_port){.host = "::1", .port = 1}, &found));
    assert_false(net_lookup_numeric(&(struct host_port){.host = "localhost"}, &found));
    chassis_os_call(ex, look_up, NULL);
    test_wait_until(answers != 0);
    assert_int_equal(port_found, 81);
}

static void a_thread_waits_for_a_name_but_not_for_an_address(void **state)
{
    struct net_answer answer;
    struct host_port name = {.host = "localhost", .port = 80}, ip = {.host = "::1", .port = 81};
    uint64_t until_ns = chassis_os_monotonic_ns() + 60 * CHASSIS_NS_PER_S;
    assert_int_equal(net_lookup_wait(&name, until_ns, &answer, NULL), 0);
    assert_int_equal(host_port_of_socket(&answer.list[0].any).port, 80);
    net_answer_fini(&answer);
    assert_int_equal(net_lookup_wait(&ip, 0, &answer, NULL), 0);
    assert_string_equal(host_port_of_socket(&answer.list[0].any).host, "::1");
    net_answer_fini(&answer);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_socket_is_reported_while_it_has_bytes, setup, teardown),
        cmocka_unit_test_setup_teardown(a_socket_that_is_no_longer_watched_gets_no_late_report,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(the_loop_goes_on_while_a_task_on_its_thread_hangs, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_name_is_looked_up_unless_that_is_cancelled, setup,
                                        teardown),
        cmocka_unit_test(a_thread_waits_for_a_name_but_not_for_an_address),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
