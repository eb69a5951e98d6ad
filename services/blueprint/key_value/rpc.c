#include "rpc.h"

#include "base/utf8.h"
#include "convert.h"
#include "prefix.h"
#include "../machine.h"
#include "rpc/access/guard.h"

#define MACHINE_KINDS "type.googleapis.com/draft.machines."

/* --- the caller --- */

/* Truncates at a character boundary, so that the actor stays valid UTF-8. */
struct chassis_view bp_kv_actor(struct chassis_call *call)
{
    struct chassis_view actor = chassis_view_str(chassis_call_peer(call)->actor);
    if (actor.len > BP_KV_ACTOR_MAX) {
        actor.len = BP_KV_ACTOR_MAX;
        while (actor.len != 0 && (actor.data[actor.len] & 0xc0) == 0x80) {
            actor.len--;
        }
    }
    return chassis_utf8_valid(actor) ? actor : chassis_view_str("(not UTF-8)");
}

static struct bp_rules *rules_of(struct chassis_call *call)
{
    return &bp_of(chassis_call_data(call))->rules;
}

bool bp_kv_caller(struct chassis_call *call, struct bp_caller *ret_caller)
{
    struct bp_rules *rules = rules_of(call);
    if (!access_is_on(call) && rules->applied <= rules->installed) {
        return false;
    }
    _Static_assert(sizeof(struct bp_caller_name) == sizeof(struct chassis_view),
                   "a name is a view");
    struct access_caller caller = access_caller_of(call);
    *ret_caller = (struct bp_caller){access_is_exempt(call), {caller.names, caller.n}};
    return true;
}

int bp_kv_follow_rules(struct chassis_call *call, struct chassis_txn *txn,
                       struct chassis_error *err)
{
    return bp_rules_follow(rules_of(call), txn, err);
}

int bp_kv_check_read(struct chassis_call *call, struct chassis_txn *txn, struct chassis_view kind,
                     struct chassis_view key, bool prefix, struct chassis_error *err)
{
    int r = bp_kv_follow_rules(call, txn, err);
    if (r != 0 || access_guard_mode(access_server_of(call)) == ACCESS_OFF) {
        return r;
    }
    const struct access_need need = access_need_of_records(false, kind, key, prefix);
    return access_check(call, &need, err);
}

/* --- writes: checked here, so that the log takes no others, and again when they are applied --- */

static void reply_set(struct chassis_call *call, const void *result)
{
    const KV(SetRequest) *req = chassis_call_request(call);
    struct chassis_arena *arena = chassis_call_arena(call);
    KV(SetResponse) res = KV_INIT(SET_RESPONSE);
    res.key = chassis_arena_text(arena, bp_kv_key_of(req->key));
    res.meta = bp_kv_result_meta(arena, result);
    key_value_set_reply(call, &res);
}

static void reply_delete(struct chassis_call *call, const void *result)
{
    const KV(DeleteRequest) *req = chassis_call_request(call);
    struct chassis_arena *arena = chassis_call_arena(call);
    KV(DeleteResponse) res = KV_INIT(DELETE_RESPONSE);
    res.key = chassis_arena_text(arena, bp_kv_key_of(req->key));
    res.meta = bp_kv_result_meta(arena, result);
    key_value_delete_reply(call, &res);
}

/* Returns what the records of this kind are about, if only operators may change them now. The lock
 * and the history of deployments are protected also without access rules. */
static const char *find_reserved_subject(struct chassis_call *call, struct chassis_view kind)
{
    struct chassis_server *server = access_server_of(call);
    if (chassis_view_starts_with(kind, chassis_view_str(BP_KV_DEPLOY_KINDS))) {
        return "deployments";
    }
    if (chassis_view_starts_with(kind, chassis_view_str(MACHINE_KINDS)) &&
        access_guard_mode(server) == ACCESS_ON && access_guard_is_strict(server)) {
        return "machines: call as one, or with the role operator";
    }
    return NULL;
}

static int check_operator(struct chassis_call *call, const struct record_list *list,
                          struct chassis_error *err)
{
    const struct bp_kv_op *ops = list->items;
    for (size_t i = 0; i < list->n; i++) {
        const char *subject =
            ops[i].type != BP_KV_OP_GET ? find_reserved_subject(call, ops[i].kind) : NULL;
        if (subject != NULL && chassis_call_peer(call)->access < CHASSIS_ACCESS_OPERATOR &&
            !access_is_exempt(call)) {
            return chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                                     "only operators change the records of %s", subject);
        }
    }
    return 0;
}

static void write_one(struct chassis_call *call, const struct bp_kv_op *op,
                      void (*reply)(struct chassis_call *call, const void *result))
{
    struct chassis_error err = {0};
    if (bp_kv_check_op(op, &err) != 0 ||
        check_operator(call, &(struct record_list){op, 1}, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    struct bp_kv_checked_write c = {.write = {bp_kv_actor(call), *op}};
    if (!bp_kv_caller(call, &c.caller)) {
        replica_write(call, &bp_kv_write_layout, &c.write, reply);
        return;
    }
    const struct access_need need = bp_kv_op_need(op);
    if (access_check(call, &need, &err) != 0) {
        chassis_call_fail_error(call, &err);
    } else {
        replica_write(call, &bp_kv_checked_write_layout, &c, reply);
    }
}

static void rpc_set(struct chassis_call *call, const KV(SetRequest) * req)
{
    struct bp_kv_op op = bp_kv_set_op(req);
    write_one(call, &op, reply_set);
}

static void rpc_delete(struct chassis_call *call, const KV(DeleteRequest) * req)
{
    struct bp_kv_op op = bp_kv_delete_op(req);
    write_one(call, &op, reply_delete);
}

/* --- transactions --- */

static int op_of(const KV(Op) * op, struct bp_kv_op *ret_op, struct chassis_error *err)
{
    switch (op->op_case) {
    case CORE__REGISTRY__KEY_VALUE__V1__OP__OP_SET:
        *ret_op = bp_kv_set_op(op->set);
        return 0;
    case CORE__REGISTRY__KEY_VALUE__V1__OP__OP_DELETE:
        *ret_op = bp_kv_delete_op(op->delete_);
        return 0;
    case CORE__REGISTRY__KEY_VALUE__V1__OP__OP_GET:
        if (op->get->stale || op->get->at_revision != 0) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "a get inside a transaction reads the transaction's own "
                                     "revision: leave stale and at_revision unset");
        }
        *ret_op = (struct bp_kv_op){.type = BP_KV_OP_GET,
                                    .kind = bp_kv_kind_of(op->get->value),
                                    .key = bp_kv_key_of(op->get->key)};
        return 0;
    case CORE__REGISTRY__KEY_VALUE__V1__OP__OP__NOT_SET:
    default:
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "an operation is neither set, delete nor get");
    }
}

static int ops_of(struct chassis_arena *arena, KV(Op) *const *list, size_t n,
                  struct record_list *ret_ops, struct chassis_error *err)
{
    if (n > BP_KV_OPS_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the transaction has %zu operations in one branch, the limit is "
                                 "%d",
                                 n, BP_KV_OPS_MAX);
    }
    struct bp_kv_op *ops = chassis_arena_alloc(arena, (n + 1) * sizeof *ops);
    for (size_t i = 0; i < n; i++) {
        int r = op_of(list[i], &ops[i], err);
        if (r != 0) {
            return r;
        }
    }
    *ret_ops = (struct record_list){ops, n};
    return 0;
}

static int compare_of(const KV(Compare) * c, struct bp_kv_compare *ret, struct chassis_error *err)
{
    *ret = (struct bp_kv_compare){.kind = bp_kv_kind_of(c->kind), .key = bp_kv_key_of(c->key)};
    switch (c->target_case) {
    case CORE__REGISTRY__KEY_VALUE__V1__COMPARE__TARGET_REVISION:
        ret->target = BP_KV_TARGET_REVISION;
        ret->number = c->revision;
        return 0;
    case CORE__REGISTRY__KEY_VALUE__V1__COMPARE__TARGET_VERSION:
        ret->target = BP_KV_TARGET_VERSION;
        ret->number = c->version;
        return 0;
    case CORE__REGISTRY__KEY_VALUE__V1__COMPARE__TARGET_EXISTS:
        ret->target = BP_KV_TARGET_EXISTS;
        ret->number = c->exists ? 1 : 0;
        return 0;
    case CORE__REGISTRY__KEY_VALUE__V1__COMPARE__TARGET_VALUE:
        ret->target = BP_KV_TARGET_VALUE;
        ret->value = bp_kv_value_of(c->value);
        return 0;
    case CORE__REGISTRY__KEY_VALUE__V1__COMPARE__TARGET__NOT_SET:
    default:
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the comparison of key '%.*s' has no target",
                                 CHASSIS_VIEW_ARG(ret->key));
    }
}

static int txn_of(struct chassis_call *call, const KV(TxnRequest) * req, struct bp_kv_txn *ret_txn,
                  struct chassis_error *err)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call); /* BP_KV_OPS_MAX bounds it */
    if (req->n_compare > BP_KV_OPS_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the transaction has %zu comparisons, the limit is %d",
                                 req->n_compare, BP_KV_OPS_MAX);
    }
    struct bp_kv_compare *compare =
        chassis_arena_alloc(arena, (req->n_compare + 1) * sizeof *compare);
    int r = 0;
    for (size_t i = 0; i < req->n_compare && r == 0; i++) {
        r = compare_of(req->compare[i], &compare[i], err);
    }
    ret_txn->actor = bp_kv_actor(call);
    ret_txn->compare = (struct record_list){compare, req->n_compare};
    if (r == 0) {
        r = ops_of(arena, req->success, req->n_success, &ret_txn->success, err);
    }
    if (r == 0) {
        r = ops_of(arena, req->failure, req->n_failure, &ret_txn->failure, err);
    }
    return r != 0 ? r : bp_kv_check_txn(ret_txn, err);
}

static KV(OpResult) * op_result_of(struct chassis_arena *arena, const struct bp_kv_op *op,
                                   const struct bp_kv_result *result)
{
    KV(OpResult) *r = KV_NEW(arena, op_result);
    KV(Meta) *meta = result->found ? bp_kv_result_meta(arena, result) : NULL;
    switch ((enum bp_kv_op_type)op->type) {
    case BP_KV_OP_SET:
        r->result_case = CORE__REGISTRY__KEY_VALUE__V1__OP_RESULT__RESULT_SET;
        r->set = KV_NEW(arena, set_response);
        r->set->key = chassis_arena_text(arena, op->key);
        r->set->meta = meta;
        break;
    case BP_KV_OP_DELETE:
        r->result_case = CORE__REGISTRY__KEY_VALUE__V1__OP_RESULT__RESULT_DELETE;
        r->delete_ = KV_NEW(arena, delete_response);
        r->delete_->key = chassis_arena_text(arena, op->key);
        r->delete_->meta = meta;
        break;
    case BP_KV_OP_GET:
    case BP_KV_OP_TYPES:
        r->result_case = CORE__REGISTRY__KEY_VALUE__V1__OP_RESULT__RESULT_GET;
        r->get = KV_NEW(arena, get_response);
        r->get->value = result->found ? bp_kv_any(arena, op->kind, result->value) : NULL;
        r->get->meta = meta;
        break;
    }
    return r;
}

static void reply_txn(struct chassis_call *call, const void *data)
{
    const struct bp_kv_txn_result *result = data;
    const struct bp_kv_txn *txn = chassis_call_state(call);
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    const struct record_list *list = result->succeeded ? &txn->success : &txn->failure;
    const struct bp_kv_op *ops = list->items;
    const struct bp_kv_result *results = result->results.items;
    KV(TxnResponse) res = KV_INIT(TXN_RESPONSE);
    res.succeeded = result->succeeded;
    res.revision = result->revision;
    res.results = chassis_arena_alloc(arena, (list->n + 1) * sizeof *res.results);
    /* A repeated request id gets the first request's result, even if the operations differ. */
    for (size_t i = 0; i < result->results.n && i < list->n; i++) {
        res.results[res.n_results++] = op_result_of(arena, &ops[i], &results[i]);
    }
    key_value_txn_reply(call, &res);
}

struct checking {
    struct chassis_call *call;
    struct chassis_error *err;
    bool has_right;
};

static int check_need(const struct access_need *need, void *data)
{
    struct checking *c = data;
    c->has_right = c->has_right || need->right != ACCESS_NO_RIGHT;
    return access_check(c->call, need, c->err);
}

/* Even an empty transaction is an entry of the log, which a caller without rights must not add. */
static int check_txn(struct chassis_call *call, const struct bp_kv_txn *txn,
                     struct chassis_error *err)
{
    struct checking c = {call, err, false};
    int r = bp_kv_txn_needs(txn, check_need, &c);
    return r != 0 || c.has_right
               ? r
               : access_check(call, &(struct access_need){ACCESS_READ_RECORDS, .prefix = true},
                              err);
}

static void rpc_txn(struct chassis_call *call, const KV(TxnRequest) * req)
{
    struct bp_kv_txn *txn = chassis_call_state(call);
    struct chassis_error err = {0};
    if (txn_of(call, req, txn, &err) != 0 || check_operator(call, &txn->success, &err) != 0 ||
        check_operator(call, &txn->failure, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    struct bp_kv_checked_txn c = {.txn = *txn};
    if (!bp_kv_caller(call, &c.caller)) {
        replica_write(call, &bp_kv_txn_layout, txn, reply_txn);
    } else if (check_txn(call, txn, &err) != 0) {
        chassis_call_fail_error(call, &err);
    } else { /* the result has values, so another caller's request id must not lead to it */
        const struct access_caller caller = access_caller_of(call);
        const char *scope = (const char *)access_name_of(&caller, ACCESS_READ_RECORDS).data;
        replica_write_scoped(call, scope, &bp_kv_checked_txn_layout, &c, reply_txn);
    }
}

/* --- prefixes --- */

static void reply_batch(struct chassis_call *call, const void *result)
{
    const struct bp_kv_batch *batch = result;
    KV(DeletePrefixResponse) res = KV_INIT(DELETE_PREFIX_RESPONSE);
    res.records = batch->records;
    res.last_key = chassis_arena_text(chassis_call_answer_arena(call), batch->last_key);
    key_value_delete_prefix_reply(call, &res);
}

static int run_count(struct chassis_call *call, struct chassis_txn *txn, struct chassis_error *err)
{
    const struct bp_kv_delete_prefix *c = chassis_call_state(call);
    struct bp_kv_batch batch;
    CHASSIS_TRY(bp_kv_check_read(call, txn, c->kind, c->prefix, true, err));
    CHASSIS_TRY(bp_kv_count_prefix(txn, c, chassis_call_answer_arena(call), &batch, err));
    reply_batch(call, &batch);
    return 0;
}

/* A count is refused like the deletion, so that nobody is asked to confirm in vain. */
static int check_delete_prefix(struct chassis_call *call, const struct bp_kv_delete_prefix *c,
                               struct chassis_error *err)
{
    const struct bp_kv_op any = {BP_KV_OP_DELETE, .kind = c->kind, .key = chassis_view_str("*")};
    const struct access_need write = bp_kv_prefix_need(c, true), read = bp_kv_prefix_need(c, false);
    CHASSIS_TRY(bp_kv_check_op(&any, err));
    CHASSIS_TRY(bp_kv_check_prefix(c->prefix, err));
    if (c->after.len != 0) {
        CHASSIS_TRY(bp_kv_check_key(c->after, err));
    }
    CHASSIS_TRY(check_operator(call, &(struct record_list){&any, 1}, err));
    CHASSIS_TRY(access_check(call, &write, err));
    CHASSIS_TRY(access_check(call, &read, err));
    const struct replica *replica = chassis_call_data(call);
    if (chassis_consensus_version(replica->consensus) < BP_VERSION_DELETE_PREFIX) {
        return chassis_error_set(
            err, CHASSIS_FAILED_PRECONDITION,
            "to delete a prefix, the cluster needs version %d: upgrade all its "
            "nodes first, or delete single records",
            BP_VERSION_DELETE_PREFIX);
    }
    return 0;
}

static void rpc_delete_prefix(struct chassis_call *call, const KV(DeletePrefixRequest) * req)
{
    struct bp_kv_delete_prefix *c = chassis_call_state(call);
    struct chassis_error err = {0};
    *c = (struct bp_kv_delete_prefix){.kind = bp_kv_kind_of(req->kind),
                                      .prefix = chassis_view_str(req->key_prefix),
                                      .after = chassis_view_str(req->after_key),
                                      .actor = bp_kv_actor(call)};
    c->has_caller = bp_kv_caller(call, &c->caller);
    if (check_delete_prefix(call, c, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    if (req->count_only) {
        replica_read(call, false, run_count);
        return;
    }
    /* The result has a key, so another caller's request id must not lead to it. */
    const char *scope = NULL;
    if (c->has_caller) {
        const struct access_caller caller = access_caller_of(call);
        scope = (const char *)access_name_of(&caller, ACCESS_READ_RECORDS).data;
    }
    replica_write_scoped(call, scope, &bp_kv_delete_prefix_layout, c, reply_batch);
}

/* --- reads --- */

static int run_get(struct chassis_call *call, struct chassis_txn *txn, struct chassis_error *err)
{
    const KV(GetRequest) *req = chassis_call_request(call);
    struct chassis_view kind = bp_kv_kind_of(req->value);
    struct bp_kv_version v;
    struct chassis_view key = bp_kv_key_of(req->key);
    int r = bp_kv_check_read(call, txn, kind, key, false, err);
    r = r == 0 ? bp_kv_get(txn, kind, key, req->at_revision, &v, err) : r;
    if (r != 0) {
        return r;
    }
    struct chassis_arena *arena = chassis_call_arena(call);
    KV(GetResponse) res = KV_INIT(GET_RESPONSE);
    res.value = bp_kv_any(arena, kind, v.value); /* encoded before the transaction ends */
    res.meta = bp_kv_meta_of(arena, &v);
    key_value_get_reply(call, &res);
    return 0;
}

static void rpc_get(struct chassis_call *call, const KV(GetRequest) * req)
{
    struct chassis_error err = {0};
    struct chassis_view key = bp_kv_key_of(req->key);
    struct chassis_view kind = bp_kv_kind_of(req->value);
    if (bp_kv_check_key(key, &err) != 0 || bp_kv_check_kind(kind, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    replica_read_quick(call, req->stale, run_get);
}

static void rpc_watch(struct chassis_call *call, const KV(WatchRequest) * req)
{
    struct chassis_error err = {0};
    struct chassis_view kind = bp_kv_kind_of(req->kind), prefix = chassis_view_str(req->key_prefix);
    int r = bp_kv_check_kind(kind, &err);
    if (r == 0) {
        r = bp_kv_check_prefix(prefix, &err);
    }
    if (r == 0 && req->progress_ms != 0 && req->progress_ms < 100) {
        r = chassis_error_set(&err, CHASSIS_INVALID_ARGUMENT, "progress_ms is %u, the least is 100",
                              req->progress_ms);
    }
    const struct access_need need = access_need_of_records(false, kind, prefix, true);
    r = r == 0 ? access_check(call, &need, &err) : r;
    if (r != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    struct chassis_buf filter = {0};
    bp_kv_watch_filter(kind, prefix, req->prev_value, &filter);
    struct replica_watch_options options = {
        .history = &bp_kv_history,
        .filter = chassis_buf_view(&filter),
        .start_revision = req->start_revision,
        .progress_ms = req->progress_ms,
        .batch_message = bp_kv_batch_message,
    };
    replica_watch(call, &options);
    chassis_buf_fini(&filter);
}

static const struct key_value_handlers handlers = {
    .set = rpc_set,
    .get = rpc_get,
    .delete = rpc_delete,
    .list = bp_kv_rpc_list,
    .watch = rpc_watch,
    .txn = rpc_txn,
    .query = bp_kv_rpc_query,
    .delete_prefix = rpc_delete_prefix,
};

/* Nothing here blocks: writes go to consensus, and reads take a few microseconds. List and Query
 * may scan many records, so they run on workers. A public method checks the access rules itself. */
static const struct chassis_method_options options[] = {
    {.method = "Set", .is_public = true, .runs_on = CHASSIS_ON_QUEUE},
    {.method = "Delete", .is_public = true, .runs_on = CHASSIS_ON_QUEUE},
    {.method = "Txn",
     .is_public = true,
     .runs_on = CHASSIS_ON_QUEUE,
     .state_bytes = sizeof(struct bp_kv_txn)},
    {.method = "DeletePrefix",
     .is_public = true,
     .runs_on = CHASSIS_ON_QUEUE,
     .state_bytes = sizeof(struct bp_kv_delete_prefix)},
    {.method = "Get", .is_public = true, .runs_on = CHASSIS_ON_QUEUE, .idempotent = true},
    {.method = "Watch", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .idempotent = true},
    {.method = "List",
     .is_public = true,
     .idempotent = true,
     .state_bytes = sizeof(struct bp_kv_page)},
    {.method = "Query",
     .is_public = true,
     .idempotent = true,
     .state_bytes = sizeof(struct bp_kv_page)},
    {.method = "*", .access = CHASSIS_ACCESS_OPERATOR},
    {0},
};

struct chassis_service bp_kv_service(struct replica *replica)
{
    struct chassis_service service = key_value_service(&handlers, replica);
    service.options = options;
    return service;
}
