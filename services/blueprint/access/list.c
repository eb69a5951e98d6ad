/* ListDenials and Check: what the rules have refused, and what they would. */
#include "../key_value/model.h"
#include "advice.h"
#include "base/view.h"
#include "proto/new.h"
#include "rpc.h"

struct listing {
    struct chassis_arena *arena;
    struct bp_kv_version *records;
    size_t n;
    bool full;
};

static int collect(const struct bp_kv_version *v, void *data)
{
    struct listing *l = data;
    l->records[l->n++] = *v;
    return l->n == BP_DENIALS_MAX;
}

/* How many records from `first` on begin with the same `len` bytes of their key. */
static size_t run_of(const struct listing *l, size_t first, size_t len)
{
    struct chassis_view key = l->records[first].key;
    size_t n = 1;
    while (key.len > len && first + n < l->n &&
           chassis_view_starts_with(l->records[first + n].key, chassis_view(key.data, len))) {
        n++;
    }
    return n;
}

static AC(Denial) * message_of(struct chassis_arena *arena, const struct access_rules *rules,
                               const struct bp_kv_version *v, const struct bp_denial *d)
{
    AC(Denial) *m = chassis_message_new(arena, &draft__access__v1__denial__descriptor);
    m->caller = chassis_arena_text(arena, d->caller);
    m->right = (AC(Right))d->right;
    m->pattern = chassis_arena_text(arena, d->pattern);
    m->type = chassis_arena_text(arena, d->type);
    m->service = chassis_arena_text(arena, v->actor);
    m->time_s = (uint64_t)v->time_ns / CHASSIS_NS_PER_S;
    m->commands = chassis_arena_alloc(arena, BP_ADVICE_MAX * sizeof *m->commands);
    m->n_commands = bp_access_advice(rules, d, arena, m->commands);
    return m;
}

static void reply_denials(struct chassis_call *call, const struct access_rules *rules,
                          const struct listing *l)
{
    AC(ListDenialsResponse) res = AC_INIT(LIST_DENIALS_RESPONSE);
    res.denials = chassis_arena_alloc(l->arena, (l->n + 1) * sizeof *res.denials);
    res.full = l->full;
    for (size_t i = 0, step = 1; i < l->n; i += step, step = 1) {
        struct bp_denial d;
        if (!bp_denial_read(l->records[i].value, &d)) {
            continue;
        }
        struct chassis_view directory = bp_denial_directory(&d);
        size_t alike = run_of(l, i, BP_DENIAL_DIRECTORY_LEN);
        if (directory.len != 0 && alike >= BP_DENIALS_OF_DIRECTORY_MAX) {
            step = alike;
            d.pattern = chassis_view_str(
                chassis_arena_printf(l->arena, "%.*s*", CHASSIS_VIEW_ARG(directory)));
        }
        res.denials[res.n_denials++] = message_of(l->arena, rules, &l->records[i], &d);
    }
    access_service_list_denials_reply(call, &res);
}

static int run_list(struct chassis_call *call, struct chassis_txn *txn, struct chassis_error *err)
{
    struct listing l = {.arena = chassis_call_answer_arena(call)};
    struct access_rules *rules = NULL;
    const struct bp_kv_range range = {.kind = chassis_view_str(BP_DENIAL_KIND)};
    l.records = chassis_arena_alloc(l.arena, BP_DENIALS_MAX * sizeof *l.records);
    struct bp_denial_keys keys;
    int r = bp_denial_keys_read(txn, &keys, err);
    l.full = bp_denials_are_full(&keys);
    bp_denial_keys_fini(&keys);
    r = r == 0 ? bp_kv_list(txn, &range, collect, &l, err) : r;
    r = r >= 0 ? bp_access_read_rules(txn, &rules, err) : r;
    if (r == 0) {
        reply_denials(call, rules, &l);
    }
    access_rules_free(rules);
    return r;
}

void bp_access_rpc_list_denials(struct chassis_call *call, const AC(ListDenialsRequest) * req)
{
    replica_read(call, false, run_list);
}

/* ---- Check ---- */

static struct access_need need_of(const AC(CheckRequest) * req)
{
    struct access_need need = access_need_of_pattern(
        (enum access_right)req->right, chassis_view_str(req->name), chassis_view_str(req->type));
    return need.right <= ACCESS_WRITE_RECORDS
               ? access_need_of_records(need.right == ACCESS_WRITE_RECORDS, need.type, need.name,
                                        need.prefix)
               : need;
}

static int run_check(struct chassis_call *call, struct chassis_txn *txn, struct chassis_error *err)
{
    const AC(CheckRequest) *req = chassis_call_request(call);
    const struct chassis_view name = chassis_view_str(req->caller);
    const struct access_caller caller = {&name, !chassis_view_is(name, ACCESS_ANYONE), false};
    struct access_rules *rules;
    int r = bp_access_read_rules(txn, &rules, err);
    if (r != 0) {
        return r;
    }
    AC(CheckResponse) res = AC_INIT(CHECK_RESPONSE);
    struct chassis_buf reason = {0};
    struct access_need need = need_of(req);
    bool changes =
        need.right == ACCESS_CONSUME_STREAMS && access_is_change_stream(rules, need.name);
    res.allowed = access_allows(rules, &caller, &need);
    for (size_t i = 0; changes && res.allowed && i < ACCESS_CHANGE_NEEDS; i++) {
        res.allowed = access_allows(rules, &caller, &access_change_needs[i]);
        if (!res.allowed) {
            need = access_change_needs[i];
            chassis_buf_append_str(&reason, "the stream has Blueprint's changes, and ");
        }
    }
    access_explain(rules, &caller, &need, &reason);
    res.reason = (char *)reason.data;
    access_service_check_reply(call, &res);
    chassis_buf_fini(&reason);
    access_rules_free(rules);
    return 0;
}

void bp_access_rpc_check(struct chassis_call *call, const AC(CheckRequest) * req)
{
    struct chassis_error err = {0};
    if (access_check_caller(chassis_view_str(req->caller), &err) != 0 ||
        access_check_permission((enum access_right)req->right, chassis_view_str(req->name),
                                chassis_view_str(req->type), &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    replica_read(call, false, run_check);
}
