#include "rpc/overload/shed.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "os/os.h"
#include "rpc/peer.h"
#include "rpc/overload/queue.h"
#include "rpc/overload/rate.h"
#include "rpc/run_time.h"
#include "rpc/server_impl.h"

enum {
    WAIT_MS = 20,
    LATELY_MS = 5000,
    /* To refuse a call that needs less on the transport's thread would save nothing. */
    WORTH_REFUSING_NS = 100000,
    MANY = 1000, /* calls behind, where they cannot be counted */
};

/* Where a call waits. The last is for waits that handlers report. */
enum place { FOR_WORKER, FOR_THREAD, FOR_LOOP, IN_SERVICE, PLACES };
enum why { WHY_RANK, WHY_WAITED, WHY_HOPELESS, WHY_JAM, WHY_CALLER, WHYS };

struct rpc_shed {
    bool by_wait;
    struct overload_queue queues[PLACES];
    atomic_uint
        n[PLACES]; /* calls that wait; IN_SERVICE: under way, of methods that report waits */
    struct overload_rate *rate; /* NULL = none */
    atomic_uint_fast64_t refused_ns;
    struct chassis_histogram *wait_seconds;
    _Atomic(struct chassis_counter *) counters[RPC_PRIORITIES][WHYS]; /* made on first use */
};

/* The work of handlers on this thread since it caught up, and that of the round before. What the
 * transport reads in one round has arrived during the round before. */
static _Thread_local struct {
    uint64_t work_ns, before_ns, caught_up_ns;
    bool behind;
} thread;

struct rpc_shed *rpc_shed_new(const struct chassis_server_options *options)
{
    struct rpc_shed *shed = chassis_base_zalloc(sizeof *shed);
    shed->by_wait = !options->waits_for_ever;
    for (unsigned i = 0; i < PLACES; i++) {
        shed->queues[i].wait_ns =
            (options->wait_ms != 0 ? options->wait_ms : WAIT_MS) * CHASSIS_NS_PER_MS;
    }
    shed->rate = options->caller_rate != 0 ? overload_rate_new(options->caller_rate) : NULL;
    shed->wait_seconds = chassis_histogram("draft_rpc_server_wait_seconds",
                                           "Time from arrival to the handler.", NULL, 0, NULL, 0);
    return shed;
}

void rpc_shed_free(struct rpc_shed *shed)
{
    overload_rate_free(shed->rate);
    free(shed);
}

static enum place place_of(const struct chassis_call *call)
{
    const struct chassis_server_method *m = call->method;
    if (m->runs_on == CHASSIS_ON_QUEUE) {
        return FOR_THREAD;
    }
    return m->runs_on == CHASSIS_ON_WORKER || m->prepare != NULL ? FOR_WORKER : FOR_LOOP;
}

static struct overload_method *known_of(const struct chassis_call *call)
{
    return &call->method->metrics->overload;
}

static bool reports_waits(const struct chassis_call *call)
{
    return atomic_load_explicit(&known_of(call)->under_way, memory_order_relaxed) != 0;
}

static unsigned count(const struct rpc_shed *shed, enum place place)
{
    return atomic_load_explicit(&shed->n[place], memory_order_relaxed);
}

/* ---- refusing ---- */

static bool may_shed(const struct chassis_server_method *m)
{
    return !m->never_shed && m->access < CHASSIS_ACCESS_OPERATOR;
}

/* On a developer's machine every caller is an operator by its address. That does not count. */
static bool is_exempt(const struct chassis_call *call)
{
    chassis_call_peer(call);
    return call->proved_operator;
}

static void note_refusal(struct chassis_call *call, enum why why, uint64_t now_ns)
{
    static const char *const names[] = {"rank", "waited", "hopeless", "jam", "caller"};
    struct rpc_shed *shed = call->server->shed;
    enum chassis_priority priority = chassis_call_priority(call);
    struct chassis_counter *counter = atomic_load(&shed->counters[priority][why]);
    if (counter == NULL) {
        const struct chassis_label labels[] = {{"priority", rpc_priority_name(priority)},
                                               {"why", names[why]}};
        counter = chassis_counter("draft_rpc_server_shed_total",
                                  "Calls refused for overload, by priority and reason.", labels, 2);
        atomic_store(&shed->counters[priority][why], counter);
    }
    chassis_counter_add(counter, 1);
    if (why != WHY_CALLER) {
        atomic_store_explicit(&shed->refused_ns, now_ns, memory_order_relaxed);
    }
    rpc_pairs_set(call, &call->trailers, CHASSIS_NOT_RUN_TRAILER, chassis_view_str("1"));
}

static unsigned whole_ms(uint64_t ns)
{
    return (unsigned)MIN((ns + CHASSIS_NS_PER_MS - 1) / CHASSIS_NS_PER_MS, UINT32_MAX);
}

static unsigned percent_refused(const struct overload_queue *q)
{
    return (atomic_load_explicit(&q->share, memory_order_relaxed) * 100 + RPC_RANKS / 2) /
           RPC_RANKS;
}

bool rpc_shed_workers_are_calm(const struct rpc_shed *shed)
{
    return overload_is_calm(&shed->queues[FOR_WORKER]);
}

bool rpc_shed_lately(const struct rpc_shed *shed, uint64_t ms)
{
    uint64_t at_ns = atomic_load_explicit(&shed->refused_ns, memory_order_relaxed);
    return at_ns != 0 && chassis_os_monotonic_ns() < at_ns + ms * CHASSIS_NS_PER_MS;
}

unsigned rpc_shed_admitted(const struct rpc_shed *shed)
{
    unsigned share = 0;
    for (unsigned i = 0; i < PLACES; i++) {
        unsigned here = atomic_load_explicit(&shed->queues[i].share, memory_order_relaxed);
        share = MAX(share, MIN(here, RPC_RANKS));
    }
    /* A share is adapted only when calls come. */
    return rpc_shed_lately(shed, LATELY_MS) ? 1000 - share * 1000 / RPC_RANKS : 1000;
}

const struct chassis_histogram *rpc_shed_waits(const struct rpc_shed *shed)
{
    return shed->wait_seconds;
}

/* ---- the transport's thread ---- */

/* How long the queue inside the transport is. After a pause there is none. */
static uint64_t thread_queue_ns(uint64_t now_ns)
{
    if (!thread.behind && now_ns - thread.caught_up_ns > thread.before_ns) {
        thread.before_ns = 0;
    }
    thread.behind = true;
    return MAX(thread.work_ns, thread.before_ns);
}

void rpc_shed_thread_caught_up(void)
{
    if (thread.behind) {
        thread.before_ns = thread.work_ns;
        thread.work_ns = 0;
        thread.caught_up_ns = chassis_os_monotonic_ns();
        thread.behind = false;
    }
}

static bool is_worth_refusing(const struct chassis_call *call, enum place place)
{
    return place != FOR_THREAD || overload_method_needs_ns(known_of(call)) >= WORTH_REFUSING_NS;
}

/* ---- on arrival ---- */

/* The address that a proxy has appended to X-Forwarded-For, or nothing. Anybody can send that header,
 * so it counts only from this machine, or with a client certificate. */
static struct chassis_view forwarded_for(struct chassis_call *call)
{
    struct chassis_transport_peer from = {0};
    struct chassis_view last = {0};
    size_t n = 0;
    call->ops->peer(call, &from);
    if ((from.name == NULL || from.name[0] == '\0') && !rpc_peer_is_local(call->peer.address)) {
        return last;
    }
    const struct chassis_pair *pairs = chassis_call_all_metadata(call, &n);
    for (size_t i = 0; i < n; i++) {
        last = strcmp(pairs[i].key, "x-forwarded-for") == 0 ? pairs[i].value : last;
    }
    const char *text = (const char *)last.data;
    size_t start = last.len;
    while (start != 0 && text[start - 1] != ',' && text[start - 1] != ' ') {
        start--;
    }
    return start != 0 ? chassis_view(text + start, last.len - start) : last;
}

/* Its certificate, its process, or its address without the port. */
static struct chassis_view caller_of(struct chassis_call *call)
{
    const struct chassis_peer *peer = &call->peer;
    if (peer->name[0] != '\0' || peer->process[0] != '\0') {
        return chassis_view_str(peer->name[0] != '\0' ? peer->name : peer->process);
    }
    struct chassis_view client = forwarded_for(call);
    if (client.len != 0) {
        return client;
    }
    const char *colon = strrchr(peer->address, ':');
    return chassis_view(peer->address, colon != NULL ? (size_t)(colon - peer->address) : 0);
}

static int check_rate(struct chassis_call *call, struct chassis_error *err)
{
    struct overload_rate *rate = call->server->shed->rate;
    if (is_exempt(call)) {
        return 0;
    }
    unsigned ms = whole_ms(overload_rate_wait_ns(rate, caller_of(call), call->started_ns));
    if (ms == 0) {
        return 0;
    }
    char text[16];
    note_refusal(call, WHY_CALLER, call->started_ns);
    snprintf(text, sizeof text, "%u", ms);
    rpc_pairs_set(call, &call->trailers, "grpc-retry-pushback-ms", chassis_view_str(text));
    if (strcmp(call->ops->name, "grpc") != 0) { /* after a header, gRPC's clients do not retry */
        snprintf(text, sizeof text, "%u", (ms + 999) / 1000);
        rpc_pairs_set(call, &call->headers, "retry-after", chassis_view_str(text));
    }
    return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                             "a caller may make %u calls a second: try again in %u ms",
                             call->server->options.caller_rate, ms);
}

/* Whether a call that arrives now has to wait. */
static bool is_crowded(const struct chassis_call *call, enum place place)
{
    const struct rpc_shed *shed = call->server->shed;
    uint64_t short_ns = shed->queues[place].wait_ns / 4;
    if (place == IN_SERVICE) {
        return overload_is_crowded(
            &shed->queues[place], overload_method_will_wait_ns(known_of(call), count(shed, place)));
    }
    if (place == FOR_THREAD) {
        return is_worth_refusing(call, place) && thread_queue_ns(call->started_ns) > short_ns;
    }
    return count(shed, place) != 0;
}

static int check_rank(struct chassis_call *call, enum place place, struct chassis_error *err)
{
    struct overload_queue *q = &call->server->shed->queues[place];
    if (overload_is_calm(q) ||
        overload_admits(q, call->started_ns, chassis_call_priority(call),
                        rpc_trace_rank(call->trace.trace_id), is_crowded(call, place)) ||
        is_exempt(call)) {
        return 0;
    }
    note_refusal(call, WHY_RANK, call->started_ns);
    return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                             "overloaded: %u %% of the calls are refused now", percent_refused(q));
}

/* Anybody may watch the health, so streams that are never shed get only a reserve. */
static int check_count(struct chassis_call *call, struct chassis_error *err)
{
    enum { RESERVE = 256 };
    struct chassis_server *server = call->server;
    unsigned max = server->options.calls_max;
    unsigned n = atomic_fetch_add_explicit(&server->calls, 1, memory_order_relaxed);
    call->counted = true;
    if (n < max) {
        return 0;
    }
    bool has_room = call->method->method->kind == CHASSIS_UNARY || n - max < RESERVE;
    if ((!may_shed(call->method) && has_room) || is_exempt(call)) {
        return 0;
    }
    chassis_counter_add(server->refused, 1);
    atomic_store_explicit(&server->call_refused_ns, call->started_ns, memory_order_relaxed);
    atomic_store_explicit(&server->shed->refused_ns, call->started_ns, memory_order_relaxed);
    return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                             "%u calls are in flight, the limit of this server: try again later",
                             max);
}

int rpc_shed_arrive(struct chassis_call *call, struct chassis_error *err)
{
    call->shed.queued_at_ns = call->started_ns;
    int rc = check_count(call, err);
    if (rc != 0 || !may_shed(call->method)) {
        return rc;
    }
    rc = call->server->shed->rate != NULL ? check_rate(call, err) : 0;
    rc = rc != 0 ? rc : check_rank(call, place_of(call), err);
    return rc == 0 && reports_waits(call) ? check_rank(call, IN_SERVICE, err) : rc;
}

/* ---- when it is taken ---- */

void rpc_shed_queue(struct chassis_call *call)
{
    if (call->shed.state != SHED_ARRIVED) {
        return;
    }
    /* A stream from the client may pause as it likes: it is judged on arrival only. */
    call->shed.state = rpc_client_streams(call) ? SHED_PASSED : SHED_QUEUED;
    if (call->shed.state == SHED_QUEUED && place_of(call) != FOR_THREAD) {
        atomic_fetch_add_explicit(&call->server->shed->n[place_of(call)], 1, memory_order_relaxed);
    }
}

static int check_wait(struct chassis_call *call, enum place place, struct overload_call *seen,
                      struct chassis_error *err)
{
    struct overload_queue *q = &call->server->shed->queues[place];
    if (!call->server->shed->by_wait || !may_shed(call->method)) {
        return 0;
    }
    if (!overload_is_calm(q)) {
        seen->priority = chassis_call_priority(call);
        seen->needed_ns = overload_method_needs_ns(known_of(call));
        seen->can_grow =
            place == FOR_WORKER && chassis_os_pool_can_grow(call->server->options.workers);
    }
    enum overload_verdict verdict = overload_take(q, seen);
    if (verdict == OVERLOAD_RUN || chassis_call_cancelled(call) || is_exempt(call)) {
        return 0;
    }
    note_refusal(call, verdict == OVERLOAD_WAITED ? WHY_WAITED : WHY_HOPELESS, seen->now_ns);
    if (verdict == OVERLOAD_HOPELESS) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "overloaded: calls wait %u ms, and this one needs %u ms more, "
                                 "which is beyond its deadline",
                                 whole_ms(seen->waited_ns), whole_ms(seen->needed_ns));
    }
    return chassis_error_set(
        err, CHASSIS_RESOURCE_EXHAUSTED,
        "overloaded: calls wait %u ms, %u ms are allowed; %u %% are refused now",
        whole_ms(seen->waited_ns), whole_ms(overload_limit_ns(q, seen->allowed_ns)),
        percent_refused(q));
}

static int enter_service(struct chassis_call *call, struct overload_call *seen,
                         struct chassis_error *err)
{
    struct rpc_shed *shed = call->server->shed;
    seen->behind = count(shed, IN_SERVICE);
    seen->queue_ns = overload_method_will_wait_ns(known_of(call), seen->behind + 1);
    seen->waited_ns += seen->queue_ns;
    int rc = check_wait(call, IN_SERVICE, seen, err);
    if (rc == 0) {
        call->shed.under_way = atomic_fetch_add(&shed->n[IN_SERVICE], 1) + 1;
        atomic_store(&call->shed.counted, true);
    }
    return rc;
}

static bool leave_service(struct chassis_call *call)
{
    bool counted = atomic_load(&call->shed.counted) && atomic_exchange(&call->shed.counted, false);
    if (counted) {
        atomic_fetch_sub(&call->server->shed->n[IN_SERVICE], 1);
    }
    return counted;
}

static uint64_t left_when_taken_ns(const struct chassis_call *call)
{
    return call->deadline_ns - MIN(call->deadline_ns, call->shed.taken_ns);
}

static int check_jam(struct chassis_call *call, struct chassis_error *err)
{
    struct overload_jam *jam = &call->method->metrics->jam;
    if (!call->server->shed->by_wait || !may_shed(call->method) ||
        call->deadline_ns == UINT64_MAX) {
        return 0;
    }
    bool jammed = atomic_load_explicit(&jam->since_ns, memory_order_relaxed) != 0;
    call->shed.running =
        overload_jam_begin(jam, call->shed.taken_ns, left_when_taken_ns(call),
                           jammed ? chassis_call_priority(call) : CHASSIS_PRIORITY_NORMAL,
                           jammed && !chassis_call_cancelled(call) && !is_exempt(call));
    if (call->shed.running != 0) {
        return 0;
    }
    leave_service(call);
    note_refusal(call, WHY_JAM, call->shed.taken_ns);
    return chassis_error_set(
        err, CHASSIS_RESOURCE_EXHAUSTED,
        "overloaded: %u calls of this method are under way, and more would miss their deadlines",
        atomic_load_explicit(&jam->running, memory_order_relaxed));
}

/* Leaves the queue, and says what the call found there. */
static struct overload_call leave_queue(struct chassis_call *call, enum place place)
{
    bool has_deadline = call->deadline_ns != UINT64_MAX;
    struct overload_call seen = {
        .now_ns = chassis_os_monotonic_ns(),
        .allowed_ns = has_deadline
                          ? call->deadline_ns - MIN(call->deadline_ns, call->shed.queued_at_ns)
                          : UINT64_MAX};
    if (place != FOR_THREAD) {
        seen.waited_ns = seen.queue_ns = seen.now_ns - call->shed.queued_at_ns;
        seen.behind =
            atomic_fetch_sub_explicit(&call->server->shed->n[place], 1, memory_order_relaxed) - 1;
    } else if (is_worth_refusing(call, place)) {
        seen.queue_ns = thread_queue_ns(seen.now_ns);
        seen.waited_ns = thread.work_ns;
        seen.behind = MANY;
    }
    return seen;
}

int rpc_shed_take(struct chassis_call *call, struct chassis_error *err)
{
    if (call->shed.state != SHED_QUEUED) {
        return 0;
    }
    enum place place = place_of(call);
    struct overload_call seen = leave_queue(call, place);
    call->shed.state = SHED_PASSED;
    call->shed.taken_ns = seen.now_ns;
    call->queued_ns = seen.waited_ns;
    chassis_histogram_observe(call->server->shed->wait_seconds, (double)seen.waited_ns / 1e9);
    if (chassis_call_ended(call)) {
        return 0;
    }
    int rc = is_worth_refusing(call, place) ? check_wait(call, place, &seen, err) : 0;
    rc = rc == 0 && reports_waits(call) ? enter_service(call, &seen, err) : rc;
    rc = rc == 0 && place == FOR_WORKER ? check_jam(call, err) : rc;
    call->shed.state = rc == 0 ? SHED_RUNNING : SHED_PASSED;
    if (rc == 0 && call->method->runs_on == CHASSIS_ON_WORKER) {
        rpc_run_time_begin(seen.now_ns);
    }
    return rc;
}

/* ---- afterwards ---- */

static uint64_t worked_ns(const struct chassis_call *call, uint64_t until_ns)
{
    uint64_t from_ns =
        call->shed.taken_ns + atomic_load_explicit(&call->waited_ns, memory_order_relaxed);
    return until_ns > from_ns ? until_ns - from_ns : 0;
}

void rpc_shed_ran(struct chassis_call *call)
{
    if (call->shed.state != SHED_RUNNING) {
        return;
    }
    call->shed.state = SHED_PASSED;
    enum place place = place_of(call);
    uint64_t ended_ns = atomic_load_explicit(&call->shed.ended_ns, memory_order_relaxed);
    bool known = ended_ns != 0 && place == FOR_THREAD; /* saves a reading of the clock */
    uint64_t now_ns = known ? ended_ns : chassis_os_monotonic_ns(), ns = worked_ns(call, now_ns);
    if (call->shed.running != 0) {
        overload_jam_end(&call->method->metrics->jam, now_ns, call->shed.running,
                         left_when_taken_ns(call), now_ns - call->shed.taken_ns);
        call->shed.running = 0;
    }
    overload_method_ran(known_of(call), ns);
    if (call->method->runs_on == CHASSIS_ON_WORKER) {
        rpc_run_time_end(&call->method->metrics->brevity, now_ns);
    }
    if (!is_worth_refusing(call, place)) {
        return;
    }
    overload_ran(&call->server->shed->queues[place], ns);
    if (place == FOR_THREAD) { /* far more than usual is time in which other processes ran */
        ns = MIN(ns, 20 * overload_method_needs_ns(known_of(call)));
        thread.work_ns += ns;
        thread.behind = true;
    }
}

static void leave_jam(struct chassis_call *call)
{
    if (call->shed.running != 0) {
        overload_jam_skip(&call->method->metrics->jam);
        call->shed.running = 0;
    }
}

void rpc_shed_skip(struct chassis_call *call)
{
    call->shed.state = SHED_PASSED;
    leave_service(call);
    leave_jam(call);
}

void rpc_shed_end(struct chassis_call *call, uint64_t duration_ns)
{
    uint64_t now_ns = call->started_ns + duration_ns;
    uint64_t waited_ns = atomic_load_explicit(&call->waited_ns, memory_order_relaxed);
    atomic_store_explicit(&call->shed.ended_ns, now_ns, memory_order_relaxed);
    if (leave_service(call)) {
        overload_method_waited(known_of(call), waited_ns, call->shed.under_way);
        overload_ran(&call->server->shed->queues[IN_SERVICE], worked_ns(call, now_ns));
    } else if (waited_ns != 0 && !reports_waits(call) && !rpc_client_streams(call)) {
        overload_method_waited(known_of(call), 0, 1); /* its calls are counted from now on */
    }
}

void rpc_shed_release(struct chassis_call *call)
{
    if (call->counted) {
        atomic_fetch_sub_explicit(&call->server->calls, 1, memory_order_relaxed);
    }
    leave_service(call);
    leave_jam(call);
    if (call->shed.state == SHED_QUEUED) { /* it ended before the loop took it */
        atomic_fetch_sub(&call->server->shed->n[place_of(call)], 1);
    }
}
