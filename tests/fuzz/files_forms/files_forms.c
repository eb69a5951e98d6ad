/* The parsers for forms and for requests of files. The input is read in three ways: as a Content-Type,
 * a line feed and a body; as the content of a part; and as lines NAME:VALUE. */
#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/percent.h"
#include "base/utf8.h"
#include "http/date.h"
#include "http/files/conditions.h"
#include "http/files/names.h"
#include "http/forms/parser.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct reading {
    struct chassis_buf parts; /* a transcript of those that have ended, and the verdict */
    struct chassis_buf content;
    struct form_part_head head; /* zero between parts */
} reading;

static int on_begin(struct form_parser *p, const struct form_part_head *head,
                    struct chassis_error *err)
{
    CHASSIS_ASSERT(reading.head.name == NULL && head->name != NULL);
    reading.head = *head;
    chassis_buf_clear(&reading.content);
    return 0;
}

static int on_piece(struct form_parser *p, struct chassis_view piece, struct chassis_error *err)
{
    CHASSIS_ASSERT(reading.head.name != NULL && piece.len != 0);
    chassis_buf_append_view(&reading.content, piece);
    return 0;
}

static int on_end(struct form_parser *p, struct chassis_error *err)
{
    const char *texts[] = {reading.head.name, reading.head.filename, reading.head.content_type};
    CHASSIS_ASSERT(reading.head.name != NULL);
    for (size_t i = 0; i < 3; i++) {
        CHASSIS_ASSERT(chassis_utf8_valid(chassis_view_str(texts[i])));
        chassis_buf_append_view(&reading.parts, chassis_view_str(texts[i]));
        chassis_buf_append_byte(&reading.parts, texts[i] != NULL);
    }
    chassis_buf_append_view(&reading.parts, chassis_buf_view(&reading.content));
    reading.head.name = NULL;
    return 0;
}

/* Each piece ends with its allocation, so that a read beyond it shows. */
static int read_form(const char *type, struct chassis_view body, size_t step)
{
    static const struct form_events events = {on_begin, on_piece, on_end};
    struct form_parser p;
    struct chassis_error err = {0};
    uint8_t *room = chassis_base_alloc(step);
    reading.head.name = NULL;
    chassis_buf_clear(&reading.parts);
    int rc = form_parser_init(&p, type, &events, &err);
    for (size_t at = 0; rc == 0 && at < body.len; at += step) {
        size_t len = MIN(step, body.len - at);
        const void *piece = memcpy(room + step - len, body.data + at, len);
        rc = form_parser_feed(&p, chassis_view(piece, len), &err);
        CHASSIS_ASSERT(rc != 0 || MAX(p.head.len, p.text.len) <= FORM_HEAD_BYTES_MAX);
    }
    if (rc == 0) {
        rc = form_parser_finish(&p, &err);
    }
    CHASSIS_ASSERT(rc != 0 ? err.text[0] != '\0' : reading.head.name == NULL);
    chassis_buf_append_str(&reading.parts, err.text);
    form_parser_fini(&p);
    free(room);
    return rc;
}

static void check_that_cuts_do_not_matter(const char *type, struct chassis_view body)
{
    const size_t steps[] = {1, 2 + body.len % 61};
    int rc = read_form(type, body, body.len + 1);
    struct chassis_buf whole = chassis_buf_move(&reading.parts);
    for (size_t i = 0; i < 2; i++) {
        CHASSIS_ASSERT(read_form(type, body, steps[i]) == rc);
        CHASSIS_ASSERT(chassis_view_eq(chassis_buf_view(&whole), chassis_buf_view(&reading.parts)));
    }
    chassis_buf_fini(&whole);
}

/* Any content comes back unchanged, and a multipart form without its end is refused. */
static void check_round_trip(struct chassis_view content)
{
    static const char multipart[] = "multipart/form-data; boundary=bb-b";
    struct chassis_buf body = {0};
    struct chassis_view some = chassis_view(content.data, MIN(content.len, 40));
    size_t step = 1 + content.len % 23;
    chassis_buf_append_str(&body, "a=");
    percent_encode(some, "=", &body);
    CHASSIS_ASSERT(read_form("application/x-www-form-urlencoded", chassis_buf_view(&body), step) ==
                   0);
    CHASSIS_ASSERT(chassis_view_eq(some, chassis_buf_view(&reading.content)));
    chassis_buf_clear(&body);
    chassis_buf_append_str(&body, "--bb-b\r\nContent-Disposition: form-data; name=a\r\n\r\n");
    chassis_buf_append_view(&body, content);
    if (memmem(body.data, body.len, "\r\n--bb-b", 8) == NULL) {
        chassis_buf_append_str(&body, "\r\n--bb-b--");
        CHASSIS_ASSERT(read_form(multipart, chassis_buf_view(&body), step) == 0);
        CHASSIS_ASSERT(chassis_view_eq(content, chassis_buf_view(&reading.content)));
        CHASSIS_ASSERT(read_form(multipart, chassis_view(body.data, body.len - step), body.len) !=
                       0);
    }
    chassis_buf_fini(&body);
}

static void check_selection(struct http_selection s, uint64_t size)
{
    CHASSIS_ASSERT(s.offset <= size && s.bytes <= size - s.offset);
    CHASSIS_ASSERT(s.status == 206 ? s.bytes != 0 : s.bytes == (s.status < 400 ? size : 0));
}

static void check_value(const char *value)
{
    char *copy = chassis_base_strdup(value), date[HTTP_DATE_SIZE];
    int64_t time_s, again_s;
    check_selection(http_select_range(copy, 0), 0);
    check_selection(http_select_range(copy, INT64_MAX), INT64_MAX);
    if (http_date_parse(copy, &time_s) && time_s >= 0) {
        http_date_format(time_s, date);
        CHASSIS_ASSERT(http_date_parse(date, &again_s) && again_s == time_s);
    }
    CHASSIS_ASSERT(!http_asks_for_page(copy, NULL) ||
                   strstr(http_media_type(copy), "octet") != NULL);
    CHASSIS_ASSERT(strchr(http_media_type(copy), '/') != NULL);
    for (char *rest = http_name_is_public(copy) ? copy : NULL; rest != NULL;) {
        const char *part = strsep(&rest, "/");
        CHASSIS_ASSERT(part[0] != '.' && (part[0] != '\0' || rest == NULL));
    }
    free(copy);
}

static void check_headers(char *lines)
{
    const struct http_representation file = {1000, "\"a,b\"", 784111777, false};
    struct http_conditions conditions = {.of = &file};
    while (lines != NULL) {
        char *value = strsep(&lines, "\n");
        const char *name = strsep(&value, ":");
        if (value != NULL) {
            http_conditions_add(&conditions, name, value);
            check_value(value);
        }
    }
    check_selection(http_conditions_evaluate(&conditions, false), file.size);
    CHASSIS_ASSERT(http_conditions_evaluate(&conditions, true).status != 206);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = strndup((const char *)data, size);
    CHASSIS_ASSERT(text != NULL);
    size_t type_len = strcspn(text, "\n");
    if (type_len < size) {
        char *type = strndup(text, type_len);
        check_that_cuts_do_not_matter(type, chassis_view(data + type_len + 1, size - type_len - 1));
        free(type);
    }
    check_round_trip(chassis_view(data, size));
    check_headers(text);
    free(text);
    return 0;
}
