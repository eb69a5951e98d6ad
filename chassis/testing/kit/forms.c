/* The test's forms, encoded as a browser does. */
#include "base/percent.h"
#include "base/view.h"
#include "testing/kit/kit.h"

#define BOUNDARY "----ChassisTestBoundary7d1c9e52b04f"

static struct chassis_view content_of(const struct chassis_test_part *part)
{
    return part->len != 0 ? chassis_view(part->value, part->len) : chassis_view_str(part->value);
}

static void append_parameter(const char *key, const char *text, struct chassis_buf *body)
{
    chassis_buf_printf(body, "; %s=\"", key);
    for (; *text != '\0'; text++) {
        chassis_buf_printf(body, strchr("\"\r\n", *text) != NULL ? "%%%02X" : "%c", *text);
    }
    chassis_buf_append_byte(body, '"');
}

/* These two return the body's type. */
static const char *encode_multipart(const struct chassis_test_part *parts, struct chassis_buf *body)
{
    for (const struct chassis_test_part *part = parts; part->name != NULL; part++) {
        chassis_buf_append_str(body, "--" BOUNDARY "\r\nContent-Disposition: form-data");
        append_parameter("name", part->name, body);
        if (part->filename != NULL) {
            append_parameter("filename", part->filename, body);
        }
        if (part->content_type != NULL) {
            chassis_buf_printf(body, "\r\nContent-Type: %s", part->content_type);
        }
        chassis_buf_append_str(body, "\r\n\r\n");
        chassis_buf_append_view(body, content_of(part));
        chassis_buf_append_str(body, "\r\n");
    }
    chassis_buf_append_str(body, "--" BOUNDARY "--\r\n");
    return "multipart/form-data; boundary=" BOUNDARY;
}

static const char *encode_fields(const struct chassis_test_part *parts, struct chassis_buf *body)
{
    for (const struct chassis_test_part *part = parts; part->name != NULL; part++) {
        chassis_buf_append_str(body, part != parts ? "&" : "");
        percent_encode(chassis_view_str(part->name), PERCENT_UNRESERVED, body);
        chassis_buf_append_byte(body, '=');
        percent_encode(content_of(part), PERCENT_UNRESERVED, body);
    }
    return "application/x-www-form-urlencoded";
}

const char *chassis_test_form(struct chassis_test *t, const char *method, const char *path,
                              const struct chassis_test_part *parts, unsigned status,
                              const char *pattern)
{
    struct chassis_buf body = {0};
    bool is_multipart = false;
    for (const struct chassis_test_part *part = parts; part->name != NULL; part++) {
        is_multipart = is_multipart || part->filename != NULL || part->content_type != NULL;
    }
    const char *type = (is_multipart ? encode_multipart : encode_fields)(parts, &body);
    return requests_send(t, method, path, type, chassis_arena_take(&kit.arena, &body), status,
                         pattern);
}
