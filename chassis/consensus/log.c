#include "consensus/log.h"

#include <stdlib.h>

#include "base/assert.h"
#include "consensus/space.h"
#include "consensus/store_state.h"

/* A journal append in progress. */
struct log_append {
    struct chassis_journal_append append;
    struct chassis_list link; /* of all that are not done */
    struct chassis_consensus *node;
    uint64_t generation;
    uint64_t begun_ns;
    struct log_append *next;                /* of the stalled ones */
    struct chassis_journal_record *records; /* copies, while stalled */
    struct chassis_buf bytes;
};

static void append_free(struct log_append *a)
{
    chassis_list_remove(&a->link);
    free(a->records);
    chassis_buf_fini(&a->bytes);
    free(a);
}

void log_invalidate(struct chassis_consensus *n)
{
    n->generation++;
    n->synced = 0;
}

static void on_appended(struct chassis_journal_append *append)
{
    struct log_append *a = chassis_container_of(append, struct log_append, append);
    struct chassis_consensus *n = a->node;
    uint64_t last = append->last_index;
    bool current =
        a->generation == n->generation || (n->o.injected & CHASSIS_INJECTED_NO_GENERATION);
    chassis_histogram_observe(n->metrics.sync, (double)(node_now(n) - a->begun_ns) / 1e9);
    append_free(a);
    n->appends_out--;
    /* Entries that were truncated meanwhile do not count as durable. Their replacements complete
     * later. The journal keeps the order, so that completion covers this one. */
    if (current) {
        n->synced = last;
    }
    node_schedule(n);
}

static int try_append(struct chassis_consensus *n, struct log_append *a,
                      const struct chassis_journal_record *records, unsigned count)
{
    struct chassis_error err = {0};
    a->append.stream = n->log_stream;
    a->append.records = records;
    a->append.n_records = count;
    /* An empty entry may use the reserve, because it allows the checkpoint that frees the log. */
    a->append.urgent = n->o.records != NULL ? chassis_journal_urgent(n->journal, records, count)
                                            : count == 1 && records[0].type == RAFT_BARRIER;
    a->append.urgent = a->append.urgent || space_lends_reserve(n, records, count);
    a->append.done = on_appended;
    int rc = space_holds_entries(n) ? CHASSIS_NO_SPACE
                                    : chassis_journal_append(n->journal, &a->append, &err);
    if (rc == 0) {
        n->appends_out++;
    } else if (rc != CHASSIS_NO_SPACE && rc != CHASSIS_BUSY) {
        node_fatal(n, "the journal refused entries", &err);
    }
    return rc;
}

/* libraft has accepted these entries, so keep copies until the journal accepts them. */
static void stall(struct chassis_consensus *n, struct log_append *a, unsigned count)
{
    size_t at = 0, total = 0;
    a->records = chassis_base_alloc(count * sizeof *a->records);
    for (unsigned i = 0; i < count; i++) {
        total += n->records[i].payload.len;
    }
    chassis_buf_reserve(&a->bytes, total + 1);
    for (unsigned i = 0; i < count; i++) {
        a->records[i] = n->records[i];
        chassis_buf_append_view(&a->bytes, n->records[i].payload);
        a->records[i].payload = chassis_view(a->bytes.data + at, n->records[i].payload.len);
        at += n->records[i].payload.len;
    }
    a->append.n_records = count;
    a->next = NULL;
    if (n->stalled == NULL) {
        chassis_log_warn(n->log, "the disk does not accept further log entries at present",
                         chassis_f_u64("index", a->records[0].index));
    }
    *n->stalled_last = a;
    n->stalled_last = &a->next;
}

static void log_retry(struct chassis_consensus *n)
{
    while (n->stalled != NULL) {
        struct log_append *a = n->stalled;
        struct log_append *next = a->next;
        if (try_append(n, a, a->records, (unsigned)a->append.n_records) != 0) {
            return;
        }
        n->stalled = next;
        if (next == NULL) {
            n->stalled_last = &n->stalled;
        }
    }
}

_Noreturn void log_diverged(struct chassis_consensus *n, uint64_t index)
{
    struct chassis_error err = {0};
    chassis_error_set(
        &err, CHASSIS_CORRUPT,
        "entry %llu was applied here, and the leader has another one: see \"nodes that "
        "differ\" in docs/guide/recovery.md",
        (unsigned long long)index);
    store_state_fatal_history(n, &err);
}

void log_append_entries(struct chassis_consensus *n, uint64_t index, const struct raft_entry *e,
                        unsigned count)
{
    uint64_t bytes = 0;
    if (index <= n->applied) { /* libraft forgets the commit index at a restart */
        log_diverged(n, index);
    }
    if (index <= n->last_index) {
        log_invalidate(n);
        if (n->durable >= index) {
            n->durable = index - 1;
        }
    }
    CHASSIS_ASSERT(count <= FRAME_ENTRIES_MAX);
    for (unsigned i = 0; i < count; i++) {
        struct chassis_view payload = chassis_view(e[i].buf.base, e[i].buf.len);
        int64_t time_ns = 0;
        if (e[i].type == RAFT_COMMAND && payload.len > 9) {
            time_ns = (int64_t)chassis_get_le64(payload.data + ENVELOPE_TIME_OFFSET);
        }
        n->records[i] = (struct chassis_journal_record){.index = index + i,
                                                        .term = e[i].term,
                                                        .time_ns = time_ns,
                                                        .type = (uint16_t)e[i].type,
                                                        .payload = payload};
        bytes += payload.len + 64;
        space_appended(n, payload.len + 64);
    }
    n->last_index = index + count - 1;
    n->log_bytes += n->o.records == NULL ? bytes : 0; /* else the journal counts */
    n->average_bytes = (n->average_bytes * 7 + bytes / count) / 8;
    struct log_append *a = chassis_base_zalloc(sizeof *a);
    a->node = n;
    a->generation = n->generation;
    a->begun_ns = node_now(n);
    chassis_list_append(&n->appends, &a->link);
    if (n->stalled != NULL || try_append(n, a, n->records, count) != 0) {
        stall(n, a, count);
    }
    /* libraft allocates the barrier entry of an election, and we must free it. */
    if (e == &n->raft.barrier) {
        raft_free(n->raft.barrier.buf.base);
        n->raft.barrier.buf.base = NULL;
    }
}

uint64_t log_term(struct chassis_consensus *n, uint64_t index)
{
    if (index == 0) {
        return 0;
    }
    if (index == n->checkpoint_index) {
        return n->checkpoint_term;
    }
    return chassis_journal_term(n->journal, n->log_stream, index);
}

void log_reset(struct chassis_consensus *n, uint64_t index, uint64_t term)
{
    while (n->stalled != NULL) {
        struct log_append *a = n->stalled;
        n->stalled = a->next;
        append_free(a);
    }
    n->stalled_last = &n->stalled;
    log_invalidate(n);
    chassis_journal_reset(n->journal, n->log_stream, index + 1, term);
    n->last_index = n->durable = index;
}

/* Frees the pending appends. Call after the writer has stopped. */
void log_fini(struct chassis_consensus *n)
{
    chassis_list_foreach_safe (link, &n->appends) {
        append_free(chassis_list_entry(link, struct log_append, link));
    }
    n->stalled = NULL;
    n->stalled_last = &n->stalled;
}

bool log_iterate(struct chassis_consensus *n)
{
    log_retry(n);
    uint64_t synced = n->o.injected & CHASSIS_INJECTED_ACK_BEFORE_SYNC ? n->last_index : n->synced;
    if (synced <= n->durable) {
        return false;
    }
    n->durable = synced;
    return true;
}
