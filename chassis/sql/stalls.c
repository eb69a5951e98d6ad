/* Statements that a server keeps waiting, although it answers others.
 *
 * While a statement of a call is slow, the keeper asks the server once a second what the connections
 * of this service wait for. Rows that many calls update always have waiters, so only a cause that is
 * still the same after STALL_MS counts. Calls with short deadlines then show it, too.
 */
#include <stdio.h>

#include "sql/internal.h"

enum { PERIOD_MS = 900, RECENT_MS = 1500, STALL_MS = 5000, ASK_MS = 2000 };

static void note(struct sql_database *db, struct sql_stall *stall,
                 const struct chassis_sql_value *row)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    char cause[sizeof stall->cause];
    snprintf(cause, sizeof cause, "%.*s", CHASSIS_VIEW_ARG(row[2].view));
    if (strcmp(cause, stall->cause) != 0) {
        *stall = (struct sql_stall){.asked_ns = now_ns, .since_ns = now_ns};
        memcpy(stall->cause, cause, sizeof cause);
    }
    if (now_ns - stall->since_ns < STALL_MS * CHASSIS_NS_PER_MS) {
        return;
    }
    bool locked = row[0].i64 != 0;
    sql_observe_stall(db, locked ? SQL_ROWS_LOCKED : SQL_UNREPLICATED);
    if (!stall->logged) {
        stall->logged = true;
        chassis_log_warn(db->log,
                         locked ? "statements wait for the locks of another transaction"
                                : "a commit waits for a synchronous standby",
                         chassis_f_str("database", db->name),
                         chassis_f_i64("server_pid", row[1].i64));
    }
}

void sql_stall_check(struct sql_database *db, struct sql_stall *stall)
{
    uint64_t slow_ns = db->slow_ns, now_ns = chassis_os_monotonic_ns();
    if (!db->engine->remote || now_ns - slow_ns > RECENT_MS * CHASSIS_NS_PER_MS ||
        now_ns - stall->asked_ns < PERIOD_MS * CHASSIS_NS_PER_MS) {
        return;
    }
    stall->asked_ns = now_ns;
    struct sql_wait wait = sql_wait_for(db, ASK_MS, sql_keeper_stopped);
    struct chassis_sql_result found = {0};
    struct chassis_error why = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    /* A server that does not answer is the matter of the keeper's probe. */
    int rc = sql_run(&wait, CHASSIS_SQL(db->engine->find_stall), &arena, &found, &why);
    if (rc == 0 && found.n_rows != 0) {
        note(db, stall, found.cells);
    }
    chassis_arena_fini(&arena);
}
