/* dctl schedules create, list, get, pause, resume, trigger, delete. */
#include "draco.h"

static struct dctl_node *node_of(struct dctl *d, const void *schedule)
{
    struct dctl_node *map = dctl_draco_node(&d->arena, schedule);
    for (struct dctl_node *n = map->first; n != NULL; n = n->next) {
        if (strcmp(n->key, "request") == 0) {
            dctl_draco_embed(&d->arena, n, "requestData");
        }
    }
    return map;
}

static int print(struct dctl *d, const EXT(Schedule) *schedule)
{
    struct dctl_node *map = node_of(d, schedule);
    dctl_extension_add_name(d, dctl_map(&d->arena), map, schedule->request->extension_id);
    return dctl_print(d, map, NULL);
}

static int read_request(struct dctl *d, char *name, EXT(Request) *req, struct chassis_error *err)
{
    EXT(Extension) *extension;
    int rc = dctl_request_read(d, req, err);
    rc = rc != 0 ? rc : dctl_extension_get(d, name, &extension, err);
    if (rc != 0) {
        return rc;
    }
    req->extension_id = extension->id;
    if (dctl_field(d, "version")[0] != '\0') {
        const EXT(Version) *version =
            dctl_extension_version(extension, dctl_field(d, "version"), err);
        if (version == NULL) {
            return err->code;
        }
        req->extension_version_id = version->id;
    }
    return DCTL_OK;
}

static int cmd_create(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    EXT(Request) request = EXT_INIT(REQUEST);
    EXT(Schedule) req = EXT_INIT(SCHEDULE), *res = NULL;
    if (dctl_flag(d, "cron") == dctl_flag(d, "every")) {
        return dctl_usage(d, "give either --cron or --every");
    }
    req.name = argv[0];
    req.tenant = dctl_field(d, "tenant");
    req.when = dctl_flag(d, "cron")
                   ? dctl_field(d, "cron")
                   : chassis_arena_printf(&d->arena, "every %s", dctl_string(d, "every"));
    if (dctl_flag(d, "time-zone")) {
        req.when =
            chassis_arena_printf(&d->arena, "CRON_TZ=%s %s", dctl_string(d, "time-zone"), req.when);
    }
    req.skip_if_running = dctl_flag(d, "skip-if-running");
    req.request = &request;
    int rc = read_request(d, argv[1], &request, err);
    if (rc != 0) {
        return rc;
    }
    const struct chassis_call_options *once = dctl_request_id(d);
    rc = dctl_flag(d, "replace")
             ? DCTL_CALL(d, extensions_schedule_service_put, once, &req, &res, err)
             : DCTL_CALL(d, extensions_schedule_service_create, once, &req, &res, err);
    return rc != 0 ? rc : print(d, res);
}

static int cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    EXT(ListSchedulesRequest) req = EXT_INIT(LIST_SCHEDULES_REQUEST);
    req.tenant = dctl_field(d, "tenant");
    struct dctl_node *list = dctl_list(&d->arena), *names = dctl_map(&d->arena);
    void **items;
    size_t n = 0;
    int rc = dctl_read_all(d, &extensions_schedule_service_list_method, &req, "schedules", &items,
                           &n, err);
    for (size_t i = 0; i < n; i++) {
        const EXT(Schedule) *schedule = items[i];
        struct dctl_node *row = dctl_add(list, NULL, node_of(d, schedule));
        dctl_extension_add_name(d, names, row, schedule->request->extension_id);
    }
    return rc != 0 ? rc
                   : dctl_print_table(d, list,
                                      "NAME,TENANT,EXTENSION,WHEN,PAUSED,NEXT=nextRun,RUNS,MISSES,"
                                      "SKIPS,ERROR=lastError");
}

static EXT(ScheduleName) named(struct dctl *d, char *name)
{
    EXT(ScheduleName) req = EXT_INIT(SCHEDULE_NAME);
    req.name = name;
    req.tenant = dctl_field(d, "tenant");
    return req;
}

static int cmd_get(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    EXT(ScheduleName) req = named(d, argv[0]);
    EXT(Schedule) *res = NULL;
    int rc = DCTL_READ(d, extensions_schedule_service_get, &req, &res, err);
    return rc != 0 ? rc : print(d, res);
}

static int cmd_pause_or_resume(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    EXT(ScheduleName) req = named(d, argv[0]);
    EXT(Schedule) *res = NULL;
    const struct chassis_call_options *once = dctl_request_id(d);
    int rc = strcmp(d->command->name, "schedules pause") == 0
                 ? DCTL_CALL(d, extensions_schedule_service_pause, once, &req, &res, err)
                 : DCTL_CALL(d, extensions_schedule_service_resume, once, &req, &res, err);
    return rc != 0 ? rc : print(d, res);
}

static int cmd_trigger(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    EXT(ScheduleName) req = named(d, argv[0]);
    EXT(Execution) *res = NULL;
    int rc = DCTL_CALL(d, extensions_schedule_service_trigger, dctl_request_id(d), &req, &res, err);
    return rc != 0 ? rc : dctl_execution_print(d, res);
}

static int cmd_delete(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    EXT(ScheduleName) req = named(d, argv[0]);
    EXT(DeleteResponse) *res;
    int rc = DCTL_CALL(d, extensions_schedule_service_delete, dctl_request_id(d), &req, &res, err);
    return rc != 0 ? rc : dctl_print_deleted(d, req.name);
}

/* clang-format off */
#define TENANT_OPTION {"tenant", 0, DCTL_STRING, "TENANT", "For operators: the tenant whose schedules are meant.", NULL, false}

static const struct dctl_option create_options[] = {
    {"cron", 0, DCTL_STRING, "FIELDS", "Minute, hour, day, month and weekday; or @hourly, @daily and so on.", NULL, false},
    {"every", 0, DCTL_STRING, "TIME", "At each multiple of this time: 30s, 10m, 6h.", NULL, false},
    {"time-zone", 0, DCTL_STRING, "ZONE", "The zone of --cron, such as Europe/Berlin; default: UTC.", NULL, false},
    {"skip-if-running", 0, DCTL_FLAG, NULL, "Skip a time while one of its executions has not ended.", NULL, false},
    {"replace", 0, DCTL_FLAG, NULL, "Replace the schedule of this name, if there is one.", NULL, false},
    DCTL_REQUEST_OPTIONS, TENANT_OPTION,
    {0},
};
static const struct dctl_option options[] = {TENANT_OPTION, {0}};

const struct dctl_command dctl_schedules_commands[] = {
    {"schedules create", "NAME EXTENSION", "Create executions at regular times.",
     "dctl schedules create nightly report --cron '30 2 * * *' -d '{\"days\":1}'\n"
     "Without --version each execution gets the version that is the newest at its time.",
     2, 2, create_options, cmd_create},
    {"schedules list", "", "List schedules with their next times.", NULL, 0, 0, options, cmd_list},
    {"schedules get", "NAME", "Show a schedule.", NULL, 1, 1, options, cmd_get},
    {"schedules pause", "NAME", "Let a schedule create no executions.", NULL, 1, 1, options, cmd_pause_or_resume},
    {"schedules resume", "NAME", "Let a schedule go on from its next time.", NULL, 1, 1, options, cmd_pause_or_resume},
    {"schedules trigger", "NAME", "Create an execution of a schedule now.", NULL, 1, 1, options, cmd_trigger},
    {"schedules delete", "NAME", "Delete a schedule; its executions stay.", NULL, 1, 1, options, cmd_delete},
    {0},
};
/* clang-format on */
