#include "rpc/client/batch.h"

#include "base/assert.h"
#include "log/writing.h"
#include "os/short_tasks.h"
#include "rpc/fiber.h"
#include "rpc/run_time.h"

enum { LARGE_BYTES = 16 << 10 }; /* such a request fills packets, and would hold up the others */

/* The calls that the lingering caller will take. */
static struct {
    pthread_mutex_t lock;
    struct chassis_queue calls;
} gathered = {.lock = PTHREAD_ADAPTIVE_MUTEX_INITIALIZER_NP, .calls.tail = &gathered.calls.head};

static struct rpc_unary *call_of(struct chassis_task *task)
{
    return chassis_container_of(task, struct rpc_unary, task);
}

static struct rpc_lane *lane_of(struct chassis_list *link)
{
    return chassis_list_entry(link, struct rpc_lane, of_reader);
}

/* ---- sending ---- */

/* Empties `calls`. Those that find a line join the reader, which may be NULL. */
static void send_calls(struct chassis_queue *calls, struct rpc_reader *reader)
{
    struct rpc_batch batch;
    batch.reader = reader;
    batch.n = 0;
    while (calls->n != 0) {
        struct rpc_unary *u = call_of(chassis_queue_pop(calls));
        if (!rpc_unary_open_attempt(u, reader != NULL ? &batch : NULL)) {
            continue;
        }
        if (rpc_lane_is_on_line(&u->main)) {
            batch.n %= RPC_BATCH_MAX;
            batch.lanes[batch.n++] = &u->main;
            rpc_lane_send_on_line(&u->main, reader);
        } else {
            rpc_lane_send(&u->main);
        }
    }
}

void rpc_batch_send(struct chassis_queue *calls)
{
    send_calls(calls, NULL);
}

/* Leaves the calls to a caller that lingers, or lingers and adds those of others. */
static void gather_calls(struct chassis_queue *calls)
{
    const struct rpc_payload *request = call_of(calls->head)->request;
    if (request == NULL || request->len >= LARGE_BYTES) {
        return;
    }
    pthread_mutex_lock(&gathered.lock);
    bool is_first = gathered.calls.n == 0;
    bool joins = !is_first || os_count_waking(OS_PARK_FOR_ANY) != 0;
    while (joins && calls->n != 0) {
        call_of(calls->head)->has_company = true;
        chassis_queue_push(&gathered.calls, chassis_queue_pop(calls));
    }
    pthread_mutex_unlock(&gathered.lock);
    if (joins && is_first) {
        os_linger();
        pthread_mutex_lock(&gathered.lock);
        chassis_queue_take_all(calls, &gathered.calls);
        pthread_mutex_unlock(&gathered.lock);
    }
}

/* ---- reading ---- */

static bool reads_for(const struct rpc_reader *reader, const struct rpc_wait_group *group)
{
    chassis_list_foreach (it, &reader->lanes) {
        if (lane_of(it)->u->waiter == group) {
            return true;
        }
    }
    return false;
}

/* Returns the group of the lane's caller, and keeps that caller waiting. NULL if the attempt is being
 * ended: its caller may then be gone. */
static struct rpc_wait_group *hold_caller(struct rpc_lane *lane)
{
    pthread_mutex_lock(&lane->op.client->lock);
    struct rpc_wait_group *group = lane->op.ending == 0 ? lane->u->waiter : NULL;
    if (group != NULL) {
        atomic_fetch_add(&group->pending, 1);
    }
    pthread_mutex_unlock(&lane->op.client->lock);
    return group;
}

/* Gives the lines to another caller. If all attempts are being ended, it keeps them for a moment. */
static void hand_over(struct rpc_reader *from)
{
    struct rpc_wait_group *group = NULL;
    for (struct chassis_list *it = from->lanes.prev; it != &from->lanes && group == NULL;
         it = it->prev) {
        group = hold_caller(lane_of(it));
    }
    if (group == NULL) {
        return;
    }
    struct rpc_reader *to = &group->reader;
    CHASSIS_ASSERT(to->lines.first == NULL && chassis_list_empty(&to->lanes));
    to->lines = from->lines;
    from->lines.first = NULL;
    chassis_list_foreach_safe (it, &from->lanes) {
        chassis_list_remove(it);
        chassis_list_append(&to->lanes, it);
        lane_of(it)->reader = to;
    }
    os_unpark(&group->parker, &from->wakeups);
}

/* Reads until the group's own attempts on lines are over. Afterwards its reader is empty. */
static void read_lines(struct rpc_wait_group *group)
{
    struct rpc_reader *reader = &group->reader;
    rpc_lines->flush(&reader->lines);
    while (reader->lines.first != NULL) {
        if (!reads_for(reader, group)) {
            hand_over(reader);
        }
        if (reader->lines.first != NULL) {
            os_wake_all(&reader->wakeups);
            os_end_lingering_if_last();
            rpc_lines->wait(&reader->lines, NULL, 0, -1);
        }
    }
    os_wake_all(&reader->wakeups);
}

/* A caller is handed lines at most once: it passes them on only when none of its calls is on them. */
static void wait_for_group(struct rpc_wait_group *group)
{
    os_park(&group->parker, UINT64_MAX);
    if (group->reader.lines.first == NULL) {
        return;
    }
    os_parker_init(&group->parker, OS_PARK_FOR_ANSWER);
    read_lines(group);
    if (atomic_fetch_sub(&group->pending, 1) != 1) { /* that of hold_caller */
        os_park(&group->parker, UINT64_MAX);
    }
}

/* ---- fibers ---- */

static _Thread_local struct {
    struct chassis_queue unsent;
    struct rpc_reader reader;
} of_fibers;

static bool reads_for_fibers(void)
{
    return of_fibers.reader.lines.first != NULL;
}

static void send_for_fibers(void)
{
    if (of_fibers.unsent.n != 0) {
        send_calls(&of_fibers.unsent, &of_fibers.reader);
    }
    if (reads_for_fibers()) {
        rpc_lines->flush(&of_fibers.reader.lines);
    }
}

static void poll_for_fibers(struct pollfd *fds, size_t n, int ms)
{
    if (reads_for_fibers()) {
        rpc_lines->wait(&of_fibers.reader.lines, fds, n, ms);
    } else {
        (void)poll(fds, n, ms);
    }
}

static void yield_for_calls(struct chassis_queue *calls)
{
    static const struct os_fiber_io io = {send_for_fibers, poll_for_fibers, reads_for_fibers};
    if (of_fibers.unsent.tail == NULL) {
        chassis_queue_init(&of_fibers.unsent);
        rpc_reader_init(&of_fibers.reader);
    }
    while (calls->n != 0) {
        chassis_queue_push(&of_fibers.unsent, chassis_queue_pop(calls));
    }
    rpc_fiber_yield(&io);
}

void rpc_batch_send_and_wait(struct chassis_queue *calls, struct rpc_wait_group *group)
{
    group->fiber = log_is_writing() ? NULL : os_fiber_get_yielding();
    if (group->fiber != NULL) {
        yield_for_calls(calls);
        return;
    }
    os_parker_init(&group->parker, OS_PARK_FOR_ANSWER);
    rpc_reader_init(&group->reader);
    chassis_short_tasks_hand_over();
    rpc_note_handler_waits(chassis_current());
    chassis_os_pool_grow_for_wait();
    gather_calls(calls);
    if (calls->n != 0) { /* otherwise another thread may be filling the reader */
        send_calls(calls, &group->reader);
        if (group->reader.lines.first != NULL) {
            read_lines(group);
        }
    }
    wait_for_group(group);
}
