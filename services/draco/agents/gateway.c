/* Draco as the agent of http-json extensions and of adapters: take, prepare, first heartbeat, call,
 * report. */
#include <poll.h>
#include <stdlib.h>

#include "base/assert.h"
#include "draco/adapters/adapters.h"
#include "draco/agents/agents.h"
#include "draco/http_json/http_json.h"
#include "draco/io/report.h"
#include "draco/node/node.h"
#include "draco/rpc/agents.h"
#include "draco/rpc/convert.h"
#include "draco/rpc/executions.h"
#include "draco/rpc/takers.h"
#include "loop/loop.h"
#include "runtime/drain.h"
#include "runtime/runtime.h"

enum {
    ATTEMPTS_MAX = 512, /* at one instance */
    BATCH = 8,          /* each job costs the loop RSA signatures */
    PAUSE_MS = 500,
    DRAIN_CHECK_MS = 5,
};

struct attempt {
    struct chassis_list link;
    struct chassis_arena arena;
    struct draco_op *op;
    struct chassis_timer renewal;
    EXT(BeatRequest) beat;
    EXT(Attempt) running, *list;
    struct draco_http_json_call *post;
    const EXT(ReportRequest) *report;
    bool refused; /* the extension's answer was no valid report */
};

static struct {
    struct draco *draco;
    struct draco_taker taker;
    struct chassis_timer pause;
    struct chassis_list attempts;
    uint32_t n;
    bool skips; /* the taker leaves out some extensions */
} gateway;

static void take_after(uint64_t ms)
{
    if (!gateway.draco->stopped && gateway.taker.group == NULL && gateway.n < ATTEMPTS_MAX) {
        chassis_post_after(gateway.draco->replica.loop, &gateway.pause, ms * CHASSIS_NS_PER_MS);
    }
}

static void attempt_free(struct draco_op *op)
{
    struct attempt *a = op->data;
    chassis_cancel(op->draco->replica.loop, &a->renewal);
    chassis_list_remove(&a->link);
    chassis_arena_fini(&a->arena);
    free(a);
    gateway.n--;
    if (gateway.skips) {
        draco_takers_hurry(&gateway.taker);
    }
    take_after(0);
}

static bool may_pass(const struct draco_op *op)
{
    enum chassis_error_class class = chassis_status_class(op->error.code);
    return !op->draco->stopped && (class == CHASSIS_CLASS_RETRY || class == CHASSIS_CLASS_REDIRECT);
}

static void report(struct draco_op *op)
{
    draco_executions_settle(op, ((struct attempt *)op->data)->report);
}

static void reported(struct draco_op *op)
{
    struct attempt *a = op->data;
    if (may_pass(op)) {
        draco_op_wait(op, PAUSE_MS, report);
    } else if (!a->refused && chassis_status_to_grpc(op->error.code) ==
                                  chassis_status_to_grpc(CHASSIS_INVALID_ARGUMENT)) {
        a->refused = true;
        chassis_error_wrap(&op->error, "the answer of the extension is wrong");
        a->report = draco_report_message(op->arena, "Failed", op->error.text);
        report(op);
    } else {
        attempt_free(op);
    }
}

static void posted(void *data, EXT(ReportRequest) *answer)
{
    struct attempt *a = data;
    draco_op_stop_waiting(a->op);
    a->report = answer;
    a->op->done = reported;
    report(a->op);
}

static int read_lease(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    struct draco_lease lease;
    int r = replica_store_get(txn, &draco_leases, draco_id_key(&op->id), NULL, &lease, err);
    return r == 0 && lease.attempt != op->attempt ? CHASSIS_NOT_FOUND : r;
}

static void changed(void *data)
{
    struct attempt *a = data;
    if (replica_store_read(a->op->draco->replica.consensus, read_lease, a->op, NULL) ==
        CHASSIS_NOT_FOUND) {
        draco_op_stop_waiting(a->op);
        draco_http_json_cancel(a->post);
    }
}

static void beat(struct draco_op *op)
{
    draco_agents_beat(op, &((struct attempt *)op->data)->beat);
}

static void confirmed(struct draco_op *op)
{
    struct attempt *a = op->data;
    if (may_pass(op)) {
        draco_op_wait(op, PAUSE_MS, beat);
    } else if (op->error.code != 0 || ((EXT(BeatResponse) *)op->answer)->n_stop != 0) {
        attempt_free(op);
    } else if (draco_has_adapter(&op->execution.policy)) {
        draco_adapters_execute(op->arena, op->job, posted, a);
    } else {
        a->post = draco_http_json_post(op->arena, op->job, posted, a);
        draco_changes_add(&op->draco->changes, &op->waiter, draco_id_key(&op->id), changed, a);
    }
}

static void prepared(struct draco_op *op)
{
    struct attempt *a = op->data;
    a->running.execution_id = op->job->execution_id;
    a->running.attempt = op->attempt;
    a->list = &a->running;
    a->beat.running = &a->list;
    a->beat.n_running = 1;
    op->done = confirmed;
    beat(op);
}

static void on_renewal(struct chassis_timer *timer)
{
    struct attempt *a = chassis_container_of(timer, struct attempt, renewal);
    draco_agents_renew(gateway.draco, "", &a->op, 1);
    chassis_post_after(gateway.draco->replica.loop, timer, DRACO_RENEW_MS * CHASSIS_NS_PER_MS);
}

static void granted(struct draco_taker *taker, const struct draco_grant *grants, size_t n,
                    const struct chassis_error *err)
{
    for (size_t i = 0; i < n && !gateway.draco->stopped; i++) {
        struct attempt *a = chassis_base_alloc(sizeof *a);
        *a = (struct attempt){.renewal.run = on_renewal,
                              .beat = EXT_INIT(BEAT_REQUEST),
                              .running = EXT_INIT(ATTEMPT)};
        chassis_arena_init(&a->arena, NULL, 0, 0);
        chassis_list_append(&gateway.attempts, &a->link);
        gateway.n++;
        a->op = draco_op_own(gateway.draco, &a->arena, attempt_free, a);
        chassis_post_after(gateway.draco->replica.loop, &a->renewal,
                           DRACO_RENEW_MS * CHASSIS_NS_PER_MS);
        draco_grant_prepare(a->op, &grants[i], prepared);
    }
    take_after(err != NULL ? PAUSE_MS : 0);
}

/* Extensions that have as many attempts as there is room left. So one that hangs cannot take all. */
static size_t find_greedy(uint32_t room, struct draco_text ret_ids[DRACO_LIST_MAX])
{
    struct draco_index counts;
    struct {
        struct draco_entry entry;
        uint32_t n;
    } * count;
    size_t n = 0;
    draco_index_init(&counts);
    chassis_list_foreach (it, &gateway.attempts) {
        struct chassis_view id = chassis_list_entry(it, struct attempt, link)->op->id.extension;
        count = draco_index_find(&counts, id);
        count = count != NULL ? count : draco_index_add(&counts, id, sizeof *count);
        if (++count->n == room && n < DRACO_LIST_MAX) {
            ret_ids[n++].text = id;
        }
    }
    draco_index_clear(&counts);
    return n;
}

/* An instance that is not ready has no signing key, or is about to stop. */
static void take(struct chassis_timer *timer)
{
    struct draco_text greedy[DRACO_LIST_MAX];
    struct draco_filter filter = {.priorities = DRACO_LOW | DRACO_NORMAL | DRACO_HIGH};
    uint32_t room = ATTEMPTS_MAX - gateway.n;
    if (!chassis_runtime_is_ready(gateway.draco->replica.chassis)) {
        take_after(PAUSE_MS / 10);
        return;
    }
    if (gateway.n >= room) {
        filter.skipped = (struct record_list){greedy, find_greedy(room, greedy)};
    }
    gateway.skips = filter.skipped.n != 0;
    gateway.taker.demand =
        (struct draco_demand){chassis_view_str("draco"), room < BATCH ? room : BATCH};
    draco_takers_add(gateway.draco, &gateway.taker, &filter);
}

void draco_gateway_start(struct draco *draco)
{
    gateway.draco = draco;
    gateway.taker.done = granted;
    gateway.pause.run = take;
    chassis_list_init(&gateway.attempts);
    take_after(0);
}

static int wind_down(void *unused)
{
    draco_takers_hurry(&gateway.taker);
    return gateway.n != 0 || gateway.taker.group != NULL ? CHASSIS_UNAVAILABLE : 0;
}

void draco_gateway_drain(struct chassis *c)
{
    uint64_t until_ns =
        chassis_os_monotonic_ns() + chassis_runtime_work_grace_ms(c) * CHASSIS_NS_PER_MS;
    while (chassis_loop_call(chassis_runtime_loop(c), wind_down, NULL) != 0 &&
           chassis_os_monotonic_ns() < until_ns) {
        poll(NULL, 0, DRAIN_CHECK_MS);
    }
}

/* Attempts that wait for another module end when that one stops. */
void draco_gateway_stop(void)
{
    chassis_cancel(gateway.draco->replica.loop, &gateway.pause);
    draco_takers_hurry(&gateway.taker);
    chassis_list_foreach_safe (it, &gateway.attempts) {
        struct draco_op *op = chassis_list_entry(it, struct attempt, link)->op;
        if (op->after_wait != NULL) {
            draco_op_goes_on(op);
        }
    }
}
