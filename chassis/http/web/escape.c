/* Escapes users' text for HTML and for URLs. */
#include <chassis/web.h>

#include "base/default_arena.h"
#include "base/percent.h"
#include "base/utf8.h"
#include "base/view.h"

/* Moves `text` into the arena. */
static const char *keep_result(struct chassis_arena *arena, struct chassis_buf *text)
{
    struct chassis_error err;
    const char *kept = arena_use_default(&arena, &err) == 0
                           ? chassis_arena_text(arena, chassis_buf_view(text))
                           : NULL;
    chassis_buf_fini(text);
    return kept;
}

static const char *find_reference(uint8_t c)
{
    switch (c) {
    case '&':
        return "&amp;";
    case '<':
        return "&lt;";
    case '>':
        return "&gt;";
    case '"':
        return "&quot;";
    case '\'':
        return "&#39;";
    default:
        return NULL;
    }
}

const char *chassis_escape_html(struct chassis_arena *arena, const char *text)
{
    struct chassis_view in = chassis_view_str(text);
    struct chassis_buf out = {0};
    chassis_buf_reserve(&out, in.len + 1);
    for (size_t at = 0; at < in.len;) {
        size_t len = chassis_utf8_len(in.data + at, in.len - at);
        const char *instead = len != 0 ? find_reference(in.data[at]) : "\xef\xbf\xbd";
        chassis_buf_append_view(&out, instead != NULL ? chassis_view_str(instead)
                                                      : chassis_view(in.data + at, len));
        at += len != 0 ? len : 1;
    }
    return keep_result(arena, &out);
}

const char *chassis_escape_url(struct chassis_arena *arena, const char *text)
{
    struct chassis_buf out = {0};
    chassis_buf_reserve(&out, 1);
    percent_encode(chassis_view_str(text), PERCENT_UNRESERVED, &out);
    return keep_result(arena, &out);
}
