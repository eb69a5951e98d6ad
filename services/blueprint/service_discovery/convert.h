/* Converts the structs of service_discovery to protobuf and back.
 *
 * Ownership: messages point into the arena and borrow the bytes of the given views. */
#ifndef BP_SERVICE_DISCOVERY_CONVERT_H
#define BP_SERVICE_DISCOVERY_CONVERT_H

#include "base/view.h"
#include "proto/new.h"
#include "../machine.h"
#include "replica/service.h"
#include "core/registry/service_discovery/v1/service_discovery.chassis.h"

#define SD(name) Core__Registry__ServiceDiscovery__V1__##name
#define SD_NEW(arena, name)                                                                        \
    chassis_message_new(arena, &core__registry__service_discovery__v1__##name##__descriptor)
#define SD_INIT(name) CORE__REGISTRY__SERVICE_DISCOVERY__V1__##name##__INIT

SD(Process) * bp_sd_process_message(struct chassis_arena *arena, const struct bp_sd_process *p,
                                    int64_t last_seen_ns);
/* CHASSIS_INVALID_ARGUMENT. The chassis' own metadata ("draft.…") fills group, services and HTTP
 * address. */
int bp_sd_details_of(const SD(ClientDetails) * message, struct chassis_arena *arena,
                     struct bp_sd_details *ret_details, struct chassis_error *err);
int bp_sd_filter_of(const SD(Filter) * message, struct bp_sd_filter *ret_filter,
                    struct chassis_error *err);
SD(ClusterDetails) * bp_sd_cluster_message(struct bp_sd *sd, struct chassis_arena *arena);
/* A ProcessEvent of a struct bp_sd_transition. */
const void *bp_sd_event_message(struct chassis_arena *arena, const void *transition);
struct chassis_view bp_sd_actor(struct chassis_call *call);

/* In rpc.c. A filter that names a service needs the right to find it. With any other, what the caller
 * may not find is left out. */
int bp_sd_check_find(struct chassis_call *call, const struct bp_sd_filter *filter,
                     struct chassis_error *err);
bool bp_sd_shows(struct chassis_call *call, const struct bp_sd_process *process);

static inline struct bp_sd *bp_sd_of(struct chassis_call *call)
{
    return &bp_of(chassis_call_data(call))->sd;
}

/* Synchronize and Report, in synchronize.c. Their state is the report under way. */
struct bp_sd_sync {
    struct chassis_call *call;
    struct bp_sd *sd;
    const char *token;
    struct chassis_auth_claims claims; /* of the token; `process` is empty until it is verified */
    bool refreshed;                    /* a linearizable read was made for this report */
    bool same;                         /* the report equals the stored state */
    bool unary;                        /* the call is Report */
    const char *warning;               /* why its check is ignored; NULL = it is not */
    struct chassis_arena arena;
    struct bp_sd_report report;
    struct replica_step step;
    bool recorded; /* the report was written */
    enum { BP_SD_UNCONFIRMED, BP_SD_NOTED, BP_SD_CONFIRMED } heartbeat;
    uint64_t heartbeat_term; /* in which it was sent */
    uint64_t deadline_ns;    /* for the barriers and heartbeats; 0 = none has begun */
    struct chassis_ask ask;
};
int bp_sd_sync_prepare(struct chassis_call *call, const void *message, struct chassis_error *err);
void bp_sd_sync_message(struct chassis_call *call, const SD(ClientDetails) * req);
void bp_sd_rpc_report(struct chassis_call *call, const SD(ClientDetails) * req);

/* Query, in query.c. */
struct bp_sd_query {
    struct chassis_ask ask;
    struct chassis_call *call;
    struct bp_sd *sd;
    struct bp_sd_filter filter;
    struct chassis_view after; /* the last pid of the page before */
    uint32_t page_size;
    struct bp_sd_last_seen last; /* the leader's answer, if there is one */
};
void bp_sd_rpc_query(struct chassis_call *call, const SD(QueryRequest) * req);

#endif
