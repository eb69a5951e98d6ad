/* Path templates of google/api/http.proto, such as "/v1/{name=shelves/all}/books:move".
 *
 * Paths are matched as they were sent, so an encoded slash or colon separates nothing.
 * Threads: any. Ownership: a template borrows from its text, and a path from the request.
 */
#ifndef CHASSIS_PROTO_TEMPLATE_H
#define CHASSIS_PROTO_TEMPLATE_H

#include <chassis/buf.h>

enum { TEMPLATE_SEGMENTS_MAX = 24 };

/* The most specific comes first. */
enum segment_kind {
    SEGMENT_LITERAL,
    SEGMENT_ONE, /* one star: a segment that is not empty */
    SEGMENT_ANY, /* two stars: the rest of the path */
};

struct template_segment {
    enum segment_kind kind;
    struct chassis_view text; /* of a literal */
};

struct template_variable {
    struct chassis_view field; /* "book.name" */
    unsigned first, n;         /* its segments */
};

struct path_template {
    struct template_segment segments[TEMPLATE_SEGMENTS_MAX];
    struct template_variable variables[TEMPLATE_SEGMENTS_MAX];
    unsigned n_segments, n_variables;
    struct chassis_view verb; /* without the colon; empty = none */
};

/* CHASSIS_INVALID_ARGUMENT says what is wrong. */
int template_parse(const char *text, struct path_template *ret_template, struct chassis_error *err);
/* Below 0 if `a` wins a path that both match; 0 if they match the same paths. */
int template_compare(const struct path_template *a, const struct path_template *b);
/* `ret_values` gets the text of each variable, still encoded. It has TEMPLATE_SEGMENTS_MAX places. */
bool template_match(const struct path_template *t, struct chassis_view path,
                    struct chassis_view *ret_values);
/* Appends the literal segments at the beginning ("/v1/shelves"), and returns their number. */
unsigned template_prefix(const struct path_template *t, struct chassis_buf *out);
/* Whether the value of a variable may hold slashes. */
bool template_is_multiple(const struct path_template *t, const struct template_variable *variable);

enum url_part {
    URL_SEGMENT,
    URL_SEGMENTS, /* "%2F" stays as it is */
    URL_QUERY,    /* '+' is a space */
};
/* Appends the decoded text. False if two hexadecimal digits do not follow a '%'. */
bool url_decode(struct chassis_view text, enum url_part part, struct chassis_buf *out);

#endif
