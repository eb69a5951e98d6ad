/* Our side. With $GROUP it handles events, and waits $WAIT_MS in each. Without, it publishes as fast as
 * it may. A round has $EVENTS events. */
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>

#include <chassis/chassis.h>

#include "work.h"

static long n_events;
static int wait_ms;
static pthread_t publisher;
static atomic_bool stopping;

static int handle(const struct chassis_event *event, void *data)
{
    if (wait_ms != 0) {
        poll(NULL, 0, wait_ms);
    }
    count_event(n_events);
    return event->data.len == DATA_BYTES ? 0 : CHASSIS_INTERNAL;
}

static void note_answer(int status, const char *text, void *data)
{
    if (status == 0) {
        count_event(n_events);
    }
}

static void *publish_all(void *c)
{
    static const char data[DATA_BYTES];
    const struct chassis_publish_options options = {.stream = get_topic()};
    struct chassis_broker *broker = chassis_broker(c, "catalyst");
    for (long n = 0; n < n_events && !stopping;) {
        struct chassis_event event = {.type = chassis_view_str(TYPE),
                                      .subject = chassis_view_str(get_key(n)),
                                      .data = chassis_view(data, sizeof data)};
        if (chassis_publish(broker, &event, &options, note_answer, NULL, NULL) == 0) {
            n++;
        } else {
            poll(NULL, 0, 1);
        }
    }
    return NULL;
}

static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    return -pthread_create(&publisher, NULL, publish_all, c);
}

static void stop(struct chassis *c, void *data)
{
    stopping = true;
    pthread_join(publisher, NULL);
}

int main(int argc, char **argv)
{
    const struct chassis_subscribe_options options = {
        .stream = get_topic(), .group = getenv("GROUP"), .earliest = true};
    struct chassis *c = chassis_new("bench", argc, argv);
    n_events = getenv("EVENTS") != NULL ? strtol(getenv("EVENTS"), NULL, 10) : 0;
    wait_ms = getenv("WAIT_MS") != NULL ? (int)strtol(getenv("WAIT_MS"), NULL, 10) : 0;
    chassis_with_broker(c, &chassis_broker_catalyst);
    if (options.group != NULL) {
        chassis_with_subscription(c, "catalyst", TYPE, &options, handle, NULL);
    } else {
        chassis_with_runner(c, &(struct chassis_runner){.start = start, .stop = stop});
    }
    return chassis_run(c);
}
