#include "conduit.h"

struct chassis_sql *db;

static const struct chassis_method_options who_may_call[] = {
    {.method = "Register", .is_public = true},
    {.method = "LogIn", .is_public = true},
    {.method = "GetProfile", .is_public = true},
    {.method = "ListArticles", .is_public = true},
    {.method = "GetArticle", .is_public = true},
    {.method = "ListComments", .is_public = true},
    {.method = "ListTags", .is_public = true},
    {.method = "*", .scope = ""},
    {0},
};

static const struct chassis_sql_constraint constraints[] = {
    {.name = "username_is_free", .text = "user.username: has already been taken"},
    {.name = "email_is_free", .text = "user.email: has already been taken"},
    {0},
};

static unsigned write_error(const struct chassis_failure *failure, struct chassis_json *body,
                            void *data)
{
    struct chassis_json *errors = chassis_json_add_object(body, "errors");
    chassis_json_add_text(chassis_json_add_array(errors, "body"), NULL, failure->error->text);
    return failure->status == 400 || failure->status == 409 ? 422 : failure->status;
}

int main(int argc, char **argv)
{
    static struct conduit_functions functions;
    serve_users(&functions);
    serve_articles(&functions);
    serve_comments(&functions);
    struct chassis_service service = conduit_service_from(&functions, NULL);
    service.options = who_may_call;

    struct chassis *c = chassis_new("conduit", argc, argv);
    db = chassis_database(c, "main");
    chassis_sql_constraints(db, constraints);
    chassis_with_runner(c, &(struct chassis_runner){.prepare = load_token_key});
    chassis_with_authenticator(c, authenticate, NULL);
    chassis_with_rest_errors(c, write_error, NULL);
    chassis_with_rpc_handler(c, service);
    return chassis_run(c);
}
