/* The parameters of a request's query. */
#include <strings.h>

#include "base/hex.h"
#include "http/internal.h"

void http_unescape(char *text)
{
    char *to = strchrnul(text, '%');
    for (const char *at = to; *at != '\0'; at++) {
        uint8_t byte = (uint8_t)*at;
        uint8_t decoded;
        if (byte == '%' && at[1] != '\0' && hex_decode(at + 1, 1, HEX_ANY_CASE, &decoded)) {
            byte = decoded;
            at += 2;
        }
        *to++ = (char)byte;
    }
    *to = '\0';
}

static const char *decode(char *text)
{
    for (char *plus = strchr(text, '+'); plus != NULL; plus = strchr(plus, '+')) {
        *plus = ' ';
    }
    http_unescape(text);
    return text;
}

bool http_query_read(struct http_exchange *x)
{
    const char *query = strchr(x->target, '?');
    size_t n = 0;
    for (const char *at = query; at != NULL && at[1] != '\0'; at = strchr(at + 1, '&')) {
        n++;
    }
    if (n == 0 || n > HTTP_PARAMETERS_MAX) {
        return n == 0;
    }
    size_t size = strlen(query + 1) + 1;
    x->query = chassis_base_alloc(n * sizeof *x->query + size);
    char *rest = memcpy(x->query + n, query + 1, size);
    for (; x->n_query < n; x->n_query++) {
        char *value = strsep(&rest, "&");
        x->query[x->n_query].name = decode(strsep(&value, "="));
        x->query[x->n_query].value = value != NULL ? decode(value) : NULL;
    }
    return true;
}

const char *http_query(const struct http_exchange *x, const char *name)
{
    for (size_t i = 0; i < x->n_query; i++) {
        if (strcasecmp(x->query[i].name, name) == 0) {
            return x->query[i].value;
        }
    }
    return NULL;
}

bool http_path_has_nul(const char *target)
{
    const char *nul = strstr(target, "%00");
    return nul != NULL && nul < target + strcspn(target, "?");
}
