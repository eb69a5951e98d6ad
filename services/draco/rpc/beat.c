/* The calls that ask the leader: Beat and List. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/view.h"
#include "draco/node/node.h"
#include "draco/rpc/agents.h"
#include "draco/rpc/convert.h"

enum { BEAT_WAIT_MAX_MS = 5000, ASK_PAUSE_MS = 50, ASK_MS = 3000 };

/* op->state begins with it. */
struct question {
    struct draco_op *op;
    const struct record_layout *layout, *answer_layout;
    void *record, *answer;
    draco_step next;
    uint64_t until_ns;
    struct chassis_ask ask;
};

static void ask(struct draco_op *op);

static void answered(struct chassis_ask *a)
{
    struct question *q = chassis_container_of(a, struct question, ask);
    struct draco_op *op = q->op;
    struct chassis_view answer = chassis_arena_take(op->arena, &a->answer);
    int r = a->status != 0 ? a->status
                           : record_decode(q->answer_layout, answer, op->arena, q->answer, NULL);
    if (!draco_op_goes_on(op)) {
        return;
    }
    if (r == 0) {
        q->next(op);
    } else if (!op->interrupted && chassis_now_ns(op->draco->replica.loop) < q->until_ns) {
        draco_op_wait(op, ASK_PAUSE_MS, ask);
    } else {
        draco_op_fail(op, CHASSIS_UNAVAILABLE, "the leader cannot be asked (%s): try again",
                      chassis_status_text(r));
    }
}

/* It is repeated for as long as an election takes. */
static void ask(struct draco_op *op)
{
    struct question *q = op->state;
    if (q->until_ns == 0) {
        q->until_ns = chassis_now_ns(op->draco->replica.loop) + ASK_MS * CHASSIS_NS_PER_MS;
    }
    if (draco_op_goes_on(op)) {
        draco_leader_ask(&op->draco->replica, &q->ask, q->layout, q->record, answered);
    }
}

/* --- Beat --- */

struct watched {
    struct draco_waiter waiter;
    struct beat *beat;
    struct draco_id id;
};

struct beat {
    struct question question;
    const EXT(BeatRequest) *request;
    struct draco_beat record;
    struct draco_heard heard;
    struct watched *attempts;
    EXT(BeatResponse) answer;
};

static int find_stops(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    struct beat *b = op->state;
    const EXT(BeatRequest) *m = b->request;
    int r = 0;
    for (size_t i = 0; r == 0 && i < m->n_running; i++) {
        bool holds = false;
        r = draco_heard_holds(txn, &b->record, &b->heard, i, &holds, err);
        if (!holds) {
            b->answer.stop[b->answer.n_stop++] = m->running[i];
        }
    }
    return r;
}

static void waited(struct draco_op *op)
{
    struct beat *b = op->state;
    for (size_t i = 0; i < b->request->n_running; i++) {
        draco_changes_remove(&op->draco->changes, &b->attempts[i].waiter);
    }
    if (draco_op_read(op, find_stops, NULL)) {
        draco_op_answer(op, &b->answer);
    }
}

static int check_one(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct watched *w = data;
    bool holds = false;
    int r = draco_heard_holds(txn, &w->beat->record, &w->beat->heard,
                              (size_t)(w - w->beat->attempts), &holds, err);
    return holds ? r : CHASSIS_ABORTED;
}

static void changed(void *data)
{
    struct watched *w = data;
    struct draco_op *op = w->beat->question.op;
    if (replica_store_read(op->draco->replica.consensus, check_one, w, NULL) != 0) {
        waited(op);
    }
}

static void confirm(struct draco_op *op)
{
    struct beat *b = op->state;
    if (!draco_op_read(op, find_stops, NULL)) {
        return;
    }
    if (b->answer.n_stop != 0 || b->request->wait_ms == 0) {
        draco_op_answer(op, &b->answer);
        return;
    }
    for (struct watched *w = b->attempts; w < b->attempts + b->request->n_running; w++) {
        draco_changes_add(&op->draco->changes, &w->waiter, draco_id_key(&w->id), changed, w);
    }
    draco_op_wait(op, b->request->wait_ms, waited);
}

static void heard(struct draco_op *op)
{
    draco_op_barrier(op, confirm);
}

/* An attempt that cannot exist stays empty, so it is named in `stop`. Those that are being stopped
 * come last: the leader renews them like the others, and the answer ignores them. */
static int select_allowed(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    struct beat *b = op->state;
    const EXT(BeatRequest) *m = b->request;
    size_t n = m->n_running + m->n_stopping;
    struct draco_attempt *running = chassis_arena_zalloc(op->arena, (n + 1) * sizeof *running);
    struct chassis_view allowed = {0};
    for (size_t i = 0; i < n; i++) {
        const EXT(Attempt) *named =
            i < m->n_running ? m->running[i] : m->stopping[i - m->n_running];
        struct draco_id *id = &b->attempts[i].id;
        struct draco_extension extension;
        b->attempts[i].beat = b;
        if (!draco_id_parse(chassis_view_str(named->execution_id), id)) {
            continue;
        }
        int r =
            op->caller == NULL || chassis_view_eq(id->extension, allowed)
                ? 0
                : draco_caller_runnable(txn, op->caller, id->extension, op->arena, &extension, err);
        if (r == 0) {
            allowed = id->extension;
            running[i] = (struct draco_attempt){draco_id_key(id), id->extension, named->attempt};
        } else if (!op->fresh || r != CHASSIS_NOT_FOUND) {
            return r;
        }
    }
    b->record = (struct draco_beat){chassis_view_str(m->agent), true, {running, n}};
    return 0;
}

static void authorize(struct draco_op *op)
{
    if (draco_op_read(op, select_allowed, authorize)) {
        ask(op);
    }
}

bool draco_agents_named(struct draco_op *op, const char *name)
{
    if (name[0] == '\0' && op->call != NULL) {
        draco_op_fail(op, CHASSIS_INVALID_ARGUMENT, "'agent' is empty: give the agent a name");
        return false;
    }
    return draco_op_within(op, "agent", strlen(name), DRACO_NAME_MAX);
}

void draco_agents_beat(struct draco_op *op, const EXT(BeatRequest) *m)
{
    size_t n = m->n_running + m->n_stopping;
    if (!draco_agents_named(op, m->agent) ||
        !draco_op_within(op, "running", n, DRACO_RUNNING_MAX) ||
        !draco_op_within(op, "wait_ms", m->wait_ms, BEAT_WAIT_MAX_MS)) {
        return;
    }
    struct beat *b = draco_op_begin(op, sizeof *b);
    *b = (struct beat){
        .question = {op, &draco_beat_layout, &draco_heard_layout, &b->record, &b->heard,
                     .next = heard},
        .request = m,
        .attempts = chassis_arena_zalloc(op->arena, (n + 1) * sizeof *b->attempts),
        .answer = EXT_INIT(BEAT_RESPONSE),
    };
    b->answer.stop = chassis_arena_alloc(op->arena, (m->n_running + 1) * sizeof(void *));
    authorize(op);
}

static void renewed(struct chassis_ask *a)
{
    chassis_buf_fini(&a->answer);
    free(a);
}

void draco_agents_renew(struct draco *d, const char *agent, struct draco_op *const *jobs, size_t n)
{
    struct draco_attempt running[DRACO_LIST_MAX];
    struct draco_beat beat = {chassis_view_str(agent), false, {running, n}};
    for (size_t i = 0; i < n; i++) {
        running[i] = (struct draco_attempt){draco_id_key(&jobs[i]->id), jobs[i]->id.extension,
                                            jobs[i]->attempt};
    }
    if (!d->stopped) {
        draco_leader_ask(&d->replica, chassis_base_alloc(sizeof(struct chassis_ask)),
                         &draco_beat_layout, &beat, renewed);
    }
}

/* --- List --- */

static void listed(struct draco_op *op)
{
    const struct draco_roster *roster = ((struct question *)op->state)->answer;
    const struct draco_seen *seen = roster->agents.items;
    uint64_t now_ms =
        (uint64_t)chassis_consensus_time_ns(op->draco->replica.consensus) / CHASSIS_NS_PER_MS;
    EXT(ListAgentsResponse) m = EXT_INIT(LIST_AGENTS_RESPONSE);
    m.n_agents = roster->agents.n;
    m.agents = chassis_arena_alloc(op->arena, (m.n_agents + 1) * sizeof(void *));
    for (size_t i = 0; i < m.n_agents; i++) {
        EXT(Agent) *a = m.agents[i] = EXT_NEW(op->arena, agent);
        a->name = draco_string(op->arena, seen[i].name);
        a->running = seen[i].running;
        a->last_beat = draco_time_message(op->arena, now_ms - seen[i].age_ms);
    }
    draco_op_answer(op, &m);
}

void draco_agents_list(struct draco_op *op)
{
    struct draco_roster *roster = chassis_arena_zalloc(op->arena, sizeof *roster);
    struct question *q = draco_op_begin(op, sizeof *q);
    *q = (struct question){op,     &draco_roster_layout, &draco_roster_layout, roster,
                           roster, .next = listed};
    draco_op_barrier(op, ask);
}
