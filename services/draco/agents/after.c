/* The hooks that follow attempts, and Stop of adapters. Their rows stay until the leader has called them. */
#include "base/bytes.h"
#include "draco/adapters/adapters.h"
#include "draco/agents/agents.h"
#include "draco/hooks/hooks.h"
#include "draco/node/node.h"
#include "draco/rpc/convert.h"

/* A call that takes longer than a second makes room for another, so that it holds up no other service. */
enum { YOUNG_MAX = 128, CALLS_MAX = 1024, PERIOD_MS = 200, TIME_LEN = 8 };

struct call {
    struct draco_entry entry; /* by the key of its row */
    struct chassis_arena arena;
    struct draco_op *op; /* NULL: it has not begun */
    uint64_t began_ns;
    struct draco_hook hook;
    struct chassis_proposal proposal;
};

static struct {
    struct draco *draco;
    struct draco_index calls;
    struct chassis_timer timer;
} after;

static void look_after(uint64_t ms)
{
    if (!after.draco->stopped) {
        chassis_post_after(after.draco->replica.loop, &after.timer, ms * CHASSIS_NS_PER_MS);
    }
}

static void noted(struct chassis_proposal *p)
{
    struct call *call = chassis_container_of(p, struct call, proposal);
    if (p->status == 0) {
        look_after(0);
    }
    chassis_buf_fini(&p->result);
    chassis_arena_fini(&call->arena);
    draco_index_remove(&after.calls, call);
}

static void called(void *data, const struct chassis_error *err)
{
    struct call *call = data;
    struct replica *r = &after.draco->replica;
    if (after.draco->stopped) {
        noted(&call->proposal);
        return;
    }
    if (err != NULL && call->hook.failures == 0) {
        chassis_log_warn(chassis_logger(r->chassis),
                         "a hook after an attempt failed; it is tried for an hour",
                         chassis_f_str("execution", draco_string(&call->arena, call->op->id.text)),
                         chassis_f_str("why", err->text));
    }
    replica_propose(r->consensus, &call->proposal, &draco_hooked_layout,
                    &(struct draco_hooked){call->entry.key, err != NULL}, r->loop, noted);
}

static void unreadable(struct draco_op *op)
{
    called(op->data, op->error.code == CHASSIS_NOT_FOUND ? NULL : &op->error);
}

static int read_execution(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    const uint8_t *key = ((struct call *)op->data)->entry.key.data + TIME_LEN;
    op->attempt = chassis_get_be32(key + DRACO_KEY_LEN);
    int r = draco_read(txn, &draco_executions, chassis_view(key, DRACO_KEY_LEN), op->arena,
                       &op->execution, err);
    return r == 0 ? draco_op_load(txn, op, err) : r;
}

static void begin(struct call *call)
{
    chassis_arena_init(&call->arena, NULL, 0, 0);
    struct draco_op *op = call->op = draco_op_own(after.draco, &call->arena, unreadable, call);
    if (!draco_op_read(op, read_execution, NULL)) {
        return;
    }
    if (call->hook.stop) {
        draco_adapters_stop(draco_job_message(op), draco_status_name(call->hook.status), called,
                            call);
    } else {
        draco_hooks_after(op->arena, draco_job_message(op), draco_services_message(op),
                          op->definition.services.n, draco_status_name(call->hook.status), called,
                          call);
    }
}

static size_t calls_max(uint64_t now_ns)
{
    size_t max = YOUNG_MAX;
    chassis_list_foreach (it, &after.calls.all) {
        max += now_ns - ((const struct call *)(void *)it)->began_ns > CHASSIS_NS_PER_S;
    }
    return max < CALLS_MAX ? max : CALLS_MAX;
}

static int find_due(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_totals totals;
    int r = draco_read_totals(txn, &totals, err);
    uint64_t time_ms = draco_leader_time_ms(&after.draco->leader, &totals);
    uint64_t now_ns = chassis_now_ns(after.draco->replica.loop);
    size_t max = calls_max(now_ns);
    struct replica_scan s = replica_scan_begin(txn, &draco_hooks, chassis_view(NULL, 0));
    for (; r == 0 && s.more && after.calls.n < max && chassis_get_be64(s.key.data) <= time_ms;
         replica_scan_next(&s)) {
        struct draco_hook hook;
        r = replica_store_decode(s.table, s.key, s.value, NULL, &hook, err);
        if (r == 0 && draco_index_find(&after.calls, s.key) == NULL) {
            struct call *call = draco_index_add(&after.calls, s.key, sizeof *call);
            call->hook = hook;
            call->began_ns = now_ns;
        }
    }
    return replica_scan_end(&s, r, err);
}

static void look(struct chassis_timer *timer)
{
    struct replica *r = &after.draco->replica;
    if (r->leader) {
        (void)replica_store_read(r->consensus, find_due, NULL,
                                 NULL); /* the next look tries again */
    }
    chassis_list_foreach_safe (it, &after.calls.all) {
        struct call *call = (void *)it;
        if (call->op == NULL) {
            begin(call);
        }
    }
    look_after(PERIOD_MS);
}

void draco_after_start(struct draco *draco)
{
    after.draco = draco;
    after.timer.run = look;
    draco_index_init(&after.calls);
    look_after(PERIOD_MS);
}

void draco_after_stop(void)
{
    chassis_cancel(after.draco->replica.loop, &after.timer);
}
