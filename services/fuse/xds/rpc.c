#include "rpc.h"

#include "base/assert.h"
#include "envoy/service/cluster/v3/cds.chassis.h"
#include "envoy/service/discovery/v3/ads.chassis.h"
#include "envoy/service/endpoint/v3/eds.chassis.h"
#include "envoy/service/listener/v3/lds.chassis.h"
#include "envoy/service/route/v3/rds.chassis.h"
#include "envoy/service/secret/v3/sds.chassis.h"
#include "rpc/access/guard.h"

static const struct {
    const struct chassis_method *method;
    enum fuse_xds_protocol protocol;
    enum fuse_type only;
} methods[] = {
    {&ads_stream_aggregated_resources_method, FUSE_XDS_SOTW, FUSE_N_TYPES},
    {&ads_delta_aggregated_resources_method, FUSE_XDS_DELTA, FUSE_N_TYPES},
    {&lds_stream_listeners_method, FUSE_XDS_SOTW, FUSE_LISTENER},
    {&lds_delta_listeners_method, FUSE_XDS_DELTA, FUSE_LISTENER},
    {&lds_fetch_listeners_method, FUSE_XDS_SOTW, FUSE_LISTENER},
    {&rds_stream_routes_method, FUSE_XDS_SOTW, FUSE_ROUTES},
    {&rds_delta_routes_method, FUSE_XDS_DELTA, FUSE_ROUTES},
    {&rds_fetch_routes_method, FUSE_XDS_SOTW, FUSE_ROUTES},
    {&cds_stream_clusters_method, FUSE_XDS_SOTW, FUSE_CLUSTER},
    {&cds_delta_clusters_method, FUSE_XDS_DELTA, FUSE_CLUSTER},
    {&cds_fetch_clusters_method, FUSE_XDS_SOTW, FUSE_CLUSTER},
    {&eds_stream_endpoints_method, FUSE_XDS_SOTW, FUSE_ENDPOINTS},
    {&eds_delta_endpoints_method, FUSE_XDS_DELTA, FUSE_ENDPOINTS},
    {&eds_fetch_endpoints_method, FUSE_XDS_SOTW, FUSE_ENDPOINTS},
    {&sds_stream_secrets_method, FUSE_XDS_SOTW, FUSE_SECRET},
    {&sds_delta_secrets_method, FUSE_XDS_DELTA, FUSE_SECRET},
    {&sds_fetch_secrets_method, FUSE_XDS_SOTW, FUSE_SECRET},
};

static unsigned method_of(const struct chassis_call *call)
{
    unsigned i = 0;
    while (methods[i].method != chassis_call_method(call)) {
        i++;
        CHASSIS_ASSERT(i < sizeof methods / sizeof *methods);
    }
    return i;
}

static struct fuse_xds_peer peer_of(const struct chassis_call *call)
{
    const struct chassis_peer *peer = chassis_call_peer(call);
    return (struct fuse_xds_peer){.address = peer->address,
                                  .private_stream = peer->loopback || peer->encrypted};
}

static struct fuse_xds *xds_of(const struct chassis_call *call)
{
    return *(struct fuse_xds **)chassis_call_data(call);
}

/* A proxy gets all routes and the instances behind them. */
static int check_rights(struct chassis_call *call, struct chassis_error *err)
{
    int rc = access_check(
        call, &(struct access_need){ACCESS_READ_ROUTES, .name = chassis_view_str("*")}, err);
    return rc == 0 ? access_check(call, &(struct access_need){ACCESS_FIND_SERVICES, .prefix = true},
                                  err)
                   : rc;
}

/* ---- streams: the call's state is its session ---- */

static int stream_send(void *call, struct chassis_view response)
{
    return chassis_call_send_bytes(call, response);
}

static void stream_fail(void *call, const struct chassis_error *err)
{
    chassis_call_fail_error(call, err);
}

static void on_writable(struct chassis_call *call, void *session)
{
    fuse_xds_writable(session);
}

static void on_end(struct chassis_call *call, void *session)
{
    fuse_xds_close(session);
}

static void open_stream(struct chassis_call *call)
{
    struct chassis_error err = {0};
    struct fuse_xds_session *session;
    unsigned method = method_of(call);
    const struct fuse_xds_wire wire = {stream_send, stream_fail, call};
    const struct fuse_xds_peer peer = peer_of(call);
    if (check_rights(call, &err) != 0 ||
        fuse_xds_open(xds_of(call), methods[method].protocol, methods[method].only, &peer, &wire,
                      &session, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    chassis_call_set_state(call, session);
    chassis_call_on_writable(call, on_writable, session);
    chassis_call_on_end(call, on_end, session);
}

static void on_sotw(struct chassis_call *call,
                    const Envoy__Service__Discovery__V3__DiscoveryRequest *req)
{
    fuse_xds_request(chassis_call_state(call), chassis_call_encoded(call));
}

static void on_delta(struct chassis_call *call,
                     const Envoy__Service__Discovery__V3__DeltaDiscoveryRequest *req)
{
    fuse_xds_request(chassis_call_state(call), chassis_call_encoded(call));
}

/* ---- fetches ---- */

static void on_fetch(struct chassis_call *call,
                     const Envoy__Service__Discovery__V3__DiscoveryRequest *req)
{
    struct chassis_error err = {0};
    struct chassis_buf out = {0};
    const struct fuse_xds_peer peer = peer_of(call);
    if (check_rights(call, &err) != 0 ||
        fuse_xds_fetch(xds_of(call), methods[method_of(call)].only, &peer,
                       chassis_call_encoded(call), &out, &err) != 0) {
        chassis_call_fail_error(call, &err);
    } else {
        chassis_call_reply_bytes(call, chassis_buf_view(&out));
    }
    chassis_buf_fini(&out);
}

/* ---- services ---- */

#define STREAMS(what)                                                                              \
    .stream_##what = {open_stream, on_sotw, chassis_call_finish},                                  \
    .delta_##what = {open_stream, on_delta, chassis_call_finish}
static const struct ads_handlers ads = {STREAMS(aggregated_resources)};
static const struct lds_handlers lds = {STREAMS(listeners), .fetch_listeners = on_fetch};
static const struct rds_handlers rds = {STREAMS(routes), .fetch_routes = on_fetch};
static const struct cds_handlers cds = {STREAMS(clusters), .fetch_clusters = on_fetch};
static const struct eds_handlers eds = {STREAMS(endpoints), .fetch_endpoints = on_fetch};
static const struct sds_handlers sds = {STREAMS(secrets), .fetch_secrets = on_fetch};

/* Proxies have no tokens of processes. The listener's TLS and the access rules control access. */
static const struct chassis_method_options options[] = {
    {.method = "*",
     .access = CHASSIS_ACCESS_PUBLIC,
     .runs_on = CHASSIS_ON_LOOP,
     .encoded = true,
     .rare = true},
    {.method = NULL},
};

void fuse_xds_services(struct fuse_xds **xds,
                       struct chassis_service ret_services[FUSE_XDS_SERVICES])
{
    ret_services[0] = ads_service(&ads, xds);
    ret_services[1] = lds_service(&lds, xds);
    ret_services[2] = rds_service(&rds, xds);
    ret_services[3] = cds_service(&cds, xds);
    ret_services[4] = eds_service(&eds, xds);
    ret_services[5] = sds_service(&sds, xds);
    for (unsigned i = 0; i < FUSE_XDS_SERVICES; i++) {
        ret_services[i].options = options;
    }
}
