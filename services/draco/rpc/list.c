#include "draco/rpc/list.h"

#include <strings.h>

#include "base/hex.h"
#include "base/view.h"
#include "draco/catalog/catalog.h"
#include "draco/node/index.h"
#include "draco/node/node.h"
#include "draco/rpc/convert.h"
#include "proto/message.h"

enum {
    PAGE_ROWS = DRACO_PAGE_ROWS,
    PAGE_BYTES = 1 << 20,
    SLICE_ROWS = 1000,
    SLICE_ACCESSORS = 16, /* each may take an RSA signature, on the loop */
    COUNTED_ROWS = 10000,
    CHECK_MS = 1000,
    LEADERLESS_CHECKS = 5
};

/* How far a listing has come. */
struct position {
    uint8_t below[DRACO_KEY_LEN]; /* smaller keys are still to be listed */
    bool listed, announced;
    struct replica_position next; /* of the log; revision 0 before the first page */
};

/* Of one extension. */
struct tally {
    struct draco_entry entry;
    uint32_t waiting, running, dead;
};

struct listing {
    struct draco_op *op;
    const EXT(ListRequest) *request;
    uint32_t status, reason;
    bool one, watch, counting, idle, blocked;
    unsigned leaderless;
    struct position at;
    struct chassis_timer timer;
    /* The page. */
    struct chassis_arena arena;
    EXT(ListResponse) page;
    EXT(Execution) *rows[PAGE_ROWS];
    size_t bytes, slice_accessors;
    char token[2 * DRACO_KEY_LEN + 1];
    /* Instead, when counting. */
    struct draco_index tallies;
    size_t counted;
    struct draco_selection *selection; /* instead, if it is not NULL */
};

static bool is_full(const struct listing *l)
{
    return l->page.n_executions == PAGE_ROWS || l->bytes >= PAGE_BYTES ||
           l->arena.used >= 4 * PAGE_BYTES || l->counted == COUNTED_ROWS ||
           (l->selection != NULL && l->selection->n == PAGE_ROWS);
}

bool draco_filter_is_empty(const EXT(ListRequest) *m)
{
    const char *const texts[] = {
        m->status,       m->extension_id, m->execution_id, m->id_suffix, m->extension_version_id,
        m->profile_name, m->tenant,       m->reason,       m->schedule,  m->idempotency_key};
    bool empty = !m->dead && !m->delayed && m->updated_before == NULL && m->n_properties == 0;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        empty = empty && texts[i][0] == '\0';
    }
    return empty;
}

static bool is_before(uint64_t ms, const Google__Protobuf__Timestamp *t)
{
    int64_t seconds = (int64_t)(ms / 1000);
    return seconds < t->seconds ||
           (seconds == t->seconds && (int64_t)(ms % 1000) < t->nanos / 1000000);
}

static bool matches_details(const struct listing *l, const struct draco_summary *s,
                            const struct draco_id *id)
{
    const EXT(ListRequest) *m = l->request;
    return (m->extension_version_id[0] == '\0' ||
            chassis_view_is_nocase(id->version, m->extension_version_id)) &&
           (m->profile_name[0] == '\0' || chassis_view_is_nocase(s->profile, m->profile_name)) &&
           (m->tenant[0] == '\0' || chassis_view_is(id->tenant, m->tenant)) &&
           (m->schedule[0] == '\0' || chassis_view_is(s->schedule, m->schedule)) &&
           (l->reason == 0 || s->reason == l->reason) &&
           (m->updated_before == NULL || is_before(s->updated_ms, m->updated_before));
}

static bool slice_is_over(struct listing *l, unsigned rows)
{
    l->slice_accessors = rows != 0 ? l->slice_accessors : 0;
    return rows == SLICE_ROWS || l->slice_accessors >= SLICE_ACCESSORS || is_full(l);
}

/* `before` is the status before the change, or 0. */
static bool matches(const struct listing *l, const struct draco_summary *s, uint32_t before)
{
    const char *extension = l->request->extension_id, *suffix = l->request->id_suffix;
    size_t len = strlen(suffix);
    if (len > s->id.len || memcmp(s->id.data + s->id.len - len, suffix, len) != 0) {
        return false;
    }
    if ((l->status != 0 && s->status != l->status && before != l->status) ||
        (l->request->dead && !s->dead && before != DRACO_FAILED && before != DRACO_TIMED_OUT) ||
        (l->one && !chassis_view_eq(s->id, l->op->id.text))) {
        return false;
    }
    if (extension[0] != '\0' &&
        (strlen(extension) != DRACO_UUID_LEN ||
         strncasecmp(extension, (const char *)s->id.data, DRACO_UUID_LEN) != 0)) {
        return false;
    }
    struct draco_id id = draco_id_of(s);
    return matches_details(l, s, &id) && draco_caller_sees(l->op->caller, id.tenant);
}

/* Results belong to the newest revision, so an older one is shown without them. */
static int add(struct listing *l, struct chassis_txn *txn, const struct draco_summary *s,
               uint64_t revision, struct chassis_error *err)
{
    struct draco_op row = {.draco = l->op->draco,
                           .base_url = l->op->base_url,
                           .without_signatures = l->request->without_results,
                           .arena = &l->arena,
                           .id = draco_id_of(s)};
    int r = draco_read_execution(txn, &row.id, row.arena, &row.execution, err);
    r = r == 0 ? draco_op_load(txn, &row, err) : r;
    if (r != 0 && r != CHASSIS_NOT_FOUND) {
        return r;
    }
    if (row.execution.revision != revision) {
        row.execution = (struct draco_execution){.policy = row.execution.policy,
                                                 .created_ms = row.execution.created_ms};
    }
    row.execution.now = *s;
    EXT(Execution) *m = l->rows[l->page.n_executions++] = draco_execution_message(&row);
    struct draco_objects_home home = draco_home(&row);
    if (l->request->without_results) {
        m->result_data = "";
        for (size_t i = 0; i < m->n_validation_errors; i++) {
            m->validation_errors[i]->error_data = "";
        }
    }
    draco_objects_fill_execution(row.arena, m, &home, NULL, NULL);
    l->slice_accessors += row.without_signatures ? 0 : m->n_input_objects + m->n_output_objects;
    l->bytes += chassis_message_size(&m->base);
    return 0;
}

static void count(struct listing *l, const struct draco_summary *s)
{
    struct chassis_view extension = chassis_view(s->id.data, DRACO_UUID_LEN);
    l->counted++;
    if (draco_has_ended(s->status) && !s->dead) {
        return;
    }
    struct tally *t = draco_index_find(&l->tallies, extension);
    t = t != NULL ? t : draco_index_add(&l->tallies, extension, sizeof *t);
    (*(s->dead ? &t->dead : draco_is_running(s->status) ? &t->running : &t->waiting))++;
}

static bool has_property(const struct draco_request *request, const char *key, const char *value)
{
    const struct draco_pair *pairs = request->properties.items;
    for (size_t i = 0; i < request->properties.n; i++) {
        if (chassis_view_is(pairs[i].key, key) && chassis_view_is(pairs[i].value, value)) {
            return true;
        }
    }
    return false;
}

/* Compares the idempotency key and the properties of the execution at `key` with the filter. */
static int match_request(const struct listing *l, struct chassis_txn *txn, struct chassis_view key,
                         bool *ret_same, struct chassis_error *err)
{
    struct chassis_arena scratch;
    struct draco_request request;
    chassis_arena_init(&scratch, NULL, 0, 0);
    int r = replica_store_get(txn, &draco_requests, key, &scratch, &request, err);
    if (r == 0) {
        const EXT(ListRequest) *m = l->request;
        bool same = m->idempotency_key[0] == '\0' ||
                    chassis_view_is(request.idempotency_key, m->idempotency_key);
        for (size_t i = 0; same && i < m->n_properties; i++) {
            same = has_property(&request, m->properties[i]->key, m->properties[i]->value);
        }
        *ret_same = same;
    }
    chassis_arena_fini(&scratch);
    return r;
}

/* What has changed since a watch began is left to the log. */
static int consider(struct listing *l, struct chassis_txn *txn, struct chassis_view key,
                    struct chassis_error *err)
{
    struct chassis_arena scratch;
    struct draco_execution e;
    chassis_arena_init(&scratch, NULL, 0, 0);
    int r = replica_store_get(txn, &draco_executions, key, &scratch, &e, err);
    chassis_arena_fini(&scratch);
    if (l->one &&
        (r == CHASSIS_NOT_FOUND || (r == 0 && !chassis_view_eq(e.now.id, l->op->id.text)))) {
        return draco_no_execution(l->op->id.text, err);
    }
    bool wanted = r == 0 && (!l->watch || e.revision < l->at.next.revision) &&
                  matches(l, &e.now, 0) && (!l->request->delayed || e.resume_ms != 0);
    if (wanted && (l->request->idempotency_key[0] != '\0' || l->request->n_properties != 0) &&
        (r = match_request(l, txn, key, &wanted, err)) != 0) {
        return r;
    }
    if (wanted && l->selection != NULL) {
        if (l->selection->wants(l->selection, &e)) {
            l->selection->ids[l->selection->n++] = draco_string(l->op->arena, e.now.id);
        }
        return 0;
    }
    if (wanted && l->counting) {
        count(l, &e.now);
        return 0;
    }
    return wanted ? add(l, txn, &e.now, e.revision, err) : r;
}

/* Backwards through the smallest table that has all matches. Its keys end with KEY. */
static int read_rows(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    struct listing *l = op->state;
    if (l->one) {
        l->at.listed = true;
        return consider(l, txn, draco_id_key(&op->id), err);
    }
    const struct replica_table *table = l->request->dead ? &draco_dead : &draco_executions;
    struct chassis_view from = chassis_view(l->at.below, DRACO_KEY_LEN);
    struct replica_key key;
    if (!l->request->dead && (op->caller->roles & DRACO_OPERATOR) == 0) {
        table = &draco_tenants;
        from = draco_name_key(&key, op->caller->tenant, from);
    }
    struct chassis_view prefix = chassis_view(from.data, from.len - DRACO_KEY_LEN);
    struct replica_scan s = replica_scan_begin(txn, table, from);
    int r = 0;
    if (s.more || s.status == CHASSIS_NOT_FOUND) {
        s.status = (s.more ? chassis_cursor_prev : chassis_cursor_last)(s.cursor, &s.key, &s.value);
    }
    for (unsigned n = 0; r == 0; n++) {
        l->at.listed = s.status != 0 || !chassis_view_starts_with(s.key, prefix);
        if (l->at.listed || slice_is_over(l, n)) {
            break;
        }
        memcpy(l->at.below, s.key.data + prefix.len, DRACO_KEY_LEN);
        r = consider(l, txn, chassis_view(l->at.below, DRACO_KEY_LEN), err);
        s.status = chassis_cursor_prev(s.cursor, &s.key, &s.value);
    }
    return replica_scan_end(&s, r, err);
}

static void new_page(struct listing *l)
{
    chassis_arena_fini(&l->arena);
    chassis_arena_init(&l->arena, NULL, 0, 0);
    l->page = (EXT(ListResponse))EXT_INIT(LIST_RESPONSE);
    l->page.executions = l->rows;
    l->bytes = 0;
}

static EXT(ListResponse) *page(struct listing *l)
{
    hex_encode(l->at.below, l->at.listed ? 0 : DRACO_KEY_LEN, l->token);
    l->page.next_page_token = l->token;
    return &l->page;
}

static void rewind_to_newest(struct listing *l, uint64_t revision)
{
    l->at = (struct position){.next.revision = revision};
    memset(l->at.below, 0xff, DRACO_KEY_LEN);
}

static void on_end(struct chassis_call *call, void *data)
{
    struct listing *l = data;
    chassis_cancel(l->op->draco->replica.loop, &l->timer);
    draco_op_stop_waiting(l->op);
    draco_index_clear(&l->tallies);
    chassis_arena_fini(&l->arena);
}

/* NULL: the call has ended. */
static struct listing *listing_begin(struct draco_op *op, const EXT(ListRequest) *m)
{
    struct listing *l = draco_op_begin(op, sizeof *l);
    l->op = op;
    l->request = m;
    l->one = m->execution_id[0] != '\0';
    rewind_to_newest(l, 0);
    new_page(l);
    draco_index_init(&l->tallies);
    chassis_call_on_end(op->call, on_end, l);
    if (draco_status_parse(m->status, &l->status, &op->error) != 0 ||
        draco_reason_parse(m->reason, &l->reason, &op->error) != 0) {
        draco_op_end(op);
        return NULL;
    }
    if (m->n_properties > DRACO_LIST_MAX) {
        draco_op_fail(op, CHASSIS_INVALID_ARGUMENT, "'properties' has too many entries");
        return NULL;
    }
    if (m->page_token[0] != '\0' &&
        (strlen(m->page_token) != sizeof l->token - 1 ||
         !hex_decode(m->page_token, DRACO_KEY_LEN, HEX_LOWER_CASE, l->at.below))) {
        draco_op_fail(op, CHASSIS_INVALID_ARGUMENT,
                      "'page_token' is not the next_page_token of a page");
        return NULL;
    }
    return !l->one || draco_op_target(op, m->execution_id) ? l : NULL;
}

static struct listing *listing_new(struct chassis_call *call, const EXT(ListRequest) *m)
{
    struct draco_op *op = draco_op_rpc(call, DRACO_CLIENT);
    return op != NULL ? listing_begin(op, m) : NULL;
}

static EXT(CountResponse) *counts(struct listing *l)
{
    EXT(CountResponse) *answer = chassis_arena_alloc(&l->arena, sizeof *answer);
    *answer = (EXT(CountResponse))EXT_INIT(COUNT_RESPONSE);
    answer->counts = chassis_arena_alloc(&l->arena, (l->tallies.n + 1) * sizeof(void *));
    answer->truncated = !l->at.listed;
    chassis_list_foreach (it, &l->tallies.all) {
        const struct tally *t = (const void *)it;
        EXT(ExecutionCount) *m = chassis_arena_alloc(&l->arena, sizeof *m);
        *m = (EXT(ExecutionCount))EXT_INIT(EXECUTION_COUNT);
        m->extension_id = chassis_arena_text(&l->arena, t->entry.key);
        m->waiting = t->waiting;
        m->running = t->running;
        m->dead = t->dead;
        answer->counts[answer->n_counts++] = m;
    }
    return answer;
}

static void list(struct draco_op *op)
{
    struct listing *l = op->state;
    if (!draco_op_read(op, read_rows, NULL)) {
        return;
    }
    if (!l->at.listed && !is_full(l) && !op->interrupted) {
        draco_op_wait(op, 1, list);
    } else if (l->selection != NULL) {
        l->selection->next_page_token = page(l)->next_page_token;
        l->selection->done(l->selection);
    } else {
        draco_op_answer(op, l->counting ? (void *)counts(l) : page(l));
    }
}

void draco_executions_select(struct draco_op *op, const EXT(ListRequest) *filter,
                             struct draco_selection *selection)
{
    struct listing *l = listing_begin(op, filter);
    if (l != NULL) {
        l->selection = selection;
        draco_op_barrier(op, list);
    }
}

void draco_executions_list(struct chassis_call *call, const EXT(ListRequest) *request)
{
    struct listing *l = listing_new(call, request);
    if (l != NULL) {
        draco_op_barrier(l->op, list);
    }
}

void draco_executions_count(struct chassis_call *call, const EXT(CountRequest) *request)
{
    static const EXT(ListRequest) all = EXT_INIT(LIST_REQUEST);
    struct listing *l = listing_new(call, &all);
    if (l != NULL) {
        l->counting = true;
        draco_op_barrier(l->op, list);
    }
}

/* --- watch --- */

static int read_log(struct listing *l, struct chassis_txn *txn, uint64_t revision,
                    struct chassis_error *err)
{
    struct replica_scan s = replica_scan_begin_at(txn, &draco_log, l->at.next);
    int r = 0;
    for (unsigned n = 0; r == 0 && s.more && !slice_is_over(l, n); replica_scan_next(&s), n++) {
        struct draco_event e;
        r = replica_store_decode(s.table, s.key, s.value, NULL, &e, err);
        if (r == 0 && matches(l, &e.now, e.before)) {
            r = add(l, txn, &e.now, replica_position_of(s.key).revision, err);
        }
    }
    l->idle = !s.more;
    l->at.next = s.more ? replica_position_of(s.key) : (struct replica_position){revision + 1, 0};
    return replica_scan_end(&s, r, err);
}

static int read_next(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    struct listing *l = op->state;
    uint64_t revision = 0, floor = 0;
    int r = draco_caller_check(txn, op->caller, err);
    r = r == 0 ? replica_store_counter(txn, &draco_meta, REPLICA_COUNTER_REVISION, &revision, err)
               : r;
    r = r == 0 ? replica_history_floor(op->draco->replica.schema, &draco_history, txn, &floor, err)
               : r;
    if (r != 0 || l->idle || l->blocked) {
        return r;
    }
    if (l->at.next.revision <= floor) {
        rewind_to_newest(l, revision + 1);
    }
    return l->at.listed ? read_log(l, txn, revision, err) : read_rows(txn, op, err);
}

/* The last page of what is there is sent even if it is empty. */
static void step(struct listing *l)
{
    struct position before = l->at;
    if (!draco_op_read(l->op, read_next, NULL)) {
        return;
    }
    if (l->page.n_executions != 0 || l->at.listed != l->at.announced) {
        l->at.announced = l->at.listed;
        if (chassis_call_send(l->op->call, page(l)) != 0) {
            l->at = before;
            l->blocked = true;
            l->idle = false;
        }
    }
    new_page(l);
    chassis_post_after(l->op->draco->replica.loop, &l->timer,
                       (l->idle || l->blocked ? CHECK_MS : 1) * CHASSIS_NS_PER_MS);
}

static void on_timer(struct chassis_timer *timer)
{
    struct listing *l = chassis_container_of(timer, struct listing, timer);
    struct chassis_consensus_status status;
    chassis_consensus_status(l->op->draco->replica.consensus, &status);
    l->leaderless = l->idle && status.leader_id == 0 ? l->leaderless + 1 : 0;
    if (l->leaderless >= LEADERLESS_CHECKS) {
        draco_op_fail(l->op, CHASSIS_UNAVAILABLE,
                      "this instance knows no leader: watch at another one");
    } else {
        step(l);
    }
}

static void on_change(void *data)
{
    struct listing *l = data;
    if (!l->idle) {
        return;
    }
    if (l->op->waiter.revision > l->at.next.revision) {
        l->at.next = (struct replica_position){l->op->waiter.revision, 0};
    }
    l->idle = false;
    step(l);
}

static void on_writable(struct chassis_call *call, void *data)
{
    struct listing *l = data;
    l->blocked = false;
    step(l);
}

static void watch(struct draco_op *op)
{
    struct listing *l = op->state;
    l->watch = true;
    l->timer.run = on_timer;
    chassis_call_on_writable(op->call, on_writable, l);
    draco_changes_add(&op->draco->changes, &op->waiter,
                      l->one ? draco_id_key(&op->id) : DRACO_TOPIC_ALL, on_change, l);
    chassis_post_after(op->draco->replica.loop, &l->timer, 0);
    chassis_call_resume(op->call);
}

void draco_executions_watch(struct chassis_call *call, const EXT(ListRequest) *request)
{
    struct listing *l = listing_new(call, request);
    if (l != NULL && request->delayed) { /* the end of a delay is not in the log */
        draco_op_fail(l->op, CHASSIS_INVALID_ARGUMENT, "'delayed' cannot be watched: use List");
    } else if (l != NULL && request->idempotency_key[0] != '\0') { /* nor is the key */
        draco_op_fail(l->op, CHASSIS_INVALID_ARGUMENT,
                      "'idempotency_key' cannot be watched: use List, then watch the id");
    } else if (l != NULL && request->n_properties != 0) {
        draco_op_fail(l->op, CHASSIS_INVALID_ARGUMENT,
                      "'properties' cannot be watched: use List, then watch the id");
    } else if (l != NULL) {
        chassis_call_hold(call);
        draco_op_barrier(l->op, watch);
    }
}
