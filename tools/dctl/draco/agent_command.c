#include "agent_command.h"

#include <ctype.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sysexits.h>
#include <unistd.h>

#include <chassis/log.h>

#include "agent_guard.h"
#include "agent_session.h"
#include "base/text.h"
#include "cli/output.h"
#include "log/output.h"
#include "os/future.h"

enum {
    CHECK_MS = 50,
    LONG_LINE_BYTES = 1000,
    KILL_AFTER_MS = 10000,
    SHELL_SIGNAL = 128, /* a shell whose child is killed exits with this plus the signal */
};

struct process {
    const struct dctl_agent_command *command;
    struct chassis_job *job;
    struct chassis_arena arena;
    struct chassis_buf environment; /* of pointers to "NAME=value" */
    struct chassis_executor *loop;
    struct chassis_timer check;
    struct chassis_future *ended;
    struct dctl_sessions sessions;
    unsigned n_left;    /* processes that outlived the command */
    uint64_t n_dropped; /* lines that the agent's own output did not take */
    uint64_t kill_ns;   /* 0 = it was not told to stop */
    bool exited;
    int exit_code, signal;
    char last_error[CHASSIS_ERROR_TEXT_MAX];
};

/* ---- the environment ---- */

/* False: the name is set already. */
static bool put(struct process *p, const char *entry)
{
    const char **entries = (void *)p->environment.data;
    for (size_t i = 0; entry != NULL && i < p->environment.len / sizeof entry; i++) {
        if (strncmp(entries[i], entry, strcspn(entry, "=") + 1) == 0) {
            return false;
        }
    }
    chassis_buf_append(&p->environment, &entry, sizeof entry);
    return true;
}

static bool set(struct process *p, const char *name, const char *value)
{
    return put(p, chassis_arena_printf(&p->arena, "%s=%s", name, value));
}

static int set_objects(struct process *p, bool output)
{
    const char *name;
    for (size_t i = 0; (name = chassis_job_object_name(p->job, output, i)) != NULL; i++) {
        char *variable = chassis_arena_printf(&p->arena, "%s_%s", output ? "OUT" : "IN", name);
        for (char *c = variable; *c != '\0'; c++) {
            *c = isalnum((unsigned char)*c) ? *c : '_';
        }
        if (!set(p, variable, (output ? chassis_job_output : chassis_job_input)(p->job, name))) {
            return chassis_job_fail(p->job, CHASSIS_FAILED_PRECONDITION,
                                    "two objects share the variable %s; rename '%s'", variable,
                                    name);
        }
    }
    return 0;
}

/* Beside the working directory, which stays empty. */
static const char *path_of(struct process *p, const char *name)
{
    const char *work = chassis_job_directory(p->job);
    return chassis_arena_printf(&p->arena, "%.*s/%s", (int)(strrchr(work, '/') - work), work, name);
}

static int set_file(struct process *p, const char *variable, const char *name, const char *text)
{
    FILE *file = fopen(path_of(p, name), "we");
    bool written = file != NULL && fputs(text, file) >= 0;
    if (file == NULL || fclose(file) != 0 || !written) {
        return chassis_job_decline(p->job, "write %s: %s", name, chassis_status_text(-errno));
    }
    set(p, variable, path_of(p, name));
    return 0;
}

static int set_environment(struct process *p)
{
    int rc = set_objects(p, false);
    rc = rc != 0 ? rc : set_objects(p, true);
    rc = rc != 0 ? rc : set_file(p, "REQUEST", "request.json", chassis_job_request(p->job));
    rc = rc != 0 ? rc : set_file(p, "JOB", "job.json", chassis_job_json(p->job));
    set(p, "RESULT", path_of(p, "result.json"));
    set(p, "EXECUTION_ID", chassis_job_execution_id(p->job));
    set(p, "ATTEMPT", chassis_arena_printf(&p->arena, "%u", chassis_job_attempt(p->job)));
    set(p, "VALIDATE_ONLY", chassis_job_validate_only(p->job) ? "1" : "");
    set(p, "PWD", chassis_job_directory(p->job));
    for (char **entry = environ; *entry != NULL; entry++) {
        put(p, *entry);
    }
    put(p, NULL);
    return rc;
}

/* ---- the process, on the loop ---- */

/* "progress 40 page 4" */
static bool read_progress(struct process *p, struct chassis_view line)
{
    static const char word[] = "progress ";
    char text[CHASSIS_ERROR_TEXT_MAX], *end;
    snprintf(text, sizeof text, "%.*s", CHASSIS_VIEW_ARG(line));
    if (strncmp(text, word, strlen(word)) != 0 || !isdigit((unsigned char)text[strlen(word)])) {
        return false;
    }
    double percent = strtod(text + strlen(word), &end);
    end += *end == '%';
    if (*end != ' ' && *end != '\0') {
        return false;
    }
    chassis_job_progress(p->job, percent, end + strspn(end, " "));
    return true;
}

/* A NUL would end the text. It is written as other bytes that are no text will be. */
static struct chassis_view without_nul(struct chassis_view line, struct chassis_buf *room)
{
    if (line.len == 0 || memchr(line.data, 0, line.len) == NULL) {
        return line;
    }
    for (size_t i = 0; i < line.len; i++) {
        chassis_buf_append_view(room, line.data[i] != 0 ? chassis_view(line.data + i, 1)
                                                        : chassis_view_str("\\x00"));
    }
    return chassis_buf_view(room);
}

/* A progress bar draws its line again after each carriage return. */
static struct chassis_view last_drawn(struct chassis_view line)
{
    const uint8_t *cr = line.len != 0 ? memrchr(line.data, '\r', line.len - 1) : NULL;
    return cr != NULL ? chassis_view(cr + 1, (size_t)(line.data + line.len - cr - 1)) : line;
}

/* A reader that stalls must not block the loop, which also stops commands. */
static void copy_line(struct process *p, enum chassis_child_stream stream, struct chassis_view line)
{
    static struct {
        uint64_t hurry_ns;
        bool torn; /* the last line lacks its end */
    } outputs[2];
    FILE *to = stream == CHASSIS_CHILD_STDOUT ? p->command->d->out : p->command->d->err;
    struct chassis_buf text = {0};
    chassis_buf_append(&text, "\n", outputs[stream].torn);
    dctl_write_plain(line, true, &text);
    chassis_buf_append_byte(&text, '\n');
    size_t done = chassis_log_output(fileno(to), (const char *)text.data, text.len,
                                     &outputs[stream].hurry_ns);
    if (done != 0) {
        outputs[stream].torn = text.data[done - 1] != '\n';
    }
    p->n_dropped += done != text.len;
    chassis_buf_fini(&text);
}

static void on_line(struct chassis_child *child, enum chassis_child_stream stream,
                    struct chassis_view line, void *data)
{
    struct process *p = data;
    line.len -= line.len != 0 && line.data[line.len - 1] == '\r';
    if (stream == CHASSIS_CHILD_STDOUT && read_progress(p, line)) {
        return;
    }
    struct chassis_buf room = {0};
    line = without_nul(line, &room);
    struct chassis_view end = last_drawn(line), logged = line.len > LONG_LINE_BYTES ? end : line;
    if (stream == CHASSIS_CHILD_STDERR && line.len != 0) {
        snprintf(p->last_error, sizeof p->last_error, "%.*s", CHASSIS_VIEW_ARG(end));
    }
    if (!dctl_flag(p->command->d, "no-log")) {
        chassis_job_log(p->job, "%.*s", CHASSIS_VIEW_ARG(logged));
    }
    copy_line(p, stream, line);
    chassis_buf_fini(&room);
}

/* After SIGTERM all processes have time to end. None outlives the job. */
static void check(struct chassis_timer *timer)
{
    struct process *p = chassis_container_of(timer, struct process, check);
    uint64_t now_ns = chassis_now_ns(p->loop);
    if (!p->exited && p->kill_ns == 0 && chassis_job_stopped(p->job)) {
        p->kill_ns = now_ns + KILL_AFTER_MS * CHASSIS_NS_PER_MS;
        dctl_sessions_add_descendants(&p->sessions);
        dctl_sessions_kill(&p->sessions, SIGTERM);
    }
    bool over = p->kill_ns != 0 ? now_ns >= p->kill_ns : p->exited;
    p->n_left = p->exited ? dctl_sessions_kill(&p->sessions, 0) : 0;
    bool ended = p->exited && (over || p->n_left == 0);
    if (over || ended) {
        dctl_sessions_kill(&p->sessions, SIGKILL);
    }
    if (ended) {
        dctl_guard_replace(p->sessions.ids[0], 0);
        chassis_future_done(p->ended);
    } else {
        chassis_post_after(p->loop, timer, CHECK_MS * CHASSIS_NS_PER_MS);
    }
}

static void on_exited(struct chassis_child *child, int exit_code, int signal, void *data)
{
    struct process *p = data;
    p->exited = true;
    p->exit_code = exit_code;
    p->signal = signal;
    chassis_cancel(p->loop, &p->check);
    check(&p->check);
}

static int spawn(void *data)
{
    struct process *p = data;
    struct chassis_error err = {0};
    struct chassis_child *child;
    const struct chassis_child_options options = {.argv = (void *)p->command->argv,
                                                  .environment = (void *)p->environment.data,
                                                  .directory = chassis_job_directory(p->job),
                                                  .own_group = true,
                                                  .line = on_line,
                                                  .exited = on_exited,
                                                  .data = p};
    if (chassis_child_spawn(p->command->loop, &options, &child, &err) != 0) {
        return chassis_job_decline(p->job, "%s", err.text);
    }
    p->sessions = (struct dctl_sessions){1, {chassis_child_pid(child)}};
    dctl_guard_replace(0, p->sessions.ids[0]);
    p->ended = chassis_future_new();
    check(&p->check);
    return 0;
}

/* ---- the outcome ---- */

static int read_result(struct process *p)
{
    struct chassis_error err = {0};
    struct chassis_buf json = {0};
    int rc = chassis_text_load(path_of(p, "result.json"), CHASSIS_JOB_RESULT_MAX, &json, &err);
    chassis_job_result(p->job, (const char *)json.data);
    chassis_buf_fini(&json);
    return rc == 0 || rc == -ENOENT
               ? 0
               : chassis_job_fail(p->job, CHASSIS_MALFORMED, "the result data: %s", err.text);
}

static void report_losses(struct process *p)
{
    if (p->n_dropped != 0) {
        chassis_log_warn(chassis_log_module("agent"),
                         "this agent's output was not read: its copy of lines was dropped",
                         chassis_f_str("execution", chassis_job_execution_id(p->job)),
                         chassis_f_u64("lines", p->n_dropped));
    }
    if (p->n_left != 0 && p->kill_ns == 0) {
        chassis_job_warn(p->job, "the command left processes running, and they were killed: its "
                                 "outputs may be incomplete");
    }
}

static int outcome(struct process *p)
{
    if (p->kill_ns != 0) {
        return CHASSIS_CANCELLED;
    }
    if (p->signal != 0) {
        return chassis_job_fail(p->job, CHASSIS_CANCELLED, "the command was ended by signal %d",
                                p->signal);
    }
    if (p->exit_code > SHELL_SIGNAL && p->exit_code <= SHELL_SIGNAL + SIGSYS) {
        return chassis_job_fail(p->job, CHASSIS_CANCELLED, "exit code %d, as after signal %d%s%s",
                                p->exit_code, p->exit_code - SHELL_SIGNAL,
                                p->last_error[0] != '\0' ? ": " : "", p->last_error);
    }
    int rc = read_result(p);
    if (p->exit_code == 0) {
        return rc;
    }
    rc = p->exit_code == EX_DATAERR    ? CHASSIS_INVALID_ARGUMENT
         : p->exit_code == EX_TEMPFAIL ? CHASSIS_UNAVAILABLE
                                       : CHASSIS_UNKNOWN;
    return p->last_error[0] != '\0' ? chassis_job_fail(p->job, rc, "%s", p->last_error)
                                    : chassis_job_fail(p->job, rc, "exit code %d", p->exit_code);
}

int dctl_agent_command_run(struct chassis_job *job, void *command)
{
    struct process p = {.command = command, .job = job, .check.run = check};
    p.loop = chassis_loop_executor(p.command->loop);
    chassis_arena_init(&p.arena, NULL, 0, 0);
    int rc = set_environment(&p);
    rc = rc != 0 ? rc : chassis_loop_call(p.command->loop, spawn, &p);
    if (rc == 0) {
        chassis_future_wait(p.ended);
        report_losses(&p);
        rc = outcome(&p);
    }
    chassis_buf_fini(&p.environment);
    chassis_arena_fini(&p.arena);
    return rc;
}
