/* Get, set, delete and list of <chassis/records.h>. */
#include "runtime/records.h"

#include "base/default_arena.h"
#include "platform/blueprint.h"
#include "proto/check.h"
#include "runtime/internal.h"

enum { PAGE = 1000 };

/* One call of the public interface. */
struct operation {
    struct chassis_arena scratch;
    struct chassis_record_options options;
    struct records_selection selection;
    Google__Protobuf__Any kind;
    struct chassis_client *client;
    struct chassis_call_options call;
    struct chassis_metadata request_id;
    char uuid[CHASSIS_UUID_SIZE];
};

struct records_selection records_select(struct chassis_arena *arena, const void *type,
                                        const char *keys)
{
    struct records_selection s = {.type = type};
    size_t len = strlen(keys);
    s.exact = len == 0 || keys[len - 1] != '*';
    s.prefix = chassis_arena_strndup(arena, keys, s.exact ? len : len - 1);
    s.kind = chassis_arena_printf(arena, "type.googleapis.com/%s", s.type->name);
    return s;
}

static int check_key(const char *key, struct dead_stack dead, struct chassis_error *err)
{
    if (key != NULL) {
        return message_check_pointer(key, dead, "a record's key", err);
    }
    chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "a record needs a key");
    return CHASSIS_INVALID_ARGUMENT;
}

/* `finish` follows, also after a failure. */
static int begin(struct operation *op, struct chassis *c, const void *type, const char *keys,
                 const struct chassis_record_options *options, struct chassis_error *err)
{
    *op = (struct operation){0};
    chassis_arena_init(&op->scratch, NULL, 0, 0);
    if (options != NULL) {
        op->options = *options;
    }
    op->selection = records_select(&op->scratch, type, keys);
    op->kind = blueprint_any(op->selection.kind, chassis_view(NULL, 0));
    op->call =
        (struct chassis_call_options){.timeout_ms = op->options.timeout_ms, .idempotent = true};
    if (op->options.absent && op->options.revision != 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "give `revision` or `absent`, not both");
    }
    return chassis_client(c, "blueprint", &op->client, err);
}

static int finish(struct operation *op, int rc)
{
    chassis_arena_fini(&op->scratch);
    return rc;
}

/* Blueprint applies a request id once, so the write may be sent again. */
static const struct chassis_call_options *as_write(struct operation *op)
{
    chassis_uuid(op->uuid);
    op->request_id = (struct chassis_metadata){"draft-request-id", op->uuid};
    op->call.metadata = &op->request_id;
    op->call.n_metadata = 1;
    return &op->call;
}

static int decode(const struct operation *op, const char *key, const Google__Protobuf__Any *value,
                  const KV(Meta) * meta, struct chassis_arena *arena,
                  struct chassis_record *ret_record, struct chassis_error *err)
{
    struct chassis_record record = {.key = chassis_arena_strdup(arena, key),
                                    .revision = meta != NULL ? meta->revision : 0};
    struct chassis_view bytes =
        value != NULL ? chassis_view(value->value.data, value->value.len) : chassis_view(NULL, 0);
    int rc = record.key != NULL
                 ? chassis_decode(op->selection.type, bytes, arena, &record.message, err)
                 : chassis_error_set(err, CHASSIS_TOO_LARGE, "the arena is full");
    if (rc != 0) {
        chassis_error_wrap(err, "record '%s'", key);
        return rc;
    }
    *ret_record = record;
    return 0;
}

TAKES_DEAD_STACK int chassis_record_get(struct chassis *c, const void *type, const char *key,
                                        const struct chassis_record_options *options,
                                        struct chassis_arena *arena,
                                        struct chassis_record *ret_record,
                                        struct chassis_error *err)
{
    CHASSIS_TRY(check_key(key, DEAD_STACK(), err));
    CHASSIS_TRY(arena_use_default(&arena, err));
    struct operation op;
    KV(GetRequest) req = KV_INIT(GET_REQUEST);
    KV(GetResponse) * res;
    int rc = begin(&op, c, type, "", options, err);
    req.key = chassis_arena_strdup(&op.scratch, key);
    req.value = &op.kind;
    req.stale = op.options.stale;
    rc = rc != 0 ? rc : key_value_get_sync(op.client, &req, &op.call, &op.scratch, &res, err);
    rc = rc != 0 ? rc : decode(&op, key, res->value, res->meta, arena, ret_record, err);
    return finish(&op, rc);
}

TAKES_DEAD_STACK int chassis_record_set(struct chassis *c, const char *key, const void *message,
                                        const struct chassis_record_options *options,
                                        uint64_t *ret_revision, struct chassis_error *err)
{
    CHASSIS_TRY(check_key(key, DEAD_STACK(), err));
    CHASSIS_TRY(message_check_outgoing(message, DEAD_STACK(), err)); /* or no get could read it */
    struct operation op;
    struct chassis_buf encoded = {0};
    char pid[64] = "";
    KV(SetRequest) req = KV_INIT(SET_REQUEST);
    KV(SetResponse) * res;
    int rc = begin(&op, c, ((const ProtobufCMessage *)message)->descriptor, "", options, err);
    if (rc == 0 && op.options.leased && !chassis_runtime_pid(c, pid)) {
        rc = chassis_error_set(
            err, c->wants_registration ? CHASSIS_UNAVAILABLE : CHASSIS_FAILED_PRECONDITION,
            "record '%s': a lease needs a registered process: %s", key,
            c->wants_registration ? "this one is not registered now" : "call chassis_register");
    }
    chassis_encode(message, &encoded);
    op.kind = blueprint_any(op.selection.kind, chassis_buf_view(&encoded));
    req.key = chassis_arena_strdup(&op.scratch, key);
    req.value = &op.kind;
    req.lease = pid;
    if (op.options.absent || op.options.revision != 0) {
        req._expected_revision_case =
            CORE__REGISTRY__KEY_VALUE__V1__SET_REQUEST___EXPECTED_REVISION_EXPECTED_REVISION;
        req.expected_revision = op.options.revision;
    }
    rc = rc != 0 ? rc : key_value_set_sync(op.client, &req, as_write(&op), &op.scratch, &res, err);
    if (rc == 0 && ret_revision != NULL) {
        *ret_revision = res->meta != NULL ? res->meta->revision : 0;
    }
    chassis_buf_fini(&encoded);
    return finish(&op, rc);
}

TAKES_DEAD_STACK int chassis_record_delete(struct chassis *c, const void *type, const char *key,
                                           const struct chassis_record_options *options,
                                           struct chassis_error *err)
{
    CHASSIS_TRY(check_key(key, DEAD_STACK(), err));
    struct operation op;
    KV(DeleteRequest) req = KV_INIT(DELETE_REQUEST);
    KV(DeleteResponse) * res;
    int rc = begin(&op, c, type, "", options, err);
    req.key = chassis_arena_strdup(&op.scratch, key);
    req.value = &op.kind;
    if (op.options.absent || op.options.revision != 0) {
        req._expected_revision_case =
            CORE__REGISTRY__KEY_VALUE__V1__DELETE_REQUEST___EXPECTED_REVISION_EXPECTED_REVISION;
        req.expected_revision = op.options.revision;
    }
    rc = rc != 0 ? rc
                 : key_value_delete_sync(op.client, &req, as_write(&op), &op.scratch, &res, err);
    return finish(&op, rc);
}

/* Appends the records of one page to `found`, and moves `req` to the next page. */
static int list_page(struct operation *op, KV(ListRequest) * req, struct chassis_arena *arena,
                     struct chassis_buf *found, struct chassis_error *err)
{
    struct chassis_arena memory;
    KV(ListResponse) * page;
    chassis_arena_init(&memory, NULL, 0, 0);
    int rc = key_value_list_sync(op->client, req, &op->call, &memory, &page, err);
    for (size_t i = 0; rc == 0 && i < page->n_values; i++) {
        struct chassis_record record;
        const char *key = page->values[i]->key;
        if (records_match(&op->selection, key) &&
            (rc = decode(op, key, page->values[i]->value, blueprint_list_meta(page, i), arena,
                         &record, err)) == 0) {
            chassis_buf_append(found, &record, sizeof record);
        }
    }
    if (rc == 0) {
        req->page_token = chassis_arena_strdup(&op->scratch, page->next_page_token);
    }
    chassis_arena_fini(&memory);
    return rc;
}

TAKES_DEAD_STACK int chassis_record_list(struct chassis *c, const void *type, const char *keys,
                                         const struct chassis_record_options *options,
                                         struct chassis_arena *arena,
                                         struct chassis_record **ret_records, size_t *ret_n,
                                         struct chassis_error *err)
{
    CHASSIS_TRY(check_key(keys, DEAD_STACK(), err));
    CHASSIS_TRY(arena_use_default(&arena, err));
    struct operation op;
    struct chassis_buf found = {0};
    KV(ListRequest) req = KV_INIT(LIST_REQUEST);
    int rc = begin(&op, c, type, keys, options, err);
    req.value = &op.kind;
    req.key_prefix = op.selection.prefix;
    req.stale = op.options.stale;
    req.limit = op.selection.exact ? 1 : PAGE; /* a key comes before those that it begins */
    for (bool more = rc == 0; more;) {
        rc = list_page(&op, &req, arena, &found, err);
        more = rc == 0 && !op.selection.exact && req.page_token[0] != '\0';
    }
    struct chassis_record *records = NULL;
    if (rc == 0 && found.len != 0) {
        if ((records = chassis_arena_alloc(arena, found.len)) != NULL) {
            memcpy(records, found.data, found.len);
        } else {
            rc = chassis_error_set(err, CHASSIS_TOO_LARGE, "records '%s': the arena is full", keys);
        }
    }
    if (rc == 0) {
        *ret_records = records;
        *ret_n = found.len / sizeof *records;
    }
    chassis_buf_fini(&found);
    return finish(&op, rc);
}
