#include "sql/advertise.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hash.h"
#include "runtime/runtime.h"
#include "sql/internal.h"

/* Containers on one machine have the same, and they may share a volume. */
static void append_boot_id(struct chassis_buf *out)
{
    char id[64] = "";
    FILE *file = fopen("/proc/sys/kernel/random/boot_id", "re");
    if (file == NULL || fgets(id, sizeof id, file) == NULL) {
        (void)gethostname(id, sizeof id - 1);
    }
    if (file != NULL) {
        (void)fclose(file);
    }
    chassis_buf_append_str(out, id);
}

bool sql_find_file(const char *url, char ret_path[PATH_MAX], struct stat *ret_stat)
{
    const char *path = url + strlen("sqlite:");
    path += strncmp(path, "//", 2) == 0 ? 2 : 0;
    snprintf(ret_path, PATH_MAX, "%s", path);
    if (stat(ret_path, ret_stat) == 0) {
        return true;
    }
    ret_path[strcspn(ret_path, "?")] = '\0';
    return stat(ret_path, ret_stat) == 0;
}

/* A file has many paths, and one path names different files in different containers. */
static void append_file_id(const char *url, struct chassis_buf *out)
{
    char path[PATH_MAX];
    struct stat st;
    if (sql_find_file(url, path, &st)) {
        chassis_buf_printf(out, "%ju/%ju", (uintmax_t)st.st_dev, (uintmax_t)st.st_ino);
    } else {
        chassis_buf_append_str(out, path);
    }
}

void sql_advertise_file(const struct sql_database *db)
{
    if (db->engine->remote) {
        return;
    }
    struct chassis_buf id = {0};
    char key[64], value[17];
    append_boot_id(&id);
    if (db->in_memory) {
        chassis_buf_printf(&id, "process %d", (int)getpid());
    } else {
        append_file_id(db->url, &id);
    }
    snprintf(key, sizeof key, "draft.sqlite.%s", db->name);
    snprintf(value, sizeof value, "%016" PRIx64, chassis_fnv1a(id.data, id.len));
    chassis_runtime_add_metadata(db->c, key, value);
    chassis_buf_fini(&id);
}
