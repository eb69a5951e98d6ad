/* A resource file, or a change as JSON. A stored specification must read back as itself. */
#include "base/assert.h"
#include "drasi/resources/resources.h"
#include "drasi/rpc/changes.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct chassis_arena arena;
    struct drs_specs specs = {.arena = &arena, .container = "default"}, again = specs;
    struct chassis_error err = {0};
    struct drs_change change;
    struct drs_value json;
    DQ(File) file = DQ_INIT(FILE);
    chassis_arena_init(&arena, NULL, 0, 0);
    file.text = chassis_arena_strndup(&arena, data, size);
    drs_specs_add_file(&specs, &file, &err);
    for (size_t i = 0; i < specs.n; i++) {
        const struct drs_spec *spec = &specs.items[i];
        int rc = drs_specs_add_text(&again, spec->kind, chassis_arena_text(&arena, spec->name),
                                    spec->body, &err);
        CHASSIS_ASSERT(rc == 0 && chassis_view_eq(spec->body, again.items[i].body));
    }
    if (drs_json_parse(chassis_view(data, size), &arena, &json, &err) == 0) {
        drs_change_of_json(json, &arena, &change, &err);
    }
    chassis_arena_fini(&arena);
    return 0;
}
