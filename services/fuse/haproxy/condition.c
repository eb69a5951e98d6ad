#include <stdio.h>

#include "base/assert.h"
#include "fuse/haproxy/condition.h"

/* Writes a regular expression for the whole text. */
static void write_regex(struct chassis_buf *out, const char *pattern)
{
    chassis_buf_append_str(out, " -m reg -- '^(?:");
    fuse_text_inner(out, pattern);
    chassis_buf_append_str(out, ")$'");
}

/* HAProxy takes a match that PCRE2 gives up, as for a long text, for one that has failed. This
 * expression does the same work and then matches any text, so it fails only in that way. */
static void note_regex(struct fuse_conditions *c, const char *fetch, const char *pattern)
{
    chassis_buf_printf(&c->undecided, " { %s -m found } !{ %s -m reg -- '^(?:(?:", fetch, fetch);
    fuse_text_inner(&c->undecided, pattern);
    chassis_buf_append_str(&c->undecided, ")$|)' }\n");
}

/* Writes a literal text as a regular expression, for cases that a plain word cannot express. */
static void write_literal(struct chassis_buf *out, const char *before, const char *text,
                          const char *after)
{
    chassis_buf_printf(out, " -m reg -- '%s", before);
    fuse_text_literal(out, text);
    chassis_buf_printf(out, "%s'", after);
}

/* HAProxy's method for a literal match, and what surrounds the text in a regular expression. */
static const struct {
    const char *method, *before, *after;
} literals[] = {
    [FUSE_MATCH_EXACT] = {"str", "^", "$"},
    [FUSE_MATCH_PREFIX] = {"beg", "^", ""},
    [FUSE_MATCH_SUFFIX] = {"end", "", "$"},
    [FUSE_MATCH_CONTAINS] = {"sub", "", ""},
};

static void write_match(struct chassis_buf *out, const struct fuse_string_match *match)
{
    bool empty = match->text[0] == '\0';
    if (match->kind == FUSE_MATCH_REGEX) {
        write_regex(out, match->text);
    } else if (match->kind == FUSE_MATCH_PRESENT || (empty && match->kind != FUSE_MATCH_EXACT)) {
        chassis_buf_append_str(out, " -m found");
    } else if (empty || strcmp(match->text, "}") == 0) { /* such a word would end the condition */
        write_literal(out, literals[match->kind].before, match->text, literals[match->kind].after);
    } else {
        chassis_buf_printf(out, " -m %s -- ", literals[match->kind].method);
        fuse_text_word(out, match->text);
    }
}

/* For a value that no request can carry: only the inverted match succeeds. */
static void write_impossible(struct chassis_buf *out, const struct fuse_string_match *match)
{
    chassis_buf_append_str(out, match->invert ? " { always_true }" : " { always_false }");
}

static const char wanted[] = "if { var(txn.n) -m beg ! }";

/* A request that repeats a matched header more often than this is refused. */
enum { REPEATED_MAX = 8 };

static void write_header_rules(struct chassis_buf *out, const char *name, unsigned number)
{
    chassis_buf_printf(out, "    http-request set-var(txn.h%u) 'req.fhdr(%s,1)' %s\n", number, name,
                       wanted);
    for (unsigned i = 2; i <= REPEATED_MAX; i++) {
        chassis_buf_printf(
            out,
            "    http-request set-var-fmt(txn.h%u) "
            "'%%[var(txn.h%u)],%%[req.fhdr(%s,%u)]' %s { 'req.fhdr_cnt(%s)' ge %u }\n",
            number, number, name, i, wanted, name, i);
    }
    chassis_buf_printf(out,
                       "    http-request deny deny_status 400 %s { 'req.fhdr_cnt(%s)' gt %d }\n",
                       wanted, name, REPEATED_MAX);
}

/* The variable gets the value of the first parameter of that name. No group is repeated, so PCRE2 does
 * not give up however many parameters there are. */
static void write_query_rule(struct chassis_buf *out, const char *name, unsigned number)
{
    static const char quote[] = "'\\''";
    chassis_buf_printf(out, "    http-request set-var(txn.h%u) 'query,regsub(%s^.*?(?<![^&])",
                       number, quote);
    fuse_text_literal(out, name);
    chassis_buf_printf(out, "(?:=([^&]*))?(?:&.*)?$%s,%s\\1%s)' %s { query", quote, quote, quote,
                       wanted);
    write_literal(out, "(?<![^&])", name, "(?:[=&]|$)");
    chassis_buf_append_str(out, " }\n");
}

void fuse_condition_headers_fini(struct fuse_condition_headers *headers)
{
    fuse_texts_fini(&headers->numbers);
    chassis_buf_fini(&headers->rules);
}

/* The number of the variable for this key. */
static unsigned number_of(struct fuse_condition_headers *headers, const struct chassis_buf *key,
                          bool *ret_is_new)
{
    unsigned number =
        fuse_texts_put(&headers->numbers, chassis_buf_view(key), headers->n + 1, ret_is_new);
    headers->n += *ret_is_new;
    return number;
}

static void write_value(struct fuse_conditions *c, unsigned number,
                        const struct fuse_string_match *match)
{
    char fetch[32];
    snprintf(fetch, sizeof fetch, "var(txn.h%u)", number);
    chassis_buf_printf(&c->text, " %s{ %s", match->invert ? "!" : "", fetch);
    write_match(&c->text, match);
    chassis_buf_append_str(&c->text, " }");
    if (match->kind == FUSE_MATCH_REGEX) {
        note_regex(c, fetch, match->text);
    }
}

static void write_header(struct fuse_conditions *c, const struct fuse_named_match *header,
                         struct fuse_condition_headers *headers)
{
    struct chassis_buf name = {0};
    if (!fuse_text_argument(&name, header->name) || !fuse_text_is_plain(header->value.text)) {
        write_impossible(&c->text, &header->value);
    } else {
        bool is_new = false;
        unsigned number = number_of(headers, &name, &is_new);
        if (is_new) {
            write_header_rules(&headers->rules, (const char *)name.data, number);
        }
        write_value(c, number, &header->value);
    }
    chassis_buf_fini(&name);
}

static void write_query(struct fuse_conditions *c, const struct fuse_named_match *query,
                        struct fuse_condition_headers *headers)
{
    if (!fuse_text_is_plain(query->value.text)) {
        write_impossible(&c->text, &query->value);
        return;
    }
    bool is_new = false;
    struct chassis_buf key = {0};
    chassis_buf_printf(&key, "\n%s", query->name); /* unlike that of any header */
    unsigned number = number_of(headers, &key, &is_new);
    chassis_buf_fini(&key);
    if (is_new) {
        write_query_rule(&headers->rules, query->name, number);
    }
    write_value(c, number, &query->value);
}

static void write_path(struct fuse_conditions *c, const char *pattern)
{
    if (!fuse_text_is_plain(pattern)) {
        chassis_buf_append_str(&c->text, " { always_false }");
        return;
    }
    chassis_buf_append_str(&c->text, " { path");
    write_regex(&c->text, pattern);
    chassis_buf_append_str(&c->text, " }");
    note_regex(c, "path", pattern);
}

static void end_one(struct fuse_conditions *conditions)
{
    CHASSIS_ASSERT(conditions->n < FUSE_CONDITIONS_MAX);
    conditions->ends[conditions->n++] = conditions->text.len;
}

void fuse_conditions_init(struct fuse_conditions *conditions, const struct fuse_route *route,
                          bool with_path, struct fuse_condition_headers *headers)
{
    *conditions = (struct fuse_conditions){0};
    if (with_path) {
        write_path(conditions, route->path);
        end_one(conditions);
    }
    for (unsigned i = 0; i < route->n_headers; i++) {
        write_header(conditions, &route->headers[i], headers);
        end_one(conditions);
    }
    for (unsigned i = 0; i < route->n_queries; i++) {
        write_query(conditions, &route->queries[i], headers);
        end_one(conditions);
    }
}

void fuse_conditions_fini(struct fuse_conditions *conditions)
{
    chassis_buf_fini(&conditions->text);
    chassis_buf_fini(&conditions->undecided);
}
