/* The controllers over a fake consensus, on simulated executors and clock: watches, compaction, the
 * leader record, keys, tokens, heartbeats and expiry. */
#include <unistd.h>

#include "base/prng.h"
#include "world.h"

static bool key_published(void *data)
{
    return ((struct blueprint *)data)->sd.key_published;
}

static void start(uint64_t seed, const struct bp_kv_options *kv, const struct bp_sd_options *sd)
{
    world_init(seed, kv, sd);
    on_loop(do_start, NULL);
    /* The node's key is published first, at revision 1. */
    assert_true(chassis_sim_run(w.sim, CHASSIS_NS_PER_S, key_published, &w.blueprint));
}

/* --- a watcher that writes down what it gets --- */

/* It must outlive the world, which ends its watchers when it stops. */
struct recorder {
    struct replica_watcher watcher;
    struct chassis_buf *text; /* "3:a=1 4:-a " … */
    unsigned batches, resyncs, progress;
    unsigned room; /* batches it takes before it refuses */
    uint64_t last;
    int ended;
};

static int record(struct replica_watcher *watcher, struct replica_feed_batch *batch)
{
    struct recorder *r = chassis_container_of(watcher, struct recorder, watcher);
    if (r->room == 0) {
        return CHASSIS_RESOURCE_EXHAUSTED;
    }
    r->room--;
    r->batches++;
    r->resyncs += batch->kind == REPLICA_FEED_RESYNC;
    r->progress += batch->kind == REPLICA_FEED_PROGRESS;
    for (size_t i = 0; i < batch->n; i++) {
        const struct bp_kv_event *e = batch->events[i];
        assert_true(e->version.at.revision >= r->last);
        r->last = e->version.at.revision;
        chassis_buf_printf(r->text, "%llu:%s%.*s=%.*s ", (unsigned long long)r->last,
                           e->version.deleted ? "-" : "", CHASSIS_VIEW_ARG(e->version.key),
                           CHASSIS_VIEW_ARG(e->version.value));
        if (e->has_prev) {
            chassis_buf_printf(r->text, "(was %.*s) ", CHASSIS_VIEW_ARG(e->prev_value));
        }
    }
    assert_true(batch->revision >= r->last);
    return 0;
}

static void end_record(struct replica_watcher *watcher, const struct chassis_error *err)
{
    chassis_container_of(watcher, struct recorder, watcher)->ended = err->code;
}
static const struct replica_watcher_ops record_ops = {record, end_record};

struct watching {
    struct recorder *recorder;
    struct chassis_buf filter;
    int status;
};

static void do_watch(void *data)
{
    struct watching *x = data;
    x->status = replica_feed_add(&w.blueprint.replica.feeds[0], &x->recorder->watcher,
                                 chassis_buf_view(&x->filter), NULL);
}

static int watch(struct recorder *r, const char *prefix, uint64_t from, bool prev)
{
    struct watching x = {.recorder = r};
    r->text = test_buf();
    r->watcher.ops = &record_ops;
    r->watcher.next = from;
    bp_kv_watch_filter(V(KIND), V(prefix), prev, &x.filter);
    on_loop(do_watch, &x);
    chassis_buf_fini(&x.filter);
    return x.status;
}

static void do_remove(void *watcher)
{
    replica_feed_remove(&w.blueprint.replica.feeds[0], watcher);
}

static void do_writable(void *watcher)
{
    replica_feed_writable(&w.blueprint.replica.feeds[0], watcher);
}

static const char *seen(const struct recorder *r)
{
    return (const char *)r->text->data;
}

static void watchers_see_every_change_in_order_from_any_kept_revision(void **state)
{
    struct recorder now = {.room = 100}, past = {.room = 100}, some = {.room = 100};
    start(1, NULL, NULL);
    set("a", "1");
    set("b", "1");
    assert_ok(watch(&now, "", 0, false));
    assert_ok(watch(&past, "", 1, true));
    assert_ok(watch(&some, "a", 5, false)); /* of the future */
    run_ms(10);
    set("a", "2");
    run_ms(10);
    set("a", NULL);
    set("ab", "3");
    run_ms(10);
    assert_string_equal(seen(&now), "4:a=2 5:-a= 6:ab=3 ");
    assert_string_equal(seen(&past), "2:a=1 3:b=1 4:a=2 (was 1) 5:-a= (was 2) 6:ab=3 ");
    assert_string_equal(seen(&some), "5:-a= 6:ab=3 ");
    world_stop(state);
    assert_int_equal(now.ended, CHASSIS_SHUTTING_DOWN);
}

static void a_slow_watcher_catches_up_from_the_store(void **state)
{
    static struct recorder slow = {.room = 1}, fast = {.room = 100000};
    start(1, NULL, NULL);
    watch(&slow, "", 0, false);
    watch(&fast, "", 0, false);
    for (int i = 0; i < 500; i++) {
        set(test_printf("k%d", i % 7), "x");
        if (i % 3 == 0) {
            run_ms(1);
        }
        if (i % 50 == 0) {
            slow.room = 1;
            on_loop(do_writable, &slow.watcher);
        }
    }
    slow.room = 100000;
    on_loop(do_writable, &slow.watcher);
    run_ms(10);
    assert_string_equal(seen(&slow), seen(&fast));
    assert_int_equal(slow.last, 501);
}

static void a_watcher_below_the_floor_is_told_to_resync(void **state)
{
    static struct recorder slow = {.room = 0};
    start(1, NULL, NULL);
    set("a", "1");
    watch(&slow, "", 0, false);
    run_ms(1);
    set("a", "2");
    set("a", "3");
    run_ms(1);
    struct bp_kv_compact compact = {4};
    assert_ok(apply(&bp_kv_compact_layout, &compact));
    slow.room = 100;
    on_loop(do_writable, &slow.watcher);
    run_ms(1);
    assert_int_equal(slow.resyncs, 1);
    set("a", "4");
    run_ms(1);
    assert_string_equal(seen(&slow), "5:a=4 ");
    struct recorder late = {.room = 1};
    assert_int_equal(watch(&late, "", 4, false), CHASSIS_OUT_OF_RANGE);
}

static void idle_watchers_hear_of_progress(void **state)
{
    struct recorder r = {.room = 100, .watcher.progress_ns = 100 * CHASSIS_NS_PER_MS};
    start(1, NULL, NULL);
    watch(&r, "", 0, false);
    run_ms(1050);
    assert_in_range(r.progress, 5, 11);
    on_loop(do_remove, &r.watcher);
    unsigned before = r.progress;
    run_ms(500);
    assert_int_equal(r.progress, before);
    world_stop(state);
    assert_int_equal(r.ended, 0);
}

static void damage_ends_watchers_instead_of_being_served(void **state)
{
    static struct recorder r = {.room = 100};
    start(1, NULL, NULL);
    set("a", "1");
    set("a", "2");
    assert_true(array_store_flip(w.node.store, BP_TABLE_REVS, 1, 77));
    watch(&r, "", 1, false);
    run_ms(10);
    assert_int_equal(r.ended, CHASSIS_CORRUPT);
}

static void random_watchers_miss_nothing(void **state)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct recorder all = {.room = 1000000}, r[6];
        struct chassis_prng p;
        char key[16], value[16];
        start(seed, NULL, NULL);
        chassis_prng_init(&p, seed);
        memset(r, 0, sizeof r);
        watch(&all, "", 1, false);
        for (unsigned i = 0; i < 6; i++) {
            r[i].room = (unsigned)chassis_prng_below(&p, 3);
            watch(&r[i], "", 1, false);
        }
        for (unsigned step = 0; step < 400; step++) {
            snprintf(key, sizeof key, "k%u", (unsigned)chassis_prng_below(&p, 9));
            snprintf(value, sizeof value, "%u", step);
            set(key, chassis_prng_chance(&p, 0.8) ? value : NULL);
            if (chassis_prng_chance(&p, 0.3)) {
                run_ms(chassis_prng_below(&p, 3));
            }
            unsigned i = (unsigned)chassis_prng_below(&p, 6);
            if (chassis_prng_chance(&p, 0.3)) {
                r[i].room += (unsigned)chassis_prng_below(&p, 3);
                on_loop(do_writable, &r[i].watcher);
            }
        }
        for (unsigned i = 0; i < 6; i++) {
            r[i].room = 1000000;
            on_loop(do_writable, &r[i].watcher);
        }
        run_ms(20);
        for (unsigned i = 0; i < 6; i++) {
            assert_string_equal(seen(&r[i]), seen(&all));
        }
        world_stop(state);
    }
}

/* --- what the leader does --- */

static void the_leader_writes_its_record_and_compacts_what_is_old(void **state)
{
    struct bp_kv_options kv = {.keep_revisions = 500, .keep_ms = 60000};
    start(1, &kv, NULL);
    for (unsigned i = 0; i < 3000; i++) {
        set("a", "1");
    }
    run_ms(3000);
    assert_int_equal(counter(BP_COUNTER_FLOOR), 0); /* nobody leads */
    w.node.leader = true;
    tell_leadership(true);
    run_ms(3000);
    assert_int_equal(counter(BP_COUNTER_FLOOR), 0); /* too young */
    struct bp_kv_version v;
    struct chassis_txn *txn = begin_read(w.node.store);
    assert_ok(bp_kv_get(txn, V(KIND), V("leader"), 0, &v, NULL));
    assert_view_text(v.value, "\x0a\x15http://127.0.0.1:2221");
    chassis_txn_abort(txn);
    run_ms(61000);
    assert_int_equal(counter(BP_COUNTER_FLOOR), 2000); /* steps of 1000, 500 are left */
}

/* The commands with which the leader compacts 200 of 215 revisions, in steps of 10. */
static unsigned compactions_in_a_store_of(uint64_t used_bytes, uint64_t limit_bytes)
{
    struct bp_kv_options kv = {.keep_revisions = 10, .keep_ms = 60000, .compact_step = 10};
    start(1, &kv, NULL);
    for (unsigned i = 0; i < 215; i++) {
        set("a", "1");
    }
    w.node.store_used_bytes = used_bytes;
    w.node.store_limit_bytes = limit_bytes;
    w.node.leader = true;
    tell_leadership(true);
    run_ms(3000);
    unsigned before = w.node.proposals;
    run_ms(61000);
    assert_int_equal(counter(BP_COUNTER_FLOOR), 200);
    return w.node.proposals - before;
}

static void small_revisions_are_compacted_many_steps_at_once(void **state)
{
    assert_int_equal(compactions_in_a_store_of(1 << 20, 1 << 30), 2);
}

static void large_revisions_are_compacted_step_by_step(void **state)
{
    assert_int_equal(compactions_in_a_store_of(215 << 20, 1 << 30), 20);
}

static void a_store_with_little_room_is_compacted_step_by_step(void **state)
{
    assert_int_equal(compactions_in_a_store_of(1 << 20, 2 << 20), 20);
}

static void history_from_the_far_future_is_old(void **state)
{
    struct bp_kv_options kv = {.keep_revisions = 500, .keep_ms = 60000};
    start(1, &kv, NULL);
    for (unsigned i = 0; i < 3000; i++) {
        w.node.wall_ns = chassis_wall_ns(chassis_sim_clock(w.host)) +
                         (i < 1500 ? 86400 : 30) * (int64_t)CHASSIS_NS_PER_S;
        set("a", "1");
    }
    w.node.leader = true;
    tell_leadership(true);
    run_ms(3000);
    assert_int_equal(counter(BP_COUNTER_FLOOR), 1000); /* a small skew does not count */
}

static void a_nearly_full_store_keeps_no_history_until_it_has_room(void **state)
{
    start(1, NULL, NULL); /* an hour and 10,000 revisions would be kept */
    for (unsigned i = 0; i < 3000; i++) {
        set("a", "1");
    }
    w.blueprint.replica.retain = 5; /* of a broker that is away */
    w.node.leader = true;
    w.node.room = CHASSIS_ROOM_LOW;
    tell_leadership(true);
    run_ms(80);
    assert_int_equal(counter(BP_COUNTER_FLOOR), 2501); /* 1,000 are kept, then half of them */
    run_ms(5000);
    assert_int_equal(counter(BP_COUNTER_FLOOR), counter(REPLICA_COUNTER_REVISION));
    w.node.room = CHASSIS_ROOM_ENOUGH;
    for (unsigned i = 0; i < 3000; i++) {
        set("a", "1");
    }
    run_ms(5000);
    assert_in_range(counter(BP_COUNTER_FLOOR), 1, 3002); /* the settings count again */
}

static void compaction_passes_a_leader_record_that_waits_for_room(void **state)
{
    start(1, NULL, NULL);
    set("a", "1");
    set("a", "2");
    w.node.leader = true;
    tell_leadership(true);
    run_ms(1500);
    w.node.holds_next = true;
    tell_leadership(true);
    run_ms(10);
    assert_non_null(w.node.held);
    w.node.room = CHASSIS_ROOM_LOW;
    run_ms(2000);
    assert_int_equal(counter(BP_COUNTER_FLOOR), counter(REPLICA_COUNTER_REVISION));
    chassis_consensus_propose(&w.node, w.node.held);
    run_ms(10);
}

/* Lets the node refuse all proposals for 5 s, and counts the lines of its log with this text. */
static unsigned count_lines_while_refusing(const char *text)
{
    FILE *file = fopen(test_path("log"), "w");
    int saved = dup(STDERR_FILENO);
    unsigned n = 0, proposals = w.node.proposals;
    assert_true(file != NULL && saved >= 0 && dup2(fileno(file), STDERR_FILENO) >= 0);
    w.node.refusal = CHASSIS_NO_SPACE;
    run_ms(5000);
    w.node.refusal = 0;
    assert_true(dup2(saved, STDERR_FILENO) >= 0);
    close(saved);
    fclose(file);
    assert_true(w.node.proposals >= proposals + 4);
    const char *at = (const char *)test_read_file(test_path("log")).data;
    for (; at != NULL && (at = strstr(at, text)) != NULL; at++) {
        n++;
    }
    return n;
}

static void a_lasting_failure_is_logged_once(void **state)
{
    start(1, NULL, NULL);
    w.node.leader = true;
    tell_leadership(true);
    assert_int_equal(count_lines_while_refusing("leader record not written"), 1);
    w.node.room = CHASSIS_ROOM_LOW;
    for (unsigned round = 0; round < 2; round++) {
        set("a", "1");
        set("a", "2");
        assert_int_equal(count_lines_while_refusing("compaction not done"), 1);
        run_ms(5000);
    }
}

static void a_freeze_during_the_leader_record_needs_another(void **state)
{
    start(1, NULL, NULL);
    set("a", "1");
    uint64_t revision = counter(REPLICA_COUNTER_REVISION);
    w.node.leader = w.node.holds_next = true;
    tell_leadership(true);
    run_ms(10);
    assert_non_null(w.node.held);
    chassis_sim_executor_freeze(w.loop, 6 * CHASSIS_NS_PER_S);
    run_ms(6500);
    chassis_consensus_propose(&w.node, w.node.held);
    run_ms(3000);
    assert_int_equal(counter(REPLICA_COUNTER_REVISION), revision + 2);
}

static void a_leader_with_room_is_recorded_while_followers_are_low(void **state)
{
    start(1, NULL, NULL);
    set("a", "1");
    uint64_t revision = counter(REPLICA_COUNTER_REVISION);
    w.node.leader = w.node.followers_low = true;
    tell_leadership(true);
    run_ms(3000);
    assert_int_equal(counter(REPLICA_COUNTER_REVISION), revision + 1);
}

static void a_disk_that_will_soon_be_low_keeps_the_newest_history(void **state)
{
    start(1, NULL, NULL);
    for (unsigned i = 0; i < 3000; i++) {
        set("a", "1");
    }
    w.node.leader = w.node.tight = true;
    tell_leadership(true);
    run_ms(5000);
    assert_int_equal(counter(REPLICA_COUNTER_REVISION) - counter(BP_COUNTER_FLOOR), 1000);
}

static void only_what_deletes_or_leaves_frees_space(void **state)
{
    struct bp_kv_op put = {SET("k", "v")};
    struct bp_kv_op delete = {DELETE("k")};
    struct bp_kv_write writes[] = {{.op = put}, {.op = delete}};
    struct bp_kv_txn txns[] = {{.success = {&delete, 1}, .failure = {&put, 1}},
                               {.success = {&delete, 1}}};
    struct bp_kv_compact compact = {1};
    struct bp_sd_remove remove = {.pid = V("p"), .removal = BP_SD_EXPIRED};
    struct bp_sd_register reg = {.pid = V("p"), .name = V("n"), .nonce = V("0123456789abcdef")};
    struct bp_sd_report reports[] = {
        {.pid = V("p"), .details.running = BP_SD_RUNNING},
        {.pid = V("p"), .details.running = BP_SD_DISCONNECTED},
    };
    const struct {
        const struct record_layout *layout;
        const void *command;
        enum chassis_frees frees;
    } cases[] = {
        {&bp_kv_write_layout, &writes[0], CHASSIS_FREES_NOTHING},
        {&bp_kv_write_layout, &writes[1], CHASSIS_FREES_LATER},
        {&bp_kv_txn_layout, &txns[0], CHASSIS_FREES_NOTHING},
        {&bp_kv_txn_layout, &txns[1], CHASSIS_FREES_LATER},
        {&bp_kv_compact_layout, &compact, CHASSIS_FREES_NOW},
        {&bp_sd_remove_layout, &remove, CHASSIS_FREES_LATER},
        {&bp_sd_register_layout, &reg, CHASSIS_FREES_NOTHING},
        {&bp_sd_report_layout, &reports[0], CHASSIS_FREES_NOTHING},
        {&bp_sd_report_layout, &reports[1], CHASSIS_FREES_LATER},
    };
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        struct chassis_buf *command = test_buf();
        record_encode(cases[i].layout, 1, cases[i].command, command);
        struct replica replica = {.schema = &bp_schema};
        assert_int_equal(replica_machine(&replica).ops->frees(&replica, chassis_buf_view(command)),
                         cases[i].frees);
    }
}

static void tokens_are_checked_against_published_keys_and_expire(void **state)
{
    struct bp_sd_options sd = {.token_ms = 3600 * 1000};
    start(1, NULL, &sd);
    run_ms(100);
    struct bp_sd *d = &w.blueprint.sd;
    assert_true(d->key_published);
    char token[CHASSIS_AUTH_TOKEN_MAX];
    struct chassis_auth_claims claims;
    assert_ok(bp_sd_token_make(d, V("pid"), V("echo"), 7, true, token, NULL));
    assert_ok(bp_sd_token_check(d, token, &claims, NULL));
    assert_string_equal(claims.process, "pid");
    assert_int_equal(claims.incarnation, 7);
    assert_false(bp_sd_token_aging(d, &claims));
    strcpy(d->key_ids.signing,
           "elsewhere"); /* as another node sees it: the key comes from the store */
    assert_ok(bp_sd_token_check(d, token, &claims, NULL));
    token[strlen(token) - 3] ^= 1;
    assert_int_equal(bp_sd_token_check(d, token, &claims, NULL), CHASSIS_UNAUTHENTICATED);
    token[strlen(token) - 3] ^= 1;
    assert_int_equal(bp_sd_token_check(d, "", &claims, NULL), CHASSIS_UNAUTHENTICATED);
    assert_int_equal(bp_sd_token_check(d, "nonsense", &claims, NULL), CHASSIS_UNAUTHENTICATED);
    run_ms(31 * 60 * 1000);
    assert_ok(bp_sd_token_check(d, token, &claims, NULL));
    assert_true(bp_sd_token_aging(d, &claims));
    run_ms(31 * 60 * 1000); /* 60 s of skew are allowed */
    assert_int_equal(bp_sd_token_check(d, token, &claims, NULL), CHASSIS_UNAUTHENTICATED);
}

static void names_and_nonces_have_limits(void **state)
{
    struct bp_sd_options sd = {.legacy_nonce = "old"};
    start(1, NULL, &sd);
    struct chassis_error err = {0};
    struct bp_sd_register m = {.name = V("echo"), .nonce = V("short")};
    assert_error(bp_sd_check_register(&w.blueprint.sd, &m, &err), &err, CHASSIS_INVALID_ARGUMENT,
                 "16 to 128");
    m.nonce = V("");
    assert_int_equal(bp_sd_check_register(&w.blueprint.sd, &m, &err), CHASSIS_INVALID_ARGUMENT);
    m.nonce = V("old");
    assert_ok(bp_sd_check_register(&w.blueprint.sd, &m, &err));
    assert_true(m.any_nonce);
    m = (struct bp_sd_register){.name = V("  "), .nonce = V("0123456789abcdef")};
    assert_int_equal(bp_sd_check_register(&w.blueprint.sd, &m, &err), CHASSIS_INVALID_ARGUMENT);
}

/* Node 2 passes a heartbeat on. */
static void do_report_lively(void *data)
{
    struct bp_sd_text pid = {V("lively")};
    struct chassis_buf *question = test_buf();
    record_encode(&bp_sd_heartbeats_layout, 1, &(struct bp_sd_heartbeats){{&pid, 1}}, question);
    assert_ok(w.machine.ops->ask(w.machine.data, 2, chassis_buf_view(question), test_buf()));
}

static void silent_processes_expire_and_reported_ones_stay(void **state)
{
    struct bp_sd_options sd = {.ttl_ms = 1000};
    start(1, NULL, &sd);
    w.node.leader = true;
    tell_leadership(true);
    for (unsigned i = 0; i < 2; i++) {
        const char *pid = i == 0 ? "quiet" : "lively";
        struct bp_sd_register reg = {V("t"), V(pid), V("echo"),
                                     i == 0 ? V("nonce-nonce-0000") : V("nonce-nonce-0001"), false};
        assert_ok(apply(&bp_sd_register_layout, &reg));
        struct bp_sd_report report = {.actor = V("t"),
                                      .pid = V(pid),
                                      .reason = V("reported"),
                                      .details = {.running = BP_SD_RUNNING}};
        assert_ok(apply(&bp_sd_report_layout, &report));
    }
    for (unsigned i = 0; i < 15; i++) {
        on_loop(do_report_lively, NULL);
        run_ms(200);
    }
    struct bp_sd_process p;
    struct chassis_txn *txn = begin_read(w.node.store);
    assert_ok(bp_sd_get(txn, V("quiet"), test_arena(), &p, NULL));
    assert_int_equal(p.details.running, BP_SD_DISCONNECTED);
    assert_true(chassis_view_eq(p.actor, V("blueprint"))); /* also of the records of its lease */
    assert_ok(bp_sd_get(txn, V("lively"), test_arena(), &p, NULL));
    assert_int_equal(p.details.running, BP_SD_RUNNING);
    chassis_txn_abort(txn);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(watchers_see_every_change_in_order_from_any_kept_revision),
        TEST(a_slow_watcher_catches_up_from_the_store),
        TEST(a_watcher_below_the_floor_is_told_to_resync),
        cmocka_unit_test(idle_watchers_hear_of_progress),
        TEST(damage_ends_watchers_instead_of_being_served),
        cmocka_unit_test(random_watchers_miss_nothing),
        TEST(the_leader_writes_its_record_and_compacts_what_is_old),
        TEST(small_revisions_are_compacted_many_steps_at_once),
        TEST(large_revisions_are_compacted_step_by_step),
        TEST(a_store_with_little_room_is_compacted_step_by_step),
        TEST(history_from_the_far_future_is_old),
        TEST(a_nearly_full_store_keeps_no_history_until_it_has_room),
        TEST(compaction_passes_a_leader_record_that_waits_for_room),
        TEST(a_lasting_failure_is_logged_once),
        TEST(a_freeze_during_the_leader_record_needs_another),
        TEST(a_leader_with_room_is_recorded_while_followers_are_low),
        TEST(a_disk_that_will_soon_be_low_keeps_the_newest_history),
        cmocka_unit_test(only_what_deletes_or_leaves_frees_space),
        TEST(tokens_are_checked_against_published_keys_and_expire),
        TEST(names_and_nonces_have_limits),
        TEST(silent_processes_expire_and_reported_ones_stay),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
