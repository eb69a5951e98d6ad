#include "fuse/haproxy/requests.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <chassis/log.h>
#include <chassis/metrics.h>

#include "base/assert.h"
#include "fuse/haproxy/access_log.h"
#include "fuse/haproxy/render.h"
#include "fuse/haproxy/report.h"
#include "fuse/haproxy/runtime.h"
#include "fuse/haproxy/text.h"
#include "metrics/handlers.h"
#include "os/future.h"
#include "os/os.h"

enum {
    PIPE_BYTES = 1 << 20, /* the most that Linux gives without privileges */
    PAUSE_MS = 10,        /* between reads, so that each takes many lines */
    ASK_EVERY_MS = 5000,  /* for dropped reports, while reports come */
    ASK_TIMEOUT_MS = 200,
    WARN_EVERY_MS = 10000, /* of each cause */
    CONNECT_MS = 1000,     /* more than a connection to a healthy target takes */
    ROUTES_MAX = 998,      /* with metrics of their own; a family has 1,000 members */
    NAMES_MAX = 100000,    /* that are remembered */
};

/* The outcomes of auth.lua and auth.c that give 503. */
static const struct {
    const char *cause, *text;
} auth_failures[] = {
    {"timeout", "the authorization server has not answered in time"},
    {"unreachable",
     "the authorization server has no usable instance, or no connection to it succeeds"},
    {"error", "the authorization server has answered with a status of 500 or more"},
    {"invalid", "the authorization server's answer is missing, malformed or too large"},
    {"unsupported", "HAProxy cannot ask the authorization server by gRPC, or without Lua"},
    {"internal", "HAProxy's script has failed to ask the authorization server"},
};
enum { AUTH_FAILURES = sizeof auth_failures / sizeof *auth_failures };

struct route_metrics {
    struct chassis_counter *requests, *client_errors, *errors;
    struct chassis_histogram *seconds;
    struct handler_stats *stats;
};
struct access_log {
    struct fuse_access_log *file; /* NULL = none */
    struct chassis_buf lines;
};
struct fuse_requests {
    const struct fuse_statics *statics;
    struct chassis_logger *log;
    struct chassis_executor *thread;
    int pipe, stop;
    size_t capacity; /* of the pipe */
    struct chassis_buf input;
    struct fuse_texts names; /* the index in `routes` */
    struct route_metrics routes[ROUTES_MAX + 2];
    struct access_log *logs; /* by listener */
    bool overrun;            /* at the last read */
    struct chassis_counter *overruns, *drops, *early_answers, *cut_answers,
        *auth_failures[AUTH_FAILURES];
    uint64_t quiet_until_ns[AUTH_FAILURES], early_quiet_until_ns, inside_quiet_until_ns,
        cut_quiet_until_ns, unframed_quiet_until_ns;
    char socket[PATH_MAX];    /* HAProxy's runtime socket */
    uint64_t worker, dropped; /* as it last said */
};

/* ---- metrics ---- */

static struct route_metrics metrics_named(const char *route)
{
    static const double bounds[] = {0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25,
                                    0.5,   1,     2.5,  5,     10,   30};
    const struct chassis_label label = {"route", route};
    return (struct route_metrics){
        chassis_counter("fuse_route_requests_total", "Requests that HAProxy has ended.", &label, 1),
        chassis_counter("fuse_route_client_errors_total", "Those with a status of 4xx.", &label, 1),
        chassis_counter("fuse_route_errors_total", "Those with a status of 5xx.", &label, 1),
        chassis_histogram("fuse_route_request_seconds", "From their first byte to their end.",
                          bounds, sizeof bounds / sizeof *bounds, &label, 1),
        handler_stats_get(HANDLER_ROUTE, route)};
}

static const struct route_metrics *metrics_of(struct fuse_requests *q, struct chassis_view route)
{
    uint32_t at = route.len == 0 ? ROUTES_MAX : ROUTES_MAX + 1;
    bool is_new = false;
    if (route.len != 0 && q->names.n < NAMES_MAX) {
        at = fuse_texts_put(&q->names, route, q->names.n < ROUTES_MAX ? q->names.n : at, &is_new);
    }
    if (q->routes[at].requests == NULL) {
        char name[FUSE_NAME_MAX + 1];
        snprintf(name, sizeof name, "%.*s", CHASSIS_VIEW_ARG(route));
        q->routes[at] = metrics_named(at < ROUTES_MAX    ? name
                                      : at == ROUTES_MAX ? "(none)"
                                                         : "(other)");
    }
    return &q->routes[at];
}

/* A client that leaves before the answer may have ended a long poll, so it counts only if the target
 * could not be connected meanwhile. */
static void add_result(struct handler_stats *stats, const struct fuse_report *report)
{
    char text[32] = "no connection to the target";
    if (report->client_left && (!report->unconnected || report->duration_ms < CONNECT_MS)) {
        return;
    }
    if (!report->unconnected && report->status / 100 != 5) {
        handler_stats_succeed(stats);
        return;
    }
    if (!report->unconnected) {
        snprintf(text, sizeof text, "status %d", (int)report->status);
    }
    handler_stats_fail(stats, chassis_os_monotonic_ns(), text, "", NULL);
}

static void count(struct fuse_requests *q, const struct fuse_report *report)
{
    const struct route_metrics *m = metrics_of(q, report->route);
    chassis_counter_add(m->client_errors, report->status / 100 == 4);
    chassis_counter_add(m->errors, report->status / 100 == 5);
    if (report->duration_ms >= 0) {
        chassis_histogram_observe(m->seconds, (double)report->duration_ms / 1000);
    }
    add_result(m->stats, report);
    chassis_counter_add(m->requests, 1);
}

static void warn_seldom(struct fuse_requests *q, uint64_t *quiet_until_ns, const char *text,
                        const struct fuse_report *report, const char *cause)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (now_ns >= *quiet_until_ns) {
        char route[FUSE_NAME_MAX + 1];
        snprintf(route, sizeof route, "%.*s", CHASSIS_VIEW_ARG(report->route));
        *quiet_until_ns = now_ns + WARN_EVERY_MS * CHASSIS_NS_PER_MS;
        chassis_log_warn(q->log, text, chassis_f_str("route", route),
                         chassis_f_str("cause", cause));
    }
}

static void count_auth(struct fuse_requests *q, const struct fuse_report *report)
{
    unsigned i = 0;
    while (i < AUTH_FAILURES &&
           !chassis_view_eq(report->auth, chassis_view_str(auth_failures[i].cause))) {
        i++;
    }
    if (i == AUTH_FAILURES) {
        return;
    }
    warn_seldom(q, &q->quiet_until_ns[i], auth_failures[i].text, report, auth_failures[i].cause);
    chassis_counter_add(q->auth_failures[i], 1);
}

/* Those of HAProxy that no configuration avoids. */
static void count_faults(struct fuse_requests *q, const struct fuse_report *report)
{
    if (report->may_be_lost) {
        warn_seldom(
            q, &q->early_quiet_until_ns,
            "a client of HTTP/2 may have lost an answer that came before the end of its upload",
            report, "HAProxy resets such a stream, before 3.0.11 with an error");
        chassis_counter_add(q->early_answers, 1);
    }
    if (report->unframed) {
        warn_seldom(q, &q->unframed_quiet_until_ns,
                    "a client of HTTP/1.0 cannot tell whether its answer is complete", report,
                    "the answer has no length; if the client is nginx, set proxy_http_version 1.1");
    }
    if (report->failed_inside) {
        warn_seldom(q, &q->inside_quiet_until_ns,
                    "HAProxy has ended a request with an internal error", report,
                    "before 3.0.7 it cannot retry after an interim answer, such as 103");
    }
}

/* ---- reading ---- */

static void take_line(struct fuse_requests *q, struct chassis_view line)
{
    struct fuse_report report;
    if (!fuse_report_parse(line, &report)) {
        return;
    }
    if (report.may_seem_whole) {
        warn_seldom(q, &q->cut_quiet_until_ns,
                    "an answer was cut off, but may seem complete to its client", &report,
                    "HAProxy before 2.7 cannot reset a stream of HTTP/2 whose buffer is full");
        chassis_counter_add(q->cut_answers, 1);
    }
    if (report.is_duplicate) {
        return;
    }
    count(q, &report);
    count_auth(q, &report);
    count_faults(q, &report);
    if (report.has_details && report.listener >= 0 && report.listener < q->statics->n_listeners &&
        q->logs[report.listener].file != NULL) {
        fuse_report_print(&report, q->statics->listeners[report.listener].name,
                          &q->logs[report.listener].lines);
    }
}

/* A line does not straddle the pages of a pipe, so a full one may hold little more than half. */
static void note_level(struct fuse_requests *q, size_t len)
{
    bool overrun = len > q->capacity / 2;
    chassis_counter_add(q->overruns, overrun);
    if (overrun && !q->overrun) {
        chassis_log_warn(q->log, "HAProxy's reports have piled up: some requests may be missing "
                                 "from the metrics and the access log");
    }
    q->overrun = overrun;
}

/* Lines are written whole, so a read of the whole pipe ends with one. */
static void read_pipe(struct fuse_requests *q)
{
    chassis_buf_reserve(&q->input, q->capacity);
    ssize_t n = read(q->pipe, q->input.data, q->capacity);
    if (n <= 0) {
        return;
    }
    note_level(q, (size_t)n);
    const uint8_t *at = q->input.data, *end = at + n;
    for (const uint8_t *eol; (eol = memchr(at, '\n', (size_t)(end - at))) != NULL; at = eol + 1) {
        take_line(q, chassis_view(at, (size_t)(eol - at)));
    }
    for (unsigned i = 0; i < q->statics->n_listeners; i++) {
        if (q->logs[i].lines.len != 0) {
            fuse_access_log_write(q->logs[i].file, chassis_buf_view(&q->logs[i].lines));
            chassis_buf_clear(&q->logs[i].lines);
        }
    }
}

/* A thread of HAProxy also drops its line if another one is held up while it writes to the pipe.
 * False without an answer. */
static bool ask_for_drops(struct fuse_requests *q)
{
    struct chassis_buf answer = {0};
    char pid[32], number[32];
    bool answered = fuse_runtime_ask(q->socket, "show info", ASK_TIMEOUT_MS, &answer, NULL) == 0;
    if (answered && fuse_runtime_info((const char *)answer.data, "Pid", pid, sizeof pid) &&
        fuse_runtime_info((const char *)answer.data, "DroppedLogs", number, sizeof number)) {
        uint64_t worker = strtoull(pid, NULL, 10), dropped = strtoull(number, NULL, 10);
        uint64_t known = worker == q->worker ? q->dropped : 0;
        if (dropped > known) {
            chassis_counter_add(q->drops, dropped - known);
            chassis_log_warn(q->log,
                             "HAProxy has dropped reports: these requests are missing from the "
                             "metrics and the access log",
                             chassis_f_u64("requests", dropped - known));
        }
        q->worker = worker;
        q->dropped = dropped;
    }
    chassis_buf_fini(&answer);
    return answered;
}

static void run(void *data)
{
    struct fuse_requests *q = data;
    struct pollfd fds[] = {{.fd = q->stop, .events = POLLIN}, {.fd = q->pipe, .events = POLLIN}};
    uint64_t ask_ns = 0; /* 0 = no report since the last answer */
    while (fds[0].revents == 0) {
        if (poll(fds, 2, ask_ns != 0 ? ASK_EVERY_MS : -1) > 0) {
            (void)poll(fds, 1, PAUSE_MS);
            read_pipe(q);
            ask_ns =
                ask_ns != 0 ? ask_ns : chassis_os_monotonic_ns() + ASK_EVERY_MS * CHASSIS_NS_PER_MS;
        }
        if (ask_ns != 0 && chassis_os_monotonic_ns() >= ask_ns) {
            ask_ns =
                ask_for_drops(q) ? 0 : chassis_os_monotonic_ns() + ASK_EVERY_MS * CHASSIS_NS_PER_MS;
        }
    }
}

/* ---- lifecycle ---- */

static int open_pipe(struct fuse_requests *q, const char *directory, struct chassis_error *err)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/" FUSE_PLAN_MASTER_SOCKET, directory);
    bool has_run = access(path, F_OK) == 0;
    snprintf(path, sizeof path, "%s/" FUSE_REPORT_PIPE, directory);
    if (mkfifo(path, 0600) == 0 && has_run) {
        chassis_log_warn(q->log, "an HAProxy that an earlier release has started reports no "
                                 "requests: end it once, and Fuse starts a new one");
    }
    q->pipe = open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC); /* as a writer too: it never ends */
    (void)fcntl(q->pipe, F_SETPIPE_SZ, PIPE_BYTES);
    int capacity = q->pipe >= 0 ? fcntl(q->pipe, F_GETPIPE_SZ) : -1;
    q->stop = capacity > 0 ? eventfd(0, EFD_CLOEXEC) : -1;
    q->capacity = (size_t)capacity;
    return q->stop >= 0 ? 0 : chassis_error_code(err, -errno, "open the pipe '%s'", path);
}

static int open_logs(struct fuse_requests *q, const char *group, struct chassis_error *err)
{
    for (unsigned i = 0; i < q->statics->n_listeners; i++) {
        const struct fuse_socket_listener *listener = &q->statics->listeners[i];
        if (listener->access_log == NULL || !fuse_listener_in_group(listener, group)) {
            continue;
        }
        int rc = fuse_access_log_open(listener->access_log, &q->logs[i].file);
        if (rc != 0) {
            return chassis_error_code(err, rc, "open the access log '%s' of listener '%s'",
                                      listener->access_log, listener->name);
        }
    }
    return 0;
}

int fuse_requests_open(const char *directory, const struct fuse_statics *statics, const char *group,
                       struct fuse_requests **ret_requests, struct chassis_error *err)
{
    struct fuse_requests *q = chassis_base_zalloc(sizeof *q);
    q->statics = statics;
    q->log = chassis_log_module("fuse.haproxy");
    q->logs = chassis_base_zalloc((statics->n_listeners + 1) * sizeof *q->logs);
    q->overruns =
        chassis_counter("fuse_haproxy_report_overruns_total",
                        "Times that HAProxy's reports of requests may have been lost.", NULL, 0);
    q->drops = chassis_counter("fuse_haproxy_reports_dropped_total",
                               "Requests that HAProxy could not report.", NULL, 0);
    q->early_answers = chassis_counter("fuse_haproxy_early_answers_total",
                                       "Answers that a client of HTTP/2 may have lost, because "
                                       "they came before the end of its upload.",
                                       NULL, 0);
    q->cut_answers = chassis_counter(
        "fuse_haproxy_unmarked_cut_answers_total",
        "Answers that were cut off, but may have seemed complete to their clients.", NULL, 0);
    for (unsigned i = 0; i < AUTH_FAILURES; i++) {
        q->auth_failures[i] =
            chassis_counter("fuse_auth_failures_total",
                            "Requests that got 503 because their authorization server failed.",
                            &(struct chassis_label){"cause", auth_failures[i].cause}, 1);
    }
    snprintf(q->socket, sizeof q->socket, "%s/" FUSE_PLAN_RUNTIME_SOCKET, directory);
    int rc = open_pipe(q, directory, err);
    rc = rc == 0 ? open_logs(q, group, err) : rc;
    if (rc == 0 && (rc = chassis_os_thread_start("requests", &q->thread)) != 0) {
        chassis_error_code(err, rc, "start a thread");
    }
    if (rc != 0) {
        fuse_requests_close(q);
        return rc;
    }
    chassis_os_post_call(q->thread, run, q);
    *ret_requests = q;
    return 0;
}

enum chassis_check_state fuse_requests_check(const struct fuse_requests *q,
                                             struct chassis_buf *ret_why)
{
    for (unsigned i = 0; i < q->statics->n_listeners; i++) {
        const char *why = q->logs[i].file != NULL ? fuse_access_log_problem(q->logs[i].file) : NULL;
        if (why != NULL) {
            chassis_buf_printf(ret_why, "the access log of listener '%s' cannot be written: %s",
                               q->statics->listeners[i].name, why);
            return CHASSIS_CHECK_DEGRADED;
        }
    }
    return CHASSIS_CHECK_OK;
}

void fuse_requests_close(struct fuse_requests *q)
{
    if (q == NULL) {
        return;
    }
    if (q->thread != NULL) {
        (void)eventfd_write(q->stop, 1);
        chassis_os_thread_stop(q->thread);
    }
    for (unsigned i = 0; i < q->statics->n_listeners; i++) {
        fuse_access_log_close(q->logs[i].file);
        chassis_buf_fini(&q->logs[i].lines);
    }
    if (q->stop >= 0) {
        close(q->stop);
    }
    if (q->pipe >= 0) {
        close(q->pipe);
    }
    fuse_texts_fini(&q->names);
    chassis_buf_fini(&q->input);
    free(q->logs);
    free(q);
}
