#include "drasi/node/node.h"

#include <stdio.h>
#include <stdlib.h>

#include "drasi/connectors/secret_hosts.h"
#include "drasi/resources/resources.h"
#include "os/os.h"
#include "runtime/runtime.h"
#include "runtime/validate.h"
#include "verifier/verifier.h"

/* Consensus shares the loop, so listeners give it back after this long. */
enum { ROUND_MS = 2 };

CONFIG_TABLE(drs_keys, drs_options, DRS_KEYS);

int64_t drs_wall_ms(void)
{
    return chassis_wall_ns(chassis_clock_posix()) / (int64_t)CHASSIS_NS_PER_MS;
}

int64_t drs_node_time_ms(struct drs_node *node)
{
    return chassis_consensus_time_ns(node->replica.consensus) / (int64_t)CHASSIS_NS_PER_MS;
}

/* ---- work on other threads ---- */

void drs_node_work_done(struct drs_node *node)
{
    if (--node->works == 0 && node->closed != NULL) {
        node->closed(node->closed_data);
    }
}

void drs_node_work(struct drs_node *node, struct chassis_work *work)
{
    node->works++;
    chassis_work_post(work, chassis_workers(node->replica.chassis), node->replica.loop);
}

/* ---- listeners ---- */

static void post_round(struct drs_node *node)
{
    if (!node->round_posted && !chassis_list_empty(&node->ready)) {
        node->round_posted = true;
        chassis_post(node->replica.loop, &node->round);
    }
}

static void run_round(struct chassis_task *task)
{
    struct drs_node *node = chassis_container_of(task, struct drs_node, round);
    uint64_t end_ns = chassis_os_monotonic_ns() + ROUND_MS * CHASSIS_NS_PER_MS;
    while (!chassis_list_empty(&node->ready) && chassis_os_monotonic_ns() < end_ns) {
        struct drs_listener *first =
            chassis_list_entry(node->ready.next, struct drs_listener, link);
        chassis_list_remove(&first->link);
        if (node->running) {
            first->run(first);
        }
    }
    node->round_posted = false;
    post_round(node);
}

void drs_node_listen(struct drs_node *node, struct drs_listener *listener)
{
    chassis_list_remove(&listener->link);
    chassis_list_append(&node->waiting, &listener->link);
}

void drs_node_schedule(struct drs_node *node, struct drs_listener *listener)
{
    chassis_list_remove(&listener->link);
    chassis_list_append(&node->ready, &listener->link);
    post_round(node);
}

/* ---- commits ---- */

static int read_agenda(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    return drs_read_agenda(txn, data, err);
}

static void after_commit(struct chassis_task *task)
{
    struct drs_node *node = chassis_container_of(task, struct drs_node, commit);
    struct drs_agenda before = node->agenda;
    struct chassis_error err = {0};
    atomic_store(&node->commit_posted, false);
    if (!node->running) {
        return;
    }
    if (replica_store_read(node->replica.consensus, read_agenda, &node->agenda, &err) != 0) {
        chassis_log_error(chassis_log_module("drasi"), "cannot read the store",
                          chassis_f_str("why", chassis_error_text(&err)));
        return;
    }
    if (node->agenda.events != before.events || node->agenda.resources != before.resources) {
        node->generation++;
        chassis_list_foreach_safe (link, &node->waiting) {
            drs_node_schedule(node, chassis_list_entry(link, struct drs_listener, link));
        }
    }
    drs_dead_step(node);
    drs_leader_step(node);
}

void drs_node_wake(struct drs_node *node)
{
    if (!atomic_exchange(&node->commit_posted, true)) {
        chassis_post(node->replica.loop, &node->commit);
    }
}

static void committed(struct replica *replica)
{
    atomic_store(&drs_node_of(replica)->sample_due, true);
    drs_node_wake(drs_node_of(replica));
}

static bool watched(struct replica *replica)
{
    struct drs_node *node = drs_node_of(replica);
    return atomic_load(&node->watchers) != 0 || atomic_load(&node->reacts);
}

static void leadership(struct replica *replica, bool leader)
{
    atomic_store(&drs_node_of(replica)->dead.leads, leader);
    drs_node_of(replica)->led_ns = 0;
    drs_supervisor_resign(drs_node_of(replica)->supervisor);
    committed(replica);
}

/* ---- every second ---- */

static bool has_leader(struct drs_node *node)
{
    struct chassis_consensus_status status;
    chassis_consensus_status(node->replica.consensus, &status);
    return status.leader_id != 0;
}

bool drs_node_cut_off(struct drs_node *node)
{
    return node->leaderless_s >= DRS_LEADERLESS_S && !has_leader(node);
}

static void upkeep(void *data)
{
    struct drs_node *node = data;
    if (atomic_exchange(&node->sample_due, false)) {
        drs_metrics_sample(node);
    }
}

static void upkeep_done(void *data)
{
    struct drs_node *node = data;
    node->upkeep_busy = false;
    drs_node_work_done(node);
}

static void every_second(struct chassis_timer *timer)
{
    struct drs_node *node = chassis_container_of(timer, struct drs_node, second);
    node->leaderless_s = has_leader(node) ? 0 : node->leaderless_s + 1;
    if (node->agenda.parked) { /* their delay grows without a commit */
        atomic_store(&node->sample_due, true);
    }
    if (!node->upkeep_busy) {
        node->upkeep_busy = true;
        drs_node_work(node, &node->upkeep);
    }
    drs_node_wake(node); /* the time may have been corrected */
    chassis_post_after(node->replica.loop, timer, CHASSIS_NS_PER_S);
}

/* Only if drasi.auth says where the keys of tokens are. */
static int start_verifier(struct chassis *c, void *data, struct chassis_error *err)
{
    struct drs_node *node = data;
    const struct drs_options *o = &node->options;
    const struct chassis_verifier_options options = {
        .name = "drasi.auth",
        .issuer = o->issuer,
        .audiences = o->audiences,
        .keys = o->keys,
        .keys_name = "keys",
        .ca = o->auth_ca,
        .tenants = o->tenants,
        .scope_claim = o->scope_claim,
        .strict_type = o->strict_type,
        .id_tokens = o->id_tokens,
    };
    bool discovery = o->issuer != NULL && strstr(o->issuer, "://") != NULL;
    return o->keys.n != 0 || discovery
               ? chassis_runtime_verifier_start(c, &options, &node->verifier, err)
               : 0;
}

/* ---- life ---- */

static int validate_options(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct drs_node *node = data;
    if (drs_name_validate(node->options.container, err) != 0) {
        err->code = CHASSIS_CONFIG;
        return chassis_error_wrap(err, "drasi.container");
    }
    if (drs_secret_hosts_validate(node->options.secret_hosts, err) != 0) {
        return chassis_error_wrap(err, "drasi.secret-hosts");
    }
    return 0;
}

static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    struct drs_node *node = data;
    if (start_verifier(c, node, err) != 0) {
        return err->code;
    }
    chassis_runtime_add_metadata(c, "container", node->options.container);
    struct chassis_consensus_status status;
    chassis_consensus_status(chassis_consensus(c), &status);
    const struct chassis_consensus_member *self = replica_member(&status, status.id);
    snprintf(node->name, sizeof node->name, "%s", self != NULL ? self->name : "");
    node->supervisor = drs_supervisor_new(node);
    node->running = true;
    drs_health_start(node, c);
    chassis_post_after(chassis_loop(c), &node->second, CHASSIS_NS_PER_S);
    return 0;
}

static void stop(struct chassis *c, void *data)
{
    struct drs_node *node = data;
    node->running = false;
    chassis_cancel(chassis_loop(c), &node->second);
    chassis_cancel(chassis_loop(c), &node->walk.timer);
    chassis_cancel(chassis_loop(c), &node->tick.timer);
    drs_supervisor_resign(node->supervisor);
}

static void close_works(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    struct drs_node *node = data;
    if (node->works == 0) {
        closed(closed_data);
        return;
    }
    node->closed = closed;
    node->closed_data = closed_data;
}

void drs_node_init(struct drs_node *node)
{
    drs_postgres_clear_environment();
    struct drs_machine_hooks hooks = drs_metrics_hooks();
    hooks.dead = drs_dead_take;
    hooks.dead_data = node;
    drs_dead_init(&node->dead);
    node->machine = drs_machine_new(&hooks);
    node->replica.schema = drs_machine_schema(node->machine);
    node->replica.leadership = leadership;
    node->replica.committed = committed;
    node->replica.watched = watched;
    node->commit.run = after_commit;
    node->round.run = run_round;
    node->second.run = every_second;
    node->upkeep = (struct chassis_work){.run = upkeep, .done = upkeep_done, .data = node};
    node->walk.node = node->tick.node = node;
    chassis_list_init(&node->waiting);
    chassis_list_init(&node->ready);
}

void drs_node_setup(struct drs_node *node, struct chassis *c)
{
    chassis_with_config(c, drs_keys, &node->options);
    chassis_runtime_with_validator(
        c, (struct chassis_validator){.validate = validate_options, .data = node});
    chassis_runtime_with_validator(
        c, (struct chassis_validator){.validate = start_verifier, .data = node, .dry_run = true});
    chassis_with_runner(c, &(struct chassis_runner){.start = start, .stop = stop, .data = node});
    chassis_runtime_with_closer(c, close_works, node);
    chassis_runtime_with_closer(c, drs_supervisor_close, node);
}

void drs_node_fini(struct drs_node *node)
{
    free(node->supervisor);
    drs_machine_free(node->machine);
    drs_dead_fini(&node->dead);
    chassis_buf_fini(&node->samples);
}
