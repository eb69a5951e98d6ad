/* Reads a request of HTTP/1.1 from bytes. It does no I/O, and is the only user of llhttp.
 *
 * Threads: one at a time for each request.
 */
#ifndef CHASSIS_HTTP_HTTP1_REQUEST_H
#define CHASSIS_HTTP_HTTP1_REQUEST_H

#include <chassis/buf.h>

/* Why a request is refused. */
struct http1_fault {
    unsigned status; /* 0 = it is not */
    const char *why;
};

/* Follows the lines of a head, or those between the data of two chunks. Zeroed at first. */
struct http1_lines {
    size_t bytes, column;
    unsigned n;
    bool after_cr;
    bool ended; /* by an empty line */
};

struct http1_field {
    char *name, *value;
    uint32_t name_len, value_len;
};

struct http1_request {
    const char *method, *target;
    const char *path; /* the decoded target without its query */
    struct http1_field *fields;
    size_t n_fields;
    uint32_t initials; /* a bit for the first letter of each name: most searches find nothing */
    bool old;          /* HTTP/1.0 */
    bool keeps_alive;
    bool whole; /* the body has ended, or there is none */
};

/* Looks for the end of the head that `in` begins with. A further call goes on where this one stopped. */
struct http1_fault http1_head_find(struct http1_lines *lines, struct chassis_view in, size_t max);
/* Copies and reads the head that was found. The request is given to free(). */
struct http1_fault http1_request_new(const struct http1_lines *lines, const uint8_t *head,
                                     struct http1_request **ret_request);
/* Reads up to the end of the body, and sets `*len` to the bytes that it has used. Their data is moved
 * to the front of `bytes`. */
struct http1_fault http1_request_read(struct http1_request *request, uint8_t *bytes, size_t *len,
                                      struct chassis_view *ret_data);
const char *http1_request_header(const struct http1_request *request, const char *name);

#endif
