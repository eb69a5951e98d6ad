#include "drasi/rpc/request.h"

#include "rpc/access/guard.h"

static void unref(struct drs_request *r)
{
    struct chassis_call *call = r->call;
    if (--r->refs == 0) {
        chassis_arena_fini(&r->arena);
        chassis_buf_fini(&r->answer);
    }
    chassis_call_unref(call);
}

static void ref(struct drs_request *r)
{
    r->refs++;
    chassis_call_ref(r->call);
}

static void on_end(struct chassis_call *call, void *data)
{
    struct drs_request *r = data;
    if (r->started) {
        chassis_list_remove(&r->listener.link);
        chassis_cancel(r->node->replica.loop, &r->timer);
    }
    if (r->stop != NULL) {
        r->stop(r);
    }
    unref(r);
}

int drs_request_init(struct chassis_call *call, enum drs_format format, struct chassis_error *err)
{
    struct drs_request *r = chassis_call_state(call);
    r->call = call;
    r->node = drs_node_of(chassis_call_data(call));
    r->format = format;
    r->http_status = 200;
    r->specs = (struct drs_specs){.arena = &r->arena,
                                  .container = r->node->options.container,
                                  .plain_passwords = r->node->options.plain_passwords};
    chassis_arena_init(&r->arena, NULL, 0, 0);
    chassis_list_init(&r->listener.link);
    ref(r);
    chassis_call_on_end(call, on_end, r);
    r->guarded = access_is_on(call) && !access_is_exempt(call);
    return drs_authenticate(call, &r->caller, err);
}

int drs_request_admit(struct drs_request *r, enum drs_right right, struct chassis_error *err)
{
    int rc = r->name != NULL ? drs_name_validate(r->name, err) : 0;
    return rc == 0 ? drs_authorize(&r->caller, right, r->name, err) : rc;
}

void drs_request_start(struct chassis_call *call)
{
    struct drs_request *r = chassis_call_state(call);
    r->started = true;
    if (r->start != NULL) {
        r->start(r);
    } else {
        drs_request_read(r, drs_request_answer);
    }
}

void drs_request_apply(struct drs_request *r, bool upgrade, drs_step_fn then)
{
    struct drs_apply command = {.specs = {r->specs.items, r->specs.n}, .upgrade = upgrade};
    uint32_t version = chassis_consensus_version(r->node->replica.consensus);
    if (version < r->specs.version) { /* an older node could not run it when it leads */
        chassis_call_fail(r->call, CHASSIS_FAILED_PRECONDITION,
                          "%s needs cluster version %u, but the cluster has %u: upgrade "
                          "all nodes first",
                          r->specs.newest, r->specs.version, version);
        return;
    }
    if (version >= DRS_ENGINE_CYPHER) {
        command.zones = r->specs.zones;
    }
    drs_request_write(r, &drs_apply_layout, &command, then);
}

void drs_request_answer(struct drs_request *r)
{
    struct chassis_buf answer = chassis_buf_move(&r->answer);
    if (r->format == DRS_PROTOBUF) {
        chassis_call_reply_bytes(r->call, chassis_buf_view(&answer));
    } else if (answer.len == 0) {
        chassis_http_answer(r->call, 204, NULL, chassis_view_str(""));
    } else {
        chassis_buf_append_byte(&answer, '\n');
        chassis_http_answer(r->call, r->http_status, "application/json", chassis_buf_view(&answer));
    }
    chassis_buf_fini(&answer);
}

static int read_in(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct drs_request *r = data;
    return r->read != NULL ? r->read(r, txn, err) : 0;
}

static void read_on_worker(void *data)
{
    struct drs_request *r = data;
    r->error.code = replica_store_read(r->node->replica.consensus, read_in, r, &r->error);
}

static void read_done(struct drs_request *r)
{
    if (!chassis_call_ended(r->call) && r->error.code != 0) {
        chassis_call_fail_error(r->call, &r->error);
    } else if (!chassis_call_ended(r->call)) {
        r->then(r);
    }
    unref(r);
}

static void back_on_loop(void *data)
{
    struct drs_node *node = ((struct drs_request *)data)->node;
    read_done(data);
    drs_node_work_done(node);
}

static void read_store(struct drs_request *r, bool stale)
{
    r->work = (struct chassis_work){read_on_worker, back_on_loop, .data = r};
    if (chassis_call_ended(r->call) || !r->node->running) {
        chassis_error_code(&r->error, CHASSIS_SHUTTING_DOWN, "read");
        read_done(r);
        return;
    }
    r->stale = stale;
    if (stale) {
        chassis_call_set_header(r->call, "draft-stale", chassis_view_str("true"));
    }
    drs_node_work(r->node, &r->work);
}

static void passed(struct replica_step *step, const void *result, const struct chassis_error *err)
{
    read_store(chassis_container_of(step, struct drs_request, step), err != NULL);
}

/* The step does not know the call: a short deadline is no reason for a stale answer. */
void drs_request_read(struct drs_request *r, drs_step_fn then)
{
    ref(r);
    r->then = then;
    if (drs_node_cut_off(r->node)) {
        read_store(r, true);
    } else {
        r->step =
            (struct replica_step){.done = passed, .timeout_ms = DRS_LEADERLESS_S * UINT64_C(1000)};
        replica_step_barrier(&r->node->replica, &r->step);
    }
}

static void written(struct chassis_call *call, const void *result)
{
    struct drs_request *r = chassis_call_state(call);
    r->then(r);
}

void drs_request_write(struct drs_request *r, const struct record_layout *layout,
                       const void *command, drs_step_fn then)
{
    r->then = then;
    replica_write(r->call, layout, command, written);
}
