#include "runner.h"

#include <err.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "chassis/log.h"
#include "lib/flags.h"
#include "os/files.h"
#include "os/os.h"

static struct {
    uint64_t seeds, seed, first, nodes, injected;
    char *kept; /* file of seeds that failed once */
    bool verbose, members;
} settings = {.first = 1};
static const struct sim_runner *self;
static struct sim_run run;
static uint64_t n_run, n_failed;

static void print_failed(FILE *out)
{
    const char *members = settings.members ? "DRAFT_SIM_MEMBERS=1 " : "";
    /* NOLINTNEXTLINE(bugprone-signal-handler): the process is ending, and the seed must be seen */
    fprintf(out,
            "FAILED: %s, seed %" PRIu64 ", %u nodes\n"
            "  again:  %s./dev sim %s --seed %" PRIu64 " --nodes %u   (DRAFT_SIM_TRACE=1: what "
            "happens)\n"
            "  for ever: add the line \"%s %" PRIu64 " %u\" to tests/sim/seeds.txt\n",
            self->name, run.seed, run.nodes, members, self->name, run.seed, run.nodes, self->name,
            run.seed, run.nodes);
}

/* The run ends here in any case: an assertion, or what AddressSanitizer found. */
static void on_abort(int number)
{
    print_failed(stderr);
    signal(number, SIG_DFL);
    raise(number);
}

void __asan_on_error(void);
void __asan_on_error(void)
{
    print_failed(stderr);
}

void sim_runner_fail(void)
{
    print_failed(stdout);
    fflush(stdout);
    chassis_os_remove_tree(run.directory);
    _exit(1);
}

static unsigned nodes_of(uint64_t seed)
{
    return settings.nodes != 0 ? (unsigned)settings.nodes : seed % 4 == 0 ? 5 : 3;
}

static bool passes(uint64_t seed, unsigned nodes)
{
    run.seed = seed;
    run.nodes = self->cluster ? nodes : 1;
    return self->passes(&run);
}

static void run_seed(uint64_t seed, unsigned nodes)
{
    n_run++;
    if (!passes(seed, nodes)) {
        n_failed++;
        print_failed(stdout);
        fflush(stdout);
    }
}

/* Seeds that failed once: "PROGRAM SEED NODES" a line. */
static void run_kept(void)
{
    FILE *file = fopen(settings.kept, "r");
    char line[512], name[64];
    uint64_t seed;
    unsigned nodes;
    if (file == NULL) {
        warn("cannot read '%s'", settings.kept);
        n_failed++;
        return;
    }
    while (fgets(line, sizeof line, file) != NULL) {
        if (sscanf(line, "%63s %" SCNu64 " %u", name, &seed, &nodes) == 3 &&
            strcmp(name, self->name) == 0 && nodes >= 1 && nodes <= SIM_NODES_MAX) {
            run_seed(seed, nodes);
        }
    }
    fclose(file);
}

static int run_seeds(void)
{
    uint64_t begun = chassis_os_monotonic_ns();
    bool single = settings.seed != 0;
    uint64_t from = single ? settings.seed : settings.first;
    uint64_t n = single ? 1 : settings.seeds != 0 ? settings.seeds : self->seeds;
    if (!single && settings.kept != NULL) {
        run_kept();
    }
    for (uint64_t seed = from; seed < from + n; seed++) {
        run_seed(seed, nodes_of(seed));
    }
    printf("%s: %" PRIu64 " seeds, %" PRIu64 " failed, in %.1f s\n", self->name, n_run, n_failed,
           (double)(chassis_os_monotonic_ns() - begun) / 1e9);
    return !self->summary() || n_failed != 0;
}

static int run_injected_seed(const struct sim_injected *bug, uint64_t seed)
{
    if (self->assertions_find && freopen("/dev/null", "w", stderr) == NULL) {
        return 2;
    }
    signal(SIGABRT, SIG_DFL);
    run.bug = bug;
    return passes(seed, 3) ? 0 : 1;
}

/* In a process of its own: an injected bug may well end in an assertion. */
static bool injected_found(const struct sim_injected *p, uint64_t *ret_seed)
{
    for (uint64_t seed = settings.first; seed < settings.first + settings.injected; seed++) {
        fflush(NULL);
        pid_t child = fork();
        if (child == 0) {
            _exit(run_injected_seed(p, seed));
        }
        int status = 0;
        if (child < 0 || waitpid(child, &status, 0) != child) {
            return false;
        }
        if ((WIFEXITED(status) && WEXITSTATUS(status) == 1) ||
            (self->assertions_find && WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT)) {
            *ret_seed = seed;
            return true;
        }
        if (status != 0) {
            fprintf(stderr, "sim: seed %" PRIu64 " ended with status %d\n", seed, status);
            return false;
        }
    }
    return false;
}

static int run_injected(void)
{
    int failed = 0;
    for (unsigned i = 0; i < self->n_injected; i++) {
        uint64_t seed = 0;
        bool found = injected_found(&self->injected[i], &seed);
        printf("%s: injected bug \"%s\" ", found ? "ok" : "FAILED", self->injected[i].name);
        printf(found ? "found by seed %" PRIu64 "\n" : "not found in %" PRIu64 " seeds\n",
               found ? seed : settings.injected);
        failed += !found;
    }
    return failed != 0;
}

static uint64_t environment_number(const char *name)
{
    const char *text = getenv(name);
    return text != NULL ? strtoull(text, NULL, 0) : 0;
}

static void parse(int argc, char **argv)
{
    settings.seeds = environment_number("DRAFT_SIM_SEEDS");
    settings.seed = environment_number("DRAFT_SIM_SEED");
    settings.nodes = environment_number("DRAFT_SIM_NODES");
    settings.members = getenv("DRAFT_SIM_MEMBERS") != NULL;
    run.trace = environment_number("DRAFT_SIM_TRACE") == 1;
    run.seconds = self->seconds;
    const struct flag flags[] = {
        {"--seeds", .u64 = &settings.seeds},
        {"--seed", .u64 = &settings.seed},
        {"--first", .u64 = &settings.first},
        {"--seconds", .u64 = &run.seconds},
        {"--nodes", .u64 = &settings.nodes},
        {"--planted", .u64 = &settings.injected},
        {"--keep", .text = &settings.kept},
        {"--verbose", .given = &settings.verbose},
        {0},
    };
    flags_parse(flags, argc, argv);
    if (settings.nodes > SIM_NODES_MAX) {
        errx(2, "%" PRIu64 " nodes, at most %d are simulated", settings.nodes, SIM_NODES_MAX);
    }
    if (settings.injected != 0 && self->n_injected == 0) {
        errx(2, "there are no bugs to inject");
    }
}

int sim_runner_main(const struct sim_runner *runner, int argc, char **argv)
{
    static char directory[400];
    const char *tmp = getenv("DRAFT_TMP");
    self = runner;
    parse(argc, argv);
    snprintf(directory, sizeof directory, "%s/sim-XXXXXX", tmp != NULL ? tmp : "/tmp");
    run.directory = mkdtemp(directory);
    if (run.directory == NULL) {
        err(2, "cannot make a directory '%s'", directory);
    }
    chassis_log_set_level("", settings.verbose ? CHASSIS_LOG_DEBUG : CHASSIS_LOG_FATAL);
    setenv("CMOCKA_TEST_ABORT", "1", 1); /* else a rig's failed assertion exits without a word */
    signal(SIGABRT, on_abort);
    signal(SIGSEGV, on_abort);
    int code = settings.injected != 0 ? run_injected() : run_seeds();
    chassis_os_remove_tree(directory);
    return code;
}
