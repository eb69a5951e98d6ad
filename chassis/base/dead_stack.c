#include "base/dead_stack.h"

#include <link.h>
#include <pthread.h>
#include <sys/param.h>

#include "base/scope.h"

/* Without a limit, the main thread's stack is said to reach down to the heap, which then grows into it. */
enum { STACK_BYTES_MAX = 64 << 20 };

static _Thread_local struct dead_stack whole;

/* glibc keeps a thread's thread-local variables above its frames, and counts them as stack. */
static int cut_off_thread_locals(struct dl_phdr_info *module, size_t size, void *data)
{
    whole.size = MIN(whole.size, (uintptr_t)module->dlpi_tls_data - whole.low);
    return 0;
}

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
        dl_iterate_phdr(cut_off_thread_locals, NULL);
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

struct dead_stack dead_stack_take(const void *live)
{
    return scope_current != NULL && scope_current->watches != 0
               ? (struct dead_stack){(uintptr_t)live, UINTPTR_MAX}
               : dead_stack_below(live);
}

bool dead_stack_search(uintptr_t live, const void *pointer)
{
    const struct dead_stack stack = dead_stack_below((const void *)live);
    bool is_local = (uintptr_t)pointer - stack.low < stack.size;
    const char *cause = is_local || pointer == NULL ? NULL : scope_explain_end(pointer, stack);
    if (scope_current != NULL && (is_local || cause != NULL)) {
        scope_current->cause = cause;
    }
    return is_local || cause != NULL;
}

const char *dead_stack_get_cause(void)
{
    return scope_current != NULL && scope_current->watches != 0 ? scope_current->cause : NULL;
}

struct dead_stack dead_stack_swap(struct dead_stack stack)
{
    struct dead_stack before = whole;
    whole = stack;
    return before;
}
