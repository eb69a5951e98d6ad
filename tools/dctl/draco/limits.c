/* dctl limits set, list, and dctl extensions pause, resume. */
#include "draco.h"

#define PRESENT(field) DRAFT__EXTENSIONS__V1__LIMITS___##field##_##field
#define COLUMNS                                                                                    \
    "EXTENSION=extensionName,TENANT,PAUSED,QUEUED,DELAYED,RUNNING,DEAD,OLDEST=oldest,"             \
    "MAX RUNNING=maxRunning,RATE,MAX WAITING=maxWaiting,QUOTA"

/* A table has the usage beside the limits. */
static struct dctl_node *row_of(struct dctl *d, const void *item)
{
    const EXT(Usage) *usage = ((const EXT(Limits) *)item)->usage;
    struct chassis_arena *a = &d->arena;
    struct dctl_node *row = dctl_draco_node(a, item);
    if (d->format == DCTL_TABLE && usage != NULL) {
        dctl_add_u64(a, row, "queued", usage->queued);
        dctl_add_u64(a, row, "delayed", usage->delayed);
        dctl_add_u64(a, row, "running", usage->running);
        dctl_add_u64(a, row, "dead", usage->dead);
        if (usage->oldest_seconds != 0) {
            dctl_add_text(
                a, row, "oldest",
                chassis_arena_printf(a, "%llus", (unsigned long long)usage->oldest_seconds));
        }
    }
    return row;
}

static int set(struct dctl *d, const EXT(Limits) *req, struct chassis_error *err)
{
    EXT(Limits) *res = NULL;
    int rc = DCTL_CALL(d, extensions_limit_service_set, dctl_request_id(d), req, &res, err);
    if (rc != 0 || d->format != DCTL_TABLE) {
        return rc != 0 ? rc : dctl_print(d, row_of(d, res), NULL);
    }
    struct dctl_node *rows = dctl_list(&d->arena);
    dctl_add(rows, NULL, row_of(d, res));
    return dctl_print_table(d, rows, COLUMNS);
}

static int cmd_pause_or_resume(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    EXT(Limits) req = EXT_INIT(LIMITS);
    req.extension = argv[0];
    req._paused_case = PRESENT(PAUSED);
    req.paused = strcmp(d->command->name, "extensions pause") == 0;
    return set(d, &req, err);
}

static int cmd_set(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    EXT(Limits) req = EXT_INIT(LIMITS);
    int rc = dctl_check_32_bits(d, (const char *const[]){"max-running", "max-waiting", NULL});
    if (rc != 0) {
        return rc;
    }
    if (dctl_flag(d, "extension") == dctl_flag(d, "tenant")) {
        return dctl_usage(d, "give either --extension or --tenant");
    }
    if (dctl_flag(d, "pause") && dctl_flag(d, "resume")) {
        return dctl_usage(d, "give --pause or --resume, not both");
    }
    req.extension = dctl_field(d, "extension");
    req.tenant = dctl_field(d, "tenant");
    req.paused = dctl_flag(d, "pause");
    req.max_running = (uint32_t)dctl_number(d, "max-running", 0);
    req.max_waiting = (uint32_t)dctl_number(d, "max-waiting", 0);
    req.rate = dctl_field_or(d, "rate", NULL);
    req.quota = dctl_field_or(d, "quota", NULL);
    req._paused_case = req.paused || dctl_flag(d, "resume") ? PRESENT(PAUSED) : 0;
    req._max_running_case = dctl_flag(d, "max-running") ? PRESENT(MAX_RUNNING) : 0;
    req._max_waiting_case = dctl_flag(d, "max-waiting") ? PRESENT(MAX_WAITING) : 0;
    req._rate_case = dctl_flag(d, "rate") ? PRESENT(RATE) : 0;
    req._quota_case = dctl_flag(d, "quota") ? PRESENT(QUOTA) : 0;
    return set(d, &req, err);
}

static int cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    EXT(ListLimitsRequest) req = EXT_INIT(LIST_LIMITS_REQUEST);
    return dctl_print_all(d, &extensions_limit_service_list_method, &req, "limits", row_of, COLUMNS,
                          err);
}

/* clang-format off */
static const struct dctl_option set_options[] = {
    {"extension", 0, DCTL_STRING, "NAME|ID", "The limits of this extension.", NULL, false},
    {"tenant", 0, DCTL_STRING, "TENANT", "The limits of this tenant; '*' = of each tenant that has none of its own.", NULL, false},
    {"max-running", 0, DCTL_NUMBER, "N", "Attempts at the same time.", NULL, false},
    {"rate", 0, DCTL_STRING, "N/TIME", "Attempts that start in a period: 100/1m.", NULL, false},
    {"max-waiting", 0, DCTL_NUMBER, "N", "Refuse new executions while so many wait.", NULL, false},
    {"quota", 0, DCTL_STRING, "N/TIME", "Refuse executions beyond so many in a period: 10000/1d.", NULL, false},
    {"pause", 0, DCTL_FLAG, NULL, "Start no attempts.", NULL, false},
    {"resume", 0, DCTL_FLAG, NULL, "End the pause.", NULL, false},
    {0},
};

const struct dctl_command dctl_pause_commands[] = {
    {"extensions pause", "NAME|ID", "Start no attempts of an extension.",
     "Attempts that run go on. New executions are accepted and wait.", 1, 1, NULL, cmd_pause_or_resume},
    {"extensions resume", "NAME|ID", "End the pause of an extension.", NULL, 1, 1, NULL, cmd_pause_or_resume},
    {0},
};

const struct dctl_command dctl_limits_commands[] = {
    {"limits set", "", "Limit the executions of an extension or a tenant.",
     "dctl limits set --tenant acme --max-running 10 --quota 10000/1d\n"
     "It holds at once. Limits that are not named stay; 0 removes one.", 0, 0, set_options, cmd_set},
    {"limits list", "", "List extensions and tenants with their queues and limits.", NULL, 0, 0, NULL, cmd_list},
    {0},
};
/* clang-format on */
