/* dctl agents run, list, token. */
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <chassis/log.h>
#include <chassis/plugin/log_sink.h>

#include "agent_command.h"
#include "agent_guard.h"
#include "draco.h"
#include "os/files.h"
#include "os/future.h"
#include "rpc/client/failover.h"
#include "project/supervisor.h"

/* ---- run ---- */

struct running {
    struct dctl_agent_command command; /* first */
    struct chassis_agent_options options;
    struct chassis_future *ended;
    /* On the client's executor. */
    struct chassis_agent *agent;
    uint64_t grace_ms, stopping_ns;
    struct chassis_error error;
};

static void closed(void *data)
{
    struct running *r = data;
    r->agent = NULL;
    chassis_future_done(r->ended);
}

/* A second signal ends the grace time. Two within a second are one, as timeout(1) sends them. */
static void stop(void *data)
{
    struct running *r = data;
    uint64_t now_ns = chassis_now_ns(r->options.executor);
    bool first = r->stopping_ns == 0;
    r->stopping_ns = first ? now_ns : r->stopping_ns;
    if (r->agent != NULL && first) {
        chassis_log_info(chassis_log_module("agent"), "taking no more jobs",
                         chassis_f_u64("grace_ms", r->grace_ms));
        chassis_agent_close(r->agent, r->grace_ms, closed, r);
    } else if (r->agent != NULL && now_ns - r->stopping_ns > CHASSIS_NS_PER_S) {
        chassis_agent_close(r->agent, 0, closed, r);
    }
}

static void on_signal(int signal, void *data)
{
    chassis_os_call(dctl_executor(), stop, data);
}

static void refused(const struct chassis_error *why, void *data)
{
    struct running *r = data;
    r->error = *why;
    stop(r);
}

static void start(void *data)
{
    struct running *r = data;
    if (r->stopping_ns != 0 || chassis_agent_open(&r->options, &r->agent, &r->error) != 0) {
        closed(r);
    }
}

/* The absolute path, since jobs run in other directories. NULL: there is no such program. */
static char *find_program(struct dctl *d, const char *name)
{
    char here[PATH_MAX];
    const char *path = strchr(name, '/') != NULL ? "" : getenv("PATH");
    for (path = path != NULL ? path : "/usr/bin:/bin";; path++) {
        int len = (int)strcspn(path, ":");
        char *file =
            chassis_arena_printf(&d->arena, "%.*s%s%s", len, path, len != 0 ? "/" : "", name);
        struct stat found;
        if (access(file, X_OK) == 0 && stat(file, &found) == 0 && S_ISREG(found.st_mode)) {
            return file[0] == '/' || getcwd(here, sizeof here) == NULL
                       ? file
                       : chassis_arena_printf(&d->arena, "%s/%s", here, file);
        }
        path += len;
        if (*path == '\0') {
            return NULL;
        }
    }
}

/* The values of a repeated option, and a NULL. */
static const char **values_of(struct dctl *d, const char *name)
{
    const char **values = chassis_arena_alloc(&d->arena, (DCTL_GIVEN_MAX + 1) * sizeof *values);
    for (unsigned i = 0; i <= DCTL_GIVEN_MAX; i++) {
        values[i] = dctl_repeated(d, name, i);
    }
    return values;
}

static int cmd_run(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct running r = {.command = {.d = d, .argv = argv + 1},
                        .grace_ms = dctl_duration_ms(d, "grace", 30000)};
    uint64_t concurrency = dctl_number(d, "concurrency", 1);
    char *program = find_program(d, argv[1]);
    if (concurrency < 1 || concurrency > CHASSIS_AGENT_JOBS_MAX) {
        return dctl_usage(d, "--concurrency takes 1 to %d", CHASSIS_AGENT_JOBS_MAX);
    }
    if (program == NULL) {
        return dctl_usage(d, "'%s' was not found or is not executable", argv[1]);
    }
    struct chassis_shares shares;
    int rc = dctl_shares(d, &shares);
    if (rc != DCTL_OK) {
        return rc;
    }
    argv[1] = program;
    d->keepalive_ms = RPC_KEEPALIVE_SHORT_MS; /* a silent instance is left within a lease */
    chassis_os_files_raise();
    if (dctl_guard_start(err) != 0 ||
        !dctl_connect(d, &extensions_agent_service_take_method, err) ||
        chassis_loop_start("commands", &r.command.loop, err) != 0) {
        return err->code;
    }
    r.options = (struct chassis_agent_options){
        .extension = {argv[0], dctl_agent_command_run, &r, (unsigned)concurrency,
                      values_of(d, "version"), values_of(d, "profile")},
        .executor = dctl_executor(),
        .client = d->client,
        .tls = dctl_tls(),
        .shares = shares,
        .name = dctl_string(d, "name"),
        .refused = refused,
    };
    r.options.priorities = dctl_fields(d, "priority", &r.options.n_priorities);
    chassis_log_set_sink(
        d->format == DCTL_JSON
            ? chassis_log_sink_json(STDERR_FILENO)
            : chassis_log_sink_console(STDERR_FILENO, d->colour && isatty(STDERR_FILENO)));
    if (dctl_on_stop(r.command.loop, on_signal, &r, &r.error) == 0) {
        r.ended = chassis_future_new();
        chassis_os_call(r.options.executor, start, &r);
        chassis_future_wait(r.ended);
    }
    chassis_loop_stop(r.command.loop);
    dctl_guard_stop();
    return r.error.code != 0 ? dctl_fail(d, &r.error) : DCTL_OK;
}

/* ---- list, token ---- */

static struct dctl_node *row_of(struct dctl *d, const void *item)
{
    return dctl_draco_node(&d->arena, item);
}

static int cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    static const char columns[] = "NAME,RUNNING,LAST HEARTBEAT=lastBeat";
    EXT(ListAgentsRequest) req = EXT_INIT(LIST_AGENTS_REQUEST);
    return dctl_print_all(d, &extensions_agent_service_list_method, &req, "agents", row_of, columns,
                          err);
}

static int token_create(struct dctl *d, struct chassis_error *err)
{
    EXT(AgentToken) req = EXT_INIT(AGENT_TOKEN), *res;
    Google__Protobuf__Timestamp expires = GOOGLE__PROTOBUF__TIMESTAMP__INIT;
    expires.seconds = (int64_t)time(NULL) + (int64_t)(dctl_duration_ms(d, "expires", 0) / 1000);
    req.expires = dctl_flag(d, "expires") ? &expires : NULL;
    req.name = dctl_field(d, "name");
    req.extensions = dctl_fields(d, "extension", &req.n_extensions);
    if (req.n_extensions == 0) {
        return dctl_usage(d, "agents token create needs --extension NAME");
    }
    int rc =
        DCTL_CALL(d, extensions_agent_service_create_token, dctl_request_id(d), &req, &res, err);
    return rc != 0 ? rc : dctl_print_or(d, dctl_draco_node(&d->arena, res), "%s\n", res->text);
}

static int cmd_token(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    static const char columns[] = "ID,NAME,EXPIRES,EXTENSIONS";
    if (argc == 1 && strcmp(argv[0], "create") == 0) {
        return token_create(d, err);
    }
    if (dctl_flag(d, "extension") || dctl_flag(d, "name") || dctl_flag(d, "expires")) {
        return dctl_usage(d, "--extension, --name and --expires are for agents token create");
    }
    if (argc == 1 && strcmp(argv[0], "list") == 0) {
        EXT(ListTokensRequest) req = EXT_INIT(LIST_TOKENS_REQUEST);
        return dctl_print_all(d, &extensions_agent_service_list_tokens_method, &req, "tokens",
                              row_of, columns, err);
    }
    if (argc == 2 && strcmp(argv[0], "revoke") == 0) {
        EXT(AgentToken) req = EXT_INIT(AGENT_TOKEN), *res;
        req.id = argv[1];
        int rc = DCTL_CALL(d, extensions_agent_service_revoke_token, dctl_request_id(d), &req, &res,
                           err);
        return rc != 0 ? rc : dctl_print_deleted(d, req.id);
    }
    return dctl_usage(d, "agents token takes create, list, or revoke ID");
}

/* clang-format off */
static const struct dctl_option run_options[] = {
    {"concurrency", 0, DCTL_NUMBER, "N", "Jobs at the same time (1).", NULL, false},
    {"priority", 0, DCTL_STRING, "PRIORITY", "Take only Low, Normal or High executions.", NULL, true},
    {"version", 0, DCTL_STRING, "VERSION", "Take only executions of this version: 1.4, or 2.* for several.", NULL, true},
    {"profile", 0, DCTL_STRING, "NAME", "Take only executions of this profile.", NULL, true},
    {"no-log", 0, DCTL_FLAG, NULL, "Do not send the command's output to Draco.", NULL, false},
    {"name", 0, DCTL_STRING, "NAME", "Name of this agent (HOST-PID-EXTENSION).", NULL, false},
    {"grace", 0, DCTL_DURATION, "TIME", "Time that jobs have to finish after a signal (30s).", NULL, false},
    DCTL_SHARE_OPTION,
    {0},
};
static const struct dctl_option token_options[] = {
    {"extension", 0, DCTL_STRING, "NAME|ID", "An extension that the new token may run.", NULL, true},
    {"name", 0, DCTL_STRING, "NAME", "Name of the new token, for people.", NULL, false},
    {"expires", 0, DCTL_DURATION, "TIME", "Lifetime of the new token (90d), at most 365d.", NULL, false},
    {0},
};

const struct dctl_command dctl_agents_commands[] = {
    {"agents run", "NAME|ID -- COMMAND…", "Run a command for each execution of an extension.",
     "dctl agents run upper -- sh -c 'tr a-z A-Z <\"$IN_text\" >\"$OUT_upper\"'\n"
     "It runs in an empty directory. IN_name, OUT_name, REQUEST, RESULT and JOB are paths.\n"
     "Exit code 0: Succeeded; 65: ValidationFailed; 75 or a signal: try again; others: Failed.\n"
     "A line 'progress 40 page 4' on standard output is reported.\n"
     "All other lines go to the log of the attempt, too.", 2, INT_MAX, run_options, cmd_run},
    {"agents list", "", "List agents and how many jobs they run.", NULL, 0, 0, NULL, cmd_list},
    {"agents token", "create|list|revoke ID", "Manage the tokens that agents show.",
     "dctl agents token create --extension pdf >pdf.token", 1, 2, token_options, cmd_token},
    {0},
};
/* clang-format on */
