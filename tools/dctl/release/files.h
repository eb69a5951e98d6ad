/* Files, programs and JSON, as the other files of this folder need them.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_RELEASE_FILES_H
#define DCTL_RELEASE_FILES_H

#include "cli/output.h"
#include "host/words.h"
#include "release.h"

#define RELEASE_TEXT       DCTL_TEXT
#define RELEASE_WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

#define OCI_INDEX            "application/vnd.oci.image.index.v1+json"
#define OCI_MANIFEST         "application/vnd.oci.image.manifest.v1+json"
#define OCI_CONFIG           "application/vnd.oci.image.config.v1+json"
#define OCI_LAYER            "application/vnd.oci.image.layer.v1.tar+gzip"
#define OCI_ANNOTATION(name) "org.opencontainers.image." name

/* The annotation draft.format. It rises when an earlier dctl would misread a release. */
#define RELEASE_FORMAT "1"
#define RELEASE_SHARE  "/usr/share/draft"

enum { RELEASE_FILE_MAX = 32 << 20 }; /* of release_read_file */

/* A NUL follows the bytes. A missing file is CHASSIS_NOT_FOUND. */
int release_read_file(struct dctl *d, const char *path, struct chassis_view *ret_bytes,
                      struct chassis_error *err);
/* The file must hold an object. */
int release_read_json(struct dctl *d, const char *path, const struct dctl_node **ret_json,
                      struct chassis_error *err);
/* Makes the folders above a file. */
int release_make_parents(struct dctl *d, const char *path, struct chassis_error *err);
/* Adds the paths of all files and links below `folder`, relative to it and sorted. */
int release_list_files(struct dctl *d, const char *folder, struct host_words *out,
                       struct chassis_error *err);
/* Runs a program with PATH as its only variable, so that TAR_OPTIONS and the like change nothing.
 * `ret_printed` may be NULL, and is also set after a failure. */
int release_run(struct dctl *d, const char *const *argv, const char **ret_printed,
                struct chassis_error *err);
/* Extracts a folder of a layer, such as "/usr", below `root`. Files that exist there stay. */
int release_extract(struct dctl *d, const char *blob, const char *folder, const char *root,
                    struct chassis_error *err);

/* These take NULL, and values of the wrong kind, for a missing value. */
const struct dctl_node *json_member(const struct dctl_node *map, const char *key);
const char *json_string(const struct dctl_node *node); /* "" if it is missing */
const char *json_text(const struct dctl_node *map, const char *key);
const struct dctl_node *json_first(const struct dctl_node *map, const char *key); /* of a list */
struct dctl_node *json_add_map(struct dctl *d, struct dctl_node *parent, const char *key);
struct dctl_node *json_add_list(struct dctl *d, struct dctl_node *parent, const char *key);
void json_add_text(struct dctl *d, struct dctl_node *parent, const char *key, const char *text);

#endif
