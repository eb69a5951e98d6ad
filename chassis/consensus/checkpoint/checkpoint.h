/* Checkpoints: the whole store in one engine-neutral file.
 *
 *   header  = "DRFTCHKP" | format u32 (1) | length u32 | crc32c u32 | payload
 *             payload: cluster id (16) | index u64 | term u64 | configuration index u64
 *                      | configuration (block) | tables u32 | table name (block)…
 *   block   = length u32 | crc32c u32 | record…        (about 64 KiB, whole records)
 *             record: table u8 | key (block) | value (block), sorted by (table, key)
 *   trailer = 0xffffffff | crc32c u32 | records u64 | blocks u64 | file length u64
 *
 * A file lists the tables of its cluster version, and last the table of consensus. So builds with
 * more and with fewer tables write equal files. A build reads every file whose tables are its first.
 *
 * A file is written under a temporary name, synced and renamed. So a file with the final name is
 * complete. It is still verified whenever it is opened, sent or loaded.
 *
 * Threads: blocking: workers, the apply thread (load) and boot. Ownership: readers are closed.
 */
#ifndef CHASSIS_CONSENSUS_CHECKPOINT_H
#define CHASSIS_CONSENSUS_CHECKPOINT_H

#include <chassis/plugin/repository.h>

#include "consensus/checkpoint/names.h"
#include "consensus/integrity.h"

enum {
    CHECKPOINT_FORMAT = 1,
    CHECKPOINT_BLOCK_SOFT_MAX = 64 * 1024,
    CHECKPOINT_BLOCK_MAX = 16 * 1024 * 1024,
    CHECKPOINT_HEADER_MAX = 64 * 1024,
};

struct checkpoint_header {
    uint8_t cluster_id[16];
    uint64_t index, term;
    uint64_t configuration_index;
    struct chassis_buf configuration; /* as raft encodes it */
    uint64_t store_bytes;             /* size of its records in a store; not in the file */
    uint32_t version;                 /* the cluster version, from its row among the records */
    _Atomic uint64_t *written_bytes;  /* a writer shows its progress here; may be NULL */
};
static inline void checkpoint_header_fini(struct checkpoint_header *header)
{
    chassis_buf_fini(&header->configuration);
}

/* Write what `txn` sees to directory/checkpoint-<header->index>.ckpt, durable when it returns.
 * `table_versions` is the state machine's. */
int checkpoint_write(struct chassis_disk *disk, const char *directory,
                     const struct checkpoint_header *header, struct chassis_txn *txn,
                     const uint32_t *table_versions, struct chassis_error *err);
/* The same, but it ends `txn` before it waits for the disk, and also on failure. A store cannot reuse
 * pages while a transaction reads, so it would grow meanwhile. */
int checkpoint_write_and_abort(struct chassis_disk *disk, const char *directory,
                               const struct checkpoint_header *header, struct chassis_txn *txn,
                               const uint32_t *table_versions, struct chassis_error *err);

/* Verifies the whole file, and loads its records into the empty `store` if one is given. Errors:
 * CHASSIS_CORRUPT with file and offset, CHASSIS_BAD_VERSION, CHASSIS_CONFIG if the tables are
 * not the store's first. Drop the store after an error. */
int checkpoint_load(struct chassis_disk *disk, const char *path, struct chassis_store *store,
                    struct checkpoint_header *ret_header, struct chassis_error *err);

/* As checkpoint_load without a store. It also verifies the seals (store/seal.h) in the first
 * `n_sealed` tables, because older builds copied damaged records under a fresh block checksum. */
int checkpoint_verify(struct chassis_disk *disk, const char *path, unsigned n_sealed,
                      struct checkpoint_header *ret_header, struct chassis_error *err);

/* The same at a pace. CHASSIS_CANCELLED if the pacer says so. */
int checkpoint_scrub(struct chassis_disk *disk, const char *path, unsigned n_sealed,
                     struct chassis_pacer *pacer, struct chassis_error *err);

/* CHASSIS_CONFIG if there is such a file and its tables are not the first of `tables`. Reads
 * the header only. */
int checkpoint_check_tables(struct chassis_disk *disk, const char *path, const char *const *tables,
                            unsigned n_tables, struct chassis_error *err);

#define CHECKPOINT_MAGIC "DRFTCHKP"

/* Verifies the file `from` and copies it to `directory` as another cluster's checkpoint. Cluster id
 * and configuration come from `identity`; index and term stay. CHASSIS_CONFIG if its tables are not
 * the first of `tables`. */
int checkpoint_copy(struct chassis_disk *disk, const char *from, const char *directory,
                    const char *const *tables, unsigned n_tables, unsigned n_sealed,
                    const struct checkpoint_header *identity, struct checkpoint_header *ret_header,
                    struct chassis_error *err);

#endif
