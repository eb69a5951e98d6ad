#include "base/dead_stack.h"

#include <pthread.h>
#include <sys/param.h>

/* Without a limit, the main thread's stack is said to reach down to the heap, which then grows into it. */
enum { STACK_BYTES_MAX = 64 << 20 };

static _Thread_local struct dead_stack whole;

static __attribute__((cold, noinline)) void find_stack(void)
{
    pthread_attr_t attributes;
    void *low;
    size_t size;
    whole = (struct dead_stack){.low = 1}; /* if it is unknown, as without /proc */
    if (pthread_getattr_np(pthread_self(), &attributes) != 0) {
        return;
    }
    if (pthread_attr_getstack(&attributes, &low, &size) == 0) {
        whole.size = MIN(size, (size_t)STACK_BYTES_MAX);
        whole.low = (uintptr_t)low + size - whole.size;
    }
    pthread_attr_destroy(&attributes);
}

struct dead_stack dead_stack_below(const void *live)
{
    if (whole.low == 0) {
        find_stack();
    }
    return (struct dead_stack){whole.low,
                               dead_stack_has(whole, live) ? (uintptr_t)live - whole.low : 0};
}
