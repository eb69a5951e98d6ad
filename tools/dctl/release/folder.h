/* Releases that are a folder, such as a program in Python or Node.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_RELEASE_FOLDER_H
#define DCTL_RELEASE_FOLDER_H

#include "build.h"
#include "pack.h"

struct release_folder {
    const char *service, *directory;
    const char *build; /* for sh -e; "" = none */
};

struct release_folders {
    struct release_folder *items;
    size_t n, cap;
    bool needs_cmake;
    struct host_words others; /* the requested services that are no folders */
};

/* --- folder_list.c --- */

/* The requested services that have a `command` in the project's environments. Runs their builds. */
int release_folders_build(struct dctl *d, const struct release_request *request,
                          struct release_folders *ret_folders, struct chassis_error *err);

/* --- folder.c --- */

int release_folder_pack(struct release_packer *p, const struct release_folder *folder,
                        struct release_result *result, struct chassis_error *err);

/* --- ignore.c --- */

/* Our own patterns, and those of the folder's .draftignore. */
int release_ignore_read(struct dctl *d, const char *folder, struct host_words *patterns,
                        struct chassis_error *err);
/* `name` is relative to that folder. */
bool release_is_ignored(const struct host_words *patterns, const char *name, bool is_folder);

#endif
