/* /execution. The work is that of the RPCs; here requests are read and answers printed. */
#include "base/json_text.h"
#include "base/utf8.h"
#include "base/view.h"
#include "draco/catalog/catalog.h"
#include "draco/json/fields.h"
#include "draco/rest/internal.h"
#include "draco/rpc/executions.h"

static bool begins(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static bool is(const EXT(Execution) *e, const char *status)
{
    return strcmp(e->status, status) == 0;
}

static void fail(struct chassis_call *call, const struct chassis_error *err)
{
    static const char hint[] = " executions: try again in "; /* of a quota */
    const char *at = err->code == CHASSIS_RESOURCE_EXHAUSTED ? strstr(err->text, hint) : NULL;
    if (at != NULL) {
        at += strlen(hint);
        chassis_call_set_header(call, "retry-after", chassis_view(at, strspn(at, "0123456789")));
    }
    rest_fail(call, begins(err->text, "[E110]") ? 404 : begins(err->text, "[E1") ? 400 : 0, err);
}

static void answer_status(struct draco_op *op, unsigned status)
{
    struct chassis_buf out = {0};
    chassis_buf_append_byte(&out, '{');
    draco_json_members(
        op->answer,
        "executionId status statusMessage getExecutionStatusUrl putExecutionStatusUrl "
        "percentComplete lastUpdatedUtc expirationDateTimeUtc properties resultData outputObjects "
        "validationErrors token",
        &out);
    draco_json_members(op->answer,
                       ((const EXT(Execution) *)op->answer)->reason[0] != '\0' ? "reason notBefore"
                                                                               : "notBefore",
                       &out);
    draco_json_members(op->answer, is(op->answer, "PendingInputObjects") ? "inputObjects" : "",
                       &out);
    chassis_buf_append_byte(&out, '}');
    rest_answer(op->call, status, &out);
}

static void answer_to_continue(struct draco_op *op, unsigned status, const char *message)
{
    const EXT(Execution) *e = op->answer;
    struct chassis_buf out = {0};
    chassis_buf_append_byte(&out, '{');
    draco_json_members(e,
                       "executionId executionStatus=status getExecutionStatusUrl properties "
                       "provideObjects=inputObjects",
                       &out);
    draco_json_member(
        "putContinueExecutionUrl",
        chassis_arena_printf(op->arena, "%s/execution/%s/continue", op->base_url, e->execution_id),
        &out);
    draco_json_member("message", message, &out);
    chassis_buf_append_byte(&out, '}');
    rest_answer(op->call, status, &out);
}

static void status_done(struct draco_op *op)
{
    if (op->error.code != 0) {
        fail(op->call, &op->error);
    } else {
        answer_status(op, 200);
    }
}

static void start_done(struct draco_op *op)
{
    const EXT(Execution) *e = op->answer;
    if (op->error.code != 0) {
        fail(op->call, &op->error);
    } else if (e->token != NULL) {
        struct chassis_buf out = {0};
        draco_json_print(e->token, &out);
        rest_answer(op->call, 200, &out);
    } else if (is(e, "PendingInputObjects")) {
        answer_to_continue(op, 202,
                           "Upload the objects of provideObjects, then name them in a PUT to "
                           "putContinueExecutionUrl.");
    } else if (is(e, "Queued") || is(e, "Processing")) {
        answer_status(op, 202);
    } else {
        answer_status(op, is(e, "ValidationFailed")              ? 400
                          : is(e, "Failed") || is(e, "TimedOut") ? 500
                                                                 : 200);
    }
}

static struct draco_op *op_new(struct chassis_call *call, const struct draco_caller *caller,
                               draco_step done, void *data)
{
    struct draco_op *op = draco_op_new(call, caller, done);
    op->base_url = rest_base_url(call);
    op->data = data;
    return op;
}

static void get(struct draco_op *op, char *id)
{
    EXT(ExecutionId) *request = EXT_NEW(op->arena, execution_id);
    request->execution_id = id;
    draco_executions_get(op, request);
}

static void delete_done(struct draco_op *op)
{
    struct chassis_buf out = {0};
    if (op->error.code != 0) {
        fail(op->call, &op->error);
    } else {
        draco_json_print(op->answer, &out);
        rest_answer(op->call, 200, &out);
    }
}

static void delete_execution(struct draco_op *op, char *id)
{
    EXT(ExecutionId) *request = EXT_NEW(op->arena, execution_id);
    request->execution_id = id;
    draco_executions_delete(op, request);
}

static void refusal_done(struct draco_op *op)
{
    struct chassis_error *refusal = op->data;
    if (op->error.code != 0) {
        fail(op->call, refusal);
    } else {
        chassis_utf8_show(refusal->text, sizeof refusal->text);
        answer_to_continue(op, 400, refusal->text);
    }
}

/* Original clients expect to be told again what to upload, with the error as the message. */
static void continue_done(struct draco_op *op)
{
    if (op->error.code != 0 &&
        (begins(op->error.text, "[E113]") || begins(op->error.text, "[E114]"))) {
        get(op_new(op->call, op->caller, refusal_done, &op->error), op->data);
    } else {
        start_done(op);
    }
}

/* .NET writes a priority or status as its number. 0 if the text is none. */
static unsigned number_of(const char *text, unsigned max)
{
    uint64_t number;
    return text_parse_u64(chassis_view_str(text), max, &number) ? (unsigned)number : 0;
}

static int create(struct chassis_call *call, const struct draco_caller *caller,
                  struct chassis_view body, struct chassis_error *err)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    struct chassis_view key = chassis_view_str(chassis_call_metadata(call, "idempotency-key"));
    EXT(Request) *request;
    if (!chassis_utf8_valid(key)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "'Idempotency-Key' is not UTF-8");
    }
    int r = rest_parse(call, &draft__extensions__v1__request__descriptor, body, &request, err);
    if (r == 0) {
        unsigned priority = number_of(request->priority, DRACO_HIGH);
        if (priority == DRACO_LOW || priority == DRACO_NORMAL || priority == DRACO_HIGH) {
            request->priority = chassis_arena_strdup(arena, draco_priority_name(priority));
        }
        if (key.len != 0) {
            request->idempotency_key = chassis_arena_text(arena, key);
        }
        draco_executions_create(op_new(call, caller, start_done, NULL), request);
    }
    return r;
}

static int resume(struct chassis_call *call, const struct draco_caller *caller, char *id,
                  struct chassis_view body, struct chassis_error *err)
{
    EXT(ContinueRequest) *request;
    int r =
        rest_parse(call, &draft__extensions__v1__continue_request__descriptor, body, &request, err);
    if (r == 0) {
        request->execution_id = id;
        draco_executions_continue(op_new(call, caller, continue_done, id), request);
    }
    return r;
}

/* The report key is the credential. */
static int report(struct chassis_call *call, char *id, struct chassis_view body,
                  struct chassis_error *err)
{
    EXT(ReportRequest) *request;
    int r =
        rest_parse(call, &draft__extensions__v1__report_request__descriptor, body, &request, err);
    if (r == 0) {
        request->execution_id = id;
        unsigned status = number_of(request->status, DRACO_DIRECT);
        if (status != 0) {
            request->status =
                chassis_arena_strdup(chassis_call_answer_arena(call), draco_status_name(status));
        }
        draco_executions_report(op_new(call, NULL, status_done, NULL), request);
    }
    return r;
}

void rest_execution(struct chassis_call *call, const struct chassis_http_request *request)
{
    const char *path = request->rest;
    struct chassis_view segment = rest_segment(&path);
    char *id = chassis_arena_strndup(chassis_call_answer_arena(call), segment.data, segment.len);
    bool status = segment.len != 0 && rest_word(&path, "status");
    bool deletes = strcmp(request->method, "DELETE") == 0;
    const char *allowed = segment.len == 0               ? "POST"
                          : status                       ? "GET, PUT"
                          : rest_word(&path, "continue") ? "PUT"
                          : deletes                      ? "DELETE"
                                                         : NULL;
    const struct draco_caller *caller;
    struct chassis_error err = {0};
    int r = 0;
    rest_state_new(call);
    if (allowed == NULL || path[0] != '\0' || strstr(allowed, request->method) == NULL) {
        rest_no_route(call, path[0] == '\0' ? allowed : NULL);
    } else if (status && strcmp(request->method, "PUT") == 0) {
        r = report(call, id, request->body, &err);
    } else if ((r = draco_identify(call, DRACO_CLIENT, &caller, &err)) == 0 && status) {
        get(op_new(call, caller, status_done, NULL), id);
    } else if (r == 0 && deletes) {
        delete_execution(op_new(call, caller, delete_done, NULL), id);
    } else if (r == 0) {
        r = segment.len == 0 ? create(call, caller, request->body, &err)
                             : resume(call, caller, id, request->body, &err);
    }
    if (r != 0) {
        fail(call, &err);
    }
}
