/* Cookies, paths of routes, and escaping. The input is two lines: a cookie's name and a header, or the
 * path of a route and that of a request. The whole is also a user's text. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/utf8.h"
#include "base/view.h"
#include "http/pairs.h"
#include "http/route_path.h"
#include "http/web/cookie_text.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct chassis_arena arena;
static struct chassis_cookie_key key;

static void check_cookie_header(const char *name, struct chassis_view header)
{
    struct chassis_view value;
    while (cookie_find_next(&header, name, &value)) {
        CHASSIS_ASSERT(memchr(value.data, ';', value.len) == NULL);
        CHASSIS_ASSERT(strlen(cookie_decode_value(value, &arena)) <= value.len);
        CHASSIS_ASSERT(!cookie_verify(&key, name, 0, value, &value));
    }
}

/* Any text comes back, but not under another name, after its time, or with any change. */
static void check_signed_cookie(const char *text, size_t salt)
{
    struct chassis_buf value = {0}, header = {0};
    struct chassis_view found, plain;
    cookie_encode_value(text, &value);
    cookie_sign(&key, "a", 100, &value);
    chassis_buf_printf(&header, "b=\"; a=%s; c=\"", (const char *)value.data);
    struct chassis_view rest = chassis_buf_view(&header);
    CHASSIS_ASSERT(cookie_find_next(&rest, "a", &found));
    CHASSIS_ASSERT(cookie_verify(&key, "a", 99, found, &plain));
    CHASSIS_ASSERT(strcmp(cookie_decode_value(plain, &arena), text) == 0);
    CHASSIS_ASSERT(!cookie_verify(&key, "a", 100, found, &plain));
    CHASSIS_ASSERT(!cookie_verify(&key, "b", 99, found, &plain));
    CHASSIS_ASSERT(
        !cookie_verify(&key, "a", 0, chassis_view(found.data, salt % found.len), &plain));
    value.data[salt % value.len] ^= (uint8_t)(1U << salt % 7);
    CHASSIS_ASSERT(!cookie_verify(&key, "a", 0, chassis_buf_view(&value), &plain));
    chassis_buf_fini(&value);
    chassis_buf_fini(&header);
}

/* No text adds an attribute or a line. */
static void check_set_cookie(struct chassis_cookie cookie)
{
    struct chassis_buf value = {0}, header = {0};
    struct chassis_error err;
    cookie.https_only = true;
    cookie_encode_value(cookie.value, &value);
    if (cookie_format(&cookie, &value, &header, &err) == 0) {
        size_t n_attributes = 0;
        for (size_t i = 0; i < header.len; i++) {
            CHASSIS_ASSERT(header.data[i] >= ' ' && header.data[i] <= '~');
            n_attributes += header.data[i] == ';';
        }
        CHASSIS_ASSERT(n_attributes == 4U + (cookie.domain != NULL));
    }
    chassis_buf_fini(&value);
    chassis_buf_fini(&header);
}

static void check_path(const char *text, struct chassis_view sent)
{
    struct route_path path;
    struct chassis_buf pairs = {0};
    const char *name, *value;
    route_path_init(&path, text, true);
    if (path.has_parameters && route_path_match(&path, sent, &pairs)) {
        CHASSIS_ASSERT(route_path_match(&path, sent, NULL) && pairs.len != 0);
        for (size_t at = 0; http_pairs_next(&pairs, &at, &name, &value);) {
            CHASSIS_ASSERT(name[0] != '\0' && strstr(text, name) != NULL && at <= pairs.len);
        }
    }
    route_path_fini(&path);
    chassis_buf_fini(&pairs);
}

/* An escaped text is one parameter, and comes back unchanged. */
static void check_escaping(const char *text)
{
    struct route_path path;
    struct chassis_buf pairs = {0};
    const char *html = chassis_escape_html(&arena, text), *url = chassis_escape_url(&arena, text);
    CHASSIS_ASSERT(chassis_utf8_valid(chassis_view_str(html)) && strpbrk(html, "<>\"'") == NULL);
    CHASSIS_ASSERT(strcmp(chassis_escape_html(&arena, url), url) == 0);
    route_path_init(&path, "/a/{b}/c", true);
    const char *sent = chassis_arena_printf(&arena, "/a/%s/c", url);
    CHASSIS_ASSERT(route_path_match(&path, chassis_view_str(sent), &pairs) == (text[0] != '\0'));
    CHASSIS_ASSERT(text[0] == '\0' || strcmp((const char *)pairs.data + 2, text) == 0);
    route_path_fini(&path);
    chassis_buf_fini(&pairs);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct chassis_error err;
    if (key.n_keys == 0) {
        cookie_add_key(&key, chassis_view_str("a secret of more than thirty-two bytes"), &err);
    }
    chassis_arena_init(&arena, NULL, 0, 0);
    char *text = strndup((const char *)data, size);
    CHASSIS_ASSERT(text != NULL);
    size_t first_len = strcspn(text, "\n"), skipped = first_len + (first_len < size), salt = 0;
    char *first = strndup(text, first_len);
    struct chassis_view second = chassis_view(data + skipped, size - skipped);
    const char *line = chassis_arena_text(&arena, second);
    for (size_t i = 0; i < size; i++) {
        salt = (salt * 31 + data[i]) % 1000003;
    }
    check_cookie_header(first, second);
    check_signed_cookie(text, salt);
    check_set_cookie((struct chassis_cookie){first, .value = line});
    check_set_cookie((struct chassis_cookie){"a", .path = line});
    check_set_cookie((struct chassis_cookie){"a", .domain = line});
    if (strlen(line) == second.len && strstr(line, "%00") == NULL) {
        check_path(first, second);
    }
    check_escaping(text);
    free(first);
    free(text);
    chassis_arena_fini(&arena);
    return 0;
}
