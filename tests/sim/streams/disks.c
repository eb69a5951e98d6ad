/* What the journals of the machines hold. */
#include "world.h"

enum { DISK_BYTES_MAX = 40 * SEGMENT_BYTES };

struct look {
    struct machine *machine;
    uint32_t stream, value;
    uint64_t next, end;
    int rc;
    struct chassis_error err;
};

static bool is_up(const struct machine *m)
{
    return m != NULL && m->state != MACHINE_STARTING;
}

/* ---- at an acknowledgement ---- */

static int take_value(const struct chassis_journal_record *record, void *data)
{
    ((struct look *)data)->value = value_of(record);
    return 1;
}

/* Whether the machine has the records, or had them. Notes it as a holder if it has synced them. */
static bool holds(struct machine *m, const struct acknowledgement *a)
{
    struct chassis_journal *journal = journal_of(m);
    struct truth *t = &w.truth[a->stream];
    struct look l = {0};
    chassis_sim_enter(m->loop);
    int rc = chassis_journal_read(journal, a->stream, a->to, 1, take_value, &l, NULL);
    bool synced = chassis_journal_stream(journal, LOG_STREAM).durable_index >= a->entry &&
                  chassis_journal_term(journal, LOG_STREAM, a->entry) == a->term;
    for (uint64_t index = a->from; rc == 0 && synced && !w.base.copies && index <= a->to; index++) {
        /* An append may take several entries, and a checkpoint may have brought the first ones. */
        struct chassis_journal_range one = {a->stream, index, index}, missing;
        if (!chassis_journal_first_missing(journal, one, &missing)) {
            t->facts[index].holders |= (uint16_t)(1U << m->node);
        }
    }
    chassis_sim_leave(m->loop);
    /* An old copy may have replaced the disk since it answered. */
    return (w.base.copies && t->facts[a->to].value < m->first_value) || rc == CHASSIS_CORRUPT ||
           rc == CHASSIS_UNAVAILABLE || l.value == t->facts[a->to].value;
}

static void count_holders(const struct acknowledgement *a)
{
    unsigned holders = 0;
    if (w.truth[a->stream].doomed || a->to <= w.truth[a->stream].trim_asked) {
        return;
    }
    for (unsigned node = 0; node < SIM_NODES_MAX && w.base.hosts[node] != NULL; node++) {
        holders += !is_up(w.machines[node]) || holds(w.machines[node], a);
    }
    if (holders < a->needed) {
        wrong("record %" PRIu64 " of stream %u was acknowledged on %u disks", a->to, a->stream,
              holders);
    }
}

static void check_acknowledgements(void *data)
{
    for (size_t i = 0; i < w.n_acknowledgements; i++) {
        count_holders(&w.acknowledgements[i]);
    }
    w.n_acknowledgements = 0;
}

static unsigned holders_needed(struct machine *leader)
{
    struct chassis_consensus_status status;
    unsigned voters = 0;
    chassis_consensus_status(chassis_streams_node(leader->streams), &status);
    for (unsigned i = 0; i < status.n_members; i++) {
        voters += !status.members[i].learner && !status.members[i].removing;
    }
    return (voters + 1) / 2; /* a majority, also of the voters before the last change */
}

void disks_acknowledged(struct machine *leader, uint32_t stream, uint64_t from, uint64_t to)
{
    struct chassis_journal_stream log = chassis_journal_stream(journal_of(leader), LOG_STREAM);
    if (w.n_acknowledgements == 0) {
        chassis_sim_at(w.base.sim, 0, check_acknowledgements, NULL);
    }
    if (w.n_acknowledgements < ACKNOWLEDGEMENTS_MAX) {
        w.acknowledgements[w.n_acknowledgements++] = (struct acknowledgement){
            stream, holders_needed(leader), from, to, log.last_index, log.last_term};
    }
}

void disks_wiped(struct sim_workload *base, unsigned node)
{
    w.damage.n = w.damage.node == node ? 0 : w.damage.n;
    for (uint32_t stream = 0; stream < STREAMS_MAX; stream++) {
        for (size_t index = 0; index < w.truth[stream].cap; index++) {
            w.truth[stream].facts[index].holders &= (uint16_t) ~(1U << node);
        }
    }
}

/* ---- all the time ---- */

static int check_missing(struct chassis_journal_range range, void *data)
{
    const struct machine *m = data;
    const struct truth *t = &w.truth[range.stream];
    uint64_t from = range.from > t->trim_asked ? range.from : t->trim_asked + 1;
    for (uint64_t index = from; !t->doomed && index <= range.to && index <= t->last; index++) {
        if (t->facts[index].holders & 1U << m->node && !damage_has_hit(m)) {
            wrong("node %u has lost record %" PRIu64 " of stream %u", m->node, index, range.stream);
            return 1;
        }
    }
    return 0;
}

static int learn_record(const struct chassis_journal_record *record, void *data)
{
    struct look *l = data;
    if (record->index != l->next++) {
        wrong("node %u: a read of stream %u skips", l->machine->node, l->stream);
    }
    learn(l->machine->node, l->stream, record->index, value_of(record));
    totals.read++;
    return l->next == l->end;
}

static void read_records(struct look *l)
{
    l->rc = chassis_journal_read(journal_of(l->machine), l->stream, l->next, SIZE_MAX, learn_record,
                                 l, &l->err);
}

static void look_at_stream(struct machine *m, uint32_t stream)
{
    struct truth *t = &w.truth[stream];
    struct chassis_journal_stream is = chassis_journal_stream(journal_of(m), stream);
    uint64_t readable = chassis_streams_stream(m->streams, stream).written_index;
    t->first = is.first_index > t->first && is.first_index > 1 ? is.first_index : t->first;
    if (is.first_index > t->trim_asked + 1) {
        wrong("node %u: stream %u begins at %" PRIu64 " untrimmed", m->node, stream,
              is.first_index);
    }
    check_missing((struct chassis_journal_range){stream, is.last_index + 1, UINT64_MAX}, m);
    if (is.first_index == 0 || readable < is.first_index) {
        return;
    }
    uint64_t n = readable + 1 - is.first_index;
    struct look l = {.machine = m, .stream = stream};
    l.next = dice(2) == 0 ? readable : is.first_index + dice(n);
    l.end = l.next + 8 <= readable ? l.next + 8 : readable + 1;
    read_records(&l);
    if (l.rc != 0 && l.rc != CHASSIS_UNAVAILABLE &&
        !(l.rc == CHASSIS_CORRUPT && damage_has_hit(m))) {
        wrong("node %u: %s", m->node, l.err.text);
    }
}

/* Reads all that is there, between the holes. False if there are any, or damage. */
static bool read_stream(struct machine *m, uint32_t stream)
{
    struct chassis_journal_stream is = chassis_journal_stream(journal_of(m), stream);
    struct look l = {.machine = m, .stream = stream, .next = is.first_index};
    bool whole = true;
    for (l.end = is.written_index + 1; is.first_index != 0 && l.next < l.end;) {
        read_records(&l);
        l.next += l.rc != 0;
        whole = whole && l.rc == 0;
    }
    return whole;
}

void disks_bounded(struct machine *m)
{
    chassis_journal_each_missing(journal_of(m), check_missing, m);
    for (unsigned i = 0; i <= LIVE; i++) {
        read_stream(m, i < LIVE ? w.live[i] : SLOW_STREAM);
    }
}

void disks_look(struct machine *m)
{
    if (!is_up(m)) {
        return;
    }
    chassis_sim_enter(m->loop);
    totals.missing += chassis_journal_missing(journal_of(m)) != 0;
    chassis_journal_each_missing(journal_of(m), check_missing, m);
    look_at_stream(m, dice(LIVE + 1) == 0 ? SLOW_STREAM : w.live[dice(LIVE)]);
    chassis_sim_leave(m->loop);
}

/* ---- at the end ---- */

bool disks_settled(struct machine *m)
{
    chassis_sim_enter(m->loop);
    bool whole = chassis_journal_missing(journal_of(m)) == 0;
    for (uint32_t stream = 1; whole && damage_has_hit(m) && stream < w.next_stream; stream++) {
        whole = stream == LOG_STREAM || read_stream(m, stream);
    }
    chassis_sim_leave(m->loop);
    return whole && chassis_list_empty(&m->appends);
}

static void check_stream(struct machine *m, uint32_t stream)
{
    const struct truth *t = &w.truth[stream];
    struct chassis_journal_stream is = chassis_journal_stream(journal_of(m), stream);
    struct look l = {.machine = m, .stream = stream, .next = is.first_index};
    l.end = is.last_index + 1;
    if (is.first_index != 0 && l.next < l.end) {
        read_records(&l);
    }
    bool whole = is.written_index == t->last && is.last_index == t->last &&
                 is.first_index >= t->first && (t->last == 0 || l.next == l.end);
    if (t->doomed ? is.first_index != 0 : !whole) {
        wrong("node %u ends with %" PRIu64 " … %" PRIu64 " of stream %u, read to %" PRIu64
              ", instead of %" PRIu64 " … %" PRIu64 "%s %s",
              m->node, is.first_index, is.written_index, stream, l.next, t->first, t->last,
              t->doomed ? " and forgotten" : "", l.err.text);
    }
}

void disks_check(struct machine *m)
{
    uint64_t used = chassis_sim_disk_used(w.base.hosts[m->node]), live = 0;
    chassis_sim_enter(m->loop);
    for (uint32_t stream = 1; stream < w.next_stream; stream++) {
        if (stream != LOG_STREAM) {
            check_stream(m, stream);
            live += chassis_journal_stream(journal_of(m), stream).bytes;
        }
    }
    chassis_sim_leave(m->loop);
    if (used > DISK_BYTES_MAX + 2 * live) {
        wrong("node %u uses %" PRIu64 " bytes of its disk for %" PRIu64, m->node, used, live);
    }
}
