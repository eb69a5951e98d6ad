#include "fuse/control_plane/reach.h"

#include <stdio.h>

#include "fuse/control_plane/checks/validate.h"

bool fuse_reach_needs_lookup(const char *host)
{
    return !fuse_is_ip(host) && fuse_is_host_name(host) && strcmp(host, "localhost") != 0;
}

const char *fuse_reach_ip(const struct fuse_model *model, const char *host)
{
    if (strcmp(host, "localhost") == 0) {
        return "127.0.0.1";
    }
    if (fuse_is_ip(host)) {
        return host;
    }
    const struct fuse_host_address *address = fuse_model_address(model, host);
    return address != NULL && address->ip[0] != '\0' ? address->ip : NULL;
}

char *fuse_reach_key(const struct fuse_reach *reach, char ret_key[FUSE_REACH_KEY_SIZE])
{
    char address[HOST_PORT_SIZE];
    host_port_join(reach->ip.host, reach->ip.port, address, sizeof address);
    snprintf(ret_key, FUSE_REACH_KEY_SIZE, "%s as %.*s", address, HOST_SIZE - 1, reach->tls_name);
    return ret_key;
}

static const char *tls_obstacle(const struct fuse_model *model, const char *name,
                                bool client_required)
{
    struct fuse_credentials has = fuse_model_credentials(model);
    if (!fuse_is_host_name(name) && !fuse_is_ip(name)) {
        return "its TLS name is no host name";
    }
    if (!has.ca) {
        return "has TLS, but Fuse has no authority to verify it: set service.network.tls.ca";
    }
    if (client_required && !has.certificate) {
        return "demands a client certificate, but Fuse has none: set fuse.upstream.secret";
    }
    return NULL;
}

static struct fuse_reach reach(const struct fuse_model *model, const char *host, uint16_t port,
                               const char *tls_name, bool client_required)
{
    struct fuse_reach r = {.ip = {.port = port, .has_port = true},
                           .by_name = fuse_reach_needs_lookup(host),
                           .tls_name = tls_name};
    const struct fuse_host_address *address = r.by_name ? fuse_model_address(model, host) : NULL;
    const char *ip = fuse_reach_ip(model, host);
    if (ip == NULL) {
        r.looking = r.by_name && address == NULL;
        r.obstacle = !r.by_name        ? "its host is neither an IP address nor a name"
                     : address == NULL ? "its name is being looked up"
                                       : address->failure;
        return r;
    }
    snprintf(r.ip.host, sizeof r.ip.host, "%s", ip);
    if (tls_name[0] != '\0') {
        char key[FUSE_REACH_KEY_SIZE];
        r.obstacle = tls_obstacle(model, tls_name, client_required);
        r.failure = fuse_model_tls_failure(model, fuse_reach_key(&r, key));
    }
    if (fuse_is_ip(tls_name)) {
        r.doubt = "HAProxy verifies names, not addresses: its certificate needs a DNS name";
    } else if (address != NULL && address->failure != NULL) {
        r.doubt = "its name cannot be looked up now, so the last address is used";
    }
    return r;
}

struct fuse_reach fuse_reach_instance(const struct fuse_model *model,
                                      const struct fuse_instance *instance, bool http2)
{
    struct host_port at;
    if (!host_port_parse(fuse_instance_address(instance, http2), &at)) {
        return (struct fuse_reach){.tls_name = instance->tls_name,
                                   .obstacle = http2 ? "no RPC address" : "no HTTP address"};
    }
    return reach(model, at.host, at.port, instance->tls_name, instance->client_required);
}

struct fuse_reach fuse_reach_target(const struct fuse_model *model,
                                    const struct fuse_target *target)
{
    return reach(model, target->host, target->port, target->tls_name, false);
}
