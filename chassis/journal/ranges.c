#include "journal/ranges.h"

#include <stdlib.h>

#include "journal/damage.h"
#include "journal/internal.h"

/* ---- as bytes ---- */

static void encode(const struct ranges *ranges, bool verdicts, struct chassis_buf *out)
{
    chassis_buf_append_varint(out, ranges->n);
    for (size_t i = 0; i < ranges->n; i++) {
        const struct chassis_journal_range *r = &ranges->of[i];
        if (verdicts) {
            chassis_buf_append_byte(out, ranges->verdicts[i]);
        }
        chassis_buf_append_varint(out, r->stream);
        chassis_buf_append_varint(out, r->from);
        chassis_buf_append_varint(out, r->to + 1 - r->from);
    }
}

void ranges_encode_ask(const struct ranges *ranges, struct chassis_buf *out)
{
    encode(ranges, false, out);
}

void ranges_encode_answer(const struct ranges *ranges, struct chassis_buf *out)
{
    encode(ranges, true, out);
    chassis_buf_append_view(out, ranges->records);
}

static bool decode(struct chassis_reader *r, bool verdicts, struct ranges *ranges)
{
    uint64_t count = chassis_read_varint(r);
    if (count > RANGES_MAX) {
        return false;
    }
    ranges->n = (size_t)count;
    for (size_t i = 0; i < ranges->n; i++) {
        uint8_t verdict = verdicts ? chassis_read_byte(r) : RANGE_UNKNOWN;
        uint64_t stream = chassis_read_varint(r), from = chassis_read_varint(r);
        uint64_t n = chassis_read_varint(r);
        if (verdict < RANGE_RECORDS || verdict > RANGE_UNREADABLE || stream > UINT32_MAX ||
            from == 0 || from > INDEX_VALUE_MAX || n == 0 || n > INDEX_VALUE_MAX) {
            return false;
        }
        ranges->verdicts[i] = verdict;
        ranges->of[i] = (struct chassis_journal_range){(uint32_t)stream, from, from + n - 1};
    }
    ranges->records = chassis_read_bytes(r, chassis_reader_left(r));
    return !r->bad;
}

int ranges_decode_ask(struct chassis_view bytes, struct ranges *ret_ranges)
{
    struct chassis_reader r = chassis_reader(bytes);
    return decode(&r, false, ret_ranges) && ret_ranges->records.len == 0 ? 0 : CHASSIS_MALFORMED;
}

/* An append may reach over two ranges that adjoin. */
static bool records_match(const struct ranges *ranges, struct operations_reader *ops)
{
    struct operation o = {0};
    for (size_t i = 0; i < ranges->n; i++) {
        struct chassis_journal_range r = ranges->of[i];
        while (ranges->verdicts[i] == RANGE_RECORDS && r.from <= r.to) {
            if (o.n_records == 0 && !operations_next(ops, &o)) {
                return false;
            }
            if (o.kind != OPERATION_APPEND || o.stream != r.stream || o.index != r.from) {
                return false;
            }
            uint32_t n = r.to - r.from < o.n_records ? (uint32_t)(r.to + 1 - r.from) : o.n_records;
            r.from += n;
            o.index += n;
            o.n_records -= n;
        }
    }
    return o.n_records == 0 && !operations_next(ops, &o);
}

int ranges_decode_answer(struct chassis_view bytes, struct ranges *ret_ranges)
{
    struct chassis_reader r = chassis_reader(bytes);
    struct operations_reader ops;
    bool ok = decode(&r, true, ret_ranges) && operations_open(ret_ranges->records, &ops) == 0 &&
              operations_check_body(&ops) == 0 && records_match(ret_ranges, &ops);
    return ok ? 0 : CHASSIS_MALFORMED;
}

/* ---- answering ---- */

struct answering {
    struct journal_job job;
    struct ranges ranges;
    struct chassis_journal_scan *scans[RANGES_MAX];
    struct operations_writer writer;
    struct chassis_buf records;
    struct chassis_error err;
    struct chassis_journal_range *reading;
    uint64_t next; /* of `reading` */
    bool full;
    void (*done)(void *data, const struct ranges *answer, const struct chassis_error *err);
    void *data;
};

static int take(const struct chassis_journal_record *record, void *data)
{
    struct answering *a = data;
    size_t bytes = a->writer.list.len + a->writer.body.len + record->payload.len;
    a->full = a->writer.n_records == OPERATIONS_RECORDS_MAX ||
              (a->writer.n_records != 0 && bytes > RANGES_ANSWER_BYTES);
    if (!a->full) {
        operations_add_record(&a->writer, a->reading->stream, 0, record);
        a->next++;
    }
    return a->full || a->next > a->reading->to;
}

static void read_ranges(struct journal_job *job)
{
    struct answering *a = chassis_container_of(job, struct answering, job);
    struct chassis_journal_scratch scratch = {0};
    size_t i = 0;
    for (; i < a->ranges.n && !a->full; i++) {
        if (a->scans[i] == NULL) {
            continue;
        }
        a->reading = &a->ranges.of[i];
        a->next = a->reading->from;
        struct chassis_error err = {0};
        int rc = chassis_journal_scan_read(a->scans[i], &scratch, SIZE_MAX, take, a, &err);
        if (a->next != a->reading->from) {
            a->reading->to = a->next - 1; /* an error behind good records recurs next time */
        } else if (a->full) {
            break;
        } else {
            a->ranges.verdicts[i] = rc < 0 ? RANGE_UNREADABLE : RANGE_UNKNOWN;
            a->reading->to = a->reading->from;
            a->err = a->err.code != 0 ? a->err : err;
        }
    }
    a->ranges.n = i;
    operations_finish(&a->writer, &a->records);
    a->ranges.records = chassis_buf_view(&a->records);
    chassis_journal_scratch_fini(&scratch);
}

static void answering_free(struct journal_job *job)
{
    struct answering *a = chassis_container_of(job, struct answering, job);
    for (size_t i = 0; i < RANGES_MAX; i++) {
        chassis_journal_scan_close(a->scans[i]);
    }
    operations_writer_fini(&a->writer);
    chassis_buf_fini(&a->records);
    free(a);
}

static void answered(struct journal_job *job)
{
    struct answering *a = chassis_container_of(job, struct answering, job);
    for (size_t i = 0; i < a->ranges.n; i++) {
        if (a->ranges.verdicts[i] == RANGE_UNREADABLE) {
            chassis_journal_suspect(job->journal, a->ranges.of[i].stream, a->ranges.of[i].from);
        }
    }
    a->done(a->data, &a->ranges, &a->err);
    answering_free(job);
}

/* Shortens the range to the part that the verdict is on. */
static enum range_verdict judge(struct chassis_journal *j, struct chassis_journal_range *r)
{
    const struct stream *s = journal_stream_find(j, r->stream);
    struct chassis_journal_range hole;
    if (s != NULL && r->from < s->first) {
        r->to = r->to < s->first ? r->to : s->first - 1;
        return RANGE_TRIMMED;
    }
    if (s == NULL || r->from > s->written) {
        return RANGE_UNKNOWN;
    }
    r->to = r->to < s->written ? r->to : s->written;
    if (journal_hole_find(s, r->from, r->to, &hole) && hole.from == r->from) {
        r->to = hole.to;
        return RANGE_MISSING;
    }
    return RANGE_RECORDS;
}

void chassis_journal_answer(struct chassis_journal *j, const struct ranges *asked,
                            struct chassis_executor *worker,
                            void (*done)(void *data, const struct ranges *answer,
                                         const struct chassis_error *err),
                            void *data)
{
    CHASSIS_ASSERT(chassis_is_current(j->owner));
    struct answering *a = chassis_base_zalloc(sizeof *a);
    a->job = (struct journal_job){.work = read_ranges, .done = answered, .drop = answering_free};
    a->done = done;
    a->data = data;
    /* Scans are opened only for about as many records as will fit. */
    for (uint64_t bytes = 0; a->ranges.n < asked->n && bytes < 2 * RANGES_ANSWER_BYTES;) {
        size_t i = a->ranges.n++;
        struct chassis_journal_range *r = &a->ranges.of[i];
        *r = asked->of[i];
        a->ranges.verdicts[i] = (uint8_t)judge(j, r);
        if (a->ranges.verdicts[i] == RANGE_RECORDS) {
            const struct stream *s = journal_stream_find(j, r->stream);
            bytes += s->bytes / (s->last + 1 - s->first) * (r->to + 1 - r->from);
            CHASSIS_ASSERT(chassis_journal_scan_open(j, r->stream, r->from, &a->scans[i], NULL) ==
                           0);
        }
    }
    journal_job_start(j, &a->job, worker);
}

/* ---- filling ---- */

int chassis_journal_fill_answer(struct chassis_journal *j, const struct ranges *answer,
                                struct chassis_error *err)
{
    struct operations_reader ops;
    CHASSIS_ASSERT(operations_open(answer->records, &ops) == 0);
    struct chassis_journal_record *records =
        chassis_base_alloc((ops.n_records + 1) * sizeof *records);
    struct operation o = {0};
    uint32_t stream = 0;
    size_t n = 0;
    int rc = 0;
    for (bool more = true; more && rc == 0;) {
        more = operations_next(&ops, &o);
        if (n != 0 && (!more || o.stream != stream || o.index != records[n - 1].index + 1)) {
            rc = chassis_journal_fill(j, stream, records, n, err);
            n = 0;
        }
        stream = o.stream;
        for (uint32_t i = 0; more && i < o.n_records; i++) {
            records[n++] = operations_record(&ops, &o, i);
        }
    }
    free(records);
    return rc;
}
