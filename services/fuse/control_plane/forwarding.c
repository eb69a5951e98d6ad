#include "fuse/control_plane/forwarding.h"

#include <ctype.h>
#include <string.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/host_port.h"
#include "fuse/control_plane/checks/validate.h"
#include "fuse/control_plane/regex.h"

/* The signs that a header's name may have: all, and all but "-". The second lacks the "," of a list of names. */
#define SIGN     "[!-.^-`|-~]"
#define ODD_SIGN "[!-+.^-`|-~]"

const struct fuse_dropped_headers fuse_dropped_headers[FUSE_DROPPED_KINDS] = {
    {"forwarded|x-real-ip", "forwarded|x-real", FUSE_TRUST_NOTHING},
    /* All but X-Forwarded-For. RE2 has no negation. */
    {"x-forwarded-(?:[!-eg-~]|f[!-np-~]|fo[!-qs-~]|for[!-~])[!-~]*", "x-forw", FUSE_TRUST_NOTHING},
    /* gunicorn cuts it off the path, which would lead past a route's guards. */
    {"script" SIGN "name", "script", FUSE_TRUST_FORWARDING},
    /* CGI and its heirs read "x_real_ip" as "x-real-ip". PHP does so with ".", lighttpd with any sign. */
    {"x(?:" ODD_SIGN "forwarded" SIGN "|-forwarded(?:-[!-~]*)?" ODD_SIGN ")[!-~]*|x" ODD_SIGN
     "real" SIGN "ip|x-real" ODD_SIGN "ip",
     ODD_SIGN, FUSE_TRUST_SCRIPT_NAME},
    /* CGI makes HTTP_PROXY of the first. The second belongs to the upgrade to HTTP/2. */
    {"proxy|http2-settings", "proxy|2-", FUSE_TRUST_SCRIPT_NAME},
};

const char *const fuse_withheld_headers[FUSE_WITHHELD_HEADERS] = {
    "connection",
    "expect",
    "sec-websocket-extensions",
    "sec-websocket-key",
    "sec-websocket-version",
    "te",
    "upgrade",
    "x-forwarded-method",
    "x-forwarded-uri",
    "x-http-method",
    "x-http-method-override",
    "x-method-override",
    "x-original-method",
    "x-original-uri",
    "x-original-url",
    "x-rewrite-url",
};

static bool matches_pattern(const char *pattern, const char *text)
{
    struct fuse_regex *regex = NULL;
    int rc = fuse_regex_new(pattern, &regex, &(struct chassis_error){0});
    CHASSIS_ASSERT(rc == 0);
    bool matches = fuse_regex_matches(regex, chassis_view_str(text));
    fuse_regex_free(regex);
    return matches;
}

static bool is_dropped(const char *name, enum fuse_trust trust)
{
    for (size_t i = 0; i < FUSE_DROPPED_KINDS; i++) {
        const struct fuse_dropped_headers *kind = &fuse_dropped_headers[i];
        if (trust <= kind->up_to && matches_pattern(kind->pattern, name)) {
            return true;
        }
    }
    return false;
}

/* Validation asks this for each condition of each route, so no expression is compiled. */
bool fuse_is_forwarding_header(const char *name)
{
    static const char *const names[] = {"forwarded", "script_name", "x-real-ip"};
    static const char prefix[] = "x-forwarded-";
    return fuse_list_admits(names, ARRAY_LEN(names), name) ||
           (strncmp(name, prefix, sizeof prefix - 1) == 0 && strcmp(name, "x-forwarded-for") != 0);
}

void fuse_forwarding_append_spellings(const char *name, struct chassis_buf *out)
{
    for (; *name != '\0'; name++) {
        if (isalnum((uint8_t)*name)) {
            chassis_buf_append_byte(out, (uint8_t)*name);
        } else {
            chassis_buf_append_str(out, SIGN);
        }
    }
}

bool fuse_forwarding_is_valid_host(const char *host)
{
    return matches_pattern(FUSE_VALID_HOST, host);
}

static void add_if_missing(struct fuse_header *headers, unsigned *n, const char *name,
                           const char *value)
{
    for (unsigned i = 0; i < *n; i++) {
        if (strcmp(headers[i].name, name) == 0) {
            return;
        }
    }
    if (value[0] != '\0') {
        headers[(*n)++] = (struct fuse_header){name, value};
    }
}

void fuse_forwarding_apply(struct fuse_request *request, struct fuse_arrival arrival,
                           struct chassis_arena *arena)
{
    struct fuse_header *headers =
        chassis_arena_alloc(arena, (request->n_headers + 2) * sizeof *headers);
    unsigned n = 0;
    for (unsigned i = 0; i < request->n_headers; i++) {
        if (!is_dropped(request->headers[i].name, arrival.trust)) {
            headers[n++] = request->headers[i];
        }
    }
    add_if_missing(headers, &n, "x-forwarded-proto", arrival.entrance.tls ? "https" : "http");
    add_if_missing(headers, &n, "x-forwarded-host", request->host);
    request->headers = headers;
    request->n_headers = n;
}

/* NULL = the header is absent. */
static const char *find_last_line(const struct fuse_request *request, const char *name)
{
    for (unsigned i = request->n_headers; i > 0; i--) {
        if (strcmp(request->headers[i - 1].name, name) == 0) {
            return request->headers[i - 1].value;
        }
    }
    return NULL;
}

bool fuse_forwarding_is_https(const struct fuse_request *request)
{
    const char *scheme = find_last_line(request, "x-forwarded-proto");
    return scheme != NULL && strcmp(scheme, "https") == 0;
}

const char *fuse_forwarding_find_client(const struct fuse_request *request, enum fuse_trust trust,
                                        const char *peer, struct chassis_arena *arena)
{
    const char *line = find_last_line(request, "x-forwarded-for");
    if (trust == FUSE_TRUST_NOTHING || line == NULL) {
        return peer;
    }
    const char *comma = strrchr(line, ','), *last = comma != NULL ? comma + 1 : line;
    last += strspn(last, " \t");
    if (fuse_is_ip(last)) {
        return last;
    }
    struct host_port parts;
    return host_port_split(chassis_view_str(last), &parts) && fuse_is_ip(parts.host)
               ? chassis_arena_strdup(arena, parts.host)
               : NULL;
}
