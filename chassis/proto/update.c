#include "proto/update.h"

#include "base/wire.h"
#include "proto/mask.h"
#include "proto/member.h"
#include "proto/schema.h"
#include "proto/validate.h"

static const ProtobufCFieldDescriptor *field_of(const ProtobufCMessageDescriptor *type,
                                                uint32_t number)
{
    return protobuf_c_message_descriptor_get_field(type, number);
}

static const Google__Protobuf__FieldMask *mask_of(const struct chassis_update *update,
                                                  const ProtobufCMessage *request)
{
    return (const void *)member_message(request, field_of(request->descriptor, update->mask));
}

static void set_message(ProtobufCMessage *request, const ProtobufCFieldDescriptor *field,
                        const ProtobufCMessage *message)
{
    memcpy((char *)request + field->offset, (const void *)&message, sizeof(void *));
    if (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) {
        memcpy((char *)request + field->quantifier_offset, &field->id, sizeof field->id);
    }
}

/* ---- REST ---- */

/* The paths stay as they are: turning camelCase into snake_case would change the keys of maps. */
static void write_mask(const struct chassis_update *update, const char *paths,
                       struct chassis_buf *out)
{
    struct chassis_buf mask = {0};
    for (bool more = *paths != '\0'; more; paths++) {
        const char *begin = paths + strspn(paths, " ");
        for (bool quoted = false; *paths != '\0' && (quoted || *paths != ','); paths++) {
            quoted = quoted != (*paths == '`');
        }
        wire_append_bytes(&mask, 1, chassis_view(begin, (size_t)(paths - begin)));
        more = *paths != '\0';
    }
    if (mask.len != 0) {
        wire_append_bytes(out, update->mask, chassis_buf_view(&mask));
    }
    chassis_buf_fini(&mask);
}

static int derive_mask(const struct chassis_update *update,
                       const ProtobufCMessageDescriptor *request, struct chassis_view body,
                       unsigned style, struct chassis_buf *out, struct chassis_error *err)
{
    struct chassis_buf encoded = {0};
    struct mask mask;
    mask_init(&mask, field_of(request, update->resource)->descriptor);
    int rc = mask_add_json(&mask, body, schema_style(request, style), err);
    if (rc == 0) {
        mask_encode(&mask, &encoded);
        wire_append_bytes(out, update->mask, chassis_buf_view(&encoded));
    } else {
        chassis_error_wrap(err, "the mask of the body");
    }
    chassis_buf_fini(&encoded);
    mask_fini(&mask);
    return rc;
}

static const char *first_missing(const struct mask_node *sent, const struct mask_node *used)
{
    if (used->whole || used->entry != NULL) {
        return NULL;
    }
    for (sent = sent->first; sent != NULL; sent = sent->next) {
        const struct mask_node *same = used->first;
        while (same != NULL && same->field != sent->field) {
            same = same->next;
        }
        const char *name = same != NULL ? first_missing(sent, same) : sent->field->name;
        if (name != NULL) {
            return name;
        }
    }
    return NULL;
}

static const char *find_dropped(const struct chassis_update *update,
                                const ProtobufCMessageDescriptor *request, struct chassis_view json,
                                unsigned style, struct chassis_view encoded)
{
    const ProtobufCFieldDescriptor *field = field_of(request, update->resource);
    struct chassis_error ignored = {0}; /* the request's own checks follow */
    ProtobufCMessage *message;
    struct mask sent, used;
    mask_init(&sent, field->descriptor);
    mask_init(&used, field->descriptor);
    bool valid =
        mask_add_json(&sent, json, schema_style(request, style), &ignored) == 0 &&
        chassis_message_decode(request, encoded, NULL, &used.arena, &message, &ignored) == 0 &&
        mask_read(&used, NULL, member_message(message, field), &ignored) == 0;
    const char *name = valid ? first_missing(&sent.root, &used.root) : NULL;
    mask_fini(&sent);
    mask_fini(&used);
    return name;
}

/* ---- before the handler ---- */

struct scope {
    struct validate_scope base;
    const char *resource; /* the name of its field */
    const struct mask *mask;
};

/* The first node on the way to `at` that is whole, or else the node of `at`. NULL if there is none. */
static const struct mask_node *node_at(const struct mask *mask, const struct place *at)
{
    if (at->outer == NULL) {
        return &mask->root;
    }
    const struct mask_node *node = node_at(mask, at->outer);
    if (node == NULL || node->whole) {
        return node;
    }
    for (node = node->first; node != NULL && strcmp(node->field->name, at->name) != 0;) {
        node = node->next;
    }
    if (node == NULL || node->whole || at->key == NULL) {
        return node;
    }
    for (node = node->first;
         node != NULL && value_compare(node->key.kind, &node->key.is, &at->key->is) != 0;) {
        node = node->next;
    }
    return node;
}

static bool scope_has(const struct validate_scope *base, const struct place *at)
{
    const struct scope *scope = (const struct scope *)base;
    const struct place *top = at;
    while (top->outer != NULL) {
        top = top->outer;
    }
    if (strcmp(top->name, scope->resource) != 0) {
        return true;
    }
    const struct mask_node *node = node_at(scope->mask, at);
    return node != NULL && (node->whole || at->is_key);
}

static int refuse(const char *field, const char *reason, const char *why,
                  struct chassis_buf *bad_request, struct chassis_error *err)
{
    struct chassis_buf violation = {0};
    wire_append_bytes(&violation, 1, chassis_view_str(field));
    wire_append_bytes(&violation, 2, chassis_view_str(why));
    wire_append_bytes(&violation, 3, chassis_view_str(reason));
    wire_append_bytes(bad_request, 1, chassis_buf_view(&violation));
    chassis_buf_fini(&violation);
    return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "%s: %s", field, why);
}

static int replace_mask(const struct mask *mask, ProtobufCMessage *request,
                        const ProtobufCFieldDescriptor *field, struct chassis_arena *arena,
                        struct chassis_error *err)
{
    struct chassis_buf encoded = {0};
    ProtobufCMessage *message;
    mask_encode(mask, &encoded);
    int rc = chassis_message_decode(field->descriptor, chassis_buf_view(&encoded), NULL, arena,
                                    &message, err);
    if (rc == 0) {
        set_message(request, field, message);
    }
    chassis_buf_fini(&encoded);
    return rc;
}

/* Validates the masked fields and the keys, in a resource that has nothing else. That resource has
 * every message on a path, so that a field is also checked if it is cleared by their absence. */
static int validate_masked(const struct chassis_method *method, ProtobufCMessage *request,
                           struct mask *mask, struct chassis_buf *bad_request,
                           struct chassis_error *err)
{
    const ProtobufCFieldDescriptor *field = field_of(request->descriptor, method->update->resource);
    const ProtobufCMessage *given = member_message(request, field);
    for (const char *const *key = method->update->keys; *key != NULL; key++) {
        int rc = mask_add_path(mask, *key, err);
        if (rc != 0) {
            return rc;
        }
    }
    struct scope scope = {{scope_has}, field->name, mask};
    set_message(request, field, mask_merge(mask, given, NULL, MASK_CREATE, &mask->arena));
    int rc = validate_message(method->rules, request, &scope.base, bad_request, err);
    set_message(request, field, given);
    return rc;
}

static int admit(const struct chassis_method *method, ProtobufCMessage *request,
                 struct chassis_arena *arena, struct chassis_buf *bad_request,
                 struct chassis_error *err)
{
    const struct chassis_update *update = method->update;
    const ProtobufCFieldDescriptor *field = field_of(request->descriptor, update->resource);
    const ProtobufCFieldDescriptor *mask_field = field_of(request->descriptor, update->mask);
    const ProtobufCMessage *given = member_message(request, field);
    if (given == NULL) {
        return refuse(field->name, "REQUIRED", "is required", bad_request, err);
    }
    struct chassis_error why = {0};
    struct mask mask;
    mask_init(&mask, field->descriptor);
    int rc = mask_read(&mask, mask_of(update, request), given, &why) != 0
                 ? refuse(mask_field->name, "FIELD_MASK", why.text, bad_request, err)
                 : replace_mask(&mask, request, mask_field, arena, err);
    if (rc == 0) {
        rc = validate_masked(method, request, &mask, bad_request, err);
    }
    mask_fini(&mask);
    return rc;
}

const struct chassis_update_ops chassis_update_ops = {write_mask, derive_mask, find_dropped, admit};

/* ---- in the handler ---- */

static bool touches(const struct mask *mask, const uint32_t *numbers, size_t n)
{
    for (const struct mask_node *node = mask->root.first; node != NULL; node = node->next) {
        for (size_t i = 0; i < n; i++) {
            if (node->field->id == numbers[i]) {
                return true;
            }
        }
    }
    return false;
}

/* Those rules of the resource that are about a field in which the mask changes something. */
static struct chassis_message_rules rules_touched(const struct chassis_message_rules *all,
                                                  struct mask *mask)
{
    struct chassis_field_rules *fields =
        chassis_arena_alloc(&mask->arena, (all->n_fields + 1) * sizeof *fields);
    struct chassis_oneof_rule *oneofs =
        chassis_arena_alloc(&mask->arena, (all->n_oneofs + 1) * sizeof *oneofs);
    struct chassis_message_rules some = {.fields = fields, .oneofs = oneofs};
    for (size_t i = 0; i < all->n_fields; i++) {
        if (touches(mask, &all->fields[i].number, 1)) {
            fields[some.n_fields++] = all->fields[i];
        }
    }
    for (size_t i = 0; i < all->n_oneofs; i++) {
        if (touches(mask, all->oneofs[i].numbers, all->oneofs[i].n_numbers)) {
            oneofs[some.n_oneofs++] = all->oneofs[i];
        }
    }
    return some;
}

/* Only the result shows whether a map has grown too large, or a new message lacks a field. */
static int validate_merged(const struct chassis_method *method, const ProtobufCMessage *merged,
                           struct mask *mask, struct chassis_error *err)
{
    for (size_t i = 0; i < method->rules->n_fields; i++) {
        const struct chassis_field_rules *rules = &method->rules->fields[i];
        if (rules->number == method->update->resource && rules->field.message != NULL) {
            struct chassis_message_rules some = rules_touched(rules->field.message, mask);
            return chassis_validate(&some, merged, err);
        }
    }
    return 0;
}

/* The result must share nothing with the request. A transaction that runs again loads the stored
 * values into it once more, and would overwrite the new ones. */
static int copy_message(const ProtobufCMessage *message, struct chassis_arena *arena,
                        ProtobufCMessage **ret_copy, struct chassis_error *err)
{
    struct chassis_buf encoded = {0};
    chassis_message_encode(message, &encoded);
    int rc = chassis_message_decode(message->descriptor, chassis_buf_view(&encoded), NULL, arena,
                                    ret_copy, err);
    chassis_buf_fini(&encoded);
    return rc;
}

int update_apply(const struct chassis_method *method, const ProtobufCMessage *request,
                 ProtobufCMessage *resource, struct chassis_arena *arena, struct chassis_error *err)
{
    const ProtobufCFieldDescriptor *field = field_of(request->descriptor, method->update->resource);
    const ProtobufCMessageDescriptor *type = field->descriptor;
    if (resource->descriptor != type) {
        return chassis_error_set(err, CHASSIS_INTERNAL, "chassis_apply_update needs a %s",
                                 type->name);
    }
    ProtobufCMessage *given;
    int rc = copy_message(member_message(request, field), arena, &given, err);
    if (rc != 0) {
        return rc;
    }
    struct mask mask;
    mask_init(&mask, type);
    /* Without a message an empty mask stays empty. */
    rc = mask_read(&mask, mask_of(method->update, request), NULL, err);
    if (rc == 0) {
        const ProtobufCMessage *merged =
            mask_merge(&mask, given, resource, MASK_KEEP_ABSENT, arena);
        if ((rc = validate_merged(method, merged, &mask, err)) == 0) {
            memcpy(resource, merged, type->sizeof_message);
        }
    }
    mask_fini(&mask);
    return rc;
}
