/* dctl kv txn: conditions and operations in words, or a whole TxnRequest as JSON. */
#include <string.h>

#include "cli/connect.h"
#include "kv.h"
#include "proto/new.h"

typedef Core__Registry__KeyValue__V1__TxnRequest txn_request;
typedef Core__Registry__KeyValue__V1__TxnResponse txn_response;
typedef Core__Registry__KeyValue__V1__Compare compare;
typedef Core__Registry__KeyValue__V1__Op op;
typedef Core__Registry__KeyValue__V1__OpResult op_result;

enum { OPS_MAX = 128 };

/* Cut the next word off `*text`; the empty string at the end. */
static char *next_word(char **text)
{
    *text += strspn(*text, " ");
    char *word = *text;
    *text += strcspn(word, " ");
    if (**text != '\0') {
        *(*text)++ = '\0';
    }
    return word;
}

static int parse_condition(struct dctl *d, const char *text, compare **ret_compare,
                           struct chassis_error *err)
{
    char *rest = chassis_arena_strdup(&d->arena, text);
    char *key = next_word(&rest), *what = next_word(&rest);
    uint64_t n = 0;
    compare *c = chassis_arena_zalloc(&d->arena, sizeof *c);
    core__registry__key_value__v1__compare__init(c);
    int rc = dctl_kind(d, &c->kind, err);
    if (rc != 0) {
        return rc;
    }
    c->key = key;
    bool number = rest[0] != '\0' && dctl_parse_number(rest, &n) == 0;
    if ((strcmp(what, "exists") == 0 || strcmp(what, "missing") == 0) && rest[0] == '\0') {
        c->target_case = CORE__REGISTRY__KEY_VALUE__V1__COMPARE__TARGET_EXISTS;
        c->exists = what[0] == 'e';
    } else if (strcmp(what, "revision") == 0 && number) {
        c->target_case = CORE__REGISTRY__KEY_VALUE__V1__COMPARE__TARGET_REVISION;
        c->revision = n;
    } else if (strcmp(what, "version") == 0 && number) {
        c->target_case = CORE__REGISTRY__KEY_VALUE__V1__COMPARE__TARGET_VERSION;
        c->version = n;
    } else if (strcmp(what, "value") == 0) {
        c->target_case = CORE__REGISTRY__KEY_VALUE__V1__COMPARE__TARGET_VALUE;
        rc = dctl_value_parse(d, chassis_view_str(rest), &c->value, err);
    } else {
        rc = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                               "'%s' is no condition: KEY exists, KEY missing, KEY revision N, "
                               "KEY version N or KEY value TEXT",
                               text);
    }
    if (rc == 0) {
        *ret_compare = c;
    }
    return rc;
}

static int parse_operation(struct dctl *d, const char *text, op **ret_op, struct chassis_error *err)
{
    char *rest = chassis_arena_strdup(&d->arena, text);
    char *verb = next_word(&rest), *key = next_word(&rest);
    struct chassis_arena *a = &d->arena;
    op *o = chassis_message_new(a, &core__registry__key_value__v1__op__descriptor);
    *ret_op = o;
    if (strcmp(verb, "set") == 0 && key[0] != '\0') {
        struct chassis_view value;
        o->op_case = CORE__REGISTRY__KEY_VALUE__V1__OP__OP_SET;
        o->set = chassis_message_new(a, &core__registry__key_value__v1__set_request__descriptor);
        o->set->key = key;
        int rc = dctl_read_input(d, rest, &value, err);
        return rc != 0 ? rc : dctl_value_parse(d, value, &o->set->value, err);
    }
    if (strcmp(verb, "del") == 0 && key[0] != '\0' && rest[0] == '\0') {
        o->op_case = CORE__REGISTRY__KEY_VALUE__V1__OP__OP_DELETE;
        o->delete_ =
            chassis_message_new(a, &core__registry__key_value__v1__delete_request__descriptor);
        o->delete_->key = key;
        return dctl_kind(d, &o->delete_->value, err);
    }
    if (strcmp(verb, "get") == 0 && key[0] != '\0' && rest[0] == '\0') {
        o->op_case = CORE__REGISTRY__KEY_VALUE__V1__OP__OP_GET;
        o->get = chassis_message_new(a, &core__registry__key_value__v1__get_request__descriptor);
        o->get->key = key;
        return dctl_kind(d, &o->get->value, err);
    }
    return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                             "'%s' is no operation: set KEY VALUE, del KEY or get KEY", text);
}

static int parse_operations(struct dctl *d, const char *option, op ***ops, size_t *n,
                            struct chassis_error *err)
{
    char **texts = dctl_fields(d, option, n);
    int rc = 0;
    *ops = chassis_arena_alloc(&d->arena, OPS_MAX * sizeof(op *));
    for (size_t i = 0; rc == 0 && i < *n; i++) {
        rc = parse_operation(d, texts[i], &(*ops)[i], err);
    }
    return rc;
}

/* From --if, --then, --else (at most DCTL_GIVEN_MAX of them, below the limit of 128). */
static int request_of_options(struct dctl *d, txn_request *req, struct chassis_error *err)
{
    _Static_assert((int)DCTL_GIVEN_MAX <= (int)OPS_MAX, "the arrays hold every option");
    req->compare = chassis_arena_alloc(&d->arena, OPS_MAX * sizeof(compare *));
    char **conditions = dctl_fields(d, "if", &req->n_compare);
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < req->n_compare; i++) {
        rc = parse_condition(d, conditions[i], &req->compare[i], err);
    }
    rc = rc != 0 ? rc : parse_operations(d, "then", &req->success, &req->n_success, err);
    rc = rc != 0 ? rc : parse_operations(d, "else", &req->failure, &req->n_failure, err);
    if (rc == 0 && req->n_success + req->n_failure == 0) {
        rc = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                               "nothing to do: give --then, --else or --file");
    }
    return rc;
}

static int request_of_file(struct dctl *d, const char *file, void **ret_req,
                           struct chassis_error *err)
{
    struct chassis_view json;
    int rc = dctl_read_text(d, dctl_file_input(d, file), &json, err);
    if (rc == 0 && dctl_message_parse(d, &core__registry__key_value__v1__txn_request__descriptor,
                                      json, ret_req, err) != 0) {
        return chassis_error_wrap(err, "%s", file);
    }
    return rc;
}

static void add_result(struct dctl *d, struct dctl_node *list, const op_result *result)
{
    struct dctl_node *row = dctl_add(list, NULL, dctl_map(&d->arena));
    switch (result->result_case) {
    case CORE__REGISTRY__KEY_VALUE__V1__OP_RESULT__RESULT_SET:
        dctl_add_text(&d->arena, row, "op", "set");
        dctl_add_text(&d->arena, row, "key", result->set->key);
        dctl_kv_add_meta(d, row, result->set->meta);
        break;
    case CORE__REGISTRY__KEY_VALUE__V1__OP_RESULT__RESULT_DELETE:
        dctl_add_text(&d->arena, row, "op", "del");
        dctl_add_text(&d->arena, row, "key", result->delete_->key);
        dctl_kv_add_meta(d, row, result->delete_->meta);
        break;
    case CORE__REGISTRY__KEY_VALUE__V1__OP_RESULT__RESULT_GET:
        dctl_add_text(&d->arena, row, "op", "get");
        dctl_add_any(d, row, "value", result->get->value);
        dctl_kv_add_meta(d, row, result->get->meta);
        break;
    case CORE__REGISTRY__KEY_VALUE__V1__OP_RESULT__RESULT__NOT_SET:
    default:
        dctl_add_text(&d->arena, row, "op", "unknown");
        break;
    }
}

static int cmd_txn(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    txn_request built = CORE__REGISTRY__KEY_VALUE__V1__TXN_REQUEST__INIT;
    void *req = &built;
    txn_response *res;
    const char *file = dctl_string(d, "file");
    int rc =
        file != NULL ? request_of_file(d, file, &req, err) : request_of_options(d, &built, err);
    if (rc != 0) {
        dctl_fail(d, err);
        return DCTL_USAGE;
    }
    if (DCTL_CALL(d, key_value_txn, dctl_request_id(d), req, &res, err) != 0) {
        return err->code;
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_bool(&d->arena, map, "succeeded", res->succeeded);
    dctl_add_u64(&d->arena, map, "revision", res->revision);
    struct dctl_node *results = dctl_add(map, "results", dctl_list(&d->arena));
    for (size_t i = 0; i < res->n_results; i++) {
        add_result(d, results, res->results[i]);
    }
    if (d->format != DCTL_TABLE) {
        return dctl_print(d, map, NULL);
    }
    dctl_printf(d->out, "%s, revision %llu\n",
                res->succeeded ? "conditions held" : "conditions did not hold",
                (unsigned long long)res->revision);
    if (results->first != NULL) {
        dctl_print_table(d, results, "OP,KEY,REVISION,VALUE");
    }
    return DCTL_OK;
}

/* clang-format off */
static const struct dctl_option kv_txn_options[] = {
    DCTL_TYPE_OPTIONS,
    {"if", 0, DCTL_STRING, "CONDITION",
     "'KEY exists', 'KEY missing', 'KEY revision N', 'KEY version N' or 'KEY value TEXT'.",
     NULL, true},
    {"then", 0, DCTL_STRING, "OPERATION", "'set KEY VALUE', 'del KEY' or 'get KEY'.", NULL,
     true},
    {"else", 0, DCTL_STRING, "OPERATION", "The same, done when a condition does not hold.",
     NULL, true},
    {"file", 'f', DCTL_FILE, "FILE", "A TxnRequest as JSON instead; - = standard input.", NULL,
     false},
    {0},
};

const struct dctl_command dctl_kv_txn_commands[] = {
    {"kv txn", "", "Several operations at one revision, under conditions.",
     "dctl kv txn --if 'a exists' --then 'set b 2' --then 'del a' --else 'get a'\n"
     "The exit code is 0 whichever branch was taken; -o json tells which.", 0, 0,
     kv_txn_options, cmd_txn},
    {0},
};
/* clang-format on */
