#include "world.h"

struct world w;

struct call {
    struct chassis_task task;
    void (*fn)(void *data);
    void *data;
    bool ran;
};

static void run_call(struct chassis_task *task)
{
    struct call *call = chassis_container_of(task, struct call, task);
    call->fn(call->data);
    call->ran = true;
}

static bool call_ran(void *data)
{
    return ((struct call *)data)->ran;
}

void on_loop(void (*fn)(void *data), void *data)
{
    struct call call = {.task.run = run_call, .fn = fn, .data = data};
    chassis_post(w.loop, &call.task);
    assert_true(chassis_sim_run(w.sim, CHASSIS_NS_PER_S, call_ran, &call));
}

void do_start(void *data)
{
    with_defaults(bp_kv_config, &w.kv);
    with_defaults(bp_sd_config, &w.sd);
    bp_blueprint_start(&w.blueprint, &w.kv, &w.sd);
    replica_start(&w.blueprint.replica, w.kv.consensus, w.kv.loop);
}

void do_stop(void *data)
{
    replica_stop(&w.blueprint.replica);
    bp_blueprint_stop(&w.blueprint);
}

static void do_lead(void *leads)
{
    w.machine.ops->leadership(w.machine.data, *(bool *)leads, 1);
}

void tell_leadership(bool leads)
{
    on_loop(do_lead, &leads);
}

void world_init(uint64_t seed, const struct bp_kv_options *kv, const struct bp_sd_options *sd)
{
    memset(&w, 0, sizeof w);
    w.sim = chassis_sim_new(seed);
    w.host = chassis_sim_host_new(w.sim, "one");
    w.loop = chassis_sim_executor(w.host, "loop", 0);
    bp_blueprint_init(&w.blueprint);
    w.machine = replica_machine(&w.blueprint.replica);
    w.node = (struct chassis_consensus){.store = array_store_of(&bp_schema),
                                        .executor = w.loop,
                                        .machine = &w.machine,
                                        .wall_ns = chassis_wall_ns(chassis_sim_clock(w.host))};
    test_dir_setup(NULL);
    assert_ok(chassis_auth_key_open(test_path("node.key"), &w.key, NULL));
    w.kv = kv != NULL ? *kv : (struct bp_kv_options){0};
    w.sd = sd != NULL ? *sd : (struct bp_sd_options){0};
    w.kv.consensus = w.sd.consensus = &w.node;
    w.kv.loop = w.sd.loop = w.loop;
    w.node.clock = w.sd.clock = chassis_sim_clock(w.host);
    w.sd.key = w.key;
}

int world_stop(void **state)
{
    on_loop(do_stop, NULL);
    chassis_sim_run(w.sim, 1000 * CHASSIS_NS_PER_MS, NULL, NULL);
    chassis_store_close(w.node.store);
    chassis_auth_key_close(w.key);
    chassis_sim_free(w.sim);
    return test_dir_teardown(state);
}

void run_ms(uint64_t ms)
{
    chassis_sim_run(w.sim, ms * CHASSIS_NS_PER_MS, NULL, NULL);
    w.node.wall_ns = chassis_wall_ns(chassis_sim_clock(w.host));
}

int apply(const struct record_layout *layout, const void *message)
{
    struct chassis_buf result = {0};
    struct chassis_entry entry = {.index = ++w.node.applied, .time_ns = w.node.wall_ns};
    int r = apply_command(w.node.store, entry, layout, message, &result);
    w.machine.ops->committed(w.machine.data, w.node.applied);
    chassis_buf_fini(&result);
    return r;
}

int set(const char *key, const char *value)
{
    struct bp_kv_write m = {V("t"),
                            {.type = value != NULL ? BP_KV_OP_SET : BP_KV_OP_DELETE,
                             .kind = V(KIND),
                             .key = V(key),
                             .value = V(value != NULL ? value : "")}};
    return apply(&bp_kv_write_layout, &m);
}

uint64_t counter(const char *name)
{
    uint64_t value;
    struct chassis_txn *txn = begin_read(w.node.store);
    assert_ok(replica_store_counter(txn, &bp_meta, name, &value, NULL));
    chassis_txn_abort(txn);
    return value;
}
