#include "proto/openapi.h"

#include "base/json_text.h"

static const char error_schema[] =
    "{\"type\":\"object\",\"description\":\"The body of every error.\",\"required\":[\"code\"],"
    "\"properties\":{\"code\":{\"type\":\"string\",\"enum\":[\"canceled\",\"unknown\","
    "\"invalid_argument\",\"deadline_exceeded\",\"not_found\",\"already_exists\","
    "\"permission_denied\",\"resource_exhausted\",\"failed_precondition\",\"aborted\","
    "\"out_of_range\",\"unimplemented\",\"internal\",\"unavailable\",\"data_loss\","
    "\"unauthenticated\"]},\"message\":{\"type\":\"string\"},\"details\":{\"type\":\"array\","
    "\"items\":{\"type\":\"object\",\"required\":[\"type\",\"value\"],\"properties\":{"
    "\"type\":{\"type\":\"string\",\"examples\":[\"google.rpc.BadRequest\"]},"
    "\"value\":{\"type\":\"string\",\"description\":\"The encoded message, in base64.\"},"
    "\"debug\":{\"type\":\"object\",\"description\":\"A google.rpc.BadRequest as JSON.\","
    "\"properties\":{\"fieldViolations\":{\"type\":\"array\",\"items\":{\"type\":\"object\","
    "\"properties\":{\"field\":{\"type\":\"string\"},\"description\":{\"type\":\"string\"},"
    "\"reason\":{\"type\":\"string\"}}}}}}}}}}}";

static void key(const char *name, struct chassis_buf *out)
{
    text_print_key(chassis_view_str(name), out);
}

static bool begins_service(const struct openapi_entry *entries, size_t i)
{
    return i == 0 || entries[i].service != entries[i - 1].service;
}

/* Whether an earlier entry has the path of entry `i`, and with `verb` also its verb. */
static bool came_before(const struct openapi_entry *entries, size_t i, bool verb)
{
    const struct chassis_openapi_operation *own = entries[i].operation;
    for (size_t k = 0; k < i; k++) {
        const struct chassis_openapi_operation *other = entries[k].operation;
        if (strcmp(other->path, own->path) == 0 && (!verb || strcmp(other->verb, own->verb) == 0)) {
            return true;
        }
    }
    return false;
}

static void write_operation(const struct openapi_entry *entry, struct chassis_buf *out)
{
    key(entry->operation->verb, out);
    chassis_buf_printf(out, "{%s", entry->operation->members);
    if (entry->scope != NULL) {
        chassis_buf_append_str(out, ",\"security\":[{\"token\":[");
        if (entry->scope[0] != '\0') {
            text_print_string(chassis_view_str(entry->scope), out);
        }
        chassis_buf_append_str(out, "]}]");
    }
    chassis_buf_append_byte(out, '}');
}

static void write_paths(const struct openapi_entry *entries, size_t n, struct chassis_buf *out)
{
    for (size_t i = 0; i < n; i++) {
        if (came_before(entries, i, false)) {
            continue;
        }
        key(entries[i].operation->path, out);
        chassis_buf_append_byte(out, '{');
        for (size_t k = i; k < n; k++) {
            if (strcmp(entries[k].operation->path, entries[i].operation->path) == 0 &&
                !came_before(entries, k, true)) {
                write_operation(&entries[k], out);
            }
        }
        chassis_buf_append_byte(out, '}');
    }
}

static bool has_schema(const struct openapi_entry *entries, size_t n, const char *name)
{
    for (size_t i = 0; i < n; i++) {
        const struct chassis_openapi_schema *s = entries[i].service->schemas;
        for (; begins_service(entries, i) && s->name != NULL; s++) {
            if (strcmp(s->name, name) == 0) {
                return true;
            }
        }
    }
    return false;
}

static void write_components(const struct openapi_entry *entries, size_t n, bool tokens,
                             struct chassis_buf *out)
{
    const char *security = NULL;
    chassis_buf_append_str(out, "\"schemas\":{");
    for (size_t i = 0; i < n; i++) {
        const struct chassis_openapi_schema *s = entries[i].service->schemas;
        for (; begins_service(entries, i) && s->name != NULL; s++) {
            if (!has_schema(entries, i, s->name)) {
                key(s->name, out);
                chassis_buf_append_str(out, s->json);
            }
        }
        security = security != NULL ? security : entries[i].service->security;
        tokens = tokens || entries[i].scope != NULL;
    }
    key(OPENAPI_ERROR, out);
    chassis_buf_printf(out, "%s}", error_schema);
    if (tokens && security != NULL) {
        chassis_buf_printf(out, ",\"securitySchemes\":{\"token\":%s}", security);
    } else if (tokens) {
        chassis_buf_append_str(out, ",\"securitySchemes\":{\"token\":{\"type\":\"http\","
                                    "\"scheme\":\"bearer\",\"bearerFormat\":\"JWT\"}}");
    }
}

static void new_line(int depth, struct chassis_buf *out)
{
    chassis_buf_printf(out, "\n%*s", 2 * depth, "");
}

/* `json` has no white space outside its strings. */
static void indent(const char *json, struct chassis_buf *out)
{
    int depth = 0;
    bool in_string = false;
    for (const char *p = json; *p != '\0'; p++) {
        if (!in_string && (*p == '}' || *p == ']') && strchr("{[", p[-1]) == NULL) {
            new_line(--depth, out);
        }
        chassis_buf_append_byte(out, (uint8_t)*p);
        if (*p == '\\') {
            chassis_buf_append_byte(out, (uint8_t) * ++p);
        } else if (*p == '"' || in_string) {
            in_string = in_string != (*p == '"');
        } else if (*p == ':') {
            chassis_buf_append_byte(out, ' ');
        } else if (*p == ',' || ((*p == '{' || *p == '[') && strchr("}]", p[1]) == NULL)) {
            depth += *p != ',';
            new_line(depth, out);
        }
    }
    chassis_buf_append_byte(out, '\n');
}

void openapi_write(struct openapi_info info, const struct openapi_entry *entries, size_t n,
                   struct chassis_buf *out)
{
    struct chassis_buf json = {0};
    const char *servers = "[{\"url\":\"/\"}]", *license = NULL;
    for (size_t i = n; i-- > 0;) {
        servers = entries[i].service->servers != NULL ? entries[i].service->servers : servers;
        license = entries[i].service->license != NULL ? entries[i].service->license : license;
    }
    chassis_buf_append_str(&json, "{\"openapi\":\"3.1.0\",\"info\":{\"title\":");
    text_print_string(chassis_view_str(info.title), &json);
    key("version", &json);
    text_print_string(chassis_view_str(info.version), &json);
    if (license != NULL) {
        chassis_buf_printf(&json, ",\"license\":%s", license);
    }
    chassis_buf_printf(&json, "},\"servers\":%s,\"security\":[%s],\"tags\":[", servers,
                       info.knows_scopes ? "" : "{},{\"token\":[]}");
    for (size_t i = 0; i < n; i++) {
        if (begins_service(entries, i)) {
            text_print_comma(&json);
            chassis_buf_append_str(&json, entries[i].service->tag);
        }
    }
    chassis_buf_append_str(&json, "],\"paths\":{");
    write_paths(entries, n, &json);
    chassis_buf_append_str(&json, "},\"components\":{");
    write_components(entries, n, !info.knows_scopes, &json);
    chassis_buf_append_str(&json, "}}");
    indent((const char *)json.data, out);
    chassis_buf_fini(&json);
}
