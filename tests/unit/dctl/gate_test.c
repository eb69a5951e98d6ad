/* The gate on examples, and its two kinds of error on seeded traffic. */
#include <inttypes.h>
#include <math.h>

#include "apps/gate.h"

#include "base/prng.h"
#include "lib/rounds.h"
#include "test.h"

/* ---- examples ---- */

#define CALLS(method, code, n)                                                                     \
    "draft_rpc_server_handled_total{method=\"" method "\",code=\"" code "\"} " #n "\n"

static const struct counts *counts_of(const char *metrics)
{
    struct chassis_arena *arena = test_arena();
    struct counts *counts = chassis_arena_zalloc(arena, sizeof *counts);
    counts_read(counts, arena, metrics);
    return counts;
}

static void expect(struct gate_input in, enum gate_certainty certainty, const char *text)
{
    in.phase = GATE_LAST;
    struct gate_verdict verdict = gate_evaluate(&in);
    assert_string_equal(gate_describe(test_arena(), &in, &verdict), text);
    assert_int_equal(verdict.certainty, certainty);
}

static void metrics_are_counted(void **state)
{
    struct counts c = {.own_requests[COUNT_OK] = 5};
    struct chassis_arena *arena = test_arena();
    counts_read(
        &c, arena,
        "# HELP draft_rpc_server_handled_total Calls ended 7\n"
        "draft_rpc_server_handled_total{method=\"/Get\",code=\"OK\"} 90\n"
        "draft_rpc_server_handled_total{method=\"/Get\",code=\"NOT_FOUND\"} 6\n"
        "draft_rpc_server_handled_total{method=\"GET /a \\\"b\",code=\"INTERNAL\"} 4\n"
        "draft_rpc_server_handled_total{method=\"/grpc.health.v1.Health/Check\",code=\"OK\"} 500\n"
        "chassis_http_requests_total{status=\"2xx\"} 20\n"
        "chassis_http_requests_total{status=\"5xx\"} 2\n"
        "chassis_broker_received_total 9\n"
        "chassis_broker_received_total_other 1000\n"
        "chassis_broker_handler_failures_total 1\n"
        "chassis_registry_registered 1\n"
        "chassis_handler_unfinished{handler=\"\\");
    assert_true(c.registered);
    assert_int_equal(count_all(counts_row(&c, COUNT_HTTP, NULL)), 17);
    assert_int_equal(counts_row(&c, COUNT_CALLS, "GET /a \\\"b")->ended[COUNT_FAILED], 4);
    expect((struct gate_input){.new = &c, .old = &c}, GATE_PASSES,
           "4 of 100 calls failed (old: 4 of 100); 1 of 9 events failed (old: 1 of 9)");
    counts_reset(&c, COUNT_CALLS);
    counts_read(&c, arena,
                CALLS("/Get", "OK", 30) "chassis_broker_received_total 9\n"
                                        "chassis_broker_handler_failures_total 2\n");
    expect((struct gate_input){.new = &c}, GATE_PASSES,
           "0 of 30 calls failed; 2 of 9 events failed");
}

static void verdicts_say_what_is_worse(void **state)
{
    const struct counts *idle = counts_of(""), *well = counts_of(CALLS("/Get", "OK", 40));
    const struct counts *failing = counts_of(CALLS("/Get", "INTERNAL", 28));
    expect((struct gate_input){.new = idle, .old = idle}, GATE_PASSES, "no calls were seen");
    expect((struct gate_input){.new = counts_of(CALLS("/Get", "UNKNOWN", 2))}, GATE_PASSES,
           "2 of 2 calls failed");
    expect((struct gate_input){.new = counts_of(CALLS("/Get", "UNKNOWN", 3))}, GATE_WORSE,
           "3 of 3 calls failed");
    expect((struct gate_input){.new = failing, .old = failing, .life = well, .recent = idle},
           GATE_WORSE, "28 of 28 calls failed (old: 28 of 28; before the migration: 0 of 40)");
    expect((struct gate_input){.new = failing, .old = failing, .life = well, .recent = failing},
           GATE_PASSES, "28 of 28 calls failed (old: 28 of 28)");
    expect((struct gate_input){.new = failing,
                               .old = well,
                               .life = counts_of(CALLS("/Get", "INTERNAL", 9999))},
           GATE_WORSE, "28 of 28 calls failed (old: 0 of 40)");
    expect((struct gate_input){.new = counts_of(CALLS("/Get", "NOT_FOUND", 42)), .old = well},
           GATE_WORSE, "42 of 42 calls did not end with OK in /Get (old: 0 of 40)");
    expect(
        (struct gate_input){
            .new = counts_of(CALLS("/Get", "OK", 884) CALLS("/Put", "INTERNAL", 27)), .old = well},
        GATE_WORSE, "27 of 27 calls failed in /Put (old: 0 of 0)");
    expect((struct gate_input){.new = idle, .old = counts_of("chassis_broker_received_total 30")},
           GATE_WORSE, "it got no events (old: 30)");
    expect((struct gate_input){.new = counts_of("chassis_http_requests_total{status=\"4xx\"} 35"),
                               .old = well},
           GATE_WORSE, "it got no calls (old: 40)");
    expect((struct gate_input){.new = idle, .old = well, .renamed = true}, GATE_WORSE,
           "it got no calls (old: 40)");
    const struct gate_input sticky = {.new = idle, .old = well};
    expect(sticky, GATE_PASSES, "it got no calls (old: 40)");
    assert_contains(gate_caveat(&sticky, &(struct gate_verdict){0}), "untested");
}

/* ---- the simulation ---- */

enum { HANDLERS_MAX = 8, WATCH_S = 30, RECENT_S = 10, OLD = 0, NEW = 1 };

/* Each is a fault of one handler. */
enum fault { HEALTHY, FAILS, FAILS_OFTEN, REFUSES, HANGS, DEAF, BAD_MIGRATION, FAULTS };

struct handler {
    bool subscription;
    double per_s;             /* at each instance */
    double failing, refusing; /* its usual shares */
    double slow;              /* the share that takes 5 to 25 s */
    double bursts_per_s;      /* a client repeats a bad request */
    double crawler_per_s[2];  /* a client that stays with one instance asks for missing things */
    struct {
        uint64_t n[COUNT_OUTCOMES], slow, unfinished, oldest_s, until_s;
    } at[2];
};

struct world {
    struct chassis_prng prng;
    struct chassis_arena arena;
    struct handler handlers[HANDLERS_MAX];
    unsigned n_handlers;
    enum fault fault;
    bool overlap, migrates;
    double moved;                      /* the share of the callers that use the new instance */
    int outage_from_s, outage_until_s; /* of a database, from the start of the watch */
};

static bool chance(struct world *w, double p)
{
    return chassis_prng_unit(&w->prng) < p;
}

/* Evenly on a logarithmic scale. */
static double between(struct world *w, double low, double high)
{
    return low * pow(high / low, chassis_prng_unit(&w->prng));
}

static uint64_t poisson(struct world *w, double mean)
{
    if (mean > 200) {
        return (uint64_t)mean;
    }
    uint64_t n = 0;
    double product = chassis_prng_unit(&w->prng), limit = exp(-mean);
    for (; product > limit; n++) {
        product *= chassis_prng_unit(&w->prng);
    }
    return n;
}

static void make_world(struct world *w)
{
    w->n_handlers = (unsigned)between(w, 1, HANDLERS_MAX + 1);
    w->overlap = chance(w, 0.9) || w->fault != HEALTHY;
    w->migrates = chance(w, 0.3) || w->fault == BAD_MIGRATION;
    w->moved = w->fault == HEALTHY && chance(w, 0.2) ? between(w, 0.001, 1) : 1;
    if (w->fault == HEALTHY && w->overlap && chance(w, 0.1)) {
        bool from_before = chance(w, 0.5);
        w->outage_from_s = from_before ? -100 : (int)(chassis_prng_unit(&w->prng) * WATCH_S);
        w->outage_until_s = from_before ? 100 : w->outage_from_s + (int)between(w, 1, 10);
    }
    for (struct handler *h = w->handlers; h < w->handlers + w->n_handlers; h++) {
        h->subscription = chance(w, 0.2);
        h->per_s = between(w, 0.005, 30);
        h->failing = chance(w, 0.4) ? between(w, 0.001, 0.15) : 0;
        h->refusing = chance(w, 0.5) ? between(w, 0.01, 0.6) : 0;
        h->slow = chance(w, 0.1) ? between(w, 0.001, 1) : 0;
        h->bursts_per_s = chance(w, 0.2) ? between(w, 0.0005, 0.02) : 0;
        bool at_new = chance(w, 0.5);
        h->crawler_per_s[at_new] = chance(w, 0.05) ? between(w, 0.1, 10) : 0;
    }
    if (w->fault != HEALTHY) { /* the faulty one gets enough work for its fault to be plain */
        struct handler *h = w->handlers;
        *h = (struct handler){.subscription =
                                  w->fault == DEAF || (h->subscription && w->fault != REFUSES),
                              .per_s = between(w, w->fault == FAILS_OFTEN ? 3 : 0.7, 30),
                              .failing = h->failing / 3,
                              .refusing = h->refusing / 2};
    }
}

static void serve(struct world *w, const struct handler *h, uint64_t *n, double calls,
                  double failing, double refusing)
{
    refusing = h->subscription ? 0 : refusing;
    n[COUNT_FAILED] += poisson(w, calls * failing);
    n[COUNT_REFUSED] += poisson(w, calls * (1 - failing) * refusing);
    n[COUNT_OK] += poisson(w, calls * (1 - failing) * (1 - refusing));
}

static void add_noise(struct world *w, struct handler *h, unsigned i, double seconds)
{
    for (uint64_t n = poisson(w, h->bursts_per_s * seconds); n != 0; n--) {
        enum count_outcome outcome =
            h->subscription || chance(w, 0.5) ? COUNT_FAILED : COUNT_REFUSED;
        h->at[i].n[outcome] += (uint64_t)between(w, 2, 12);
    }
    h->at[i].n[COUNT_REFUSED] += h->subscription ? 0 : poisson(w, h->crawler_per_s[i] * seconds);
}

static void run_second(struct world *w, struct handler *h, unsigned i, int second)
{
    bool faulty = h == w->handlers && second >= 0 && (i == NEW || w->fault == BAD_MIGRATION);
    enum fault fault = faulty ? w->fault : HEALTHY;
    double calls = h->per_s * (i == NEW && !h->subscription && w->overlap ? w->moved : 1);
    double failing = fault == FAILS_OFTEN ? 0.4 : h->failing;
    if (fault == FAILS || fault == BAD_MIGRATION ||
        (second >= w->outage_from_s && second < w->outage_until_s)) {
        failing = 1;
    }
    h->at[i].oldest_s += h->at[i].unfinished != 0;
    if (fault == HANGS && second > 2) {
        h->at[i].unfinished = h->subscription ? 1 : h->at[i].unfinished + poisson(w, calls);
        return;
    }
    if (h->at[i].oldest_s > h->at[i].until_s) {
        h->at[i].unfinished = h->at[i].oldest_s = 0;
    }
    h->at[i].until_s = h->at[i].unfinished != 0 ? h->at[i].until_s : (uint64_t)between(w, 5, 25);
    h->at[i].unfinished += poisson(w, calls * h->slow);
    serve(w, h, h->at[i].n, fault == DEAF ? 0 : calls, failing, fault == REFUSES ? 1 : h->refusing);
    add_noise(w, h, i, 1);
}

static void put(struct chassis_buf *out, const char *start, unsigned handler, const char *rest,
                uint64_t n)
{
    if (n != 0) {
        chassis_buf_printf(out, "%s=\"%u\"%s} %" PRIu64 "\n", start, handler, rest, n);
    }
}

static void read_instance(struct world *w, unsigned i, struct counts *counts)
{
    static const char *const codes[] = {",code=\"OK\"", ",code=\"NOT_FOUND\"",
                                        ",code=\"INTERNAL\""};
    struct chassis_buf page = {0};
    chassis_buf_append_str(&page, "chassis_registry_registered 1\n");
    for (unsigned k = 0; k < w->n_handlers; k++) {
        const struct handler *h = &w->handlers[k];
        const uint64_t *n = h->at[i].n, all = n[0] + n[1] + n[2];
        const char *kind = h->subscription ? ",kind=\"subscription\"" : ",kind=\"method\"";
        put(&page, "chassis_handler_unfinished{handler", k, kind, h->at[i].unfinished);
        put(&page, "chassis_handler_unfinished_seconds{handler", k, kind, h->at[i].oldest_s);
        if (h->subscription) {
            chassis_buf_printf(
                &page,
                "chassis_broker_handled_total{subscription=\"%u\",result=\"ok\"} %" PRIu64 "\n", k,
                n[COUNT_OK]);
            put(&page, "chassis_broker_handled_total{subscription", k, ",result=\"failed\"",
                n[COUNT_FAILED]);
            put(&page, "chassis_broker_received_total{of", k, "", all);
            put(&page, "chassis_broker_handler_failures_total{of", k, "", n[COUNT_FAILED]);
            continue;
        }
        for (size_t outcome = 0; outcome < COUNT_OUTCOMES; outcome++) {
            put(&page, "draft_rpc_server_handled_total{method", k, codes[outcome], n[outcome]);
        }
        if (i == OLD && counts->rows == NULL) {
            put(&page, "draft_rpc_server_seconds_count{method", k, "", all + h->at[i].slow);
            put(&page, "draft_rpc_server_seconds_bucket{method", k, ",le=\"5\"", all);
        }
    }
    counts_read(counts, &w->arena, (const char *)page.data);
    chassis_buf_fini(&page);
}

static void begin_counts(struct world *w, struct counts *counts)
{
    read_instance(w, OLD, counts);
    counts_reset(counts, COUNT_CALLS);
    counts_reset(counts, COUNT_EVENTS);
}

static bool is_stopped(uint64_t seed, enum fault fault)
{
    struct world w = {.fault = fault};
    struct counts new = {0}, old = {0}, life = {0}, recent = {0};
    chassis_prng_init(&w.prng, seed);
    chassis_arena_init(&w.arena, NULL, 0, 0);
    make_world(&w);
    double age_s = between(&w, 120, 500000);
    for (struct handler *h = w.handlers; h < w.handlers + w.n_handlers; h++) {
        serve(&w, h, h->at[OLD].n, h->per_s * age_s, h->failing, h->refusing);
        add_noise(&w, h, OLD, age_s);
        h->at[OLD].slow = poisson(&w, h->per_s * age_s * h->slow);
    }
    read_instance(&w, OLD, &life);
    begin_counts(&w, &recent);
    for (unsigned k = 0; k < RECENT_S * w.n_handlers; k++) {
        run_second(&w, &w.handlers[k % w.n_handlers], OLD, -1);
    }
    read_instance(&w, OLD, &recent);
    begin_counts(&w, &old);
    struct gate_input in = {.new = &new,
                            .old = w.overlap ? &old : NULL,
                            .life = &life,
                            .recent = w.migrates ? &recent : NULL};
    struct gate_verdict verdict = {0};
    for (int second = 0; !gate_is_decided(&in, &verdict); second++) {
        for (unsigned k = 0; k < 2 * w.n_handlers; k++) {
            run_second(&w, &w.handlers[k / 2], k % 2, second);
        }
        read_instance(&w, OLD, &old);
        read_instance(&w, NEW, &new);
        in.phase = gate_phase_at(1000 * (uint64_t)(second + 1), 1000 * (uint64_t)WATCH_S);
        verdict = gate_evaluate(&in);
    }
    if ((verdict.certainty == GATE_WORSE) == (fault == HEALTHY)) {
        print_message("fault %d, seed %" PRIu64 ": %s\n", fault, seed,
                      gate_describe(&w.arena, &in, &verdict));
    }
    chassis_arena_fini(&w.arena);
    return verdict.certainty == GATE_WORSE;
}

static void at_most_one_of_200_healthy_releases_is_stopped(void **state)
{
    unsigned stopped = 0, n = TEST_ROUNDS(4000);
    for (unsigned seed = 1; seed <= n; seed++) {
        stopped += is_stopped(seed, HEALTHY);
    }
    print_message("%u of %u were stopped\n", stopped, n);
    assert_in_range(stopped, 0, n / 200);
}

static void every_plainly_worse_release_is_stopped(void **state)
{
    unsigned passed = 0;
    for (enum fault fault = FAILS; fault < FAULTS; fault++) {
        for (unsigned seed = 1; seed <= TEST_ROUNDS(200); seed++) {
            passed += !is_stopped(seed, fault);
        }
    }
    assert_int_equal(passed, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(metrics_are_counted),
        cmocka_unit_test(verdicts_say_what_is_worse),
        cmocka_unit_test(at_most_one_of_200_healthy_releases_is_stopped),
        cmocka_unit_test(every_plainly_worse_release_is_stopped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
