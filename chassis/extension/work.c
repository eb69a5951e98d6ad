/* One attempt. Its directory has in/NAME, out/NAME and work/, as far as they are needed. */
#include <errno.h>
#include <ftw.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/json_lex.h"
#include "base/scope.h"
#include "base/utf8.h"
#include "extension/internal.h"
#include "extension/object.h"
#include "os/os.h"
#include "os/files.h"
#include "rpc/context.h"
#include "rpc/exceptions.h"

enum {
    WALK_FILES_MAX = 16,
    UPLOAD_PATIENCE_S = 900, /* finished work is at stake */
    LATE_UPLOAD_S = 300,     /* by which an outage moves the deadline */
    INLINE_BYTES = 16 << 10, /* of the outputs in one report */
    LAST_REPORT_MS = 2000,
};

/* Repeats the call until Draco answers or the job is stopped. */
static int call_report(struct chassis_job *job, const EXT(ReportRequest) *report,
                       EXT(Execution) **ret_execution, struct chassis_error *err)
{
    for (unsigned failures = 0;; failures++) {
        job->call.detached = true; /* a cancelled job is reported, too */
        job->call.timeout_ms = job->abandoned ? LAST_REPORT_MS : 0;
        int rc = extensions_execution_service_report_sync(job->options->client, report, &job->call,
                                                          &job->arena, ret_execution, err);
        if (!extension_transient(rc) || job->stopped) {
            return rc;
        }
        poll(NULL, 0, (int)backoff_ceiling(100, 1000, failures));
    }
}

/* ---- files ---- */

static bool make_part(struct chassis_job *job, const char *name)
{
    return mkdir(chassis_arena_printf(&job->arena, "%s/%s", job->root, name), 0700) == 0;
}

/* Directories are much of what a short job costs. So work/ is left to chassis_job_directory. */
static int make_directory(struct chassis_job *job)
{
    const char *tmp = getenv("TMPDIR");
    char parent[PATH_MAX];
    tmp = tmp != NULL && tmp[0] != '\0' ? tmp : "/tmp";
    if (realpath(tmp, parent) != NULL) {
        job->root = mkdtemp(chassis_arena_printf(&job->arena, "%s/draft-job-XXXXXX", parent));
    }
    if (job->root == NULL || (job->message->n_input_objects != 0 && !make_part(job, "in")) ||
        (job->message->n_output_objects != 0 && !make_part(job, "out"))) {
        return chassis_job_decline(job, "make a directory in '%s': %s", tmp,
                                   chassis_status_text(-errno));
    }
    job->directory = chassis_arena_printf(&job->arena, "%s/work", job->root);
    return 0;
}

static int unlock_entry(const char *path, const struct stat *file, int kind, struct FTW *place)
{
    if (kind == FTW_D || kind == FTW_DNR) {
        chmod(path, 0700);
    }
    return 0;
}

/* Unpacked archives often have directories that are read-only. */
static void remove_directory(const char *root)
{
    if (chassis_os_remove_tree(root) == 0) {
        return;
    }
    nftw(root, unlock_entry, WALK_FILES_MAX, FTW_PHYS);
    int rc = chassis_os_remove_tree(root);
    if (rc != 0) {
        chassis_log_warn(chassis_log_module("agent"), "cannot remove a job's directory",
                         chassis_f_str("path", root), chassis_f_code(rc));
    }
}

static int list_objects(struct chassis_job *job, bool outputs)
{
    const EXT(Job) *m = job->message;
    struct job_objects *list = outputs ? &job->outputs : &job->inputs;
    size_t n = outputs ? m->n_output_objects : m->n_input_objects;
    list->items = chassis_arena_alloc(&job->arena, (n + 1) * sizeof *list->items);
    for (size_t i = 0; i < n; i++) {
        char *name = outputs ? m->output_objects[i]->key : m->input_objects[i]->key;
        const EXT(File) *file = outputs ? m->output_objects[i]->value : m->input_objects[i]->value;
        if (strchr(name, '/') != NULL || name[strspn(name, ".")] == '\0') {
            return chassis_job_fail(job, CHASSIS_FAILED_PRECONDITION,
                                    "object '%s' cannot be the name of a file", name);
        }
        list->items[list->n++] = (struct job_object){
            name, file != NULL ? file->accessor : "",
            chassis_arena_printf(&job->arena, "%s/%s/%s", job->root, outputs ? "out" : "in", name),
            file != NULL ? chassis_object_limit(file->metadata) : 0};
    }
    return 0;
}

/* Work that is done is still uploaded shortly after the grace time. An input that does not come
 * soon is waited for in the queue. */
static int transfer(struct chassis_job *job, const struct job_object *o, bool upload)
{
    const struct chassis_object_transfer t = {
        o->name,           o->accessor,
        o->path,           upload,
        job->options->tls, upload ? &job->abandoned : &job->stopped,
        o->bytes_max,      .shares = job->options->shares};
    struct chassis_error err;
    int rc = chassis_object_transfer(&t, &err);
    uint64_t until_ns = chassis_os_monotonic_ns() + UPLOAD_PATIENCE_S * CHASSIS_NS_PER_S;
    while (upload && rc == CHASSIS_UNAVAILABLE && !job->stopped &&
           chassis_os_monotonic_ns() < until_ns) {
        chassis_log_warn(chassis_log_module("agent"), "cannot transfer an object: trying again",
                         chassis_f_str("execution", job->message->execution_id),
                         chassis_f_err(&err));
        rc = chassis_object_transfer(&t, &err);
    }
    if (rc == CHASSIS_INTERNAL) {
        return upload ? chassis_job_fail(job, CHASSIS_UNAVAILABLE, "%s", err.text)
                      : chassis_job_decline(job, "%s", err.text);
    }
    return rc == 0 ? 0 : chassis_job_fail(job, rc, "%s", err.text);
}

/* Work whose outputs have nowhere to go is left to another agent. */
static int check_outputs(struct chassis_job *job)
{
    struct chassis_error err;
    for (size_t i = 0; i < job->outputs.n && !job->message->validate_only; i++) {
        const struct job_object *o = &job->outputs.items[i];
        const struct chassis_object_transfer t = {o->name, o->accessor,
                                                  .shares = job->options->shares};
        if (chassis_object_reachable(&t, &err) != 0) {
            return chassis_job_decline(job, "%s", err.text);
        }
    }
    return 0;
}

static int prepare(struct chassis_job *job)
{
    job->outcome = WORK_NOT_BEGUN;
    int rc = make_directory(job);
    rc = rc != 0 ? rc : list_objects(job, false);
    rc = rc != 0 ? rc : list_objects(job, true);
    rc = rc != 0 ? rc : check_outputs(job);
    for (size_t i = 0; rc == 0 && i < job->inputs.n; i++) {
        rc = transfer(job, &job->inputs.items[i], false);
    }
    return rc != 0 ? rc : job->stopped ? CHASSIS_CANCELLED : 0;
}

/* False: the output has to be uploaded. */
static bool add_inline(struct chassis_job *job, const struct job_object *o, size_t *room,
                       EXT(ReportRequest) *report)
{
    const struct chassis_object_transfer t = {o->name, o->accessor, .path = o->path};
    ProtobufCBinaryData content;
    if (!chassis_object_read_inline(&t, *room, &job->arena, &content)) {
        return false;
    }
    EXT(ReportRequest__InlineOutputObjectsEntry) *entry =
        EXT_NEW(&job->arena, report_request__inline_output_objects_entry);
    entry->key = o->name;
    entry->value = content;
    report->inline_output_objects[report->n_inline_output_objects++] = entry;
    *room -= content.len;
    return true;
}

/* Accessors expire with the deadline, which an outage of Draco can outlast. If the attempt still
 * counts, a later deadline brings new ones. */
static bool renew_outputs(struct chassis_job *job)
{
    struct chassis_error ignored = {0};
    Google__Protobuf__Timestamp until = GOOGLE__PROTOBUF__TIMESTAMP__INIT;
    EXT(ReportRequest) report = job_report(job, -1);
    EXT(Execution) *execution;
    until.seconds = (int64_t)time(NULL) + LATE_UPLOAD_S;
    report.execution_timeout_date_time_utc = &until;
    if (call_report(job, &report, &execution, &ignored) != 0 || execution->token == NULL) {
        return false;
    }
    for (size_t i = 0; i < execution->token->n_output_objects; i++) {
        const EXT(Job__OutputObjectsEntry) *entry = execution->token->output_objects[i];
        for (size_t k = 0; entry->value != NULL && k < job->outputs.n; k++) {
            if (strcmp(job->outputs.items[k].name, entry->key) == 0) {
                job->outputs.items[k].accessor = entry->value->accessor;
            }
        }
    }
    return true;
}

static int upload_output(struct chassis_job *job, const struct job_object *o)
{
    int rc = transfer(job, o, true);
    if (rc != CHASSIS_FAILED_PRECONDITION || chassis_os_monotonic_ns() < job->deadline_ns ||
        !renew_outputs(job)) {
        return rc;
    }
    chassis_error_clear(&job->error);
    return transfer(job, o, true);
}

/* Outputs that were not written are not provided. */
static int upload_outputs(struct chassis_job *job, EXT(ReportRequest) *report)
{
    size_t room = INLINE_BYTES;
    report->inline_output_objects =
        chassis_arena_alloc(&job->arena, (job->outputs.n + 1) * sizeof(void *));
    report->provided_output_objects =
        chassis_arena_alloc(&job->arena, (job->outputs.n + 1) * sizeof(char *));
    for (size_t i = 0; i < job->outputs.n; i++) {
        const struct job_object *o = &job->outputs.items[i];
        if (access(o->path, F_OK) != 0) {
            continue;
        }
        int rc = add_inline(job, o, &room, report) ? 0 : upload_output(job, o);
        if (rc != 0) {
            report->n_provided_output_objects = report->n_inline_output_objects = 0;
            return rc;
        }
        report->provided_output_objects[report->n_provided_output_objects++] = o->name;
    }
    return 0;
}

/* ---- the report ---- */

EXT(ReportRequest) job_report(const struct chassis_job *job, double percent)
{
    EXT(ReportRequest) report = EXT_INIT(REPORT_REQUEST);
    report.execution_id = job->message->execution_id;
    report.status_update_key = job->message->status_update_key;
    if (percent >= 0) {
        report._percent_complete_case =
            DRAFT__EXTENSIONS__V1__REPORT_REQUEST___PERCENT_COMPLETE_PERCENT_COMPLETE;
        report.percent_complete = percent;
    }
    return report;
}

static int add_result(struct chassis_job *job, EXT(ReportRequest) *report,
                      struct chassis_error *err)
{
    struct chassis_error why = {.text = "more follows the value"};
    if (job->result.len > CHASSIS_JOB_RESULT_MAX) {
        return chassis_error_set(err, CHASSIS_TOO_LARGE,
                                 "the result data is over 256 KiB; use an output object");
    }
    if (!lex_validate(chassis_buf_view(&job->result), 0, &why)) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "the result data is not JSON: %s",
                                 why.text);
    }
    report->result_data = (char *)job->result.data;
    return 0;
}

static void set_status(struct chassis_job *job, int rc, EXT(ReportRequest) *report)
{
    const char *status = job->message->validate_only ? "ValidationSucceeded" : "Succeeded";
    if (rc != 0 && job->stopped) {
        rc = chassis_job_fail(job, CHASSIS_CANCELLED, "the agent was stopped");
    } else if (rc == CHASSIS_CANCELLED && job->overdue) {
        chassis_job_fail(job, rc, "the attempt has passed its deadline");
    } else if (rc != 0 && job->error.text[0] == '\0') {
        chassis_job_fail(job, rc, "%s", chassis_status_text(rc));
    }
    if (rc != 0) {
        chassis_utf8_show(job->error.text, sizeof job->error.text);
        report->status_message = chassis_arena_strdup(&job->arena, job->error.text);
        status = extension_transient(rc) ? "Queued" : "Failed";
        report->not_started = job->outcome != WORK_BEGUN;
        report->interrupted = rc == CHASSIS_CANCELLED;
        report->stopped = report->interrupted && job->draining;
    } else if (job->warning != NULL) {
        report->status_message = chassis_arena_strdup(&job->arena, job->warning);
    }
    if (rc == CHASSIS_INVALID_ARGUMENT) {
        EXT(Error) *error = EXT_NEW(&job->arena, error);
        error->error_id = error->error_code = chassis_arena_strdup(&job->arena, "invalid");
        error->error_message = report->status_message;
        report->validation_errors = chassis_arena_alloc(&job->arena, sizeof(void *));
        report->validation_errors[report->n_validation_errors++] = error;
        status = "ValidationFailed";
    }
    report->status = chassis_arena_strdup(&job->arena, status);
}

/* Draco may decide on another status, which then replaces that of the report. */
static int send_report(struct chassis_job *job, EXT(ReportRequest) *report,
                       struct chassis_error *err)
{
    pthread_mutex_lock(&job->lock);
    job_add_log(job, report);
    report->log = chassis_arena_strdup(&job->arena, report->log);
    pthread_mutex_unlock(&job->lock);
    EXT(Execution) *execution;
    int rc = call_report(job, report, &execution, err);
    if (rc == 0 && execution->attempt == job->message->attempt) {
        report->status = execution->status;
        report->status_message = execution->status_message;
    }
    return rc;
}

static void finish(struct chassis_job *job, int rc)
{
    struct chassis_error err = {0};
    pthread_mutex_lock(&job->lock);
    EXT(ReportRequest)
    report = job_report(job, rc == 0 && job->progress != PROGRESS_NONE ? 100 : -1);
    pthread_mutex_unlock(&job->lock);
    if (job->result.len != 0 && !extension_transient(rc)) {
        int wrong = add_result(job, &report, rc == 0 ? &job->error : NULL);
        rc = rc != 0 ? rc : wrong;
    }
    rc = rc != 0 || job->message->validate_only ? rc : upload_outputs(job, &report);
    set_status(job, rc, &report);
    rc = send_report(job, &report, &err);
    if (rc == CHASSIS_INVALID_ARGUMENT) { /* the client should not wait for the lease to end */
        report = job_report(job, -1);
        set_status(job,
                   chassis_job_fail(job, CHASSIS_INTERNAL, "the report was refused: %s", err.text),
                   &report);
        rc = send_report(job, &report, &err);
    }
    chassis_log_at(
        chassis_log_module("agent"), rc == 0 ? CHASSIS_LOG_INFO : CHASSIS_LOG_WARN,
        rc == 0 ? "job ended" : "job not reported", chassis_f_str("execution", report.execution_id),
        chassis_f_u64("attempt", job->message->attempt), chassis_f_str("status", report.status),
        chassis_f_str("why", rc == 0 ? report.status_message : err.text));
}

/* Draco refuses the report of an attempt that it has ended. But it keeps the log in it, and learns
 * from the status that the attempt no longer needs its place in the limits. */
static void report_stopped(struct chassis_job *job)
{
    struct chassis_error ignored = {0};
    EXT(ReportRequest) report = job_report(job, -1);
    report.status = chassis_arena_strdup(&job->arena, "Queued");
    report.interrupted = true;
    (void)send_report(job, &report, &ignored);
}

static int invoke_extension(void *data, struct chassis_error *err)
{
    struct chassis_job *job = data;
    return job->options->extension.run(job, job->options->extension.data);
}

/* The signal that stops an agent often reaches the work, too. So a failure then says nothing. */
static int run(struct chassis_job *job)
{
    job->outcome = WORK_BEGUN;
    struct chassis_call *before = chassis_current_swap(job->context);
    struct scope scope;
    scope_begin(&scope, true);
    int rc = rpc_heed_readers(rpc_run_catching(invoke_extension, job, &job->error), &job->error);
    scope_end(&scope);
    chassis_current_swap(before);
    chassis_call_ref(job->context); /* the agent may still cancel it */
    chassis_context_end(job->context, rc);
    bool interrupted = job->draining || job->overdue;
    return rc != 0 && rc != CHASSIS_INVALID_ARGUMENT && interrupted ? CHASSIS_CANCELLED : rc;
}

void job_work(void *data)
{
    struct chassis_job *job = data;
    int rc = prepare(job);
    rc = rc != 0 ? rc : run(job);
    if (job->lost) {
        report_stopped(job);
        chassis_log_info(chassis_log_module("agent"), "job stopped by Draco",
                         chassis_f_str("execution", job->message->execution_id));
    } else {
        finish(job, rc);
    }
    if (job->root != NULL) {
        remove_directory(job->root);
    }
}
