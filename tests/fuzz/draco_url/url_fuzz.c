/* Input: "PATH|m|a|e|n". Every MAC counts as valid here, so that the parser decides alone.
 * What it takes must be the one URL of its grant, and must stay in the folder of its execution. */
#include <stdlib.h>

#include "base/assert.h"
#include "draco/objects/url.h"
#include "base/percent.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
__typeof__(draco_keys_mac) __wrap_draco_keys_mac;
__typeof__(draco_keys_mac_valid) __wrap_draco_keys_mac_valid;

int __wrap_draco_keys_mac(struct draco_keys *keys, struct chassis_view text,
                          struct draco_mac *ret_mac, struct chassis_error *err)
{
    *ret_mac = (struct draco_mac){"k", "s"};
    return 0;
}

bool __wrap_draco_keys_mac_valid(struct draco_keys *keys, struct chassis_view key,
                                 struct chassis_view text, struct chassis_view mac)
{
    size_t line_ends = 0;
    for (size_t i = 0; i < text.len; i++) {
        line_ends += text.data[i] == '\n';
    }
    CHASSIS_ASSERT(line_ends == 7); /* no field can pass for two */
    return true;
}

static void check(const char *path, const struct draco_url *url,
                  const struct draco_url_grant *grant)
{
    struct chassis_buf given = {0}, made = {0};
    const char *name = strrchr(path, '/') + 1;
    chassis_buf_printf(&given, "/objects/%.*s", (int)(name - path), path);
    percent_encode(chassis_view_str(name), PERCENT_UNRESERVED, &given);
    chassis_buf_printf(&given, "?m=%s&a=%s&e=%s&n=%s&k=k&s=s", url->m, url->a, url->e, url->n);
    draco_url_sign(NULL, url->path, grant, &made, NULL);
    CHASSIS_ASSERT(chassis_view_eq(chassis_buf_view(&given), chassis_buf_view(&made)));
    chassis_buf_clear(&made);
    draco_url_grant_path(grant, '/', &made);
    chassis_buf_append_byte(&made, '/');
    const char *file = (const char *)made.data;
    CHASSIS_ASSERT(!strstr(file, "/../") && !strstr(file, "/./") && !strstr(file, "//"));
    chassis_buf_fini(&given);
    chassis_buf_fini(&made);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = strndup(size != 0 ? (const char *)data : "", size), *rest = text;
    struct draco_url url = {.path = strdup(strsep(&rest, "|")), .k = "k", .s = "s"};
    struct draco_url_grant grant;
    url.method = url.m = strsep(&rest, "|");
    url.a = strsep(&rest, "|");
    url.e = strsep(&rest, "|");
    url.n = rest;
    if (draco_url_verify(NULL, &url, 0, &grant, NULL) == 0) {
        check(text, &url, &grant);
    }
    free(url.path);
    free(text);
    return 0;
}
