#include "base/text.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/utf8.h"

static const uint8_t utf8_mark[] = {0xef, 0xbb, 0xbf};

static bool is_utf16_mark(const uint8_t *p)
{
    return (p[0] == 0xfe && p[1] == 0xff) || (p[0] == 0xff && p[1] == 0xfe);
}

bool chassis_text_is_marked(struct chassis_view text)
{
    return (text.len >= 2 && is_utf16_mark(text.data)) ||
           chassis_view_starts_with(text, chassis_view(utf8_mark, sizeof utf8_mark));
}

static unsigned unit_at(const uint8_t *p, bool big)
{
    return big ? (unsigned)p[0] << 8 | p[1] : (unsigned)p[1] << 8 | p[0];
}

/* Detects a byte-order mark, or two ASCII characters in UTF-16. UTF-8 text has no NUL there. */
static bool is_utf16(const struct chassis_buf *text, bool *ret_big)
{
    const uint8_t *p = text->data;
    if (text->len < 2) {
        return false;
    }
    *ret_big = p[0] == 0xfe || p[0] == 0;
    if (is_utf16_mark(p)) {
        return true;
    }
    const uint8_t *zero = *ret_big ? p : p + 1, *ascii = *ret_big ? p + 1 : p;
    return zero[0] == 0 && ascii[0] != 0 && (text->len < 4 || (zero[2] == 0 && ascii[2] != 0));
}

static int from_utf16(const char *name, struct chassis_buf *text, bool big,
                      struct chassis_error *err)
{
    struct chassis_buf out = {0};
    size_t line = 1, at = 0;
    bool good = text->len % 2 == 0;
    chassis_buf_reserve(&out, text->len / 2 * 3 + 1); /* no realloc, so no copy is left */
    while (good && at < text->len) {
        unsigned code = unit_at(text->data + at, big);
        at += 2;
        if (code >= 0xd800 && code < 0xdc00 && at < text->len) {
            unsigned low = unit_at(text->data + at, big);
            at += 2;
            code = low >= 0xdc00 && low < 0xe000
                       ? 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00)
                       : 0;
        }
        good = code != 0 && (code < 0xd800 || code > 0xdfff);
        line += code == '\n';
        if (good) {
            chassis_utf8_append(code, &out);
        }
    }
    struct chassis_buf *old = good ? text : &out;
    if (old->data != NULL) {
        explicit_bzero(old->data, old->cap);
    }
    chassis_buf_fini(old);
    if (!good) {
        return chassis_error_set(err, CHASSIS_MALFORMED,
                                 "%s:%zu: neither UTF-8 nor whole UTF-16: save it as UTF-8", name,
                                 line);
    }
    *text = out;
    return 0;
}

/* Reports where and why the input is not text. */
static int refuse(const char *name, const struct chassis_buf *text, struct chassis_error *err)
{
    size_t at = 0, line = 1, len;
    while (at < text->len && text->data[at] != 0 &&
           (len = chassis_utf8_len(text->data + at, text->len - at)) != 0) {
        line += text->data[at] == '\n';
        at += len;
    }
    if (text->data[at] == 0) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "%s:%zu: a zero byte: this is no text",
                                 name, line);
    }
    return chassis_error_set(err, CHASSIS_MALFORMED,
                             "%s:%zu: the byte 0x%02x is not UTF-8: save the text as UTF-8", name,
                             line, text->data[at]);
}

int chassis_text_decode(const char *name, struct chassis_buf *text, struct chassis_error *err)
{
    bool big;
    if (is_utf16(text, &big)) {
        int rc = from_utf16(name, text, big, err);
        if (rc != 0) {
            return rc;
        }
    } else if (!chassis_utf8_valid(chassis_buf_view(text))) {
        return refuse(name, text, err);
    }
    if (chassis_text_is_marked(chassis_buf_view(text))) {
        chassis_buf_consume(text, sizeof utf8_mark);
    }
    return 0;
}

void chassis_text_unify_lines(struct chassis_buf *text)
{
    size_t len = 0;
    if (text->len == 0 || memchr(text->data, '\r', text->len) == NULL) {
        return;
    }
    for (size_t i = 0; i < text->len; i++) {
        bool end = text->data[i] == '\r';
        text->data[len++] = end ? '\n' : text->data[i];
        i += end && i + 1 < text->len && text->data[i + 1] == '\n';
    }
    explicit_bzero(text->data + len, text->len - len);
    text->len = len;
}

int chassis_text_load(const char *path, size_t bytes_max, struct chassis_buf *ret_text,
                      struct chassis_error *err)
{
    struct chassis_buf text = {0};
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return chassis_error_code(err, -errno, "open '%s'", path);
    }
    ssize_t n = 0;
    do {
        chassis_buf_reserve(&text, 65536);
        n = read(fd, text.data + text.len, 65535);
        text.len += n > 0 ? (size_t)n : 0;
    } while ((n > 0 && text.len <= bytes_max) || (n < 0 && errno == EINTR));
    int rc = n < 0 ? chassis_error_code(err, -errno, "read '%s'", path) : 0;
    close(fd);
    if (rc == 0 && text.len > bytes_max) {
        rc = chassis_error_set(err, CHASSIS_TOO_LARGE, "%s: larger than %zu %s", path,
                               bytes_max >> 20 != 0 ? bytes_max >> 20 : bytes_max >> 10,
                               bytes_max >> 20 != 0 ? "MiB" : "KiB");
    }
    text.data[text.len] = '\0';
    rc = rc == 0 ? chassis_text_decode(path, &text, err) : rc;
    if (rc != 0) {
        chassis_buf_fini(&text);
        return rc;
    }
    chassis_text_unify_lines(&text);
    *ret_text = text;
    return 0;
}

int chassis_text_load_token(const char *path, size_t bytes_max, struct chassis_buf *out,
                            struct chassis_error *err)
{
#define AROUND_TOKEN " \t\n\"'"
    static const char *const labels[] = {"Authorization:", "Bearer "};
    struct chassis_buf text = {0};
    int rc = chassis_text_load(path, bytes_max, &text, err);
    if (rc != 0) {
        return rc;
    }
    const char *word = (const char *)text.data + strspn((const char *)text.data, AROUND_TOKEN);
    for (size_t i = 0; i < sizeof labels / sizeof *labels; i++) {
        word += strncasecmp(word, labels[i], strlen(labels[i])) == 0 ? strlen(labels[i]) : 0;
        word += strspn(word, AROUND_TOKEN);
    }
    size_t len = strcspn(word, AROUND_TOKEN);
    chassis_buf_append(out, word, len);
    chassis_buf_fini(&text);
    return len != 0 ? 0 : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "'%s' is empty", path);
}
