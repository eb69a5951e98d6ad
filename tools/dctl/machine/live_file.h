/* Copies a file that its service may be writing, and proves that the copy is of one instant.
 *
 * The copy is compared with the file, and takes over the blocks that differ. A pass that finds no
 * difference is the proof. If the file never rests for that long, the service is frozen for the
 * last passes. The copy then holds what a crash of the service would have left.
 * archive_tree.c proves a database of several files in the same way, by passes over its folder.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_MACHINE_LIVE_FILE_H
#define DCTL_MACHINE_LIVE_FILE_H

#include "archive.h"

/* The service that writes the files. */
struct live_writer {
    const char *service;
    uint64_t frozen_ms; /* so far in this backup */
    /* Private, while it is frozen: the unit whose stop thaws it, and since when. */
    const char *freezer;
    uint64_t frozen_at_ns;
};

/* Freezes the service. It thaws by itself after a few seconds, so a pause proves no copy. */
int live_writer_freeze(struct dctl *d, struct live_writer *writer, struct chassis_error *err);
/* Ends the pause, and reports it. */
void live_writer_thaw(struct dctl *d, struct live_writer *writer);

/* A database of several files, while its folder is copied in passes. */
struct live_store {
    const char *path;    /* in the archive */
    const char *earlier; /* the folder with the copies of the previous pass */
    bool changed;        /* during this pass */
};

struct live_file {
    int fd;
    const struct stat *st;
    const char *path; /* in the archive */
    bool database;
    struct live_writer *writer;
    struct live_store *store; /* NULL unless the file is a part of one */
};

/* Adds the file. A copy that cannot be proved is added too, with a note. For a database that note
 * is a gap. A file of a store causes no pause, and its entry still needs archive_hash_entry. */
int live_file_save(struct dctl *d, struct archive *a, const struct live_file *file,
                   struct chassis_error *err);

#endif
