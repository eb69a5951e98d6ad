/* A folder at /, and routes with the usual mistakes. */
#include <stdlib.h>

#include <chassis/chassis.h>
#include <chassis/files.h>
#include <chassis/http_route.h>
#include <chassis/json.h>
#include <chassis/rest.h>

static void send_file(struct chassis_call *call, const struct chassis_http_request *request)
{
    chassis_http_send_file(call, "./web", request->rest);
}

static unsigned write_error(const struct chassis_failure *failure, struct chassis_json *body,
                            void *data)
{
    chassis_json_add_int(body, "own", 1);
    return failure->status;
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("site", argc, argv);
    const char *paths[] = {"/file", "/file", "/room/*", getenv("ROUTE"), NULL};
    for (const char **path = paths; *path != NULL; path++) {
        chassis_with_http_route(c, &(struct chassis_http_route){"GET", *path, .handle = send_file});
    }
    chassis_with_folder(c, &(struct chassis_folder){"/", "web", .fallback = "/index.html"});
    chassis_with_folder(c, &(struct chassis_folder){.path = "/help", .directory = "web/manuals"});
    chassis_with_rest_errors(c, write_error, NULL);
    return chassis_run(c);
}
