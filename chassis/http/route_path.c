#include "http/route_path.h"

#include <ctype.h>

#include "base/hex.h"

/* The letters of a shape. A path that has ended has the least, a NUL. */
enum segment_kind { SEGMENT_TAIL = 'a', SEGMENT_PARAMETER, SEGMENT_FIXED };

struct segment {
    enum segment_kind kind;
    struct chassis_view text; /* of a parameter: its name */
};

/* Reads the segment after the slash at `*at`, and advances to the next slash or the end. */
static struct segment read_segment(const char **at)
{
    const char *begin = *at + 1, *end = strchrnul(begin, '/');
    const struct segment fixed = {SEGMENT_FIXED, chassis_view(begin, (size_t)(end - begin))};
    *at = end;
    if (begin[0] != '{') {
        return fixed;
    }
    const char *name = begin + 1, *after = name;
    while (isascii(*after) && (isalnum((uint8_t)*after) || *after == '_' || *after == '-')) {
        after++;
    }
    bool is_tail = strcmp(after, "...}") == 0;
    if (after == name || !(is_tail || (after[0] == '}' && after + 1 == end))) {
        return fixed;
    }
    return (struct segment){is_tail ? SEGMENT_TAIL : SEGMENT_PARAMETER,
                            chassis_view(name, (size_t)(after - name))};
}

static bool has_parameter(const char *at, struct chassis_view name)
{
    while (*at != '\0') {
        struct segment s = read_segment(&at);
        if (s.kind != SEGMENT_FIXED && chassis_view_eq(s.text, name)) {
            return true;
        }
    }
    return false;
}

void route_path_init(struct route_path *path, const char *text, bool allows_parameters)
{
    *path = (struct route_path){.text = text, .fixed_len = strlen(text)};
    chassis_buf_append_str(&path->shape, "");
    for (const char *at = strcmp(text, "/") != 0 ? text : ""; *at != '\0';) {
        const char *slash = at;
        struct segment s = read_segment(&at);
        struct chassis_view whole = chassis_view(slash, (size_t)(at - slash));
        if (s.kind == SEGMENT_FIXED || !allows_parameters) {
            chassis_buf_append_byte(&path->shape, SEGMENT_FIXED);
            chassis_buf_append_view(&path->key, whole);
            if (strcspn(slash, "{*") < whole.len) {
                path->mistake = "a segment of a path is no pattern, and matches only itself: a "
                                "route, but no folder, may have {name}, and {name...} at its end";
            }
            continue;
        }
        chassis_buf_append_byte(&path->shape, (uint8_t)s.kind);
        chassis_buf_append(&path->key, (uint8_t[]){'\0', (uint8_t)s.kind}, 2);
        if (!path->has_parameters) {
            path->fixed_len = slash != text ? (size_t)(slash - text) : 1;
        }
        path->has_parameters = true;
        if (has_parameter(at, s.text)) {
            path->mistake = "two parameters have the same name, and only the first can be read";
        }
    }
}

void route_path_fini(struct route_path *path)
{
    chassis_buf_fini(&path->shape);
    chassis_buf_fini(&path->key);
}

bool route_path_covers(const struct route_path *path, const char *decoded)
{
    size_t len = path->fixed_len;
    return strncmp(decoded, path->text, len) == 0 &&
           (len == 1 || decoded[len] == '\0' || decoded[len] == '/');
}

/* Decodes the byte at `*at`, and advances. A malformed escape stays as it is. */
static uint8_t decode_byte(struct chassis_view sent, size_t *at)
{
    uint8_t byte = sent.data[(*at)++], decoded;
    if (byte != '%' || sent.len - *at < 2 ||
        !hex_decode((const char *)sent.data + *at, 1, HEX_ANY_CASE, &decoded)) {
        return byte;
    }
    *at += 2;
    return decoded;
}

static bool decodes_to(struct chassis_view sent, struct chassis_view text)
{
    size_t at = 0;
    for (size_t i = 0; i < text.len; i++) {
        if (at == sent.len || decode_byte(sent, &at) != text.data[i]) {
            return false;
        }
    }
    return at == sent.len;
}

static void append_parameter(struct chassis_view name, struct chassis_view sent,
                             struct chassis_buf *pairs)
{
    chassis_buf_append_view(pairs, name);
    chassis_buf_append_byte(pairs, '\0');
    for (size_t at = 0; at < sent.len;) {
        chassis_buf_append_byte(pairs, decode_byte(sent, &at));
    }
    chassis_buf_append_byte(pairs, '\0');
}

bool route_path_match(const struct route_path *path, struct chassis_view sent,
                      struct chassis_buf *ret_pairs)
{
    for (const char *at = path->text; *at != '\0';) {
        struct segment s = read_segment(&at);
        if (sent.len == 0 || sent.data[0] != '/') {
            return false;
        }
        struct chassis_view value = chassis_view(sent.data + 1, sent.len - 1);
        const uint8_t *slash = s.kind != SEGMENT_TAIL ? memchr(value.data, '/', value.len) : NULL;
        value.len = slash != NULL ? (size_t)(slash - value.data) : value.len;
        if (s.kind == SEGMENT_FIXED ? !decodes_to(value, s.text)
                                    : s.kind == SEGMENT_PARAMETER && value.len == 0) {
            return false;
        }
        if (s.kind != SEGMENT_FIXED && ret_pairs != NULL) {
            append_parameter(s.text, value, ret_pairs);
        }
        sent = chassis_view(value.data + value.len, sent.len - 1 - value.len);
    }
    return sent.len == 0;
}
