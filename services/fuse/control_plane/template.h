/* The structure of a path's regular expression, so that a proxy can look it up instead of running it.
 *
 * A template is an expression of literal text and of whole segments "[^/]+", as the chassis declares
 * for a REST binding. It may end with "(?:/.*)?", with ".*", or with a verb: "/[^/]+:cancel".
 * Of any other expression only the literal beginning is known.
 *
 * Threads: any. Pure. Ownership: texts live in the caller's arena. */
#ifndef FUSE_CONTROL_PLANE_TEMPLATE_H
#define FUSE_CONTROL_PLANE_TEMPLATE_H

#include <chassis/arena.h>

enum { FUSE_TEMPLATE_SEGMENTS = 16 };

/* What may follow the text. */
enum fuse_tail { FUSE_TAIL_NONE, FUSE_TAIL_SEGMENTS, FUSE_TAIL_ANY };

struct fuse_template {
    const char *beginning; /* of every match; visible ASCII without "?" */
    bool is_whole;         /* the members below describe the whole expression */
    enum fuse_tail tail;
    /* The text with "x" for each segment that is not empty: "/x/x". NULL if it is all literal. */
    const char *shape;
    /* The literal segments after the beginning, else NULL. Number 0 precedes the first "/". */
    const char *segments[FUSE_TEMPLATE_SEGMENTS];
    const char *verb; /* NULL = none */
};

/* The expression must be valid (pattern.h). */
struct fuse_template fuse_template_parse(const char *pattern, struct chassis_arena *arena);

#endif
