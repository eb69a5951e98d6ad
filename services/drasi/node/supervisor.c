/* The leader runs the connectors that the store names, and replicates their status. */
#include <stdlib.h>

#include "base/assert.h"
#include "drasi/node/node.h"
#include "drasi/resources/resources.h"

/* The newest status of a connector, until it is stored. */
struct report {
    struct chassis_list link;
    uint64_t resource;
    bool proposed;
    struct drs_report command;
    struct chassis_arena arena;
};

struct drs_supervisor {
    struct drs_node *node;
    struct drs_connectors *connectors;
    /* A new leader first applies what the former one has committed. */
    struct chassis_read barrier;
    bool asking, caught_up;
    bool listed;
    uint64_t resources; /* of the agenda, when they were listed */
    struct chassis_list reports;
    struct chassis_proposal proposal;
    bool reporting;
};

/* ---- status ---- */

/* Resource 0: all. */
static void drop_reports(struct drs_supervisor *s, uint64_t resource)
{
    chassis_list_foreach_safe (link, &s->reports) {
        struct report *report = chassis_list_entry(link, struct report, link);
        if (resource == 0 || report->resource == resource) {
            chassis_list_remove(link);
            chassis_arena_fini(&report->arena);
            free(report);
        }
    }
}

static struct report *first_report(struct drs_supervisor *s)
{
    return chassis_list_empty(&s->reports)
               ? NULL
               : chassis_list_entry(s->reports.next, struct report, link);
}

/* One that has failed is proposed again at the next step, within a second. */
static void reported(struct chassis_proposal *proposal)
{
    struct drs_supervisor *s = chassis_container_of(proposal, struct drs_supervisor, proposal);
    struct report *report = first_report(s);
    s->reporting = false;
    chassis_buf_fini(&proposal->result);
    if (report != NULL && chassis_status_class(proposal->status) != CHASSIS_CLASS_RETRY) {
        if (report->proposed) {
            drop_reports(s, report->resource);
        }
        drs_node_wake(s->node);
    }
}

static const char *join_texts(struct chassis_arena *arena, const char *first, const char *between,
                              const char *second)
{
    return chassis_arena_printf(arena, "%s%s%s", first,
                                first[0] != '\0' && second[0] != '\0' ? between : "", second);
}

static void on_status(void *data, const struct drs_connector_spec *spec,
                      const struct drs_connector_status *status)
{
    struct drs_supervisor *s = data;
    if (!s->caught_up) {
        return;
    }
    struct report *report = chassis_base_zalloc(sizeof *report);
    chassis_arena_init(&report->arena, NULL, 0, 0);
    struct chassis_arena *arena = &report->arena;
    const char *incident = join_texts(arena, status->gap, ". Also, ", status->warning);
    const char *lines = join_texts(arena, incident, "\n", status->advice);
    lines = join_texts(arena, lines, "\n", status->sharing);
    lines = join_texts(arena, lines, "\n", status->delay);
    report->resource = spec->id;
    report->command = (struct drs_report){
        .kind = spec->role,
        .name = chassis_arena_copy(&report->arena, chassis_view_str(spec->name)),
        .generation = spec->reloads,
        .state = status->state,
        .error = chassis_arena_copy(&report->arena, chassis_view_str(status->error)),
        /* A final line break says that the first line is an incident, and no advice. */
        .warnings = chassis_view_str(
            chassis_arena_printf(arena, "%s%s", lines, incident[0] != '\0' ? "\n" : "")),
    };
    drop_reports(s, spec->id);
    chassis_list_append(&s->reports, &report->link);
    drs_node_wake(s->node);
}

static void on_cleaned(void *data, const struct drs_connector_spec *spec)
{
    struct drs_delete command = {.kind = spec->role,
                                 .name = chassis_view_str(spec->name),
                                 .number = spec->id,
                                 .force = true};
    drs_node_propose(((struct drs_supervisor *)data)->node, &drs_delete_layout, &command);
}

/* ---- which connectors run ---- */

static int list_connectors(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct drs_supervisor *s = data;
    struct drs_resource *sources, *reactions;
    size_t n_sources, n_reactions;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = drs_read_resources(txn, DRS_KIND_SOURCE, &arena, &sources, &n_sources, err);
    rc = rc == 0 ? drs_read_resources(txn, DRS_KIND_REACTION, &arena, &reactions, &n_reactions, err)
                 : rc;
    if (rc == 0) {
        struct drs_connector_spec *specs =
            DRS_NEW(&arena, struct drs_connector_spec, n_sources + n_reactions);
        size_t n = 0;
        bool reacts = false;
        for (size_t i = 0; i < n_sources + n_reactions; i++) {
            const struct drs_resource *r = i < n_sources ? &sources[i] : &reactions[i - n_sources];
            if (!r->spec.pushed) {
                specs[n++] = drs_resource_connector(r, &arena);
            }
            reacts = reacts || r->spec.queries.n != 0;
        }
        drs_connectors_set(s->connectors, specs, n);
        atomic_store(&s->node->reacts, reacts);
    }
    chassis_arena_fini(&arena);
    return rc;
}

static void caught_up(struct chassis_read *barrier)
{
    struct drs_supervisor *s = chassis_container_of(barrier, struct drs_supervisor, barrier);
    s->asking = false;
    s->caught_up = barrier->status == 0 && s->node->running && s->node->replica.leader;
    if (s->caught_up) {
        drs_node_wake(s->node);
    }
}

void drs_supervisor_step(struct drs_supervisor *s)
{
    struct replica *replica = &s->node->replica;
    struct chassis_error err = {0};
    if (!s->caught_up) {
        if (!s->asking) {
            s->asking = true;
            s->barrier = (struct chassis_read){.executor = replica->loop, .done = caught_up};
            chassis_consensus_read(replica->consensus, &s->barrier);
        }
        return;
    }
    if (!s->listed || s->resources != s->node->agenda.resources) {
        s->resources = s->node->agenda.resources;
        s->listed = replica_store_read(replica->consensus, list_connectors, s, &err) == 0;
    }
    drs_connectors_wake(s->connectors, s->node->agenda.requests);
    struct report *report = first_report(s);
    if (report != NULL && !s->reporting) {
        s->reporting = report->proposed = true;
        replica_propose_as_leader(replica->consensus, &s->proposal, &drs_report_layout,
                                  &report->command, replica->loop, reported);
    }
}

void drs_supervisor_resign(struct drs_supervisor *s)
{
    s->caught_up = s->listed = false;
    atomic_store(&s->node->reacts, false);
    drs_connectors_set(s->connectors, NULL, 0);
    drop_reports(s, 0);
}

struct drs_supervisor *drs_supervisor_new(struct drs_node *node)
{
    struct drs_supervisor *s = chassis_base_zalloc(sizeof *s);
    struct drs_connectors_options options = {
        .chassis = node->replica.chassis,
        .container = node->options.container,
        .plugins_directory = node->options.plugins_directory,
        .postgres_timeout_ms = node->options.postgres_timeout_ms,
        .sources_timeout_ms = node->options.sources_timeout_ms,
        .sources_ca = node->options.sources_ca,
        .kafka_certificate = node->options.kafka_certificate,
        .kafka_key = node->options.kafka_key,
        .secret_hosts = node->options.secret_hosts,
        .status = on_status,
        .cleaned = on_cleaned,
        .data = s,
    };
    s->node = node;
    s->connectors = drs_connectors_new(&options);
    chassis_list_init(&s->reports);
    return s;
}

void drs_supervisor_close(void *node, void (*closed)(void *closed_data), void *closed_data)
{
    struct drs_supervisor *s = ((struct drs_node *)node)->supervisor;
    if (s != NULL) {
        drs_connectors_close(s->connectors, closed, closed_data);
    } else {
        closed(closed_data);
    }
}
