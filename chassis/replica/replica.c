#include "replica/replica.h"

#include <chassis/log.h>

#include "base/assert.h"
#include "replica/recover.h"

/* A value beyond its bound is refused by all nodes alike. A command with other fields was applied
 * by the build that wrote it: to refuse it would lose its data. */
static void check_readable(const struct replica_schema *schema, const struct chassis_entry *entry)
{
    const struct replica_command *c = replica_schema_command(schema, record_id(entry->command));
    struct chassis_error err = {0};
    union record_any command;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    if (c != NULL && c->layout->fields()->name != NULL &&
        record_decode_trusted(c->layout, entry->command, &arena, &command, &err) != 0) {
        CHASSIS_PANIC("cannot read entry %llu of the log: %s. Start the build that wrote it; a new "
                      "field needs a new `since`",
                      (unsigned long long)entry->index, err.text);
    }
    chassis_arena_fini(&arena);
}

static int apply(void *data, struct chassis_txn *txn, const struct chassis_entry *entry,
                 struct chassis_buf *ret_result)
{
    struct replica *r = data;
    int status = replica_apply(r->schema, txn, entry, ret_result);
    if (status == CHASSIS_BAD_VERSION) { /* this build is older than it announced */
        CHASSIS_PANIC("cannot apply entry %llu: %.*s", (unsigned long long)entry->index,
                      CHASSIS_VIEW_ARG(chassis_buf_view(ret_result)));
    }
    if (status == CHASSIS_MALFORMED) {
        check_readable(r->schema, entry);
    } else if (status == CHASSIS_INTERNAL && ret_result->len != 0) {
        chassis_log_error(chassis_log_module(r->schema->name), "a command failed",
                          chassis_f_u64("index", entry->index),
                          chassis_f_str("why", (const char *)ret_result->data));
    }
    return status;
}

static bool started(struct replica *r)
{
    return __atomic_load_n(&r->started, __ATOMIC_ACQUIRE);
}

static void committed(void *data, uint64_t applied)
{
    struct replica *r = data;
    if (started(r)) {
        if (r->committed != NULL) { /* first: what it posts may decide who gets the changes */
            r->committed(r);
        }
        for (unsigned i = 0; r->schema->histories[i] != NULL; i++) {
            replica_feed_notify(&r->feeds[i]);
        }
        replica_publisher_committed(&r->publisher);
    }
}

static bool watched(void *data)
{
    struct replica *r = data;
    bool any = started(r) && r->watched != NULL && r->watched(r);
    for (unsigned i = 0; started(r) && r->schema->histories[i] != NULL; i++) {
        any = any || replica_feed_watched(&r->feeds[i]);
    }
    return any;
}

/* Watchers compare their position with the new store's floor by themselves. */
static void restored(void *data)
{
    struct replica *r = data;
    if (r->restored != NULL) {
        r->restored(r);
    }
    committed(data, 0);
}

static void leadership(void *data, bool leader, uint64_t term)
{
    struct replica *r = data;
    r->leader = leader;
    if (started(r) && r->leadership != NULL) {
        r->leadership(r, leader);
    }
    if (started(r) && r->sink != NULL) {
        replica_publisher_leadership(&r->publisher, leader);
    }
}

static void note_fault(const char *text, void *data)
{
    struct chassis_error *err = data;
    if (err->code == 0) {
        chassis_error_set(err, CHASSIS_CORRUPT, "%s", text);
    }
}

static int verify(void *data, struct chassis_store *store, struct chassis_error *err)
{
    struct chassis_error fault = {0};
    int r =
        replica_verify(((struct replica *)data)->schema, store, "store", note_fault, &fault, err);
    return r == 0 && fault.code != 0 ? chassis_error_set(err, fault.code, "%s", fault.text) : r;
}

static int ask(void *data, uint64_t from, struct chassis_view question,
               struct chassis_buf *ret_answer)
{
    struct replica *r = data;
    return started(r) ? r->ask(r, question, ret_answer) : CHASSIS_UNAVAILABLE;
}

static int ask_node(void *data, uint64_t from, struct chassis_view question,
                    struct chassis_buf *ret_answer)
{
    struct replica *r = data;
    if (question.len != 0 && r->ask_node != NULL) {
        return r->ask_node(r, question, ret_answer);
    }
    return r->describe != NULL ? r->describe(r, ret_answer) : CHASSIS_UNIMPLEMENTED;
}

static enum chassis_frees frees(void *data, struct chassis_view encoded)
{
    struct replica *r = data;
    const struct replica_command *c = replica_schema_command(r->schema, record_id(encoded));
    enum chassis_frees result = CHASSIS_FREES_NOTHING;
    union record_any command;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    if (c != NULL && c->frees != NULL &&
        record_decode(c->layout, encoded, &arena, &command, NULL) == 0) {
        result = c->frees(&command);
    }
    chassis_arena_fini(&arena);
    return result;
}

static uint64_t missing(void *data, uint64_t applied)
{
    struct replica *r = data;
    return started(r) ? r->missing(r) : 1;
}

struct chassis_state_machine replica_machine(struct replica *r)
{
    r->ops = (struct chassis_state_machine_ops){
        .apply = apply,
        .committed = committed,
        .watched = watched,
        .restored = restored,
        .verify = verify,
        .leadership = leadership,
        .ask = r->ask != NULL ? ask : NULL,
        .ask_node = ask_node,
        .version = replica_schema_version(r->schema),
        .frees = frees,
        .revision = replica_revision,
        .recover = replica_recover,
        .missing = r->missing != NULL ? missing : NULL,
        .level = r->schema->checks_first ? 0 : REPLICA_LEVEL_UNDO,
        .sealed = true,
    };
    unsigned n = replica_schema_names(r->schema, r->names);
    for (unsigned i = 0; i < n; i++) {
        r->table_versions[i] = r->schema->tables[i]->since > 1 ? r->schema->tables[i]->since : 1;
    }
    return (struct chassis_state_machine){&r->ops, r, r->names, n, r->table_versions};
}

void replica_start(struct replica *r, struct chassis_consensus *consensus,
                   struct chassis_executor *loop)
{
    r->consensus = consensus;
    r->loop = loop;
    r->retain = UINT64_MAX;
    for (unsigned i = 0; r->schema->histories[i] != NULL; i++) {
        replica_feed_init(&r->feeds[i], r, r->schema->histories[i]);
    }
    if (r->sink != NULL) {
        replica_publisher_init(&r->publisher, r);
    }
    __atomic_store_n(&r->started, true, __ATOMIC_RELEASE);
    leadership(r, r->leader, 0);
}

void replica_stop(struct replica *r)
{
    __atomic_store_n(&r->started, false, __ATOMIC_RELEASE);
    if (r->sink != NULL) {
        replica_publisher_leadership(&r->publisher, false);
    }
    for (unsigned i = 0; r->schema->histories[i] != NULL; i++) {
        replica_feed_close(&r->feeds[i]);
    }
}

int replica_encode(struct chassis_consensus *consensus, const struct record_layout *layout,
                   const void *record, struct chassis_buf *out, struct chassis_error *err)
{
    uint32_t version = chassis_consensus_version(consensus);
    const struct record_field *lost = record_encode(layout, version, record, out);
    if (lost == NULL) {
        return 0;
    }
    if (lost->since <= version) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "%s: '%s' passes its limit of %llu",
                                 layout->name, lost->name, (unsigned long long)lost->max);
    }
    return chassis_error_set(
        err, CHASSIS_FAILED_PRECONDITION,
        "%s: '%s' needs cluster version %u, the cluster is at %u: upgrade all its nodes first",
        layout->name, lost->name, lost->since, version);
}

static void not_proposed(struct chassis_task *task)
{
    struct chassis_proposal *p = chassis_container_of(task, struct chassis_proposal, task);
    p->done(p);
}

static void propose(struct chassis_consensus *consensus, struct chassis_proposal *p,
                    const struct record_layout *layout, const void *command)
{
    p->status = replica_encode(consensus, layout, command, &p->command, &p->error);
    if (p->status == 0) {
        chassis_consensus_propose(consensus, p);
        return;
    }
    chassis_buf_fini(&p->command);
    p->task.run = not_proposed;
    chassis_post(p->executor, &p->task);
}

void replica_propose(struct chassis_consensus *consensus, struct chassis_proposal *p,
                     const struct record_layout *layout, const void *command,
                     struct chassis_executor *executor,
                     void (*done)(struct chassis_proposal *proposal))
{
    *p = (struct chassis_proposal){.executor = executor, .done = done};
    propose(consensus, p, layout, command);
}

void replica_propose_as_leader(struct chassis_consensus *consensus, struct chassis_proposal *p,
                               const struct record_layout *layout, const void *command,
                               struct chassis_executor *executor,
                               void (*done)(struct chassis_proposal *proposal))
{
    *p = (struct chassis_proposal){.executor = executor, .done = done, .leader_only = true};
    propose(consensus, p, layout, command);
}

const struct chassis_consensus_member *replica_member(const struct chassis_consensus_status *status,
                                                      uint64_t id)
{
    return chassis_consensus_member(status, id);
}
