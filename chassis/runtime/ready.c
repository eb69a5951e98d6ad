/* Readiness: polls all checks on the loop. The result goes to gRPC health, /readyz, the registry
 * and the service manager. */

#include <malloc.h>
#include <stdio.h>

#include <chassis/metrics.h>

#include "base/wire.h"
#include "http/protocols/connect.h"
#include "metrics/handlers.h"
#include "os/future.h"
#include "rpc/memory.h"
#include "runtime/internal.h"

enum { POLL_MS = 250, POLL_FIRST_MS = 10, LATE_MS = 10000, LOOP_HANGS_S = 5 };
enum { KEY = 1, VALUE }; /* of an entry of a map */

/* The result of one poll. */
struct findings {
    enum chassis_check_state worst;
    struct chassis_buf checks, problems; /* JSON objects */
    struct chassis_buf text;
    struct chassis_buf encoded; /* both, for Look */
};

static struct chassis_gauge *state_gauge(const char *check)
{
    struct chassis_label label = {"check", check};
    return chassis_gauge("chassis_check_state",
                         "Of each check of /readyz: 0 ok, 1 degraded, 2 failing, 3 stuck.", &label,
                         1);
}

/* Written in place, because this runs for every check at every poll. */
static void encode_check(struct findings *f, const char *name, bool ok)
{
    struct chassis_view key = chassis_view_str(name);
    wire_append_tag(&f->encoded, LOOK_CHECKS, WIRE_BYTES);
    chassis_buf_append_varint(&f->encoded, 1 + wire_varint_size(key.len) + key.len + 2);
    wire_append_bytes(&f->encoded, KEY, key);
    wire_append_varint(&f->encoded, VALUE, ok);
}

static void add_problem(struct findings *f, const char *name, const char *why)
{
    struct chassis_buf entry = {0};
    process_append_text(&entry, KEY, name);
    process_append_text(&entry, VALUE, why);
    process_append_message(&f->encoded, LOOK_PROBLEMS, &entry);
    chassis_buf_append_byte(&f->problems, f->problems.len == 0 ? '{' : ',');
    connect_json_string(name, &f->problems);
    chassis_buf_append_byte(&f->problems, ':');
    connect_json_string(why, &f->problems);
    chassis_buf_printf(&f->text, "%s%s: %s", f->text.len != 0 ? "; " : "", name, why);
}

/* Figures are left out, because many of them change at each poll. */
static uint32_t hash_words(const char *why)
{
    uint32_t hash = 0;
    for (; *why != '\0'; why++) {
        hash = *why >= 'a' && *why <= 'z' ? hash * 31 + (uint32_t)*why : hash;
    }
    return hash;
}

static bool has_new_cause(const struct runtime_check *k, const char *why)
{
    enum { QUIET_MS = 15000 };
    return k->state != CHASSIS_CHECK_OK && hash_words(why) != k->logged_words &&
           chassis_os_monotonic_ns() > k->logged_ns + QUIET_MS * CHASSIS_NS_PER_MS;
}

static void log_change(struct chassis *c, struct runtime_check *k, const char *why)
{
    k->logged_words = hash_words(why);
    k->logged_ns = chassis_os_monotonic_ns();
    if (k->state == CHASSIS_CHECK_OK) {
        chassis_log_info(c->log, "a check passes again", chassis_f_str("check", k->name));
    } else {
        chassis_log_at(c->log,
                       k->state == CHASSIS_CHECK_DEGRADED ? CHASSIS_LOG_WARN : CHASSIS_LOG_ERROR,
                       "a check fails", chassis_f_str("check", k->name), chassis_f_str("why", why));
    }
}

static void run_check(struct chassis *c, struct runtime_check *k, struct findings *f)
{
    struct chassis_buf why = {0};
    enum chassis_check_state was = k->state;
    if (k->check == NULL) {
        k->state = k->ready(k->data) ? CHASSIS_CHECK_OK : CHASSIS_CHECK_FAILING;
    } else {
        k->state = k->check(k->data, &why);
        const char *text = why.len != 0 ? (const char *)why.data : "it fails";
        if (k->state != CHASSIS_CHECK_OK) {
            add_problem(f, k->name, text);
        }
        if (k->state != was || has_new_cause(k, text)) {
            log_change(c, k, text);
        }
        if (k->state != was && k->state == CHASSIS_CHECK_OK) {
            handler_stats_reset_all();
        }
    }
    chassis_buf_fini(&why);
    k->gauge = k->gauge != NULL ? k->gauge : state_gauge(k->name);
    chassis_gauge_set(k->gauge, k->state);
    f->worst = k->state > f->worst ? k->state : f->worst;
    encode_check(f, k->name, k->state == CHASSIS_CHECK_OK);
    connect_json_string(k->name, &f->checks);
    chassis_buf_append_str(&f->checks, k->state == CHASSIS_CHECK_OK ? ":true" : ":false");
}

static void run_checks(struct chassis *c, struct findings *f)
{
    chassis_buf_append_byte(&f->checks, '{');
    for (unsigned i = 0; i < c->n_checks; i++) {
        chassis_buf_append_str(&f->checks, i != 0 ? "," : "");
        run_check(c, &c->checks[i], f);
    }
    const char *room = cluster_room(c);
    if (room != NULL) {
        chassis_buf_append_str(&f->checks, ",\"store\":");
        connect_json_string(room, &f->checks);
    }
    chassis_buf_append_byte(&f->checks, '}');
}

/* Under the mutex. Takes the buffers. */
static void publish(struct chassis *c, struct findings *f)
{
    if (f->problems.len != 0) {
        chassis_buf_append_byte(&f->problems, '}');
    }
    chassis_buf_fini(&c->checks_json);
    chassis_buf_fini(&c->problems_json);
    chassis_buf_fini(&c->problems_text);
    chassis_buf_fini(&c->checks_encoded);
    c->checks_encoded = f->encoded;
    c->checks_json = f->checks;
    c->problems_json = f->problems;
    c->problems_text = f->text;
}

void ready_show_failing(struct chassis *c, const char *name, const char *why)
{
    struct findings f = {0};
    if (why != NULL) {
        chassis_buf_printf(&f.checks, "{\"%s\":false}", name);
        encode_check(&f, name, false);
        add_problem(&f, name, why);
    }
    pthread_mutex_lock(&c->mutex);
    publish(c, &f);
    pthread_mutex_unlock(&c->mutex);
    chassis_gauge_set(state_gauge(name), why != NULL ? CHASSIS_CHECK_FAILING : CHASSIS_CHECK_OK);
}

void ready_watch_loop(struct chassis *c)
{
    static const char why[] = "the loop has not run for 5 s: a callback blocks, or the disk hangs";
    if (++c->polls_missed != LOOP_HANGS_S + 1) {
        return;
    }
    struct findings f = {0};
    chassis_buf_append_str(&f.checks, "{\"loop\":false}");
    encode_check(&f, "loop", false);
    add_problem(&f, "loop", why);
    publish(c, &f);
    c->ready = false;
    chassis_server_set_serving(c->server, "", false);
    chassis_gauge_set(state_gauge("loop"), CHASSIS_CHECK_STUCK);
    pthread_mutex_unlock(&c->mutex); /* the log may be what hangs */
    chassis_log_error(c->log, "a check fails", chassis_f_str("check", "loop"),
                      chassis_f_str("why", why));
    pthread_mutex_lock(&c->mutex);
}

static void check(void *data)
{
    struct chassis *c = data;
    struct findings f = {0};
    run_checks(c, &f);
    bool ready = f.worst < CHASSIS_CHECK_FAILING;
    bool first = ready && !c->was_ready;
    if (first) {
        c->was_ready = true;
        malloc_trim(0); /* gives back what only the start needed, such as buffers of the replay */
    }
    pthread_mutex_lock(&c->mutex);
    ready = ready && c->life.state <= LIFE_READY;
    bool hung = c->polls_missed > LOOP_HANGS_S;
    bool changed = ready != c->ready || hung;
    c->ready = ready;
    c->stuck = f.worst == CHASSIS_CHECK_STUCK;
    c->polls_missed = 0;
    char text[1024];
    snprintf(text, sizeof text, "%s", (const char *)f.checks.data);
    publish(c, &f);
    if (hung) {
        chassis_gauge_set(state_gauge("loop"), CHASSIS_CHECK_OK);
    }
    pthread_mutex_unlock(&c->mutex);
    if (!changed) {
        return;
    }
    chassis_server_set_serving(c->server, "", ready);
    if (c->registry != NULL) {
        chassis_registry_set_healthy(c->registry, ready);
    }
    chassis_log_info(
        c->log, ready ? "ready" : "not ready", chassis_f_str("checks", text),
        chassis_f_u64("since_start_ms", (chassis_os_monotonic_ns() - c->booted_ns) / 1000000));
    notify_send(ready ? "STATUS=ready" : "STATUS=not ready");
    if (first && ready) {
        background_announce_ready(c);
    }
}

static void on_poll(struct chassis_timer *timer)
{
    struct chassis *c = chassis_container_of(timer, struct chassis, poll);
    check(c);
    process_poll(c);
    chassis_server_name_late_calls(c->server, LATE_MS);
    if (chassis_server_peak_is_over(c->server)) {
        malloc_trim(0);
    }
    unsigned ms = chassis_runtime_is_ready(c) ? POLL_MS : POLL_FIRST_MS;
    chassis_post_after(chassis_loop(c), timer, ms * CHASSIS_NS_PER_MS);
}

/* Sent from the loop, so that the watchdog notices when the loop hangs. */
static void on_watchdog(struct chassis_timer *timer)
{
    struct chassis *c = chassis_container_of(timer, struct chassis, watchdog);
    if (!c->stuck) {
        notify_send("WATCHDOG=1");
    }
    uint64_t pause_ns = c->watchdog_ns / 2, poll_ns = POLL_MS * CHASSIS_NS_PER_MS;
    /* A short stall must not cost a whole beat: the next one would come too late. */
    chassis_post_after(chassis_loop(c), timer, c->stuck && poll_ns < pause_ns ? poll_ns : pause_ns);
}

static int begin(void *data)
{
    struct chassis *c = data;
    c->poll.run = on_poll;
    on_poll(&c->poll);
    c->watchdog_ns = notify_watchdog_ns();
    c->watchdog.run = on_watchdog;
    if (c->watchdog_ns != 0) {
        on_watchdog(&c->watchdog);
    }
    return 0;
}

static void end(void *data)
{
    struct chassis *c = data;
    chassis_cancel(chassis_loop(c), &c->poll);
    chassis_cancel(chassis_loop(c), &c->watchdog);
}

int stage_ready(struct chassis *c, struct chassis_error *err)
{
    if (c->machine != NULL) {
        c->cluster_ops->add_node_checks(c);
    }
    checks_add(c);
    return chassis_loop_call(c->loop, begin, c);
}

void unstage_ready(struct chassis *c)
{
    chassis_os_call(chassis_loop(c), end, c);
}

void ready_refuse(struct chassis *c)
{
    chassis_os_call(chassis_loop(c), check, c);
}

bool ready_http(void *data, struct chassis_buf *ret_checks, struct chassis_buf *ret_problems)
{
    struct chassis *c = data;
    pthread_mutex_lock(&c->mutex);
    chassis_buf_append_view(ret_checks, chassis_buf_view(&c->checks_json));
    chassis_buf_append_view(ret_problems, chassis_buf_view(&c->problems_json));
    bool ready = c->ready;
    pthread_mutex_unlock(&c->mutex);
    return ready;
}

void chassis_runtime_problems(struct chassis *c, struct chassis_buf *ret_text)
{
    pthread_mutex_lock(&c->mutex);
    chassis_buf_append_view(ret_text, chassis_buf_view(&c->problems_text));
    pthread_mutex_unlock(&c->mutex);
}
