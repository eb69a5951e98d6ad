#include "draco/executions/times.h"

#include "base/bytes.h"
#include "draco/executions/owed.h"
#include "draco/executions/schedules.h"
#include "draco/executions/usage.h"
#include "os/timekeeper.h"

#define SET_MS   ((uint64_t)CHASSIS_TIME_SET_NS / CHASSIS_NS_PER_MS)
#define AGREE_MS ((uint64_t)CHASSIS_TIME_AGREE_NS / CHASSIS_NS_PER_MS)
#define JUMP_MS  ((uint64_t)CHASSIS_TIME_JUMP_NS / CHASSIS_NS_PER_MS)

enum { DEFERRED_MAX = 1000 }; /* timers that one search passes over */

/* --- corrections --- */

bool draco_time_was_wrong(uint64_t stored_ms, uint64_t time_ms)
{
    return stored_ms > time_ms + AGREE_MS ||
           (stored_ms != 0 && stored_ms < SET_MS && time_ms >= SET_MS);
}

/* A pause before the first attempt is that of a postponed execution, which no status dates. */
static bool has_wrong_time(const struct draco_execution *e, uint64_t now_ms)
{
    bool postponed = e->resume_ms > now_ms && !e->delayed && e->now.attempt == 0;
    return e->since_ms > now_ms || postponed || (e->since_ms < SET_MS && now_ms >= SET_MS);
}

static void find_wrong_executions(struct draco_edit *x, struct chassis_buf *ret_keys)
{
    struct chassis_error err;
    struct replica_scan s =
        replica_scan_begin(x->change->txn, &draco_executions, chassis_view(NULL, 0));
    int r = 0;
    for (; r == 0 && s.more; replica_scan_next(&s)) {
        struct chassis_arena arena;
        struct draco_execution e;
        chassis_arena_init(&arena, NULL, 0, 0);
        r = replica_store_decode(s.table, s.key, s.value, &arena, &e, &err);
        if (r == 0 && has_wrong_time(&e, x->totals.time_ms)) {
            chassis_buf_append_view(ret_keys, s.key);
        }
        chassis_arena_fini(&arena);
    }
    if (replica_scan_end(&s, r, &err) != 0) {
        replica_change_damaged("%s", err.text);
    }
}

/* A wait that began ahead of the time begins again now. One that began under an unset clock keeps
 * its age as of `before_ms`. So none ends early. This reads all executions, but is rare. */
static void correct_executions(struct draco_edit *x, uint64_t before_ms)
{
    uint64_t now_ms = x->totals.time_ms;
    struct chassis_buf keys = {0};
    find_wrong_executions(x, &keys);
    for (size_t at = 0; at < keys.len; at += DRACO_KEY_LEN) {
        if (!draco_edit_open(x, chassis_view(keys.data + at, DRACO_KEY_LEN))) {
            replica_change_damaged("an execution has another key than its id");
        }
        uint64_t since_ms = x->e.since_ms;
        if (since_ms > now_ms) {
            draco_edit_shift(x, -(int64_t)(since_ms - now_ms));
        } else if (since_ms < SET_MS && now_ms >= SET_MS) {
            draco_edit_shift(x, (int64_t)(now_ms - (before_ms < now_ms ? before_ms : since_ms)));
        } else {
            x->e.resume_ms = now_ms;
        }
        draco_edit_save(x, false);
    }
    chassis_buf_fini(&keys);
}

/* The time moves forward with each command. It goes back only if all nodes know how, and not while
 * it is in doubt. Earlier builds leave the records as they are. */
void draco_times_follow(struct draco_edit *x)
{
    const struct replica_change *change = x->change;
    uint64_t time_ms = change->time_ns > 0 ? (uint64_t)change->time_ns / CHASSIS_NS_PER_MS : 0;
    uint64_t before_ms = x->totals.time_ms;
    if (!change->time_returns || !draco_time_was_wrong(before_ms, time_ms) ||
        (change->time_in_doubt && time_ms < before_ms)) {
        x->totals.time_ms = time_ms > before_ms ? time_ms : before_ms;
        return;
    }
    x->totals.time_ms = time_ms;
    x->totals.epoch_ms = x->totals.epoch_ms < time_ms ? x->totals.epoch_ms : time_ms;
    x->totals.resumed++;
    correct_executions(x, before_ms);
    draco_owed_correct(x);
    draco_usage_correct(x);
    draco_schedules_correct(x, before_ms);
    draco_edit_end(x);
    *x = (struct draco_edit){.change = x->change, .totals = x->totals};
}

/* --- timers --- */

/* A jump is longer than JUMP_MS, and is in doubt for just as long. So a wait that began within that
 * time began after the jump, and its end does not depend on it. */
static int began_after_jump(struct chassis_txn *txn, struct chassis_view timer, uint64_t time_ms,
                            bool *ret_after, struct chassis_error *err)
{
    struct chassis_arena arena;
    struct draco_execution e;
    chassis_arena_init(&arena, NULL, 0, 0);
    int r = draco_read(txn, &draco_executions, chassis_view(timer.data + 8, DRACO_KEY_LEN), &arena,
                       &e, err);
    *ret_after = r == 0 && e.since_ms + JUMP_MS >= time_ms && e.timer_ms >= e.since_ms;
    chassis_arena_fini(&arena);
    return r == CHASSIS_NOT_FOUND ? 0 : r;
}

int draco_read_due_timer(struct chassis_txn *txn, uint64_t time_ms, bool in_doubt,
                         struct replica_key *ret_key, struct chassis_error *err)
{
    struct replica_key from;
    uint64_t from_ms = in_doubt && time_ms > JUMP_MS ? time_ms - JUMP_MS : 0;
    struct replica_scan s = replica_scan_begin(
        txn, &draco_timers, draco_timer_key(&from, from_ms, chassis_view_str("")));
    bool found = false;
    int r = 0;
    for (unsigned n = 0; s.more && chassis_get_be64(s.key.data) <= time_ms && n < DEFERRED_MAX;
         n++, replica_scan_next(&s)) {
        ret_key->len = 0;
        replica_key_append(ret_key, s.key.data, s.key.len);
        found = !in_doubt;
        r = found ? 0 : began_after_jump(txn, replica_key_view(ret_key), time_ms, &found, err);
        if (found || r != 0) {
            break;
        }
    }
    r = replica_scan_end(&s, r, err);
    return r != 0 || found ? r : CHASSIS_NOT_FOUND;
}
