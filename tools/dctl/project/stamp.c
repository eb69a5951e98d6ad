/* See stamp.h. */
#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/array.h"
#include "base/hash.h"
#include "stamp.h"

struct search {
    char path[PATH_MAX];
    size_t start;           /* of the part of `path` that the pattern is about */
    char pattern[PATH_MAX]; /* empty = every file */
    uint64_t stamp;
};

uint64_t dctl_stamp_file(const char *path)
{
    struct stat st;
    if (stat(path, &st) != 0 || !S_ISREG(st.st_mode)) {
        return 0;
    }
    const uint64_t facts[] = {chassis_fnv1a(path, strlen(path)),
                              (uint64_t)st.st_size,
                              (uint64_t)st.st_mtim.tv_sec,
                              (uint64_t)st.st_mtim.tv_nsec,
                              st.st_ino,
                              st.st_mode};
    return chassis_fnv1a(facts, sizeof facts);
}

static bool is_ignored(const char *name)
{
    static const char *const ignored[] = {
        ".*",     "#*#",  "*~",       "*.sw[a-px]",   "*.tmp",      "*.bak",
        "*.orig", "4913", "*___jb_*", "node_modules", "__pycache__"}; /* 4913: Vim's probe */
    for (size_t i = 0; i < ARRAY_LEN(ignored); i++) {
        if (fnmatch(ignored[i], name, 0) == 0) {
            return true;
        }
    }
    return false;
}

/* Links to folders are not followed, since they can form circles. */
static bool is_folder(const char *path, const struct dirent *entry)
{
    struct stat st;
    return entry->d_type == DT_DIR ||
           (entry->d_type == DT_UNKNOWN && lstat(path, &st) == 0 && S_ISDIR(st.st_mode));
}

static void search_folder(struct search *s, bool named)
{
    size_t len = strlen(s->path);
    /* A watch repeats this for hours, so host_list_folder would fill the arena. */
    DIR *folder = opendir(s->path);
    if (folder == NULL) {
        return;
    }
    bool of_a_build = !named && faccessat(dirfd(folder), "CMakeCache.txt", F_OK, 0) == 0;
    for (const struct dirent *entry; !of_a_build && (entry = readdir(folder)) != NULL;) {
        size_t room = sizeof s->path - len;
        if (is_ignored(entry->d_name) ||
            (size_t)snprintf(s->path + len, room, "/%s", entry->d_name) >= room) {
            continue;
        }
        const char *relative = s->path + s->start;
        if (!is_folder(s->path, entry)) {
            if (s->pattern[0] == '\0' || fnmatch(s->pattern, relative, 0) == 0) {
                s->stamp += dctl_stamp_file(s->path);
            }
        } else if (strcmp(relative, "build") != 0 && strcmp(relative, "data") != 0) {
            search_folder(s, false);
        }
    }
    s->path[len] = '\0';
    closedir(folder);
}

/* A star matches slashes already, so two stars with their slash become one star. */
static void simplify(const char *pattern, char out[PATH_MAX])
{
    size_t n = 0;
    while (*pattern != '\0' && n < PATH_MAX - 1) {
        out[n++] = *pattern;
        pattern += strncmp(pattern, "**/", 3) == 0 ? 3 : 1;
    }
    out[n] = '\0';
}

static uint64_t stamp_pattern(const char *directory, const char *pattern)
{
    struct search s = {0};
    if (strcmp(pattern, ".") == 0 || strncmp(pattern, "./", 2) == 0) {
        pattern += pattern[1] == '/' ? 2 : 1;
    }
    size_t plain = strcspn(pattern, "*?["); /* then: the folder that has all matches */
    if (pattern[plain] != '\0') {
        simplify(pattern, s.pattern);
        while (plain > 0 && pattern[plain - 1] != '/') {
            plain--;
        }
    }
    while (plain > 1 && pattern[plain - 1] == '/') {
        plain--;
    }
    bool relative = pattern[0] != '/';
    s.start = relative ? strlen(directory) + 1 : 0;
    if ((size_t)snprintf(s.path, sizeof s.path, "%s%s%.*s", relative ? directory : "",
                         relative && plain != 0 ? "/" : "", (int)plain, pattern) >= sizeof s.path) {
        return 0;
    }
    s.stamp = dctl_stamp_file(s.path);
    search_folder(&s, true);
    return s.stamp;
}

uint64_t dctl_stamp_patterns(const char *directory, const char *const *patterns)
{
    uint64_t stamp = 0;
    for (; *patterns != NULL; patterns++) {
        stamp += stamp_pattern(directory, *patterns);
    }
    return stamp;
}

uint64_t dctl_checksum_file(struct dctl_checksums *known, const char *path)
{
    uint64_t stamp = dctl_stamp_file(path), size = 0;
    uint32_t crc = 0;
    uint8_t block[32768];
    for (size_t i = 0; i < ARRAY_LEN(known->at); i++) {
        if (known->at[i].stamp == stamp) {
            return known->at[i].checksum;
        }
    }
    int fd = stamp != 0 ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0) {
        return stamp; /* a program may be executable without being readable */
    }
    for (ssize_t n; (n = read(fd, block, sizeof block)) > 0; size += (uint64_t)n) {
        crc = chassis_crc32c(crc, block, (size_t)n);
    }
    close(fd);
    unsigned at = known->next++ % ARRAY_LEN(known->at);
    known->at[at].stamp = stamp;
    known->at[at].checksum = (size + 1) << 32 | crc;
    return known->at[at].checksum;
}
