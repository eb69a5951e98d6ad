#include "base/threads.h"

#include <stdlib.h>
#include <sys/mman.h>

#include "base/array.h"
#include "base/assert.h"

enum { SIGNAL_STACK_BYTES = 128 << 10 }; /* no page of it is resident before a crash */

struct start {
    void *(*run)(void *data);
    void *data;
};

void *chassis_signal_stack_open(void)
{
    stack_t stack;
    if (sigaltstack(NULL, &stack) != 0 || (stack.ss_flags & SS_DISABLE) == 0) {
        return NULL;
    }
    void *memory = mmap(NULL, SIGNAL_STACK_BYTES, PROT_READ | PROT_WRITE,
                        MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    if (memory == MAP_FAILED) {
        return NULL;
    }
    sigaltstack(&(stack_t){.ss_sp = memory, .ss_size = SIGNAL_STACK_BYTES}, NULL);
    return memory;
}

void chassis_signal_stack_close(void *stack)
{
    if (stack != NULL) {
        sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, NULL);
        munmap(stack, SIGNAL_STACK_BYTES);
    }
}

/* `start` is freed last, because a thread's first use of the heap makes an arena for it. */
static void *thread_main(void *data)
{
    struct start *start = data;
    void *stack = chassis_signal_stack_open();
    void *result = start->run(start->data);
    chassis_signal_stack_close(stack);
    free(start);
    return result;
}

int chassis_thread_create(pthread_t *ret_thread, const pthread_attr_t *attributes,
                          void *(*run)(void *data), void *data)
{
    static const int unblocked[] = {CHASSIS_FATAL_SIGNALS, SIGPROF};
    struct start *start = chassis_base_alloc(sizeof *start);
    *start = (struct start){run, data};
    sigset_t blocked, before;
    sigfillset(&blocked);
    for (size_t i = 0; i < ARRAY_LEN(unblocked); i++) {
        sigdelset(&blocked, unblocked[i]);
    }
    pthread_sigmask(SIG_SETMASK, &blocked, &before);
    int rc = pthread_create(ret_thread, attributes, thread_main, start);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (rc != 0) {
        free(start);
    }
    return rc;
}
