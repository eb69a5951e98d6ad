/* The C library's locks, waits, clocks and random bytes, over threads.h. */
#include <errno.h>
#include <linux/futex.h>
#include <poll.h>
#include <sched.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <sys/eventfd.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>

#include <chassis/executor.h>

#include "testing/kit/threads.h"
#include "testing/kit/wrap.h"

const char wrap_libc = 0;

/* ---- threads ---- */

WRAP(int, pthread_create,
     (pthread_t * handle, const pthread_attr_t *attributes, void *(*run)(void *), void *data))
{
    return (threads_active() ? threads_create : real_pthread_create)(handle, attributes, run, data);
}

WRAP(int, pthread_join, (pthread_t handle, void **ret_result))
{
    if (threads_active()) {
        threads_await_end(handle);
    }
    return real_pthread_join(handle, ret_result);
}

/* A second thread would wait inside the C library, and keep the turn. */
WRAP(int, pthread_once, (pthread_once_t * once, void (*run)(void)))
{
    if (!threads_active()) {
        return real_pthread_once(once, run);
    }
    threads_hold(true);
    int rc = real_pthread_once(once, run);
    threads_hold(false);
    return rc;
}

/* State that is split by processor must not make two runs of a seed differ. */
WRAP(int, sched_getcpu, (void))
{
    return threads_active() ? 0 : real_sched_getcpu();
}

/* ---- locks: the real ones, but nobody sleeps in them ---- */

static int acquire(void *lock, int (*try_lock)(void *lock), const void *place)
{
    int rc;
    threads_pause();
    while ((rc = try_lock(lock)) == EBUSY) {
        threads_wait_for_lock(lock, place);
    }
    return rc;
}

static int released(const void *lock, int rc)
{
    if (threads_active()) {
        threads_wake(lock);
    }
    return rc;
}

static int try_mutex(void *lock)
{
    return pthread_mutex_trylock(lock);
}

static int try_read(void *lock)
{
    return pthread_rwlock_tryrdlock(lock);
}

static int try_write(void *lock)
{
    return pthread_rwlock_trywrlock(lock);
}

static int try_semaphore(void *lock)
{
    return sem_trywait(lock) == 0 ? 0 : errno == EAGAIN ? EBUSY : -1;
}

WRAP(int, pthread_mutex_lock, (pthread_mutex_t * lock))
{
    return threads_active() ? acquire(lock, try_mutex, __builtin_return_address(0))
                            : real_pthread_mutex_lock(lock);
}

WRAP(int, pthread_mutex_unlock, (pthread_mutex_t * lock))
{
    return released(lock, real_pthread_mutex_unlock(lock));
}

WRAP(int, pthread_rwlock_rdlock, (pthread_rwlock_t * lock))
{
    return threads_active() ? acquire(lock, try_read, __builtin_return_address(0))
                            : real_pthread_rwlock_rdlock(lock);
}

WRAP(int, pthread_rwlock_wrlock, (pthread_rwlock_t * lock))
{
    return threads_active() ? acquire(lock, try_write, __builtin_return_address(0))
                            : real_pthread_rwlock_wrlock(lock);
}

WRAP(int, pthread_rwlock_unlock, (pthread_rwlock_t * lock))
{
    return released(lock, real_pthread_rwlock_unlock(lock));
}

WRAP(int, sem_wait, (sem_t * lock))
{
    return threads_active() ? acquire(lock, try_semaphore, __builtin_return_address(0))
                            : real_sem_wait(lock);
}

WRAP(int, sem_post, (sem_t * lock))
{
    return released(lock, real_sem_post(lock));
}

/* ---- the futexes of os/park.c. A wake-up ignores the bits, as waiters allow for vain ones. ---- */

static long wait_on_futex(const atomic_uint *futex, unsigned seen, const long *until)
{
    uint64_t until_ns =
        until != NULL ? (uint64_t)until[0] * CHASSIS_NS_PER_S + (uint64_t)until[1] : THREADS_NEVER;
    if (*futex != seen || threads_wait(futex, until_ns)) {
        return 0;
    }
    errno = ETIMEDOUT;
    return -1;
}

/* Like the C library, it passes six arguments on, however many there are. ASan would report the
 * reading of one that is not there. */
__attribute__((no_sanitize_address)) long wrap_syscall(long number, ...);
WRAP(long, syscall, (long number, ...))
{
    va_list args;
    va_start(args, number);
    void *first = va_arg(args, void *);
    long second = va_arg(args, long), third = va_arg(args, long);
    void *fourth = va_arg(args, void *);
    long fifth = va_arg(args, long), sixth = va_arg(args, long);
    va_end(args);
    bool is_virtual = number == SYS_futex && threads_active();
    if (is_virtual && (int)second == FUTEX_WAIT_BITSET_PRIVATE) {
        return wait_on_futex(first, (unsigned)third, fourth);
    }
    if (is_virtual && (int)second == FUTEX_WAKE_BITSET_PRIVATE) {
        threads_wake(first);
    }
    return real_syscall(number, first, second, third, fourth, fifth, sixth);
}

/* ---- clocks ---- */

static uint64_t ns_of(const struct timespec *t)
{
    if (t->tv_sec >= INT64_MAX / (int64_t)CHASSIS_NS_PER_S) {
        return THREADS_NEVER;
    }
    return t->tv_sec < 0 ? 0 : (uint64_t)t->tv_sec * CHASSIS_NS_PER_S + (uint64_t)t->tv_nsec;
}

/* The clock of a condition variable cannot be asked for. A time belongs to the nearer clock. */
static uint64_t deadline_of(const struct timespec *t)
{
    uint64_t ns = ns_of(t), now_ns = threads_now_ns(), wall_ns = (uint64_t)threads_wall_ns();
    if (ns == THREADS_NEVER || ns < now_ns / 2 + wall_ns / 2) {
        return ns;
    }
    return ns > wall_ns ? now_ns + (ns - wall_ns) : now_ns;
}

/* Code takes no processor time. */
static struct timespec read_clock(clockid_t id)
{
    uint64_t ns = 0;
    if (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE) {
        ns = (uint64_t)threads_wall_ns();
    } else if (id >= 0 && id != CLOCK_PROCESS_CPUTIME_ID && id != CLOCK_THREAD_CPUTIME_ID) {
        ns = threads_now_ns();
    }
    return (struct timespec){.tv_sec = (time_t)(ns / CHASSIS_NS_PER_S),
                             .tv_nsec = (long)(ns % CHASSIS_NS_PER_S)};
}

WRAP_TIME(int, clock_gettime, __clock_gettime64, (clockid_t id, struct timespec *ret_time))
{
    if (!threads_active()) {
        return real_clock_gettime(id, ret_time);
    }
    *ret_time = read_clock(id);
    return 0;
}

WRAP_TIME(time_t, time, __time64, (time_t * ret_time))
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (ret_time != NULL) {
        *ret_time = now.tv_sec;
    }
    return now.tv_sec;
}

WRAP_TIME(int, gettimeofday, __gettimeofday64, (struct timeval * ret_time, void *zone))
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    *ret_time = (struct timeval){.tv_sec = now.tv_sec, .tv_usec = now.tv_nsec / 1000};
    return 0;
}

WRAP_TIME(int, timespec_get, __timespec_get64, (struct timespec * ret_time, int base))
{
    return base == TIME_UTC && clock_gettime(CLOCK_REALTIME, ret_time) == 0 ? base : 0;
}

/* ---- conditions ---- */

static int wait_for(pthread_cond_t *cond, pthread_mutex_t *lock, uint64_t until_ns)
{
    released(lock, real_pthread_mutex_unlock(lock));
    bool woken = threads_wait(cond, until_ns);
    int rc = acquire(lock, try_mutex, __builtin_return_address(0));
    return rc != 0 || woken ? rc : ETIMEDOUT;
}

WRAP(int, pthread_cond_wait, (pthread_cond_t * cond, pthread_mutex_t *lock))
{
    return threads_active() ? wait_for(cond, lock, THREADS_NEVER)
                            : real_pthread_cond_wait(cond, lock);
}

WRAP_TIME(int, pthread_cond_timedwait, __pthread_cond_timedwait64,
          (pthread_cond_t * cond, pthread_mutex_t *lock, const struct timespec *until))
{
    return threads_active() ? wait_for(cond, lock, deadline_of(until))
                            : real_pthread_cond_timedwait(cond, lock, until);
}

WRAP_TIME(int, pthread_cond_clockwait, __pthread_cond_clockwait64,
          (pthread_cond_t * cond, pthread_mutex_t *lock, clockid_t id,
           const struct timespec *until))
{
    return threads_active() ? wait_for(cond, lock, deadline_of(until))
                            : real_pthread_cond_clockwait(cond, lock, id, until);
}

WRAP(int, pthread_cond_signal, (pthread_cond_t * cond))
{
    if (threads_active()) {
        threads_wake_one(cond);
    }
    return real_pthread_cond_signal(cond);
}

WRAP(int, pthread_cond_broadcast, (pthread_cond_t * cond))
{
    return released(cond, real_pthread_cond_broadcast(cond));
}

/* ---- sleeping ---- */

WRAP_TIME(int, clock_nanosleep, __clock_nanosleep_time64,
          (clockid_t id, int flags, const struct timespec *t, struct timespec *ret_left))
{
    if (!threads_active()) {
        return real_clock_nanosleep(id, flags, t, ret_left);
    }
    if ((flags & TIMER_ABSTIME) != 0) {
        threads_wait(NULL, deadline_of(t));
    } else {
        threads_sleep(ns_of(t));
    }
    return 0;
}

WRAP_TIME(int, nanosleep, __nanosleep64, (const struct timespec *t, struct timespec *ret_left))
{
    if (!threads_active()) {
        return real_nanosleep(t, ret_left);
    }
    threads_sleep(ns_of(t));
    return 0;
}

WRAP(int, usleep, (useconds_t us))
{
    if (!threads_active()) {
        return real_usleep(us);
    }
    threads_sleep(us * 1000ULL);
    return 0;
}

WRAP(unsigned, sleep, (unsigned s))
{
    if (!threads_active()) {
        return real_sleep(s);
    }
    threads_sleep(s * CHASSIS_NS_PER_S);
    return 0;
}

/* The others wait for their turn, whatever the kernel says of them. */
WRAP(bool, chassis_os_thread_is_runnable, (pid_t thread))
{
    return !threads_active() && real_chassis_os_thread_is_runnable(thread);
}

WRAP(int, sched_yield, (void))
{
    if (!threads_active()) {
        return real_sched_yield();
    }
    threads_sleep(1000);
    return 0;
}

/* ---- descriptors: only eventfd_write makes a waiting thread look again ---- */

WRAP(int, poll, (struct pollfd * fds, nfds_t n, int ms))
{
    if (!threads_active()) {
        return real_poll(fds, n, ms);
    }
    uint64_t until_ns =
        ms < 0 ? THREADS_NEVER : threads_now_ns() + (uint64_t)ms * CHASSIS_NS_PER_MS;
    int rc;
    while ((rc = real_poll(fds, n, 0)) == 0 && threads_wait(&wrap_libc, until_ns)) {
    }
    return rc;
}

WRAP(int, eventfd_write, (int fd, eventfd_t value))
{
    return released(&wrap_libc, real_eventfd_write(fd, value));
}

/* ---- chance: ids and jitter repeat with the seed ---- */

WRAP(ssize_t, getrandom, (void *out, size_t len, unsigned flags))
{
    if (!threads_active()) {
        return real_getrandom(out, len, flags);
    }
    for (size_t i = 0; i < len; i++) {
        ((uint8_t *)out)[i] = (uint8_t)chassis_prng_next(threads_prng());
    }
    return (ssize_t)len;
}
