#include "os/fibers.h"

#include "base/dead_stack.h"
#include "test.h"

enum { ROUNDS = 3 };

struct runner {
    struct os_fiber *fiber;
    double step, sum;
    unsigned n_right; /* of its checks of the stack */
};

static void send_nothing(void)
{
}

static void poll_only(struct pollfd *fds, size_t n, int ms)
{
    (void)poll(fds, n, ms);
}

static bool is_never_busy(void)
{
    return false;
}

static const struct os_fiber_io io = {send_nothing, poll_only, is_never_busy};

TAKES_DEAD_STACK static bool is_dead(uintptr_t address)
{
    return dead_stack_has(DEAD_STACK(), (const void *)address);
}

/* AddressSanitizer would put the variable on a stack of its own. */
__attribute__((noinline, no_sanitize("address"))) static uintptr_t leave_variable(void)
{
    volatile char text[64] = {0};
    volatile uintptr_t address = (uintptr_t)text;
    return address; // NOLINT(clang-analyzer-core.StackAddressEscape)
}

/* The optimiser keeps the numbers in registers that a call must preserve. */
static void run_rounds(void *data)
{
    struct runner *r = data;
    double step = r->step, sum = 0;
    char alive = 0;
    r->fiber = os_fiber_get_yielding();
    for (unsigned i = 0; i < ROUNDS; i++) {
        uintptr_t ended = leave_variable();
        os_fiber_yield(&io);
        r->n_right += is_dead(ended) && !is_dead((uintptr_t)&alive) && !is_dead((uintptr_t)r);
        sum += step;
    }
    r->sum = sum;
}

static void fibers_keep_their_values_and_know_their_stacks(void **state)
{
    os_fibers_open();
    for (unsigned turn = 0; turn < 2; turn++) { /* the second uses the stacks again */
        struct runner runners[OS_FIBERS_MAX] = {0};
        for (unsigned i = 0; i < OS_FIBERS_MAX; i++) {
            runners[i].step = i + 0.5;
            assert_true(os_fiber_start(run_rounds, &runners[i]));
        }
        assert_false(os_fiber_start(run_rounds, NULL));
        for (unsigned round = 0; round < ROUNDS; round++) {
            for (unsigned i = 0; i < OS_FIBERS_MAX; i++) {
                os_fiber_wake(runners[i].fiber);
            }
            os_fibers_resume();
        }
        assert_false(os_fibers_exist());
        for (unsigned i = 0; i < OS_FIBERS_MAX; i++) {
            assert_int_equal((unsigned)(2 * runners[i].sum), ROUNDS * (2 * i + 1));
            assert_int_equal(runners[i].n_right, ROUNDS);
        }
        assert_true(is_dead(leave_variable()) && !is_dead((uintptr_t)runners));
    }
    os_fibers_close();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(fibers_keep_their_values_and_know_their_stacks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
