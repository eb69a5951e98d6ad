#include "guards.h"

#include "base/array.h"
#include "base/view.h"
#include "contract.h"
#include "record.h"

enum { RESPOND = 120 };

static const struct {
    uint32_t number;
    const char *name;
} guards[] = {{108, "listeners"},     {109, "groups"},        {114, "rate_limit"},
              {RESPOND, "respond"},   {124, "external_auth"}, {126, "allow_addresses"},
              {127, "max_body_bytes"}};

/* Appends the fields that have this number, or with `others` all the rest. */
static void copy_fields(struct chassis_view route, uint32_t number, bool others,
                        struct chassis_buf *out)
{
    const uint8_t *end = wire_end(route), *next;
    struct wire_field field;
    for (const uint8_t *p = route.data; p != end && (next = wire_next(p, end, &field)) != NULL;
         p = next) {
        if ((field.number == number) != others) {
            chassis_buf_append(out, p, (size_t)(next - p));
        }
    }
}

/* Whether `present` has the guard, and `other` has it otherwise or not at all. */
static bool guard_differs(struct chassis_view present, struct chassis_view other, uint32_t number)
{
    struct chassis_buf a = {0}, b = {0};
    copy_fields(present, number, false, &a);
    copy_fields(other, number, false, &b);
    bool differs = a.len != 0 && !chassis_view_eq(chassis_buf_view(&a), chassis_buf_view(&b));
    chassis_buf_fini(&a);
    chassis_buf_fini(&b);
    return differs;
}

bool fuse_guards_differ(struct chassis_view present, struct chassis_view declared)
{
    for (size_t i = 0; i < ARRAY_LEN(guards); i++) {
        if (guard_differs(present, declared, guards[i].number)) {
            return true;
        }
    }
    return false;
}

/* The actor who gave the guard its present value; empty if that is unknown. A rollback only repeats
 * an earlier version, so the search goes on there. */
static struct chassis_view find_author(const struct fuse_redeclaration *r, uint32_t number)
{
    struct chassis_view author = {0};
    uint64_t newest = UINT64_MAX;
    for (unsigned i = 0; i < r->n_versions; i++) {
        struct fuse_record record;
        if (r->versions[i].version > newest) {
            continue;
        }
        if (fuse_record_decode(r->versions[i].encoded, &record, NULL) != 0) {
            break;
        }
        if (guard_differs(r->present, record.route, number)) {
            return author;
        }
        author = record.actor;
        if (record.kind == FUSE_RECORD_ADDED) {
            return author;
        }
        if (record.kind == FUSE_RECORD_ROLLED_BACK) {
            newest = record.rolled_back_to;
        }
    }
    return (struct chassis_view){0};
}

/* Whether the actor is only an address, such as "ipv4:127.0.0.1:50312". */
static bool is_nameless(struct chassis_view actor)
{
    return actor.len > 5 &&
           (memcmp(actor.data, "ipv4:", 5) == 0 || memcmp(actor.data, "ipv6:", 5) == 0);
}

/* A service of 0.7.0 is nameless until it has a token, but so is an operator's curl. Such a guard
 * counts as the service's if that declares a value for it. */
static bool is_own_guard(const struct fuse_redeclaration *r, uint32_t number)
{
    struct chassis_view author = find_author(r, number);
    if (is_nameless(author)) {
        return guard_differs(r->declared, r->present, number);
    }
    for (size_t i = 0; author.len != 0 && i < ARRAY_LEN(r->actors); i++) {
        if (chassis_view_is(author, r->actors[i])) {
            return true;
        }
    }
    return false;
}

void fuse_guards_merge(const struct fuse_redeclaration *r, struct chassis_buf *out,
                       struct fuse_problems *problems)
{
    struct chassis_buf merged = {0};
    bool answered = false; /* the proxy's own answer excludes targets, so the whole route stays */
    chassis_buf_append_view(&merged, r->declared);
    for (size_t i = 0; i < ARRAY_LEN(guards); i++) {
        uint32_t number = guards[i].number;
        if (!guard_differs(r->present, r->declared, number) ||
            (!r->keeps_own_guards && is_own_guard(r, number))) {
            continue;
        }
        struct chassis_buf next = {0};
        copy_fields(chassis_buf_view(&merged), number, true, &next);
        copy_fields(r->present, number, false, &next);
        chassis_buf_fini(&merged);
        merged = next;
        answered |= number == RESPOND;
        fuse_problem_warning(
            problems, guards[i].name, "",
            "is kept, because somebody else has set it: change it with dctl routes add");
    }
    chassis_buf_append_view(out, answered ? r->present : chassis_buf_view(&merged));
    chassis_buf_fini(&merged);
}
