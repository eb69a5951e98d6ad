/* Fingerprints of events that retention or a purge removes within their dedupe window.
 *
 * After a start the window is rebuilt from the stream's events. So before the engine may free
 * such events, their fingerprints are saved in the catalog.
 *
 * A row covers the sequences before its `end`, and names the `end` of the row before it.
 * Its key is the stream's number and `end`. A timer deletes the rows that are out of the window.
 */
#include "base/prng.h"
#include "catalyst/broker/codec.h"
#include "catalyst/broker/internal.h"

enum {
    ENTRY_BYTES = 20, /* the fingerprint; milliseconds from the row's `since_ns` on */
    ROW_ENTRIES_MAX = 16384,
    ROW_COST = 4, /* of a row's bookkeeping, in entries */
    SWEEP_ROWS = 256,
};
#define SWEEP_NS (10 * CHASSIS_NS_PER_S)

#define CAT_FINGERPRINTS_ROW(FIELD, RECORD, LIST, LOCAL)                                           \
    FIELD(previous, U64, 1, 0)                                                                     \
    FIELD(since_ns, I64, 1, 0) /* wall time of the first entry */                                  \
    FIELD(until_ns, I64, 1, 0) /* and of the last */                                               \
    FIELD(entries, BYTES, 1, 0)
RECORD_DEFINE(cat_fingerprints_row, 0, "a row of fingerprints", CAT_FINGERPRINTS_ROW);

struct key {
    uint8_t bytes[12];
};

static struct key key_of(const struct stream *s, uint64_t end)
{
    struct key key = {0};
    chassis_put_be32(key.bytes, s->number);
    chassis_put_le64(key.bytes + 4, end);
    return key;
}

static int decode(struct chassis_view bytes, struct cat_fingerprints_row *ret_row,
                  struct chassis_error *err)
{
    _Alignas(16) uint8_t room[16];
    return cat_row_decode(&cat_fingerprints_row_layout, bytes, room, sizeof room, ret_row, err);
}

static int64_t window_ns(const struct stream *s)
{
    return (int64_t)(s->config->is.dedupe_ms * CHASSIS_NS_PER_MS);
}

/* ---- deleting rows ---- */

static void sweep_later(struct cat_broker *b)
{
    if (b->sweep.due_ns == 0 && !b->closing) {
        chassis_post_after(b->loop, &b->sweep, SWEEP_NS);
    }
}

struct sweeping {
    struct cat_broker *broker;
    int64_t wall_ns;
    uint64_t cost, excess; /* in entries */
    struct chassis_buf keys;
};

static int sweep_row(void *data, struct chassis_view key, struct chassis_view value)
{
    struct sweeping *w = data;
    const struct stream *s = cat_model_by_number(w->broker, chassis_get_be32(key.data));
    uint64_t end = chassis_get_le64(key.data + 4);
    struct cat_fingerprints_row row = {0};
    decode(value, &row, NULL);
    uint64_t cost = row.entries.len / ENTRY_BYTES + ROW_COST;
    bool needed = s != NULL && row.until_ns >= w->wall_ns - window_ns(s) &&
                  end + CAT_DEDUPE_EVENTS_MAX > s->readable && (end <= s->saved || s->saving);
    if (needed && w->excess == 0) {
        w->cost += cost;
        return 0;
    }
    w->excess -= !needed ? 0 : cost < w->excess ? cost : w->excess;
    chassis_buf_append_view(&w->keys, key);
    return 0;
}

/* The windows in memory still have the fingerprints for which the disk had no room. */
static void save_again(struct cat_broker *b)
{
    bool lacks = false;
    for (uint32_t i = 0; i < b->n_streams; i++) {
        struct stream *s = b->sorted[i];
        if (s->dedupe != NULL && s->saved < s->floor_durable) {
            lacks = cat_fingerprints_release(s) != 0 || lacks;
        }
    }
    b->unsaved = lacks;
}

/* Beyond the limit of all dedupe windows together, the rows that were written first go too. */
static void on_sweep(struct chassis_timer *timer)
{
    struct cat_broker *b = chassis_container_of(timer, struct cat_broker, sweep);
    struct sweeping w = {.broker = b, .wall_ns = cat_clock_settled(&b->clock)};
    cat_catalog_each(b->catalog, CAT_ROW_FINGERPRINTS, sweep_row, &w);
    if (w.cost > b->dedupe_pool.max) {
        w.excess = w.cost - b->dedupe_pool.max;
        chassis_buf_clear(&w.keys);
        cat_catalog_each(b->catalog, CAT_ROW_FINGERPRINTS, sweep_row, &w);
    }
    for (size_t at = 0; at < w.keys.len;) {
        struct cat_change changes[SWEEP_ROWS];
        size_t n = 0;
        for (; n < SWEEP_ROWS && at < w.keys.len; at += sizeof(struct key)) {
            changes[n++] =
                (struct cat_change){.kind = CAT_ROW_FINGERPRINTS,
                                    .key = chassis_view(w.keys.data + at, sizeof(struct key))};
        }
        (void)cat_broker_commit(b, changes, n, (struct cat_sequel){0}, NULL); /* else next time */
    }
    if (b->unsaved) {
        save_again(b);
    }
    if (w.cost != 0 || w.keys.len != 0) {
        sweep_later(b);
    }
    chassis_buf_fini(&w.keys);
}

/* ---- saving ---- */

static void on_saved(struct stream *s, uint64_t end)
{
    s->saving = false;
    s->saved = end <= s->floor_durable ? end : 0; /* rewound meanwhile */
    cat_fingerprints_release(s);
}

/* Fills a row with unsaved entries below the floor. Returns the row's `end`, or 0 if it is empty. */
static uint64_t gather(struct stream *s, struct cat_fingerprints_row *row, struct chassis_buf *out)
{
    int64_t set_ns = cat_clock_set(&s->broker->clock);
    int64_t oldest_ns = broker_now(s->broker) - window_ns(s);
    uint64_t end = 0, last = cat_dedupe_end(s->dedupe);
    for (uint64_t n = last - cat_dedupe_count(s->dedupe); n < last; n++) {
        struct dedupe_entry e = cat_dedupe_entry(s->dedupe, n);
        if (e.sequence == 0 || e.sequence < s->saved || e.time_ns < oldest_ns) {
            continue;
        }
        row->since_ns = end == 0 ? e.time_ns + set_ns : row->since_ns;
        int64_t ms = (e.time_ns + set_ns - row->since_ns + 999999) / 1000000;
        if (e.sequence >= s->floor_durable || out->len / ENTRY_BYTES == ROW_ENTRIES_MAX ||
            ms > UINT32_MAX) {
            break;
        }
        chassis_buf_append_le64(out, e.fingerprint.low);
        chassis_buf_append_le64(out, e.fingerprint.high);
        chassis_buf_append_le32(out, ms > 0 ? (uint32_t)ms : 0);
        row->until_ns = e.time_ns + set_ns;
        end = e.sequence >= end ? e.sequence + 1 : end;
    }
    row->previous = s->saved;
    row->entries = chassis_buf_view(out);
    return end;
}

static int commit(struct stream *s, const struct cat_fingerprints_row *row, uint64_t end,
                  struct chassis_error *err)
{
    struct cat_broker *b = s->broker;
    struct chassis_buf bytes = {0};
    struct chassis_view stored;
    struct key key = key_of(s, end);
    cat_row_encode(&cat_fingerprints_row_layout, row, &bytes);
    const struct cat_change changes[] = {
        {CAT_ROW_FINGERPRINTS, chassis_view(&key, sizeof key), chassis_buf_view(&bytes)},
        {CAT_ROW_DEDUPE_KEY, chassis_view_str(""),
         chassis_view(b->dedupe_key, sizeof b->dedupe_key)},
    };
    bool has_key = cat_catalog_get(b->catalog, changes[1].kind, changes[1].key, &stored) == 0;
    int rc = cat_broker_commit(b, changes, has_key ? 1 : 2,
                               (struct cat_sequel){on_saved, s->number, end}, err);
    chassis_buf_fini(&bytes);
    return rc;
}

/* On a nearly full disk a row may take a part of the reserve: its events free more than that. */
static int commit_despite_space(struct stream *s, const struct cat_fingerprints_row *row,
                                uint64_t end, struct chassis_error *err)
{
    struct cat_broker *b = s->broker;
    uint64_t taken = b->reserve_taken + row->entries.len + ROW_COST * ENTRY_BYTES;
    int rc = commit(s, row, end, err);
    if (rc == 0) {
        b->reserve_taken = 0;
    } else if ((rc == CHASSIS_NO_SPACE || rc == CHASSIS_UNAVAILABLE) &&
               taken <= chassis_streams_spare_bytes(b->streams)) {
        chassis_error_clear(err);
        cat_catalog_set_urgent(b->catalog, true);
        rc = commit(s, row, end, err);
        cat_catalog_set_urgent(b->catalog, false);
        b->reserve_taken = rc == 0 ? taken : b->reserve_taken;
    }
    return rc;
}

/* The events can wait for their row then. On a full disk they cannot. */
static bool passes_soon(int rc)
{
    return rc == CHASSIS_BUSY || rc == CHASSIS_UNAVAILABLE || rc == CHASSIS_NOT_LEADER;
}

/* Commits the next row, if there is one. */
static int save(struct stream *s)
{
    struct cat_broker *b = s->broker;
    struct cat_fingerprints_row row = {0};
    struct chassis_buf entries = {0};
    struct chassis_error err = {0};
    uint64_t end = gather(s, &row, &entries);
    int rc = end != 0 ? commit_despite_space(s, &row, end, &err) : 0;
    s->saving = end != 0 && rc == 0;
    chassis_buf_fini(&entries);
    if (end != 0) {
        sweep_later(b);
    }
    if (rc != 0 && !passes_soon(rc) && !b->unsaved) {
        b->unsaved = true;
        chassis_log_warn(b->log,
                         "until the disk has room, a restart or a change of leader forgets removed "
                         "events: if they are sent again, they are stored again",
                         chassis_f_view("stream", stream_name(s)), chassis_f_err(&err));
    }
    return rc;
}

bool cat_fingerprints_needed(struct stream *s)
{
    if (s->config->is.dedupe_ms == 0 || s->saved >= s->floor_durable) {
        return false;
    }
    int64_t newest_ns = s->log->ops->state(s->log).last_time_ns;
    return s->dedupe != NULL || newest_ns == 0 || s->broker->replicated ||
           newest_ns >= cat_clock_wall(&s->broker->clock) - window_ns(s);
}

int cat_fingerprints_release(struct stream *s)
{
    int rc = 0;
    if (s->phase != STREAM_OPEN || s->floor_durable <= 1 || s->saving || s->rebuild != NULL) {
        return 0; /* the end of the commit or of the rebuild comes here again */
    }
    if (cat_fingerprints_needed(s)) {
        if (s->broker->closing || !cat_rebuild_is_done(s, broker_now(s->broker))) {
            return 0;
        }
        if (!s->saving) { /* a rebuild that ended at once has begun it */
            rc = save(s);
        }
    }
    if (passes_soon(rc)) {
        cat_retention_save_soon(s);
        return rc;
    }
    uint64_t end = s->saving ? s->saved : s->floor_durable;
    if (end > 1) {
        s->log->ops->trim(s->log, end - 1);
    }
    return rc;
}

/* ---- reading ---- */

static void restore_row(struct stream *s, const struct cat_fingerprints_row *row, int64_t since_ns)
{
    int64_t set_ns = cat_clock_set(&s->broker->clock), now_ns = broker_now(s->broker);
    for (size_t at = 0; at + ENTRY_BYTES <= row->entries.len; at += ENTRY_BYTES) {
        const uint8_t *p = row->entries.data + at;
        struct fingerprint fingerprint = {chassis_get_le64(p), chassis_get_le64(p + 8)};
        int64_t time_ns = row->since_ns - set_ns + (int64_t)chassis_get_le32(p + 16) * 1000000;
        if (time_ns >= since_ns) {
            uint64_t n =
                cat_dedupe_add(s->dedupe, fingerprint, time_ns < now_ns ? time_ns : now_ns);
            cat_dedupe_set_sequence(s->dedupe, n, s->saved - 1); /* any that was removed */
        }
    }
}

void cat_fingerprints_restore(struct stream *s, int64_t since_ns)
{
    struct chassis_buf rows = {0}; /* newest first */
    struct cat_fingerprints_row row;
    for (uint64_t end = s->saved; end != 0; end = row.previous < end ? row.previous : 0) {
        struct key key = key_of(s, end);
        struct chassis_view bytes;
        if (cat_catalog_get(s->broker->catalog, CAT_ROW_FINGERPRINTS,
                            chassis_view(&key, sizeof key), &bytes) != 0 ||
            decode(bytes, &row, NULL) != 0) {
            break;
        }
        chassis_buf_append(&rows, &row, sizeof row);
    }
    for (size_t at = rows.len; at != 0; at -= sizeof row) {
        memcpy(&row, rows.data + at - sizeof row, sizeof row);
        restore_row(s, &row, since_ns);
    }
    chassis_buf_fini(&rows);
}

struct loading {
    struct cat_broker *broker;
    struct chassis_error *err;
    int rc;
};

static int load_row(void *data, struct chassis_view key, struct chassis_view value)
{
    struct loading *l = data;
    struct cat_fingerprints_row row;
    l->rc = key.len == sizeof(struct key)
                ? decode(value, &row, l->err)
                : chassis_error_set(l->err, CHASSIS_CORRUPT, "a row of fingerprints is malformed");
    if (l->rc != 0) {
        return 1;
    }
    struct stream *s = cat_model_by_number(l->broker, chassis_get_be32(key.data));
    uint64_t end = chassis_get_le64(key.data + 4);
    uint64_t floor = 1; /* a row beyond it is from before the stream was rewound */
    cat_catalog_number(l->broker->catalog, CAT_ROW_FLOOR, chassis_get_be32(key.data), &floor, NULL);
    if (s != NULL && end > s->saved && end <= floor) {
        s->saved = end;
    }
    sweep_later(l->broker);
    return 0;
}

/* In a cluster the key is saved at once, so that the next leader can use what followers keep. */
void cat_fingerprints_load_key(struct cat_broker *b)
{
    struct chassis_view key;
    b->sweep.run = on_sweep;
    if (cat_catalog_get(b->catalog, CAT_ROW_DEDUPE_KEY, chassis_view_str(""), &key) == 0 &&
        key.len == sizeof b->dedupe_key) {
        memcpy(b->dedupe_key, key.data, key.len);
        return;
    }
    chassis_base_random_bytes(b->dedupe_key, sizeof b->dedupe_key);
    if (b->replicated) {
        const struct cat_change row = {CAT_ROW_DEDUPE_KEY, chassis_view_str(""),
                                       chassis_view(b->dedupe_key, sizeof b->dedupe_key)};
        (void)cat_broker_put(b, &row, NULL);
    }
}

int cat_fingerprints_load(struct cat_broker *b, struct chassis_error *err)
{
    struct loading l = {.broker = b, .err = err};
    cat_catalog_each(b->catalog, CAT_ROW_FINGERPRINTS, load_row, &l);
    return l.rc;
}
