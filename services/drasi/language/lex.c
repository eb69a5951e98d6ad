#include "base/characters.h"
#include "base/utf8.h"
#include "drasi/language/parse.h"

#include <stdlib.h>

#include "base/hex.h"

enum { SHOWN_CHARACTERS = 30 };
static const char digits[] = "0123456789";

void drs_parse_fail(struct drs_parser *p, struct chassis_view at, const char *format, ...)
{
    bool first = !p->failed;
    p->failed = true;
    if (!first || p->err == NULL) {
        return;
    }
    unsigned line = 1, column = 1;
    for (const uint8_t *c = p->text.data; c < at.data; c++) {
        bool ends_line = *c == '\n' || (*c == '\r' && c[1] != '\n');
        line += ends_line;
        column = ends_line ? 1 : column + ((*c & 0xc0) != 0x80);
    }
    va_list args;
    va_start(args, format);
    chassis_error_setv(p->err, CHASSIS_INVALID_ARGUMENT, format, args);
    va_end(args);
    chassis_error_wrap(p->err, "%u:%u", line, column);
    chassis_utf8_show(p->err->text, sizeof p->err->text);
}

/* Bytes of the white space character at `s`; 0 if it is none. */
static size_t space_len(const char *s)
{
    size_t len = *s != 0 ? chassis_utf8_len((const uint8_t *)s, strnlen(s, 4)) : 0;
    return chassis_characters_trim(chassis_view(s, len)).len == 0 ? len : 0;
}

static const char *skip_space(struct drs_parser *p, const char *s)
{
    for (;;) {
        if (s[0] == '/' && s[1] == '/') {
            s += strcspn(s, "\r\n");
        } else if (s[0] == '/' && s[1] == '*') {
            const char *end = strstr(s + 2, "*/");
            if (end == NULL) {
                drs_parse_fail(p, chassis_view(s, 0), "this comment has no end");
                return s;
            }
            s = end + 2;
        } else if (space_len(s) != 0) {
            s += space_len(s);
        } else {
            return s;
        }
    }
}

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static const char *word_end(const char *s)
{
    while (is_digit(*s) || *s == '_' || ((*s | 0x20) >= 'a' && (*s | 0x20) <= 'z') ||
           ((uint8_t)*s >= 0x80 && space_len(s) == 0)) {
        s++;
    }
    return s;
}

/* Letters behind it belong to it, and make it wrong. */
static const char *number_end(const char *s)
{
    s += strspn(s, digits);
    if (*s == '.' && is_digit(s[1])) {
        s += 1 + strspn(s + 1, digits);
    }
    return word_end((*s | 0x20) == 'e' && (s[1] == '-' || s[1] == '+') ? s + 2 : s);
}

/* Takes a backslash with u and 4 hexadecimal digits, or U and 8. Gives 0 if they are not there. */
static unsigned read_code(const char **s)
{
    size_t count = **s != '\\' ? 0 : (*s)[1] == 'u' ? 4 : (*s)[1] == 'U' ? 8 : 0;
    uint64_t code;
    if (count == 0 || !hex_number(*s + 2, count, HEX_ANY_CASE, &code)) {
        return 0;
    }
    *s += 2 + count;
    return (unsigned)code;
}

static const char *read_escape(struct drs_parser *p, const char *s, struct chassis_buf *out)
{
    static const char written[] = "\\'\"`bfnrt", meant[] = "\\'\"`\b\f\n\r\t";
    const char *simple = s[1] != 0 ? strchr(written, s[1]) : NULL, *start = s;
    if (simple != NULL) {
        chassis_buf_append(out, &meant[simple - written], 1);
        return s + 2;
    }
    unsigned code = read_code(&s);
    if (code >> 10 == 0xd800 >> 10) {
        unsigned low = read_code(&s);
        code = low >> 10 == 0xdc00 >> 10 ? 0x10000 + ((code & 0x3ff) << 10 | (low & 0x3ff)) : 0;
    }
    if (code == 0 || code > 0x10ffff || code >> 10 == 0xdc00 >> 10) {
        drs_parse_fail(p, chassis_view(start, 0),
                       "this escape is no character; write a backslash twice");
    } else {
        chassis_utf8_append(code, out);
    }
    return s;
}

/* A quote that is doubled stands for itself. */
static const char *read_quoted(struct drs_parser *p, const char *start, struct drs_token *token)
{
    struct chassis_buf content = {0};
    const char quote = *start, *s = start + 1;
    while (!p->failed && (*s != quote || s[1] == quote)) {
        if (*s == 0) {
            drs_parse_fail(p, chassis_view(start, 0), "the closing %c is missing", quote);
        } else if (*s == '\\' && quote != '`') {
            s = read_escape(p, s, &content);
        } else {
            chassis_buf_append(&content, s, 1);
            s += 1 + (*s == quote);
        }
    }
    token->kind = quote == '`' ? TOKEN_QUOTED_NAME : TOKEN_TEXT;
    token->content = chassis_arena_take(p->arena, &content);
    return s + !p->failed;
}

static struct drs_token read_token(struct drs_parser *p, const char *s)
{
    struct drs_token token = {0};
    const char *end;
    if (*s == 0 || p->failed) {
        end = s;
    } else if (strchr("'\"`", *s) != NULL) {
        end = read_quoted(p, s, &token);
    } else if (is_digit(s[*s == '.'])) {
        token.kind = TOKEN_NUMBER;
        end = number_end(s);
    } else if (word_end(s) != s) {
        token.kind = TOKEN_WORD;
        end = word_end(s);
    } else {
        token.kind = TOKEN_SYMBOL;
        end = s + 1 + drs_word_among(chassis_view(s, 2), "<> <= >= != .. || =~");
    }
    token.text = chassis_view(s, (size_t)(end - s));
    token.content = token.content.data != NULL ? token.content : token.text;
    return token;
}

void drs_lex(struct drs_parser *p)
{
    struct drs_token token = {.text = {p->text.data, 0}};
    do {
        token = read_token(p, skip_space(p, (const char *)token.text.data + token.text.len));
        p->tokens = drs_grow(p->arena, p->tokens, p->token_count, sizeof token);
        p->tokens[p->token_count++] = token;
    } while (token.kind != TOKEN_END);
}

const struct drs_token *drs_peek(const struct drs_parser *p, size_t ahead)
{
    return &p->tokens[p->failed || p->next + ahead >= p->token_count ? p->token_count - 1
                                                                     : p->next + ahead];
}

bool drs_sees(const struct drs_parser *p, size_t ahead, const char *words)
{
    const struct drs_token *token = drs_peek(p, ahead);
    return (token->kind == TOKEN_WORD || token->kind == TOKEN_SYMBOL) &&
           drs_word_among(token->text, words);
}

bool drs_sees_name(const struct drs_parser *p)
{
    const struct drs_token *token = drs_peek(p, 0);
    return token->kind == TOKEN_WORD ||
           (token->kind == TOKEN_QUOTED_NAME && token->content.len != 0);
}

bool drs_take(struct drs_parser *p, const char *words)
{
    bool seen = drs_sees(p, 0, words);
    p->next += seen;
    return seen;
}

void drs_parse_expected(struct drs_parser *p, const char *what)
{
    struct chassis_view found = drs_peek(p, 0)->text;
    found.len = chassis_characters_offset(found, SHOWN_CHARACTERS);
    if (drs_sees(p, 0, "$")) {
        drs_parse_fail(p, found, "$%.*s: parameters have no values here",
                       CHASSIS_VIEW_ARG(drs_peek(p, 1)->text));
    } else if (drs_sees(p, 0, "=~")) {
        drs_parse_fail(
            p, found,
            "=~: there are no regular expressions; use STARTS WITH, ENDS WITH or CONTAINS");
    } else if (found.len == 0) {
        drs_parse_fail(p, found, "expected %s, but the query ends", what);
    } else {
        drs_parse_fail(p, found, "expected %s, found '%.*s'", what, CHASSIS_VIEW_ARG(found));
    }
}

void drs_expect(struct drs_parser *p, const char *word)
{
    if (!drs_take(p, word)) {
        drs_parse_expected(p, chassis_arena_printf(p->arena, "'%s'", word));
    }
}

struct chassis_view drs_expect_name(struct drs_parser *p)
{
    const struct drs_token *token = drs_peek(p, 0);
    if (!drs_sees_name(p)) {
        drs_parse_expected(p, "a name");
    } else if (token->content.len > DRS_ID_BYTES_MAX) {
        drs_parse_fail(p, token->text, "a name has at most %d bytes", DRS_ID_BYTES_MAX);
    }
    p->next++;
    return token->content;
}

struct chassis_view drs_text_since(const struct drs_parser *p, struct chassis_view start)
{
    struct chassis_view last = p->failed ? start : p->tokens[p->next - 1].text;
    return chassis_view(start.data, (size_t)(last.data + last.len - start.data));
}
