/* URLs as they may be shown: without their user information (RFC 3986, 3.2.1). */
#include "config/redact.h"

#include <stdio.h>
#include <string.h>

#include <chassis/config.h>

#include "base/host_port.h"

static bool is_one_of(uint8_t byte, const char *bytes)
{
    return byte != 0 && strchr(bytes, byte) != NULL;
}

/* Bytes before the first of `stops`. */
static size_t span(struct chassis_view text, const char *stops)
{
    size_t len = 0;
    while (len < text.len && !is_one_of(text.data[len], stops)) {
        len++;
    }
    return len;
}

static bool begins_with_scheme(struct chassis_view text)
{
    size_t len = span(text, ":@/, \t\n");
    return text.len - len >= 3 && memcmp(text.data + len, "://", 3) == 0;
}

/* Without a scheme only `name:password@` is hidden: `name@host:port` is a member of a cluster. */
static bool begins_with_name_and_colon(struct chassis_view text)
{
    size_t len = span(text, ":@/, \t\n");
    return len < text.len && text.data[len] == ':' && !begins_with_scheme(text);
}

/* Bytes up to the URL's last '@'. A password may hold any character unescaped, so it cannot be
 * distinguished from a port or a path. The URL ends at one of `ends` or at the next URL of a list. */
static size_t user_len(struct chassis_view text, const char *ends)
{
    size_t user = 0;
    for (size_t i = 0; i < text.len && !is_one_of(text.data[i], ends); i++) {
        if (is_one_of(text.data[i], ", \t\n") &&
            begins_with_scheme(chassis_view(text.data + i + 1, text.len - i - 1))) {
            break;
        }
        user = text.data[i] == '@' ? i : user;
    }
    return user;
}

/* Whether `text` begins with name:x, where x is no port. */
static bool begins_with_login(struct chassis_view text)
{
    size_t colon = span(text, "[:@/, \t\n"), end = colon + 1;
    if (colon == text.len || text.data[colon] != ':' || begins_with_scheme(text)) {
        return false;
    }
    while (end < text.len && is_one_of(text.data[end], "0123456789")) {
        end++;
    }
    return end < text.len && !is_one_of(text.data[end], end == colon + 1 ? " " : "/?#, \t\n");
}

/* Appends `text` with stars for each user. White space ends a URL, unless the URL stands in quotes,
 * or begins with a login and the text `is_value`. */
static void hide_users(struct chassis_view text, bool is_value, struct chassis_buf *out)
{
    const char *quoted_ends = NULL; /* within quotes that begin with a URL */
    for (size_t i = 0; i < text.len;) {
        struct chassis_view rest = chassis_view(text.data + i, text.len - i);
        bool scheme = i >= 3 && memcmp(rest.data - 3, "://", 3) == 0;
        bool word = i == 0 || strchr(" \t\n,=\"'", rest.data[-1]) != NULL;
        if (i != 0 && quoted_ends != NULL && is_one_of(rest.data[-1], quoted_ends)) {
            quoted_ends = NULL;
        } else if (i != 0 && is_one_of(rest.data[-1], "'\"") && begins_with_scheme(rest)) {
            quoted_ends = rest.data[-1] == '"' ? "\"\n" : "'\n";
        }
        size_t user = 0;
        if (scheme || (word && begins_with_name_and_colon(rest))) {
            bool has_spaces = is_value && (scheme || i == 0) && begins_with_login(rest);
            size_t quoted = scheme && quoted_ends != NULL ? user_len(rest, quoted_ends) : 0;
            user = user_len(rest, has_spaces ? "" : " \t\n");
            user = quoted > user ? quoted : user;
        }
        if (user != 0) {
            chassis_buf_append_str(out, "***");
            i += user;
        } else {
            chassis_buf_append_byte(out, text.data[i++]);
        }
    }
}

void chassis_config_redact(struct chassis_view text, struct chassis_buf *out)
{
    hide_users(text, false, out);
}

void config_redact_value(struct chassis_view value, struct chassis_buf *out)
{
    hide_users(value, true, out);
}

struct config_quote config_quote_value(const char *value)
{
    struct config_quote quote;
    struct chassis_buf shown = {0};
    config_redact_value(chassis_view_str(value), &shown);
    snprintf(quote.text, sizeof quote.text, "%.*s", CHASSIS_VIEW_ARG(chassis_buf_view(&shown)));
    chassis_buf_fini(&shown);
    return quote;
}

bool config_has_comma_in_password(const char *list)
{
    const char *end = list + strlen(list);
    for (const char *at = list; (at = strstr(at, "://")) != NULL; at += 3) {
        struct chassis_view rest = chassis_view(at + 3, (size_t)(end - at - 3));
        if (begins_with_login(rest) && span(rest, ",") < span(rest, "@") &&
            user_len(rest, "") != 0) {
            return true;
        }
    }
    return false;
}

void chassis_config_redact_error(struct chassis_error *err)
{
    if (err == NULL) {
        return;
    }
    struct chassis_buf text = {0};
    chassis_config_redact(chassis_view_str(err->text), &text);
    if (text.len != 0) {
        chassis_error_set(err, err->code, "%s", (const char *)text.data);
    }
    chassis_buf_fini(&text);
}

void config_redact_to_origin(struct chassis_view url, struct chassis_buf *out)
{
    if (!begins_with_scheme(url)) {
        chassis_buf_append_str(out, "***");
        return;
    }
    size_t scheme_len = span(url, ":") + strlen("://");
    struct chassis_view rest = chassis_view(url.data + scheme_len, url.len - scheme_len);
    size_t authority_len = span(rest, "/?#");
    const uint8_t *at = memrchr(rest.data, '@', authority_len);
    const uint8_t *start = at != NULL ? at + 1 : rest.data;
    struct chassis_view host = chassis_view(start, (size_t)(rest.data + authority_len - start));
    struct host_port parsed;
    chassis_buf_append(out, url.data, scheme_len);
    if (!host_port_split(host, &parsed)) { /* it may be the first part of a password with a slash */
        chassis_buf_append_str(out, "***");
        return;
    }
    chassis_buf_append_view(out, host);
    chassis_buf_append_str(out, rest.len > authority_len + 1 ? "/***" : "");
}

bool config_redact_hides_path(struct chassis_view url)
{
    if (!begins_with_scheme(url)) {
        return false;
    }
    size_t scheme_len = span(url, ":") + strlen("://");
    struct chassis_view rest = chassis_view(url.data + scheme_len, url.len - scheme_len);
    size_t authority_len = span(rest, "/?#");
    return chassis_view_eq(chassis_view(rest.data + authority_len, rest.len - authority_len),
                           chassis_view_str("/***"));
}
