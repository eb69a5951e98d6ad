/* The rules of health checks. Nothing here makes a connection. */
#include "blueprint/health/model.h"
#include "test.h"

static struct bp_check check_of(const char *text, const char *grpc, const char *http)
{
    struct bp_sd_metadata entry = {V("draft.check"), V(text)};
    struct bp_sd_details details = {
        .address = V(grpc), .http_address = V(http), .metadata = {&entry, 1}};
    struct chassis_error err = {0};
    struct bp_check check;
    assert_int_equal(bp_check_of(&details, &check, &err), 1);
    return check;
}

static void a_check_takes_its_port_and_has_defaults(void **state)
{
    struct bp_check check = check_of("tcp", "10.0.0.1:1", "10.0.0.1:2");
    assert_int_equal(check.at.port, 1);
    assert_int_equal(check.interval_ms, 10000);
    assert_int_equal(check.timeout_ms, 2000);
    assert_int_equal(check_of("tcp", "", "10.0.0.1:2").at.port, 2);
    assert_int_equal(check_of("http:/", "10.0.0.1:1", "10.0.0.1:2").at.port, 2);
    check = check_of("grpc:a.B", "localhost:1", "");
    assert_string_equal(check.at.host, "127.0.0.1");
    assert_string_equal(health_check_argument(&check.check), "a.B");
    static const char *const wrong[] = {"",       "udp",        "http",      "http:x",
                                        "tcp:80", "http://a/b", "http:/a b", "http:/\r\nx: y"};
    for (size_t i = 0; i < TEST_COUNT(wrong); i++) {
        struct chassis_error err = {0};
        assert_int_equal(health_check_parse(V(wrong[i]), &check.check, &err),
                         CHASSIS_INVALID_ARGUMENT);
    }
}

static void only_the_sender_and_listed_networks_are_probed(void **state)
{
    enum { NODE = 7 };
    static const struct {
        const char *address, *sender;
        bool local;
        uint64_t by;
    } rows[] = {
        {"192.0.2.1:80", "192.0.2.1", false, BP_SD_ANY_NODE},
        {"[2001:db8::0:1]:80", "2001:db8::1", false, BP_SD_ANY_NODE},
        {"198.51.100.9:80", "192.0.2.1", false, BP_SD_ANY_NODE},
        {"192.0.2.2:80", "192.0.2.1", false, 0},
        {"192.0.2.2:80", "127.0.0.1", true, 0},
        {"192.0.2.2:80", "", false, 0},
        {"127.0.0.1:80", "127.0.0.1", true, NODE},
        {"[::1]:80", "127.0.0.1", true, NODE},
        {"127.0.0.1:80", "127.0.0.1", false, 0}, /* by a proxy */
        {"localhost:80", "192.0.2.1", false, 0},
        {"0.0.0.0:80", "0.0.0.0", true, 0},
        {"[::ffff:127.0.0.1]:80", "::ffff:127.0.0.1", false, 0},
        {"db.example:80", "192.0.2.1", true, 0},
    };
    struct ip_network listed;
    assert_true(ip_network_parse("198.51.100.0/24", &listed));
    for (size_t i = 0; i < TEST_COUNT(rows); i++) {
        struct bp_check check = check_of("tcp", rows[i].address, "");
        struct bp_check_origin origin = {rows[i].sender, rows[i].local, NODE, &listed, 1};
        const char *why = NULL;
        assert_int_equal(bp_check_admit(&check, &origin, &why), rows[i].by);
        assert_true(rows[i].by != 0 || why != NULL);
    }
}

static void followers_share_and_only_a_lost_share_moves(void **state)
{
    struct chassis_consensus_status status = {.id = 2, .leader_id = 1, .n_members = 4};
    unsigned shares[5] = {0};
    for (unsigned i = 0; i < 4; i++) {
        status.members[i] = (struct chassis_consensus_member){.id = i + 1, .connected = true};
    }
    struct bp_probers all = bp_probers_of(&status);
    status.members[3].connected = false;
    struct bp_probers fewer = bp_probers_of(&status);
    for (unsigned i = 0; i < 3000; i++) {
        struct chassis_view pid = chassis_view(&i, sizeof i);
        uint64_t before = bp_prober_of(&all, pid, BP_SD_ANY_NODE);
        uint64_t after = bp_prober_of(&fewer, pid, BP_SD_ANY_NODE);
        shares[before]++;
        assert_true(before == 4 ? after == 2 || after == 3 : after == before);
    }
    assert_true(shares[1] == 0 && shares[2] > 850 && shares[3] > 850 && shares[4] > 850);
    assert_int_equal(bp_prober_of(&all, V("p"), 1), 1);
    status.n_members = 1;
    fewer = bp_probers_of(&status);
    assert_int_equal(bp_prober_of(&fewer, V("p"), BP_SD_ANY_NODE), 1);
}

static void three_failures_and_two_successes_change_the_finding(void **state)
{
    static const struct {
        bool failing;
        const char *results, *suspicions;
    } rows[] = {{false, "--+----+", ".....FF."}, {true, "+-++------", "...P..F..F"}};
    for (size_t i = 0; i < TEST_COUNT(rows); i++) {
        struct bp_streak streak = {0};
        for (size_t k = 0; rows[i].results[k] != '\0'; k++) {
            enum bp_suspicion s =
                bp_streak_add(&streak, rows[i].results[k] == '+', rows[i].failing);
            assert_int_equal(".FP"[s], rows[i].suspicions[k]);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_check_takes_its_port_and_has_defaults),
        cmocka_unit_test(only_the_sender_and_listed_networks_are_probed),
        cmocka_unit_test(followers_share_and_only_a_lost_share_moves),
        cmocka_unit_test(three_failures_and_two_successes_change_the_finding),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
