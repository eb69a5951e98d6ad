/* The values of columns. A row gives the same ones from a SELECT and from the binary log.
 *
 * Invariants: any input is safe. Threads: any.
 * Ownership: results borrow from the input, the column and the arena, which has no limit.
 */
#ifndef DRS_MYSQL_VALUES_H
#define DRS_MYSQL_VALUES_H

#include "drasi/language/temporal.h"
#include "drasi/mysql/binlog.h"

enum my_kind {
    MY_INTEGER,
    MY_YEAR,
    MY_BITS,
    MY_FLOAT,
    MY_DECIMAL,
    MY_TEMPORAL,
    MY_TEXT,
    MY_JSON, /* in MariaDB a text with a check */
    MY_ENUM,
    MY_SET,
    MY_BYTES,
    MY_UUID,
    MY_INET,
};

enum my_encoding { MY_UTF8, MY_UTF16, MY_UTF16LE, MY_UTF32, MY_MAPPED };

struct my_character {
    uint32_t code; /* its bytes, as a big-endian number */
    uint32_t code_point;
};

/* A character set other than Unicode, as the server converts it. */
struct my_charset {
    struct my_charset *next;
    const char *name;
    unsigned longest;                /* the bytes of a character */
    struct my_character *characters; /* in the order of their codes */
    size_t n;
};

struct my_column {
    const char *name;
    const char *declared;  /* its type, as SHOW COLUMNS prints it */
    const char *collation; /* "" if it has none */
    bool is_key, is_virtual;
    bool is_indexed; /* cascades need its values */

    enum my_kind kind;
    uint8_t log_type;
    enum drs_type type; /* of its ordinary values; DRS_NULL: any */
    bool is_unsigned;
    size_t width;           /* the log leaves out the zeros at the end of so many bytes */
    struct drs_names texts; /* of an enum or set; one without data cannot be read */
    enum my_encoding encoding;
    const struct my_charset *charset; /* for MY_MAPPED; the caller sets it */
};

static inline bool my_compares_bytes(const struct my_column *column)
{
    return strstr(column->collation, "_bin") != NULL;
}

/* Fills the second part by the type as SHOW COLUMNS prints it. False if it cannot be read. */
bool my_column_init(struct my_column *column, const char *type, struct chassis_arena *arena);
/* What a SELECT has to ask for, in a session without a character set for results. */
const char *my_column_expression(const struct my_column *column, struct chassis_arena *arena);
/* False if the cell has no value of that column. */
bool my_value_read(const struct my_column *column, const struct my_cell *cell,
                   struct chassis_arena *arena, struct drs_value *ret_value);

/* Null if the bytes are none. */
struct drs_value my_decimal_read(struct chassis_view bytes, unsigned precision, unsigned scale,
                                 struct chassis_arena *arena);
/* A date and time, or hours to seconds alone, as the server packs them into bits. */
struct drs_civil my_civil_unpack(uint64_t packed, bool has_date);

/* json.c: MySQL's binary JSON. */
bool my_json_read(struct chassis_view bytes, struct chassis_arena *arena,
                  struct drs_value *ret_value);

#endif
