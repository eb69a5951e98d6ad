/* dctl executions logs, inspect. */
#include <inttypes.h>
#include <poll.h>

#include "draco.h"
#include "os/os.h"

enum { FOLLOW_MS = 500 };

/* --- logs --- */

static void print_log(struct dctl *d, const EXT(LogRequest) *req, const EXT(Log) *log)
{
    struct chassis_buf text = {0};
    if (d->format != DCTL_TABLE) {
        if (log->text[0] != '\0' || !dctl_flag(d, "follow")) {
            dctl_print_next(d, dctl_draco_node(&d->arena, log));
        }
        return;
    }
    if (log->offset > req->offset) {
        fprintf(d->err, "dctl: %" PRIu64 " bytes are not kept\n", log->offset - req->offset);
    }
    dctl_write_plain(chassis_view_str(log->text), true, &text);
    if (text.len != 0) {
        fwrite(text.data, 1, text.len, d->out);
    }
    fflush(d->out);
    chassis_buf_fini(&text);
}

/* Sets the request for the next look. False: there will be no more. */
static bool turn(struct dctl *d, EXT(LogRequest) *req, const EXT(Log) *log)
{
    bool one = dctl_flag(d, "attempt");
    if (log->complete && !one && log->attempt < log->latest_attempt) {
        req->attempt = log->attempt + 1;
        req->offset = 0;
        fprintf(d->err, "dctl: attempt %" PRIu32 "\n", req->attempt);
        return true;
    }
    if (log->execution_ended || (one && log->complete)) {
        return false;
    }
    req->attempt = log->attempt;
    req->offset = log->next_offset;
    poll(NULL, 0, FOLLOW_MS);
    return true;
}

/* It may go on for days, so each answer is freed. An outage of Draco is waited out. */
static int follow(struct dctl *d, EXT(LogRequest) *req, struct chassis_error *err)
{
    struct dctl_reconnect again = dctl_reconnect_begin(d, "");
    uint64_t limit_ns = dctl_duration_ms(d, "timeout", 0) * CHASSIS_NS_PER_MS;
    again.resumable = true;
    const struct chassis_arena kept = d->arena;
    for (bool more = true, answered = false; more && !ferror(d->out);) {
        EXT(Log) *log;
        chassis_arena_init(&d->arena, NULL, 0, 0);
        int rc = DCTL_READ(d, extensions_execution_service_get_log, req, &log, err);
        if (rc == 0) {
            print_log(d, req, log);
            more = turn(d, req, log);
        }
        chassis_arena_fini(&d->arena);
        d->arena = kept;
        if (rc != 0 && !dctl_reconnect(d, &again, answered, rc, err)) {
            return dctl_code_of(err);
        }
        answered = rc == 0;
        if (more && limit_ns != 0 && chassis_os_monotonic_ns() - again.began_ns >= limit_ns) {
            return chassis_error_set(err, CHASSIS_DEADLINE_EXCEEDED,
                                     "--timeout has passed, but the execution goes on");
        }
    }
    return DCTL_OK;
}

static int cmd_logs(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    EXT(LogRequest) req = EXT_INIT(LOG_REQUEST);
    EXT(Log) *log;
    req.execution_id = argv[0];
    req.attempt = (uint32_t)dctl_number(d, "attempt", 0);
    int rc = dctl_check_32_bits(d, (const char *const[]){"attempt", NULL});
    rc = rc != 0 ? rc : dctl_execution_id(d, &req.execution_id, err);
    rc = rc != 0 ? rc : DCTL_READ(d, extensions_execution_service_get_log, &req, &log, err);
    if (rc != 0) {
        return rc;
    }
    if (log->latest_attempt == 0) {
        fputs("dctl: no attempt has begun\n", d->err);
    }
    print_log(d, &req, log);
    return dctl_flag(d, "follow") && turn(d, &req, log) ? follow(d, &req, err) : DCTL_OK;
}

/* --- inspect --- */

static int cmd_inspect(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    EXT(ExecutionId) req = EXT_INIT(EXECUTION_ID);
    EXT(Inspection) *res;
    req.execution_id = argv[0];
    if (dctl_execution_id(d, &req.execution_id, err) != 0 ||
        DCTL_READ(d, extensions_execution_service_inspect, &req, &res, err) != 0) {
        return err->code;
    }
    struct dctl_node *all = dctl_draco_node(&d->arena, res), *request = all->first;
    const struct dctl_node *attempts = dctl_find(all, "attempts");
    if (request == NULL || request->kind != DCTL_MAP) {
        return dctl_print(d, all, NULL);
    }
    dctl_draco_embed(&d->arena, request, "requestData");
    if (d->format != DCTL_TABLE) {
        return dctl_print(d, all, NULL);
    }
    dctl_extension_add_name(d, dctl_map(&d->arena), request, res->request->extension_id);
    for (size_t i = 0; i < res->n_provided_input_objects; i++) {
        dctl_add_text(&d->arena, request, "input", res->provided_input_objects[i]);
    }
    if (res->held_by[0] != '\0') {
        dctl_add_text(&d->arena, request, "held by", res->held_by);
    }
    dctl_print(d, request, NULL);
    if (attempts != NULL) {
        fputc('\n', d->out);
        dctl_print_table(d, attempts,
                         "ATTEMPT,AGENT,STARTED,ENDED,STATUS,REASON,MESSAGE=statusMessage");
    }
    return DCTL_OK;
}

/* clang-format off */
static const struct dctl_option log_options[] = {
    {"attempt", 0, DCTL_NUMBER, "N", "Of this attempt (the latest).", NULL, false},
    {"follow", 'f', DCTL_FLAG, NULL, "Go on until the execution ends; with --attempt, until that ends.", NULL, false},
    {0},
};

const struct dctl_command dctl_execution_logs_commands[] = {
    {"executions logs", "ID", "Print the log of an attempt.",
     "Draco keeps the last 64 KiB of each of the newest 20 attempts.", 1, 1, log_options, cmd_logs},
    {"executions inspect", "ID", "Show the request of an execution, and its attempts.", NULL, 1, 1, NULL,
     cmd_inspect},
    {0},
};
/* clang-format on */
