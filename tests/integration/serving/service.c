/* A service that shows what the chassis does around its work.
 *
 * The header `decide` tells its second interceptor what to do: refuse, now, later or later-refuse.
 * SERVING_WHEN in the environment adds a schedule with `once` that logs "tick".
 * With SERVING_ENDLESS its run never ends.
 */
#include "service.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "serving/v1/serving.chassis.h"

atomic_uint begun, runs_of_slow, runs_of_nightly;
static struct chassis *chassis;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static char noted[4096];
static uint64_t connection_free_ns;

static void note(const char *who, const char *what)
{
    pthread_mutex_lock(&lock);
    size_t len = strlen(noted);
    snprintf(noted + len, sizeof noted - len, "%s:%s ", who, what);
    pthread_mutex_unlock(&lock);
}

const char *notes(void)
{
    static char copy[sizeof noted];
    pthread_mutex_lock(&lock);
    memcpy(copy, noted, sizeof copy);
    noted[0] = '\0';
    pthread_mutex_unlock(&lock);
    return copy;
}

static void sleep_ns(uint64_t ns)
{
    nanosleep(&(struct timespec){(time_t)(ns / CHASSIS_NS_PER_S), (long)(ns % CHASSIS_NS_PER_S)},
              NULL);
}

static void reply(struct chassis_call *call, unsigned count)
{
    Serving__V1__Done done = SERVING__V1__DONE__INIT;
    done.count = count;
    chassis_call_reply(call, &done);
}

static void work(struct chassis_call *call, const Serving__V1__Work *req)
{
    begun++;
    sleep_ns(req->ms * CHASSIS_NS_PER_MS);
    reply(call, chassis_current() == call ? req->ms : 0);
}

static void give_up(struct chassis_call *call, void *data)
{
    chassis_log_info(chassis_call_logger(call), "gave up");
    chassis_call_fail(call, CHASSIS_CANCELLED, "gave up");
}

static void limited(struct chassis_call *call, const Serving__V1__Work *req)
{
    chassis_call_on_cancel(call, give_up, NULL);
}

static void query(struct chassis_call *call, const Serving__V1__Work *req)
{
    uint64_t now_ns = chassis_now_ns(chassis_workers(chassis));
    pthread_mutex_lock(&lock);
    uint64_t wait_ns = connection_free_ns > now_ns ? connection_free_ns - now_ns : 0;
    connection_free_ns = now_ns + wait_ns + req->ms * CHASSIS_NS_PER_MS;
    pthread_mutex_unlock(&lock);
    sleep_ns(wait_ns);
    chassis_call_waited(chassis_call_metadata(call, "unreported") ? NULL : call, wait_ns);
    work(call, req);
}

static void in_background(void *ms)
{
    struct chassis_call *call = chassis_current();
    chassis_log_info(chassis_call_logger(call), "background began");
    for (uintptr_t left = (uintptr_t)ms; left >= 10 && !chassis_call_cancelled(call); left -= 10) {
        sleep_ns(10 * CHASSIS_NS_PER_MS);
    }
    note(chassis_call_method(call)->name, chassis_call_trace_id(call));
    chassis_log_info(chassis_call_logger(call),
                     chassis_call_cancelled(call) ? "background cancelled" : "background done");
}

static void later(struct chassis_call *call, const Serving__V1__Work *req)
{
    chassis_background(chassis, "mail", in_background, (void *)(uintptr_t)req->ms);
    reply(call, 0);
}

static void count_one(struct chassis_call *call, const Serving__V1__Work *req)
{
    ++*(unsigned *)chassis_call_state(call);
}

static void count_end(struct chassis_call *call)
{
    reply(call, *(unsigned *)chassis_call_state(call));
}

/* ---- interceptors ---- */

static void decide(void *call)
{
    struct chassis_error err;
    chassis_error_set(&err, CHASSIS_PERMISSION_DENIED, "not today");
    sleep_ns(50 * CHASSIS_NS_PER_MS);
    chassis_call_decide(call,
                        strstr(chassis_call_metadata(call, "decide"), "refuse") ? &err : NULL);
}

static int begin(struct chassis_call *call, void *name, struct chassis_error *err)
{
    const char *how = chassis_call_metadata(call, "decide");
    if (how != NULL) {
        note(name, "begin");
    }
    if (how == NULL || strcmp(name, "b") != 0) {
        return 0;
    }
    if (strcmp(how, "refuse") == 0) {
        return chassis_error_set(err, CHASSIS_PERMISSION_DENIED, "not today");
    }
    if (strcmp(how, "now") == 0) {
        chassis_call_decide(call, NULL);
    } else {
        chassis_background(chassis, "decide", decide, call);
    }
    return CHASSIS_BUSY;
}

static void end(struct chassis_call *call, int code, uint64_t duration_ns, void *name)
{
    if (chassis_call_metadata(call, "decide") != NULL) {
        note(name, chassis_status_name(code));
    }
}

/* ---- schedules and the runner ---- */

static int slow(void *data, struct chassis_error *err)
{
    runs_of_slow++;
    for (int s = 0; s < 90 && !chassis_call_cancelled(chassis_current()); s++) {
        sleep_ns(CHASSIS_NS_PER_S);
    }
    return 0;
}

static int nightly(void *data, struct chassis_error *err)
{
    runs_of_nightly++;
    sleep_ns(chassis_call_time_left_ns(chassis_current()));
    note("nightly", chassis_call_cancelled(chassis_current()) ? "expired" : "in time");
    return chassis_error_set(err, CHASSIS_DEADLINE_EXCEEDED, "too slow");
}

static int tick(void *data, struct chassis_error *err)
{
    chassis_log_info(chassis_call_logger(chassis_current()), "tick");
    while (getenv("SERVING_ENDLESS") != NULL) {
        pause();
    }
    return 0;
}

static int prepare(struct chassis *c, void *data, struct chassis_error *err)
{
    note(chassis_call_method(chassis_current())->path, "ran");
    return 0;
}

static void ready(struct chassis *c, void *data)
{
    note(chassis_call_method(chassis_current())->path,
         chassis_is_current(chassis_workers(c)) ? "ran" : "not on a worker");
}

static void add_parts(struct chassis *c)
{
    static const struct serving_handlers handlers = {
        .sleep = work,
        .beat = work,
        .on_queue = work,
        .on_loop = work,
        .limited = limited,
        .query = query,
        .later = later,
        .count = {.message = count_one, .end = count_end}};
    static const struct chassis_method_options options[] = {
        {"Beat", .never_shed = true},
        {"OnQueue", .runs_on = CHASSIS_ON_QUEUE},
        {"OnLoop", .runs_on = CHASSIS_ON_LOOP},
        {"Limited", .timeout_ms = 200},
        {"Count", .state_bytes = sizeof(unsigned)},
        {0},
    };
    static char names[][2] = {"a", "b", "c"};
    struct chassis_service service = serving_service(&handlers, NULL);
    service.options = options;
    chassis = c;
    chassis_with_rpc_handler(c, service);
    chassis_with_runner(c, &(struct chassis_runner){.prepare = prepare, .ready = ready});
    for (int i = 0; i < 3; i++) {
        chassis_with_interceptor(c, &(struct chassis_interceptor){names[i], begin, end, names[i]});
    }
}

/* In virtual time only. */
void setup(struct chassis *c)
{
    add_parts(c);
    chassis_with_schedule(c, &(struct chassis_schedule){"slow", "0-9 1 * * *", .run = slow});
    chassis_with_schedule(c, &(struct chassis_schedule){"nightly", "0 3 * * *", .once = true,
                                                        .run = nightly, .timeout_ms = 5000});
}

/* Keeps the boot between listening and ready until the file is there. */
static bool may_be_ready(void *path)
{
    fputs("asked whether it is ready\n", stderr);
    for (int i = 0; i < 30000 && access(path, F_OK) != 0; i++) {
        sleep_ns(CHASSIS_NS_PER_MS);
    }
    return true;
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("serving", argc, argv);
    add_parts(c);
    if (getenv("SERVING_WHEN") != NULL) {
        chassis_with_schedule(c, &(struct chassis_schedule){"tick", getenv("SERVING_WHEN"),
                                                            .once = true, .run = tick});
    }
    if (getenv("SERVING_READY") != NULL) {
        chassis_with_readiness(c, "file", may_be_ready, getenv("SERVING_READY"));
    }
    chassis_register(c, "tests", NULL, 0);
    return chassis_run(c);
}
