/* The types known by name: a hash table, filled before it is used. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include <chassis/log.h>

#include "base/array.h"
#include "base/hash.h"
#include "base/table.h"
#include "proto/dynamic.h"

/* Embedded descriptors. Parsed, they take about 250 kB, which only a process that looks into an
 * Any needs. */
struct embedded {
    const struct chassis_file_descriptor **files;
    size_t n_files, files_cap;
    pthread_mutex_t lock; /* of the thread that parses */
    _Atomic(struct chassis_dynamic *) parsed;
};
struct chassis_type_registry {
    struct chassis_table by_name;
    const struct chassis_type_registry **others; /* asked next, in this order */
    size_t n_others, others_cap;
    struct embedded *embedded; /* asked last; NULL = none */
};
struct entry {
    struct chassis_table_link link; /* first */
    const ProtobufCMessageDescriptor *type;
};

struct chassis_type_registry *chassis_type_registry_new(void)
{
    return chassis_base_zalloc(sizeof(struct chassis_type_registry));
}

static void embedded_free(struct embedded *e)
{
    if (e != NULL) {
        chassis_dynamic_free(atomic_load(&e->parsed));
        pthread_mutex_destroy(&e->lock);
        free(e->files);
        free(e);
    }
}

void chassis_type_registry_free(struct chassis_type_registry *types)
{
    if (types != NULL) {
        chassis_table_fini(&types->by_name, free);
        embedded_free(types->embedded);
        free(types->others);
        free(types);
    }
}

static uint32_t hash_of(struct chassis_view name)
{
    return (uint32_t)chassis_fnv1a(name.data, name.len);
}

static struct entry *find(const struct chassis_type_registry *types, struct chassis_view name)
{
    struct entry *e = chassis_table_chain(&types->by_name, hash_of(name));
    while (e != NULL && !chassis_view_eq(chassis_view_str(e->type->name), name)) {
        e = e->link.next;
    }
    return e;
}

void chassis_type_registry_add(struct chassis_type_registry *types,
                               const ProtobufCMessageDescriptor *type)
{
    struct chassis_view name = chassis_view_str(type->name);
    struct entry *e = find(types, name);
    if (e == NULL) {
        e = chassis_base_alloc(sizeof *e);
        chassis_table_add(&types->by_name, &e->link, hash_of(name));
    }
    e->type = type;
}

/* Files that contradict each other give no types: a lookup then fails as for any unknown name. */
static struct chassis_dynamic *parse(const struct embedded *e)
{
    struct chassis_dynamic *d = chassis_dynamic_new();
    struct chassis_error err = {0};
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < e->n_files; i++) {
        rc = chassis_dynamic_add_embedded(d, e->files[i], &err);
    }
    if (rc != 0 || chassis_dynamic_link(d, &err) != 0) {
        chassis_log_error(
            chassis_log_module("proto"),
            "the descriptors of the services conflict: an Any cannot hold their types",
            chassis_f_str("error", err.text));
        chassis_dynamic_free(d);
        d = chassis_dynamic_new();
    }
    return d;
}

static const struct chassis_type_registry *embedded_types(struct embedded *e)
{
    if (atomic_load(&e->parsed) == NULL) {
        pthread_mutex_lock(&e->lock);
        if (atomic_load(&e->parsed) == NULL) {
            atomic_store(&e->parsed, parse(e));
        }
        pthread_mutex_unlock(&e->lock);
    }
    return chassis_dynamic_types(atomic_load(&e->parsed));
}

const ProtobufCMessageDescriptor *
chassis_type_registry_find(const struct chassis_type_registry *types, struct chassis_view name)
{
    const struct entry *e = types != NULL && name.len != 0 ? find(types, name) : NULL;
    for (size_t i = 0; e == NULL && types != NULL && i < types->n_others; i++) {
        e = find(types->others[i], name);
    }
    if (e == NULL && types != NULL && types->embedded != NULL && name.len != 0) {
        e = find(embedded_types(types->embedded), name);
    }
    return e != NULL ? e->type : NULL;
}

void chassis_type_registry_add_embedded(struct chassis_type_registry *types,
                                        const struct chassis_file_descriptor *file)
{
    if (types->embedded == NULL) {
        types->embedded = chassis_base_zalloc(sizeof *types->embedded);
        pthread_mutex_init(&types->embedded->lock, NULL);
    }
    struct embedded *e = types->embedded;
    CHASSIS_ASSERT(atomic_load(&e->parsed) == NULL);
    e->files = array_grow(e->files, &e->files_cap, e->n_files + 1,
                          sizeof(struct chassis_file_descriptor *));
    e->files[e->n_files++] = file;
}

void chassis_type_registry_add_dynamic(struct chassis_type_registry *types,
                                       const struct chassis_dynamic *d)
{
    types->others = array_grow(types->others, &types->others_cap, types->n_others + 1,
                               sizeof(struct chassis_type_registry *));
    types->others[types->n_others++] = chassis_dynamic_types(d);
}
