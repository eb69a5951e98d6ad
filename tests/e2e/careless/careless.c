/* Makes the mistake that a request names. */
/* NOLINTBEGIN: the mistakes are intended */
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chassis/chassis.h>

#include "careless/v1/careless.chassis.h"

#define Item Careless__V1__Item

static struct chassis *c;
static char *kept;

static int recurse(int depth)
{
    volatile char room[256] = {1};
    return recurse(depth + 1) + room[0];
}

static void damage_stack(void)
{
    memset(__builtin_frame_address(0), 0x41, 2 * sizeof(void *));
    *(volatile int *)NULL = 1;
}

/* The allocator aborts while it holds its lock. */
static void damage_heap(void)
{
    char *block = malloc(100000);
    memset(block, 0xff, 100000 + 16);
    free(block);
}

static void log_part(const void *message)
{
    const Item *item = message;
    chassis_log_info(chassis_logger(c), "later", chassis_f_str("text", item->part->text));
}

static char *stop_a_child(void)
{
    int status = 0;
    pid_t child = fork();
    if (child == 0) {
        poll(NULL, 0, 20000);
        _exit(0);
    }
    if (child < 0) {
        return "none";
    }
    kill(child, SIGTERM);
    waitpid(child, &status, 0);
    return WIFSIGNALED(status) ? "stopped" : "ran on";
}

static int pass_on(struct chassis_call *call, const Item *req, struct chassis_error *err)
{
    struct chassis_client *client;
    Item *answer;
    if (chassis_client(c, req->text, &client, err) != 0) {
        return err->code;
    }
    struct chassis_call_options options = {0};
    if (chassis_call_metadata(call, "x-pass-on") != NULL) {
        options.headers = chassis_call_all_metadata(call, &options.n_headers);
    }
    return careless_make_sync(client, req->part, &options, chassis_call_arena(call), &answer, err);
}

static char *guarded;
static sigjmp_buf probe;

/* As a garbage collector's handler. ON_FAULT says what it does with faults that are not its own. */
static void on_fault(int number, siginfo_t *info, void *context)
{
    if (info->si_addr == guarded) {
        mprotect(guarded, 1, PROT_WRITE);
    } else if (info->si_addr == guarded + 1) {
        siglongjmp(probe, 1);
    } else if (strcmp(getenv("ON_FAULT"), "raise") == 0) {
        signal(number, SIG_DFL);
        raise(number);
    }
}

static void touch_guarded_page(void)
{
    for (int i = 0; i < 300; i++) {
        mprotect(guarded, 1, PROT_NONE);
        if (sigsetjmp(probe, 1) == 0) {
            guarded[i / 150] = (char)i;
        }
    }
}

static void lock_twice(void)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    pthread_mutex_lock(&lock);
    pthread_mutex_lock(&lock);
}

static void answer_after_begin(struct chassis_call *call,
                               const struct chassis_http_request *request)
{
    chassis_http_begin(call, 200, NULL);
    chassis_http_answer(call, 502, NULL, chassis_view_str("the source has failed"));
}

#define IS(name) (strcmp(req->mistake, name) == 0)

static int make(struct chassis_call *call, const Item *req, Item *res, struct chassis_error *err)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    char local[] = "tea";
    Item local_part = CARELESS__V1__ITEM__INIT;
    if (IS("null")) {
        res->text = req->part->text; /* the line of the crash */
    } else if (IS("null function")) {
        void (*volatile nothing)(void) = NULL;
        nothing();
    } else if (IS("recursion")) {
        recurse(0);
    } else if (IS("stack")) {
        damage_stack();
    } else if (IS("heap")) {
        damage_heap();
    } else if (IS("guarded")) {
        touch_guarded_page();
    } else if (IS("signal")) {
        raise(atoi(req->text));
    } else if (IS("background")) {
        chassis_background_with(c, "mail", log_part, req);
    } else if (IS("keep")) {
        kept = req->text;
    } else if (IS("use")) {
        res->text = chassis_arena_strdup(arena, kept);
    } else if (IS("index")) {
        char *five = chassis_arena_alloc(chassis_call_arena(call), 5);
        chassis_arena_alloc(chassis_call_arena(call), 64);
        five[atoi(req->text)] = 1;
    } else if (IS("local")) {
        res->part = chassis_message_copy(req, arena);
        res->part->parts[1]->text = local;
    } else if (IS("local part")) {
        res->part = &local_part;
    } else if (IS("leak")) {
        res->text = strdup(req->text);
    } else if (IS("deadlock")) {
        lock_twice();
    } else if (IS("fail") || IS("refuse")) {
        return chassis_error_set(err, IS("fail") ? CHASSIS_INTERNAL : CHASSIS_NOT_FOUND,
                                 "no such column");
    } else if (IS("hang")) {
        poll(NULL, 0, -1);
    } else if (IS("child")) {
        res->text = stop_a_child();
    } else if (IS("pass on")) {
        return pass_on(call, req, err);
    }
    return 0;
}

static int on_event(const struct chassis_event *event, void *data)
{
    return *(volatile int *)NULL;
}

static void say(const char *line)
{
    write(STDERR_FILENO, line, strlen(line));
}

static void on_crash(int signal, void *line)
{
    say(line);
    *(volatile int *)NULL = 1;
}

static void on_bus_error(int signal)
{
    say("the earlier handler ran\n");
}

void setup(struct chassis *chassis)
{
    static const struct careless_functions functions = {.make = make};
    c = chassis;
    chassis_with_rpc_handler(c, careless_service_from(&functions, NULL));
}

void setup_with_events(struct chassis *chassis)
{
    setup(chassis);
    chassis_with_broker(c, &chassis_broker_catalyst);
    chassis_with_subscription(c, "catalyst", "order.placed", NULL, on_event, NULL);
}

int main(int argc, char **argv)
{
    signal(SIGBUS, on_bus_error);
    if (getenv("ON_FAULT") != NULL) {
        guarded = mmap(NULL, 2, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
        sigaction(SIGSEGV, &(struct sigaction){.sa_sigaction = on_fault, .sa_flags = SA_SIGINFO},
                  NULL);
    }
    setup(chassis_new("careless", argc, argv));
    chassis_with_crash_hook(c, on_crash, "the hook ran\n");
    if (strstr(argv[0], "with-sql") != NULL) {
        chassis_database(c, "main");
    }
    chassis_with_http_route(c, &(struct chassis_http_route){.method = "GET",
                                                            .path = "/export",
                                                            .handle = answer_after_begin});
    chassis_register(c, "tests", NULL, 0);
    return chassis_run(c);
}
/* NOLINTEND */
