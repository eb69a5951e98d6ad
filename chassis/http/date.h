/* Dates in headers (RFC 9110, 5.6.7), as seconds since 1970. They do not follow the locale.
 *
 * Threads: any; no state.
 */
#ifndef CHASSIS_HTTP_DATE_H
#define CHASSIS_HTTP_DATE_H

#include <stdbool.h>
#include <stdint.h>

enum { HTTP_DATE_SIZE = sizeof "Sun, 06 Nov 1994 08:49:37 GMT" };

void http_date_format(int64_t time_s, char out[HTTP_DATE_SIZE]);
/* Reads any of the three formats. `text` may be NULL. */
bool http_date_parse(const char *text, int64_t *ret_s);

#endif
