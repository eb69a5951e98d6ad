/* The member table says which members are wanted. The configuration in the log says what is so.
 *
 *   table = format u8 (1) | cluster id (16) | revision u64 | next number u64 | count u8 | row…
 *   row   = number u64 | name (block) | address (block) | wanted u8 | started u8 | incarnation u32
 *           | SHA-256 of the token (32) | its expiry i64
 *
 * A command carries a whole table. The store keeps the newest one as the row "members", and the newest
 * committed configuration as the row "configuration":
 *
 *   crc32c u32 (of what follows) | table
 *   crc32c u32 | cluster id (16) | log index u64 | configuration, as libraft encodes it
 *
 * A cluster has neither row until its members change. Rows with another cluster id come from a backup
 * and count as absent. The small file "members" is a copy of the table.
 *
 * Threads: any.
 */
#ifndef CHASSIS_CONSENSUS_MEMBER_TABLE_H
#define CHASSIS_CONSENSUS_MEMBER_TABLE_H

#include <chassis/consensus.h>

#include "os/disk.h"

enum { MEMBER_NAME_SIZE = 64, MEMBER_HASH_LEN = 32 };

/*          add                promote                 remove                its row is dropped when
 *   ──────────────▶ LEARNER ───────────▶ VOTER ──────────────▶ REMOVED ───▶ it has left the
 *                      └──────────── remove ─────────────────────┘          configuration
 * A member that is added as a VOTER is a learner in the configuration until it is in step. */
enum member_wanted { MEMBER_LEARNER = 1, MEMBER_VOTER, MEMBER_REMOVED };

struct member_row {
    uint64_t id;
    char name[MEMBER_NAME_SIZE];
    char address[CHASSIS_CONSENSUS_ADDRESS_MAX];
    enum member_wanted wanted;
    bool started;
    uint32_t incarnation; /* of the data with which it started (identity.h); 0 = not known */
    uint8_t token_sha256[MEMBER_HASH_LEN];
    int64_t expires_s; /* of the token; 0 = it has none */
};

struct member_table {
    uint8_t cluster_id[16];
    uint64_t revision; /* rises with each change; 0 = the list of the first start */
    uint64_t next_id;
    unsigned n;
    struct member_row rows[CHASSIS_CONSENSUS_NODES_MAX]; /* by rising number */
};

/* NULL if there is no such row. */
const struct member_row *member_table_find(const struct member_table *table, uint64_t id);
const struct member_row *member_table_named(const struct member_table *table, const char *name);
/* The row to change; it must exist. */
struct member_row *member_table_edit(struct member_table *table, uint64_t id);
void member_table_drop(struct member_table *table, uint64_t id);
static inline bool member_table_removed(const struct member_table *table, uint64_t id)
{
    return id < table->next_id && member_table_find(table, id) == NULL;
}

void member_table_encode(const struct member_table *table, struct chassis_buf *out);
/* False if the bytes are no table. `ret_table` may be partly written then. */
bool member_table_decode(struct chassis_view bytes, struct member_table *ret_table);

/* The file. If there is none, the table is zeroed. */
int member_table_read(struct chassis_disk *disk, const char *directory,
                      struct member_table *ret_table, struct chassis_error *err);
int member_table_write(struct chassis_disk *disk, const char *directory,
                       const struct member_table *table, struct chassis_error *err);

/* The rows of the store. The getters return CHASSIS_NOT_FOUND or CHASSIS_CORRUPT. */
int member_table_get(struct chassis_txn *txn, unsigned store_table, const uint8_t cluster_id[16],
                     struct member_table *ret_table);
int member_table_put(struct chassis_txn *txn, unsigned store_table, struct chassis_view encoded);
int configuration_get(struct chassis_txn *txn, unsigned store_table, const uint8_t cluster_id[16],
                      uint64_t *ret_index, struct chassis_view *ret_encoded);
int configuration_put(struct chassis_txn *txn, unsigned store_table, const uint8_t cluster_id[16],
                      uint64_t index, struct chassis_view encoded);

#endif
