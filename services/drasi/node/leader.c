/* Commands that no client sends: the steps of long tasks, and ticks for timers. */
#include <stdlib.h>

#include "base/assert.h"
#include "consensus/clocks.h"
#include "consensus/space.h"
#include "consensus/version.h"
#include "drasi/node/node.h"
#include "os/os.h"

enum { RETRY_MS = 250, SLEEP_MAX_MS = 2000 };
enum { STANDSTILL_S = 3 }; /* between two steps, which come at least once a second */

static void look_again(struct chassis_timer *timer)
{
    struct drs_duty *duty = chassis_container_of(timer, struct drs_duty, timer);
    duty->busy = false;
    drs_node_wake(duty->node);
}

static void look_after(struct drs_duty *duty, int64_t ms)
{
    duty->timer.run = look_again;
    chassis_post_after(duty->node->replica.loop, &duty->timer, (uint64_t)ms * CHASSIS_NS_PER_MS);
}

/* It fails without a majority or with a full store. Consensus logs both. */
static void duty_done(struct chassis_proposal *proposal)
{
    struct drs_duty *duty = chassis_container_of(proposal, struct drs_duty, proposal);
    chassis_buf_fini(&proposal->result);
    if (!duty->node->running) {
        return;
    }
    if (duty == &duty->node->tick && duty->node->outage == DRS_OUTAGE_PROPOSED) {
        duty->node->outage = proposal->status == 0 ? DRS_OUTAGE_NONE : DRS_OUTAGE_ENDED;
    }
    if (proposal->status != 0) {
        look_after(duty, RETRY_MS);
    } else {
        look_again(&duty->timer);
    }
}

static void propose(struct drs_duty *duty, const struct record_layout *layout, const void *command)
{
    struct replica *replica = &duty->node->replica;
    duty->busy = true;
    chassis_cancel(replica->loop, &duty->timer);
    replica_propose(replica->consensus, &duty->proposal, layout, command, replica->loop, duty_done);
}

/* Whether a tick would set the engine's clock back. */
static bool must_correct(struct drs_node *node, int64_t time_ms, bool in_doubt)
{
    struct chassis_consensus_status status;
    if (!drs_clock_is_ahead(node->agenda.reached_ms, time_ms, in_doubt)) {
        return false;
    }
    chassis_consensus_status(node->replica.consensus, &status);
    return status.level >= VERSION_LEVEL_TIME;
}

/* Whether a tick has to report that senders could not reach Drasi. */
static bool has_resumed(struct drs_node *node)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (node->led_ns == 0 || now_ns - node->led_ns > STANDSTILL_S * CHASSIS_NS_PER_S) {
        node->outage = DRS_OUTAGE_ENDED;
    }
    node->led_ns = now_ns;
    return node->outage == DRS_OUTAGE_ENDED &&
           chassis_consensus_version(node->replica.consensus) >= DRS_ENGINE_WATERMARKS;
}

void drs_leader_step(struct drs_node *node)
{
    const struct drs_agenda *agenda = &node->agenda;
    if (!node->replica.leader) {
        return;
    }
    struct chassis_time time = chassis_consensus_time(node->replica.consensus);
    bool in_doubt = chassis_time_in_doubt(&time);
    int64_t time_ms = drs_node_time_ms(node);
    int64_t now_ms = drs_clock_at(agenda->clock_ms, time_ms, in_doubt);
    uint64_t store_size = chassis_consensus_store_most(node->replica.consensus);
    bool upgraded = agenda->engine < chassis_consensus_version(node->replica.consensus);
    bool resumed = has_resumed(node);
    if (!node->tick.busy &&
        (resumed || upgraded || agenda->tick_ms <= now_ms ||
         must_correct(node, time_ms, in_doubt) || agenda->tick.store_size != store_size)) {
        struct drs_tick tick = {agenda->tick.events, agenda->tick.checksum, store_size, resumed};
        node->outage = resumed ? DRS_OUTAGE_PROPOSED : node->outage;
        propose(&node->tick, &drs_tick_layout, &tick);
    } else if (!node->tick.busy && time_ms == now_ms && agenda->tick_ms - now_ms < SLEEP_MAX_MS) {
        look_after(&node->tick, agenda->tick_ms - now_ms);
    }
    if (!node->walk.busy && agenda->walks) {
        propose(&node->walk, &drs_walk_layout, &agenda->walk);
    }
    drs_supervisor_step(node->supervisor);
}

static void forget(struct chassis_proposal *proposal)
{
    chassis_buf_fini(&proposal->result);
    free(proposal);
}

void drs_node_propose(struct drs_node *node, const struct record_layout *layout,
                      const void *command)
{
    if (node->running) {
        replica_propose(node->replica.consensus,
                        chassis_base_alloc(sizeof(struct chassis_proposal)), layout, command,
                        node->replica.loop, forget);
    }
}
