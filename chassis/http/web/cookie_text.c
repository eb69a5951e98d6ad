#include "http/web/cookie_text.h"

#include <inttypes.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/base64.h"
#include "base/percent.h"
#include "base/view.h"
#include "http/escapes.h"

enum {
    SECRET_BYTES_MIN = 32,
    PAIR_BYTES_MAX = 4096,      /* of name and value: a browser drops a larger cookie */
    ATTRIBUTE_BYTES_MAX = 1024, /* and ignores a longer attribute */
};

/* ---- reading ---- */

static struct chassis_view trim_blanks(const uint8_t *begin, const uint8_t *end)
{
    while (begin < end && (begin[0] == ' ' || begin[0] == '\t')) {
        begin++;
    }
    while (begin < end && (end[-1] == ' ' || end[-1] == '\t')) {
        end--;
    }
    return chassis_view(begin, (size_t)(end - begin));
}

/* Only ';' separates, also within quotes, so a neighbour's odd value can neither hide a cookie nor hold
 * one. A name is not decoded: "%5F_Host-a" must not pass for "__Host-a". */
bool cookie_find_next(struct chassis_view *header, const char *name, struct chassis_view *ret_value)
{
    while (header->len != 0) {
        const uint8_t *begin = header->data, *semicolon = memchr(begin, ';', header->len);
        size_t len = semicolon != NULL ? (size_t)(semicolon - begin) : header->len;
        size_t used = len + (semicolon != NULL);
        const uint8_t *equals = memchr(begin, '=', len);
        *header = chassis_view(begin + used, header->len - used);
        if (equals != NULL && chassis_view_is(trim_blanks(begin, equals), name)) {
            *ret_value = trim_blanks(equals + 1, begin + len);
            return true;
        }
    }
    return false;
}

void cookie_encode_value(const char *text, struct chassis_buf *out)
{
    percent_encode(chassis_view_str(text), "!#$&'()*+-./:<=>?@[]^_`{|}~", out);
}

const char *cookie_decode_value(struct chassis_view value, struct chassis_arena *arena)
{
    char *text = chassis_arena_text(arena, value);
    if (strstr(text, "%00") == NULL) {
        http_unescape(text);
    }
    return text;
}

/* ---- signatures ---- */

int cookie_add_key(struct chassis_cookie_key *key, struct chassis_view secret,
                   struct chassis_error *err)
{
    CHASSIS_ASSERT(key->n_keys < ARRAY_LEN(key->keys));
    if (secret.len < SECRET_BYTES_MIN) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "it has fewer than %d bytes, so a visitor could guess it",
                                 SECRET_BYTES_MIN);
    }
    chassis_auth_mac(secret, chassis_view_str("draft-cookie-v1"), key->keys[key->n_keys++]);
    return 0;
}

/* `content` is VALUE.EXPIRY, and may be a part of `out`. A name has no '='. */
static void append_mac(const uint8_t key[CHASSIS_AUTH_MAC_LEN], const char *name,
                       struct chassis_view content, struct chassis_buf *out)
{
    uint8_t mac[CHASSIS_AUTH_MAC_LEN];
    struct chassis_buf message = {0};
    chassis_buf_printf(&message, "%s=", name);
    chassis_buf_append_view(&message, content);
    chassis_auth_mac(chassis_view(key, CHASSIS_AUTH_MAC_LEN), chassis_buf_view(&message), mac);
    chassis_buf_fini(&message);
    chassis_buf_append_byte(out, '.');
    base64_encode(chassis_view(mac, sizeof mac), BASE64_URL, out);
}

void cookie_sign(const struct chassis_cookie_key *key, const char *name, uint64_t expiry_s,
                 struct chassis_buf *value)
{
    CHASSIS_ASSERT(key->n_keys != 0);
    chassis_buf_printf(value, ".%" PRIu64, expiry_s);
    append_mac(key->keys[0], name, chassis_buf_view(value), value);
}

/* Cuts `*text` before its last dot. `*ret_tail` begins with that dot. */
static bool cut_tail(struct chassis_view *text, struct chassis_view *ret_tail)
{
    const uint8_t *dot = text->len != 0 ? memrchr(text->data, '.', text->len) : NULL;
    if (dot == NULL) {
        return false;
    }
    *ret_tail = chassis_view(dot, text->len - (size_t)(dot - text->data));
    text->len -= ret_tail->len;
    return true;
}

static bool is_authentic(const struct chassis_cookie_key *key, const char *name,
                         struct chassis_view content, struct chassis_view mac)
{
    struct chassis_buf expected = {0};
    bool matches = false;
    for (size_t i = 0; i < key->n_keys && !matches; i++) {
        chassis_buf_clear(&expected);
        append_mac(key->keys[i], name, content, &expected);
        matches = chassis_auth_equal(chassis_buf_view(&expected), mac);
    }
    chassis_buf_fini(&expected);
    return matches;
}

bool cookie_verify(const struct chassis_cookie_key *key, const char *name, uint64_t now_s,
                   struct chassis_view signed_value, struct chassis_view *ret_value)
{
    struct chassis_view rest = signed_value, mac, expiry;
    uint64_t expiry_s;
    if (!cut_tail(&rest, &mac) || !is_authentic(key, name, rest, mac) ||
        !cut_tail(&rest, &expiry) ||
        !chassis_view_decimal(chassis_view(expiry.data + 1, expiry.len - 1), UINT64_MAX,
                              &expiry_s) ||
        now_s >= expiry_s) {
        return false;
    }
    *ret_value = rest;
    return true;
}

/* ---- writing ---- */

/* Whether `text` is not empty, and has only ASCII letters, digits and characters of `others`. */
static bool consists_of(const char *text, const char *others)
{
    for (const char *at = text; *at != '\0'; at++) {
        if ((uint8_t)*at >= 128 || (!isalnum((uint8_t)*at) && strchr(others, *at) == NULL)) {
            return false;
        }
    }
    return text[0] != '\0';
}

static bool is_attribute(const char *text, const char *others)
{
    return consists_of(text, others) && strlen(text) <= ATTRIBUTE_BYTES_MAX;
}

static bool has_prefix(const struct chassis_cookie *cookie, const char *prefix)
{
    return strncasecmp(cookie->name, prefix, strlen(prefix)) == 0;
}

/* Says why a browser would ignore the cookie or an attribute, or returns NULL. */
static const char *find_mistake(const struct chassis_cookie *c, size_t value_len)
{
    if (strlen(c->name) + value_len > PAIR_BYTES_MAX) {
        return "its name and its encoded value have more than 4,096 bytes";
    }
    if (c->path != NULL &&
        (c->path[0] != '/' || !is_attribute(c->path, "/%-._~!$&'()*+,=:@[]^|"))) {
        return "its path must begin with /, be percent-encoded, and have no ';'";
    }
    if (c->domain != NULL && !is_attribute(c->domain, "-._")) {
        return "its domain must be the name of a host in ASCII, without a port";
    }
    if ((unsigned)c->same_site > CHASSIS_SAME_SITE_NONE) {
        return "its same_site is unknown";
    }
    if (has_prefix(c, "__Host-") &&
        (c->domain != NULL || (c->path != NULL && strcmp(c->path, "/") != 0))) {
        return "a name with __Host- allows no path and no domain";
    }
    if (c->for_scripts && (has_prefix(c, "__Http-") || has_prefix(c, "__Host-Http-"))) {
        return "a name with Http- does not allow for_scripts";
    }
    return NULL;
}

static bool needs_secure(const struct chassis_cookie *c)
{
    return c->https_only || c->same_site == CHASSIS_SAME_SITE_NONE || has_prefix(c, "__Secure-") ||
           has_prefix(c, "__Host-") || has_prefix(c, "__Http-");
}

int cookie_format(const struct chassis_cookie *cookie, const struct chassis_buf *value,
                  struct chassis_buf *out, struct chassis_error *err)
{
    static const char *const same_site[] = {"Lax", "Strict", "None"};
    if (cookie->name == NULL || !consists_of(cookie->name, "!#$%&'*+-.^_`|~")) {
        return chassis_error_set(err, CHASSIS_INTERNAL,
                                 "a cookie cannot be set: its name is no HTTP token");
    }
    const char *mistake = find_mistake(cookie, value != NULL ? value->len : 0);
    if (mistake != NULL) {
        return chassis_error_set(err, CHASSIS_INTERNAL, "the cookie '%.64s' cannot be set: %s",
                                 cookie->name, mistake);
    }
    chassis_buf_printf(out, "%s=", cookie->name);
    if (value != NULL) {
        chassis_buf_append_view(out, chassis_buf_view(value));
    }
    chassis_buf_printf(out, "; Path=%s", cookie->path != NULL ? cookie->path : "/");
    if (cookie->domain != NULL) {
        chassis_buf_printf(out, "; Domain=%s", cookie->domain);
    }
    if (value == NULL || cookie->max_age_s != 0) {
        chassis_buf_printf(out, "; Max-Age=%" PRIu32, value != NULL ? cookie->max_age_s : 0);
    }
    chassis_buf_printf(out, "%s%s; SameSite=%s", needs_secure(cookie) ? "; Secure" : "",
                       cookie->for_scripts ? "" : "; HttpOnly", same_site[cookie->same_site]);
    return 0;
}
