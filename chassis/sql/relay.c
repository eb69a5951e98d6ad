/* From the outbox to the broker: lock, read a batch, publish it, delete it, unlock.
 *
 * A process that finds the lock taken does nothing, because the holder looks again after unlocking.
 * A batch whose deletion is lost is published again, with the same ids.
 *
 * Kafka drops no repeated event, and its readers may have no inbox. So there a key's last event must be
 * its newest: later events of a key wait behind a refused one, and the lock outlasts an outage. */
#include <inttypes.h>
#include <sys/param.h>

#include "broker/broker.h"
#include "broker/kafka/validate.h"
#include "runtime/kafka_keys.h"
#include "sql/relay.h"

enum {
    BATCH_EVENTS = SQL_BATCH_EVENTS,
    RELOCK_MS = 1000,  /* in a pass, so that the lock's connection is never idle for long */
    HOLD_MS = 5000,    /* of the lock, while Catalyst does not answer */
    FROZEN_MS = 10000, /* after which the server takes the lock from a process that stands still */
    REST_MS = 100,     /* or each commit would read a batch in vain */
    CLOSED_MS = 2500,  /* until the next tick of the keeper, which makes 3 s */
    LATE_COMMIT_MS = 900, /* between two looks for rows that others have committed late */
    MEASURE_MIN_MS = 900,
    MEASURE_MAX_MS = 30000,
    MEASURE_EVENTS_PER_MS = 20,
    LATE_MS = 10000,
};

struct sql_relay *sql_relay_new(struct sql_database *db)
{
    struct chassis_label name = {"name", db->name};
    struct sql_relay *r = chassis_base_zalloc(sizeof *r);
    r->db = db;
    sql_refusals_init(&r->refusals);
    sql_backlog_init(&r->backlog);
    chassis_arena_init(&r->arena, NULL, 0, 0);
    r->broker = db->c->brokers[0].broker;
    const char *url = chassis_runtime_broker_url(db->c, db->c->brokers[0].plugin->kind);
    r->keeps_order = r->broker != NULL && kafka_is_url(url);
    if (r->keeps_order) {
        r->kafka = runtime_kafka_settings(url);
    }
    chassis_buf_printf(&r->lock_name, "outbox of %s", db->c->name);
    r->events =
        chassis_gauge("chassis_sql_outbox_events", "Events that wait in the outbox.", &name, 1);
    r->age = chassis_gauge("chassis_sql_outbox_age_seconds",
                           "How long the oldest event has waited in the outbox.", &name, 1);
    r->published = chassis_counter("chassis_sql_outbox_published_total",
                                   "Events of the outbox that the broker has taken.", &name, 1);
    r->refused =
        chassis_counter("chassis_sql_outbox_refused_total",
                        "Times that the broker has refused an event of the outbox.", &name, 1);
    return r;
}

/* If the lock has ended before Kafka's answer, another process may have sent newer events first. */
static void unlock(struct sql_relay *r)
{
    if (r->lock == NULL) {
        return;
    }
    bool was_held = sql_unlock(r->lock) && r->unanswered == 0;
    if (!was_held && r->keeps_order && r->has_sent) {
        chassis_log_warn(r->db->log,
                         "the outbox has lost its lock while it sent to Kafka: some events may "
                         "arrive again, after later ones",
                         chassis_f_str("database", r->db->name));
    }
    r->lock = NULL;
    r->has_sent = false;
}

void sql_relay_free(struct sql_relay *r)
{
    if (r != NULL) {
        unlock(r);
        sql_backlog_fini(&r->backlog);
        sql_refusals_fini(&r->refusals);
        chassis_arena_fini(&r->arena);
        chassis_buf_fini(&r->lock_name);
        free(r);
    }
}

void sql_relay_committed(struct sql_relay *r)
{
    r->wanted = true;
}

int sql_relay_check_event(const struct sql_relay *r, const struct chassis_event *event,
                          struct chassis_error *err)
{
    return r->keeps_order ? kafka_event_validate(event, err) : 0;
}

/* A cause that holds for all events of a type is logged rarely. */
void sql_relay_report_refusal(const struct sql_outgoing *sent, const char *text)
{
    struct sql_relay *r = sent->relay;
    bool is_new = sql_refusals_note_cause(&r->refusals, sent->n, sent->status, text);
    bool is_of_type = sql_closes_topic(sent->status) || sent->status == CHASSIS_FAILED_PRECONDITION;
    if (is_new || !is_of_type || !r->keeps_order) {
        chassis_log_warn(r->db->log, "the broker refuses an event: it stays in the outbox",
                         chassis_f_str("database", r->db->name), chassis_f_i64("n", sent->n),
                         chassis_f_code(sent->status), chassis_f_str("error", text));
    }
}

/* Without a `text`, a refusal is not reported. */
static void note_answer(struct sql_outgoing *sent, int status, const char *text)
{
    struct sql_relay *r = sent->relay;
    sent->status = status;
    if (status == 0) {
        chassis_counter_add(r->published, 1);
    } else if (status != CHASSIS_SHUTTING_DOWN) {
        chassis_counter_add(r->refused, 1);
        if (text != NULL) {
            sql_relay_report_refusal(sent, text);
        }
    }
}

/* Only the batch's outcome tells whether a suspect is to blame. */
static void on_answer(int status, const char *text, void *data)
{
    struct sql_outgoing *sent = data;
    struct sql_relay *r = sent->relay;
    bool is_suspect = r->keeps_order && sql_batch_is_suspicious(status);
    if (is_suspect && atomic_exchange(&r->suspect, sent->n) == 0) {
        chassis_error_set(&r->suspicion, status, "%s", text != NULL ? text : "");
    }
    note_answer(sent, status, is_suspect ? NULL : text);
    if (--r->unanswered == 0) {
        sql_keeper_wake(r->db);
    }
}

static const struct sql_outgoing *add_row(struct sql_relay *r, const struct chassis_sql_value *row,
                                          struct chassis_view encoded)
{
    struct sql_outgoing *s = &r->batch.items[r->batch.n++];
    struct chassis_error err = {0};
    struct chassis_event *event = chassis_arena_alloc(&r->arena, sizeof *event);
    *event = (struct chassis_event){0};
    int rc = broker_decode_bytes(encoded, &r->arena, event, &err);
    *s = (struct sql_outgoing){.relay = r,
                               .n = row[SQL_COLUMN_N].i64,
                               .stored_ms = row[SQL_COLUMN_STORED_MS].i64,
                               .retry_ms = row[SQL_COLUMN_RETRY_MS].i64,
                               .event = event,
                               .size = encoded.len};
    if (rc == 0 && r->keeps_order) {
        (void)kafka_choose_topic(&r->kafka, NULL, (struct kafka_types){event->type, false},
                                 &s->topic, NULL);
        s->key = sql_hash_key(event, s->topic);
    }
    if (sql_holds_have_row(r->backlog.reader->holds, s->key, s->n)) {
        s->state = SQL_KEPT;
        s->status = CHASSIS_BUSY;
    } else if (rc != 0) {
        s->state = SQL_KEPT;
        note_answer(s, rc, err.text);
    }
    return s;
}

/* Ends early if the broker's client takes no more, or a topic is closed. Leaves out the events behind a
 * refused one of their key. Returns false if it takes none. */
static bool send_wave(struct sql_relay *r, struct sql_outgoing *const *wave, size_t n)
{
    struct chassis_error err = {0};
    struct sql_holds refused = {0};
    r->has_sent = true;
    r->unanswered = 1; /* this function */
    for (size_t i = 0; i < n; i++) {
        struct sql_outgoing *s = wave[i];
        CHASSIS_ASSERT(s->state == SQL_UNSENT);
        if (sql_holds_block(&refused, s->key, s->n)) {
            continue;
        }
        r->unanswered++;
        int rc = chassis_publish(r->broker, s->event, &broker_caller_resends, on_answer, s, &err);
        if (rc == CHASSIS_RESOURCE_EXHAUSTED) {
            r->unanswered--;
            break;
        }
        s->state = rc == 0 ? SQL_SENT : SQL_KEPT;
        if (rc != 0) {
            note_answer(s, rc, err.text);
            sql_holds_add(&refused, s->key, s->n);
            r->unanswered--;
        }
        if (r->keeps_order && sql_closes_topic(rc)) {
            break;
        }
    }
    sql_holds_clear(&refused);
    r->unanswered--;
    return wave[0]->state != SQL_UNSENT;
}

static void end_pass(struct sql_relay *r)
{
    sql_backlog_drop_passes(&r->backlog);
    unlock(r);
}

/* Adds the rows in order, until the batch is full. */
static int add_rows(struct sql_relay *r, const struct chassis_sql_result *rows,
                    struct sql_wait *wait, struct chassis_error *why)
{
    struct sql_reader *reader = r->backlog.reader;
    size_t bytes = 0;
    for (size_t i = 0; i < rows->n_rows; i++) {
        const struct chassis_sql_value *row = &rows->cells[i * rows->n_columns];
        struct chassis_view encoded = row[SQL_COLUMN_EVENT].view;
        if (row[SQL_COLUMN_EVENT].type == CHASSIS_SQL_NULL) {
            struct chassis_sql_result large = {0};
            int rc = sql_run(
                wait,
                CHASSIS_SQL("SELECT event FROM draft_outbox WHERE n = $1", row[SQL_COLUMN_N].i64),
                &r->arena, &large, why);
            if (rc != 0) {
                return rc;
            }
            if (large.n_rows == 0) { /* a process that had lost the lock has sent it */
                continue;
            }
            encoded = large.cells[0].view;
        }
        const struct sql_outgoing *added = add_row(r, row, encoded);
        bytes += encoded.len;
        reader->cursor = row[SQL_COLUMN_N].i64;
        if (reader->cursor > reader->singly_until) {
            reader->singly_until = 0;
        }
        if (bytes >= SQL_BATCH_BYTES || (reader->singly_until != 0 && added->state == SQL_UNSENT)) {
            return 0;
        }
    }
    reader->cursor = reader->reach;
    return 0;
}

/* Until a batch is settled. Kafka's client cannot take it back, so whatever another process sent
 * would come before it. */
static void tend_lock(struct sql_relay *r, struct sql_wait *wait)
{
    struct chassis_error why = {0};
    uint64_t waited_ms = (chassis_os_monotonic_ns() - r->sent_ns) / CHASSIS_NS_PER_MS;
    if (!r->keeps_order) {
        if (waited_ms > HOLD_MS) {
            end_pass(r); /* another process may reach the broker */
        }
    } else if (r->lock != NULL && r->db->engine->remote && waited_ms > RELOCK_MS &&
               sql_script(r->lock, "SELECT 1", wait, NULL, &why) != 0) {
        end_pass(r);
    }
}

/* Sends the next waves, as far as the earlier ones are answered. Returns whether all are. Without the
 * lock or room in the broker's client, the rest is left to a new pass. */
static bool send_waves(struct sql_relay *r, struct sql_wait *wait)
{
    struct sql_outgoing *wave[BATCH_EVENTS];
    struct sql_reader *reader = r->backlog.reader;
    while (r->unanswered == 0) {
        if (reader->closed.n_topics == 0) {
            reader->opens_ns = chassis_os_monotonic_ns() + CLOSED_MS * CHASSIS_NS_PER_MS;
        }
        sql_closed_review_batch(&reader->closed, &r->batch);
        size_t n = sql_batch_choose_wave(&r->batch, wave);
        if (n == 0) {
            chassis_arena_fini(&r->arena);
            chassis_arena_init(&r->arena, NULL, 0, 0);
            return true;
        }
        tend_lock(r, wait);
        if (r->lock == NULL || !send_wave(r, wave, n)) {
            sql_batch_drop_unsent(&r->batch);
            if (r->lock != NULL && r->keeps_order) {
                r->rests_until_ns = chassis_os_monotonic_ns() + REST_MS * CHASSIS_NS_PER_MS;
            }
            sql_backlog_drop_passes(&r->backlog);
        }
        if (r->batch.n == 0) {
            unlock(r);
        }
    }
    return false;
}

/* A pass over waiting events outlasts another holder, or two processes might never complete one. Any
 * other pass to Kafka ends with its lock, because a crash may have brought rows back meanwhile. */
static int take_lock(struct sql_relay *r, struct sql_wait *wait, struct chassis_error *why)
{
    int rc = sql_lock((const char *)r->lock_name.data, FROZEN_MS, wait, &r->lock, why);
    if (rc == 0) {
        r->locked_ns = chassis_os_monotonic_ns();
        sql_backlog_review(&r->backlog, wait);
        if (r->keeps_order && !sql_backlog_has_events(&r->backlog)) {
            sql_backlog_drop_passes(&r->backlog);
        }
    } else if (!sql_backlog_has_events(&r->backlog)) {
        end_pass(r);
    }
    return rc;
}

/* The first waiting event ends the lock too, because the next one finds the settled number. */
static void end_batch(struct sql_relay *r)
{
    struct sql_backlog *b = &r->backlog;
    if (sql_backlog_end_batch(b)) {
        r->wanted = true; /* the retry may have taken the turn of a commit */
    }
    bool is_old = chassis_os_monotonic_ns() - r->locked_ns > RELOCK_MS * CHASSIS_NS_PER_MS;
    if (!sql_backlog_is_busy(b) || is_old || (sql_backlog_has_events(b) && !b->settled.was_asked)) {
        unlock(r);
    }
}

/* `ret_idle`: nothing was found that is due. */
static int send_batch(struct sql_relay *r, struct sql_wait *wait, bool *ret_idle,
                      struct chassis_error *why)
{
    struct sql_backlog *b = &r->backlog;
    struct chassis_sql_result rows = {0};
    int rc = r->lock == NULL ? take_lock(r, wait, why) : 0;
    if (rc != 0) {
        return rc == CHASSIS_BUSY ? 0 : rc;
    }
    sql_backlog_choose_reader(b);
    r->suspect = 0;
    uint64_t began_ns = chassis_os_monotonic_ns();
    rc = sql_reader_read_rows(b->reader, wait, r->keeps_order ? INT64_MAX : sql_now_ms(), &r->arena,
                              &rows, why);
    if (rc == 0) {
        rc = add_rows(r, &rows, wait, why);
    }
    r->sent_ns = chassis_os_monotonic_ns();
    b->read_ns += b->reader == &b->retry ? r->sent_ns - began_ns : 0;
    (void)send_waves(r, wait);
    if (rc == 0 && r->batch.n == 0) {
        end_batch(r);
    }
    *ret_idle = rc == 0 && rows.n_rows == 0;
    return rc;
}

/* The next holder may have read only a key's older events, so a deletion needs the lock. */
static bool must_keep_lock(const struct sql_relay *r)
{
    return r->keeps_order && r->batch.n != 0;
}

/* If it fails, the batch stays for the next step. On Kafka, one whose lock is lost is sent again. */
static int settle_batch(struct sql_relay *r, struct sql_wait *wait, struct chassis_error *why)
{
    if (r->keeps_order) {
        tend_lock(r, wait);
    }
    int rc = r->lock != NULL || !r->keeps_order ? sql_relay_store_outcome(r, wait, why)
                                                : CHASSIS_NOT_LEADER;
    if (rc == CHASSIS_NOT_LEADER && r->keeps_order) {
        end_pass(r);
        r->batch.n = 0;
        return 0;
    }
    if (rc == 0) {
        r->batch.n = 0;
        end_batch(r);
    }
    return rc;
}

/* Counting takes as long as the outbox is, so a long one is counted less often. */
static bool measure_is_due(const struct sql_relay *r)
{
    int64_t ms = chassis_gauge_value(r->events) / MEASURE_EVENTS_PER_MS;
    return chassis_os_monotonic_ns() - r->measured_ns >=
           (uint64_t)MIN(MAX(ms, MEASURE_MIN_MS), MEASURE_MAX_MS) * CHASSIS_NS_PER_MS;
}

/* The rows above the floor may all wait, so those that were seen are looked at rarely. */
static int find_due_row(struct sql_relay *r, struct sql_wait *wait, struct chassis_arena *arena,
                        bool *ret_found, struct chassis_error *why)
{
    const struct sql_reader *reader = &r->backlog.serving;
    if (sql_backlog_has_events(&r->backlog)) {
        bool is_recent =
            chassis_os_monotonic_ns() - r->sent_ns < LATE_COMMIT_MS * CHASSIS_NS_PER_MS;
        return sql_reader_find_row(reader, wait, is_recent ? reader->seen : reader->floor,
                                   ret_found, why);
    }
    struct chassis_sql_result rows = {0};
    int rc = sql_run(
        wait,
        CHASSIS_SQL("SELECT 1 FROM draft_outbox WHERE service = $1 AND retry_ms <= $2 LIMIT 1",
                    r->db->c->name, r->keeps_order ? INT64_MAX : sql_now_ms()),
        arena, &rows, why);
    *ret_found = rows.n_rows != 0;
    return rc;
}

static int look(struct sql_relay *r, struct sql_wait *wait, struct chassis_error *why)
{
    struct chassis_sql_result rows = {0};
    struct chassis_arena arena;
    int64_t now_ms = sql_now_ms();
    const char *service = r->db->c->name;
    bool due = false;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = find_due_row(r, wait, &arena, &due, why);
    bool may_be_empty = !due && !sql_backlog_has_events(&r->backlog) &&
                        (r->db->in_memory || chassis_gauge_value(r->events) != 0);
    if (rc == 0 && (measure_is_due(r) || may_be_empty)) {
        rc = sql_run(wait,
                     CHASSIS_SQL("SELECT count(*), coalesce(min(stored_ms), $2) FROM draft_outbox"
                                 " WHERE service = $1",
                                 service, now_ms),
                     &arena, &rows, why);
        if (rc == 0) {
            r->measured_ns = chassis_os_monotonic_ns();
            chassis_gauge_set(r->events, rows.cells[0].i64);
            sql_backlog_note_oldest(&r->backlog, rows.cells[1].i64);
            if (rows.cells[0].i64 == 0) {
                sql_refusals_hide_causes(&r->refusals);
            }
            chassis_gauge_set(r->age,
                              rows.cells[1].i64 < now_ms ? (now_ms - rows.cells[1].i64) / 1000 : 0);
        }
    }
    if (due) {
        r->wanted = true;
    }
    chassis_arena_fini(&arena);
    return rc;
}

static int step(struct sql_relay *r, enum sql_relay_state *ret_state, struct chassis_error *why)
{
    struct sql_wait wait = sql_wait_for(r->db, r->db->settings.timeout_ms, sql_keeper_stopped);
    if (!send_waves(r, &wait)) {
        *ret_state = SQL_RELAY_PUBLISHING;
        tend_lock(r, &wait);
        return measure_is_due(r) ? look(r, &wait, why) : 0;
    }
    int rc = r->batch.n != 0 ? settle_batch(r, &wait, why) : 0;
    if (rc == 0 && r->lock == NULL) {
        rc = sql_sent_maintain(&r->kept, &wait, why);
    }
    if (r->batch.n == 0) {
        sql_backlog_tend(&r->backlog);
    }
    if (sql_backlog_is_busy(&r->backlog)) {
        r->wanted = true;
    }
    if (rc == 0 && (!r->wanted || r->broker == NULL || measure_is_due(r))) {
        rc = look(r, &wait, why);
    }
    bool rests = r->lock == NULL && chassis_os_monotonic_ns() < r->rests_until_ns;
    if (rc != 0 || r->broker == NULL || rests || !atomic_exchange(&r->wanted, false)) {
        bool empty = rc == 0 && !r->wanted && chassis_gauge_value(r->events) == 0 &&
                     !sql_backlog_has_events(&r->backlog);
        *ret_state = empty ? SQL_RELAY_EMPTY : SQL_RELAY_WAITING;
        return rc;
    }
    bool idle = false;
    rc = send_batch(r, &wait, &idle, why);
    *ret_state = r->unanswered != 0        ? SQL_RELAY_PUBLISHING
                 : r->batch.n != 0 || idle ? SQL_RELAY_MORE
                                           : SQL_RELAY_WAITING;
    return rc;
}

enum sql_relay_state sql_relay_step(struct sql_relay *r)
{
    struct chassis_error why = {0};
    enum sql_relay_state state = SQL_RELAY_WAITING;
    int rc = step(r, &state, &why);
    if (rc != 0 && rc != CHASSIS_CANCELLED && strcmp(why.text, r->failure.text) != 0) {
        chassis_log_warn(r->db->log, "the outbox cannot be relayed",
                         chassis_f_str("database", r->db->name), chassis_f_code(rc),
                         chassis_f_err(&why));
    }
    if (rc != 0 && r->unanswered == 0 && !must_keep_lock(r)) {
        end_pass(r);
    }
    r->failure = rc != 0 ? why : (struct chassis_error){0};
    r->failing = rc != 0;
    return state;
}

void sql_relay_problems(struct sql_relay *r, struct chassis_buf *ret_why)
{
    int64_t events = chassis_gauge_value(r->events);
    if (r->failing) {
        chassis_buf_append_str(ret_why, "the outbox cannot be relayed: the log says why");
    } else if (events != 0 && r->broker == NULL) {
        chassis_buf_printf(ret_why, "%" PRId64 " events wait in the outbox: set brokers.%s.url",
                           events, r->db->c->brokers[0].plugin->kind);
    } else if (chassis_gauge_value(r->age) * 1000 >= LATE_MS) {
        chassis_buf_printf(ret_why,
                           "%" PRId64 " events wait in the outbox, the oldest for %" PRId64 " s",
                           events, chassis_gauge_value(r->age));
        sql_refusals_explain(&r->refusals, ret_why);
    }
}
