/* List and Query: many records in one answer. */
#include "convert.h"
#include "core/control_plane/networking/v1/networking.pb-c.h"
#include "proto/message.h"

enum {
    LIST_BYTES_MAX = 3500 << 10, /* of an answer: clients take messages of 4 MiB by default */
    PAGE_MAX = 6000,             /* records of a page: our own clients decode 100,000 fields */
    MATCH_MAX = 16,
};

enum { STOP_PAGE = 1 };

static int too_large(const struct bp_kv_page *page, struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                             "the records of kind '%.*s' take more than %d bytes, the limit of an "
                             "answer: ask with limit, then go on with next_page_token",
                             CHASSIS_VIEW_ARG(page->range.kind), LIST_BYTES_MAX);
}

static void add(struct bp_kv_page *page, const struct bp_kv_version *v)
{
    KV(ListResponse) *res = &page->res;
    if (res->n_values == page->cap) {
        size_t cap = page->cap != 0 ? page->cap * 2 : 64;
        void *values = chassis_arena_alloc(page->arena, cap * sizeof *res->values);
        void *metas = chassis_arena_alloc(page->arena, cap * sizeof *res->metas);
        if (page->cap != 0) {
            memcpy(values, res->values, page->cap * sizeof *res->values);
            memcpy(metas, res->metas, page->cap * sizeof *res->metas);
        }
        res->values = values;
        res->metas = metas;
        page->cap = cap;
    }
    KV(ListResponse__ValuesEntry) *value = KV_NEW(page->arena, list_response__values_entry);
    value->key = chassis_arena_text(page->arena, v->key);
    value->value = bp_kv_any(page->arena, page->range.kind, v->value);
    KV(ListResponse__MetasEntry) *meta = KV_NEW(page->arena, list_response__metas_entry);
    meta->key = value->key;
    meta->value = bp_kv_meta_of(page->arena, v);
    res->values[res->n_values++] = value;
    res->metas[res->n_metas++] = meta;
    page->last_key = v->key;
}

static int each_record(const struct bp_kv_version *v, void *data)
{
    struct bp_kv_page *page = data;
    size_t bytes = 2 * v->key.len + v->value.len + page->range.kind.len + v->actor.len + 96;
    if ((page->limit != 0 &&
         page->res.n_values >= (page->limit < PAGE_MAX ? page->limit : PAGE_MAX)) ||
        (page->bytes + bytes > LIST_BYTES_MAX && page->res.n_values != 0)) {
        page->more = true;
        return STOP_PAGE;
    }
    page->bytes += bytes;
    add(page, v);
    return 0;
}

static int collect(struct chassis_txn *txn, struct bp_kv_page *page,
                   int (*each)(const struct bp_kv_version *v, void *data),
                   struct chassis_error *err)
{
    uint64_t floor;
    int r = bp_kv_revisions(txn, &page->revision, &floor, err);
    if (r == 0 && page->range.at_revision != 0) {
        page->revision = page->range.at_revision;
    }
    core__registry__key_value__v1__list_response__init(&page->res);
    if (r == 0) {
        r = bp_kv_list(txn, &page->range, each, page, err);
    }
    if (r == STOP_PAGE) {
        r = page->limit == 0 ? too_large(page, err) : 0;
    }
    return r;
}

static int run_list(struct chassis_call *call, struct chassis_txn *txn, struct chassis_error *err)
{
    struct bp_kv_page *page = chassis_call_state(call);
    struct chassis_buf token = {0};
    page->arena = chassis_call_answer_arena(call); /* bounded by LIST_BYTES_MAX */
    int r = bp_kv_check_read(call, txn, page->range.kind, page->range.prefix, true, err);
    r = r == 0 ? collect(txn, page, each_record, err) : r;
    if (r == 0) {
        if (page->more) {
            bp_kv_token_make(page->revision, page->range.kind, page->range.prefix, page->last_key,
                             &token);
            page->res.next_page_token = (char *)token.data;
        }
        page->res.revision = page->revision;
        key_value_list_reply(call, &page->res);
    }
    chassis_buf_fini(&token);
    return r;
}

void bp_kv_rpc_list(struct chassis_call *call, const KV(ListRequest) * req)
{
    struct bp_kv_page *page = chassis_call_state(call);
    page->range.kind = bp_kv_kind_of(req->value);
    struct chassis_error err = {0};
    page->range.prefix = chassis_view_str(req->key_prefix);
    page->range.at_revision = req->at_revision;
    page->limit = req->limit;
    int r = bp_kv_check_kind(page->range.kind, &err);
    r = r != 0 ? r : bp_kv_check_prefix(page->range.prefix, &err);
    if (r == 0 && req->page_token[0] != '\0') {
        uint64_t revision = 0;
        r = bp_kv_token_parse(chassis_view_str(req->page_token), page->range.kind,
                              page->range.prefix, &revision, &page->range.after, &err);
        if (r == 0 && req->at_revision != 0 && req->at_revision != revision) {
            r = chassis_error_set(&err, CHASSIS_INVALID_ARGUMENT,
                                  "the page token is of revision %llu, at_revision is %llu",
                                  (unsigned long long)revision,
                                  (unsigned long long)req->at_revision);
        }
        page->range.at_revision = revision;
    }
    if (r != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    replica_read(call, req->stale, run_list);
}

/* --- Query --- */

/* The kinds whose fields the server can look into. */
static const ProtobufCMessageDescriptor *known_type(struct chassis_view kind)
{
    static const ProtobufCMessageDescriptor *const types[] = {
        &core__registry__key_value__v1__value__descriptor,
        &core__registry__key_value__v1__id__descriptor,
        &core__control_plane__networking__v1__route__descriptor,
    };
    kind = bp_kv_type_name(kind);
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (chassis_view_eq(kind, chassis_view_str(types[i]->name))) {
            return types[i];
        }
    }
    return NULL;
}

static bool fields_match(const ProtobufCMessage *message, const KV(Equal) * equal)
{
    for (size_t i = 0; i < equal->n_match; i++) {
        const ProtobufCFieldDescriptor *field = protobuf_c_message_descriptor_get_field_by_name(
            message->descriptor, equal->match[i]->key);
        const char *text = *(char *const *)(const void *)((const uint8_t *)message + field->offset);
        if (strcmp(text != NULL ? text : "", equal->match[i]->value) != 0) {
            return false;
        }
    }
    return true;
}

static int each_match(const struct bp_kv_version *v, void *data)
{
    struct bp_kv_page *page = data;
    struct chassis_arena arena;
    ProtobufCMessage *message;
    chassis_arena_init(&arena, NULL, 0, 16 << 20);
    /* A value that is not of its kind matches nothing. */
    bool match = chassis_message_decode(page->type, v->value, NULL, &arena, &message, NULL) == 0 &&
                 fields_match(message, page->equal);
    chassis_arena_fini(&arena);
    return match ? each_record(v, data) : 0;
}

static void reply_query(struct chassis_call *call, struct bp_kv_page *page)
{
    KV(QueryResponse) res = KV_INIT(QUERY_RESPONSE);
    res.revision = page->revision;
    res.values = chassis_arena_alloc(page->arena, (page->res.n_values + 1) * sizeof *res.values);
    for (size_t i = 0; i < page->res.n_values; i++) {
        KV(QueryResponse__ValuesEntry) *e = KV_NEW(page->arena, query_response__values_entry);
        e->key = page->res.values[i]->key;
        e->value = page->res.values[i]->value;
        res.values[res.n_values++] = e;
    }
    key_value_query_reply(call, &res);
}

static int run_query(struct chassis_call *call, struct chassis_txn *txn, struct chassis_error *err)
{
    struct bp_kv_page *page = chassis_call_state(call);
    page->arena = chassis_call_answer_arena(call);
    struct bp_kv_version v;
    int r = bp_kv_check_read(call, txn, page->range.kind, page->id, page->id.len == 0, err);
    if (r != 0) {
        return r;
    }
    if (page->id.len != 0) {
        uint64_t floor;
        core__registry__key_value__v1__list_response__init(&page->res);
        r = bp_kv_revisions(txn, &page->revision, &floor, err);
        if (r == 0) {
            r = bp_kv_get(txn, page->range.kind, page->id, 0, &v, err);
        }
        if (r == 0) {
            add(page, &v);
        } else if (r == CHASSIS_NOT_FOUND) {
            r = 0; /* an empty result is no error */
        }
    } else {
        r = collect(txn, page, page->equal != NULL ? each_match : each_record, err);
    }
    if (r == 0) {
        reply_query(call, page);
    }
    return r;
}

static int check_equal(struct bp_kv_page *page, const KV(Equal) * equal, struct chassis_error *err)
{
    page->type = known_type(page->range.kind);
    if (page->type == NULL) {
        return chassis_error_set(err, CHASSIS_UNIMPLEMENTED,
                                 "the fields of kind '%.*s' are not known to this server: query "
                                 "it by is_all or by id",
                                 CHASSIS_VIEW_ARG(page->range.kind));
    }
    if (equal->n_match == 0 || equal->n_match > MATCH_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "key_val names %zu fields, 1 to %d are allowed", equal->n_match,
                                 MATCH_MAX);
    }
    for (size_t i = 0; i < equal->n_match; i++) {
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field_by_name(page->type, equal->match[i]->key);
        if (field == NULL || field->type != PROTOBUF_C_TYPE_STRING ||
            field->label == PROTOBUF_C_LABEL_REPEATED ||
            (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "kind '%.*s' has no top-level string field '%s'",
                                     CHASSIS_VIEW_ARG(page->range.kind), equal->match[i]->key);
        }
    }
    page->equal = equal;
    return 0;
}

void bp_kv_rpc_query(struct chassis_call *call, const KV(Statement) * req)
{
    struct chassis_error err = {0};
    if (req->operation != CORE__REGISTRY__KEY_VALUE__V1__OPERATION__SELECT) {
        chassis_call_fail(call, CHASSIS_UNIMPLEMENTED,
                          "a query implements SELECT only: change records with Set, Delete, Txn");
        return;
    }
    struct bp_kv_page *page = chassis_call_state(call);
    page->range.kind = bp_kv_kind_of(req->kind);
    int r = bp_kv_check_kind(page->range.kind, &err);
    if (r != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    switch (req->where_case) {
    case CORE__REGISTRY__KEY_VALUE__V1__STATEMENT__WHERE_IS_ALL:
        break;
    case CORE__REGISTRY__KEY_VALUE__V1__STATEMENT__WHERE_ID:
        page->id = bp_kv_key_of(req->id->uuid);
        r = bp_kv_check_key(page->id, &err);
        break;
    case CORE__REGISTRY__KEY_VALUE__V1__STATEMENT__WHERE_KEY_VAL:
        r = check_equal(page, req->key_val, &err);
        break;
    case CORE__REGISTRY__KEY_VALUE__V1__STATEMENT__WHERE__NOT_SET:
    default:
        r = chassis_error_set(&err, CHASSIS_INVALID_ARGUMENT,
                              "the statement has no condition: set is_all, id or key_val");
        break;
    }
    if (r != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    replica_read(call, false, run_query);
}
