/* Calls to many peers at once have a limit in number and in time. */
#include "test.h"

#include <netinet/in.h>
#include <unistd.h>

#include "console/survey/peers.h"
#include "draft/process/v1/process.chassis.h"
#include "os/os.h"

enum { QUESTIONS = 600 };

/* The calls to a listener that never accepts take longer than there is time to begin them. */
static void what_is_not_begun_in_time_is_skipped(void **state)
{
    static const Draft__Process__V1__LookRequest look = DRAFT__PROCESS__V1__LOOK_REQUEST__INIT;
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof at;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_ok(bind(fd, (struct sockaddr *)&at, len));
    assert_ok(listen(fd, 16));
    assert_ok(getsockname(fd, (struct sockaddr *)&at, &len));
    struct survey_peers peers = {.options = &(struct survey_options){.timeout_ms = 1000}};
    struct survey_peer *peer = survey_peer(&peers, test_printf("127.0.0.1:%u", ntohs(at.sin_port)));
    struct survey_question *q = test_alloc(QUESTIONS * sizeof *q);
    for (size_t i = 0; i < QUESTIONS; i++) {
        q[i] = (struct survey_question){
            .peer = peer, .method = &process_service_look_method, .request = &look};
    }
    survey_ask(&peers, q, QUESTIONS, chassis_os_monotonic_ns() + 500 * CHASSIS_NS_PER_MS,
               test_arena());
    for (size_t i = 0; i < QUESTIONS; i++) {
        assert_true(q[i].code != 0 && q[i].failure[0] != '\0');
    }
    assert_true(q[QUESTIONS - 1].skipped);
    assert_null(peer->client);
    survey_peers_fini(&peers);
    close(fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(what_is_not_begun_in_time_is_skipped)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
