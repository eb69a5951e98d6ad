/* Validation: finds everything in a route that a proxy would refuse, before any proxy sees it.
 *
 * validate.c has a table of rules for single values, which convert.c applies. warnings.h covers
 * features that some data planes lack. shadow.h covers conflicts with other routes.
 *
 * Code that writes a proxy's configuration must escape the characters that a valid route allows.
 * All fields: no control characters and nothing beyond ASCII.
 * Names, hosts, addresses, methods, and names of headers, cookies and query parameters: no space,
 * quote, backslash, '#', '$', '{' or "%[".
 * Paths, rewrites and query values: no space, double quote, backslash, '#' or '{'. A '%' is always
 * followed by two hexadecimal digits. "'", '$', '(' and ')' can occur.
 * Header values and regular expressions: any printable character, including spaces, both quotes,
 * backslashes, '#', "%[" and "${".
 * Threads: any. */
#ifndef FUSE_CONTROL_PLANE_VALIDATE_H
#define FUSE_CONTROL_PLANE_VALIDATE_H

#include <stdbool.h>

#include <chassis/buf.h>

enum { FUSE_PROBLEMS_MAX = 64, FUSE_PROBLEM_TEXT_MAX = 400 };
struct fuse_problem {
    bool is_error; /* else a warning */
    char field[80];
    char text[FUSE_PROBLEM_TEXT_MAX];
    char route[129];       /* the other route; "" = none */
    bool names_other_host; /* that route has another host, which the reader may not see */
};
/* The caller's memory, zero-initialised. Problems that do not fit are only counted. */
struct fuse_problems {
    struct fuse_problem items[FUSE_PROBLEMS_MAX];
    unsigned n, n_errors, n_lost;
};
void fuse_problem_error(struct fuse_problems *problems, const char *field, const char *format, ...)
    CHASSIS_PRINTF(3, 4);
void fuse_problem_warning(struct fuse_problems *problems, const char *field,
                          const char *other_route, const char *format, ...) CHASSIS_PRINTF(4, 5);
/* Appends a problem as one line, in the form of AddRouteResponse: "match.regex: …". */
void fuse_problem_print(const struct fuse_problem *problem, struct chassis_buf *out);

/* Each validates one value. Returns NULL if it is valid, else a constant error text. */
const char *fuse_check_name(const char *name); /* of a route, service, listener, group */
const char *fuse_check_host(const char *host); /* "*", "*.suffix", a name; any case */
const char *fuse_check_path(const char *path); /* exact, prefix or rewrite */
const char *fuse_check_method(const char *method);
const char *fuse_check_header(const char *name); /* any case */
const char *fuse_check_header_text(const char *text);
const char *fuse_check_query(const char *name);
const char *fuse_check_query_text(const char *text);
const char *fuse_check_cookie(const char *name);
const char *fuse_check_address(const char *host);      /* of a target: IP address or DNS name */
const char *fuse_check_grpc_service(const char *name); /* "pkg.Service" */
const char *fuse_check_grpc_method(const char *name);

bool fuse_is_ip(const char *host);
/* Looks at characters and length only. */
bool fuse_is_host_name(const char *host);

#endif
