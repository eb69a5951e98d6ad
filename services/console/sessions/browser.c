#include "console/sessions/browser.h"

#include <arpa/inet.h>

#include "base/host_port.h"
#include "base/view.h"

struct chassis_view console_cookie_find(const char *header, const char *name)
{
    size_t len = strlen(name);
    for (const char *p = header; p != NULL; p = strchr(p, ';')) {
        p += strspn(p, "; ");
        if (strncmp(p, name, len) == 0 && p[len] == '=') {
            return chassis_view(p + len + 1, strcspn(p + len + 1, "; "));
        }
    }
    return chassis_view(NULL, 0);
}

static struct chassis_view authority_of(const char *url)
{
    const char *end = strstr(url, "://");
    return end != NULL ? chassis_view(end + 3, strcspn(end + 3, "/")) : chassis_view(NULL, 0);
}

/* A browser leaves the scheme's own port out of an origin. */
static bool is_origin_of(const char *origin, const char *url)
{
    struct chassis_view authority = authority_of(url);
    if (authority.len == 0) {
        return false;
    }
    const char *usual = strncmp(url, "https:", 6) == 0 ? ":443" : ":80";
    size_t len = (size_t)((const char *)authority.data - url) + authority.len, n = strlen(usual);
    len -= authority.len > n && strncmp(url + len - n, usual, n) == 0 ? n : 0;
    return chassis_view_is_nocase(chassis_view(url, len), origin);
}

bool console_is_foreign(const char *origin, const char *fetch_site, const char *host,
                        const char *url)
{
    if (fetch_site != NULL && strcmp(fetch_site, "same-origin") != 0 &&
        strcmp(fetch_site, "none") != 0) {
        return true;
    }
    if (origin == NULL) {
        return false;
    }
    struct chassis_view authority = authority_of(origin);
    bool own = host != NULL && authority.len != 0 && chassis_view_is_nocase(authority, host);
    return !own && !(url != NULL && is_origin_of(origin, url));
}

static bool is_localhost(const char *name)
{
    const char *last = strrchr(name, '.');
    return strcasecmp(last != NULL ? last + 1 : name, "localhost") == 0;
}

bool console_host_is_fixed(const char *host)
{
    struct host_port at;
    struct in6_addr address;
    return host == NULL || (host_port_split(chassis_view_str(host), &at) &&
                            (is_localhost(at.host) || inet_pton(AF_INET, at.host, &address) == 1 ||
                             inet_pton(AF_INET6, at.host, &address) == 1));
}

bool console_url_is_remote(const char *url)
{
    struct host_port at;
    uint8_t address[4];
    if (url == NULL) {
        return false;
    }
    return !host_port_split(authority_of(url), &at) ||
           !(is_localhost(at.host) || strcmp(at.host, "::1") == 0 ||
             (inet_pton(AF_INET, at.host, address) == 1 && address[0] == 127));
}
