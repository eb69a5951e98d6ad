#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "fuse/haproxy/live.h"
#include "fuse/haproxy/pools.h"
#include "fuse/haproxy/releases.h"

enum { GONE_MAX = 64 };

struct live_server {
    char *name;
    unsigned weight;
    bool ready; /* else in maintenance */
    bool seen;
    bool cut; /* its sessions were ended since it was ready */
};
struct live_backend {
    struct live_server *items; /* by name */
    unsigned n;
    size_t cap;
};
struct fuse_live {
    const struct fuse_plan *plan;
    struct live_backend *backends;
};

static struct live_server *add(struct live_backend *backend, unsigned at, const char *name)
{
    backend->items =
        array_grow(backend->items, &backend->cap, backend->n + 1, sizeof *backend->items);
    memmove(backend->items + at + 1, backend->items + at,
            (backend->n - at) * sizeof *backend->items);
    backend->n++;
    backend->items[at] = (struct live_server){.name = chassis_base_strdup(name)};
    return &backend->items[at];
}

/* The index of the server, or the index at which to insert it. */
static unsigned place_of(const struct live_backend *backend, const char *name, bool *ret_found)
{
    unsigned low = 0, high = backend->n;
    *ret_found = false;
    while (low < high) {
        unsigned mid = low + (high - low) / 2;
        int by = strcmp(backend->items[mid].name, name);
        if (by == 0) {
            *ret_found = true;
            return mid;
        }
        low = by < 0 ? mid + 1 : low;
        high = by < 0 ? high : mid;
    }
    return low;
}

static struct fuse_live *live_new(const struct fuse_plan *plan)
{
    struct fuse_live *live = chassis_base_zalloc(sizeof *live);
    live->plan = plan;
    live->backends = chassis_base_zalloc((plan->backends.n + 1) * sizeof *live->backends);
    return live;
}

struct fuse_live *fuse_live_of_plan(const struct fuse_plan *plan)
{
    struct fuse_live *live = live_new(plan);
    for (unsigned i = 0; i < plan->backends.n; i++) {
        for (unsigned k = 0; k < plan->servers[i].n; k++) {
            struct live_server *server = add(&live->backends[i], k, plan->servers[i].items[k].name);
            server->weight = plan->servers[i].items[k].weight;
            server->ready = true;
        }
    }
    return live;
}

void fuse_live_free(struct fuse_live *live)
{
    if (live == NULL) {
        return;
    }
    for (unsigned i = 0; i < live->plan->backends.n; i++) {
        for (unsigned k = 0; k < live->backends[i].n; k++) {
            free(live->backends[i].items[k].name);
        }
        free(live->backends[i].items);
    }
    free(live->backends);
    free(live);
}

static struct live_backend *backend_named(const struct fuse_live *live, const char *name)
{
    unsigned low = 0, high = live->plan->backends.n;
    while (low < high) {
        unsigned mid = low + (high - low) / 2;
        int by = strcmp(live->plan->backends.items[mid]->name, name);
        if (by == 0) {
            return &live->backends[mid];
        }
        low = by < 0 ? mid + 1 : low;
        high = by < 0 ? high : mid;
    }
    return NULL;
}

struct fuse_live *fuse_live_of_state(const struct fuse_plan *plan, const char *answer)
{
    enum { FORCED_MAINTENANCE = 1 }; /* of srv_admin_state */
    struct fuse_live *live = live_new(plan);
    for (const char *line = answer; line != NULL; line = strchr(line, '\n')) {
        line += line[0] == '\n';
        char backend_name[256], name[FUSE_SERVER_NAME_MAX];
        unsigned admin, weight;
        if (sscanf(line, "%*u %255s %*u %279s %*s %*u %u %u", backend_name, name, &admin,
                   &weight) != 4) {
            continue;
        }
        struct live_backend *backend = backend_named(live, backend_name);
        bool found = false;
        unsigned at = backend != NULL ? place_of(backend, name, &found) : 0;
        if (backend != NULL && !found) {
            struct live_server *server = add(backend, at, name);
            server->weight = weight;
            server->ready = (admin & FORCED_MAINTENANCE) == 0;
        }
    }
    return live;
}

static void bring(struct live_backend *backend, const struct fuse_backend *of,
                  const struct fuse_server *server, struct fuse_live_change *change)
{
    struct fuse_runtime_batch *commands = change->commands;
    bool found;
    unsigned at = place_of(backend, server->name, &found);
    struct live_server *is = found ? &backend->items[at] : add(backend, at, server->name);
    is->seen = true;
    if (!found) {
        struct chassis_buf text = {0};
        const char *option = change->major_version < 3 ? FUSE_POOL_OPTION_2 : FUSE_POOL_OPTION_3;
        fuse_backend_server_text(of, server, option, &text);
        fuse_runtime_add(commands, "add server %s/%s %s", of->name, server->name,
                         (const char *)text.data);
        chassis_buf_fini(&text);
        if (of->sticky) { /* computes the cookies of all its servers */
            fuse_runtime_add(commands, "enable dynamic-cookie backend %s", of->name);
        }
        if (of->checked && !server->backup) {
            fuse_runtime_add(commands, "enable health %s/%s", of->name, server->name);
        }
    } else if (is->weight != server->weight) {
        fuse_runtime_add(commands, "set server %s/%s weight %u", of->name, server->name,
                         server->weight);
    }
    if (!is->ready) {
        fuse_runtime_add(commands, "set server %s/%s state ready", of->name, server->name);
    }
    is->weight = server->weight;
    is->ready = true;
    is->cut = false;
}

static bool is_ready(const struct live_backend *backend, const struct fuse_server *server)
{
    bool found;
    unsigned at = place_of(backend, server->name, &found);
    return found && backend->items[at].ready;
}

/* Removes the servers that are not yet in use from the list, unless that would leave none. Returns
 * the new length. */
static unsigned defer_new_servers(const struct live_backend *backend, struct fuse_server *wanted,
                                  unsigned n)
{
    unsigned kept = 0;
    for (unsigned k = 0; k < n; k++) {
        if (is_ready(backend, &wanted[k])) {
            wanted[kept++] = wanted[k];
        }
    }
    return kept != 0 ? kept : n;
}

void fuse_live_change(struct fuse_live *live, unsigned i, const struct fuse_model *model,
                      struct fuse_live_change *change)
{
    const struct fuse_backend *of = live->plan->backends.items[i];
    struct live_backend *backend = &live->backends[i];
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct fuse_server *wanted;
    unsigned n = fuse_backend_servers(of, model, &arena, &wanted), gone = 0;
    const struct fuse_plan_servers all = {wanted, n};
    if (fuse_releases_need_rules(&live->plan->servers[i], &all)) {
        change->needs_configuration = true;
        if (fuse_releases_overlap(&all)) { /* a release serves no page before it has its rules */
            n = defer_new_servers(backend, wanted, n);
        }
    }
    for (unsigned k = 0; k < backend->n; k++) {
        backend->items[k].seen = false;
    }
    if (change->lost != NULL) {
        fuse_backend_lost_servers(of, model, change->lost);
    }
    for (unsigned k = 0; k < n; k++) {
        bring(backend, of, &wanted[k], change);
    }
    for (unsigned k = 0; k < backend->n; k++) {
        struct live_server *server = &backend->items[k];
        if (server->ready && !server->seen) {
            server->ready = false;
            fuse_runtime_add(change->commands, "set server %s/%s state maint", of->name,
                             server->name);
            if (change->removals != NULL) {
                fuse_runtime_add(change->removals, "set server %s/%s state maint", of->name,
                                 server->name);
            }
        }
        if (!server->ready && !server->cut && change->lost != NULL &&
            fuse_servers_include(change->lost, server->name)) {
            server->cut = true; /* its requests would wait without a limit */
            fuse_runtime_add(change->commands, "shutdown sessions server %s/%s", of->name,
                             server->name);
        }
        gone += !server->ready;
    }
    change->needs_configuration = change->needs_configuration || gone > GONE_MAX + 2 * n;
    chassis_arena_fini(&arena);
}

bool fuse_live_answer_is_fine(const char *answer)
{
    return answer[0] == '\0' || strcmp(answer, "New server registered.") == 0;
}
