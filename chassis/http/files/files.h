/* Files on a disk as answers (<chassis/files.h>).
 *
 * Threads: the handler's, which may block.
 */
#ifndef CHASSIS_HTTP_FILES_H
#define CHASSIS_HTTP_FILES_H

#include <stdatomic.h>
#include <sys/stat.h>

#include <chassis/files.h>
#include <chassis/http_route.h>

#include "http/source.h"

/* 1980-01-02: reproducible builds date their files before it. */
enum { HTTP_FIXED_TIME_MAX_S = 315619200 };

struct http_open_file {
    int fd;
    struct stat st;
};

static inline bool http_is_same_time(struct timespec a, struct timespec b)
{
    return a.tv_sec == b.tv_sec && a.tv_nsec == b.tv_nsec;
}

/* shipped.c: the place of a directory that the build lists in FOLDERS; any other is returned as it is. */
const char *http_locate_directory(const char *directory, struct chassis_arena *arena);
/* Whether that place is in a release, where files do not change. */
bool http_is_in_release(const char *directory);

/* beneath.c: opens the regular file `name` followed by `suffix`. -EISDIR for a folder; -ENOENT also for
 * what is hidden, special, or outside `directory`. */
int http_open_beneath(const char *directory, const char *name, const char *suffix,
                      struct http_open_file *ret_file);
/* Whether names can be looked up in the directory: 0 or -errno. */
int http_probe_directory(const char *directory);

/* content_tag.c */
/* Hashes what changes when the file is written or replaced. */
uint64_t http_hash_version(const struct stat *st, uint64_t seed);
/* Whether another change would give the file another ctime. */
bool http_has_settled(const struct stat *st);
/* Hashes the file's bytes, once for each version. False if they cannot be read. */
bool http_hash_content(const struct http_open_file *file, uint64_t *ret_hash);

/* packed.c */
bool http_is_gzip_of(const struct http_open_file *packed, const struct http_open_file *plain);

/* file_source.c: takes the descriptor, and sets it to -1. NULL if too many files are being sent. */
struct http_source *http_file_source_new(struct http_exchange *x, struct http_open_file *file,
                                         uint64_t offset, uint64_t bytes);

struct http_folder {
    struct chassis_folder options;
    /* What requests have met, as -errno. The folder's check sets them back to 0. */
    atomic_int directory_error, read_error;
};
/* send.c: `folder` outlives the server. */
struct chassis_http_route http_folder_route(struct http_folder *folder);

#endif
