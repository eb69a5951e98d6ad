/* Asks the process to stop, and ends its open calls within a time limit. */
#include <sys/param.h>

#include "os/future.h"
#include "runtime/drain.h"
#include "runtime/internal.h"
#include "runtime/owner.h"

enum {
    WORK_GRACE_MS = 5000, /* for streams and jobs, which may never end by themselves */
    EXPIRE_MS = 1000,     /* after the grace time: for a majority to answer what was cancelled */
};

void chassis_stop(struct chassis *c)
{
    pthread_mutex_lock(&c->mutex);
    c->stop_asked = true;
    pthread_cond_signal(&c->changed);
    pthread_mutex_unlock(&c->mutex);
}

void chassis_runtime_fail(struct chassis *c, const char *text)
{
    pthread_mutex_lock(&c->mutex);
    bool first = !c->failed;
    c->failed = true;
    pthread_mutex_unlock(&c->mutex);
    if (first) {
        chassis_log_fatal(c->log, "this process ends", chassis_f_str("why", text));
    }
    chassis_stop(c);
}

bool runtime_restart_is_futile(int status)
{
    return status == CHASSIS_CONFIG || status == CHASSIS_CORRUPT || status == CHASSIS_BAD_VERSION;
}

/* A handler that ignores cancellation could otherwise keep the process alive for ever. */
static void on_overdue(struct chassis_timer *timer)
{
    struct chassis *c = chassis_container_of(timer, struct chassis, overdue);
    chassis_log_fatal(c->log, "calls do not end although they were cancelled: ending without them",
                      chassis_f_u64("calls", chassis_server_calls_in_flight(c->server)));
    runtime_give_up();
}

/* A call waits for a majority until its deadline, also when it is cancelled. */
static void on_expired(struct chassis_timer *timer)
{
    struct chassis *c = chassis_container_of(timer, struct chassis, overdue);
    timer->run = on_overdue;
    chassis_post_after(chassis_loop(c), timer, (STOP_OVERDUE_MS - EXPIRE_MS) * CHASSIS_NS_PER_MS);
    if (c->cluster != NULL) {
        c->cluster_ops->expire_all(c);
    }
}

struct grace {
    struct chassis *c;
    uint64_t ms;
};

static void watch_overdue(void *data)
{
    const struct grace *grace = data;
    struct chassis *c = grace->c;
    c->overdue.run = on_expired;
    chassis_post_after(chassis_loop(c), &c->overdue, (grace->ms + EXPIRE_MS) * CHASSIS_NS_PER_MS);
}

static void unwatch_overdue(void *data)
{
    struct chassis *c = data;
    chassis_cancel(chassis_loop(c), &c->overdue);
}

uint64_t chassis_runtime_work_grace_ms(const struct chassis *c)
{
    static const char key[] = "service.drain_grace";
    bool is_set = runtime_origin(c->config, key, sizeof key - 1) != NULL;
    return is_set ? c->settings.drain_grace_ms : WORK_GRACE_MS;
}

void runtime_end_calls(struct chassis *c, uint64_t grace_ms)
{
    chassis_os_call(chassis_loop(c), watch_overdue, &(struct grace){c, grace_ms});
    chassis_http_quiesce(c->http, grace_ms);
    chassis_server_drain(c->server, grace_ms);
    chassis_os_call(chassis_loop(c), unwatch_overdue, c);
}

void runtime_end_calls_of_boot(struct chassis *c)
{
    chassis_server_refuse(c->server);
    if (c->cluster != NULL) {
        c->cluster_ops->leave(c); /* ends the reads that wait for its node to start */
    }
    runtime_end_calls(c, MIN(c->settings.drain_grace_ms, STOP_LAST_MS));
}
