/* The merged output of dctl run: see supervisor_internal.h. */
#include <string.h>

#include "base/array.h"
#include "cli/output.h"
#include "supervisor_internal.h"

/* The length of a leading colour sequence such as "ESC [ 1 ; 32 m"; 0 if there is none. */
static size_t colour_len(struct chassis_view text)
{
    size_t len = 2;
    if (text.len < 3 || memcmp(text.data, "\033[", 2) != 0) {
        return 0;
    }
    while (len < text.len &&
           (text.data[len] == ';' || (text.data[len] >= '0' && text.data[len] <= '9'))) {
        len++;
    }
    return len < text.len && text.data[len] == 'm' ? len + 1 : 0;
}

/* Makes a service's output safe for a terminal. Only colour sequences are passed through. */
static void write_output(struct chassis_view text, bool colour, struct chassis_buf *out)
{
    while (text.len != 0) {
        size_t order = colour_len(text);
        const uint8_t *next = text.len > 1 ? memchr(text.data + 1, '\033', text.len - 1) : NULL;
        size_t len = order != 0 ? order : next != NULL ? (size_t)(next - text.data) : text.len;
        if (order == 0) {
            dctl_write_plain(chassis_view(text.data, len), true, out);
        } else if (colour) {
            chassis_buf_append(out, text.data, len);
        }
        text = chassis_view(text.data + len, text.len - len);
    }
}

void voice_print(const struct voice *voice, bool ours, struct chassis_view text)
{
    static const int colours[] = {36, 33, 32, 35, 34, 31, 96, 93, 92, 95, 94, 91};
    const struct supervisor *s = voice->s;
    struct chassis_buf line = {0};
    if (s->d->colour) {
        chassis_buf_printf(&line, "\033[%dm%-*s |\033[0m %s",
                           colours[voice->colour % ARRAY_LEN(colours)], s->name_width, voice->name,
                           ours ? "\033[1m" : "");
    } else {
        chassis_buf_printf(&line, "%-*s | %s", s->name_width, voice->name, ours ? "-- " : "");
    }
    if (s->d->terminal) {
        write_output(text, s->d->colour, &line);
    } else {
        chassis_buf_append_view(&line, text);
    }
    chassis_buf_append_str(&line, s->d->colour ? "\033[0m\n" : "\n");
    fwrite(line.data, 1, line.len, s->d->out);
    fflush(s->d->out);
    chassis_buf_fini(&line);
}

void voice_say(const struct voice *voice, const char *format, ...)
{
    struct chassis_buf text = {0};
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(&text, format, args);
    va_end(args);
    voice_print(voice, true, chassis_buf_view(&text));
    chassis_buf_fini(&text);
}

void voice_init(struct voice *voice, struct supervisor *s, const char *name, unsigned colour)
{
    *voice = (struct voice){s, name, colour};
    s->name_width = (int)strlen(name) > s->name_width ? (int)strlen(name) : s->name_width;
}
