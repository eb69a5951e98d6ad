/* Ranges of records on their way to another node or into a backup. Integers are varints unless a
 * size is given.
 *
 *     ask     = count | range…
 *     answer  = count | (verdict u8 | range)… | the records, as append operations and a body
 *     range   = stream | first index | records
 *
 * An answer has a verdict on the beginning of each range, in the order asked. It ends early when it
 * is full.
 *
 * Threads: the journal's owner for chassis_journal_answer, else any. Ownership: views borrow.
 */
#ifndef CHASSIS_JOURNAL_RANGES_H
#define CHASSIS_JOURNAL_RANGES_H

#include "journal/holes.h"
#include "journal/operations.h"

enum {
    RANGES_MAX = 256,
    RANGES_ANSWER_BYTES = 256 << 10, /* of records, or one larger record */
};

enum range_verdict {
    RANGE_RECORDS = 1,
    RANGE_TRIMMED = 2,
    RANGE_MISSING = 3,
    RANGE_UNKNOWN = 4,    /* not committed here yet, or the stream is forgotten */
    RANGE_UNREADABLE = 5, /* a read failed */
};

struct ranges {
    size_t n;
    struct chassis_journal_range of[RANGES_MAX];
    uint8_t verdicts[RANGES_MAX]; /* of an answer: enum range_verdict */
    struct chassis_view records;  /* of an answer: operations and body */
};

void ranges_encode_ask(const struct ranges *ranges, struct chassis_buf *out);
void ranges_encode_answer(const struct ranges *ranges, struct chassis_buf *out);
/* CHASSIS_MALFORMED. */
int ranges_decode_ask(struct chassis_view bytes, struct ranges *ret_ranges);
/* CHASSIS_MALFORMED unless the records are whole and exactly those that the verdicts announce. */
int ranges_decode_answer(struct chassis_view bytes, struct ranges *ret_ranges);

/* Answers the ranges from what the journal holds up to `written_index`. It reads on `worker`. `done`
 * runs later on the owner, also while the journal closes, but not after it was abandoned. `answer`
 * and `err`, which explains the first RANGE_UNREADABLE, live during that call. */
void chassis_journal_answer(struct chassis_journal *journal, const struct ranges *asked,
                            struct chassis_executor *worker,
                            void (*done)(void *data, const struct ranges *answer,
                                         const struct chassis_error *err),
                            void *data);
/* Fills the holes with the records of a decoded answer. Errors as chassis_journal_fill. */
int chassis_journal_fill_answer(struct chassis_journal *journal, const struct ranges *answer,
                                struct chassis_error *err);

#endif
