/* An envelope is the payload of a log entry: the service's command and its metadata.
 *
 *   format u8 (1) | time i64 | origin node varint | origin boot varint | origin sequence varint
 *   | floor varint | client's request id (block) | command (the rest)
 *
 * Consensus' own commands have format 2, with `kind u8` after the time. Builds of level 0 (version.h)
 * cannot read it. ENVELOPE_VERSION never changes: by it an old build learns that it is too old.
 *
 * A command with the digest of its request (digest.h) has format 3, with `digest u32` after the time.
 * It needs level 4.
 *
 * `time` is that of the cluster when the leader appends the command (clocks.h). From level 4 on it is
 * odd if it is in doubt. The other fields come from the node that accepted it.
 * `floor` is 0 on a first submission. On a resubmission it is a lower bound
 * for the first attempt's index. If the de-duplication window does not reach back that far, the
 * command is refused, so it is never applied twice.
 *
 * Threads: any. Ownership: decoded views borrow.
 */
#ifndef CHASSIS_CONSENSUS_ENVELOPE_H
#define CHASSIS_CONSENSUS_ENVELOPE_H

#include "base/bytes.h"

enum {
    ENVELOPE_FORMAT = 1,
    ENVELOPE_FORMAT_KIND = 2,
    ENVELOPE_FORMAT_DIGEST = 3,
    ENVELOPE_TIME_OFFSET = 1,
    ENVELOPE_REQUEST_ID_MAX = 64,
    ENVELOPE_OVERHEAD_MAX = 1 + 8 + 4 + 40 + 2 + ENVELOPE_REQUEST_ID_MAX,
};

enum envelope_kind {
    ENVELOPE_SERVICE,     /* for the state machine; always in format 1 */
    ENVELOPE_VERSION,     /* command: the new cluster version, u32 */
    ENVELOPE_MEMBERS,     /* command: the new member table (table.h); from level 3 on */
    ENVELOPE_RECORDS = 3, /* command: operations and body (journal/operations.h); no origin or id */
};

struct envelope {
    enum envelope_kind kind;
    int64_t time_ns;
    uint64_t node, boot, sequence; /* of the node that accepted it */
    uint64_t floor;
    struct chassis_view request_id;
    struct chassis_view command;
    uint32_t digest; /* of the client's request; 0 = none */
};

void envelope_encode(struct chassis_buf *out, const struct envelope *envelope);
/* CHASSIS_MALFORMED, CHASSIS_BAD_VERSION. */
int envelope_decode(struct chassis_view payload, struct envelope *ret_envelope);
/* The cluster version that the entry raises to; 0 for other kinds. */
static inline uint32_t envelope_version(const struct envelope *envelope)
{
    return envelope->kind == ENVELOPE_VERSION ? chassis_get_le32(envelope->command.data) : 0;
}
static inline bool envelope_time_in_doubt(int64_t time_ns)
{
    return (time_ns & 1) != 0;
}
/* Whether it is of the kind ENVELOPE_RECORDS. Its command then begins at a fixed offset. */
bool envelope_has_records(struct chassis_view payload);
/* The identity by which duplicates are found: the client's id, else the origin's. */
struct chassis_view envelope_id(const struct envelope *envelope, uint8_t out[1 + 64]);

#endif
