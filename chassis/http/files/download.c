/* Names a download (RFC 6266). The name may be a user's, so it must neither end the header, nor lead
 * out of a folder, nor disguise its extension. */
#include <chassis/files.h>

#include "base/percent.h"
#include "base/utf8.h"

enum { NAME_BYTES_MAX = 230 }; /* of a file system's 255, a browser needs some while it saves */

static unsigned decode_character(const uint8_t *at, size_t len)
{
    unsigned code = len == 1 ? at[0] : at[0] & (0xffU >> (len + 1));
    for (size_t i = 1; i < len; i++) {
        code = code << 6 | (at[i] & 0x3fU);
    }
    return code;
}

/* Whether it is a control, separates folders or lines, or changes the direction of writing. */
static bool is_unsafe(unsigned code)
{
    return code < ' ' || (code >= 0x7f && code <= 0x9f) || code == '/' || code == '\\' ||
           code == 0x61c || code == 0x200e || code == 0x200f ||
           (code >= 0x2028 && code <= 0x202e) || (code >= 0x2066 && code <= 0x2069);
}

/* Appends the safe name in UTF-8, and one in ASCII that needs no escapes. A long name loses its
 * beginning, because a cut at the end would give it another extension. */
static void clean_name(struct chassis_view name, struct chassis_buf *utf8,
                       struct chassis_buf *ascii)
{
    for (size_t at = 0; at < name.len;) {
        size_t len = chassis_utf8_len(name.data + at, name.len - at);
        unsigned code = len != 0 ? decode_character(name.data + at, len) : 0;
        if (is_unsafe(code) || (code == '.' && utf8->len == 0)) {
            code = '_';
        }
        if (name.len - at <= NAME_BYTES_MAX) {
            chassis_utf8_append(code, utf8);
            chassis_buf_append_byte(
                ascii, code > '~' || strchr("\"%;?", (int)code) != NULL ? '_' : (uint8_t)code);
        }
        at += len != 0 ? len : 1;
    }
}

void chassis_http_set_download_name(struct chassis_call *call, const char *name)
{
    struct chassis_buf utf8 = {0}, ascii = {0}, value = {0};
    clean_name(chassis_view_str(name), &utf8, &ascii);
    chassis_buf_append_str(&value, "attachment");
    if (ascii.len != 0) {
        chassis_buf_printf(&value, "; filename=\"%s\"", (const char *)ascii.data);
    }
    if (!chassis_view_eq(chassis_buf_view(&utf8), chassis_buf_view(&ascii))) {
        chassis_buf_append_str(&value, "; filename*=UTF-8''");
        percent_encode(chassis_buf_view(&utf8), PERCENT_UNRESERVED, &value);
    }
    chassis_call_set_header(call, "content-disposition", chassis_buf_view(&value));
    chassis_buf_fini(&utf8);
    chassis_buf_fini(&ascii);
    chassis_buf_fini(&value);
}
