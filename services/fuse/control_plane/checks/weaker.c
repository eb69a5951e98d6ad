#include "fuse/control_plane/checks/weaker.h"

#include <string.h>

#include "fuse/control_plane/filters.h"

static bool has_network(const struct fuse_filters *filters, const struct ip_network *network)
{
    for (unsigned i = 0; i < filters->n_allowed; i++) {
        const struct ip_network *around = &filters->allowed[i];
        if (around->bits <= network->bits && ip_networks_have(around, 1, network->address)) {
            return true;
        }
    }
    return false;
}

static bool allows_other_clients(const struct fuse_filters *open,
                                 const struct fuse_filters *guarded)
{
    for (unsigned i = 0; i < open->n_allowed; i++) {
        const struct ip_network *own = &open->allowed[i];
        bool is_same = i < guarded->n_allowed && own->bits == guarded->allowed[i].bits &&
                       strcmp(own->address, guarded->allowed[i].address) == 0; /* saves a search */
        if (!is_same && !has_network(guarded, own)) {
            return true;
        }
    }
    return false;
}

static bool asks_otherwise(const struct fuse_auth *open, const struct fuse_auth *guarded)
{
    return strcmp(open->server.service, guarded->server.service) != 0 ||
           strcmp(open->server.host, guarded->server.host) != 0 ||
           open->server.port != guarded->server.port ||
           strcmp(open->path_prefix, guarded->path_prefix) != 0 ||
           (open->allows_2xx && !guarded->allows_2xx);
}

/* A client may choose its headers, and may have many addresses. */
static bool allows_more_requests(const struct fuse_rate_limit *open,
                                 const struct fuse_rate_limit *guarded)
{
    bool has_other_header = open->key == FUSE_RATE_BY_HEADER && guarded->key == open->key &&
                            strcmp(open->header, guarded->header) != 0;
    return open->key > guarded->key || has_other_header ||
           (uint64_t)open->requests * guarded->per_ms > (uint64_t)guarded->requests * open->per_ms;
}

const char *fuse_weaker_list_fields(const struct fuse_route *open, const struct fuse_route *guarded)
{
    const struct fuse_filters *o = open->filters, *g = guarded->filters;
    bool compares = !guarded->is_public;
    bool auth =
        g->auth != NULL && (o->auth == NULL || (compares && asks_otherwise(o->auth, g->auth)));
    bool limit = g->rate_limit.requests != 0 &&
                 (o->rate_limit.requests == 0 ||
                  (compares && allows_more_requests(&o->rate_limit, &g->rate_limit)));
    if (g->n_allowed != 0 && (o->n_allowed == 0 || (compares && allows_other_clients(o, g)))) {
        return auth ? "allow_addresses and external_auth" : "allow_addresses";
    }
    return auth && limit ? "external_auth and rate_limit"
           : auth        ? "external_auth"
           : limit       ? "rate_limit"
                         : NULL;
}
