/* An HTTP proxy between a site and its centre: https_proxy, no_proxy, and CONNECT (RFC 9110).
 *
 * Invariants: no error has the password. Threads: any.
 */
#ifndef CAT_SITES_LINK_PROXY_H
#define CAT_SITES_LINK_PROXY_H

#include <chassis/error.h>

#include "base/host_port.h"

enum { CAT_PROXY_ANSWER_MAX = 8 << 10 };

struct cat_proxy {
    struct host_port address;
    struct chassis_view credentials; /* borrowed from the URL, and encoded as there */
};
/* CHASSIS_CONFIG unless it is [http://][USER:PASSWORD@]HOST[:PORT]. */
int cat_proxy_parse(const char *url, struct cat_proxy *ret_proxy, struct chassis_error *err);
/* For loopback, and for what `no_proxy` lists: "*", domains, addresses and networks. */
bool cat_proxy_is_bypassed(const char *no_proxy, const char *host);
void cat_proxy_append_request(const struct cat_proxy *proxy, const char *address,
                              struct chassis_buf *out);
/* 1 if the proxy has connected, 0 if its answer is not complete, or CHASSIS_UNAVAILABLE. */
int cat_proxy_check_answer(struct chassis_view answer, struct chassis_error *err);

#endif
