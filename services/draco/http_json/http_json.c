#include "draco/http_json/http_json.h"

#include "base/json_lex.h"
#include "config/keys.h"
#include "draco/http_json/hosts.h"
#include "draco/identity/identity.h"
#include "draco/identity/keys.h"
#include "draco/io/io.h"
#include "draco/io/report.h"
#include "draco/json/json.h"
#include "base/view.h"
#include "runtime/validate.h"

enum {
    ANSWER_BYTES_MAX = 1 << 20,
    PARSED_BYTES_MAX = 8 << 20,
};

/* clang-format off */
#define KEYS(KEY) \
    KEY(hosts, LIST, "draco.http.hosts", NULL, "Hosts that http-json extensions may have, as host, *.domain or *, with or without :port; default: this machine while no issuer is set, else none.")
/* clang-format on */
CONFIG_KEYS(options, KEYS);

struct draco_http_json_call {
    struct draco_io io;
    struct chassis_arena *arena;
    EXT(Job) *job;
    struct chassis_fetch_request request;
    struct chassis_buf body;
    bool sent, cancelled;
    uint32_t retry_after_ms;
    EXT(ReportRequest) *report;
    void (*done)(void *data, EXT(ReportRequest) *report);
    void *data;
};

/* The value of a member whose name may have any case. It is "null" if there is none. */
static int find_member(struct lexer l, const char *name, struct chassis_view *ret_value)
{
    *ret_value = chassis_view_str("null");
    int rc = lex_expect(&l, '{');
    for (bool first = true; rc == 0 && !lex_take(&l, '}'); first = false) {
        struct chassis_view key;
        rc = first ? 0 : lex_expect(&l, ',');
        rc = rc == 0 ? lex_string(&l, &key) : rc;
        rc = rc == 0 ? lex_expect(&l, ':') : rc;
        const uint8_t *value = l.p;
        rc = rc == 0 ? lex_skip(&l, 1) : rc;
        if (rc == 0 && chassis_view_is_nocase(key, name)) {
            *ret_value = chassis_view(value, (size_t)(l.p - value));
        }
    }
    return rc == 0 && !lex_at_end(&l) ? lex_fail(&l, CHASSIS_MALFORMED, "text follows the object")
                                      : rc;
}

/* Only the members of an answer count. Its "status", say, is not that of a report. */
static int parse_answer(struct draco_http_json_call *call, EXT(ReportRequest) **ret_answer,
                        struct chassis_error *err)
{
    static const char *const members[] = {"responseData", "providedOutputObjects",
                                          "validationErrors"};
    struct chassis_buf *body = &call->request.answer, known = {0};
    if (chassis_view_starts_with(chassis_buf_view(body), chassis_view_str("\xef\xbb\xbf"))) {
        chassis_buf_consume(body, 3);
    }
    struct lexer l = lex_init(body->len != 0 ? chassis_buf_view(body) : chassis_view_str("{}"),
                              &call->io.arena, err);
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < sizeof members / sizeof members[0]; i++) {
        struct chassis_view value;
        rc = find_member(l, members[i], &value);
        chassis_buf_printf(&known, "%c\"%s\":%.*s", i == 0 ? '{' : ',', members[i],
                           CHASSIS_VIEW_ARG(value));
    }
    chassis_buf_append_byte(&known, '}');
    if (rc == 0) {
        call->arena->limit = call->arena->used + PARSED_BYTES_MAX;
        rc = draco_json_parse(&draft__extensions__v1__report_request__descriptor,
                              chassis_buf_view(&known), call->arena, ret_answer, err);
        call->arena->limit = SIZE_MAX;
    }
    chassis_buf_fini(&known);
    return rc;
}

/* Web frameworks answer "OK" or null for nothing. A web page is rather from the wrong server. */
static bool is_plain(struct draco_http_json_call *call)
{
    struct lexer l = lex_init(chassis_buf_view(&call->request.answer), &call->io.arena, NULL);
    return lex_peek(&l) != '{' && lex_peek(&l) != '<';
}

/* Sets the report, or the error. */
static void take_answer(struct draco_http_json_call *call)
{
    unsigned code = call->request.status;
    bool validates = call->job->validate_only;
    struct chassis_error malformed = {0};
    EXT(ReportRequest) *answer = NULL;
    bool parsed = parse_answer(call, &answer, &malformed) == 0;
    const char *status, *note = "";
    if (code == 200 && (parsed || validates)) {
        status = validates ? "ValidationSucceeded" : "Succeeded";
    } else if (code == 200 && is_plain(call)) {
        status = "Succeeded";
        note = "there is no result, because the answer of the extension is no JSON object";
    } else if (code == 202 && !validates) {
        status = "Processing";
    } else if (code == 400 && parsed && answer->n_validation_errors != 0) {
        status = "ValidationFailed";
    } else {
        bool again = code == 429 || code / 100 == 5;
        call->retry_after_ms = call->request.retry_after_ms;
        chassis_error_set(&call->io.error, again ? CHASSIS_UNAVAILABLE : CHASSIS_MALFORMED,
                          "the extension answered HTTP %u%s%s", code,
                          code == 200   ? " with a body that cannot be read: "
                          : code == 400 ? " without validationErrors"
                                        : "",
                          code == 200 ? malformed.text : "");
        return;
    }
    EXT(ReportRequest) *report = call->report = draco_report_message(call->arena, status, note);
    if (parsed) {
        report->result_data = answer->result_data;
        report->provided_output_objects = answer->provided_output_objects;
        report->n_provided_output_objects = answer->n_provided_output_objects;
        report->validation_errors = answer->validation_errors;
        report->n_validation_errors = answer->n_validation_errors;
    }
}

static void on_answer(struct chassis_fetch_request *request)
{
    struct draco_http_json_call *call =
        chassis_container_of(request, struct draco_http_json_call, request);
    call->sent = false;
    if (call->io.abandoned || call->cancelled) {
        chassis_error_code(&call->io.error, CHASSIS_CANCELLED, "call the extension");
    } else if (request->status != 0) {
        take_answer(call);
    } else if (request->error.code == CHASSIS_TOO_LARGE) {
        chassis_error_set(&call->io.error, CHASSIS_TOO_LARGE,
                          "the answer of the extension is larger than 1 MiB: use objects for more");
    } else { /* the reason shows the URL, which is not for clients */
        chassis_log_warn(chassis_log_module("draco"), "an extension gave no answer",
                         chassis_f_str("execution", call->job->execution_id),
                         chassis_f_err(&request->error));
        chassis_error_set(&call->io.error, CHASSIS_UNAVAILABLE,
                          "the extension gave no answer: the log of Draco says why");
    }
    chassis_fetch_request_fini(request);
    chassis_buf_fini(&call->body);
    draco_io_finish(call);
}

int draco_http_json_check_url(const char *url, struct chassis_error *err)
{
    return draco_hosts_check(&options.hosts, !draco_identity_has_issuer(), url, err);
}

static int choose_url(struct draco_http_json_call *call, struct chassis_error *err)
{
    const char *name = call->job->validate_only ? "validationUrl" : "executionUrl";
    struct chassis_view value, url;
    int rc = find_member(
        lex_init(chassis_view_str(call->job->execution_parameters), &call->io.arena, err), name,
        &value);
    struct lexer l = lex_init(value, &call->io.arena, err);
    if (rc != 0 || lex_string(&l, &url) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the profile has no extensionSettings.%s", name);
    }
    call->request.url = chassis_arena_text(&call->io.arena, url);
    rc = draco_http_json_check_url(call->request.url, err);
    return rc != 0 ? chassis_error_wrap(err, "extensionSettings.%s", name) : 0;
}

static int print_signed(EXT(Job) job, struct chassis_buf *out, struct chassis_error *err)
{
    const char *fields[] = {job.execution_id,
                            job.profile_name,
                            job.extension_id,
                            job.extension_version_id,
                            job.status_update_key,
                            job.get_execution_status_url,
                            job.put_execution_status_url};
    struct chassis_buf signature = {0};
    int rc = draco_keys_sign(draco_identity_keys(), fields, sizeof fields / sizeof fields[0],
                             &signature, err);
    if (rc == 0) {
        job.signature = (char *)signature.data;
        draco_json_print(&job, out);
    }
    chassis_buf_fini(&signature);
    return rc;
}

static void send_job(void *op)
{
    struct draco_http_json_call *call = op;
    struct chassis_error *err = &call->io.error;
    call->request = (struct chassis_fetch_request){
        .method = "POST",
        /* With "forwarded", a service of this machine does not take the publisher for an operator. */
        .headers =
            "content-type: application/json\0accept: application/json\0forwarded: for=unknown\0",
        .answer_bytes_max = ANSWER_BYTES_MAX,
        .timeout_ms = UINT32_MAX, /* a report can move the deadline */
        .at_most_once = true,
        .done = on_answer};
    int rc = call->cancelled ? chassis_error_code(err, CHASSIS_CANCELLED, "call the extension")
                             : choose_url(call, err);
    rc = rc == 0 ? print_signed(*call->job, &call->body, err) : rc;
    call->request.body = chassis_buf_view(&call->body);
    call->sent = rc == 0 && draco_io_fetch(&call->request, err) == 0;
    if (!call->sent) {
        chassis_buf_fini(&call->body);
        draco_io_finish(call);
    }
}

static void report_back(void *op, const struct chassis_error *err)
{
    struct draco_http_json_call *call = op;
    if (err != NULL) {
        bool again = chassis_status_class(err->code) == CHASSIS_CLASS_RETRY ||
                     err->code == CHASSIS_SHUTTING_DOWN;
        call->report = draco_report_message(call->arena, again ? "Queued" : "Failed", err->text);
        call->report->retry_after_ms = call->retry_after_ms;
        call->report->stopped = err->code == CHASSIS_SHUTTING_DOWN;
    }
    call->done(call->data, call->report);
}

struct draco_http_json_call *
draco_http_json_post(struct chassis_arena *arena, EXT(Job) *job,
                     void (*done)(void *data, EXT(ReportRequest) *report), void *data)
{
    struct draco_http_json_call *call = draco_io_new(sizeof *call, report_back, NULL);
    call->arena = arena;
    call->job = job;
    call->done = done;
    call->data = data;
    draco_io_start(&call->io, send_job);
    return call;
}

void draco_http_json_cancel(struct draco_http_json_call *call)
{
    if (call->sent && !call->cancelled) {
        draco_io_cancel_fetch(&call->request);
    }
    call->cancelled = true;
}

static int validate_hosts(struct chassis *c, void *data, struct chassis_error *err)
{
    return draco_hosts_validate(&options.hosts, err);
}

void draco_http_json_setup(struct chassis *c)
{
    chassis_runtime_with_validator(c, (struct chassis_validator){.validate = validate_hosts});
}
