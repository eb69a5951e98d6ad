#include "http/forms/part_head.h"

#include "base/hex.h"
#include "base/utf8.h"
#include "base/view.h"

#define BLANKS " \t"

/* ---- parameters ---- */

static bool is_end_of_parameter(const char *at)
{
    at += strspn(at, BLANKS);
    return *at == ';' || *at == '\0';
}

bool form_header_is(const char *value, const char *word)
{
    size_t len = strlen(word);
    return strncasecmp(value, word, len) == 0 && is_end_of_parameter(value + len);
}

/* Whether the text after an opening quote is well formed if its backslashes are escapes. Go and
 * urllib3 1 write \\ for a backslash, while browsers and curl send it as it is. */
static bool uses_escapes(const char *at)
{
    for (at += strcspn(at, "\\\""); *at == '\\'; at += strcspn(at, "\\\"")) {
        if (at[1] != '\\' && at[1] != '"') {
            return false;
        }
        at += 2;
    }
    return *at == '"' && is_end_of_parameter(at + 1);
}

/* Unquotes the value at `at` in place. Returns what follows its semicolon, or NULL if it is malformed. */
static char *cut_value(char *at)
{
    char *end = at;
    if (*at == '"') {
        bool escapes = uses_escapes(++at);
        while (*at != '"' && *at != '\0') {
            at += escapes && *at == '\\';
            *end++ = *at++;
        }
        if (*at++ != '"') {
            return NULL;
        }
    } else {
        at += strcspn(at, ";\"" BLANKS);
        end = at;
    }
    if (!is_end_of_parameter(at)) {
        return NULL;
    }
    at += strspn(at, ";" BLANKS);
    *end = '\0';
    return at;
}

/* Sets values[i], which begins as NULL, to the parameter keys[i]. False if the header is malformed. So
 * is one that repeats a key: a proxy may have checked the other value. */
static bool read_parameters(char *header, const char *const *keys, char **values, size_t n)
{
    char *at = header + strcspn(header, ";");
    at += strspn(at, ";" BLANKS);
    while (at != NULL && *at != '\0') {
        struct chassis_view key = chassis_view(at, strcspn(at, "=;" BLANKS));
        at += key.len + strspn(at + key.len, BLANKS);
        if (*at != '=') {
            return false;
        }
        at += 1 + strspn(at + 1, BLANKS);
        for (size_t i = 0; i < n; i++) {
            if (!chassis_view_is_nocase(key, keys[i])) {
                continue;
            }
            if (values[i] != NULL) {
                return false;
            }
            values[i] = at;
        }
        at = cut_value(at);
    }
    return at != NULL;
}

const char *form_find_boundary(char *content_type)
{
    static const char *const key = "boundary";
    char *boundary = NULL;
    return read_parameters(content_type, &key, &boundary, 1) ? boundary : NULL;
}

/* ---- names ---- */

/* Decodes all escapes in place, or only the three that HTML has for names. False if the result is no
 * text. */
static bool decode_name(char *name, bool all)
{
    size_t len = 0;
    for (const char *at = name; *at != '\0'; at++) {
        uint8_t byte;
        if (*at == '%' && hex_decode(at + 1, 1, HEX_ANY_CASE, &byte) &&
            (all || byte == '"' || byte == '\r' || byte == '\n')) {
            name[len++] = (char)byte;
            at += 2;
        } else {
            name[len++] = *at;
        }
    }
    name[len] = '\0';
    return chassis_utf8_valid(chassis_view(name, len));
}

/* Prefers the form UTF-8''%C3%A4 of RFC 8187, which .NET sends. Either may be NULL. */
static bool choose_name(char *plain, char *extended, const char **ret_name)
{
    static const char charset[] = "utf-8'";
    char *quote = NULL;
    if (extended != NULL && strncasecmp(extended, charset, strlen(charset)) == 0) {
        quote = strchr(extended + strlen(charset), '\'');
    }
    if (quote != NULL) {
        *ret_name = quote + 1;
        return decode_name(quote + 1, true);
    }
    *ret_name = plain;
    return plain != NULL ? decode_name(plain, false) : extended == NULL;
}

static const char *read_disposition(char *value, struct form_part_head *head)
{
    enum { NAME, NAME_EXTENDED, FILENAME, FILENAME_EXTENDED, KEYS };
    static const char *const keys[KEYS] = {"name", "name*", "filename", "filename*"};
    char *values[KEYS] = {0};
    if (head->name != NULL || !form_header_is(value, "form-data") ||
        !read_parameters(value, keys, values, KEYS)) {
        return "a part needs one header Content-Disposition: form-data; name=\"NAME\"";
    }
    if (!choose_name(values[NAME], values[NAME_EXTENDED], &head->name) ||
        !choose_name(values[FILENAME], values[FILENAME_EXTENDED], &head->filename)) {
        return "the name of a part or file is not UTF-8";
    }
    return head->name != NULL ? NULL : "a part has no name";
}

/* ---- lines ---- */

static const char *read_line(char *line, struct form_part_head *head)
{
    struct chassis_view key = chassis_view(line, strcspn(line, ":" BLANKS));
    if (key.len == 0 || line[key.len] != ':' || strpbrk(line, "\r\n") != NULL) {
        return "a header of a part is not NAME: VALUE on one line";
    }
    char *value = line + key.len + 1;
    value += strspn(value, BLANKS);
    for (size_t len = strlen(value); len != 0 && strchr(BLANKS, value[len - 1]) != NULL; len--) {
        value[len - 1] = '\0';
    }
    if (chassis_view_is_nocase(key, "Content-Disposition")) {
        return read_disposition(value, head);
    }
    if (chassis_view_is_nocase(key, "Content-Type")) {
        head->content_type = value;
        return chassis_utf8_valid(chassis_view_str(value)) ? NULL : "a part's type is not UTF-8";
    }
    if (chassis_view_is_nocase(key, "Content-Transfer-Encoding") &&
        !form_header_is(value, "binary") && !form_header_is(value, "8bit") &&
        !form_header_is(value, "7bit")) {
        return "a part has a Content-Transfer-Encoding: send its bytes as they are";
    }
    return NULL;
}

const char *form_read_part_head(char *lines, struct form_part_head *ret_head)
{
    struct form_part_head head = {.content_type = ""};
    for (char *end; (end = strstr(lines, "\r\n")) != NULL && end != lines; lines = end + 2) {
        *end = '\0';
        const char *fault = read_line(lines, &head);
        if (fault != NULL) {
            return fault;
        }
    }
    if (head.name == NULL) {
        return "a part has no header Content-Disposition";
    }
    *ret_head = head;
    return NULL;
}
