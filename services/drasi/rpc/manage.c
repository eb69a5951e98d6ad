/* Applying, showing, deleting and waiting for resources. */
#include "base/hex.h"
#include "drasi/language/review.h"
#include "drasi/rpc/request.h"

enum { CLEANUP_WAIT_MS = 5000 };

static const char hidden[] = "the access rules hide the cause";

struct managing {
    bool upgrade, force;
    /* Waiting: `then` runs when the resource is gone or `reached`, or after the timeout. */
    uint64_t timeout_ms;
    bool (*reached)(const struct drs_request *r, const struct drs_resource *resource);
    drs_step_fn then;
    uint64_t number;
    struct drs_warnings warnings;
};

static struct managing *managing_new(struct drs_request *r, drs_step_fn start)
{
    r->start = start;
    return r->data = chassis_arena_zalloc(&r->arena, sizeof(struct managing));
}

static int find(struct drs_request *r, struct chassis_txn *txn, struct drs_resource *ret_resource,
                struct chassis_error *err)
{
    return drs_resource_find(txn, r->specs.container, r->kind, r->name, &r->arena, ret_resource,
                             err);
}

/* Appends a resource to the answer. ApplyResponse and ListResponse are both a `list` of them. */
static int show(struct drs_request *r, struct chassis_txn *txn, const struct drs_resource *resource,
                struct drs_warnings warnings, bool list, struct chassis_error *err)
{
    DQ(ListResponse) one = DQ_INIT(LIST_RESPONSE);
    DQ(Resource) * message;
    DQ(Status) * status;
    int rc = drs_status_read(txn, resource, drs_node_time_ms(r->node), warnings, &r->arena, &status,
                             err);
    if (rc == 0 && !drs_rules_show(r, txn, &resource->spec)) { /* these texts may quote data */
        status->error = chassis_arena_strdup(&r->arena, status->error[0] != '\0' ? hidden : "");
        status->incident =
            chassis_arena_strdup(&r->arena, status->incident[0] != '\0' ? hidden : "");
        status->n_warnings = 0;
    }
    if (rc == 0 && r->format != DRS_PROTOBUF) {
        chassis_buf_append_str(&r->answer, r->answer.len > 1 ? "," : "");
        drs_resource_print(&resource->spec, status, r->specs.container, r->node->name, &r->answer);
        return 0;
    }
    rc = rc == 0 ? drs_spec_message(&resource->spec, &r->arena, &message, err) : rc;
    if (rc == 0) {
        message->status = status;
        one.resources = &message;
        one.n_resources = 1;
        chassis_encode(list ? &one.base : &message->base, &r->answer);
    }
    return rc;
}

/* ---- get and list ---- */

static int read_one(struct drs_request *r, struct chassis_txn *txn, struct chassis_error *err)
{
    struct drs_resource resource;
    int rc = find(r, txn, &resource, err);
    return rc == 0 ? show(r, txn, &resource, (struct drs_warnings){0}, false, err) : rc;
}

static int read_all(struct drs_request *r, struct chassis_txn *txn, struct chassis_error *err)
{
    struct drs_resource container, *all = &container;
    size_t n = 1;
    r->name = r->specs.container;
    int rc = r->kind == DRS_KIND_CONTAINER
                 ? find(r, txn, &container, err)
                 : drs_read_resources(txn, r->kind, &r->arena, &all, &n, err);
    chassis_buf_append_str(&r->answer, r->format != DRS_PROTOBUF ? "[" : "");
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = all[i].spec.temporary ? 0 : show(r, txn, &all[i], (struct drs_warnings){0}, true, err);
    }
    chassis_buf_append_str(&r->answer, r->format != DRS_PROTOBUF ? "]" : "");
    return rc;
}

int drs_prepare_get(struct drs_request *r, struct chassis_error *err)
{
    r->read = r->name != NULL ? read_one : read_all;
    return drs_request_admit(r, DRS_MAY_MANAGE, err);
}

/* ---- apply ---- */

static int read_applied(struct drs_request *r, struct chassis_txn *txn, struct chassis_error *err)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < r->specs.n; i++) {
        const struct drs_spec *spec = &r->specs.items[i];
        struct drs_resource resource;
        rc = drs_read_resource(txn, spec->kind, spec->name, &r->arena, &resource, err);
        rc = rc == 0 ? show(r, txn, &resource, r->specs.warnings[i], true, err) : rc;
    }
    return rc;
}

static void read_and_answer(struct drs_request *r)
{
    drs_request_read(r, drs_request_answer);
}

static void start_apply(struct drs_request *r)
{
    const struct managing *m = r->data;
    r->read = read_applied;
    drs_request_apply(r, m->upgrade, read_and_answer);
}

/* A text that cannot be compiled is left to the machine. */
static int admit(const struct drs_spec *spec, struct chassis_error *err)
{
    struct drs_query *query;
    if (spec->kind != DRS_KIND_QUERY ||
        drs_query_new(spec->text, spec->gql ? DRS_GQL : DRS_CYPHER, &query, NULL) != 0) {
        return 0;
    }
    int rc = drs_query_admit(query, err);
    drs_query_free(query);
    return rc == 0 ? 0 : chassis_error_wrap(err, "query '%.*s'", CHASSIS_VIEW_ARG(spec->name));
}

/* A stored query may be applied again as it is. */
static int check_request(struct drs_request *r, struct chassis_txn *txn, struct chassis_error *err)
{
    int rc = drs_rules_check_request(r, txn, err);
    for (size_t i = 0; rc == 0 && i < r->specs.n; i++) {
        const struct drs_spec *spec = &r->specs.items[i];
        struct drs_resource stored;
        struct chassis_error none = {0};
        if (drs_read_resource(txn, spec->kind, spec->name, &r->arena, &stored, &none) != 0 ||
            !chassis_view_eq(stored.spec.text, spec->text)) {
            rc = admit(spec, err);
        }
    }
    return rc;
}

/* The read also brings this node the newest cluster version. */
static void check_and_apply(struct drs_request *r)
{
    r->read = check_request;
    drs_request_read(r, start_apply);
}

/* Drasi calls Draco as an operator, so the scope `manage` must not lend that right. */
static int authorize_jobs(struct drs_request *r, struct chassis_error *err)
{
    for (size_t i = 0; r->caller.access < CHASSIS_ACCESS_OPERATOR && i < r->specs.n; i++) {
        const struct drs_resource resource = {.spec = r->specs.items[i]};
        if (resource.spec.kind != DRS_KIND_REACTION && resource.spec.kind != DRS_KIND_SOURCE) {
            continue;
        }
        const struct drs_connector_spec connector = drs_resource_connector(&resource, &r->arena);
        if (drs_connector_needs(&connector) == DRS_NEEDS_OPERATOR) {
            return chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                                     "%s '%.*s': only an operator may apply the kind %s",
                                     resource.spec.kind == DRS_KIND_SOURCE ? "source" : "reaction",
                                     CHASSIS_VIEW_ARG(resource.spec.name), connector.kind);
        }
    }
    return 0;
}

int drs_prepare_apply(struct drs_request *r, bool upgrade, struct chassis_error *err)
{
    if (authorize_jobs(r, err) != 0) {
        return err->code;
    }
    bool checks = r->guarded || r->specs.version != 0;
    for (size_t i = 0; !checks && i < r->specs.n; i++) {
        struct chassis_error ignored = {0};
        checks = admit(&r->specs.items[i], &ignored) != 0;
    }
    managing_new(r, checks ? check_and_apply : start_apply)->upgrade = upgrade;
    return r->specs.n != 0
               ? 0
               : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "there is no resource to apply");
}

/* ---- wait ---- */

static void stop_waiting(struct drs_request *r)
{
    chassis_list_remove(&r->listener.link);
    chassis_cancel(r->node->replica.loop, &r->timer);
    ((struct managing *)r->data)->then(r);
}

static int is_reached(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct drs_request *r = data;
    struct drs_resource resource;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    bool reached =
        drs_read_resource(txn, r->kind, chassis_view_str(r->name), &arena, &resource, err) != 0 ||
        ((struct managing *)r->data)->reached(r, &resource);
    chassis_arena_fini(&arena);
    return reached;
}

static void look(struct drs_listener *listener)
{
    struct drs_request *r = chassis_container_of(listener, struct drs_request, listener);
    struct chassis_error err = {0};
    if (replica_store_read(r->node->replica.consensus, is_reached, r, &err) != 0) {
        stop_waiting(r);
    } else {
        drs_node_listen(r->node, listener);
    }
}

static void timed_out(struct chassis_timer *timer)
{
    stop_waiting(chassis_container_of(timer, struct drs_request, timer));
}

static void give_up(struct chassis_call *call, void *data)
{
    int code = chassis_call_cancelled(call) ? CHASSIS_CANCELLED : CHASSIS_SHUTTING_DOWN;
    chassis_call_fail(call, code, "%s", chassis_status_text(code));
}

static void begin_waiting(struct drs_request *r)
{
    const struct managing *m = r->data;
    r->listener.run = look;
    r->timer.run = timed_out;
    chassis_post_after(r->node->replica.loop, &r->timer, m->timeout_ms * CHASSIS_NS_PER_MS);
    drs_node_schedule(r->node, &r->listener);
    chassis_call_on_cancel(r->call, give_up, NULL);
    chassis_call_on_drain(r->call, give_up, NULL);
}

/* A failing connector is tried again, so REST goes on waiting for it. */
static bool is_settled(const struct drs_request *r, const struct drs_resource *resource)
{
    return resource->state == DRS_STATE_RUNNING || resource->state == DRS_STATE_TERMINAL_ERROR ||
           (resource->state == DRS_STATE_FAILING && r->format == DRS_PROTOBUF);
}

static int read_settled(struct drs_request *r, struct chassis_txn *txn, struct chassis_error *err)
{
    struct drs_resource found;
    bool rest = r->format != DRS_PROTOBUF;
    int rc = find(r, txn, &found, err);
    if (rc == 0 && (rest ? found.state != DRS_STATE_RUNNING : !is_settled(r, &found))) {
        if (found.error.len != 0 && !drs_rules_show(r, txn, &found.spec)) {
            found.error = chassis_view_str(hidden);
        }
        return chassis_error_set(err, rest ? CHASSIS_UNAVAILABLE : CHASSIS_DEADLINE_EXCEEDED,
                                 "%s '%s' is in the state %s%s%.*s", drs_kind_text(r->kind),
                                 r->name, drs_state_text(found.state),
                                 found.error.len != 0 ? ": " : "", CHASSIS_VIEW_ARG(found.error));
    }
    return rc == 0 ? read_one(r, txn, err) : rc;
}

static void answer_wait(struct drs_request *r)
{
    r->read = read_settled;
    read_and_answer(r);
}

static void start_wait(struct drs_request *r)
{
    drs_request_read(r, begin_waiting);
}

int drs_prepare_wait(struct drs_request *r, uint64_t timeout_ms, struct chassis_error *err)
{
    *managing_new(r, start_wait) =
        (struct managing){.timeout_ms = timeout_ms, .reached = is_settled, .then = answer_wait};
    if (timeout_ms > DRS_WAIT_MAX_MS) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "the longest timeout is %d s",
                                 DRS_WAIT_MAX_MS / 1000);
    }
    return drs_request_admit(r, DRS_MAY_MANAGE, err);
}

/* ---- delete ---- */

static int read_doomed(struct drs_request *r, struct chassis_txn *txn, struct chassis_error *err)
{
    struct managing *m = r->data;
    struct drs_resource found;
    if (find(r, txn, &found, err) != 0) {
        return 0; /* the command says so, unless it is a repeated one */
    }
    m->number = found.number;
    if (m->force && found.spec.cleanup) {
        struct drs_connector_spec connector = drs_resource_connector(&found, &r->arena);
        struct chassis_buf text = {0};
        struct chassis_consensus_status status;
        char cluster_id[2 * sizeof status.cluster_id + 1] = "";
        chassis_consensus_status(r->node->replica.consensus, &status);
        hex_encode(status.cluster_id, sizeof status.cluster_id, cluster_id);
        chassis_buf_append_str(&text, "remove by hand what it has made: ");
        drs_connector_cleanup(&connector, r->specs.container, cluster_id, &text);
        drs_warn(&m->warnings, &r->arena, chassis_buf_view(&text));
        chassis_buf_fini(&text);
    }
    return drs_rules_check(r, txn, &found.spec, err);
}

static bool is_replaced(const struct drs_request *r, const struct drs_resource *resource)
{
    return resource->number != ((const struct managing *)r->data)->number;
}

static int read_deleted(struct drs_request *r, struct chassis_txn *txn, struct chassis_error *err)
{
    DQ(DeleteResponse) response = DQ_INIT(DELETE_RESPONSE);
    struct managing *m = r->data;
    struct drs_resource found;
    if (find(r, txn, &found, err) == 0 && found.deleting) {
        response.pending = true;
        r->http_status = 202;
        drs_warn(&m->warnings, &r->arena,
                 chassis_view_str(
                     "the deletion waits until what it has made outside is removed; its status "
                     "tells more, and `force` ends the waiting"));
    }
    response.warnings = m->warnings.items;
    response.n_warnings = m->warnings.n;
    if (r->format == DRS_PROTOBUF) {
        chassis_encode(&response, &r->answer);
    } else if (m->warnings.n != 0) {
        chassis_buf_append_byte(&r->answer, '{');
        drs_warnings_print(m->warnings, &r->answer);
        chassis_buf_append_byte(&r->answer, '}');
    }
    return 0;
}

static void write_delete(struct drs_request *r)
{
    const struct managing *m = r->data;
    struct drs_delete command = {
        .kind = r->kind, .name = chassis_view_str(r->name), .force = m->force};
    r->read = read_deleted;
    drs_request_write(r, &drs_delete_layout, &command, begin_waiting);
}

static void start_delete(struct drs_request *r)
{
    r->read = read_doomed;
    drs_request_read(r, write_delete);
}

int drs_prepare_delete(struct drs_request *r, bool force, struct chassis_error *err)
{
    *managing_new(r, start_delete) = (struct managing){.force = force,
                                                       .timeout_ms = CLEANUP_WAIT_MS,
                                                       .reached = is_replaced,
                                                       .then = read_and_answer};
    return drs_request_admit(r, DRS_MAY_MANAGE, err);
}

/* ---- load ---- */

static void start_load(struct drs_request *r)
{
    struct drs_load command = {.source = chassis_view_str(r->name), .phase = DRS_LOAD_REQUEST};
    drs_request_write(r, &drs_load_layout, &command, drs_request_answer);
}

int drs_prepare_load(struct drs_request *r, struct chassis_error *err)
{
    r->start = start_load;
    return drs_request_admit(r, DRS_MAY_MANAGE, err);
}
