/* Standby threads share a serving loop whose handlers mostly wait, as for another service.
 *
 * All of them wait in the loop's epoll set, and the kernel wakes the latest. That one reads the request,
 * runs the handler and writes the answer. The others are already waiting, so nobody is woken to take
 * over. The last thread that is ready posts such a handler to the workers instead.
 */
#include <sys/param.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/threads.h"
#include "loop/internal.h"
#include "os/fibers.h"
#include "os/os.h"

enum {
    /* Iterations with a waiting handler, less those with short ones. A short handler is cheaper on a
     * loop with one thread, where nobody is woken for a request that comes meanwhile. */
    LEAD_MIN = 32,
    LEAD_MAX = 64,
    /* So many in one iteration count against: under load, standbys would split the batches. */
    BATCH_MIN = 5,
    /* If more of the iterations bring several, one handler at a time runs on these threads. The calls
     * of the others then leave together, which only those of workers do. */
    CROWDED_PERMILLE = 80,
    CROWDING_ITERATIONS = 64, /* over which that share is averaged */
    IDLE_MS = 10000,
};

/* Any thread may be away, so the earliest timer gets a descriptor in the set. */
static bool share_loop(struct chassis_loop *loop)
{
    int fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    struct epoll_event event = {.events = EPOLLIN | EPOLLET, .data.fd = fd};
    if (fd >= 0 && epoll_ctl(loop->epoll_fd, EPOLL_CTL_ADD, fd, &event) != 0) {
        close(fd);
        return false;
    }
    if (fd >= 0) {
        loop->timer_fd = fd;
        loop->until_ms = UINT64_MAX;
        loop_sockets_share(loop);
    }
    return fd >= 0;
}

void loop_set_timer_fd(struct chassis_loop *loop, int ms, uint64_t until_ms)
{
    if (ms >= 0 && until_ms < loop->until_ms) {
        const struct itimerspec time = {.it_value = {ms / 1000, ms % 1000 * 1000000L + 1}};
        timerfd_settime(loop->timer_fd, 0, &time, NULL);
        loop->until_ms = until_ms;
    }
}

static void *standby_main(void *data)
{
    struct loop_standby *self = data;
    struct chassis_loop *loop = self->loop;
    struct chassis_short_tasks tasks;
    chassis_short_tasks_init(&tasks);
    tasks.keeps_one = true; /* no backup poller would post those behind one that blocks */
    pthread_setname_np(pthread_self(), loop->name);
    chassis_os_low_latency();
    loop_enter(loop);
    for (bool polls = true, is_needed = true;
         loop_may_go_on(loop) && (is_needed || loop->n_ready == 1);) {
        bool has_worked = loop_turn(loop, &tasks, polls, IDLE_MS);
        polls = !loop_run_waiting_task(loop, &tasks) || !polls;
        is_needed = !polls || (has_worked && loop->lead != 0);
    }
    loop->n_ready--;
    self->has_ended = true;
    loop_wake(loop); /* the next thread may have to stop too */
    loop_leave(loop);
    chassis_short_tasks_fini(&tasks);
    return NULL;
}

static void start_standby(struct chassis_loop *loop)
{
    struct loop_standby *s = loop->standbys;
    while (s < loop->standbys + LOOP_STANDBYS_MAX && s->loop != NULL && !s->has_ended) {
        s++;
    }
    if (s == loop->standbys + LOOP_STANDBYS_MAX || !loop_may_go_on(loop) ||
        (!loop_is_shared(loop) && !share_loop(loop))) {
        return;
    }
    if (s->loop != NULL) {
        pthread_join(s->thread, NULL);
    }
    *s = (struct loop_standby){.loop = loop};
    if (chassis_thread_create(&s->thread, NULL, standby_main, s) == 0) {
        loop->n_ready++;
    } else {
        s->loop = NULL;
        loop->lead = 0; /* the next try waits for a while */
    }
}

static void count_lead(struct chassis_loop *loop, struct chassis_short_tasks *tasks)
{
    bool is_batch = tasks->n_waiting >= BATCH_MIN;
    unsigned against = (is_batch ? tasks->n_waiting : 0) + tasks->saw_short;
    loop->lead += tasks->n_waiting != 0 && !is_batch && loop->lead < LEAD_MAX;
    loop->lead -= MIN(against, loop->lead);
    if (tasks->n_waiting != 0) {
        loop->crowding -= loop->crowding / CROWDING_ITERATIONS;
        loop->crowding += tasks->n_waiting > 1 ? 1000 : 0;
    }
    tasks->n_waiting = 0;
    tasks->saw_short = false;
}

bool loop_run_waiting_task(struct chassis_loop *loop, struct chassis_short_tasks *tasks)
{
    count_lead(loop, tasks);
    if (tasks->one == NULL) {
        return false;
    }
    bool is_crowded =
        loop->n_running != 0 && loop->crowding > CROWDED_PERMILLE * CROWDING_ITERATIONS;
    if (loop->n_ready == 1 || is_crowded || tasks->pending || os_fibers_exist() ||
        chassis_os_caller_task_pending()) {
        chassis_short_tasks_post_one(tasks);
        if (loop->n_ready == 1 && !is_crowded && loop->lead >= LEAD_MIN) {
            start_standby(loop);
        }
        return false;
    }
    loop->n_running++;
    loop_step_out(loop);
    chassis_short_tasks_run_one(tasks);
    loop_step_in(loop);
    loop->n_running--;
    return true;
}

/* None is started once the loop is stopping. */
void loop_standbys_join(struct chassis_loop *loop)
{
    loop_wake(loop);
    for (unsigned i = 0; i < LOOP_STANDBYS_MAX; i++) {
        pthread_mutex_lock(&loop->run_lock);
        const struct loop_standby s = loop->standbys[i];
        pthread_mutex_unlock(&loop->run_lock);
        if (s.loop != NULL) {
            pthread_join(s.thread, NULL);
        }
    }
}
