/* dctl machine notify: sends a message when a finding begins and when it ends.
 *
 * Every machine runs the checks. They share what was sent in one record of Blueprint, and the machine
 * that changes it first sends the message. Without a majority each goes on with its own copy.
 *
 * Invariants: a finding counts as sent only after its delivery, so a message may be repeated but is
 * not lost. No error has more of a URL than its host.
 * Threads: the main thread. Ownership: everything lives in the arena.
 */
#ifndef DCTL_NOTIFY_H
#define DCTL_NOTIFY_H

#include "console/survey/report.h"
#include "dctl.h"
#include "draft/machines/v1/machines.chassis.h"

typedef Draft__Machines__V1__NotifySettings notify_settings;
typedef Draft__Machines__V1__Notifications notify_state;
typedef Draft__Machines__V1__Notifications__Finding notify_entry;

/* --- plan.c: pure --- */

struct notify_plan {
    const struct survey_finding **begun; /* or have become errors */
    const notify_entry **ended;
    size_t n_begun, n_ended;
    notify_state unsent, sent; /* the next state, before and after the delivery */
};
struct notify_plan notify_plan(const notify_settings *settings, const notify_state *state,
                               const struct survey_report *report, struct chassis_arena *arena);
/* Adds to `shared` what a machine has sent by itself. */
void notify_merge(notify_state *shared, const notify_state *own, struct chassis_arena *arena);

/* --- send.c --- */

/* An empty plan gives the test message. */
int notify_send(struct dctl *d, const notify_settings *settings, const char *machine,
                const struct notify_plan *plan, struct chassis_error *err);
/* Does nothing if none is set. */
int notify_heartbeat(const notify_settings *settings, struct chassis_error *err);

/* --- command.c --- */

/* Checks the command's options. `*ret_json` gets the settings among them, or NULL if there are none.
 * Returns as a command. */
int notify_read_options(struct dctl *d, const char **ret_json, struct chassis_error *err);

/* --- run.c --- */

/* One run of the timer. */
int notify_run(struct dctl *d, const notify_settings *settings, struct chassis_error *err);
/* Ends the finding about this machine's failed delivery, which no run will repeat. */
void notify_forget_failure(struct dctl *d);

#endif
