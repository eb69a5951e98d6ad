/* An execution adapter of Draco for the model spool/v1. Each job becomes a file in the working
 * directory, where a batch system or a person finds it. The file has all that is needed to fetch the
 * inputs and to report. It is removed when its attempt is over.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include <chassis/chassis.h>
#include <draft/extensions/v1/extensions.chassis.h>

enum { NAME_SIZE = 80, UUID_LEN = 36 };

/* An execution id ends with a UUID. False if this one does not: it must not name another file. */
static bool name_of(const extensions_Job *job, const char *ending, char name[NAME_SIZE])
{
    const char *uuid = job != NULL ? strrchr(job->execution_id, '_') : NULL;
    if (uuid == NULL || strspn(uuid + 1, "0123456789abcdef-") != UUID_LEN) {
        return false;
    }
    snprintf(name, NAME_SIZE, "%.36s-%u.%s", uuid + 1, job->attempt, ending);
    return true;
}

/* The file has the report key, so only this user may read it. It appears when it is whole. */
static int write_file(const char *partial, const char *name, const struct chassis_buf *json)
{
    int fd = open(partial, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0) {
        return -errno;
    }
    errno = ENOSPC; /* a short write sets none */
    bool done = write(fd, json->data, json->len) == (ssize_t)json->len && fsync(fd) == 0 &&
                rename(partial, name) == 0;
    int rc = done ? 0 : -errno;
    close(fd);
    unlink(partial);
    return rc;
}

static int execute(struct chassis_call *call, const extensions_Job *job,
                   extensions_ReportRequest *res, struct chassis_error *err)
{
    char partial[NAME_SIZE], name[NAME_SIZE];
    struct chassis_buf json = {0};
    if (strcmp(job->execution_model, "spool/v1") != 0 || !name_of(job, "part", partial) ||
        !name_of(job, "json", name)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "this is no job of the model spool/v1");
    }
    CHASSIS_TRY(chassis_to_json(job, &json, err));
    int rc = write_file(partial, name, &json);
    chassis_buf_fini(&json);
    if (rc != 0) { /* with this code Draco tries again */
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "write '%s': %s", name,
                                 chassis_status_text(rc));
    }
    /* Without a status the attempt goes on until a report ends it. */
    res->status_message = chassis_arena_strdup(chassis_call_answer_arena(call), name);
    return 0;
}

static int stop(struct chassis_call *call, const extensions_StopRequest *req,
                extensions_StopResponse *res, struct chassis_error *err)
{
    char name[NAME_SIZE];
    if (name_of(req->job, "json", name) && unlink(name) != 0 && errno != ENOENT) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "remove '%s': %s", name,
                                 strerror(errno));
    }
    return 0;
}

int main(int argc, char **argv)
{
    static const struct extensions_execution_adapter_service_functions functions = {
        .execute = execute, .stop = stop};
    /* Whoever may call it can add jobs and remove them. */
    static const struct chassis_method_options options[] = {
        {.method = "*", .access = CHASSIS_ACCESS_SERVICE}, {0}};
    struct chassis_service service =
        extensions_execution_adapter_service_service_from(&functions, NULL);
    service.options = options;
    struct chassis *c = chassis_new("spool", argc, argv);
    chassis_with_rpc_handler(c, service);
    chassis_register(c, "adapters", NULL, 0);
    return chassis_run(c);
}
