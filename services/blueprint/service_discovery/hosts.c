#include "hosts.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/host_port.h"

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
                      const char *name, const char *address)
{
    struct host_port at;
    char reason[BP_SD_REASON_MAX];
    if (chassis_consensus_version(sd->options.consensus) < BP_SD_VERSION_FINDINGS ||
        !host_port_parse(address, &at) || host_answers(sd, status, at.host)) {
        return;
    }
    snprintf(reason, sizeof reason, "the machine of node '%s' does not answer", name);
    struct bp_sd_lose_host command = {.actor = chassis_view_str(sd->key_id),
                                      .host = chassis_view_str(at.host),
                                      .reason = chassis_view_str(reason)};
    chassis_log_warn(sd->log, "a machine does not answer: its processes are unhealthy",
                     chassis_f_str("node", name), chassis_f_str("host", at.host));
    replica_propose(sd->options.consensus, chassis_base_alloc(sizeof(struct chassis_proposal)),
                    &bp_sd_lose_host_layout, &command, sd->options.loop, on_proposed);
}

static bool was_told(const struct bp_hosts *hosts, uint64_t term, uint64_t member)
{
    for (unsigned i = 0; i < hosts->n_told && hosts->term == term; i++) {
        if (hosts->told[i] == member) {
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
    hosts->n_told = 0;
    for (unsigned i = 0; i < status.n_members; i++) {
        const struct chassis_consensus_member *m = &status.members[i];
        struct host_port at;
        if (chassis_consensus_presence(node, m->id) != CHASSIS_UNREACHABLE) {
            continue;
        }
        hosts->told[hosts->n_told++] = m->id;
        if (was_told(&before, status.term, m->id)) {
            continue;
        }
        lose_host(hosts->sd, &status, m->name, m->address);
        if (host_port_parse(m->service, &at) && !has_host(m->address, at.host)) {
            lose_host(hosts->sd, &status, m->name, m->service);
        }
    }
}

void bp_hosts_start(struct bp_hosts *hosts, struct bp_sd *sd)
{
    *hosts = (struct bp_hosts){.sd = sd, .observer.changed = on_changed};
    chassis_consensus_observe(sd->options.consensus, &hosts->observer);
}

void bp_hosts_stop(struct bp_hosts *hosts)
{
    if (hosts->sd != NULL) {
        chassis_consensus_unobserve(&hosts->observer);
        hosts->sd = NULL;
    }
}
