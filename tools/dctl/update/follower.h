/* What a machine keeps about the environment that it follows.
 *
 * Invariants: each file is replaced whole. The state holds the last accepted update with
 * its signature, so its number counts only while the source has the same environment and that key.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_UPDATE_FOLLOWER_H
#define DCTL_UPDATE_FOLLOWER_H

#include "apps/apps.h"
#include "cli/output.h"
#include "download.h"
#include "update.h"

#define FOLLOWER_STATE  FOLLOWER_FOLDER "/state"
#define FOLLOWER_RESULT FOLLOWER_FOLDER "/result" /* a draft.site.v1.LastDeployment, as JSON */
#define FOLLOWER_STAGE  FOLLOWER_FOLDER "/stage"
#define FOLLOWER_HOLD   "hold"
#define FOLLOWER_PAUSE  "/run/draft/pull-pause"

struct follower_source {
    const char *url; /* or an absolute path */
    const char *environment;
    struct signature_key keys[UPDATE_KEYS_MAX];
    size_t n_keys;
    struct chassis_tls_files tls;
    struct dctl_node *also; /* the environments that a centre may choose instead; NULL = none */
    bool held;              /* set by follower_stage, as is the next */
    const char *unlisted;   /* what the centre has chosen in vain; NULL = nothing */
};

enum follower_phase {
    FOLLOWER_PENDING, /* the update is accepted, and not all of it has been tried */
    FOLLOWER_APPLIED,
    FOLLOWER_FAILED,
};

struct follower_state {
    struct update update;  /* number 0 = none */
    struct update applied; /* the last one, while a later one is pending or has failed */
    /* Lower numbers are refused. It is kept apart from the update, which may get damaged, and counts
     * while the source has the environment and keys of which `trust` is a digest. */
    uint64_t floor;
    const char *trust;
    struct dctl_node *floors; /* with `also`: those of the other environments, by their `trust` */
    bool held;                /* a pending update is only fetched; not stored */
    bool begun; /* it is being repaired or has switched a service, so no hold stops it */
    enum follower_phase phase;
    uint64_t deployment;        /* the number that the update's deployments have on this machine */
    struct dctl_node *services; /* the names of those that updates have installed here */
    struct dctl_node *environments; /* of all updates that were accepted here */
    struct dctl_node *displaced;    /* services that have lost their port in a pending update */
    const char *failure;            /* why the update has failed; else "" */
    const char *refusal;            /* why the last attempt was refused; else "" */
    struct dctl_node *events;       /* that Catalyst has yet to store */
};

/* --- follower.c --- */

/* Makes the folder. CHASSIS_BUSY while another command has the lock. Close the result. */
int follower_lock(struct dctl *d, struct chassis_error *err);
/* CHASSIS_NOT_FOUND if the machine follows nothing. CHASSIS_CORRUPT. */
int follower_source_read(struct dctl *d, struct follower_source *ret_source,
                         struct chassis_error *err);
int follower_source_write(struct dctl *d, const struct follower_source *source,
                          struct chassis_error *err);
/* Empty if there is no file. CHASSIS_CORRUPT. */
int follower_state_read(struct dctl *d, const struct follower_source *source,
                        struct follower_state *ret_state, struct chassis_error *err);
int follower_state_write(struct dctl *d, const struct follower_state *state,
                         struct chassis_error *err);
/* For Catalyst, which reports it to the centre of a site, and cannot read the state. It is written
 * only if it has changed. follower_state_write does this too. */
void follower_result_write(struct dctl *d, const struct follower_state *state);
const char *follower_phase_word(const struct follower_state *state);
bool follower_has_name(const struct dctl_node *list, const char *name);
/* Whether the last update must be applied again, for a lost service or a new secret. */
bool follower_needs_repair(struct dctl *d, const struct follower_state *state);
/* Whether a repair must go before a held update. If that update was accepted, the state returns to
 * the applied one. */
bool follower_repairs_under_hold(struct dctl *d, struct follower_state *state);
/* Removes unfinished downloads, except those of `update`. */
void follower_remove_parts(struct dctl *d, const struct update *update);
/* Gets the source's present update, and verifies its signature and environment. */
int follower_fetch(struct download *dl, const struct follower_source *source,
                   struct update *ret_update, struct chassis_error *err);

/* --- stage.c --- */

/* Gives the source the environment that the centre has chosen. With `refresh`, which needs the lock,
 * Blueprint is asked; else, or if that fails, its last answer counts. */
void follower_stage(struct dctl *d, struct follower_source *source, bool refresh);
/* CHASSIS_FAILED_PRECONDITION if this is a site with stages, and a hold could not have reached it.
 * Else it updates state->held. The timer's run first waits a while for the link. */
int follower_look_for_hold(struct dctl *d, const struct follower_source *source,
                           struct follower_state *state, struct chassis_error *err);

/* --- report.c --- */

/* The environment, the update, what became of it, and what runs. It is also the data of events. */
struct dctl_node *follower_describe(struct dctl *d, const struct follower_source *source,
                                    const struct follower_state *state);
/* Adds the event draft.update.`what` to the state, if this machine has a Catalyst. */
void follower_add_event(struct dctl *d, const struct follower_source *source,
                        struct follower_state *state, const char *what);
/* After each run. Only a new reason is written, and is an event. */
void follower_note_refusal(struct dctl *d, const struct follower_source *source,
                           struct follower_state *state, bool postponed,
                           const struct chassis_error *err);
int follower_connect_to_catalyst(struct dctl *d, struct chassis_error *err);
/* Sends the state's events. They stay in it if Catalyst does not store them. Problems are
 * printed, unless the command's own error `reported` has the same. */
void follower_send_events(struct dctl *d, struct follower_state *state,
                          const struct chassis_error *reported);

/* --- pull.c --- */

int follower_cmd_pull(struct dctl *d, int argc, char **argv, struct chassis_error *err);

#endif
