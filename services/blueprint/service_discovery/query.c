/* Query: processes from this node's store, and when they last reported from the leader's memory. */
#include "convert.h"
#include "../key_value/convert.h"

enum {
    ANSWER_BYTES_MAX = 3500 << 10,
    FIELDS_MAX = 90000, /* of a page: our own clients decode 100,000 */
    PROCESS_FIELDS = 24,
    PIDS_MAX = 16384,           /* per query to the leader; more fit no answer */
    LAST_SEEN_TIMEOUT_MS = 500, /* then the answer omits the times of reports */
};

enum { STOP_PAGE = 1 };

/* The state of a running query. The processes point into the store. */
struct run {
    struct bp_sd_query *query;
    const struct bp_sd_seen *seen; /* sorted by pid, like the processes */
    size_t n_seen;
    struct chassis_arena *arena;
    SD(QueryResponse) res;
    size_t cap, bytes, fields;
    bool more;
};

/* When a process last reported. Must be called in order of pids. */
static int64_t last_of(struct run *run, struct chassis_view pid)
{
    while (run->n_seen != 0 && chassis_view_cmp(run->seen->pid, pid) < 0) {
        run->seen++;
        run->n_seen--;
    }
    return run->n_seen != 0 && chassis_view_eq(run->seen->pid, pid) ? run->seen->time_ns : 0;
}

static int each_process(const struct bp_sd_process *process, void *data)
{
    struct run *run = data;
    SD(QueryResponse) *res = &run->res;
    if (!bp_sd_shows(run->query->call, process)) {
        return 0;
    }
    SD(QueryResponse__DataEntry) *e = SD_NEW(run->arena, query_response__data_entry);
    e->value = bp_sd_process_message(run->arena, process, last_of(run, process->pid));
    e->key = e->value->pid;
    size_t bytes = protobuf_c_message_get_packed_size(&e->base) + 8;
    size_t fields = PROCESS_FIELDS + 4 * e->value->n_metadata + e->value->n_rpc_services;
    uint32_t page_size = run->query->page_size;
    if (res->n_data != 0 &&
        (run->bytes + bytes > ANSWER_BYTES_MAX ||
         (page_size != 0 && (res->n_data == page_size || run->fields + fields > FIELDS_MAX)))) {
        run->more = true;
        return STOP_PAGE;
    }
    if (res->n_data == run->cap) {
        size_t cap = run->cap != 0 ? run->cap * 2 : 32;
        void *grown = chassis_arena_alloc(run->arena, cap * sizeof *res->data);
        if (run->cap != 0) {
            memcpy(grown, res->data, run->cap * sizeof *res->data);
        }
        res->data = grown;
        run->cap = cap;
    }
    run->bytes += bytes;
    run->fields += fields;
    res->data[res->n_data++] = e;
    return 0;
}

static int reply(struct chassis_call *call, struct chassis_txn *txn, struct chassis_error *err)
{
    struct bp_sd_query *q = chassis_call_state(call);
    struct run run = {q, q->last.seen.items, q->last.seen.n, chassis_call_answer_arena(call),
                      .res = SD_INIT(QUERY_RESPONSE)};
    int r = bp_kv_follow_rules(call, txn, err);
    r = r == 0 ? bp_sd_check_find(call, &q->filter, err) : r;
    r = r == 0 ? bp_lookup_each(&q->sd->lookup, txn, &q->filter, q->after, run.arena, each_process,
                                &run, err)
               : r;
    if (r == STOP_PAGE && q->page_size == 0) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "the answer passes %d bytes: ask with page_size, or by id, group, "
                                 "name or RPC service",
                                 ANSWER_BYTES_MAX);
    }
    if (r < 0) {
        return r;
    }
    if (run.more) {
        run.res.next_page_token = run.res.data[run.res.n_data - 1]->key;
    }
    service_discovery_query_reply(call, &run.res);
    return 0;
}

static void answered(struct chassis_ask *ask)
{
    struct bp_sd_query *q = chassis_container_of(ask, struct bp_sd_query, ask);
    struct chassis_buf answer = chassis_buf_move(&ask->answer);
    if (ask->status == 0) {
        (void)record_decode(&bp_sd_last_seen_layout, chassis_buf_view(&answer),
                            chassis_call_answer_arena(q->call), &q->last, NULL);
    }
    replica_read(q->call, true, reply);
    chassis_buf_fini(&answer);
}

struct pids {
    struct bp_sd_query *query;
    struct bp_sd_text *items;
    size_t n, cap;
    struct chassis_arena *arena;
};

static int each_pid(const struct bp_sd_process *process, void *data)
{
    struct pids *pids = data;
    if (pids->n == pids->cap) {
        size_t cap = pids->cap != 0 ? pids->cap * 2 : 32;
        struct bp_sd_text *grown = chassis_arena_alloc(pids->arena, cap * sizeof *grown);
        if (pids->cap != 0) {
            memcpy(grown, pids->items, pids->n * sizeof *grown);
        }
        pids->items = grown;
        pids->cap = cap;
    }
    pids->items[pids->n++].text = chassis_arena_copy(pids->arena, process->pid);
    size_t most = pids->query->page_size;
    return pids->n == (most != 0 && most < PIDS_MAX ? most : PIDS_MAX) ? STOP_PAGE : 0;
}

static int ask_leader(struct chassis_call *call, struct chassis_txn *txn, struct chassis_error *err)
{
    struct replica *replica = chassis_call_data(call);
    struct bp_sd_query *q = chassis_call_state(call);
    struct chassis_arena arena;
    struct pids pids = {.query = q, .arena = &arena};
    chassis_arena_init(&arena, NULL, 0, 0);
    int r = bp_lookup_each(&q->sd->lookup, txn, &q->filter, q->after, &arena, each_pid, &pids, err);
    if (r >= 0 && pids.n == 0) {
        r = reply(call, txn, err);
    } else if (r >= 0) {
        struct bp_sd_ask_last_seen question = {{pids.items, pids.n}};
        record_encode(&bp_sd_ask_last_seen_layout, chassis_consensus_version(replica->consensus),
                      &question, &q->ask.question);
        q->ask.timeout_ns = LAST_SEEN_TIMEOUT_MS * CHASSIS_NS_PER_MS;
        q->ask.executor = chassis_workers(replica->chassis);
        q->ask.done = answered;
        chassis_consensus_ask_leader(replica->consensus, &q->ask);
    }
    chassis_arena_fini(&arena);
    return r < 0 ? r : 0;
}

void bp_sd_rpc_query(struct chassis_call *call, const SD(QueryRequest) * req)
{
    struct chassis_error err = {0};
    struct bp_sd_query *q = chassis_call_state(call);
    if (bp_sd_filter_of(req->filter, &q->filter, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    q->call = call;
    q->sd = bp_sd_of(call);
    q->after = chassis_view_str(req->page_token);
    q->page_size = req->page_size;
    if (q->after.len > BP_SD_PID_MAX) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT,
                          "the page token is none: give back next_page_token as it came");
        return;
    }
    replica_read(call, req->stale, req->stale ? reply : ask_leader);
}
