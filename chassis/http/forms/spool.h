/* Keeps the files of a form on disk until its handler saves them.
 *
 * Invariants: a spooled file has no name, so the kernel removes it when it is closed, also after a
 * crash. A saved file appears whole or not at all.
 * Threads: one at a time. All functions may block. They return 0 or -errno.
 */
#ifndef CHASSIS_HTTP_FORMS_SPOOL_H
#define CHASSIS_HTTP_FORMS_SPOOL_H

#include <chassis/buf.h>

/* Further uploads share the last descriptor, so that one form cannot take a thousand. */
enum { SPOOL_FILES_MAX = 8 };

/* Zeroed, it is empty. */
struct spool {
    struct spool_file {
        int fd;
        uint64_t bytes;
        bool is_linked; /* it has been saved without a copy */
    } files[SPOOL_FILES_MAX];
    unsigned n_files;
};

/* Where an upload begins. */
struct spool_place {
    unsigned file;
    uint64_t offset;
};

int spool_begin_upload(struct spool *s, const char *directory, struct spool_place *ret_place);
int spool_append(struct spool *s, struct chassis_view piece); /* to the latest upload */
void spool_close(struct spool *s);

/* What to save: `bytes` at `place` of `spool`, or without a spool at `memory`. */
struct spool_content {
    struct spool *spool;
    struct spool_place place;
    const uint8_t *memory;
    uint64_t bytes;
};
/* Makes it the file `name` in `directory`, durably. It replaces a file of that name. */
int spool_save(const struct spool_content *content, const char *directory, const char *name);

#endif
