#include "draco/executions/files.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/bytes.h"

enum { MARK_SIZE = DRACO_USER_MAX + 16 };

static struct chassis_view object_key(struct replica_key *key, const struct draco_id *id,
                                      const struct draco_file *object)
{
    key->len = 0;
    replica_key_append(key, id->key, sizeof id->key);
    replica_key_append(key, object->output ? "o" : "i", 1);
    replica_key_append_be32(key, object->attempt);
    replica_key_append(key, object->name.data, object->name.len);
    return replica_key_view(key);
}

static struct chassis_view number_key(struct replica_key *key, uint64_t number)
{
    key->len = 0;
    replica_key_append_be64(key, number);
    return replica_key_view(key);
}

static bool belongs_to(struct chassis_view key, const struct draco_id *id)
{
    return key.len > sizeof id->key && memcmp(key.data, id->key, sizeof id->key) == 0;
}

static const char *mark_of(struct chassis_view node, char mark[MARK_SIZE])
{
    snprintf(mark, MARK_SIZE, "taken over %.*s", CHASSIS_VIEW_ARG(node));
    return mark;
}

int draco_check_writable(const struct draco_summary *e, bool output, uint32_t attempt,
                         struct chassis_error *err)
{
    if (!output && e->status != DRACO_PENDING) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "[E115]: the execution does not wait for inputs");
    }
    if (output && (!draco_is_running(e->status) || e->attempt != attempt)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "[E116]: attempt %" PRIu32 " is over", attempt);
    }
    return 0;
}

/* --- reading --- */

static int read_number(struct chassis_txn *txn, uint64_t number, struct draco_file *ret_file,
                       struct chassis_error *err)
{
    struct replica_key key;
    int r = replica_store_get(txn, &draco_files, number_key(&key, number), NULL, ret_file, err);
    ret_file->number = number;
    return r;
}

int draco_read_file(struct chassis_txn *txn, const struct draco_file *object,
                    struct draco_file *ret_file, struct chassis_error *err)
{
    struct draco_id id;
    struct replica_key key;
    struct replica_counter number;
    if (!draco_id_parse(object->execution_id, &id)) {
        return draco_no_execution(object->execution_id, err);
    }
    int r = replica_store_get(txn, &draco_object_files, object_key(&key, &id, object), NULL,
                              &number, err);
    return r == 0 ? read_number(txn, number.value, ret_file, err) : r;
}

int draco_read_file_from(struct chassis_txn *txn, uint64_t number, struct draco_file *ret_file,
                         struct chassis_error *err)
{
    struct replica_key key;
    struct replica_scan s = replica_scan_begin(txn, &draco_files, number_key(&key, number));
    int r = s.more ? replica_store_decode(s.table, s.key, s.value, NULL, ret_file, err) : 0;
    if (r == 0 && s.more) {
        ret_file->number = chassis_get_be64(s.key.data);
    }
    r = replica_scan_end(&s, r, err);
    return r == 0 && !s.more ? CHASSIS_NOT_FOUND : r;
}

int draco_read_file_uuids(struct chassis_txn *txn, const struct draco_id *id,
                          struct chassis_buf *out, struct chassis_error *err)
{
    struct replica_scan s = replica_scan_begin(txn, &draco_object_files, draco_id_key(id));
    int r = 0;
    for (; r == 0 && s.more && belongs_to(s.key, id); replica_scan_next(&s)) {
        struct replica_counter number;
        struct draco_file file;
        r = replica_store_decode(s.table, s.key, s.value, NULL, &number, err);
        r = r == 0 ? read_number(txn, number.value, &file, err) : r;
        if (r == 0) {
            chassis_buf_append_view(out, file.uuid);
        }
    }
    return replica_scan_end(&s, r, err);
}

bool draco_is_taken_over(struct chassis_txn *txn, struct chassis_view node)
{
    char mark[MARK_SIZE];
    uint64_t value = 0;
    return replica_store_counter(txn, &draco_meta, mark_of(node, mark), &value, NULL) == 0 &&
           value != 0;
}

/* --- writing --- */

void draco_files_remove(struct replica_change *change, const struct draco_id *id)
{
    struct replica_key object, key;
    struct replica_counter number;
    while (replica_change_seek(change, &draco_object_files, draco_id_key(id), &object) &&
           belongs_to(replica_key_view(&object), id) &&
           replica_change_get(change, &draco_object_files, replica_key_view(&object), false,
                              &number)) {
        replica_change_del(change, &draco_files, number_key(&key, number.value));
        replica_change_del(change, &draco_object_files, replica_key_view(&object));
    }
}

static int check_store(struct replica_change *change, const struct draco_store_file *c,
                       struct draco_id *ret_id, struct chassis_error *err)
{
    const struct draco_file *file = &c->file;
    struct draco_execution e;
    if (file->uuid.len != DRACO_UUID_LEN || file->sha256.len != DRACO_HASH_LEN) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "a file needs a UUID and a hash");
    }
    if (!draco_id_parse(file->execution_id, ret_id) ||
        !replica_change_get(change, &draco_executions, draco_id_key(ret_id), false, &e) ||
        !chassis_view_eq(e.now.id, file->execution_id)) {
        return draco_no_execution(file->execution_id, err);
    }
    return c->taken_over ? 0 : draco_check_writable(&e.now, file->output, file->attempt, err);
}

static int apply_store(struct replica_change *change, const void *command)
{
    const struct draco_store_file *c = command;
    struct draco_file file = c->file, old = {0};
    struct replica_key object, key;
    struct replica_counter number;
    struct chassis_error err = {0};
    struct draco_id id;
    if (check_store(change, c, &id, &err) != 0) {
        return replica_change_refuse(change, err.code, "%s", err.text);
    }
    if (replica_change_get(change, &draco_object_files, object_key(&object, &id, &file), false,
                           &number)) {
        if (c->taken_over) {
            return replica_change_refuse(change, CHASSIS_ALREADY_EXISTS,
                                         "the object has a newer file");
        }
        replica_change_get(change, &draco_files, number_key(&key, number.value), true, &old);
        replica_change_del(change, &draco_files, replica_key_view(&key));
    }
    file.replaced = old.uuid;
    number.value = replica_change_counter(change, DRACO_COUNTER_FILES) + 1;
    replica_change_set_counter(change, DRACO_COUNTER_FILES, number.value);
    replica_change_put(change, &draco_object_files, replica_key_view(&object), &number);
    replica_change_append(change, &draco_files, number_key(&key, number.value), &file);
    return 0;
}

static int apply_taken_over(struct replica_change *change, const void *command)
{
    char mark[MARK_SIZE];
    replica_change_set_counter(change,
                               mark_of(((const struct draco_taken_over *)command)->node, mark), 1);
    return 0;
}

/* In a nearly full store jobs must still be able to end. */
static enum chassis_frees if_output(const void *command)
{
    return ((const struct draco_store_file *)command)->file.output ? CHASSIS_FREES_EVENTUALLY
                                                                   : CHASSIS_FREES_NOTHING;
}

const struct replica_command draco_file_commands[] = {
    {&draco_store_file_layout, apply_store, .frees = if_output},
    {&draco_taken_over_layout, .apply = apply_taken_over},
    {0},
};
