/* dctl call: any method of any kind, described by the server itself or by .proto files. */
#include <string.h>

#include "base/hex.h"
#include "base/prng.h"
#include "call_protos.h"
#include "cli/connect.h"
#include "cli/output.h"
#include "cli/reflect.h"
#include "cli/value.h"
#include "proto/schema.h"

enum { REQUESTS_MAX = 10000, HEADERS_MAX = 32 };

struct calling {
    struct chassis_dynamic *dynamic;
    struct chassis_dynamic_method method;
    struct chassis_view *requests; /* encoded */
    size_t n_requests;
    struct chassis_error err; /* of printing an answer */
};

static int add_request(struct dctl *d, struct calling *c, struct chassis_view json,
                       struct chassis_error *err)
{
    struct chassis_buf bytes = {0};
    if (c->n_requests == REQUESTS_MAX) {
        return chassis_error_set(err, CHASSIS_TOO_LARGE, "more than %d requests", REQUESTS_MAX);
    }
    int rc = chassis_json_parse_bytes(c->method.request, json, chassis_dynamic_types(c->dynamic),
                                      SCHEMA_STYLE_FIXED, &d->arena, &bytes, err);
    if (rc == 0) {
        c->requests[c->n_requests++] = chassis_arena_copy(&d->arena, chassis_buf_view(&bytes));
    } else {
        chassis_error_wrap(err, "request %zu", c->n_requests + 1);
    }
    chassis_buf_fini(&bytes);
    return rc;
}

/* Reads every -d; each may hold several values. Without -d, a method that takes exactly one request
 * gets an empty message. */
static int read_requests(struct dctl *d, struct calling *c, struct chassis_error *err)
{
    struct chassis_view text;
    const char *data;
    bool many = c->method.kind == CHASSIS_CLIENT_STREAM || c->method.kind == CHASSIS_BIDI_STREAM;
    int rc = 0;
    c->requests = chassis_arena_alloc(&d->arena, REQUESTS_MAX * sizeof *c->requests);
    for (unsigned i = 0; rc == 0 && (data = dctl_repeated(d, "data", i)) != NULL; i++) {
        rc = dctl_read_text(d, data, &text, err);
        for (struct chassis_view value; rc == 0 && (value = dctl_json_next(&text)).len != 0;) {
            rc = add_request(d, c, value, err);
        }
    }
    if (rc == 0 && c->n_requests == 0 && !many && dctl_flag(d, "data")) {
        rc = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                               "--data holds no request: an empty message is {}");
    } else if (rc == 0 && c->n_requests == 0 && !many) {
        rc = add_request(d, c, chassis_view_str("{}"), err);
    }
    if (rc == 0 && c->n_requests > 1 && !many) {
        rc = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "%s takes one request, not %zu",
                               c->method.name, c->n_requests);
    }
    return rc;
}

static int read_headers(struct dctl *d, struct chassis_call_options *options,
                        struct chassis_error *err)
{
    struct chassis_metadata *list =
        chassis_arena_zalloc(&d->arena, (HEADERS_MAX + 1) * sizeof *list);
    const char *header;
    for (unsigned i = 0; (header = dctl_repeated(d, "header", i)) != NULL; i++) {
        const char *colon = strchr(header, ':');
        if (colon == NULL || colon == header || i == HEADERS_MAX) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "--header is 'key: value', at most %d times; not '%s'",
                                     HEADERS_MAX, header);
        }
        char *key = chassis_arena_strndup(&d->arena, header, (size_t)(colon - header));
        list[i] = (struct chassis_metadata){dctl_lower(&d->arena, key),
                                            colon + 1 + strspn(colon + 1, " ")};
        options->n_metadata = i + 1;
    }
    if (dctl_flag(d, "trace")) {
        uint8_t ids[16 + 8];
        char hex[2 * sizeof ids + 1];
        chassis_base_random_bytes(ids, sizeof ids);
        hex_encode(ids, sizeof ids, hex);
        list[options->n_metadata++] = (struct chassis_metadata){
            "traceparent", chassis_arena_printf(&d->arena, "00-%.32s-%s-01", hex, hex + 32)};
        fprintf(d->err, "trace %.32s\n", hex);
    }
    options->metadata = list;
    return 0;
}

/* Prints one answer: as YAML with -o yaml, otherwise as JSON. */
static bool on_answer(struct dctl_follower *f, const void *message, struct chassis_view encoded)
{
    struct calling *c = f->data;
    struct dctl *d = f->d;
    struct chassis_buf json = {0};
    struct dctl_node *tree;
    int rc = chassis_json_print_bytes(c->method.response, encoded,
                                      chassis_dynamic_types(c->dynamic), &json, &c->err);
    rc = rc != 0 ? rc : dctl_json_parse(&d->arena, chassis_buf_view(&json), &tree, &c->err);
    if (rc != 0) {
        chassis_error_wrap(&c->err, "answer %llu", (unsigned long long)f->messages);
    } else if (c->method.kind == CHASSIS_SERVER_STREAM || c->method.kind == CHASSIS_BIDI_STREAM) {
        dctl_print_next(d, tree);
    } else {
        dctl_print(d, tree, NULL);
    }
    chassis_buf_fini(&json);
    return rc == 0 && !ferror(d->out);
}

/* Lists the services in the files of --proto, or else those of the server. Ends with NULL. */
static int read_services(struct dctl *d, struct calling *c, const char *const **ret_names,
                         struct chassis_error *err)
{
    if (!dctl_flag(d, "proto")) {
        int rc = dctl_reflect_services(d, ret_names, err);
        if (rc == CHASSIS_UNIMPLEMENTED) {
            chassis_error_wrap(err, "name the server's contract with --proto");
        }
        return rc;
    }
    CHASSIS_TRY(dctl_call_load_protos(d, c->dynamic, err));
    size_t n = 0;
    while (chassis_dynamic_service_name(c->dynamic, n) != NULL) {
        n++;
    }
    const char **names = chassis_arena_alloc(&d->arena, (n + 1) * sizeof *names);
    for (size_t i = 0; i <= n; i++) {
        names[i] = chassis_dynamic_service_name(c->dynamic, i);
    }
    *ret_names = names;
    return 0;
}

/* Finds the full name of a service, and loads its descriptors. */
static int load_service(struct dctl *d, const char *service, struct calling *c,
                        const char **ret_full, struct chassis_error *err)
{
    const char *const *names;
    CHASSIS_TRY(read_services(d, c, &names, err));
    int rc = dctl_reflect_find(names, service, ret_full, err);
    if (rc == CHASSIS_NOT_FOUND && dctl_flag(d, "proto")) {
        return chassis_error_set(
            err, rc, "no service '%s' in the files: --list shows what they have", service);
    }
    if (rc != 0 || dctl_flag(d, "proto")) {
        return rc;
    }
    return dctl_reflect_load(d, *ret_full, c->dynamic, err);
}

static int call_method(struct dctl *d, const char *service, const char *method, struct calling *c,
                       struct chassis_error *err)
{
    const char *full;
    struct dctl_follower follower = {.message = on_answer, .d = d, .data = c, .transient = true};
    d->format = d->format == DCTL_TABLE ? DCTL_JSON : d->format;
    int rc = load_service(d, service, c, &full, err);
    rc = rc != 0 ? rc : chassis_dynamic_method(c->dynamic, full, method, &c->method, err);
    rc = rc != 0 ? rc : read_requests(d, c, err);
    const char *through = dctl_string(d, "through");
    if (rc == 0 && through != NULL) {
        rc = dctl_client_at(d, through, err); /* the call goes to another server than reflection */
    } else if (rc == 0 && !dctl_connect(d, NULL, err)) {
        rc = dctl_code_of(err);
    }
    struct chassis_call_options options =
        dctl_call_options(d, c->method.kind == CHASSIS_UNARY ? 10000 : 0);
    rc = rc != 0 ? rc : read_headers(d, &options, err);
    if (rc != 0) {
        return rc;
    }
    rc = dctl_follow_path(d, c->method.path, c->requests, c->n_requests, &options, &follower, err);
    if (rc != 0) {
        return chassis_error_wrap(err, "%s: %s", c->method.path + 1, chassis_status_name(rc));
    }
    return c->err.code != 0 ? chassis_error_set(err, c->err.code, "%s", c->err.text) : 0;
}

static int list_services(struct dctl *d, struct calling *c, struct chassis_error *err)
{
    const char *const *names;
    int rc = read_services(d, c, &names, err);
    if (rc != 0) {
        return rc;
    }
    struct dctl_node *list = dctl_list(&d->arena);
    for (; *names != NULL; names++) {
        dctl_add_text(&d->arena, dctl_add(list, NULL, dctl_map(&d->arena)), "service", *names);
    }
    return dctl_print_table(d, list, "SERVICE");
}

static int list_methods(struct dctl *d, const char *service, struct calling *c,
                        struct chassis_error *err)
{
    static const char *const kinds[] = {"unary", "server stream", "client stream", "bidi stream"};
    const char *full, *name;
    int rc = load_service(d, service, c, &full, err);
    if (rc != 0) {
        return rc;
    }
    struct dctl_node *list = dctl_list(&d->arena);
    for (size_t n = 0; (name = chassis_dynamic_service_name(c->dynamic, n)) != NULL; n++) {
        const char *method;
        for (size_t m = 0; strcmp(name, full) == 0 &&
                           (method = chassis_dynamic_method_name(c->dynamic, n, m)) != NULL;
             m++) {
            if (chassis_dynamic_method(c->dynamic, full, method, &c->method, err) != 0) {
                return err->code;
            }
            struct dctl_node *row = dctl_add(list, NULL, dctl_map(&d->arena));
            dctl_add_text(&d->arena, row, "method", c->method.path + 1);
            dctl_add_text(&d->arena, row, "kind", kinds[c->method.kind]);
            dctl_add_text(&d->arena, row, "request", c->method.request->name);
            dctl_add_text(&d->arena, row, "response", c->method.response->name);
        }
    }
    return dctl_print_table(d, list, "METHOD,KIND,REQUEST,RESPONSE");
}

static int cmd_call(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    bool list = dctl_flag(d, "list");
    /* A leading slash is allowed, as in an HTTP/2 path. */
    char *name = argc != 0 ? chassis_arena_strdup(&d->arena, argv[0] + (argv[0][0] == '/')) : NULL;
    char *slash = name != NULL ? strchr(name, '/') : NULL;
    if (!list && (slash == NULL || slash[1] == '\0')) {
        return dctl_usage(d, "call needs SERVICE/METHOD; --list shows what there is");
    }
    if (slash != NULL) {
        *slash = '\0';
    }
    const char *service = dctl_string(d, "service");
    if (service != NULL && dctl_client_switch(d, service, err) != 0) {
        return err->code;
    }
    struct calling c = {.dynamic = chassis_dynamic_new()};
    int rc = !list          ? call_method(d, name, slash + 1, &c, err)
             : name != NULL ? list_methods(d, name, &c, err)
                            : list_services(d, &c, err);
    chassis_dynamic_free(c.dynamic);
    return rc;
}

/* clang-format off */
static const struct dctl_option call_options[] = {
    {"data", 'd', DCTL_STRING, "JSON",
     "The request; several for a stream; @FILE, or - for standard input.", NULL, true},
    {"service", 's', DCTL_STRING, "NAME",
     "Call the processes registered under this name instead of the endpoint.", NULL, false},
    {"through", 0, DCTL_STRING, "HOST:PORT",
     "Send the call there, such as the entry port of a proxy; the method is described by the "
     "service or the endpoint.", NULL, false},
    {"proto", 0, DCTL_STRING, "FILE",
     "Read the contract from this .proto file, for a server without reflection. It needs protoc.",
     NULL, true},
    {"import-path", 0, DCTL_STRING, "DIR",
     "Look there for the files of --proto and their imports, instead of in the current folder and "
     "beside them.", NULL, true},
    {"header", 'H', DCTL_STRING, "KEY: VALUE", "Metadata to send.", NULL, true},
    {"trace", 0, DCTL_FLAG, NULL, "Have the call's trace kept, and print its id on standard error.",
     NULL, false},
    {"list", 'l', DCTL_FLAG, NULL, "List services, or the methods of SERVICE.", NULL, false},
    {0},
};

const struct dctl_command dctl_call_commands[] = {
    {"call", "[SERVICE[/METHOD]]", "Call any method, described by the server itself.",
     "dctl call examples.echo.v1.EchoService/Speak -d '{\"input\":\"hi\"}'\n"
     "The service may be shortened as long as one name fits: echo/Speak is looked up by "
     "reflection.", 0, 1, call_options, cmd_call},
    {0},
};
/* clang-format on */
