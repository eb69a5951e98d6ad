/* The user of the streams on each machine: it changes them during a term, and listens otherwise. */
#include <stdlib.h>

#include "world.h"

enum { RECORDS_MAX = 60, KEPT = 150, HEALED_ACKS = 400, UNDER_WAY_MAX = 40 };

struct append {
    struct chassis_streams_append base;
    struct chassis_list link;
    struct machine *machine;
    uint32_t first_value;
};

bool writer_finished(void)
{
    return w.healed_acks >= HEALED_ACKS;
}

/* ---- terms ---- */

static void release_if_idle(struct machine *m)
{
    if (m->state == MACHINE_RELEASING && chassis_list_empty(&m->appends)) {
        m->state = MACHINE_FOLLOWING;
        chassis_streams_release(m->streams);
    }
    if (m->state < MACHINE_LEADING && m->closed != NULL) {
        void (*closed)(void *) = m->closed;
        m->closed = NULL;
        chassis_cancel(m->loop, &m->act);
        chassis_streams_listen(m->streams, NULL, NULL);
        m->state = MACHINE_STARTING; /* nobody looks at it any more */
        closed(m->closed_data);
    }
}

static void on_end(void *data)
{
    struct machine *m = data;
    m->state = MACHINE_RELEASING; /* released by the next act */
}

/* Another leader may have been asked in vain, before this term or, cut off, during it. */
static void forget_doomed(struct machine *m)
{
    for (uint32_t stream = 1; stream < w.next_stream; stream++) {
        if (w.truth[stream].doomed) {
            chassis_streams_forget(m->streams, stream);
        }
    }
    m->next_stream = w.next_stream;
}

static void on_begin(void *data)
{
    struct machine *m = data;
    struct chassis_journal_range hole = {FIRST_STREAM, 1, UINT64_MAX};
    if (m->state != MACHINE_FOLLOWING ||
        chassis_journal_first_missing(journal_of(m), hole, &hole)) {
        wrong("node %u begins a term that it cannot begin", m->node);
    }
    m->state = MACHINE_LEADING;
    totals.terms++;
    for (uint32_t stream = 1; stream < w.next_stream; stream++) {
        struct chassis_journal_stream is = chassis_streams_stream(m->streams, stream);
        if (stream != LOG_STREAM && is.written_index != is.last_index) {
            wrong("node %u begins with uncommitted records in stream %u", m->node, stream);
        }
    }
    forget_doomed(m);
}

static void on_committed(void *data, uint32_t stream, uint32_t dedupe_ms,
                         const struct chassis_journal_record *records, size_t n)
{
    const struct machine *m = data;
    for (size_t i = 0; i < n; i++) {
        learn(m->node, stream, records[i].index, value_of(&records[i]));
    }
    if (dedupe_ms != stream * 1000) {
        wrong("node %u: stream %u has a window of %u ms", m->node, stream, dedupe_ms);
    }
}

static void on_forgotten(void *data, uint32_t stream)
{
    if (!w.truth[stream].doomed) {
        wrong("stream %u was forgotten unasked", stream);
    }
}

static void on_gap(void *data)
{
    struct machine *m = data;
    m->state = m->state == MACHINE_STARTING ? MACHINE_FOLLOWING : m->state;
    disks_bounded(m);
}

const struct chassis_streams_events writer_events = {
    .begin = on_begin,
    .hand_over = on_end,
    .lost = on_end,
    .committed = on_committed,
    .forgotten = on_forgotten,
    .gap = on_gap,
};

/* ---- changes ---- */

static void on_appended(struct chassis_journal_append *journal)
{
    struct append *a = chassis_container_of(journal, struct append, base.journal);
    struct machine *m = a->machine;
    uint64_t first = journal->last_index + 1 - journal->n_records;
    if (m->appends.next != &a->link) {
        wrong("node %u: appends complete out of order", m->node);
    }
    chassis_list_remove(&a->link);
    if (a->base.status == 0) {
        for (uint32_t i = 0; i < journal->n_records; i++) {
            learn(m->node, journal->stream, first + i, a->first_value + i)->acknowledged = true;
        }
        disks_acknowledged(m, journal->stream, first, journal->last_index);
        totals.acknowledged += journal->n_records;
        w.healed_acks += w.base.healed;
    } else if (a->base.status == CHASSIS_OUTCOME_UNKNOWN && m->state == MACHINE_RELEASING) {
        totals.unknown++;
    } else {
        wrong("node %u: an append ended with %d", m->node, a->base.status);
    }
    free(a);
}

static void append(struct machine *m, uint32_t stream, size_t n)
{
    static uint8_t bytes[RECORDS_MAX][PAYLOAD_MAX];
    struct chassis_journal_record records[RECORDS_MAX];
    struct chassis_error err = {0};
    uint64_t last = chassis_streams_stream(m->streams, stream).last_index;
    struct append *a = chassis_base_zalloc(sizeof *a);
    a->machine = m;
    a->first_value = w.next_value;
    for (size_t i = 0; i < n; i++) {
        records[i] = record_of(w.next_value++, last + 1 + i, bytes[i]);
    }
    a->base.dedupe_ms = stream * 1000;
    a->base.journal = (struct chassis_journal_append){.stream = stream,
                                                      .durability = CHASSIS_JOURNAL_NONE,
                                                      .records = records,
                                                      .n_records = n,
                                                      .done = on_appended};
    int rc = chassis_streams_append(m->streams, &a->base, &err);
    if (rc == 0) {
        chassis_list_append(&m->appends, &a->link);
        return;
    }
    if (rc != CHASSIS_NO_SPACE && rc != CHASSIS_UNAVAILABLE && rc != CHASSIS_BUSY) {
        wrong("node %u: %s", m->node, err.text);
    }
    totals.refused++;
    free(a);
}

static void trim(struct machine *m, uint32_t stream)
{
    struct chassis_journal_stream is = chassis_streams_stream(m->streams, stream);
    uint64_t keep = dice(10) == 0 ? 0 : dice(KEPT);
    if (is.last_index <= keep) {
        return;
    }
    uint64_t through = is.last_index - keep;
    struct truth *t = &w.truth[stream];
    t->trim_asked = through > t->trim_asked ? through : t->trim_asked;
    chassis_streams_trim(m->streams, stream, through);
    if (chassis_streams_stream(m->streams, stream).first_index <= through) {
        wrong("node %u does not see its own trim", m->node);
    }
}

static void on_confirmed(struct chassis_streams_barrier *barrier)
{
    struct machine *m = chassis_container_of(barrier, struct machine, barrier);
    m->confirming = false;
    if (barrier->status != 0 || m->state != MACHINE_LEADING || w.truth[m->before.stream].doomed) {
        return;
    }
    struct chassis_journal_stream is = chassis_journal_stream(journal_of(m), m->before.stream);
    if (is.written_index < m->before.last || is.first_index < m->before.first) {
        wrong("node %u leads with %" PRIu64 " … %" PRIu64
              " of stream %u, after another had %" PRIu64 " … %" PRIu64,
              m->node, is.first_index, is.written_index, m->before.stream, m->before.first,
              m->before.last);
    }
}

static void confirm(struct machine *m, uint32_t stream)
{
    m->before.stream = stream;
    m->before.first = w.truth[stream].first;
    m->before.last = w.truth[stream].last;
    m->barrier.done = on_confirmed;
    m->confirming = !chassis_streams_confirm(m->streams, &m->barrier);
}

static void change(struct machine *m)
{
    uint32_t *live = &w.live[dice(LIVE)];
    uint64_t what = dice(1000);
    unsigned under_way = 0;
    chassis_list_foreach (link, &m->appends) {
        under_way++;
    }
    if (!m->confirming && dice(4) == 0) {
        confirm(m, *live);
    }
    if (what < 5 && *live != FIRST_STREAM && w.next_stream < STREAMS_MAX) {
        w.truth[*live].doomed = true;
        chassis_streams_forget(m->streams, *live);
        *live = w.next_stream++;
        m->next_stream++;
    } else if (what < 120) {
        trim(m, *live);
    } else if (what < 140 && under_way < UNDER_WAY_MAX) {
        append(m, SLOW_STREAM, 1);
    } else if (under_way < UNDER_WAY_MAX) {
        append(m, *live, 1 + dice(what < 160 ? RECORDS_MAX : 3));
    }
}

static void on_act(struct chassis_timer *timer)
{
    struct machine *m = chassis_container_of(timer, struct machine, act);
    chassis_post_after(m->loop, &m->act, 1 + dice(30 * CHASSIS_NS_PER_MS));
    if (m->state == MACHINE_LEADING && m->next_stream != w.next_stream) {
        forget_doomed(m);
    }
    for (uint64_t n = 1 + dice(3); m->state == MACHINE_LEADING && !writer_finished() && n > 0;
         n--) {
        change(m);
    }
    release_if_idle(m);
}

void writer_start(struct machine *m)
{
    m->act.run = on_act;
    chassis_post_after(m->loop, &m->act, 1);
}

void writer_close(struct machine *m, void (*closed)(void *data), void *data)
{
    m->closed = closed;
    m->closed_data = data;
    m->state = m->state == MACHINE_LEADING ? MACHINE_RELEASING : m->state;
    release_if_idle(m);
}

void writer_abandon(struct machine *m)
{
    chassis_list_foreach_safe (link, &m->appends) {
        free(chassis_list_entry(link, struct append, link));
    }
}
