#include "access/rules.h"

#include <stdlib.h>

#include "access/order.h"
#include "base/assert.h"
#include "base/view.h"
#include "base/wire.h"

enum { MODE = 1, PERMISSIONS, BINDINGS, TOKENS, ISSUER, CHANGE_STREAMS, FIELDS };

/* The fields 1 to 4 of a row. */
struct row {
    struct chassis_view bytes[5];
    uint64_t number[5];
};

static bool read_row(struct chassis_view encoded, struct row *ret_row)
{
    struct chassis_reader reader = chassis_reader(encoded);
    *ret_row = (struct row){0};
    for (struct wire_field f; wire_read(&reader, &f);) {
        if (f.number <= 4) {
            ret_row->bytes[f.number] = f.bytes;
            ret_row->number[f.number] = f.value;
        }
    }
    return !reader.bad;
}

static bool read_field(struct access_rules *r, const struct wire_field *f)
{
    struct row row;
    bool valid = true;
    if (f->number == MODE) {
        valid = f->value <= ACCESS_ON;
        r->mode = valid ? (enum access_mode)f->value : ACCESS_ON;
    } else if (f->number == ISSUER) {
        r->issuer = f->bytes;
    } else if (f->number == CHANGE_STREAMS) {
        r->change_streams[r->n_change_streams++] = f->bytes;
    } else if (f->number >= FIELDS) {
    } else if (!read_row(f->bytes, &row)) {
        valid = false;
    } else if (f->number == PERMISSIONS) { /* the right of a later release allows nothing here */
        uint64_t right = row.number[2] < ACCESS_RIGHTS ? row.number[2] : ACCESS_RIGHTS;
        r->permissions[r->n_permissions++] = (struct access_permission){
            row.bytes[1], row.bytes[3], row.bytes[4], (enum access_right)right};
    } else if (f->number == BINDINGS) {
        r->bindings[r->n_bindings++] =
            (struct access_binding){.role = row.bytes[1], .caller = row.bytes[2]};
    } else {
        r->tokens[r->n_tokens++] = (struct access_token){row.bytes[1], row.bytes[2], row.number[3]};
    }
    return valid;
}

static int by_role(const void *row, struct chassis_view role)
{
    return chassis_view_cmp(((const struct access_permission *)row)->role, role);
}

static int by_hash(const void *a, const void *b)
{
    return chassis_view_cmp(((const struct access_token *)a)->hash,
                            ((const struct access_token *)b)->hash);
}

static int past_role(const void *row, struct chassis_view role)
{
    return by_role(row, role) <= 0 ? -1 : 1;
}

/* A binding of a token that does not exist gives nothing. */
static void link_bindings(struct access_rules *r)
{
    qsort(r->tokens, r->n_tokens, sizeof *r->tokens, access_compare_tokens);
    for (struct access_binding *b = r->bindings; b < r->bindings + r->n_bindings; b++) {
        if (chassis_view_starts_with(b->caller, chassis_view_str("token:"))) {
            struct access_token key = {.name = chassis_view(b->caller.data + 6, b->caller.len - 6)};
            if (bsearch(&key, r->tokens, r->n_tokens, sizeof key, access_compare_tokens) == NULL) {
                continue;
            }
        }
        const size_t size = sizeof *r->permissions;
        b->first = access_first(r->permissions, r->n_permissions, size, by_role, b->role);
        b->n = access_first(r->permissions, r->n_permissions, size, past_role, b->role) - b->first;
        b->builtin = access_builtin_named(b->role);
        r->has_builtins = r->has_builtins || b->builtin != ACCESS_NO_BUILTIN;
        r->is_strict = r->is_strict || (chassis_view_is(b->role, ACCESS_STRICT_ROLE) &&
                                        chassis_view_is(b->caller, ACCESS_ANYONE));
    }
    qsort(r->tokens, r->n_tokens, sizeof *r->tokens, by_hash);
}

int access_rules_parse(struct chassis_view encoded, struct access_rules **ret_rules,
                       struct chassis_error *err)
{
    size_t counts[FIELDS + 1] = {0};
    struct chassis_reader reader = chassis_reader(encoded);
    for (struct wire_field f; wire_read(&reader, &f);) {
        counts[f.number < FIELDS ? f.number : FIELDS]++;
    }
    struct access_rules *r = chassis_base_zalloc(sizeof *r);
    struct chassis_arena *a = &r->arena;
    chassis_arena_init(a, NULL, 0, 0);
    r->permissions = chassis_arena_alloc(a, (counts[PERMISSIONS] + 1) * sizeof *r->permissions);
    r->bindings = chassis_arena_alloc(a, (counts[BINDINGS] + 1) * sizeof *r->bindings);
    r->tokens = chassis_arena_alloc(a, (counts[TOKENS] + 1) * sizeof *r->tokens);
    r->change_streams =
        chassis_arena_alloc(a, (counts[CHANGE_STREAMS] + 1) * sizeof *r->change_streams);
    bool valid = !reader.bad;
    reader = chassis_reader(chassis_arena_copy(a, encoded));
    for (struct wire_field f; valid && wire_read(&reader, &f);) {
        valid = read_field(r, &f);
    }
    if (!valid) {
        access_rules_free(r);
        return chassis_error_set(err, CHASSIS_MALFORMED, "the access rules are malformed");
    }
    qsort(r->permissions, r->n_permissions, sizeof *r->permissions, access_compare_permissions);
    qsort(r->bindings, r->n_bindings, sizeof *r->bindings, access_compare_bindings);
    link_bindings(r);
    *ret_rules = r;
    return 0;
}

void access_rules_free(struct access_rules *rules)
{
    if (rules != NULL) {
        chassis_arena_fini(&rules->arena);
        free(rules);
    }
}

static void put_text(struct chassis_buf *out, uint32_t number, struct chassis_view text)
{
    if (text.len != 0) {
        wire_append_bytes(out, number, text);
    }
}

static void put_row(struct chassis_buf *out, uint32_t number, struct chassis_buf *row)
{
    wire_append_bytes(out, number, chassis_buf_view(row));
    chassis_buf_clear(row);
}

void access_rules_encode(const struct access_rules *r, struct chassis_buf *out)
{
    struct chassis_buf row = {0};
    wire_append_nonzero(out, MODE, r->mode);
    for (size_t i = 0; i < r->n_permissions; i++) {
        put_text(&row, 1, r->permissions[i].role);
        wire_append_nonzero(&row, 2, r->permissions[i].right);
        put_text(&row, 3, r->permissions[i].pattern);
        put_text(&row, 4, r->permissions[i].type);
        put_row(out, PERMISSIONS, &row);
    }
    for (size_t i = 0; i < r->n_bindings; i++) {
        put_text(&row, 1, r->bindings[i].role);
        put_text(&row, 2, r->bindings[i].caller);
        put_row(out, BINDINGS, &row);
    }
    for (size_t i = 0; i < r->n_tokens; i++) {
        put_text(&row, 1, r->tokens[i].name);
        put_text(&row, 2, r->tokens[i].hash);
        wire_append_nonzero(&row, 3, r->tokens[i].expires_s);
        put_row(out, TOKENS, &row);
    }
    put_text(out, ISSUER, r->issuer);
    for (size_t i = 0; i < r->n_change_streams; i++) {
        put_text(out, CHANGE_STREAMS, r->change_streams[i]);
    }
    chassis_buf_fini(&row);
}
