/* WebSockets in the test kit, where each seed orders the threads in another way. */
#include <chassis/test.h>

#include "sockets.h"

static const char *const paths[] = {"/worker", "/queue", "/loop", NULL};

static void messages_come_back_in_order(struct chassis_test *t)
{
    static const uint8_t large[70000] = {0xff};
    for (const char *const *path = paths; *path != NULL; path++) {
        struct chassis_test_socket *s = chassis_test_socket_open(t, *path, 101);
        chassis_test_socket_send(t, s, "{\"a\":1,\"b\":2}");
        chassis_test_socket_send_binary(t, s, chassis_view(large, sizeof large));
        chassis_test_socket_send(t, s, "!latin1");
        chassis_test_socket_receive(t, s, "{\"b\":2}");
        chassis_test_check(t, chassis_view_eq(chassis_test_socket_receive_binary(t, s),
                                              chassis_view(large, sizeof large)));
        chassis_test_socket_receive(t, s, "INVALID_ARGUMENT");
    }
}

static void closed_runs_once_and_last(struct chassis_test *t)
{
    static const struct {
        const char *command; /* NULL: the client closes */
        unsigned code;
    } ends[] = {{NULL, 4001},          {NULL, 1005},       {"!close 4002 bye", 4002},
                {"!close 1006", 1011}, {"!finish", 1000},  {"!fail 7", 1008},
                {"!fail 14", 1013},    {"!fail 13", 1011}, {"!answer", 1011}};
    struct chassis_test_socket *log = chassis_test_socket_open(t, "/?do=subscribe+closed", 101);
    for (const char *const *path = paths; *path != NULL; path++) {
        for (size_t i = 0; i < sizeof ends / sizeof ends[0]; i++) {
            struct chassis_test_socket *s = chassis_test_socket_open(t, *path, 101);
            chassis_test_socket_send(t, s, "first");
            chassis_test_socket_send(t, s, ends[i].command != NULL ? ends[i].command : "second");
            if (ends[i].command != NULL) {
                chassis_test_socket_receive(t, s, "first");
                chassis_test_socket_closed(t, s, ends[i].code);
            } else {
                chassis_test_socket_close(t, s, ends[i].code);
                chassis_test_socket_receive(t, s, "first");
                chassis_test_socket_receive(t, s, "second");
            }
            chassis_test_socket_receive(t, log, chassis_test_format(t, "%u after 2", ends[i].code));
        }
        chassis_test_socket_close(t, chassis_test_socket_open(t, *path, 101), 1006);
        chassis_test_socket_receive(t, log, "1006 after 0");
        chassis_test_socket_open(t, chassis_test_format(t, "%s?do=fail+5", *path), 404);
        chassis_test_socket_receive(t, log, "1006 after 0");
        struct chassis_test_socket *s = chassis_test_socket_open(t, *path, 101);
        chassis_test_socket_send(t, s, "!hold");
        chassis_test_socket_receive(t, s, "held");
        chassis_test_socket_send(t, log, "!abort");
        chassis_test_socket_receive(t, log, "1008 after 1");
    }
}

static void topics_reach_their_subscribers(struct chassis_test *t)
{
    struct chassis_test_socket *a = chassis_test_socket_open(t, "/queue?do=subscribe+all", 101);
    struct chassis_test_socket *b = chassis_test_socket_open(t, "/loop?do=subscribe+all", 101);
    chassis_test_socket_send(t, a, "!subscribe all");
    chassis_test_socket_send(t, a, "!publish one");
    chassis_test_socket_send(t, a, "!unsubscribe all");
    chassis_test_socket_send(t, a, "!publish two");
    chassis_test_socket_send(t, a, "end");
    chassis_test_socket_receive(t, a, "one");
    chassis_test_socket_receive(t, a, "end");
    chassis_test_socket_receive(t, b, "one");
    chassis_test_socket_receive(t, b, "two");
    chassis_test_request(t, "POST", "/publish/all", "x", 200, "1");
    chassis_test_socket_close(t, b, 1006);
    chassis_test_request(t, "POST", "/publish/all", "x", 200, "0");
    for (unsigned i = 0; i <= 256; i++) {
        chassis_test_socket_send(t, a, chassis_test_format(t, "!subscribe t%u", i));
    }
    chassis_test_socket_closed(t, a, 1008);
}

static void access_is_checked_at_the_handshake(struct chassis_test *t)
{
    chassis_test_socket_open(t, "/scoped", 401);
    chassis_test_socket_open(t, "/operator", 401);
    chassis_test_caller(t, CHASSIS_ACCESS_PUBLIC, "{\"sub\":\"ann\",\"scope\":\"mail\"}");
    chassis_test_socket_open(t, "/scoped", 403);
    chassis_test_caller(t, CHASSIS_ACCESS_PUBLIC, "{\"sub\":\"ann\",\"scope\":\"chat\"}");
    struct chassis_test_socket *s =
        chassis_test_socket_open(t, "/scoped?do=header+authorization", 101);
    const char *token = strchr(chassis_test_socket_receive(t, s, NULL), ' ');
    chassis_test_caller(t, CHASSIS_ACCESS_OPERATOR, NULL);
    chassis_test_socket_open(t, "/operator", 101);
    chassis_test_caller(t, CHASSIS_ACCESS_PUBLIC, NULL);
    chassis_test_header(t, "sec-websocket-protocol", chassis_test_format(t, "bearer,%s", token));
    chassis_test_socket_open(t, "/scoped", 101);
}

static void idle_and_held_sockets_outlast_their_pings(struct chassis_test *t)
{
    struct chassis_test_socket *idle = chassis_test_socket_open(t, "/worker", 101);
    struct chassis_test_socket *held = chassis_test_socket_open(t, "/worker?do=hold", 101);
    chassis_test_socket_send(t, held, "waits");
    chassis_test_advance(t, 600000);
    chassis_test_socket_send(t, idle, "!resume");
    chassis_test_socket_receive(t, held, "held");
    chassis_test_socket_receive(t, held, "waits");
    chassis_test_socket_send(t, held, "!hold");
    chassis_test_socket_close(t, held, 1000); /* it does not wait for the call for ever */
    chassis_test_socket_open(t, "/?do=resume", 101);
}

CHASSIS_TEST_MAIN(setup, messages_come_back_in_order, closed_runs_once_and_last,
                  topics_reach_their_subscribers, access_is_checked_at_the_handshake,
                  idle_and_held_sockets_outlast_their_pings)
