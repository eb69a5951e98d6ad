/* The program: its flags, a process for each test and seed, and the report of a failure. */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/scope.h"
#include "base/view.h"
#include "log/mistake.h"
#include "rpc/client/transport.h"
#include "rpc/server.h"
#include "runtime/children.h"
#include "testing/kit/kit.h"
#include "testing/kit/mistakes.h"
#include "testing/kit/wrap.h"

enum {
    SEEDS = 20,
    PATIENCE_S = 20,     /* of real time, for code that does not get on */
    LOG_BYTES = 8 << 10, /* the end of the log that a failure shows */
    LATENCY_NS = 500000, /* at most, with every other seed */
    EXIT_REPORTED = 3,
};

struct chassis_test kit;

static struct {
    const char *program, *test;
    uint64_t seeds, seed, patience_s; /* seed 0 = all of them */
    bool verbose, list;
    bool forked;      /* this process runs one seed for another */
    const char *file; /* of the test's last call of the kit */
    int line;
    struct chassis_buf log;
    uint64_t began_ns;
} run = {.seeds = SEEDS, .patience_s = PATIENCE_S};
static _Thread_local const char *own_file; /* the same for this thread */
static _Thread_local int own_line;

/* ---- failures ---- */

struct chassis_test *chassis_test_at(struct chassis_test *t, const char *file, int line)
{
    own_file = file;
    own_line = line;
    if (gettid() == getpid()) {
        run.file = file;
        run.line = line;
    }
    return &kit;
}

static void print_repeat(uint64_t seed)
{
    fprintf(stderr, "  repeat:   %s %s --seed %" PRIu64 "\n", run.program, run.test, seed);
}

static _Noreturn void report(const char *file, int line, const char *text)
{
    fflush(stdout);
    fprintf(stderr, "FAILED %s, seed %" PRIu64 "\n", run.test, run.seed);
    if (file != NULL) {
        fprintf(stderr, "%s:%d: ", file, line);
    }
    fprintf(stderr, "%s\n", text);
    print_repeat(run.seed);
    if (postgres_schemas() != NULL && !run.forked) {
        fprintf(stderr, "  the data: in the schemas or databases %s_*, which are yours to drop\n",
                postgres_schemas());
    }
    if (run.log.len != 0) {
        fprintf(stderr, "  the log, with seconds since the start:\n%s", run.log.data);
    }
    _exit(EXIT_REPORTED);
}

void chassis_test_fail(struct chassis_test *t, const char *format, ...)
{
    struct chassis_buf text = {0};
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(&text, format, args);
    va_end(args);
    report(own_file != NULL ? own_file : run.file, own_file != NULL ? own_line : run.line,
           (const char *)text.data);
}

void kit_differs(const char *what, const char *expected, const char *actual)
{
    kit_fail("%s\n  expected: %s\n  actual:   %s", what, expected, actual);
}

void chassis_test_equal(struct chassis_test *t, int64_t actual, int64_t expected)
{
    if (actual != expected) {
        kit_differs("the numbers differ", chassis_test_format(t, "%" PRId64, expected),
                    chassis_test_format(t, "%" PRId64, actual));
    }
}

const char *chassis_test_format(struct chassis_test *t, const char *format, ...)
{
    struct chassis_buf text = {0};
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(&text, format, args);
    va_end(args);
    return (const char *)chassis_arena_take(&kit.arena, &text).data;
}

void kit_stuck(void)
{
    struct chassis_buf text = {0};
    chassis_buf_printf(&text, "%s after %d minutes of virtual time\n",
                       kit.doing != NULL ? kit.doing : "a wait of the test has not ended",
                       THREADS_PATIENCE_S / 60);
    threads_describe(&text);
    text.data[text.len - 1] = '\0';
    report(run.file, run.line, (const char *)text.data);
}

/* Counts ticks and not time, so that a stop in a debugger is one tick. The process ends here, so the
 * report need not be safe for a signal handler. */
static void on_tick(int signal)
{
    static unsigned progress, ticks;
    ticks = threads_progress() == progress ? ticks + 1 : 0;
    progress = threads_progress();
    if (ticks >= run.patience_s) {
        report(run.file, run.line,
               "a thread does not come back: it loops, or waits for something outside the test");
    }
}

/* ---- the log ---- */

static void log_write(struct chassis_log_sink *sink, const struct chassis_log_record *record)
{
    static const char key[] = "\"level\":";
    const char *rest = memmem(record->json.data, record->json.len, key, strlen(key));
    const char *end = (const char *)record->json.data + record->json.len;
    rest = rest != NULL ? rest : (const char *)record->json.data + 1;
    chassis_buf_printf(&run.log, "  %11.6f {%.*s\n",
                       (double)(threads_now_ns() - run.began_ns) / (double)CHASSIS_NS_PER_S,
                       (int)(end - rest), rest);
    if (run.verbose || record->level == CHASSIS_LOG_FATAL) { /* the process may end next */
        fputs((const char *)run.log.data, run.verbose ? stdout : stderr);
        chassis_buf_clear(&run.log);
    }
    if (!run.verbose && (run.seed == 1 || !run.forked) &&
        strcmp(record->module, LOG_MISTAKE_MODULE) == 0) {
        printf("warning in %s: {%.*s\n", run.test, (int)(end - rest), rest);
    }
    while (run.log.len > LOG_BYTES) {
        chassis_buf_consume(&run.log, strcspn((const char *)run.log.data, "\n") + 1);
    }
}

static void log_flush(struct chassis_log_sink *sink)
{
    fflush(stdout);
}

struct chassis_log_sink *kit_log_sink(void)
{
    static struct chassis_log_sink sink = {log_write, log_flush};
    return &sink;
}

/* ---- one test with one seed ---- */

static void on_second_answer(const char *path)
{
    report(run.file, run.line,
           chassis_test_format(&kit, "the handler of %s has answered twice: it may lack a return",
                               path));
}

static void run_here(void (*test)(struct chassis_test *t))
{
    struct sigaction tick = {.sa_handler = on_tick, .sa_flags = SA_RESTART};
    sigaction(SIGALRM, &tick, NULL);
    setitimer(ITIMER_REAL, &(struct itimerval){.it_interval.tv_sec = 1, .it_value.tv_sec = 1},
              NULL);
    chassis_arena_init(&kit.arena, NULL, 0, 0);
    mistakes_watch();
    children_reset_signals();
    threads_start(run.seed, kit_stuck);
    run.began_ns = threads_now_ns();
    chassis_test_date(&kit, "2030-01-01T00:00:00Z");
    chassis_log_set_sink(kit_log_sink());
    rpc_second_answer_hook = on_second_answer;
    exchanges_open(run.seed % 2 == 0 ? LATENCY_NS : 0);
    fakes_open();
    struct scope scope;
    scope_begin(&scope, true);
    test(&kit);
    service_stop();
    scope_end(&scope);
    fakes_close();
    exchanges_close();
    if (postgres_schemas() != NULL) {
        postgres_drop_schemas();
    }
    setitimer(ITIMER_REAL, &(struct itimerval){0}, NULL);
    chassis_arena_fini(&kit.arena);
}

/* In a process of its own, so that this one forks the next test without libpq's threads. */
static void clean_up_after_failure(void)
{
    pid_t pid = postgres_is_wanted() ? fork() : -1;
    if (pid == 0) {
        postgres_drop_schemas();
        _exit(0);
    }
    if (pid > 0) {
        waitpid(pid, NULL, 0);
    }
}

static bool run_apart(void (*test)(struct chassis_test *t), uint64_t seed)
{
    int status = 0;
    postgres_begin_run();
    fflush(NULL);
    pid_t pid = fork();
    if (pid == 0) {
        run.seed = seed;
        run.forked = true;
        run_here(test);
        exit(0);
    }
    if (pid < 0 || waitpid(pid, &status, 0) != pid) {
        fprintf(stderr, "FAILED %s: cannot run a process: %s\n", run.test, strerror(errno));
        return false;
    }
    if (status != 0 && !(WIFEXITED(status) && WEXITSTATUS(status) == EXIT_REPORTED)) {
        fprintf(stderr, "FAILED %s, seed %" PRIu64 "\n", run.test, seed);
        if (WIFSIGNALED(status)) {
            fprintf(stderr, "the process crashed: %s\n", strsignal(WTERMSIG(status)));
        } else {
            fprintf(stderr, "the process ended with %d\n", WEXITSTATUS(status));
        }
        print_repeat(seed);
    }
    if (status != 0) {
        clean_up_after_failure();
    }
    return status == 0;
}

/* One test with one seed stays in this process, for debuggers. */
static bool run_test(void (*test)(struct chassis_test *t), bool only)
{
    bool passed = true;
    if (run.seed != 0 && only) {
        postgres_begin_run();
        run_here(test);
    } else if (run.seed != 0) {
        passed = run_apart(test, run.seed);
    }
    for (uint64_t seed = 1; run.seed == 0 && passed && seed <= run.seeds; seed++) {
        passed = run_apart(test, seed);
    }
    if (passed) {
        printf("ok     %s\n", run.test);
    }
    return passed;
}

/* ---- the command line ---- */

static _Noreturn void usage(const char *problem, const char *word)
{
    if (problem != NULL) {
        fprintf(stderr, "%s '%s'\n", problem, word);
    }
    fprintf(problem != NULL ? stderr : stdout,
            "usage: %s [TEST] [flags]\n"
            "  --list        name the tests\n"
            "  --seeds N     run seeds 1 to N (default 20)\n"
            "  --seed N      run this seed only; with TEST, without a second process\n"
            "  --verbose     print the log as it is written\n"
            "  --patience N  real seconds that code may run without waiting (default 20)\n"
            "With CHASSIS_TEST_POSTGRES=postgres://… the databases are new schemas there.\n",
            run.program);
    exit(problem != NULL ? 2 : 0);
}

/* "--flag N" or "--flag=N". */
static bool take_number(char ***argv, const char *flag, uint64_t *ret_number)
{
    const char *word = **argv;
    size_t len = strlen(flag);
    if (strncmp(word, flag, len) != 0 || (word[len] != '\0' && word[len] != '=')) {
        return false;
    }
    const char *value = word[len] == '=' ? word + len + 1 : *++*argv;
    if (!chassis_view_decimal(chassis_view_str(value), UINT32_MAX, ret_number) ||
        *ret_number == 0) {
        usage("a number from 1 on must follow", flag);
    }
    return true;
}

static const char *read_flags(char **argv)
{
    const char *only = NULL;
    run.program = *argv;
    while (*++argv != NULL) {
        if (take_number(&argv, "--seed", &run.seed) || take_number(&argv, "--seeds", &run.seeds) ||
            take_number(&argv, "--patience", &run.patience_s)) {
            continue;
        }
        if (strcmp(*argv, "--verbose") == 0) {
            run.verbose = true;
        } else if (strcmp(*argv, "--list") == 0) {
            run.list = true;
        } else if (strcmp(*argv, "--help") == 0 || strcmp(*argv, "-h") == 0) {
            usage(NULL, NULL);
        } else if (**argv != '-' && only == NULL) {
            only = *argv;
        } else {
            usage("unknown argument", *argv);
        }
    }
    return only;
}

/* The program "orders_test" tests the service "orders". */
static const char *service_name(void)
{
    static char name[256];
    static const char suffix[] = "_test";
    const char *slash = strrchr(run.program, '/');
    snprintf(name, sizeof name, "%s", slash != NULL ? slash + 1 : run.program);
    size_t len = strlen(name);
    if (len > strlen(suffix) && strcmp(name + len - strlen(suffix), suffix) == 0) {
        name[len - strlen(suffix)] = '\0';
    }
    return name;
}

__attribute__((used)) static const char *const wrappers[] = {&wrap_libc, &wrap_uv};

WRAP(int, main, (int argc, char **argv))
{
    const char *only = read_flags(argv), *names = chassis_test_suite.names;
    unsigned passed = 0, failed = 0;
    static char name[256];
    rpc_client_transport = &kit_client_transport;
    kit.name = service_name();
    run.test = name;
    for (size_t i = 0; chassis_test_suite.tests[i] != NULL; i++) {
        names += strspn(names, ", ");
        snprintf(name, sizeof name, "%.*s", (int)strcspn(names, ", "), names);
        names += strcspn(names, ",");
        if (run.list) {
            puts(name);
        } else if (only == NULL || strcmp(only, name) == 0) {
            bool ok = run_test(chassis_test_suite.tests[i], only != NULL);
            passed += ok;
            failed += !ok;
        }
    }
    if (run.list) {
        return 0;
    }
    if (only != NULL && passed + failed == 0) {
        usage("there is no test", only);
    }
    printf("%u passed, %u failed\n", passed, failed);
    return failed != 0;
}
