#include "base/host_port.h"

#include <stdio.h>

static bool parse_port(const uint8_t *p, const uint8_t *end, uint16_t *ret_port)
{
    unsigned port = 0;
    do {
        if (p == end || *p < '0' || *p > '9' || (port = port * 10 + *p - '0') > UINT16_MAX) {
            return false;
        }
    } while (++p < end);
    *ret_port = (uint16_t)port;
    return true;
}

bool host_port_split(struct chassis_view text, struct host_port *ret_address)
{
    struct host_port a = {0};
    const uint8_t *from = text.len != 0 ? text.data : (const uint8_t *)"", *to = from + text.len;
    const uint8_t *colon = memrchr(from, ':', text.len);
    if (colon != NULL && to[-1] != ']') {
        if (!parse_port(colon + 1, to, &a.port)) {
            return false;
        }
        a.has_port = true;
        to = colon;
    }
    a.bracketed = to - from > 2 && from[0] == '[' && to[-1] == ']';
    size_t len = (size_t)(to - from) - (a.bracketed ? 2 : 0);
    if (len >= sizeof a.host) {
        return false;
    }
    memcpy(a.host, from + a.bracketed, len);
    if (strcspn(a.host, "[]") != len) {
        return false;
    }
    *ret_address = a;
    return true;
}

bool host_port_parse(const char *text, struct host_port *ret_address)
{
    struct host_port a;
    if (!host_port_split(chassis_view_str(text), &a) || a.host[0] == '\0' || a.port == 0) {
        return false;
    }
    *ret_address = a;
    return true;
}

char *host_port_join(const char *host, unsigned port, char *out, size_t size)
{
    bool bare_v6 = host[0] != '[' && strchr(host, ':') != NULL;
    snprintf(out, size, bare_v6 ? "[%s]:%u" : "%s:%u", host, port);
    return out;
}

bool host_port_of_url(struct chassis_view url, char ret_address[HOST_SIZE])
{
    const char *from = (const char *)url.data, *end = from + url.len;
    const char *scheme_end = memmem(from, url.len, "://", 3);
    from = scheme_end != NULL ? scheme_end + 3 : from;
    const char *path = memchr(from, '/', (size_t)(end - from));
    int len =
        snprintf(ret_address, HOST_SIZE, "%.*s", (int)((path != NULL ? path : end) - from), from);
    return len < HOST_SIZE && strchr(ret_address, ':') != NULL && strchr(ret_address, '@') == NULL;
}
