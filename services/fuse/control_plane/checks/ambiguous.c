#include "fuse/control_plane/checks/ambiguous.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/view.h"
#include "fuse/control_plane/checks/bypass.h"
#include "fuse/control_plane/checks/shadow.h"
#include "fuse/control_plane/filters.h"
#include "fuse/control_plane/template.h"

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

static bool is_malformed(const char *path)
{
    for (const char *at = path; *at != '\0' && *at != '?'; at++) {
        if (!is_visible(*at) || *at == '#' || (*at == '%' && decode(at) <= 0)) {
            return true;
        }
    }
    return false;
}

bool fuse_ambiguous_path(const char *path)
{
    for (const char *at = path; *at != '\0' && *at != '?'; at++) {
        if (is_one_of("\\;", *at) || (at[0] == '/' && at[1] == '/') ||
            (*at == '%' && is_one_of(PLAIN "\\", decode(at)))) {
            return true;
        }
    }
    return is_malformed(path);
}

/* ---- readings ---- */

/* Decodes a path into lower case, up to its query string, or up to a malformed escape. Returns where that was. */
static const char *read_path(const char *at, struct chassis_buf *out)
{
    for (; *at != '\0' && *at != '?' && (*at != '%' || decode(at) > 0); at += *at == '%' ? 3 : 1) {
        int byte = *at == '%' ? decode(at) : *at;
        chassis_buf_append_byte(out, (uint8_t)(byte == '\\' ? '/' : tolower((uint8_t)byte)));
    }
    return at;
}

struct fuse_stem fuse_ambiguous_stem(const struct fuse_route *route, struct chassis_arena *arena)
{
    const char *path = route->path;
    bool ends_segment = route->path_kind == FUSE_PATH_EXACT || fuse_route_needs_boundary(route);
    if (route->path_kind == FUSE_PATH_REGEX) {
        struct fuse_template t = fuse_template_parse(path, arena);
        path = t.beginning;
        ends_segment = t.is_whole && t.shape == NULL && t.tail != FUSE_TAIL_ANY;
    }
    struct chassis_buf text = {0};
    bool whole = *read_path(path, &text) == '\0';
    struct fuse_stem stem = {chassis_arena_text(arena, chassis_buf_view(&text)),
                             ends_segment && whole};
    chassis_buf_fini(&text);
    return stem;
}

void fuse_ambiguous_each_reading(const struct fuse_route *route,
                                 void (*each)(const char *prefix, void *data), void *data)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct fuse_stem stem = fuse_ambiguous_stem(route, &arena);
    for (int i = 0; stem.text[i] != '\0'; i++) {
        if (stem.text[i] == '/' && i != 0) {
            each(chassis_arena_printf(&arena, "%.*s;", i, stem.text), data);
        }
        if (stem.text[i] == '/') {
            each(chassis_arena_printf(&arena, "%.*s/;", i, stem.text), data);
            each(chassis_arena_printf(&arena, "%.*s//", i, stem.text), data);
        }
    }
    if (stem.ends_segment) {
        for (const char *end = "/;?"; *end != '\0'; end++) {
            each(chassis_arena_printf(&arena, "%s%c", stem.text, *end), data);
        }
    } else {
        each(stem.text, data);
    }
    chassis_arena_fini(&arena);
}

struct search {
    const char *text;
    bool found; /* a prefix of it */
};

static void compare(const char *prefix, void *data)
{
    struct search *s = data;
    s->found = s->found || strncmp(s->text, prefix, strlen(prefix)) == 0;
}

bool fuse_ambiguous_may_reach(const char *path, const struct fuse_route *route)
{
    struct chassis_buf reading = {0};
    read_path(path, &reading);
    chassis_buf_append_byte(&reading, '?');
    struct search s = {(const char *)reading.data, is_malformed(path)};
    fuse_ambiguous_each_reading(route, compare, &s);
    chassis_buf_fini(&reading);
    return s.found;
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

/* A route that answers 403 may be what closes a way around an authorization server (bypass.h), so such
 * routes count too. But no spelling avoids the prefix "/". */
enum fuse_strictness fuse_ambiguous_of_route(const struct fuse_route *route)
{
    if (!fuse_ambiguous_guards_host(route)) {
        bool takes_all = route->path_kind == FUSE_PATH_PREFIX && strcmp(route->path, "/") == 0;
        return fuse_route_keeps_out(route) && !takes_all ? FUSE_REFUSES_AMBIGUOUS
                                                         : FUSE_REFUSES_NOTHING;
    }
    const char *at = route->path_kind == FUSE_PATH_REGEX ? route->path : "";
    while (at != NULL && *at != '\0') {
        at = after_part(at);
    }
    return at != NULL ? FUSE_REFUSES_AMBIGUOUS : FUSE_REFUSES_ESCAPES;
}

/* ---- hosts ---- */

bool fuse_ambiguous_guards_host(const struct fuse_route *route)
{
    return route->closed != NULL;
}

static bool find_guard(const struct fuse_entry *entry, void *data)
{
    bool *found = data;
    *found = *found || fuse_ambiguous_guards_host(entry->route);
    return !*found;
}

bool fuse_ambiguous_host_is_guarded(const struct fuse_snapshot *snapshot, const char *host,
                                    const char *listener)
{
    bool found = false;
    fuse_snapshot_each_candidate(snapshot, host, listener, find_guard, &found);
    return found;
}

struct defence {
    fuse_defended_fn *each;
    void *data;
    const struct fuse_route *guarded; /* whose ways are being visited */
};

static void defend(const struct defence *d, const struct fuse_route *route)
{
    if (fuse_ambiguous_of_route(route) != FUSE_REFUSES_NOTHING) {
        d->each(route, d->data);
    }
}

static void defend_way(const struct fuse_route *way, void *data)
{
    const struct defence *d = data;
    struct fuse_route guarded = *way;
    guarded.filters = d->guarded->filters;
    guarded.closed = NULL; /* its path was put together, and may end within an escape */
    if (way->path_kind == FUSE_PATH_REGEX || d->guarded->path_kind == FUSE_PATH_REGEX ||
        !fuse_path_covers(d->guarded, way)) {
        defend(d, &guarded);
    }
}

/* Any route may stand in such a way, also a redirect or one to another target. An ambiguous path would
 * miss that route and reach the target. */
static void defend_ways(struct defence *d, const struct fuse_route *guarded,
                        const struct fuse_route *open)
{
    const struct fuse_filters *g = guarded->filters, *o = open->filters;
    if ((g->auth != NULL && o->auth == NULL) || (g->n_allowed != 0 && o->n_allowed == 0)) {
        d->guarded = guarded;
        fuse_bypass_each_way(guarded, open, defend_way, d);
    }
}

/* A substitute or a closed form has no targets and no rewrite, so any open route may be a way to what
 * it guards. Then all paths are defended. */
static void defend_unknown_ways(const struct defence *d, const struct fuse_route *const *routes,
                                size_t n)
{
    const struct fuse_route *withheld = NULL;
    bool any_open = false;
    for (size_t i = 0; i < n; i++) {
        if (routes[i]->closed == NULL) {
            any_open = any_open || routes[i]->n_targets != 0;
        } else if (!fuse_route_has_access_control(routes[i])) {
            withheld = routes[i];
        }
    }
    if (withheld != NULL && any_open) {
        struct fuse_route all = *withheld;
        all.path_kind = FUSE_PATH_PREFIX;
        all.path = "/";
        defend(d, &all);
    }
}

void fuse_ambiguous_each_defended(const struct fuse_route *const *routes, size_t n,
                                  fuse_defended_fn *each, void *data)
{
    struct defence d = {.each = each, .data = data};
    defend_unknown_ways(&d, routes, n);
    for (size_t i = 0; i < n; i++) {
        defend(&d, routes[i]);
        bool rewrites = fuse_bypass_rewrites(routes[i]);
        for (size_t k = 0; rewrites && k < n; k++) {
            defend_ways(&d, routes[i], routes[k]);
            if (fuse_route_has_access_control(routes[k]) && !fuse_bypass_rewrites(routes[k])) {
                defend_ways(&d, routes[k], routes[i]);
            }
        }
    }
}

struct routes {
    const struct fuse_route **items;
    size_t n, cap;
};

static bool collect(const struct fuse_entry *entry, void *data)
{
    struct routes *r = data;
    r->items = array_grow(r->items, &r->cap, r->n + 1, sizeof(void *));
    r->items[r->n++] = entry->route;
    return true;
}

void fuse_ambiguous_each_defended_of_host(const struct fuse_snapshot *snapshot, const char *host,
                                          const char *listener, fuse_defended_fn *each, void *data)
{
    struct routes routes = {0};
    fuse_snapshot_each_candidate(snapshot, host, listener, collect, &routes);
    fuse_ambiguous_each_defended(routes.items, routes.n, each, data);
    free(routes.items);
}

static const char *refusal_of(const struct fuse_route *route, const char *path)
{
    if (fuse_ambiguous_path(path) && fuse_ambiguous_may_reach(path, route)) {
        return "the host has a route with external_auth or allow_addresses, and the path is "
               "ambiguous: a target could "
               "read it as that of a guarded route";
    }
    if (fuse_ambiguous_of_route(route) == FUSE_REFUSES_ESCAPES &&
        path[strcspn(path, "%?")] == '%' && fuse_ambiguous_may_reach(path, route)) {
        return "the path has '%', and begins like a guarded route whose regular "
               "expression could miss an encoded character";
    }
    struct search spelling = {.text = path};
    fuse_ambiguous_each_spelling(route, compare, &spelling);
    return spelling.found ? "the path begins like that of a guarded route, but is "
                            "percent-encoded in another way"
                          : NULL;
}

struct refusal {
    const char *path, *why;
};

static void find_refusal(const struct fuse_route *route, void *data)
{
    struct refusal *r = data;
    r->why = r->why != NULL ? r->why : refusal_of(route, r->path);
}

const char *fuse_ambiguous_refusal(const struct fuse_snapshot *snapshot, const char *host,
                                   const char *listener, const char *path)
{
    struct refusal r = {.path = path};
    if (fuse_ambiguous_host_is_guarded(snapshot, host, listener)) {
        fuse_ambiguous_each_defended_of_host(snapshot, host, listener, find_refusal, &r);
    }
    return r.why;
}
