/* The leader's changes on their way to a commit.
 *
 *     open entry -> closed (full, or the journal is idle) -> submitted -> committed: appends complete
 *
 * The journal learns of records when their entry is submitted, and of trims and forgets when it is
 * committed. Until then `struct ahead` says what the stream will be. */
#include <stdlib.h>

#include "streams/internal.h"
#include "streams/space.h"

enum {
    SUBMIT_BYTES = 8 << 20, /* for one write */
    KEPT_BYTES = 2 << 20,   /* of the open entry's buffers */
    RECORD_BYTES = 64 + 7,  /* that the journal adds to a payload, at most */
    BLOCKED_MS = 300,       /* a disk's report may show a passing state */
};

struct ahead {
    struct chassis_table_link by_id; /* first; its hash is the stream */
    struct chassis_list link;
    uint64_t number; /* of the last entry that changes the stream */
    uint64_t last, last_term, trimmed;
    uint64_t bytes, from; /* of the records from this one on, which may not be in the journal */
    bool forgotten;
};

void lead_init(struct pending *p)
{
    chassis_list_init(&p->entries);
    chassis_list_init(&p->by_number);
    p->last = &p->first;
    p->open_number = 1;
}

bool lead_idle(const struct chassis_streams *s)
{
    return chassis_list_empty(&s->pending.entries) && s->pending.open.n_operations == 0;
}

/* ---- what the streams will be ---- */

static struct ahead *ahead_find(struct pending *p, uint32_t stream)
{
    struct ahead *a = chassis_table_chain(&p->streams, stream);
    while (a != NULL && a->by_id.hash != stream) {
        a = a->by_id.next;
    }
    return a;
}

/* The open entry has changed the stream. */
static struct ahead *ahead_touch(struct chassis_streams *s, uint32_t stream)
{
    struct pending *p = &s->pending;
    struct ahead *a = ahead_find(p, stream);
    if (a == NULL) {
        a = chassis_base_zalloc(sizeof *a);
        chassis_list_init(&a->link);
        chassis_table_add(&p->streams, &a->by_id, stream);
    }
    a->number = p->open_number;
    chassis_list_remove(&a->link);
    chassis_list_append(&p->by_number, &a->link);
    chassis_consensus_wake(s->node);
    return a;
}

static void ahead_drop(struct pending *p, uint64_t through_number)
{
    chassis_list_foreach_safe (link, &p->by_number) {
        struct ahead *a = chassis_list_entry(link, struct ahead, link);
        if (a->number > through_number) {
            return;
        }
        chassis_list_remove(link);
        chassis_table_remove(&p->streams, &a->by_id);
        free(a);
    }
}

static uint64_t share(uint64_t bytes, uint64_t part, uint64_t whole)
{
    return part == whole ? bytes : (uint64_t)((double)bytes * ((double)part / (double)whole));
}

struct chassis_journal_stream lead_stream(struct chassis_streams *s, uint32_t stream)
{
    struct chassis_journal_stream is = chassis_journal_stream(s->journal, stream);
    const struct ahead *a = ahead_find(&s->pending, stream);
    if (s->options.injected & CHASSIS_INJECTED_UNCOMMITTED_READ) {
        is.written_index = is.last_index;
    }
    if (a == NULL || a->forgotten) {
        return a == NULL ? is : (struct chassis_journal_stream){0};
    }
    is.first_index = is.first_index != 0 ? is.first_index : 1;
    if (a->last > is.last_index) {
        uint64_t n = a->last + 1 - a->from, absent = a->last - is.last_index;
        is.bytes += share(a->bytes, absent < n ? absent : n, n);
        is.last_index = a->last;
        is.last_term = a->last_term;
    }
    if (a->trimmed >= is.first_index && a->trimmed <= is.last_index) {
        is.bytes = share(is.bytes, is.last_index - a->trimmed, is.last_index + 1 - is.first_index);
        is.first_index = a->trimmed + 1;
    }
    return is;
}

/* ---- the open entry ---- */

static size_t open_bytes(const struct operations_writer *w)
{
    return CHASSIS_RECORDS_PREFIX + OPERATIONS_HEAD_MAX + OPERATION_BYTES_MAX + w->list.len +
           w->body.len;
}

static void close_entry(struct pending *p)
{
    static const uint8_t prefix[CHASSIS_RECORDS_PREFIX];
    struct own_entry *e = chassis_base_zalloc(sizeof *e);
    chassis_buf_reserve(&e->bytes, open_bytes(&p->open));
    chassis_buf_append(&e->bytes, prefix, sizeof prefix);
    operations_finish(&p->open, &e->bytes);
    e->number = p->open_number++;
    e->len = e->bytes.len;
    p->bytes += e->len;
    chassis_list_append(&p->entries, &e->link);
    if (p->open.body.cap > KEPT_BYTES) {
        operations_writer_fini(&p->open);
    }
}

/* Makes room for one more operation, with a record of `len` bytes. */
static void make_room(struct chassis_streams *s, size_t len, bool urgent)
{
    struct operations_writer *w = &s->pending.open;
    size_t bytes = open_bytes(w) + OPERATION_BYTES_MAX + 2 + 5 + len;
    if (w->n_operations != 0 &&
        (w->n_records == OPERATIONS_RECORDS_MAX ||
         chassis_journal_entry_bytes(bytes, w->n_records + 1) > s->entry_bytes_max)) {
        close_entry(&s->pending);
    }
    w->urgent = urgent && (w->urgent || w->n_operations == 0);
}

static bool accepts(const struct chassis_streams *s)
{
    return s->state == TERM_LEADING || s->state == TERM_HANDING_OVER;
}

static int check_append(struct chassis_streams *s, const struct chassis_journal_append *a,
                        struct chassis_error *err)
{
    struct pending *p = &s->pending;
    if (!accepts(s)) {
        return chassis_error_set(err, CHASSIS_NOT_LEADER, "this node does not lead");
    }
    const struct ahead *ahead = ahead_find(p, a->stream);
    uint64_t last = lead_stream(s, a->stream).last_index;
    if (a->records[0].index != last + 1 || a->stream == s->options.log_stream ||
        (ahead != NULL && ahead->forgotten)) {
        return chassis_error_set(err, CHASSIS_OUT_OF_RANGE,
                                 "append to stream %u: index %llu does not follow %llu", a->stream,
                                 (unsigned long long)a->records[0].index, (unsigned long long)last);
    }
    size_t bytes = 0, waiting = p->bytes + p->open.body.len;
    for (size_t i = 0; i < a->n_records; i++) {
        CHASSIS_ASSERT(a->records[i].index == last + 1 + i);
        if (a->records[i].payload.len > s->record_bytes_max) {
            return chassis_error_set(err, CHASSIS_TOO_LARGE,
                                     "append to stream %u: a record of %zu bytes, at most %zu fit",
                                     a->stream, a->records[i].payload.len, s->record_bytes_max);
        }
        bytes += a->records[i].payload.len;
    }
    if (waiting != 0 && waiting + bytes > s->options.journal.pending_bytes_max) {
        return chassis_error_set(err, CHASSIS_BUSY,
                                 "append to stream %u: %zu bytes wait for a majority, at most %zu "
                                 "may",
                                 a->stream, waiting, s->options.journal.pending_bytes_max);
    }
    return chassis_consensus_admit(s->node, a->urgent, err);
}

int lead_append(struct chassis_streams *s, struct chassis_streams_append *append,
                struct chassis_error *err)
{
    struct chassis_journal_append *a = &append->journal;
    struct pending *p = &s->pending;
    CHASSIS_ASSERT(chassis_is_current(s->loop) && a->n_records != 0);
    int rc = check_append(s, a, err);
    if (rc < 0) {
        return rc;
    }
    uint64_t bytes = 0;
    for (size_t i = 0; i < a->n_records; i++) {
        make_room(s, a->records[i].payload.len, a->urgent);
        operations_add_record(&p->open, a->stream, append->dedupe_ms, &a->records[i]);
        bytes += (a->records[i].payload.len + RECORD_BYTES) & ~(size_t)7;
    }
    struct ahead *ahead = ahead_touch(s, a->stream);
    if (ahead->last <= chassis_journal_stream(s->journal, a->stream).last_index) {
        ahead->bytes = 0;
        ahead->from = a->records[0].index;
    }
    ahead->bytes += bytes;
    ahead->last = a->last_index = a->records[a->n_records - 1].index;
    ahead->last_term = a->records[a->n_records - 1].term;
    a->batch = p->open_number;
    a->next = NULL;
    *p->last = a;
    p->last = &a->next;
    return 0;
}

void lead_trim(struct chassis_streams *s, uint32_t stream, uint64_t through)
{
    struct chassis_journal_stream is = lead_stream(s, stream);
    through = through < is.last_index ? through : is.last_index;
    if (!accepts(s) || through == 0 || through < is.first_index ||
        stream == s->options.log_stream) {
        return;
    }
    make_room(s, 0, true);
    operations_add(&s->pending.open,
                   &(struct operation){.kind = OPERATION_TRIM, .stream = stream, .index = through});
    ahead_touch(s, stream)->trimmed = through;
    s->pending.removal_number = s->pending.open_number;
    if (s->options.injected & CHASSIS_INJECTED_EARLY_TRIM) {
        chassis_journal_trim(s->journal, stream, through);
    }
}

void lead_forget(struct chassis_streams *s, uint32_t stream)
{
    if (!accepts(s) || lead_stream(s, stream).first_index == 0 || stream == s->options.log_stream) {
        return;
    }
    make_room(s, 0, true);
    operations_add(&s->pending.open,
                   &(struct operation){.kind = OPERATION_FORGET, .stream = stream});
    ahead_touch(s, stream)->forgotten = true;
    s->pending.removal_number = s->pending.open_number;
}

/* ---- submitting and completing ---- */

static struct own_entry *entry_of(struct chassis_list *link)
{
    return chassis_list_entry(link, struct own_entry, link);
}

void lead_submit(struct chassis_streams *s)
{
    struct pending *p = &s->pending;
    if (lead_idle(s) || !chassis_consensus_may_append(s->node)) {
        return;
    }
    if (p->open.n_operations != 0) {
        close_entry(p);
    }
    struct chassis_list *link = &p->entries;
    while (link->prev != &p->entries && entry_of(link->prev)->index == 0) {
        link = link->prev;
    }
    for (size_t bytes = 0; link != &p->entries && bytes < SUBMIT_BYTES; link = link->next) {
        struct own_entry *e = entry_of(link);
        if (chassis_consensus_append(s->node, &e->bytes, &e->index) != 0) {
            return;
        }
        bytes += e->len;
        chassis_buf_fini(&e->bytes);
    }
}

/* `done` may append again. */
static void complete_appends(struct pending *p, uint64_t through_number, int status)
{
    while (p->first != NULL && p->first->batch <= through_number) {
        struct chassis_journal_append *a = p->first;
        p->first = a->next;
        p->last = p->first != NULL ? p->last : &p->first;
        a->next = NULL;
        chassis_container_of(a, struct chassis_streams_append, journal)->status = status;
        a->done(a);
    }
}

static void entry_free(struct pending *p, struct own_entry *e)
{
    p->bytes -= e->len;
    chassis_list_remove(&e->link);
    chassis_buf_fini(&e->bytes);
    free(e);
}

void lead_complete(struct chassis_streams *s, uint64_t index)
{
    struct pending *p = &s->pending;
    uint64_t number = 0;
    chassis_list_foreach_safe (link, &p->entries) {
        struct own_entry *e = entry_of(link);
        if (e->index == 0 || e->index > index) {
            break;
        }
        number = e->number;
        entry_free(p, e);
    }
    if (p->removal_number != 0 && p->removal_number <= number) {
        p->removal_number = 0;
        p->removed_ns = chassis_now_ns(s->loop);
    }
    ahead_drop(p, number);
    complete_appends(p, number, 0);
}

bool lead_report_blocked(struct chassis_streams *s)
{
    struct pending *p = &s->pending;
    uint64_t now_ns = chassis_now_ns(s->loop);
    if (p->first == NULL || !chassis_consensus_is_blocked(s->node)) {
        p->blocked_ns = now_ns;
    }
    if (now_ns - p->blocked_ns < BLOCKED_MS * CHASSIS_NS_PER_MS) {
        return false;
    }
    struct chassis_error err = {0};
    chassis_error_set(&err, CHASSIS_UNAVAILABLE,
                      "the write is not confirmed, and may be stored once there is room");
    chassis_streams_explain_block(s, &err);
    p->blocked_ns = now_ns;
    for (struct chassis_journal_append *a = p->first; a != NULL; a = a->next) {
        struct chassis_streams_append *append =
            chassis_container_of(a, struct chassis_streams_append, journal);
        if (append->blocked != NULL) {
            append->blocked(append, &err);
        }
    }
    return true;
}

void lead_drop(struct chassis_streams *s, int status)
{
    struct pending *p = &s->pending;
    chassis_list_foreach_safe (link, &p->entries) {
        entry_free(p, entry_of(link));
    }
    operations_writer_fini(&p->open);
    p->removal_number = 0;
    ahead_drop(p, UINT64_MAX);
    chassis_table_fini(&p->streams, NULL);
    if (status != 0) {
        complete_appends(p, p->open_number++, status);
    }
}
