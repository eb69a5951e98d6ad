#include "rpc.h"

#include <inttypes.h>
#include <stdlib.h>

#include "../key_value/convert.h"
#include "../machine.h"
#include "draft/registry/v1/history.chassis.h"
#include "rpc/access/guard.h"

#define HISTORY(name)      Draft__Registry__V1__##name
#define HISTORY_INIT(name) DRAFT__REGISTRY__V1__##name##__INIT
#define HISTORY_NEW(arena, name)                                                                   \
    chassis_message_new(arena, &draft__registry__v1__##name##__descriptor)

enum { LIMIT_DEFAULT = 100, LIMIT_MAX = 1000, ANSWER_BYTES_MAX = 3500000 };

/* The state of Changes and Versions. */
struct page {
    struct chassis_call *call;
    uint32_t limit;
    struct replica_position at; /* from the page token; revision 0 = the first page */
    struct chassis_arena *arena;
    void **items;
    size_t n, bytes;
    struct chassis_view kind;
};

/* A token is "REVISION.SUB". */
static char *token_of(struct chassis_arena *arena, struct replica_position at)
{
    return at.revision != 0 ? chassis_arena_printf(arena, "%" PRIu64 ".%u", at.revision, at.sub)
                            : chassis_arena_strdup(arena, "");
}

static int begin_page(struct chassis_call *call, uint32_t limit, const char *token,
                      struct chassis_error *err)
{
    struct page *page = chassis_call_state(call);
    if (limit > LIMIT_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'limit' is %u, the most is %d", limit, LIMIT_MAX);
    }
    char *dot;
    page->at.revision = strtoull(token, &dot, 10);
    page->at.sub = *dot == '.' ? (uint16_t)strtoul(dot + 1, NULL, 10) : 0;
    page->arena = chassis_call_answer_arena(call); /* bounded by the limit and ANSWER_BYTES_MAX */
    if (strcmp(token, token_of(page->arena, page->at)) != 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "field 'page_token' is not the next_page_token of an answer");
    }
    page->limit = limit != 0 ? limit : LIMIT_DEFAULT;
    page->call = call;
    page->items = chassis_arena_alloc(page->arena, page->limit * sizeof *page->items);
    return 0;
}

/* --- Changes --- */

static bool add_change(const struct bp_change *c, void *data)
{
    struct page *page = data;
    const struct access_need need =
        c->pid.len != 0 ? (struct access_need){ACCESS_FIND_SERVICES, .name = c->name}
                        : access_need_of_records(false, c->kind, c->key, false);
    if (!access_passes(page->call, &need)) {
        return false;
    }
    HISTORY(Change) *m = HISTORY_NEW(page->arena, change);
    m->revision = c->at.revision;
    m->time_ns = (uint64_t)c->time_ns;
    m->actor = chassis_arena_text(page->arena, c->actor);
    m->kind = chassis_arena_text(page->arena, c->kind);
    m->key = chassis_arena_text(page->arena, c->key);
    m->pid = chassis_arena_text(page->arena, c->pid);
    m->name = chassis_arena_text(page->arena, c->name);
    m->what = chassis_arena_strdup(page->arena, c->what);
    m->reason = chassis_arena_text(page->arena, c->reason);
    m->version = c->version;
    m->job = c->job;
    page->items[page->n++] = m;
    return true;
}

static int64_t time_of(uint64_t ns)
{
    return ns < INT64_MAX ? (int64_t)ns : INT64_MAX;
}

static int run_changes(struct chassis_call *call, struct chassis_txn *txn,
                       struct chassis_error *err)
{
    const HISTORY(ChangesRequest) *req = chassis_call_request(call);
    struct page *page = chassis_call_state(call);
    HISTORY(ChangesResponse) res = HISTORY_INIT(CHANGES_RESPONSE);
    struct bp_history_query query = {.before = page->at,
                                     .since_ns = time_of(req->since_ns),
                                     .kind = chassis_view_str(req->kind),
                                     .key_prefix = chassis_view_str(req->key_prefix),
                                     .pid = chassis_view_str(req->pid),
                                     .name = chassis_view_str(req->name),
                                     .actor = chassis_view_str(req->actor),
                                     .processes_only = req->processes_only,
                                     .skip_platform = req->skip_platform,
                                     .limit = page->limit};
    uint64_t revision = 0;
    int r = query.kind.len != 0 || query.key_prefix.len != 0
                ? bp_kv_check_read(call, txn, query.kind, query.key_prefix, true, err)
                : bp_kv_follow_rules(call, txn, err);
    r = r == 0 ? access_begin_filter(call, ACCESS_NO_RIGHT, err) : r;
    r = r == 0 ? bp_kv_revisions(txn, &revision, &res.compact_revision, err) : r;
    if (r == 0 && page->at.revision == 0) {
        r = req->until_ns != 0 ? bp_history_revision_at(txn, time_of(req->until_ns), &revision, err)
                               : 0;
        res.revision = revision;
        query.before.revision = revision + 1;
    }
    r = r == 0 ? bp_history_changes(txn, &query, add_change, page, &page->at, err) : r;
    if (r == 0) {
        res.changes = (HISTORY(Change) **)page->items;
        res.n_changes = page->n;
        res.next_page_token = token_of(page->arena, page->at);
        history_changes_reply(call, &res);
    }
    return r;
}

static void rpc_changes(struct chassis_call *call, const HISTORY(ChangesRequest) * req)
{
    struct chassis_error err = {0};
    if ((req->kind[0] != '\0' || req->key_prefix[0] != '\0') &&
        (req->pid[0] != '\0' || req->name[0] != '\0' || req->processes_only)) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT,
                          "conditions on records and on processes cannot be combined");
    } else if (begin_page(call, req->limit, req->page_token, &err) != 0) {
        chassis_call_fail_error(call, &err);
    } else {
        replica_read(call, req->stale, run_changes);
    }
}

/* --- Versions --- */

static bool add_version(const struct bp_kv_version *v, void *data)
{
    struct page *page = data;
    page->bytes += v->value.len + page->kind.len + v->actor.len + 96;
    if (page->n == page->limit || page->bytes > ANSWER_BYTES_MAX) {
        return false;
    }
    HISTORY(Version) *m = HISTORY_NEW(page->arena, version);
    m->meta = bp_kv_meta_of(page->arena, v);
    m->value = v->deleted ? NULL : bp_kv_any(page->arena, page->kind, v->value);
    page->items[page->n++] = m;
    return true;
}

static int run_versions(struct chassis_call *call, struct chassis_txn *txn,
                        struct chassis_error *err)
{
    const HISTORY(VersionsRequest) *req = chassis_call_request(call);
    struct page *page = chassis_call_state(call);
    page->kind = chassis_view_str(req->kind);
    struct chassis_view key = bp_kv_key_of(req->key);
    int r = bp_kv_check_read(call, txn, page->kind, key, false, err);
    r = r == 0 ? bp_history_versions(txn, page->kind, key, &page->at, add_version, page, err) : r;
    if (r == 0) {
        HISTORY(VersionsResponse) res = HISTORY_INIT(VERSIONS_RESPONSE);
        res.versions = (HISTORY(Version) **)page->items;
        res.n_versions = page->n;
        res.next_page_token = token_of(page->arena, page->at);
        history_versions_reply(call, &res); /* encoded before the transaction ends */
    }
    return r;
}

static void rpc_versions(struct chassis_call *call, const HISTORY(VersionsRequest) * req)
{
    struct chassis_error err = {0};
    if (bp_kv_check_kind(chassis_view_str(req->kind), &err) != 0 ||
        bp_kv_check_key(bp_kv_key_of(req->key), &err) != 0 ||
        begin_page(call, req->limit, req->page_token, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    replica_read(call, req->stale, run_versions);
}

/* --- Kinds --- */

static int by_type_url(const void *a, const void *b)
{
    const HISTORY(Kind) *const *x = a, *const *y = b;
    return strcmp((*x)->type_url, (*y)->type_url);
}

static int reply_kinds(struct chassis_txn *txn, const struct bp_counts *counts, void *data,
                       struct chassis_error *err)
{
    struct chassis_call *call = data;
    struct chassis_arena *arena = chassis_call_answer_arena(call); /* BP_KV_KINDS_MAX bounds it */
    HISTORY(KindsResponse) res = HISTORY_INIT(KINDS_RESPONSE);
    res.revision = counts->revision;
    res.kinds = chassis_arena_alloc(arena, (counts->n_kinds + (size_t)1) * sizeof *res.kinds);
    for (uint32_t id = 1; id <= counts->n_kinds; id++) {
        struct chassis_view name;
        int r = bp_kv_kind_name(txn, id, &name, err);
        if (r != 0) {
            return r;
        }
        const struct access_need need =
            access_need_of_records(false, name, chassis_view(NULL, 0), true);
        if (!access_passes(call, &need)) {
            continue;
        }
        HISTORY(Kind) *kind = HISTORY_NEW(arena, kind);
        kind->type_url = chassis_arena_text(arena, name);
        kind->records = counts->of_kind[id];
        res.kinds[res.n_kinds++] = kind;
    }
    qsort(res.kinds, res.n_kinds, sizeof *res.kinds, by_type_url);
    history_kinds_reply(call, &res);
    return 0;
}

static void run_kinds(struct chassis_call *call)
{
    struct replica *replica = chassis_call_data(call);
    struct chassis_error err = {0};
    if (bp_history_with_counts(&bp_of(replica)->history, replica->consensus, reply_kinds, call,
                               &err) != 0) {
        chassis_call_fail_error(call, &err);
    }
}

static void rpc_kinds(struct chassis_call *call, const HISTORY(KindsRequest) * req)
{
    if (req->stale) {
        run_kinds(call);
    } else {
        replica_barrier(call, run_kinds);
    }
}

struct chassis_service bp_history_service(struct replica *replica)
{
    static const struct history_handlers handlers = {
        .changes = rpc_changes, .versions = rpc_versions, .kinds = rpc_kinds};
    static const struct chassis_method_options options[] = {
        {.method = "Changes",
         .is_public = true,
         .idempotent = true,
         .state_bytes = sizeof(struct page)},
        {.method = "Versions",
         .is_public = true,
         .idempotent = true,
         .state_bytes = sizeof(struct page)},
        {.method = "Kinds",
         .is_public = true,
         .idempotent = true,
         .state_bytes = sizeof(struct page)},
        {.method = "*", .access = CHASSIS_ACCESS_OPERATOR},
        {0},
    };
    struct chassis_service service = history_service(&handlers, replica);
    service.options = options;
    return service;
}
