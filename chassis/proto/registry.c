/* The types known by name: a hash table, filled before it is used. */
#include <stdlib.h>

#include "base/array.h"
#include "base/hash.h"
#include "base/table.h"
#include "proto/dynamic.h"

struct chassis_type_registry {
    struct chassis_table by_name;
    const struct chassis_type_registry **others; /* asked next, in this order */
    size_t n_others, others_cap;
};
struct entry {
    struct chassis_table_link link; /* first */
    const ProtobufCMessageDescriptor *type;
};

struct chassis_type_registry *chassis_type_registry_new(void)
{
    return chassis_base_zalloc(sizeof(struct chassis_type_registry));
}

void chassis_type_registry_free(struct chassis_type_registry *types)
{
    if (types != NULL) {
        chassis_table_fini(&types->by_name, free);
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

const ProtobufCMessageDescriptor *
chassis_type_registry_find(const struct chassis_type_registry *types, struct chassis_view name)
{
    const struct entry *e = types != NULL && name.len != 0 ? find(types, name) : NULL;
    for (size_t i = 0; e == NULL && types != NULL && i < types->n_others; i++) {
        e = find(types->others[i], name);
    }
    return e != NULL ? e->type : NULL;
}

void chassis_type_registry_add_dynamic(struct chassis_type_registry *types,
                                       const struct chassis_dynamic *d)
{
    types->others = array_grow(types->others, &types->others_cap, types->n_others + 1,
                               sizeof(struct chassis_type_registry *));
    types->others[types->n_others++] = chassis_dynamic_types(d);
}
