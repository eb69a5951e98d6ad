/* All of Fuse except its configuration and listeners: model, Blueprint client, controller, RPC
 * services, xDS and proxies.
 *
 * Threads: the loop.
 * Ownership: the caller's memory. It must exist before the first call, and stay until Blueprint's
 * client is freed after `stopped`. */
#ifndef FUSE_CORE_H
#define FUSE_CORE_H

#include <chassis/chassis.h>

#include "fuse/blueprint/envoys.h"
#include "fuse/blueprint/link.h"
#include "fuse/blueprint/store.h"
#include "fuse/control_plane/rpc/rpc.h"
#include "fuse/lookups.h"
#include "fuse/measure.h"
#include "fuse/xds/rpc.h"

struct chassis_gauge;

struct fuse_core_options {
    struct chassis_client *blueprint; /* its callbacks run on the loop */
    struct chassis_executor *loop;
    struct chassis_logger *log;
    int64_t (*wall_ns)(void *data);
    struct fuse_controller_config controller;
    const struct fuse_statics *statics;
    struct fuse_certificates *certificates; /* used from the first call on */
    uint64_t lookup_interval_ms;
    /* See address.h. */
    bool (*self)(void *data, char ret_url[300], char ret_pid[64]);
    /* `synced` runs once, when the model is complete. `regrouped` runs when a node group's snapshot
     * changes without a change of the model; NULL stands for any group. */
    void (*synced)(void *data);
    void (*regrouped)(void *data, const char *group);
    void (*addresses_changed)(void *data); /* a host name moved, or first look-ups have ended */
    void (*more_follow)(void *data, bool more); /* see rpc.h */
    void (*revoked)(void *data, bool revoked);  /* see link.h; may be NULL */
    void *data;
};

struct fuse_core {
    struct fuse_core_options options;
    struct fuse_model *model;
    struct fuse_blueprint_store store;
    struct fuse_controller *controller;
    struct fuse_proxies proxies;
    struct fuse_envoys envoys;
    struct fuse_link link;
    struct fuse_rpc rpc;
    struct fuse_xds *xds;
    struct fuse_lookups *lookups;
    /* Private to core.c. */
    struct chassis_gauge *instances, *usable, *revision, *lag, *instances_lag, *streams;
    struct chassis_timer measure;
    struct fuse_invalid_routes invalid;
    unsigned measures_cut_off; /* in a row, at which Blueprint was not followed */
    void (*stopped)(void *data);
    void *stopped_data;
};

void fuse_core_start(struct fuse_core *core, const struct fuse_core_options *options);
/* Whether changes in Blueprint still arrive. */
enum chassis_check_state fuse_core_check(const struct fuse_core *core, struct chassis_buf *ret_why);
/* Whether all records of routes are valid. */
enum chassis_check_state fuse_core_check_routes(const struct fuse_core *core,
                                                struct chassis_buf *ret_why);
/* Call after the last RPC. `stopped` runs when no operation on Blueprint is pending. */
void fuse_core_stop(struct fuse_core *core, void (*stopped)(void *data), void *data);
/* After the listeners or TLS files of `statics` have changed. */
void fuse_core_statics_changed(struct fuse_core *core);

#endif
