#include "depot.h"

#include <locale.h>
#include <stdlib.h>

struct chassis_sql *db;
static struct chassis_buf kept; /* the crate; the tests make one call at a time */

static int echo(struct chassis_call *call, const Crate *req, Crate *res, struct chassis_error *err)
{
    *res = *req;
    return 0;
}

static int put(struct chassis_call *call, const Crate *req, Crate *res, struct chassis_error *err)
{
    chassis_buf_clear(&kept);
    chassis_encode(req, &kept);
    return echo(call, req, res, err);
}

static int update(struct chassis_call *call, const Depot__V1__Change *req, Depot__V1__Change *res,
                  struct chassis_error *err)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    res->paths = req->update_mask->paths;
    res->n_paths = req->update_mask->n_paths;
    for (int attempt = 0; attempt < 2; attempt++) { /* as a transaction after a conflict */
        if (attempt != 0 && res->crate->price != NULL) {
            res->crate->price->cents = 404; /* as by loading the row again */
        }
        if (depot__v1__crate__decode(chassis_buf_view(&kept), arena, &res->crate, err) != 0 ||
            chassis_apply_update(call, res->crate, err) != 0) {
            return err->code;
        }
    }
    return 0;
}

static int list(struct chassis_call *call, const Depot__V1__Query *req, Depot__V1__Page *res,
                struct chassis_error *err)
{
    const struct chassis_paging paging = {
        .order_by = req->order_by, .size_default = 3, .size_max = 5};
    if (strstr(req->order_by, "place") != NULL) { /* a column without a field */
        return chassis_sql_page(call, db,
                                CHASSIS_SQL("SELECT id, shelf AS shelf_number, place FROM crates"),
                                paging, res, err);
    }
    return chassis_sql_page(call, db,
                            CHASSIS_SQL("SELECT id, shelf AS shelf_number FROM crates -- all"),
                            paging, res, err);
}

static int relay(struct chassis_call *call, const Depot__V1__Foreign *req, Depot__V1__Foreign *res,
                 struct chassis_error *err)
{
    *res = *req;
    return 0;
}

static int violate(struct chassis_call *call, const Depot__V1__Query *req, Depot__V1__Page *res,
                   struct chassis_error *err)
{
    CHASSIS_TRY(req->page_size);
    if (req->page_token[0] != '\0') {
        chassis_sql_exec(db, CHASSIS_SQL(req->page_token), NULL);
    }
    struct chassis_sql_violation violation = chassis_sql_violation();
    res->next_page_token = chassis_arena_strdup(chassis_call_answer_arena(call), violation.name);
    return 0;
}

static void twice(struct chassis_call *call, const Depot__V1__Query *req)
{
    Depot__V1__Page res = DEPOT__V1__PAGE__INIT;
    res.next_page_token = chassis_arena_strdup(chassis_call_answer_arena(call), "still here");
    chassis_call_fail(call, CHASSIS_NOT_FOUND, "the first answer");
    chassis_log_info(chassis_log_module("depot"), "going on",
                     chassis_f_str("with", res.next_page_token));
    depot_depot_twice_reply(call, &res);
}

/* Answers /status/N with that status. For 404 it has failed before. */
static void status(struct chassis_call *call, const struct chassis_http_request *request)
{
    unsigned wanted = (unsigned)strtoul(request->rest, NULL, 10);
    if (wanted == 404) {
        chassis_call_fail(call, CHASSIS_NOT_FOUND, "the first answer");
        wanted = 200;
    }
    chassis_http_answer(call, wanted, "application/json", chassis_view_str("{}"));
}

void setup(struct chassis *c)
{
    static const struct depot_standard_functions standard = {.echo = echo};
    static const struct depot_zeros_functions zeros = {.echo = echo};
    static const struct depot_names_functions names = {.echo = echo};
    static const struct depot_numbers_functions numbers = {.echo = echo};
    static const struct depot_all_functions all = {.echo = echo};
    static const struct depot_depot_functions depot = {.put = put,
                                                       .update = update,
                                                       .list = list,
                                                       .relay = relay,
                                                       .violate = violate,
                                                       .handlers.twice = twice};
    static const struct chassis_sql_constraint constraints[] = {
        {"by_weight", "too alike", CHASSIS_OUT_OF_RANGE}, {"heir_exists", "no such heir", 0}, {0}};
    db = chassis_database(c, "main");
    chassis_sql_constraints(db, constraints);
    const char *migration = getenv("DEPOT_MIGRATION");
    if (migration != NULL) {
        static struct chassis_sql_migration files[2];
        files[0] = (struct chassis_sql_migration){"0001_other.sql", migration, strlen(migration)};
        chassis_with_migrations(c, files);
    }
    chassis_with_http_route(
        c, &(struct chassis_http_route){.method = "GET", .path = "/status", .handle = status});
    chassis_with_rpc_handler(c, depot_standard_service_from(&standard, NULL));
    chassis_with_rpc_handler(c, depot_zeros_service_from(&zeros, NULL));
    chassis_with_rpc_handler(c, depot_names_service_from(&names, NULL));
    chassis_with_rpc_handler(c, depot_numbers_service_from(&numbers, NULL));
    chassis_with_rpc_handler(c, depot_all_service_from(&all, NULL));
    chassis_with_rpc_handler(c, depot_depot_service_from(&depot, NULL));
}

int main(int argc, char **argv)
{
    if (getenv("DEPOT_LOCALE") != NULL && setlocale(LC_NUMERIC, getenv("DEPOT_LOCALE")) == NULL) {
        return 1;
    }
    struct chassis *c = chassis_new("depot", argc, argv);
    setup(c);
    return chassis_run(c);
}
