#include "runtime/repair/waiting.h"

#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "consensus/peers/hello.h"
#include "consensus/peers/transport_grpc.h"
#include "rpc/access/precheck.h"
#include "runtime/cluster/founding.h"
#include "runtime/internal.h"
#include "runtime/trust.h"

/* --- calls --- */

static bool names_this_node(struct waiting *w, struct chassis_call *call)
{
    const char *wanted = chassis_call_metadata(call, PEER_MEMBER_HEADER);
    return wanted != NULL && strcmp(wanted, settings_node_name(&w->c->settings)) == 0;
}

/* A dial counts even if it cannot be verified: the secret may have gone with the data. */
static int precheck(void *data, struct chassis_call *call, struct chassis_error *err)
{
    struct waiting *w = data;
    const char *path = chassis_call_method(call)->path;
    if (strcmp(path, PEER_PATH) == 0 && names_this_node(w, call)) {
        pthread_mutex_lock(&w->lock);
        w->dials.last_ns = chassis_os_monotonic_ns();
        pthread_mutex_unlock(&w->lock);
        return 0;
    }
    bool served = strcmp(path, cluster_status_method.path) == 0 ||
                  strcmp(path, founding_peer_status_method.path) == 0 ||
                  strcmp(path, "/draft.process.v1.ProcessService/Look") == 0 ||
                  strncmp(path, "/grpc.health.", 13) == 0;
    return served ? 0
                  : chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                      "this node is no member of its cluster yet: ask another");
}

/* --- the streams of members: the caller has the rights of a peer, and sends its hello at once --- */

static void end_stream(struct chassis_call *call, void *ended)
{
    if (!atomic_exchange((atomic_bool *)ended, true)) {
        chassis_call_fail(call, CHASSIS_UNAVAILABLE,
                          "this node has no usable data, and waits to join again");
    }
}

static void on_open(const void *handlers, struct chassis_call *call, const void *request)
{
    atomic_bool *ended = chassis_arena_zalloc(chassis_call_arena(call), sizeof *ended);
    CHASSIS_ASSERT(ended != NULL); /* the first allocation of the call's arena */
    chassis_call_set_state(call, ended);
    chassis_call_on_cancel(call, end_stream, ended);
}

static void on_hello(const void *handlers, struct chassis_call *call, const void *request)
{
    struct waiting *w = chassis_call_data(call);
    struct hello hello;
    if (hello_peek(*(const struct chassis_view *)request, &hello)) {
        pthread_mutex_lock(&w->lock);
        w->dials.id = hello.to;
        repair_peers_add(&w->dials.members, hello.introduction.name, hello.introduction.address);
        pthread_mutex_unlock(&w->lock);
    }
    end_stream(call, chassis_call_state(call));
}

static void on_end(const void *handlers, struct chassis_call *call, const void *request)
{
    end_stream(call, chassis_call_state(call));
}

static bool is_present(const void *handlers)
{
    return true;
}

int waiting_add_services(struct chassis *c, struct chassis_error *err)
{
    static const struct chassis_method method = {
        .name = "Frames", .path = PEER_PATH, .service = PEER_SERVICE, .kind = CHASSIS_BIDI_STREAM};
    static const struct chassis_method_binding binding = {&method, on_open, on_hello, on_end,
                                                          is_present};
    static const struct chassis_service_type type = {
        .name = PEER_SERVICE, .methods = &binding, .n_methods = 1};
    static const struct chassis_method_options options[] = {
        {.method = "Frames", .access = CHASSIS_ACCESS_PEER, .never_blocks = true}, {0}};
    struct chassis_service service = {
        .type = &type, .handlers = c->waiting, .options = options, .data = c->waiting};
    rpc_precheck_set(c->server, precheck, c->waiting);
    int rc = chassis_server_add(c->server, service, err);
    return rc != 0 ? rc : founding_add_peer_status(c, err);
}

/* --- life --- */

void waiting_show(struct chassis *c, const char *reason, bool would_found)
{
    pthread_mutex_lock(&c->waiting->lock);
    c->waiting->would_found = would_found;
    pthread_mutex_unlock(&c->waiting->lock);
    ready_show_failing(c, "membership", reason);
}

void waiting_dials(struct chassis *c, struct waiting_dials *ret_dials)
{
    pthread_mutex_lock(&c->waiting->lock);
    *ret_dials = c->waiting->dials;
    pthread_mutex_unlock(&c->waiting->lock);
}

int waiting_open(struct chassis *c, const char *founding_id, const char *address,
                 struct chassis_error *err)
{
    struct waiting *w = c->waiting = chassis_base_zalloc(sizeof *w);
    w->c = c;
    w->types = c->types;
    c->types = chassis_type_registry_new();
    snprintf(w->founding_id, sizeof w->founding_id, "%s", founding_id);
    snprintf(w->address, sizeof w->address, "%s", address);
    pthread_mutex_init(&w->lock, NULL);
    waiting_show(c, "this node asks the others for its cluster", false);
    trust_start(c);
    int rc = stage_server(c, err);
    if (rc == 0) {
        chassis_server_set_serving(c->server, "", false);
        rc = stage_listen(c, err);
    }
    rc = rc != 0 ? rc : stage_ports(c, err);
    if (rc != 0) {
        waiting_close(c);
    }
    return rc;
}

void waiting_close(struct chassis *c)
{
    struct waiting *w = c->waiting;
    if (c->http != NULL) {
        unstage_listen(c);
    }
    if (c->server != NULL) {
        unstage_server(c);
    }
    trust_stop(c);
    ready_show_failing(c, "membership", NULL);
    chassis_type_registry_free(c->types);
    c->types = w->types;
    c->waiting = NULL;
    pthread_mutex_destroy(&w->lock);
    free(w);
}
