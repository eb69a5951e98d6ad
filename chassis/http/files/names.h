/* What the name of a file says. No I/O.
 *
 * Threads: any; no state.
 */
#ifndef CHASSIS_HTTP_FILES_NAMES_H
#define CHASSIS_HTTP_FILES_NAMES_H

#include <stdbool.h>
#include <string.h>

/* Whether the path is relative, and no part of it is empty or begins with a dot. It may be "", or end
 * with a slash. */
bool http_name_is_public(const char *name);
/* By the extension; application/octet-stream if that is unknown. */
const char *http_media_type(const char *name);
/* Whether the header Accept, which may be NULL, is that of a browser that navigates. */
static inline bool http_names_html(const char *accept)
{
    return accept != NULL && strstr(accept, "text/html") != NULL;
}
/* Whether a request is for a page, which a single-page application routes itself. `accept` is that
 * header, or NULL. */
bool http_asks_for_page(const char *name, const char *accept);

#endif
