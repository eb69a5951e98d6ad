/* Random commands against a model that has one array, no index and no counter. */
#include <stdlib.h>

#include "base/prng.h"
#include "rig.h"
#include "test.h"
#include "lib/rounds.h"

enum { STEPS = 1000, ONCE = 1, LIMITED = 2, DIRECT = 3, HTTP = 4 };
static const char *const profiles[] = {"default", "once", "limited", "direct", "http"};
static const char *const priorities[] = {"Low", "Normal", "High"};
static const char *const tenants[] = {"a", "ab"};
static const uint64_t bonus_ms[] = {0, 120000, 600000};

static struct naive {
    uint32_t version, profile, priority, tenant, status, attempt, spent, inputs;
    uint64_t since, due, pause_end;
    bool dead, reported;
} all[STEPS + 1];
static struct chassis_prng prng;

#define EACH(e) for (struct naive *e = all + 1; e <= all + rig.created; e++)

static uint32_t dice(uint32_t n)
{
    return (uint32_t)chassis_prng_below(&prng, n);
}

static void set(struct naive *e, uint32_t status)
{
    e->dead = (status == DRACO_FAILED || status == DRACO_TIMED_OUT) && e->profile != DIRECT &&
              e->status != DRACO_PENDING;
    e->status = status;
    e->since = rig.now_ms;
    e->pause_end = 0;
    e->reported = false;
}

static void start(struct naive *e)
{
    e->due = rig.now_ms - bonus_ms[e->priority];
    EACH(other)
    {
        e->due += other->tenant == e->tenant && other->status == DRACO_QUEUED ? 20 : 0;
    }
    e->spent = 0;
    e->attempt += e->profile == DIRECT;
    set(e, e->profile == DIRECT ? DRACO_DIRECT : DRACO_QUEUED);
}

static void lose(struct naive *e, uint64_t first_pause_ms, uint32_t end)
{
    bool last = ++e->spent == (e->profile == ONCE ? 1 : 3);
    set(e, last ? end : DRACO_QUEUED);
    e->pause_end = last ? 0 : rig.now_ms + e->spent * first_pause_ms;
}

static void create(void)
{
    struct naive e = {0};
    e.version = dice(4) == 0;
    e.profile = dice(2) == 0 ? LIMITED : dice(5);
    e.priority = dice(3);
    e.tenant = dice(2);
    if (e.version == RIG_FILES) {
        set(&e, DRACO_PENDING);
    } else {
        start(&e);
    }
    all[rig_create((struct rig_order){e.version, profiles[e.profile], priorities[e.priority],
                                      .tenant = tenants[e.tenant]})] = e;
}

static bool may_be_taken(const struct naive *e, uint32_t wanted)
{
    unsigned running = 0;
    if (e->status != DRACO_QUEUED || e->pause_end != 0 || e->profile == HTTP ||
        (wanted >> e->priority & 1) == 0) {
        return false;
    }
    EACH(other)
    {
        running += other->status == DRACO_PROCESSING && other->profile == LIMITED &&
                   other->version == e->version;
    }
    return e->profile != LIMITED || running < 3;
}

static void take(void)
{
    uint32_t max = 1 + dice(4), wanted = 1 + dice(7), n = 0;
    struct record_list grants = rig_take_many(max, wanted);
    for (; n < max; n++) {
        struct naive *best = NULL;
        EACH(e)
        {
            best = may_be_taken(e, wanted) && (best == NULL || e->due < best->due) ? e : best;
        }
        if (best == NULL) {
            break;
        }
        assert_true(n < grants.n);
        assert_int_equal(rig_number(((const struct draco_grant *)grants.items)[n].key), best - all);
        set(best, DRACO_PROCESSING);
        best->attempt++;
    }
    assert_int_equal(n, grants.n);
}

static void report(struct naive *e, uint32_t n)
{
    uint32_t status = dice(2) == 0 ? DRACO_QUEUED : 1 + dice(10),
             attempt = e->attempt - (dice(8) == 0);
    rig_report(n, attempt, status);
    if (attempt != e->attempt || !draco_is_running(e->status)) {
        return;
    }
    if (status == DRACO_QUEUED && e->profile != DIRECT) {
        lose(e, 10000, DRACO_FAILED);
    } else if (status == e->status) {
        e->reported = true;
    } else if (status >= DRACO_PROCESSING && status != DRACO_DIRECT) {
        set(e, status);
    }
}

static void tick(struct naive *e, uint32_t n)
{
    static const uint64_t leaps_ms[] = {600000, RIG_HOUR_MS, 24 * RIG_HOUR_MS, 100 * RIG_HOUR_MS};
    struct draco_silent silent = {rig_key(n), e->attempt, dice(2) == 0};
    rig.now_ms += dice(16) == 0 ? leaps_ms[dice(4)] : dice(2) == 0 ? dice(30) : dice(1500);
    rig_apply(&draco_tick_layout,
              &(struct draco_tick){rig.epoch, {&silent, 1}, .compact = dice(STEPS)});
    if (e->status == DRACO_PROCESSING && e->profile != DIRECT) {
        if (silent.started || e->reported) {
            lose(e, 1000, DRACO_FAILED);
        } else {
            set(e, DRACO_QUEUED);
        }
    }
    EACH(o)
    {
        uint64_t minutes = draco_has_ended(o->status)      ? 7 * 24 * 60
                           : o->status == DRACO_PROCESSING ? 60
                           : o->status == DRACO_DIRECT     ? 10
                                                           : 24 * 60;
        o->pause_end = o->pause_end <= rig.now_ms ? 0 : o->pause_end;
        if (o->status == 0 || rig.now_ms < o->since + minutes * 60000) {
            continue;
        }
        if (o->status == DRACO_PROCESSING && o->profile != DIRECT) {
            lose(o, 1000, DRACO_TIMED_OUT);
        } else {
            set(o, draco_has_ended(o->status) ? 0 : DRACO_TIMED_OUT);
        }
    }
}

static void client(struct naive *e, uint32_t n)
{
    uint32_t what = dice(5), inputs = dice(8);
    bool complete = e->version != RIG_FILES || (e->inputs & 3) == 3;
    if (what == 0) {
        if (e->status != 0 && !draco_has_ended(e->status)) {
            set(e, DRACO_CANCELED);
        }
        assert_int_equal(rig_cancel(n) == 0, e->status == DRACO_CANCELED);
    } else if (what < 3) {
        bool may = complete && e->profile != DIRECT &&
                   (e->status == DRACO_FAILED || e->status == DRACO_TIMED_OUT);
        assert_int_equal(rig_retry(n) == 0, may);
        if (may) {
            start(e);
        }
    } else {
        assert_int_equal(rig_continue(n, inputs) == 0, e->status == DRACO_PENDING);
        if (e->status == DRACO_PENDING && ((e->inputs |= inputs) & 3) == 3) {
            start(e);
        }
    }
}

static void compare(void)
{
    EACH(e)
    {
        struct draco_summary real = rig_get((uint32_t)(e - all)).now;
        assert_int_equal(real.status, e->status);
        assert_int_equal(real.attempt, e->status != 0 ? e->attempt : 0);
        assert_int_equal(real.dead, e->dead);
    }
}

static void random_commands_give_the_state_of_the_naive_model(void **state)
{
    for (unsigned seed = test_is_long_form() ? TEST_ROUNDS(1000) : 30; seed != 0; seed--) {
        rig_open(state);
        chassis_prng_init(&prng, seed);
        create();
        for (unsigned step = 1; step < STEPS; step++) {
            uint32_t what = dice(10), n = rig.created - dice(rig.created < 15 ? rig.created : 15);
            if (what < 3) {
                (what < 2 ? create : take)();
            } else {
                (what < 6 ? report : what < 8 ? tick : client)(&all[n], n);
            }
            if (step % 10 == 9) {
                compare();
            }
        }
        rig_close(state);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_commands_give_the_state_of_the_naive_model)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
