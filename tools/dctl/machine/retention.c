#include "retention.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "host/words.h"
#include "machine.h"

#define INCOMPLETE ".incomplete"
#define STEM_PATTERN                                                                               \
    "draft-[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]T[0-9][0-9][0-9][0-9][0-9][0-9]"

enum { AHEAD_S = 60 }; /* a name is moved ahead while its second is taken */

static const char *path_of(struct dctl *d, const char *folder, time_t time_s, bool complete)
{
    char stem[64];
    struct tm tm;
    strftime(stem, sizeof stem, "draft-%Y-%m-%dT%H%M%S", gmtime_r(&time_s, &tm));
    return MACHINE_TEXT(d, "%s/%s%s.tar", folder, stem, complete ? "" : INCOMPLETE);
}

const char *retention_name(struct dctl *d, const char *folder, int64_t time_s, bool complete)
{
    time_t free_s = (time_t)time_s;
    while (access(path_of(d, folder, free_s, true), F_OK) == 0 ||
           access(path_of(d, folder, free_s, false), F_OK) == 0) {
        free_s++;
    }
    return path_of(d, folder, free_s, complete);
}

static bool is_archive(const char *name)
{
    return fnmatch(STEM_PATTERN ".tar", name, 0) == 0 ||
           fnmatch(STEM_PATTERN INCOMPLETE ".tar", name, 0) == 0;
}

/* Those that may be deleted, oldest first. The list ends with NULL. */
static const char **list_surplus(struct dctl *d, const char *folder, uint64_t keep)
{
    struct host_words names = {0};
    (void)host_list_folder(d, folder, &names, NULL);
    size_t n = names.n;
    const char **files = chassis_arena_zalloc(&d->arena, (n + 1) * sizeof *files),
               **first = files + n;
    const char *latest = path_of(d, folder, time(NULL) + AHEAD_S, true);
    bool has_complete = false;
    for (uint64_t newer = 0; n-- != 0;) {
        const char *file = MACHINE_TEXT(d, "%s/%s", folder, names.items[n]);
        bool complete = strstr(names.items[n], INCOMPLETE) == NULL;
        if (!is_archive(names.items[n]) || strcmp(file, latest) > 0) {
            continue;
        }
        if (newer++ >= keep && (has_complete || !complete)) {
            *--first = file;
        }
        has_complete = has_complete || complete;
    }
    return first;
}

static bool delete_file(struct dctl *d, const char *file)
{
    if (unlink(file) != 0) {
        dctl_printf(d->err, "dctl: delete '%s': %s\n", file, strerror(errno));
        return false;
    }
    return true;
}

void retention_warn_of_future(struct dctl *d, const char *folder)
{
    struct host_words names = {0};
    const char *latest = path_of(d, folder, time(NULL) + AHEAD_S, true);
    (void)host_list_folder(d, folder, &names, NULL);
    for (size_t i = 0; i < names.n; i++) {
        const char *file = MACHINE_TEXT(d, "%s/%s", folder, names.items[i]);
        if (is_archive(names.items[i]) && strcmp(file, latest) > 0) {
            dctl_printf(d->err,
                        "dctl: warning: '%s' is dated in the future, and so looks like the newest: "
                        "delete it if this machine's clock is right\n",
                        file);
        }
    }
}

void retention_keep(struct dctl *d, const char *folder, uint64_t keep)
{
    for (const char **file = list_surplus(d, folder, keep); *file != NULL; file++) {
        (void)delete_file(d, *file);
    }
}

bool retention_free(struct dctl *d, const char *folder, uint64_t bytes)
{
    const char **files = list_surplus(d, folder, 1);
    size_t n = 0;
    for (uint64_t sum = 0; sum < bytes; n++) {
        struct stat st;
        if (files[n] == NULL) {
            return false;
        }
        sum += lstat(files[n], &st) == 0 && st.st_nlink == 1 ? (uint64_t)st.st_size : 0;
    }
    for (size_t i = 0; i < n; i++) {
        if (!delete_file(d, files[i])) {
            return false;
        }
        dctl_printf(d->err, "dctl: deleted '%s' to make room\n", files[i]);
    }
    return true;
}
