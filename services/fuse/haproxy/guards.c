#include "fuse/haproxy/guards.h"

#include <stdio.h>

#include "base/view.h"
#include "fuse/control_plane/checks/shadow.h"
#include "fuse/control_plane/forwarding.h"
#include "fuse/haproxy/backend.h"
#include "fuse/haproxy/claims.h"
#include "fuse/haproxy/early_answer.h"
#include "fuse/haproxy/text.h"

enum { WORDS_PER_LINE = 32 };  /* HAProxy allows 64 */
enum { CHEAP_BYTES_MAX = 64 }; /* of a path's beginning that is compared first */

static const uint8_t script[] = {
#include "body_limit.lua.inc"
};

struct chassis_view fuse_guards_script(void)
{
    return chassis_view(script, sizeof script);
}

/* txn.peer = the client's address. */
void fuse_guards_write_allowed(const struct fuse_filters *filters, struct chassis_buf *out)
{
    if (filters->n_allowed == 0) {
        return;
    }
    fuse_claims_write_client("txn.peer", out);
    for (unsigned i = 0; i < filters->n_allowed; i++) {
        bool ends_line = i + 1 == filters->n_allowed || (i + 1) % WORDS_PER_LINE == 0;
        chassis_buf_printf(
            out, "%s %s/%u%s", i % WORDS_PER_LINE == 0 ? "    acl allowed var(txn.peer) -m ip" : "",
            filters->allowed[i].address, filters->allowed[i].bits, ends_line ? "\n" : "");
    }
    fuse_early_answer_return(
        "status 403 content-type text/plain string \"the address is not allowed\\n\"", " !allowed",
        out);
}

/* HAProxy expects more of whatever passes a filter, and would delay each message of a stream. */
void fuse_guards_write_counting(const struct fuse_filters *filters, struct chassis_buf *out)
{
    if (filters->body_bytes_max != 0) {
        chassis_buf_printf(out,
                           ".if feature(LUA)\n"
                           "    option http-no-delay\n"
                           "    filter lua.body_limit %u\n"
                           ".else\n"
                           "    http-request return status 503 content-type text/plain"
                           " string \"HAProxy needs Lua to limit a body\\n\"\n"
                           ".endif\n",
                           (unsigned)filters->body_bytes_max);
    }
}

/* req.hdr_val has only 32 bits, so a length of 2 GiB or more would count as a small one. */
void fuse_guards_write_body_limit(const struct fuse_filters *filters, struct chassis_buf *out)
{
    char too_large[64];
    if (filters->body_bytes_max == 0) {
        return;
    }
    snprintf(too_large, sizeof too_large, " { req.hdr(content-length) -m int gt %u }",
             (unsigned)filters->body_bytes_max);
    fuse_early_answer_return(
        "status 413 content-type text/plain string \"the body is too large\\n\"", too_large, out);
    fuse_guards_write_counting(filters, out);
    if (filters->compress) { /* beside another filter it must be named */
        chassis_buf_append_str(out, "    filter compression\n");
    }
}

static void write_wrong_case(const struct fuse_wrong_case *c, struct chassis_buf *out)
{
    if (c->prefix != NULL) {
        chassis_buf_append_str(out, "    acl wrong_case var(txn.k),concat(?) -m reg '^(?!");
        fuse_text_literal(out, c->right);
        chassis_buf_append_str(out, ")(?i)");
        fuse_text_literal(out, c->prefix);
        chassis_buf_append_str(out, "'\n");
        return;
    }
    chassis_buf_append_str(out, "    acl wrong_case var(txn.k) -m reg '^(?!(?:");
    fuse_text_inner(out, c->guarded->path);
    chassis_buf_append_str(out, ")$)(?i:");
    fuse_text_inner(out, c->guarded->path);
    chassis_buf_append_str(out, ")$'\n");
}

/* txn.k = the path (choice.c). Most paths fail a cheap test of their beginning, and meet no expression. */
void fuse_guards_write_wrong_cases(const struct fuse_wrong_case *cases, struct chassis_buf *out)
{
    if (cases == NULL) {
        return;
    }
    unsigned n = 0;
    char text[CHEAP_BYTES_MAX + 1] = "";
    for (const struct fuse_wrong_case *c = cases; c != NULL; c = c->next) {
        struct chassis_view beginning = c->prefix != NULL
                                            ? chassis_view(c->prefix, strcspn(c->prefix, "?"))
                                            : fuse_path_beginning(c->guarded);
        if (n != 0 && chassis_view_starts_with(beginning, chassis_view_str(text))) {
            continue; /* the last one covers it */
        }
        snprintf(text, sizeof text, "%.*s", CHASSIS_VIEW_ARG(beginning));
        if (n % WORDS_PER_LINE == 0) {
            chassis_buf_printf(out, "%s    acl like_guarded var(txn.k) -i -m beg --",
                               n != 0 ? "\n" : "");
        }
        chassis_buf_append_byte(out, ' ');
        fuse_text_word(out, text[0] != '\0' ? text : "/");
        n++;
    }
    chassis_buf_append_byte(out, '\n');
    for (const struct fuse_wrong_case *c = cases; c != NULL; c = c->next) {
        write_wrong_case(c, out);
    }
    chassis_buf_append_str(out, "    " FUSE_RULE_REFUSE_AMBIGUOUS " if like_guarded wrong_case\n");
}

void fuse_guards_write_removals(struct fuse_header_names names, struct chassis_buf *out)
{
    if (names.n == 0) {
        return;
    }
    chassis_buf_append_str(out, "    http-request del-header '^(?:");
    for (unsigned i = 0; i < names.n; i++) {
        chassis_buf_append_str(out, i != 0 ? "|" : "");
        fuse_forwarding_append_spellings(names.items[i], out);
    }
    chassis_buf_append_str(out, ")$' -m reg if " FUSE_HAS_ODD_HEADER "\n");
}
