/* Applying a mask. Each message and map on a path is copied before it changes, so a failure leaves
 * nothing half done, and constant messages may be parts of both sides. */
#include <chassis/resource.h>

#include "base/default_arena.h"
#include "proto/mask.h"
#include "proto/member.h"
#include "proto/new.h"

struct merge {
    struct chassis_arena *arena;
    enum mask_parents parents;
};

static ProtobufCMessage *merge_message(const struct merge *m, const struct mask_node *node,
                                       const ProtobufCMessage *from, const ProtobufCMessage *to);

static void *place_of(ProtobufCMessage *message, size_t offset)
{
    return (char *)message + offset;
}

static bool in_oneof(const ProtobufCFieldDescriptor *field)
{
    return (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
}

static ProtobufCMessage *copy_or_new(const struct merge *m, const ProtobufCMessageDescriptor *type,
                                     const ProtobufCMessage *message)
{
    ProtobufCMessage *copy = chassis_message_new(m->arena, type);
    return copy != NULL && message != NULL ? memcpy(copy, message, type->sizeof_message) : copy;
}

/* Clearing a member of a oneof leaves another member alone. */
static void copy_field(const ProtobufCFieldDescriptor *field, const ProtobufCMessage *from,
                       ProtobufCMessage *to)
{
    bool list = field->label == PROTOBUF_C_LABEL_REPEATED;
    size_t size = list ? sizeof(void *) : member_size(field);
    if (in_oneof(field) && !member_is_set(from, field)) {
        if (member_is_set(to, field)) {
            memset(place_of(to, field->offset), 0, size);
            memset(place_of(to, field->quantifier_offset), 0, sizeof(uint32_t));
        }
        return;
    }
    memcpy(place_of(to, field->offset), at_offset(from, field->offset), size);
    if (field->quantifier_offset != 0) {
        memcpy(place_of(to, field->quantifier_offset), at_offset(from, field->quantifier_offset),
               list ? sizeof(size_t) : sizeof(uint32_t));
    }
}

/* The node's field is a message of which only parts change. False: the arena is full. */
static bool merge_within(const struct merge *m, const struct mask_node *node,
                         const ProtobufCMessage *from, ProtobufCMessage *to)
{
    const ProtobufCFieldDescriptor *field = node->field;
    const ProtobufCMessage *given = from != NULL ? member_message(from, field) : NULL;
    const ProtobufCMessage *stored = member_message(to, field);
    if (given == NULL && stored == NULL && (m->parents == MASK_KEEP_ABSENT || in_oneof(field))) {
        return true;
    }
    ProtobufCMessage *merged = merge_message(m, node, given, stored);
    *(ProtobufCMessage **)place_of(to, field->offset) = merged;
    if (in_oneof(field)) {
        *(uint32_t *)place_of(to, field->quantifier_offset) = field->id;
    }
    return merged != NULL;
}

/* ---- maps ---- */

struct entries {
    const ProtobufCMessage **items;
    size_t n;
};

static bool has_key(const ProtobufCMessage *entry, const struct value *key)
{
    const ProtobufCFieldDescriptor *field = &entry->descriptor->fields[0];
    struct value own = value_at(field, at_offset(entry, field->offset));
    return value_compare(own.kind, &own.is, &key->is) == 0;
}

/* Of entries with one key the last counts. NULL if there is none. */
static const ProtobufCMessage *find_entry(const ProtobufCMessage *message,
                                          const struct mask_node *node)
{
    const ProtobufCFieldDescriptor *map = node->parent->field;
    for (size_t i = member_count(message, map); i-- > 0;) {
        const ProtobufCMessage *entry =
            *(const ProtobufCMessage *const *)member_item(message, map, i);
        if (has_key(entry, &node->key)) {
            return entry;
        }
    }
    return NULL;
}

/* Puts `entry` in the place of those with this key. NULL only removes them. */
static void replace_entry(struct entries *all, const struct value *key,
                          const ProtobufCMessage *entry)
{
    size_t kept = 0;
    for (size_t i = 0; i < all->n; i++) {
        if (!has_key(all->items[i], key)) {
            all->items[kept++] = all->items[i];
        }
    }
    all->n = kept;
    if (entry != NULL) {
        all->items[all->n++] = entry;
    }
}

static bool merge_entry(const struct merge *m, const struct mask_node *node,
                        const ProtobufCMessage *from, const ProtobufCMessage *to,
                        struct entries *all)
{
    const ProtobufCMessage *given = find_entry(from, node);
    if (node->whole) {
        replace_entry(all, &node->key, given);
        return true;
    }
    const ProtobufCMessage *stored = find_entry(to, node);
    if (!mask_is_used(node) || (given == NULL && stored == NULL)) {
        return true;
    }
    ProtobufCMessage *entry = copy_or_new(m, node->parent->entry, stored != NULL ? stored : given);
    if (entry != NULL && stored == NULL) {
        *(ProtobufCMessage **)place_of(entry, node->field->offset) = NULL;
    }
    if (entry == NULL || !merge_within(m, node, given, entry)) {
        return false;
    }
    replace_entry(all, &node->key, entry);
    return true;
}

static bool merge_map(const struct merge *m, const struct mask_node *node,
                      const ProtobufCMessage *from, ProtobufCMessage *to)
{
    const ProtobufCFieldDescriptor *field = node->field;
    struct entries all = {.n = member_count(to, field)};
    size_t room = all.n + member_count(from, field) + 1;
    all.items = (const ProtobufCMessage **)chassis_arena_alloc(m->arena, room * sizeof(void *));
    if (all.items == NULL) {
        return false;
    }
    if (all.n != 0) {
        memcpy((void *)all.items, member_item(to, field, 0), all.n * sizeof(void *));
    }
    for (const struct mask_node *key = node->first; key != NULL; key = key->next) {
        if (!merge_entry(m, key, from, to, &all)) {
            return false;
        }
    }
    memcpy(place_of(to, field->offset), (const void *)&all.items, sizeof all.items);
    memcpy(place_of(to, field->quantifier_offset), &all.n, sizeof all.n);
    return true;
}

/* ---- messages ---- */

static ProtobufCMessage *merge_message(const struct merge *m, const struct mask_node *node,
                                       const ProtobufCMessage *from, const ProtobufCMessage *to)
{
    ProtobufCMessage *merged = copy_or_new(m, node->type, to);
    from = from != NULL ? from : chassis_message_new(m->arena, node->type);
    if (merged == NULL || from == NULL) {
        return NULL;
    }
    for (const struct mask_node *child = node->first; child != NULL; child = child->next) {
        if (child->whole) {
            copy_field(child->field, from, merged);
        } else if (mask_is_used(child) &&
                   !(child->entry != NULL ? merge_map : merge_within)(m, child, from, merged)) {
            return NULL;
        }
    }
    return merged;
}

ProtobufCMessage *mask_merge(const struct mask *mask, const ProtobufCMessage *from,
                             const ProtobufCMessage *to, enum mask_parents parents,
                             struct chassis_arena *arena)
{
    return merge_message(&(struct merge){arena, parents}, &mask->root, from, to);
}

int chassis_mask_apply(const struct Google__Protobuf__FieldMask *mask, const void *from, void *to,
                       struct chassis_arena *arena, struct chassis_error *err)
{
    CHASSIS_TRY(arena_use_default(&arena, err));
    const ProtobufCMessageDescriptor *type =
        to != NULL ? ((const ProtobufCMessage *)to)->descriptor : NULL;
    if (type == NULL || (from != NULL && ((const ProtobufCMessage *)from)->descriptor != type)) {
        return chassis_error_set(err, CHASSIS_INTERNAL,
                                 "a mask needs two initialised messages of one type");
    }
    struct mask tree;
    mask_init(&tree, type);
    int rc = mask_read(&tree, mask, from, err);
    const void *merged = rc == 0 ? mask_merge(&tree, from, to, MASK_KEEP_ABSENT, arena) : NULL;
    mask_fini(&tree);
    if (merged == NULL) {
        return rc != 0 ? rc
                       : chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED, "the arena is full");
    }
    memcpy(to, merged, type->sizeof_message);
    return 0;
}
