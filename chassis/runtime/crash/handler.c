#include "runtime/crash/handler.h"

#include <poll.h>
#include <setjmp.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#include <chassis/call.h>
#include <chassis/service.h>

#include "base/array.h"
#include "base/hash.h"
#include "base/threads.h"
#include "metrics/trace.h"
#include "rpc/span.h"

enum {
    READER_S = 1, /* for room on standard error */
    RECORD_S = 10,
    EARLIER_S = 60,    /* a sanitizer reads debug information for its report */
    REPEATS_MAX = 100, /* of a fault that an earlier handler does not mend */
};

/* Every sanitizer has this function. */
__attribute__((weak)) void sanitizer_mark(const char *path) __asm__("__sanitizer_set_report_path");

/* The defaults of AddressSanitizer in a service that is built with it. gcc 12 has this check off.
 * ASAN_OPTIONS overrides them, and so does a function of this name in the service. */
#ifndef __SANITIZE_ADDRESS__
__attribute__((weak)) const char *asan_default_options(void) __asm__("__asan_default_options");
__attribute__((no_sanitize("address"))) const char *asan_default_options(void)
{
    return "detect_stack_use_after_return=1";
}
#endif

static void on_fatal_signal(int number, siginfo_t *info, void *context);

static const struct sigaction ours = {.sa_sigaction = on_fatal_signal,
                                      .sa_flags = SA_SIGINFO | SA_ONSTACK | SA_NODEFER};
static const int signals[] = {CHASSIS_FATAL_SIGNALS};
static pthread_mutex_t install_lock = PTHREAD_MUTEX_INITIALIZER;

static struct {
    struct crash_options options;
    pid_t process;
    struct sigaction earlier[ARRAY_LEN(signals)];

    _Atomic pid_t thread; /* that has crashed first; it owns what follows */
    siginfo_t *info;
    ucontext_t *context;
    sigjmp_buf step;
    struct crash_record record;
} crash;

static void mask(int how, int number)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, number);
    pthread_sigmask(how, &set, NULL);
}

/* The signal is delivered when the handler returns, so a core dump shows the fault itself. */
static void die_on_return(void)
{
    int number = crash.record.signal;
    if (getpid() == 1) { /* the first process of a container cannot signal itself */
        _exit(128 + number);
    }
    signal(number, SIG_DFL);
    mask(SIG_BLOCK, number);
    raise(number);
}

static void on_timeout(int number)
{
    die_on_return();
    mask(SIG_UNBLOCK, crash.record.signal);
}

/* ---- the handler that was installed before ours ---- */

static const struct sigaction *earlier_handler(int number)
{
    for (size_t i = 0; i < ARRAY_LEN(signals); i++) {
        const struct sigaction *earlier = &crash.earlier[i];
        if (signals[i] == number && earlier->sa_handler != SIG_DFL &&
            earlier->sa_handler != SIG_IGN) {
            return earlier;
        }
    }
    return NULL;
}

static void call_handler(const struct sigaction *handler, siginfo_t *info, ucontext_t *context)
{
    if ((handler->sa_flags & SA_SIGINFO) != 0) {
        handler->sa_sigaction(info->si_signo, info, context);
    } else {
        handler->sa_handler(info->si_signo);
    }
}

/* A JVM or a garbage collector faults on purpose. A sanitizer would exit before our record. */
static bool may_recover(const struct sigaction *earlier, const siginfo_t *info)
{
    return info->si_code > 0 && ((unsigned)earlier->sa_flags & SA_RESETHAND) == 0 &&
           sanitizer_mark == NULL;
}

struct position {
    uint64_t registers; /* their hash */
    uint64_t time_ns;
};

static struct position position_of(const ucontext_t *context)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (struct position){chassis_fnv1a(&context->uc_mcontext, sizeof context->uc_mcontext),
                             (uint64_t)now.tv_sec * CHASSIS_NS_PER_S + (uint64_t)now.tv_nsec};
}

/* False if the handler has given up, or the thread keeps faulting where it was resumed.
 * The handler may also jump away, so nothing is held meanwhile. */
static bool earlier_handler_recovers(siginfo_t *info, ucontext_t *context)
{
    static _Thread_local struct position resumed;
    static _Thread_local unsigned repeats;
    const struct sigaction *earlier = earlier_handler(info->si_signo);
    if (earlier == NULL || !may_recover(earlier, info)) {
        return false;
    }
    struct position at = position_of(context);
    bool stuck =
        at.registers == resumed.registers && at.time_ns < resumed.time_ns + CHASSIS_NS_PER_MS;
    repeats = stuck ? repeats + 1 : 0;
    if (repeats == REPEATS_MAX) {
        return false;
    }
    pthread_sigmask(SIG_BLOCK, &earlier->sa_mask, NULL);
    if ((earlier->sa_flags & SA_NODEFER) == 0) {
        mask(SIG_BLOCK, info->si_signo);
    }
    call_handler(earlier, info, context);
    resumed = position_of(context);
    struct sigaction now;
    if (sigaction(info->si_signo, NULL, &now) == 0 && now.sa_handler != SIG_DFL) {
        return true;
    }
    signal(info->si_signo, SIG_IGN); /* discards the signal, if the handler has raised it */
    sigaction(info->si_signo, &ours, NULL);
    mask(SIG_UNBLOCK, info->si_signo);
    return false;
}

/* ---- the steps ---- */

static void describe_signal(void)
{
    struct crash_record *r = &crash.record;
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    r->time_ns = (uint64_t)now.tv_sec * CHASSIS_NS_PER_S + (uint64_t)now.tv_nsec;
    prctl(PR_GET_NAME, r->thread);
    if (crash.info->si_code > 0) {
        r->has_address = crash.info->si_code != SI_KERNEL;
        r->address = (uintptr_t)crash.info->si_addr;
    } else if (crash.info->si_pid != getpid()) {
        r->sender = crash.info->si_pid;
    }
}

static void describe_call(void)
{
    struct crash_record *r = &crash.record;
    const struct chassis_call *call = chassis_current();
    if (call == NULL || r->sender != 0) { /* a signal from outside hits any thread */
        return;
    }
    const char *path = chassis_call_method(call)->path;
    memcpy(r->method, path, strnlen(path, sizeof r->method - 1));
    const struct chassis_trace *trace = rpc_span_trace(call);
    if (trace != NULL) {
        chassis_trace_id_text(trace, r->trace_id);
    }
}

static void take_frames(void)
{
    os_frames_take_in_signal(&crash.record.frames, crash.info, crash.context);
}

static void write_record(void)
{
    char text[CRASH_RECORD_MAX];
    struct chassis_log_render out = {.text = text, .limit = sizeof text};
    chassis_log_render_puts(&out, crash.options.journal ? "<2>" : "");
    crash_record_render(&crash.record, crash.options.format, &out);
    /* Not poll(), which the test kit replaces with one that runs other threads. */
    if (ppoll(&(struct pollfd){.fd = STDERR_FILENO, .events = POLLOUT}, 1,
              &(struct timespec){.tv_sec = READER_S}, NULL) != 0) {
        (void)!write(STDERR_FILENO, text, out.len);
    }
}

static void call_recorded(void)
{
    if (crash.options.recorded != NULL && getpid() == crash.process) {
        crash.options.recorded(&crash.record, crash.options.data);
    }
}

static void call_earlier_handler(void)
{
    const struct sigaction *earlier = earlier_handler(crash.record.signal);
    if (earlier != NULL && !may_recover(earlier, crash.info)) {
        alarm(EARLIER_S);
        call_handler(earlier, crash.info, crash.context);
    }
}

static void run_step(void (*step)(void))
{
    if (sigsetjmp(crash.step, 1) == 0) {
        step();
    }
}

static void on_fatal_signal(int number, siginfo_t *info, void *context)
{
    if (crash.thread != gettid() && earlier_handler_recovers(info, context)) {
        return;
    }
    pid_t first = 0;
    if (!atomic_compare_exchange_strong(&crash.thread, &first, gettid())) {
        if (first == gettid()) {
            siglongjmp(crash.step, 1);
        }
        for (;;) { /* until the first thread, or its alarm, ends the process */
            pause();
        }
    }
    crash.record.signal = number;
    crash.info = info;
    crash.context = context;
    signal(SIGALRM, on_timeout);
    mask(SIG_UNBLOCK, SIGALRM);
    alarm(RECORD_S);
    mcontext_t registers = crash.context->uc_mcontext;
    run_step(describe_signal);
    run_step(describe_call);
    run_step(take_frames);
    crash.context->uc_mcontext = registers;
    run_step(write_record);
    run_step(call_recorded);
    run_step(call_earlier_handler);
    die_on_return();
}

/* ---- installing ---- */

void crash_handler_install(const struct crash_options *options)
{
    pthread_mutex_lock(&install_lock);
    crash.options = *options;
    crash.process = getpid();
    snprintf(crash.record.version, sizeof crash.record.version, "%s", options->version);
    os_read_build_id(crash.record.build_id);
    (void)chassis_signal_stack_open(); /* it stays, as the handler does */
    for (size_t i = 0; i < ARRAY_LEN(signals); i++) {
        struct sigaction before;
        if (sigaction(signals[i], &ours, &before) == 0 && before.sa_sigaction != on_fatal_signal) {
            crash.earlier[i] = before;
        }
        mask(SIG_UNBLOCK, signals[i]);
    }
    pthread_mutex_unlock(&install_lock);
}

void crash_handler_forget(const void *data)
{
    pthread_mutex_lock(&install_lock);
    if (crash.options.data == data) {
        crash.options.recorded = NULL;
    }
    pthread_mutex_unlock(&install_lock);
}
