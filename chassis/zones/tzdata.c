#include "zones/tzdata.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "base/array.h"
#include "os/disk.h"

const char *chassis_tzdata_directory(void)
{
    const char *directory = getenv("TZDIR");
    return directory != NULL && *directory != '\0' ? directory : "/usr/share/zoneinfo";
}

bool chassis_tzdata_is_name(struct chassis_view name)
{
    /* Copies of the database, and names whose meaning depends on the machine. */
    static const char *const left_out[] = {"posix", "right", "localtime", "posixrules"};
    bool good = chassis_zone_is_name(name);
    const uint8_t *slash = good ? memchr(name.data, '/', name.len) : NULL;
    name.len = slash != NULL ? (size_t)(slash - name.data) : name.len;
    for (size_t i = 0; good && i < ARRAY_LEN(left_out); i++) {
        good = !chassis_view_is(name, left_out[i]);
    }
    return good;
}

int chassis_tzdata_read_zone(struct chassis_view name, struct chassis_arena *arena,
                             struct chassis_zone *ret_zone, struct chassis_error *err)
{
    const char *directory = chassis_tzdata_directory();
    const char *path = chassis_arena_printf(arena, "%s/%.*s", directory, CHASSIS_VIEW_ARG(name));
    struct chassis_buf file = {0};
    struct stat status;
    if (stat(directory, &status) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "this node has no time zones: install the package tzdata");
    }
    if (!chassis_tzdata_is_name(name) || stat(path, &status) != 0 || !S_ISREG(status.st_mode)) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                 "there is no time zone '%.*s': write a name such as Europe/Berlin",
                                 CHASSIS_VIEW_ARG(name));
    }
    int rc =
        chassis_disk_read_file(chassis_disk_posix(), path, CHASSIS_TZIF_BYTES_MAX, &file, NULL);
    bool good = rc == 0 && chassis_tzif_parse(chassis_buf_view(&file), arena, ret_zone);
    chassis_buf_fini(&file);
    if (!good) {
        return chassis_error_set(
            err, CHASSIS_FAILED_PRECONDITION, "read time zone '%.*s': %s", CHASSIS_VIEW_ARG(name),
            rc != 0 ? chassis_status_text(rc)
                    : "its file is damaged, or of a form that is not supported");
    }
    ret_zone->name = chassis_arena_strndup(arena, name.data, name.len);
    return 0;
}
