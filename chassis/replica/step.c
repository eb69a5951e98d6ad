#include "replica/step.h"

#include "base/assert.h"
#include "consensus/digest.h"
#include "rpc/deliver.h"

enum { MARGIN_MAX_MS = 250, RESULT_ROOM_BYTES = 1024 };

uint64_t replica_call_patience_ns(struct chassis_call *call, uint64_t max_ns)
{
    const uint64_t margin_max = MARGIN_MAX_MS * CHASSIS_NS_PER_MS;
    uint64_t left = call != NULL ? chassis_call_time_left_ns(call) : UINT64_MAX;
    if (left == UINT64_MAX) {
        return max_ns;
    }
    left -= left / 8 < margin_max ? left / 8 : margin_max;
    left = left != 0 ? left : 1;
    return left < max_ns ? left : max_ns;
}

struct chassis_executor *replica_call_executor(struct replica *r, struct chassis_call *call)
{
    struct chassis_executor *own = rpc_on_loop(call) ? NULL : chassis_call_executor(call);
    return own != NULL ? own : r->loop;
}

/* 0 is the default of consensus. */
static uint64_t timeout_ns(const struct replica_step *step)
{
    uint64_t max_ns = step->timeout_ms != 0 ? step->timeout_ms * CHASSIS_NS_PER_MS : UINT64_MAX;
    uint64_t ns = replica_call_patience_ns(step->call, max_ns);
    return ns != UINT64_MAX ? ns : 0;
}

static struct chassis_executor *executor(struct replica *r, const struct replica_step *step,
                                         bool may_block)
{
    if (step->executor != NULL) {
        return step->executor;
    }
    if (step->call == NULL || rpc_on_loop(step->call)) {
        return r->loop;
    }
    return may_block ? chassis_workers(r->chassis) : chassis_call_executor(step->call);
}

/* A call on the loop can be ended while it waits, so the step has a reference. */
static void begin(struct replica_step *step)
{
    step->holds_call = step->call != NULL && rpc_on_loop(step->call);
    if (step->holds_call) {
        chassis_call_ref(step->call);
    }
}

static void end(struct replica_step *step, const void *result, const struct chassis_error *err)
{
    struct chassis_call *held = step->holds_call ? step->call : NULL;
    if (held == NULL || !chassis_call_ended(held)) {
        step->done(step, result, err);
    }
    if (held != NULL) {
        chassis_call_unref(held);
    }
}

/* --- commands --- */

/* The result of a command that the state machine has refused is the reason. */
static void end_failed(struct replica_step *step, struct chassis_view refusal)
{
    struct chassis_proposal *p = &step->proposal;
    step->result_lost = p->status == CHASSIS_ALREADY_EXISTS && refusal.len == 0;
    if (refusal.len != 0) {
        chassis_error_set(&p->error, p->status, "%.*s", CHASSIS_VIEW_ARG(refusal));
    } else if (p->error.code == 0) {
        chassis_error_code(&p->error, p->status, "propose the change");
    }
    end(step, NULL, &p->error);
}

static void end_with_result(struct replica_step *step, struct chassis_view encoded)
{
    struct chassis_error *err = &step->proposal.error;
    max_align_t room[RESULT_ROOM_BYTES / sizeof(max_align_t)];
    struct chassis_arena scratch, *arena = &scratch;
    union record_any result;
    chassis_arena_init(&scratch, room, sizeof room, 0);
    if (step->arena != NULL) {
        arena = step->arena;
        encoded = chassis_arena_copy(arena, encoded);
    }
    if (record_decode_trusted(step->result, encoded, arena, &result, err) == 0) {
        end(step, &result, NULL);
    } else {
        end(step, NULL, err);
    }
    chassis_arena_fini(&scratch);
}

static void written(struct chassis_proposal *p)
{
    struct replica_step *step = chassis_container_of(p, struct replica_step, proposal);
    struct chassis_buf result = chassis_buf_move(&p->result);
    if (p->status != 0) {
        end_failed(step, chassis_buf_view(&result));
    } else if (step->result != NULL) {
        end_with_result(step, chassis_buf_view(&result));
    } else {
        end(step, NULL, NULL);
    }
    chassis_buf_fini(&result);
}

void replica_step_write(struct replica *r, struct replica_step *step,
                        const struct record_layout *layout, const void *command)
{
    const struct replica_command *c = replica_schema_command(r->schema, layout->id);
    struct chassis_proposal *p = &step->proposal;
    CHASSIS_ASSERT(c != NULL && strcmp(c->layout->name, layout->name) == 0);
    step->result = c->result;
    step->result_lost = false;
    *p = (struct chassis_proposal){.request_id = step->request_id,
                                   .timeout_ns = timeout_ns(step),
                                   .executor = executor(r, step, c->reply_on_worker),
                                   .early = !c->reply_on_worker && !step->visible,
                                   .quick =
                                       c->quick && !c->reply_on_worker && step->executor == NULL,
                                   .done = written};
    if (replica_encode(r->consensus, layout, command, &p->command, &p->error) != 0) {
        chassis_buf_fini(&p->command);
        step->done(step, NULL, &p->error);
        return;
    }
    begin(step);
    chassis_consensus_propose_with_digest(r->consensus, p, step->request_digest);
}

/* --- barriers --- */

static void passed(struct chassis_read *barrier)
{
    struct replica_step *step = chassis_container_of(barrier, struct replica_step, barrier);
    if (barrier->status != 0 && barrier->error.code == 0) {
        chassis_error_code(&barrier->error, barrier->status, "linearizable read");
    }
    end(step, NULL, barrier->status != 0 ? &barrier->error : NULL);
}

void replica_step_barrier(struct replica *r, struct replica_step *step)
{
    step->result_lost = false;
    step->barrier = (struct chassis_read){
        .timeout_ns = timeout_ns(step), .executor = executor(r, step, true), .done = passed};
    begin(step);
    chassis_consensus_read(r->consensus, &step->barrier);
}
