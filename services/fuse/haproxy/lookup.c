#include "fuse/haproxy/lookup.h"

#include <stdio.h>
#include <stdlib.h>

#include <chassis/arena.h>

#include "base/array.h"
#include "fuse/control_plane/checks/ambiguous.h"
#include "fuse/control_plane/filters.h"

/* Templates with literals in different segments multiply the nodes. A host whose tree would have more
 * lines than this gets rules for its templates instead. */
enum { LINES_OF_A_HOST = 1000, LINES_OF_A_ROUTE = 200 };

/* A route can match only if the text of that level, with its final "?", has this prefix. Of several
 * tests of one level, one must pass. */
struct test {
    enum fuse_level level;
    const char *prefix;
    struct test *next;
};
struct candidate {
    struct test *tests;
    uint32_t levels; /* a bit for each level with a test */
    bool tests_path; /* its regular expression needs a rule */
};
/* Routes by their position in the order of precedence, ascending. */
struct indexes {
    unsigned *items, n;
    size_t cap;
};
/* The work on one virtual host. */
struct builder {
    struct fuse_lookup *lookup;
    const struct fuse_lookup_route *routes;
    struct candidate *candidates; /* one for each route */
    struct fuse_texts nodes;      /* numbers of nodes and of lists, by level and routes */
    size_t lines_left;
    struct chassis_arena arena;
};

void fuse_lookup_fini(struct fuse_lookup *lookup)
{
    struct chassis_buf *bufs[] = {&lookup->hosts,    &lookup->wild,      &lookup->tree,
                                  &lookup->guarded,  &lookup->ambiguous, &lookup->escaped,
                                  &lookup->spellings};
    for (unsigned i = 0; i < ARRAY_LEN(bufs); i++) {
        chassis_buf_fini(bufs[i]);
    }
    fuse_rule_lists_fini(&lookup->lists);
}

bool fuse_lookup_is_too_large(const struct fuse_lookup *lookup)
{
    return lookup->lists.n_rules > FUSE_LOOKUP_RULES_MAX;
}

/* ---- the tests of a route ---- */

/* A text that no request can have makes a test that never passes. */
static void add_test(struct builder *b, struct candidate *c, enum fuse_level level,
                     const char *text, const char *end)
{
    c->levels |= 1u << level;
    if (fuse_text_is_key(text) && strchr(text, '?') == NULL) {
        struct test *test = chassis_arena_alloc(&b->arena, sizeof *test);
        *test = (struct test){level, chassis_arena_printf(&b->arena, "%s%s", text, end), c->tests};
        c->tests = test;
    }
}

static void add_with_tail(struct builder *b, struct candidate *c, enum fuse_level level,
                          const char *text, enum fuse_tail tail)
{
    add_test(b, c, level, text, tail == FUSE_TAIL_ANY ? "" : "?");
    if (tail == FUSE_TAIL_SEGMENTS) {
        add_test(b, c, level, text, "/");
    }
}

static void add_expression(struct builder *b, struct candidate *c, const char *pattern,
                           bool wildcards)
{
    struct fuse_template t = fuse_template_parse(pattern, &b->arena);
    if (t.is_whole && t.shape == NULL) {
        add_with_tail(b, c, FUSE_LEVEL_PATH, t.beginning, t.tail);
        return;
    }
    add_test(b, c, FUSE_LEVEL_PATH, t.beginning, "");
    c->tests_path = !t.is_whole || !wildcards;
    if (c->tests_path) {
        return;
    }
    add_with_tail(b, c, FUSE_LEVEL_SHAPE, t.shape, t.tail);
    for (unsigned i = 0; i < FUSE_TEMPLATE_SEGMENTS; i++) {
        if (t.segments[i] != NULL) {
            add_test(b, c, (enum fuse_level)(FUSE_LEVEL_SEGMENT + i), t.segments[i], "?");
        }
    }
    if (t.verb != NULL) {
        add_test(b, c, FUSE_LEVEL_VERB, t.verb, "?");
    }
}

/* Without `wildcards`, templates that have one are left to rules. */
static struct candidate candidate_of(struct builder *b, const struct fuse_route *route,
                                     bool wildcards)
{
    struct candidate c = {0};
    if (route->path_kind == FUSE_PATH_REGEX) {
        add_expression(b, &c, route->path, wildcards);
    } else {
        add_with_tail(b, &c, FUSE_LEVEL_PATH, route->path,
                      route->path_kind == FUSE_PATH_EXACT ? FUSE_TAIL_NONE
                      : fuse_route_needs_boundary(route)  ? FUSE_TAIL_SEGMENTS
                                                          : FUSE_TAIL_ANY);
    }
    for (unsigned i = 0; i < route->n_methods; i++) {
        add_test(b, &c, FUSE_LEVEL_METHOD, route->methods[i], "?");
    }
    if (route->grpc) {
        add_test(b, &c, FUSE_LEVEL_GRPC, "g", "?");
    }
    return c;
}

/* ---- nodes ---- */

static void push(struct indexes *list, unsigned index)
{
    list->items = array_grow(list->items, &list->cap, list->n + 1, sizeof *list->items);
    list->items[list->n++] = index;
}

static int by_number(const void *a, const void *b)
{
    unsigned x = *(const unsigned *)a, y = *(const unsigned *)b;
    return x < y ? -1 : x > y;
}

/* True if a route that has passed the levels before `level` is sure to match. */
static bool is_certain(const struct builder *b, unsigned index, unsigned level)
{
    const struct candidate *c = &b->candidates[index];
    const struct fuse_route *route = b->routes[index].route;
    return c->levels >> level == 0 && !c->tests_path && route->n_headers + route->n_queries == 0;
}

/* The number that these routes have under `kind`. If they have none yet, `*counter` gives the next. */
static unsigned number_of(struct builder *b, unsigned kind, struct indexes list, unsigned *counter,
                          bool *ret_is_new)
{
    struct chassis_buf key = {0};
    chassis_buf_append(&key, &kind, sizeof kind);
    chassis_buf_append(&key, list.items, list.n * sizeof *list.items);
    unsigned number = fuse_texts_put(&b->nodes, chassis_buf_view(&key), *counter + 1, ret_is_new);
    chassis_buf_fini(&key);
    *counter += *ret_is_new;
    return number;
}

/* Names a node past the last level. A route that is sure to match is part of the name, not of the list
 * of rules, so that nodes share a list. A wrong decision at a route that keeps requests out, or at an
 * earlier one, could let a request in: those rules are strict. */
static void name_leaf(struct builder *b, struct indexes list, struct chassis_buf *name)
{
    unsigned n_strict = list.n;
    while (n_strict != 0 && !fuse_route_keeps_out(b->routes[list.items[n_strict - 1]].route)) {
        n_strict--;
    }
    const struct fuse_lookup_route *certain = NULL;
    if (list.n != 0 && is_certain(b, list.items[list.n - 1], FUSE_LEVELS)) {
        certain = &b->routes[list.items[--list.n]];
    }
    struct fuse_rule_lists *lists = &b->lookup->lists;
    bool is_new = false;
    if (list.n != 0) {
        unsigned number = number_of(b, FUSE_LEVELS + n_strict, list, &lists->n_lists, &is_new);
        chassis_buf_printf(name, "!%u//", number);
    }
    for (unsigned i = 0; is_new && i < list.n && !fuse_lookup_is_too_large(b->lookup); i++) {
        unsigned index = list.items[i];
        fuse_rule_lists_add(
            lists,
            (struct fuse_rule){&b->routes[index], b->candidates[index].tests_path, i < n_strict});
    }
    if (certain != NULL) {
        chassis_buf_printf(name, "%s/%s", certain->backend, certain->route->name);
    } else {
        chassis_buf_append_byte(name, '-');
    }
}

static void write_edges(struct builder *b, const char *node, unsigned level, struct indexes list);

/* Names the node of the routes that have passed the levels before `level`, and writes it if it is new.
 * Levels that none of them tests are skipped. */
static void name_node(struct builder *b, unsigned level, struct indexes list,
                      struct chassis_buf *name)
{
    uint32_t levels = 0;
    for (unsigned i = 0; i < list.n; i++) {
        levels |= b->candidates[list.items[i]].levels;
        list.n = is_certain(b, list.items[i], level) ? i + 1 : list.n;
    }
    while (level < FUSE_LEVELS && (levels >> level & 1) == 0) {
        level++;
    }
    if (level == FUSE_LEVELS) {
        name_leaf(b, list, name);
        return;
    }
    bool is_new = false;
    unsigned number = number_of(b, level, list, &b->lookup->n_nodes, &is_new);
    chassis_buf_printf(name, "?%u.%u:", level, number);
    if (is_new) {
        write_edges(b, (const char *)name->data, level, list);
    }
}

/* ---- edges ---- */

struct edge {
    const char *prefix;
    unsigned index;
};
struct edges {
    struct edge *items;
    unsigned n;
    size_t cap;
};

static void add_edge(struct edges *edges, const char *prefix, unsigned index)
{
    edges->items = array_grow(edges->items, &edges->cap, edges->n + 1, sizeof *edges->items);
    edges->items[edges->n++] = (struct edge){prefix, index};
}

static int by_prefix(const void *a, const void *b)
{
    return strcmp(((const struct edge *)a)->prefix, ((const struct edge *)b)->prefix);
}

/* The tests of one level, sorted. A route that has none passes with the empty prefix. */
static struct edges edges_of(const struct builder *b, unsigned level, struct indexes list)
{
    struct edges edges = {0};
    for (unsigned i = 0; i < list.n; i++) {
        const struct candidate *c = &b->candidates[list.items[i]];
        if ((c->levels >> level & 1) == 0) {
            add_edge(&edges, "", list.items[i]);
        }
        for (const struct test *test = c->tests; test != NULL; test = test->next) {
            if (test->level == level) {
                add_edge(&edges, test->prefix, list.items[i]);
            }
        }
    }
    if (edges.n > 1) {
        qsort(edges.items, edges.n, sizeof *edges.items, by_prefix);
    }
    return edges;
}

/* Writes the line of one prefix. `passed` has the tests that a text with that prefix passes. */
static void write_edge(struct builder *b, const char *node, unsigned level, const char *prefix,
                       const struct edges *passed)
{
    struct indexes list = {0};
    struct chassis_buf next = {0};
    for (unsigned i = 0; i < passed->n; i++) {
        push(&list, passed->items[i].index);
    }
    if (list.n > 1) {
        qsort(list.items, list.n, sizeof *list.items, by_number);
    }
    name_node(b, level + 1, list, &next);
    chassis_buf_printf(&b->lookup->tree, "%s%s %s\n", node, prefix, (const char *)next.data);
    b->lines_left -= b->lines_left != 0;
    chassis_buf_fini(&next);
    free(list.items);
}

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Writes a line for the empty prefix and for each one that is tested. In sorted order a text comes
 * after all its prefixes, so a stack holds the tests that it passes. */
static void write_edges(struct builder *b, const char *node, unsigned level, struct indexes list)
{
    struct edges edges = edges_of(b, level, list), passed = {0};
    const char *prefix = "";
    b->lookup->levels |= 1u << level;
    for (unsigned at = 0; prefix != NULL && b->lines_left != 0;) {
        while (passed.n != 0 && !starts_with(prefix, passed.items[passed.n - 1].prefix)) {
            passed.n--;
        }
        for (; at < edges.n && strcmp(edges.items[at].prefix, prefix) == 0; at++) {
            add_edge(&passed, prefix, edges.items[at].index);
        }
        write_edge(b, node, level, prefix, &passed);
        prefix = at < edges.n ? edges.items[at].prefix : NULL;
    }
    free(edges.items);
    free(passed.items);
}

/* False if the tree has too many lines, which only `wildcards` can cause. */
static bool write_tree(struct fuse_lookup *lookup, const struct fuse_lookup_route *routes,
                       unsigned n, bool wildcards)
{
    struct builder b = {.lookup = lookup,
                        .routes = routes,
                        .candidates = chassis_base_alloc(n * sizeof *b.candidates),
                        .lines_left =
                            wildcards ? LINES_OF_A_HOST + (size_t)n * LINES_OF_A_ROUTE : SIZE_MAX};
    struct indexes all = {0};
    char root[16];
    chassis_arena_init(&b.arena, NULL, 0, 0);
    for (unsigned i = 0; i < n; i++) {
        b.candidates[i] = candidate_of(&b, routes[i].route, wildcards);
        push(&all, i);
    }
    snprintf(root, sizeof root, "%u:", lookup->n_hosts);
    write_edges(&b, root, FUSE_LEVEL_PATH, all);
    free(all.items);
    free(b.candidates);
    fuse_texts_fini(&b.nodes);
    chassis_arena_fini(&b.arena);
    return b.lines_left != 0;
}

static void truncate_to(struct chassis_buf *buf, size_t len)
{
    if (len < buf->len) {
        buf->len = len;
        buf->data[len] = '\0';
    }
}

static void write_routes(struct fuse_lookup *lookup, const struct fuse_lookup_route *routes,
                         unsigned n)
{
    const struct fuse_lookup before = *lookup; /* for its lengths and counts */
    if (write_tree(lookup, routes, n, true)) {
        return;
    }
    truncate_to(&lookup->tree, before.tree.len);
    truncate_to(&lookup->lists.steps, before.lists.steps.len);
    truncate_to(&lookup->lists.rules, before.lists.rules.len);
    lookup->lists.n_rules = before.lists.n_rules;
    lookup->levels = before.levels;
    write_tree(lookup, routes, n, false);
}

/* ---- hosts ---- */

/* "*.a.b" is stored in `wild` as "a.b". The last 2 labels of a request's host are looked up. */
static bool add_name(struct fuse_lookup *lookup, const char *host, unsigned number)
{
    if (strcmp(host, "*") == 0) {
        lookup->any_host = number;
        return true;
    }
    if (!fuse_text_is_key(host) || host[0] == '#') {
        return false;
    }
    if (strncmp(host, "*.", 2) != 0) {
        chassis_buf_printf(&lookup->hosts, "%s %u\n", host, number);
        return true;
    }
    unsigned labels = 1;
    for (const char *dot = host + 2; (dot = strchr(dot, '.')) != NULL; dot++) {
        labels++;
    }
    if (labels >= 128) {
        return false;
    }
    lookup->wild_labels[labels / 8] |= (uint8_t)(1u << labels % 8);
    chassis_buf_printf(&lookup->wild, "%s %u\n", host + 2, number);
    return true;
}

bool fuse_lookup_add_host(struct fuse_lookup *lookup, const char *host,
                          const struct fuse_lookup_route *routes, unsigned n)
{
    if (n == 0 || !add_name(lookup, host, lookup->n_hosts + 1)) {
        return false;
    }
    fuse_lookup_add_next(lookup, routes, n);
    return true;
}

struct refusals {
    struct chassis_buf *map;
    unsigned host;
};

static void write_spelling(const char *prefix, void *data)
{
    const struct refusals *r = data;
    chassis_buf_printf(r->map, "%u:%s 1\n", r->host, prefix);
}

static void write_reading(const char *prefix, void *data)
{
    const struct refusals *r = data;
    chassis_buf_printf(r->map, "%u:", r->host);
    for (; *prefix != '\0'; prefix++) {
        chassis_buf_printf(r->map, "%02X", (uint8_t)*prefix);
    }
    chassis_buf_append_str(r->map, " 1\n");
}

static void write_defended(const struct fuse_route *route, void *data)
{
    struct fuse_lookup *l = data;
    fuse_ambiguous_each_reading(route, write_reading,
                                &(struct refusals){&l->ambiguous, l->n_hosts});
    if (fuse_ambiguous_of_route(route) == FUSE_REFUSES_ESCAPES) {
        fuse_ambiguous_each_reading(route, write_reading,
                                    &(struct refusals){&l->escaped, l->n_hosts});
    }
    fuse_ambiguous_each_spelling(route, write_spelling,
                                 &(struct refusals){&l->spellings, l->n_hosts});
}

static void write_refusals(struct fuse_lookup *l, const struct fuse_lookup_route *routes,
                           unsigned n)
{
    bool guarded = false;
    for (unsigned i = 0; i < n; i++) {
        guarded = guarded || fuse_ambiguous_guards_host(routes[i].route);
    }
    if (!guarded) {
        return;
    }
    chassis_buf_printf(&l->guarded, "%u 1\n", l->n_hosts);
    const struct fuse_route **all = chassis_base_alloc(n * sizeof(void *));
    for (unsigned i = 0; i < n; i++) {
        all[i] = routes[i].route;
    }
    fuse_ambiguous_each_defended(all, n, write_defended, l);
    free(all);
}

void fuse_lookup_add_next(struct fuse_lookup *lookup, const struct fuse_lookup_route *routes,
                          unsigned n)
{
    lookup->n_hosts++;
    if (n != 0) {
        write_refusals(lookup, routes, n);
        write_routes(lookup, routes, n);
    }
}
