/* Changes of streams as bytes: the content of a log entry, and of a range that is copied.
 * Integers are varints unless a size is given.
 *
 *     operations = crc32c u32 of the body | flags u8 (1: urgent) | count | operation…
 *     operation  = 1 append: stream, first index, records, time, term, dedupe window
 *                | 2 trim: stream, through | 3 forget: stream
 *     body       = for each record of each append: type u16 | length | payload
 *
 * Threads: any. Ownership: decoded views borrow.
 */
#ifndef CHASSIS_JOURNAL_OPERATIONS_H
#define CHASSIS_JOURNAL_OPERATIONS_H

#include "base/bytes.h"
#include "journal/journal.h"

enum {
    OPERATIONS_RECORDS_MAX = 8192, /* in one body */
    OPERATION_BYTES_MAX = 48,
    OPERATIONS_HEAD_MAX = 4 + 1 + 5,
};

enum operation_kind { OPERATION_APPEND = 1, OPERATION_TRIM = 2, OPERATION_FORGET = 3 };

struct operation {
    enum operation_kind kind;
    uint32_t stream;
    uint64_t index; /* append: of its first record; trim: through */
    uint32_t n_records, dedupe_ms;
    int64_t time_ns; /* this and `term`: of all its records */
    uint64_t term;
};

/* Zeroed is empty. */
struct operations_writer {
    struct chassis_buf list, body;
    struct operation open; /* the append that the next record may join; kind 0 = none */
    uint32_t n_operations, n_records;
    bool urgent;
};
/* Adds a record. It joins the append before it if it can. */
void operations_add_record(struct operations_writer *w, uint32_t stream, uint32_t dedupe_ms,
                           const struct chassis_journal_record *record);
/* Adds a trim or a forget. */
void operations_add(struct operations_writer *w, const struct operation *operation);
/* Appends operations and body to `out`, and empties the writer. */
void operations_finish(struct operations_writer *w, struct chassis_buf *out);
void operations_writer_fini(struct operations_writer *w);

struct operations_reader {
    struct chassis_reader list, body;
    size_t len; /* of the operations, without the body */
    uint32_t crc, n_records;
    bool urgent;
};
/* Checks the operations. What follows them is taken as the body, which may be absent.
 * CHASSIS_MALFORMED. */
int operations_open(struct chassis_view bytes, struct operations_reader *ret_reader);
/* CHASSIS_MALFORMED unless the body has its checksum and exactly its records. Before any is read. */
int operations_check_body(const struct operations_reader *r);
/* False at the end. */
bool operations_next(struct operations_reader *r, struct operation *ret_operation);
/* The next record of a checked body, which is the i-th of `append`. Take all of them, in order. */
struct chassis_journal_record operations_record(struct operations_reader *r,
                                                const struct operation *append, uint32_t i);
/* One record of a body. */
void operations_encode_record(struct chassis_buf *body, uint16_t type, struct chassis_view payload);

#endif
