/* ConsoleService.Overview: the survey's report and Blueprint's history. */
#include "console/rpc/service.h"
#include "draft/registry/v1/history.chassis.h"
#include "os/os.h"

enum { CHANGES_MS = 2000, CHANGES_MAX = 100, CHANGES_AGE_S = 3600 };

/* An array of `n` pointers to new messages. */
static void *messages(struct chassis_arena *arena, const ProtobufCMessageDescriptor *type, size_t n)
{
    ProtobufCMessage **items = chassis_arena_alloc(arena, (n + 1) * sizeof(void *));
    for (size_t i = 0; i < n; i++) {
        items[i] = chassis_arena_alloc(arena, type->sizeof_message);
        type->message_init(items[i]);
    }
    return items;
}

static void put_findings(CONSOLE(OverviewResponse) * res, const struct survey_report *report,
                         struct chassis_arena *arena)
{
    res->n_findings = report->n_findings;
    res->findings = messages(arena, &draft__console__v1__finding__descriptor, res->n_findings);
    for (size_t i = 0; i < res->n_findings; i++) {
        const struct survey_finding *from = &report->findings[i];
        CONSOLE(Finding) *to = res->findings[i];
        to->id = console_text(from->id);
        to->error = from->error;
        to->text = console_text(from->text);
        to->reason = console_text(from->reason);
        to->since_ns = from->since_ns;
        to->address = console_text(from->address);
        to->command = console_text(from->command);
        to->advice = console_text(from->advice);
        to->cause = console_text(from->cause);
        to->stack = (char **)(uintptr_t)from->stack;
        to->n_stack = from->n_frames;
    }
}

static const char *target_of(const struct survey_report *report,
                             const struct survey_service *service,
                             const struct survey_instance *instance, struct chassis_arena *arena)
{
    if (instance->pid[0] != '\0' || strcmp(service->name, "blueprint") != 0) {
        return instance->pid[0] == '\0' && service->n_instances == 1 ? service->name
                                                                     : instance->pid;
    }
    for (size_t i = 0; i < report->n_clusters; i++) {
        const struct survey_cluster *cluster = &report->clusters[i];
        for (size_t k = 0; strcmp(cluster->service, "blueprint") == 0 && k < cluster->n_nodes;
             k++) {
            if (cluster->n_nodes == 1 ||
                strcmp(cluster->nodes[k].address, instance->address) == 0) {
                return chassis_arena_printf(arena, "blueprint:%s", cluster->nodes[k].name);
            }
        }
    }
    return "";
}

static void put_service(CONSOLE(Service) * to, const struct survey_report *report,
                        const struct survey_service *from, struct chassis_arena *arena)
{
    to->name = console_text(from->name);
    to->instances = (uint32_t)from->n_instances;
    to->healthy = (uint32_t)from->n_healthy;
    to->n_series = from->n_values != 0 ? SURVEY_FIGURES : 0;
    to->series = messages(arena, &draft__process__v1__series__descriptor, to->n_series);
    for (size_t i = 0; i < to->n_series; i++) {
        to->series[i]->name = console_text(survey_figure_names[i]);
        to->series[i]->values = (float *)(uintptr_t)from->series[i];
        to->series[i]->n_values = from->n_values;
        to->series[i]->last_ns = from->last_ns;
    }
    to->n_load = from->load.known ? SURVEY_FIGURES : 0;
    to->load = messages(arena, &draft__console__v1__service__load_entry__descriptor, to->n_load);
    for (size_t i = 0; i < to->n_load; i++) {
        to->load[i]->key = console_text(survey_figure_names[i]);
        to->load[i]->value = from->load.figures[i];
    }
    to->n_processes = from->n_instances;
    to->processes = messages(arena, &draft__console__v1__instance__descriptor, to->n_processes);
    for (size_t i = 0; i < to->n_processes; i++) {
        const struct survey_instance *instance = &from->instances[i];
        to->processes[i]->target = console_text(target_of(report, from, instance, arena));
        to->processes[i]->address = console_text(instance->address);
        to->processes[i]->version = console_text(instance->version);
        to->processes[i]->state = console_text(instance->state);
    }
}

static void put_actions(CONSOLE(OverviewResponse) * res, const struct survey_report *report,
                        struct chassis_arena *arena)
{
    res->n_actions = report->n_actions;
    res->actions = messages(arena, &draft__console__v1__action__descriptor, res->n_actions);
    for (size_t i = 0; i < res->n_actions; i++) {
        const struct survey_action *from = &report->actions[i];
        CONSOLE(Action) *to = res->actions[i];
        to->service = console_text(from->service);
        to->pid = console_text(from->pid);
        to->time_ns = from->time_ns;
        to->actor = console_text(from->actor);
        to->method = console_text(from->method);
        to->subject = console_text(from->subject);
    }
}

/* From any node's own state, so that it works without a majority. */
static void put_changes(CONSOLE(OverviewResponse) * res, const struct console *console,
                        struct chassis_arena *arena)
{
    Draft__Registry__V1__ChangesRequest req = DRAFT__REGISTRY__V1__CHANGES_REQUEST__INIT;
    Draft__Registry__V1__ChangesResponse *changes;
    struct chassis_error err = {0};
    uint64_t now_ns = (uint64_t)chassis_wall_ns(chassis_clock_posix());
    uint64_t age_ns = CHANGES_AGE_S * CHASSIS_NS_PER_S;
    req.since_ns = now_ns > age_ns ? now_ns - age_ns : 0;
    req.limit = CHANGES_MAX;
    req.skip_platform = req.stale = true;
    if (history_changes_sync(console_targets_blueprint(console->targets), &req,
                             &(struct chassis_call_options){.timeout_ms = CHANGES_MS}, arena,
                             &changes, &err) == 0) {
        res->changes = changes->changes;
        res->n_changes = changes->n_changes;
    } else {
        res->changes_error = chassis_arena_strdup(arena, chassis_error_text(&err));
    }
}

void console_rpc_overview(struct chassis_call *call, const CONSOLE(OverviewRequest) * req)
{
    const struct console *console = chassis_call_data(call);
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    CONSOLE(OverviewResponse) res = CONSOLE_INIT(OVERVIEW_RESPONSE);
    struct console_caller caller;
    if (!console_admit(call, CONSOLE_VIEWER, &caller)) {
        return;
    }
    const struct survey_report *report = survey_get(console->survey);
    res.time_ns = report->time_ns;
    res.backup_ns = report->backup_ns;
    put_findings(&res, report, arena);
    res.n_services = report->n_services;
    res.services = messages(arena, &draft__console__v1__service__descriptor, res.n_services);
    for (size_t i = 0; i < res.n_services; i++) {
        put_service(res.services[i], report, &report->services[i], arena);
    }
    put_actions(&res, report, arena);
    put_changes(&res, console, arena);
    console_overview_reply(call, &res);
    survey_release(report);
}
