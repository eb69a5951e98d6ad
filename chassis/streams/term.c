/* Terms begin and end, and each iteration of consensus moves the entries on. */
#include "journal/damage.h"
#include "journal/holes.h"
#include "streams/internal.h"

void chassis_streams_listen(struct chassis_streams *s, const struct chassis_streams_events *events,
                            void *data)
{
    s->events = events;
    s->events_data = data;
}

static bool lacks_first_stream(struct chassis_streams *s)
{
    struct chassis_journal_range all = {s->options.first_stream, 1, UINT64_MAX}, hole;
    return all.stream != 0 && chassis_journal_first_missing(s->journal, all, &hole);
}

static void try_begin(struct chassis_streams *s)
{
    if (s->state != TERM_FOLLOWING || s->term == 0 || s->term == s->spent_term || s->handing_over ||
        s->events == NULL || !lead_idle(s) || lacks_first_stream(s)) {
        return;
    }
    s->state = TERM_LEADING;
    s->events->begin(s->events_data);
}

static void lose(struct chassis_streams *s)
{
    s->term = 0;
    if (s->state == TERM_LEADING || s->state == TERM_HANDING_OVER) {
        s->state = TERM_LOST;
        if (s->events != NULL) {
            s->events->lost(s->events_data);
        }
    }
    lead_drop(s, CHASSIS_OUTCOME_UNKNOWN);
}

void term_leadership(void *data, bool leader, uint64_t term)
{
    struct chassis_streams *s = data;
    if (s->term != 0) {
        lose(s);
    }
    s->term = leader ? term : 0;
    try_begin(s);
}

bool term_hand_over(void *data)
{
    struct chassis_streams *s = data;
    s->handing_over = true;
    s->spent_term = 0;
    if (s->state == TERM_LEADING) {
        s->state = TERM_HANDING_OVER;
        if (s->events != NULL) {
            s->events->hand_over(s->events_data);
        }
    }
    return s->state != TERM_HANDING_OVER && lead_idle(s);
}

void chassis_streams_stop_waiting(struct chassis_streams *s)
{
    s->stops_waiting = true;
}

void chassis_streams_release(struct chassis_streams *s)
{
    if (s->node == NULL) {
        return;
    }
    s->spent_term = s->state == TERM_LEADING ? s->term : s->spent_term;
    s->state = TERM_FOLLOWING;
    chassis_consensus_wake(s->node);
}

static void on_transferred(int status, const char *text, void *log)
{
    if (status != 0) {
        chassis_log_warn(log, "cannot hand over, although the log is damaged",
                         chassis_f_str("reason", text));
    }
}

/* A checkpoint soon takes the place of damaged entries. If it does not, and a follower waits for one
 * of them, another leader must send it. */
static void leave_if_damaged(struct chassis_streams *s, const struct chassis_records_state *state)
{
    uint64_t damaged = chassis_journal_damaged_log(s->journal), now = chassis_now_ns(s->loop);
    if (damaged == 0 || !state->leads || state->closing || state->handing_over) {
        s->damaged_ns = now;
    }
    if (now - s->damaged_ns < CHASSIS_NS_PER_S) {
        return;
    }
    struct chassis_consensus_status status;
    unsigned behind = 0, able = 0;
    chassis_consensus_status(s->node, &status);
    s->damaged_ns = now;
    for (const struct chassis_consensus_member *m = status.members;
         m != status.members + status.n_members; m++) {
        if (m->id != status.id && m->connected) {
            behind += m->match_index < damaged;
            able += m->match_index >= damaged && !m->learner;
        }
    }
    if (behind != 0 && able != 0) {
        chassis_consensus_transfer(s->node, 0, on_transferred, s->log);
    }
}

uint64_t term_iterate(void *data, const struct chassis_records_state *state)
{
    struct chassis_streams *s = data;
    if (s->term != 0 && (!state->leads || state->term != s->term)) {
        lose(s); /* first: another leader's entries may have the indexes of ours */
    }
    s->handing_over = state->handing_over || state->closing;
    follow_committed(s, state->committed);
    lead_complete(s, s->options.injected & CHASSIS_INJECTED_LOCAL_COMPLETION ? state->durable
                                                                             : s->seen);
    try_begin(s);
    lead_submit(s);
    if (lead_report_blocked(s) && s->stops_waiting) {
        lose(s);
    }
    notes_iterate(s, state);
    fetch_iterate(s, state);
    leave_if_damaged(s, state);
    return s->seen;
}

/* ---- read barriers ---- */

static void on_read(struct chassis_read *read)
{
    struct chassis_streams_barrier *b =
        chassis_container_of(read, struct chassis_streams_barrier, read);
    bool leads = b->begun != 0 && b->begun == b->streams->term;
    b->status = leads ? read->status : CHASSIS_NOT_LEADER;
    b->done(b);
}

bool chassis_streams_confirm(struct chassis_streams *s, struct chassis_streams_barrier *b)
{
    b->status = 0;
    if (s->node == NULL) {
        return true;
    }
    b->streams = s;
    b->begun = s->state != TERM_LOST ? s->term : 0;
    b->read = (struct chassis_read){.executor = s->loop, .done = on_read};
    chassis_consensus_read(s->node, &b->read);
    return false;
}
