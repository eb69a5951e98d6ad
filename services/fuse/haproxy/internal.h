/* Internals of the adapter.
 *
 *   adapter.c   lifecycle, choosing the next step      apply.c    a new configuration, step by step
 *   servers.c   servers through the runtime socket     nack.c    which route was refused
 *   describe.c  its status as a proxy                    resume.c   a start without Blueprint
 *
 * Two queues run concurrently, each with one job at a time: `main` (inspect, write, check, reload)
 * and `servers`. Only `main` runs while HAProxy's worker is being replaced.
 * The job `probe` only asks the master about its worker, so it may run at any time.
 */
#ifndef FUSE_HAPROXY_INTERNAL_H
#define FUSE_HAPROXY_INTERNAL_H

#include <chassis/metrics.h>

#include "fuse/haproxy/adapter.h"
#include "fuse/haproxy/live.h"
#include "fuse/haproxy/process.h"
#include "fuse/haproxy/requests.h"

enum fuse_haproxy_phase {
    FUSE_HAPROXY_IDLE,
    FUSE_HAPROXY_LOOKING,   /* inspecting the running HAProxy, if any */
    FUSE_HAPROXY_CHECKING,  /* written, haproxy -c runs */
    FUSE_HAPROXY_BISECTING, /* refused: halves are tried */
    FUSE_HAPROXY_CHECKED,   /* waits for the servers' queue */
    FUSE_HAPROXY_CHANGING,  /* renamed, reload or start under way */
};

/* A job runs `work` on a worker, then `done` on the loop. */
struct fuse_haproxy_job {
    struct chassis_task task;
    struct fuse_haproxy *haproxy;
    void (*work)(struct fuse_haproxy_job *job);
    void (*done)(struct fuse_haproxy *haproxy, struct fuse_haproxy_job *job);
    bool busy;
    uint64_t posted_ns;
    int rc;
    struct chassis_error err;
    /* in */
    const struct fuse_plan *plan;
    char file[24];
    bool reload; /* else a start */
    struct chassis_buf words;
    struct chassis_buf lost; /* servers whose sessions are to end */
    pid_t stop;              /* end this master */
    struct fuse_runtime_batch commands, removals;
    /* in and out */
    struct fuse_master master;
    /* out */
    pid_t deaf; /* a master that lives but does not answer */
    uint64_t structure;
    bool lacks_lua; /* of the worker `asked`; the probe keeps both from run to run */
    pid_t asked;
    unsigned n_probes; /* since the start */
    struct chassis_buf state;
};

/* A refused version of a route. */
struct fuse_haproxy_rejected {
    char name[FUSE_NAME_MAX + 1];
    uint64_t version;
};
struct fuse_haproxy_nack {
    struct fuse_haproxy_rejected *candidates; /* by name */
    unsigned n, low, high, mid;
    enum { NACK_NONE, NACK_WITHOUT, NACK_FIRST_HALF, NACK_ALONE } step;
    unsigned try_low, try_high; /* of the trial */
};

/* Tracks sent and accepted versions, either of the configuration or of the servers. */
struct fuse_haproxy_track {
    char sent[40], acked[40];
    int64_t sent_ns, acked_ns, refused_ns; /* Unix */
    uint64_t begun_ns, lag_us, refusals;
    char words[FUSE_WORDS_MAX + 1];
};

/* Changes of routes that follow each other closely share a reload. */
struct fuse_haproxy_burst {
    uint64_t first_ns; /* of the changes that HAProxy lacks */
    uint64_t last_ns;
    unsigned n;             /* changes that came soon after another */
    uint64_t more_until_ns; /* a caller has announced more; 0 = none has */
};

struct fuse_haproxy {
    struct fuse_haproxy_options options;
    char *directory, *program;
    struct fuse_proxy proxy;
    struct fuse_requests *requests;
    struct chassis_executor *loop;
    struct chassis_timer iteration, watch;
    enum fuse_haproxy_phase phase;
    bool ready, closing;
    enum { FUSE_HAPROXY_WANTED, FUSE_HAPROXY_WITHDRAWING, FUSE_HAPROXY_WITHDRAWN } standing;
    bool saved_for_stop;
    void (*closed)(void *data);
    void *closed_data;

    struct fuse_master master; /* pid 0 = none runs */
    unsigned long long start_time;
    int64_t connected_ns;
    uint64_t started_ns; /* the last start by us */
    uint64_t look_at_ns; /* earliest next inspection */
    unsigned deaf_looks; /* consecutive inspections without an answer */
    pid_t given_up;      /* an unresponsive master that was asked to stop */
    struct {
        pid_t pid;
        unsigned long long start_time;
    } lost; /* a master that could no longer be found by its files, but may live and serve */
    bool must_look;         /* HAProxy's state is unknown */
    struct fuse_plan *plan; /* the running configuration; NULL = none of ours */
    struct fuse_live *live;
    bool *backend_changed; /* by backend of `plan` */
    bool servers_changed;
    unsigned servers_failed;           /* in a row */
    uint64_t resume_at_ns, save_at_ns; /* see resume.c; 0 = not due */

    bool changed; /* the structure may have changed */
    struct fuse_haproxy_burst burst;
    bool force; /* reload even if the structure is the same */
    struct fuse_plan *next;
    struct fuse_plan *trial;
    struct fuse_run *run;
    void (*trial_done)(struct fuse_haproxy *haproxy, bool fine, const char *words);
    uint64_t not_before_ns;
    unsigned n_retries;     /* the pause doubles with each */
    char retry_reason[400]; /* of the latest one */
    struct fuse_haproxy_rejected *rejected;
    unsigned n_rejected;
    struct fuse_haproxy_nack nack;
    struct fuse_plan_versions accepted; /* the last that HAProxy took of each route */

    struct fuse_haproxy_job main, servers, probe;
    uint64_t probe_at_ns;
    unsigned probes_failed; /* in a row */
    bool lacks_lua;         /* the last worker that the probe has asked */
    struct fuse_haproxy_track configuration_track, servers_track;
    struct chassis_counter *reloads, *refused, *commands, *restarts, *workers_ended;
    struct chassis_gauge *old_workers;
    struct chassis_histogram *apply_time[2];
};

void haproxy_schedule(struct fuse_haproxy *h);
void haproxy_job_post(struct fuse_haproxy *h, struct fuse_haproxy_job *job,
                      void (*work)(struct fuse_haproxy_job *job),
                      void (*done)(struct fuse_haproxy *h, struct fuse_haproxy_job *job));
/* Records the plan and the servers that HAProxy now runs. Takes ownership of both. */
void haproxy_adopt(struct fuse_haproxy *h, struct fuse_plan *plan, struct fuse_live *live);
/* Records that no configuration of ours is known to run. */
void haproxy_forget(struct fuse_haproxy *h);
/* Schedules a retry with a growing back-off. */
void haproxy_again_later(struct fuse_haproxy *h, const char *what, const char *words);

void haproxy_look(struct fuse_haproxy *h);
void haproxy_apply(struct fuse_haproxy *h);
void haproxy_change(struct fuse_haproxy *h); /* CHECKED → CHANGING */
/* Renders the snapshot without hidden routes. On failure, records the error and returns NULL. */
struct fuse_plan *haproxy_render(struct fuse_haproxy *h);
/* Writes the plan to `file` and has HAProxy check it. The plan moves to h->trial. */
void haproxy_try(struct fuse_haproxy *h, struct fuse_plan *plan, const char *file,
                 void (*done)(struct fuse_haproxy *h, bool fine, const char *words));

void haproxy_servers(struct fuse_haproxy *h);

/* Starts HAProxy with the file that is there, unless one runs. */
void haproxy_resume(struct fuse_haproxy *h);
/* Writes the present servers into that file, without a reload. */
void haproxy_save(struct fuse_haproxy *h);
void haproxy_save_later(struct fuse_haproxy *h);

/* In the phase IDLE, while HAProxy is not wanted. */
void haproxy_withdraw_step(struct fuse_haproxy *h);

void haproxy_nack_begin(struct fuse_haproxy *h);
void haproxy_nack_end(struct fuse_haproxy *h);
/* Forgets rejected versions that the snapshot no longer has. */
void haproxy_forgive(struct fuse_haproxy *h);
bool haproxy_hides(const struct fuse_entry *entry, void *data);
/* Fills in the versions of a plan that was just rendered. A withheld route keeps its accepted one. */
void haproxy_note_versions(const struct fuse_haproxy *h, struct fuse_plan *plan);
/* HAProxy runs this plan: moves its versions, if it still has them, to h->accepted. */
void haproxy_accept_versions(struct fuse_haproxy *h, struct fuse_plan *plan);

extern const struct fuse_proxy_ops haproxy_proxy_ops;
void haproxy_track_sent(struct fuse_haproxy *h, struct fuse_haproxy_track *track, uint64_t revision,
                        uint64_t structure);
void haproxy_track_acked(struct fuse_haproxy *h, struct fuse_haproxy_track *track);
void haproxy_track_refused(struct fuse_haproxy *h, struct fuse_haproxy_track *track,
                           const char *words);

#endif
