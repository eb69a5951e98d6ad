/* The guard against requests that pages of other sites make a browser send.
 *
 * Threads: the call's.
 */
#ifndef CHASSIS_HTTP_ORIGIN_H
#define CHASSIS_HTTP_ORIGIN_H

#include <chassis/call.h>

struct http_origins {
    const char *const *items; /* of service.network.origins */
    size_t n;
    bool guards_login; /* "*" admits no request with a cookie or password */
};

/* The check of `dispatch`, for a handler that learns only later that it needs it.
 * CHASSIS_PERMISSION_DENIED if the call comes from a page of another site that is not listed. */
int http_check_call_origin(struct chassis_call *call, struct http_origins allowed,
                           struct chassis_error *err);

#endif
