/* What the files of this module share; included by no other module. */
#ifndef CHASSIS_LOOP_INTERNAL_H
#define CHASSIS_LOOP_INTERNAL_H

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <uv.h>

#include "base/assert.h"
#include "base/list.h"
#include "loop/loop.h"
#include "os/backup_poller.h"
#include "os/timers.h"
#include "os/queue.h"
#include "os/short_tasks.h"

enum { SIGNALS_MAX = 8, LOOP_STANDBYS_MAX = 7 };

struct watched_signal {
    uv_signal_t handle;
    chassis_loop_signal_cb cb;
    void *data;
    bool used;
};

struct loop_standby {
    struct chassis_loop *loop; /* NULL = the place is free */
    pthread_t thread;
    bool has_ended; /* it is to be joined */
};

/* Guarded by run_lock, except for the fields that `mutex` guards. */
struct chassis_loop {
    struct chassis_executor executor; /* first: the executor handed out is this struct */
    char name[16];
    uv_loop_t uv;
    int wake_fd;        /* an eventfd that wakes the thread */
    atomic_uint wakers; /* threads about to write to wake_fd; it stays open for them */
    uv_check_t iteration_end;
    uv_timer_t alarm; /* fires for the earliest of `timers` */
    pthread_t thread;
    struct watched_signal signals[SIGNALS_MAX];
    struct chassis_list children, probes;
    struct chassis_queue deferred;
    struct chassis_timers timers;
    uint64_t alarm_due_ns; /* due time of `alarm`; UINT64_MAX = not set */

    int epoll_fd;                    /* -1 until a socket is watched */
    struct chassis_socket **sockets; /* by descriptor */
    size_t n_sockets;

    struct chassis_backup_poller backup_poller;
    uint64_t caller_runs_from_ns; /* of the loop's thread: it takes no such task before */
    unsigned slow_tasks;          /* in a row */
    bool serving;                 /* of the loop's thread: it runs short tasks */
    struct chassis_short_tasks short_tasks;

    struct loop_standby standbys[LOOP_STANDBYS_MAX];
    unsigned n_ready;    /* of the loop's thread and its standbys: those that run no handler */
    unsigned n_running;  /* of them, those that run a waiting one */
    unsigned crowding;   /* how often several come in one iteration, lately */
    unsigned lead;       /* of waiting handlers over short ones, lately */
    atomic_int timer_fd; /* -1 until the first standby; from then on the loop is shared */

    /* Held by the thread that runs the loop. The loop's own thread releases it only to wait. */
    pthread_mutex_t run_lock;
    uint64_t
        until_ms; /* how long the thread waits at most, or when `timer_fd` rings; libuv's time */

    pthread_mutex_t mutex; /* guards the three below */
    struct chassis_queue inbox;
    unsigned
        waiting; /* threads that a post must wake; the others look at the inbox by themselves */
    bool stopping;
};

static inline bool loop_is_shared(const struct chassis_loop *loop)
{
    return loop->timer_fd >= 0;
}

/* timers.c */
void loop_timer_arm(struct chassis_loop *loop, struct chassis_timer *timer, uint64_t delay_ns);
void loop_timer_cancel(struct chassis_loop *loop, struct chassis_timer *timer);
void loop_timers_run(struct chassis_loop *loop);

/* socket.c */
void loop_socket_report(struct chassis_loop *loop, const struct epoll_event *event);
void loop_sockets_share(struct chassis_loop *loop);
/* After an iteration: has the events that may still hold reported once more. */
void loop_sockets_report_again(struct chassis_loop *loop, const struct epoll_event *events, int n);

/* life.c */
void loop_close_handles(struct chassis_loop *loop); /* and libuv's loop */

/* loop.c */
extern const struct chassis_executor_ops loop_ops;
void *loop_main(void *data);
bool loop_backup_step(void *data, uint64_t until_ns);
void loop_ask_to_stop(struct chassis_loop *loop);
void loop_wake(struct chassis_loop *loop);
void loop_run_deferred(struct chassis_loop *loop);
bool loop_may_go_on(struct chassis_loop *loop);
/* Take and release run_lock. */
void loop_enter(struct chassis_loop *loop);
void loop_leave(struct chassis_loop *loop);
/* The same around handlers. */
void loop_step_out(struct chassis_loop *loop);
void loop_step_in(struct chassis_loop *loop);
/* One iteration, which keeps handlers in `tasks` (may be NULL). Without `polls` it may only run the
 * inbox. False if it has waited for `most_ms` (-1 = no limit) in vain. */
bool loop_turn(struct chassis_loop *loop, struct chassis_short_tasks *tasks, bool polls,
               int most_ms);

/* standby.c */
/* Makes `timer_fd` ring in `ms` (-1 = never), which is at `until_ms`, unless it rings before. */
void loop_set_timer_fd(struct chassis_loop *loop, int ms, uint64_t until_ms);
/* After an iteration: runs or posts the one task that it has kept. True if it has run. */
bool loop_run_waiting_task(struct chassis_loop *loop, struct chassis_short_tasks *tasks);
void loop_standbys_join(struct chassis_loop *loop); /* without run_lock */

/* signals.c */
void loop_mask_signals(const struct chassis_loop *loop, int how);

/* child.c */
void loop_children_abandon(struct chassis_loop *loop);

/* probe.c */
void loop_probes_abandon(struct chassis_loop *loop);

#endif
