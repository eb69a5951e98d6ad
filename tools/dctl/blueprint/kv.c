/* dctl kv set, get, del, list, cas: one record or all of one type. */
#include <stdlib.h>
#include <string.h>

#include "cli/connect.h"
#include "draft/registry/v1/history.chassis.h"
#include "kv.h"
#include "os/os.h"

typedef Core__Registry__KeyValue__V1__SetRequest set_request;
typedef Core__Registry__KeyValue__V1__SetResponse set_response;
typedef Core__Registry__KeyValue__V1__GetRequest get_request;
typedef Core__Registry__KeyValue__V1__GetResponse get_response;
typedef Core__Registry__KeyValue__V1__DeleteRequest delete_request;
typedef Core__Registry__KeyValue__V1__DeleteResponse delete_response;
typedef Core__Registry__KeyValue__V1__ListRequest list_request;
typedef Core__Registry__KeyValue__V1__ListResponse list_response;

enum { LIST_PAGE = 500, OTHER_TYPES_MS = 1000 };

void dctl_kv_add_meta(struct dctl *d, struct dctl_node *record, const kv_meta *meta)
{
    if (meta == NULL) {
        return;
    }
    dctl_add_u64(&d->arena, record, "revision", meta->revision);
    dctl_add_u64(&d->arena, record, "created_revision", meta->created_revision);
    dctl_add_u64(&d->arena, record, "version", meta->version);
    dctl_add_time(d, record, "time", meta->time);
    dctl_add_text(&d->arena, record, "actor", meta->actor);
}

/* Prints the result of a write: in full as JSON or YAML, only key and revision as a table. */
static int written(struct dctl *d, const char *key, const kv_meta *meta)
{
    struct dctl_node *record = dctl_map(&d->arena);
    dctl_add_text(&d->arena, record, "key", key);
    dctl_kv_add_meta(d, record, meta);
    return dctl_print_or(d, record, "%s  revision %llu\n", key,
                         meta != NULL ? (unsigned long long)meta->revision : 0ULL);
}

/* Names the other types that have a record with this key. A service that watches one of them does
 * not see this record. It is only a hint, so it gives up at an error, or after OTHER_TYPES_MS. */
static void note_other_types(struct dctl *d, char *key, const char *type_url)
{
    const struct chassis_call_options briefly = {.timeout_ms = OTHER_TYPES_MS, .idempotent = true};
    uint64_t until_ns = chassis_os_monotonic_ns() + OTHER_TYPES_MS * CHASSIS_NS_PER_MS;
    Draft__Registry__V1__KindsRequest ask = DRAFT__REGISTRY__V1__KINDS_REQUEST__INIT;
    Draft__Registry__V1__KindsResponse *all;
    struct chassis_error err = {0};
    ask.stale = true;
    if (DCTL_CALL(d, history_kinds, &briefly, &ask, &all, &err) != 0) {
        return;
    }
    for (size_t i = 0; i < all->n_kinds && chassis_os_monotonic_ns() < until_ns; i++) {
        Google__Protobuf__Any kind = GOOGLE__PROTOBUF__ANY__INIT;
        get_request req = CORE__REGISTRY__KEY_VALUE__V1__GET_REQUEST__INIT;
        get_response *res;
        kind.type_url = all->kinds[i]->type_url;
        req.key = key;
        req.value = &kind;
        req.stale = true;
        if (all->kinds[i]->records != 0 && strcmp(kind.type_url, type_url) != 0 &&
            DCTL_CALL(d, key_value_get, &briefly, &req, &res, &err) == 0) {
            dctl_printf(d->err, "dctl: '%s' is also the key of a separate record with --type %s\n",
                        key, dctl_type_name(kind.type_url));
        }
    }
}

static bool is_type_given(struct dctl *d)
{
    return dctl_flag(d, "type") || dctl_flag(d, "bytes");
}

static int set(struct dctl *d, char *key, const char *argument, bool raw, const uint64_t *expected,
               struct chassis_error *err)
{
    struct chassis_view text;
    set_request req = CORE__REGISTRY__KEY_VALUE__V1__SET_REQUEST__INIT;
    set_response *res;
    if (dctl_read_input(d, argument, &text, err) != 0 ||
        (raw ? dctl_value_of_content : dctl_value_parse)(d, text, &req.value, err) != 0) {
        dctl_fail(d, err);
        return DCTL_USAGE;
    }
    req.key = key;
    req.lease = dctl_field(d, "lease");
    if (expected != NULL) {
        req._expected_revision_case =
            CORE__REGISTRY__KEY_VALUE__V1__SET_REQUEST___EXPECTED_REVISION_EXPECTED_REVISION;
        req.expected_revision = *expected;
    }
    int rc = DCTL_CALL(d, key_value_set, dctl_request_id(d), &req, &res, err);
    if (rc != 0) {
        return rc;
    }
    if (!is_type_given(d) || (res->meta != NULL && res->meta->version == 1)) {
        note_other_types(d, key, req.value->type_url);
    }
    dctl_kv_check_site_record(d, key, req.value->type_url);
    return written(d, res->key, res->meta);
}

static int cmd_set(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    uint64_t expected = dctl_number(d, "expect", 0);
    return set(d, argv[0], argv[1], dctl_flag(d, "raw"), dctl_flag(d, "expect") ? &expected : NULL,
               err);
}

static int cmd_cas(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    uint64_t expected;
    if (dctl_parse_number(argv[1], &expected) != 0) {
        return dctl_usage(d, "REVISION is a number, not '%s'", argv[1]);
    }
    return set(d, argv[0], argv[2], false, &expected, err);
}

/* Prints only the value: a message as JSON, a text unchanged or escaped for a terminal. */
static void print_value(struct dctl *d, const struct dctl_node *value)
{
    struct chassis_buf text = {0};
    if (value->kind != DCTL_TEXT) {
        dctl_write_json(value, 0, &text);
    } else if (d->terminal) {
        dctl_write_plain(value->text, true, &text);
    } else {
        chassis_buf_append_view(&text, value->text);
    }
    chassis_buf_append_byte(&text, '\n');
    fwrite(text.data, 1, text.len, d->out);
    chassis_buf_fini(&text);
}

static int cmd_get(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    get_request req = CORE__REGISTRY__KEY_VALUE__V1__GET_REQUEST__INIT;
    get_response *res = NULL;
    req.key = argv[0];
    req.stale = dctl_flag(d, "stale");
    req.at_revision = dctl_number(d, "at", 0);
    CHASSIS_TRY(dctl_kind(d, &req.value, err));
    int rc = DCTL_READ(d, key_value_get, &req, &res, err);
    if (rc == CHASSIS_NOT_FOUND || (rc == 0 && !is_type_given(d))) {
        note_other_types(d, argv[0], req.value->type_url);
    }
    if (rc != 0) {
        return rc;
    }
    if (dctl_flag(d, "raw")) {
        struct chassis_view content =
            res->value != NULL ? dctl_any_content(d, res->value) : chassis_view_str("");
        if (content.len != 0) {
            fwrite(content.data, 1, content.len, d->out);
        }
        return DCTL_OK;
    }
    struct dctl_node *record = dctl_map(&d->arena);
    dctl_add_text(&d->arena, record, "key", argv[0]);
    dctl_add_text(&d->arena, record, "type", dctl_type_name(req.value->type_url));
    dctl_add_any(d, record, "value", res->value);
    dctl_kv_add_meta(d, record, res->meta);
    if (d->format == DCTL_TABLE) {
        print_value(d, dctl_find(record, "value"));
    } else {
        dctl_print(d, record, NULL);
    }
    return DCTL_OK;
}

static int cmd_del(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    delete_request req = CORE__REGISTRY__KEY_VALUE__V1__DELETE_REQUEST__INIT;
    delete_response *res;
    if (dctl_flag(d, "prefix")) {
        return dctl_kv_delete_prefix(d, argv[0], err);
    }
    req.key = argv[0];
    if (dctl_flag(d, "expect")) {
        req._expected_revision_case =
            CORE__REGISTRY__KEY_VALUE__V1__DELETE_REQUEST___EXPECTED_REVISION_EXPECTED_REVISION;
        req.expected_revision = dctl_number(d, "expect", 0);
    }
    CHASSIS_TRY(dctl_kind(d, &req.value, err));
    int rc = DCTL_CALL(d, key_value_delete, dctl_request_id(d), &req, &res, err);
    if (rc == CHASSIS_NOT_FOUND) {
        note_other_types(d, argv[0], req.value->type_url);
    }
    return rc != 0 ? rc : written(d, res->key, res->meta);
}

static const kv_meta *meta_of(const list_response *res, const char *key)
{
    for (size_t i = 0; i < res->n_metas; i++) {
        if (strcmp(res->metas[i]->key, key) == 0) {
            return res->metas[i]->value;
        }
    }
    return NULL;
}

static int by_key(const void *a, const void *b)
{
    const Core__Registry__KeyValue__V1__ListResponse__ValuesEntry *const *x = a, *const *y = b;
    return strcmp((*x)->key, (*y)->key);
}

static void add_page(struct dctl *d, struct dctl_node *list, list_response *res, const char *type)
{
    bool keys = dctl_flag(d, "keys");
    if (res->n_values != 0) {
        qsort(res->values, res->n_values, sizeof res->values[0], by_key);
    }
    for (size_t i = 0; i < res->n_values; i++) {
        struct dctl_node *record = dctl_add(list, NULL, dctl_map(&d->arena));
        dctl_add_text(&d->arena, record, "key", res->values[i]->key);
        if (!keys) {
            dctl_add_text(&d->arena, record, "type", type);
            dctl_add_any(d, record, "value", res->values[i]->value);
            dctl_kv_add_meta(d, record, meta_of(res, res->values[i]->key));
        }
    }
}

static int cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    list_request req = CORE__REGISTRY__KEY_VALUE__V1__LIST_REQUEST__INIT;
    list_response *res;
    uint64_t left = dctl_number(d, "limit", UINT64_MAX), page = dctl_number(d, "page", LIST_PAGE);
    if (page == 0 || page > UINT32_MAX) {
        return dctl_usage(d, "--page is at least 1");
    }
    req.key_prefix = argc != 0 ? argv[0] : req.key_prefix;
    req.stale = dctl_flag(d, "stale");
    req.at_revision = dctl_number(d, "at", 0);
    if (dctl_kind(d, &req.value, err) != 0 || !dctl_connect(d, &key_value_list_method, err)) {
        return err->code;
    }
    struct dctl_node *list = dctl_list(&d->arena);
    while (left != 0) {
        req.limit = (uint32_t)(left < page ? left : page);
        if (DCTL_READ(d, key_value_list, &req, &res, err) != 0) {
            return err->code;
        }
        add_page(d, list, res, dctl_type_name(req.value->type_url));
        left -= res->n_values < left ? res->n_values : left;
        if (res->next_page_token[0] == '\0') {
            break;
        }
        req.page_token = res->next_page_token;
    }
    return dctl_print_table(d, list, dctl_flag(d, "keys") ? "KEY" : "KEY,REVISION,VALUE");
}

/* clang-format off */
#define AT {"at", 0, DCTL_NUMBER, "REVISION", "As it was at this revision.", NULL, false}
#define LEASE \
    {"lease", 0, DCTL_STRING, "PID", "The record goes when this registered process does.", NULL, \
     false}
#define EXPECT \
    {"expect", 0, DCTL_NUMBER, "REVISION", \
     "Only if the record is at this revision; 0 = does not exist.", NULL, false}
static const struct dctl_option kv_set_options[] = {
    DCTL_TYPE_OPTIONS,
    EXPECT,
    LEASE,
    {"raw", 0, DCTL_FLAG, NULL, "VALUE is what kv get --raw prints: with --type, the encoded message.", NULL, false},
    {0},
};
static const struct dctl_option kv_get_options[] = {
    DCTL_TYPE_OPTIONS,
    DCTL_STALE_OPTION,
    AT,
    {"raw", 0, DCTL_FLAG, NULL, "Exactly what was stored, byte for byte.", NULL, false},
    {0},
};
static const struct dctl_option kv_del_options[] = {
    DCTL_TYPE_OPTIONS,
    EXPECT,
    {"prefix", 0, DCTL_FLAG, NULL, "Delete all records of the type whose keys begin with KEY.", NULL, false},
    {"yes", 0, DCTL_FLAG, NULL, "With --prefix: do not ask.", NULL, false},
    {0},
};
static const struct dctl_option kv_cas_options[] = {DCTL_TYPE_OPTIONS, LEASE, {0}};
static const struct dctl_option kv_list_options[] = {
    DCTL_TYPE_OPTIONS,
    DCTL_STALE_OPTION,
    AT,
    {"limit", 'n', DCTL_NUMBER, "COUNT", "At most this many records (all).", NULL, false},
    {"page", 0, DCTL_NUMBER, "COUNT", "Records asked for at a time (500).", NULL, false},
    {"keys", 0, DCTL_FLAG, NULL, "Only the keys.", NULL, false},
    {0},
};

const struct dctl_command dctl_kv_commands[] = {
    {"kv set", "KEY VALUE", "Store a value.",
     "VALUE is text, or with --type the JSON of that message; @FILE reads a file, - standard "
     "input.\n"
     "dctl kv set logo @logo.png --bytes; dctl kv get logo --bytes --raw > logo.png", 2, 2,
     kv_set_options, cmd_set},
    {"kv get", "KEY", "Print a value.",
     "A plain text value is printed alone; a message as JSON. -o json adds revision and time.",
     1, 1, kv_get_options, cmd_get},
    {"kv del", "KEY", "Delete a record, or all with a prefix.",
     "dctl kv del --prefix sessions/\n"
     "With --prefix it counts the records and asks. It deletes them in batches, also on a full disk.\n"
     "After an interruption, run it again. Records that are written meanwhile may be deleted too.",
     1, 1, kv_del_options, cmd_del},
    {"kv list", "[PREFIX]", "List the records of one type.", NULL, 0, 1, kv_list_options,
     cmd_list},
    {0},
};

const struct dctl_command dctl_kv_cas_commands[] = {
    {"kv cas", "KEY REVISION VALUE", "Store a value only if the record is at REVISION.",
     "REVISION 0 means: must not exist. Exit code 1 when it is at another revision.", 3, 3,
     kv_cas_options, cmd_cas},
    {0},
};
/* clang-format on */
