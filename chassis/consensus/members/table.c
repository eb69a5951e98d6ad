#include "consensus/members/table.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/hash.h"
#include "consensus/small_file.h"

#define TABLE_KEY         "members"
#define CONFIGURATION_KEY "configuration"
static const char members_magic[] = "DRFTMEMB";
enum { TABLE_FORMAT = 1, FILE_FORMAT = 1, CRC_LEN = 4, CLUSTER_ID_LEN = 16 };

const struct member_row *member_table_find(const struct member_table *table, uint64_t id)
{
    for (unsigned i = 0; i < table->n; i++) {
        if (table->rows[i].id == id) {
            return &table->rows[i];
        }
    }
    return NULL;
}

const struct member_row *member_table_named(const struct member_table *table, const char *name)
{
    for (unsigned i = 0; i < table->n; i++) {
        if (strcmp(table->rows[i].name, name) == 0) {
            return &table->rows[i];
        }
    }
    return NULL;
}

struct member_row *member_table_edit(struct member_table *table, uint64_t id)
{
    const struct member_row *row = member_table_find(table, id);
    CHASSIS_ASSERT(row != NULL);
    return &table->rows[row - table->rows];
}

void member_table_drop(struct member_table *table, uint64_t id)
{
    struct member_row *row = member_table_edit(table, id);
    table->n--;
    memmove(row, row + 1, (size_t)(table->rows + table->n - row) * sizeof *row);
}

/* --- bytes ------------------------------------------------------------------------------------- */

void member_table_encode(const struct member_table *table, struct chassis_buf *out)
{
    chassis_buf_append_byte(out, TABLE_FORMAT);
    chassis_buf_append(out, table->cluster_id, CLUSTER_ID_LEN);
    chassis_buf_append_le64(out, table->revision);
    chassis_buf_append_le64(out, table->next_id);
    chassis_buf_append_byte(out, (uint8_t)table->n);
    for (unsigned i = 0; i < table->n; i++) {
        const struct member_row *row = &table->rows[i];
        chassis_buf_append_le64(out, row->id);
        chassis_buf_append_block(out, chassis_view_str(row->name));
        chassis_buf_append_block(out, chassis_view_str(row->address));
        chassis_buf_append_byte(out, (uint8_t)row->wanted);
        chassis_buf_append_byte(out, row->started);
        chassis_buf_append_le32(out, row->incarnation);
        chassis_buf_append(out, row->token_sha256, MEMBER_HASH_LEN);
        chassis_buf_append_le64(out, (uint64_t)row->expires_s);
    }
}

static bool read_row(struct chassis_reader *r, struct member_row *row)
{
    row->id = chassis_read_le64(r);
    small_read_text(r, row->name, sizeof row->name);
    small_read_text(r, row->address, sizeof row->address);
    uint8_t wanted = chassis_read_byte(r), started = chassis_read_byte(r);
    row->wanted = (enum member_wanted)wanted;
    row->started = started != 0;
    row->incarnation = chassis_read_le32(r);
    small_read_array(r, row->token_sha256, MEMBER_HASH_LEN);
    row->expires_s = (int64_t)chassis_read_le64(r);
    return !r->bad && wanted >= MEMBER_LEARNER && wanted <= MEMBER_REMOVED && started <= 1;
}

bool member_table_decode(struct chassis_view bytes, struct member_table *ret_table)
{
    struct chassis_reader r = chassis_reader(bytes);
    uint64_t last = 0;
    memset(ret_table, 0, sizeof *ret_table);
    uint8_t format = chassis_read_byte(&r);
    small_read_array(&r, ret_table->cluster_id, CLUSTER_ID_LEN);
    ret_table->revision = chassis_read_le64(&r);
    ret_table->next_id = chassis_read_le64(&r);
    unsigned n = chassis_read_byte(&r);
    if (format != TABLE_FORMAT || ret_table->revision == 0 || n == 0 ||
        n > CHASSIS_CONSENSUS_NODES_MAX) {
        return false;
    }
    for (; ret_table->n < n; ret_table->n++) {
        struct member_row *row = &ret_table->rows[ret_table->n];
        if (!read_row(&r, row) || row->id <= last) {
            return false;
        }
        last = row->id;
    }
    return last < ret_table->next_id && chassis_reader_left(&r) == 0;
}

/* --- the file ---------------------------------------------------------------------------------- */

int member_table_read(struct chassis_disk *disk, const char *directory,
                      struct member_table *ret_table, struct chassis_error *err)
{
    char path[640];
    struct chassis_buf payload = {0};
    snprintf(path, sizeof path, "%s/members", directory);
    memset(ret_table, 0, sizeof *ret_table);
    int rc = small_file_read(disk, path, members_magic, FILE_FORMAT, &payload, err);
    if (rc == CHASSIS_NOT_FOUND) {
        chassis_error_clear(err);
        return 0;
    }
    if (rc == 0 && !member_table_decode(chassis_buf_view(&payload), ret_table)) {
        rc = chassis_error_set(err, CHASSIS_CORRUPT, "'%s' is damaged at offset %d", path,
                               SMALL_FILE_HEADER_LEN);
    }
    chassis_buf_fini(&payload);
    return rc;
}

int member_table_write(struct chassis_disk *disk, const char *directory,
                       const struct member_table *table, struct chassis_error *err)
{
    char path[640];
    struct chassis_buf payload = {0};
    snprintf(path, sizeof path, "%s/members", directory);
    member_table_encode(table, &payload);
    int rc =
        small_file_write(disk, path, members_magic, FILE_FORMAT, chassis_buf_view(&payload), err);
    chassis_buf_fini(&payload);
    return rc;
}

/* --- the store --------------------------------------------------------------------------------- */

static int get_checked(struct chassis_txn *txn, unsigned store_table, const char *key,
                       struct chassis_view *ret_value)
{
    struct chassis_view row;
    int rc = chassis_txn_get(txn, store_table, chassis_view_str(key), &row);
    if (rc != 0) {
        return rc;
    }
    if (row.len < CRC_LEN ||
        chassis_crc32c(0, row.data + CRC_LEN, row.len - CRC_LEN) != chassis_get_le32(row.data)) {
        return CHASSIS_CORRUPT;
    }
    *ret_value = chassis_view(row.data + CRC_LEN, row.len - CRC_LEN);
    return 0;
}

static int put_checked(struct chassis_txn *txn, unsigned store_table, const char *key,
                       struct chassis_view value)
{
    struct chassis_buf row = {0};
    chassis_buf_append_le32(&row, chassis_crc32c(0, value.data, value.len));
    chassis_buf_append_view(&row, value);
    int rc = chassis_txn_put(txn, store_table, chassis_view_str(key), chassis_buf_view(&row));
    chassis_buf_fini(&row);
    return rc;
}

int member_table_get(struct chassis_txn *txn, unsigned store_table, const uint8_t cluster_id[16],
                     struct member_table *ret_table)
{
    struct chassis_view value;
    int rc = get_checked(txn, store_table, TABLE_KEY, &value);
    if (rc != 0) {
        return rc;
    }
    if (!member_table_decode(value, ret_table)) {
        return CHASSIS_CORRUPT;
    }
    return memcmp(ret_table->cluster_id, cluster_id, CLUSTER_ID_LEN) == 0 ? 0 : CHASSIS_NOT_FOUND;
}

int member_table_put(struct chassis_txn *txn, unsigned store_table, struct chassis_view encoded)
{
    return put_checked(txn, store_table, TABLE_KEY, encoded);
}

int configuration_get(struct chassis_txn *txn, unsigned store_table, const uint8_t cluster_id[16],
                      uint64_t *ret_index, struct chassis_view *ret_encoded)
{
    enum { HEAD_LEN = CLUSTER_ID_LEN + 8 };
    struct chassis_view value;
    int rc = get_checked(txn, store_table, CONFIGURATION_KEY, &value);
    if (rc != 0 || value.len <= HEAD_LEN) {
        return rc != 0 ? rc : CHASSIS_CORRUPT;
    }
    if (memcmp(value.data, cluster_id, CLUSTER_ID_LEN) != 0) {
        return CHASSIS_NOT_FOUND;
    }
    *ret_index = chassis_get_le64(value.data + CLUSTER_ID_LEN);
    *ret_encoded = chassis_view(value.data + HEAD_LEN, value.len - HEAD_LEN);
    return 0;
}

int configuration_put(struct chassis_txn *txn, unsigned store_table, const uint8_t cluster_id[16],
                      uint64_t index, struct chassis_view encoded)
{
    struct chassis_buf value = {0};
    chassis_buf_append(&value, cluster_id, CLUSTER_ID_LEN);
    chassis_buf_append_le64(&value, index);
    chassis_buf_append_view(&value, encoded);
    int rc = put_checked(txn, store_table, CONFIGURATION_KEY, chassis_buf_view(&value));
    chassis_buf_fini(&value);
    return rc;
}
