#include "rpc/client/reflect.h"

#include "grpc/reflection/v1/reflection.chassis.h"
#include "os/os.h"

typedef Grpc__Reflection__V1__ServerReflectionRequest request;
typedef Grpc__Reflection__V1__ServerReflectionResponse response;

#define REQUEST(kind)  GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_##kind
#define RESPONSE(kind) GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__MESSAGE_RESPONSE_##kind

enum { FILES_MAX = 1000 }; /* asked for, one after the other */

/* Each question has a stream of its own. On the wire that is a unary call. */
static int ask(const struct rpc_reflect *r, const request *req, response **ret_answer,
               struct chassis_error *err)
{
    static const char *const paths[] = {
        "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
        "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"};
    void *answer = NULL;
    int rc = CHASSIS_UNIMPLEMENTED;
    for (size_t i = 0; i < 2 && rc == CHASSIS_UNIMPLEMENTED; i++) {
        struct chassis_method method = reflection_server_reflection_info_method;
        uint64_t now_ns = chassis_os_monotonic_ns();
        uint64_t left_ns = r->deadline_ns > now_ns ? r->deadline_ns - now_ns : 0;
        struct chassis_call_options options = {.timeout_ms = left_ns / CHASSIS_NS_PER_MS + 1,
                                               .idempotent = true};
        method.path = paths[i];
        method.kind = CHASSIS_UNARY;
        chassis_error_clear(err);
        rc = chassis_client_call_sync(r->client, &method, req, &options, r->arena, &answer, err);
    }
    if (rc != 0) {
        chassis_error_wrap(err, "server reflection");
        return rc;
    }
    *ret_answer = answer;
    if ((*ret_answer)->message_response_case == RESPONSE(ERROR_RESPONSE)) {
        const Grpc__Reflection__V1__ErrorResponse *error = (*ret_answer)->error_response;
        int code = chassis_status_from_grpc(error->error_code);
        return chassis_error_set(err, code != 0 ? code : CHASSIS_UNKNOWN, "server reflection: %s",
                                 error->error_message);
    }
    return 0;
}

int rpc_reflect_services(const struct rpc_reflect *r, const char *const **ret_names,
                         struct chassis_error *err)
{
    request req = GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__INIT;
    response *res;
    req.message_request_case = REQUEST(LIST_SERVICES);
    req.list_services = (char *)(uintptr_t) "*";
    int rc = ask(r, &req, &res, err);
    if (rc != 0) {
        return rc;
    }
    if (res->message_response_case != RESPONSE(LIST_SERVICES_RESPONSE)) {
        return chassis_error_set(err, CHASSIS_MALFORMED,
                                 "server reflection: the answer lists no services");
    }
    const Grpc__Reflection__V1__ListServiceResponse *list = res->list_services_response;
    const char **names = chassis_arena_zalloc(r->arena, (list->n_service + 1) * sizeof *names);
    for (size_t i = 0; i < list->n_service; i++) {
        names[i] = list->service[i]->name;
    }
    *ret_names = names;
    return 0;
}

static int add_files(const struct rpc_reflect *r, const request *req,
                     struct chassis_dynamic *dynamic, struct chassis_error *err)
{
    response *res;
    int rc = ask(r, req, &res, err);
    if (rc != 0) {
        return rc;
    }
    if (res->message_response_case != RESPONSE(FILE_DESCRIPTOR_RESPONSE)) {
        return chassis_error_set(err, CHASSIS_MALFORMED,
                                 "server reflection: the answer holds no files");
    }
    const Grpc__Reflection__V1__FileDescriptorResponse *files = res->file_descriptor_response;
    for (size_t i = 0; rc == 0 && i < files->n_file_descriptor_proto; i++) {
        rc = chassis_dynamic_add_file(
            dynamic,
            chassis_view(files->file_descriptor_proto[i].data, files->file_descriptor_proto[i].len),
            err);
    }
    return rc;
}

int rpc_reflect_load(const struct rpc_reflect *r, const char *symbol,
                     struct chassis_dynamic *dynamic, struct chassis_error *err)
{
    request req = GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__INIT;
    const char *name;
    unsigned asked = 0;
    req.message_request_case = REQUEST(FILE_CONTAINING_SYMBOL);
    req.file_containing_symbol = chassis_arena_strdup(r->arena, symbol);
    int rc = add_files(r, &req, dynamic, err);
    while (rc == 0 && (name = chassis_dynamic_missing(dynamic)) != NULL) {
        if (++asked > FILES_MAX) {
            return chassis_error_set(err, CHASSIS_TOO_LARGE,
                                     "server reflection: more than %d files", FILES_MAX);
        }
        req.message_request_case = REQUEST(FILE_BY_FILENAME);
        req.file_by_filename = chassis_arena_strdup(r->arena, name);
        rc = add_files(r, &req, dynamic, err);
        if (rc == 0 && chassis_dynamic_missing(dynamic) != NULL &&
            strcmp(chassis_dynamic_missing(dynamic), req.file_by_filename) == 0) {
            rc = chassis_error_set(err, CHASSIS_NOT_FOUND,
                                   "server reflection: '%s' was asked for and not given",
                                   req.file_by_filename);
        }
    }
    return rc != 0 ? rc : chassis_dynamic_link(dynamic, err);
}
