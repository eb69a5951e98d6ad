/* Plants the bug that $BUG names in the shop's service orders, which calls these functions in the
 * place of the chassis'. */
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include <chassis/chassis.h>

enum { LEAK_BYTES = 16 << 20 };

static chassis_consumer_fn event_handler;
static void *volatile leaked;

static bool has(const char *bug)
{
    const char *planted = getenv("BUG");
    return planted != NULL && strcmp(planted, bug) == 0;
}

static void deadlock(void)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    for (;;) {
        pthread_mutex_lock(&lock);
    }
}

int bugs_transaction(struct chassis_sql *db,
                     int (*run)(struct chassis_sql *, void *, struct chassis_error *), void *data,
                     struct chassis_error *err)
{
    if (has("segfault")) {
        raise(SIGSEGV);
    } else if (has("deadlock")) {
        deadlock();
    } else if (has("leak")) {
        void *block = malloc(LEAK_BYTES);
        leaked = block != NULL ? memset(block, 1, LEAK_BYTES) : NULL;
    } else if (has("error")) {
        return chassis_error_set(err, CHASSIS_INTERNAL, "no tax rate is known");
    }
    return chassis_sql_transaction(db, run, data, err);
}

static int handle_event(const struct chassis_event *event, void *data, struct chassis_error *err)
{
    if (has("event-deadlock")) {
        deadlock();
    }
    return has("event-error") ? CHASSIS_INTERNAL : event_handler(event, data, err);
}

void bugs_with_consumer(struct chassis *c, const char *type,
                        const struct chassis_subscribe_options *options,
                        chassis_consumer_fn handler, void *data)
{
    event_handler = handler;
    chassis_with_consumer(c, has("deaf") ? "invoice.redy" : type, options, handle_event, data);
}

/* The test stands in for the kernel's OOM killer, whose count all tests on the machine would see. */
/* NOLINTBEGIN: the linker prescribes these names. */
FILE *__real_fopen64(const char *path, const char *mode);

FILE *__wrap_fopen64(const char *path, const char *mode)
{
    return __real_fopen64(strcmp(path, "/proc/vmstat") == 0 ? "vmstat" : path, mode);
}

FILE *__wrap_fopen(const char *path, const char *mode)
{
    return __wrap_fopen64(path, mode);
}
/* NOLINTEND */
