/* Fills modelled disks with commands, and then deletes as an operator would. The property: if the data
 * that the operator keeps fit, some accepted step frees room until writes are accepted again.
 * SEED=N plays other disks. */
#include "test.h"

#include <sys/param.h>

#include "consensus/space_plan.h"

#define MIB (INT64_C(1) << 20)
enum { STEPS_MAX = 100000 };

struct disk {
    int64_t size, segment, reserve, journal_reserve, others;
    int64_t live, file; /* of the store */
    int64_t checkpoint, checkpoint_live;
    int64_t log, prepared; /* the log from the start of its first segment; the next segment */
    int64_t history;       /* of `live`: what a compaction frees */
    int64_t scattered;     /* of `live`: deleted, but in pages with records that are still to go */
    /* The workload, in bytes for each byte. */
    double growth, work_growth; /* of the store by the log */
    double density;             /* of a checkpoint by the store */
    double deletion_cost;       /* of the log by the deleted data */
    double tombstones;          /* of the store by the deleted data */
    double scattering;
    bool has_old_rules;
};

enum outcome { GETS_OUT, REFUSED_AT_ONCE, REFUSED_MIDWAY, STAYS_LOW, OUTCOMES };

static uint64_t dice;

static double roll(double least, double most)
{
    dice = dice * 6364136223846793005U + 1442695040888963407U;
    return least + (most - least) * (double)(dice >> 32) / 4294967296.0;
}

/* From 0 to 1, and often exactly one of them: faults hide at the ends. */
static double roll_share(void)
{
    double share = roll(-0.25, 1.25);
    return MAX(0, MIN(1, share));
}

static int64_t scale(int64_t bytes, double factor)
{
    return (int64_t)((double)bytes * factor);
}

/* --- the node --- */

static int64_t free_of(const struct disk *d)
{
    int64_t journal = (d->log / d->segment + 1) * d->segment + d->prepared;
    return d->size - d->others - d->file - d->checkpoint - journal;
}

/* The next segment grows 1.5 times as fast as the current one. */
static int64_t goal_of(const struct disk *d)
{
    return MIN(d->segment, d->log % d->segment * 3 / 2);
}

static bool journal_refuses(const struct disk *d)
{
    return free_of(d) <
           d->journal_reserve + (goal_of(d) > d->prepared ? d->segment - d->prepared : 0);
}

/* In 0.9.0 work and deletions ended together at the full mark, and a store never shrank. */
static struct disk_plan plan_of(const struct disk *d)
{
    int64_t free_bytes = free_of(d);
    if (free_bytes < 0) {
        fail_msg("a disk of %lld MiB has overflowed", (long long)(d->size / MIB));
    }
    struct disk_plan plan = space_plan_disk(&(struct disk_facts){
        .free = (uint64_t)free_bytes,
        .reserve = (uint64_t)d->reserve,
        .journal_reserve = (uint64_t)d->journal_reserve,
        .unprepared = (uint64_t)(goal_of(d) - d->prepared),
        .store = (uint64_t)d->file,
        .live = (uint64_t)d->live,
        .log = (uint64_t)(d->log / d->segment * d->segment),
        .checkpoint = (uint64_t)d->checkpoint_live,
        .has_store = true,
        .is_leader = true,
        .has_new_index = true,
    });
    if (d->has_old_rules && plan.room != CHASSIS_ROOM_ENOUGH) {
        bool is_full = plan.room == CHASSIS_ROOM_FULL || journal_refuses(d);
        plan.accepts = is_full ? ACCEPTS_NOTHING : ACCEPTS_WORK;
        plan.lends_reserve = plan.shrinks_store = false;
    }
    return plan;
}

static void run_commands(struct disk *d, const struct disk_plan *plan, int64_t log, int64_t store)
{
    if ((d->log + log) / d->segment != d->log / d->segment) {
        d->prepared = 0;
    }
    d->log += log;
    d->live += store;
    d->file = MAX(d->file, d->live);
    if (plan->lends_reserve ? free_of(d) >= d->segment - d->prepared : !journal_refuses(d)) {
        d->prepared = goal_of(d);
    }
}

/* What the commands of one step may take. Once no checkpoint fits, the steps are larger than real
 * bursts, which saves time and overshoots more. */
static int64_t burst_of(const struct disk *d, const struct disk_plan *plan)
{
    int64_t room = free_of(d) - d->reserve;
    return MAX((int64_t)plan->burst / 2, plan->fits_checkpoint ? (room - d->live) / 4 : room / 24);
}

/* Takes the step by which the node frees room on its own. False if it has none. */
static bool reclaim(struct disk *d, const struct disk_plan *plan)
{
    if (plan->next == RECLAIM_RUNNING) {
        assert_true(free_of(d) >= scale(d->live, d->density));
        d->checkpoint = scale(d->live, d->density);
        d->checkpoint_live = d->live;
        d->log %= d->segment;
    } else if (plan->shrinks_store) {
        d->file = d->live;
    } else if (plan->next == RECLAIM_NEEDS_COMPACTION && d->history != 0 &&
               space_plan_accepts(plan->accepts, CHASSIS_FREES_NOW)) {
        run_commands(d, plan, 256, -d->history);
        d->history = 0;
    } else {
        return false;
    }
    return true;
}

/* --- the users --- */

/* Work that adds nothing to the store could go on for ever, because checkpoints free its log. */
static void fill(struct disk *d, enum chassis_frees frees, double growth)
{
    for (int64_t written = 0; written < 2 * d->size;) {
        struct disk_plan plan = plan_of(d);
        if (reclaim(d, &plan)) {
            continue;
        }
        if (!space_plan_accepts(plan.accepts, frees)) {
            return;
        }
        int64_t log = scale(burst_of(d, &plan), 1 / (1 + growth));
        run_commands(d, &plan, log, scale(log, growth));
        written += log;
    }
}

static void delete_batch(struct disk *d, const struct disk_plan *plan, int64_t left)
{
    int64_t bytes = MIN(left, scale(burst_of(d, plan), 1 / (d->deletion_cost + d->tombstones)));
    int64_t tombstones = scale(bytes, d->tombstones), scattered = scale(bytes, d->scattering);
    run_commands(d, plan, scale(bytes, d->deletion_cost), tombstones);
    d->history += bytes + tombstones - scattered;
    d->scattered += scattered;
    if (bytes == left) {
        d->history += d->scattered;
        d->scattered = 0;
    }
}

static enum outcome get_out(struct disk *d, int64_t keep)
{
    bool has_deleted = false;
    for (unsigned step = 0; step < STEPS_MAX; step++) {
        struct disk_plan plan = plan_of(d);
        int64_t left = d->live - d->history - d->scattered - keep;
        if (plan.accepts == ACCEPTS_ALL) {
            return GETS_OUT;
        }
        if (reclaim(d, &plan)) {
            continue;
        }
        if (left <= 0) {
            return STAYS_LOW;
        }
        if (!space_plan_accepts(plan.accepts, CHASSIS_FREES_LATER)) {
            return has_deleted ? REFUSED_MIDWAY : REFUSED_AT_ONCE;
        }
        delete_batch(d, &plan, left);
        has_deleted = true;
    }
    return STAYS_LOW;
}

/* --- the disks --- */

/* With the defaults of a node on a file system of this size. */
static struct disk make_disk(int64_t size)
{
    struct disk d = {.size = size, .segment = MAX(4, MIN(64, size / 30 / MIB)) * MIB};
    d.reserve = MIN(3 * d.segment, size / 10);
    d.journal_reserve = MIN(d.reserve - d.segment, 2 * d.segment);
    return d;
}

static struct disk roll_disk(void)
{
    struct disk d = make_disk(scale(128 * MIB << (int)roll(0, 11), roll(1, 2)));
    d.others = scale(d.size, 0.3 * roll_share());
    d.growth = roll(0.5, 2.5);
    d.work_growth = 1.5 * roll_share();
    d.density = roll(0.6, 1);
    d.deletion_cost = roll(0.001, 0.05);
    d.tombstones = roll(0, 0.5);
    d.scattering = 0.75 * roll_share();
    return d;
}

static void fill_both(struct disk *d)
{
    fill(d, CHASSIS_FREES_NOTHING, d->growth);
    fill(d, CHASSIS_FREES_EVENTUALLY, d->work_growth);
}

/* By the rule in the manual. */
static int64_t fits_on(const struct disk *d)
{
    return (d->size - d->others - d->reserve - 2 * d->segment) / 4;
}

/* The old checkpoint and the log stay until a new checkpoint fits beside them. */
static int64_t fits_beside_old_files(const struct disk *d)
{
    int64_t room = free_of(d) + d->file - scale(d->live, d->deletion_cost) - d->segment;
    return MIN(fits_on(d), (room - d->reserve / 3) / 2);
}

static unsigned count_disks(void)
{
    const char *seed = getenv("SEED"), *all = getenv("DRAFT_ALL");
    dice = seed != NULL ? strtoull(seed, NULL, 10) : 1;
    return all != NULL && all[0] == '1' ? 2000000 : 100000;
}

static void assert_gets_out(struct disk *d, int64_t keep, unsigned number)
{
    enum outcome outcome = get_out(d, keep);
    if (outcome != GETS_OUT) {
        fail_msg(
            "disk %u of %lld MiB ends as %d: %lld KiB are free, %lld live, and %lld to be kept",
            number, (long long)(d->size / MIB), outcome, (long long)free_of(d) >> 10,
            (long long)d->live >> 10, (long long)keep >> 10);
    }
}

static void a_node_that_has_filled_its_disk_gets_out(void **state)
{
    for (unsigned i = 0, n = count_disks(); i < n; i++) {
        struct disk d = roll_disk();
        fill_both(&d);
        assert_gets_out(&d, scale(fits_on(&d), roll_share()), i);
    }
}

/* The other files stop where the journal of 0.9.0 did. With less, the operator must free space. */
static void so_does_one_that_the_old_rules_or_other_files_have_filled(void **state)
{
    unsigned n = count_disks(), tried = 0;
    for (unsigned i = 0; i < n; i++) {
        struct disk d = roll_disk();
        d.has_old_rules = i % 2 == 0;
        fill_both(&d);
        d.has_old_rules = false;
        d.others += scale(MAX(0, free_of(&d) - d.journal_reserve), roll_share());
        if (fits_beside_old_files(&d) > 0) {
            assert_gets_out(&d, scale(fits_beside_old_files(&d), roll_share()), i);
            tried++;
        }
    }
    assert_true(tried > n / 10 * 9);
}

static void the_property_fails_with_the_old_rules(void **state)
{
    unsigned found[OUTCOMES] = {0};
    dice = 1;
    for (unsigned i = 0; i < 2000; i++) {
        struct disk d = roll_disk();
        d.has_old_rules = true;
        d.deletion_cost = roll(0.05, 0.5); /* one record at a time */
        fill(&d, CHASSIS_FREES_NOTHING, d.growth);
        if (i % 2 == 0) {
            fill(&d, CHASSIS_FREES_EVENTUALLY, d.work_growth);
        } else {
            d.others += scale(free_of(&d) - d.reserve, roll(0, 1));
        }
        found[get_out(&d, 0)]++;
    }
    assert_true(found[REFUSED_AT_ONCE] > 0 && found[REFUSED_MIDWAY] > 0 && found[GETS_OUT] > 0);
}

static void assert_only_the_old_rules_end_as(struct disk d, enum outcome outcome)
{
    struct disk old = d;
    old.has_old_rules = true;
    assert_int_equal(get_out(&old, 0), outcome);
    d.has_old_rules = false;
    assert_int_equal(get_out(&d, 0), GETS_OUT);
}

static void large_results_of_jobs_do_not_lock_the_disk(void **state)
{
    struct disk d = make_disk(128 * MIB);
    d.density = 1;
    d.deletion_cost = 0.001;
    d.has_old_rules = true;
    fill(&d, CHASSIS_FREES_EVENTUALLY, 1);
    assert_only_the_old_rules_end_as(d, REFUSED_AT_ONCE);
}

static void deletions_of_small_records_do_not_use_up_the_reserve(void **state)
{
    struct disk d = make_disk(130 * MIB);
    d.live = d.file = scale(d.size, 0.39);
    d.log = 10 * d.segment;
    d.others = free_of(&d) - scale(d.size, 0.12);
    d.density = 0.9;
    d.deletion_cost = 0.45;
    d.tombstones = 0.2;
    assert_only_the_old_rules_end_as(d, REFUSED_MIDWAY);
}

static void an_emptied_store_gives_its_room_back(void **state)
{
    struct disk d = make_disk(256 * MIB);
    d.live = d.checkpoint = d.checkpoint_live = MIB;
    d.file = 75 * MIB;
    d.others = free_of(&d) - 20 * MIB;
    d.density = 1;
    d.deletion_cost = 0.001;
    struct disk old = d;
    old.has_old_rules = true;
    assert_int_equal(get_out(&old, MIB), STAYS_LOW);
    assert_int_equal(get_out(&d, MIB), GETS_OUT);
}

/* The checkpoint's reader keeps the store from using its pages again, so each deletion takes room. */
static void deletions_leave_a_checkpoint_in_flight_its_room(void **state)
{
    struct disk d = make_disk(128 * MIB);
    struct disk_facts f = {.free = 40 * MIB,
                           .reserve = (uint64_t)d.reserve,
                           .journal_reserve = (uint64_t)d.journal_reserve,
                           .live = 35 * MIB,
                           .is_checkpointing = true,
                           .has_store = true};
    assert_true(space_plan_accepts(space_plan_disk(&f).accepts, CHASSIS_FREES_LATER));
    while (f.free != 0 && space_plan_accepts(space_plan_disk(&f).accepts, CHASSIS_FREES_NOW)) {
        f.free -= MIB / 8;
    }
    assert_true(f.free >= f.live + 2 * MIB);
    assert_int_equal(space_plan_disk(&f).next, RECLAIM_RUNNING); /* so they wait */
}

/* A refusal would end `dctl kv del --prefix`, although the next attempt may be admitted. */
static void deletions_wait_for_a_checkpoint_beside_other_files(void **state)
{
    struct disk_facts f = {.free = 105 * MIB,
                           .reserve = 192 * MIB,
                           .journal_reserve = 128 * MIB,
                           .unprepared = 64 * MIB,
                           .log = 64 * MIB,
                           .live = 10 * MIB,
                           .checkpoint = 10 * MIB,
                           .has_store = true};
    assert_int_equal(space_plan_disk(&f).accepts, ACCEPTS_DELETIONS);
    assert_int_equal(space_plan_disk(&f).next, RECLAIM_NONE);
    f.is_checkpointing = true;
    assert_int_equal(space_plan_disk(&f).accepts, ACCEPTS_NOTHING);
    assert_int_equal(space_plan_disk(&f).next, RECLAIM_RUNNING);
    f.is_installing = true; /* it may never end, so callers must learn of the full disk */
    assert_int_equal(space_plan_disk(&f).next, RECLAIM_NONE);
}

/* For any facts: less free space never admits more, and what is admitted finds room in the journal. */
static void the_levels_keep_their_order(void **state)
{
    for (unsigned i = 0, n = 10 * count_disks(); i < n; i++) {
        uint64_t reserve = (uint64_t)roll(1 << 16, 1 << 28);
        struct disk_facts f = {.free = (uint64_t)roll(0, 2.0 * (double)reserve),
                               .reserve = reserve,
                               .journal_reserve = (uint64_t)roll(0, (double)reserve),
                               .unprepared = (uint64_t)roll(0, (double)reserve / 3),
                               .live = (uint64_t)roll(0, (double)reserve),
                               .admitted = (uint64_t)roll(0, (double)reserve / 8),
                               .is_checkpointing = i % 4 == 0,
                               .has_store = true};
        struct disk_plan plan = space_plan_disk(&f);
        f.free -= f.free / 8;
        struct disk_plan less = space_plan_disk(&f);
        if (less.accepts < plan.accepts || less.stores < plan.stores ||
            plan.stores > plan.accepts ||
            (plan.room == CHASSIS_ROOM_FULL && plan.accepts != ACCEPTS_NOTHING &&
             !plan.lends_reserve)) {
            fail_msg("facts %u", i);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_node_that_has_filled_its_disk_gets_out),
        cmocka_unit_test(so_does_one_that_the_old_rules_or_other_files_have_filled),
        cmocka_unit_test(the_property_fails_with_the_old_rules),
        cmocka_unit_test(large_results_of_jobs_do_not_lock_the_disk),
        cmocka_unit_test(deletions_of_small_records_do_not_use_up_the_reserve),
        cmocka_unit_test(an_emptied_store_gives_its_room_back),
        cmocka_unit_test(deletions_leave_a_checkpoint_in_flight_its_room),
        cmocka_unit_test(deletions_wait_for_a_checkpoint_beside_other_files),
        cmocka_unit_test(the_levels_keep_their_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
