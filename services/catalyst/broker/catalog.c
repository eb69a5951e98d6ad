/* Each row knows the position of its value in the log, and the rows are linked in that order. So
 * the first row shows which part of the log is still needed. Compaction copies rows from the front
 * of the list to the end of the log. A copy is an ordinary change, so it needs no recovery after a
 * crash.
 *
 *     record: version 1 · number of changes varint · changes
 *     change: kind 1 · what follows 1 (0 deleted, 1 value) · key block · value block */
#include "catalyst/broker/catalog.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/fault.h"
#include "base/hash.h"
#include "base/list.h"
#include "catalyst/broker/codec.h"
#include "base/table.h"
#include "journal/space.h"
#include "streams/space.h"

enum {
    CATALOG_VERSION = 1,
    CATALOG_RECORD = 1, /* type of its journal records */
    SLICE_BYTES = 64 << 10,
    SLACK_BYTES = 256 << 10, /* overwritten bytes allowed beyond the live size */
    READ_BYTES = 1 << 20,
    KEY_MAX = 4096,
    ROW_OVERHEAD = 16,     /* of a row in a record, for the accounting */
    COMMIT_OVERHEAD = 256, /* in the journal: its header, a marker, a log entry */
    KIND_MAX = 255,
};

struct row {
    struct chassis_table_link chain; /* first */
    struct chassis_list link;        /* of live rows, in the order of their positions in the log */
    uint64_t index, at;              /* record of its value, and bytes written before it */
    uint32_t value_len, pending;
    uint16_t key_len;
    uint8_t kind;
    bool live;
    uint8_t bytes[]; /* key, value */
};

struct cat_catalog {
    struct chassis_streams *streams;
    struct chassis_logger *log;
    struct chassis_table by_key; /* includes rows that are only pending */
    struct chassis_list rows;
    uint64_t written, live_bytes, applied_index;
    uint64_t trimmed_at; /* bytes written when the log was last trimmed */
    uint32_t under_way;
    struct cat_commit copy;
    bool copying;
    void (*idle)(void *data);
    void *idle_data;
    struct saver {
        void (*save)(void *data);
        void *data;
    } savers[CAT_SAVERS];
    bool urgent, deposed;
    uint64_t borrowed_bytes; /* of the reserve, since the disk last had room */
};

/* ---- rows ---- */

static uint32_t row_hash(enum cat_row_kind kind, struct chassis_view key)
{
    uint64_t h = chassis_fnv1a(key.data, key.len) + (uint64_t)kind * 0x9e3779b97f4a7c15ULL;
    return (uint32_t)((h * 0x9e3779b97f4a7c15ULL) >> 32);
}

static struct row *row_find(struct cat_catalog *c, enum cat_row_kind kind, struct chassis_view key)
{
    uint32_t hash = row_hash(kind, key);
    struct row *r = chassis_table_chain(&c->by_key, hash);
    while (r != NULL && !(r->chain.hash == hash && r->kind == (uint8_t)kind &&
                          chassis_view_eq(chassis_view(r->bytes, r->key_len), key))) {
        r = r->chain.next;
    }
    return r;
}

static uint64_t row_size(const struct row *r)
{
    return (uint64_t)r->key_len + r->value_len + ROW_OVERHEAD;
}

/* The key begins in the padding at the end of the struct. */
static size_t allocation_size(const struct cat_change *change)
{
    size_t size = offsetof(struct row, bytes) + change->key.len + change->value.len;
    return size > sizeof(struct row) ? size : sizeof(struct row);
}

/* The row of a key, made if it is not there. */
static struct row *row_make(struct cat_catalog *c, const struct cat_change *change)
{
    struct row *r = row_find(c, change->kind, change->key);
    if (r != NULL) {
        return r;
    }
    r = chassis_base_zalloc(allocation_size(change));
    r->value_len = (uint32_t)change->value.len;
    chassis_list_init(&r->link);
    r->kind = (uint8_t)change->kind;
    r->key_len = (uint16_t)change->key.len;
    if (change->key.len != 0) {
        memcpy(r->bytes, change->key.data, change->key.len);
    }
    chassis_table_add(&c->by_key, &r->chain, row_hash(change->kind, change->key));
    return r;
}

/* One change becomes visible. */
static void apply(struct cat_catalog *c, const struct cat_change *change, uint64_t index,
                  uint64_t at, bool awaited)
{
    struct row *r = row_make(c, change);
    if (r->live) {
        c->live_bytes -= row_size(r);
    }
    chassis_list_remove(&r->link);
    r->pending -= awaited ? 1 : 0;
    r->live = change->value.data != NULL;
    if (r->live) {
        if (r->value_len != change->value.len) {
            chassis_table_remove(&c->by_key, &r->chain); /* the row may move */
            r = chassis_base_realloc(r, allocation_size(change));
            chassis_table_add(&c->by_key, &r->chain, r->chain.hash);
            r->value_len = (uint32_t)change->value.len;
        }
        if (change->value.len != 0) {
            memcpy(r->bytes + r->key_len, change->value.data, change->value.len);
        }
        r->index = index;
        r->at = at;
        chassis_list_append(&c->rows, &r->link);
        c->live_bytes += row_size(r);
    } else if (r->pending == 0) {
        chassis_table_remove(&c->by_key, &r->chain);
        free(r);
    }
}

/* ---- records ---- */

static void encode(const struct cat_change *changes, size_t n, struct chassis_buf *out)
{
    chassis_buf_append_byte(out, CATALOG_VERSION);
    chassis_buf_append_varint(out, n);
    for (size_t i = 0; i < n; i++) {
        chassis_buf_append_byte(out, (uint8_t)changes[i].kind);
        chassis_buf_append_byte(out, changes[i].value.data != NULL);
        chassis_buf_append_block(out, changes[i].key);
        if (changes[i].value.data != NULL) {
            chassis_buf_append_block(out, changes[i].value);
        }
    }
}

static int malformed(uint64_t index, struct chassis_error *err)
{
    return chassis_error_set(
        err, CHASSIS_CORRUPT,
        "catalog record %llu is not what this program writes: restore the data "
        "directory from a backup",
        (unsigned long long)index);
}

static int decode(struct cat_catalog *c, struct chassis_view payload, uint64_t index, bool awaited,
                  struct chassis_error *err)
{
    struct chassis_reader reader = chassis_reader(payload);
    uint8_t version = chassis_read_byte(&reader);
    if (version > CATALOG_VERSION) {
        return chassis_error_set(err, CHASSIS_BAD_VERSION,
                                 "catalog record %llu has format %u, this program knows up to %u: "
                                 "run the newer version",
                                 (unsigned long long)index, version, CATALOG_VERSION);
    }
    uint64_t n = chassis_read_varint(&reader);
    for (uint64_t i = 0; i < n && !reader.bad; i++) {
        struct cat_change change = {.kind = (enum cat_row_kind)chassis_read_byte(&reader)};
        bool live = chassis_read_byte(&reader) != 0;
        change.key = chassis_read_block(&reader);
        if (live) {
            change.value = chassis_read_block(&reader);
            if (change.value.data == NULL) {
                change.value.data = (const uint8_t *)"";
            }
        }
        if (!reader.bad && change.key.len <= KEY_MAX) {
            apply(c, &change, index, c->written, awaited);
        }
    }
    if (version == 0 || reader.bad || chassis_reader_left(&reader) != 0) {
        return malformed(index, err);
    }
    c->written += payload.len;
    c->applied_index = index;
    return 0;
}

/* ---- keeping the log small ---- */

static void trim(struct cat_catalog *c)
{
    uint64_t needed = c->applied_index + 1;
    if (!chassis_list_empty(&c->rows)) {
        needed = chassis_list_entry(c->rows.next, struct row, link)->index;
    }
    if (needed > 1 && !c->deposed) {
        chassis_streams_trim(c->streams, CAT_CATALOG_STREAM, needed - 1);
    }
    c->trimmed_at = c->written;
}

static void copied(struct cat_commit *commit)
{
    struct cat_catalog *c = chassis_container_of(commit, struct cat_catalog, copy);
    c->copying = false;
    trim(c);
}

/* Copies rows from the front to the end of the log while less than half of it is live. Copying
 * waits at a row with a pending change, because that change moves the row. */
static void compact(struct cat_catalog *c)
{
    if (c->written - c->trimmed_at > SLACK_BYTES) {
        trim(c);
    }
    if (c->copying || chassis_list_empty(&c->rows)) {
        return;
    }
    const struct row *front = chassis_list_entry(c->rows.next, struct row, link);
    if (c->written - front->at <= 2 * c->live_bytes + SLACK_BYTES) {
        return;
    }
    struct cat_change changes[256];
    size_t n = 0, bytes = 0;
    chassis_list_foreach (link, &c->rows) {
        const struct row *r = chassis_list_entry(link, struct row, link);
        if (r->pending != 0 || n == sizeof changes / sizeof changes[0] || bytes > SLICE_BYTES) {
            break;
        }
        changes[n++] =
            (struct cat_change){(enum cat_row_kind)r->kind, chassis_view(r->bytes, r->key_len),
                                chassis_view(r->bytes + r->key_len, r->value_len)};
        bytes += row_size(r);
    }
    if (n == 0) {
        return;
    }
    c->copy.done = copied;
    c->copying = true;
    if (cat_catalog_commit(c, changes, n, &c->copy, NULL) < 0) {
        c->copying = false; /* no room now: the next change tries again */
    }
}

/* ---- changes ---- */

int cat_commit_error(const struct cat_commit *commit, struct chassis_error *err)
{
    return chassis_error_set(err, commit->status,
                             "the leader changed meanwhile, so this may or may not be done");
}

void cat_catalog_depose(struct cat_catalog *c)
{
    c->deposed = true;
}

static void on_durable(struct chassis_journal_append *append)
{
    struct cat_commit *commit = chassis_container_of(append, struct cat_commit, append.journal);
    struct cat_catalog *c = commit->catalog;
    struct chassis_buf payload = chassis_buf_move(&commit->payload);
    struct chassis_error err = {0};
    commit->status = commit->append.status;
    if (commit->status == 0) {
        int rc = decode(c, chassis_buf_view(&payload), append->last_index, true, &err);
        CHASSIS_ASSERT(rc == 0);
    } else {
        c->deposed = true;
    }
    chassis_buf_fini(&payload);
    c->under_way--;
    commit->done(commit);
    compact(c);
    if (c->under_way == 0 && c->idle != NULL) {
        c->idle(c->idle_data);
    }
}

static void report_blocked(struct chassis_streams_append *append, const struct chassis_error *err)
{
    struct cat_commit *commit = chassis_container_of(append, struct cat_commit, append);
    if (commit->blocked != NULL) {
        commit->blocked(commit, err);
    }
}

/* Floors and deletions free space, so they must be accepted on a full disk. */
static bool makes_room(const struct cat_change *changes, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (changes[i].kind != CAT_ROW_FLOOR && changes[i].value.data != NULL) {
            return false;
        }
    }
    return true;
}

void cat_catalog_before_removal(struct cat_catalog *c, enum cat_saver who, void (*save)(void *data),
                                void *data)
{
    c->savers[who] = (struct saver){save, data};
}

void cat_catalog_set_urgent(struct cat_catalog *c, bool urgent)
{
    c->urgent = urgent;
}

static void save_before_removal(struct cat_catalog *c, const struct cat_change *changes, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (changes[i].kind == CAT_ROW_FLOOR) {
            bool was_urgent = c->urgent;
            c->urgent = true;
            for (const struct saver *s = c->savers; s < c->savers + CAT_SAVERS; s++) {
                if (s->save != NULL) {
                    s->save(s->data);
                }
            }
            c->urgent = was_urgent;
            return;
        }
    }
}

int cat_catalog_explain_wait(struct cat_catalog *c, struct chassis_error *err)
{
    return chassis_streams_explain_block(c->streams, err);
}

int cat_advise_on_full_disk(const struct chassis_streams *streams, struct chassis_error *err)
{
    struct chassis_error facts = *err;
    const char *deletions = chassis_streams_is_blocked(streams)
                                ? "refused too"
                                : "accepted: `dctl streams purge STREAM`";
    return chassis_error_set(err, CHASSIS_NO_SPACE,
                             "%s; deletions are %s; see " CHASSIS_FULL_DISK_PAGE, facts.text,
                             deletions);
}

/* Rows are small, and groups cannot wait for them. So they take a part of the reserve while removed
 * events are giving room back. */
static int append_commit(struct cat_catalog *c, struct cat_commit *commit,
                         struct chassis_error *err)
{
    struct chassis_error why = {0};
    int rc = chassis_streams_append(c->streams, &commit->append, &why);
    if (rc == 0 && !commit->append.journal.urgent) {
        c->borrowed_bytes = 0;
    }
    if (rc != CHASSIS_NO_SPACE) {
        return rc == 0 ? 0 : chassis_error_set(err, rc, "%s", why.text);
    }
    if (!chassis_streams_reclaims_room(c->streams)) {
        rc = cat_advise_on_full_disk(c->streams, &why);
        return chassis_error_set(err, rc, "%s", why.text);
    }
    uint64_t borrowed = c->borrowed_bytes + commit->payload.len + COMMIT_OVERHEAD;
    if (borrowed > chassis_streams_spare_bytes(c->streams) / 2) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                 "the disk is nearly full, and the room of removed events is still "
                                 "being freed: try again");
    }
    c->borrowed_bytes = borrowed;
    commit->append.journal.urgent = true;
    return chassis_streams_append(c->streams, &commit->append, err);
}

int cat_catalog_commit(struct cat_catalog *c, const struct cat_change *changes, size_t n,
                       struct cat_commit *commit, struct chassis_error *err)
{
    CHASSIS_ASSERT(n != 0);
    if (c->deposed) {
        return chassis_error_set(err, CHASSIS_NOT_LEADER, "this node has stopped leading");
    }
    if (CHASSIS_FAULT("catalyst.catalog.commit")) {
        return chassis_error_set(err, CHASSIS_NO_SPACE, "catalog: fault point");
    }
    for (size_t i = 0; i < n; i++) {
        CHASSIS_ASSERT(changes[i].key.len <= KEY_MAX && (unsigned)changes[i].kind <= KIND_MAX);
    }
    if (commit != &c->copy) { /* copied rows would overwrite what is saved */
        save_before_removal(c, changes, n);
    }
    chassis_buf_init(&commit->payload);
    encode(changes, n, &commit->payload);
    struct chassis_journal_record record = {
        .index = chassis_streams_stream(c->streams, CAT_CATALOG_STREAM).last_index + 1,
        .type = CATALOG_RECORD,
        .payload = chassis_buf_view(&commit->payload),
    };
    commit->catalog = c;
    commit->append =
        (struct chassis_streams_append){.journal = {.stream = CAT_CATALOG_STREAM,
                                                    .urgent = c->urgent || makes_room(changes, n),
                                                    .records = &record,
                                                    .n_records = 1,
                                                    .done = on_durable},
                                        .blocked = report_blocked};
    int rc = append_commit(c, commit, err);
    commit->append.journal.records = NULL;
    if (rc < 0) {
        chassis_buf_fini(&commit->payload);
        chassis_error_wrap(err, "change the catalog");
        return rc;
    }
    for (size_t i = 0; i < n; i++) {
        row_make(c, &changes[i])->pending++;
    }
    c->under_way++;
    return 0;
}

void cat_catalog_on_idle(struct cat_catalog *c, void (*idle)(void *data), void *data)
{
    c->idle = idle;
    c->idle_data = data;
}

uint32_t cat_catalog_under_way(const struct cat_catalog *c)
{
    return c->under_way;
}

int cat_catalog_get(struct cat_catalog *c, enum cat_row_kind kind, struct chassis_view key,
                    struct chassis_view *ret_value)
{
    const struct row *r = row_find(c, kind, key);
    if (r == NULL || !r->live) {
        return CHASSIS_NOT_FOUND;
    }
    *ret_value = chassis_view(r->bytes + r->key_len, r->value_len);
    return 0;
}

int cat_catalog_number(struct cat_catalog *c, enum cat_row_kind kind, uint32_t number,
                       uint64_t *value, struct chassis_error *err)
{
    struct cat_number_key key = cat_number_key(number);
    struct chassis_view row;
    bool there = cat_catalog_get(c, kind, chassis_view(&key, sizeof key), &row) == 0;
    return there ? cat_number_row_decode(row, value, err) : 0;
}

void cat_catalog_each(struct cat_catalog *c, enum cat_row_kind kind,
                      int (*each)(void *data, struct chassis_view key, struct chassis_view value),
                      void *data)
{
    chassis_list_foreach_safe (link, &c->rows) {
        const struct row *r = chassis_list_entry(link, struct row, link);
        if (r->kind == (uint8_t)kind && each(data, chassis_view(r->bytes, r->key_len),
                                             chassis_view(r->bytes + r->key_len, r->value_len))) {
            return;
        }
    }
}

/* Copying a row to the end of the log leaves it where it is in memory. */
static int note_row(void *data, struct chassis_view key, struct chassis_view value)
{
    const struct chassis_view row[2] = {key, value};
    chassis_buf_append(data, row, sizeof row);
    return 0;
}

void cat_catalog_rows(struct cat_catalog *c, enum cat_row_kind kind, struct cat_rows *ret_rows)
{
    *ret_rows = (struct cat_rows){0};
    cat_catalog_each(c, kind, note_row, &ret_rows->views);
}

bool cat_rows_next(struct cat_rows *rows, struct chassis_view *ret_key,
                   struct chassis_view *ret_value)
{
    if (rows->at >= rows->views.len) {
        chassis_buf_fini(&rows->views);
        return false;
    }
    memcpy(ret_key, rows->views.data + rows->at, sizeof *ret_key);
    memcpy(ret_value, rows->views.data + rows->at + sizeof *ret_key, sizeof *ret_value);
    rows->at += 2 * sizeof *ret_key;
    return true;
}

/* ---- open and close ---- */

struct replay {
    struct cat_catalog *catalog;
    struct chassis_error *err;
    int rc;
};

static int replay_one(const struct chassis_journal_record *record, void *data)
{
    struct replay *r = data;
    r->rc = record->type == CATALOG_RECORD
                ? decode(r->catalog, record->payload, record->index, false, r->err)
                : malformed(record->index, r->err);
    return r->rc;
}

struct cat_catalog *cat_catalog_new(struct chassis_streams *streams, struct chassis_logger *log)
{
    struct cat_catalog *c = chassis_base_zalloc(sizeof *c);
    c->streams = streams;
    c->log = log;
    chassis_list_init(&c->rows);
    return c;
}

int cat_catalog_load(struct cat_catalog *c, struct chassis_error *err)
{
    struct chassis_journal_stream s = chassis_streams_stream(c->streams, CAT_CATALOG_STREAM);
    uint64_t next = c->applied_index != 0 ? c->applied_index + 1 : s.first_index;
    if (s.last_index == 0 || next > s.last_index) {
        trim(c);
        return 0;
    }
    struct replay replay = {.catalog = c, .err = err};
    int rc = chassis_journal_read(chassis_streams_journal(c->streams), CAT_CATALOG_STREAM, next,
                                  READ_BYTES, replay_one, &replay, err);
    if (rc < 0 && replay.rc == 0 && chassis_streams_node(c->streams) != NULL) {
        rc = CHASSIS_UNAVAILABLE; /* the journal fetches what it cannot read */
    }
    rc = replay.rc < 0 ? replay.rc : rc;
    if (rc < 0) {
        chassis_error_wrap(err, "read the catalog");
    }
    return rc < 0 ? rc : 1;
}

void cat_catalog_close(struct cat_catalog *c)
{
    if (c == NULL) {
        return;
    }
    chassis_table_fini(&c->by_key, free);
    chassis_buf_fini(&c->copy.payload);
    free(c);
}

/* ---- a stopped node ---- */

static int take_record(const struct chassis_journal_record *record, void *data)
{
    return decode(data, record->payload, record->index, false, NULL) != 0;
}

void cat_catalog_name_stream(struct chassis_journal *journal, uint32_t number,
                             struct chassis_buf *out)
{
    struct cat_catalog *c = cat_catalog_new(NULL, NULL);
    uint64_t next = chassis_journal_stream(journal, CAT_CATALOG_STREAM).first_index, from;
    do {
        from = next;
        (void)chassis_journal_read(journal, CAT_CATALOG_STREAM, from, READ_BYTES, take_record, c,
                                   NULL);
        next = c->applied_index + 1;
    } while (next > from);
    chassis_list_foreach (link, &c->rows) {
        const struct row *r = chassis_list_entry(link, struct row, link);
        _Alignas(16) struct cat_selection rules[CAT_SELECTIONS_MAX];
        struct cat_stream_row row;
        if (r->kind == CAT_ROW_STREAM &&
            cat_row_decode(&cat_stream_row_layout,
                           chassis_view(r->bytes + r->key_len, r->value_len), rules, sizeof rules,
                           &row, NULL) == 0 &&
            row.number == number) {
            chassis_buf_printf(out, "stream '%.*s'", (int)r->key_len, (const char *)r->bytes);
        }
    }
    cat_catalog_close(c);
}
