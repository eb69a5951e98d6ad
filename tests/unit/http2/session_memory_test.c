/* The blocks that nghttp2's sessions keep for their next frames. */
#include "test.h"

#include <malloc.h>

#include "base/arena_checks.h"
#include "http/protocols/session_memory.h"

enum { SIZES = 1200 };

static void each_block_is_large_enough_and_few_are_kept(void **state)
{
    struct http2_session_memory memory = {0};
    const nghttp2_mem a = http2_session_memory_get_allocator(&memory);
    void *blocks[SIZES];
    for (size_t round = 0; round < 3; round++) {
        for (size_t i = 0; i < SIZES; i++) {
            size_t size = 1 + (round == 1 ? SIZES - i : i);
            blocks[i] = i % 5 == round ? a.calloc(1, size, &memory) : a.malloc(size, &memory);
            assert_true(malloc_usable_size(blocks[i]) >= size);
            memset(blocks[i], 0xff, size);
        }
        for (size_t i = 0; i < SIZES; i++) {
            a.free(blocks[i], &memory);
            assert_true(memory.kept_bytes <= 64 << 10);
        }
    }
    a.free(NULL, &memory);
    http2_session_memory_clear(&memory);
}

static void a_freed_block_is_kept_unless_a_sanitizer_watches(void **state)
{
    struct http2_session_memory memory = {0};
    const nghttp2_mem a = http2_session_memory_get_allocator(&memory);
    a.free(a.malloc(152, &memory), &memory);
    assert_true((memory.kept_bytes == 0) == arena_has_sanitizer());
    void *block = a.malloc(152, &memory);
    assert_int_equal(memory.kept_bytes, 0);
    free(block);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_block_is_large_enough_and_few_are_kept),
        cmocka_unit_test(a_freed_block_is_kept_unless_a_sanitizer_watches),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
