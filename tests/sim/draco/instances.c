/* The instances, and the broker that they publish to. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "consensus/options.h"
#include "draco/schema.h"
#include "world.h"

#define INSTANCE(pointer, member) chassis_container_of(pointer, struct instance, member)

static struct world *described; /* there is one world at a time */

static int describe(struct chassis_txn *txn, const struct replica_row *row,
                    struct chassis_arena *arena, struct chassis_event *event,
                    struct chassis_error *err)
{
    world_check_limits(described, txn);
    event->sequence = ((const struct draco_event *)row->record)->number;
    return 0;
}

static void sink_fail(struct replica_sink *sink, const struct chassis_error *err)
{
    INSTANCE(sink, sink)->connected = false;
    sink->handlers.lost(sink->data, CHASSIS_UNAVAILABLE, "away");
}

static void poll_broker(struct chassis_timer *timer)
{
    struct instance *in = INSTANCE(timer, timer);
    if (in->world->away) {
        sink_fail(&in->sink, NULL);
    } else if (!in->connected) {
        in->connected = true;
        in->batches = 0;
        in->sink.handlers.found(in->sink.data, in->world->last_id);
    }
    for (; in->connected && in->batches != 0; in->batches--) {
        in->sink.handlers.stored(in->sink.data, 0);
    }
    if (in->world->injected == COMPACT_UNPUBLISHED) {
        in->replica.retain = UINT64_MAX;
    }
    chassis_post_after(in->replica.loop, timer, 50 * CHASSIS_NS_PER_MS);
}

static void sink_start(struct replica_sink *sink, const char *source)
{
    struct instance *in = INSTANCE(sink, sink);
    chassis_post_after(in->replica.loop, &in->timer, 0);
}

/* As Catalyst, it drops what a second leader sends again. A gap has no number. */
static size_t sink_add(struct replica_sink *sink, const struct chassis_event *event)
{
    struct world *w = INSTANCE(sink, sink)->world;
    world_expect(w, event->sequence != 0 && event->sequence <= w->events + 1,
                 "events are missing behind", w->events);
    if (event->sequence > w->events) {
        w->events++;
        snprintf(w->last_id, sizeof w->last_id, "%.*s", CHASSIS_VIEW_ARG(event->id));
    }
    return 0;
}

static int sink_send(struct replica_sink *sink)
{
    INSTANCE(sink, sink)->batches++;
    return 0;
}

static void sink_stop(struct replica_sink *sink)
{
    struct instance *in = INSTANCE(sink, sink);
    in->connected = false;
    chassis_cancel(in->replica.loop, &in->timer);
}

static void leadership(struct replica *replica, bool leader)
{
    draco_leader_set(&INSTANCE(replica, replica)->leader, leader);
}

static int ask(struct replica *replica, struct chassis_view question,
               struct chassis_buf *ret_answer)
{
    return draco_leader_answer(&INSTANCE(replica, replica)->leader, question, ret_answer);
}

static struct chassis_state_machine *machine_new(struct sim_workload *w, unsigned node)
{
    static const struct replica_events events = {.describe = describe};
    static const struct replica_sink_ops ops = {sink_start, sink_add, sink_send, sink_fail,
                                                sink_stop};
    struct instance *in = chassis_base_alloc(sizeof *in);
    *in = (struct instance){
        .replica = {&draco_schema, &events, leadership, ask, .sink = &in->sink},
        .world = world_of(w),
        .node = node,
        .sink.ops = &ops,
        .timer.run = poll_broker,
    };
    in->machine = replica_machine(&in->replica);
    return &in->machine;
}

/* The harness allows less than a tick with many silent attempts needs. */
static int open_node(struct sim_workload *w, struct chassis_state_machine *machine,
                     struct chassis_consensus_options *o, struct chassis_consensus **ret_node,
                     struct chassis_error *err)
{
    o->command_bytes_max = 12 << 10;
    return chassis_consensus_open(o, ret_node, err);
}

static void started(struct sim_workload *w, const struct sim_replica *replica)
{
    struct instance *in = INSTANCE(replica->machine, machine);
    in->world->instances[in->node] = in;
    draco_leader_init(&in->leader, &in->replica);
    replica_start(&in->replica, replica->consensus, replica->loop);
}

static void stopped(struct sim_workload *w, struct chassis_state_machine *machine)
{
    struct instance *in = INSTANCE(machine, machine);
    if (in->replica.started) {
        in->world->instances[in->node] = NULL;
        replica_stop(&in->replica);
        draco_leader_set(&in->leader, false);
    }
}

/* What was under way dies with the instance. */
static void machine_free(struct sim_workload *w, struct chassis_state_machine *machine)
{
    struct instance *in = INSTANCE(machine, machine);
    stopped(w, machine);
    for (struct job *job = in->world->jobs; job < in->world->jobs + JOBS; job++) {
        if (job->at == in) {
            job->at = NULL;
            chassis_buf_fini(&job->ask.question);
            chassis_buf_fini(&job->ask.answer);
        }
    }
    chassis_buf_fini(&in->leader.proposal.command);
    chassis_buf_fini(&in->leader.proposal.result);
    chassis_buf_fini(&in->replica.publisher.proposal.command);
    free(in);
}

void world_with_instances(struct world *w)
{
    described = w;
    w->workload.machine_new = machine_new;
    w->workload.open = open_node;
    w->workload.machine_free = machine_free;
    w->workload.started = started;
    w->workload.stopped = stopped;
}
