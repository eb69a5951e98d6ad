/* Parking, lingering, and which workers a pool wakes. */
#include "test.h"

#include <pthread.h>
#include <sched.h>

#include "os/future.h"
#include "os/os.h"
#include "os/park.h"
#include "os/short_tasks.h"

enum { THREADS = 300, ROUNDS = 30 }; /* more threads than slots */

static struct os_parker *_Atomic offered[THREADS];
static atomic_uint started;

/* Every other round has timeouts, which race with the unparking. */
static void *park_in_rounds(void *data)
{
    struct os_parker *_Atomic *offer = &offered[started++];
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct os_parker parker;
        os_parker_init(&parker, OS_PARK_FOR_ANSWER);
        *offer = &parker;
        if (round % 2 == 0 || !os_park(&parker, chassis_os_monotonic_ns() + round * 50000ULL)) {
            assert_true(os_park(&parker, UINT64_MAX));
        }
        assert_null(*offer);
    }
    return NULL;
}

static void each_thread_wakes_when_it_is_unparked_and_not_before(void **state)
{
    pthread_t threads[THREADS];
    pthread_attr_t small;
    pthread_attr_init(&small);
    pthread_attr_setstacksize(&small, 256 << 10);
    for (unsigned i = 0; i < THREADS; i++) {
        assert_ok(pthread_create(&threads[i], &small, park_in_rounds, NULL));
    }
    for (unsigned left = THREADS * ROUNDS; left != 0; sched_yield()) {
        struct os_wakeups wakeups = {0};
        for (unsigned i = 0; i < THREADS; i++) {
            struct os_parker *parker = atomic_exchange(&offered[i], NULL);
            if (parker != NULL) {
                os_unpark(parker, &wakeups);
                left--;
            }
            if (left % 37 == 0) {
                os_wake_all(&wakeups);
            }
        }
        os_linger(); /* for threads that still sleep, so only its limit ends it */
        os_wake_all(&wakeups);
    }
    for (unsigned i = 0; i < THREADS; i++) {
        pthread_join(threads[i], NULL);
    }
    pthread_attr_destroy(&small);
    assert_int_equal(os_count_waking(OS_PARK_FOR_ANY), 0);
}

enum { BURST = 16 };
static pthread_barrier_t all_run;

static void wait_for_the_others(void *data)
{
    chassis_os_pool_grow_for_wait();
    pthread_barrier_wait(&all_run);
}

static void do_nothing(void *data)
{
}

static unsigned count_threads_after_a_task(struct chassis_pool *pool)
{
    chassis_os_call(chassis_os_pool_executor(pool), do_nothing, NULL);
    return chassis_os_pool_threads(pool);
}

static void workers_end_after_a_burst_although_tasks_trickle_in(void **state)
{
    struct chassis_pool *pool;
    assert_ok(chassis_os_pool_start_growing("pool", 2, 2 * BURST, &pool));
    pthread_barrier_init(&all_run, NULL, BURST + 1);
    for (unsigned i = 0; i < BURST; i++) {
        chassis_os_post_call(chassis_os_pool_executor(pool), wait_for_the_others, NULL);
    }
    pthread_barrier_wait(&all_run);
    assert_true(chassis_os_pool_threads(pool) >= BURST);
    test_wait_until(count_threads_after_a_task(pool) <= BURST / 2);
    chassis_os_pool_stop(pool);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_thread_wakes_when_it_is_unparked_and_not_before),
        cmocka_unit_test(workers_end_after_a_burst_although_tasks_trickle_in),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
