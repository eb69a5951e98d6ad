/* Any text as the URL of a cache: what is accepted has an address, and the host has no password. */
#include "base/assert.h"
#include "cache/url.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct chassis_arena arena;
    struct cache_url url;
    chassis_arena_init(&arena, NULL, 0, 0);
    if (cache_url_parse(chassis_arena_strndup(&arena, data, size), &arena, &url, NULL) == 0) {
        CHASSIS_ASSERT(url.address.host[0] != '\0' && url.address.port != 0);
        CHASSIS_ASSERT(strchr(url.address.host, '@') == NULL);
    }
    chassis_arena_fini(&arena);
    return 0;
}
