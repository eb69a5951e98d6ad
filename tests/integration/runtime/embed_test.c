/* The chassis on a thread of a program that owns the process. */
#include "tests/test.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <semaphore.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <chassis/embed.h>

#include "examples/echo/v1/echo.chassis.h"

static struct chassis_error err;
static sem_t entered, released;

static void hang(void)
{
    sem_post(&entered);
    sem_wait(&released);
}

static void speak(struct chassis_call *call, const Examples__Echo__V1__SpeakRequest *req)
{
    hang();
    chassis_call_fail(call, CHASSIS_ABORTED, "released");
}

/* `flag` may be NULL. */
static struct chassis *make_service(const char *flag)
{
    static const struct echo_handlers handlers = {.speak = speak};
    static const char *argv[] = {"embedded", "--service.network.bind_port=0",
                                 "--service.drain_grace=100ms", NULL, NULL};
    argv[3] = flag;
    struct chassis *c = chassis_new("embedded", 3 + (flag != NULL), (char **)(uintptr_t)argv);
    chassis_with_rpc_handler(c, echo_service(&handlers, NULL));
    return c;
}

/* Lets an abandoned chassis end, and shows that another can follow it. */
static void release_and_start_again(void)
{
    assert_int_equal(chassis_embed_start(make_service(NULL), 0, &err), CHASSIS_FAILED_PRECONDITION);
    sem_post(&released);
    struct chassis *c;
    for (int i = 0; chassis_embed_start(c = make_service(NULL), 0, &err) != 0; i++) {
        assert_true(i < 6000);
        poll(NULL, 0, 10);
    }
    assert_ok(chassis_embed_stop(c, &err));
}

static int open_service_manager(void)
{
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    socklen_t len = sizeof at;
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0);
    assert_ok(bind(fd, (struct sockaddr *)&at, sizeof at.sun_family)); /* any abstract name */
    assert_ok(getsockname(fd, (struct sockaddr *)&at, &len));
    setenv("NOTIFY_SOCKET", test_printf("@%s", at.sun_path + 1), 1);
    return fd;
}

static void the_process_stays_as_it_was(void **state)
{
    struct sigaction before[SIGSYS + 1], now;
    struct rlimit files_before, files;
    sigset_t mask_before, mask;
    int manager = open_service_manager();
    for (int i = 1; i <= SIGSYS; i++) {
        sigaction(i, NULL, &before[i]);
    }
    pthread_sigmask(SIG_BLOCK, NULL, &mask_before);
    getrlimit(RLIMIT_NOFILE, &files_before);
    struct chassis *c = make_service(NULL);
    assert_ok(chassis_embed_start(c, 0, &err));
    assert_true(chassis_embed_is_running(c));
    pthread_sigmask(SIG_BLOCK, NULL, &mask);
    for (int i = 1; i <= SIGSYS; i++) {
        sigaction(i, NULL, &now);
        assert_true(now.sa_handler == before[i].sa_handler);
        assert_int_equal(sigismember(&mask, i), sigismember(&mask_before, i));
    }
    getrlimit(RLIMIT_NOFILE, &files);
    assert_int_equal(files.rlim_cur, files_before.rlim_cur);
    chassis_stop(c);
    for (int i = 0; chassis_embed_is_running(c); i++) {
        assert_true(i < 6000);
        poll(NULL, 0, 10);
    }
    assert_ok(chassis_embed_stop(c, NULL));
    assert_int_equal(recv(manager, &now, sizeof now, 0), -1);
    close(manager);
}

static int refuse_start(struct chassis *c, void *data, struct chassis_error *why)
{
    return chassis_error_set(why, CHASSIS_NOT_FOUND, "no device");
}

static void a_failed_start_is_an_error(void **state)
{
    assert_int_equal(chassis_embed_start(make_service("--no.such=1"), 0, &err), CHASSIS_CONFIG);
    assert_non_null(strstr(err.text, "no.such"));
    assert_int_equal(chassis_embed_start(make_service("--version"), 0, NULL), CHASSIS_CANCELLED);
    struct chassis *c = chassis_new("embedded", 0, NULL);
    chassis_with_runner(c, &(struct chassis_runner){.start = refuse_start});
    assert_int_equal(chassis_embed_start(c, 0, &err), CHASSIS_NOT_FOUND);
    assert_non_null(strstr(err.text, "no device"));
}

/* It must be the first start of the process, in which libuv sets itself up. */
static void a_lack_of_descriptors_is_an_error(void **state)
{
    struct rlimit before;
    getrlimit(RLIMIT_NOFILE, &before);
    int lowest = dup(STDERR_FILENO);
    close(lowest);
    for (rlim_t n = 1; n < 8; n++) {
        struct chassis *c = make_service(NULL);
        assert_ok(setrlimit(RLIMIT_NOFILE, &(struct rlimit){(rlim_t)lowest + n, before.rlim_max}));
        int rc = chassis_embed_start(c, 0, &err);
        assert_ok(setrlimit(RLIMIT_NOFILE, &before));
        assert_int_equal(rc, -EMFILE);
    }
    assert_int_equal(close(lowest), -1);
}

static void closed_standard_descriptors_are_filled(void **state)
{
    int kept[3];
    for (int fd = 0; fd < 3; fd++) {
        kept[fd] = fcntl(fd, F_DUPFD_CLOEXEC, 3);
        close(fd);
    }
    struct chassis *c = make_service(NULL);
    int started = chassis_embed_start(c, 0, &err), n_devices = 0;
    int stopped = started == 0 ? chassis_embed_stop(c, &err) : 0;
    for (int fd = 0; fd < 3; fd++) {
        struct stat st;
        n_devices += fstat(fd, &st) == 0 && S_ISCHR(st.st_mode);
        dup2(kept[fd], fd);
        close(kept[fd]);
    }
    assert_ok(started);
    assert_ok(stopped);
    assert_int_equal(n_devices, 3);
}

static int hang_in_start(struct chassis *c, void *data, struct chassis_error *why)
{
    hang();
    return 0;
}

/* On a slow machine the time may be over before the boot has come to the runner. */
static void a_start_that_hangs_is_abandoned(void **state)
{
    int rc = 0;
    for (uint64_t ms = 200; sem_trywait(&entered) != 0; ms += 10) {
        struct chassis *c = make_service(NULL);
        chassis_with_runner(c, &(struct chassis_runner){.prepare = hang_in_start});
        int result = chassis_embed_start(c, ms, &err);
        rc = result != CHASSIS_FAILED_PRECONDITION ? result : rc;
        assert_true(ms < 60000);
        poll(NULL, 0, 10);
    }
    assert_int_equal(rc, CHASSIS_DEADLINE_EXCEEDED);
    release_and_start_again();
}

static void a_handler_that_hangs_does_not_end_the_process(void **state)
{
    const Examples__Echo__V1__SpeakRequest req = EXAMPLES__ECHO__V1__SPEAK_REQUEST__INIT;
    const struct chassis_call_options options = {.timeout_ms = 120000};
    struct chassis *c = make_service(NULL);
    struct chassis_client *client;
    assert_ok(chassis_embed_start(c, 0, &err));
    assert_ok(chassis_client(c, chassis_rpc_address(c), &client, &err));
    echo_speak(client, &req, &options, NULL, NULL);
    sem_wait(&entered);
    assert_int_equal(chassis_embed_stop(c, &err), CHASSIS_DEADLINE_EXCEEDED);
    release_and_start_again();
}

static void hang_in_background(struct chassis *c, void *data)
{
    hang();
}

static void nor_does_background_work(void **state)
{
    struct chassis *c = make_service(NULL);
    chassis_with_runner(c, &(struct chassis_runner){.ready = hang_in_background});
    assert_ok(chassis_embed_start(c, 0, &err));
    sem_wait(&entered);
    assert_int_equal(chassis_embed_stop(c, &err), CHASSIS_DEADLINE_EXCEEDED);
    release_and_start_again();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lack_of_descriptors_is_an_error),
        cmocka_unit_test(the_process_stays_as_it_was),
        cmocka_unit_test(closed_standard_descriptors_are_filled),
        cmocka_unit_test(a_failed_start_is_an_error),
        cmocka_unit_test(a_start_that_hangs_is_abandoned),
        cmocka_unit_test(a_handler_that_hangs_does_not_end_the_process),
        cmocka_unit_test(nor_does_background_work),
    };
    sem_init(&entered, 0, 0);
    sem_init(&released, 0, 0);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
