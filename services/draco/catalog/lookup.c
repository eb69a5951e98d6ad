/* Reading the catalog. */
#include <stdlib.h>

#include "draco/catalog/model.h"
#include "draco/tables/tables.h"

const struct replica_table draco_extensions = {DRACO_TABLE_EXTENSIONS, "extensions",
                                               .layout = &draco_extension_layout};
const struct replica_table draco_versions = {DRACO_TABLE_VERSIONS, "versions",
                                             .layout = &draco_version_layout};
const struct replica_table draco_names = {DRACO_TABLE_NAMES, "names",
                                          .layout = &replica_counter_layout};

struct chassis_view draco_version_key(struct replica_key *key, struct chassis_view extension_id,
                                      struct chassis_view id)
{
    key->len = 0;
    replica_key_append(key, extension_id.data, extension_id.len);
    replica_key_append(key, id.data, id.len);
    return replica_key_view(key);
}

struct chassis_view draco_name_key(struct replica_key *key, struct chassis_view name,
                                   struct chassis_view id)
{
    draco_version_key(key, name, chassis_view("", 1));
    replica_key_append(key, id.data, id.len);
    return replica_key_view(key);
}

int draco_no_extension(struct chassis_view id, struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_NOT_FOUND, "[E103]: extension '%.*s' does not exist",
                             DRACO_SHOWN(id));
}

int draco_catalog_extension(struct chassis_txn *txn, struct chassis_view id,
                            struct chassis_arena *arena, struct draco_extension *ret_extension,
                            struct chassis_error *err)
{
    int r = replica_store_get(txn, &draco_extensions, id, arena, ret_extension, err);
    return r == CHASSIS_NOT_FOUND ? draco_no_extension(id, err) : r;
}

int draco_catalog_named(struct chassis_txn *txn, struct chassis_view key,
                        struct chassis_arena *arena, struct draco_extension *ret_extension,
                        struct chassis_error *err)
{
    size_t from = key.len > DRACO_UUID_LEN ? key.len - DRACO_UUID_LEN : 0;
    return draco_catalog_extension(txn, chassis_view(key.data + from, key.len - from), arena,
                                   ret_extension, err);
}

int draco_catalog_version(struct chassis_txn *txn, struct chassis_view extension_id,
                          struct chassis_view id, struct chassis_arena *arena,
                          struct draco_version *ret_version, struct chassis_error *err)
{
    struct replica_key key;
    int r = replica_store_get(txn, &draco_versions, draco_version_key(&key, extension_id, id),
                              arena, ret_version, err);
    return r == CHASSIS_NOT_FOUND
               ? chassis_error_set(err, r, "[E105]: version '%.*s' does not exist", DRACO_SHOWN(id))
               : r;
}

static int newest_first(const void *a, const void *b)
{
    const struct draco_version *x = a, *y = b;
    return draco_version_compare(y->version, x->version);
}

int draco_catalog_versions(struct chassis_txn *txn, struct chassis_view extension_id,
                           struct chassis_arena *arena, struct record_list *ret_versions,
                           struct chassis_error *err)
{
    struct chassis_buf all = {0};
    struct draco_version version = {0};
    struct replica_scan s = replica_scan_begin(txn, &draco_versions, extension_id);
    int r = 0;
    for (; r == 0 && s.more && chassis_view_starts_with(s.key, extension_id);
         replica_scan_next(&s)) {
        r = replica_store_decode(s.table, s.key, s.value, arena, &version, err);
        chassis_buf_append(&all, &version, sizeof version);
    }
    r = replica_scan_end(&s, r, err);
    void *items = chassis_arena_strndup(arena, all.data, all.len);
    if (r == 0 && items == NULL) {
        r = chassis_error_code(err, CHASSIS_RESOURCE_EXHAUSTED, "list the versions");
    } else if (r == 0) {
        qsort(items, all.len / sizeof version, sizeof version, newest_first);
        *ret_versions = (struct record_list){items, all.len / sizeof version};
    }
    chassis_buf_fini(&all);
    return r;
}

int draco_catalog_check_owner(const struct draco_extension *extension, struct chassis_view owner,
                              struct chassis_error *err)
{
    return owner.len == 0 || chassis_view_eq(owner, extension->tenant)
               ? 0
               : chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                                   "extension '%.*s' belongs to another tenant",
                                   DRACO_SHOWN(extension->name));
}

/* ---- what an execution is asked for ---- */

static void check_version(const struct draco_wanted *wanted, struct draco_target *t,
                          struct chassis_error *all)
{
    struct chassis_view name =
        wanted->profile_name.len != 0 ? wanted->profile_name : chassis_view_str("default");
    const struct draco_profile *profile = draco_profile_find(t->version.profiles, name);
    if (!t->version.is_active) {
        draco_mistake(all, CHASSIS_FAILED_PRECONDITION, "[E106]: version '%.*s' is inactive",
                      DRACO_SHOWN(t->version.id));
    }
    if (wanted->validate_only && !t->version.supports_validation) {
        draco_mistake(all, CHASSIS_FAILED_PRECONDITION,
                      "[E107]: this version does not support 'validateOnly'");
    }
    if (profile == NULL) {
        draco_mistake(all, CHASSIS_NOT_FOUND, "[E108]: profile '%.*s' does not exist",
                      DRACO_SHOWN(name));
        return;
    }
    t->profile = *profile;
    if ((profile->priorities & t->priority) != t->priority) {
        draco_mistake(all, CHASSIS_FAILED_PRECONDITION,
                      "[E109]: profile '%.*s' does not support the priority %s", DRACO_SHOWN(name),
                      draco_priority_name(t->priority));
    }
}

int draco_catalog_target(struct chassis_txn *txn, const struct draco_wanted *wanted,
                         struct chassis_arena *arena, struct draco_target *ret_target,
                         struct chassis_error *err)
{
    struct draco_target t = {.priority = draco_priority_parse(wanted->priority)};
    struct chassis_error all = {0}, why;
    bool has_extension = draco_is_uuid(wanted->extension_id);
    bool has_version = draco_is_uuid(wanted->version_id);
    if (!has_extension) {
        draco_mistake(&all, CHASSIS_INVALID_ARGUMENT, "[E100]: 'extensionId' must be a UUID");
    }
    if (!has_version) {
        draco_mistake(&all, CHASSIS_INVALID_ARGUMENT,
                      "[E101]: 'extensionVersionId' must be a UUID");
    }
    if (t.priority == 0) {
        draco_mistake(&all, CHASSIS_INVALID_ARGUMENT,
                      "[E102]: 'priority' must be Low, Normal or High");
    }
    int r = has_extension
                ? draco_catalog_extension(txn, wanted->extension_id, arena, &t.extension, &why)
                : 0;
    if (has_extension && r == 0) {
        if (!t.extension.is_active) {
            draco_mistake(&all, CHASSIS_FAILED_PRECONDITION, "[E104]: extension '%.*s' is inactive",
                          DRACO_SHOWN(t.extension.id));
        }
        if (has_version && (r = draco_catalog_version(txn, t.extension.id, wanted->version_id,
                                                      arena, &t.version, &why)) == 0) {
            check_version(wanted, &t, &all);
        }
    }
    if (r == CHASSIS_NOT_FOUND) {
        draco_mistake(&all, r, "%s", why.text);
    } else if (r != 0) {
        all = why;
    }
    if (all.code != 0) {
        return chassis_error_set(err, all.code, "%s", all.text);
    }
    *ret_target = t;
    return 0;
}
