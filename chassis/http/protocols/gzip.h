/* Compressed messages. The only user of <zlib.h>.
 *
 * Threads: any; no state.
 */
#ifndef CHASSIS_HTTP_GZIP_H
#define CHASSIS_HTTP_GZIP_H

#include <chassis/buf.h>
#include <chassis/error.h>

enum http_coding {
    HTTP_IDENTITY,
    HTTP_COMPRESSED, /* gzip or deflate: the data says which */
    HTTP_UNKNOWN_CODING,
};
#define HTTP_CODINGS "gzip, deflate, identity"

enum http_format { HTTP_PLAIN, HTTP_GZIP, HTTP_DEFLATE };

/* These take the value of a header, or NULL. */
enum http_coding http_coding_of(const char *name);
bool http_accepts_gzip(const char *list);
enum http_format http_best_format(const char *list);

/* Appends to `out`, also when it fails. CHASSIS_RESOURCE_EXHAUSTED as soon as the result is longer
 * than `max`; CHASSIS_INVALID_ARGUMENT if the data is damaged. */
int http_inflate(struct chassis_view data, size_t max, struct chassis_buf *out,
                 struct chassis_error *err);
void http_compress(struct chassis_view data, enum http_format format, struct chassis_buf *out);

/* gzip in pieces. All that was added so far can be decoded from what has been appended to `out`. */
struct http_gzip_stream *http_gzip_stream_new(void);
void http_gzip_stream_add(struct http_gzip_stream *s, struct chassis_view data, bool is_last,
                          struct chassis_buf *out);
void http_gzip_stream_free(struct http_gzip_stream *s);

/* Whether the first file is one gzip member with exactly the bytes of the second. It reads both. */
bool http_gzip_file_holds(int packed_fd, int plain_fd);

#endif
