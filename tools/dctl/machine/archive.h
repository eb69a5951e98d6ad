/* The archive of a backup: a tar of one folder, whose file `manifest` lists all else in it.
 *
 *     draft backup 2
 *     time SECONDS
 *     machine NAME
 *     service NAME                                 one line for each, and so on
 *     member HOST:PORT NAME
 *     lacks|elsewhere|gap|failed SERVICE TEXT      see enum archive_note_kind
 *     folder MODE USER GROUP PATH
 *     file MODE USER GROUP BYTES SHA-256 PATH
 *     link MODE USER GROUP BYTES SHA-256 PATH      in the tar, a file with its target
 *     end SHA-256                                  of all lines before
 *
 * The manifest has the modes and owners to restore. In the tar only root can read anything.
 * Format 1 has no machine, no notes, no drop-ins, and of deployed services only the secrets.
 *
 * Invariants: only what the manifest lists is read from an unpacked archive, and only after all
 * hashes were checked. Nothing is copied or packed that would leave less than `reserve` free.
 * Threads: the main thread. Ownership: archive_fini also removes the working folder, but not the notes.
 */
#ifndef DCTL_MACHINE_ARCHIVE_H
#define DCTL_MACHINE_ARCHIVE_H

#include <sys/stat.h>

#include "machine.h"

#define ARCHIVE_STATE          "state.draft" /* these two are in the folder of each replicated service */
#define ARCHIVE_SECRET         "cluster-secret"
#define ARCHIVE_ETC            "etc" /* /etc/draft, without what belongs to one machine */
#define ARCHIVE_ENV            "machine.env"
#define ARCHIVE_CA             "ca.pem"
#define ARCHIVE_AUTHORITY      "authority" /* as MACHINE_AUTHORITY */
#define ARCHIVE_APPS           "apps" /* has a folder with the secrets of each deployed service */
#define ARCHIVE_DEPLOYED       "deployed" /* the same with its state, */
#define ARCHIVE_DATA           "data"     /* and with its data directory */
#define ARCHIVE_DUMPS          "dumps"    /* see dump.h */
#define ARCHIVE_NEEDS          "needs"    /* see needs.h */
#define ARCHIVE_BLOBS          "blobs"
#define ARCHIVE_UNITS          "units" /* the drop-ins of Draft's units */
#define ARCHIVE_DEVICES_SECRET "catalyst/devices.secret"
#define ARCHIVE_DRACO_KEYS     "draco/keys"
#define ARCHIVE_DRACO_OBJECTS  "draco/objects"

struct archive_entry {
    const char *path, *user, *group;
    mode_t mode;
    bool folder, link;
    uint64_t bytes;
    const char *hash; /* in hexadecimal */
};

struct archive_member {
    const char *name, *address;
};

enum archive_note_kind {
    ARCHIVE_LACKS,     /* it is left out by design, or saved without a full check */
    ARCHIVE_ELSEWHERE, /* a deployed service that only other machines can save */
    ARCHIVE_GAP,       /* it should have been saved, so the archive is incomplete */
    ARCHIVE_FAILED,    /* the same for a whole deployed service */
    /* The manifest has these two as "lacks". */
    ARCHIVE_WARNING,        /* a restore may lose data, so it becomes a finding */
    ARCHIVE_DATA_ELSEWHERE, /* data that another member saves */
    ARCHIVE_NOTE_KINDS,
};

struct archive_note {
    enum archive_note_kind kind;
    const char *service, *text; /* the text completes "the archive lacks …" */
    struct archive_note *next;
};

struct archive {
    const char *work, *tree; /* the working folder, and the archive's contents within it */
    uint64_t reserve;        /* bytes */
    const char *older; /* the folder whose old archives give way if room is short; may be NULL */
    int64_t time_s;
    const char *machine; /* NULL in format 1 */
    struct archive_note *notes;
    bool has[MACHINE_SERVICES];
    struct chassis_buf members; /* struct archive_member */
    struct chassis_buf entries; /* struct archive_entry; a folder comes before its contents */
    /* Private: the owner of the last entry. */
    const char *last_user, *last_group;
    uid_t last_uid;
    gid_t last_gid;
};

static inline size_t archive_n_members(const struct archive *a)
{
    return a->members.len / sizeof(struct archive_member);
}
static inline const struct archive_member *archive_member(const struct archive *a, size_t i)
{
    return (const struct archive_member *)(const void *)a->members.data + i;
}
static inline size_t archive_n_entries(const struct archive *a)
{
    return a->entries.len / sizeof(struct archive_entry);
}
static inline const struct archive_entry *archive_entry(const struct archive *a, size_t i)
{
    return (const struct archive_entry *)(const void *)a->entries.data + i;
}

/* Makes `folder` if it is missing, and waits until no other archive is made or read in it. Close
 * the result. */
int archive_lock(struct dctl *d, const char *folder, struct chassis_error *err);
/* Empties or makes `work`. `a` is zeroed before, and needs archive_fini also after a failure. */
int archive_init(struct dctl *d, struct archive *a, const char *work, struct chassis_error *err);
void archive_fini(struct archive *a);

/* The bytes that may still be written in the working folder. */
uint64_t archive_room(const struct archive *a);
/* CHASSIS_RESOURCE_EXHAUSTED if these are fewer, also without the older archives. */
int archive_need_room(struct dctl *d, const struct archive *a, uint64_t bytes,
                      struct chassis_error *err);
/* The file in `tree`. NULL if the archive has none of that path. */
const char *archive_file(struct dctl *d, const struct archive *a, const char *path);
/* NULL if there is none. */
const struct archive_entry *archive_find(const struct archive *a, const char *path);
/* The names directly in this folder of the archive. The list ends with NULL. */
const char *const *archive_list(struct dctl *d, const struct archive *a, const char *folder);
/* Runs a program that no setting of the caller or of this machine reaches. Its default limit is
 * four hours. */
int archive_run(struct dctl *d, struct host_run *run, struct chassis_error *err);

/* --- making. A path's folder must have been added. --- */

int archive_add_folder(struct dctl *d, struct archive *a, const char *path,
                       struct chassis_error *err);
/* Copies the file `source`. With NULL the caller has written the file into `tree`. */
int archive_add_file(struct dctl *d, struct archive *a, const char *source, const char *path,
                     struct chassis_error *err);
/* The same for an open file, which stays open. `st` has its owner, mode and size. No more than that
 * size is copied. Without `copies` it is the file in `tree`. */
int archive_add_open_file(struct dctl *d, struct archive *a, int from, const struct stat *st,
                          const char *path, bool copies, struct chassis_error *err);
/* Adds an entry without size and hash, for a file that the caller writes into `tree`. */
void archive_add_unhashed(struct dctl *d, struct archive *a, const struct stat *st,
                          const char *path);
/* Takes the size and the hash of an entry from its file in `tree`. */
int archive_hash_entry(struct dctl *d, struct archive *a, size_t index, struct chassis_error *err);
/* A file with this text, or a link to it if `st` is that of a link. */
int archive_add_text(struct dctl *d, struct archive *a, const char *text, const struct stat *st,
                     const char *path, struct chassis_error *err);
/* A folder with the owner and mode of `st`. */
int archive_add_folder_as(struct dctl *d, struct archive *a, const char *path,
                          const struct stat *st, struct chassis_error *err);
/* Takes back all but the first `n` entries. */
void archive_truncate(struct dctl *d, struct archive *a, size_t n);
/* Writes and syncs `file`, with the mode 0600, and compares what the disk has with `tree`. */
int archive_pack(struct dctl *d, struct archive *a, const char *file, struct chassis_error *err);

/* --- archive_tree.c --- */

/* Copies the folder `source`, without what vanishes meanwhile. `skips` gets each name at its top. */
int archive_add_tree(struct dctl *d, struct archive *a, const char *source, const char *path,
                     bool (*skips)(const char *name), struct chassis_error *err);
/* The same for the data directory of a deployed service, whose databases may be in use. */
int archive_add_data(struct dctl *d, struct archive *a, const char *source, const char *service,
                     bool (*skips)(const char *name), struct chassis_error *err);

/* --- archive_trial.c --- */

/* The room that trying or packing a state takes, in multiples of its size. */
unsigned archive_trial_factor(const char *service);
/* Lets each service of the platform restore and verify its part in the working folder. Damaged files
 * of Draco become notes. */
int archive_try(struct dctl *d, struct archive *a, struct chassis_error *err);

/* --- reading --- */

/* Unpacks the file, and checks all hashes. */
int archive_open(struct dctl *d, struct archive *a, const char *file, struct chassis_error *err);
/* Copies the file or the folder `path`, if the archive has it, with modes and owners. Files at
 * `target` are replaced. */
int archive_extract(struct dctl *d, const struct archive *a, const char *path, const char *target,
                    struct chassis_error *err);
/* Syncs the whole file system of `target`, as archive_extract does. */
int archive_sync_disk(const char *target, struct chassis_error *err);
/* Names the platform of the first archive and the services of all: "blueprint, catalyst, …" */
const char *archive_contents(struct dctl *d, const struct archive *archives, size_t n);

/* --- manifest.c --- */

/* A note that is there already is not repeated. */
void archive_note(struct dctl *d, struct archive *a, enum archive_note_kind kind,
                  const char *service, const char *text);
/* Prints the notes about one service. */
void archive_print_notes(struct dctl *d, const struct archive *a, const char *service);
/* Prints all notes, with one line for all that the archives of other machines have. */
void archive_print_summary(struct dctl *d, const struct archive *a);
/* CHASSIS_DATA_LOSS, with the first gap. */
int archive_check_complete(const struct archive *a, struct chassis_error *err);
/* Whether the service has a gap other than one whose text begins with ARCHIVE_RELEASE_GAP. */
bool archive_has_damaged_data(const struct archive *a, const char *service);
#define ARCHIVE_RELEASE_GAP "the release of "
void manifest_print(const struct archive *a, struct chassis_buf *out);
/* Changes `text`, into which the entries point. CHASSIS_CORRUPT, CHASSIS_BAD_VERSION. */
int manifest_parse(struct dctl *d, char *text, struct archive *a, struct chassis_error *err);

#endif
