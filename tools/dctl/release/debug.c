#include "debug.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "host/stack.h"

enum { KEPT = 200 };

static int remove_oldest(struct dctl *d, const char *folder, struct chassis_error *err)
{
    struct host_words files = {0};
    CHASSIS_TRY(release_list_files(d, folder, &files, err));
    const char *oldest = NULL;
    time_t oldest_s = 0;
    for (size_t i = 0; files.n > KEPT && i < files.n; i++) {
        const char *path = RELEASE_TEXT(d, "%s/%s", folder, files.items[i]);
        struct stat st;
        if (lstat(path, &st) == 0 && (oldest == NULL || st.st_mtime < oldest_s)) {
            oldest = path;
            oldest_s = st.st_mtime;
        }
    }
    if (oldest != NULL) {
        unlink(oldest);
    }
    return 0;
}

int release_keep_debug(struct release_packer *p, const struct release_target *target,
                       struct chassis_error *err)
{
    struct dctl *d = p->d;
    if (!target->has_entry_point || !target->elf.has_symbols) {
        return 0;
    }
    const char *program = target->programs.items[0], *build_id = stack_build_id(d, program, err);
    if (build_id == NULL) {
        return err->code;
    }
    if (build_id[0] == '\0') {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "'%s' has no build id: link it with -Wl,--build-id", program);
    }
    const char *folder = RELEASE_TEXT(d, "%s/debug", p->folder);
    const char *part = RELEASE_TEXT(d, "%s/debug", p->work),
               *path = stack_debug_path(d, folder, build_id);
    CHASSIS_TRY(release_run(
        d, RELEASE_WORDS(target->strip, "--only-keep-debug", "-o", part, program), NULL, err));
    CHASSIS_TRY(release_make_parents(d, path, err));
    if (rename(part, path) != 0) {
        return chassis_error_code(err, -errno, "write '%s'", path);
    }
    return remove_oldest(d, RELEASE_TEXT(d, "%s/.build-id", folder), err);
}
