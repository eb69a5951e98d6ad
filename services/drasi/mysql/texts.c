/* What only the server knows about texts: the characters of its character sets, and the members of
 * enums and sets that SHOW cannot print. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/hash.h"
#include "drasi/mysql/source.h"

/* --- character sets --- */

#define DIGITS                                                                                     \
    "(SELECT 0 AS n UNION SELECT 1 UNION SELECT 2 UNION SELECT 3 UNION SELECT 4 UNION SELECT 5 "   \
    "UNION SELECT 6 UNION SELECT 7 UNION SELECT 8 UNION SELECT 9 UNION SELECT 10 UNION SELECT 11 " \
    "UNION SELECT 12 UNION SELECT 13 UNION SELECT 14 UNION SELECT 15)"
#define BYTES "(SELECT 16 * a.n + b.n AS n FROM " DIGITS " a, " DIGITS " b)"
#define PAIRS "(SELECT 256 * a.n + b.n AS n FROM " BYTES " a, " BYTES " b) pairs"

/* The codes that may be characters, in a set whose longest have from `least` to `most` bytes.
 * Only EUC-JP has three, and only GB 18030 four; of those, these are the ones up to U+FFFF. */
static const struct {
    unsigned least, most;
    const char *select;
} candidates[] = {
    {1, 4, "SELECT n AS code FROM " BYTES " bytes"},
    {2, 4, "SELECT n AS code FROM " PAIRS " WHERE n >= 32768"},
    {3, 3, "SELECT (143 << 16) + n AS code FROM " PAIRS " WHERE n >= 32768"},
    {4, 4,
     "SELECT (129 + n DIV 12600 << 24) + (48 + n DIV 1260 MOD 10 << 16) + "
     "(129 + n DIV 10 MOD 126 << 8) + 48 + n MOD 10 AS code FROM " PAIRS " WHERE n < 39420"},
};

static int read_characters(struct my_source *s, struct my_charset *charset, const char *codes,
                           struct chassis_error *err)
{
    const char *text = chassis_arena_printf(&s->arena, "CONVERT(CHAR(code) USING %s)",
                                            my_quote(&s->arena, charset->name));
    int rc = my_run(&s->db, err,
                    "SELECT code, ORD(CONVERT(%s USING utf32)) FROM (%s) codes "
                    "WHERE HEX(%s) = HEX(CHAR(code)) AND CHAR_LENGTH(%s) = 1 ORDER BY code",
                    text, codes, text, text);
    while (rc == 0 && my_next(&s->db, err) > 0) {
        struct my_character c = {(uint32_t)strtoul(my_text(&s->db, 0), NULL, 10),
                                 (uint32_t)strtoul(my_text(&s->db, 1), NULL, 10)};
        /* MySQL takes a first byte of eucjpms alone for a character, and converts it to nothing. */
        if (c.code == 0 || c.code_point != 0) {
            charset->characters =
                drs_grow(&s->charsets->arena, charset->characters, charset->n, sizeof c);
            charset->characters[charset->n++] = c;
        }
    }
    return rc;
}

/* Has the server convert each character of the set. The tables of iconv differ from the server's
 * in many sets, and between versions of both. */
static int read_charset(struct my_source *s, struct my_charset *charset, struct chassis_error *err)
{
    enum { NAME, LONGEST = 3 };
    int rc = my_run(&s->db, err, "SHOW CHARACTER SET");
    while (rc == 0 && my_next(&s->db, err) > 0) {
        if (strcmp(my_text(&s->db, NAME), charset->name) == 0) {
            charset->longest = (unsigned)strtoul(my_text(&s->db, LONGEST), NULL, 10);
        }
    }
    for (size_t i = 0; rc == 0 && i < sizeof candidates / sizeof candidates[0]; i++) {
        if (charset->longest >= candidates[i].least && charset->longest <= candidates[i].most) {
            rc = read_characters(s, charset, candidates[i].select, err);
        }
    }
    return rc == 0 ? 0 : chassis_error_wrap(err, "read the character set '%s'", charset->name);
}

int my_read_charset(struct my_source *s, struct my_column *column, struct chassis_error *err)
{
    if (column->encoding != MY_MAPPED) {
        return 0;
    }
    struct chassis_view name = chassis_view(column->collation, strcspn(column->collation, "_"));
    struct my_charset *charset = s->charsets->first;
    while (charset != NULL && !chassis_view_is(name, charset->name)) {
        charset = charset->next;
    }
    if (charset == NULL) {
        struct chassis_arena *arena = &s->charsets->arena;
        charset = DRS_NEW(arena, struct my_charset, 1);
        *charset = (struct my_charset){s->charsets->first, .name = chassis_arena_text(arena, name)};
        int rc = read_charset(s, charset, err);
        if (rc != 0) {
            return rc;
        }
        s->charsets->first = charset;
    }
    column->charset = charset;
    return 0;
}

/* --- enums and sets --- */

/* SHOW prints in utf8mb3. For a character beyond U+FFFF it has '?', or all of the member in hex. */
static bool may_be_misprinted(struct chassis_view text)
{
    return text.data == NULL || memchr(text.data, '?', text.len) != NULL;
}

static uint64_t number_of_member(const struct my_column *column, size_t i)
{
    return column->kind == MY_ENUM ? i + 1 : UINT64_C(1) << i % 64;
}

/* The column of a recursive query has the type of its first row, and the numbers in its later rows
 * are converted to that. So this gives the members, also those that no row of the table has. */
static int select_members(struct my_source *s, const struct my_table *t,
                          const struct my_column *column, const char *numbers,
                          struct chassis_error *err)
{
    return my_run(&s->db, err,
                  "WITH RECURSIVE members (place, v) AS (SELECT CAST(-1 AS SIGNED), t.v FROM "
                  "(SELECT 1) one LEFT JOIN (SELECT %s AS v FROM %s LIMIT 0) t ON TRUE UNION ALL "
                  "SELECT k.place, k.n FROM members, (%s) k WHERE members.place = -1) "
                  "SELECT place, CONVERT(v USING utf8mb4) FROM members WHERE place >= 0",
                  my_quote(&s->arena, column->name), t->quoted, numbers);
}

int my_read_members(struct my_source *s, const struct my_table *t, struct my_column *column,
                    struct chassis_error *err)
{
    struct drs_names shown = column->texts;
    struct chassis_view *texts = DRS_NEW(&s->arena, struct chassis_view, shown.count);
    struct chassis_buf numbers = {0};
    for (size_t i = 0; i < shown.count; i++) {
        texts[i] = shown.items[i];
        if (may_be_misprinted(texts[i])) {
            texts[i] = chassis_view(NULL, 0);
            chassis_buf_printf(&numbers, "%sSELECT %zu AS place, %" PRIu64 " AS n",
                               numbers.len != 0 ? " UNION ALL " : "", i,
                               number_of_member(column, i));
        }
    }
    if (numbers.len == 0) {
        return 0;
    }
    column->texts.items = texts;
    int rc = select_members(s, t, column, (const char *)numbers.data, err);
    chassis_buf_fini(&numbers);
    while (rc == 0 && my_next(&s->db, err) > 0) {
        size_t i = strtoul(my_text(&s->db, 0), NULL, 10);
        if (i < shown.count && my_field(&s->db, 1).data != NULL) {
            texts[i] = chassis_arena_copy(&s->arena, my_field(&s->db, 1));
        }
    }
    return s->db.error == MY_SYNTAX ? 0 : rc; /* MySQL 5.7: these members cannot be read */
}

uint64_t my_texts_hash(const struct my_column *column)
{
    const struct my_charset *charset = column->charset;
    uint64_t hash = 0;
    if (charset != NULL && strcmp(charset->name, "latin1") != 0 &&
        strcmp(charset->name, "ascii") != 0) {
        for (size_t i = 0; i < charset->n; i++) {
            hash = hash * 31 + charset->characters[i].code_point;
        }
    }
    for (size_t i = 0; i < column->texts.count; i++) {
        struct chassis_view text = column->texts.items[i];
        for (size_t k = 0; k < text.len; k++) {
            hash = text.data[k] >= 0xf0 ? hash * 31 + chassis_fnv1a(text.data, text.len) : hash;
        }
    }
    return hash;
}
