/* The files of one image, before they are packed.
 *
 * Invariants: a path occurs once, in the first layer that needs it. Nothing in a tree depends on the
 * time, or on the folder of the build.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_RELEASE_TREE_H
#define DCTL_RELEASE_TREE_H

#include <sys/types.h>

#include "target.h"

enum { RELEASE_USER = 65532 };

enum release_entry_kind {
    ENTRY_FILE,
    ENTRY_LINK,
    ENTRY_FOLDER, /* an empty one; the others follow from the paths */
};

struct release_entry {
    enum release_entry_kind kind;
    enum release_layer layer;
    const char *path;
    mode_t mode;
    const char *source;       /* a file: where it is copied from, or NULL; a link: its target */
    struct chassis_view data; /* of a file without a source */
    struct release_blob blob; /* of a file */
    bool library;
    const char *origin; /* the path by which dpkg may know it; NULL = none */
    const struct release_part *part;
};

struct release_tree {
    struct dctl *d;
    const struct release_target *target;
    const char *work; /* a folder for stripped copies */
    struct release_entry *entries;
    size_t n, cap;
    const char *library_folder;   /* "/usr/lib/x86_64-linux-gnu" */
    struct release_user *waiting; /* a queue of those whose libraries have yet to be added */
    bool needs_converters;        /* of iconv */
};

/* --- tree.c --- */

/* Fills a tree that has its first three members. */
int release_tree_collect(struct release_tree *t, struct chassis_error *err);
/* NULL if the tree has that path already. The result is valid until the next one is added. */
struct release_entry *release_tree_add(struct release_tree *t, struct release_entry entry);
/* The same without a search of the whole tree, for a path that is known to be new. */
struct release_entry *release_tree_append(struct release_tree *t, struct release_entry entry);
/* Adds a copy of a file. `entry` has its source, and gets the hash. */
int release_tree_add_copy(struct release_tree *t, struct release_entry entry,
                          struct chassis_error *err);
void release_tree_add_text(struct release_tree *t, enum release_layer layer, const char *path,
                           struct chassis_view data);
/* The file that a path of the target's system leads to, as a path of this machine. Absolute links
 * stay within the sysroot. NULL if there is none. */
const char *release_tree_resolve(const struct release_tree *t, const char *path);

/* --- served.c --- */

/* Adds the FOLDERS of chassis_service(). */
int release_tree_add_served(struct release_tree *t, struct chassis_error *err);

/* --- parts.c --- */

/* What dpkg has said so far. Zero at first. */
struct release_packages {
    struct release_origin *origins;
    size_t n, cap;
};

/* Adds the copyright files of the packages that the files came from, and the list of parts. Warns
 * of libraries that belong to no package. */
int release_tree_add_parts(struct release_tree *t, struct release_packages *known,
                           struct chassis_error *err);

#endif
