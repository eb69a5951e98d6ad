#include "os/fibers.h"

#include <pthread.h>
#include <setjmp.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <ucontext.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/dead_stack.h"
#include "os/queue.h"

enum { GUARD_BYTES = 256 << 10 }; /* a large frame could jump over a single page */

enum fiber_state { FIBER_SPARE, FIBER_RUNNING, FIBER_WAITING, FIBER_READY };

/* Where a stack goes on. */
struct context {
    ucontext_t whole; /* for the first run, and for all under a sanitizer */
    jmp_buf place;
    bool has_place;
    void *of_tsan;
};

struct os_fiber {
    struct chassis_task link; /* among the ready or the spare ones */
    struct fibers *all;
    _Atomic enum fiber_state state;
    unsigned n_pins;
    void (*run)(void *data);
    void *data;
    struct context context;
    uint8_t *memory; /* the guard, then the stack */
};

/* Those of one thread. */
struct fibers {
    size_t stack_bytes;
    unsigned n_alive;
    struct os_fiber *running, *spare;
    struct context home;
    const struct os_fiber_io *io;
    const void *home_stack; /* this and the next: for AddressSanitizer */
    size_t home_bytes;
    int wake_fd;          /* -1 until the first fiber */
    pthread_mutex_t lock; /* guards `ready` */
    struct chassis_queue ready;
};

static _Thread_local struct fibers *own;

/* ---- switching ---- */

/* A program may have a sanitizer although this library was built without. */
#define WEAK(name, type, function, ...)                                                            \
    extern type function(__VA_ARGS__) __asm__(name) __attribute__((weak))
WEAK("__sanitizer_start_switch_fiber", void, asan_leave, void **fake, const void *stack,
     size_t size);
WEAK("__sanitizer_finish_switch_fiber", void, asan_arrive, void *fake, const void **from,
     size_t *size);
WEAK("__asan_unpoison_memory_region", void, asan_unpoison, const volatile void *memory,
     size_t size);
WEAK("__tsan_get_current_fiber", void *, tsan_get_current, void);
WEAK("__tsan_create_fiber", void *, tsan_create, unsigned flags);
WEAK("__tsan_destroy_fiber", void, tsan_destroy, void *fiber);
WEAK("__tsan_switch_to_fiber", void, tsan_switch, void *fiber, unsigned flags);

/* The exceptions that a thread is handling (Itanium C++ ABI, 2.2.2). */
struct exceptions {
    void *caught;
    unsigned n_uncaught;
};
WEAK("__cxa_get_globals", struct exceptions *, get_exceptions, void);

static void move_fiber(struct os_fiber *fiber, enum fiber_state from, enum fiber_state to)
{
    enum fiber_state before = atomic_exchange(&fiber->state, to);
    CHASSIS_ASSERT(before == from);
}

/* The fortified longjmp refuses to change the stack. */
extern _Noreturn void jump_to(jmp_buf place, int value) __asm__("_longjmp");

/* Not swapcontext, which makes a system call, and of which AddressSanitizer warns. The sanitizers
 * take a longjmp for the end of frames. */
static void switch_context(struct context *from, struct context *to)
{
    if (asan_leave == NULL && tsan_switch == NULL) {
        from->has_place = true;
        if (_setjmp(from->place) != 0) {
            return;
        }
        if (to->has_place) {
            jump_to(to->place, 1);
        }
        setcontext(&to->whole);
    }
    volatile bool is_back = false;
    getcontext(&from->whole);
    if (!is_back) {
        is_back = true;
        if (tsan_switch != NULL) {
            tsan_switch(to->of_tsan, 0);
        }
        setcontext(&to->whole);
    }
}

static void enter_fiber(struct os_fiber *fiber)
{
    uint8_t *stack = fiber->memory + GUARD_BYTES;
    struct dead_stack before =
        dead_stack_swap((struct dead_stack){(uintptr_t)stack, own->stack_bytes});
    void *fake = NULL;
    CHASSIS_ASSERT(own->running == NULL);
    own->running = fiber;
    if (asan_leave != NULL) {
        asan_leave(&fake, stack, own->stack_bytes);
    }
    switch_context(&own->home, &fiber->context);
    if (asan_arrive != NULL) {
        asan_arrive(fake, NULL, NULL);
    }
    own->running = NULL;
    dead_stack_swap(before);
}

static void leave_fiber(struct os_fiber *fiber)
{
    void *fake = NULL;
    if (asan_leave != NULL) {
        asan_leave(&fake, own->home_stack, own->home_bytes);
    }
    switch_context(&fiber->context, &own->home);
    if (asan_arrive != NULL) {
        asan_arrive(fake, NULL, NULL);
    }
}

static void fiber_main(void)
{
    struct os_fiber *fiber = own->running;
    if (asan_arrive != NULL) {
        asan_arrive(NULL, &own->home_stack, &own->home_bytes);
    }
    for (;;) {
        fiber->run(fiber->data);
        move_fiber(fiber, FIBER_RUNNING, FIBER_SPARE);
        fiber->link.next = own->spare != NULL ? &own->spare->link : NULL;
        own->spare = fiber;
        own->n_alive--;
        leave_fiber(fiber);
    }
}

/* ---- a fiber ---- */

/* NULL without memory. Only the pages that it touches become resident. */
static struct os_fiber *new_fiber(void)
{
    uint8_t *memory = mmap(NULL, GUARD_BYTES + own->stack_bytes, PROT_NONE,
                           MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
    if (memory == MAP_FAILED) {
        return NULL;
    }
    if (mprotect(memory + GUARD_BYTES, own->stack_bytes, PROT_READ | PROT_WRITE) != 0) {
        munmap(memory, GUARD_BYTES + own->stack_bytes);
        return NULL;
    }
    (void)madvise(memory + GUARD_BYTES, own->stack_bytes, MADV_NOHUGEPAGE);
    struct os_fiber *fiber = chassis_base_zalloc(sizeof *fiber);
    fiber->all = own;
    fiber->memory = memory;
    fiber->context.of_tsan = tsan_create != NULL ? tsan_create(0) : NULL;
    getcontext(&fiber->context.whole);
    fiber->context.whole.uc_stack =
        (stack_t){.ss_sp = memory + GUARD_BYTES, .ss_size = own->stack_bytes};
    fiber->context.whole.uc_link = NULL;
    makecontext(&fiber->context.whole, fiber_main, 0);
    return fiber;
}

static void free_fiber(struct os_fiber *fiber)
{
    if (tsan_destroy != NULL) {
        tsan_destroy(fiber->context.of_tsan);
    }
    if (asan_unpoison != NULL) {
        asan_unpoison(fiber->memory + GUARD_BYTES, own->stack_bytes);
    }
    munmap(fiber->memory, GUARD_BYTES + own->stack_bytes);
    free(fiber);
}

static struct os_fiber *fiber_of(struct chassis_task *link)
{
    return link != NULL ? chassis_container_of(link, struct os_fiber, link) : NULL;
}

/* NULL if there is none. The latest comes first, so that few stacks are in use. */
static struct os_fiber *take_spare(void)
{
    struct os_fiber *fiber = own->spare;
    own->spare = fiber != NULL ? fiber_of(fiber->link.next) : NULL;
    return fiber;
}

bool os_fiber_start(void (*run)(void *data), void *data)
{
    if (own->wake_fd < 0) {
        own->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    }
    if (own->wake_fd < 0 || own->n_alive == OS_FIBERS_MAX) {
        return false;
    }
    struct os_fiber *fiber = own->spare != NULL ? take_spare() : new_fiber();
    if (fiber == NULL) {
        return false;
    }
    fiber->run = run;
    fiber->data = data;
    fiber->n_pins = 0;
    own->n_alive++;
    move_fiber(fiber, FIBER_SPARE, FIBER_RUNNING);
    enter_fiber(fiber);
    return true;
}

bool os_is_on_fiber(void)
{
    return own != NULL && own->running != NULL;
}

void os_fiber_pin(void)
{
    if (os_is_on_fiber()) {
        own->running->n_pins++;
    }
}

void os_fiber_unpin(void)
{
    if (os_is_on_fiber()) {
        CHASSIS_ASSERT(own->running->n_pins != 0);
        own->running->n_pins--;
    }
}

/* The runtime of C++ keeps one stack of exceptions for the thread. */
struct os_fiber *os_fiber_get_yielding(void)
{
    if (!os_is_on_fiber() || own->running->n_pins != 0) {
        return NULL;
    }
    const struct exceptions *e = get_exceptions != NULL ? get_exceptions() : NULL;
    return e == NULL || (e->caught == NULL && e->n_uncaught == 0) ? own->running : NULL;
}

void os_fiber_yield(const struct os_fiber_io *io)
{
    struct os_fiber *fiber = own->running;
    CHASSIS_ASSERT(own->io == NULL || own->io == io);
    own->io = io;
    move_fiber(fiber, FIBER_RUNNING, FIBER_WAITING);
    leave_fiber(fiber);
}

/* The thread may end as soon as the lock is released. */
void os_fiber_wake(struct os_fiber *fiber)
{
    struct fibers *all = fiber->all;
    pthread_mutex_lock(&all->lock);
    move_fiber(fiber, FIBER_WAITING, FIBER_READY);
    chassis_queue_push(&all->ready, &fiber->link);
    if (all != own) {
        (void)eventfd_write(all->wake_fd, 1);
    }
    pthread_mutex_unlock(&all->lock);
}

/* ---- their thread ---- */

void os_fibers_open(void)
{
    pthread_attr_t attributes;
    CHASSIS_ASSERT(own == NULL);
    own = chassis_base_zalloc(sizeof *own);
    pthread_attr_init(&attributes);
    pthread_attr_getstacksize(&attributes, &own->stack_bytes);
    pthread_attr_destroy(&attributes);
    own->wake_fd = -1;
    own->home.of_tsan = tsan_get_current != NULL ? tsan_get_current() : NULL;
    pthread_mutex_init(&own->lock, NULL);
    chassis_queue_init(&own->ready);
}

void os_fibers_close(void)
{
    while (os_fibers_exist()) {
        os_fibers_poll(-1, -1);
        os_fibers_resume();
        os_fibers_send();
    }
    while (own->spare != NULL) {
        free_fiber(take_spare());
    }
    if (own->wake_fd >= 0) {
        close(own->wake_fd);
    }
    pthread_mutex_destroy(&own->lock);
    free(own);
    own = NULL;
}

bool os_fibers_are_open(void)
{
    return own != NULL;
}

bool os_fibers_exist(void)
{
    return own != NULL && (own->n_alive != 0 || (own->io != NULL && own->io->is_busy()));
}

bool os_fibers_are_ready(void)
{
    if (!os_fibers_exist()) {
        return false;
    }
    pthread_mutex_lock(&own->lock);
    bool are_ready = own->ready.n != 0;
    pthread_mutex_unlock(&own->lock);
    return are_ready;
}

bool os_fibers_poll(int fd, int ms)
{
    struct pollfd fds[] = {{.fd = fd, .events = POLLIN}, {.fd = own->wake_fd, .events = POLLIN}};
    own->io->poll(fds, 2, os_fibers_are_ready() ? 0 : ms);
    if (fds[1].revents != 0) {
        (void)eventfd_read(own->wake_fd, &(eventfd_t){0});
    }
    return fds[0].revents != 0;
}

void os_fibers_resume(void)
{
    struct chassis_queue ready;
    if (!os_fibers_exist()) {
        return;
    }
    pthread_mutex_lock(&own->lock);
    chassis_queue_take_all(&ready, &own->ready);
    pthread_mutex_unlock(&own->lock);
    while (ready.n != 0) {
        struct os_fiber *fiber = fiber_of(chassis_queue_pop(&ready));
        move_fiber(fiber, FIBER_READY, FIBER_RUNNING);
        enter_fiber(fiber);
    }
}

void os_fibers_send(void)
{
    if (os_fibers_exist()) {
        own->io->send();
    }
}
