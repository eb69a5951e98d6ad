/* As much of SQL as tells which tables a statement may have changed.
 *
 * Invariants: any input is safe. In doubt a statement names a table.
 * Threads: any. Ownership: results lie in the arena, which has no limit.
 */
#ifndef DRS_MYSQL_STATEMENT_H
#define DRS_MYSQL_STATEMENT_H

#include "drasi/language/value.h"

struct my_name {
    const char *schema, *table;
};

enum my_statement_kind {
    MY_SQL_ALTERS, /* the tables that it names, or anything that is not known */
    MY_SQL_WRITES, /* rows, but it was logged as a statement: by triggers, those of any table */
    MY_SQL_HARMLESS,
    MY_SQL_BEGIN,
    MY_SQL_COMMIT,
    MY_SQL_ROLLBACK,
    MY_SQL_ROLLBACK_TO,
    MY_SQL_XA_START,
    MY_SQL_XA_END,
    MY_SQL_XA_COMMIT,
};

/* `ret_rest` is what follows its second word: the id of an XA transaction. */
enum my_statement_kind my_statement_kind(struct chassis_view sql, struct chassis_view *ret_rest);
/* Whether it begins as an INSERT, REPLACE, UPDATE or DELETE of a table in the schema `mysql`. */
bool my_statement_writes_system(struct chassis_view sql, struct chassis_view schema);
/* Whether it names the table or drops its schema. `schema` is the default one. */
bool my_statement_names(struct chassis_view sql, struct chassis_view schema, struct my_name name);

enum my_action { MY_NO_ACTION, MY_CASCADE, MY_SET_NULL };

/* A foreign key that changes the rows of its table when those of `parent` change. */
struct my_cascade {
    struct my_name parent;
    enum my_action on_delete, on_update;
    const char **columns, **child_columns; /* of the parent, and those that refer to them */
    size_t n_columns;
};
/* What SHOW CREATE TABLE tells. */
struct my_definition {
    const char *engine; /* "" for a view */
    bool versioned;
    struct my_cascade *cascades;
    size_t n_cascades;
};
struct my_definition my_definition_parse(struct chassis_view sql, const char *schema,
                                         struct chassis_arena *arena);
/* The texts in a type such as enum('a','b'). One in hex has no data. */
struct drs_names my_texts_parse(struct chassis_view type, struct chassis_arena *arena);
/* In backticks. */
char *my_quote(struct chassis_arena *arena, const char *name);
char *my_quote_table(struct chassis_arena *arena, struct my_name name);

#endif
