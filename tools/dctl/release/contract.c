/* What callers and databases would notice of a new release: see release.h.
 *
 * A change is breaking if a caller that was built for the running release can fail or misread an
 * answer, in protobuf or in JSON. Names count as well as numbers, because every method also speaks
 * JSON. Rules of validation and the meaning of fields are not compared. */
#include <stdlib.h>

#include "base/array.h"
#include "base/view.h"
#include "descriptors.h"

#define FIELD(name) GOOGLE__PROTOBUF__FIELD_DESCRIPTOR_PROTO__##name

enum addition { NEW_METHOD, NEW_PATH, NEW_FIELD, NEW_VALUE, ADDITIONS };

struct comparison {
    struct dctl *d;
    const char *const *allowed;
    struct release_symbols running, next;
    struct release_change *items;
    size_t n, cap;
    size_t added[ADDITIONS];
};

static const char *or_empty(const char *text)
{
    return text != NULL ? text : "";
}

/* The name of a service, message or enum permits all within it. */
static bool is_allowed(const struct comparison *c, const char *subject)
{
    for (const char *const *name = c->allowed; name != NULL && *name != NULL; name++) {
        size_t len = strlen(*name);
        if (strncmp(subject, *name, len) == 0 && (subject[len] == '\0' || subject[len] == '.')) {
            return true;
        }
    }
    return false;
}

static void note(struct comparison *c, enum release_change_kind kind, const char *subject,
                 const char *format, ...) CHASSIS_PRINTF(4, 5);

static void note(struct comparison *c, enum release_change_kind kind, const char *subject,
                 const char *format, ...)
{
    struct chassis_buf text = {0};
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(&text, format, args);
    va_end(args);
    c->items = host_grow(c->d, c->items, &c->cap, c->n, sizeof *c->items);
    c->items[c->n++] = (struct release_change){
        kind == RELEASE_BREAKING && is_allowed(c, subject) ? RELEASE_ALLOWED : kind, subject,
        (const char *)chassis_arena_take(&c->d->arena, &text).data};
}

static void note_addition(struct comparison *c, enum addition what, const char *subject)
{
    c->added[what]++;
    note(c, RELEASE_ADDED, subject, "%s is new", subject);
}

/* --- methods --- */

static const char *signature(struct dctl *d, const PB(Method) * m)
{
    const char *input = or_empty(m->input_type), *output = or_empty(m->output_type);
    return RELEASE_TEXT(d, "(%s%s) returns (%s%s)", m->client_streaming ? "stream " : "",
                        input + (input[0] == '.'), m->server_streaming ? "stream " : "",
                        output + (output[0] == '.'));
}

static const struct release_binding *find_binding(const struct release_binding *all,
                                                  const char *requests)
{
    while (all->text != NULL && strcmp(all->requests, requests) != 0) {
        all++;
    }
    return all->text != NULL ? all : NULL;
}

static void compare_method(struct comparison *c, const char *name, const PB(Method) * was,
                           const PB(Method) * is)
{
    const char *before = signature(c->d, was), *after = signature(c->d, is);
    if (strcmp(before, after) != 0) {
        note(c, RELEASE_BREAKING, name, "method %s changed from %s to %s", name, before, after);
    }
    const struct release_binding *old = release_bindings(c->d, was);
    const struct release_binding *now = release_bindings(c->d, is);
    for (const struct release_binding *b = old; b->text != NULL; b++) {
        const struct release_binding *same = find_binding(now, b->requests);
        if (same == NULL) {
            note(c, RELEASE_BREAKING, name, "REST path %s was removed from %s", b->text, name);
        } else if (strcmp(same->bodies, b->bodies) != 0) {
            note(c, RELEASE_BREAKING, name, "REST path %s has another body or response_body",
                 b->text);
        }
    }
    for (const struct release_binding *b = now; b->text != NULL; b++) {
        if (find_binding(old, b->requests) == NULL) {
            note_addition(c, NEW_PATH, b->text);
        }
    }
}

/* --- messages and enums --- */

static const char *type_of(struct dctl *d, const PB(Field) * f)
{
    static const char *const names[] = {"",         "double",   "float",   "int64",  "uint64",
                                        "int32",    "fixed64",  "fixed32", "bool",   "string",
                                        "group",    "message",  "bytes",   "uint32", "enum",
                                        "sfixed32", "sfixed64", "sint32",  "sint64"};
    const char *named = or_empty(f->type_name);
    const char *label = f->label == FIELD(LABEL__LABEL_REPEATED)   ? "repeated "
                        : f->label == FIELD(LABEL__LABEL_REQUIRED) ? "required "
                                                                   : "";
    return RELEASE_TEXT(d, "%s%s%s%s", label,
                        (size_t)f->type < ARRAY_LEN(names) ? names[f->type] : "unknown",
                        named[0] != '\0' ? " " : "", named + (named[0] == '.'));
}

/* "" for a field that is in none. `optional` makes a oneof that does not count. */
static const char *oneof_of(const PB() * m, const PB(Field) * f)
{
    return f->has_oneof_index && !f->proto3_optional && (size_t)f->oneof_index < m->n_oneof_decl
               ? or_empty(m->oneof_decl[f->oneof_index]->name)
               : "";
}

static const PB(Field) * field_numbered(const PB() * m, int32_t number)
{
    for (size_t i = 0; i < m->n_field; i++) {
        if (m->field[i]->number == number) {
            return m->field[i];
        }
    }
    return NULL;
}

static const PB(Field) * field_named(const PB() * m, const char *name)
{
    for (size_t i = 0; i < m->n_field; i++) {
        if (strcmp(or_empty(m->field[i]->name), or_empty(name)) == 0) {
            return m->field[i];
        }
    }
    return NULL;
}

/* A field that a caller could send together with `f`, and that now excludes it. NULL if none. */
static const char *new_rival(const PB() * was, const PB(Field) * f, const PB() * is)
{
    const char *before = oneof_of(was, f), *after = oneof_of(is, field_numbered(is, f->number));
    for (size_t i = 0; after[0] != '\0' && i < was->n_field; i++) {
        const PB(Field) *other = was->field[i], *now = field_numbered(is, other->number);
        if (other != f && now != NULL && strcmp(oneof_of(is, now), after) == 0 &&
            (before[0] == '\0' || strcmp(oneof_of(was, other), before) != 0)) {
            return or_empty(other->name);
        }
    }
    return NULL;
}

static void compare_field(struct comparison *c, const char *message, const PB() * was,
                          const PB(Field) * f, const PB() * is)
{
    const char *name = RELEASE_TEXT(c->d, "%s.%s", message, or_empty(f->name)), *rival;
    const PB(Field) *now = field_numbered(is, f->number), *namesake = field_named(is, f->name);
    if (namesake != NULL && namesake != now) {
        note(c, RELEASE_BREAKING, name, "field %s changed its number from %d to %d", name,
             f->number, namesake->number);
    } else if (now == NULL) {
        note(c, RELEASE_BREAKING, name, "field %s (%d) was removed", name, f->number);
    } else if (namesake == NULL) {
        note(c, RELEASE_BREAKING, name, "field %s (%d) was renamed to %s", name, f->number,
             or_empty(now->name));
    } else if (strcmp(type_of(c->d, f), type_of(c->d, now)) != 0) {
        note(c, RELEASE_BREAKING, name, "field %s changed from %s to %s", name, type_of(c->d, f),
             type_of(c->d, now));
    } else if (strcmp(or_empty(f->json_name), or_empty(now->json_name)) != 0) {
        note(c, RELEASE_BREAKING, name, "field %s changed its name in JSON from %s to %s", name,
             or_empty(f->json_name), or_empty(now->json_name));
    } else if ((rival = new_rival(was, f, is)) != NULL) {
        note(c, RELEASE_BREAKING, name, "field %s is now in one oneof with %s", name, rival);
    }
}

static void compare_message(struct comparison *c, const struct release_symbol *was, const PB() * is)
{
    for (size_t i = 0; i < was->message->n_field; i++) {
        compare_field(c, was->name, was->message, was->message->field[i], is);
    }
    for (size_t i = 0; i < is->n_field; i++) {
        const PB(Field) *f = is->field[i];
        if (field_numbered(was->message, f->number) != NULL ||
            field_named(was->message, f->name) != NULL) {
            continue;
        }
        const char *name = RELEASE_TEXT(c->d, "%s.%s", was->name, or_empty(f->name));
        note_addition(c, NEW_FIELD, name);
        if (f->label == FIELD(LABEL__LABEL_REQUIRED)) {
            note(c, RELEASE_BREAKING, name, "field %s is new and required", name);
        } else if (was->in_request) {
            note(c, RELEASE_WARNING, name, "request field %s is new: old instances %s", name,
                 was->in_strict_request ? "refuse it in JSON"
                                        : "accept the call and drop the field");
        }
    }
}

static const PB(EnumValue) * value_named(const PB(Enum) * e, const char *name)
{
    for (size_t i = 0; i < e->n_value; i++) {
        if (strcmp(or_empty(e->value[i]->name), or_empty(name)) == 0) {
            return e->value[i];
        }
    }
    return NULL;
}

static void compare_enum(struct comparison *c, const char *scope, const PB(Enum) * was,
                         const PB(Enum) * is)
{
    for (size_t i = 0; i < was->n_value; i++) {
        const PB(EnumValue) *v = was->value[i], *now = value_named(is, v->name);
        const char *name = RELEASE_TEXT(c->d, "%s.%s", scope, or_empty(v->name));
        if (now == NULL) {
            note(c, RELEASE_BREAKING, name, "enum value %s (%d) was removed or renamed", name,
                 v->number);
        } else if (now->number != v->number) {
            note(c, RELEASE_BREAKING, name, "enum value %s changed its number from %d to %d", name,
                 v->number, now->number);
        }
    }
    for (size_t i = 0; i < is->n_value; i++) {
        if (value_named(was, is->value[i]->name) == NULL) {
            note_addition(c, NEW_VALUE,
                          RELEASE_TEXT(c->d, "%s.%s", scope, or_empty(is->value[i]->name)));
        }
    }
}

/* A type that is gone shows in the fields and methods that had it. One that none had may be the
 * data of an event. */
static void compare_symbol(struct comparison *c, const struct release_symbol *was)
{
    const struct release_symbol *is = release_symbol_find(&c->next, was->name);
    if (was->method != NULL && (is == NULL || is->method == NULL)) {
        note(c, RELEASE_BREAKING, was->name, "method %s was removed", was->name);
    } else if (was->method != NULL) {
        compare_method(c, was->name, was->method, is->method);
    } else if (was->message != NULL && is != NULL && is->message != NULL) {
        compare_message(c, was, is->message);
    } else if (was->enumeration != NULL && is != NULL && is->enumeration != NULL) {
        compare_enum(c, was->name, was->enumeration, is->enumeration);
    } else if (was->message != NULL && !was->in_request && !was->in_response &&
               host_words_have(&c->next.files, was->file)) {
        note(c, RELEASE_WARNING, was->name,
             "message %s was removed: events or records may still hold it", was->name);
    }
}

/* --- migrations --- */

/* A database knows a migration by its number, so the rest of the name may change. */
static bool same_step(const char *a, const char *b)
{
    const char *slash_a = strrchr(a, '/'), *slash_b = strrchr(b, '/');
    struct chassis_view database_a =
        slash_a != NULL ? chassis_view(a, (size_t)(slash_a - a)) : chassis_view_str("main");
    struct chassis_view database_b =
        slash_b != NULL ? chassis_view(b, (size_t)(slash_b - b)) : chassis_view_str("main");
    return chassis_view_eq(database_a, database_b) &&
           strtoul(slash_a != NULL ? slash_a + 1 : a, NULL, 10) ==
               strtoul(slash_b != NULL ? slash_b + 1 : b, NULL, 10);
}

enum match { MATCH_NONE, MATCH_CHANGED, MATCH_EQUAL };

/* A step may have a file for each engine. */
static enum match find_migration(const struct release_contract *in, struct release_migration m)
{
    enum match best = MATCH_NONE;
    for (size_t i = 0; i < in->n_migrations && best != MATCH_EQUAL; i++) {
        if (same_step(in->migrations[i].name, m.name)) {
            best =
                strcmp(in->migrations[i].checksum, m.checksum) == 0 ? MATCH_EQUAL : MATCH_CHANGED;
        }
    }
    return best;
}

static const char **compare_migrations(struct comparison *c, const struct release_contract *running,
                                       const struct release_contract *next)
{
    for (size_t i = 0; i < running->n_migrations; i++) {
        const char *name = running->migrations[i].name;
        enum match match = find_migration(next, running->migrations[i]);
        if (match == MATCH_CHANGED) {
            note(c, RELEASE_BREAKING, name, "migration %s was changed: put changes into a new one",
                 name);
        } else if (match == MATCH_NONE) {
            note(c, RELEASE_WARNING, name, "migration %s is missing: databases keep its changes",
                 name);
        }
    }
    const char **added =
        chassis_arena_zalloc(&c->d->arena, (next->n_migrations + 1) * sizeof *added);
    for (size_t i = 0, n = 0; i < next->n_migrations; i++) {
        if (find_migration(running, next->migrations[i]) == MATCH_NONE) {
            added[n++] = next->migrations[i].name;
        }
    }
    return added;
}

/* --- the result --- */

static void append_count(struct chassis_buf *out, size_t n, const char *noun)
{
    if (n != 0) {
        chassis_buf_printf(out, "%s%zu %s%s", out->len != 0 ? "; " : "", n, noun, n > 1 ? "s" : "");
    }
}

static void conclude(const struct comparison *c, struct release_changes *out)
{
    static const char *const nouns[ADDITIONS] = {"new method", "new REST path", "new field",
                                                 "new enum value"};
    size_t counts[RELEASE_ADDED + 1] = {0};
    out->items = chassis_arena_alloc(&c->d->arena, (c->n + 1) * sizeof *out->items);
    for (unsigned kind = 0; kind <= RELEASE_ADDED; kind++) {
        for (size_t i = 0; i < c->n; i++) {
            if (c->items[i].kind == kind) {
                out->items[out->n++] = c->items[i];
                counts[kind]++;
            }
        }
    }
    out->n_breaking = counts[RELEASE_BREAKING];
    struct chassis_buf text = {0};
    append_count(&text, counts[RELEASE_BREAKING], "breaking change");
    append_count(&text, counts[RELEASE_ALLOWED], "allowed breaking change");
    if (text.len == 0) {
        chassis_buf_append_str(&text, c->n == 0 ? "unchanged" : "compatible");
    }
    for (size_t i = 0; i < ADDITIONS; i++) {
        append_count(&text, c->added[i], nouns[i]);
    }
    out->summary = (const char *)chassis_arena_take(&c->d->arena, &text).data;
}

int release_compare(struct dctl *d, const struct release_contract *running,
                    const struct release_contract *next, const char *const *allowed,
                    struct release_changes *ret_changes, struct chassis_error *err)
{
    struct comparison c = {.d = d, .allowed = allowed};
    int rc = release_symbols_read(d, running->descriptors, &c.running, err);
    if (rc != 0) {
        return rc;
    }
    rc = release_symbols_read(d, next->descriptors, &c.next, err);
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < c.running.n; i++) {
        compare_symbol(&c, &c.running.items[i]);
    }
    for (size_t i = 0; i < c.next.n; i++) {
        const struct release_symbol *s = &c.next.items[i];
        if (s->method != NULL && release_symbol_find(&c.running, s->name) == NULL) {
            note_addition(&c, NEW_METHOD, s->name);
        }
    }
    *ret_changes =
        (struct release_changes){.new_migrations = compare_migrations(&c, running, next)};
    conclude(&c, ret_changes);
    return 0;
}

void release_changes_print(FILE *to, const struct release_changes *changes)
{
    for (size_t i = 0; i < changes->n; i++) {
        const struct release_change *c = &changes->items[i];
        if (c->kind == RELEASE_BREAKING) {
            dctl_printf(to, "    breaking: %s (--allow-breaking %s)\n", c->text, c->subject);
        } else if (c->kind != RELEASE_ADDED) {
            dctl_printf(to, "    %s: %s\n", c->kind == RELEASE_ALLOWED ? "allowed" : "warning",
                        c->text);
        }
    }
}
