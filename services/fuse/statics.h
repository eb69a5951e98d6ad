/* Static resources, which come from the configuration: socket listeners and TLS files. The files
 * are reloaded when they change (auth/identity.h). A listener goes without a secret whose files
 * cannot be used, until they can (secrets.h).
 *
 * Invariants: valid contents stay until other valid contents replace them. A secret's revision is
 * always 0, so equal files give equal secrets after a restart.
 * Threads: open and close on any thread. In between, the resources and `changed` are the loop's.
 * Ownership: fuse_statics_of's result lives until close, old contents until `changed` returns. */
#ifndef FUSE_STATICS_H
#define FUSE_STATICS_H

#include <chassis/chassis.h>
#include <chassis/executor.h>

#include "config/keys.h"
#include "fuse/xds/resources/resources.h"

#define FUSE_STATICS_KEYS(KEY)                                                                     \
    KEY(listener_address, STRING, "fuse.listener.address", "127.0.0.1",                            \
        "Address of the listener \"default\" of proxies.")                                         \
    KEY(listener_port, INT, "fuse.listener.port", "18080",                                         \
        "Its port; 0 = there is no such listener.", .min = 0, .max = 65535)                        \
    KEY(trusted_proxies, LIST, "fuse.listener.trusted_proxies", NULL,                              \
        "Addresses or networks (10.0.0.0/8) of the load balancers in front of it. Their "          \
        "X-Forwarded-Proto and the like pass; those of other clients are replaced.")               \
    KEY(trusts_script_name, BOOL, "fuse.listener.trust_script_name", "false",                      \
        "Their header SCRIPT_NAME passes too. Only for balancers that replace the client's: "      \
        "gunicorn cuts it off the path, which leads past guards.")                                 \
    KEY(access_log, STRING, "fuse.listener.access_log", NULL,                                      \
        "File that gets a line of JSON for each of its requests; - = standard output.")            \
    KEY(max_header_size, STRING, "fuse.listener.max_header_size", NULL,                            \
        "Most bytes in the headers of a request, 1KiB to 96KiB; empty = the proxy's own limit.")   \
    KEY(redirect_to_https, STRING, "fuse.listener.redirect_to_https", NULL,                        \
        "Redirect all requests, except those of routes that name this listener: true = to the "    \
        "first listener with TLS; or the name of one, or a port.")                                 \
    KEY(listeners, PAIRS, "fuse.listeners.*", NULL,                                                \
        "Further listeners of proxies: http://address:port?group=a,b (node groups that have "      \
        "it; none = all) or https://address:port?secret=a,b (certificates, chosen by SNI; with "   \
        "fuse.acme.email the automatic ones are added, and secret may be left out). "              \
        "Further parameters, joined by &: trusted_proxies, trust_script_name, access_log, "        \
        "max_header_size and redirect_to_https.")                                                  \
    KEY(local_port, INT, "fuse.local_port", "0",                                                   \
        "Port of the listener \"draft.local\" on 127.0.0.1, at which programs call gRPC services " \
        "without TLS. It has only the routes that name it. 0 = there is no such listener.",        \
        .min = 0, .max = 65535)                                                                    \
    KEY(secrets, PAIRS, "fuse.secrets.*", NULL,                                                    \
        "TLS files of listeners: certificate.pem,key.pem[,ca.pem]; with a ca clients must show"    \
        " a certificate. Read again when they change.")                                            \
    KEY(upstream_secret, STRING, "fuse.upstream.secret", NULL,                                     \
        "The secret whose certificate proxies show to targets with TLS, and whose ca verifies "    \
        "them. Empty = HAProxy shows service.network.tls.certificate and Envoy none; the ca is "   \
        "service.network.tls.ca.")                                                                 \
    KEY(lookup_interval_ms, DURATION, "fuse.upstream.lookup_interval", "5s",                       \
        "How often the host names of instances and targets are looked up, and failed TLS "         \
        "handshakes with them are tried again.",                                                   \
        .min = 100, .max = 3600000)

struct fuse_own_files { /* paths of service.network.tls; NULL = none */
    const char *ca, *certificate, *key;
};
struct fuse_statics_config {
    CONFIG_FIELDS(FUSE_STATICS_KEYS)
    struct fuse_own_files own;
    const struct fuse_automatic *automatic; /* borrowed; NULL = none */
};
extern const struct chassis_config_key fuse_statics_keys[];

struct fuse_static_set;

/* Parses and reads everything. CHASSIS_CONFIG naming the key and what is wrong. */
int fuse_statics_open(const struct fuse_statics_config *config, struct fuse_static_set **ret_set,
                      struct chassis_error *err);
const struct fuse_statics *fuse_statics_of(const struct fuse_static_set *set);
/* On the loop: starts reporting changes of the files. */
struct fuse_statics_watch {
    struct chassis_executor *loop;
    void (*changed)(void *data);
    void *data;
};
void fuse_statics_watch(struct fuse_static_set *set, const struct fuse_statics_watch *watch);
/* On the loop: degraded while a secret cannot be used, or is not valid now. */
enum chassis_check_state fuse_statics_check(const struct fuse_static_set *set,
                                            struct chassis_buf *ret_why);
/* On the loop: calls `stopped` once no task of the set is pending. */
void fuse_statics_stop(struct fuse_static_set *set, void (*stopped)(void *data), void *data);
/* NULL is fine. */
void fuse_statics_close(struct fuse_static_set *set);

#endif
