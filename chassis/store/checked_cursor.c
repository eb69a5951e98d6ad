/* Cursors of a checked store. */
#include <stdlib.h>

#include "store/checked_internal.h"
#include "store/key_order.h"
#include "store/store.h"

struct checked_cursor {
    struct chassis_cursor base;
    struct chassis_cursor *engine;
    struct checked_cursor *next; /* of the transaction */
    enum chassis_store_place place;
    struct chassis_view key; /* at CHASSIS_STORE_AT */
    uint64_t changes;        /* the transaction's count at the last move */
    bool from_start;         /* it has passed every record up to `key`, and `passed` has them */
    struct checked_totals passed;
    struct checked_key copy; /* of `key`, in a write transaction */
};

static struct checked_cursor *cursor_of(struct chassis_cursor *cursor)
{
    return (struct checked_cursor *)cursor;
}
static struct checked_txn *txn_of(const struct checked_cursor *c)
{
    return (struct checked_txn *)c->base.txn;
}

/* --- moves of the engine's cursor --- */

enum direction { FORWARD, BACKWARD };

/* Completes a move that returned `rc`: passes over the summary, and verifies the record. */
static int settle(struct checked_txn *t, struct chassis_cursor *engine, int rc,
                  enum direction direction, struct checked_record *r)
{
    if (rc == 0 && checked_is_summary(checked_store_of(t), engine->table, r->key)) {
        if (!chassis_seal_matches(engine->table, r->key, r->value)) {
            return checked_damaged(t, engine->table, "the summary has a wrong checksum");
        }
        rc = direction == FORWARD ? chassis_cursor_next(engine, &r->key, &r->value)
                                  : chassis_cursor_prev(engine, &r->key, &r->value);
    }
    return rc == 0 ? checked_verify(t, engine->table, r) : checked_status(t, engine->table, rc);
}

static int step(struct checked_txn *t, struct chassis_cursor *engine, enum direction direction,
                struct checked_record *r)
{
    int rc = direction == FORWARD ? chassis_cursor_next(engine, &r->key, &r->value)
                                  : chassis_cursor_prev(engine, &r->key, &r->value);
    return settle(t, engine, rc, direction, r);
}

static int out_of_order(struct checked_txn *t, unsigned table)
{
    return checked_damaged(t, table, "its keys are out of order");
}

static int search(struct checked_txn *t, struct chassis_cursor *engine, struct chassis_view key,
                  struct checked_record *r)
{
    int rc = settle(t, engine, chassis_cursor_seek(engine, key, &r->key, &r->value), FORWARD, r);
    return rc == 0 && store_key_order(r->key, key) < 0 ? out_of_order(t, engine->table) : rc;
}

/* Steps back from where a search for `key` has ended, to a record that must be smaller.
 * A damaged key can mislead a search, but the search then ends beside that key or at the wrong
 * place in the order. Two sound neighbours on either side of `key` rule out both. */
static int step_below(struct checked_txn *t, struct chassis_cursor *engine, struct chassis_view key,
                      struct checked_record *r)
{
    int rc = step(t, engine, BACKWARD, r);
    return rc == 0 && store_key_order(r->key, key) >= 0 ? out_of_order(t, engine->table) : rc;
}

static int compare_totals(struct checked_txn *t, unsigned table, struct checked_totals found)
{
    struct checked_totals written;
    int rc = checked_totals(t, table, &written);
    if (rc != 0) {
        return rc == CHASSIS_NOT_FOUND ? 0 : rc;
    }
    return written.records == found.records && written.sum == found.sum
               ? 0
               : checked_damaged(t, table, "its records are not those that were written");
}

int checked_miss(struct checked_txn *t, struct chassis_cursor *engine, struct chassis_view key,
                 struct chassis_view *ret_last)
{
    struct checked_record above, below;
    int rc = search(t, engine, key, &above);
    if (rc != 0 && rc != CHASSIS_NOT_FOUND) {
        return rc;
    }
    bool at_end = rc == CHASSIS_NOT_FOUND;
    if (!at_end && store_key_same(above.key, key)) {
        return out_of_order(t, engine->table);
    }
    rc = step_below(t, engine, key, &below);
    if (rc != 0 && rc != CHASSIS_NOT_FOUND) {
        return rc;
    }
    *ret_last = !at_end ? chassis_view(NULL, 0) : rc == 0 ? below.key : chassis_view("", 0);
    return at_end && rc != 0 ? compare_totals(t, engine->table, (struct checked_totals){0}) : 0;
}

/* The insertion has its own search, which a damaged key may mislead although that of the miss was
 * right. A sound record in the wrong place would then vouch for wrong misses. */
int checked_insertion(struct checked_txn *t, struct chassis_cursor *engine, struct chassis_view key,
                      struct chassis_view *ret_above)
{
    struct checked_record r;
    int rc = chassis_cursor_seek(engine, key, &r.key, &r.value);
    if (rc == CHASSIS_NOT_FOUND || (rc == 0 && !store_key_same(r.key, key))) {
        return out_of_order(t, engine->table);
    }
    rc = rc == 0 ? step(t, engine, FORWARD, &r) : checked_status(t, engine->table, rc);
    if (rc == 0 && store_key_order(r.key, key) <= 0) {
        return out_of_order(t, engine->table);
    }
    if (rc != 0 && rc != CHASSIS_NOT_FOUND) {
        return rc;
    }
    *ret_above = rc == 0 ? r.key : chassis_view("", 0);
    rc = checked_status(t, engine->table, chassis_cursor_prev(engine, &r.key, &r.value));
    if (rc == 0) {
        rc = step_below(t, engine, key, &r);
    }
    return rc == CHASSIS_NOT_FOUND ? 0 : rc;
}

int checked_follows(struct checked_txn *t, struct chassis_cursor *engine, struct chassis_view key,
                    struct chassis_view below)
{
    struct checked_record r;
    int rc = chassis_cursor_seek(engine, key, &r.key, &r.value);
    if (rc != 0 || !store_key_same(r.key, key)) {
        return rc != 0 ? checked_status(t, engine->table, rc) : CHASSIS_NOT_FOUND;
    }
    rc = step(t, engine, BACKWARD, &r);
    return rc == 0 && !store_key_same(r.key, below) ? CHASSIS_NOT_FOUND : rc;
}

/* --- the user's cursor --- */

int checked_cursor_open(struct chassis_txn *txn, unsigned table, struct chassis_cursor **ret_cursor)
{
    struct checked_txn *t = (struct checked_txn *)txn;
    struct chassis_cursor *engine;
    int rc = checked_status(t, table, chassis_cursor_open(t->engine, table, &engine));
    if (rc != 0) {
        return rc;
    }
    struct checked_cursor *c = chassis_base_alloc(sizeof *c);
    memset(c, 0, offsetof(struct checked_cursor, copy));
    c->base = (struct chassis_cursor){txn, table};
    c->engine = engine;
    c->next = t->cursors;
    t->cursors = c;
    *ret_cursor = &c->base;
    return 0;
}

void checked_cursor_close(struct chassis_cursor *cursor)
{
    struct checked_cursor *c = cursor_of(cursor), **link = &txn_of(c)->cursors;
    while (*link != c) {
        link = &(*link)->next;
    }
    *link = c->next;
    chassis_cursor_close(c->engine);
    free(c);
}

static void begin_walk(struct checked_cursor *c)
{
    c->from_start = !checked_store_of(txn_of(c))->o.trusts_walks;
    c->passed = (struct checked_totals){0};
}

/* Records the outcome `rc` of a move. */
static int arrive(struct checked_cursor *c, int rc, enum direction direction,
                  const struct checked_record *r, struct chassis_view *ret_key,
                  struct chassis_view *ret_value)
{
    c->changes = txn_of(c)->changes;
    if (rc != 0) {
        bool walked = c->from_start && rc == CHASSIS_NOT_FOUND;
        int compared = walked ? compare_totals(txn_of(c), c->base.table, c->passed) : 0;
        c->place = direction == FORWARD ? CHASSIS_STORE_END : CHASSIS_STORE_START;
        c->from_start = false;
        return compared != 0 ? compared : rc;
    }
    c->place = CHASSIS_STORE_AT;
    c->passed.records++;
    c->passed.sum += r->checksum;
    c->key = r->key;
    if (c->base.txn->write) {
        checked_key_set(&c->copy, r->key);
        c->key = checked_key_view(&c->copy);
    }
    *ret_key = r->key;
    *ret_value = r->value;
    return 0;
}

/* Leaves the engine's cursor at the first record from `key` on, or at the end. */
static int seek_record(struct checked_cursor *c, struct chassis_view key, struct checked_record *r)
{
    struct checked_txn *t = txn_of(c);
    struct checked_record below;
    struct chassis_view unused;
    c->from_start = false;
    int found = search(t, c->engine, key, r);
    bool exact = found == 0 && store_key_same(r->key, key);
    bool smallest = key.len == 0 || (key.len == 1 && key.data[0] == 0);
    if (exact && smallest) {
        begin_walk(c);
    }
    if (exact || (found != 0 && found != CHASSIS_NOT_FOUND)) {
        return found;
    }
    int rc = step_below(t, c->engine, key, &below);
    if (rc == CHASSIS_NOT_FOUND) {
        begin_walk(c);
    } else if (rc != 0) {
        return rc;
    }
    /* Back to `r`, which is verified already. */
    struct chassis_view back;
    rc = chassis_cursor_next(c->engine, &back, &unused);
    if (rc == 0 && checked_is_summary(checked_store_of(t), c->base.table, back)) {
        rc = chassis_cursor_next(c->engine, &back, &unused);
    }
    if (rc != 0 && rc != CHASSIS_NOT_FOUND) {
        return checked_status(t, c->base.table, rc);
    }
    return rc == found && (rc != 0 || back.data == r->key.data) ? found
                                                                : out_of_order(t, c->base.table);
}

int checked_seek(struct chassis_cursor *cursor, struct chassis_view key_at_least,
                 struct chassis_view *ret_key, struct chassis_view *ret_value)
{
    struct checked_cursor *c = cursor_of(cursor);
    struct checked_record r;
    if (key_at_least.len > CHASSIS_STORE_KEY_MAX) {
        return CHASSIS_TOO_LARGE;
    }
    return arrive(c, seek_record(c, key_at_least, &r), FORWARD, &r, ret_key, ret_value);
}

int checked_last(struct chassis_cursor *cursor, struct chassis_view *ret_key,
                 struct chassis_view *ret_value)
{
    struct checked_cursor *c = cursor_of(cursor);
    struct checked_record r;
    int rc = chassis_cursor_last(c->engine, &r.key, &r.value);
    rc = settle(txn_of(c), c->engine, rc, BACKWARD, &r);
    c->from_start = false;
    if (rc == CHASSIS_NOT_FOUND) {
        begin_walk(c); /* the table must be empty */
    }
    return arrive(c, rc, BACKWARD, &r, ret_key, ret_value);
}

/* Moves from the cursor's record. After a change the engine would search that record again, and
 * a search must be verified. */
static int move_on(struct checked_cursor *c, enum direction direction, struct checked_record *r)
{
    struct checked_txn *t = txn_of(c);
    if (c->changes != t->changes) {
        int rc = seek_record(c, c->key, r);
        bool deleted = rc == CHASSIS_NOT_FOUND || (rc == 0 && !store_key_same(r->key, c->key));
        c->from_start = false;
        if (deleted ? direction == FORWARD : rc != 0) {
            return rc;
        }
    }
    if (direction == BACKWARD) {
        return step_below(t, c->engine, c->key, r);
    }
    if (checked_store_of(t)->o.trusts_walks) {
        int rc = chassis_cursor_next(c->engine, &r->key, &r->value);
        if (rc == 0) {
            checked_accept(checked_store_of(t), c->base.table, r);
        }
        return rc;
    }
    int rc = step(t, c->engine, FORWARD, r);
    return rc == 0 && store_key_order(r->key, c->key) <= 0 ? out_of_order(t, c->base.table) : rc;
}

int checked_next(struct chassis_cursor *cursor, struct chassis_view *ret_key,
                 struct chassis_view *ret_value)
{
    struct checked_cursor *c = cursor_of(cursor);
    struct checked_record r;
    if (c->place == CHASSIS_STORE_END) {
        return CHASSIS_NOT_FOUND;
    }
    if (c->place != CHASSIS_STORE_AT) {
        return checked_seek(cursor, chassis_view("", 0), ret_key, ret_value);
    }
    return arrive(c, move_on(c, FORWARD, &r), FORWARD, &r, ret_key, ret_value);
}

int checked_prev(struct chassis_cursor *cursor, struct chassis_view *ret_key,
                 struct chassis_view *ret_value)
{
    struct checked_cursor *c = cursor_of(cursor);
    struct checked_record r;
    if (c->place == CHASSIS_STORE_START) {
        return CHASSIS_NOT_FOUND;
    }
    if (c->place != CHASSIS_STORE_AT) {
        return checked_last(cursor, ret_key, ret_value);
    }
    c->from_start = false;
    return arrive(c, move_on(c, BACKWARD, &r), BACKWARD, &r, ret_key, ret_value);
}

int checked_walk(struct checked_txn *t, unsigned table, struct checked_totals *ret_totals)
{
    struct chassis_cursor *cursor;
    struct chassis_view key, value;
    int rc = checked_cursor_open(&t->base, table, &cursor);
    if (rc != 0) {
        return rc;
    }
    do {
        rc = checked_next(cursor, &key, &value);
    } while (rc == 0);
    *ret_totals = cursor_of(cursor)->passed;
    checked_cursor_close(cursor);
    return rc == CHASSIS_NOT_FOUND ? 0 : rc;
}
