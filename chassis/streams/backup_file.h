/* The backup of a service's streams. Integers are varints unless a size is given.
 *
 *     file    = "DRFTSTRM" | head | bounds… | records… | end
 *     block   = length u32 | crc32c u32 | kind u8 | content
 *     head    = format | service (block) | time in ns | streams
 *     bounds  = (stream | first index | records)…
 *     records = operations and body (journal/operations.h)
 *     end     = records
 *
 * The streams' records follow in the order of their bounds. A trim stands for records that retention
 * removed during the backup. A checksum covers kind and content, and continues that of the block
 * before, so blocks cannot be left out or exchanged.
 *
 * Threads: any; reading blocks. Ownership: views live during the call that gets them.
 */
#ifndef CHASSIS_STREAMS_BACKUP_FILE_H
#define CHASSIS_STREAMS_BACKUP_FILE_H

#include "journal/holes.h"
#include "os/disk.h"

#define BACKUP_MAGIC "DRFTSTRM"
enum {
    BACKUP_FORMAT = 1,
    BACKUP_MAGIC_LEN = 8,
    BACKUP_BLOCK_HEAD = 8,
    BACKUP_BLOCK_MAX = 8 << 20,
};
enum backup_block { BACKUP_HEAD = 1, BACKUP_BOUNDS = 2, BACKUP_RECORDS = 3, BACKUP_END = 4 };

/* `crc` is that of the block before, 0 at first. */
void backup_append_block(struct chassis_buf *out, uint32_t *crc, enum backup_block kind,
                         struct chassis_view content);

struct chassis_streams_backup_summary {
    int64_t time_ns;
    uint64_t n_streams, n_records;
};
/* What a reader does with the content. Both may be NULL. A negative result ends the reading. */
struct backup_visitor {
    /* The stream has no records up to `last`. Those given so far are dropped. */
    int (*skip)(void *data, uint32_t stream, uint64_t last, struct chassis_error *err);
    int (*record)(void *data, uint32_t stream, const struct chassis_journal_record *record,
                  struct chassis_error *err);
    void *data;
};
/* CHASSIS_CORRUPT names the offset. CHASSIS_CONFIG: no backup of this service. CHASSIS_BAD_VERSION. */
int backup_read(struct chassis_disk *disk, const char *path, const char *service,
                const struct backup_visitor *visitor,
                struct chassis_streams_backup_summary *ret_summary, struct chassis_error *err);

/* Checks the whole file, and then makes the journal of a lone node from it. A failure leaves no
 * journal. Errors as above and as chassis_journal_build_begin. */
int chassis_streams_restore(const char *path, const char *service,
                            const struct chassis_journal_options *journal,
                            struct chassis_streams_backup_summary *ret_summary,
                            struct chassis_error *err);

#endif
