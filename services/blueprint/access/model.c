#include "model.h"

#include <stdio.h>
#include <stdlib.h>

#include "../key_value/model.h"
#include "base/assert.h"
#include "base/hash.h"
#include "base/wire.h"

static bool all_nodes_know(const struct replica_change *change, enum access_right right)
{
    return right != ACCESS_EXPOSE_SERVICES || change->version >= BP_VERSION_EXPOSE;
}

/* ---- denials ---- */

bool bp_denial_read(struct chassis_view encoded, struct bp_denial *ret_denial)
{
    struct chassis_reader reader = chassis_reader(encoded);
    struct bp_denial d = {0};
    for (struct wire_field f; wire_read(&reader, &f);) {
        d.caller = f.number == 1 ? f.bytes : d.caller;
        d.right = f.number == 2 && f.value < ACCESS_RIGHTS ? (enum access_right)f.value : d.right;
        d.pattern = f.number == 3 ? f.bytes : d.pattern;
        d.type = f.number == 4 ? f.bytes : d.type;
    }
    *ret_denial = d;
    return !reader.bad && access_check_caller(d.caller, NULL) == 0 &&
           access_check_permission(d.right, d.pattern, d.type, NULL) == 0;
}

struct chassis_view bp_denial_directory(const struct bp_denial *d)
{
    size_t len = d->right <= ACCESS_WRITE_RECORDS ? d->pattern.len : 0;
    while (len != 0 && d->pattern.data[len - 1] != '/') {
        len--;
    }
    return chassis_view(d->pattern.data, len);
}

static bool is_allowed(const struct access_rules *rules, const struct bp_denial *d)
{
    struct access_need need = access_need_of_pattern(d->right, d->pattern, d->type);
    return rules != NULL &&
           access_allows(rules, &(struct access_caller){&d->caller, 1, true}, &need);
}

static int each_denial(struct chassis_txn *txn,
                       int (*each)(const struct bp_kv_version *v, void *data), void *data,
                       struct chassis_error *err)
{
    const struct bp_kv_range range = {.kind = chassis_view_str(BP_DENIAL_KIND)};
    return bp_kv_list(txn, &range, each, data, err);
}

struct pruning {
    const struct access_rules *rules; /* NULL: all go */
    struct chassis_buf keys;          /* blocks */
};

static int choose(const struct bp_kv_version *v, void *data)
{
    struct pruning *p = data;
    struct bp_denial d;
    if (p->rules == NULL || !bp_denial_read(v->value, &d) || is_allowed(p->rules, &d)) {
        chassis_buf_append_block(&p->keys, v->key);
    }
    return 0;
}

static void prune(struct replica_change *change, const struct access_rules *rules)
{
    struct pruning p = {.rules = rules};
    struct chassis_error err = {0};
    if (each_denial(change->txn, choose, &p, &err) != 0) {
        replica_change_damaged("list the denials: %s", err.text);
    }
    for (struct chassis_reader r = chassis_reader(chassis_buf_view(&p.keys));
         chassis_reader_left(&r) != 0;) {
        bp_kv_run(change, &(struct bp_kv_op){.type = BP_KV_OP_DELETE,
                                             .kind = chassis_view_str(BP_DENIAL_KIND),
                                             .key = chassis_read_block(&r)});
    }
    chassis_buf_fini(&p.keys);
}

static int add_key(const struct bp_kv_version *v, void *data)
{
    struct bp_denial_keys *keys = data;
    if (v->key.len == BP_DENIAL_KEY_LEN && keys->n < BP_DENIALS_MAX) {
        memcpy(keys->items[keys->n++], v->key.data, BP_DENIAL_KEY_LEN);
    }
    return 0;
}

int bp_denial_keys_read(struct chassis_txn *txn, struct bp_denial_keys *ret_keys,
                        struct chassis_error *err)
{
    ret_keys->items = chassis_base_alloc(BP_DENIALS_MAX * sizeof *ret_keys->items);
    ret_keys->n = 0;
    return each_denial(txn, add_key, ret_keys, err);
}

void bp_denial_keys_fini(struct bp_denial_keys *keys)
{
    free(keys->items);
}

/* How many keys have the same bytes as `key` in [from, to). */
static size_t count(const struct bp_denial_keys *keys, const char *key, size_t from, size_t to)
{
    size_t n = 0;
    for (size_t i = 0; i < keys->n; i++) {
        n += memcmp(keys->items[i] + from, key + from, to - from) == 0;
    }
    return n;
}

static bool has_room(const struct bp_denial_keys *keys, const char *key)
{
    return keys->n < BP_DENIALS_MAX &&
           count(keys, key, 0, BP_DENIAL_CALLER_LEN) < BP_DENIALS_OF_CALLER_MAX &&
           count(keys, key, BP_DENIAL_CALLER_LEN, BP_DENIAL_KEY_LEN) <
               BP_DENIALS_OF_PERMISSION_MAX &&
           count(keys, key, BP_DENIAL_CALLER_LEN, BP_DENIAL_DIRECTORY_LEN) <
               BP_DENIALS_OF_RIGHT_MAX;
}

bool bp_denials_are_full(const struct bp_denial_keys *keys)
{
    size_t i = 0;
    while (i < keys->n && has_room(keys, keys->items[i])) {
        i++;
    }
    return i < keys->n;
}

static unsigned long long hash_of(struct chassis_view text)
{
    return chassis_fnv1a(text.data, text.len);
}

/* Whether a reported denial is to be added. */
static bool is_news(const struct bp_denial_keys *keys, const struct access_rules *rules,
                    struct chassis_view encoded, struct bp_denial *d,
                    char key[BP_DENIAL_KEY_LEN + 1])
{
    if (rules == NULL || !bp_denial_read(encoded, d) || is_allowed(rules, d)) {
        return false;
    }
    struct chassis_view directory = bp_denial_directory(d);
    snprintf(key, BP_DENIAL_KEY_LEN + 1, "%016llx/%016llx/%016llx", hash_of(d->caller),
             hash_of(directory) * 31 + hash_of(d->type) * 17 + d->right, hash_of(d->pattern));
    return count(keys, key, 0, BP_DENIAL_KEY_LEN) == 0 && has_room(keys, key) &&
           (directory.len == 0 ||
            count(keys, key, 0, BP_DENIAL_DIRECTORY_LEN) < BP_DENIALS_OF_DIRECTORY_MAX);
}

bool bp_denials_have_news(const struct bp_denial_keys *keys, const struct access_rules *rules,
                          struct chassis_view report)
{
    struct chassis_reader reader = chassis_reader(report);
    char key[BP_DENIAL_KEY_LEN + 1];
    struct bp_denial d;
    for (struct wire_field f; wire_read(&reader, &f);) {
        if (is_news(keys, rules, f.bytes, &d, key)) {
            return true;
        }
    }
    return false;
}

static int remember(struct replica_change *change, const struct bp_denial *d, const char *key)
{
    struct chassis_buf value = {0};
    wire_append_bytes(&value, 1, d->caller);
    wire_append_varint(&value, 2, d->right);
    wire_append_bytes(&value, 3, d->pattern);
    wire_append_bytes(&value, 4, d->type);
    int r = bp_kv_run(change, &(struct bp_kv_op){.type = BP_KV_OP_SET,
                                                 .kind = chassis_view_str(BP_DENIAL_KIND),
                                                 .key = chassis_view_str(key),
                                                 .value = chassis_buf_view(&value)});
    chassis_buf_fini(&value);
    return r;
}

static int apply_denials(struct replica_change *change, const void *command)
{
    const struct bp_access_denials *c = command;
    change->actor = c->actor;
    if (c->clear) {
        prune(change, NULL);
    }
    const struct access_rules *rules = bp_rules_of(change);
    struct chassis_reader reader = chassis_reader(c->report);
    struct bp_denial_keys keys;
    struct chassis_error err = {0};
    if (bp_denial_keys_read(change->txn, &keys, &err) != 0) {
        replica_change_damaged("list the denials: %s", err.text);
    }
    int r = 0; /* a refusal: there is no room for the kind, so nothing was written */
    for (struct wire_field f; r == 0 && wire_read(&reader, &f);) {
        char key[BP_DENIAL_KEY_LEN + 1];
        struct bp_denial d;
        if (is_news(&keys, rules, f.bytes, &d, key) && all_nodes_know(change, d.right)) {
            r = remember(change, &d, key);
            memcpy(keys.items[keys.n++], key, BP_DENIAL_KEY_LEN);
        }
    }
    bp_denial_keys_fini(&keys);
    return r != 0 ? r : replica_change_reply(change, &(struct bp_access_result){change->revision});
}

/* ---- the rules ---- */

static int store(struct replica_change *change, struct chassis_view encoded)
{
    struct chassis_view present;
    struct chassis_error err = {0};
    struct bp_access_result result;
    if (bp_rules_get(change->txn, &present, &result.revision, &err) != 0) {
        replica_change_damaged("read the access rules: %s", err.text);
    }
    if (result.revision == 0 || !chassis_view_eq(present, encoded)) {
        int r = bp_rules_put(change, encoded);
        if (r != 0) {
            return r;
        }
        prune(change, bp_rules_of(change));
        result.revision = change->revision;
    }
    return replica_change_reply(change, &result);
}

/* Marks the rights that some node does not know as unknown, so that all nodes refuse them alike. */
static void mask_newer_rights(const struct replica_change *change, struct access_rules *rules)
{
    for (size_t i = 0; i < rules->n_permissions; i++) {
        if (!all_nodes_know(change, rules->permissions[i].right)) {
            rules->permissions[i].right = ACCESS_RIGHTS;
        }
    }
}

static int apply_change(struct replica_change *change, const void *command)
{
    static const struct access_rules none;
    const struct bp_access_change *c = command;
    const struct access_rules *rules = bp_rules_of(change);
    struct access_rules *add = NULL, *remove = NULL;
    struct chassis_error err = {0};
    struct chassis_buf changed = {0};
    change->actor = c->actor;
    rules = rules != NULL ? rules : &none;
    int r = access_rules_parse(c->add, &add, &err);
    r = r == 0 ? access_rules_parse(c->remove, &remove, &err) : r;
    if (r == 0) {
        mask_newer_rights(change, add);
        mask_newer_rights(change, remove);
        add->mode = c->sets_mode ? add->mode : rules->mode;
        r = access_rules_change(rules, add, remove, &changed, &err);
    }
    r = r == 0 ? store(change, chassis_buf_view(&changed))
               : replica_change_refuse(change, r, "%s", err.text);
    access_rules_free(add);
    access_rules_free(remove);
    chassis_buf_fini(&changed);
    return r;
}

/* A right can be taken away, and the rules switched off, also when the store is nearly full. */
static enum chassis_frees change_frees(const void *command)
{
    const struct bp_access_change *c = command;
    return c->sets_mode || c->remove.len != 0 ? CHASSIS_FREES_LATER : CHASSIS_FREES_NOTHING;
}

const struct replica_command bp_access_commands[] = {
    {&bp_access_change_layout, apply_change, &bp_access_result_layout, .frees = change_frees,
     .reply_on_worker = true},
    {&bp_access_denials_layout, apply_denials, &bp_access_result_layout, .idempotent = true},
    {0},
};
