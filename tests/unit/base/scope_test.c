/* Pointers to memory that has ended are told from good ones. */
#include "test.h"

#include <sys/mman.h>

#include "base/arena_checks.h"
#include "base/scope.h"

static const char lasting[] = "lasting";

static TAKES_DEAD_STACK bool is_dead(const void *pointer)
{
    return dead_stack_has(DEAD_STACK(), pointer);
}

static __attribute__((noinline)) void put_frame(volatile uintptr_t *address)
{
    *address = (uintptr_t)__builtin_frame_address(0) - 2 * sizeof(void *);
}

static void the_stack_is_dead_below_the_caller(void **state)
{
    struct scope scope;
    volatile uintptr_t gone;
    scope_begin(&scope, true);
    for (int turn = 0; turn < 2; turn++) {
        put_frame(&gone);
        assert_true(is_dead((void *)(gone - 256)));
        assert_null(dead_stack_get_cause());
        assert_false(is_dead(&scope) || is_dead(lasting) || is_dead(NULL));
        scope_watch(SCOPE_WATCHES_BLOCKS);
    }
    scope_end(&scope);
}

static void a_block_ends_with_its_memory(void **state)
{
    struct scope scope;
    struct scope_block blocks[6]; /* more than there are rooms */
    void *made[TEST_COUNT(blocks)];
    scope_begin(&scope, true);
    for (size_t i = 0; i < TEST_COUNT(blocks); i++) {
        scope_begin_block(&blocks[i]);
        made[i] = chassis_arena_alloc(i % 2 == 0 ? &blocks[i].arena : scope_get_arena(), 100);
    }
    for (size_t i = TEST_COUNT(blocks); i-- > 0;) {
        assert_false(is_dead(made[i]));
        scope_end_block(&blocks[i]);
    }
    /* The sanitizer gets the heap in place of the rooms. */
    assert_true(arena_has_sanitizer() || (is_dead(made[0]) && is_dead(made[1])));
    scope_end(&scope);
}

static void only_the_newest_copies_are_alive(void **state)
{
    struct scope scope;
    void *copies[1000];
    scope_begin(&scope, false);
    for (size_t i = 0; i < TEST_COUNT(copies); i++) {
        copies[i] = scope_take_copy(scope_get_origin(lasting, 40));
        for (size_t age = 0; age <= i && age < 100; age++) {
            assert_int_equal(is_dead(copies[i - age]), age >= SCOPE_ORIGIN_COPIES);
        }
    }
    assert_contains(dead_stack_get_cause(), "1 MiB");
    scope_end(&scope);
}

static void a_number_is_no_pointer(void **state)
{
    struct scope scope;
    scope_begin(&scope, true);
    scope_watch(SCOPE_WATCHES_ONEOFS);
    assert_false(is_dead(lasting) || is_dead(&scope) || is_dead(test_alloc(1)));
    void *reserved = mmap(NULL, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    assert_true(is_dead((void *)5) && is_dead((void *)5000) && is_dead(reserved));
    munmap(reserved, 1);
    scope_end(&scope);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_stack_is_dead_below_the_caller),
        cmocka_unit_test(a_block_ends_with_its_memory),
        cmocka_unit_test(only_the_newest_copies_are_alive),
        cmocka_unit_test(a_number_is_no_pointer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
