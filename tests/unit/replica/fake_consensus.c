#include "fake_consensus.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "consensus/clocks.h"
#include "consensus/space.h"
#include "consensus/digest.h"

struct work {
    struct chassis_task task;
    struct chassis_consensus *node;
    void *request;
};

static void post(struct chassis_consensus *node, chassis_task_fn run, void *request)
{
    struct work *work = chassis_base_zalloc(sizeof *work);
    work->task.run = run;
    work->node = node;
    work->request = request;
    chassis_post(node->executor, &work->task);
}

static struct work *take(struct chassis_task *task)
{
    return chassis_container_of(task, struct work, task);
}

uint32_t chassis_consensus_version(struct chassis_consensus *node)
{
    return node->version != 0 ? node->version : 1;
}

int64_t chassis_consensus_time_ns(struct chassis_consensus *node)
{
    return node->clock != NULL ? chassis_wall_ns(node->clock) : node->wall_ns;
}

struct chassis_time chassis_consensus_time(struct chassis_consensus *node)
{
    int64_t now_ns = chassis_consensus_time_ns(node);
    return (struct chassis_time){.now_ns = now_ns, .settled_ns = now_ns, .confirmed = true};
}

void chassis_consensus_set_compactor(struct chassis_consensus *node, bool (*compact)(void *data),
                                     void *data)
{
}

uint64_t chassis_consensus_store_most(struct chassis_consensus *node)
{
    return node->store_limit_bytes;
}

enum chassis_compaction chassis_consensus_compaction(struct chassis_consensus *node)
{
    return node->room != CHASSIS_ROOM_ENOUGH || node->followers_low ? CHASSIS_COMPACTION_URGENT
           : node->tight                                            ? CHASSIS_COMPACTION_EARLY
                                                                    : CHASSIS_COMPACTION_USUAL;
}

static void run_proposal(struct chassis_task *task)
{
    struct work *work = take(task);
    struct chassis_consensus *node = work->node;
    struct chassis_proposal *p = work->request;
    struct chassis_txn *txn;
    free(work);
    p->status = node->deposed && p->leader_only ? CHASSIS_UNAVAILABLE : node->refusal;
    if (p->status != 0) {
        chassis_buf_fini(&p->command);
        p->done(p);
        return;
    }
    struct chassis_entry entry = {.version = chassis_consensus_version(node),
                                  .index = ++node->applied,
                                  .term = 1,
                                  .time_ns = node->wall_ns,
                                  .command = chassis_buf_view(&p->command)};
    CHASSIS_ASSERT(chassis_store_begin(node->store, true, &txn, NULL) == 0);
    p->status = node->machine->ops->apply(node->machine->data, txn, &entry, &p->result);
    CHASSIS_ASSERT(chassis_txn_commit(txn, NULL) == 0);
    p->index = entry.index;
    chassis_buf_fini(&p->command);
    node->machine->ops->committed(node->machine->data, node->applied);
    p->done(p);
}

void chassis_consensus_propose(struct chassis_consensus *node, struct chassis_proposal *proposal)
{
    node->proposals++;
    if (node->holds_next) {
        node->holds_next = false;
        node->held = proposal;
        return;
    }
    post(node, run_proposal, proposal);
}

void chassis_consensus_propose_with_digest(struct chassis_consensus *node,
                                           struct chassis_proposal *proposal, uint32_t digest)
{
    chassis_consensus_propose(node, proposal);
}

static void run_read(struct chassis_task *task)
{
    struct work *work = take(task);
    struct chassis_read *read = work->request;
    free(work);
    read->status = 0;
    read->done(read);
}

void chassis_consensus_read(struct chassis_consensus *node, struct chassis_read *read)
{
    post(node, run_read, read);
}

static void run_ask(struct chassis_task *task)
{
    struct work *work = take(task);
    struct chassis_consensus *node = work->node;
    struct chassis_ask *ask = work->request;
    free(work);
    ask->status = node->leader
                      ? node->machine->ops->ask(node->machine->data, 1,
                                                chassis_buf_view(&ask->question), &ask->answer)
                      : CHASSIS_UNAVAILABLE;
    chassis_buf_fini(&ask->question);
    ask->done(ask);
}

void chassis_consensus_ask_leader(struct chassis_consensus *node, struct chassis_ask *ask)
{
    post(node, run_ask, ask);
}

struct chassis_store *chassis_consensus_store_acquire(struct chassis_consensus *node)
{
    return node->store;
}

void chassis_consensus_store_release(struct chassis_consensus *node, struct chassis_store *store)
{
}

void chassis_consensus_status(struct chassis_consensus *node,
                              struct chassis_consensus_status *ret_status)
{
    memset(ret_status, 0, sizeof *ret_status);
    ret_status->id = 1;
    ret_status->leader_id = node->leader ? 1 : 0;
    ret_status->n_members = 1;
    ret_status->room = ret_status->room_everywhere = node->room;
    ret_status->store_used_bytes = node->store_used_bytes;
    ret_status->store_limit_bytes = node->store_limit_bytes;
    ret_status->members[0].id = 1;
    strcpy(ret_status->members[0].name, "one");
    strcpy(ret_status->members[0].address, "127.0.0.1:2221");
    strcpy(ret_status->members[0].service, "127.0.0.1:2221");
}

void chassis_consensus_transfer(struct chassis_consensus *node, uint64_t target,
                                void (*done)(int status, const char *text, void *data), void *data)
{
    done(CHASSIS_UNIMPLEMENTED, "one node", data);
}

uint64_t chassis_consensus_room_of_peers(struct chassis_consensus *node)
{
    return UINT64_MAX;
}
