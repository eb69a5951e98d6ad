/* Changes of headers, and CORS. The messages are the filters' own copy, and are normalised here. */
#include <stdlib.h>

#include "base/array.h"
#include "base/host_port.h"
#include "base/view.h"
#include "fuse/control_plane/convert/parts.h"

enum { ROUTE_BYTES_MAX = 4096, TARGET_BYTES_MAX = 1024, CORS_LIST_MAX = 64, MAX_AGE_S = 5 };

/* The entries of `add` have the same members. */
typedef ROUTING(HeaderChanges__SetEntry) entry;

static char *lower(struct fuse_converting *c, const char *text)
{
    return (char *)(uintptr_t)fuse_convert_lower(c, text);
}

const char *fuse_check_changed_header(const char *name)
{
    static const char *const framing[] = {"content-length", "upgrade", "x-draft-proxy",
                                          "x-fuse-instance"};
    if (strcmp(name, "host") == 0) {
        return "is not changed as a header: use rewrite.host";
    }
    if (*name == ':') {
        return "is no header: use rewrite";
    }
    return fuse_list_admits(framing, ARRAY_LEN(framing), name) ? "is the proxy's own to write"
                                                               : fuse_check_header(name);
}

const char *fuse_check_header_value(const char *value)
{
    size_t len = strlen(value);
    if (len == 0) {
        return "is empty: give a value";
    }
    return value[0] == ' ' || value[len - 1] == ' ' ? "has a space at its end: leave it out"
                                                    : fuse_check_header_text(value);
}

/* The headers that one HeaderChanges has named so far. */
struct named {
    const char *field;
    const char *names[3 * FUSE_LIST_MAX];
    unsigned n;
    size_t bytes;
};

static void name_header(struct fuse_converting *c, struct named *named, const char *field,
                        const char *name)
{
    if (fuse_convert_fine(c, field, name, fuse_check_changed_header(name)) && named->n != 0 &&
        fuse_list_admits(named->names, named->n, name)) {
        fuse_problem_error(c->problems, field, "'%.64s' is changed twice: name a header once",
                           name);
    }
    named->names[named->n++] = name;
    named->bytes += strlen(name);
}

static int by_key(const void *a, const void *b)
{
    return strcmp((*(entry *const *)a)->key, (*(entry *const *)b)->key);
}

/* A map has no order, so it is sorted: equal routes must have equal bytes. */
static const struct fuse_header *convert_entries(struct fuse_converting *c, struct named *named,
                                                 const char *kind, entry **entries,
                                                 size_t n_entries, unsigned *ret_n)
{
    const char *field = chassis_arena_printf(c->arena, "%s.%s", named->field, kind);
    unsigned n = *ret_n = fuse_convert_count(c, field, n_entries);
    struct fuse_header *headers = chassis_arena_zalloc(c->arena, (n + 1) * sizeof *headers);
    for (unsigned i = 0; i < n; i++) {
        entries[i]->key = lower(c, entries[i]->key);
    }
    if (n > 1) {
        qsort(entries, n, sizeof *entries, by_key);
    }
    for (unsigned i = 0; i < n; i++) {
        const char *wrong = fuse_check_header_value(entries[i]->value);
        name_header(c, named, field, entries[i]->key);
        if (wrong != NULL) { /* not quoted: it may be a secret */
            fuse_problem_error(c->problems, field, "the value of '%.64s' %s", entries[i]->key,
                               wrong);
        }
        named->bytes += strlen(entries[i]->value);
        headers[i] = (struct fuse_header){entries[i]->key, entries[i]->value};
    }
    return headers;
}

static struct fuse_header_changes convert_changes(struct fuse_converting *c, const char *field,
                                                  ROUTING(HeaderChanges) * m, size_t bytes_max)
{
    struct fuse_header_changes to = {0};
    struct named named = {.field = field};
    if (m == NULL) {
        return to;
    }
    to.set = convert_entries(c, &named, "set", m->set, m->n_set, &to.n_set);
    to.add = convert_entries(c, &named, "add", (entry **)m->add, m->n_add, &to.n_add);
    const char *list = chassis_arena_printf(c->arena, "%s.remove", field);
    to.n_remove = fuse_convert_count(c, list, m->n_remove);
    to.remove = (const char *const *)m->remove;
    for (unsigned i = 0; i < to.n_remove; i++) {
        m->remove[i] = lower(c, m->remove[i]);
        const char *at = fuse_convert_field(c, list, i, "");
        name_header(c, &named, at, m->remove[i]);
        /* Without it, a service would take the callers of a proxy on its machine for operators. */
        if (strcmp(m->remove[i], "x-forwarded-for") == 0) {
            fuse_problem_error(c->problems, at, "'x-forwarded-for' is the proxy's own to write");
        }
    }
    if (named.bytes > bytes_max) {
        fuse_problem_error(c->problems, field, "has %zu bytes, at most %zu are allowed",
                           named.bytes, bytes_max);
    }
    return to;
}

/* Without a forwarding header, a service would take the proxy for an operator of its own machine. */
static struct fuse_header_changes convert_of_request(struct fuse_converting *c, const char *field,
                                                     ROUTING(HeaderChanges) * m, size_t bytes_max)
{
    struct fuse_header_changes to = convert_changes(c, field, m, bytes_max);
    if (to.n_remove != 0 && fuse_list_admits(to.remove, to.n_remove, "x-forwarded-for")) {
        fuse_problem_error(
            c->problems, chassis_arena_printf(c->arena, "%s.remove", field),
            "x-forwarded-for marks a request as not local: set it to 'unknown' instead");
    }
    return to;
}

void fuse_convert_header_changes(struct fuse_converting *c, NET(Route) * m,
                                 struct fuse_filters *filters)
{
    filters->headers.request =
        convert_of_request(c, "request_headers", m->request_headers, ROUTE_BYTES_MAX);
    filters->headers.response =
        convert_changes(c, "response_headers", m->response_headers, ROUTE_BYTES_MAX);
    struct fuse_headers *of = chassis_arena_zalloc(c->arena, (m->n_targets + 1) * sizeof *of);
    for (size_t i = 0; i < m->n_targets; i++) {
        of[i].request =
            convert_of_request(c, fuse_convert_field(c, "targets", i, "request_headers"),
                               m->targets[i]->request_headers, TARGET_BYTES_MAX);
        of[i].response = convert_changes(c, fuse_convert_field(c, "targets", i, "response_headers"),
                                         m->targets[i]->response_headers, TARGET_BYTES_MAX);
        if (fuse_changes_any(&of[i].request) || fuse_changes_any(&of[i].response) ||
            fuse_target_has_action(m->targets[i])) {
            filters->of_targets = of;
        }
    }
}

/* ---- CORS ---- */

/* Browsers leave out the usual port. */
static const char *convert_origin(struct fuse_converting *c, const char *field, const char *given)
{
    const char *text = lower(c, given);
    bool tls = strncmp(text, "https://", 8) == 0;
    struct host_port at;
    if (strcmp(text, "*") == 0) {
        return text;
    }
    if ((!tls && strncmp(text, "http://", 7) != 0) ||
        !host_port_split(chassis_view_str(text + 7 + tls), &at) || (at.has_port && at.port == 0) ||
        (at.bracketed ? !fuse_is_ip(at.host) : fuse_check_host(at.host) != NULL)) {
        fuse_convert_fine(c, field, given,
                          "is no origin: write '*', or 'https://host[:port]' without a path");
        return text;
    }
    return at.port == (tls ? 443 : 80)
               ? chassis_arena_strndup(c->arena, text, (size_t)(strrchr(text, ':') - text))
               : text;
}

static const char *join(struct fuse_converting *c, const char *field, char **items, size_t n,
                        const char *(*check)(const char *))
{
    enum { JOINED_MAX = 2048 };
    struct chassis_buf joined = {0};
    for (size_t i = 0; i < n && joined.len <= JOINED_MAX; i++) {
        const char *wrong = strcmp(items[i], "*") != 0 ? check(items[i])
                            : n != 1                   ? "stands for all: give it alone"
                                                       : NULL;
        fuse_convert_fine(c, fuse_convert_field(c, field, i, ""), items[i], wrong);
        chassis_buf_printf(&joined, "%s%s", i != 0 ? ", " : "", items[i]);
    }
    if (n > CORS_LIST_MAX || joined.len > JOINED_MAX) {
        fuse_problem_error(c->problems, field, "has more than %d entries or %d bytes",
                           CORS_LIST_MAX, JOINED_MAX);
    }
    const char *text = chassis_arena_text(c->arena, chassis_buf_view(&joined));
    chassis_buf_fini(&joined);
    return text;
}

void fuse_convert_cors(struct fuse_converting *c, const ROUTING(Cors) * m, struct fuse_cors *to)
{
    if (m->n_origins == 0 || m->n_origins > CORS_LIST_MAX) {
        fuse_problem_error(c->problems, "cors.origins", "has %zu entries: give 1 to %d",
                           m->n_origins, CORS_LIST_MAX);
        return;
    }
    const char **origins = chassis_arena_alloc(c->arena, m->n_origins * sizeof *origins);
    for (size_t i = 0; i < m->n_origins; i++) {
        origins[i] = convert_origin(c, fuse_convert_field(c, "cors.origins", i, ""), m->origins[i]);
    }
    to->origins = origins;
    to->n_origins = (unsigned)m->n_origins;
    to->methods = join(c, "cors.methods", m->methods, m->n_methods, fuse_check_method);
    to->headers = join(c, "cors.headers", m->headers, m->n_headers, fuse_check_header);
    to->expose_headers =
        join(c, "cors.expose_headers", m->expose_headers, m->n_expose_headers, fuse_check_header);
    to->credentials = m->credentials;
    to->max_age_s =
        m->max_age != NULL ? fuse_convert_seconds(c, "cors.max_age", m->max_age, 0) : MAX_AGE_S;
    if (to->credentials && strcmp(to->expose_headers, "*") == 0) {
        fuse_problem_error(c->problems, "cors.expose_headers",
                           "is '*', which browsers ignore with credentials: name the headers");
    }
}
