#include "stack_command.h"

#include <libgen.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "cli/connect.h"
#include "cli/context.h"
#include "host/stack.h"
#include "trace.h"

enum { LINE_BYTES_MAX = 32 << 10, RECORDS_MAX = 2000, STACKS_MAX = 32, LOGS_MS = 10000 };

struct report {
    struct dctl *d;
    const char *debug;
    struct dctl_node *crashes;
    int exit_code;
};

/* In a project, the program of `dctl run` may be the one that has crashed. */
static const char *find_debug(struct dctl *d, const char *service, const char *build_id)
{
    static const char *const builds[] = {"build", "build-sanitize", NULL};
    const char *file = dctl_context_upward(d);
    const char *root = file != NULL ? dirname(chassis_arena_strdup(&d->arena, file)) : ".";
    for (const char *const *build = builds; service != NULL && *build != NULL; build++) {
        const char *program = chassis_arena_printf(&d->arena, "%s/%s/%s", root, *build, service);
        const char *its = stack_build_id(d, program, &(struct chassis_error){0});
        if (its != NULL && strcmp(its, build_id) == 0) {
            return program;
        }
    }
    return chassis_arena_printf(&d->arena, "%s/dist/debug", root);
}

static void add_record(struct report *r, const char *service, struct chassis_view line)
{
    struct dctl *d = r->d;
    struct chassis_error err = {0};
    struct stack stack;
    if (!stack_parse(d, line, &stack)) {
        return;
    }
    struct dctl_node *crash = dctl_add(r->crashes, NULL, dctl_map(&d->arena));
    dctl_add_view(&d->arena, crash, "record", line);
    char *text = stack_resolve(
        d, &stack, r->debug != NULL ? r->debug : find_debug(d, service, stack.build_id), &err);
    if (d->format == DCTL_TABLE) {
        dctl_printf(d->out, "%.*s\n%s\n", CHASSIS_VIEW_ARG(line), text != NULL ? text : "");
        fflush(d->out);
    }
    if (text == NULL) {
        chassis_error_wrap(&err, "find the lines (see --debug)");
        r->exit_code = dctl_fail(d, &err);
    }
    struct dctl_node *lines = dctl_add(crash, "stack", dctl_list(&d->arena));
    while (text != NULL) {
        dctl_add_text(&d->arena, lines, NULL, strsep(&text, "\n"));
    }
}

static void add_end(struct report *r, const struct dctl_part *part,
                    const Draft__Process__V1__UncleanEnd *end)
{
    char when[32] = "";
    struct tm fields;
    time_t seconds = (time_t)(end->time_ns / CHASSIS_NS_PER_S);
    strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&seconds, &fields));
    struct chassis_buf line = {0};
    chassis_buf_printf(
        &line, "%s %s signal=%s method=\"%s\" trace_id=%s version=%s build_id=%s frames=", when,
        part->address, end->signal, end->method, end->trace_id, end->version, end->build_id);
    for (size_t i = 0; i < end->n_frames; i++) {
        chassis_buf_printf(&line, "%s%s", i != 0 ? " " : "", end->frames[i]);
    }
    add_record(r, part->name, chassis_buf_view(&line));
    chassis_buf_fini(&line);
}

/* The newest record of each stack in a log, oldest first. */
struct logged_stacks {
    const char *records[STACKS_MAX];
    size_t n;
};

/* The frames are the last member of a record. */
static const char *find_frames(const char *record)
{
    const char *frames = strstr(record, ",\"frames\":\"");
    return frames != NULL ? frames : "";
}

static void keep_stack(struct logged_stacks *all, const char *record)
{
    size_t kept = 0;
    for (size_t i = all->n == STACKS_MAX ? 1 : 0; i < all->n; i++) {
        if (strcmp(find_frames(all->records[i]), find_frames(record)) != 0) {
            all->records[kept++] = all->records[i];
        }
    }
    all->records[kept] = record;
    all->n = kept + 1;
}

static bool on_records(struct dctl_follower *f, const void *message, struct chassis_view encoded)
{
    const Draft__Process__V1__LogsResponse *logs = message;
    for (size_t i = 0; i < logs->n_records; i++) {
        if (find_frames(logs->records[i])[0] != '\0') {
            keep_stack(f->data, chassis_arena_strdup(&f->d->arena, logs->records[i]));
        }
    }
    return true;
}

/* Adds the exceptions and hanging calls in the log that the instance keeps in memory. */
static void add_logged_stacks(struct report *r, const struct dctl_part *part)
{
    Draft__Process__V1__LogsRequest request = DRAFT__PROCESS__V1__LOGS_REQUEST__INIT;
    const struct chassis_call_options options = dctl_call_options(r->d, LOGS_MS);
    struct logged_stacks all = {0};
    struct dctl_follower follower = {.message = on_records, .d = r->d, .data = &all};
    struct chassis_error why = {0};
    char level[] = "warn";
    request.last = RECORDS_MAX;
    request.level = level;
    if (dctl_follow(r->d, &process_service_logs_method, &request, &options, &follower, &why) != 0) {
        dctl_printf(r->d->err, "dctl: the log of %s is left out: %s\n", part->address,
                    chassis_error_text(&why));
    }
    for (size_t i = 0; i < all.n; i++) {
        add_record(r, part->name, chassis_view_str(all.records[i]));
    }
}

static int read_instances(struct report *r, const char *service, struct chassis_error *err)
{
    struct dctl *d = r->d;
    struct dctl_parts parts = {0};
    CHASSIS_TRY(dctl_parts_find(d, service, &parts, err));
    for (const struct dctl_part *part = parts.items; part != parts.items + parts.n; part++) {
        Draft__Process__V1__LookRequest request = DRAFT__PROCESS__V1__LOOK_REQUEST__INIT;
        Draft__Process__V1__LookResponse *look = NULL;
        struct chassis_error why = {0};
        if (dctl_client_named(d, part->address, part->server_name, &why) != 0 ||
            DCTL_READ(d, process_service_look, &request, &look, &why) != 0) {
            chassis_error_wrap(&why, "ask %s", part->address);
            r->exit_code = dctl_fail(d, &why);
            continue;
        }
        for (size_t i = 0; i < look->n_unclean_ends; i++) {
            add_end(r, part, look->unclean_ends[i]);
        }
        add_logged_stacks(r, part);
    }
    return 0;
}

static int cmd_stack(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct report r = {.d = d, .debug = dctl_string(d, "debug"), .crashes = dctl_list(&d->arena)};
    if (argc != 0) {
        CHASSIS_TRY(read_instances(&r, argv[0], err));
    } else if (isatty(STDIN_FILENO) || dctl_flag(d, "address")) {
        return dctl_usage(d, "name a service, or give a log on standard input");
    } else {
        char line[LINE_BYTES_MAX];
        while (fgets(line, sizeof line, stdin) != NULL) {
            add_record(&r, NULL, chassis_view(line, strcspn(line, "\r\n")));
        }
    }
    if (r.crashes->first == NULL && r.exit_code == DCTL_OK) {
        const char *hint = argc == 0 ? "; dctl stack SERVICE asks the running instances" : "";
        return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                 "found no record of a crash, an exception or a deadlock%s", hint);
    }
    if (d->format != DCTL_TABLE) {
        dctl_print(d, r.crashes, NULL);
    }
    return r.exit_code;
}

/* clang-format off */
static const struct dctl_option stack_options[] = {
    {"debug", 0, DCTL_FILE, "PATH", "The unstripped program, or a folder such as dist/debug (the project's).", NULL, false},
    {"address", 0, DCTL_STRING, "HOST:PORT", "Ask the process at this address. Needs no Blueprint.", NULL, true},
    {0},
};

const struct dctl_command dctl_stack_commands[] = {
    {"stack", "[SERVICE]", "Show the function, file and line of a crash, an exception or a deadlock.",
     "Asks each instance for the last crash before its start, and for the stacks in its recent log.\n"
     "Without SERVICE it reads a log from standard input. Needs addr2line and readelf.",
     0, 1, stack_options, cmd_stack},
    {0},
};
/* clang-format on */
