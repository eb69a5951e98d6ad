#include "hosts.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/host_port.h"
#include "refusals.h"

static bool has_host(const char *address, const char *host)
{
    struct host_port at;
    return host_port_parse(address, &at) && strcmp(at.host, host) == 0;
}

/* Several members may share a machine, and a port may be blocked. */
static bool host_answers(struct bp_sd *sd, const struct chassis_consensus_status *status,
                         const char *host)
{
    for (unsigned i = 0; i < status->n_members; i++) {
        const struct chassis_consensus_member *m = &status->members[i];
        enum chassis_presence presence = chassis_consensus_presence(sd->options.consensus, m->id);
        bool there = m->connected && (presence == CHASSIS_PRESENT || presence == CHASSIS_LEAVING);
        if (there && (has_host(m->address, host) || has_host(m->service, host))) {
            return true;
        }
    }
    return false;
}

/* After a failure the next leader finds the same machine, or the processes expire. */
static void on_proposed(struct chassis_proposal *proposal)
{
    chassis_buf_fini(&proposal->result);
    free(proposal);
}

static void lose_host(struct bp_sd *sd, const struct chassis_consensus_status *status,
                      const char *name, const char *host)
{
    char reason[BP_SD_REASON_MAX];
    if (chassis_consensus_version(sd->options.consensus) < BP_SD_VERSION_FINDINGS ||
        host_answers(sd, status, host)) {
        return;
    }
    snprintf(reason, sizeof reason, "the machine of node '%s' does not answer", name);
    struct bp_sd_lose_host command = {.actor = chassis_view_str(BP_SD_OWN_ACTOR),
                                      .host = chassis_view_str(host),
                                      .reason = chassis_view_str(reason)};
    chassis_log_warn(sd->log, "a machine does not answer: its processes are unhealthy",
                     chassis_f_str("node", name), chassis_f_str("host", host));
    replica_propose_as_leader(sd->options.consensus,
                              chassis_base_alloc(sizeof(struct chassis_proposal)),
                              &bp_sd_lose_host_layout, &command, sd->options.loop, on_proposed);
}

static void on_inquired(void *data, uint64_t member, const char *host, bool all_refuse)
{
    struct bp_hosts *hosts = data;
    hosts->inquiries--;
    if (hosts->closing) {
        bp_hosts_close(hosts, hosts->closed, hosts->closed_data);
    } else if (all_refuse && hosts->sd != NULL) {
        struct chassis_consensus_status status;
        chassis_consensus_status(hosts->sd->options.consensus, &status);
        const struct chassis_consensus_member *m = chassis_consensus_member(&status, member);
        if (m != NULL) {
            lose_host(hosts->sd, &status, m->name, host);
        }
    }
}

static void look_at_host(struct bp_hosts *hosts, const struct chassis_consensus_status *status,
                         const struct chassis_consensus_member *m, const char *host, bool silent)
{
    if (silent) {
        lose_host(hosts->sd, status, m->name, host);
    } else if (!hosts->closing && !host_answers(hosts->sd, status, host)) {
        hosts->inquiries += bp_refusals_start(
            &(struct bp_refusals_options){hosts->loop, hosts->sd->options.consensus, host, m->id,
                                          &hosts->closing, on_inquired, hosts});
    }
}

static bool is_listed(const uint64_t *members, unsigned n, uint64_t member)
{
    for (unsigned i = 0; i < n; i++) {
        if (members[i] == member) {
            return true;
        }
    }
    return false;
}

static void on_changed(struct chassis_consensus_observer *observer)
{
    struct bp_hosts *hosts = chassis_container_of(observer, struct bp_hosts, observer);
    struct bp_hosts before = *hosts;
    struct chassis_consensus *node = hosts->sd->options.consensus;
    struct chassis_consensus_status status;
    chassis_consensus_status(node, &status);
    hosts->term = status.term;
    hosts->n_told = hosts->n_probed = 0;
    for (unsigned i = 0; i < status.n_members; i++) {
        const struct chassis_consensus_member *m = &status.members[i];
        enum chassis_presence presence = chassis_consensus_presence(node, m->id);
        bool silent = presence == CHASSIS_UNREACHABLE, known;
        struct host_port at;
        if (silent) {
            hosts->told[hosts->n_told++] = m->id;
            known = is_listed(before.told, before.n_told, m->id);
        } else if (presence == CHASSIS_DEAD) {
            hosts->probed[hosts->n_probed++] = m->id;
            known = is_listed(before.probed, before.n_probed, m->id);
        } else {
            continue;
        }
        if (known && before.term == status.term) {
            continue;
        }
        if (host_port_parse(m->address, &at)) {
            look_at_host(hosts, &status, m, at.host, silent);
        }
        if (host_port_parse(m->service, &at) && !has_host(m->address, at.host)) {
            look_at_host(hosts, &status, m, at.host, silent);
        }
    }
}

void bp_hosts_start(struct bp_hosts *hosts, struct bp_sd *sd, struct chassis_loop *loop)
{
    *hosts = (struct bp_hosts){.sd = sd, .observer.changed = on_changed, .loop = loop};
    chassis_consensus_observe(sd->options.consensus, &hosts->observer);
}

void bp_hosts_close(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    struct bp_hosts *hosts = data;
    hosts->closing = true;
    hosts->closed = closed;
    hosts->closed_data = closed_data;
    if (hosts->inquiries == 0) {
        closed(closed_data);
    }
}

void bp_hosts_stop(struct bp_hosts *hosts)
{
    if (hosts->sd != NULL) {
        chassis_consensus_unobserve(&hosts->observer);
        hosts->sd = NULL;
    }
}
