/* Changes of the catalog. Pure. Each command checks everything before its first write. */
#include "draco/catalog/model.h"

#include "draco/tables/tables.h"

#define COUNTER_EXTENSIONS "extensions" /* removed ones included */
#define COUNTER_CLAIMS     "claims"

static int refuse(struct replica_change *change, const struct chassis_error *err)
{
    enum chassis_error_class kind = chassis_status_class(err->code);
    if (kind != CHASSIS_CLASS_CALLER && kind != CHASSIS_CLASS_GONE) {
        replica_change_damaged("%s", err->text); /* only this node would refuse */
    }
    return replica_change_refuse(change, err->code, "%s", err->text);
}

static struct chassis_view encoded(struct replica_change *change,
                                   const struct record_layout *layout, const void *record)
{
    struct chassis_buf bytes = {0};
    record_encode(layout, change->version, record, &bytes);
    return chassis_arena_take(&change->arena, &bytes);
}

static int within(size_t value, size_t limit, const char *what, struct chassis_error *err)
{
    return value <= limit
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "this would make %zu %s, the limit is %zu", value, what, limit);
}

static int check_room(struct replica_change *change, struct record_list stored, size_t added_bytes,
                      struct chassis_error *err)
{
    const struct draco_version *versions = stored.items;
    for (size_t i = 0; i < stored.n; i++) {
        added_bytes += encoded(change, &draco_version_layout, &versions[i]).len;
    }
    return within(added_bytes, DRACO_VERSIONS_BYTES_MAX, "bytes in the versions of one extension",
                  err);
}

static void put_version(struct replica_change *change, const struct draco_version *version)
{
    struct replica_key key;
    replica_change_put(change, &draco_versions,
                       draco_version_key(&key, version->extension_id, version->id), version);
}

static int get_owned(struct replica_change *change, struct chassis_view id,
                     struct chassis_view owner, struct draco_extension *ret_extension,
                     struct chassis_error *err)
{
    int r = draco_catalog_extension(change->txn, id, &change->arena, ret_extension, err);
    return r == 0 ? draco_catalog_check_owner(ret_extension, owner, err) : r;
}

/* ---- publish ---- */

/* For one more active extension. They are counted only when it matters. */
static int check_count(struct replica_change *change, struct chassis_error *err)
{
    uint64_t n = replica_change_counter(change, COUNTER_EXTENSIONS);
    int r = 0;
    if (n >= DRACO_EXTENSIONS_MAX && change->version >= DRACO_VERSION_2) {
        struct replica_scan s =
            replica_scan_begin(change->txn, &draco_extensions, chassis_view(NULL, 0));
        for (n = 0; r == 0 && s.more; replica_scan_next(&s)) {
            struct draco_extension e = {0};
            struct chassis_arena scratch;
            chassis_arena_init(&scratch, NULL, 0, 0);
            r = replica_store_decode(s.table, s.key, s.value, &scratch, &e, err);
            chassis_arena_fini(&scratch);
            n += e.is_active;
        }
        r = replica_scan_end(&s, r, err);
    }
    return r == 0 ? within(n + 1, DRACO_EXTENSIONS_MAX, "extensions", err) : r;
}

static bool revives(const struct replica_change *change, const struct draco_publish *c,
                    const struct draco_extension *old)
{
    return change->version >= DRACO_VERSION_2 && c->mode != DRACO_PUBLISH_VERSIONS &&
           !old->is_active;
}

/* `old` stays zeroed if the extension is new. */
static int find_old(struct replica_change *change, const struct draco_publish *c,
                    struct draco_extension *old, struct chassis_error *err)
{
    bool by_id = c->target.len != 0 || c->mode == DRACO_PUBLISH_VERSIONS;
    int r = by_id ? get_owned(change, c->target, c->owner, old, err)
            : c->mode == DRACO_PUBLISH_CREATE
                ? CHASSIS_NOT_FOUND
                : draco_catalog_find_own(change->txn, c->extension.name, c->extension.tenant,
                                         &change->arena, old, err);
    bool adds = r == 0 ? revives(change, c, old) : r == CHASSIS_NOT_FOUND && !by_id;
    return adds ? check_count(change, err) : r;
}

/* `stored` is sorted, newest first. */
static const struct draco_version *with_number(struct record_list stored,
                                               struct chassis_view number)
{
    const struct draco_version *all = stored.items;
    for (size_t from = 0, to = stored.n; from < to;) {
        size_t middle = (from + to) / 2;
        int order = draco_version_compare(number, all[middle].version);
        if (order == 0) {
            return &all[middle];
        }
        from = order < 0 ? middle + 1 : from;
        to = order < 0 ? to : middle;
    }
    return NULL;
}

/* Fills `versions` with those of the command, as they will be stored. */
static int plan_versions(struct replica_change *change, const struct draco_publish *c,
                         struct chassis_view extension_id, struct draco_version *versions,
                         struct chassis_error *err)
{
    struct record_list stored = {0};
    size_t n_added = 0, added_bytes = 0;
    int r = draco_catalog_versions(change->txn, extension_id, &change->arena, &stored, err);
    for (size_t i = 0; r == 0 && i < c->versions.n; i++) {
        struct draco_version *v = &versions[i];
        *v = ((const struct draco_version *)c->versions.items)[i];
        v->extension_id = extension_id;
        const struct draco_version *old = with_number(stored, v->version);
        if (old == NULL) {
            n_added++;
            added_bytes += encoded(change, &draco_version_layout, v).len;
        } else {
            v->id = chassis_arena_copy(&change->arena, old->id);
            v->is_active = old->is_active;
            bool same = chassis_view_eq(encoded(change, &draco_version_layout, v),
                                        encoded(change, &draco_version_layout, old));
            if (!same || c->mode != DRACO_PUBLISH_APPLY) {
                r = chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                      "version '%.*s' already exists%s: choose a new number",
                                      DRACO_SHOWN(old->version), same ? "" : " with other content");
            }
        }
        v->is_active = true;
    }
    r = r == 0 ? within(stored.n + n_added, DRACO_VERSIONS_MAX, "versions of one extension", err)
               : r;
    return r == 0 ? check_room(change, stored, added_bytes, err) : r;
}

/* A claim keeps its date, whatever becomes of the extension. A new one is younger than all others. */
static void put_claim(struct replica_change *change, const struct draco_extension *extension)
{
    struct replica_key room;
    struct chassis_view key = draco_name_key(&room, extension->name, extension->id);
    struct replica_counter date = {DRACO_CLAIM_UNDATED};
    if (change->version >= DRACO_VERSION_2) {
        if (replica_change_get(change, &draco_names, key, false, &date)) {
            date.value = draco_claim_date(date.value, extension->is_active);
        } else {
            uint64_t n = replica_change_counter(change, COUNTER_CLAIMS);
            replica_change_set_counter(change, COUNTER_CLAIMS, n + 1);
            date.value = DRACO_CLAIM_FIRST + n;
        }
    }
    replica_change_put(change, &draco_names, key, &date);
}

static void put_extension(struct replica_change *change, const struct draco_extension *old,
                          const struct draco_extension *extension)
{
    struct replica_key key;
    if (old->id.len != 0 && change->version >= DRACO_VERSION_2) {
        put_claim(change, old);
    } else if (old->id.len != 0) {
        replica_change_del(change, &draco_names, draco_name_key(&key, old->name, old->id));
    } else {
        replica_change_set_counter(change, COUNTER_EXTENSIONS,
                                   replica_change_counter(change, COUNTER_EXTENSIONS) + 1);
    }
    replica_change_put(change, &draco_extensions, extension->id, extension);
    put_claim(change, extension);
}

static int apply_publish(struct replica_change *change, const void *command)
{
    const struct draco_publish *c = command;
    struct draco_extension old = {0}, extension = c->extension;
    struct draco_version *versions =
        chassis_arena_zalloc(&change->arena, (c->versions.n + 1) * sizeof *versions);
    struct chassis_error err = {0};
    if (find_old(change, c, &old, &err) != 0) {
        return refuse(change, &err);
    }
    if (old.id.len != 0) {
        extension.id = chassis_arena_copy(&change->arena, old.id);
        extension.tenant = chassis_arena_copy(&change->arena, old.tenant);
    } else if (!draco_is_uuid(extension.id)) {
        return replica_change_refuse(change, CHASSIS_INVALID_ARGUMENT,
                                     "a new extension needs an id");
    }
    extension.is_active = true;
    if (within(encoded(change, &draco_extension_layout, &extension).len, DRACO_EXTENSION_BYTES_MAX,
               "bytes in an extension without its versions", &err) != 0 ||
        plan_versions(change, c, extension.id, versions, &err) != 0) {
        return refuse(change, &err);
    }
    if (c->mode != DRACO_PUBLISH_VERSIONS) {
        put_extension(change, &old, &extension);
    }
    for (size_t i = 0; i < c->versions.n; i++) {
        put_version(change, &versions[i]);
    }
    return replica_change_reply(change, &(struct draco_catalog_path){.extension_id = extension.id,
                                                                     .version_id = versions[0].id});
}

/* ---- parts, and removal ---- */

/* A copy of the list without the item `skipped`, and with `added` unless that is NULL. */
static void edit_list(struct chassis_arena *arena, struct draco_parts parts, size_t skipped,
                      const void *added)
{
    char *items = chassis_arena_alloc(arena, (parts.list->n + 1) * parts.size);
    size_t n = 0;
    for (size_t i = 0; i < parts.list->n; i++) {
        if (i != skipped) {
            memcpy(items + n++ * parts.size, draco_parts_at(parts, i), parts.size);
        }
    }
    if (added != NULL) {
        memcpy(items + n++ * parts.size, added, parts.size);
    }
    *parts.list = (struct record_list){items, n};
}

static int apply_add_part(struct replica_change *change, const void *command)
{
    struct draco_add_part c = *(const struct draco_add_part *)command;
    struct draco_extension extension;
    struct draco_version version;
    struct record_list stored;
    struct chassis_error err = {0};
    struct draco_parts added = draco_parts_of(&c.holder, c.path.part);
    struct draco_parts parts = draco_parts_of(&version, c.path.part);
    if (added.list->n != 1) {
        return replica_change_refuse(change, CHASSIS_INVALID_ARGUMENT, "one part is expected");
    }
    if (get_owned(change, c.path.extension_id, c.owner, &extension, &err) != 0 ||
        draco_catalog_version(change->txn, extension.id, c.path.version_id, &change->arena,
                              &version, &err) != 0 ||
        within(parts.list->n + 1, DRACO_LIST_MAX, "entries in one list of a version", &err) != 0 ||
        draco_catalog_versions(change->txn, extension.id, &change->arena, &stored, &err) != 0 ||
        check_room(change, stored, encoded(change, &draco_version_layout, &c.holder).len, &err) !=
            0) {
        return refuse(change, &err);
    }
    c.path.name = *draco_parts_at(added, 0);
    if (draco_parts_index(parts, c.path.name) < parts.list->n) {
        return replica_change_refuse(change, CHASSIS_ALREADY_EXISTS, "%s '%.*s' already exists",
                                     parts.noun, DRACO_SHOWN(c.path.name));
    }
    edit_list(&change->arena, parts, SIZE_MAX, added.list->items);
    put_version(change, &version);
    return replica_change_reply(change, &c.path);
}

static int apply_remove(struct replica_change *change, const void *command)
{
    const struct draco_remove *c = command;
    struct draco_extension extension;
    struct draco_version version;
    struct chassis_error err = {0};
    if (get_owned(change, c->path.extension_id, c->owner, &extension, &err) != 0) {
        return refuse(change, &err);
    }
    if (c->path.version_id.len == 0) {
        struct draco_extension before = {.id = c->path.extension_id,
                                         .name = chassis_arena_copy(&change->arena, extension.name),
                                         .is_active = extension.is_active};
        extension.is_active = false;
        replica_change_put(change, &draco_extensions, c->path.extension_id, &extension);
        if (change->version >= DRACO_VERSION_2) {
            put_claim(change, &before);
        }
        return replica_change_reply(change, &c->path);
    }
    if (draco_catalog_version(change->txn, extension.id, c->path.version_id, &change->arena,
                              &version, &err) != 0) {
        return refuse(change, &err);
    }
    if (c->path.name.len == 0) {
        version.is_active = false;
    } else {
        struct draco_parts parts = draco_parts_of(&version, c->path.part);
        edit_list(&change->arena, parts, draco_parts_index(parts, c->path.name), NULL);
    }
    put_version(change, &version);
    return replica_change_reply(change, &c->path);
}

static enum chassis_frees later(const void *command)
{
    return CHASSIS_FREES_LATER;
}

const struct replica_command draco_catalog_commands[] = {
    {&draco_publish_layout, apply_publish, &draco_catalog_path_layout, .idempotent = true,
     .reply_on_worker = true},
    {&draco_remove_layout, apply_remove, &draco_catalog_path_layout, .frees = later,
     .idempotent = true, .reply_on_worker = true},
    {&draco_add_part_layout, apply_add_part, &draco_catalog_path_layout, .idempotent = true,
     .reply_on_worker = true},
    {0},
};
