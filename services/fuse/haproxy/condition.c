#include "base/assert.h"
#include "fuse/haproxy/condition.h"

/* Writes a regular expression for the whole text: the prefix `before`, then `pattern`. */
static void write_regex(struct chassis_buf *out, const char *before, const char *pattern)
{
    chassis_buf_printf(out, " -m reg -- '^%s(?:", before);
    fuse_text_inner(out, pattern);
    chassis_buf_append_str(out, ")$'");
}

/* HAProxy takes a match that PCRE2 gives up, as for a long text, for one that has failed. A route with
 * an authorization server must not lose a request that way, so it tests that the opposite fails. */
static bool fails_closed(const struct fuse_route *route, const struct fuse_string_match *match)
{
    return route->closed != NULL && match->kind == FUSE_MATCH_REGEX && !match->invert;
}

static void write_opposite(struct chassis_buf *out, const char *before, const char *pattern)
{
    chassis_buf_printf(out, " -m reg -- '^(?!%s(?:", before);
    fuse_text_inner(out, pattern);
    chassis_buf_append_str(out, ")$)' }");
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
    const char *method, *before, *before_query, *after;
} literals[] = {
    [FUSE_MATCH_EXACT] = {"str", "^", "^ ", "$"},
    [FUSE_MATCH_PREFIX] = {"beg", "^", "^ ", ""},
    [FUSE_MATCH_SUFFIX] = {"end", "", "^ .*", "$"},
    [FUSE_MATCH_CONTAINS] = {"sub", "", "^ .*", ""},
};

static void write_header_match(struct chassis_buf *out, const struct fuse_string_match *match)
{
    bool empty = match->text[0] == '\0';
    if (match->kind == FUSE_MATCH_REGEX) {
        write_regex(out, "", match->text);
    } else if (match->kind == FUSE_MATCH_PRESENT || (empty && match->kind != FUSE_MATCH_EXACT)) {
        chassis_buf_append_str(out, " -m found");
    } else if (empty || strcmp(match->text, "}") == 0) { /* such a word would end the condition */
        write_literal(out, literals[match->kind].before, match->text, literals[match->kind].after);
    } else {
        chassis_buf_printf(out, " -m %s -- ", literals[match->kind].method);
        fuse_text_word(out, match->text);
    }
}

/* Fetches the first parameter of that name, prefixed by a space. If the parameter is absent, regsub
 * returns the query string unchanged. That has no space, so the two cases never look alike. */
static void write_query_fetch(struct chassis_buf *out, const char *name)
{
    static const char quote[] = "'\\''";
    chassis_buf_printf(out, "'query,regsub(%s^(?:[^&]*&)*?", quote);
    fuse_text_literal(out, name);
    chassis_buf_printf(out, "(?:=([^&]*))?(?:&.*)?$%s,%s \\1%s)'", quote, quote, quote);
}

static void write_query_match(struct chassis_buf *out, const struct fuse_string_match *match)
{
    if (match->kind == FUSE_MATCH_REGEX) {
        write_regex(out, " ", match->text);
    } else if (match->kind == FUSE_MATCH_PRESENT) {
        chassis_buf_append_str(out, " -m beg -- ' '");
    } else {
        write_literal(out, literals[match->kind].before_query, match->text,
                      literals[match->kind].after);
    }
}

/* For a value that no request can carry: only the inverted match succeeds. */
static void write_impossible(struct chassis_buf *out, const struct fuse_string_match *match)
{
    chassis_buf_append_str(out, match->invert ? " { always_true }" : " { always_false }");
}

/* A request that repeats a matched header more often than this is refused. */
enum { REPEATED_MAX = 8 };

static void write_header_rules(struct chassis_buf *out, const char *name, unsigned number)
{
    static const char wanted[] = "if { var(txn.n) -m beg ! }";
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

void fuse_condition_headers_fini(struct fuse_condition_headers *headers)
{
    fuse_texts_fini(&headers->numbers);
    chassis_buf_fini(&headers->rules);
}

static void write_header(struct chassis_buf *out, const struct fuse_route *route,
                         const struct fuse_named_match *header,
                         struct fuse_condition_headers *headers)
{
    struct chassis_buf name = {0};
    if (!fuse_text_argument(&name, header->name) || !fuse_text_is_plain(header->value.text)) {
        write_impossible(out, &header->value);
    } else {
        bool is_new = false;
        unsigned number =
            fuse_texts_put(&headers->numbers, chassis_buf_view(&name), headers->n + 1, &is_new);
        if (is_new) {
            headers->n++;
            write_header_rules(&headers->rules, (const char *)name.data, number);
        }
        if (fails_closed(route, &header->value)) {
            chassis_buf_printf(out, " { var(txn.h%u) -m found } !{ var(txn.h%u)", number, number);
            write_opposite(out, "", header->value.text);
        } else {
            chassis_buf_printf(out, " %s{ var(txn.h%u)", header->value.invert ? "!" : "", number);
            write_header_match(out, &header->value);
            chassis_buf_append_str(out, " }");
        }
    }
    chassis_buf_fini(&name);
}

static void write_query(struct chassis_buf *out, const struct fuse_route *route,
                        const struct fuse_named_match *query)
{
    if (!fuse_text_is_plain(query->value.text)) {
        write_impossible(out, &query->value);
        return;
    }
    if (fails_closed(route, &query->value)) {
        chassis_buf_append_str(out, " { query -m found } !{ ");
        write_query_fetch(out, query->name);
        write_opposite(out, " ", query->value.text);
        return;
    }
    chassis_buf_append_str(out, query->value.invert ? " !{ " : " { ");
    write_query_fetch(out, query->name);
    write_query_match(out, &query->value);
    chassis_buf_append_str(out, " }");
}

static void write_path(struct chassis_buf *out, const struct fuse_route *route)
{
    if (!fuse_text_is_plain(route->path)) {
        chassis_buf_append_str(out, " { always_false }");
    } else if (fails_closed(route, &(struct fuse_string_match){.kind = FUSE_MATCH_REGEX})) {
        chassis_buf_append_str(out, " { path -m found } !{ path");
        write_opposite(out, "", route->path);
    } else {
        chassis_buf_append_str(out, " { path");
        write_regex(out, "", route->path);
        chassis_buf_append_str(out, " }");
    }
}

static void end_one(struct fuse_conditions *conditions)
{
    CHASSIS_ASSERT(conditions->n < FUSE_CONDITIONS_MAX);
    conditions->ends[conditions->n++] = conditions->text.len;
}

void fuse_conditions_init(struct fuse_conditions *conditions, const struct fuse_route *route,
                          struct fuse_condition_headers *headers)
{
    conditions->text = (struct chassis_buf){0};
    conditions->n = 0;
    conditions->of_a_line = route->closed != NULL ? 3 : 6; /* a line has at most 64 words */
    if (route->path_kind == FUSE_PATH_REGEX) {
        write_path(&conditions->text, route);
        end_one(conditions);
    }
    for (unsigned i = 0; i < route->n_headers; i++) {
        write_header(&conditions->text, route, &route->headers[i], headers);
        end_one(conditions);
    }
    for (unsigned i = 0; i < route->n_queries; i++) {
        write_query(&conditions->text, route, &route->queries[i]);
        end_one(conditions);
    }
}

void fuse_conditions_fini(struct fuse_conditions *conditions)
{
    chassis_buf_fini(&conditions->text);
}
