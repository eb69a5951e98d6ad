/* /extensions: what publishers do. */
#include <ctype.h>
#include <strings.h>

#include "base/json_text.h"
#include "draco/json/fields.h"
#include "draco/rest/internal.h"
#include "draco/rpc/convert_catalog.h"
#include "draco/rpc/op.h"
#include "draco/rpc/validate.h"

static const struct {
    const char *noun;  /* in the names of links */
    const char *field; /* of Version */
} kinds[DRACO_PARTS] = {
    {"InputObject", "inputObjects"},
    {"OutputObject", "outputObjects"},
    {"ExecutionProfile", "profiles"},
    {"Service", "services"},
};

static const ProtobufCFieldDescriptor *field_of(enum draco_part part)
{
    return schema_find_field(&draft__extensions__v1__version__descriptor,
                             chassis_view_str(kinds[part].field));
}

/* It is the first field of every part. */
static char **name_of(ProtobufCMessage *part)
{
    return &DRACO_AT(char *, part, part->descriptor->fields[0].offset);
}

static char *lower_case(struct chassis_arena *arena, const char *text)
{
    char *copy = chassis_arena_strdup(arena, text);
    for (char *p = copy; *p != '\0'; p++) {
        *p = (char)tolower((unsigned char)*p);
    }
    return copy;
}

/* ---- answers ---- */

static void print_link(struct rest_state *s, const char *verb,
                       const struct draco_catalog_path *path, enum rest_level level)
{
    const char *noun = level <= REST_EXTENSION ? "Extension"
                       : level <= REST_VERSION ? "ExtensionVersion"
                                               : kinds[path->part].noun;
    bool plural = level % 2 == 0 && strcmp(verb, "postNew") != 0;
    draco_json_member(chassis_arena_printf(s->arena, "%s%s%s", verb, noun, plural ? "s" : ""),
                      rest_url(s, "", path, level), &s->out);
}

/* An item links to itself, to all that it is in, and to its own lists. */
static void print_links(struct rest_state *s, enum rest_level level)
{
    struct draco_catalog_path path = s->path;
    for (unsigned item = REST_EXTENSION; item <= level; item += 2) {
        print_link(s, "get", &path, item);
        print_link(s, "delete", &path, item);
        print_link(s, "postNew", &path, item - 1);
        if (item != REST_EXTENSION) {
            print_link(s, "getAll", &path, item - 1);
        }
    }
    if (level == REST_EXTENSION) {
        print_link(s, "get", &path, REST_VERSIONS);
        print_link(s, "postNew", &path, REST_VERSIONS);
    }
    for (path.part = 0; level == REST_VERSION && path.part < DRACO_PARTS; path.part++) {
        print_link(s, "getAll", &path, REST_PARTS);
        print_link(s, "postNew", &path, REST_PARTS);
    }
}

static void print_item(struct rest_state *s, const void *message, enum rest_level level)
{
    const char *links = chassis_http_query(s->call, "includeLinks");
    text_print_comma(&s->out);
    chassis_buf_append_str(&s->out, "{\"model\":");
    draco_json_print(message, &s->out);
    if (links != NULL && strcasecmp(links, "true") == 0) {
        chassis_buf_append_str(&s->out, ",\"links\":{");
        print_links(s, level);
        chassis_buf_append_str(&s->out, "}}");
    } else {
        chassis_buf_append_str(&s->out, ",\"links\":null}");
    }
}

static int print_extension(struct rest_state *s, struct chassis_txn *txn,
                           const struct draco_extension *e, struct chassis_error *err)
{
    struct record_list versions = {0};
    int r = draco_catalog_versions(txn, e->id, s->arena, &versions, err);
    r = r == 0 && s->names ? draco_warn_of_name(&s->warnings, txn, e, err) : r;
    const EXT(Extension) *m = draco_extension_message(s->arena, e, versions, true);
    if (s->level == REST_EXTENSION) {
        print_item(s, m, REST_EXTENSION);
    }
    for (size_t i = 0; s->level == REST_VERSIONS && i < m->n_versions; i++) {
        s->path.version_id = chassis_view_str(m->versions[i]->id);
        print_item(s, m->versions[i], REST_VERSION);
    }
    return r;
}

static int print_version(struct rest_state *s, struct chassis_txn *txn, struct chassis_error *err)
{
    struct draco_version v;
    int r = draco_catalog_version(txn, s->path.extension_id, s->path.version_id, s->arena, &v, err);
    if (r != 0) {
        return r;
    }
    const EXT(Version) *m = draco_version_message(s->arena, &v, true);
    void *const *messages = DRACO_AT(void *, m, field_of(s->path.part)->offset);
    struct draco_parts parts = draco_parts_of(&v, s->path.part);
    size_t named = draco_parts_index(parts, s->path.name);
    if (s->level == REST_PARTS) {
        for (size_t i = 0; i < parts.list->n; i++) {
            s->path.name = *draco_parts_at(parts, i);
            print_item(s, messages[i], REST_PART);
        }
    } else if (s->level == REST_VERSION) {
        print_item(s, m, REST_VERSION);
    } else if (named < parts.list->n) {
        print_item(s, messages[named], REST_PART);
    } else {
        r = chassis_error_set(err, CHASSIS_NOT_FOUND, "%s '%.*s' does not exist", parts.noun,
                              DRACO_SHOWN(s->path.name));
    }
    return r;
}

static int print_path(struct chassis_txn *txn, void *state, struct chassis_error *err)
{
    struct rest_state *s = state;
    struct draco_extension e;
    bool list = s->level % 2 == 0;
    int r = draco_catalog_extension(txn, s->path.extension_id, s->arena, &e, err);
    if (r == 0 && (r = draco_catalog_check_owner(&e, draco_caller_owner(s->caller), err)) == 0) {
        chassis_buf_append_str(&s->out, list ? "[" : "");
        r = s->level <= REST_VERSIONS ? print_extension(s, txn, &e, err)
                                      : print_version(s, txn, err);
        chassis_buf_append_str(&s->out, list ? "]" : "");
    }
    return r;
}

/* ---- changes ---- */

static void changed(struct replica_step *step, const void *path, const struct chassis_error *err)
{
    struct rest_state *s = chassis_container_of(step, struct rest_state, step);
    bool created = s->status == 201;
    if (!created && (err == NULL || err->code == CHASSIS_NOT_FOUND)) {
        rest_answer(s->call, 200, &s->out);
    } else if (err != NULL) {
        rest_fail(s->call, 0, draco_step_error(step, err));
    } else {
        s->path = *(const struct draco_catalog_path *)path;
        s->level++;
        chassis_call_set_header(s->call, "location",
                                chassis_view_str(rest_url(s, "", &s->path, s->level)));
        rest_print(s->call);
    }
}

static void propose(struct rest_state *s, const struct record_layout *layout, const void *command)
{
    s->step = (struct replica_step){.done = changed, .call = s->call, .arena = s->arena};
    replica_step_write(chassis_call_data(s->call), &s->step, layout, command);
}

static int post_part(struct rest_state *s, struct chassis_view body, struct chassis_error *err)
{
    struct draco_add_part command = {.owner = draco_caller_owner(s->caller), .path = s->path};
    ProtobufCMessage *m;
    int r = rest_parse(s->call, field_of(s->path.part)->descriptor, body, &m, err);
    if (r != 0) {
        return r;
    }
    *name_of(m) = lower_case(s->arena, *name_of(m));
    if ((r = draco_validate_part(s->arena, m, &command, err)) == 0) {
        draco_warn_of_profiles(&s->warnings, m);
        propose(s, &draco_add_part_layout, &command);
    }
    return r;
}

static int post(struct rest_state *s, struct chassis_view body, struct chassis_error *err)
{
    struct draco_publish command = {.owner = draco_caller_owner(s->caller),
                                    .target = s->path.extension_id,
                                    .extension.tenant = s->caller->tenant};
    void *m;
    int r;
    s->status = 201;
    if (s->level == REST_PARTS) {
        return post_part(s, body, err);
    }
    if (s->level == REST_EXTENSIONS) {
        command.mode = DRACO_PUBLISH_CREATE;
        s->names = true;
        r = rest_parse(s->call, &draft__extensions__v1__extension__descriptor, body, &m, err);
        r = r == 0 ? draco_validate_extension(s->arena, m, &command, err) : r;
    } else {
        command.mode = DRACO_PUBLISH_VERSIONS;
        r = rest_parse(s->call, &draft__extensions__v1__version__descriptor, body, &m, err);
        r = r == 0 ? draco_validate_version(s->arena, m, &command, err) : r;
    }
    if (r == 0) {
        draco_warn_of_profiles(&s->warnings, m);
        propose(s, &draco_publish_layout, &command);
    }
    return r;
}

void rest_extensions(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct rest_state *s = rest_begin(call, DRACO_PUBLISHER);
    struct chassis_error err = {0};
    if (s == NULL) {
        return;
    }
    if (!rest_path_parse(lower_case(s->arena, request->rest), &s->path, &s->level)) {
        rest_no_route(call, NULL);
        return;
    }
    const char *allowed = s->level == REST_EXTENSIONS ? "POST"
                          : s->level % 2 == 0         ? "GET, POST"
                                                      : "GET, DELETE";
    s->print = print_path;
    if (strstr(allowed, request->method) == NULL) {
        rest_no_route(call, allowed);
    } else if (strcmp(request->method, "GET") == 0) {
        replica_barrier(call, rest_print);
    } else if (strcmp(request->method, "DELETE") == 0) {
        propose(s, &draco_remove_layout,
                &(struct draco_remove){draco_caller_owner(s->caller), s->path});
    } else if (post(s, request->body, &err) != 0) {
        rest_fail(call, 0, &err);
    }
}
