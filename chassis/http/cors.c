/* Browser rules: CORS (https://fetch.spec.whatwg.org/#http-cors-protocol), and protection of
 * loopback listeners against DNS rebinding. */
#include <arpa/inet.h>
#include <stdio.h>
#include <strings.h>
#include <unistd.h>

#include "base/host_port.h"
#include "base/unix_address.h"
#include "http/internal.h"

bool http_origin_allowed(const struct chassis_http_options *o, const char *origin)
{
    for (size_t i = 0; i < o->n_origins; i++) {
        if (strcmp(o->origins[i], "*") == 0 || strcasecmp(o->origins[i], origin) == 0) {
            return true;
        }
    }
    return false;
}

/* The name may be absolute, as in an SRV record. */
static bool is_in_domain(const char *host, const char *domain)
{
    size_t len = strlen(host), n = strlen(domain);
    len -= len != 0 && host[len - 1] == '.';
    return len > n && strncasecmp(host + len - n, domain, n) == 0;
}

/* True for an IP address, or a name that public DNS cannot resolve: one without a dot, below
 * localhost, or in the default zone of Blueprint's DNS. Any other zone may be a public one. */
static bool is_local_name(const char *host)
{
    unsigned char addr[16];
    return strchr(host, '.') == NULL || inet_pton(AF_INET, host, addr) == 1 ||
           inet_pton(AF_INET6, host, addr) == 1 || is_in_domain(host, ".localhost") ||
           is_in_domain(host, ".draft");
}

static bool is_own_name(const char *host)
{
    char name[256] = "";
    return gethostname(name, sizeof name - 1) == 0 && strcasecmp(name, host) == 0;
}

static bool host_of_allowed_origin(const struct http_exchange *x, const char *authority)
{
    const struct chassis_http_options *o = &x->http->options;
    for (size_t i = 0; i < o->n_origins; i++) {
        const char *scheme_end = strstr(o->origins[i], "://");
        if ((strcmp(o->origins[i], "*") == 0 && !x->listener->admin) ||
            (scheme_end != NULL && strcasecmp(scheme_end + 3, authority) == 0)) {
            return true;
        }
    }
    return false;
}

/* A page can send X-Forwarded-For. It cannot send Via, and cannot keep its browser from sending
 * Accept-Language and "Connection: keep-alive". A proxy removes the latter (RFC 9110 7.6.1); Apache
 * writes its own, with capitals. */
static bool is_straight_from_browser(const struct http_exchange *x)
{
    const char *connection = http_header(x, "Connection");
    return connection != NULL && strcmp(connection, "keep-alive") == 0 &&
           http_header(x, "Accept-Language") != NULL && http_header(x, "Via") == NULL;
}

/* Whether the client is on this machine. The admin listener is never behind a proxy. */
static bool is_trusted(const struct http_exchange *x)
{
    return x->listener->admin || is_straight_from_browser(x) ? x->from->loopback : http_is_local(x);
}

bool http_foreign_host(const struct http_exchange *x)
{
    static _Thread_local char last_local[64] = "localhost"; /* saves parsing it for each request */
    const char *authority = http_host(x);
    bool tls = x->listener->tls; /* proves the name */
    if (authority == NULL || tls || strcmp(authority, last_local) == 0) {
        return false;
    }
    if (unix_address_path(x->from->address) != NULL) { /* no browser can connect there */
        return false;
    }
    struct host_port at;
    bool valid = host_port_split(chassis_view_str(authority), &at);
    bool local = valid && is_local_name(at.host);
    if (local && strlen(authority) < sizeof last_local) {
        memcpy(last_local, authority, strlen(authority) + 1);
    }
    return !local && is_trusted(x) && !(valid && is_own_name(at.host)) &&
           !host_of_allowed_origin(x, authority);
}

void http_cors_headers(struct http_exchange *x)
{
    const struct chassis_http_options *o = &x->http->options;
    if (o->n_origins == 0 || x->listener->admin) {
        return;
    }
    const char *origin = http_header(x, "Origin");
    if (origin != NULL && http_origin_allowed(o, origin)) {
        struct chassis_buf names = {0};
        const char *name, *value;
        for (size_t at = 0; http_pairs_next(&x->response.headers, &at, &name, &value);) {
            chassis_buf_printf(&names, "%s%s", names.len != 0 ? ", " : "", name);
        }
        http_add_header(x, "Access-Control-Allow-Origin", origin);
        if (names.len != 0) {
            http_add_header(x, "Access-Control-Expose-Headers", (const char *)names.data);
        }
        chassis_buf_fini(&names);
    }
    http_add_header(x, "Vary", "Origin");
}
