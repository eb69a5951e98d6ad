/* The plugin's entry, its thread, and the steps that this runs on the loop. */
#include <errno.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/prng.h"
#include "catalyst/mqtt/internal.h"
#include "os/future.h"
#include "os/os.h"

#define WARNING_NS (86400 * CHASSIS_TIME_S_NS)
#define UNHEARD_NS (900 * CHASSIS_TIME_S_NS)

static void begin_step(void *bridge)
{
    struct cat_bridge *b = bridge;
    b->step(b);
}

/* The broker ends every write and read, and closes only after the bridge. */
int cat_bridge_run(struct cat_bridge *b, cat_bridge_step step)
{
    struct chassis_future *end = b->step_end = chassis_future_new();
    b->step = step;
    chassis_os_post_call(b->o->loop, begin_step, b);
    return chassis_future_wait_for(end, UINT64_MAX, "", &b->error);
}

void cat_bridge_end_step(void *bridge, int status, const struct chassis_error *err)
{
    const struct cat_bridge *b = bridge;
    chassis_future_complete(status, status != 0 ? chassis_error_text(err) : "", b->step_end);
}

void cat_bridge_wake(struct cat_bridge *b)
{
    eventfd_write(b->wake_fd, 1);
}

int cat_bridge_wait(void *bridge, int fd, short events, int timeout_ms)
{
    struct cat_bridge *b = bridge;
    struct pollfd fds[] = {{fd, events, 0}, {b->wake_fd, POLLIN, 0}};
    if (!b->stopping && poll(fds, 2, timeout_ms) > 0 && fds[1].revents != 0) {
        eventfd_read(b->wake_fd, &(eventfd_t){0});
    }
    return b->stopping ? CHASSIS_CANCELLED : fds[0].revents != 0;
}

/* ---- filters ---- */

const char *cat_bridge_unshared(const char *filter)
{
    size_t n = strlen("$share/");
    const char *slash = strncmp(filter, "$share/", n) == 0 ? strchr(filter + n, '/') : NULL;
    return slash != NULL ? slash + 1 : filter;
}

bool cat_bridge_is_command_topic(const struct cat_bridge *b, const char *topic)
{
    for (size_t i = 0; i < b->o->publish.n; i++) {
        if (mqtt_matches(b->o->publish.items[i], topic)) {
            return true;
        }
    }
    return false;
}

/* Whether some topic fits both. One that begins with '$' fits no leading wildcard. */
static bool overlap(const char *a, const char *b)
{
    if ((a[0] == '$') != (b[0] == '$')) {
        return false;
    }
    while (a[0] != '#' && b[0] != '#') {
        size_t n = strcspn(a, "/"), m = strcspn(b, "/");
        if (a[0] != '+' && b[0] != '+' && (n != m || memcmp(a, b, n) != 0)) {
            return false;
        }
        if (a[n] == '\0' || b[m] == '\0') {
            return a[n] == b[m] || strcmp(a + n, "/#") == 0 || strcmp(b + m, "/#") == 0;
        }
        a += n + 1;
        b += m + 1;
    }
    return true;
}

/* For filters that overlap: whether `outer` has a wildcard wherever `inner` has one. */
static bool covers(const char *outer, const char *inner)
{
    while (outer[0] != '#' && strcmp(outer, "+/#") != 0 && inner[0] != '\0') {
        if (inner[0] == '#' || (inner[0] == '+' && outer[0] != '+')) {
            return false;
        }
        outer += strcspn(outer, "/");
        inner += strcspn(inner, "/");
        outer += outer[0] == '/';
        inner += inner[0] == '/';
    }
    return true;
}

/* The broker counts the bridge itself as a subscriber of such commands. */
static void warn_of_overlaps(const struct cat_mqtt_options *o)
{
    for (size_t i = 0; o->retry_ms != 0 && i < o->publish.n; i++) {
        for (size_t k = 0; k < o->subscribe.n; k++) {
            if (overlap(o->publish.items[i], cat_bridge_unshared(o->subscribe.items[k]))) {
                chassis_log_warn(o->log,
                                 "filters overlap, so a command to an absent device is not retried",
                                 chassis_f_str("subscribe", o->subscribe.items[k]),
                                 chassis_f_str("publish", o->publish.items[i]));
            }
        }
    }
}

static int check_filters(const struct cat_mqtt_options *o, struct chassis_error *err)
{
    size_t n_in = o->subscribe.n;
    for (size_t i = 0; i < n_in + o->publish.n; i++) {
        const char *filter = i < n_in ? o->subscribe.items[i] : o->publish.items[i - n_in];
        if (!mqtt_is_filter(filter)) {
            return chassis_error_set(err, CHASSIS_CONFIG, "catalyst.mqtt: '%s' is no topic filter",
                                     filter);
        }
        for (size_t k = 0; k < i && k < n_in; k++) {
            const char *earlier = o->subscribe.items[k];
            if (!overlap(cat_bridge_unshared(filter), cat_bridge_unshared(earlier))) {
                continue;
            }
            if (i < n_in) {
                return chassis_error_set(err, CHASSIS_CONFIG,
                                         "catalyst.mqtt.subscribe: '%s' and '%s' overlap, so a "
                                         "broker may send messages twice",
                                         filter, earlier);
            }
            if (covers(filter, cat_bridge_unshared(earlier))) {
                return chassis_error_set(err, CHASSIS_CONFIG,
                                         "catalyst.mqtt.publish: '%s' covers '%s', whose messages "
                                         "would all be ignored as commands",
                                         filter, earlier);
            }
        }
    }
    return 0;
}

/* ---- a term ---- */

static bool is_recent(const struct cat_bridge *b, int64_t then_ns, int64_t span_ns)
{
    return then_ns != 0 &&
           llabs(cat_clock_wall(cat_broker_clock(b->o->broker)) - then_ns) < span_ns;
}

static const char *problem(struct cat_bridge *b)
{
    if (!b->working) {
        return b->problem.code != 0 ? b->problem.text : "the broker has not answered yet";
    }
    if (is_recent(b, b->row.lost_ns, WARNING_NS)) {
        return "the broker has lost the session within the last day, and any messages that waited "
               "in it: make it persistent";
    }
    if (is_recent(b, b->row.doubt_ns, WARNING_NS)) {
        return cat_mqtt_doubts[b->row.doubt];
    }
    if (is_recent(b, b->skipped_ns, WARNING_NS)) {
        return b->skipped_text;
    }
    if (b->o->allows_qos_0) {
        return NULL;
    }
    if (b->row.qos_0) {
        return "the broker grants only QoS 0, so it keeps no message for Catalyst";
    }
    return b->got_qos_0 ? "messages arrive with QoS 0, so a restart of Catalyst loses some: give "
                          "Mosquitto upgrade_outgoing_qos true, or set catalyst.mqtt.allow-qos-0"
                        : NULL;
}

/* Mosquitto's acl_file grants every subscription, and withholds the messages. Silence is the only
 * sign of that. It may be harmless, so it degrades nothing. */
static void log_silent_filters(struct cat_bridge *b)
{
    b->silence_logged = true;
    for (size_t i = 0; i < b->o->subscribe.n && i < HEARD_BITS; i++) {
        if ((b->row.heard >> i & 1) == 0) {
            chassis_log_warn(b->o->log, "a filter has had no message yet: check the broker's ACL",
                             chassis_f_str("filter", b->o->subscribe.items[i]));
        }
    }
}

static void append_problem(struct cat_bridge *b, struct chassis_buf *out)
{
    const char *text = problem(b);
    if (text != NULL) {
        chassis_buf_append_str(out, text);
    }
    if (b->working && !b->silence_logged && !is_recent(b, b->row.filters_ns, UNHEARD_NS)) {
        log_silent_filters(b);
    }
}

static void bridge_free(struct cat_bridge *b)
{
    close(b->wake_fd);
    chassis_buf_fini(&b->old_filters);
    chassis_buf_fini(&b->filters);
    chassis_buf_fini(&b->command);
    free(b);
}

static void on_stopped(void *bridge)
{
    struct cat_bridge *b = bridge;
    chassis_os_thread_stop(b->thread);
    b->closed(b->closed_data);
    bridge_free(b);
}

static void run_thread(void *bridge)
{
    struct cat_bridge *b = bridge;
    cat_session_keep_up(b);
    chassis_os_post_call(b->o->loop, on_stopped, b);
}

static int bridge_open(const struct cat_mqtt_options *options, struct cat_bridge **ret_bridge,
                       struct chassis_error *err)
{
    int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (fd < 0) {
        return chassis_error_code(err, -errno, "start the bridge");
    }
    struct cat_bridge *b = chassis_base_zalloc(sizeof *b);
    b->o = options;
    b->wake_fd = fd;
    chassis_base_random_bytes(&b->next_id, sizeof b->next_id);
    int rc = cat_session_load(b, err);
    if (rc == 0 && (rc = chassis_os_thread_start("mqtt", &b->thread)) != 0) {
        chassis_error_code(err, rc, "start the bridge");
    }
    if (rc != 0) {
        bridge_free(b);
        return rc;
    }
    warn_of_overlaps(options);
    chassis_os_post_call(b->thread, run_thread, b);
    *ret_bridge = b;
    return 0;
}

static void bridge_close(struct cat_bridge *b, void (*closed)(void *data), void *data)
{
    b->closed = closed;
    b->closed_data = data;
    b->stopping = true;
    cat_bridge_wake(b);
}

__attribute__((visibility("default"))) const struct cat_mqtt_plugin cat_mqtt_plugin = {
    DRAFT_VERSION, check_filters, bridge_open, bridge_close, append_problem};
