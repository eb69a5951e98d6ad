/* Compares the warnings about guards with the matcher: no open way to a guarded handler is missed. */
#include "test.h"

#include "fuse/control_plane/checks/bypass.h"
#include "fuse/control_plane/match.h"

#include "json.h"
#include "random.h"

enum { SEEDS = 600, ROUTES = 4, HANDLERS_MAX = 64 };

static const char *const route_paths[] = {
    "'prefix':'/'",          "'prefix':'/a'",        "'prefix':'/a/'",     "'path_prefix':'/a'",
    "'path_prefix':'/a/b'",  "'path_prefix':'/b'",   "'path':'/a'",        "'path':'/a/b'",
    "'regex':'/a'",          "'regex':'/ab'",        "'regex':'/a/[^/]+'", "'regex':'/[^/]+/b'",
    "'regex':'/a(?:/.*)?'",  "'regex':'/a/[^/]+/c'", "'regex':'/ab?'",     "'regex':'/a/b|/b'",
    "'regex':'/a(?:/.*)?b'", "'regex':'/a/?b'"};
static const char *const route_conditions[] = {
    "",
    "",
    "",
    "",
    ",'methods':['GET']",
    ",'methods':['POST']",
    ",'host':'x.test'",
    ",'host':'*.test'",
    ",'header_matches':[{'name':'x-a','value':{'exact':'1'}}]",
    ",'header_matches':[{'name':'x-a','value':{'exact':'1','invert':true}}]",
    ",'query_matches':[{'name':'q','value':{'present':true}}]"};
static const char *const route_rewrites[] = {
    ",'rewrite':{'path':'/a/b'}", ",'rewrite':{'prefix':'/'}", ",'rewrite':{'prefix':'/a'}"};
static const char *const request_paths[] = {"/",    "/a",     "/a/", "/ab",  "/a/b", "/a/c",
                                            "/a/a", "/a/b/c", "/b",  "/b/a", "/b/b", "/b/a/b"};
static const char *const request_hosts[] = {"x.test", "y.test", "other"};

/* A handler is a method and a path, as the service "s" gets them. */
struct handlers {
    char names[HANDLERS_MAX][32];
    unsigned n;
};

struct world {
    struct fuse_model *model;
    char texts[ROUTES][512];
    const struct fuse_entry *entries[ROUTES];
    struct handlers guarded[ROUTES];
    unsigned n_ways;
};

static void add_random_route(struct world *w, unsigned i, struct chassis_prng *prng)
{
    const char *path = RANDOM_OF(prng, route_paths);
    const char *condition = RANDOM_OF(prng, route_conditions);
    unsigned priority = (unsigned)chassis_prng_below(prng, 3);
    bool has_guard = i == 0 || chassis_prng_chance(prng, 0.2);
    bool has_other_target = i != 0 && chassis_prng_chance(prng, 0.2);
    bool has_listener = chassis_prng_chance(prng, 0.1);
    size_t rewrite = chassis_prng_below(prng, strstr(path, "path_prefix") != NULL ? 6 : 12);
    bool rewrites = rewrite < (strstr(path, "path_prefix") != NULL ? 3 : 1);
    snprintf(w->texts[i], sizeof w->texts[i],
             "{'name':'r%u','match':{%s%s},'priority':%u,'targets':[{'service':'%s'}]%s%s%s}", i,
             path, condition, priority, has_other_target ? "t" : "s",
             has_guard ? ",'rate_limit':{'requests':1}" : "",
             has_listener ? ",'listeners':['l1']" : "", rewrites ? route_rewrites[rewrite] : "");
    fixture_put(w->model, i + 1, json_accepted(w->texts[i]));
}

static void name_handler(const struct fuse_route *route, const struct fuse_request *request,
                         char ret_name[32])
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    const char *path = fuse_rewrite(route, request->path, &arena);
    snprintf(ret_name, 32, "%s %s %.*s", route->targets[0].service, request->method,
             (int)strcspn(path, "?"), path);
    chassis_arena_fini(&arena);
}

static bool has_handler(const struct handlers *handlers, const char *name)
{
    unsigned i = 0;
    while (i < handlers->n && strcmp(handlers->names[i], name) != 0) {
        i++;
    }
    return i < handlers->n;
}

/* A guard is meant for all that its route matches, whichever route wins. */
static void note_guarded_handlers(struct world *w, const struct fuse_request *request)
{
    struct fuse_look look;
    fuse_look_init(&look, request);
    for (unsigned i = 0; i < ROUTES; i++) {
        const struct fuse_route *route = w->entries[i]->route;
        struct handlers *own = &w->guarded[i];
        if (route->filters->rate_limit.requests != 0 && fuse_look_matches(&look, route, NULL)) {
            assert_true(own->n < HANDLERS_MAX);
            name_handler(route, request, own->names[own->n]);
            own->n += !has_handler(own, own->names[own->n]);
        }
    }
    fuse_look_fini(&look);
}

/* Empties `problems` for the next use. */
static bool take_warning(struct fuse_problems *problems, const struct fuse_entry *other)
{
    bool is_named = false;
    for (unsigned i = 0; i < problems->n; i++) {
        is_named |= strcmp(problems->items[i].route, other->route->name) == 0;
    }
    problems->n = 0;
    return is_named;
}

static void check_way_is_named(const struct world *w, const struct fuse_entry *guarded,
                               const struct fuse_entry *open, const struct fuse_request *request)
{
    static struct fuse_problems problems;
    fuse_bypass_check(w->model, guarded->route->name, guarded->route, &problems);
    bool at_guarded = take_warning(&problems, open);
    fuse_bypass_check(w->model, open->route->name, open->route, &problems);
    bool at_open = take_warning(&problems, guarded);
    fuse_bypass_explain(w->model, open, request->path, &problems);
    bool is_explained = take_warning(&problems, guarded);
    if (!at_guarded || !at_open || !is_explained) {
        fail_msg("%s %s%s passes %s by %s (named: %d %d %d)\n%s\n%s\n%s\n%s", request->method,
                 request->host, request->path, guarded->route->name, open->route->name, at_guarded,
                 at_open, is_explained, w->texts[0], w->texts[1], w->texts[2], w->texts[3]);
    }
}

static void check_winners(struct world *w, const struct fuse_snapshot *snapshot,
                          const struct fuse_request *request)
{
    for (size_t k = 0; k < TEST_COUNT(random_listeners); k++) {
        const struct fuse_entry *winner = fuse_decide(snapshot, random_listeners[k], request);
        if (winner == NULL || winner->route->filters->rate_limit.requests != 0) {
            continue;
        }
        char handler[32];
        name_handler(winner->route, request, handler);
        for (unsigned i = 0; i < ROUTES; i++) {
            if (has_handler(&w->guarded[i], handler)) {
                check_way_is_named(w, w->entries[i], winner, request);
                w->n_ways++;
            }
        }
    }
}

/* Each path with each method, header and query. Three bits of `i` choose those. */
enum { REQUESTS = TEST_COUNT(request_paths) * 8 };
static void make_request(unsigned i, const char *host, struct random_request *r)
{
    snprintf(r->path, sizeof r->path, "%s%s", request_paths[i / 8], (i & 1) != 0 ? "?q=1" : "");
    r->headers[0] = (struct fuse_header){"x-a", "1"};
    r->request = (struct fuse_request){(i & 2) != 0 ? "GET" : "POST", host, r->path, r->headers,
                                       (i & 4) != 0};
}

static void every_open_way_to_a_guarded_handler_is_named(void **state)
{
    static struct world w;
    unsigned n_with_ways = 0;
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        struct chassis_prng prng;
        struct random_request r;
        chassis_prng_init(&prng, seed);
        w = (struct world){.model = fuse_model_new()};
        struct fuse_snapshot *snapshot = fuse_snapshot_new(w.model, "");
        for (unsigned i = 0; i < ROUTES; i++) {
            add_random_route(&w, i, &prng);
            w.entries[i] = fuse_model_route(w.model, (char[]){'r', (char)('0' + i), '\0'});
        }
        for (unsigned i = 0; i < REQUESTS; i++) {
            make_request(i, "", &r);
            note_guarded_handlers(&w, &r.request);
        }
        for (unsigned i = 0; i < REQUESTS * TEST_COUNT(request_hosts); i++) {
            make_request(i % REQUESTS, request_hosts[i / REQUESTS], &r);
            check_winners(&w, snapshot, &r.request);
        }
        n_with_ways += w.n_ways != 0;
        fuse_snapshot_free(snapshot);
        fuse_model_free(w.model);
    }
    assert_true(n_with_ways > SEEDS / 4);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_open_way_to_a_guarded_handler_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
