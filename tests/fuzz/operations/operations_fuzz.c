/* The header and body of a log entry, as a leader sends them. The checksum is set right first. What
 * is accepted must give the same records after it was written again. */
#include "base/assert.h"
#include "base/hash.h"
#include "journal/operations.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void write_again(struct operations_reader r, struct chassis_buf *out)
{
    struct operations_writer w = {.urgent = r.urgent};
    for (struct operation o; operations_next(&r, &o);) {
        if (o.kind != OPERATION_APPEND) {
            operations_add(&w, &o);
        }
        for (uint32_t i = 0; i < o.n_records; i++) {
            struct chassis_journal_record record = operations_record(&r, &o, i);
            operations_add_record(&w, o.stream, o.dedupe_ms, &record);
        }
    }
    CHASSIS_ASSERT(w.n_records == r.n_records && !r.body.bad && chassis_reader_left(&r.body) == 0);
    operations_finish(&w, out);
    operations_writer_fini(&w);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct operations_reader r;
    struct chassis_buf once = {0}, twice = {0};
    if (operations_open(chassis_view(data, size), &r) != 0) {
        return 0;
    }
    r.crc = chassis_crc32c(0, data + r.len, size - r.len);
    if (operations_check_body(&r) != 0) {
        return 0;
    }
    write_again(r, &once);
    CHASSIS_ASSERT(operations_open(chassis_buf_view(&once), &r) == 0);
    CHASSIS_ASSERT(operations_check_body(&r) == 0);
    write_again(r, &twice);
    CHASSIS_ASSERT(chassis_view_eq(chassis_buf_view(&once), chassis_buf_view(&twice)));
    chassis_buf_fini(&once);
    chassis_buf_fini(&twice);
    return 0;
}
