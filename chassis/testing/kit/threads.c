#include "testing/kit/threads.h"

#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>

#include <chassis/call.h>

#include "base/assert.h"
#include "base/list.h"
#include "testing/kit/wrap.h"

enum { LOOK_NS = 10, PAUSE_MAX_NS = 2000, HANDLER_PAUSE_MAX_NS = 200000 };

REAL(int, sem_wait, (sem_t *));
REAL(int, sem_post, (sem_t *));
REAL(int, pthread_create, (pthread_t *, const pthread_attr_t *, void *(*)(void *), void *));
extern const char program_start[] __asm__("__executable_start");

struct thread {
    struct chassis_list link;
    pthread_t handle;
    sem_t turn;
    void *(*run)(void *data);
    void *data;
    enum { THREAD_READY, THREAD_WAITS, THREAD_TIMED_OUT } state;
    const void *object, *place;
    uint64_t since_ns, until_ns;
    unsigned holds;
    bool ending;
};

static struct {
    struct chassis_prng prng;
    struct chassis_list threads;
    struct thread first;
    pthread_key_t key;
    uint64_t now_ns;
    int64_t wall_offset_ns;
    double pause_chance;
    unsigned n_pausing;
    void (*stuck)(void);
    atomic_uint progress;
} world;
static _Thread_local struct thread *self;

/* ---- turns ---- */

/* One of the threads that can run, each with the same chance. */
static struct thread *pick(uint64_t *ret_next_ns)
{
    struct thread *picked = NULL;
    uint64_t n = 0;
    *ret_next_ns = THREADS_NEVER;
    chassis_list_foreach (it, &world.threads) {
        struct thread *t = chassis_list_entry(it, struct thread, link);
        if (t->state == THREAD_WAITS && t->until_ns <= world.now_ns) {
            t->state = THREAD_TIMED_OUT;
        }
        if (t->state != THREAD_WAITS) {
            picked = chassis_prng_below(&world.prng, ++n) == 0 ? t : picked;
        } else if (t->until_ns < *ret_next_ns) {
            *ret_next_ns = t->until_ns;
        }
    }
    return picked;
}

static struct thread *next_thread(void)
{
    uint64_t next_ns;
    struct thread *next = pick(&next_ns);
    if (next == NULL && world.first.until_ns != THREADS_NEVER) {
        world.progress++;
    } else if (next == NULL &&
               next_ns - world.first.since_ns > THREADS_PATIENCE_S * CHASSIS_NS_PER_S) {
        world.stuck();
    }
    if (next == NULL) {
        world.now_ns = next_ns;
        next = pick(&next_ns);
    }
    world.progress += next == &world.first;
    return next;
}

static void await_turn(struct thread *t)
{
    while (real_sem_wait(&t->turn) != 0) { /* a signal came */
    }
}

bool threads_wait(const void *object, uint64_t until_ns)
{
    struct thread *t = self;
    t->state = THREAD_WAITS;
    t->object = object;
    t->since_ns = world.now_ns;
    t->until_ns = until_ns;
    struct thread *next = next_thread();
    if (next != t) {
        real_sem_post(&next->turn);
        await_turn(t);
    }
    bool woken = t->state == THREAD_READY;
    t->state = THREAD_READY;
    return woken;
}

void threads_wait_for_lock(const void *lock, const void *place)
{
    self->place = place;
    threads_wait(lock, THREADS_NEVER);
    self->place = NULL;
}

void threads_sleep(uint64_t ns)
{
    threads_wait(NULL, ns < INT64_MAX ? world.now_ns + ns : THREADS_NEVER);
}

void threads_wake(const void *object)
{
    chassis_list_foreach (it, &world.threads) {
        struct thread *t = chassis_list_entry(it, struct thread, link);
        if (t->state == THREAD_WAITS && t->object == object) {
            t->state = THREAD_READY;
        }
    }
}

void threads_wake_one(const void *object)
{
    struct thread *picked = NULL;
    uint64_t n = 0;
    chassis_list_foreach (it, &world.threads) {
        struct thread *t = chassis_list_entry(it, struct thread, link);
        if (t->state == THREAD_WAITS && t->object == object &&
            chassis_prng_below(&world.prng, ++n) == 0) {
            picked = t;
        }
    }
    if (picked != NULL) {
        picked->state = THREAD_READY;
    }
}

/* A short sleep lets the others run until they wait, too. That opens narrow windows more often than
 * a single step of another thread would. Handlers pause longer than the chassis needs to start the
 * next one, so that they meet. */
void threads_pause(void)
{
    if (self->holds == 0 && chassis_prng_chance(&world.prng, world.pause_chance)) {
        uint64_t max_ns = chassis_current() != NULL ? HANDLER_PAUSE_MAX_NS : PAUSE_MAX_NS;
        world.n_pausing++;
        threads_sleep(chassis_prng_below(&world.prng, max_ns));
        world.n_pausing--;
    }
}

bool threads_any_pauses(void)
{
    return world.n_pausing != 0;
}

void threads_hold(bool hold)
{
    self->holds = hold ? self->holds + 1 : self->holds - 1;
}

/* ---- life ---- */

/* A destructor of thread-specific data. It waits one round, so that the others still have the turn. */
static void thread_end(void *data)
{
    struct thread *t = data;
    if (!t->ending) {
        t->ending = true;
        pthread_setspecific(world.key, t);
        return;
    }
    self = NULL;
    chassis_list_remove(&t->link);
    threads_wake(t);
    sem_destroy(&t->turn);
    free(t);
    real_sem_post(&next_thread()->turn);
}

static void *thread_main(void *data)
{
    struct thread *t = data;
    await_turn(t);
    self = t;
    pthread_setspecific(world.key, t);
    return t->run(t->data);
}

int threads_create(pthread_t *ret_handle, const pthread_attr_t *attributes, void *(*run)(void *),
                   void *data)
{
    struct thread *t = chassis_base_zalloc(sizeof *t);
    t->run = run;
    t->data = data;
    sem_init(&t->turn, 0, 0);
    int rc = real_pthread_create(&t->handle, attributes, thread_main, t);
    if (rc != 0) {
        free(t);
        return rc;
    }
    chassis_list_append(&world.threads, &t->link);
    *ret_handle = t->handle;
    return 0;
}

void threads_await_end(pthread_t handle)
{
    chassis_list_foreach (it, &world.threads) {
        struct thread *t = chassis_list_entry(it, struct thread, link);
        if (pthread_equal(t->handle, handle)) {
            threads_wait(t, THREADS_NEVER);
            return;
        }
    }
}

void threads_start(uint64_t seed, void (*stuck)(void))
{
    static const double chances[] = {0.03, 1, 0.5, 0.2, 1};
    chassis_prng_init(&world.prng, seed);
    chassis_list_init(&world.threads);
    world.now_ns = 1000 * CHASSIS_NS_PER_S; /* zero is "never" in many places */
    world.pause_chance = chances[seed % (sizeof chances / sizeof chances[0])];
    world.stuck = stuck;
    int rc = pthread_key_create(&world.key, thread_end);
    CHASSIS_ASSERT(rc == 0);
    self = &world.first;
    self->handle = pthread_self();
    sem_init(&self->turn, 0, 0);
    chassis_list_append(&world.threads, &self->link);
}

/* ---- looking ---- */

bool threads_active(void)
{
    return self != NULL;
}

struct chassis_prng *threads_prng(void)
{
    return &world.prng;
}

uint64_t threads_now_ns(void)
{
    return world.now_ns += LOOK_NS;
}

int64_t threads_wall_ns(void)
{
    return world.wall_offset_ns + (int64_t)threads_now_ns();
}

void threads_set_wall(int64_t wall_ns)
{
    world.wall_offset_ns = wall_ns - (int64_t)world.now_ns;
}

unsigned threads_progress(void)
{
    return world.progress;
}

void threads_describe(struct chassis_buf *out)
{
    chassis_list_foreach (it, &world.threads) {
        const struct thread *t = chassis_list_entry(it, struct thread, link);
        char name[16] = "";
        if (t->place != NULL) {
            pthread_getname_np(t->handle, name, sizeof name);
            chassis_buf_printf(out, "  deadlock: thread '%s' waits for a lock at 0x%tx\n", name,
                               (const char *)t->place - program_start - 1);
        }
    }
}
