#include "blueprint/key_value/model.h"
#include "blueprint/machine.h"
#include "kv_fixture.h"
#include "base/prng.h"
#include "os/os.h"

#define S(n) ((n)*INT64_C(1000000000))

static struct kv sd; /* only the tests move its time */

static uint32_t cluster_version;

static int set_up(void **state)
{
    cluster_version = BP_SD_VERSION_FINDINGS;
    kv_init(&sd);
    sd.time_ns = S(1000);
    return 0;
}

static int tear_down(void **state)
{
    kv_fini(&sd);
    return 0;
}

static int apply(const struct record_layout *layout, const void *message)
{
    struct chassis_entry entry = {.index = 1, .time_ns = sd.time_ns, .version = cluster_version};
    return apply_command(sd.store, entry, layout, message, &sd.result);
}

static int reg(const char *pid, const char *name, const char *nonce)
{
    struct bp_sd_register m = {V("127.0.0.1"), V(pid), V(name), V(nonce), false};
    return apply(&bp_sd_register_layout, &m);
}

static struct bp_sd_register_result registered(void)
{
    struct bp_sd_register_result result;
    kv_decode_result(&sd, &bp_sd_register_result_layout, &result);
    return result;
}

static bool changed(void)
{
    struct bp_sd_change_result result;
    kv_decode_result(&sd, &bp_sd_change_result_layout, &result);
    return result.changed;
}

static int report(const char *pid, uint64_t incarnation, uint32_t running)
{
    struct bp_sd_text services[] = {{V("examples.echo.v1.EchoService")}};
    struct bp_sd_metadata metadata[] = {{V("zone"), V("a")}};
    struct bp_sd_report m = {
        .actor = V("127.0.0.1"),
        .pid = V(pid),
        .incarnation = incarnation,
        .reason = V("reported"),
        .details = {.running = running,
                    .health = BP_SD_HEALTHY,
                    .kind = 1,
                    .address = V("127.0.0.1:9000"),
                    .group = V("examples"),
                    .metadata = {metadata, 1},
                    .services = {services, 1}},
    };
    return apply(&bp_sd_report_layout, &m);
}

static int removal(const char *pid, uint64_t incarnation, enum bp_sd_removal kind)
{
    struct bp_sd_remove m = {V("n1"), V(pid), V("silent"), incarnation, kind};
    return apply(&bp_sd_remove_layout, &m);
}

static int get(const char *pid, struct bp_sd_process *ret_process)
{
    struct chassis_txn *txn = begin_read(sd.store);
    int r = bp_sd_get(txn, V(pid), &sd.arena, ret_process, NULL);
    chassis_txn_abort(txn);
    return r;
}

#define NONCE "0123456789abcdef"

static void a_repeated_initialize_gives_the_same_pid_for_two_minutes(void **state)
{
    assert_ok(reg("pid-1", "echo", NONCE));
    uint64_t incarnation = registered().incarnation;
    sd.time_ns += S(119);
    assert_ok(reg("pid-2", "echo", NONCE));
    assert_view_text(registered().pid, "pid-1");
    assert_int_equal(registered().incarnation, incarnation);
    struct bp_sd_process p;
    assert_int_equal(get("pid-2", &p), CHASSIS_NOT_FOUND);
    /* Another name is another registration. */
    assert_ok(reg("pid-3", "crud", NONCE));
    assert_view_text(registered().pid, "pid-3");
    sd.time_ns += S(2);
    assert_int_equal(reg("pid-4", "echo", NONCE), CHASSIS_ALREADY_EXISTS);
}

static void decide(const char *pid, enum bp_sd_health health, const char *reason)
{
    struct bp_sd_set_health m = {V("operator"), V(pid), V(reason), 0, health};
    assert_ok(apply(&bp_sd_set_health_layout, &m));
}

static void probe(const char *pid, enum bp_sd_probed probed, const char *reason)
{
    struct bp_sd_set_probed m = {V("n2"), V(pid), V(reason), 0, probed};
    assert_ok(apply(&bp_sd_set_probed_layout, &m));
}

static void lose(const char *host)
{
    struct bp_sd_lose_host m = {V("n2"), V(host), V("no answer")};
    assert_ok(apply(&bp_sd_lose_host_layout, &m));
}

/* "healthy", or why it is not. */
static const char *health(const char *pid)
{
    struct bp_sd_process p;
    assert_ok(get(pid, &p));
    return bp_sd_is_healthy(&p) ? "healthy"
                                : test_printf("%.*s", CHASSIS_VIEW_ARG(bp_sd_reason_of(&p)));
}

static void findings_outlast_reports_and_each_other(void **state)
{
    assert_ok(reg("p", "echo", NONCE));
    assert_ok(report("p", 0, BP_SD_RUNNING));
    decide("p", BP_SD_UNHEALTHY, "new disk");
    probe("p", BP_SD_FAILING, "status 503");
    assert_ok(report("p", 0, BP_SD_RUNNING));
    assert_false(changed());
    assert_string_equal(health("p"), "new disk");
    decide("p", BP_SD_HEALTHY, "");
    assert_string_equal(health("p"), "status 503");
    probe("p", BP_SD_FAILING, "status 500");
    assert_false(changed());
    probe("p", BP_SD_PASSING, "");
    assert_string_equal(health("p"), "healthy");
}

static void a_lost_host_fails_its_processes_until_they_report(void **state)
{
    assert_ok(reg("p", "echo", NONCE));
    assert_ok(reg("q", "crud", NONCE));
    assert_ok(report("p", 0, BP_SD_RUNNING));
    assert_ok(report("q", 0, BP_SD_RUNNING));
    probe("q", BP_SD_FAILING, "status 503");
    lose("127.0.0.11");
    assert_false(changed());
    lose("127.0.0.1");
    assert_string_equal(health("p"), "no answer");
    assert_ok(report("p", 0, BP_SD_RUNNING));
    assert_ok(report("q", 0, BP_SD_RUNNING));
    assert_string_equal(health("p"), "healthy");
    assert_string_equal(health("q"), "status 503");
    struct bp_sd_report web = {.pid = V("p"),
                               .details = {.running = BP_SD_RUNNING,
                                           .health = BP_SD_HEALTHY,
                                           .http_address = V("127.0.0.2:80")}};
    assert_ok(apply(&bp_sd_report_layout, &web));
    lose("127.0.0.2");
    assert_string_equal(health("p"), "no answer");
}

static void beside_older_builds_a_report_replaces_a_decision(void **state)
{
    cluster_version = 1;
    assert_ok(reg("p", "echo", NONCE));
    assert_ok(report("p", 0, BP_SD_RUNNING));
    decide("p", BP_SD_UNHEALTHY, "new disk");
    assert_string_equal(health("p"), "new disk");
    assert_ok(report("p", 0, BP_SD_RUNNING));
    assert_string_equal(health("p"), "healthy");
}

static void the_constant_nonce_registers_again_and_again_when_allowed(void **state)
{
    struct bp_sd_register m = {V("x"), V("p1"), V("echo"), V("constant"), true};
    assert_ok(apply(&bp_sd_register_layout, &m));
    m.pid = V("p2");
    assert_ok(apply(&bp_sd_register_layout, &m));
    assert_view_text(registered().pid, "p2");
}

static void old_nonces_are_forgotten_in_the_end(void **state)
{
    for (int i = 0; i < 20; i++) {
        assert_ok(reg(test_printf("p%d", i), "echo", test_printf("nonce-number-%06d", i)));
    }
    sd.time_ns += S(25 * 3600);
    for (int i = 20; i < 24; i++) {
        assert_ok(reg(test_printf("p%d", i), "echo", test_printf("nonce-number-%06d", i)));
    }
    struct chassis_txn *txn = begin_read(sd.store);
    assert_int_equal(chassis_txn_count(txn, BP_TABLE_NONCES), 2 * 4);
    chassis_txn_abort(txn);
}

static void only_changes_take_a_revision(void **state)
{
    assert_ok(reg("p", "echo", NONCE));
    uint64_t incarnation = registered().incarnation;
    assert_ok(report("p", incarnation, BP_SD_RUNNING));
    assert_true(changed());
    assert_ok(report("p", incarnation, BP_SD_RUNNING));
    assert_false(changed());
    assert_int_equal(report("p", incarnation + 1, BP_SD_RUNNING), CHASSIS_FAILED_PRECONDITION);
    assert_int_equal(report("q", 0, BP_SD_RUNNING), CHASSIS_NOT_FOUND);
    struct bp_sd_process p;
    assert_ok(get("p", &p));
    assert_int_equal(p.details.running, BP_SD_RUNNING);
    assert_int_equal(p.details.services.n, 1);
    struct bp_sd_filter by_service = {BP_SD_FILTER_SERVICE, V("examples.echo.v1.EchoService")};
    assert_true(bp_sd_matches(&by_service, &p));
    by_service.text = V("other");
    assert_false(bp_sd_matches(&by_service, &p));
}

static void leased_records_go_with_an_expired_process_in_one_command(void **state)
{
    assert_ok(reg("p", "echo", NONCE));
    uint64_t incarnation = registered().incarnation;
    assert_ok(report("p", incarnation, BP_SD_RUNNING));
    struct bp_kv_write write = {.actor = V("t"), .op = {SET("addr", "x"), .lease = V("p")}};
    assert_ok(apply(&bp_kv_write_layout, &write));
    assert_int_equal(removal("p", incarnation + 7, BP_SD_EXPIRED), CHASSIS_FAILED_PRECONDITION);
    assert_ok(removal("p", incarnation, BP_SD_EXPIRED));
    struct bp_sd_process p;
    assert_ok(get("p", &p));
    assert_int_equal(p.details.running, BP_SD_DISCONNECTED);
    assert_int_equal(p.left_ns, sd.time_ns);
    struct bp_kv_version v;
    struct chassis_txn *txn = begin_read(sd.store);
    assert_int_equal(bp_kv_get(txn, V(KIND), V("addr"), 0, &v, NULL), CHASSIS_NOT_FOUND);
    chassis_txn_abort(txn);
    /* A blip: it reports again and is back, and may lease again. */
    assert_ok(report("p", incarnation, BP_SD_RUNNING));
    assert_ok(get("p", &p));
    assert_int_equal(p.left_ns, 0);
    assert_ok(apply(&bp_kv_write_layout, &write));
    /* Finalize removes it altogether. */
    assert_ok(removal("p", 0, BP_SD_FINALIZED));
    assert_int_equal(get("p", &p), CHASSIS_NOT_FOUND);
    assert_int_equal(removal("p", 0, BP_SD_FINALIZED), CHASSIS_NOT_FOUND);
}

static void every_transition_says_who_and_why(void **state)
{
    reg("p", "echo", NONCE);
    report("p", 1, BP_SD_RUNNING);
    removal("p", 1, BP_SD_EXPIRED);
    removal("p", 1, BP_SD_FORGOTTEN);
    const uint32_t types[] = {BP_SD_EVENT_JOINED, BP_SD_EVENT_CHANGED, BP_SD_EVENT_EXPIRED,
                              BP_SD_EVENT_LEFT};
    struct chassis_cursor *cursor;
    struct chassis_view k, v;
    struct chassis_txn *txn = begin_read(sd.store);
    chassis_cursor_open(txn, BP_TABLE_TRANSITIONS, &cursor);
    int r = chassis_cursor_seek(cursor, chassis_view("\0", 1), &k, &v);
    for (size_t i = 0; i < 4; i++) {
        struct bp_sd_transition t;
        assert_int_equal(r, 0);
        assert_ok(replica_store_decode(&bp_transitions, k, v, &sd.arena, &t, NULL));
        assert_int_equal(t.type, types[i]);
        assert_int_equal(t.process.incarnation, 1);
        assert_true(t.process.reason.len != 0 && t.process.actor.len != 0);
        r = chassis_cursor_next(cursor, &k, &v);
    }
    assert_int_equal(r, CHASSIS_NOT_FOUND);
    chassis_cursor_close(cursor);
    chassis_txn_abort(txn);
}

static void a_key_id_belongs_to_one_key(void **state)
{
    uint8_t a[32] = {1}, b[32] = {2}, out[32];
    struct bp_sd_node_key m = {V("n1"), V("id"), chassis_view(a, 32)};
    assert_ok(apply(&bp_sd_node_key_layout, &m));
    assert_ok(apply(&bp_sd_node_key_layout, &m));
    m.public_key = chassis_view(b, 32);
    assert_int_equal(apply(&bp_sd_node_key_layout, &m), CHASSIS_ALREADY_EXISTS);
    struct chassis_txn *txn = begin_read(sd.store);
    assert_ok(bp_sd_key_get(txn, V("id"), out, NULL));
    assert_memory_equal(out, a, 32);
    assert_int_equal(bp_sd_key_get(txn, V("other"), out, NULL), CHASSIS_NOT_FOUND);
    chassis_txn_abort(txn);
}

/* --- expiry --- */

static struct bp_expiry e;
static struct due {
    unsigned n;
    enum bp_sd_removal last;
} due;

static void start_expiry(struct bp_expiry_limits limits)
{
    due = (struct due){0};
    bp_expiry_init(&e, &limits);
}

static int stop_expiry(void **state)
{
    bp_expiry_fini(&e);
    return tear_down(state);
}

/* Processes "p0", "p1" and so on register and report. */
static void start_processes(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        const char *pid = test_printf("p%u", i);
        reg(pid, "echo", test_printf("%s%u", NONCE, i));
        report(pid, 2 * i + 1, BP_SD_RUNNING);
    }
}

static void count_due(const struct bp_sd_process *process, enum bp_sd_removal kind,
                      const char *reason, void *data)
{
    due.n++;
    due.last = kind;
}

static unsigned scan(uint64_t now_ns)
{
    unsigned before = due.n;
    struct chassis_txn *txn = begin_read(sd.store);
    assert_int_equal(bp_expiry_scan(&e, txn, now_ns, count_due, NULL, NULL), 0);
    chassis_txn_abort(txn);
    return due.n - before;
}

static void silence_expires_and_a_new_leader_gives_a_full_time_to_live(void **state)
{
    start_expiry((struct bp_expiry_limits){S(15), S(120), S(600)});
    reg("p", "echo", NONCE);
    report("p", 1, BP_SD_RUNNING);
    uint64_t t = S(50);
    assert_int_equal(scan(t), 0);
    assert_int_equal(bp_expiry_last(&e, V("p")), 0);
    bp_expiry_touch(&e, V("p"), t + S(10), 77);
    assert_int_equal(bp_expiry_last(&e, V("p")), 77);
    assert_int_equal(scan(t + S(24)), 0);
    bp_expiry_reset(&e); /* another node led for a moment */
    assert_int_equal(scan(t + S(25)), 0);
    assert_int_equal(scan(t + S(39)), 0);
    assert_int_equal(scan(t + S(40)), 1);
    assert_int_equal(due.last, BP_SD_EXPIRED);
    assert_int_equal(scan(t + S(41)), 0); /* proposed already */
    assert_ok(removal("p", 1, BP_SD_EXPIRED));
    bp_expiry_settled(&e, V("p"));
    assert_int_equal(scan(t + S(42)), 0);
    assert_int_equal(scan(t + S(643)), 1);
    assert_int_equal(due.last, BP_SD_FORGOTTEN);
}

static void a_leader_that_stood_still_gives_time_to_find_it_again(void **state)
{
    start_expiry((struct bp_expiry_limits){S(2), S(120), S(600)});
    e.again_ns = S(5);
    reg("dead", "echo", NONCE);
    report("dead", 1, BP_SD_RUNNING);
    reg("alive", "echo", "a nonce of its own");
    report("alive", 3, BP_SD_RUNNING);
    assert_int_equal(scan(S(50)), 0);
    assert_int_equal(scan(S(54)), 0); /* new: longer than the time to live */
    bp_expiry_touch(&e, V("alive"), S(54), 1);
    bp_expiry_touch(&e, V("dead"), S(54), 1);
    bp_expiry_excuse(&e, S(80));
    assert_int_equal(scan(S(80)), 0);
    bp_expiry_touch(&e, V("alive"), S(84), 1);
    assert_int_equal(scan(S(85)), 1);
    assert_int_equal(scan(S(86)), 1); /* it was heard: two seconds */
}

static void a_process_that_never_reported_is_removed_after_two_minutes(void **state)
{
    start_expiry((struct bp_expiry_limits){S(15), S(120), S(600)});
    reg("p", "echo", NONCE);
    assert_int_equal(scan(1), 0);
    assert_int_equal(scan(S(119)), 0);
    assert_int_equal(scan(S(120) + 1), 1);
    assert_int_equal(due.last, BP_SD_FORGOTTEN);
}

/* A scan looks at what is due, whatever is registered, and at nobody who reports in time but once in
 * a time to live. */
static void a_scan_costs_what_is_due(void **state)
{
    enum { PROCESSES = 5000, SILENT = 7 };
    start_expiry((struct bp_expiry_limits){S(15), S(120), S(600)});
    char pid[32];
    start_processes(PROCESSES);
    assert_int_equal(scan(S(100)), 0);
    assert_true(bp_expiry_more(&e)); /* the store is read in pieces */
    while (bp_expiry_more(&e)) {
        assert_int_equal(scan(S(100)), 0);
    }
    assert_int_equal(e.by_pid.n, PROCESSES);
    for (unsigned at = 101; at < 115; at++) { /* everybody reports each second but seven */
        for (unsigned i = SILENT; i < PROCESSES; i++) {
            snprintf(pid, sizeof pid, "p%u", i);
            bp_expiry_touch(&e, V(pid), S(at), 1);
        }
        assert_int_equal(scan(S(at)), 0);
    }
    assert_int_equal(e.looked, 0);
    do {
        scan(S(115));
    } while (bp_expiry_more(&e));
    assert_int_equal(due.n, SILENT);
    assert_int_equal(due.last, BP_SD_EXPIRED);
    assert_int_equal(e.looked, PROCESSES);
    assert_int_equal(scan(S(128)), 0);
    assert_int_equal(e.looked, PROCESSES);
    reg("late", "echo", "a nonce of its own");
    assert_int_equal(scan(S(128)), 0);
    assert_int_equal(e.by_pid.n, PROCESSES + 1); /* found by its transition */
    assert_ok(removal("late", 0, BP_SD_FINALIZED));
    due.n = 0;
    do {
        scan(S(400));
    } while (bp_expiry_more(&e));
    assert_int_equal(due.n, PROCESSES - SILENT); /* and dropped with its record */
    assert_int_equal(e.by_pid.n, PROCESSES);
}

/* Against a plain list: whoever is due is named, in the order of time, whatever moves meanwhile. */
static void those_due_are_those_who_are_silent(void **state)
{
    enum { PROCESSES = 200, TTL = 50 };
    start_expiry((struct bp_expiry_limits){TTL, 1000000, 1000000});
    struct chassis_prng prng;
    uint64_t seen[PROCESSES] = {0}, now = 1;
    bool gone[PROCESSES] = {false};
    char pid[32];
    chassis_prng_init(&prng, 7);
    start_processes(PROCESSES);
    for (unsigned i = 0; i < PROCESSES; i++) {
        seen[i] = now;
    }
    scan(now);
    for (unsigned step = 0; step < 400; step++) {
        now += chassis_prng_below(&prng, 5);
        for (unsigned k = 0; k < 20; k++) {
            unsigned i = (unsigned)chassis_prng_below(&prng, PROCESSES);
            snprintf(pid, sizeof pid, "p%u", i);
            bp_expiry_touch(&e, V(pid), now, 1);
            seen[i] = gone[i] ? seen[i] : now;
        }
        unsigned expected = 0;
        for (unsigned i = 0; i < PROCESSES; i++) {
            bool over = !gone[i] && now - seen[i] >= TTL;
            gone[i] = gone[i] || over;
            expected += over;
        }
        assert_int_equal(scan(now), expected);
    }
    assert_true(due.n > 10 && due.n < PROCESSES);
}

/* --- who has a name, a group, a service --- */

struct found {
    char pids[64][16];
    unsigned n, stop_at;
};

static int note_found(const struct bp_sd_process *process, void *data)
{
    struct found *f = data;
    snprintf(f->pids[f->n++], sizeof f->pids[0], "%.*s", CHASSIS_VIEW_ARG(process->pid));
    return f->n == f->stop_at ? 1 : 0;
}

static void find(struct bp_lookup *lookup, enum bp_sd_filter_type type, const char *text,
                 const char *after, struct found *ret_found)
{
    struct bp_sd_filter filter = {type, V(text)};
    ret_found->n = 0;
    struct chassis_txn *txn = begin_read(sd.store);
    int r = bp_lookup_each(lookup, txn, &filter, V(after), &sd.arena, note_found, ret_found, NULL);
    assert_int_equal(r, ret_found->stop_at != 0 && ret_found->n == ret_found->stop_at);
    chassis_txn_abort(txn);
}

static void step_all(struct bp_lookup *lookup)
{
    bool more;
    do {
        struct chassis_txn *txn = begin_read(sd.store);
        more = bp_lookup_step(lookup, txn);
        chassis_txn_abort(txn);
    } while (more);
}

static void finding_a_name_costs_the_answer_and_what_changed(void **state)
{
    enum { PROCESSES = 3000 };
    struct bp_lookup lookup;
    struct found found = {0};
    bp_lookup_init(&lookup);
    for (unsigned i = 0; i < PROCESSES; i++) {
        reg(test_printf("p%04u", i), i % 1000 == 7 ? "rare" : "usual",
            test_printf("%s%u", NONCE, i));
    }
    find(&lookup, BP_SD_FILTER_NAME, "rare", "", &found);
    assert_int_equal(found.n, 3); /* without the index */
    step_all(&lookup);
    find(&lookup, BP_SD_FILTER_NAME, "rare", "", &found);
    assert_int_equal(found.n, 3);
    assert_string_equal(found.pids[2], "p2007");
    uint64_t read = lookup.read;
    report("p0007", 8, BP_SD_RUNNING);
    removal("p1007", 0, BP_SD_FINALIZED);
    for (unsigned i = 0; i < 100; i++) {
        find(&lookup, BP_SD_FILTER_NAME, "rare", "", &found);
        assert_int_equal(found.n, 2);
    }
    find(&lookup, BP_SD_FILTER_GROUP, "examples", "", &found);
    assert_int_equal(found.n, 1);
    find(&lookup, BP_SD_FILTER_SERVICE, "examples.echo.v1.EchoService", "", &found);
    assert_string_equal(found.pids[0], "p0007");
    assert_int_equal(lookup.read - read, 2); /* the two transitions */
    found.stop_at = 2;
    find(&lookup, BP_SD_FILTER_NAME, "usual", "p0005", &found);
    assert_string_equal(found.pids[0], "p0006");
    assert_string_equal(found.pids[1], "p0008");
    find(&lookup, BP_SD_FILTER_ALL, "", "p0006", &found);
    assert_string_equal(found.pids[0], "p0007");
    bp_lookup_fini(&lookup);
}

/* Against reading everybody, while processes come, change their group, and go. */
static void the_index_finds_who_a_scan_finds(void **state)
{
    enum { PROCESSES = 40 };
    static const char *const texts[] = {"a", "b", "c"};
    struct bp_lookup lookup;
    struct found found = {0};
    struct chassis_prng prng;
    char pid[32], nonce[64];
    bp_lookup_init(&lookup);
    chassis_prng_init(&prng, 3);
    for (unsigned step = 0; step < 3000; step++) {
        unsigned i = (unsigned)chassis_prng_below(&prng, PROCESSES);
        struct bp_sd_text services[] = {{V(texts[chassis_prng_below(&prng, 3)])},
                                        {V(texts[chassis_prng_below(&prng, 3)])}};
        snprintf(pid, sizeof pid, "p%02u", i);
        snprintf(nonce, sizeof nonce, "%s%u", NONCE, step);
        struct bp_sd_report change = {
            .pid = V(pid),
            .details = {.running = BP_SD_RUNNING,
                        .group = V(texts[chassis_prng_below(&prng, 3)]),
                        .services = {services, chassis_prng_below(&prng, 3)}}};
        switch (chassis_prng_below(&prng, 4)) {
        case 0:
            reg(pid, texts[chassis_prng_below(&prng, 3)], nonce);
            break;
        case 1:
            removal(pid, 0, chassis_prng_below(&prng, 2) ? BP_SD_EXPIRED : BP_SD_FORGOTTEN);
            break;
        default:
            apply(&bp_sd_report_layout, &change);
        }
        enum bp_sd_filter_type type = BP_SD_FILTER_GROUP + chassis_prng_below(&prng, 3);
        const char *text = texts[chassis_prng_below(&prng, 3)];
        struct bp_sd_filter filter = {type, V(text)};
        if (step == 100) {
            step_all(&lookup);
        }
        find(&lookup, type, text, "", &found);
        unsigned expected = 0;
        for (i = 0; i < PROCESSES; i++) {
            struct bp_sd_process process;
            snprintf(pid, sizeof pid, "p%02u", i);
            if (get(pid, &process) == 0 && bp_sd_matches(&filter, &process)) {
                assert_true(expected < found.n);
                assert_string_equal(found.pids[expected++], pid);
            }
        }
        assert_int_equal(found.n, expected);
    }
    bp_lookup_fini(&lookup);
}

#define TEST(f)        cmocka_unit_test_setup_teardown(f, set_up, tear_down)
#define EXPIRY_TEST(f) cmocka_unit_test_setup_teardown(f, set_up, stop_expiry)
int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_repeated_initialize_gives_the_same_pid_for_two_minutes),
        TEST(the_constant_nonce_registers_again_and_again_when_allowed),
        TEST(findings_outlast_reports_and_each_other),
        TEST(a_lost_host_fails_its_processes_until_they_report),
        TEST(beside_older_builds_a_report_replaces_a_decision),
        TEST(old_nonces_are_forgotten_in_the_end),
        TEST(only_changes_take_a_revision),
        TEST(leased_records_go_with_an_expired_process_in_one_command),
        TEST(every_transition_says_who_and_why),
        TEST(a_key_id_belongs_to_one_key),
        EXPIRY_TEST(silence_expires_and_a_new_leader_gives_a_full_time_to_live),
        EXPIRY_TEST(a_leader_that_stood_still_gives_time_to_find_it_again),
        EXPIRY_TEST(a_process_that_never_reported_is_removed_after_two_minutes),
        EXPIRY_TEST(a_scan_costs_what_is_due),
        EXPIRY_TEST(those_due_are_those_who_are_silent),
        TEST(finding_a_name_costs_the_answer_and_what_changed),
        TEST(the_index_finds_who_a_scan_finds),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
