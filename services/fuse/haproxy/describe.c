#include <stdio.h>

#include "base/assert.h"
#include "fuse/control_plane/contract.h"
#include "fuse/haproxy/internal.h"
#include "proto/timestamp.h"

void haproxy_track_sent(struct fuse_haproxy *h, struct fuse_haproxy_track *track, uint64_t revision,
                        uint64_t structure)
{
    if (structure != 0) {
        snprintf(track->sent, sizeof track->sent, "%llu.%08lx", (unsigned long long)revision,
                 (unsigned long)(uint32_t)(structure ^ structure >> 32));
    } else {
        snprintf(track->sent, sizeof track->sent, "%llu", (unsigned long long)revision);
    }
    track->sent_ns = h->options.wall_ns(h->options.data);
    track->begun_ns = chassis_now_ns(h->loop);
}

void haproxy_track_acked(struct fuse_haproxy *h, struct fuse_haproxy_track *track)
{
    memcpy(track->acked, track->sent, sizeof track->acked);
    track->acked_ns = h->options.wall_ns(h->options.data);
    track->lag_us = (chassis_now_ns(h->loop) - track->begun_ns) / 1000;
}

void haproxy_track_refused(struct fuse_haproxy *h, struct fuse_haproxy_track *track,
                           const char *words)
{
    track->refusals++;
    track->refused_ns = h->options.wall_ns(h->options.data);
    snprintf(track->words, sizeof track->words, "%s", words);
}

static ROUTING(ProxyResources) * resources_of(const struct fuse_haproxy_track *track,
                                              const char *type, struct chassis_arena *arena)
{
    ROUTING(ProxyResources) *r = ROUTING_NEW(arena, proxy_resources);
    r->type = chassis_arena_strdup(arena, type);
    r->wildcard = true;
    r->sent_version = chassis_arena_strdup(arena, track->sent);
    r->acked_version = chassis_arena_strdup(arena, track->acked);
    r->sent_time = chassis_timestamp(arena, track->sent_ns);
    r->acked_time = chassis_timestamp(arena, track->acked_ns);
    r->ack_lag_us = track->lag_us;
    r->nacks = track->refusals;
    r->last_nack = chassis_arena_strdup(arena, track->words);
    r->last_nack_time = chassis_timestamp(arena, track->refused_ns);
    return r;
}

bool fuse_haproxy_is_current(const struct fuse_haproxy *h)
{
    if (!h->ready || h->must_look) {
        return false;
    }
    return h->phase == FUSE_HAPROXY_IDLE && !h->changed && !h->servers_changed && !h->servers.busy;
}

/* A stopped HAProxy sends no requests, so it can count as settled. */
static bool settled(struct fuse_proxy *proxy)
{
    return fuse_haproxy_is_current(chassis_container_of(proxy, struct fuse_haproxy, proxy));
}

static void describe(struct fuse_proxy *proxy, ROUTING(Proxy) * out, struct chassis_arena *arena)
{
    const struct fuse_haproxy *h = chassis_container_of(proxy, struct fuse_haproxy, proxy);
    out->kind = DRAFT__ROUTING__V1__PROXY__KIND__HAPROXY;
    out->group = chassis_arena_strdup(arena, fuse_snapshot_group(h->options.snapshot));
    out->user_agent = chassis_arena_printf(arena, "HAProxy %s", h->master.version);
    out->address = chassis_arena_printf(arena, "%s/%s", h->directory, FUSE_PLAN_RUNTIME_SOCKET);
    out->connected_time = chassis_timestamp(arena, h->master.pid != 0 ? h->connected_ns : 0);
    out->in_sync = h->master.pid != 0 && settled(proxy) && h->n_rejected == 0;
    out->n_resources = 2;
    out->resources = chassis_arena_alloc(arena, 2 * sizeof *out->resources);
    out->resources[0] = resources_of(&h->configuration_track, "configuration", arena);
    out->resources[1] = resources_of(&h->servers_track, "servers", arena);
}

bool fuse_haproxy_runs(const struct fuse_haproxy *h)
{
    return h->master.pid != 0;
}

/* HAProxy's own words may quote routes, so they stay out of a page that anybody reads. */
enum chassis_check_state fuse_haproxy_check(const struct fuse_haproxy *h,
                                            struct chassis_buf *ret_why)
{
    enum { PROBES_MAX = 5, STEP_S = 5 };
    const struct fuse_haproxy_track *track = &h->configuration_track;
    if (h->standing != FUSE_HAPROXY_WANTED) {
        chassis_buf_append_str(ret_why, "HAProxy is stopped, because the certificate is revoked");
        return CHASSIS_CHECK_FAILING;
    }
    if (h->master.pid == 0 && h->n_retries != 0) {
        chassis_buf_printf(ret_why, "HAProxy does not run: %s", h->retry_reason);
        return CHASSIS_CHECK_FAILING;
    }
    if (h->deaf_looks != 0 || h->probes_failed >= PROBES_MAX) {
        chassis_buf_append_str(ret_why, "HAProxy runs but does not answer");
        return CHASSIS_CHECK_FAILING;
    }
    if (h->main.busy && chassis_now_ns(h->loop) - h->main.posted_ns > STEP_S * CHASSIS_NS_PER_S) {
        chassis_buf_append_str(ret_why, "HAProxy serves an older configuration: the new one waits "
                                        "for the disk of the data directory, or for HAProxy");
        return CHASSIS_CHECK_DEGRADED;
    }
    if (track->refused_ns > track->acked_ns || (h->force && h->n_retries != 0)) {
        chassis_buf_append_str(ret_why, "HAProxy serves an older configuration: see Fuse's log");
        return CHASSIS_CHECK_DEGRADED;
    }
    enum chassis_check_state state = fuse_requests_check(h->requests, ret_why);
    if (state == CHASSIS_CHECK_OK && h->lacks_lua) {
        chassis_buf_append_str(
            ret_why, "HAProxy has no Lua: external_auth and max_body_bytes give 503, and a "
                     "request whose target closes may get no status or log line");
        return CHASSIS_CHECK_DEGRADED;
    }
    return state;
}

const struct fuse_proxy_ops haproxy_proxy_ops = {.describe = describe, .settled = settled};
