/* An HTTP/1.1 client for loopback ports that shows tests every byte.
 *
 * Threads: any.
 */
#ifndef DRAFT_TESTS_LIB_RAW_HTTP_H
#define DRAFT_TESTS_LIB_RAW_HTTP_H

#include <chassis/buf.h>

struct raw_answer {
    int status;                 /* 0 = the server closed without answering */
    struct chassis_buf headers; /* as sent */
    struct chassis_buf body;    /* chunks put together */
};
int raw_connect(uint16_t port);
int raw_try_connect(uint16_t port); /* -1 if nobody listens */
/* `headers`: further lines, each ending in \r\n. Sends "Connection: close". */
void raw_send(int fd, const char *method, const char *path, const char *headers, const void *body,
              size_t len);
/* Read to the end of the connection. */
void raw_read(int fd, struct raw_answer *ret);
/* Read one answer by its Content-Length and keep the connection. Status 0 if it breaks off or
 * stalls for 30 s. */
void raw_read_one(int fd, struct raw_answer *ret);
/* Append to the string `room` until it contains `text`. NULL: until the server closes. */
void raw_read_until(int fd, char *room, size_t size, const char *text);
void raw_free(struct raw_answer *answer);
/* The value of a header, NULL if absent; valid until this thread's next call. */
const char *raw_header(const struct raw_answer *answer, const char *name);
/* All of it. */
void raw_call(uint16_t port, const char *method, const char *path, const char *headers,
              const char *body, struct raw_answer *ret);

#endif
