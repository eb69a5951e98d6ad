#include "drasi/zones/tzdata.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include <chassis/log.h>

#include "drasi/language/value.h"
#include "os/disk.h"

enum { DEPTH_MAX = 3, ZONES_MAX = 2000 };

struct listing {
    const char *root;
    struct chassis_arena arena;
    struct chassis_zone *zones;
    size_t count;
    size_t failures;
    struct chassis_error failure; /* the first */
};

static void note_failure(struct listing *l, const char *path, const char *why)
{
    if (l->failures++ == 0) {
        chassis_error_set(&l->failure, CHASSIS_MALFORMED, "'%s': %s", path, why);
    }
}

static void add_file(struct listing *l, const char *name, const char *path)
{
    struct chassis_buf file = {0};
    struct chassis_zone zone;
    int rc =
        chassis_disk_read_file(chassis_disk_posix(), path, CHASSIS_TZIF_BYTES_MAX, &file, NULL);
    if (rc != 0) {
        note_failure(l, path, chassis_status_text(rc));
    } else if (chassis_tzif_parse(chassis_buf_view(&file), &l->arena, &zone)) {
        zone.name = name;
        l->zones = drs_grow(&l->arena, l->zones, l->count, sizeof zone);
        l->zones[l->count++] = zone;
    } else if (file.len == 0 ||
               chassis_view_starts_with(chassis_buf_view(&file), chassis_view_str("TZif"))) {
        note_failure(l, path, "it is damaged, or of a form that is not supported");
    }
    chassis_buf_fini(&file);
}

/* `prefix` is empty, or ends with a slash. */
static void add_directory(struct listing *l, const char *prefix, unsigned depth)
{
    const char *directory = chassis_arena_printf(&l->arena, "%s/%s", l->root, prefix);
    DIR *dir = opendir(directory);
    if (dir == NULL) {
        if (errno != ENOENT) { /* without tzdata, the refusal of a query tells what to do */
            note_failure(l, directory, chassis_status_text(-errno));
        }
        return;
    }
    for (const struct dirent *entry; l->count < ZONES_MAX && (entry = readdir(dir)) != NULL;) {
        const char *name = chassis_arena_printf(&l->arena, "%s%s", prefix, entry->d_name);
        const char *path = chassis_arena_printf(&l->arena, "%s/%s", l->root, name);
        struct stat status;
        if (!chassis_tzdata_is_name(chassis_view_str(name))) {
            continue;
        }
        if (stat(path, &status) != 0) {
            note_failure(l, path, chassis_status_text(-errno));
        } else if (S_ISREG(status.st_mode)) {
            add_file(l, name, path);
        } else if (S_ISDIR(status.st_mode) && depth < DEPTH_MAX) {
            add_directory(l, chassis_arena_printf(&l->arena, "%s/", name), depth + 1);
        }
    }
    closedir(dir);
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct chassis_zone *)a)->name, ((const struct chassis_zone *)b)->name);
}

struct chassis_view drs_tzdata_read(const char *directory, struct chassis_arena *arena)
{
    struct listing l = {.root = directory != NULL ? directory : chassis_tzdata_directory()};
    struct chassis_buf table = {0};
    chassis_arena_init(&l.arena, NULL, 0, 0);
    add_directory(&l, "", 1);
    if (l.failures != 0) {
        chassis_log_warn(chassis_log_module("drasi"),
                         "time zones are left out: repair tzdata, then upgrade their queries",
                         chassis_f_u64("files", l.failures),
                         chassis_f_str("first", chassis_error_text(&l.failure)));
    }
    if (l.count != 0) {
        qsort(l.zones, l.count, sizeof *l.zones, by_name);
        chassis_zone_table_encode(l.zones, l.count, &table);
    }
    chassis_arena_fini(&l.arena);
    return chassis_arena_take(arena, &table);
}
