/* Reports a session's state as a proxy. */
#include <stdio.h>
#include <string.h>

#include "fuse/xds/state.h"
#include "proto/timestamp.h"

static char *text(struct chassis_arena *arena, const char *words)
{
    return chassis_arena_strdup(arena, words != NULL ? words : "");
}

static char *version(struct chassis_arena *arena, const struct fuse_subscription *sub,
                     const struct fuse_state *state, bool any)
{
    char made[FUSE_VERSION_MAX + 16] = "";
    if (any && sub->session->protocol == &fuse_delta) {
        snprintf(made, sizeof made, "%llu", (unsigned long long)state->revision);
    } else if (any) {
        fuse_state_text(state, made);
    }
    return text(arena, made);
}

static Draft__Routing__V1__ProxyResources *
describe_subscription(const struct fuse_subscription *sub, struct chassis_arena *arena)
{
    Draft__Routing__V1__ProxyResources *out = ROUTING_NEW(arena, proxy_resources);
    out->type = text(arena, strchr(fuse_type_urls[sub->type], '/') + 1);
    out->subscribed = sub->n_named;
    out->wildcard = sub->wildcard;
    out->sent_version = version(arena, sub, &sub->sent, sub->nonce != 0);
    out->acked_version = version(arena, sub, &sub->accepted, sub->accepted_time_ns != 0);
    out->sent_time = chassis_timestamp(arena, sub->sent_time_ns);
    out->acked_time = chassis_timestamp(arena, sub->accepted_time_ns);
    out->ack_lag_us = sub->lag_us;
    out->nacks = sub->nacks;
    out->last_nack = text(arena, sub->words);
    out->last_nack_time = chassis_timestamp(arena, sub->refused_time_ns);
    return out;
}

/* True if a resource of this session awaits its rebuild. Those that only others subscribe to may
 * wait for long, because of a client that does not answer. */
static bool awaits_rebuild(const struct fuse_xds_session *session)
{
    const struct fuse_group *group = session->group;
    for (unsigned type = 0; type < FUSE_N_TYPES; type++) {
        const struct fuse_subscription *sub = session->subs[type];
        if (sub != NULL && sub->wildcard && group->wildcards[type].dirty) {
            return true;
        }
    }
    chassis_list_foreach (link, &group->stale) {
        const struct fuse_slot *slot = chassis_list_entry(link, struct fuse_slot, stale);
        const struct fuse_subscription *sub = session->subs[slot->type];
        if (sub != NULL && fuse_subscription_find(sub, slot->name) != NULL) {
            return true;
        }
    }
    return false;
}

static bool is_stalled(struct fuse_proxy *proxy)
{
    enum { STALLED_MS = 1000 }; /* as long as a process that stops waits by default */
    const struct fuse_xds_session *session =
        chassis_container_of(proxy, struct fuse_xds_session, proxy);
    for (unsigned type = 0; proxy->is_grpc && type < FUSE_N_TYPES; type++) {
        const struct fuse_subscription *sub = session->subs[type];
        if (sub != NULL && sub->outstanding &&
            fuse_xds_now_ns(session->xds) - sub->sent_ns >= STALLED_MS * CHASSIS_NS_PER_MS) {
            return true;
        }
    }
    return false;
}

static bool settled(struct fuse_proxy *proxy)
{
    const struct fuse_xds_session *session =
        chassis_container_of(proxy, struct fuse_xds_session, proxy);
    bool done = session->waiting.len == 0 && !awaits_rebuild(session);
    for (unsigned type = 0; type < FUSE_N_TYPES; type++) {
        done = done &&
               (session->subs[type] == NULL || fuse_subscription_is_settled(session->subs[type]));
    }
    return done;
}

/* An Envoy that has connected again may confirm its listeners before it asks for their routes. */
static bool lacks_routes(const struct fuse_xds_session *session)
{
    const struct fuse_subscription *listeners = session->subs[FUSE_LISTENER];
    return session->follows_servers && session->only == FUSE_N_TYPES && listeners != NULL &&
           listeners->items.n != 0 && session->subs[FUSE_ROUTES] == NULL;
}

static void describe(struct fuse_proxy *proxy, Draft__Routing__V1__Proxy *out,
                     struct chassis_arena *arena)
{
    const struct fuse_xds_session *session =
        chassis_container_of(proxy, struct fuse_xds_session, proxy);
    out->kind = DRAFT__ROUTING__V1__PROXY__KIND__XDS;
    out->group = text(arena, session->group->name);
    out->user_agent = text(arena, session->user_agent);
    out->address = text(arena, session->address);
    out->protocol = text(arena, session->protocol->name);
    out->connected_time = chassis_timestamp(arena, session->connected_ns);
    out->in_sync = settled(proxy) && !lacks_routes(session);
    out->resources = chassis_arena_alloc(arena, FUSE_N_TYPES * sizeof *out->resources);
    for (unsigned type = 0; type < FUSE_N_TYPES; type++) {
        if (session->subs[type] != NULL) {
            out->resources[out->n_resources++] = describe_subscription(session->subs[type], arena);
            out->in_sync = out->in_sync && chassis_list_empty(&session->subs[type]->refused);
        }
    }
}

const struct fuse_proxy_ops fuse_session_proxy_ops = {
    .describe = describe, .settled = settled, .is_stalled = is_stalled};
