/* Reads a journal's files from the start, for open and verify.
 *
 * Threads: one. Blocking.
 */
#ifndef CHASSIS_JOURNAL_WALK_H
#define CHASSIS_JOURNAL_WALK_H

#include "journal/reader.h"

enum { JOURNAL_PATH_MAX = 4096 };

struct walk_segment {
    uint32_t number, size;
    struct chassis_file *file;
};

struct journal_walk {
    struct chassis_disk *disk;
    const char *directory;
    /* A valid record, in order; negative ends the walk with that code. */
    int (*each)(struct journal_walk *walk, const struct record_header *header, uint32_t segment,
                uint32_t offset, struct chassis_error *err);
    /* Durable bytes were skipped; `sequence` is that of their first record. NULL: they end the walk. */
    void (*skipped)(struct journal_walk *walk, struct position from, struct position to,
                    uint64_t sequence);
    void *data;

    struct high_water high_water;
    bool is_new;   /* nothing there yet */
    bool writable; /* rewrite the records beyond the high-water mark */
    struct walk_segment *segments;
    unsigned n_segments;
    uint64_t last_sequence; /* of the last valid record */
    uint64_t durable;       /* the last sequence that is known to have been synced */
    unsigned tail;          /* segments[tail] holds the end of the log … */
    uint32_t tail_offset;   /* … here */
    bool clean;             /* the last record is a mark of a clean shutdown */
    bool torn;              /* invalid data follows the tail */
};

void journal_path(char out[JOURNAL_PATH_MAX], const char *directory, const char *name);
void journal_segment_path(char out[JOURNAL_PATH_MAX], const char *directory, uint32_t number);
int journal_high_water_replace(struct chassis_disk *disk, const char *directory,
                               const struct high_water *high_water, struct chassis_error *err);
/* The record at `offset` of a file whose records end at `size`, payload included: 0, CHASSIS_NOT_FOUND
 * (none, or a broken one), or a read error. Its bytes live until the window is used again. */
int journal_record_at(struct journal_window *w, uint32_t size, uint64_t offset,
                      struct record_header *ret, const uint8_t **ret_bytes);
/* The offset of the record behind a broken one, if that has kept its length; else 0. `sequence` is
 * that of the record before it, or 0. There is no search, because a payload may look like a record. */
uint32_t journal_record_behind(struct journal_window *w, uint32_t size, uint32_t offset,
                               uint64_t sequence);
/* The text for bytes that a walk has skipped. Returns CHASSIS_CORRUPT. */
int journal_walk_damaged(const struct journal_walk *walk, struct position at, uint64_t sequence,
                         uint64_t durable, struct chassis_error *err);
/* Find the files, check their headers, read the high-water mark. */
int journal_walk_files(struct journal_walk *walk, struct chassis_error *err);
/* Reads all records. A torn tail returns 0. Damage to durable records returns CHASSIS_CORRUPT with
 * segment and offset. */
int journal_walk_records(struct journal_walk *walk, struct chassis_error *err);
void journal_walk_fini(struct journal_walk *walk); /* closes the files left in `segments` */

#endif
