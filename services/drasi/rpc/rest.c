/* The REST routes. Paths and bodies are those of the original. */
#include "base/json_text.h"
#include "drasi/rpc/push.h"
#include "drasi/rpc/request.h"
#include "drasi/rpc/rpc.h"

enum { SPEC_BYTES_MAX = 1 << 20, BATCH_BYTES_MAX = 2 << 20 };

static const char *const paths[] = {[DRS_KIND_SOURCE] = "/v1/sources",
                                    [DRS_KIND_CONTAINER] = "/v1/queryContainers",
                                    [DRS_KIND_QUERY] = "/v1/continuousQueries",
                                    [DRS_KIND_REACTION] = "/v1/reactions"};

/* `*value` stays if the parameter is absent. */
static int number_of(struct chassis_call *call, const char *name, uint64_t max, uint64_t *value,
                     struct chassis_error *err)
{
    const char *text = chassis_http_query(call, name);
    if (text != NULL && !text_parse_u64(chassis_view_str(text), max, value)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "'%s' must be a number from 0 to %llu", name,
                                 (unsigned long long)max);
    }
    return 0;
}

static int flag_of(struct chassis_call *call, const char *name, bool *ret_flag,
                   struct chassis_error *err)
{
    const char *text = chassis_http_query(call, name);
    *ret_flag = text != NULL && strcmp(text, "true") == 0;
    if (text != NULL && !*ret_flag && strcmp(text, "false") != 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "'%s' must be true or false", name);
    }
    return 0;
}

static int no_route(const struct chassis_http_request *http, struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_NOT_FOUND, "there is no route %s %s", http->method,
                             http->path);
}

/* The command line of the original sends no Accept and reads one endless array. */
static enum drs_format stream_format(struct chassis_call *call)
{
    const char *accept = chassis_call_metadata(call, "accept");
    return accept == NULL || strcmp(accept, "application/json") == 0 ? DRS_JSON
           : strstr(accept, "text/event-stream") != NULL             ? DRS_EVENT_STREAM
                                                                     : DRS_NDJSON;
}

/* ---- resources and results ---- */

static int parse_watch(struct drs_request *r, struct chassis_error *err)
{
    const char *id = chassis_call_metadata(r->call, "last-event-id"); /* SEQUENCE[@CLUSTER] */
    const char *at = id != NULL ? strchr(id, '@') : NULL;
    const char *cluster_id = at != NULL ? at + 1 : chassis_http_query(r->call, "clusterId");
    uint64_t after = UINT64_MAX;
    int rc = number_of(r->call, "afterSequence", INT64_MAX, &after, err);
    bool resumes = id != NULL || after != UINT64_MAX;
    if (id != NULL && !text_parse_u64(chassis_view(id, strcspn(id, "@")), UINT64_MAX, &after)) {
        after = UINT64_MAX; /* no query is so far, so the client is reset */
    }
    r->format = stream_format(r->call);
    return rc == 0 ? drs_prepare_watch(r, resumes ? &after : NULL, cluster_id, err) : rc;
}

static int parse_get(struct drs_request *r, const struct chassis_http_request *http,
                     const char *tail, struct chassis_error *err)
{
    uint64_t seconds = DRS_WAIT_DEFAULT_MS / 1000, limit = 0;
    if (tail[0] == '\0') {
        r->name = r->name[0] != '\0' ? r->name : NULL;
        return drs_prepare_get(r, err);
    }
    if (strcmp(tail, "/ready-wait") == 0) {
        int rc = number_of(r->call, "timeout", DRS_WAIT_MAX_MS / 1000, &seconds, err);
        return rc == 0 ? drs_prepare_wait(r, seconds * 1000, err) : rc;
    }
    if (r->kind == DRS_KIND_QUERY && strcmp(tail, "/results") == 0) {
        int rc = number_of(r->call, "limit", DRS_PAGE_ROWS, &limit, err);
        return rc == 0 ? drs_prepare_rows(r, limit, chassis_http_query(r->call, "pageToken"), err)
                       : rc;
    }
    return r->kind == DRS_KIND_QUERY && strcmp(tail, "/watch") == 0 ? parse_watch(r, err)
                                                                    : no_route(http, err);
}

static int prepare_resource(struct chassis_call *call, const void *request,
                            struct chassis_error *err)
{
    const struct chassis_http_request *http = request;
    struct drs_request *r = chassis_call_state(call);
    size_t name_len = strcspn(http->rest, "/");
    bool flag;
    if (drs_request_init(call, DRS_JSON, err) != 0) {
        return err->code;
    }
    r->name = chassis_arena_strndup(&r->arena, http->rest, name_len);
    r->kind = DRS_KIND_SOURCE;
    while (strncmp(http->path, paths[r->kind], strlen(paths[r->kind])) != 0) {
        r->kind++;
    }
    if (strcmp(http->method, "GET") == 0) {
        return parse_get(r, http, http->rest + name_len, err);
    }
    if (http->rest[name_len] != '\0') {
        return no_route(http, err);
    }
    if (strcmp(http->method, "DELETE") == 0) {
        return flag_of(call, "force", &flag, err) == 0 ? drs_prepare_delete(r, flag, err)
                                                       : err->code;
    }
    int rc = flag_of(call, "upgrade", &flag, err);
    rc = rc == 0 ? drs_request_admit(r, DRS_MAY_MANAGE, err) : rc;
    rc = rc == 0 ? drs_specs_add_text(&r->specs, r->kind, r->name, http->body, err) : rc;
    return rc == 0 ? drs_prepare_apply(r, flag, err) : rc;
}

static int prepare_temporary(struct chassis_call *call, const void *request,
                             struct chassis_error *err)
{
    const struct chassis_http_request *http = request;
    struct drs_request *r = chassis_call_state(call);
    bool tries = strncmp(http->path, "/v1/try", 7) == 0;
    int rc = drs_request_init(call, tries ? stream_format(call) : DRS_JSON, err);
    rc = rc == 0 && http->rest[0] != '\0' ? no_route(http, err) : rc;
    rc = rc == 0 ? drs_prepare_temporary(r, err) : rc;
    rc = rc == 0 ? drs_specs_add_text(&r->specs, DRS_KIND_QUERY, r->name, http->body, err) : rc;
    return rc != 0 ? rc
           : tries ? drs_prepare_watch(r, NULL, NULL, err)
                   : drs_prepare_explain(r, err);
}

static void start(struct chassis_call *call, const struct chassis_http_request *http)
{
    drs_request_start(call);
}

/* Without this the web page would answer. */
static void unknown(struct chassis_call *call, const struct chassis_http_request *http)
{
    struct chassis_error err;
    no_route(http, &err);
    chassis_call_fail_error(call, &err);
}

/* ---- changes ---- */

static int push_of(struct chassis_call *call, const struct chassis_http_request *http,
                   struct chassis_arena *arena, struct drs_push *push, struct chassis_error *err)
{
    size_t name_len = strcspn(http->rest, "/");
    bool batch = strcmp(http->rest + name_len, "/events/batch") == 0, atomic;
    struct drs_caller caller;
    struct drs_value body;
    if (!batch && strcmp(http->rest + name_len, "/events") != 0) {
        return no_route(http, err);
    }
    if (drs_authenticate(call, &caller, err) != 0 ||
        drs_push_init(push, &caller, chassis_arena_strndup(arena, http->rest, name_len), err) !=
            0 ||
        flag_of(call, "atomic", &atomic, err) != 0 ||
        drs_json_parse(http->body, arena, &body, err) != 0) {
        return err->code;
    }
    struct drs_value changes = !batch                 ? drs_list(&body, 1)
                               : body.type == DRS_MAP ? drs_value_get(body, "events")
                                                      : body;
    if (changes.type != DRS_LIST) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "a batch is a list of changes, or {\"events\": such a list}");
    }
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < changes.list.count; i++) {
        struct drs_change change;
        if (drs_change_of_json(changes.list.items[i], arena, &change, err) != 0) {
            return batch ? chassis_error_wrap(err, "change %zu", i + 1) : err->code;
        }
        rc = drs_push_add(push, &change, atomic, err);
    }
    return rc;
}

static void pushed(struct chassis_call *call, const void *result)
{
    struct chassis_error err;
    if (drs_push_outcome(result, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    chassis_http_answer(call, 200, "application/json",
                        chassis_view_str("{\"success\":true,\"message\":\"applied\"}\n"));
}

static void post_changes(struct chassis_call *call, const struct chassis_http_request *http)
{
    struct chassis_error err = {0};
    struct drs_push push = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = push_of(call, http, &arena, &push, &err);
    chassis_arena_fini(&arena);
    if (rc == 0) {
        drs_push_write(call, &push, pushed);
    } else {
        drs_push_fini(&push);
        chassis_call_fail_error(call, &err);
    }
}

static void add_route(struct chassis *c, struct replica *replica, const char *method,
                      const char *path, chassis_prepare_fn prepare)
{
    struct chassis_http_route route = {
        .method = method,
        .path = path,
        .lasting = strcmp(method, "GET") == 0 || prepare == prepare_temporary,
        .body_bytes_max = SPEC_BYTES_MAX,
        .handle = start,
        .data = replica,
        .runs_on = CHASSIS_ON_LOOP,
        .state_bytes = sizeof(struct drs_request),
        .prepare = prepare,
    };
    chassis_with_http_route(c, &route);
}

void drs_rest_setup(struct chassis *c, struct replica *replica)
{
    static const char *const methods[] = {"GET", "PUT", "DELETE"};
    struct chassis_http_route changes = {.method = "POST",
                                         .path = "/sources",
                                         .body_bytes_max = BATCH_BYTES_MAX,
                                         .handle = post_changes,
                                         .data = replica};
    for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++) {
        struct chassis_http_route others = {.method = methods[i], .path = "/v1", .handle = unknown};
        for (enum drs_kind kind = DRS_KIND_SOURCE; kind <= DRS_KIND_REACTION; kind++) {
            add_route(c, replica, methods[i], paths[kind], prepare_resource);
        }
        chassis_with_http_route(c, &others);
    }
    add_route(c, replica, "POST", "/v1/try", prepare_temporary);
    add_route(c, replica, "POST", "/v1/explain", prepare_temporary);
    chassis_with_http_route(c, &changes);
}
