#include "os/backup_poller.h"

#include <errno.h>

#include "base/fault.h"
#include "base/threads.h"
#include "os/os.h"

enum { LOOK_MS = 10 };

void chassis_backup_poller_init(struct chassis_backup_poller *s, chassis_backup_step step,
                                void *data)
{
    s->step = step;
    s->data = data;
    s->running = s->stopping = false;
    atomic_init(&s->caller_tasks, 0);
    atomic_init(&s->watching, false);
    pthread_mutex_init(&s->lock, NULL);
    pthread_cond_init(&s->changed, NULL);
}

/* Polls until the caller-runs task `seen` has ended. */
static void serve(struct chassis_backup_poller *s, uint64_t seen)
{
    pthread_mutex_unlock(&s->lock);
    bool more = true;
    while (more && atomic_load(&s->caller_tasks) == seen) {
        more = s->step(s->data, chassis_os_monotonic_ns() + LOOK_MS * CHASSIS_NS_PER_MS);
    }
    pthread_mutex_lock(&s->lock);
}

static void wait_for_look(struct chassis_backup_poller *s)
{
    uint64_t until_ns = chassis_os_monotonic_ns() + LOOK_MS * CHASSIS_NS_PER_MS;
    while (!s->stopping && chassis_os_cond_wait_until(&s->changed, &s->lock, until_ns)) {
    }
}

static void *backup_poller_main(void *data)
{
    struct chassis_backup_poller *s = data;
    uint64_t last = 0;
    pthread_mutex_lock(&s->lock);
    while (!s->stopping) {
        if (!atomic_load(&s->watching)) {
            pthread_cond_wait(&s->changed, &s->lock);
            continue;
        }
        wait_for_look(s);
        uint64_t seen = atomic_load(&s->caller_tasks);
        if (seen == last && seen % 2 != 0) {
            serve(s, seen);
        } else if (seen == last) {
            atomic_store(&s->watching, false);
            if (atomic_load(&s->caller_tasks) != seen) { /* a task began without waking us */
                atomic_store(&s->watching, true);
            }
        }
        last = seen;
    }
    pthread_mutex_unlock(&s->lock);
    return NULL;
}

static bool start(struct chassis_backup_poller *s)
{
    int rc = CHASSIS_FAULT("os.backup_poller")
                 ? EAGAIN
                 : chassis_thread_create(&s->thread, NULL, backup_poller_main, s);
    if (rc == 0) {
        pthread_setname_np(s->thread, "backup_poller");
    }
    return rc == 0;
}

bool chassis_backup_poller_begin(struct chassis_backup_poller *s)
{
    if (!s->running && !(s->running = start(s))) {
        return false;
    }
    atomic_fetch_add(&s->caller_tasks, 1);
    if (!atomic_load(&s->watching)) {
        pthread_mutex_lock(&s->lock);
        atomic_store(&s->watching, true);
        pthread_cond_signal(&s->changed);
        pthread_mutex_unlock(&s->lock);
    }
    return true;
}

void chassis_backup_poller_end(struct chassis_backup_poller *s)
{
    atomic_fetch_add(&s->caller_tasks, 1);
}

void chassis_backup_poller_fini(struct chassis_backup_poller *s)
{
    if (s->running) {
        pthread_mutex_lock(&s->lock);
        s->stopping = true;
        pthread_cond_signal(&s->changed);
        pthread_mutex_unlock(&s->lock);
        pthread_join(s->thread, NULL);
    }
    pthread_cond_destroy(&s->changed);
    pthread_mutex_destroy(&s->lock);
}
