#include "drasi/indexes/tables.h"

#include "auth/auth.h"
#include "base/assert.h"

#define TABLE(number, name, ...)                                                                   \
    const struct replica_table drs_table_##name = {number, #name, .layout = __VA_ARGS__}
TABLE(0, meta, &replica_counter_layout, .prefix = 'E', .prefixed = &drs_meta_layout);
TABLE(1, resources, &drs_resource_layout);
TABLE(2, parts, &drs_stored_part_layout);
TABLE(3, positions, &drs_source_progress_layout, .prefix = DRS_OF_QUERY,
      .prefixed = &drs_query_progress_layout);
TABLE(4, deliveries, &drs_delivery_layout);
TABLE(5, elements, &drs_stored_element_layout);
TABLE(6, ids, &replica_counter_layout);
TABLE(7, labels, &replica_counter_layout);
TABLE(8, edges, &replica_counter_layout);
TABLE(9, keys, &replica_counter_layout);
TABLE(10, matches, &drs_stored_row_layout);
TABLE(11, memory, &drs_stored_row_layout);
TABLE(12, due, &replica_counter_layout);
TABLE(13, groups, &drs_stored_group_layout);
TABLE(14, values, &drs_stored_value_layout);
TABLE(15, pending, &drs_stored_bytes_layout);
TABLE(16, signatures, &drs_stored_signature_layout);
TABLE(17, rows, &drs_stored_bytes_layout);
TABLE(18, events, &drs_stored_event_layout);
TABLE(19, versions, &drs_stored_element_layout);

enum { NUMBER_BYTES_MAX = 9 };

/* The count of bytes, then those bytes big-endian. */
static size_t put_number(uint8_t *out, uint64_t number)
{
    size_t n = number != 0 ? 8 - (size_t)__builtin_clzll(number) / 8 : 0;
    out[0] = (uint8_t)n;
    for (size_t i = n; i > 0; i--, number >>= 8) {
        out[i] = (uint8_t)number;
    }
    return n + 1;
}

void drs_append_number(struct chassis_buf *out, uint64_t number)
{
    if (out->cap <= out->len + NUMBER_BYTES_MAX) {
        chassis_buf_reserve(out, NUMBER_BYTES_MAX);
    }
    out->len += put_number(out->data + out->len, number);
}

uint64_t drs_key_read_number(struct chassis_reader *in)
{
    uint64_t number = 0;
    for (unsigned n = chassis_read_byte(in); n > 0; n--) {
        number = number << 8 | chassis_read_byte(in);
    }
    return number;
}

struct chassis_view drs_key_number(struct replica_key *key, uint64_t number)
{
    CHASSIS_ASSERT(key->len + NUMBER_BYTES_MAX <= CHASSIS_STORE_KEY_MAX);
    key->len += put_number(key->data + key->len, number);
    return replica_key_view(key);
}

struct chassis_view drs_key_begin(struct replica_key *key, uint64_t number)
{
    key->len = 0;
    return drs_key_number(key, number);
}

struct chassis_view drs_key_rest(struct replica_key *key, struct chassis_view rest)
{
    replica_key_append(key, rest.data, rest.len);
    return replica_key_view(key);
}

struct chassis_view drs_key_part(struct replica_key *key, struct chassis_view part)
{
    if (part.len <= DRS_KEY_PART_MAX) {
        return drs_key_rest(key, part);
    }
    uint8_t hash[CHASSIS_AUTH_MAC_LEN];
    chassis_auth_sha256(part, hash);
    replica_key_append(key, part.data, DRS_KEY_PART_MAX);
    return drs_key_rest(key, chassis_view(hash, sizeof hash));
}

struct chassis_view drs_key_name(struct replica_key *key, struct chassis_view name)
{
    drs_key_number(key, name.len);
    return drs_key_part(key, name);
}

struct chassis_view drs_key_pair(struct replica_key *key, uint64_t first, uint64_t second)
{
    drs_key_begin(key, first);
    return drs_key_number(key, second);
}

struct chassis_view drs_key_named(struct replica_key *key, uint64_t number,
                                  struct chassis_view name)
{
    drs_key_begin(key, number);
    return drs_key_rest(key, name);
}

struct chassis_view drs_key_progress(struct replica_key *key, enum drs_progress_kind kind,
                                     uint64_t number)
{
    key->data[0] = (uint8_t)kind;
    key->len = 1;
    return drs_key_number(key, number);
}

struct drs_range drs_range(struct replica_change *change, const struct replica_table *table,
                           struct chassis_view prefix, struct chassis_view from)
{
    return (struct drs_range){replica_scan_begin(change->txn, table, from), prefix, &change->arena,
                              false};
}

bool drs_range_next(struct drs_range *range, void *ret_record)
{
    struct replica_scan *scan = &range->scan;
    if (range->begun) {
        replica_scan_next(scan);
    }
    range->begun = true;
    if (!drs_scan_within(scan, range->prefix)) {
        return false;
    }
    if (replica_store_decode(scan->table, scan->key, scan->value, range->arena, ret_record, NULL) !=
        0) {
        replica_change_damaged("a record of table '%s' cannot be read", scan->table->name);
    }
    return true;
}

void drs_range_end(struct drs_range *range)
{
    if (replica_scan_end(&range->scan, 0, NULL) != 0) {
        replica_change_damaged("table '%s' cannot be walked", range->scan.table->name);
    }
}

bool drs_first_key(struct replica_change *change, const struct replica_table *table,
                   struct chassis_view prefix, struct replica_key *ret_key)
{
    return replica_change_seek(change, table, prefix, ret_key) &&
           chassis_view_starts_with(replica_key_view(ret_key), prefix);
}

#define PARKED INT64_MAX /* in the place of the time */

struct drs_timer drs_timer_of(struct chassis_view key)
{
    struct chassis_reader in = chassis_reader(key);
    struct drs_timer timer = {.key = key, .due_ms = (int64_t)drs_key_read_number(&in)};
    timer.build = drs_key_read_number(&in);
    timer.parked = timer.due_ms == PARKED;
    if (timer.parked) {
        timer.due_ms = (int64_t)drs_key_read_number(&in);
    }
    timer.rest = chassis_view(in.next, chassis_reader_left(&in));
    return timer;
}

struct chassis_view drs_key_parked(struct replica_key *key, uint64_t build)
{
    return drs_key_pair(key, PARKED, build);
}

static struct chassis_view parked_key(struct replica_key *key, struct drs_timer timer)
{
    drs_key_parked(key, timer.build);
    drs_key_number(key, (uint64_t)timer.due_ms);
    return drs_key_rest(key, timer.rest);
}

void drs_park_timer(struct replica_change *change, struct drs_timer timer)
{
    struct replica_key key;
    replica_change_put(change, &drs_table_due, parked_key(&key, timer),
                       &(struct replica_counter){0});
}

void drs_set_timer(struct replica_change *change, int64_t due_ms, struct chassis_view what,
                   bool set)
{
    struct replica_key key;
    if (due_ms == 0) {
        return;
    }
    drs_key_named(&key, (uint64_t)due_ms, what);
    if (set) {
        replica_change_put(change, &drs_table_due, replica_key_view(&key),
                           &(struct replica_counter){0});
    } else if (!replica_change_del(change, &drs_table_due, replica_key_view(&key))) {
        struct replica_key room;
        replica_change_del(change, &drs_table_due,
                           parked_key(&room, drs_timer_of(replica_key_view(&key))));
    }
}
