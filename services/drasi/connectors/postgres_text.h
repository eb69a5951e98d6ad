/* The texts of PostgreSQL: values, lines of COPY, names and calls.
 *
 * Invariants: any input is safe. Threads: any.
 * Ownership: results borrow from the input and from the arena, which has no limit.
 */
#ifndef DRS_CONNECTORS_POSTGRES_TEXT_H
#define DRS_CONNECTORS_POSTGRES_TEXT_H

#include "drasi/language/value.h"

/* One column of a row. */
struct pg_field {
    enum { PG_NULL = 'n', PG_UNCHANGED = 'u', PG_TEXT = 't' } kind;
    struct chassis_view text;
};
struct pg_row {
    struct pg_field *fields;
    size_t n;
};

/* A type with its domains resolved. Of an array, `oid` and `modifier` are those of the items. */
struct pg_type {
    uint32_t oid;
    int32_t modifier;
    bool array;
};
/* The types that its ordinary values get with `exact`, a bit for each. */
uint32_t pg_value_types(struct pg_type type);
/* False if the text is no value of that type. `exact` allows the values of DRS_ENGINE_EXACT.
 * Without it, what a value cannot hold is null. */
bool pg_value_parse(struct pg_type type, bool exact, struct chassis_view text,
                    struct chassis_arena *arena, struct drs_value *ret_value);
/* A line of COPY in the format text. */
struct pg_row pg_copy_parse(struct chassis_view line, struct chassis_arena *arena);
/* "16/B374D848"; 0 if it is none. */
uint64_t pg_lsn_parse(const char *text);
/* Between two `quote`: " for a name, ' for a text. */
char *pg_quote(struct chassis_arena *arena, const char *text, char quote);

/* What a source makes in the database. The names need no quotes. */
struct pg_names {
    char slot[64], publication[64];
};
struct pg_names pg_names(const char *container, const char *source);

/* `late(@id)` as the statement `CALL late($1)` and the column of each parameter. */
enum { PG_ARGUMENTS_MAX = 100 };
struct pg_call {
    const char *sql;
    struct chassis_view columns[PG_ARGUMENTS_MAX];
    size_t n;
};
bool pg_call_parse(const char *command, struct chassis_arena *arena, struct pg_call *ret_call);

#endif
