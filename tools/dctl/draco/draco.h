/* What the commands about Draco share. Threads: the main thread, unless a function says otherwise. */
#ifndef DCTL_DRACO_H
#define DCTL_DRACO_H

#include "cli/connect.h"
#include "extension/proto.h"
#include "extension/share.h"
#include "cli/value.h"

/* extensions.c */
/* A message with the member names of Draco's JSON. Any thread. */
struct dctl_node *dctl_draco_node(struct chassis_arena *arena, const void *message);
int dctl_extension_get(struct dctl *d, char *name, EXT(Extension) **ret_extension,
                       struct chassis_error *err);
/* For tables: adds the member "extension" with the name, or else the id. `known` is a map that keeps
 * the names, so each is asked for once. */
void dctl_extension_add_name(struct dctl *d, struct dctl_node *known, struct dctl_node *row,
                             char *id);
/* On standard error. */
void dctl_draco_warn(struct dctl *d, char *const *warnings, size_t n);
/* By number or id; "" = the newest active one. NULL after an error. */
EXT(Version) *dctl_extension_version(const EXT(Extension) *extension, const char *version,
                                     struct chassis_error *err);

/* executions.c */
/* An id may be given by its end, as Draco's page shows it. This makes it whole. */
int dctl_execution_id(struct dctl *d, char **id, struct chassis_error *err);
/* A member that holds JSON as text becomes that JSON. */
void dctl_draco_embed(struct chassis_arena *arena, struct dctl_node *map, const char *key);
int dctl_execution_get(struct dctl *d, char *id, EXT(Execution) **ret_execution,
                       struct chassis_error *err);
/* Prints it and returns DCTL_OK. */
int dctl_execution_print(struct dctl *d, const EXT(Execution) *execution);
/* Waits for the end and tells of each change on standard error. */
int dctl_execution_wait(struct dctl *d, char *id, struct chassis_error *err);
/* 0 if it has succeeded, else an error with its status and message. */
int dctl_execution_outcome(const EXT(Execution) *execution, struct chassis_error *err);

/* execution_run.c */
/* clang-format off */
#define DCTL_SHARE_OPTION \
    {"share", 0, DCTL_STRING, "//SERVER/SHARE=DIR", "Where a share of smb/v1 is; CIFS mounts are found without it.", NULL, true}
/* clang-format on */
/* Of that option. DCTL_OK, or the result of dctl_usage. */
int dctl_shares(struct dctl *d, struct chassis_shares *ret_shares);
/* clang-format off */
#define DCTL_REQUEST_OPTIONS \
    {"data", 'd', DCTL_STRING, "JSON", "Request data; @FILE and - (standard input) read it.", NULL, false}, \
    {"version", 0, DCTL_STRING, "VERSION", "Version of the extension (the newest active one).", NULL, false}, \
    {"profile", 0, DCTL_STRING, "NAME", "Profile of the version (default).", NULL, false}, \
    {"priority", 0, DCTL_STRING, "PRIORITY", "Low, Normal (default) or High.", NULL, false}, \
    {"property", 0, DCTL_STRING, "KEY=VALUE", "Returned unchanged in answers, jobs and events.", NULL, true}, \
    {"attempts", 0, DCTL_NUMBER, "N", "At most so many attempts (as the profile says).", NULL, false}, \
    {"retry-pause", 0, DCTL_STRING, "TIME", "Pause before the second attempt (as the profile says).", NULL, false}, \
    {"retry-backoff", 0, DCTL_STRING, "KIND", "How pauses grow: Exponential, Linear or Fixed.", NULL, false}, \
    {"retry-pause-max", 0, DCTL_STRING, "TIME", "The longest pause.", NULL, false}, \
    {"retry-jitter", 0, DCTL_NUMBER, "PERCENT", "Shorten each pause by chance, by up to so much.", NULL, false}, \
    {"retry-failures", 0, DCTL_FLAG, NULL, "Try again after a failure, too, such as exit code 1.", NULL, false}
/* clang-format on */
/* Reads these options, but for --version. Returns 0, an exit code or an error. */
int dctl_request_read(struct dctl *d, EXT(Request) *request, struct chassis_error *err);

/* execution_digest.c */
/* A text that stands for the names and contents of these files, in any order. */
int dctl_files_digest(struct dctl *d, char *const *names, const char *const *paths, size_t n,
                      char **ret_digest, struct chassis_error *err);

#endif
