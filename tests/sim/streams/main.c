/* The streams as a workload of the simulated cluster, and their injected bugs. */
#include <stdio.h>
#include <stdlib.h>

#include "program.h"
#include "world.h"

struct world w;
struct totals totals;

static struct chassis_state_machine *machine_new(struct sim_workload *base, unsigned node)
{
    struct chassis_streams_options options = {
        .journal = {.directory = "/data/journal",
                    .cache_bytes_per_stream = 256U << dice(4),
                    .pending_bytes_max = 32 << 10,
                    .scrub_interval_ms = damage_scrub_ms(),
                    .live_percent = 50},
        .log_stream = LOG_STREAM,
        .first_stream = FIRST_STREAM,
        .copy_rate = dice(3) == 0 ? 0 : 1024U << dice(4),
        .injected = w.injected,
    };
    if (w.injected == CHASSIS_INJECTED_NOTHING_MISSING) {
        options.copy_rate = 256; /* it shows only while a node lacks records */
    }
    struct machine *m = w.machines[node] = chassis_base_zalloc(sizeof *m);
    m->node = node;
    m->first_value = w.next_value;
    m->streams = chassis_streams_new(&options);
    chassis_list_init(&m->appends);
    chassis_streams_listen(m->streams, &writer_events, m);
    return (struct chassis_state_machine *)(uintptr_t)chassis_streams_machine(m->streams);
}

static struct machine *machine_of(const struct chassis_state_machine *machine)
{
    unsigned node = 0;
    while (w.machines[node] == NULL ||
           chassis_streams_machine(w.machines[node]->streams) != machine) {
        node++;
    }
    return w.machines[node];
}

static void machine_free(struct sim_workload *base, struct chassis_state_machine *machine)
{
    struct machine *m = machine_of(machine);
    w.machines[m->node] = NULL;
    writer_abandon(m);
    chassis_streams_free(m->streams);
    free(m);
}

static int open_node(struct sim_workload *base, struct chassis_state_machine *machine,
                     struct chassis_consensus_options *o, struct chassis_consensus **ret_node,
                     struct chassis_error *err)
{
    struct machine *m = machine_of(machine);
    const struct chassis_state_machine *watched = o->machine;
    chassis_streams_configure(m->streams, o);
    o->machine = watched;
    o->segment_bytes = SEGMENT_BYTES;
    o->checkpoint_bytes = o->trailing_bytes = 3 * SEGMENT_BYTES;
    m->loop = o->loop;
    int rc = chassis_streams_open(m->streams, o, ret_node, err);
    if (rc == CHASSIS_CORRUPT && damage_undo(m)) {
        return CHASSIS_NO_SPACE; /* so the harness starts it again */
    }
    if (rc == 0) {
        chassis_sim_enter(m->loop);
        writer_start(m);
        chassis_sim_leave(m->loop);
    }
    return rc;
}

static void close_node(struct sim_workload *base, struct chassis_state_machine *machine,
                       void (*closed)(void *data), void *data)
{
    writer_close(machine_of(machine), closed, data);
}

static void tick(struct sim_workload *base, struct chassis_prng *prng)
{
    removals_look();
    for (unsigned node = 0; node < SIM_NODES_MAX; node++) {
        disks_look(w.machines[node]);
    }
    damage_tick();
}

static bool is_wrong(struct sim_workload *base)
{
    return w.failed;
}

static bool settled(struct sim_workload *base, struct chassis_store *store, unsigned node)
{
    return w.failed || (writer_finished() && disks_settled(w.machines[node]));
}

static bool check(struct sim_workload *base, struct chassis_store *store, unsigned node)
{
    disks_check(w.machines[node]);
    return !w.failed;
}

static struct sim_workload *workload_new(unsigned injected)
{
    w = (struct world){
        .base = {.name = "streams",
                 .fragile_installs = true,
                 .machine_new = machine_new,
                 .wiped = disks_wiped,
                 .machine_free = machine_free,
                 .open = open_node,
                 .close = close_node,
                 .tick = tick,
                 .wrong = is_wrong,
                 .settled = settled,
                 .check = check},
        .injected = injected,
        .live = {FIRST_STREAM, 4, 5, 6},
        .next_stream = 7,
        .next_value = 1,
    };
    return &w.base;
}

static void workload_free(struct sim_workload *base)
{
    for (unsigned i = 0; i < STREAMS_MAX; i++) {
        free(w.truth[i].facts);
    }
}

static void summary(void)
{
    printf("  %" PRIu64 " records acknowledged, %" PRIu64 " read, %" PRIu64
           " appends unknown, %" PRIu64 " refused, %" PRIu64 " terms, %" PRIu64
           " looks at a node that lacked records\n",
           totals.acknowledged, totals.read, totals.unknown, totals.refused, totals.terms,
           totals.missing);
    printf("  %" PRIu64 " damaged places, %" PRIu64 " starts refused for them\n", totals.damaged,
           totals.refusals);
}

int main(int argc, char **argv)
{
    static const struct sim_injected injected[] = {
        {"an append completes after the local sync", .workload = CHASSIS_INJECTED_LOCAL_COMPLETION},
        {"readers see uncommitted records", .workload = CHASSIS_INJECTED_UNCOMMITTED_READ},
        {"truncation leaves the records", .workload = CHASSIS_INJECTED_RECORDS_STAY},
        {"open ignores the terms", .workload = CHASSIS_INJECTED_NO_TERMS},
        {"an install cuts too much", .workload = CHASSIS_INJECTED_INSTALL_CUTS},
        {"a hole counts as trimmed", .workload = CHASSIS_INJECTED_HOLE_IS_TRIM},
        {"a trim is done before its commit", .workload = CHASSIS_INJECTED_EARLY_TRIM},
        {"a voter is removed while another lacks records",
         .workload = CHASSIS_INJECTED_NOTHING_MISSING, .members = true},
        {"a leader takes its own clock", .consensus = CHASSIS_INJECTED_OWN_CLOCK},
    };
    static const struct sim_program program = {
        "streams", workload_new, workload_free, injected, sizeof injected / sizeof injected[0],
        summary};
    return sim_program_main(&program, argc, argv);
}
