#include "rpc/run_time.h"

#include <sys/param.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <time.h>

#include "os/fibers.h"
#include "os/os.h"
#include "rpc/server_impl.h"

enum { SLEEP_MIN_NS = 5000 }; /* a thread that is back sooner has hardly slept */
enum { EXACT_RUNS = 10000, CLOCK_RUNS = 16, WAIT_NS_MIN = 4 * RPC_SHORT_NS };

struct usage {
    long sleeps;
    uint64_t cpu_ns; /* may be a whole tick old */
};

/* Each reading is a system call, so runs that follow each other closely share one. */
static _Thread_local struct {
    uint64_t begun_ns;
    uint64_t ended_ns; /* of the last run, if that was short */
    struct usage before;
    uint64_t cpu_read_ns;
    unsigned exact_runs; /* left, since a long run that did not block */
    unsigned clock_runs; /* left, since one that blocked: they are timed by the clock alone */
    bool has_called;     /* this run has waited for another service */
} thread;

static struct usage read_usage(void)
{
    struct rusage usage = {0};
    struct timeval cpu;
    getrusage(RUSAGE_THREAD, &usage);
    timeradd(&usage.ru_utime, &usage.ru_stime, &cpu);
    return (struct usage){usage.ru_nvcsw,
                          (uint64_t)cpu.tv_sec * CHASSIS_NS_PER_S + (uint64_t)cpu.tv_usec * 1000};
}

/* Exact, but it enters the scheduler. So only threads that get preempted read it before a run. */
static uint64_t read_cpu_ns(void)
{
    struct timespec t = {0};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return (uint64_t)t.tv_sec * CHASSIS_NS_PER_S + (uint64_t)t.tv_nsec;
}

void rpc_run_time_begin(uint64_t now_ns)
{
    thread.begun_ns = now_ns;
    if (thread.clock_runs != 0) {
        return;
    }
    if (now_ns - thread.ended_ns > SLEEP_MIN_NS) {
        thread.before = read_usage();
    }
    if (thread.exact_runs != 0 && now_ns - thread.cpu_read_ns > RPC_SHORT_NS / 2) {
        thread.before.cpu_ns = read_cpu_ns();
        thread.cpu_read_ns = now_ns;
    }
}

static void set_waits(struct rpc_brevity *brevity, bool waits)
{
    if (atomic_load_explicit(&brevity->waits, memory_order_relaxed) != waits) {
        atomic_store_explicit(&brevity->waits, waits, memory_order_relaxed);
    }
}

static uint64_t measure_run(struct rpc_brevity *brevity, uint64_t elapsed_ns, uint64_t now_ns)
{
    if (thread.has_called) {
        thread.has_called = false;
        thread.clock_runs = CLOCK_RUNS;
        return MAX(elapsed_ns, WAIT_NS_MIN);
    }
    if (elapsed_ns <= RPC_SHORT_NS) {
        thread.ended_ns = thread.clock_runs != 0 ? 0 : now_ns;
        thread.exact_runs -= thread.exact_runs != 0;
        thread.clock_runs = 0;
        return elapsed_ns;
    }
    if (thread.clock_runs != 0) {
        thread.clock_runs--;
        return elapsed_ns;
    }
    bool blocked = read_usage().sleeps != thread.before.sleeps;
    set_waits(brevity, blocked);
    if (blocked) {
        thread.clock_runs = CLOCK_RUNS;
        return elapsed_ns;
    }
    thread.exact_runs = EXACT_RUNS;
    uint64_t cpu_ns = read_cpu_ns() - thread.before.cpu_ns;
    return MIN(cpu_ns, elapsed_ns);
}

uint64_t rpc_run_time_end(struct rpc_brevity *brevity, uint64_t now_ns)
{
    uint64_t ns = measure_run(brevity, now_ns - thread.begun_ns, now_ns);
    (os_is_on_fiber() ? rpc_brevity_note_fiber : rpc_brevity_note)(brevity, ns);
    return ns;
}

void rpc_note_handler_waits(const struct chassis_call *call)
{
    if (call != NULL && call->method != NULL && call->method->metrics != NULL) {
        thread.has_called = true;
        set_waits(&call->method->metrics->brevity, true);
        rpc_brevity_note(&call->method->metrics->brevity, WAIT_NS_MIN);
    }
}
