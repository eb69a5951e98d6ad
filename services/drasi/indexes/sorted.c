#include "drasi/indexes/sorted.h"

#include "auth/auth.h"

enum { PIECE_BYTES = 400 }; /* a shorter piece is the last one, and may be empty */

/* Where the pieces stand that follow the same beginning: the set's numbers, then 0 for the first
 * pieces, or else 1 and the hash of the record that leads here. */
struct level {
    struct replica_key key; /* the prefix, then a piece */
    size_t prefix_len;
    size_t offset; /* of its pieces in whole keys */
};

static struct level first_level(struct drs_sorted set)
{
    struct level level = {.offset = 0};
    drs_key_pair(&level.key, set.owner, set.part);
    level.prefix_len = drs_key_number(&level.key, 0).len;
    return level;
}

/* Follows the piece that the level has. */
static void descend(struct drs_sorted set, struct level *level)
{
    uint8_t hash[CHASSIS_AUTH_MAC_LEN];
    chassis_auth_sha256(replica_key_view(&level->key), hash);
    drs_key_pair(&level->key, set.owner, set.part);
    drs_key_number(&level->key, 1);
    level->prefix_len = drs_key_rest(&level->key, chassis_view(hash, sizeof hash)).len;
    level->offset += PIECE_BYTES;
}

/* Gives the level its piece of the key. True if more follow. */
static bool set_piece(struct level *level, struct chassis_view key)
{
    struct chassis_view piece = level->offset != 0 ? drs_view_from(key, level->offset) : key;
    piece.len = piece.len < PIECE_BYTES ? piece.len : PIECE_BYTES;
    level->key.len = level->prefix_len;
    if (piece.len != 0) {
        drs_key_rest(&level->key, piece);
    }
    return piece.len == PIECE_BYTES;
}

static struct chassis_view prefix_of(const struct level *level)
{
    return chassis_view(level->key.data, level->prefix_len);
}

struct chassis_view drs_sorted_place(struct drs_sorted set, struct chassis_view key,
                                     struct replica_key *room)
{
    struct level level = first_level(set);
    while (set_piece(&level, key)) {
        descend(set, &level);
    }
    *room = level.key;
    return replica_key_view(room);
}

void drs_sorted_put(struct replica_change *change, struct drs_sorted set, struct chassis_view key,
                    const void *record)
{
    static const union {
        struct drs_stored_row row;
        struct replica_counter counter;
    } empty;
    struct level level = first_level(set);
    for (; set_piece(&level, key); descend(set, &level)) {
        replica_change_put(change, set.table, replica_key_view(&level.key), &empty);
    }
    replica_change_put(change, set.table, replica_key_view(&level.key), record);
}

/* Is there a record on the level besides that of its piece? */
static bool has_other(struct replica_change *change, struct drs_sorted set,
                      const struct level *level)
{
    struct replica_key found, next = level->key;
    return (drs_first_key(change, set.table, prefix_of(level), &found) &&
            !chassis_view_eq(replica_key_view(&found), replica_key_view(&level->key))) ||
           (replica_change_seek(change, set.table, drs_key_rest(&next, chassis_view("", 1)),
                                &found) &&
            chassis_view_starts_with(replica_key_view(&found), prefix_of(level)));
}

bool drs_sorted_del(struct replica_change *change, struct drs_sorted set, struct chassis_view key)
{
    struct level level = first_level(set), own = level; /* from there on, no other key shares it */
    for (bool more = set_piece(&level, key); more;) {
        descend(set, &level);
        more = set_piece(&level, key);
        own = has_other(change, set, &level) ? level : own;
    }
    if (!replica_change_del(change, set.table, replica_key_view(&level.key))) {
        return false;
    }
    for (; set_piece(&own, key); descend(set, &own)) {
        replica_change_del(change, set.table, replica_key_view(&own.key));
    }
    return true;
}

/* Replaces the level's piece by the nearest one that is stored. */
static int seek_piece(struct chassis_cursor *cursor, struct level *level, enum drs_seek way)
{
    struct chassis_view key, value;
    int r = chassis_cursor_seek(cursor, replica_key_view(&level->key), &key, &value);
    if (way == DRS_LAST_BEFORE && (r == 0 || r == CHASSIS_NOT_FOUND)) {
        r = (r == 0 ? chassis_cursor_prev : chassis_cursor_last)(cursor, &key, &value);
    }
    if (r != 0 || !chassis_view_starts_with(key, prefix_of(level))) {
        return r != 0 ? r : CHASSIS_NOT_FOUND;
    }
    level->key.len = 0;
    drs_key_rest(&level->key, key);
    return 0;
}

/* The deepest level on which a stored key parts from `key` in the right direction. */
static int find_fork(struct chassis_cursor *cursor, struct drs_sorted set, struct chassis_view key,
                     enum drs_seek way, struct level *ret_fork)
{
    int status = CHASSIS_NOT_FOUND;
    for (struct level level = first_level(set);; descend(set, &level)) {
        bool more = set_piece(&level, key);
        struct level near = level;
        if (more && way == DRS_AT_OR_AFTER) {
            drs_key_rest(&near.key, chassis_view("", 1));
        }
        int r = seek_piece(cursor, &near, way);
        if (r == 0) {
            *ret_fork = near;
        }
        status = r != CHASSIS_NOT_FOUND ? r : status;
        if (!more || (r != 0 && r != CHASSIS_NOT_FOUND)) {
            return status;
        }
    }
}

int drs_sorted_seek(struct chassis_txn *txn, struct drs_sorted set, struct chassis_view key,
                    enum drs_seek way, struct chassis_buf *found)
{
    struct chassis_cursor *cursor;
    struct level level = first_level(set);
    int r = chassis_cursor_open(txn, set.table->number, &cursor);
    if (r != 0) {
        return r;
    }
    r = find_fork(cursor, set, key, way, &level);
    chassis_buf_clear(found);
    chassis_buf_append(found, key.data, level.offset);
    while (r == 0) {
        struct chassis_view piece = drs_view_from(replica_key_view(&level.key), level.prefix_len);
        chassis_buf_append_view(found, piece);
        if (piece.len < PIECE_BYTES) {
            break;
        }
        descend(set, &level);
        if (way == DRS_LAST_BEFORE) { /* behind all pieces */
            memset(level.key.data + level.key.len, 0xff, PIECE_BYTES + 1);
            level.key.len += PIECE_BYTES + 1;
        }
        r = seek_piece(cursor, &level, way);
    }
    chassis_cursor_close(cursor);
    return r;
}

struct chassis_view drs_order_key(struct chassis_view row, size_t columns, uint64_t signature,
                                  struct chassis_arena *arena, struct chassis_buf *out)
{
    struct chassis_reader in = chassis_reader(row);
    struct drs_value rank = drs_null();
    for (size_t i = 0; i <= columns; i++) {
        rank = drs_value_decode(&in, NULL, arena);
    }
    chassis_buf_clear(out);
    chassis_buf_append_view(out, rank.type == DRS_TEXT ? rank.text : chassis_view("", 0));
    drs_append_number(out, signature);
    return chassis_buf_view(out);
}
