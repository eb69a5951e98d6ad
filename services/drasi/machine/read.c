#include "drasi/machine/read.h"

#include "base/hash.h"
#include "base/hex.h"
#include "drasi/indexes/sorted.h"
#include "drasi/machine/parts.h"
#include "drasi/machine/stamps.h"

enum { PAGE_BYTES = 1 << 20, TOKEN_DIGITS = 16 };
enum { MESSAGE_BYTES = 3 << 20 }; /* gRPC clients take 4 MiB by default */

const char *drs_kind_text(enum drs_kind kind)
{
    static const char *const texts[] = {"resource", "Source", "QueryContainer", "ContinuousQuery",
                                        "Reaction"};
    return texts[kind];
}

const char *drs_state_text(enum drs_state state)
{
    static const char *const texts[] = {"Starting",   "Running",       "Failing",
                                        "Configured", "Bootstrapping", "TerminalError"};
    return texts[state];
}

const char *drs_signal_text(enum drs_signal signal)
{
    static const char *const texts[] = {"",        "bootstrapStarted", "bootstrapCompleted",
                                        "running", "stopped",          "deleted"};
    return texts[signal];
}

/* The record borrows from the arena alone. */
static int decode_copy(const struct replica_scan *scan, struct chassis_arena *arena,
                       void *ret_record, struct chassis_error *err)
{
    return replica_store_decode(scan->table, scan->key, chassis_arena_copy(arena, scan->value),
                                arena, ret_record, err);
}

static int get_copy(struct chassis_txn *txn, const struct replica_table *table,
                    struct chassis_view key, struct chassis_arena *arena, void *ret_record,
                    struct chassis_error *err)
{
    struct replica_scan s = replica_scan_begin(txn, table, key);
    bool found = s.more && chassis_view_eq(s.key, key);
    int r = replica_scan_end(&s, found ? decode_copy(&s, arena, ret_record, err) : 0, err);
    return r != 0 || found ? r
                           : chassis_error_code(err, CHASSIS_NOT_FOUND, "%s", table->layout->name);
}

int drs_read_agenda(struct chassis_txn *txn, struct drs_agenda *ret_agenda,
                    struct chassis_error *err)
{
    struct drs_meta meta = {0};
    int r = chassis_txn_count(txn, drs_table_meta.number) != 0
                ? replica_store_get(txn, &drs_table_meta, chassis_view_str(DRS_META_KEY), NULL,
                                    &meta, err)
                : 0;
    struct replica_scan s = replica_scan_begin(txn, &drs_table_due, chassis_view(NULL, 0));
    struct chassis_reader first = chassis_reader(s.key);
    int64_t tick_ms = s.more ? (int64_t)drs_key_read_number(&first) : INT64_MAX;
    r = replica_scan_end(&s, r == CHASSIS_NOT_FOUND ? 0 : r, err);
    if (meta.unpark_ms != 0 && meta.unpark_ms < tick_ms) {
        tick_ms = meta.unpark_ms;
    }
    if (r == 0) {
        *ret_agenda = (struct drs_agenda){
            .walks = meta.walks,
            .walk = {.frees = meta.frees},
            .clock_ms = meta.clock_ms,
            .reached_ms = drs_later(meta.clock_ms, meta.dated_ms),
            .tick_ms = meta.sample_events != 0 ? meta.clock_ms : tick_ms,
            .tick = {meta.sample_events, meta.sample_checksum, meta.store_size},
            .resources = meta.resources,
            .events = meta.events,
            .parked = meta.unpark_ms != 0,
            .requests = meta.requests,
            .engine = meta.engine != 0 ? meta.engine : 1,
            .timers = chassis_txn_count(txn, drs_table_due.number),
        };
    }
    return r;
}

int drs_read_resource(struct chassis_txn *txn, enum drs_kind kind, struct chassis_view name,
                      struct chassis_arena *arena, struct drs_resource *ret_resource,
                      struct chassis_error *err)
{
    struct replica_key key;
    int r = get_copy(txn, &drs_table_resources, drs_key_named(&key, kind, name), arena,
                     ret_resource, err);
    return r == CHASSIS_NOT_FOUND ? chassis_error_set(err, r, "there is no %s '%.*s'",
                                                      drs_kind_text(kind), CHASSIS_VIEW_ARG(name))
                                  : r;
}

int drs_read_resources(struct chassis_txn *txn, enum drs_kind kind, struct chassis_arena *arena,
                       struct drs_resource **ret_resources, size_t *ret_n,
                       struct chassis_error *err)
{
    struct replica_key key;
    struct chassis_view prefix = drs_key_begin(&key, kind);
    struct replica_scan s = replica_scan_begin(txn, &drs_table_resources, prefix);
    struct drs_resource *resources = NULL;
    size_t n = 0;
    int r = 0;
    for (; r == 0 && drs_scan_within(&s, prefix); replica_scan_next(&s)) {
        resources = drs_grow(arena, resources, n, sizeof *resources);
        r = decode_copy(&s, arena, &resources[n++], err);
    }
    r = replica_scan_end(&s, r, err);
    if (r == 0) {
        *ret_resources = resources;
        *ret_n = n;
    }
    return r;
}

int drs_read_source(struct chassis_txn *txn, uint64_t source, struct chassis_arena *arena,
                    struct drs_source_progress *ret_progress, struct chassis_error *err)
{
    struct replica_key key;
    return get_copy(txn, &drs_table_positions, drs_key_progress(&key, DRS_OF_SOURCE, source), arena,
                    ret_progress, err);
}

int drs_read_query(struct chassis_txn *txn, uint64_t query, struct drs_query_progress *ret_progress,
                   struct chassis_error *err)
{
    struct replica_key key;
    int r = replica_store_get(txn, &drs_table_positions,
                              drs_key_progress(&key, DRS_OF_QUERY, query), NULL, ret_progress, err);
    return r == CHASSIS_NOT_FOUND ? chassis_error_set(err, r, "the query was deleted") : r;
}

int drs_read_delivery(struct chassis_txn *txn, uint64_t reaction, uint64_t query,
                      struct chassis_arena *arena, struct drs_delivery *ret_delivery,
                      struct chassis_error *err)
{
    struct replica_key key;
    return get_copy(txn, &drs_table_deliveries, drs_key_pair(&key, reaction, query), arena,
                    ret_delivery, err);
}

/* --- elements --- */

int drs_read_sweep(struct chassis_txn *txn, uint64_t source, struct chassis_view label,
                   uint64_t *ret_stamp, struct chassis_error *err)
{
    struct replica_scan s = replica_scan_begin(txn, &drs_table_parts, chassis_view(NULL, 0));
    uint64_t stamp = 0;
    int r = 0;
    for (; r == 0 && s.more; replica_scan_next(&s)) {
        struct drs_stored_part part;
        r = replica_store_decode(s.table, s.key, s.value, NULL, &part, err);
        if (r == 0 && part.type == DRS_PART_SWEEP && part.owner == source && part.stamp > stamp &&
            (part.name.len == 0 || chassis_view_eq(part.name, label))) {
            stamp = part.stamp;
        }
    }
    r = replica_scan_end(&s, r, err);
    if (r == 0) {
        *ret_stamp = stamp;
    }
    return r;
}

static bool visit_stored(struct chassis_view body, drs_node_fn *visit, void *data)
{
    uint8_t room[2048];
    struct chassis_arena arena;
    struct chassis_reader in = chassis_reader(body);
    chassis_arena_init(&arena, room, sizeof room, 0);
    struct drs_element node = drs_element_decode(&in, &arena);
    bool goes_on = visit(data, &node, &arena);
    chassis_arena_fini(&arena);
    return goes_on;
}

int drs_read_stamp(struct chassis_txn *txn, uint64_t *ret_stamp, struct chassis_error *err)
{
    struct drs_meta meta;
    CHASSIS_TRY(
        replica_store_get(txn, &drs_table_meta, chassis_view_str(DRS_META_KEY), NULL, &meta, err));
    *ret_stamp = meta.stamp;
    return 0;
}

int drs_read_nodes(struct chassis_txn *txn, uint64_t source, struct chassis_view label,
                   size_t limit, uint64_t *next, drs_node_fn *visit, void *data,
                   struct chassis_error *err)
{
    return drs_read_stamped_nodes(txn, source, label, (struct drs_stamps){0, UINT64_MAX}, limit,
                                  next, visit, data, err);
}

int drs_read_stamped_nodes(struct chassis_txn *txn, uint64_t source, struct chassis_view label,
                           struct drs_stamps stamps, size_t limit, uint64_t *next,
                           drs_node_fn *visit, void *data, struct chassis_error *err)
{
    struct replica_key start, key;
    uint64_t swept = 0;
    int r = drs_read_sweep(txn, source, label, &swept, err);
    drs_key_begin(&start, source);
    struct chassis_view prefix = drs_key_name(&start, label);
    struct replica_scan s =
        replica_scan_begin(txn, &drs_table_labels, drs_key_number(&start, *next));
    *next = 0;
    for (; r == 0 && drs_scan_within(&s, prefix); replica_scan_next(&s)) {
        struct replica_counter node;
        struct drs_stored_element stored;
        r = replica_store_decode(s.table, s.key, s.value, NULL, &node, err);
        if (r == 0 && limit-- == 0) {
            *next = node.value;
            break;
        }
        r = r != 0 ? r
                   : replica_store_get(txn, &drs_table_elements, drs_key_begin(&key, node.value),
                                       NULL, &stored, err);
        if (r == 0 && stored.stamp > swept && stored.stamp > stamps.above &&
            stored.stamp <= stamps.up_to && !visit_stored(stored.body, visit, data)) {
            break;
        }
    }
    return replica_scan_end(&s, r, err);
}

static bool copy_label(void *label, const struct drs_element *node, struct chassis_arena *arena)
{
    if (node->labels.count == 1) {
        chassis_buf_append(label, node->labels.items[0].data, node->labels.items[0].len);
    }
    return true;
}

/* The key has only a hash of a long label, so the label is read from a node. */
int drs_read_next_label(struct chassis_txn *txn, uint64_t source, struct chassis_buf *label,
                        struct chassis_error *err)
{
    struct replica_key start, key;
    struct replica_counter node;
    struct drs_stored_element stored;
    struct chassis_view prefix = drs_key_begin(&start, source);
    drs_key_name(&start, chassis_buf_view(label));
    struct replica_scan s =
        replica_scan_begin(txn, &drs_table_labels, drs_key_number(&start, UINT64_MAX));
    bool found = drs_scan_within(&s, prefix);
    int r = found ? replica_store_decode(s.table, s.key, s.value, NULL, &node, err) : 0;
    r = replica_scan_end(&s, r, err);
    chassis_buf_clear(label);
    if (r != 0 || !found) {
        return r;
    }
    CHASSIS_TRY(replica_store_get(txn, &drs_table_elements, drs_key_begin(&key, node.value), NULL,
                                  &stored, err));
    visit_stored(stored.body, copy_label, label);
    return 0;
}

int drs_read_node(struct chassis_txn *txn, uint64_t source, struct chassis_view id, bool loading,
                  drs_node_fn *visit, void *data, struct chassis_error *err)
{
    struct replica_key key;
    struct replica_counter node;
    struct drs_stored_element stored = {0};
    struct drs_source_progress progress = {0};
    int r =
        replica_store_get(txn, &drs_table_ids, drs_key_named(&key, source, id), NULL, &node, err);
    if (r == 0) {
        r = replica_store_get(txn, &drs_table_elements, drs_key_begin(&key, node.value), NULL,
                              &stored, err);
    }
    if (r == 0 && loading) {
        struct chassis_arena arena;
        chassis_arena_init(&arena, NULL, 0, 0);
        r = drs_read_source(txn, source, &arena, &progress, err);
        chassis_arena_fini(&arena);
    }
    if (r == 0 && stored.stamp > progress.stamp) {
        visit_stored(stored.body, visit, data);
    }
    if (r == CHASSIS_NOT_FOUND) {
        chassis_error_clear(err);
        return 0;
    }
    return r;
}

/* --- rows and events --- */

static int open_result(struct chassis_txn *txn, uint64_t query, struct chassis_arena *arena,
                       struct drs_query_progress *ret_progress, struct drs_header *ret_header,
                       struct chassis_error *err)
{
    struct replica_key key;
    struct drs_stored_bytes stored;
    int r = drs_read_query(txn, query, ret_progress, err);
    r = r != 0 ? r
               : get_copy(txn, &drs_table_rows, drs_key_pair(&key, query, 0), arena, &stored, err);
    if (r != 0) {
        return r;
    }
    struct chassis_reader in = chassis_reader(stored.bytes);
    size_t n = (size_t)chassis_read_varint(&in);
    struct chassis_view *names = DRS_NEW(arena, struct chassis_view, n);
    bool *grouping = DRS_NEW(arena, bool, n);
    for (size_t i = 0; i < n; i++) {
        names[i] = chassis_read_block(&in);
        grouping[i] = chassis_read_byte(&in);
    }
    *ret_header = (struct drs_header){names, grouping, n, chassis_reader_left(&in) != 0};
    return 0;
}

static const struct drs_value *decode_row(struct chassis_view bytes, size_t width,
                                          struct chassis_arena *arena)
{
    struct chassis_reader in = chassis_reader(bytes);
    struct drs_value *values = bytes.len != 0 ? DRS_NEW(arena, struct drs_value, width) : NULL;
    for (size_t i = 0; values != NULL && i < width; i++) {
        values[i] = drs_value_decode(&in, NULL, arena);
    }
    return values;
}

/* A page that is being filled. */
struct pager {
    struct chassis_txn *txn;
    uint64_t query;
    size_t limit, bytes;
    struct chassis_arena *arena;
    struct drs_page page;
};

static bool is_full(const struct pager *p)
{
    return p->page.n == p->limit || p->bytes > PAGE_BYTES;
}

static void add_row(struct pager *p, uint64_t signature, struct chassis_view columns)
{
    struct drs_diff *rows = drs_grow(p->arena, p->page.rows, p->page.n, sizeof *rows);
    rows[p->page.n++] =
        (struct drs_diff){signature, NULL, decode_row(columns, p->page.header.n, p->arena)};
    p->page.rows = rows;
    p->bytes += columns.len;
}

static int bad_token(struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                             "the page token is not valid: take it from the page before");
}

/* The token is the signature of the next row. */
static int read_by_signature(struct pager *p, struct chassis_view token, struct chassis_error *err)
{
    uint64_t from = 1;
    if (token.len != 0 &&
        (token.len != TOKEN_DIGITS || !hex_number(token.data, token.len, HEX_LOWER_CASE, &from) ||
         from == 0)) {
        return bad_token(err);
    }
    struct replica_key key;
    struct chassis_view prefix = drs_key_begin(&key, p->query);
    struct replica_scan s = replica_scan_begin(p->txn, &drs_table_rows, drs_key_number(&key, from));
    int r = 0;
    for (; r == 0 && p->page.ready && drs_scan_within(&s, prefix); replica_scan_next(&s)) {
        struct chassis_reader rest = chassis_reader(drs_view_from(s.key, prefix.len));
        uint64_t signature = drs_key_read_number(&rest);
        if (is_full(p)) {
            p->page.next = chassis_view_str(
                chassis_arena_printf(p->arena, "%016llx", (unsigned long long)signature));
            break;
        }
        struct drs_stored_bytes stored = {0};
        r = decode_copy(&s, p->arena, &stored, err);
        add_row(p, signature, stored.bytes);
    }
    return replica_scan_end(&s, r, err);
}

/* The token of an ordered result has the signature of the next row, then the checksum and the
 * beginning of its key. The row supplies the rest. If it has moved, the page starts at that
 * beginning, which may repeat rows but skips none. */
enum { CHECKSUM_DIGITS = 8, HEAD_DIGITS = TOKEN_DIGITS + CHECKSUM_DIGITS, TOKEN_KEY_BYTES = 200 };

static struct chassis_view order_token(struct pager *p, uint64_t signature, struct chassis_view key)
{
    char digits[2 * TOKEN_KEY_BYTES + 1];
    hex_encode(key.data, key.len < TOKEN_KEY_BYTES ? key.len : TOKEN_KEY_BYTES, digits);
    return chassis_view_str(chassis_arena_printf(p->arena, "%016llx%08x%s",
                                                 (unsigned long long)signature,
                                                 chassis_crc32c(0, key.data, key.len), digits));
}

static int get_row(struct pager *p, uint64_t signature, struct drs_stored_bytes *ret_row,
                   struct chassis_error *err)
{
    struct replica_key key;
    return get_copy(p->txn, &drs_table_rows, drs_key_pair(&key, p->query, signature), p->arena,
                    ret_row, err);
}

static int key_of_token(struct pager *p, struct chassis_view token, struct chassis_buf *key,
                        struct chassis_error *err)
{
    uint8_t start[TOKEN_KEY_BYTES];
    uint64_t signature, checksum;
    size_t len = (token.len - HEAD_DIGITS) / 2;
    if (token.len <= HEAD_DIGITS || token.len % 2 != 0 || len > sizeof start ||
        !hex_number(token.data, TOKEN_DIGITS, HEX_LOWER_CASE, &signature) || signature == 0 ||
        !hex_number(token.data + TOKEN_DIGITS, CHECKSUM_DIGITS, HEX_LOWER_CASE, &checksum) ||
        !hex_decode(token.data + HEAD_DIGITS, len, HEX_LOWER_CASE, start)) {
        return bad_token(err);
    }
    struct drs_stored_bytes row = {0};
    int r = get_row(p, signature, &row, err);
    drs_order_key(row.bytes, p->page.header.n, signature, p->arena, key);
    if (r != 0 || chassis_crc32c(0, key->data, key->len) != checksum) {
        chassis_buf_clear(key);
        chassis_buf_append(key, start, len);
    }
    return r == CHASSIS_NOT_FOUND ? 0 : r;
}

static int read_in_order(struct pager *p, struct chassis_view token, struct chassis_error *err)
{
    struct drs_sorted order = drs_order_of(p->query);
    struct chassis_buf from = {0}, found = {0};
    int r = token.len != 0 ? key_of_token(p, token, &from, err) : 0;
    while (r == 0 && p->page.ready && p->page.next.len == 0) {
        struct replica_counter signature = {0};
        struct drs_stored_bytes row = {0};
        struct replica_key room;
        r = drs_sorted_seek(p->txn, order, chassis_buf_view(&from), DRS_AT_OR_AFTER, &found);
        if (r != 0) {
            r = r == CHASSIS_NOT_FOUND ? 0 : chassis_error_code(err, r, "walk the order of rows");
            break;
        }
        struct chassis_view key = chassis_buf_view(&found);
        r = replica_store_get(p->txn, order.table, drs_sorted_place(order, key, &room), NULL,
                              &signature, err);
        if (r == 0 && is_full(p)) {
            p->page.next = order_token(p, signature.value, key);
        } else if (r == 0 && (r = get_row(p, signature.value, &row, err)) == 0) {
            add_row(p, signature.value, row.bytes);
        }
        chassis_buf_clear(&from);
        chassis_buf_append_view(&from, key);
        chassis_buf_append_byte(&from, 0);
    }
    chassis_buf_fini(&from);
    chassis_buf_fini(&found);
    return r;
}

int drs_read_rows(struct chassis_txn *txn, uint64_t query, struct chassis_view token, size_t limit,
                  struct chassis_arena *arena, struct drs_page *ret_page, struct chassis_error *err)
{
    struct drs_query_progress progress;
    struct pager p = {txn, query, limit, .arena = arena};
    int r = open_result(txn, query, arena, &progress, &p.page.header, err);
    if (r != 0) {
        return r;
    }
    p.page.sequence = progress.sequence;
    p.page.ready = progress.ready;
    r = (p.page.header.ordered ? read_in_order : read_by_signature)(&p, token, err);
    if (r == 0) {
        *ret_page = p.page;
    }
    return r;
}

/* Takes diffs from `events->next` on, as long as their message surely stays below `bytes_max`. */
static struct drs_event decode_event(const struct drs_stored_event *stored, uint64_t sequence,
                                     uint64_t bytes_max, struct drs_events *events,
                                     struct chassis_arena *arena)
{
    const uint64_t growth = 6, framing = 16; /* from the compact form to protobuf */
    struct chassis_reader in = chassis_reader(stored->diffs);
    struct drs_diff *diffs = NULL;
    size_t n = 0, width = events->header.n;
    uint64_t names = 0, bytes = 0;
    for (size_t i = 0; i < width; i++) {
        names += framing + events->header.names[i].len;
    }
    chassis_read_bytes(&in, events->next);
    for (events->next = 0; !in.bad && chassis_reader_left(&in) != 0;) {
        size_t offset = stored->diffs.len - chassis_reader_left(&in);
        uint64_t signature = chassis_read_varint(&in);
        struct chassis_view before = chassis_read_block(&in), after = chassis_read_block(&in);
        bytes += growth * (before.len + after.len) + 3 * names; /* both sides, grouping keys */
        if (bytes > bytes_max && n != 0) {
            events->next = offset;
            break;
        }
        diffs = drs_grow(arena, diffs, n, sizeof *diffs);
        diffs[n++] = (struct drs_diff){signature,
                                       decode_row(chassis_arena_copy(arena, before), width, arena),
                                       decode_row(chassis_arena_copy(arena, after), width, arena)};
    }
    return (struct drs_event){sequence, stored->time_ms, stored->signal, diffs, n};
}

static int read_events(struct chassis_txn *txn, uint64_t query, uint64_t after,
                       const size_t *offset, size_t limit, struct chassis_arena *arena,
                       struct drs_events *ret_events, struct chassis_error *err)
{
    struct drs_query_progress progress;
    struct drs_events events = {.next = offset != NULL ? *offset : 0};
    int r = open_result(txn, query, arena, &progress, &events.header, err);
    if (r != 0) {
        return r;
    }
    if (after < progress.floor) {
        return chassis_error_set(err, CHASSIS_OUT_OF_RANGE,
                                 "the events up to %llu are no longer kept: read the rows again",
                                 (unsigned long long)progress.floor);
    }
    events.sequence = progress.sequence;
    struct replica_key key;
    struct replica_scan s =
        replica_scan_begin(txn, &drs_table_events, drs_key_pair(&key, query, after + 1));
    for (size_t bytes = 0;
         r == 0 && s.more && after < progress.sequence && events.n < limit && bytes <= PAGE_BYTES;
         replica_scan_next(&s)) {
        struct drs_stored_event stored = {0};
        struct drs_event *items = drs_grow(arena, events.items, events.n, sizeof *items);
        r = replica_store_decode(s.table, s.key, s.value, arena, &stored, err);
        items[events.n++] = decode_event(
            &stored, ++after, offset != NULL ? MESSAGE_BYTES : UINT64_MAX, &events, arena);
        limit = events.next != 0 ? events.n : limit;
        events.items = items;
        bytes += s.value.len;
    }
    r = replica_scan_end(&s, r, err);
    if (r == 0) {
        *ret_events = events;
    }
    return r;
}

int drs_read_events(struct chassis_txn *txn, uint64_t query, uint64_t after, size_t limit,
                    struct chassis_arena *arena, struct drs_events *ret_events,
                    struct chassis_error *err)
{
    return read_events(txn, query, after, NULL, limit, arena, ret_events, err);
}

int drs_read_event_pages(struct chassis_txn *txn, uint64_t query, uint64_t after, size_t offset,
                         size_t limit, struct chassis_arena *arena, struct drs_events *ret_events,
                         struct chassis_error *err)
{
    return read_events(txn, query, after, &offset, limit, arena, ret_events, err);
}
