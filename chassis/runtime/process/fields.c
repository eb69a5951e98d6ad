/* Encodes fields of the answers of ProcessService. */
#include "base/utf8.h"
#include "base/wire.h"
#include "runtime/internal.h"

void process_append_text(struct chassis_buf *out, uint32_t number, const char *text)
{
    struct chassis_view view = chassis_view_str(text != NULL ? text : "");
    if (chassis_utf8_valid(view)) {
        wire_append_bytes(out, number, view);
        return;
    }
    size_t size = 4 * view.len + 8;
    char *shown = chassis_base_zalloc(size);
    memcpy(shown, view.data, view.len);
    chassis_utf8_show(shown, size);
    wire_append_bytes(out, number, chassis_view_str(shown));
    free(shown);
}

void process_append_message(struct chassis_buf *out, uint32_t number, struct chassis_buf *message)
{
    wire_append_bytes(out, number, chassis_buf_view(message));
    chassis_buf_fini(message);
}
