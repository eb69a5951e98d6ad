/* Catalyst on the machines of a simulated cluster, with the clients of the lone node. They stay with
 * a broker until it closes, and then look for the next. */
#include <sys/param.h>

#include "base/hash.h"
#include "catalyst/broker/catalog.h"
#include "consensus/clocks.h"
#include "journal/holes.h"
#include "program.h"
#include "terms.h"

enum { LOG_STREAM = 2, SEGMENT_BYTES = 32 << 10, HEALED_EVENTS = 500 };

static struct sim_workload workload;
static struct machine *machines[SIM_NODES_MAX];
static unsigned injected_bugs;
static uint64_t published_sick; /* before everything healed */
static struct {
    uint64_t current, newest; /* of the leaders that the clients have been with */
} terms;
static struct report total;
static struct {
    bool known;
    uint32_t sum; /* over all records of the first node that was checked */
} records;

/* ---- machines ---- */

static struct chassis_state_machine *machine_new(struct sim_workload *base, unsigned node)
{
    struct chassis_streams_options options = {
        .journal = {.directory = "/data/journal",
                    .cache_bytes_per_stream = 4 << 10,
                    .live_percent = 50},
        .log_stream = LOG_STREAM,
        .first_stream = CAT_CATALOG_STREAM,
    };
    struct machine *m = machines[node] = chassis_base_zalloc(sizeof *m);
    w.sim = base->sim;
    m->node = node;
    m->streams = chassis_streams_new(&options);
    chassis_streams_listen(m->streams, &term_events, m);
    return (struct chassis_state_machine *)(uintptr_t)chassis_streams_machine(m->streams);
}

static struct machine *machine_of(const struct chassis_state_machine *machine)
{
    unsigned node = 0;
    while (machines[node] == NULL || chassis_streams_machine(machines[node]->streams) != machine) {
        node++;
    }
    return machines[node];
}

static void machine_free(struct sim_workload *base, struct chassis_state_machine *machine)
{
    struct machine *m = machine_of(machine);
    machines[m->node] = NULL;
    if (m->groups != NULL) {
        cat_groups_abandon(m->groups);
    }
    cat_broker_abandon(m->broker);
    clients_leave(m);
    cat_standby_free(m->standby);
    chassis_streams_free(m->streams);
    free(m);
}

static int64_t cluster_time_ns(void *data)
{
    return chassis_consensus_time(chassis_streams_node(((struct machine *)data)->streams)).now_ns;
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
    o->checkpoint_bytes = o->trailing_bytes = 4 * SEGMENT_BYTES;
    m->loop = o->loop;
    m->worker = chassis_sim_executor(base->hosts[m->node], "reader", 200000);
    m->standby = cat_standby_new(&(struct cat_standby_options){
        .loop = m->loop, .time_ns = cluster_time_ns, .time_data = m, .injected = injected_bugs});
    return chassis_streams_open(m->streams, o, ret_node, err);
}

static void close_node(struct sim_workload *base, struct chassis_state_machine *machine,
                       void (*closed)(void *data), void *data)
{
    term_close(machine_of(machine), closed, data);
}

/* ---- clients ---- */

void clients_leave(struct machine *m)
{
    if (w.loop != NULL && w.loop == m->loop) {
        w.up = false;
        w.loop = NULL;
        producers_lost();
        consumers_lost();
    }
}

static void find_broker(void)
{
    struct machine *m = machines[chassis_prng_below(prng(), SIM_NODES_MAX)];
    if (m != NULL && m->state == TERM_SERVING) {
        struct chassis_consensus_status status;
        chassis_consensus_status(chassis_streams_node(m->streams), &status);
        terms.current = status.term;
        terms.newest = MAX(terms.newest, status.term);
        w.loop = m->loop;
        w.broker = m->broker;
        w.groups = m->groups;
        w.up = true;
        world_call(create_streams, NULL);
    }
}

static bool served_again(void)
{
    return workload.healed && w.report.published >= published_sick + HEALED_EVENTS;
}

static void act(void *data)
{
    chassis_sim_at(w.sim, chassis_prng_below(prng(), 30 * CHASSIS_NS_PER_MS), act, NULL);
    published_sick = workload.healed ? published_sick : w.report.published;
    if (served_again()) {
        producers_stop();
        consumers_hungry();
    }
    for (unsigned i = 0; w.loop == NULL && i < SIM_NODES_MAX; i++) {
        find_broker();
    }
    if (w.up && chance(0.01)) {
        world_call(create_streams, NULL); /* a full disk may have refused some */
    }
    if (w.up) {
        producers_act();
    }
    /* A leader that has a successor admits no consumer: the service's gate asks for a barrier. */
    if (w.up && terms.current == terms.newest) {
        consumers_act();
    }
}

static void tick(struct sim_workload *base, struct chassis_prng *unused)
{
    if (!w.replicated) {
        w.replicated = true;
        act(NULL);
    }
}

/* ---- the end ---- */

static bool is_wrong(struct sim_workload *base)
{
    return w.failed;
}

static bool settled(struct sim_workload *base, struct chassis_store *store, unsigned node)
{
    struct machine *m = machines[node];
    chassis_sim_enter(m->loop);
    bool whole = chassis_journal_missing(chassis_streams_journal(m->streams)) == 0;
    chassis_sim_leave(m->loop);
    return w.failed || (whole && w.up && served_again() && producers_done() && consumers_done() &&
                        consumers_idle());
}

struct summing {
    struct chassis_journal *journal;
    uint32_t sum;
};

static int sum_record(const struct chassis_journal_record *r, void *data)
{
    uint64_t head[] = {r->index, r->term, (uint64_t)r->time_ns, r->type};
    uint32_t *sum = data;
    *sum = chassis_crc32c(chassis_crc32c(*sum, head, sizeof head), r->payload.data, r->payload.len);
    return 0;
}

static void sum_stream(uint32_t stream, void *data)
{
    struct summing *s = data;
    struct chassis_journal_stream is = chassis_journal_stream(s->journal, stream);
    struct chassis_error err = {0};
    uint32_t sum = stream;
    if (stream != LOG_STREAM && is.first_index <= is.last_index &&
        chassis_journal_read(s->journal, stream, is.first_index, SIZE_MAX, sum_record, &sum,
                             &err)) {
        wrong("%s", err.text);
    }
    s->sum += sum;
}

static bool check(struct sim_workload *base, struct chassis_store *store, unsigned node)
{
    struct summing s = {.journal = chassis_streams_journal(machines[node]->streams)};
    chassis_sim_enter(machines[node]->loop);
    chassis_journal_each_stream(s.journal, sum_stream, &s);
    chassis_sim_leave(machines[node]->loop);
    if (!records.known) {
        records.known = true;
        records.sum = s.sum;
        producers_check();
        consumers_check();
    } else if (s.sum != records.sum) {
        wrong("node %u holds other records than the first", node);
    }
    return !w.failed;
}

/* ---- the program ---- */

static struct sim_workload *workload_new(unsigned injected)
{
    memset(&w, 0, sizeof w);
    records.known = false;
    terms.newest = 0;
    injected_bugs = injected;
    producers_init();
    consumers_init();
    workload = (struct sim_workload){.name = "catalyst",
                                     .fragile_installs = true,
                                     .judges_time = true,
                                     .machine_new = machine_new,
                                     .machine_free = machine_free,
                                     .open = open_node,
                                     .close = close_node,
                                     .tick = tick,
                                     .wrong = is_wrong,
                                     .settled = settled,
                                     .check = check};
    return &workload;
}

static void workload_free(struct sim_workload *base)
{
    if (w.failed && !base->quiet) {
        fprintf(stderr, "%s\n", w.why);
    }
    producers_fini();
    consumers_fini();
    report_add(&total, &w.report);
}

static void summary(void)
{
    printf("  %" PRIu64 " acknowledged (%" PRIu64 " duplicates, %" PRIu64 " refusals), %" PRIu64
           " delivered, %" PRIu64 " answered in groups (%" PRIu64 " redelivered), %" PRIu64
           " terms\n",
           total.published, total.duplicates, total.refused, total.delivered, total.acked,
           total.redelivered, total.terms);
}

int main(int argc, char **argv)
{
    static const struct sim_injected injected[] = {
        {"a ring with a gap is adopted", .workload = CAT_INJECTED_RING_WITH_GAP},
        {"a leader takes its own clock", .consensus = CHASSIS_INJECTED_OWN_CLOCK},
    };
    static const struct sim_program program = {"catalyst_cluster",
                                               workload_new,
                                               workload_free,
                                               injected,
                                               sizeof injected / sizeof injected[0],
                                               summary};
    return sim_program_main(&program, argc, argv);
}
