/* An API with statuses, errors and credentials of its own. */
#include <poll.h>

#include <chassis/chassis.h>
#include <memos/v1/memos.chassis.h>

static struct chassis_sql *db;

static int echo(struct chassis_call *call, const memos_Memo *req, memos_Memo *res,
                struct chassis_error *err)
{
    *res = *req;
    chassis_call_set_header(call, "Location", chassis_view_str("/memos/1"));
    if (req->pinned) {
        chassis_call_set_header(call, "Content-Type", chassis_view_str("application/memo+json"));
    }
    if (req->status != 0) {
        chassis_call_set_http_status(call, req->status);
    }
    if (strcmp(req->text, "fail") == 0) {
        return chassis_error_set(err, CHASSIS_ABORTED, "as wished");
    }
    if (strcmp(req->text, "now") == 0) {
        return chassis_sql_get(db,
                               CHASSIS_SQL("SELECT $1 AS due, coalesce($2, 'none') AS text",
                                           chassis_sql_now(), CHASSIS_SQL_OPTIONAL(req, note)),
                               NULL, res, err);
    }
    return chassis_sql_get(db, CHASSIS_SQL("SELECT $1 AS owner", chassis_call_claim(call, "sub")),
                           NULL, res, err);
}

static int update(struct chassis_call *call, const memos_Change *req, memos_Memo *res,
                  struct chassis_error *err)
{
    CHASSIS_TRY(chassis_sql_get(
        db, CHASSIS_SQL("SELECT 'old' AS text, 'old' AS note, true AS pinned"), NULL, res, err));
    return chassis_apply_update(call, res, err);
}

static int attach(struct chassis_call *call, const memos_Attachment *req,
                  Google__Api__HttpBody *res, struct chassis_error *err)
{
    *res = *req->file;
    return 0;
}

static void misuse(struct chassis_call *call, const memos_Memo *req)
{
    if (chassis_http_query(call, "begin") != NULL) {
        chassis_http_begin(call, 201, "text/plain");
        chassis_call_finish(call);
        return;
    }
    chassis_http_answer(call, 201, "text/plain", chassis_view_str("made"));
}

static void watch(struct chassis_call *call, const memos_Memo *req)
{
    memos_watch_send(call, req);
    chassis_call_fail(call, CHASSIS_ABORTED, "over");
}

static void import(struct chassis_call *call, const memos_Memo *req)
{
    memos_Memo *res = memos__v1__memo__new(call);
    res->owner =
        chassis_arena_strdup(chassis_call_answer_arena(call), chassis_call_claim(call, "sub"));
    memos_import_reply(call, res);
}

static void hook(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct chassis_error err = {0};
    if (chassis_call_check_scope(call, "memos.write", &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    chassis_http_answer(call, 202, "text/plain", request->body);
}

/* A key names its user, or what goes wrong after the claims were made. */
static int check_key(struct chassis_call *call, struct chassis_json *claims, void *data,
                     struct chassis_error *err)
{
    const char *key = chassis_call_metadata(call, "x-api-key");
    if (chassis_call_metadata(call, "authorization") != NULL) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED, "no token of ours");
    }
    if (key == NULL) {
        return 0;
    }
    chassis_json_add_text(claims, "sub", strcmp(key, "unknown") != 0 ? key : NULL);
    if (strcmp(key, "early") == 0) {
        chassis_json_add_int(claims, "nbf", 100000000000);
    }
    chassis_json_add_text(claims, "scope", strcmp(key, "guest") == 0 ? "read" : "read memos.write");
    if (strcmp(key, "expired") == 0 || strcmp(key, "twice") == 0) {
        chassis_json_add_int(claims, key[0] == 'e' ? "exp" : "sub", 1);
    }
    if (strcmp(key, "true") == 0 || strcmp(key, "busy") == 0) {
        return key[0] == 't' ? 1 : CHASSIS_BUSY;
    }
    if (strcmp(key, "slow") == 0) {
        poll(NULL, 0, 1000);
    }
    return chassis_sql_exec(db, CHASSIS_SQL(strcmp(key, "broken") == 0 ? "SELECT no" : "SELECT 1"),
                            err);
}

static unsigned write_problem(const struct chassis_failure *failure, struct chassis_json *body,
                              void *data)
{
    chassis_json_add_text(body, "title", failure->error->text);
    struct chassis_json *fields = chassis_json_add_array(body, "fields");
    for (size_t i = 0; i < failure->n_violations; i++) {
        chassis_json_add_text(fields, NULL, failure->violations[i].field);
    }
    if (failure->status == 418) {
        return 200; /* a mistake */
    }
    return failure->error->code == CHASSIS_INVALID_ARGUMENT ? 422 : failure->status;
}

void setup(struct chassis *c)
{
    static const struct memos_functions functions = {
        .handlers = {.misuse = misuse, .watch = watch, .import.message = import},
        .create = echo,
        .find = echo,
        .delete = echo,
        .guarded = echo,
        .update = update,
        .attach = attach};
    static const struct chassis_method_options options[] = {
        {.method = "Guarded", .scope = "memos.write"}, {.method = "Import", .scope = ""}, {0}};
    struct chassis_service service = memos_service_from(&functions, NULL);
    service.options = options;
    db = chassis_database(c, "main");
    chassis_with_rpc_handler(c, service);
    chassis_with_http_route(
        c, &(struct chassis_http_route){.method = "POST", .path = "/hook", .handle = hook});
    chassis_with_interceptor(c, &(struct chassis_interceptor){.name = "added first"});
    chassis_with_authenticator(c, check_key, NULL);
    chassis_with_rest_errors(c, write_problem, NULL);
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("memos", argc, argv);
    setup(c);
    return chassis_run(c);
}
