/* The events of a binary log, as MySQL and MariaDB send them.
 *
 * Invariants: any input is safe. Threads: any. Ownership: results borrow from the input.
 */
#ifndef DRS_MYSQL_BINLOG_H
#define DRS_MYSQL_BINLOG_H

#include <chassis/error.h>

#include "base/bytes.h"

enum { MY_COLUMNS_MAX = 4096 };

/* The protocol has 32 bits for an offset, but one large transaction can make a file longer. An event
 * has at most 1 GiB, so offsets are certain up to here. Servers end a file behind such a transaction. */
#define MY_OFFSET_MAX (UINT64_C(3) << 30)

/* The numbers of the protocol. */
enum my_log_type {
    MY_LOG_TINY = 1,
    MY_LOG_SHORT = 2,
    MY_LOG_LONG = 3,
    MY_LOG_FLOAT = 4,
    MY_LOG_DOUBLE = 5,
    MY_LOG_OLD_TIMESTAMP = 7,
    MY_LOG_LONGLONG = 8,
    MY_LOG_INT24 = 9,
    MY_LOG_DATE = 10,
    MY_LOG_OLD_TIME = 11,
    MY_LOG_OLD_DATETIME = 12,
    MY_LOG_YEAR = 13,
    MY_LOG_VARCHAR = 15,
    MY_LOG_BIT = 16,
    MY_LOG_TIMESTAMP = 17,
    MY_LOG_DATETIME = 18,
    MY_LOG_TIME = 19,
    MY_LOG_COMPRESSED_BLOB = 140,
    MY_LOG_COMPRESSED_VARCHAR = 141,
    MY_LOG_VECTOR = 242,
    MY_LOG_JSON = 245,
    MY_LOG_DECIMAL = 246,
    MY_LOG_ENUM = 247,
    MY_LOG_SET = 248,
    MY_LOG_BLOB = 252,
    MY_LOG_STRING = 254,
    MY_LOG_GEOMETRY = 255,
};

enum my_event_kind {
    MY_EVENT_OTHER,
    MY_EVENT_ROTATE,
    MY_EVENT_FORMAT, /* the first of each file */
    MY_EVENT_STOP,   /* the last of a file, when the server shuts down */
    MY_EVENT_BEGIN,
    MY_EVENT_COMMIT,
    MY_EVENT_PREPARE, /* of XA */
    MY_EVENT_STATEMENT,
    MY_EVENT_TABLE,
    MY_EVENT_INSERT,
    MY_EVENT_UPDATE,
    MY_EVENT_DELETE,
    MY_EVENT_OPAQUE_ROWS, /* of a known table, but compressed or partial */
    MY_EVENT_OPAQUE,      /* anything may have changed */
};

struct my_event {
    enum my_event_kind kind;
    uint32_t time_s;                  /* when its statement began */
    uint32_t commit_s;                /* not 0: when the transaction behind it was committed */
    uint32_t next;                    /* where the next one begins in the file; 0: not told */
    uint64_t position;                /* rotate */
    bool artificial;                  /* rotate: it is in no file */
    bool unchecked;                   /* rows: foreign_key_checks was 0, so nothing has cascaded */
    bool checksums;                   /* format: the events of this file have them */
    bool xa;                          /* begin: it will end prepared */
    bool one_phase;                   /* prepare: it commits */
    struct chassis_view schema, text; /* statement; table: `text` is its name */
    uint64_t table_id;
    size_t n_columns;
    struct chassis_view types, metadata; /* table */
    struct chassis_view present[2];      /* rows: bitmaps of the columns; of an update, both */
    struct chassis_view rows;
};

/* How a column lies in rows. */
struct my_layout {
    uint8_t type;  /* a my_log_type; 0: as the text of a SELECT */
    uint16_t size; /* a length or a number of digits; of a decimal, precision + 256 * scale */
};

struct my_cell {
    enum { MY_ABSENT, MY_NULL, MY_PRESENT } state;
    struct my_layout layout;
    struct chassis_view bytes;
};

/* The number of a file in the upper half, and the offset in the lower. 0 if the name has none, or beyond MY_OFFSET_MAX. */
uint64_t my_position(struct chassis_view file, uint64_t offset);
/* CHASSIS_MALFORMED. */
int my_event_parse(struct chassis_view bytes, bool checksums, struct my_event *ret_event,
                   struct chassis_error *err);
/* Of each column of a table event. False if a type is unknown. */
bool my_layouts_parse(const struct my_event *table, struct my_layout *ret_layouts);
/* Takes one image of a row. It sets `in->bad` if there is none. */
void my_row_parse(struct chassis_reader *in, const struct my_layout *layouts, size_t n,
                  struct chassis_view present, struct my_cell *ret_cells);

/* Of up to 8 bytes. */
uint64_t my_little_endian(struct chassis_view bytes);
uint64_t my_big_endian(struct chassis_view bytes);
/* The bytes that so many digits on one side of a decimal's point take. */
static inline size_t my_decimal_bytes(unsigned digits)
{
    return digits / 9 * 4 + (digits % 9 + 1) / 2;
}

#endif
