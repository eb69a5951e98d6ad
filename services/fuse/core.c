#include "core.h"

#include <chassis/metrics.h>
#include <strings.h>

#include "auth/authority.h"
#include "fuse/control_plane/convert/convert.h"
#include "rpc/client/denials.h"

enum { MEASURE_MS = 1000, LAG_MAX_S = 10, CUT_OFF_MEASURES = 3 /* an election takes less */ };

/* ---- events from Blueprint ---- */

static void quarantine(void *data, const char *group, const char *name, struct chassis_view record)
{
    struct fuse_core *core = data;
    fuse_xds_quarantine(core->xds, group, name, record);
    fuse_rpc_quarantined(&core->rpc, name);
    core->options.regrouped(core->options.data, group);
}

/* Proxies that were served before a restart must not lose the targets that have host names. */
static void synced(void *data)
{
    struct fuse_core *core = data;
    if (core->rpc.ready || !core->link.was_synced || !core->envoys.informer.synced ||
        fuse_lookups_pending(core->lookups)) {
        return;
    }
    fuse_xds_ready(core->xds);
    core->rpc.ready = true;
    core->options.synced(core->options.data);
}

static bool is_ready(void *data)
{
    return ((struct fuse_core *)data)->rpc.ready;
}

static void revoked(void *data, bool is_revoked)
{
    struct fuse_core *core = data;
    if (core->options.revoked != NULL) {
        core->options.revoked(core->options.data, is_revoked);
    }
}

static void addresses_changed(void *data)
{
    struct fuse_core *core = data;
    synced(core);
    core->options.addresses_changed(core->options.data);
}

/* ---- callbacks of the RPC services ---- */

static struct fuse_snapshot *snapshot(void *data, const char *group)
{
    struct fuse_core *core = data;
    return fuse_xds_find_snapshot(core->xds, group);
}

static void each_quarantine(void *data, const char *name,
                            void (*each)(struct chassis_view record, void *each_data),
                            void *each_data)
{
    struct fuse_core *core = data;
    fuse_xds_each_quarantine(core->xds, name, each, each_data);
}

static struct fuse_arrival arrival(void *data, const char *listener, const char *client)
{
    const struct fuse_statics *statics = ((struct fuse_core *)data)->options.statics;
    for (unsigned i = 0; i < statics->n_listeners; i++) {
        const struct fuse_socket_listener *l = &statics->listeners[i];
        if (strcmp(l->name, listener) == 0) {
            bool is_trusted = ip_networks_have(l->trusted, l->n_trusted, client);
            return (struct fuse_arrival){fuse_listener_entrance(l),
                                         is_trusted ? fuse_listener_trust(l) : FUSE_TRUST_NOTHING};
        }
    }
    return (struct fuse_arrival){0};
}

static const char *tls_listener(void *data)
{
    const struct fuse_statics *statics = ((struct fuse_core *)data)->options.statics;
    for (unsigned i = 0; i < statics->n_listeners; i++) {
        if (fuse_listener_has_tls(&statics->listeners[i])) {
            return statics->listeners[i].name;
        }
    }
    return NULL;
}

/* True also if its names are not all known. A wildcard stands for one label. */
static bool may_name_host(struct chassis_view certificate, const char *host)
{
    struct authority_facts facts;
    if (authority_describe(certificate, &facts, &(struct chassis_error){0}) != 0) {
        return true;
    }
    for (size_t i = 0; i < facts.n_names; i++) {
        const char *name = facts.names[i];
        if (strcasecmp(name, host) == 0 ||
            (name[0] == '*' && strcasecmp(name + 1, host + strcspn(host, ".")) == 0)) {
            return true;
        }
    }
    return facts.n_names == AUTHORITY_NAMES_MAX;
}

static bool lacks_certificate(void *data, const struct fuse_route *route)
{
    const struct fuse_statics *statics = ((struct fuse_core *)data)->options.statics;
    bool has_tls = false;
    if (statics->automatic != NULL || route->automatic_certificate || route->host[0] == '*') {
        return false;
    }
    for (unsigned i = 0; i < statics->n_listeners; i++) {
        const struct fuse_socket_listener *listener = &statics->listeners[i];
        if (listener->n_secrets == 0 || !fuse_route_on_listener(route, listener->name)) {
            continue;
        }
        has_tls = true;
        for (unsigned k = 0; k < statics->n_secrets; k++) {
            const struct fuse_secret_files *secret = &statics->secrets[k];
            if (fuse_list_admits(listener->secrets, listener->n_secrets, secret->name) &&
                may_name_host(secret->certificate, route->host)) {
                return false;
            }
        }
    }
    return has_tls;
}

static void each_disconnected(void *data, fuse_disconnected_cb each, void *each_data)
{
    fuse_envoys_each_disconnected(&((struct fuse_core *)data)->envoys, each, each_data);
}

static void remove_envoy(void *data, const char *id, fuse_store_done_cb done, void *done_data)
{
    fuse_envoys_remove(&((struct fuse_core *)data)->envoys, id, done, done_data);
}

static bool has_envoy(void *data)
{
    return ((struct fuse_core *)data)->envoys.known.n != 0;
}

static void more_follow(void *data, bool more)
{
    struct fuse_core *core = data;
    core->options.more_follow(core->options.data, more);
}

/* ---- metrics ---- */

struct sum {
    int64_t instances, usable;
};

static bool add_service(const struct fuse_service *service, void *data)
{
    struct sum *sum = data;
    sum->instances += service->n_instances;
    sum->usable += service->n_usable;
    return true;
}

static void on_measure(struct chassis_timer *timer)
{
    struct fuse_core *core = chassis_container_of(timer, struct fuse_core, measure);
    const struct fuse_link *link = &core->link;
    struct sum sum = {0};
    uint64_t newest = link->routes.revision;
    fuse_model_each_service(core->model, add_service, &sum);
    newest = link->quarantines.revision > newest ? link->quarantines.revision : newest;
    newest = link->processes.revision > newest ? link->processes.revision : newest;
    chassis_gauge_set(core->instances, sum.instances);
    chassis_gauge_set(core->usable, sum.usable);
    chassis_gauge_set(core->revision, (int64_t)newest);
    chassis_gauge_set(core->lag, (int64_t)(newest - link->routes.revision));
    chassis_gauge_set(core->instances_lag,
                      (int64_t)(informer_take_lag_ms(&core->link.processes) / 1000));
    chassis_gauge_set(core->streams, (link->routes.session.stream != NULL) +
                                         (link->quarantines.session.stream != NULL) +
                                         (link->processes.session.stream != NULL));
    fuse_measure(core->model, &core->proxies, &core->invalid);
    bool follows =
        link->routes.state == INFORMER_WATCHING && link->processes.state == INFORMER_WATCHING;
    core->measures_cut_off = follows ? 0 : core->measures_cut_off + 1;
    chassis_post_after(core->options.loop, timer, MEASURE_MS * CHASSIS_NS_PER_MS);
}

/* Only degraded: proxies serve on, and a load balancer in front of them should not give them up. */
enum chassis_check_state fuse_core_check(const struct fuse_core *core, struct chassis_buf *ret_why)
{
    int64_t lag_s = chassis_gauge_value(core->instances_lag);
    if (lag_s >= LAG_MAX_S) {
        chassis_buf_printf(ret_why,
                           "Fuse is %lld s behind the registry: proxies have outdated instances",
                           (long long)lag_s);
        return CHASSIS_CHECK_DEGRADED;
    }
    if (!core->rpc.ready || core->measures_cut_off < CUT_OFF_MEASURES) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_printf(
        ret_why,
        "Blueprint %s: proxies keep the last routes and instances, and routes cannot "
        "be changed",
        rpc_denial_lasts(&core->link.routes.session) ? "denies access" : "does not answer");
    return CHASSIS_CHECK_DEGRADED;
}

enum chassis_check_state fuse_core_check_routes(const struct fuse_core *core,
                                                struct chassis_buf *ret_why)
{
    if (core->invalid.n == 0) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_printf(ret_why, "the record of route '%s' is invalid", core->invalid.first);
    if (core->invalid.n > 1) {
        chassis_buf_printf(ret_why, ", like %u more", core->invalid.n - 1);
    }
    chassis_buf_append_str(ret_why, ": its requests get 503; see dctl routes get");
    return CHASSIS_CHECK_DEGRADED;
}

static void open_metrics(struct fuse_core *core)
{
    core->instances = chassis_gauge("fuse_instances", "Processes known, usable or not.", NULL, 0);
    core->usable = chassis_gauge("fuse_instances_usable", "Processes that get requests.", NULL, 0);
    core->revision =
        chassis_gauge("fuse_blueprint_revision", "Newest revision heard of Blueprint.", NULL, 0);
    core->lag = chassis_gauge("fuse_blueprint_lag_revisions",
                              "How far what is known of routes is behind what was heard otherwise; "
                              "told every 5 s when no route changes.",
                              NULL, 0);
    core->instances_lag =
        chassis_gauge("fuse_instances_lag_seconds",
                      "How far what is known of instances is behind the registry.", NULL, 0);
    core->streams = chassis_gauge("fuse_blueprint_streams",
                                  "Streams from Blueprint that are open, of 3.", NULL, 0);
    core->measure.run = on_measure;
    on_measure(&core->measure);
}

/* ---- lifecycle ---- */

static bool caller_waits(void *call)
{
    return !chassis_call_cancelled(call);
}

static void note_credentials(struct fuse_core *core)
{
    const struct fuse_upstream *upstream = &core->options.statics->upstream;
    fuse_model_set_credentials(
        core->model, (struct fuse_credentials){.ca = upstream->ca.len != 0,
                                               .certificate = upstream->certificate.len != 0});
}

void fuse_core_statics_changed(struct fuse_core *core)
{
    note_credentials(core);
    fuse_xds_statics_changed(core->xds);
}

static void open_model(struct fuse_core *core)
{
    core->model = fuse_model_new();
    note_credentials(core);
    core->lookups = fuse_lookups_start(&(struct fuse_lookups_options){
        .model = core->model,
        .loop = core->options.loop,
        .interval_ms = core->options.lookup_interval_ms,
        .moved = addresses_changed,
        .settled = addresses_changed,
        .data = core,
    });
}

static void follow_blueprint(struct fuse_core *core)
{
    const struct fuse_core_options *options = &core->options;
    core->link = (struct fuse_link){
        .client = options->blueprint,
        .loop = options->loop,
        .log = options->log,
        .model = core->model,
        .store = &core->store.store,
        .quarantine = quarantine,
        .synced = synced,
        .revoked = revoked,
        .data = core,
        .address = {.self = options->self, .data = options->data},
    };
    fuse_link_start(&core->link);
    core->envoys = (struct fuse_envoys){
        .model = core->model,
        .proxies = &core->proxies,
        .self = options->self,
        .self_data = options->data,
        .wall_ns = options->wall_ns,
        .synced = synced,
        .is_ready = is_ready,
        .data = core,
    };
    fuse_envoys_start(&core->envoys, (struct informer_options){.client = options->blueprint,
                                                               .executor = options->loop,
                                                               .log = options->log});
}

void fuse_core_start(struct fuse_core *core, const struct fuse_core_options *options)
{
    *core = (struct fuse_core){.options = *options};
    open_model(core);
    fuse_blueprint_store_init(&core->store, options->blueprint, options->wall_ns);
    fuse_proxies_init(&core->proxies, options->loop);
    core->xds = fuse_xds_new(&(struct fuse_xds_options){
        .model = core->model,
        .statics = options->statics,
        .proxies = &core->proxies,
        .store = &core->store.store,
        .loop = options->loop,
        .log = chassis_log_module("fuse.xds"),
        .wall_ns = options->wall_ns,
        .snapshot_changed = options->regrouped,
        .snapshot_data = options->data,
    });
    core->controller = fuse_controller_new(&(struct fuse_controller_options){
        .model = core->model,
        .store = &core->store.store,
        .loop = options->loop,
        .log = options->log,
        .wall_ns = options->wall_ns,
        .caller_waits = caller_waits,
        .parse = fuse_route_of_bytes,
        .config = options->controller,
    });
    core->rpc = (struct fuse_rpc){
        .model = core->model,
        .controller = core->controller,
        .store = &core->store.store,
        .proxies = &core->proxies,
        .certificates = options->certificates,
        .loop = options->loop,
        .log = options->log,
        .snapshot = snapshot,
        .each_quarantine = each_quarantine,
        .arrival = arrival,
        .tls_listener = tls_listener,
        .lacks_certificate = lacks_certificate,
        .each_disconnected = each_disconnected,
        .remove_envoy = remove_envoy,
        .has_envoy = has_envoy,
        .more_follow = more_follow,
        .data = core,
    };
    fuse_rpc_init(&core->rpc);
    open_metrics(core);
    follow_blueprint(core);
}

static void on_store_idle(void *data)
{
    struct fuse_core *core = data;
    fuse_controller_free(core->controller);
    fuse_xds_free(core->xds);
    fuse_proxies_fini(&core->proxies);
    fuse_model_free(core->model);
    core->stopped(core->stopped_data);
}

void fuse_core_stop(struct fuse_core *core, void (*stopped)(void *data), void *data)
{
    core->stopped = stopped;
    core->stopped_data = data;
    fuse_envoys_stop(&core->envoys);
    fuse_link_stop(&core->link);
    fuse_lookups_stop(core->lookups);
    chassis_cancel(core->options.loop, &core->measure);
    fuse_blueprint_store_stop(&core->store, on_store_idle, core);
}
