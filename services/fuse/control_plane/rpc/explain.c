/* Explain: reports which route a request takes, and why the other routes lose. */
#include <ctype.h>
#include <string.h>

#include "../checks/bypass.h"
#include "../decide.h"
#include "../effects.h"
#include "../match.h"
#include "parts.h"
#include "access.h"
#include "platform/local_route.h"

enum { HEADERS_MAX = 128, TEXT_MAX = 8192 };

/* A lower-case copy. NULL if `text` is longer than any proxy accepts. */
static char *lower(struct chassis_arena *arena, const char *text)
{
    if (strlen(text) > TEXT_MAX) {
        return NULL;
    }
    char *copy = chassis_arena_strdup(arena, text);
    for (char *c = copy; *c != '\0'; c++) {
        *c = (char)tolower((unsigned char)*c);
    }
    return copy;
}

static int request_of(const ROUTING(ExplainRequest) * req, struct chassis_arena *arena,
                      struct fuse_request *ret_request, struct chassis_error *err)
{
    struct fuse_request r = {.method = req->method[0] != '\0' ? req->method : "GET",
                             .host = req->host,
                             .path = req->path};
    bool long_host = strlen(req->host) > TEXT_MAX;
    if (req->path[0] != '/' || strlen(req->path) > TEXT_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "path: begins with '/', at most %d bytes", TEXT_MAX);
    }
    if (long_host || req->n_headers > HEADERS_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 long_host ? "host: at most %d bytes" : "headers: at most %d",
                                 long_host ? TEXT_MAX : HEADERS_MAX);
    }
    if (req->client[0] != '\0' && !fuse_is_ip(req->client)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "client: is no IP address");
    }
    struct fuse_header *headers = chassis_arena_alloc(arena, (HEADERS_MAX + 1) * sizeof *headers);
    for (size_t i = 0; i < req->n_headers; i++) {
        headers[i].name = lower(arena, req->headers[i]->name);
        headers[i].value = req->headers[i]->value;
        if (headers[i].name == NULL || strlen(headers[i].value) > TEXT_MAX) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "headers[%zu]: at most %d bytes", i, TEXT_MAX);
        }
    }
    r.headers = headers;
    r.n_headers = (unsigned)req->n_headers;
    *ret_request = r;
    return 0;
}

static void add_forwarding(ROUTING(ExplainResponse) * res, const struct fuse_request *request,
                           struct chassis_arena *arena)
{
    res->forwarding_headers = chassis_arena_alloc(arena, (request->n_headers + 1) * sizeof(void *));
    for (unsigned i = 0; i < request->n_headers; i++) {
        if (fuse_is_forwarding_header(request->headers[i].name)) {
            ROUTING(ExplainRequest__Header) *header = ROUTING_NEW(arena, explain_request__header);
            header->name = chassis_arena_strdup(arena, request->headers[i].name);
            header->value = chassis_arena_strdup(arena, request->headers[i].value);
            res->forwarding_headers[res->n_forwarding_headers++] = header;
        }
    }
}

static char *retries_of(const struct fuse_retry *retry, const char *method,
                        struct chassis_arena *arena)
{
    if (fuse_retry_is_for_safe_methods(retry) &&
        !fuse_list_admits(fuse_safe_methods, FUSE_SAFE_METHODS, method)) {
        return chassis_arena_printf(
            arena,
            "up to %u, only if no connection was made%s: %.32s has side effects, and "
            "retry.all_methods is off",
            retry->retries, (retry->on & FUSE_RETRY_GRPC) != 0 ? " or on GRPC_*" : "", method);
    }
    return retry->on != 0 ? chassis_arena_printf(arena, "up to %u", retry->retries)
                          : chassis_arena_strdup(arena, "");
}

static void add_effects(ROUTING(ExplainResponse) * res, struct fuse_effects effects,
                        struct chassis_arena *arena)
{
    res->status = effects.status;
    res->location = chassis_arena_strdup(arena, effects.location);
    res->body = chassis_arena_strdup(arena, effects.body);
    res->rewritten_host = chassis_arena_strdup(arena, effects.host);
    res->effects = chassis_arena_alloc(arena, (effects.n + 1) * sizeof(void *));
    for (; res->n_effects < effects.n; res->n_effects++) {
        ROUTING(ExplainResponse__Effect) *effect = ROUTING_NEW(arena, explain_response__effect);
        effect->filter = (char *)(uintptr_t)effects.items[res->n_effects].filter;
        effect->text = (char *)(uintptr_t)effects.items[res->n_effects].text;
        res->effects[res->n_effects] = effect;
    }
}

static void add_problems(ROUTING(ExplainResponse) * res, struct chassis_call *call,
                         const struct fuse_entry *winner, const char *path)
{
    const struct fuse_rpc *rpc = chassis_call_data(call);
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    struct fuse_problems *problems = chassis_arena_zalloc(arena, sizeof *problems);
    if (fuse_may_see(call,
                     winner->route->host)) { /* a fallback has another host than the request */
        fuse_bypass_explain(rpc->model, winner, path, problems);
    }
    res->problems = fuse_message_problems(arena, call, problems, &res->n_problems);
}

static void reply(struct chassis_call *call, const struct fuse_request *request,
                  const struct fuse_decision *decision, const struct fuse_arrival *arrival,
                  struct chassis_arena *arena)
{
    struct fuse_rpc *rpc = chassis_call_data(call);
    ROUTING(ExplainResponse) res = ROUTING_INIT(EXPLAIN_RESPONSE);
    res.verdicts = chassis_arena_alloc(arena, (decision->n_verdicts + 1) * sizeof *res.verdicts);
    for (unsigned i = 0; i < decision->n_verdicts; i++) {
        const struct fuse_verdict *v = &decision->verdicts[i];
        if (!fuse_may_see(call, v->entry->route->host)) {
            continue;
        }
        ROUTING(Verdict) *verdict = ROUTING_NEW(arena, verdict);
        verdict->route = (char *)(uintptr_t)v->entry->route->name;
        verdict->version = v->entry->version;
        verdict->outcome = (ROUTING(Verdict__Outcome))v->outcome;
        verdict->reason = (char *)(uintptr_t)(v->reason != NULL ? v->reason : "");
        res.verdicts[res.n_verdicts++] = verdict;
    }
    res.virtual_host = (char *)(uintptr_t)decision->host;
    const struct fuse_route *route = decision->winner != NULL ? decision->winner->route : NULL;
    if (decision->refusal == NULL) {
        const ROUTING(ExplainRequest) *req = chassis_call_request(call);
        const char *client =
            fuse_forwarding_find_client(request, arrival->trust, req->client, arena);
        struct fuse_logins logins;
        fuse_logins_init(&logins, rpc->model);
        add_effects(&res,
                    fuse_effects_of(route, request, &arrival->entrance, client, &logins, arena),
                    arena);
        fuse_logins_fini(&logins);
    }
    res.winner = route != NULL ? (char *)(uintptr_t)route->name : res.winner;
    if (route != NULL) {
        res.authorization_server = fuse_message_auth(arena, rpc->model, route);
        fuse_hide_auth_instances(call, route, res.authorization_server);
        add_problems(&res, call, decision->winner, request->path);
    }
    if (route != NULL && res.status == 0) {
        res.targets = fuse_message_targets(arena, rpc->model, route, &res.n_targets);
        fuse_hide_instances(call, route, res.targets, res.n_targets);
        res.rewritten_path = (char *)(uintptr_t)decision->rewritten_path;
        res.retries = retries_of(&route->retry, request->method, arena);
        add_forwarding(&res, request, arena);
    }
    res.refusal = chassis_arena_strdup(arena, decision->refusal != NULL ? decision->refusal : "");
    routing_explain_reply(call, &res);
}

/* Replies, and returns true, if the request is a challenge that HAProxy answers before any route. */
static bool reply_to_challenge(struct chassis_call *call, const struct fuse_request *request)
{
    static const char prefix[] = FUSE_CHALLENGE_PATH "/";
    const struct fuse_rpc *rpc = chassis_call_data(call);
    if (strncmp(request->path, prefix, sizeof prefix - 1) != 0) {
        return false;
    }
    const char *token = request->path + sizeof prefix - 1;
    size_t len = strspn(token, FUSE_BASE64_URL);
    struct fuse_look look;
    fuse_look_init(&look, request);
    const char *thumbprint = rpc->certificates->ops->thumbprint(rpc->certificates, look.host);
    bool answered = thumbprint != NULL && len != 0 && len <= FUSE_CHALLENGE_TOKEN_MAX &&
                    len == strcspn(token, "?") && fuse_may_see(call, look.host);
    fuse_look_fini(&look);
    if (answered) {
        ROUTING(ExplainResponse) res = ROUTING_INIT(EXPLAIN_RESPONSE);
        res.status = 200;
        res.body = chassis_arena_printf(chassis_call_answer_arena(call), "%.*s.%s", (int)len, token,
                                        thumbprint);
        routing_explain_reply(call, &res);
    }
    return answered;
}

static const char *listener_of(const struct fuse_rpc *rpc, const ROUTING(ExplainRequest) * req)
{
    if (req->listener[0] != '\0') {
        return req->listener;
    }
    struct fuse_entrance usual = rpc->arrival(rpc->data, "default", "").entrance;
    bool elsewhere = req->https && (usual.port == 0 || usual.https_port != 0);
    const char *tls = elsewhere ? rpc->tls_listener(rpc->data) : NULL;
    return tls != NULL ? tls : "default";
}

void fuse_rpc_explain(struct chassis_call *call, const ROUTING(ExplainRequest) * req)
{
    struct fuse_rpc *rpc = fuse_rpc_begin(call);
    if (rpc == NULL) {
        return;
    }
    struct fuse_request request;
    struct fuse_decision decision = {0};
    struct chassis_error err = {0};
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    if (request_of(req, arena, &request, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    if (strcmp(req->listener, LOCAL_LISTENER) == 0 &&
        rpc->arrival(rpc->data, LOCAL_LISTENER, "").entrance.port == 0) {
        chassis_call_fail(call, CHASSIS_FAILED_PRECONDITION,
                          "Fuse has no listener '" LOCAL_LISTENER "': set fuse.local_port");
        return;
    }
    if (reply_to_challenge(call, &request)) {
        return;
    }
    struct fuse_snapshot *known = rpc->snapshot(rpc->data, req->group);
    struct fuse_snapshot *snapshot =
        known != NULL ? known : fuse_snapshot_new(rpc->model, req->group);
    const char *listener = listener_of(rpc, req);
    struct fuse_arrival arrival = rpc->arrival(rpc->data, listener, req->client);
    fuse_forwarding_apply(&request, arrival, arena);
    if (fuse_forwarding_is_https(&request)) {
        arrival.entrance.https_port = 0;
    }
    if (arrival.entrance.https_port != 0) {
        listener = chassis_arena_printf(arena, FUSE_NAMED_ONLY "%s", listener);
    }
    fuse_decide_explain(snapshot, listener, &request, arena, &decision);
    if (!fuse_forwarding_is_valid_host(request.host)) {
        decision = (struct fuse_decision){.host = decision.host,
                                          .refusal = "the host is not a name with a port number"};
    }
    if (fuse_may_read(call, decision.host[0] != '\0' ? decision.host : req->host)) {
        reply(call, &request, &decision, &arrival, arena);
    }
    if (known == NULL) {
        fuse_snapshot_free(snapshot);
    }
}
