#include "drasi/mysql/statement.h"

#include <ctype.h>

#include "base/utf8.h"

struct token {
    enum { END, WORD, NAME, TEXT, SIGN } kind;
    struct chassis_view text; /* without its quotes, but with its escapes */
    uint8_t quote;
};

static bool is_at(const struct chassis_reader *in, const char *text)
{
    return chassis_view_starts_with(chassis_view(in->next, chassis_reader_left(in)),
                                    chassis_view_str(text));
}

static void skip_behind(struct chassis_reader *in, const char *text)
{
    const uint8_t *found = memmem(in->next, chassis_reader_left(in), text, strlen(text));
    in->next = found != NULL ? found + strlen(text) : in->end;
}

/* What stands in a comment with '!' is code. */
static void skip_space(struct chassis_reader *in)
{
    while (in->next != in->end) {
        if (is_at(in, "/*!") || is_at(in, "/*M!")) {
            skip_behind(in, "!");
            for (int n = 0; n < 6 && in->next != in->end && isdigit(*in->next); n++) {
                in->next++;
            }
        } else if (is_at(in, "/*") || is_at(in, "*/")) {
            in->next += *in->next == '/' ? 2 : 0;
            skip_behind(in, "*/");
        } else if (is_at(in, "#") ||
                   (is_at(in, "--") && chassis_reader_left(in) > 2 && in->next[2] <= ' ')) {
            skip_behind(in, "\n");
        } else if (*in->next <= ' ') {
            in->next++;
        } else {
            return;
        }
    }
}

static bool is_word_byte(uint8_t byte)
{
    return byte >= 0x80 || isalnum(byte) || byte == '_' || byte == '$';
}

static struct token next_token(struct chassis_reader *in)
{
    skip_space(in);
    if (in->next == in->end) {
        return (struct token){.kind = END};
    }
    const uint8_t *start = in->next++;
    if (*start != '`' && *start != '"' && *start != '\'') {
        while (is_word_byte(*start) && in->next != in->end && is_word_byte(*in->next)) {
            in->next++;
        }
        return (struct token){is_word_byte(*start) ? WORD : SIGN,
                              .text = chassis_view(start, (size_t)(in->next - start))};
    }
    while (in->next != in->end) {
        bool pair = chassis_reader_left(in) > 1 && ((*in->next == '\\' && *start != '`') ||
                                                    (*in->next == *start && in->next[1] == *start));
        if (!pair && *in->next == *start) {
            break;
        }
        in->next += 1 + pair;
    }
    struct token token = {*start == '\'' ? TEXT : NAME,
                          chassis_view(start + 1, (size_t)(in->next - start - 1)), *start};
    in->next += in->next != in->end;
    return token;
}

/* `words` are separated by spaces. */
static bool is(struct token token, const char *words)
{
    return (token.kind == WORD || token.kind == SIGN) &&
           drs_word_index(token.text, words, " ", strncasecmp) >= 0;
}

/* It ignores the case of ASCII letters, as some servers do. */
static bool spells(struct token token, const char *name)
{
    size_t i = 0;
    for (; (token.kind == WORD || token.kind == NAME) && i < token.text.len && *name != '\0';
         i++, name++) {
        if (tolower(token.text.data[i]) != tolower((uint8_t)*name)) {
            return false;
        }
        i += token.kind == NAME && token.text.data[i] == token.quote;
    }
    return i != 0 && i >= token.text.len && *name == '\0';
}

static struct chassis_view unquoted(struct token token, struct chassis_arena *arena)
{
    struct chassis_buf out = {0};
    for (size_t i = 0; i < token.text.len; i++) {
        uint8_t byte = token.text.data[i];
        if (i + 1 < token.text.len && token.kind == TEXT && byte == '\\') {
            byte = token.text.data[++i];
            byte = byte == 'n' ? '\n' : byte == 'r' ? '\r' : byte == '0' ? '\0' : byte;
        } else if (token.kind != WORD && byte == token.quote) {
            i++;
        }
        chassis_buf_append_byte(&out, byte);
    }
    return chassis_arena_take(arena, &out);
}

/* --- statements of the log --- */

/* Of CREATE, ALTER and DROP, the word for what they act on. */
static struct token object_of(struct chassis_view sql)
{
    struct chassis_reader in = chassis_reader(sql);
    struct token token = next_token(&in);
    if (!is(token, "create alter drop")) {
        return (struct token){.kind = END};
    }
    while (token.kind != END &&
           !is(token, "table tables database schema index view trigger procedure function event "
                      "user role")) {
        token = next_token(&in);
    }
    return token;
}

/* What follows the first of the words. It has no data if there is none. */
static struct chassis_view behind(struct chassis_view sql, const char *words)
{
    struct chassis_reader in = chassis_reader(sql);
    for (struct token token; (token = next_token(&in)).kind != END;) {
        if (is(token, words)) {
            return chassis_view(in.next, chassis_reader_left(&in));
        }
    }
    return chassis_view(NULL, 0);
}

/* Without MariaDB's SET STATEMENT … FOR. */
static struct chassis_view bare(struct chassis_view sql)
{
    struct chassis_reader in = chassis_reader(sql);
    bool prefixed = is(next_token(&in), "set") && is(next_token(&in), "statement");
    return prefixed && behind(sql, "for").data != NULL ? behind(sql, "for") : sql;
}

enum my_statement_kind my_statement_kind(struct chassis_view sql, struct chassis_view *ret_rest)
{
    sql = bare(sql);
    struct chassis_reader in = chassis_reader(sql);
    struct token first = next_token(&in), second = next_token(&in), object = object_of(sql);
    *ret_rest = chassis_view(in.next, chassis_reader_left(&in));
    if (is(first, "xa")) {
        return is(second, "start begin") ? MY_SQL_XA_START
               : is(second, "end")       ? MY_SQL_XA_END
               : is(second, "commit")    ? MY_SQL_XA_COMMIT
                                         : MY_SQL_HARMLESS;
    }
    if (is(first, "begin commit")) {
        return is(first, "begin") ? MY_SQL_BEGIN : MY_SQL_COMMIT;
    }
    if (is(first, "rollback")) {
        return second.kind == END ? MY_SQL_ROLLBACK : MY_SQL_ROLLBACK_TO;
    }
    if (is(first, "savepoint release grant revoke optimize flush") ||
        (is(first, "analyze") && is(second, "table tables")) || /* MariaDB's also runs an UPDATE */
        is(object, "view trigger procedure function event user role") ||
        (is(first, "create") && is(object, "index"))) {
        return MY_SQL_HARMLESS;
    }
    /* A SELECT is logged when a stored function that it calls has written. */
    bool writes = is(first, "insert replace update delete load with analyze select do call") ||
                  (is(first, "create") && behind(sql, "select").data != NULL);
    return writes ? MY_SQL_WRITES : MY_SQL_ALTERS;
}

bool my_statement_writes_system(struct chassis_view sql, struct chassis_view schema)
{
    struct chassis_reader in = chassis_reader(sql);
    struct token token = next_token(&in);
    if (!is(token, "insert replace update delete")) {
        return false;
    }
    do {
        token = next_token(&in);
    } while (is(token, "ignore into from"));
    return is(next_token(&in), ".") ? spells(token, "mysql") : chassis_view_is(schema, "mysql");
}

static bool is_ascii(const char *text)
{
    while (*text != '\0' && (uint8_t)*text < 0x80) {
        text++;
    }
    return *text == '\0';
}

bool my_statement_names(struct chassis_view sql, struct chassis_view schema, struct my_name name)
{
    struct chassis_reader in = chassis_reader(sql);
    struct token before[2] = {{.kind = END}, {.kind = END}};
    bool whole = is(object_of(sql), "database schema");
    if (!(is_ascii(name.schema) && is_ascii(name.table)) && !chassis_utf8_valid(sql)) {
        return true; /* its client has another character set */
    }
    for (struct token token; (token = next_token(&in)).kind != END;) {
        if (whole ? spells(token, name.schema)
                  : spells(token, name.table) &&
                        (is(before[0], ".") ? spells(before[1], name.schema)
                                            : chassis_view_is_nocase(schema, name.schema))) {
            return true;
        }
        before[1] = before[0];
        before[0] = token;
    }
    return false;
}

/* --- definitions --- */

static const char *name_of(struct token token, struct chassis_arena *arena)
{
    return (const char *)unquoted(token, arena).data;
}

/* The names up to the next closing parenthesis. */
static size_t parse_names(struct chassis_reader *in, const char ***ret_names,
                          struct chassis_arena *arena)
{
    const char **names = NULL;
    size_t n = 0;
    for (struct token token; (token = next_token(in)).kind != END && !is(token, ") foreign");) {
        if (token.kind == NAME) {
            names = drs_grow(arena, names, n, sizeof *names);
            names[n++] = name_of(token, arena);
        }
    }
    *ret_names = names;
    return n;
}

/* InnoDB takes SET DEFAULT for RESTRICT. */
static enum my_action parse_action(struct chassis_reader *in)
{
    struct token token = next_token(in);
    return is(token, "cascade")                             ? MY_CASCADE
           : is(token, "set") && is(next_token(in), "null") ? MY_SET_NULL
                                                            : MY_NO_ACTION;
}

/* What follows FOREIGN. It has no action if it cannot be read. */
static struct my_cascade parse_foreign_key(struct chassis_reader in, const char *schema,
                                           struct chassis_arena *arena)
{
    struct my_cascade c = {.parent.schema = schema};
    size_t n = parse_names(&in, &c.child_columns, arena);
    if (!is(next_token(&in), "references")) {
        return c;
    }
    c.parent.table = name_of(next_token(&in), arena);
    if (is(next_token(&in), ".")) {
        c.parent.schema = c.parent.table;
        c.parent.table = name_of(next_token(&in), arena);
    }
    c.n_columns = parse_names(&in, &c.columns, arena);
    for (struct token token;
         c.n_columns == n && (token = next_token(&in)).kind == WORD && !is(token, "foreign");) {
        if (is(token, "delete update")) {
            *(is(token, "delete") ? &c.on_delete : &c.on_update) = parse_action(&in);
        }
    }
    return c;
}

struct my_definition my_definition_parse(struct chassis_view sql, const char *schema,
                                         struct chassis_arena *arena)
{
    struct chassis_reader in = chassis_reader(sql);
    struct my_definition d = {.engine = ""};
    for (struct token token; (token = next_token(&in)).kind != END;) {
        if (is(token, "foreign")) {
            struct my_cascade c = parse_foreign_key(in, schema, arena);
            if (c.on_delete != MY_NO_ACTION || c.on_update != MY_NO_ACTION) {
                d.cascades = drs_grow(arena, d.cascades, d.n_cascades, sizeof c);
                d.cascades[d.n_cascades++] = c;
            }
        } else if (is(token, "engine") && d.engine[0] == '\0' && is(next_token(&in), "=")) {
            d.engine = name_of(next_token(&in), arena);
        }
        d.versioned |= is(token, "versioning");
    }
    return d;
}

struct drs_names my_texts_parse(struct chassis_view type, struct chassis_arena *arena)
{
    struct chassis_reader in = chassis_reader(type);
    struct chassis_view *texts = NULL;
    size_t n = 0;
    for (struct token token, before = {.kind = END}; (token = next_token(&in)).kind != END;
         before = token) {
        if (token.kind == TEXT) {
            texts = drs_grow(arena, texts, n, sizeof *texts);
            texts[n++] = is(before, "x") ? chassis_view(NULL, 0) : unquoted(token, arena);
        }
    }
    return (struct drs_names){texts, n};
}

char *my_quote(struct chassis_arena *arena, const char *name)
{
    char *quoted = DRS_NEW(arena, char, 2 * strlen(name) + 3), *to = quoted;
    *to++ = '`';
    for (; *name != '\0'; name++) {
        if (*name == '`') {
            *to++ = '`';
        }
        *to++ = *name;
    }
    memcpy(to, "`", 2);
    return quoted;
}

char *my_quote_table(struct chassis_arena *arena, struct my_name name)
{
    return chassis_arena_printf(arena, "%s.%s", my_quote(arena, name.schema),
                                my_quote(arena, name.table));
}
