/* What the author's function can ask of its job. */
#include <stdio.h>
#include <sys/stat.h>

#include "base/utf8.h"
#include "extension/internal.h"
#include "proto/message.h"

enum { LOG_LINE_BYTES = 4096, LOG_BYTES = 64 << 10 }; /* the second is what Draco keeps */

static const char *path_of(struct job_objects objects, const char *name)
{
    for (size_t i = 0; i < objects.n; i++) {
        if (strcmp(objects.items[i].name, name) == 0) {
            return objects.items[i].path;
        }
    }
    return NULL;
}

const char *chassis_job_input(const struct chassis_job *job, const char *name)
{
    return path_of(job->inputs, name);
}

const char *chassis_job_output(const struct chassis_job *job, const char *name)
{
    return path_of(job->outputs, name);
}

const char *chassis_job_object_name(const struct chassis_job *job, bool output, size_t index)
{
    struct job_objects objects = output ? job->outputs : job->inputs;
    return index < objects.n ? objects.items[index].name : NULL;
}

/* If the disk has filled up since the job began, the work notices that at its first file. */
const char *chassis_job_directory(const struct chassis_job *job)
{
    (void)mkdir(job->directory, 0700);
    return job->directory;
}

const char *chassis_job_request(const struct chassis_job *job)
{
    return job->message->request_parameters[0] != '\0' ? job->message->request_parameters : "null";
}

const char *chassis_job_json(struct chassis_job *job)
{
    struct chassis_error ignored = {0};
    char none[] = "";
    EXT(Job) shown = *job->message;
    shown.status_update_key = none;
    shown.n_input_objects = shown.n_output_objects = 0;
    if (job->json.len == 0 && chassis_json_print(&shown.base, NULL, &job->json, &ignored) != 0) {
        return "{}";
    }
    return (const char *)job->json.data;
}

const char *chassis_job_execution_id(const struct chassis_job *job)
{
    return job->message->execution_id;
}

unsigned chassis_job_attempt(const struct chassis_job *job)
{
    return job->message->attempt;
}

bool chassis_job_validate_only(const struct chassis_job *job)
{
    return job->message->validate_only;
}

void chassis_job_result(struct chassis_job *job, const char *json)
{
    chassis_buf_clear(&job->result);
    chassis_buf_append_view(&job->result, chassis_view_str(json));
}

void chassis_job_progress(struct chassis_job *job, double percent, const char *message)
{
    pthread_mutex_lock(&job->lock);
    job->progress = PROGRESS_NEW;
    job->percent = percent > 100 ? 100 : percent > 0 ? percent : 0;
    snprintf(job->progress_text, sizeof job->progress_text, "%s", message != NULL ? message : "");
    chassis_utf8_show(job->progress_text, sizeof job->progress_text);
    pthread_mutex_unlock(&job->lock);
}

void chassis_job_log(struct chassis_job *job, const char *format, ...)
{
    char line[LOG_LINE_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof line, format, args);
    va_end(args);
    chassis_utf8_show(line, sizeof line);
    size_t len = strlen(line);
    if (len == 0 || line[len - 1] != '\n') {
        line[len++] = '\n';
    }
    pthread_mutex_lock(&job->lock);
    if (job->log.len > 2 * LOG_BYTES) {
        memmove(job->log.data, job->log.data + job->log.len - LOG_BYTES, LOG_BYTES);
        job->log.len = LOG_BYTES;
    }
    chassis_buf_append(&job->log, line, len);
    job->log_end += len;
    pthread_mutex_unlock(&job->lock);
}

void job_add_log(struct chassis_job *job, EXT(ReportRequest) *report)
{
    uint64_t missing = job->log_end - job->log_stored;
    size_t len = missing < LOG_BYTES ? (size_t)missing : LOG_BYTES;
    while (len != 0 &&
           (job->log.data[job->log.len - len] & 0xc0) == 0x80) { /* inside a character */
        len--;
    }
    if (len != 0) {
        report->log = (char *)job->log.data + job->log.len - len;
        report->_log_offset_case = DRAFT__EXTENSIONS__V1__REPORT_REQUEST___LOG_OFFSET_LOG_OFFSET;
        report->log_offset = job->log_end - len;
    }
}

int chassis_job_fail(struct chassis_job *job, int code, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    chassis_error_setv(&job->error, code, format, args);
    va_end(args);
    return code;
}

void chassis_job_warn(struct chassis_job *job, const char *text)
{
    job->warning = text;
}

int chassis_job_decline(struct chassis_job *job, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    chassis_error_setv(&job->error, CHASSIS_UNAVAILABLE, format, args);
    va_end(args);
    job->outcome = WORK_DECLINED;
    return CHASSIS_UNAVAILABLE;
}

bool chassis_job_stopped(const struct chassis_job *job)
{
    return job->stopped || job->overdue;
}
