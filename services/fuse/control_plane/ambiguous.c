#include "fuse/control_plane/ambiguous.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define MARKS "-._~/"
/* The characters that have one spelling in a path that is not ambiguous. */
#define PLAIN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789" MARKS

static bool is_one_of(const char *characters, int c)
{
    return c != '\0' && strchr(characters, c) != NULL;
}

static bool is_visible(int c)
{
    return c > ' ' && c <= '~';
}

/* The byte that the escape at `at` stands for; -1 if it is malformed. */
static int decode(const char *at)
{
    return isxdigit((unsigned char)at[1]) && isxdigit((unsigned char)at[2])
               ? (int)strtol((const char[]){at[1], at[2], '\0'}, NULL, 16)
               : -1;
}

bool fuse_ambiguous_path(const char *path)
{
    for (const char *at = path; *at != '\0' && *at != '?'; at++) {
        if (!is_visible(*at) || is_one_of("\\;#", *at) || (at[0] == '/' && at[1] == '/') ||
            (*at == '%' && (decode(at) <= 0 || is_one_of(PLAIN "\\", decode(at))))) {
            return true;
        }
    }
    return false;
}

/* ---- paths of routes ---- */

unsigned fuse_ambiguous_count(const char *path)
{
    unsigned n = 0;
    for (; *path != '\0'; path++) {
        n += !is_one_of(PLAIN, *path);
    }
    return n;
}

enum { SPELLINGS = 5 };

/* A byte as itself, and encoded with each digit in either case. A text stays empty if it would be
 * repeated, or would not be that byte. */
static void spell(int byte, char ret_texts[SPELLINGS][4])
{
    static const char digits[2][17] = {"0123456789ABCDEF", "0123456789abcdef"};
    int high = byte >> 4, low = byte & 15;
    for (int i = 0; i < 4; i++) {
        if ((i / 2 == 0 || high > 9) && (i % 2 == 0 || low > 9)) {
            memcpy(ret_texts[i], (const char[]){'%', digits[i / 2][high], digits[i % 2][low]}, 3);
        }
    }
    ret_texts[4][0] = (char)(is_visible(byte) && !is_one_of("%?", byte) ? byte : 0);
}

/* A prefix is the path up to the first difference, and the plain characters after that. */
void fuse_ambiguous_each_spelling(const struct fuse_route *route,
                                  void (*each)(const char *prefix, void *data), void *data)
{
    if (route->closed == NULL || route->path_kind == FUSE_PATH_REGEX) {
        return;
    }
    struct chassis_buf prefix = {0};
    for (const char *at = route->path; *(at += strspn(at, PLAIN)) != '\0';) {
        size_t len = *at == '%' ? 3 : 1;
        char texts[SPELLINGS][4] = {{0}};
        spell(*at == '%' ? decode(at) : (unsigned char)*at, texts);
        for (unsigned i = 0; i < SPELLINGS; i++) {
            if (texts[i][0] != '\0' && strncmp(texts[i], at, len) != 0) {
                chassis_buf_clear(&prefix);
                chassis_buf_printf(&prefix, "%.*s%s%.*s", (int)(at - route->path), route->path,
                                   texts[i], (int)strspn(at + len, PLAIN), at + len);
                each((const char *)prefix.data, data);
            }
        }
        at += len;
    }
    chassis_buf_fini(&prefix);
}

/* ---- regular expressions of routes: each function returns what follows a part that treats all
 * spellings alike, or NULL. The expression is valid (pattern.h). ---- */

static const char *after_repetition(const char *at)
{
    return is_one_of("*+", *at) ? at + 1 : NULL;
}

static bool is_plain_range(const char *at)
{
    unsigned char from = (unsigned char)at[0], to = (unsigned char)at[2];
    return (isdigit(from) && isdigit(to)) || (islower(from) && islower(to)) ||
           (isupper(from) && isupper(to));
}

static const char *after_class(const char *at)
{
    bool negated = at[1] == '^'; /* it must then have "%" and the digits too */
    for (at += 1 + negated; *at != ']';) {
        bool escaped = *at == '\\';
        at += escaped;
        bool range = at[1] == '-' && at[2] != ']';
        if (range ? escaped || negated || !is_plain_range(at)
                  : !is_one_of(negated   ? MARKS
                               : escaped ? MARKS "dw"
                                         : PLAIN,
                               *at)) {
            return NULL;
        }
        at += range ? 3 : 1;
    }
    return negated ? after_repetition(at + 1) : at + 1;
}

static const char *after_part(const char *at)
{
    switch (*at) {
    case '\\':
        return is_one_of(MARKS "dwAz", at[1]) ? at + 2 : NULL;
    case '.':
        return after_repetition(at + 1);
    case '[':
        return after_class(at);
    case '(':
        return at + 1 + (at[1] == '?' ? strcspn(at, ":)") : 0);
    case '{':
        return at + 1 + strcspn(at, "}");
    default:
        return is_one_of(PLAIN "|^$)*+?", *at) ? at + 1 : NULL;
    }
}

enum fuse_strictness fuse_ambiguous_of_route(const struct fuse_route *route)
{
    if (route->closed == NULL) {
        return FUSE_REFUSES_NOTHING;
    }
    const char *at = route->path_kind == FUSE_PATH_REGEX ? route->path : "";
    while (at != NULL && *at != '\0') {
        at = after_part(at);
    }
    return at != NULL ? FUSE_REFUSES_AMBIGUOUS : FUSE_REFUSES_ESCAPES;
}

/* ---- hosts ---- */

struct judgement {
    const char *path; /* NULL = none */
    enum fuse_strictness strictness;
    bool misspelled;
};

static void compare(const char *prefix, void *data)
{
    struct judgement *j = data;
    j->misspelled = j->misspelled || strncmp(j->path, prefix, strlen(prefix)) == 0;
}

static bool judge(const struct fuse_entry *entry, void *data)
{
    struct judgement *j = data;
    enum fuse_strictness strictness = fuse_ambiguous_of_route(entry->route);
    j->strictness = strictness > j->strictness ? strictness : j->strictness;
    if (j->path != NULL) {
        fuse_ambiguous_each_spelling(entry->route, compare, j);
    }
    return true;
}

enum fuse_strictness fuse_ambiguous_of_host(const struct fuse_snapshot *snapshot, const char *host,
                                            const char *listener)
{
    struct judgement j = {0};
    fuse_snapshot_each_candidate(snapshot, host, listener, judge, &j);
    return j.strictness;
}

const char *fuse_ambiguous_refusal(const struct fuse_snapshot *snapshot, const char *host,
                                   const char *listener, const char *path)
{
    struct judgement j = {.path = path};
    fuse_snapshot_each_candidate(snapshot, host, listener, judge, &j);
    if (j.strictness != FUSE_REFUSES_NOTHING && fuse_ambiguous_path(path)) {
        return "the host has a route with external_auth, and the path is ambiguous: it has '//', "
               "'\\', ';', '#', a stray '%' or a byte that is not visible ASCII, or "
               "percent-encodes "
               "NUL, a letter, a digit or one of '-._~/\\'";
    }
    if (j.strictness == FUSE_REFUSES_ESCAPES && path[strcspn(path, "%?")] == '%') {
        return "the path has '%', and the host has a route with external_auth whose regular "
               "expression could miss an encoded character";
    }
    return j.misspelled ? "the path begins like that of a route with external_auth, but is "
                          "percent-encoded in another way"
                        : NULL;
}
