/* Events in transactions: into the outbox, and through the inbox. */
#include <chassis/trace.h>

#include "auth/auth.h"
#include "broker/broker.h"
#include "broker/data.h"
#include "rpc/span.h"
#include "sql/internal.h"

enum { INBOX_MS = 7 * 24 * 60 * 60 * 1000, PURGE_ROWS = 1000 };

static int check_transaction(struct chassis_sql *txn, const char *function,
                             struct chassis_error *err)
{
    struct chassis_error why = {0};
    int rc = sql_check_use(txn, err);
    if (rc != 0) {
        return rc;
    }
    if (txn->txn == NULL) {
        chassis_error_set(&why, CHASSIS_INTERNAL, "%s needs the `txn` of chassis_sql_transaction",
                          function);
    } else if (!sql_keeper_has_events(txn->db)) {
        chassis_error_set(&why, CHASSIS_INTERNAL,
                          "%s needs chassis_with_broker, and the tables that the migrations make",
                          function);
    }
    return why.code != 0 ? sql_report_mistake(txn->db, &why, err) : 0;
}

/* Id, time and trace are those of now, however late the event is relayed. */
static int encode(const struct sql_database *db, struct chassis_event event,
                  struct chassis_buf *out, struct chassis_error *err)
{
    char traceparent[CHASSIS_TRACEPARENT_SIZE];
    struct chassis_buf source = {0}, attributes = {0}, state = {0};
    if (chassis_event_attribute(&event, "traceparent").len == 0 &&
        chassis_traceparent(traceparent)) {
        if (chassis_event_attribute(&event, "tracestate").len == 0) {
            rpc_span_state(chassis_current(), &state);
        }
        const struct chassis_event_attribute trace[] = {
            {chassis_view_str("traceparent"), chassis_view_str(traceparent)},
            {chassis_view_str("tracestate"), chassis_buf_view(&state)}};
        size_t more = state.len != 0 ? 2 : 1;
        chassis_buf_append(&attributes, event.attributes, event.n_attributes * sizeof *trace);
        chassis_buf_append(&attributes, trace, more * sizeof *trace);
        event.attributes = (const void *)attributes.data;
        event.n_attributes += more;
    }
    chassis_buf_printf(&source, "/%s", db->c->settings.name);
    int rc = sql_keeper_check_event(db, &event, err);
    if (rc == 0) {
        rc = broker_encode(&event, (const char *)source.data, out, err);
    }
    chassis_buf_fini(&source);
    chassis_buf_fini(&attributes);
    chassis_buf_fini(&state);
    return rc;
}

static int store(struct chassis_sql *txn, struct chassis_event event, struct chassis_error *err)
{
    struct chassis_buf encoded = {0};
    char id[CHASSIS_UUID_SIZE];
    if (event.id.len == 0) {
        chassis_uuid(id);
        event.id = chassis_view_str(id);
    }
    int rc = encode(txn->db, event, &encoded, err);
    if (rc == 0) {
        txn->txn->published = true;
        rc = chassis_sql_exec(txn,
                              CHASSIS_SQL("INSERT INTO draft_outbox (service, id, type, event,"
                                          " stored_ms) VALUES ($1, $2, $3, $4, $5)",
                                          txn->db->c->name, event.id, event.type,
                                          chassis_sql_bytes(encoded.data, encoded.len),
                                          sql_now_ms()),
                              err);
    }
    chassis_buf_fini(&encoded);
    return rc;
}

/* A transaction never commits without its event. */
static int fail_transaction(struct chassis_sql *txn, const struct chassis_error *why,
                            struct chassis_error *err)
{
    if (txn != NULL && txn->txn != NULL && txn->txn->failure.code == 0) {
        txn->txn->failure = *why;
    }
    return chassis_error_set(err, why->code, "%s", why->text);
}

TAKES_DEAD_STACK int chassis_sql_publish(struct chassis_sql *txn, const struct chassis_event *event,
                                         struct chassis_error *err)
{
    struct chassis_error why = {0};
    if (check_transaction(txn, "chassis_sql_publish", &why) != 0 ||
        broker_check_live(event, DEAD_STACK(), __func__, &why) != 0 ||
        store(txn, *event, &why) != 0) {
        return fail_transaction(txn, &why, err);
    }
    return 0;
}

TAKES_DEAD_STACK int chassis_sql_emit(struct chassis_sql *txn, const char *type,
                                      const char *subject, const void *message,
                                      struct chassis_error *err)
{
    struct chassis_error why = {0};
    if (broker_check_texts(type, subject, DEAD_STACK(), __func__, &why) != 0) {
        return fail_transaction(txn, &why, err);
    }
    struct chassis_event event = {.type = chassis_view_str(type),
                                  .subject = chassis_view_str(subject)};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = broker_set_data(&event, message, DEAD_STACK(), &arena, &why);
    if (rc == 0) {
        rc = chassis_sql_publish(txn, &event, err);
    } else {
        why.code = CHASSIS_INTERNAL; /* the service has made the message, not its caller */
        rc = fail_transaction(txn, &why, err);
    }
    chassis_arena_fini(&arena);
    return rc;
}

/* Ids have any length, and keys of an index have not. */
static void hash_event(const struct chassis_event *event, uint8_t ret_hash[CHASSIS_AUTH_MAC_LEN])
{
    const struct chassis_view parts[] = {event->group, event->source, event->id};
    struct chassis_buf key = {0};
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        chassis_buf_printf(&key, "%zu:", parts[i].len);
        chassis_buf_append_view(&key, parts[i]);
    }
    chassis_auth_sha256(chassis_buf_view(&key), ret_hash);
    chassis_buf_fini(&key);
}

static int enter(struct chassis_sql *txn, const struct chassis_event *event,
                 struct chassis_error *why)
{
    uint8_t hash[CHASSIS_AUTH_MAC_LEN];
    if (event->id.len == 0) {
        return chassis_error_set(why, CHASSIS_INVALID_ARGUMENT, "the event has no id");
    }
    hash_event(event, hash);
    int64_t now_ms = sql_now_ms();
    return chassis_sql_change(
        txn,
        CHASSIS_SQL("INSERT INTO draft_inbox (service, event, seen_ms) VALUES ($1, $2, $3)"
                    " ON CONFLICT (service, event) DO UPDATE SET seen_ms = excluded.seen_ms"
                    " WHERE draft_inbox.seen_ms < $4",
                    txn->db->c->name, chassis_sql_bytes(hash, sizeof hash), now_ms,
                    now_ms - INBOX_MS),
        why);
}

int chassis_sql_once(struct chassis_sql *txn, const struct chassis_event *event,
                     struct chassis_error *err)
{
    struct chassis_error why = {0};
    int rc = check_transaction(txn, "chassis_sql_once", &why);
    rc = rc == 0 ? enter(txn, event, &why) : rc;
    if (rc == CHASSIS_NOT_FOUND) {
        return chassis_error_set(err, CHASSIS_ALREADY_EXISTS, "the event has been handled");
    }
    return rc != 0 ? fail_transaction(txn, &why, err) : 0;
}

struct once {
    const struct chassis_event *event;
    chassis_sql_work work;
    void *data;
};

static int work_once(struct chassis_sql *txn, void *data, struct chassis_error *err)
{
    const struct once *once = data;
    int rc = chassis_sql_once(txn, once->event, err);
    return rc == 0 ? once->work(txn, once->data, err) : rc == CHASSIS_ALREADY_EXISTS ? 0 : rc;
}

int chassis_sql_transaction_once(struct chassis_sql *db, const struct chassis_event *event,
                                 chassis_sql_work work, void *data, struct chassis_error *err)
{
    return chassis_sql_transaction(db, work_once, &(struct once){event, work, data}, err);
}

int sql_inbox_purge(struct sql_wait *wait, struct chassis_error *why)
{
    struct chassis_sql_result result = {0};
    int rc = sql_run(wait,
                     CHASSIS_SQL("DELETE FROM draft_inbox WHERE service = $1 AND seen_ms < $2"
                                 " AND event IN (SELECT event FROM draft_inbox"
                                 " WHERE service = $1 AND seen_ms < $2 LIMIT $3)",
                                 wait->db->c->name, sql_now_ms() - INBOX_MS, PURGE_ROWS),
                     NULL, &result, why);
    return rc == 0 && result.changed == PURGE_ROWS ? CHASSIS_BUSY : rc;
}
