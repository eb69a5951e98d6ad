#include "http/files/conditions.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/view.h"
#include "http/date.h"

#define SEPARATORS ", \t"

/* ---- ranges ---- */

/* Reads digits, if there are any. A number that is too large is beyond the end of every file. */
static bool take_position(const char **at, uint64_t *ret_position)
{
    struct chassis_view digits = chassis_view(*at, strspn(*at, "0123456789"));
    *at += digits.len;
    if (!chassis_view_decimal(digits, UINT64_MAX, ret_position)) {
        *ret_position = UINT64_MAX;
    }
    return digits.len != 0;
}

struct http_selection http_select_range(const char *range, uint64_t size)
{
    static const char unit[] = "bytes=";
    const struct http_selection all = {200, 0, size};
    uint64_t first, last;
    if (range == NULL || strncasecmp(range, unit, strlen(unit)) != 0) {
        return all;
    }
    const char *at = range + strlen(unit);
    at += strspn(at, SEPARATORS);
    bool has_first = take_position(&at, &first);
    if (*at++ != '-') {
        return all;
    }
    bool has_last = take_position(&at, &last);
    if (at[strspn(at, SEPARATORS)] != '\0' || (has_first ? last < first : !has_last)) {
        return all;
    }
    if (!has_first && size == 0 && last != 0) {
        return all; /* it can be satisfied, but no Content-Range describes zero bytes */
    }
    if (!has_first) {
        first = size - MIN(last, size);
        last = UINT64_MAX;
    }
    if (first >= size) {
        return (struct http_selection){.status = 416};
    }
    return (struct http_selection){206, first, MIN(last, size - 1) - first + 1};
}

bool http_format_content_range(struct http_selection selection, uint64_t size,
                               char out[HTTP_CONTENT_RANGE_SIZE])
{
    if (selection.status == 206) {
        snprintf(out, HTTP_CONTENT_RANGE_SIZE, "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64,
                 selection.offset, selection.offset + selection.bytes - 1, size);
    } else if (selection.status == 416) {
        snprintf(out, HTTP_CONTENT_RANGE_SIZE, "bytes */%" PRIu64, size);
    }
    return selection.status == 206 || selection.status == 416;
}

/* ---- conditions ---- */

static bool take_weak_mark(const char **at)
{
    bool is_weak = strncmp(*at, "W/", 2) == 0;
    *at += is_weak ? 2 : 0;
    return is_weak;
}

/* RFC 9110, 8.8.3.2. A tag may have a comma. */
static bool lists_tag(const char *list, const char *etag, bool strongly)
{
    if (strcmp(list, "*") == 0) {
        return true;
    }
    bool own_is_weak = take_weak_mark(&etag);
    for (const char *at = list;;) {
        at += strspn(at, SEPARATORS);
        bool is_weak = take_weak_mark(&at) || own_is_weak;
        const char *quote = *at == '"' ? strchr(at + 1, '"') : NULL;
        if (quote == NULL) {
            return false;
        }
        if (chassis_view_is(chassis_view(at, (size_t)(quote - at) + 1), etag) &&
            !(strongly && is_weak)) {
            return true;
        }
        at = quote + 1;
    }
}

bool http_may_select_gzip(const char *range, const char *if_range, const char *if_match,
                          const char *gzip_etag)
{
    const char *tag = if_range != NULL ? if_range : if_match;
    return range == NULL || (tag != NULL && strcmp(tag, gzip_etag) == 0);
}

/* A header that is no list is invalid if it is repeated. */
static void set_once(const char **header, const char *value)
{
    *header = *header == NULL ? value : "";
}

void http_conditions_add(void *data, const char *name, const char *value)
{
    struct http_conditions *c = data;
    struct chassis_view key = chassis_view_str(name);
    if (chassis_view_is_nocase(key, "If-Match")) {
        c->has_match = true;
        c->matches = c->matches || lists_tag(value, c->of->etag, true);
    } else if (chassis_view_is_nocase(key, "If-None-Match")) {
        c->has_none_match = true;
        c->is_cached = c->is_cached || lists_tag(value, c->of->etag, false);
    } else if (chassis_view_is_nocase(key, "If-Modified-Since")) {
        set_once(&c->modified_since, value);
    } else if (chassis_view_is_nocase(key, "If-Unmodified-Since")) {
        set_once(&c->unmodified_since, value);
    } else if (chassis_view_is_nocase(key, "If-Range")) {
        set_once(&c->if_range, value);
    } else if (chassis_view_is_nocase(key, "Range")) {
        set_once(&c->range, value);
    }
}

/* Reads the date of a condition. False if the condition is to be ignored. */
static bool read_date(const struct http_conditions *c, const char *text, int64_t *ret_s)
{
    return c->of->modified_s != 0 && http_date_parse(text, ret_s);
}

static bool range_is_current(const struct http_conditions *c)
{
    int64_t date_s;
    if (c->if_range == NULL) {
        return true;
    }
    if (c->if_range[0] == '"') {
        return strcmp(c->if_range, c->of->etag) == 0;
    }
    return read_date(c, c->if_range, &date_s) && date_s == c->of->modified_s &&
           !c->of->has_weak_date;
}

/* The order is that of RFC 9110, 13.2.2. If-Modified-Since must be exact, because a rollback brings a
 * file that is older than the client's copy. */
struct http_selection http_conditions_evaluate(const struct http_conditions *c, bool is_head)
{
    int64_t date_s, modified_s = c->of->modified_s;
    if (c->has_match ? !c->matches
                     : read_date(c, c->unmodified_since, &date_s) && modified_s > date_s) {
        return (struct http_selection){.status = 412};
    }
    if (c->has_none_match ? c->is_cached
                          : read_date(c, c->modified_since, &date_s) && modified_s == date_s) {
        return (struct http_selection){304, 0, c->of->size};
    }
    return http_select_range(!is_head && range_is_current(c) ? c->range : NULL, c->of->size);
}
