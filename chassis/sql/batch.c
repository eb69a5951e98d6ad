#include "sql/batch.h"

#include <inttypes.h>
#include <sys/param.h>

enum { WAVE_BYTES = 512 << 10 }; /* half of librdkafka's batch.size, which also counts headers */

static void keep_behind_refused(struct sql_batch *b)
{
    struct sql_holds refused = {0};
    for (struct sql_outgoing *s = b->items; s < b->items + b->n; s++) {
        if (s->state == SQL_UNSENT && sql_holds_block(&refused, s->key, s->n)) {
            s->state = SQL_KEPT;
            s->status = CHASSIS_BUSY;
        } else if (s->status != 0) {
            sql_holds_add(&refused, s->key, s->n);
        }
    }
    sql_holds_clear(&refused);
}

/* The type chooses the topic, and a topic may limit the size or demand a key. */
static bool needs_trial(const struct sql_batch *b, const struct sql_outgoing *s)
{
    for (const struct sql_outgoing *t = b->items; s->key != 0 && t < b->items + b->n; t++) {
        if (t->state == SQL_SENT && t->status == 0 && t->size >= s->size &&
            chassis_view_eq(t->event->type, s->event->type)) {
            return false;
        }
    }
    return true;
}

static size_t list_wave(struct sql_batch *b, bool is_trial, struct sql_outgoing **wave)
{
    struct sql_holds waiting = {0};
    size_t n = 0, bytes = 0;
    for (struct sql_outgoing *s = b->items; s < b->items + b->n; s++) {
        if (s->state != SQL_UNSENT || sql_holds_block(&waiting, s->key, s->n)) {
            continue;
        }
        bool fits = s->key == 0 || n == 0 || bytes + s->size <= WAVE_BYTES;
        bool is_sent = is_trial || (fits && !needs_trial(b, s));
        if (is_sent) {
            wave[n++] = s;
            bytes += s->size;
        }
        if (is_trial || !is_sent) {
            sql_holds_add(&waiting, s->key, s->n);
        }
    }
    sql_holds_clear(&waiting);
    return n;
}

/* The two kinds are never mixed, because one bad event makes Kafka refuse its neighbours. */
size_t sql_batch_choose_wave(struct sql_batch *b, struct sql_outgoing *wave[SQL_BATCH_EVENTS])
{
    keep_behind_refused(b);
    size_t n = list_wave(b, false, wave);
    return n != 0 ? n : list_wave(b, true, wave);
}

void sql_batch_drop_unsent(struct sql_batch *b)
{
    size_t n = 0;
    for (size_t i = 0; i < b->n; i++) {
        if (b->items[i].state != SQL_UNSENT) {
            b->items[n++] = b->items[i];
        }
    }
    b->n = n;
}

void sql_batch_drop_kept(struct sql_batch *b)
{
    size_t n = 0;
    for (size_t i = 0; i < b->n; i++) {
        if (b->items[i].status == 0) {
            b->items[n++] = b->items[i];
        }
    }
    b->n = n;
}

int64_t sql_batch_find_last_suspect(const struct sql_batch *b)
{
    int64_t last = 0, n = 0;
    for (const struct sql_outgoing *s = b->items; s < b->items + b->n; s++) {
        if (s->state == SQL_SENT && sql_batch_is_suspicious(s->status)) {
            last = s->n;
            n++;
        }
    }
    return n > 1 ? last : 0;
}

/* The longer a refused event has waited, the rarer its attempts. */
static int64_t choose_retry_ms(const struct sql_outgoing *s, int64_t now_ms)
{
    return now_ms + MIN(MAX(now_ms - s->stored_ms, SQL_RETRY_MIN_MS), SQL_RETRY_MAX_MS);
}

const struct sql_outgoing *sql_batch_hold_refused(struct sql_batch *b, struct sql_holds *holds,
                                                  int64_t now_ms)
{
    struct sql_holds of_batch = {0};
    const struct sql_outgoing *early = NULL;
    holds = sql_batch_find_last_suspect(b) != 0 ? &of_batch : holds;
    for (struct sql_outgoing *s = b->items; s < b->items + b->n; s++) {
        if (s->status == 0 &&
            (sql_holds_block(holds, s->key, s->n) || sql_holds_block(&of_batch, s->key, s->n))) {
            s->status = CHASSIS_BUSY;
            early = early != NULL ? early : s;
        }
        if (s->is_left_out) {
            sql_holds_add(&of_batch, s->key, s->n);
        } else if (s->status != 0) {
            sql_holds_add_row(holds, s->key, s->n);
            holds->until_ms = holds->until_ms != 0 ? holds->until_ms : choose_retry_ms(s, now_ms);
        }
    }
    sql_holds_clear(&of_batch);
    return early;
}

void sql_batch_write_postponements(const struct sql_batch *b, int64_t now_ms,
                                   struct chassis_buf *script)
{
    for (const struct sql_outgoing *s = b->items; s < b->items + b->n; s++) {
        int64_t retry_ms = choose_retry_ms(s, now_ms);
        if (s->status != 0 && s->retry_ms != retry_ms) {
            chassis_buf_printf(
                script, "UPDATE draft_outbox SET retry_ms = %" PRId64 " WHERE n = %" PRId64 ";",
                retry_ms, s->n);
        }
    }
}

/* A range costs far less than a list. */
void sql_batch_write_numbers(const struct sql_batch *b, struct chassis_buf *rows)
{
    const struct sql_outgoing *end = b->items + b->n, *s = b->items;
    while (s < end && s->status == 0 && s->n - b->items->n == s - b->items) {
        s++;
    }
    if (s == end) {
        chassis_buf_printf(rows, "n BETWEEN %" PRId64 " AND %" PRId64, b->items->n, end[-1].n);
        return;
    }
    chassis_buf_append_str(rows, "n IN (NULL");
    for (s = b->items; s < end; s++) {
        if (s->status == 0) {
            chassis_buf_printf(rows, ",%" PRId64, s->n);
        }
    }
    chassis_buf_append_str(rows, ")");
}

void sql_batch_write_times(const struct sql_batch *b, struct chassis_buf *rows)
{
    chassis_buf_append_str(rows, " AND stored_ms IN (NULL");
    for (const struct sql_outgoing *s = b->items; s < b->items + b->n; s++) {
        if (s == b->items || s->stored_ms != s[-1].stored_ms) {
            chassis_buf_printf(rows, ",%" PRId64, s->stored_ms);
        }
    }
    chassis_buf_append_str(rows, ")");
}
