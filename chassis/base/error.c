#include <errno.h>
#include <stdio.h>
#include <string.h>

#include <chassis/error.h>

#include "base/utf8.h"

struct status_row {
    int code;
    int grpc;
    enum chassis_error_class class_;
    const char *name;
    const char *text;
};

static const struct status_row status_rows[] = {{0, 0, CHASSIS_CLASS_NONE, "OK", "ok"},
#define CHASSIS_X(name, code, grpc, class_, text) {code, grpc, CHASSIS_CLASS_##class_, #name, text},
                                                CHASSIS_STATUS_TABLE(CHASSIS_X)
#undef CHASSIS_X
};

static const struct status_row *find_row(int code)
{
    for (size_t i = 0; i < sizeof status_rows / sizeof status_rows[0]; i++) {
        if (status_rows[i].code == code) {
            return &status_rows[i];
        }
    }
    return NULL;
}

const char *chassis_status_text(int code)
{
    const struct status_row *row = find_row(code);
    if (row != NULL) {
        return row->text;
    }
    const char *text = code < 0 && code > -1000 ? strerrordesc_np(-code) : NULL;
    return text != NULL ? text : "unknown error";
}

const char *chassis_status_name(int code)
{
    const struct status_row *row = find_row(code);
    if (row != NULL) {
        return row->name;
    }
    const char *name = code < 0 && code > -1000 ? strerrorname_np(-code) : NULL;
    return name != NULL ? name : "UNKNOWN";
}

/* Codes of the operating system. The last row stands for all others. */
static const struct errno_row {
    int number;
    int grpc;
    enum chassis_error_class class_;
} errno_rows[] = {
    {EAGAIN, 14, CHASSIS_CLASS_RETRY},     {ECONNREFUSED, 14, CHASSIS_CLASS_RETRY},
    {ECONNRESET, 14, CHASSIS_CLASS_RETRY}, {ETIMEDOUT, 4, CHASSIS_CLASS_RETRY},
    {ENOSPC, 8, CHASSIS_CLASS_RETRY},      {EINTR, 13, CHASSIS_CLASS_RETRY},
    {EBUSY, 13, CHASSIS_CLASS_RETRY},      {ENOBUFS, 13, CHASSIS_CLASS_RETRY},
    {ENOENT, 5, CHASSIS_CLASS_GONE},       {EINVAL, 3, CHASSIS_CLASS_CALLER},
    {EACCES, 7, CHASSIS_CLASS_FATAL},      {EPERM, 7, CHASSIS_CLASS_FATAL},
    {EDQUOT, 8, CHASSIS_CLASS_FATAL},      {0, 13, CHASSIS_CLASS_FATAL},
};

static const struct errno_row *find_errno(int code)
{
    const struct errno_row *row = errno_rows;
    while (row->number != 0 && -row->number != code) {
        row++;
    }
    return row;
}

enum chassis_error_class chassis_status_class(int code)
{
    const struct status_row *row = find_row(code);
    return row != NULL ? row->class_ : find_errno(code)->class_;
}

int chassis_status_to_grpc(int code)
{
    const struct status_row *row = find_row(code);
    return row != NULL ? row->grpc : find_errno(code)->grpc;
}

int chassis_status_from_grpc(int grpc)
{
    /* The first rows are the gRPC codes themselves, in order. */
    return grpc >= 0 && grpc <= 16 ? status_rows[grpc].code : CHASSIS_UNKNOWN;
}

int chassis_error_setv(struct chassis_error *err, int code, const char *format, va_list args)
{
    if (err != NULL) {
        err->code = code;
        vsnprintf(err->text, sizeof err->text, format, args);
        chassis_utf8_show(err->text, sizeof err->text);
    }
    return code;
}

int chassis_error_set(struct chassis_error *err, int code, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    chassis_error_setv(err, code, format, args);
    va_end(args);
    return code;
}

int chassis_error_code(struct chassis_error *err, int code, const char *format, ...)
{
    if (err != NULL) {
        va_list args;
        va_start(args, format);
        chassis_error_setv(err, code, format, args);
        va_end(args);
        size_t len = strlen(err->text);
        snprintf(err->text + len, sizeof err->text - len, ": %s", chassis_status_text(code));
        chassis_utf8_show(err->text, sizeof err->text);
    }
    return code;
}

int chassis_error_wrap(struct chassis_error *err, const char *format, ...)
{
    if (err == NULL) {
        return CHASSIS_UNKNOWN;
    }
    char inner[CHASSIS_ERROR_TEXT_MAX];
    snprintf(inner, sizeof inner, "%s", chassis_error_text(err));
    va_list args;
    va_start(args, format);
    vsnprintf(err->text, sizeof err->text, format, args);
    va_end(args);
    size_t len = strlen(err->text);
    snprintf(err->text + len, sizeof err->text - len, ": %s", inner);
    chassis_utf8_show(err->text, sizeof err->text);
    return err->code;
}

void chassis_error_clear(struct chassis_error *err)
{
    if (err != NULL) {
        err->code = 0;
        err->text[0] = '\0';
    }
}

const char *chassis_error_text(const struct chassis_error *err)
{
    return err->text[0] != '\0' ? err->text : chassis_status_text(err->code);
}
