/* Decides which beginnings and ends of findings are due: see notify.h. */
#include <string.h>

#include "notify.h"

enum { ENTRIES_MAX = 500 }; /* bounds the record; further findings wait for room */

static notify_entry *find_entry(const notify_state *state, const char *id)
{
    for (size_t i = 0; i < state->n_findings; i++) {
        if (strcmp(state->findings[i]->id, id) == 0) {
            return state->findings[i];
        }
    }
    return NULL;
}

static const struct survey_finding *find(const struct survey_report *report, const char *id)
{
    for (size_t i = 0; i < report->n_findings; i++) {
        if (strcmp(report->findings[i].id, id) == 0) {
            return &report->findings[i];
        }
    }
    return NULL;
}

/* A time that lies ahead was written under a wrong clock, and must not silence a finding. */
static bool has_passed(uint64_t since_s, uint64_t duration_s, uint64_t now_s)
{
    return (now_s > since_s ? now_s - since_s : since_s - now_s) >= duration_s;
}

static notify_entry *add(notify_state *state, const notify_entry *entry,
                         struct chassis_arena *arena)
{
    notify_entry *copy = memcpy(chassis_arena_alloc(arena, sizeof *copy), entry, sizeof *copy);
    state->findings[state->n_findings++] = copy;
    return copy;
}

static notify_state with_room(const notify_state *state, size_t n, struct chassis_arena *arena)
{
    notify_state empty = *state;
    empty.findings = chassis_arena_alloc(arena, (n + 1) * sizeof(void *));
    empty.n_findings = 0;
    return empty;
}

/* What could not be checked has not ended. */
static void observe(notify_state *next, const notify_state *state,
                    const struct survey_report *report, const struct survey_report *causes,
                    struct chassis_arena *arena)
{
    uint64_t now_s = report->time_ns / SURVEY_SECOND_NS;
    for (size_t i = 0; i < state->n_findings; i++) {
        notify_entry *e = add(next, state->findings[i], arena);
        if (find(report, e->id) != NULL) {
            e->absent_s = 0;
        } else if (e->absent_s == 0 && !(e->sent && survey_may_miss(report, e->id))) {
            e->absent_s = now_s;
        }
    }
    for (size_t i = 0; i < causes->n_findings; i++) {
        const struct survey_finding *f = &causes->findings[i];
        size_t max = f->error ? ENTRIES_MAX : ENTRIES_MAX / 2;
        if (!f->quiet && next->n_findings < max && find_entry(next, f->id) == NULL) {
            notify_entry e = DRAFT__MACHINES__V1__NOTIFICATIONS__FINDING__INIT;
            e.id = chassis_arena_strdup(arena, f->id);
            e.first_seen_s = now_s;
            add(next, &e, arena);
        }
    }
}

struct notify_plan notify_plan(const notify_settings *settings, const notify_state *state,
                               const struct survey_report *report, struct chassis_arena *arena)
{
    const struct survey_report causes = survey_fold(report, arena);
    uint64_t now_s = report->time_ns / SURVEY_SECOND_NS;
    size_t max = state->n_findings + causes.n_findings;
    struct notify_plan plan = {.begun = chassis_arena_alloc(arena, (max + 1) * sizeof(void *)),
                               .ended = chassis_arena_alloc(arena, (max + 1) * sizeof(void *)),
                               .unsent = with_room(state, max, arena),
                               .sent = with_room(state, max, arena)};
    observe(&plan.unsent, state, report, &causes, arena);
    for (size_t i = 0; i < plan.unsent.n_findings; i++) {
        notify_entry *e = plan.unsent.findings[i];
        const struct survey_finding *f = find(&causes, e->id);
        if (e->absent_s != 0 && has_passed(e->absent_s, settings->end_after_s, now_s)) {
            if (e->text[0] != '\0') { /* its beginning was due, even if that was never delivered */
                plan.ended[plan.n_ended++] = e;
            }
            continue;
        }
        notify_entry *after = add(&plan.sent, e, arena);
        if (f != NULL && (!e->sent || (f->error && !e->error)) &&
            has_passed(e->first_seen_s, settings->begin_after_s, now_s)) {
            plan.begun[plan.n_begun++] = f;
            after->text = e->text = chassis_arena_strdup(arena, f->text);
            after->sent = true;
            after->error = f->error;
        }
    }
    return plan;
}

void notify_merge(notify_state *shared, const notify_state *own, struct chassis_arena *arena)
{
    notify_state merged = with_room(shared, shared->n_findings + own->n_findings, arena);
    for (size_t i = 0; i < shared->n_findings; i++) {
        const notify_entry *theirs = shared->findings[i], *ours = find_entry(own, theirs->id);
        add(&merged, ours != NULL && ours->sent && !theirs->sent ? ours : theirs, arena);
    }
    for (size_t i = 0; i < own->n_findings; i++) {
        if (find_entry(shared, own->findings[i]->id) == NULL) {
            add(&merged, own->findings[i], arena);
        }
    }
    *shared = merged;
}
