/* Fuse: routing control plane of a Draft cluster. */
#include <stdio.h>

#include "fuse/acme/controller.h"
#include "fuse/core.h"
#include "fuse/handshakes.h"
#include "fuse/local_haproxy.h"
#include "fuse/statics.h"
#include "os/os.h"
#include "platform/blueprint.h"
#include "runtime/runtime.h"
#include "runtime/validate.h"

static struct {
    struct fuse_statics_config statics;
    struct fuse_controller_config controller;
    struct fuse_acme_config acme;
} config;

static struct {
    struct fuse_core core;
    struct fuse_acme acme;
    struct fuse_local_haproxy local;
    struct fuse_handshakes handshakes;
    bool started;
    struct fuse_static_set *statics;
} node;

static int64_t wall_ns(void *data)
{
    return chassis_wall_ns(chassis_clock_posix());
}

static bool self(void *data, char ret_url[300], char ret_pid[64])
{
    bool tls = chassis_runtime_settings(data)->tls_certificate != NULL;
    snprintf(ret_url, 300, "%s://%s", tls ? "https" : "http", chassis_rpc_address(data));
    return chassis_runtime_pid(data, ret_pid);
}

static int open_blueprint(struct chassis *c, struct chassis_client **ret_client,
                          struct chassis_error *err)
{
    const struct chassis_config_list *urls = &chassis_runtime_settings(c)->entrypoints;
    struct chassis_buf target = {0};
    int rc = blueprint_target(urls->items, urls->n, &target, err);
    rc = rc == 0 ? chassis_runtime_blueprint_client(c, (char *)target.data, chassis_loop(c),
                                                    ret_client, err)
                 : rc;
    chassis_buf_fini(&target);
    return rc;
}

static void on_synced(void *data)
{
    if (node.core.rpc.ready && fuse_acme_is_known(&node.acme)) {
        fuse_local_haproxy_synced(&node.local);
    }
}

static void on_regrouped(void *data, const char *group)
{
    fuse_local_haproxy_changed(&node.local, group);
}

static void on_addresses_changed(void *data)
{
    fuse_local_haproxy_addresses_changed(&node.local);
}

static void on_more_follow(void *data, bool more)
{
    if (node.local.haproxy != NULL) {
        fuse_haproxy_more_follow(node.local.haproxy, more);
    }
}

static void on_revoked(void *data, bool revoked)
{
    if (node.local.haproxy != NULL) {
        fuse_haproxy_withdraw(node.local.haproxy, revoked);
    }
}

static void on_statics_changed(void *data)
{
    fuse_core_statics_changed(&node.core);
    fuse_handshakes_renew(&node.handshakes);
    fuse_local_haproxy_changed(&node.local, NULL);
}

static bool haproxy_runs(void *data)
{
    return node.local.haproxy == NULL || fuse_haproxy_runs(node.local.haproxy);
}

static enum chassis_check_state check_haproxy(void *data, struct chassis_buf *ret_why)
{
    return node.local.haproxy != NULL ? fuse_haproxy_check(node.local.haproxy, ret_why)
                                      : CHASSIS_CHECK_OK;
}

static void on_certificates_changed(void *data)
{
    fuse_local_haproxy_changed(&node.local, NULL);
    on_synced(data);
}

static bool own_pid(void *data, char ret_pid[64])
{
    return chassis_runtime_pid(data, ret_pid);
}

static bool model_is_current(void *data)
{
    return node.core.rpc.ready && node.core.link.routes.state == INFORMER_WATCHING;
}

static bool haproxy_is_current(void *data)
{
    return node.local.haproxy != NULL && fuse_haproxy_is_current(node.local.haproxy);
}

static void start_acme(struct chassis *c, struct chassis_client *blueprint)
{
    fuse_acme_start(&node.acme,
                    &(struct fuse_acme_options){
                        .config = config.acme,
                        .config_file = chassis_runtime_config_file(c),
                        .data_directory = chassis_runtime_settings(c)->data_directory,
                        .model = node.core.model,
                        .blueprint = blueprint,
                        .loop = chassis_loop(c),
                        .workers = chassis_workers(c),
                        .has_haproxy = fuse_local_haproxy_is_enabled(),
                        .has_tls_listener = node.core.rpc.tls_listener(node.core.rpc.data) != NULL,
                        .wall_ns = wall_ns,
                        .pid = own_pid,
                        .model_is_current = model_is_current,
                        .proxy_is_current = haproxy_is_current,
                        .changed = on_certificates_changed,
                        .data = c,
                    });
}

static int configure(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct chassis_settings *settings = chassis_runtime_settings(c);
    config.statics.own =
        (struct fuse_own_files){settings->tls_ca, settings->tls_certificate, settings->tls_key};
    config.statics.automatic = fuse_acme_is_on(&config.acme) ? &node.acme.automatic : NULL;
    if (settings->entrypoints.n == 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "service.entrypoint names no Blueprint, where routes are kept");
    }
    return fuse_acme_validate(&config.acme, err);
}

static int validate_statics(struct chassis *c, void *data, struct chassis_error *err)
{
    struct fuse_static_set *statics = NULL;
    int rc = fuse_statics_open(&config.statics, &statics, err);
    if (rc == 0) {
        rc = fuse_local_haproxy_validate(c, fuse_statics_of(statics), err);
    }
    fuse_statics_close(statics);
    return rc;
}

static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    struct chassis_client *client = NULL;
    fuse_access_start(chassis_runtime_server(c));
    if (open_blueprint(c, &client, err) != 0 ||
        fuse_statics_open(&config.statics, &node.statics, err) != 0) {
        return err->code;
    }
    fuse_core_start(&node.core, &(struct fuse_core_options){
                                    .blueprint = client,
                                    .loop = chassis_loop(c),
                                    .log = chassis_logger(c),
                                    .wall_ns = wall_ns,
                                    .controller = config.controller,
                                    .statics = fuse_statics_of(node.statics),
                                    .certificates = &node.acme.certificates,
                                    .lookup_interval_ms = config.statics.lookup_interval_ms,
                                    .addresses_changed = on_addresses_changed,
                                    .more_follow = on_more_follow,
                                    .revoked = on_revoked,
                                    .self = self,
                                    .synced = on_synced,
                                    .regrouped = on_regrouped,
                                    .data = c,
                                });
    fuse_handshakes_start(&node.handshakes,
                          &(struct fuse_handshakes_options){
                              .model = node.core.model,
                              .upstream = &fuse_statics_of(node.statics)->upstream,
                              .loop = chassis_loop(c),
                              .interval_ms = config.statics.lookup_interval_ms,
                          });
    start_acme(c, client);
    node.started = true;
    fuse_statics_watch(node.statics, &(struct fuse_statics_watch){
                                         .loop = chassis_loop(c),
                                         .changed = on_statics_changed,
                                     });
    int rc = fuse_local_haproxy_open(&node.local, &node.core, c, err);
    if (node.local.haproxy != NULL) {
        chassis_with_readiness(c, "haproxy_started", haproxy_runs, NULL);
        chassis_with_check(c, "haproxy", check_haproxy, NULL);
    }
    return rc;
}

static bool synced(void *data)
{
    return node.started && node.core.rpc.ready;
}

static enum chassis_check_state check_watch(void *data, struct chassis_buf *ret_why)
{
    return node.started ? fuse_core_check(&node.core, ret_why) : CHASSIS_CHECK_OK;
}

static enum chassis_check_state check_routes(void *data, struct chassis_buf *ret_why)
{
    return node.started ? fuse_core_check_routes(&node.core, ret_why) : CHASSIS_CHECK_OK;
}

static enum chassis_check_state check_secrets(void *data, struct chassis_buf *ret_why)
{
    if (!node.started) {
        return CHASSIS_CHECK_OK;
    }
    enum chassis_check_state state = fuse_statics_check(node.statics, ret_why);
    const char *withheld = fuse_xds_find_withheld_secret(node.core.xds);
    if (withheld == NULL) {
        return state;
    }
    chassis_buf_printf(ret_why, "%sfuse.secrets.%s: " FUSE_OWN_KEY_ADVICE,
                       ret_why->len != 0 ? "; " : "", withheld);
    return CHASSIS_CHECK_DEGRADED;
}

static enum chassis_check_state check_certificates(void *data, struct chassis_buf *ret_why)
{
    return node.started ? fuse_acme_check(&node.acme, ret_why) : CHASSIS_CHECK_OK;
}

static enum chassis_check_state check_orders(void *data, struct chassis_buf *ret_why)
{
    return node.started ? fuse_acme_check_orders(&node.acme, ret_why) : CHASSIS_CHECK_OK;
}

/* The closers also run after a start that failed, so their parts may be missing. */

static void close_statics(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    if (node.statics != NULL) {
        fuse_statics_close(node.statics);
        node.statics = NULL;
    }
    closed(closed_data);
}

/* The handshakes listen to the model, so both stop in the same turn of the loop. */
static void close_core(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    if (node.started) {
        node.started = false;
        fuse_handshakes_stop(&node.handshakes);
        fuse_core_stop(&node.core, closed, closed_data);
    } else {
        closed(closed_data);
    }
}

static void close_acme(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    if (node.started) {
        fuse_acme_stop(&node.acme, closed, closed_data);
    } else {
        closed(closed_data);
    }
}

static void close_haproxy(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    fuse_local_haproxy_close(&node.local, closed, closed_data);
}

/* A change of the files would reach all other parts, so the watch ends first. */
static void close_watch(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    if (node.started) {
        fuse_statics_stop(node.statics, closed, closed_data);
    } else {
        closed(closed_data);
    }
}

int main(int argc, char **argv)
{
    struct chassis_service services[FUSE_XDS_SERVICES];
    struct chassis *c = chassis_new("fuse", argc, argv);
    chassis_runtime_with_platform_service(c, "18000");
    chassis_runtime_with_http_offset(c, 1);
    chassis_with_config(c, fuse_statics_keys, &config.statics);
    chassis_with_config(c, fuse_controller_keys, &config.controller);
    chassis_with_config(c, fuse_acme_keys, &config.acme);
    chassis_runtime_with_validator(c, (struct chassis_validator){.validate = configure});
    chassis_runtime_with_validator(
        c, (struct chassis_validator){.validate = validate_statics, .dry_run = true});
    chassis_with_runner(c, &(struct chassis_runner){.start = start});
    chassis_with_readiness(c, "blueprint", synced, NULL);
    chassis_with_check(c, "blueprint_watch", check_watch, NULL);
    chassis_with_check(c, "route_records", check_routes, NULL);
    chassis_with_check(c, "secrets", check_secrets, NULL);
    chassis_with_check(c, "acme", check_certificates, NULL);
    chassis_with_check(c, "acme_orders", check_orders, NULL);
    chassis_runtime_with_closer(c, close_statics, NULL); /* runs last */
    chassis_runtime_with_closer(c, close_core, NULL);
    chassis_runtime_with_closer(c, close_acme, NULL);
    chassis_runtime_with_closer(c, close_haproxy, NULL);
    chassis_runtime_with_closer(c, close_watch, NULL);
    chassis_with_rpc_handler(c, ip_networking_service(&node.core.rpc));
    chassis_with_rpc_handler(c, fuse_routing_service(&node.core.rpc));
    fuse_xds_services(&node.core.xds, services);
    for (unsigned i = 0; i < FUSE_XDS_SERVICES; i++) {
        chassis_with_rpc_handler(c, services[i]);
    }
    chassis_register(c, "fuse", NULL, 0);
    return chassis_run(c);
}
