#include "fuse/control_plane/template.h"

#include <ctype.h>
#include <string.h>

#include "base/array.h"

#define WILDCARD "[^/]+"
#define MARK     "?" /* stands for a wildcard in the unescaped text; no path has it */

static bool is_one_of(const char *characters, char c)
{
    return c != '\0' && strchr(characters, c) != NULL;
}

/* `at` is the "[" of a class. Returns its "]". */
static const char *end_of_class(const char *at)
{
    for (at++; *at != ']'; at++) {
        at = *at == '[' ? strchr(at, ']') : at + (*at == '\\');
    }
    return at;
}

/* True if a "|" stands outside all groups. */
static bool has_alternatives(const char *at)
{
    for (int depth = 0; *at != '\0'; at++) {
        if (*at == '|' && depth == 0) {
            return true;
        }
        depth += (*at == '(') - (*at == ')');
        at = *at == '[' ? end_of_class(at) : at + (*at == '\\');
    }
    return false;
}

/* Copies literal characters without their escapes, and wildcards that begin a segment as MARK.
 * Returns the rest of the expression. `text` is zeroed, and as large as the expression. */
static const char *unescape(const char *at, char *text)
{
    for (size_t n = 0;; n++) {
        if (n != 0 && text[n - 1] == '/' && strncmp(at, WILDCARD, strlen(WILDCARD)) == 0) {
            text[n] = MARK[0];
            at += strlen(WILDCARD);
            continue;
        }
        bool escaped = *at == '\\';
        unsigned char c = (unsigned char)at[escaped];
        bool literal = escaped ? ispunct(c) : isgraph(c) && !is_one_of("^$.[]|()*+{}", (char)c);
        if (!literal || c == '?' || is_one_of("?*+{", at[escaped + 1])) {
            return at;
        }
        text[n] = (char)c;
        at += escaped + 1;
    }
}

static bool parse_tail(const char *rest, enum fuse_tail *ret_tail)
{
    static const struct {
        const char *text;
        enum fuse_tail tail;
    } tails[] = {{"", FUSE_TAIL_NONE},
                 {"(?:/.*)?", FUSE_TAIL_SEGMENTS},
                 {"(/.*)?", FUSE_TAIL_SEGMENTS},
                 {".*", FUSE_TAIL_ANY}};
    for (size_t i = 0; i < ARRAY_LEN(tails); i++) {
        size_t len = strlen(tails[i].text);
        if (strncmp(rest, tails[i].text, len) == 0 &&
            (rest[len] == '\0' || strcmp(rest + len, "$") == 0)) {
            *ret_tail = tails[i].tail;
            return true;
        }
    }
    return false;
}

static bool is_verb(const char *text)
{
    return text[0] == ':' && text[1] != '\0' && strchr(text + 1, ':') == NULL;
}

/* Splits a text that has a MARK. False if it is no template. */
static bool parse_segments(char *text, struct fuse_template *t, struct chassis_arena *arena)
{
    char *shape = chassis_arena_zalloc(arena, strlen(text) + 1), *end = shape;
    bool past_beginning = false;
    for (unsigned i = 0; text != NULL; i++) {
        const char *segment = strsep(&text, "/");
        bool last = text == NULL, wild = segment[0] == MARK[0];
        if (i == FUSE_TEMPLATE_SEGMENTS || (last && t->tail == FUSE_TAIL_ANY && *segment != '\0')) {
            return false;
        }
        if (wild && segment[1] != '\0') {
            if (!last || t->tail != FUSE_TAIL_NONE || !is_verb(segment + 1)) {
                return false;
            }
            t->verb = segment + 2;
        }
        past_beginning = past_beginning || wild;
        t->segments[i] = past_beginning && !wild && *segment != '\0' ? segment : NULL;
        end = stpcpy(stpcpy(end, *segment != '\0' ? "x" : ""), last ? "" : "/");
    }
    t->shape = shape;
    return true;
}

struct fuse_template fuse_template_parse(const char *pattern, struct chassis_arena *arena)
{
    if (has_alternatives(pattern)) {
        return (struct fuse_template){.beginning = ""};
    }
    char *text = chassis_arena_zalloc(arena, strlen(pattern) + 1);
    const char *rest = unescape(pattern + (pattern[0] == '^'), text);
    size_t len = strcspn(text, MARK);
    struct fuse_template t = {.beginning = chassis_arena_strndup(arena, text, len)};
    t.is_whole =
        parse_tail(rest, &t.tail) && (text[len] == '\0' || parse_segments(text, &t, arena));
    return t.is_whole ? t : (struct fuse_template){.beginning = t.beginning};
}
