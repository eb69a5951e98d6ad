#include "sql/sent.h"

#include <inttypes.h>

enum { PURGE_EVERY_MS = 3000, PURGE_FOR_MS = 50, PURGE_ROWS = 1000 };

/* It is no migration, so that an earlier release still starts on the database. AUTOINCREMENT records
 * the highest number, by which a restore sees whether the last events were kept. */
static const char create_table[] =
    "CREATE TABLE IF NOT EXISTS draft_outbox_sent (n integer PRIMARY KEY AUTOINCREMENT,"
    " service text NOT NULL, id text NOT NULL, type text NOT NULL, event blob NOT NULL,"
    " stored_ms bigint NOT NULL, sent_ms bigint NOT NULL)";

/* Among the $3 oldest. A time far ahead comes from a wrong clock, and expires too. */
#define EXPIRED                                                                                    \
    "SELECT n FROM (SELECT n, sent_ms FROM draft_outbox_sent ORDER BY n LIMIT $3)"                 \
    " WHERE abs($1 - sent_ms) > $2"

void sql_sent_write_copy(const struct sql_sent *sent, const struct sql_database *db,
                         const char *condition, struct chassis_buf *script)
{
    if (sent->has_table && db->settings.outbox_keep_ms != 0) {
        chassis_buf_printf(script,
                           "REPLACE INTO draft_outbox_sent SELECT n, service, id, type, event,"
                           " stored_ms, %" PRId64 " FROM draft_outbox WHERE %s;",
                           sql_now_ms(), condition);
    }
}

/* CHASSIS_BUSY: a backup holds the lock, which is byte 894701498 of FILE-lock. */
static int delete_expired(struct sql_wait *wait, bool *ret_more, struct chassis_error *why)
{
    struct chassis_sql_result result = {0};
    struct sql_slot *lock = NULL;
    int64_t now_ms = sql_now_ms();
    int rc = sql_lock("backup", 0, wait, &lock, why);
    if (rc != 0) {
        return rc;
    }
    (void)sql_unlock(
        lock); /* a backup that begins later needs nothing that has expired by `now_ms` */
    uint64_t until_ns = chassis_os_monotonic_ns() + PURGE_FOR_MS * CHASSIS_NS_PER_MS;
    do {
        rc = sql_run(wait,
                     CHASSIS_SQL("DELETE FROM draft_outbox_sent WHERE n IN (" EXPIRED ")", now_ms,
                                 wait->db->settings.outbox_keep_ms, PURGE_ROWS),
                     NULL, &result, why);
        *ret_more = rc == 0 && result.changed == PURGE_ROWS;
    } while (*ret_more && chassis_os_monotonic_ns() < until_ns);
    return rc;
}

/* It reads first, so that an idle service takes no lock. */
static int purge(struct sql_sent *sent, struct sql_wait *wait, struct chassis_error *why)
{
    struct chassis_sql_result oldest = {0};
    struct chassis_arena arena;
    bool more = false;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = sql_run(wait, CHASSIS_SQL(EXPIRED, sql_now_ms(), wait->db->settings.outbox_keep_ms, 1),
                     &arena, &oldest, why);
    chassis_arena_fini(&arena);
    if (rc == 0 && oldest.n_rows != 0) {
        rc = delete_expired(wait, &more, why);
    }
    sent->purge_at_ns = more ? 0 : chassis_os_monotonic_ns() + PURGE_EVERY_MS * CHASSIS_NS_PER_MS;
    return rc == CHASSIS_BUSY ? 0 : rc;
}

int sql_sent_maintain(struct sql_sent *sent, struct sql_wait *wait, struct chassis_error *why)
{
    if (wait->db->engine->remote || wait->db->in_memory) {
        return 0;
    }
    if (!sent->has_table) {
        int rc = sql_run(wait, CHASSIS_SQL(create_table), NULL, NULL, why);
        sent->has_table = rc == 0;
        return rc;
    }
    return chassis_os_monotonic_ns() >= sent->purge_at_ns ? purge(sent, wait, why) : 0;
}
