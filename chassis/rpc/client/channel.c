#include "rpc/client/channel.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "os/os.h"

static struct {
    pthread_mutex_t lock;
    unsigned refs;
    struct rpc_queue *queue;
    struct rpc_channel *channels;
    struct chassis_timers timers;
    struct chassis_timer *running;
    pthread_cond_t ran;
    _Atomic uint64_t next_ns; /* none is due before; UINT64_MAX = there is none */
} env = {.lock = PTHREAD_MUTEX_INITIALIZER, .ran = PTHREAD_COND_INITIALIZER};

/* ---- timers ---- */

/* Under the lock. The queue's thread waits until `next_ns` at most, so an earlier timer must wake
 * it. Stopping a timer leaves `next_ns` unchanged. */
static void timer_arm(struct chassis_timer *timer, uint64_t due_ns)
{
    chassis_timers_arm(&env.timers, timer, due_ns);
    if (due_ns >= atomic_load(&env.next_ns)) {
        return;
    }
    atomic_store(&env.next_ns, due_ns);
    if (!rpc_client_on_queue()) {
        rpc_queue_wake(env.queue);
    }
}

void rpc_timer_start(struct chassis_timer *timer, uint64_t due_ns)
{
    pthread_mutex_lock(&env.lock);
    timer_arm(timer, due_ns);
    pthread_mutex_unlock(&env.lock);
}

void rpc_timer_expire(struct chassis_timer *timer)
{
    pthread_mutex_lock(&env.lock);
    if (timer->slot != 0) {
        timer_arm(timer, 0);
    }
    pthread_mutex_unlock(&env.lock);
}

void rpc_timer_stop(struct chassis_timer *timer)
{
    pthread_mutex_lock(&env.lock);
    chassis_timers_cancel(&env.timers, timer);
    while (env.running == timer && !rpc_client_on_queue()) {
        pthread_cond_wait(&env.ran, &env.lock);
        chassis_timers_cancel(&env.timers, timer); /* it may have started itself again */
    }
    pthread_mutex_unlock(&env.lock);
}

/* Marks `ran` (may be NULL) as finished. Removes and returns the first timer if it is due. A
 * closing queue has no timers. */
static struct chassis_timer *timer_next(const struct chassis_timer *ran, uint64_t *ret_next_ns)
{
    struct chassis_timer *due = NULL;
    *ret_next_ns = UINT64_MAX;
    pthread_mutex_lock(&env.lock);
    if (ran != NULL && env.running == ran) {
        env.running = NULL;
        pthread_cond_broadcast(&env.ran);
    }
    if (rpc_client_on_queue()) {
        env.running = due = chassis_timers_take_due(&env.timers, chassis_os_monotonic_ns());
        const struct chassis_timer *first = chassis_timers_first(&env.timers);
        *ret_next_ns = first != NULL ? first->due_ns : UINT64_MAX;
        atomic_store(&env.next_ns, *ret_next_ns);
    }
    pthread_mutex_unlock(&env.lock);
    return due;
}

/* Runs the due timers between two tags. Returns the next due time. */
static uint64_t timers_run(void)
{
    uint64_t next_ns = atomic_load(&env.next_ns);
    struct chassis_timer *due = NULL;
    if (next_ns > chassis_os_monotonic_ns()) {
        return next_ns;
    }
    while ((due = timer_next(due, &next_ns)) != NULL) {
        due->run(due);
    }
    return next_ns;
}

/* ---- lifecycle ---- */

static int env_open(struct chassis_error *err)
{
    env.queue = chassis_base_alloc(sizeof *env.queue);
    atomic_store(&env.next_ns, UINT64_MAX);
    int rc = rpc_queue_start(env.queue, timers_run, err);
    if (rc != 0) {
        free(env.queue);
        env.queue = NULL;
    }
    return rc;
}

static void *env_close(void *queue)
{
    rpc_queue_stop(queue);
    free(queue);
    return NULL;
}

int rpc_client_env_ref(struct chassis_error *err)
{
    pthread_mutex_lock(&env.lock);
    int rc = env.refs == 0 ? env_open(err) : 0;
    env.refs += rc == 0;
    pthread_mutex_unlock(&env.lock);
    return rc;
}

/* A thread cannot join itself. If the last unref is in a callback, a detached thread cleans up. */
void rpc_client_env_unref(void)
{
    struct rpc_queue *last = NULL;
    bool own = rpc_client_on_queue();
    pthread_mutex_lock(&env.lock);
    CHASSIS_ASSERT(env.refs > 0);
    if (--env.refs == 0) {
        CHASSIS_ASSERT(env.channels == NULL && env.timers.n == 0);
        chassis_timers_fini(&env.timers);
        last = env.queue;
        env.queue = NULL;
    }
    pthread_mutex_unlock(&env.lock);
    if (last == NULL) {
        return;
    }
    if (!own) {
        env_close(last);
        return;
    }
    pthread_t thread;
    int rc = pthread_create(&thread, NULL, env_close, last);
    CHASSIS_ASSERT(rc == 0);
    pthread_detach(thread);
}

struct rpc_queue *rpc_client_env_queue(void)
{
    return env.queue;
}

bool rpc_client_on_queue(void)
{
    return env.queue != NULL && rpc_queue_current() == env.queue;
}

/* ---- lines ---- */

const struct rpc_lines *rpc_lines;

/* The channel's own connection may have been idle, and then has not noticed that the machine at its end
 * is gone. The next attempt would be lost on it too. */
static void on_line_lost(void *channel)
{
    rpc_client_transport->reconnect(channel);
}

static struct rpc_line_pool *open_lines(struct rpc_transport_channel *channel,
                                        const struct rpc_channel_options *o)
{
    char agent[128];
    if (rpc_lines == NULL || rpc_client_transport->name_agent == NULL ||
        !rpc_client_transport->name_agent(agent, sizeof agent)) {
        return NULL;
    }
    return rpc_lines->pool_new(&(struct rpc_line_pool_options){o, agent, on_line_lost, channel});
}

void rpc_channel_note_offer(struct rpc_channel *channel, struct rpc_transport_call *call)
{
    if (channel->lines != NULL && rpc_client_transport->has_offer(call)) {
        struct host_port address = {0};
        (void)rpc_client_transport->peer(call, &address);
        rpc_lines->accept_offer(channel->lines, &address);
    }
}

bool rpc_channel_has_lines(struct rpc_channel *channel)
{
    if (channel->lines == NULL || !rpc_lines->has_offer(channel->lines)) {
        return false;
    }
    if (!rpc_client_transport->is_connected(channel->channel)) {
        rpc_lines->forget_offer(
            channel->lines); /* the next connection may lead to another server */
        return false;
    }
    return true;
}

/* ---- channels ---- */

struct rpc_channel *rpc_channel_acquire(const struct rpc_channel_options *o)
{
    struct chassis_buf key = {0};
    chassis_buf_printf(&key, "%s|%llu|%s|%zu|%u|%u", o->address,
                       o->tls != NULL ? (unsigned long long)o->tls->generation : 0,
                       o->server_name != NULL ? o->server_name : "", o->response_bytes_max,
                       o->keepalive_ms, o->window_bytes);
    pthread_mutex_lock(&env.lock);
    struct rpc_channel *c = env.channels;
    while (c != NULL && strcmp(c->key, (const char *)key.data) != 0) {
        c = c->next;
    }
    if (c == NULL) {
        c = chassis_base_zalloc(sizeof *c);
        c->key = chassis_base_strdup((const char *)key.data);
        c->channel = rpc_client_transport->channel_new(env.queue->poller, o);
        c->lines = open_lines(c->channel, o);
        c->next = env.channels;
        env.channels = c;
    }
    c->refs++;
    pthread_mutex_unlock(&env.lock);
    chassis_buf_fini(&key);
    return c;
}

void rpc_channel_release(struct rpc_channel *channel)
{
    pthread_mutex_lock(&env.lock);
    bool last = --channel->refs == 0;
    if (last) {
        struct rpc_channel **at = &env.channels;
        while (*at != channel) {
            at = &(*at)->next;
        }
        *at = channel->next;
    }
    pthread_mutex_unlock(&env.lock);
    if (last) {
        if (channel->lines != NULL) {
            rpc_lines->pool_free(channel->lines);
        }
        rpc_client_transport->channel_free(channel->channel);
        free(channel->key);
        free(channel);
    }
}
