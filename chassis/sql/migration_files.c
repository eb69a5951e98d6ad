#include "sql/migration_files.h"

#include <ctype.h>

#include "auth/auth.h"
#include "base/array.h"
#include "base/hex.h"
#include "base/text.h"
#include "base/view.h"
#include "sql/scan.h"

enum { NUMBER_MAX = 9999 };

/* The files of one number. */
struct choice {
    const struct chassis_sql_migration *common, *own, *other;
};

struct chassis_view sql_migration_database(const char *path)
{
    const char *slash = strchr(path, '/');
    return slash != NULL ? chassis_view(path, (size_t)(slash - path)) : chassis_view_str("main");
}

size_t sql_line_at(const char *text, size_t offset)
{
    size_t line = 1;
    for (size_t i = 0; i < offset; i++) {
        line += text[i] == '\n';
    }
    return line;
}

/* NUMBER_name.sql or NUMBER_name.ENGINE.sql. */
static int parse_name(const char *path, uint64_t *ret_number, struct chassis_view *ret_engine,
                      struct chassis_error *err)
{
    const char *slash = strchr(path, '/'), *name = slash != NULL ? slash + 1 : path;
    const char *dot = strchrnul(name, '.'), *last = *dot != '\0' ? strrchr(dot, '.') : dot;
    size_t digits = strspn(name, "0123456789");
    *ret_engine =
        dot != last ? chassis_view(dot + 1, (size_t)(last - dot - 1)) : chassis_view("", 0);
    if (!chassis_view_decimal(chassis_view(name, digits), NUMBER_MAX, ret_number) ||
        *ret_number == 0 || name[digits] != '_' || strcasecmp(last, ".sql") != 0 ||
        (dot != last && !chassis_view_is(*ret_engine, "sqlite") &&
         !chassis_view_is(*ret_engine, "postgres"))) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "migration '%s' needs a name such as 0001_name.sql, "
                                 "0001_name.sqlite.sql or 0001_name.postgres.sql, from 1 to %d",
                                 path, NUMBER_MAX);
    }
    return 0;
}

static bool says_no_transaction(const char *text)
{
    static const char words[] = "no transaction";
    text += strspn(text, " \t\n");
    if (strncmp(text, "--", 2) != 0) {
        return false;
    }
    text += 2 + strspn(text + 2, " \t");
    return strncasecmp(text, words, strlen(words)) == 0 &&
           strchr("\n", text[strlen(words) + strspn(text + strlen(words), " \t")]) != NULL;
}

enum mark { MARK_NONE, MARK_UP, MARK_DOWN, MARK_NO_TRANSACTION };

/* The comments by which goose, sql-migrate, dbmate and tern divide a file. */
static enum mark mark_of(const char *comment)
{
    static const struct {
        const char *words;
        enum mark mark;
    } marks[] = {
        {"+goose up", MARK_UP},
        {"+goose down", MARK_DOWN},
        {"+goose no transaction", MARK_NO_TRANSACTION},
        {"+migrate up", MARK_UP},
        {"+migrate down", MARK_DOWN},
        {"migrate:up", MARK_UP},
        {"migrate:down", MARK_DOWN},
        {"create above / drop below", MARK_DOWN},
    };
    const char *text = comment + strspn(comment, "- \t");
    for (size_t i = 0; i < ARRAY_LEN(marks); i++) {
        size_t len = strlen(marks[i].words);
        if (strncasecmp(text, marks[i].words, len) == 0 && strchr(" \t\n", text[len]) != NULL) {
            return marks[i].mark;
        }
    }
    return MARK_NONE;
}

/* node-pg-migrate divides a file by plain words. A sentence that begins with them is no mark. */
static bool is_heading(const char *comment, const char *direction)
{
    static const char noun[] = "migration";
    const char *text = comment + strspn(comment, "- \t");
    if (strncasecmp(text, direction, strlen(direction)) != 0) {
        return false;
    }
    text += strlen(direction);
    text += strspn(text, " \t");
    if (strncasecmp(text, noun, strlen(noun)) != 0) {
        return false;
    }
    text += strlen(noun);
    return !isalnum((unsigned char)text[strspn(text, " \t")]);
}

static bool has_up_heading(const char *c)
{
    while ((c = sql_line_comment(c)) != NULL && !is_heading(c, "up")) {
        c += strcspn(c, "\n");
    }
    return c != NULL;
}

static bool line_has(const char *line, const char *words)
{
    return memmem(line, strcspn(line, "\n"), words, strlen(words)) != NULL;
}

/* Lines keep their numbers. */
static void blank(char *from, const char *end)
{
    for (; from < end; from++) {
        *from = *from == '\n' ? '\n' : ' ';
    }
}

/* Blanks the steps down of a file that was written for another tool, which would undo the step up.
 * False: the file asks to run outside a transaction. */
static bool keep_up_section(char *text)
{
    char *down = NULL;
    bool in_transaction = true, by_headings = has_up_heading(text);
    for (const char *c = text; (c = sql_line_comment(c)) != NULL; c += strcspn(c, "\n")) {
        enum mark mark = mark_of(c);
        if (by_headings && mark == MARK_NONE) {
            mark = is_heading(c, "up") ? MARK_UP : is_heading(c, "down") ? MARK_DOWN : MARK_NONE;
        }
        if (mark == MARK_NO_TRANSACTION || (mark == MARK_UP && (line_has(c, "transaction:false") ||
                                                                line_has(c, "notransaction")))) {
            in_transaction = false;
        }
        if (mark == MARK_DOWN && down == NULL) {
            down = text + (c - text);
        } else if (mark == MARK_UP && down != NULL) {
            blank(down, c);
            down = NULL;
        }
    }
    if (down != NULL) {
        blank(down, down + strlen(down));
    }
    return in_transaction;
}

/* Blanks each line that follows the mark of the other engine. */
static void keep_lines_of(const char *engine, char *text)
{
    const char *mark = strcmp(engine, "sqlite") == 0 ? "draft:postgres" : "draft:sqlite";
    for (const char *c = text; (c = sql_line_comment(c)) != NULL; c += strcspn(c, "\n")) {
        char *word = text + (c - text) + strspn(c, "- \t");
        size_t len = strcspn(word, " \t\n");
        char *end = word + len + strspn(word + len, " \t");
        if (*end == '\n' && chassis_view_is_nocase(chassis_view(word, len), mark)) {
            end += strspn(end, " \t\n");
            blank(end, end + strcspn(end, "\n"));
        }
    }
}

/* A COMMIT would leave half a step behind. END also closes the body of a trigger, so it only counts
 * outside of one. */
static int check_statements(const struct sql_step *step, struct chassis_error *err)
{
    const char *p = sql_statement_begin(step->text);
    bool in_body = false;
    for (; step->in_transaction && p != NULL; p = sql_statement_begin(sql_statement_end(p))) {
        bool closes_body = in_body && strncasecmp(p, "END", 3) == 0;
        in_body = !closes_body && (in_body || sql_opens_body(p));
        if (sql_kind_of(p) == SQL_CONTROLS && !closes_body) {
            return chassis_error_set(err, CHASSIS_CONFIG,
                                     "%s:%zu: a migration runs in a transaction already: remove "
                                     "this statement, or make '-- no transaction' the first line",
                                     step->path, sql_line_at(step->text, (size_t)(p - step->text)));
        }
    }
    return 0;
}

static int read_step(const struct chassis_sql_migration *file, const char *engine,
                     struct chassis_arena *arena, struct sql_step *step, struct chassis_error *err)
{
    struct chassis_buf text = {0};
    char hex[2 * CHASSIS_AUTH_MAC_LEN + 1];
    uint8_t hash[CHASSIS_AUTH_MAC_LEN];
    chassis_buf_append(&text, file->data, file->len);
    if (chassis_text_decode(file->path, &text, err) != 0) {
        chassis_buf_fini(&text);
        return err->code = CHASSIS_CONFIG;
    }
    chassis_text_unify_lines(&text);
    while (text.len != 0 && strchr(" \t\n", text.data[text.len - 1]) != NULL) {
        text.len--;
    }
    step->path = file->path;
    char *whole = chassis_arena_text(arena, chassis_buf_view(&text));
    step->text = whole;
    chassis_buf_fini(&text);
    chassis_auth_sha256(chassis_view_str(step->text), hash);
    hex_encode(hash, sizeof hash, hex);
    step->checksum = chassis_arena_strdup(arena, hex);
    keep_lines_of(engine, whole);
    step->in_transaction = keep_up_section(whole) && !says_no_transaction(whole);
    return check_statements(step, err);
}

/* `choices` has room for `n` numbers. A higher one leaves a gap below it. */
static int sort_files(const struct chassis_sql_migration *files, const char *database,
                      const char *engine, struct choice *choices, size_t n, size_t *ret_highest,
                      struct chassis_error *err)
{
    for (const struct chassis_sql_migration *f = files; f < files + n; f++) {
        struct chassis_view its_engine;
        uint64_t number = 0;
        if (!chassis_view_is(sql_migration_database(f->path), database)) {
            continue;
        }
        if (parse_name(f->path, &number, &its_engine, err) != 0) {
            return CHASSIS_CONFIG;
        }
        size_t place = number < n + 1 ? (size_t)number : n + 1;
        *ret_highest = place > *ret_highest ? place : *ret_highest;
        if (place > n) {
            continue;
        }
        struct choice *c = &choices[place - 1];
        const struct chassis_sql_migration **slot = its_engine.len == 0 ? &c->common
                                                    : chassis_view_is(its_engine, engine)
                                                        ? &c->own
                                                        : &c->other;
        if (*slot != NULL) {
            return chassis_error_set(err, CHASSIS_CONFIG,
                                     "migrations '%s' and '%s' have the same number", (*slot)->path,
                                     f->path);
        }
        *slot = f;
    }
    return 0;
}

int sql_migration_steps(const struct chassis_sql_migration *files, const char *database,
                        const char *engine, struct chassis_arena *arena,
                        struct sql_steps *ret_steps, struct chassis_error *err)
{
    size_t n = 0, highest = 0;
    while (files != NULL && files[n].path != NULL) {
        n++;
    }
    struct choice *choices = chassis_arena_zalloc(arena, (n + 1) * sizeof *choices);
    struct sql_step *steps = chassis_arena_zalloc(arena, (n + 1) * sizeof *steps);
    int rc = n != 0 ? sort_files(files, database, engine, choices, n, &highest, err) : 0;
    for (size_t i = 0; rc == 0 && i < highest; i++) {
        const struct choice *c = &choices[i];
        if (c->own != NULL || c->common != NULL) {
            rc = read_step(c->own != NULL ? c->own : c->common, engine, arena, &steps[i], err);
        } else if (c->other != NULL) {
            rc = chassis_error_set(err, CHASSIS_CONFIG,
                                   "migration '%s' has no file for %s: add one, which may be empty",
                                   c->other->path, engine);
        } else {
            rc = chassis_error_set(err, CHASSIS_CONFIG,
                                   "migration %zu is missing: numbers begin at 1 and have no gaps",
                                   i + 1);
        }
    }
    if (rc == 0) {
        *ret_steps = (struct sql_steps){steps, highest};
    }
    return rc;
}
