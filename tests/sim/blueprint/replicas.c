/* The nodes: the production state machine and controllers on simulated executors; and the watch
 * clients that hang on them. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "blueprint_workload.h"

/* --- the state machine, with the truth noted --- */

static int apply(void *data, struct chassis_txn *txn, const struct chassis_entry *entry,
                 struct chassis_buf *ret_result)
{
    struct instance *r = data;
    int status = r->inner.ops->apply(r->inner.data, txn, entry, ret_result);
    truth_note(&r->load->truth, txn);
    return status;
}

static void committed(void *data, uint64_t applied)
{
    struct instance *r = data;
    r->inner.ops->committed(r->inner.data, applied);
}

static void restored(void *data)
{
    struct instance *r = data;
    r->inner.ops->restored(r->inner.data);
}

static void leadership(void *data, bool leader, uint64_t term)
{
    struct instance *r = data;
    r->inner.ops->leadership(r->inner.data, leader, term);
}

static int ask(void *data, uint64_t from, struct chassis_view question,
               struct chassis_buf *ret_answer)
{
    struct instance *r = data;
    return r->inner.ops->ask(r->inner.data, from, question, ret_answer);
}

static const struct chassis_state_machine_ops ops = {.apply = apply,
                                                     .committed = committed,
                                                     .restored = restored,
                                                     .leadership = leadership,
                                                     .ask = ask,
                                                     .version = 1,
                                                     .sealed = true};

struct chassis_state_machine *load_machine_new(struct sim_workload *w, unsigned node)
{
    struct instance *r = chassis_base_zalloc(sizeof *r);
    r->load = load_of(w);
    r->node = node;
    bp_blueprint_init(&r->blueprint);
    r->inner = replica_machine(&r->blueprint.replica);
    r->machine = (struct chassis_state_machine){&ops, r, r->inner.tables, r->inner.n_tables,
                                                r->inner.table_versions};
    r->load->replicas[node] = r;
    return &r->machine;
}

void load_stopped(struct sim_workload *w, struct chassis_state_machine *machine)
{
    struct instance *r = machine->data;
    if (r->serving) {
        r->serving = false;
        replica_stop(&r->blueprint.replica);
        bp_blueprint_stop(&r->blueprint);
    }
}

void load_machine_free(struct sim_workload *w, struct chassis_state_machine *machine)
{
    struct instance *r = machine->data;
    load_stopped(w, machine);
    r->load->replicas[r->node] = NULL;
    /* Answers of the node's own proposals that it did not live to take. */
    chassis_buf_fini(&r->blueprint.kv.compaction.result);
    chassis_buf_fini(&r->blueprint.kv.record.result);
    chassis_buf_fini(&r->blueprint.sd.key_proposal.result);
    chassis_buf_fini(&r->blueprint.sd.silent.ask.answer);
    for (unsigned i = 0; i < LOAD_CLIENTS; i++) {
        chassis_buf_fini(&r->heartbeats[i].question);
        chassis_buf_fini(&r->heartbeats[i].answer);
    }
    free(r);
}

/* --- injected bugs of the feed --- */

static int skip_event(struct replica_feed_group *group, struct replica_position at,
                      struct chassis_view key, struct chassis_view value,
                      struct replica_feed_batch *batch, struct chassis_error *err)
{
    return at.revision % 53 == 0 ? 0 : bp_kv_history.event(group, at, key, value, batch, err);
}

static int double_event(struct replica_feed_group *group, struct replica_position at,
                        struct chassis_view key, struct chassis_view value,
                        struct replica_feed_batch *batch, struct chassis_error *err)
{
    int r = bp_kv_history.event(group, at, key, value, batch, err);
    return r != 0 || at.revision % 53 != 0 ? r
                                           : bp_kv_history.event(group, at, key, value, batch, err);
}

static int swapped_event(struct replica_feed_group *group, struct replica_position at,
                         struct chassis_view key, struct chassis_view value,
                         struct replica_feed_batch *batch, struct chassis_error *err)
{
    int r = bp_kv_history.event(group, at, key, value, batch, err);
    if (r == 0 && at.revision % 7 == 0 && batch->n >= 2) {
        const void *last = batch->events[batch->n - 1];
        batch->events[batch->n - 1] = batch->events[batch->n - 2];
        batch->events[batch->n - 2] = last;
    }
    return r;
}

static void inject(struct instance *r)
{
    static struct replica_history injected;
    injected = bp_kv_history;
    if (r->load->injected & LOAD_SKIP) {
        injected.event = skip_event;
    } else if (r->load->injected & LOAD_DUPLICATE) {
        injected.event = double_event;
    } else if (r->load->injected & LOAD_REORDER) {
        injected.event = swapped_event;
    }
    r->blueprint.replica.feeds[0].history = &injected;
}

/* --- life --- */

void load_started(struct sim_workload *w, const struct sim_replica *replica)
{
    struct load *load = load_of(w);
    struct instance *r = replica->machine->data;
    r->loop = replica->loop;
    r->serving = true;
    bp_blueprint_start(&r->blueprint,
                       &(struct bp_kv_options){.consensus = replica->consensus,
                                               .loop = replica->loop,
                                               .keep_revisions = 100,
                                               .keep_ms = 500,
                                               .compact_step = 30},
                       &(struct bp_sd_options){.consensus = replica->consensus,
                                               .loop = replica->loop,
                                               .clock = replica->clock,
                                               .key = load->keys[r->node],
                                               .ttl_ms = 1500,
                                               .interval_ms = 500,
                                               .first_report_ms = 3000,
                                               .forget_ms = 3000});
    replica_start(&r->blueprint.replica, replica->consensus, replica->loop);
    if (load->injected != 0) {
        inject(r);
    }
}

/* --- watch clients and heartbeats, on the loop of some node --- */

static struct instance *some_replica(struct load *load)
{
    struct instance *r = load->replicas[chassis_prng_below(load->prng, SIM_NODES_MAX)];
    return r != NULL && r->serving ? r : NULL;
}

struct visit {
    struct instance *replica;
    struct watch *watch;
    struct process *process;
};

static struct replica_feed *feed_of(struct instance *r, const struct watch *w)
{
    return w->log == TRUTH_TRANSITIONS ? &r->blueprint.replica.feeds[1]
                                       : &r->blueprint.replica.feeds[0];
}

static void connect_watch(void *data)
{
    struct visit *v = data;
    watch_connect(v->watch, feed_of(v->replica, v->watch));
}

static void disconnect_watch(void *data)
{
    watch_disconnect(((struct visit *)data)->watch);
}

static void make_room(void *data)
{
    struct visit *v = data;
    watch_make_room(v->watch, v->replica->load->base.healed ? UINT32_MAX : 1);
}

static void beat_done(struct chassis_ask *ask)
{
    chassis_buf_fini(&ask->answer);
    ask->done = NULL;
}

static void beat(void *data)
{
    struct visit *v = data;
    struct chassis_ask *ask = &v->replica->heartbeats[v->process - v->replica->load->processes];
    if (ask->done == NULL) {
        bp_sd_heartbeat(&v->replica->blueprint.sd, chassis_view_str(v->process->pid), ask,
                        beat_done);
    }
}

static void tick_watch(struct load *load, struct watch *w)
{
    struct visit v = {some_replica(load), w, NULL};
    if (w->feed == NULL) {
        if (v.replica != NULL) {
            chassis_sim_call(v.replica->loop, connect_watch, &v);
        }
        return;
    }
    for (unsigned i = 0; i < SIM_NODES_MAX; i++) {
        struct instance *r = load->replicas[i];
        if (r != NULL && r->serving && feed_of(r, w) == w->feed) {
            v.replica = r;
        }
    }
    CHASSIS_ASSERT(v.replica != NULL);
    if (!load->base.healed && chassis_prng_chance(load->prng, 0.02)) {
        chassis_sim_call(v.replica->loop, disconnect_watch, &v);
    } else if (w->slow && (load->base.healed || chassis_prng_chance(load->prng, 0.03))) {
        chassis_sim_call(v.replica->loop, make_room, &v);
    }
}

void load_tick(struct sim_workload *w, struct chassis_prng *prng)
{
    struct load *load = load_of(w);
    load->prng = prng;
    for (unsigned i = 0; i < WATCHES; i++) {
        tick_watch(load, &load->watches[i]);
    }
    for (unsigned i = 0; i < LOAD_CLIENTS && !w->stopping; i++) {
        struct visit v = {some_replica(load), NULL, &load->processes[i]};
        if (v.process->state == P_THERE && v.replica != NULL && chassis_prng_chance(prng, 0.2)) {
            chassis_sim_call(v.replica->loop, beat, &v);
        }
    }
}
