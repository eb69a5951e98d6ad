/* Serves library/v1/library.proto. LIBRARY_SERVES names the services: books, reviews, rival. */
#include <stdlib.h>

#include <chassis/chassis.h>

#include "library/v1/library.chassis.h"

static void query(struct chassis_call *call, const Library__V1__Query *req)
{
    chassis_call_reply(call, req);
}

static void book(struct chassis_call *call, const Library__V1__Book *req)
{
    if (chassis_call_metadata(call, "x-marked") != NULL) {
        chassis_call_set_header(call, "x-title", chassis_view_str(req->title));
        chassis_call_set_trailer(call, "x-last", chassis_view_str(req->title));
    }
    chassis_call_reply(call, req);
}

static void change(struct chassis_call *call, const Library__V1__Change *req)
{
    chassis_call_reply(call, req);
}

/* Says which method ran, and what the generated function makes of a title that is too long. */
static void named(struct chassis_call *call, const Library__V1__Book *req)
{
    Library__V1__Book res = *req;
    struct chassis_error err = {0};
    res.title = chassis_arena_printf(chassis_call_arena(call), "%*s", req->id == 41 ? 41 : 0,
                                     chassis_call_method(call)->name);
    if (library__v1__book__validate(&res, &err) != 0) {
        chassis_call_fail(call, CHASSIS_INTERNAL, "%s", err.text);
        return;
    }
    chassis_call_reply(call, &res);
}

static void give_up(struct chassis_call *call, void *data)
{
    chassis_call_fail(call, CHASSIS_CANCELLED, "cancelled");
}

static void watch(struct chassis_call *call, const Library__V1__Watching *req)
{
    for (int i = 0; i < req->count; i++) {
        library_books_watch_send(call, req);
    }
    if (chassis_call_metadata(call, "x-marked") != NULL) {
        chassis_call_set_trailer(call, "x-last", chassis_view_str("end"));
    }
    if (req->fail) {
        chassis_call_fail(call, CHASSIS_NOT_FOUND, "gone\nfor good");
    } else if (req->wait) {
        chassis_call_on_cancel(call, give_up, NULL);
    } else {
        chassis_call_finish(call);
    }
}

static void check(struct chassis_call *call, const Library__V1__Rules *req)
{
    chassis_call_reply_bytes(call, chassis_view_str(""));
}

static void check_bytes(struct chassis_call *call, const Library__V1__Line *none)
{
    chassis_call_reply_bytes(call, chassis_call_encoded(call));
}

static void line(struct chassis_call *call, const Library__V1__Line *req)
{
    chassis_call_send(call, req);
}

static void own_route(struct chassis_call *call, const struct chassis_http_request *request)
{
    chassis_http_answer(call, 200, "application/json", chassis_view_str("\"own\""));
}

static void serve(struct chassis *c, const char *name, struct chassis_service service)
{
    const char *names = getenv("LIBRARY_SERVES");
    if (strstr(names != NULL ? names : "books reviews", name) != NULL) {
        chassis_with_rpc_handler(c, service);
        chassis_with_routes_of(c, service);
    }
}

int main(int argc, char **argv)
{
    static const struct library_books_handlers books = {
        .get = query,
        .newest = named,
        .create = book,
        .update = change,
        .watch = watch,
        .burn = book,
        .borrow = book,
        .check = check,
        .check_bytes = check_bytes,
        .check_each = {.message = line, .end = chassis_call_finish},
        .check_on_loop = {.message = line, .end = chassis_call_finish},
    };
    static const struct library_reviews_handlers reviews = {.list = named};
    static const struct library_rival_handlers rival = {.get = named};
    const struct chassis_method_options options[] = {
        {.method = "Burn", .access = CHASSIS_ACCESS_OPERATOR},
        {.method = "Borrow", .scope = getenv("LIBRARY_SCOPE")},
        {.method = "Update", .scope = getenv("LIBRARY_SCOPE")},
        {.method = "CheckBytes", .encoded = true},
        {.method = "CheckOnLoop", .runs_on = CHASSIS_ON_LOOP, .read_ahead = 4},
        {0},
    };
    struct chassis *c = chassis_new("library", argc, argv);
    struct chassis_service service = library_books_service(&books, NULL);
    service.options = options;
    serve(c, "books", service);
    serve(c, "reviews", library_reviews_service(&reviews, NULL));
    serve(c, "rival", library_rival_service(&rival, NULL));
    chassis_with_http_route(c, &(struct chassis_http_route){
                                   .method = "GET", .path = "/v1/files/own", .handle = own_route});
    chassis_register(c, "tests", NULL, 0);
    return chassis_run(c);
}
