#include "fuse/xds/state.h"

static const char *const type_names[FUSE_N_TYPES] = {
    [FUSE_CLUSTER] = "cluster", [FUSE_ENDPOINTS] = "endpoints", [FUSE_LISTENER] = "listener",
    [FUSE_ROUTES] = "routes",   [FUSE_SECRET] = "secret",
};

void fuse_xds_metrics_init(struct fuse_xds_metrics *m)
{
    m->builds = chassis_counter("fuse_xds_builds_total",
                                "Resources encoded, once per change however many proxies have them",
                                NULL, 0);
    m->coalesced =
        chassis_counter("fuse_xds_coalesced_total",
                        "Changes that a proxy never saw because a newer one came before it "
                        "acknowledged the last answer",
                        NULL, 0);
    m->quarantined = chassis_counter("fuse_xds_quarantined_total",
                                     "Routes found to be the cause of a refused answer", NULL, 0);
    m->rounds = chassis_counter("fuse_xds_trial_rounds_total",
                                "Rounds of looking for the route a proxy refuses", NULL, 0);
    m->stale_nonces =
        chassis_counter("fuse_xds_stale_nonces_total",
                        "Requests that answer an older response than the last", NULL, 0);
    for (unsigned i = 0; i < FUSE_N_TYPES; i++) {
        const struct chassis_label label = {"type", type_names[i]};
        m->pushes[i] =
            chassis_counter("fuse_xds_pushes_total", "Answers sent to proxies", &label, 1);
        m->bytes[i] = chassis_counter("fuse_xds_push_bytes_total",
                                      "Bytes of answers sent to proxies", &label, 1);
        m->nacks[i] =
            chassis_counter("fuse_xds_nacks_total", "Answers that a proxy refused", &label, 1);
        m->acks[i] =
            chassis_histogram("fuse_xds_ack_seconds", "From an answer sent to its acknowledgement",
                              NULL, 0, &label, 1);
    }
    const struct chassis_label sotw = {"protocol", "sotw"}, delta = {"protocol", "delta"};
    m->sessions[FUSE_XDS_SOTW] =
        chassis_gauge("fuse_xds_sessions", "Streams of proxies that are open", &sotw, 1);
    m->sessions[FUSE_XDS_DELTA] =
        chassis_gauge("fuse_xds_sessions", "Streams of proxies that are open", &delta, 1);
    m->quarantines = chassis_gauge("fuse_xds_quarantines",
                                   "Routes kept away from a node group at present", NULL, 0);
}
