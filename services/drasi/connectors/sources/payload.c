#include "drasi/connectors/sources/payload.h"

#include "base/utf8.h"

/* "[warn] hot" and "[12:00] up" are texts. "[1, 2" and "[1, NaN]" are broken lists. */
static bool looks_like_json(const char *text)
{
    static const char space[] = " \t\r\n";
    text += strspn(text, space);
    if (*text != '[') {
        return *text == '{';
    }
    const char *end = strchr(text, ']');
    char first = text[1 + strspn(text + 1, space)];
    return end == NULL || strchr("{[\"", first) != NULL ||
           (strchr("-0123456789", first) != NULL && end[1 + strspn(end + 1, space)] == '\0');
}

const char *drs_payload_read(struct chassis_view payload, struct chassis_arena *arena,
                             struct drs_map *ret_properties)
{
    struct chassis_error err = {0};
    struct drs_value value;
    if (chassis_view_starts_with(payload, chassis_view_str("\xef\xbb\xbf"))) {
        payload = chassis_view(payload.data + 3, payload.len - 3);
    }
    if (!chassis_utf8_valid(payload)) {
        return "the payload is no text in UTF-8";
    }
    if (drs_json_parse_exact_integers(payload, arena, &value, &err) != 0) {
        if (looks_like_json(chassis_arena_text(arena, payload))) {
            return chassis_arena_printf(arena, "the payload is no JSON: %s", err.text);
        }
        value = drs_text(payload);
    }
    struct drs_entry only = {chassis_view_str("value"), value};
    *ret_properties =
        value.type == DRS_MAP ? value.map : drs_map_with((struct drs_map){0}, only, arena);
    return NULL;
}
