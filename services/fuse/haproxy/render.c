#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/hash.h"
#include "fuse/control_plane/dots.h"
#include "fuse/haproxy/auth.h"
#include "fuse/haproxy/automatic.h"
#include "fuse/haproxy/choice.h"
#include "fuse/haproxy/claims.h"
#include "fuse/haproxy/deadline.h"
#include "fuse/haproxy/early_answer.h"
#include "fuse/haproxy/files.h"
#include "fuse/haproxy/filters.h"
#include "fuse/haproxy/guards.h"
#include "fuse/haproxy/handover.h"
#include "fuse/haproxy/lookup.h"
#include "fuse/haproxy/no_answer.h"
#include "fuse/haproxy/pools.h"
#include "fuse/haproxy/releases.h"
#include "fuse/haproxy/render.h"
#include "fuse/haproxy/report.h"

static const char description_start[] = "fuse structure ";
enum { OWN_FILES = 200 };       /* of HAProxy: listeners, sockets, checks */
enum { CONNECTIONS_MIN = 100 }; /* HAProxy does not start without files for so many */
enum { BACKLOG = 65535 };       /* of a listener; the kernel lowers it to its own limit */
enum { BUFFER_BYTES = 16384, BUFFER_SPARE_BYTES = 8192, RESERVE_BYTES = 1024 };

/* Requests and tunnels have no time limit; TCP keep-alive detects dead peers. Headers and idle
 * connections do time out, so that a replaced worker can exit. Such a worker still takes the next
 * request on an open connection (handover.h). */
static const char defaults[] = "defaults\n"
                               "    mode http\n"
                               "    option redispatch 1\n"
                               "    option idle-close-on-response\n"
                               "    option tcpka\n"
                               "    clitcpka-idle 30s\n"
                               "    clitcpka-intvl 10s\n"
                               "    clitcpka-cnt 3\n"
                               "    srvtcpka-idle 30s\n"
                               "    srvtcpka-intvl 10s\n"
                               "    srvtcpka-cnt 3\n"
                               "    http-reuse safe\n"
                               "    retries 3\n"
                               "    retry-on conn-failure\n"
                               "    timeout connect 5s\n"
                               "    timeout client 24d\n"
                               "    timeout server 24d\n"
                               "    timeout tunnel 24d\n"
                               "    timeout queue 30s\n"
                               "    timeout http-request 30s\n"
                               "    timeout http-keep-alive 1m\n"
                               "    timeout check 5s\n"
                               ".if version_atleast(2.9)\n"
                               "    timeout client-hs 30s\n"
                               ".endif\n";

/* Without abortonclose, HAProxy notices that a client has left only when it has data for it. The
 * option is not reliable in a backend: the frontend must know it too. From 3.3 on it is the default. */
static void write_defaults(const struct fuse_plan_options *options, struct chassis_buf *out)
{
    chassis_buf_append_str(out, defaults);
    chassis_buf_printf(out, "    %soption abortonclose\n\n",
                       options->allows_half_close ? "no " : "");
}

/* A gRPC call gets UNIMPLEMENTED. HAProxy gives an answer without a body no content type. */
static void write_no_route(struct chassis_buf *out)
{
    chassis_buf_append_str(
        out, "backend none\n"
             "    http-request return status 200 hdr grpc-status 12 hdr grpc-message 'no route'"
             " if { req.fhdr(content-type) -m reg '^application/grpc(?:\\+|$)' }\n");
    fuse_early_answer_return("status 404 content-type text/plain string \"no route\\n\"", "", out);
    chassis_buf_append_str(
        out,
        "    http-after-response set-header content-type application/grpc if { status 200 }\n\n");
}

struct render {
    const struct fuse_plan_options *options;
    struct fuse_plan *plan;
    struct chassis_buf frontends;
    struct fuse_logins logins;
    struct chassis_buf upheld;        /* the present route's lines for the guards of others */
    struct fuse_host_guards guards;   /* of the present host */
    struct fuse_lookup_route *routes; /* likewise */
    unsigned n_routes;
    size_t cap;
    struct fuse_texts limited; /* the routes that have their table of rates */
    struct chassis_buf tables;
    unsigned n_splits;
    bool has_second_pass;
    /* of the present listener */
    const char *listener;
    const char
        *plain; /* what selects the routes for plain HTTP, if HTTPS comes here too; or NULL */
    struct fuse_entrance entrance;
    struct chassis_buf splits; /* see choice.h */
    unsigned widest;
    unsigned number;
    struct fuse_texts timed; /* the backends that have their first pass */
    struct chassis_buf first_passes;
    struct fuse_lookup lookup;
};

static const char *backend_of(struct render *r, const struct fuse_route *route,
                              const struct fuse_headers *of_target)
{
    const struct fuse_backend *backend = fuse_backends_of_route(
        &r->plan->backends, route, of_target, &r->entrance, chassis_buf_view(&r->upheld));
    bool is_new = false;
    if (backend->timeout_ms != 0) {
        r->has_second_pass = true;
        fuse_texts_put(&r->timed, chassis_view_str(backend->name), 0, &is_new);
    }
    if (is_new) {
        fuse_deadline_backend(r->options->directory, r->number, backend, &r->first_passes);
    }
    return backend->name;
}

/* Gives each target a backend of its own, and draws one for each request. Returns the split's name. */
static const char *split_of(struct render *r, const struct fuse_route *route)
{
    const struct fuse_headers *of_targets = route->filters->of_targets;
    const char *name = chassis_arena_printf(&r->plan->arena, "s-%u", ++r->n_splits);
    uint64_t total = 0, sum = 0;
    for (unsigned i = 0; i < route->n_targets; i++) {
        total += route->targets[i].weight;
    }
    chassis_buf_printf(&r->splits, "%s ", name);
    r->widest = route->n_targets > r->widest ? route->n_targets : r->widest;
    for (unsigned i = 0; i < route->n_targets && sum < total; i++) {
        struct fuse_route one = *route;
        struct fuse_filters filters = fuse_filters_of_target(route->filters, i);
        one.filters = &filters;
        one.targets = &route->targets[i];
        one.n_targets = !fuse_target_is_answered(route->filters, i);
        sum += one.targets->weight;
        if (one.targets->weight != 0) {
            chassis_buf_printf(&r->splits, "%llu/%s/",
                               (unsigned long long)(sum * FUSE_DRAWS / total),
                               backend_of(r, &one, of_targets != NULL ? &of_targets[i] : NULL));
        }
    }
    chassis_buf_append_byte(&r->splits, '\n');
    return name;
}

/* NULL if the configuration goes without it. */
static const struct fuse_route *get_shown_route(const struct render *r,
                                                const struct fuse_entry *entry)
{
    bool is_hidden = r->options->hidden != NULL && r->options->hidden(entry, r->options->data);
    return is_hidden ? entry->route->closed : entry->route;
}

static bool add_guard(const struct fuse_entry *entry, void *data)
{
    struct render *r = data;
    struct fuse_entry shown = *entry;
    shown.route = get_shown_route(r, entry);
    if (shown.route != NULL) {
        fuse_host_guards_add(&r->guards, &shown);
    }
    return true;
}

static void write_upheld(struct render *r, const struct fuse_entry *entry)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    fuse_guards_write_wrong_cases(fuse_wrong_case_list(&r->guards, entry, &arena), &r->upheld);
    fuse_guards_write_removals(fuse_logins_list_removed(&r->logins, entry->route, &arena),
                               &r->upheld);
    chassis_arena_fini(&arena);
}

static bool add_route(const struct fuse_entry *entry, void *data)
{
    struct render *r = data;
    const struct fuse_route *route = get_shown_route(r, entry);
    if (route == NULL) {
        return true;
    }
    chassis_buf_clear(&r->upheld);
    if (route == entry->route) {
        write_upheld(r, entry);
    }
    bool split = route->strict_weights || route->filters->of_targets != NULL, is_new = false;
    r->routes = array_grow(r->routes, &r->cap, r->n_routes + 1, sizeof *r->routes);
    r->routes[r->n_routes++] =
        (struct fuse_lookup_route){route, split ? split_of(r, route) : backend_of(r, route, NULL)};
    if (route->filters->rate_limit.requests != 0) {
        fuse_texts_put(&r->limited, chassis_view_str(route->name), 0, &is_new);
    }
    if (is_new) {
        fuse_filters_write_table(route, &r->tables);
    }
    return true;
}

static void collect_routes(struct render *r, const char *host, const char *listener)
{
    r->n_routes = 0;
    fuse_snapshot_each_candidate(r->options->snapshot, host, listener, add_guard, r);
    fuse_snapshot_each_candidate(r->options->snapshot, host, listener, add_route, r);
    fuse_host_guards_fini(&r->guards);
}

static bool add_host(const char *host, void *data)
{
    struct render *r = data;
    collect_routes(r, host, r->listener);
    for (unsigned i = 0; i < r->n_routes; i++) {
        r->plan->n_routes += strcmp(r->routes[i].route->host, host) == 0;
    }
    if (fuse_lookup_add_host(&r->lookup, host, r->routes, r->n_routes) && r->plain != NULL) {
        collect_routes(r, host, r->plain);
        fuse_lookup_add_next(&r->lookup, r->routes, r->n_routes);
    }
    return true;
}

static void write_arrival(struct render *r, const struct fuse_socket_listener *listener,
                          unsigned number)
{
    if (r->options->reports || listener->access_log != NULL) {
        fuse_report_frontend(number, listener->access_log != NULL, &r->frontends);
    }
    fuse_claims_write_arrival(listener, &r->frontends);
}

static void write_refusals(const struct fuse_socket_listener *listener, struct chassis_buf *out)
{
    if (listener->header_bytes_max != 0) {
        chassis_buf_printf(out,
                           "    http-request return status 431 if !" FUSE_SECOND_PASS
                           " { req.hdrs,length gt %u }\n",
                           (unsigned)listener->header_bytes_max);
    }
    chassis_buf_printf(out, "    " FUSE_RULE_REFUSE " if { path -m reg '%s' }\n",
                       FUSE_DOTS_BEFORE FUSE_DOTS "(?:" FUSE_DOTS_AFTER "|$)");
}

static void write_default(struct render *r)
{
    fuse_handover_choice(r->number, &r->frontends);
    if (r->entrance.https_port == 0) {
        chassis_buf_append_str(&r->frontends, "    default_backend none\n\n");
        return;
    }
    if (r->plain != NULL) {
        chassis_buf_append_str(&r->frontends, "    use_backend none if " FUSE_IS_HTTPS "\n");
    }
    struct fuse_redirect redirect = fuse_redirect_to_https(&r->entrance);
    chassis_buf_printf(&r->frontends, "    default_backend https-f%u\n\nbackend https-f%u\n",
                       r->number, r->number);
    fuse_filters_write_redirect(&redirect, &r->entrance, &r->frontends);
    chassis_buf_append_byte(&r->frontends, '\n');
}

static int write_frontend(struct render *r, const struct fuse_socket_listener *listener,
                          unsigned number, struct chassis_error *err)
{
    size_t before = r->frontends.len;
    chassis_buf_printf(&r->frontends, "frontend f%u\n", number);
    if (!fuse_files_write_bind(r->plan, r->options, listener, &r->frontends)) {
        r->frontends.len = before;
        return 0;
    }
    if (r->options->max_connections != 0) { /* the rest is for HAProxy's connections to itself */
        chassis_buf_printf(&r->frontends, " maxconn %u backlog %d", r->options->max_connections,
                           BACKLOG);
    }
    chassis_buf_append_byte(&r->frontends, '\n');
    chassis_buf_append_str(&r->frontends, fuse_no_answer_rules);
    fuse_deadline_frontend(r->options->directory, number, &r->frontends);
    write_arrival(r, listener, number);
    fuse_handover_frontend(r->options, number, &r->frontends);
    chassis_buf_append_str(&r->frontends, fuse_early_answer_rules);
    write_refusals(listener, &r->frontends);
    fuse_automatic_write_challenges(r->plan, r->options, &r->frontends);
    fuse_claims_write_headers(r->options->statics, &r->logins, listener, &r->frontends);
    r->number = number;
    r->listener = fuse_listener_selector(listener);
    r->plain = fuse_listener_plain_selector(listener);
    r->entrance = fuse_listener_entrance(listener);
    fuse_snapshot_each_host(r->options->snapshot, r->listener, add_host, r);
    int rc = 0;
    if (fuse_lookup_is_too_large(&r->lookup)) {
        rc = chassis_error_set(err, CHASSIS_TOO_LARGE,
                               "routes of listener '%s': more than %d rules of headers, query "
                               "parameters and regular expressions",
                               listener->name, FUSE_LOOKUP_RULES_MAX);
    } else if (r->lookup.n_hosts != 0) {
        fuse_choice_write(&(struct fuse_choice){r->plan, &r->lookup, &r->splits, r->widest,
                                                r->plain != NULL, number, &r->frontends});
    }
    write_default(r);
    fuse_handover_backend(r->options, number, &r->frontends);
    chassis_buf_clear(&r->splits);
    r->widest = 0;
    chassis_buf_append_view(&r->frontends, chassis_buf_view(&r->first_passes));
    chassis_buf_fini(&r->first_passes);
    fuse_texts_fini(&r->timed);
    r->first_passes = (struct chassis_buf){0};
    r->timed = (struct fuse_texts){0};
    fuse_lookup_fini(&r->lookup);
    r->lookup = (struct fuse_lookup){0};
    return rc;
}

static int write_frontends(struct render *r, struct chassis_error *err)
{
    const struct fuse_statics *statics = r->options->statics;
    const char *group = fuse_snapshot_group(r->options->snapshot);
    int rc = 0;
    for (unsigned i = 0; i < statics->n_listeners && rc == 0; i++) {
        const struct fuse_socket_listener *l = &statics->listeners[i];
        if (fuse_listener_in_group(l, group) && (!l->closed || l->only_automatic)) {
            rc = write_frontend(r, l, i, err);
        }
    }
    fuse_handover_probe(r->options->directory, &r->frontends);
    if (r->tables.len != 0) { /* an old worker hands its counts to the new one */
        chassis_buf_append_str(&r->frontends, "peers " FUSE_PEERS "\n    bind 'unix@");
        fuse_text_inner(&r->frontends, r->options->directory);
        chassis_buf_append_str(&r->frontends, "/peers.sock' mode 600\n    server fuse\n\n");
        chassis_buf_append_view(&r->frontends, chassis_buf_view(&r->tables));
    }
    if (r->plan->backends.asks) {
        fuse_auth_write_frontend(r->options->directory, &r->frontends);
    }
    if (r->plan->backends.tls[0] != '\0') { /* "add server" takes only files that are loaded */
        chassis_buf_printf(&r->frontends,
                           "backend tls-files\n"
                           "    server none 127.0.0.1:1 disabled ssl verify required%s\n\n",
                           r->plan->backends.tls);
    }
    chassis_buf_append_str(&r->frontends, FUSE_POOL_TABLE);
    write_no_route(&r->frontends);
    return rc;
}

static int by_backend_name(const void *a, const void *b)
{
    const struct fuse_backend *const *x = a, *const *y = b;
    return strcmp((*x)->name, (*y)->name);
}

/* Appends the client to X-Forwarded-For, after the route's changes. The result is one line, because many
 * applications read only the first. Several lines are cut out of the header block and joined.
 * The last condition only saves work, and a balancer nearly always sends the header. */
static const char name_client[] =
    "    option forwardfor if-none\n"
    "    http-request set-header x-forwarded-for '%[req.hdrs,"
    "regsub(\"(?:x-forwarded-for: ([^\\r]*)|[^\\r]*)\\r\\n\",\"\\1,\",g),"
    "regsub(\",[, ]*\",\", \",g),ltrim(\", \"),rtrim(\", \")]'"
    " if { req.fhdr_cnt(x-forwarded-for) gt 1 }\n"
    "    http-request replace-header x-forwarded-for .* '\\0, %[src]'"
    " if " FUSE_IS_BALANCER " || { req.fhdr(x-forwarded-for) -m found }\n";

static void write_backends(struct render *r, struct chassis_buf *structure, struct chassis_buf *out)
{
    struct fuse_plan *plan = r->plan;
    const struct fuse_model *model = fuse_snapshot_model(r->options->snapshot);
    if (plan->backends.n > 1) {
        qsort(plan->backends.items, plan->backends.n, sizeof *plan->backends.items,
              by_backend_name);
    }
    plan->servers = chassis_base_zalloc((plan->backends.n + 1) * sizeof *plan->servers);
    for (unsigned i = 0; i < plan->backends.n; i++) {
        const struct fuse_backend *backend = plan->backends.items[i];
        struct fuse_plan_servers *servers = &plan->servers[i];
        servers->n = fuse_backend_servers(backend, model, &plan->arena, &servers->items);
        chassis_buf_printf(structure, "%s %s\n", backend->name, backend->head);
        chassis_buf_printf(out, "backend %s\n" FUSE_RULE_SKIP_ADDED "%s%s", backend->name,
                           backend->head, backend->names_client ? name_client : "");
        fuse_releases_write_rules(backend, servers, out);
        for (unsigned s = 0; s < servers->n; s++) {
            chassis_buf_printf(out, "    server %s ", servers->items[s].name);
            fuse_backend_server_text(backend, &servers->items[s], FUSE_POOL_OPTION_ANY, out);
            chassis_buf_append_byte(out, '\n');
        }
        chassis_buf_append_byte(out, '\n');
    }
}

static void write_global(struct render *r, struct chassis_buf *out)
{
    /* No script uses httpclient. To verify, it would read all the system's CAs at each reload.
     * The cache of matches costs more than our few regular expressions do. */
    chassis_buf_append_str(out, "# Made by Fuse, which replaces it when routes change.\n"
                                "global\n"
                                "    default-path config\n"
                                "    noreuseport\n"
                                "    tune.pattern.cache-size 0\n"
                                "    httpclient.ssl.verify none\n"
                                "    ssl-default-bind-options ssl-min-ver TLSv1.2\n"
                                "    stats socket '");
    fuse_text_inner(out, r->options->directory);
    chassis_buf_append_str(out, "/" FUSE_PLAN_RUNTIME_SOCKET
                                "' mode 600 level admin expose-fd listeners\n"
                                "    stats timeout 1m\n" FUSE_POOL_GLOBAL);
    if (r->plan->backends.tls[0] != '\0') { /* default-path does not hold for a server's crt */
        chassis_buf_append_str(out, "    crt-base ");
        fuse_text_word(out, r->options->directory);
        chassis_buf_append_byte(out, '\n');
    }
    if (r->tables.len != 0) { /* with more tables than that, an old worker may never end */
        chassis_buf_append_str(out, "    localpeer fuse\n"
                                    "    tune.peers.max-updates-at-once 1000000\n");
    }
    if (r->plan->backends.asks) {
        fuse_files_write_script(r->plan, r->options->directory, "auth", fuse_auth_script(), out);
    }
    if (r->plan->backends.limits_bodies) {
        fuse_files_write_script(r->plan, r->options->directory, "body_limit", fuse_guards_script(),
                                out);
    }
    fuse_files_write_script(r->plan, r->options->directory, "early_answer",
                            fuse_early_answer_script(), out);
    fuse_handover_write_global(r->plan, r->options->directory, out);
    fuse_no_answer_write_global(r->plan, r->options->directory, out);
    fuse_report_global(out);
    uint32_t buffer = BUFFER_BYTES, room = r->plan->backends.room;
    buffer = r->plan->backends.buffer > buffer ? r->plan->backends.buffer : buffer;
    for (unsigned i = 0; i < r->options->statics->n_listeners; i++) {
        uint32_t needed = r->options->statics->listeners[i].header_bytes_max + BUFFER_SPARE_BYTES;
        buffer = needed > buffer ? needed : buffer;
    }
    if (buffer + room != BUFFER_BYTES) {
        chassis_buf_printf(out, "    tune.bufsize %u\n    tune.maxrewrite %u\n",
                           (unsigned)(buffer + room), (unsigned)(RESERVE_BYTES + room));
    }
    if (r->options->max_connections != 0) {
        /* One file for the client and one for the server, in each pass. maxconn would refuse to start
         * where fewer files may be open. */
        unsigned passes = 1u + r->has_second_pass + r->plan->backends.asks;
        unsigned n = passes * r->options->max_connections;
        chassis_buf_printf(out, "    fd-hard-limit %u\n",
                           2 * (n > CONNECTIONS_MIN ? n : CONNECTIONS_MIN) + OWN_FILES);
    }
}

/* Writes the backends' sections last. The description ends the global section, because it contains
 * the structure hash, which covers everything else. */
static void put_together(struct render *r)
{
    struct fuse_plan *plan = r->plan;
    struct chassis_buf structure = {0}, backends = {0}, *out = &plan->config;
    write_backends(r, &structure, &backends);
    fuse_automatic_write_listeners(r->options->statics, fuse_snapshot_group(r->options->snapshot),
                                   out);
    write_global(r, out);
    chassis_buf_append_view(&structure, chassis_buf_view(out));
    chassis_buf_append_view(&structure, chassis_buf_view(&r->frontends));
    write_defaults(r->options, &structure);
    plan->structure = chassis_fnv1a(structure.data, structure.len);
    plan->structure += plan->structure == 0; /* 0 = none */
    chassis_buf_printf(out, "    description '%s%016llx'\n\n", description_start,
                       (unsigned long long)plan->structure);
    write_defaults(r->options, out);
    chassis_buf_append_view(out, chassis_buf_view(&r->frontends));
    chassis_buf_append_view(out, chassis_buf_view(&backends));
    chassis_buf_fini(&backends);
    chassis_buf_fini(&structure);
}

int fuse_plan_new(const struct fuse_plan_options *options, struct fuse_plan **ret_plan,
                  struct chassis_error *err)
{
    struct fuse_plan *plan = chassis_base_zalloc(sizeof *plan);
    struct render r = {.options = options, .plan = plan};
    chassis_arena_init(&plan->arena, NULL, 0, 0);
    fuse_backends_init(&plan->backends);
    plan->backends.tls = fuse_files_of_upstream(plan, &options->statics->upstream);
    plan->backends.directory = options->directory;
    plan->revision = fuse_model_revision(fuse_snapshot_model(options->snapshot));
    fuse_logins_init(&r.logins, fuse_snapshot_model(options->snapshot));
    int rc = write_frontends(&r, err);
    if (rc == 0) {
        put_together(&r);
        *ret_plan = plan;
    } else {
        fuse_plan_free(plan);
    }
    fuse_logins_fini(&r.logins);
    chassis_buf_fini(&r.upheld);
    fuse_texts_fini(&r.limited);
    chassis_buf_fini(&r.tables);
    chassis_buf_fini(&r.splits);
    chassis_buf_fini(&r.frontends);
    free(r.routes);
    return rc;
}

void fuse_plan_versions_fini(struct fuse_plan_versions *versions)
{
    for (unsigned i = 0; i < versions->n; i++) {
        fuse_route_unref(versions->items[i].route);
    }
    free(versions->items);
    *versions = (struct fuse_plan_versions){0};
}

void fuse_plan_free(struct fuse_plan *plan)
{
    if (plan == NULL) {
        return;
    }
    for (unsigned i = 0; i < plan->n_files; i++) {
        chassis_buf_fini(&plan->files[i].content);
    }
    free(plan->files);
    fuse_texts_fini(&plan->file_names);
    free(plan->servers);
    fuse_plan_versions_fini(&plan->versions);
    chassis_buf_fini(&plan->config);
    fuse_backends_fini(&plan->backends);
    chassis_arena_fini(&plan->arena);
    free(plan);
}

uint64_t fuse_plan_structure_of(const char *description)
{
    const char *at = strstr(description, description_start);
    return at != NULL ? strtoull(at + sizeof description_start - 1, NULL, 16) : 0;
}
