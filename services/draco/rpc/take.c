/* The call Take. */
#include "draco/catalog/catalog.h"
#include "draco/node/node.h"
#include "draco/rpc/agents.h"
#include "draco/rpc/takers.h"

enum { IDLE_MS = 100 }; /* an agent that waits so long is made known to the leader */

struct take {
    const EXT(TakeRequest) *request;
    struct draco_taker taker;
    struct draco_filter filter;
    bool last_look, slow;
    struct chassis_timer renewal;
    struct draco_op *jobs[DRACO_LIST_MAX];
    size_t n, unfinished;
    EXT(TakeResponse) answer;
};

static void renew(struct take *t)
{
    draco_agents_renew(t->taker.op->draco, t->request->agent, t->jobs, t->n);
}

static void on_renewal(struct chassis_timer *timer)
{
    struct take *t = chassis_container_of(timer, struct take, renewal);
    renew(t);
    chassis_post_after(t->taker.op->draco->replica.loop, timer, DRACO_RENEW_MS * CHASSIS_NS_PER_MS);
}

static void finish_one(struct take *t)
{
    struct draco_op *op = t->taker.op;
    if (--t->unfinished != 0) {
        return;
    }
    if (t->slow) {
        chassis_cancel(op->draco->replica.loop, &t->renewal);
        renew(t); /* the time for the first heartbeat begins now */
    }
    t->answer.jobs = chassis_arena_alloc(op->arena, (t->n + 1) * sizeof(void *));
    for (size_t i = 0; i < t->n; i++) {
        if (t->jobs[i]->job != NULL) {
            t->answer.jobs[t->answer.n_jobs++] = t->jobs[i]->job;
        }
    }
    draco_op_answer(op, &t->answer);
}

static void prepared(struct draco_op *job)
{
    finish_one(job->data);
}

static void withheld(struct draco_op *job)
{
    job->job = NULL;
    finish_one(job->data);
}

static void hurry(struct draco_op *op)
{
    draco_takers_hurry(&((struct take *)op->state)->taker);
}

static void look_once(struct draco_op *op)
{
    struct take *t = op->state;
    draco_takers_add(op->draco, &t->taker, &t->filter);
    hurry(op);
}

static void granted(struct draco_taker *taker, const struct draco_grant *grants, size_t n,
                    const struct chassis_error *err)
{
    struct take *t = chassis_container_of(taker, struct take, taker);
    struct draco_op *op = taker->op;
    draco_op_stop_waiting(op);
    if (err != NULL) {
        draco_op_fail(op, err->code, "%s", err->text);
        return;
    }
    if (n == 0 && !t->last_look && !op->interrupted) { /* "no work" has to be current */
        t->last_look = true;
        renew(t);
        draco_op_barrier(op, look_once);
        return;
    }
    t->n = n;
    t->unfinished = n + 1;
    for (size_t i = 0; i < n; i++) {
        t->jobs[i] = draco_op_own(op->draco, op->arena, withheld, t);
        draco_grant_prepare(t->jobs[i], &grants[i], prepared);
    }
    t->slow = t->unfinished > 1;
    if (t->slow) {
        chassis_post_after(op->draco->replica.loop, &t->renewal,
                           DRACO_RENEW_MS * CHASSIS_NS_PER_MS);
    }
    finish_one(t);
}

static void idle(struct draco_op *op)
{
    struct take *t = op->state;
    renew(t);
    draco_op_wait(op, t->request->wait_ms - IDLE_MS, hurry);
}

static int resolve(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    struct take *t = op->state;
    const EXT(TakeRequest) *m = t->request;
    struct draco_text *ids = chassis_arena_alloc(op->arena, m->n_extensions * sizeof *ids);
    for (size_t i = 0; i < m->n_extensions; i++) {
        struct draco_extension extension;
        int r = draco_caller_runnable(txn, op->caller, chassis_view_str(m->extensions[i]),
                                      op->arena, &extension, err);
        if (r != 0) {
            return r;
        }
        ids[i].text = chassis_arena_copy(op->arena, extension.id);
    }
    t->filter.extensions = (struct record_list){ids, m->n_extensions};
    return 0;
}

static void join(struct draco_op *op)
{
    struct take *t = op->state;
    if (!draco_op_read(op, resolve, join)) {
        return;
    }
    if (op->draco->takers > DRACO_AGENTS_MAX) { /* one is Draco's own */
        draco_op_fail(op, CHASSIS_RESOURCE_EXHAUSTED,
                      "the limit of %d waiting agents is reached: take several jobs in one call",
                      DRACO_AGENTS_MAX);
        return;
    }
    draco_takers_add(op->draco, &t->taker, &t->filter);
    if (t->request->wait_ms > IDLE_MS) {
        draco_op_wait(op, IDLE_MS, idle);
    } else {
        draco_op_wait(op, t->request->wait_ms, hurry);
    }
}

static int check(const EXT(TakeRequest) *m, uint32_t *ret_priorities, struct chassis_error *err)
{
    struct draco_mac mac;
    if (m->n_extensions == 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "'extensions' is empty: name at least one");
    }
    *ret_priorities = m->n_priorities == 0 ? DRACO_LOW | DRACO_NORMAL | DRACO_HIGH : 0;
    for (size_t i = 0; i < m->n_priorities; i++) {
        unsigned priority = draco_priority_parse(chassis_view_str(m->priorities[i]));
        if (priority == 0) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "[E102]: priority '%s' is not Low, Normal or High",
                                     m->priorities[i]);
        }
        *ret_priorities |= priority;
    }
    /* Without a signing key an attempt would be spent for nothing. */
    return draco_keys_mac(draco_identity_keys(), chassis_view("", 0), &mac, err);
}

void draco_agents_take(struct draco_op *op, const EXT(TakeRequest) *m)
{
    if (!draco_agents_named(op, m->agent) ||
        !draco_op_within(op, "extensions", m->n_extensions, DRACO_LIST_MAX) ||
        !draco_op_within(op, "priorities", m->n_priorities, DRACO_LIST_MAX) ||
        !draco_op_within(op, "max", m->max, DRACO_LIST_MAX) ||
        !draco_op_within(op, "wait_ms", m->wait_ms, DRACO_WAIT_MAX_MS)) {
        return;
    }
    struct take *t = draco_op_begin(op, sizeof *t);
    *t = (struct take){
        .request = m,
        .taker = {{chassis_view_str(m->agent), m->max != 0 ? m->max : 1}, op, .done = granted},
        .renewal.run = on_renewal,
        .answer = EXT_INIT(TAKE_RESPONSE),
    };
    if (check(m, &t->filter.priorities, &op->error) != 0) {
        draco_op_end(op);
    } else {
        join(op);
    }
}
