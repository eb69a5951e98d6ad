#include "otlp/variables.h"

#include <stdlib.h>

#include <chassis/log.h>

#include "base/decimal.h"
#include "base/hex.h"
#include "base/view.h"
#include "fetch/fetch.h"

const char *otlp_variable(const char *name)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

static bool is(const char *name, const char *value)
{
    return otlp_variable(name) != NULL && strcasecmp(otlp_variable(name), value) == 0;
}

static void ignore(const char *name, const char *why)
{
    chassis_log_warn(chassis_log_module("trace"), "a variable is ignored",
                     chassis_f_str("variable", name), chassis_f_str("error", why));
}

/* The name of the variable that counts. */
static const char *either(const char *for_traces, const char *general)
{
    return otlp_variable(for_traces) != NULL ? for_traces : general;
}

void otlp_read_endpoint(struct otlp_options *options)
{
    static const char whole[] = "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT";
    const char *name = either(whole, "OTEL_EXPORTER_OTLP_ENDPOINT"), *url = otlp_variable(name);
    const char *exporters = otlp_variable("OTEL_TRACES_EXPORTER");
    char host[CHASSIS_FETCH_HOST_MAX];
    if (url == NULL || is("OTEL_SDK_DISABLED", "true") || is("OTEL_TRACES_EXPORTER", "none")) {
        return;
    }
    if (exporters != NULL && strcasestr(exporters, "otlp") == NULL) {
        ignore(name, "OTEL_TRACES_EXPORTER does not name otlp, which is the only exporter");
    } else if (is(either("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "OTEL_EXPORTER_OTLP_PROTOCOL"),
                  "grpc")) {
        ignore(name, "the protocol is grpc, but spans are exported only as http/protobuf");
    } else if ((strncasecmp(url, "http://", 7) != 0 && strncasecmp(url, "https://", 8) != 0) ||
               chassis_fetch_host(url, host, NULL, NULL) != 0) {
        ignore(name, "it must be a URL with http:// or https://, and without white space");
    } else {
        options->url = url;
        options->url_is_whole = name == whole;
    }
}

/* Percent-decoded, and without the white space around it. NULL if it has a wrong escape or a NUL. */
static const char *decoded(const char *text, size_t len, struct chassis_arena *arena)
{
    const char *end = text + len;
    while (end > text && (end[-1] == ' ' || end[-1] == '\t')) {
        end--;
    }
    uint8_t *plain = chassis_arena_zalloc(arena, len + 1), *out = plain;
    for (text += strspn(text, " \t"); text < end; out++) {
        *out = (uint8_t)*text++;
        if (*out != '%') {
            continue;
        }
        if (end - text < 2 || !hex_decode((const uint8_t *)text, 1, HEX_ANY_CASE, out) ||
            *out == 0) {
            return NULL;
        }
        text += 2;
    }
    return (const char *)plain;
}

/* "a=1,b=2". One wrong pair discards all. Of two with one name the last counts. */
static size_t read_pairs(const char *name, size_t room, struct chassis_arena *arena,
                         struct chassis_metadata **ret_pairs)
{
    const char *p = otlp_variable(name) != NULL ? otlp_variable(name) : "";
    struct chassis_metadata *pairs = *ret_pairs =
        chassis_arena_alloc(arena, (strlen(p) / 2 + 1 + room) * sizeof *pairs);
    size_t n = 0;
    while (*(p += strspn(p, ", \t")) != '\0') {
        size_t len = strcspn(p, ","), key_len = strcspn(p, "=,");
        pairs[n].key = decoded(p, key_len, arena);
        pairs[n].value = key_len < len ? decoded(p + key_len + 1, len - key_len - 1, arena) : NULL;
        if (key_len == 0 || pairs[n].key == NULL || pairs[n].value == NULL) {
            ignore(name, "it must be name=value pairs with commas between them, percent-encoded");
            return 0;
        }
        size_t first = 0;
        while (strcmp(pairs[first].key, pairs[n].key) != 0) {
            first++;
        }
        pairs[first].value = pairs[n].value;
        n += first == n;
        p += len;
    }
    return n;
}

size_t otlp_read_resource(size_t room, struct chassis_arena *arena,
                          struct chassis_metadata **ret_pairs)
{
    return read_pairs("OTEL_RESOURCE_ATTRIBUTES", room, arena, ret_pairs);
}

void otlp_read_headers(struct otlp_options *options, struct chassis_arena *arena)
{
    const char *name = either("OTEL_EXPORTER_OTLP_TRACES_HEADERS", "OTEL_EXPORTER_OTLP_HEADERS");
    struct chassis_metadata *pairs;
    size_t n = read_pairs(name, 0, arena, &pairs);
    const char **headers = (const char **)chassis_arena_alloc(arena, (n + 1) * sizeof *headers);
    for (size_t i = 0; i < n; i++) {
        headers[i] = chassis_arena_printf(arena, "%s=%s", pairs[i].key, pairs[i].value);
        if (!otlp_header_is_valid(headers[i])) {
            ignore(name, "a header has a wrong name, or a control character");
            return;
        }
    }
    options->headers = headers;
    options->n_headers = n;
}

static double read_ratio(void)
{
    static const char name[] = "OTEL_TRACES_SAMPLER_ARG";
    const char *text = otlp_variable(name);
    char *end = NULL;
    double ratio = text != NULL ? decimal_parse(text, &end) : 1;
    if (text != NULL && (*end != '\0' || !(ratio >= 0 && ratio <= 1))) {
        ignore(name, "it must be a number from 0 to 1");
        return 1;
    }
    return ratio;
}

void otlp_read_sampler(struct trace_store_options *options)
{
    static const char name[] = "OTEL_TRACES_SAMPLER", parent[] = "parentbased_";
    const char *kind = otlp_variable(name);
    if (kind == NULL) {
        return;
    }
    bool follows = strncasecmp(kind, parent, strlen(parent)) == 0;
    kind += follows ? strlen(parent) : 0;
    if (strcasecmp(kind, "traceidratio") == 0) {
        options->ratio = read_ratio();
    } else if (strcasecmp(kind, "always_on") == 0 || strcasecmp(kind, "always_off") == 0) {
        options->ratio = strcasecmp(kind, "always_on") == 0;
    } else {
        ignore(
            name,
            "it must be always_on, always_off or traceidratio, or parentbased_ and one of these");
        return;
    }
    options->sampler = follows ? TRACE_BY_PARENT_OR_RATIO : TRACE_BY_RATIO;
}
