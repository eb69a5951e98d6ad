/* As much of SQL's syntax as it takes to find statements and their first words. Threads: any. */
#ifndef CHASSIS_SQL_SCAN_H
#define CHASSIS_SQL_SCAN_H

#include <stdbool.h>
#include <stddef.h>

#include <chassis/buf.h>

/* Takes a word, a quoted text or one other character off the text. Empty at its end. */
struct chassis_view sql_next_token(const char **at);

enum sql_kind {
    SQL_READS, /* unless it calls a function that writes */
    SQL_WRITES,
    SQL_CONTROLS, /* begins or ends a transaction */
    SQL_ROLLS_BACK_TO,
};
enum sql_kind sql_kind_of(const char *statement);
/* Whether it is an INSERT, REPLACE, UPDATE or DELETE, perhaps after WITH. */
bool sql_only_changes_rows(const char *statement);
bool sql_may_return_rows(const char *statement);
/* Whether it has the BEGIN of a trigger's or function's body, which a later END closes. */
bool sql_opens_body(const char *statement);
/* Whether it changes a setting for the rest of its connection. */
bool sql_sets_session(const char *statement);
/* The name of a function in it whose result comes from an earlier statement of the same connection,
 * such as last_insert_rowid. NULL if there is none. */
const char *sql_find_session_function(const char *statement);
/* `word` is in upper case. Quoted texts and comments do not count. */
bool sql_has_word(const char *statement, const char *word);
/* For each of the parameters $1 to $n: whether it is used only for positions and lengths of substring.
 * One that follows "-", "->" or "[" in such an argument is not, as it may be a key of JSON. */
void sql_find_positions(const char *statement, size_t n, bool *ret_positions);
/* The next "--" that begins a comment; NULL if there is none. */
const char *sql_line_comment(const char *text);

/* The first word of the next statement, after comments and semicolons; NULL if there is none. */
const char *sql_statement_begin(const char *text);
/* The semicolon that ends it, or the end of the text. It does not know the bodies of SQLite's
 * triggers, which have semicolons too. */
const char *sql_statement_end(const char *statement);

#endif
