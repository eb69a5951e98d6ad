/* Files behind a vtable. The journal, checkpoints and term files can run on a real disk, a failing
 * disk, or a simulated disk that loses unsynced writes.
 *
 * Invariants: a write is durable only after file_sync returns 0. A creation, rename or removal is
 * durable only after dir_sync of its directory. After a failed file_sync the caller ends the
 * process and never retries.
 * Threads: a disk may be used from any thread, a file from one thread at a time. file_read may run
 * concurrently with writes to other ranges.
 * Ownership: file_close frees the file (NULL is fine). */
#ifndef CHASSIS_OS_DISK_H
#define CHASSIS_OS_DISK_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/buf.h>
#include <chassis/error.h>

struct chassis_disk;
struct chassis_file;

enum chassis_disk_flags {
    CHASSIS_DISK_READ = 0,
    CHASSIS_DISK_WRITE = 1,     /* also writable */
    CHASSIS_DISK_CREATE = 2,    /* made (mode 0600) if absent */
    CHASSIS_DISK_EXCLUSIVE = 4, /* with CREATE: -EEXIST if it is there */
};

struct chassis_disk_ops {
    int (*open)(struct chassis_disk *disk, const char *path, unsigned flags,
                struct chassis_file **ret_file);
    void (*close)(struct chassis_file *file);
    /* All of `len` or an error; reading past the end gives fewer bytes in *ret_len. */
    int (*read)(struct chassis_file *file, uint64_t offset, void *out, size_t len, size_t *ret_len);
    int (*write)(struct chassis_file *file, uint64_t offset, const void *data, size_t len);
    int (*sync)(struct chassis_file *file); /* fdatasync */
    int (*size)(struct chassis_file *file, uint64_t *ret_size);
    int (*truncate)(struct chassis_file *file, uint64_t size); /* allocates what it adds */

    int (*rename)(struct chassis_disk *disk, const char *from, const char *to);
    int (*unlink)(struct chassis_disk *disk, const char *path);
    /* 0700; fine if it exists. Durable when it returns. */
    int (*mkdir)(struct chassis_disk *disk, const char *path);
    int (*dir_sync)(struct chassis_disk *disk, const char *path);
    /* Every plain file in the directory, in name order; stops at the first non-zero result. */
    int (*list)(struct chassis_disk *disk, const char *path,
                int (*each)(const char *name, void *data), void *data);
    int (*space)(struct chassis_disk *disk, const char *path, uint64_t *ret_free_bytes);
    /* Locks the directory until close. -EBUSY if another process has locked it. */
    int (*lock)(struct chassis_disk *disk, const char *path, struct chassis_file **ret_lock);
    /* Whether the path certainly no longer leads to the locked directory. NULL = it always does. */
    bool (*has_moved)(struct chassis_file *lock, const char *path);
};

struct chassis_disk {
    const struct chassis_disk_ops *ops;
};

/* The machine's own disk. */
struct chassis_disk *chassis_disk_posix(void);

/* Whether the path certainly no longer leads to the file `held`. An error that may pass, or a lack of
 * rights, proves nothing. May block. */
struct stat;
bool chassis_disk_has_moved(const char *path, const struct stat *held);
/* The directory that a path is in, "." if it names none. */
void chassis_disk_parent(const char *path, char out[4096]);
/* Read a whole file of at most `max` bytes. */
int chassis_disk_read_file(struct chassis_disk *disk, const char *path, size_t max,
                           struct chassis_buf *ret_data, struct chassis_error *err);
/* Replaces a file atomically, even across a crash: writes a temporary file next to it, syncs,
 * renames, and syncs the directory. */
int chassis_disk_replace_file(struct chassis_disk *disk, const char *path, struct chassis_view data,
                              struct chassis_error *err);

#endif
