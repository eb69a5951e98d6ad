/* Runs the chassis on a thread of a program that owns the process. */
#include <chassis/embed.h>

#include <errno.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/threads.h"
#include "os/blocked.h"
#include "os/files.h"
#include "runtime/internal.h"
#include "runtime/owner.h"

enum { START_MS = 60000, START_DESCRIPTORS = 32 };
enum embed_state { EMBED_NONE, EMBED_STARTING, EMBED_RUNNING, EMBED_ENDED };

/* The lock may be taken under the chassis' mutex, and not the other way round. */
static struct {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    enum embed_state state;
    struct chassis *c;
    pthread_t thread;
    bool started;
    bool hangs;     /* its stop has passed a time limit */
    bool abandoned; /* nobody waits for the thread, so it frees the chassis */
    struct chassis_error result;
} embed = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

static void on_started(void)
{
    pthread_mutex_lock(&embed.lock);
    CHASSIS_ASSERT(embed.state == EMBED_STARTING);
    embed.state = EMBED_RUNNING;
    embed.started = true;
    pthread_cond_broadcast(&embed.changed);
    pthread_mutex_unlock(&embed.lock);
}

static void on_hang(void)
{
    pthread_mutex_lock(&embed.lock);
    embed.hangs = true;
    pthread_cond_broadcast(&embed.changed);
    pthread_mutex_unlock(&embed.lock);
}

/* Makes `c` the chassis of this process. False if there is one. */
static bool claim_process(struct chassis *c)
{
    pthread_mutex_lock(&embed.lock);
    bool is_free = embed.state == EMBED_NONE;
    if (is_free) {
        embed.state = EMBED_STARTING;
        embed.c = c;
        embed.started = embed.hangs = embed.abandoned = false;
        runtime_set_embedded(on_hang);
    }
    pthread_mutex_unlock(&embed.lock);
    return is_free;
}

static void release_process(struct chassis *c)
{
    if (c->log_sink != NULL) {
        chassis_log_set_sink(NULL);
    }
    runtime_free(c);
    pthread_mutex_lock(&embed.lock);
    runtime_set_embedded(NULL);
    embed.state = EMBED_NONE;
    embed.c = NULL;
    pthread_mutex_unlock(&embed.lock);
}

static void *run_chassis(void *c)
{
    struct chassis_error result = {0};
    pthread_setname_np(pthread_self(), "chassis");
    if (runtime_serve(c, on_started, &result) != 0 && result.code == 0) {
        chassis_error_set(&result, CHASSIS_INTERNAL, "the service has failed: see its log");
    }
    pthread_mutex_lock(&embed.lock);
    CHASSIS_ASSERT(embed.state == EMBED_STARTING || embed.state == EMBED_RUNNING);
    embed.state = EMBED_ENDED;
    embed.result = result;
    bool abandoned = embed.abandoned;
    pthread_cond_broadcast(&embed.changed);
    pthread_mutex_unlock(&embed.lock);
    if (abandoned) {
        release_process(c);
    }
    return NULL;
}

/* Frees a chassis that has ended, and returns its result. Any other is abandoned. */
static int collect_result(struct chassis *c, const char *late, struct chassis_error *err)
{
    pthread_mutex_lock(&embed.lock);
    bool abandoned = embed.abandoned = embed.state != EMBED_ENDED;
    const struct chassis_error result = embed.result;
    pthread_t thread = embed.thread;
    pthread_mutex_unlock(&embed.lock);
    if (abandoned) {
        pthread_detach(thread);
        return chassis_error_set(err, CHASSIS_DEADLINE_EXCEEDED, "%s", late);
    }
    pthread_join(thread, NULL);
    release_process(c);
    return result.code == 0
               ? 0
               : chassis_error_set(err, result.code, "%s", chassis_error_text(&result));
}

/* libuv aborts, or leaks a descriptor, if they run out while it sets up a loop. */
static int require_descriptors(struct chassis_error *err)
{
    int fds[START_DESCRIPTORS], n = 0, rc = 0;
    while (n < START_DESCRIPTORS && (fds[n] = eventfd(0, EFD_CLOEXEC)) >= 0) {
        n++;
    }
    if (n < START_DESCRIPTORS) {
        rc = chassis_error_code(err, -errno, "the start needs %d free file descriptors, and has %d",
                                START_DESCRIPTORS, n);
    }
    while (n > 0) {
        close(fds[--n]);
    }
    return rc;
}

static int start_thread(struct chassis *c, struct chassis_error *err)
{
    struct chassis_error mistakes = {0};
    if (c->cluster_ops != NULL || c->streams != NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "a service with consensus or streams needs chassis_run");
    }
    chassis_os_files_fill_standard();
    CHASSIS_TRY(require_descriptors(err));
    int exit_code = runtime_load_reporting(c, &mistakes);
    if (mistakes.code != 0) {
        return chassis_error_set(err, CHASSIS_CONFIG, "%s", mistakes.text);
    }
    if (exit_code >= 0 || c->survivor.verb != RUNTIME_SERVE) {
        return chassis_error_set(err, CHASSIS_CANCELLED, "the arguments ask for no service");
    }
    os_blocked_disable();
    int rc = chassis_thread_create(&embed.thread, NULL, run_chassis, c);
    return rc == 0 ? 0 : chassis_error_code(err, -rc, "start the thread of the chassis");
}

static bool await_start(uint64_t timeout_ms)
{
    uint64_t until_ns = chassis_os_monotonic_ns() + MIN(timeout_ms, UINT32_MAX) * CHASSIS_NS_PER_MS;
    pthread_mutex_lock(&embed.lock);
    while (embed.state == EMBED_STARTING && !embed.hangs &&
           chassis_os_cond_wait_until(&embed.changed, &embed.lock, until_ns)) {
    }
    bool started = embed.started;
    pthread_mutex_unlock(&embed.lock);
    return started;
}

int chassis_embed_start(struct chassis *c, uint64_t timeout_ms, struct chassis_error *err)
{
    if (!claim_process(c)) {
        runtime_free(c);
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "another chassis of this process has not ended");
    }
    int rc = start_thread(c, err);
    if (rc != 0) {
        release_process(c);
        return rc;
    }
    if (await_start(timeout_ms != 0 ? timeout_ms : START_MS)) {
        return 0;
    }
    chassis_stop(c);
    CHASSIS_TRY(collect_result(c, "the service has not started in time", err));
    return chassis_error_set(err, CHASSIS_CANCELLED, "the service has ended without serving");
}

bool chassis_embed_is_running(struct chassis *c)
{
    pthread_mutex_lock(&embed.lock);
    bool running = embed.c == c && embed.state == EMBED_RUNNING && !embed.hangs;
    pthread_mutex_unlock(&embed.lock);
    return running;
}

/* Each step of a stop has a time limit, which ends in on_hang. */
int chassis_embed_stop(struct chassis *c, struct chassis_error *err)
{
    chassis_stop(c);
    pthread_mutex_lock(&embed.lock);
    CHASSIS_ASSERT(embed.c == c && embed.started && !embed.abandoned);
    while (embed.state != EMBED_ENDED && !embed.hangs) {
        pthread_cond_wait(&embed.changed, &embed.lock);
    }
    pthread_mutex_unlock(&embed.lock);
    return collect_result(c, "the service does not stop: its log says what hangs", err);
}
