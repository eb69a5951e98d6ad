#include "store.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/hex.h"
#include "base/prng.h"
#include "base/view.h"
#include "fuse/control_plane/record.h"
#include "platform/blueprint.h"
#include "proto/new.h"
#include "rpc/access/actor.h"

/* One transaction holds the route, its new version, and the deletions of old versions. */
enum { PAGE = 1000, PRUNE_MAX = 100, OPS_MAX = PRUNE_MAX + 2 };

static const struct chassis_call_options idempotent = {.timeout_ms = FUSE_CALL_MS,
                                                       .idempotent = true};

struct version {
    char *key;
    struct fuse_stored_version stored;
};

/* One operation of the store, from its start until its callback has run. */
struct operation {
    struct fuse_blueprint_store *store;
    struct chassis_arena arena; /* bounded by one route's retained versions */
    char *name;                 /* of the route */
    struct chassis_error err;
    /* One of these is set. */
    fuse_store_route_cb route_read;
    fuse_store_versions_cb versions_read;
    fuse_store_done_cb written;
    void *data;
    /* The versions of the route; newest first once the list is complete. */
    struct version *versions;
    size_t n, cap;
    /* The arguments of a write. */
    struct chassis_view route, record;
    uint64_t expected;
    unsigned keep;
};

static struct operation *begin(struct fuse_store *store, const char *name, void *data)
{
    struct operation *op = chassis_base_zalloc(sizeof *op);
    op->store = chassis_container_of(store, struct fuse_blueprint_store, store);
    op->store->pending++;
    chassis_arena_init(&op->arena, NULL, 0, 0);
    op->name = chassis_arena_strdup(&op->arena, name);
    op->data = data;
    return op;
}

/* Called after the callback of every operation. */
static void end(struct operation *op)
{
    struct fuse_blueprint_store *store = op->store;
    chassis_arena_fini(&op->arena);
    free(op->versions);
    free(op);
    CHASSIS_ASSERT(store->pending > 0);
    if (--store->pending == 0 && store->idle != NULL) {
        store->idle(store->idle_data);
    }
}

static void end_write(struct operation *op, uint64_t version)
{
    op->written(op->err.code, &op->err, version, op->data);
    end(op);
}

static void set_error(struct operation *op, const struct chassis_reply *reply, const char *what)
{
    chassis_error_set(&op->err, reply->code, "%s '%s': %s", what, op->name,
                      reply->text[0] != '\0' ? reply->text : chassis_status_text(reply->code));
}

static uint64_t revision_of(const KV(Meta) * meta)
{
    return meta != NULL ? meta->revision : 0;
}

static struct chassis_view bytes_of(const Google__Protobuf__Any *any)
{
    return any != NULL ? chassis_view(any->value.data, any->value.len) : chassis_view(NULL, 0);
}

/* ---- read ---- */

static void on_read(const struct chassis_reply *reply, void *data)
{
    struct operation *op = data;
    const KV(GetResponse) *res = reply->message;
    if (reply->code != 0) {
        set_error(op, reply, "read route");
        op->route_read(reply->code, &op->err, 0, chassis_view(NULL, 0), op->data);
    } else {
        op->route_read(0, &op->err, revision_of(res->meta), bytes_of(res->value), op->data);
    }
    end(op);
}

static void read_route(struct fuse_store *store, const char *name, fuse_store_route_cb done,
                       void *data)
{
    struct operation *op = begin(store, name, data);
    Google__Protobuf__Any kind = blueprint_any(FUSE_KIND_ROUTE, chassis_view(NULL, 0));
    KV(GetRequest) req = KV_INIT(GET_REQUEST);
    op->route_read = done;
    req.key = op->name;
    req.value = &kind;
    key_value_get(op->store->client, &req, &idempotent, on_read, op);
}

/* ---- the versions of a route, page by page ---- */

static void list_versions(struct operation *op, const char *token);
/* The value of `draft-actor` that names who changed the route, for Blueprint's history. */
static const char *actor_header(struct operation *op)
{
    struct fuse_record record = {0};
    struct chassis_error ignored = {0}; /* Blueprint then names Fuse */
    struct chassis_buf header = {0};
    if (fuse_record_decode(op->record, &record, &ignored) != 0 || record.actor.len == 0) {
        return "";
    }
    rpc_actor_encode(chassis_arena_text(&op->arena, record.actor), &header);
    return (const char *)chassis_arena_take(&op->arena, &header).data;
}

static void commit(struct operation *op);

static int newest_first(const void *a, const void *b)
{
    const struct version *x = a, *y = b;
    if (x->stored.version != y->stored.version) {
        return x->stored.version < y->stored.version ? 1 : -1;
    }
    return strcmp(x->key, y->key);
}

static void listed(struct operation *op)
{
    if (op->versions_read != NULL) {
        struct fuse_stored_version *list = chassis_arena_alloc(&op->arena, op->n * sizeof *list);
        for (size_t i = 0; i < op->n; i++) {
            list[i] = op->versions[i].stored;
        }
        op->versions_read(op->err.code, &op->err, list, (unsigned)op->n, op->data);
        end(op);
    } else if (op->err.code != 0) {
        end_write(op, 0);
    } else {
        commit(op);
    }
}

static void on_page(const struct chassis_reply *reply, void *data)
{
    struct operation *op = data;
    const KV(ListResponse) *res = reply->message;
    if (reply->code != 0) {
        set_error(op, reply, "read the versions of route");
        listed(op);
        return;
    }
    op->versions = array_grow(op->versions, &op->cap, op->n + res->n_values, sizeof *op->versions);
    for (size_t i = 0; i < res->n_values; i++) {
        struct version v = {.key = chassis_arena_strdup(&op->arena, res->values[i]->key),
                            .stored.version = revision_of(blueprint_list_meta(res, i))};
        if (op->versions_read != NULL) { /* a write needs no content */
            v.stored.encoded = chassis_arena_copy(&op->arena, bytes_of(res->values[i]->value));
        }
        op->versions[op->n++] = v;
    }
    if (res->next_page_token[0] != '\0') {
        list_versions(op, res->next_page_token);
        return;
    }
    if (op->n != 0) {
        qsort(op->versions, op->n, sizeof *op->versions, newest_first);
    }
    listed(op);
}

static void list_versions(struct operation *op, const char *token)
{
    Google__Protobuf__Any kind = blueprint_any(FUSE_KIND_VERSION, chassis_view(NULL, 0));
    KV(ListRequest) req = KV_INIT(LIST_REQUEST);
    req.value = &kind;
    req.key_prefix = chassis_arena_printf(&op->arena, "%s/", op->name);
    req.limit = PAGE;
    req.page_token = (char *)(uintptr_t)token;
    key_value_list(op->store->client, &req, &idempotent, on_page, op);
}

static void read_versions(struct fuse_store *store, const char *name, fuse_store_versions_cb done,
                          void *data)
{
    struct operation *op = begin(store, name, data);
    op->versions_read = done;
    list_versions(op, "");
}

/* ---- write ---- */

static void on_committed(const struct chassis_reply *reply, void *data)
{
    struct operation *op = data;
    const KV(TxnResponse) *res = reply->message;
    if (reply->code != 0) {
        set_error(op, reply, "write route");
    } else if (!res->succeeded) {
        chassis_error_set(&op->err, CHASSIS_ABORTED,
                          op->expected != 0 ? "route '%s' is not at version %llu any more"
                                            : "route '%s' exists already",
                          op->name, (unsigned long long)op->expected);
    }
    end_write(op, op->err.code == 0 ? res->revision : 0);
}

/* A step of a transaction. It sets the record, or deletes it if the value is empty. */
static KV(Op) * step_of(struct chassis_arena *arena, char *key, Google__Protobuf__Any *value)
{
    KV(Op) *step = chassis_message_new(arena, &core__registry__key_value__v1__op__descriptor);
    if (value->value.len != 0) {
        step->op_case = CORE__REGISTRY__KEY_VALUE__V1__OP__OP_SET;
        step->set =
            chassis_message_new(arena, &core__registry__key_value__v1__set_request__descriptor);
        step->set->key = key;
        step->set->value = value;
    } else {
        step->op_case = CORE__REGISTRY__KEY_VALUE__V1__OP__OP_DELETE;
        step->delete_ =
            chassis_message_new(arena, &core__registry__key_value__v1__delete_request__descriptor);
        step->delete_->key = key;
        step->delete_->value = value;
    }
    return step;
}

static void commit(struct operation *op)
{
    char id[CHASSIS_UUID_SIZE];
    uint32_t random;
    chassis_base_random_bytes(&random, sizeof random);
    chassis_uuid(id);
    char *key = chassis_arena_printf(&op->arena, "%s/%016llx-%08x", op->name,
                                     (unsigned long long)op->store->wall_ns(NULL), random);
    Google__Protobuf__Any route = blueprint_any(FUSE_KIND_ROUTE, op->route);
    Google__Protobuf__Any record = blueprint_any(FUSE_KIND_VERSION, op->record);
    Google__Protobuf__Any no_record = blueprint_any(FUSE_KIND_VERSION, chassis_view(NULL, 0));
    KV(Compare) compare = KV_INIT(COMPARE), *compares[] = {&compare};
    KV(Op) * steps[OPS_MAX];
    KV(TxnRequest) req = KV_INIT(TXN_REQUEST);
    compare.kind = &route;
    compare.key = op->name;
    compare.target_case = CORE__REGISTRY__KEY_VALUE__V1__COMPARE__TARGET_REVISION;
    compare.revision = op->expected;
    req.compare = compares;
    req.n_compare = 1;
    req.success = steps;
    steps[req.n_success++] = step_of(&op->arena, op->name, &route);
    steps[req.n_success++] = step_of(&op->arena, key, &record);
    for (size_t n = op->n; n >= op->keep && req.n_success < OPS_MAX; n--) {
        steps[req.n_success++] = step_of(&op->arena, op->versions[n - 1].key, &no_record);
    }
    struct chassis_metadata metadata[] = {{"draft-request-id", id},
                                          {CHASSIS_ACTOR_HEADER, actor_header(op)}};
    struct chassis_call_options options = {
        .timeout_ms = FUSE_CALL_MS, .metadata = metadata, .n_metadata = ARRAY_LEN(metadata)};
    key_value_txn(op->store->client, &req, &options, on_committed, op);
}

static void write_route(struct fuse_store *store, const char *name, struct chassis_view route,
                        struct chassis_view record, uint64_t expected, unsigned keep,
                        fuse_store_done_cb done, void *data)
{
    struct operation *op = begin(store, name, data);
    CHASSIS_ASSERT(keep > 0);
    op->route = chassis_arena_copy(&op->arena, route);
    op->record = chassis_arena_copy(&op->arena, record);
    op->expected = expected;
    op->keep = keep;
    op->written = done;
    list_versions(op, "");
}

/* ---- quarantine ---- */

static bool is_plain(char c)
{
    return (unsigned char)c > ' ' && c != '%' && c != 0x7f;
}

int fuse_quarantine_key(const char *group, const char *route,
                        char ret_key[FUSE_QUARANTINE_KEY_MAX + 1], struct chassis_error *err)
{
    size_t n = 0, room = FUSE_QUARANTINE_KEY_MAX, tail = strlen(route) + 1;
    for (const char *c = group; *c != '\0'; c++) {
        if (n + 3 + tail > room) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "node group '%.64s…': its name is too long for a record",
                                     group);
        }
        n += (size_t)snprintf(ret_key + n, room + 1 - n, is_plain(*c) ? "%c" : "%%%02x",
                              (unsigned char)*c);
    }
    snprintf(ret_key + n, room + 1 - n, "/%s", route);
    return 0;
}

bool fuse_quarantine_key_parse(const char *key, char ret_group[FUSE_QUARANTINE_KEY_MAX + 1],
                               char ret_route[FUSE_QUARANTINE_KEY_MAX + 1])
{
    const char *slash = strrchr(key, '/');
    size_t n = 0;
    if (slash == NULL || slash[1] == '\0' || strlen(key) > FUSE_QUARANTINE_KEY_MAX) {
        return false;
    }
    for (const char *c = key; c < slash; c++) {
        if (*c == '%') {
            uint8_t byte;
            if (!hex_decode(c + 1, 1, HEX_LOWER_CASE, &byte) || byte == 0) {
                return false;
            }
            ret_group[n++] = (char)byte;
            c += 2;
        } else {
            ret_group[n++] = *c;
        }
    }
    ret_group[n] = '\0';
    snprintf(ret_route, FUSE_QUARANTINE_KEY_MAX + 1, "%s", slash + 1);
    return true;
}

static void marked(struct operation *op, const struct chassis_reply *reply, const KV(Meta) * meta)
{
    bool gone = reply->code == CHASSIS_NOT_FOUND; /* fine for a removal */
    if (reply->code != 0 && !gone) {
        set_error(op, reply, "write the quarantine of route");
    }
    end_write(op, revision_of(meta));
}

static void on_marked(const struct chassis_reply *reply, void *data)
{
    const KV(SetResponse) *res = reply->message;
    marked(data, reply, res != NULL ? res->meta : NULL);
}

static void on_unmarked(const struct chassis_reply *reply, void *data)
{
    const KV(DeleteResponse) *res = reply->message;
    marked(data, reply, res != NULL ? res->meta : NULL);
}

static void quarantine(struct fuse_store *store, const char *group, const char *route,
                       struct chassis_view record, fuse_store_done_cb done, void *data)
{
    char key[FUSE_QUARANTINE_KEY_MAX + 1];
    struct operation *op = begin(store, route, data);
    Google__Protobuf__Any value = blueprint_any(FUSE_KIND_QUARANTINE, record);
    op->written = done;
    if (fuse_quarantine_key(group, route, key, &op->err) != 0) {
        end_write(op, 0);
    } else if (record.len != 0) {
        KV(SetRequest) req = KV_INIT(SET_REQUEST);
        req.key = key;
        req.value = &value;
        key_value_set(op->store->client, &req, &idempotent, on_marked, op);
    } else {
        KV(DeleteRequest) req = KV_INIT(DELETE_REQUEST);
        req.key = key;
        req.value = &value;
        key_value_delete(op->store->client, &req, &idempotent, on_unmarked, op);
    }
}

void fuse_blueprint_store_init(struct fuse_blueprint_store *store, struct chassis_client *client,
                               int64_t (*wall_ns)(void *data))
{
    static const struct fuse_store_ops ops = {.read = read_route,
                                              .write = write_route,
                                              .versions = read_versions,
                                              .quarantine = quarantine};
    *store =
        (struct fuse_blueprint_store){.store = {.ops = &ops}, .client = client, .wall_ns = wall_ns};
}

void fuse_blueprint_store_stop(struct fuse_blueprint_store *store, void (*idle)(void *data),
                               void *data)
{
    if (store->pending == 0) {
        idle(data);
        return;
    }
    store->idle = idle;
    store->idle_data = data;
}
