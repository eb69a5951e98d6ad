#include "runtime/crash/record.h"

#include <string.h>

#include <chassis/executor.h>

#include "base/calendar.h"
#include "base/utf8.h"

enum { FILE_NAME_MAX = 64, S_PER_DAY = 86400 };

static const struct syntax {
    const char *before_key, *before_value, *after_value, *end;
} syntaxes[] = {
    [CRASH_JSON] = {",\"", "\":\"", "\"", "}\n"},
    [CRASH_CONSOLE] = {" ", "=\"", "\"", "\n"},
    [CRASH_FILE] = {"", "=", "\n", ""},
};

static void put_number(struct chassis_log_render *out, const char *prefix, uint64_t number,
                       unsigned base, size_t digits_min)
{
    char digits[24];
    size_t n = 0;
    for (; number != 0 || n < digits_min; number /= base) {
        digits[sizeof digits - ++n] = "0123456789abcdef"[number % base];
    }
    chassis_log_render_puts(out, prefix);
    chassis_log_render_put(out, digits + sizeof digits - n, n);
}

void crash_render_address(struct chassis_log_render *out, uintptr_t address)
{
    put_number(out, "0x", address, 16, 1);
}

/* A character that some format would have to escape becomes '?'. */
static void put_text(struct chassis_log_render *out, const char *text, size_t len)
{
    for (const uint8_t *p = (const uint8_t *)text, *end = p + len; p < end;) {
        size_t n = chassis_utf8_len(p, (size_t)(end - p));
        bool control = *p < ' ' || *p == 0x7f || (n == 2 && p[0] == 0xc2 && p[1] < 0xa0);
        if (n == 0 || control || *p == '"' || *p == '\\') {
            chassis_log_render_puts(out, "?");
            p++;
        } else {
            chassis_log_render_put(out, p, n);
            p += n;
        }
    }
}

static void put_time(struct chassis_log_render *out, uint64_t time_ns)
{
    uint64_t seconds = time_ns / CHASSIS_NS_PER_S;
    int64_t year, month, day;
    civil_from_days((int64_t)(seconds / S_PER_DAY), &year, &month, &day);
    put_number(out, "", (uint64_t)year, 10, 4);
    put_number(out, "-", (uint64_t)month, 10, 2);
    put_number(out, "-", (uint64_t)day, 10, 2);
    put_number(out, "T", seconds / 3600 % 24, 10, 2);
    put_number(out, ":", seconds / 60 % 60, 10, 2);
    put_number(out, ":", seconds % 60, 10, 2);
    put_number(out, ".", time_ns / CHASSIS_NS_PER_MS % 1000, 10, 3);
    chassis_log_render_puts(out, "Z");
}

static void put_head(struct chassis_log_render *out, enum crash_format format, uint64_t time_ns)
{
    switch (format) {
    case CRASH_JSON:
        chassis_log_render_puts(out, "{\"time\":\"");
        put_time(out, time_ns);
        chassis_log_render_puts(
            out, "\",\"level\":\"fatal\",\"module\":\"crash\",\"msg\":\"the process crashed\"");
        break;
    case CRASH_CONSOLE:
        put_time(out, time_ns);
        chassis_log_render_puts(out, " FATAL crash the process crashed");
        break;
    case CRASH_FILE:
        put_number(out, "time_ns=", time_ns, 10, 1);
        chassis_log_render_puts(out, "\n");
        break;
    }
}

static void put_key(struct chassis_log_render *out, const struct syntax *s, const char *key)
{
    chassis_log_render_puts(out, s->before_key);
    chassis_log_render_puts(out, key);
    chassis_log_render_puts(out, s->before_value);
}

static void put_field(struct chassis_log_render *out, const struct syntax *s, const char *key,
                      const char *value)
{
    if (value[0] != '\0') {
        put_key(out, s, key);
        put_text(out, value, strlen(value));
        chassis_log_render_puts(out, s->after_value);
    }
}

static void put_frames(struct chassis_log_render *out, const struct os_frames *frames)
{
    for (unsigned i = 0; i < frames->n; i++) {
        const struct os_frame *frame = &frames->items[i];
        chassis_log_render_puts(out, i != 0 ? " " : "");
        put_text(out, frame->file, strnlen(frame->file, FILE_NAME_MAX));
        chassis_log_render_puts(out, frame->file[0] != '\0' ? "+" : "");
        crash_render_address(out, frame->offset);
    }
}

void crash_record_render(const struct crash_record *record, enum crash_format format,
                         struct chassis_log_render *out)
{
    static const char *const signals[NSIG] = {
        [SIGSEGV] = "SIGSEGV", [SIGBUS] = "SIGBUS", [SIGFPE] = "SIGFPE",  [SIGILL] = "SIGILL",
        [SIGTRAP] = "SIGTRAP", [SIGSYS] = "SIGSYS", [SIGABRT] = "SIGABRT"};
    const struct syntax *s = &syntaxes[format];
    put_head(out, format, record->time_ns);
    put_field(out, s, "signal", signals[record->signal]);
    if (record->has_address) {
        put_key(out, s, "address");
        crash_render_address(out, record->address);
        chassis_log_render_puts(out, s->after_value);
    }
    if (record->sender != 0) {
        put_key(out, s, "sent_by");
        put_number(out, "process ", (uint64_t)record->sender, 10, 1);
        chassis_log_render_puts(out, s->after_value);
    }
    put_field(out, s, "thread", record->thread);
    put_field(out, s, "method", record->method);
    put_field(out, s, "trace_id", record->trace_id);
    put_field(out, s, "version", record->version);
    put_field(out, s, "build_id", record->build_id);
    put_key(out, s, "frames");
    put_frames(out, &record->frames);
    chassis_log_render_puts(out, s->after_value);
    chassis_log_render_puts(out, s->end);
}
