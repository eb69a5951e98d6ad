#include "controller.h"

#include "replica/catalyst.h"
#include "rpc/access/guard.h"

const char *bp_access_change_stream(const struct replica *replica)
{
    return replica->sink != NULL
               ? chassis_container_of(replica->sink, struct replica_catalyst, sink)->stream
               : replica->schema->name;
}

static void proposed(struct chassis_proposal *p)
{
    chassis_buf_fini(&p->result);
    chassis_container_of(p, struct bp_access, proposal)->proposing = false;
}

static void propose(struct bp_access *a, const struct record_layout *layout, const void *command)
{
    a->proposing = true;
    replica_propose(a->consensus, &a->proposal, layout, command, a->loop, proposed);
}

/* The configuration may have changed since the rules were switched on. */
static void name_change_stream(struct bp_access *a)
{
    struct chassis_view name = chassis_view_str(bp_access_change_stream(a->replica));
    struct chassis_buf names = {0};
    bool named = false;
    access_guard_change_streams(a->server, &names);
    for (size_t at = 0; at < names.len; at += strlen((const char *)names.data + at) + 1) {
        named = named || chassis_view_eq(chassis_view_str((const char *)names.data + at), name);
    }
    if (!named) {
        chassis_buf_clear(&names);
        access_rules_encode(&(struct access_rules){.change_streams = &name, .n_change_streams = 1},
                            &names);
        propose(a, &bp_access_change_layout,
                &(struct bp_access_change){chassis_view_str("blueprint"),
                                           .add = chassis_buf_view(&names)});
    }
    chassis_buf_fini(&names);
}

static void on_tick(struct chassis_timer *timer)
{
    struct bp_access *a = chassis_container_of(timer, struct bp_access, tick);
    struct chassis_buf report = {0};
    if (access_guard_mode(a->server) == ACCESS_OFF) {
        return;
    }
    access_guard_tick(a->server);
    if (!a->proposing) {
        access_guard_take_denials(a->server, &report);
    }
    if (report.len != 0) {
        propose(a, &bp_access_denials_layout,
                &(struct bp_access_denials){chassis_view_str("blueprint"),
                                            .report = chassis_buf_view(&report)});
    } else if (!a->proposing && a->replica->sink != NULL) {
        name_change_stream(a);
    }
    chassis_buf_fini(&report);
    chassis_post_after(a->loop, timer, ACCESS_TICK_MS * CHASSIS_NS_PER_MS);
}

static int load(struct chassis_txn *txn, void *rules, struct chassis_error *err)
{
    return bp_rules_load(rules, txn, err);
}

/* A store that cannot be read ends the process. */
static int follow(struct bp_access *a, struct chassis_error *err)
{
    int r = replica_store_read(a->consensus, load, a->rules, err);
    if (access_guard_mode(a->server) != ACCESS_OFF && a->tick.due_ns == 0) {
        chassis_post_after(a->loop, &a->tick, ACCESS_TICK_MS * CHASSIS_NS_PER_MS);
    }
    return r;
}

static void on_changed(struct chassis_task *task)
{
    struct bp_access *a = chassis_container_of(task, struct bp_access, task);
    struct chassis_error err = {0};
    a->notified = false;
    if (a->stopping) {
        return;
    }
    bool restored = a->rules->restored;
    if (follow(a, &err) != 0) {
        a->rules->changed = true; /* again at the next commit */
    } else if (restored && !a->notified) {
        a->rules->restored = false;
    }
}

void bp_access_committed(struct bp_access *a)
{
    if (a->rules->changed && atomic_exchange(&a->rules->changed, false) &&
        !atomic_exchange(&a->notified, true)) {
        chassis_post(a->loop, &a->task);
    }
}

static void install(void *server, struct access_rules *rules)
{
    static const char *const texts[] = {"access rules are off", "access rules are in a dry run",
                                        "access rules are enforced"};
    if (rules->mode != access_guard_mode(server)) {
        chassis_log_info(chassis_log_module("blueprint"), texts[rules->mode]);
    }
    access_guard_set_rules(server, rules);
}

int bp_access_start(struct bp_access *a, struct chassis_error *err)
{
    a->task.run = on_changed;
    a->tick.run = on_tick;
    a->rules->install = install;
    a->rules->data = a->server;
    a->rules->restored = false;
    return follow(a, err);
}

void bp_access_stop(struct bp_access *a)
{
    a->stopping = true;
    chassis_cancel(a->loop, &a->tick);
}
