/* The page or the redirect with which a service answers a failure: chassis_with_error_page.
 *
 * Threads: any.
 */
#ifndef CHASSIS_HTTP_ERROR_PAGE_H
#define CHASSIS_HTTP_ERROR_PAGE_H

#include "http/internal.h"

#define HTTP_HTML_TYPE "text/html; charset=utf-8"

/* Escapes what a URL cannot hold, line breaks among it. The rest, and so every escape, stays. */
void http_append_location(const char *location, struct chassis_buf *out);
/* Appends the service's own page for a failure, and notes that in the exchange. Returns the status to
 * answer with, or 0 if it has no page. */
unsigned http_write_error_page(struct http_exchange *x, const struct chassis_outcome *outcome,
                               unsigned status, struct chassis_buf *out);
/* Adds the headers of that page, or those of the usual JSON. */
void http_add_error_headers(struct http_exchange *x);

#endif
