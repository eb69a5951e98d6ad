/* ChangeMany: select a page of executions → an operation of its own for each → answer.
 *
 * So each change is an ordinary command, and none grows with the number of executions. */
#include <stdlib.h>
#include <strings.h>

#include "base/assert.h"
#include "draco/node/node.h"
#include "draco/rpc/executions.h"
#include "draco/rpc/list.h"

enum { AT_ONCE = 32, STALL_MS = 1000 };
enum action { RETRY, CANCEL, PROMOTE, DELETE, ACTIONS };

struct many {
    struct draco_selection selection;
    struct draco_op *op;
    const EXT(ChangeManyRequest) *request;
    const EXT(ListRequest) *filter;
    enum action action;
    size_t begun, under_way;
    bool beginning, stalled;
    struct chassis_timer stall;
    struct chassis_error failure; /* of the cluster, so that no further change is tried */
    char *changed[DRACO_PAGE_ROWS], *refusals[DRACO_PAGE_ROWS], *warnings[DRACO_PAGE_ROWS];
    EXT(ChangeManyResponse) answer;
};

/* Requests and results can be large, so each change frees its memory when it ends. */
struct one {
    struct many *many;
    struct chassis_arena arena;
    EXT(ExecutionId) id;
};

/* Delete takes those that have not ended only if the filter names their status. */
static bool wants(const struct draco_selection *selection, const struct draco_execution *e)
{
    const struct many *m = (const void *)selection;
    bool over = draco_has_ended(e->now.status);
    if (m->action == RETRY) {
        return (e->now.status == DRACO_FAILED || e->now.status == DRACO_TIMED_OUT) &&
               !e->policy.direct && (e->policy.required & ~e->inputs) == 0;
    }
    return m->action == CANCEL    ? !over
           : m->action == PROMOTE ? e->resume_ms != 0
                                  : over || m->filter->status[0] != '\0';
}

static void note(struct many *m, char *id, const struct draco_op *op)
{
    struct chassis_arena *arena = m->op->arena;
    int code = op->error.code;
    if (code == 0) {
        const EXT(DeleteResponse) *deleted = m->action == DELETE ? op->answer : NULL;
        m->changed[m->answer.n_execution_ids++] = id;
        if (deleted != NULL && deleted->n_warnings != 0) {
            m->warnings[m->answer.n_warnings++] = chassis_arena_strdup(arena, deleted->warnings[0]);
        }
    } else if (chassis_status_class(code) == CHASSIS_CLASS_CALLER ||
               code == CHASSIS_RESOURCE_EXHAUSTED) {
        m->refusals[m->answer.n_refusals++] =
            chassis_arena_printf(arena, "%s: %s", id, op->error.text);
    } else if (code != CHASSIS_NOT_FOUND) {
        m->failure = op->error;
    }
}

static void go_on(struct many *m);

/* Each delete waits some seconds for a store that hangs. One after the other they would pass the
 * caller's deadline. */
static void on_stall(struct chassis_timer *timer)
{
    struct many *m = chassis_container_of(timer, struct many, stall);
    m->stalled = true;
    go_on(m);
}

static void ended(struct draco_op *op)
{
    struct one *one = op->data;
    struct many *m = one->many;
    note(m, one->id.execution_id, op);
    chassis_arena_fini(&one->arena);
    free(one);
    m->under_way--;
    go_on(m);
}

static void proposed(struct draco_op *op)
{
    draco_op_answer(op, NULL);
}

static void begin(struct many *m, char *id)
{
    struct one *one = chassis_base_alloc(sizeof *one);
    *one = (struct one){m, .id = EXT_INIT(EXECUTION_ID)};
    one->id.execution_id = id;
    chassis_arena_init(&one->arena, NULL, 0, 0);
    struct draco_op *op = draco_op_own(m->op->draco, &one->arena, ended, one);
    struct chassis_view text = chassis_view_str(id);
    m->under_way++;
    if (m->action == RETRY) {
        draco_op_propose(op, &draco_retry_layout, &(struct draco_retry){text}, proposed);
    } else if (m->action == CANCEL) {
        draco_op_propose(op, &draco_cancel_layout, &(struct draco_cancel){text}, proposed);
    } else if (m->action == PROMOTE) {
        draco_op_propose(op, &draco_promote_layout, &(struct draco_promote){text}, proposed);
    } else {
        draco_executions_delete(op, &one->id);
    }
}

/* A change may end before `begin` returns. The oldest go first, so they keep their order in the queue. */
static void go_on(struct many *m)
{
    if (m->beginning) {
        return;
    }
    m->beginning = true;
    while (m->begun < m->selection.n && (m->stalled || m->under_way < AT_ONCE) &&
           m->failure.code == 0) {
        begin(m, m->selection.ids[m->selection.n - ++m->begun]);
    }
    m->beginning = false;
    if (m->under_way == 0) {
        chassis_cancel(m->op->draco->replica.loop, &m->stall);
    }
    if (m->under_way == 0 && m->failure.code != 0) {
        draco_op_fail(m->op, m->failure.code, "only some of the executions may be changed: %s",
                      m->failure.text);
    } else if (m->under_way == 0) {
        draco_op_answer(m->op, &m->answer);
    }
}

static void selected(struct draco_selection *selection)
{
    struct many *m = (void *)selection;
    m->answer.next_page_token = selection->next_page_token;
    m->answer.refusals = m->refusals;
    m->answer.warnings = m->warnings;
    if (m->request->dry_run) {
        m->answer.execution_ids = selection->ids;
        m->answer.n_execution_ids = selection->n;
        draco_op_answer(m->op, &m->answer);
    } else {
        m->answer.execution_ids = m->changed;
        if (m->action == DELETE) {
            chassis_post_after(m->op->draco->replica.loop, &m->stall, STALL_MS * CHASSIS_NS_PER_MS);
        }
        go_on(m);
    }
}

void draco_executions_change_many(struct draco_op *op, const EXT(ChangeManyRequest) *request)
{
    static const char *const names[ACTIONS] = {"Retry", "Cancel", "Promote", "Delete"};
    static const EXT(ListRequest) everything = EXT_INIT(LIST_REQUEST);
    struct many *m = chassis_arena_alloc(op->arena, sizeof *m);
    *m = (struct many){
        .selection = {.wants = wants, .done = selected},
        .op = op,
        .stall.run = on_stall,
        .request = request,
        .filter = request->filter != NULL ? request->filter : &everything,
        .answer = EXT_INIT(CHANGE_MANY_RESPONSE),
    };
    while (m->action < ACTIONS && strcasecmp(request->action, names[m->action]) != 0) {
        m->action++;
    }
    if (m->action == ACTIONS) {
        draco_op_fail(op, CHASSIS_INVALID_ARGUMENT,
                      "'action' must be Retry, Cancel, Promote or Delete");
    } else if (!request->all && draco_filter_is_empty(m->filter)) {
        draco_op_fail(op, CHASSIS_INVALID_ARGUMENT,
                      "the filter has no condition: add one, or set 'all' for every execution");
    } else {
        draco_executions_select(op, m->filter, &m->selection);
    }
}
