#include "guards.h"

#include "base/array.h"
#include "base/view.h"
#include "contract.h"
#include "record.h"

/* Fields of Route. */
enum {
    MATCH = 2,
    PRIORITY = 101,
    PREFIX_REWRITE = 102,
    REWRITE = 110,
    RESPOND = 120,
    GATEWAY_API = 123,
    CERTIFICATE = 125,
};

static const struct {
    uint32_t number;
    const char *name;
} guards[] = {{108, "listeners"},      {109, "groups"},        {114, "rate_limit"},
              {RESPOND, "respond"},    {124, "external_auth"}, {126, "allow_addresses"},
              {127, "max_body_bytes"}, {128, "public"}};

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

static bool field_differs(struct chassis_view a, struct chassis_view b, uint32_t number)
{
    return guard_differs(a, b, number) || guard_differs(b, a, number);
}

bool fuse_guards_would_move(struct chassis_view present, struct chassis_view declared)
{
    return fuse_guards_differ(present, chassis_view_str("")) &&
           (field_differs(present, declared, MATCH) || field_differs(present, declared, PRIORITY) ||
            field_differs(present, declared, GATEWAY_API));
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

static bool has_foreign_guard(const struct fuse_redeclaration *r)
{
    for (size_t i = 0; i < ARRAY_LEN(guards); i++) {
        if (guard_differs(r->present, chassis_view_str(""), guards[i].number) &&
            !is_own_guard(r, guards[i].number)) {
            return true;
        }
    }
    return false;
}

static void keep_field(struct chassis_view present, uint32_t number, struct chassis_buf *merged)
{
    struct chassis_buf next = {0};
    copy_fields(chassis_buf_view(merged), number, true, &next);
    copy_fields(present, number, false, &next);
    chassis_buf_fini(merged);
    *merged = next;
}

/* Keeps the match and the rank. Rewrites and the certificate are valid only with their match. */
static void keep_match(struct chassis_view present, struct chassis_buf *merged)
{
    static const uint32_t numbers[] = {MATCH,          PRIORITY, GATEWAY_API,
                                       PREFIX_REWRITE, REWRITE,  CERTIFICATE};
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
        keep_field(present, numbers[i], merged);
    }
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
        keep_field(r->present, number, &merged);
        answered |= number == RESPOND;
        fuse_problem_warning(
            problems, guards[i].name, "",
            "is kept, because somebody else has set it: change it with dctl routes add");
    }
    if (r->keeps_match && fuse_guards_would_move(r->present, r->declared) && has_foreign_guard(r)) {
        keep_match(r->present, &merged);
        fuse_problem_warning(problems, "match", "",
                             "is kept with its priority, because somebody else has guarded it: "
                             "change it with dctl routes add");
    }
    chassis_buf_append_view(out, answered ? r->present : chassis_buf_view(&merged));
    chassis_buf_fini(&merged);
}
