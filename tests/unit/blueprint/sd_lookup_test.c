/* Finding processes by name, group or service. */
#include "base/prng.h"
#include "sd_fixture.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(finding_a_name_costs_the_answer_and_what_changed),
        TEST(the_index_finds_who_a_scan_finds),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
