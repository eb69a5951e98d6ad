#include "rpc/run_time.h"

#include <sys/param.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <time.h>

#include "os/os.h"
#include "rpc/brevity.h"
#include "rpc/server_impl.h"

enum { SLEEP_MIN_NS = 5000 }; /* a thread that is back sooner has hardly slept */
enum { EXACT_RUNS = 10000 };

struct usage {
    long sleeps;
    uint64_t cpu_ns; /* may be a whole tick old */
};

/* Each reading is a system call, so runs that follow each other closely share one. */
static _Thread_local struct {
    uint64_t ended_ns; /* of the last run, if that was short */
    struct usage before;
    uint64_t cpu_read_ns;
    unsigned exact_runs; /* left, since a long run that did not block */
    bool blocked;        /* the last run; the next is then timed by the clock alone */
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
    if (thread.blocked) {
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

uint64_t rpc_run_time_end(uint64_t begun_ns, uint64_t now_ns)
{
    uint64_t elapsed_ns = now_ns - begun_ns;
    if (elapsed_ns <= RPC_SHORT_NS) {
        thread.ended_ns = thread.blocked ? 0 : now_ns;
        thread.exact_runs -= thread.exact_runs != 0;
        thread.blocked = false;
        return elapsed_ns;
    }
    thread.blocked = thread.blocked || read_usage().sleeps != thread.before.sleeps;
    if (thread.blocked) {
        return elapsed_ns;
    }
    thread.exact_runs = EXACT_RUNS;
    uint64_t cpu_ns = read_cpu_ns() - thread.before.cpu_ns;
    return MIN(cpu_ns, elapsed_ns);
}

void rpc_keep_method_on_workers(const struct chassis_call *call)
{
    if (call != NULL && call->method != NULL && call->method->metrics != NULL) {
        rpc_brevity_note(&call->method->metrics->brevity, (uint64_t)4 * RPC_SHORT_NS);
    }
}
