/* What the broker's answers to a batch change in the outbox, and in the relay's holds. */
#include "sql/relay.h"

static void write_deletion(const struct sql_relay *r, struct chassis_buf *script)
{
    struct chassis_buf rows = {0};
    sql_batch_write_numbers(&r->batch, &rows);
    sql_batch_write_times(&r->batch, &rows);
    sql_sent_write_copy(&r->kept, r->db, (const char *)rows.data, script);
    chassis_buf_printf(script, "DELETE FROM draft_outbox WHERE %s;", (const char *)rows.data);
    chassis_buf_fini(&rows);
}

/* Leaves the events that Kafka has taken. Suspects are not held, but sent again one by one. */
static void hold_refused(struct sql_relay *r)
{
    struct sql_reader *reader = r->backlog.reader;
    const struct sql_outgoing *early =
        sql_batch_hold_refused(&r->batch, reader->holds, sql_now_ms());
    if (early != NULL) {
        chassis_log_warn(r->db->log,
                         "Kafka has stored an event before an earlier one of its key, which it "
                         "refused: both are sent again in order, but an inbox skips the repetition",
                         chassis_f_str("database", r->db->name), chassis_f_i64("n", early->n));
    }
    int64_t suspect = sql_batch_find_last_suspect(&r->batch);
    if (suspect != 0) {
        chassis_log_warn(r->db->log, "Kafka refuses a request: its events are sent one by one",
                         chassis_f_str("database", r->db->name), chassis_f_err(&r->suspicion));
        reader->singly_until = suspect;
        reader->cursor = r->batch.items->n - 1; /* the floor must stay below them */
    }
    for (size_t i = 0; suspect == 0 && i < r->batch.n; i++) {
        if (r->batch.items[i].n == r->suspect) {
            sql_relay_report_refusal(&r->batch.items[i], r->suspicion.text);
        }
    }
    sql_batch_drop_kept(&r->batch);
}

/* A crash brings the last deletions back, and those events are sent again. So the later ones must stay
 * too. The lock has not survived an earlier crash, and the open transaction will not survive a later one,
 * even behind a pooler. */
static int begin_under_lock(const struct sql_relay *r, struct sql_slot *slot, struct sql_wait *wait,
                            struct chassis_error *why)
{
    CHASSIS_TRY(sql_script(slot, "BEGIN", wait, NULL, why));
    return sql_script(r->lock, "SELECT 1", wait, NULL, why) == 0 ? 0 : CHASSIS_NOT_LEADER;
}

/* The commit is not synced, because a lost deletion only repeats events. A connection to SQLite that
 * may have been left in that mode is closed. */
static int write_outcome(const struct sql_relay *r, struct sql_slot *slot, struct sql_wait *wait,
                         struct chassis_error *why)
{
    bool remote = r->db->engine->remote, relaxed = !remote && !r->db->in_memory;
    struct chassis_buf script = {0};
    if (remote && r->keeps_order) {
        CHASSIS_TRY(begin_under_lock(r, slot, wait, why));
    } else {
        chassis_buf_append_str(&script, relaxed ? "PRAGMA synchronous = NORMAL; BEGIN;" : "BEGIN;");
    }
    chassis_buf_append_str(&script, remote ? "SET LOCAL synchronous_commit = off;" : "");
    write_deletion(r, &script);
    sql_batch_write_postponements(&r->batch, sql_now_ms(), &script);
    chassis_buf_append_str(&script, relaxed ? "COMMIT; PRAGMA synchronous = FULL" : "COMMIT");
    int rc = sql_script(slot, (const char *)script.data, wait, NULL, why);
    chassis_buf_fini(&script);
    if (rc != 0 && relaxed) {
        sql_disconnect(slot);
    }
    return rc;
}

int sql_relay_store_outcome(struct sql_relay *r, struct sql_wait *wait, struct chassis_error *why)
{
    struct sql_slot *slot = NULL;
    if (r->keeps_order) {
        hold_refused(r);
    }
    if (r->batch.n == 0) {
        return 0;
    }
    CHASSIS_TRY(sql_take(r->db->writers, wait, &slot, why));
    int rc = write_outcome(r, slot, wait, why);
    sql_give(slot);
    return rc;
}
