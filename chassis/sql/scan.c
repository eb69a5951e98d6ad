#include "sql/scan.h"

#include <stdlib.h>

#include "base/view.h"

static bool is_letter(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' || (unsigned char)c >= 0x80;
}

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static const char *after_comment(const char *p)
{
    unsigned depth = 0;
    do {
        bool opens = p[0] == '/' && p[1] == '*', closes = p[0] == '*' && p[1] == '/';
        depth = depth + opens - closes;
        p += opens || closes ? 2 : 1;
    } while (depth != 0 && *p != '\0');
    return p;
}

static const char *after_space(const char *p)
{
    for (;;) {
        p += (unsigned char)*p <= ' ' ? strspn(p, " \t\r\n\f") : 0;
        if (p[0] == '-' && p[1] == '-') {
            p += strcspn(p, "\n");
        } else if (p[0] == '/' && p[1] == '*') {
            p = after_comment(p);
        } else {
            return p;
        }
    }
}

static const char *after_quotes(const char *p, bool escapes)
{
    char quote = *p++;
    while (*p != '\0' && (*p != quote || p[1] == quote)) {
        p += *p == quote || (escapes && *p == '\\' && p[1] != '\0') ? 2 : 1;
    }
    return p + (*p != '\0');
}

/* PostgreSQL's $tag$ … $tag$. */
static const char *after_dollar(const char *p)
{
    size_t len = 1;
    while (is_letter(p[len]) || (len > 1 && is_digit(p[len]))) {
        len++;
    }
    if (p[len++] != '$') {
        return p + 1;
    }
    const char *end = strchr(p + len, '$');
    while (end != NULL && strncmp(end, p, len) != 0) {
        end = strchr(end + 1, '$');
    }
    return end != NULL ? end + len : p + strlen(p);
}

struct chassis_view sql_next_token(const char **at)
{
    const char *begin = after_space(*at), *p = begin;
    if ((*p == 'E' || *p == 'e') && p[1] == '\'') {
        p = after_quotes(p + 1, true);
    } else if (is_letter(*p)) {
        while (is_letter(*p) || is_digit(*p) || *p == '$') {
            p++;
        }
    } else if (*p == '\'' || *p == '"' || *p == '`') {
        p = after_quotes(p, false);
    } else if (*p == '$') {
        p = after_dollar(p);
    } else if (*p != '\0') {
        p++;
    }
    *at = p;
    return chassis_view(begin, (size_t)(p - begin));
}

static bool is_one_of(struct chassis_view token, const char *const *words)
{
    while (*words != NULL && !chassis_view_is_nocase(token, *words)) {
        words++;
    }
    return *words != NULL;
}

static bool statement_has(const char *p, const char *const *words)
{
    struct chassis_view token;
    do {
        token = sql_next_token(&p);
    } while (token.len != 0 && token.data[0] != ';' && !is_one_of(token, words));
    return is_one_of(token, words);
}

enum sql_kind sql_kind_of(const char *statement)
{
    static const char *const reads[] = {"SELECT", "VALUES", "TABLE", "SHOW", NULL};
    static const char *const writes[] = {"INTO", "UPDATE", "DELETE", NULL};
    static const char *const controls[] = {"BEGIN", "START", "COMMIT", "END", "ABORT", NULL};
    static const char *const to[] = {"TO", NULL};
    struct chassis_view first;
    do { /* both engines skip empty statements */
        first = sql_next_token(&statement);
    } while (chassis_view_is(first, ";"));
    if (chassis_view_is_nocase(first, "PREPARE")) {
        return chassis_view_is_nocase(sql_next_token(&statement), "TRANSACTION") ? SQL_CONTROLS
                                                                                 : SQL_WRITES;
    }
    if (chassis_view_is_nocase(first, "WITH")) {
        return statement_has(statement, writes) ? SQL_WRITES : SQL_READS;
    }
    if (chassis_view_is_nocase(first, "ROLLBACK")) {
        return statement_has(statement, to) ? SQL_ROLLS_BACK_TO : SQL_CONTROLS;
    }
    return is_one_of(first, reads)      ? SQL_READS
           : is_one_of(first, controls) ? SQL_CONTROLS
                                        : SQL_WRITES;
}

bool sql_only_changes_rows(const char *statement)
{
    static const char *const words[] = {"INSERT", "REPLACE", "UPDATE", "DELETE", "WITH", NULL};
    return sql_kind_of(statement) == SQL_WRITES && is_one_of(sql_next_token(&statement), words);
}

bool sql_may_return_rows(const char *statement)
{
    static const char *const words[] = {"SELECT", "RETURNING", "FETCH", NULL};
    return sql_kind_of(statement) == SQL_READS || statement_has(statement, words);
}

bool sql_opens_body(const char *statement)
{
    return sql_has_word(statement, "BEGIN");
}

bool sql_has_word(const char *statement, const char *word)
{
    return statement_has(statement, (const char *const[]){word, NULL});
}

bool sql_sets_session(const char *statement)
{
    static const char *const sets[] = {"SET", "RESET", NULL};
    static const char *const local[] = {"LOCAL", "TRANSACTION", "CONSTRAINTS", NULL};
    struct chassis_view first = sql_next_token(&statement);
    if (chassis_view_is_nocase(first, "SELECT")) {
        return sql_has_word(statement, "SET_CONFIG");
    }
    return is_one_of(first, sets) && !is_one_of(sql_next_token(&statement), local);
}

/* `rest` follows the name and its "(". A table of such a name would have columns there. */
static const char *match_session_function(struct chassis_view name, const char *rest)
{
    static const char *const names[] = {"last_insert_rowid", "changes", "total_changes", "lastval",
                                        NULL};
    if (*after_space(rest) != ')') {
        return chassis_view_is_nocase(name, "currval") ? "currval" : NULL;
    }
    const char *const *found = names;
    while (*found != NULL && !chassis_view_is_nocase(name, *found)) {
        found++;
    }
    return *found;
}

const char *sql_find_session_function(const char *statement)
{
    static const char *const harmless[] = {"TRIGGER", "NEXTVAL", NULL};
    const char *last = strrchr(statement, '(');
    struct chassis_view before = {0};
    for (const char *at = statement; last != NULL && at <= last;) {
        struct chassis_view token = sql_next_token(&at);
        const char *name = chassis_view_is(token, "(") ? match_session_function(before, at) : NULL;
        if (name != NULL) {
            return statement_has(statement, harmless) ? NULL : name;
        }
        before = token;
    }
    return NULL;
}

void sql_find_positions(const char *statement, size_t n, bool *ret_positions)
{
    enum { DEPTH_MAX = 64 };
    static const char *const names[] = {"SUBSTRING", "\"substring\"", NULL};
    static const char *const separators[] = {",", "FROM", "FOR", NULL};
    static const char *const before_key[] = {"-", "[", NULL};
    struct level {
        bool of_substring, in_position;
    } levels[DEPTH_MAX] = {{0}}, *level = levels;
    struct chassis_view token, before = chassis_view_str("");
    memset(ret_positions, true, n);
    for (; (token = sql_next_token(&statement)).len != 0; before = token) {
        if (chassis_view_is(token, "(")) {
            if (++level == levels + DEPTH_MAX) {
                memset(ret_positions, false, n);
                return;
            }
            level->of_substring = is_one_of(before, names);
            level->in_position = !level->of_substring && level[-1].in_position;
        } else if (chassis_view_is(token, ")")) {
            level -= level != levels;
        } else if (level->of_substring && is_one_of(token, separators)) {
            level->in_position = true;
        } else if (is_one_of(token, before_key)) {
            level->in_position = false;
        } else if (chassis_view_is(token, "$") && !level->in_position) {
            size_t number = strtoul(statement, NULL, 10);
            if (number >= 1 && number <= n) {
                ret_positions[number - 1] = false;
            }
        }
    }
}

const char *sql_line_comment(const char *text)
{
    for (;;) {
        text += strspn(text, " \t\r\n\f");
        if (*text == '\0' || (text[0] == '-' && text[1] == '-')) {
            return *text != '\0' ? text : NULL;
        }
        if (text[0] == '/' && text[1] == '*') {
            text = after_comment(text);
        } else {
            sql_next_token(&text);
        }
    }
}

const char *sql_statement_begin(const char *text)
{
    text = after_space(text);
    while (*text == ';') {
        text = after_space(text + 1);
    }
    return *text != '\0' ? text : NULL;
}

const char *sql_statement_end(const char *statement)
{
    struct chassis_view token;
    do {
        token = sql_next_token(&statement);
    } while (token.len != 0 && token.data[0] != ';');
    return (const char *)token.data;
}
