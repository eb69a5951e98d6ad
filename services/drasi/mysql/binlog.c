#include "drasi/mysql/binlog.h"

#include "base/view.h"

enum { HEADER_BYTES = 19, CHECKSUM_BYTES = 4, ARTIFICIAL = 0x20, IGNORABLE = 0x80 };
enum { GTID_STANDALONE = 0x01, GTID_PREPARED_XA = 0x40 };
enum { ROWS_NO_FOREIGN_KEY_CHECKS = 0x02 };

enum event_type {
    QUERY = 2,
    STOP = 3,
    ROTATE = 4,
    FORMAT_DESCRIPTION = 15,
    XID = 16,
    EXECUTE_LOAD_QUERY = 18,
    TABLE_MAP = 19,
    WRITE_ROWS_V1 = 23,
    DELETE_ROWS_V1 = 25,
    INCIDENT = 26,
    WRITE_ROWS = 30,
    DELETE_ROWS = 32,
    GTID = 33,
    ANONYMOUS_GTID = 34,
    XA_PREPARE = 38,
    PARTIAL_UPDATE_ROWS = 39,
    TRANSACTION_PAYLOAD = 40,
    MYSQL_NEWEST = 42,
    MARIADB_FIRST = 160,
    MARIADB_GTID = 162,
    QUERY_COMPRESSED = 165,
    MARIADB_NEWEST = 171, /* those behind QUERY_COMPRESSED are compressed rows */
};

uint64_t my_little_endian(struct chassis_view bytes)
{
    uint64_t number = 0;
    for (size_t i = bytes.len; i-- > 0;) {
        number = number << 8 | bytes.data[i];
    }
    return number;
}

uint64_t my_big_endian(struct chassis_view bytes)
{
    uint64_t number = 0;
    for (size_t i = 0; i < bytes.len; i++) {
        number = number << 8 | bytes.data[i];
    }
    return number;
}

static uint64_t read_number(struct chassis_reader *in, size_t bytes)
{
    return my_little_endian(chassis_read_bytes(in, bytes));
}

/* The protocol's length-encoded integer, as far as a length can have it. */
static size_t read_length(struct chassis_reader *in)
{
    uint8_t first = chassis_read_byte(in);
    in->bad |= first == 251 || first > 253;
    return first < 251 ? first : (size_t)read_number(in, first == 252 ? 2 : 3);
}

static struct chassis_view read_rest(struct chassis_reader *in)
{
    return chassis_read_bytes(in, chassis_reader_left(in));
}

static struct chassis_view read_name(struct chassis_reader *in, size_t len)
{
    struct chassis_view name = chassis_read_bytes(in, len);
    chassis_read_byte(in); /* a NUL */
    return name;
}

uint64_t my_position(struct chassis_view file, uint64_t offset)
{
    size_t at = file.len;
    uint64_t number;
    while (at != 0 && file.data[at - 1] != '.') {
        at--;
    }
    bool good =
        at != 0 && offset <= MY_OFFSET_MAX &&
        chassis_view_decimal(chassis_view(file.data + at, file.len - at), INT32_MAX, &number);
    return good ? number << 32 | offset : 0;
}

static void parse_statement(struct chassis_reader *in, unsigned type, struct my_event *e)
{
    chassis_read_bytes(in, 8); /* thread and duration */
    size_t schema_len = chassis_read_byte(in);
    chassis_read_bytes(in, 2); /* error code */
    size_t status_len = (size_t)read_number(in, 2);
    chassis_read_bytes(in, status_len + (type == EXECUTE_LOAD_QUERY ? 13 : 0));
    e->kind = MY_EVENT_STATEMENT;
    e->schema = read_name(in, schema_len);
    e->text = read_rest(in);
}

static void parse_table(struct chassis_reader *in, struct my_event *e)
{
    e->kind = MY_EVENT_TABLE;
    e->table_id = read_number(in, 6);
    chassis_read_bytes(in, 2); /* flags */
    e->schema = read_name(in, chassis_read_byte(in));
    e->text = read_name(in, chassis_read_byte(in));
    e->n_columns = read_length(in);
    e->types = chassis_read_bytes(in, e->n_columns);
    e->metadata = chassis_read_bytes(in, read_length(in));
}

static void parse_rows(struct chassis_reader *in, unsigned type, struct my_event *e)
{
    e->kind = MY_EVENT_INSERT + type - (type >= WRITE_ROWS ? WRITE_ROWS : WRITE_ROWS_V1);
    e->table_id = read_number(in, 6);
    e->unchecked = (read_number(in, 2) & ROWS_NO_FOREIGN_KEY_CHECKS) != 0;
    if (type >= WRITE_ROWS) {
        size_t extra = (size_t)read_number(in, 2); /* it counts itself */
        chassis_read_bytes(in, extra > 2 ? extra - 2 : 0);
    }
    e->n_columns = read_length(in);
    e->present[0] = e->present[1] = chassis_read_bytes(in, (e->n_columns + 7) / 8);
    if (e->kind == MY_EVENT_UPDATE) {
        e->present[1] = chassis_read_bytes(in, (e->n_columns + 7) / 8);
    }
    e->rows = read_rest(in);
}

/* Since MySQL 8.0 it has the microsecond of the commit, below a flag. */
static void parse_gtid(struct chassis_reader *in, struct my_event *e)
{
    enum { TIME_OFFSET = 42, TIME_BYTES = 7, TIME_BITS = 55 };
    e->commit_s = e->time_s;
    if (chassis_reader_left(in) >= TIME_OFFSET + TIME_BYTES) {
        chassis_read_bytes(in, TIME_OFFSET);
        e->commit_s = (uint32_t)(read_number(in, TIME_BYTES) % (1ULL << TIME_BITS) / 1000000);
    }
}

static void parse_body(struct chassis_reader *in, unsigned type, unsigned flags, struct my_event *e)
{
    if (type == QUERY || type == EXECUTE_LOAD_QUERY) {
        parse_statement(in, type, e);
    } else if (type == TABLE_MAP) {
        parse_table(in, e);
    } else if ((type >= WRITE_ROWS_V1 && type <= DELETE_ROWS_V1) ||
               (type >= WRITE_ROWS && type <= DELETE_ROWS)) {
        parse_rows(in, type, e);
    } else if (type == PARTIAL_UPDATE_ROWS || (type > QUERY_COMPRESSED && type <= MARIADB_NEWEST)) {
        e->kind = MY_EVENT_OPAQUE_ROWS;
        e->table_id = read_number(in, 6);
    } else if (type == STOP) {
        e->kind = MY_EVENT_STOP;
    } else if (type == XID) {
        e->kind = MY_EVENT_COMMIT;
    } else if (type == XA_PREPARE) {
        e->kind = MY_EVENT_PREPARE;
        e->one_phase = chassis_read_byte(in) != 0;
    } else if (type == GTID || type == ANONYMOUS_GTID) {
        parse_gtid(in, e);
    } else if (type == MARIADB_GTID) {
        e->commit_s = e->time_s;
        chassis_read_bytes(in, 12); /* sequence and domain */
        uint8_t traits = chassis_read_byte(in);
        e->kind = (traits & GTID_STANDALONE) != 0 ? MY_EVENT_OTHER : MY_EVENT_BEGIN;
        e->xa = (traits & GTID_PREPARED_XA) != 0;
    } else if (type == ROTATE) {
        uint64_t offset = chassis_read_le64(in);
        e->kind = MY_EVENT_ROTATE;
        e->artificial = (flags & ARTIFICIAL) != 0;
        e->position = my_position(read_rest(in), offset);
        in->bad |= e->position == 0;
    } else if (type == INCIDENT || type == TRANSACTION_PAYLOAD || type == QUERY_COMPRESSED ||
               (type > MYSQL_NEWEST && (type < MARIADB_FIRST || type > MARIADB_NEWEST) &&
                (flags & IGNORABLE) == 0)) {
        e->kind = MY_EVENT_OPAQUE;
    }
}

int my_event_parse(struct chassis_view bytes, bool checksums, struct my_event *ret_event,
                   struct chassis_error *err)
{
    struct chassis_reader in = chassis_reader(bytes);
    struct my_event e = {.time_s = chassis_read_le32(&in)};
    unsigned type = chassis_read_byte(&in);
    chassis_read_bytes(&in, 8); /* server and length */
    e.next = chassis_read_le32(&in);
    unsigned flags = (unsigned)read_number(&in, 2);
    size_t trailer = type == FORMAT_DESCRIPTION ? 1 + CHECKSUM_BYTES
                     : checksums                ? CHECKSUM_BYTES
                                                : 0;
    in.bad |= bytes.len < HEADER_BYTES + trailer;
    if (!in.bad && type == FORMAT_DESCRIPTION) {
        e.kind = MY_EVENT_FORMAT;
        e.checksums = bytes.data[bytes.len - trailer] != 0;
    } else if (!in.bad) {
        in.end -= trailer;
        parse_body(&in, type, flags, &e);
    }
    if (in.bad || e.n_columns > MY_COLUMNS_MAX) {
        return chassis_error_set(err, CHASSIS_MALFORMED,
                                 "an event of type %u in the binary log cannot be read", type);
    }
    e.next = (flags & ARTIFICIAL) != 0 || type == ROTATE || type == STOP ? 0 : e.next;
    *ret_event = e;
    return 0;
}

/* --- rows --- */

/* CHAR, ENUM and SET share a type. Two bits of the real one hold the top of a CHAR's length. */
static struct my_layout string_layout(struct chassis_reader *in)
{
    uint8_t real = chassis_read_byte(in), len = chassis_read_byte(in);
    return (struct my_layout){real | 0x30, (uint16_t)(len | (~real & 0x30) << 4)};
}

static struct my_layout layout_of(uint8_t type, struct chassis_reader *in)
{
    switch (type) {
    case MY_LOG_TINY:
    case MY_LOG_YEAR:
        return (struct my_layout){type, 1};
    case MY_LOG_SHORT:
        return (struct my_layout){type, 2};
    case MY_LOG_INT24:
    case MY_LOG_DATE:
    case MY_LOG_OLD_TIME:
        return (struct my_layout){type, 3};
    case MY_LOG_LONG:
    case MY_LOG_OLD_TIMESTAMP:
        return (struct my_layout){type, 4};
    case MY_LOG_LONGLONG:
    case MY_LOG_OLD_DATETIME:
        return (struct my_layout){type, 8};
    case MY_LOG_FLOAT:
    case MY_LOG_DOUBLE:
    case MY_LOG_TIMESTAMP:
    case MY_LOG_DATETIME:
    case MY_LOG_TIME:
    case MY_LOG_BLOB:
    case MY_LOG_COMPRESSED_BLOB:
    case MY_LOG_JSON:
    case MY_LOG_GEOMETRY:
    case MY_LOG_VECTOR:
        return (struct my_layout){type, chassis_read_byte(in)};
    case MY_LOG_VARCHAR:
    case MY_LOG_COMPRESSED_VARCHAR:
    case MY_LOG_DECIMAL:
        return (struct my_layout){type, (uint16_t)read_number(in, 2)};
    case MY_LOG_BIT: {
        bool rest = chassis_read_byte(in) != 0;
        return (struct my_layout){type, (uint16_t)(chassis_read_byte(in) + rest)};
    }
    case MY_LOG_STRING:
        return string_layout(in);
    default:
        in->bad = true;
        return (struct my_layout){0};
    }
}

bool my_layouts_parse(const struct my_event *table, struct my_layout *ret_layouts)
{
    struct chassis_reader in = chassis_reader(table->metadata);
    for (size_t i = 0; i < table->n_columns; i++) {
        ret_layouts[i] = layout_of(table->types.data[i], &in);
    }
    return !in.bad;
}

static size_t read_size(struct chassis_reader *in, struct my_layout layout)
{
    unsigned size = layout.size, precision = size % 256, scale = size / 256;
    switch (layout.type) {
    case MY_LOG_TIME:
        return 3 + (size + 1) / 2;
    case MY_LOG_TIMESTAMP:
        return 4 + (size + 1) / 2;
    case MY_LOG_DATETIME:
        return 5 + (size + 1) / 2;
    case MY_LOG_DECIMAL:
        in->bad |= scale > precision;
        return in->bad ? 0 : my_decimal_bytes(precision - scale) + my_decimal_bytes(scale);
    case MY_LOG_STRING:
    case MY_LOG_VARCHAR:
    case MY_LOG_COMPRESSED_VARCHAR:
        return (size_t)read_number(in, size > 255 ? 2 : 1);
    case MY_LOG_BLOB:
    case MY_LOG_COMPRESSED_BLOB:
    case MY_LOG_JSON:
    case MY_LOG_GEOMETRY:
    case MY_LOG_VECTOR:
        return (size_t)read_number(in, size);
    default:
        return size;
    }
}

static bool has_bit(struct chassis_view bitmap, size_t i)
{
    return i / 8 < bitmap.len && (bitmap.data[i / 8] >> i % 8 & 1) != 0;
}

void my_row_parse(struct chassis_reader *in, const struct my_layout *layouts, size_t n,
                  struct chassis_view present, struct my_cell *ret_cells)
{
    size_t n_present = 0;
    for (size_t i = 0; i < n; i++) {
        n_present += has_bit(present, i);
    }
    struct chassis_view nulls = chassis_read_bytes(in, (n_present + 7) / 8);
    for (size_t i = 0, k = 0; i < n; i++) {
        struct my_cell *cell = &ret_cells[i];
        *cell = (struct my_cell){MY_ABSENT, .layout = layouts[i]};
        if (has_bit(present, i)) {
            cell->state = has_bit(nulls, k++) ? MY_NULL : MY_PRESENT;
        }
        if (cell->state == MY_PRESENT) {
            cell->bytes = chassis_read_bytes(in, read_size(in, layouts[i]));
        }
    }
}
