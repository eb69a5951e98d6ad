/* Each line is tried as a path, as a search, and as the body of every REST request.
 * What is valid goes into a catalog. What the catalog then prints can be published again. */
#include "base/assert.h"
#include "draco/rpc/convert_catalog.h"
#include "draco/rpc/search.h"
#include "draco/rpc/validate.h"
#include "draco/json/json.h"
#include "draco/rest/path.h"
#include "unit/draco_catalog/fixture.h"

#define TYPE(name) (&draft__extensions__v1__##name##__descriptor)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct catalog c;
static struct draco_catalog_path newest;

static void *through_json(const ProtobufCMessage *message)
{
    struct chassis_buf json = {0};
    void *again = NULL;
    draco_json_print(message, &json);
    CHASSIS_ASSERT(draco_json_parse(message->descriptor, chassis_buf_view(&json), &c.arena, &again,
                                    NULL) != CHASSIS_MALFORMED);
    chassis_buf_fini(&json);
    return again;
}

static void *parse(const ProtobufCMessageDescriptor *type, const char *line)
{
    ProtobufCMessage *m;
    struct chassis_error err = {0};
    return draco_json_parse(type, chassis_view_str(line), &c.arena, &m, &err) == 0 ? through_json(m)
                                                                                   : NULL;
}

static bool apply(const struct record_layout *layout, const void *command)
{
    int r = catalog_apply(&c, layout, command);
    CHASSIS_ASSERT(r != CHASSIS_INTERNAL && r != CHASSIS_MALFORMED);
    return r == 0 && record_decode(&draco_catalog_path_layout,
                                   chassis_arena_copy(&c.arena, chassis_buf_view(&c.result)), NULL,
                                   &newest, NULL) == 0;
}

static bool publish(const EXT(Extension) *m)
{
    struct draco_publish command = {0};
    return draco_validate_extension(&c.arena, m, &command, &(struct chassis_error){0}) == 0 &&
           apply(&draco_publish_layout, &command);
}

static void try_line(char *line)
{
    const ProtobufCMessageDescriptor *parts[] = {TYPE(object), TYPE(object), TYPE(profile),
                                                 TYPE(service)};
    EXT(SearchRequest) search = EXT_INIT(SEARCH_REQUEST);
    EXT(SearchResponse) page;
    struct draco_catalog_path path;
    enum rest_level level;
    search.q = line;
    draco_catalog_search(c.txn, &search, NULL, &c.arena, &page, NULL);
    if (rest_path_parse(line, &path, &level) && path.name.len <= DRACO_TEXT_MAX) {
        rest_path_print(&path, level, &c.result);
        apply(&draco_remove_layout,
              &(struct draco_remove){
                  .path = {newest.extension_id, newest.version_id, path.part, path.name}});
    }
    parse(TYPE(request), line);
    parse(TYPE(continue_request), line);
    parse(TYPE(report_request), line);
    const EXT(Extension) *extension = parse(TYPE(extension), line);
    if (extension != NULL && extension->n_versions != 0) {
        publish(extension);
        return;
    }
    for (unsigned part = 0; part < DRACO_PARTS; part++) {
        struct draco_add_part command = {.path = newest};
        const void *m = parse(parts[part], line);
        command.path.part = part;
        if (m != NULL &&
            draco_validate_part(&c.arena, m, &command, &(struct chassis_error){0}) == 0) {
            apply(&draco_add_part_layout, &command);
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct draco_extension extension;
    struct record_list versions;
    catalog_open(&c);
    newest = (struct draco_catalog_path){0};
    for (char *rest = chassis_arena_strndup(&c.arena, data, size); rest != NULL;) {
        try_line(strsep(&rest, "\n"));
    }
    if (newest.extension_id.len != 0) {
        CHASSIS_ASSERT(
            draco_catalog_extension(c.txn, newest.extension_id, &c.arena, &extension, NULL) == 0);
        CHASSIS_ASSERT(draco_catalog_versions(c.txn, extension.id, &c.arena, &versions, NULL) == 0);
        const void *again =
            through_json(&draco_extension_message(&c.arena, &extension, versions, true)->base);
        CHASSIS_ASSERT(again == NULL || publish(again));
    }
    catalog_close(&c);
    return 0;
}
