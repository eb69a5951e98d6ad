/* Conditional requests and ranges (RFC 9110, 13 and 14): what a GET or HEAD gets of a file. No I/O.
 *
 * Threads: any; no state.
 */
#ifndef CHASSIS_HTTP_FILES_CONDITIONS_H
#define CHASSIS_HTTP_FILES_CONDITIONS_H

#include <stdbool.h>
#include <stdint.h>

struct http_representation {
    uint64_t size;
    const char *etag;   /* with its quotes */
    int64_t modified_s; /* 0 = unknown */
    bool has_weak_date; /* it may change again within that second, or shares its date */
};

/* What the headers of a request say about one representation. Zero all but `of`. */
struct http_conditions {
    const struct http_representation *of;
    bool has_match, matches;
    bool has_none_match, is_cached;
    const char *modified_since, *unmodified_since, *if_range, *range; /* borrowed */
};

struct http_selection {
    unsigned status; /* 200, 206, 304, 412 or 416 */
    uint64_t offset, bytes;
};

/* Call it for each header of the request. `data` is the struct http_conditions. */
void http_conditions_add(void *data, const char *name, const char *value);
struct http_selection http_conditions_evaluate(const struct http_conditions *c, bool is_head);
/* Whether the request may get the gzip form, whose tag is `gzip_etag`. A client that asks for a range
 * counts bytes of the plain file, unless a condition names that tag. Each header may be NULL. */
bool http_may_select_gzip(const char *range, const char *if_range, const char *if_match,
                          const char *gzip_etag);
/* Evaluates only the header Range, which may be NULL. Anything but one valid range selects all. */
struct http_selection http_select_range(const char *range, uint64_t size);

enum { HTTP_CONTENT_RANGE_SIZE = 72 };
/* The header Content-Range. False if the answer has none. */
bool http_format_content_range(struct http_selection selection, uint64_t size,
                               char out[HTTP_CONTENT_RANGE_SIZE]);

#endif
