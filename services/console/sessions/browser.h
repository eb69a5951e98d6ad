/* What the headers of a browser say. Each argument may be NULL, for a header that is absent.
 *
 * Threads: any.
 */
#ifndef CONSOLE_SESSIONS_BROWSER_H
#define CONSOLE_SESSIONS_BROWSER_H

#include <chassis/buf.h>

/* The value of a cookie in the header Cookie; empty if there is none. */
struct chassis_view console_cookie_find(const char *header, const char *name);

/* True if a page of another origin has made the request. `url` is service.console_url. */
bool console_is_foreign(const char *origin, const char *fetch_site, const char *host,
                        const char *url);

/* True for an IP address and for localhost. Any other name may be one that a foreign page has pointed
 * at this machine (DNS rebinding). */
bool console_host_is_fixed(const char *host);

/* True if `url` names another machine than that of the browser. */
bool console_url_is_remote(const char *url);

#endif
