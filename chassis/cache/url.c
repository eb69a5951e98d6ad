#include "cache/url.h"

#include "base/hex.h"
#include "base/view.h"

enum { DEFAULT_PORT = 6379 };

/* Undoes percent-encoding. An empty text gives NULL. */
static bool decode(const char *from, const char *end, struct chassis_arena *arena,
                   const char **ret_text)
{
    char *text = chassis_arena_zalloc(arena, (size_t)(end - from) + 1), *to = text;
    for (; from < end; from++) {
        uint8_t byte = (uint8_t)*from;
        if (byte == '%') {
            if (end - from < 3 || !hex_decode(from + 1, 1, HEX_ANY_CASE, &byte) || byte == 0) {
                return false;
            }
            from += 2;
        }
        *to++ = (char)byte;
    }
    *ret_text = to != text ? text : NULL;
    return true;
}

/* Without a colon it is a password, as for redis-cli. */
static bool take_user(const char *from, const char *end, struct chassis_arena *arena,
                      struct cache_url *url)
{
    const char *colon = memchr(from, ':', (size_t)(end - from));
    url->lone_word = colon == NULL;
    return (colon == NULL || decode(from, colon, arena, &url->user)) &&
           decode(colon != NULL ? colon + 1 : from, end, arena, &url->password);
}

int cache_url_parse(const char *text, struct chassis_arena *arena, struct cache_url *ret_url,
                    struct chassis_error *err)
{
    struct cache_url url = {.tls = strncasecmp(text, "rediss://", 9) == 0};
    if (!url.tls && strncasecmp(text, "redis://", 8) != 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "must be memory:, redis://host:port or rediss://host:port");
    }
    const char *host = strstr(text, "//") + 2, *at = strrchr(host, '@');
    if (at != NULL && !take_user(host, at, arena, &url)) {
        return chassis_error_set(err, CHASSIS_CONFIG, "write a %% in a user or password as %%25");
    }
    host = at != NULL ? at + 1 : host;
    size_t len = strcspn(host, "/?#");
    if (!host_port_split(chassis_view(host, len), &url.address) || url.address.host[0] == '\0' ||
        strpbrk(url.address.host, url.address.bracketed ? ", " : ":, ") != NULL ||
        (url.address.has_port && url.address.port == 0)) {
        return chassis_error_set(err, CHASSIS_CONFIG, "needs one host, and may have a port");
    }
    url.address.port = url.address.has_port ? url.address.port : DEFAULT_PORT;
    const char *rest = host + len + (host[len] == '/');
    uint64_t number = 0;
    if (*rest != '\0' && !chassis_view_decimal(chassis_view_str(rest), INT32_MAX, &number)) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "only the number of a database may follow the address: /0");
    }
    url.database = number != 0 ? chassis_arena_printf(arena, "%u", (unsigned)number) : NULL;
    *ret_url = url;
    return 0;
}
