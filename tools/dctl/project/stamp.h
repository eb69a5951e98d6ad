/* Whether files have changed. A stamp is a hash of names, sizes, times and inodes. It is taken by
 * looking, so it does not matter how an editor saves, or on which file system.
 *
 * Threads: any. Nothing here fails: what cannot be read counts as absent.
 */
#ifndef DCTL_STAMP_H
#define DCTL_STAMP_H

#include <stdint.h>

/* 0 if there is no such file. Stamps of several files are added up. */
uint64_t dctl_stamp_file(const char *path);
/* Of all files that match. A pattern is a file, a folder with all below it, or has wildcards, which
 * also match slashes. The search leaves out hidden files, editors' backups and the folders of builds
 * and data. `patterns` ends with NULL. */
uint64_t dctl_stamp_patterns(const char *directory, const char *const *patterns);

/* Remembers checksums by stamp, so that large programs are read once. Zeroed = empty. */
struct dctl_checksums {
    struct {
        uint64_t stamp, checksum;
    } at[256];
    unsigned next;
};
/* Of the content of a regular file; 0 for anything else. */
uint64_t dctl_checksum_file(struct dctl_checksums *known, const char *path);

#endif
