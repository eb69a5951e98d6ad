/* One memory limit for the requests and answers of all calls and transports. */
#include "rpc/memory.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "os/os.h"
#include "rpc/server_impl.h"

enum {
    GRAIN_BYTES = 16 << 10, /* smaller send queues are not counted */
    STANDS_MS = 1000,       /* a client that reads nothing this long is stalled */
    LOOK_AGAIN_MS = 50,     /* after a search found too few stalled clients */
    SHARES = 16,
    POSTPONE_MS = 20,
    POSTPONED_MAX_S = 30, /* from the call's arrival */
    CALM_POLLS = 4,       /* transports free their buffers a little after the calls */
};

static bool is_above(const struct chassis_server *server, size_t max)
{
    return atomic_load_explicit(&server->call_bytes, memory_order_relaxed) > max;
}

/* A quarter is left to requests, so that slow clients do not keep the others out. */
bool rpc_memory_is_short(const struct chassis_server *server)
{
    return is_above(server, server->options.call_bytes_max / 4 * 3);
}

bool chassis_server_is_full(const struct chassis_server *server)
{
    size_t max = server->options.call_bytes_max;
    return is_above(server, max - MIN(server->options.message_bytes_max, max / 4));
}

static bool is_unary(const struct chassis_call *call)
{
    return call->method->method->kind == CHASSIS_UNARY;
}

void chassis_call_set_reader(struct chassis_call *call, struct chassis_reader_state *reader)
{
    call->reader = is_unary(call) ? reader : NULL;
}

static size_t set_unsent(struct chassis_call *call, size_t bytes)
{
    size_t before = atomic_exchange(&call->unsent, bytes);
    atomic_fetch_add(&call->server->call_bytes, bytes - before);
    if (is_unary(call)) {
        atomic_fetch_add(&call->server->answer_bytes, bytes - before);
        atomic_store_explicit(&call->method->metrics->has_large_answers, true,
                              memory_order_relaxed);
    }
    if (call->reader != NULL) {
        atomic_fetch_add(&call->reader->unsent, bytes - before);
    }
    return before;
}

void chassis_call_progress(struct chassis_call *call)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    atomic_store_explicit(&call->moved_ns, now_ns, memory_order_relaxed);
    if (call->reader != NULL) {
        atomic_store_explicit(&call->reader->moved_ns, now_ns, memory_order_relaxed);
    }
}

void chassis_call_unsent(struct chassis_call *call, size_t bytes)
{
    size_t now = bytes / GRAIN_BYTES * GRAIN_BYTES;
    size_t before = atomic_load_explicit(&call->unsent, memory_order_relaxed);
    if (now == before) {
        return;
    }
    if (now < before && now != 0) {
        chassis_call_progress(call);
    } else if (before == 0) {
        atomic_store_explicit(&call->moved_ns, chassis_os_monotonic_ns(), memory_order_relaxed);
    }
    set_unsent(call, now);
}

struct stalled {
    struct chassis_call *call; /* a reference */
    uint64_t moved_ns;
};

static int longest_first(const void *a, const void *b)
{
    const struct stalled *x = a, *y = b;
    return (x->moved_ns > y->moved_ns) - (x->moved_ns < y->moved_ns);
}

struct search {
    uint64_t now_ns;
    struct chassis_buf found; /* a struct stalled for each call whose client is stalled */
};

static bool note_if_stalled(struct chassis_call *call, void *data)
{
    struct search *search = data;
    struct stalled s = {call, atomic_load_explicit(&call->moved_ns, memory_order_relaxed)};
    if (atomic_load(&call->unsent) != 0 &&
        s.moved_ns + STANDS_MS * CHASSIS_NS_PER_MS <= search->now_ns && rpc_call_try_ref(call)) {
        chassis_buf_append_view(&search->found, chassis_view(&s, sizeof s));
    }
    return true;
}

size_t rpc_memory_drop(struct chassis_call *call, enum rpc_cut_reason reason)
{
    struct chassis_server *server = call->server;
    size_t bytes = set_unsent(call, 0);
    atomic_fetch_add(&call->dropped, bytes);
    atomic_fetch_add(&server->dropped_bytes, bytes);
    atomic_store(&server->dropped_ns, chassis_os_monotonic_ns());
    struct chassis_transport_peer peer = {0};
    call->ops->peer(call, &peer);
    rpc_report_cut(reason, call->method->method->path, peer.address);
    call->ops->drop(call);
    return bytes;
}

/* The answer only waits for its turn. The caller has a reference. */
static bool connection_is_read(const struct chassis_call *call, uint64_t now_ns)
{
    return call->reader != NULL &&
           atomic_load(&call->reader->moved_ns) + STANDS_MS * CHASSIS_NS_PER_MS > now_ns;
}

/* A search visits all calls. So it either frees a share of the limit, or the next one has to wait. */
bool rpc_memory_drop_slowest(struct chassis_server *server)
{
    uint64_t now = chassis_os_monotonic_ns();
    if (now < atomic_load_explicit(&server->look_again_ns, memory_order_relaxed)) {
        return false;
    }
    atomic_store(&server->peak_polls, CALM_POLLS);
    struct search search = {.now_ns = now};
    rpc_pool_scan(server, note_if_stalled, &search);
    struct stalled *stalled = (void *)search.found.data;
    size_t n = search.found.len / sizeof *stalled, freed = 0;
    size_t share = server->options.call_bytes_max / SHARES;
    if (n != 0) {
        qsort(stalled, n, sizeof *stalled, longest_first);
    }
    for (size_t i = 0; i < n; i++) {
        if (freed <= share && !connection_is_read(stalled[i].call, now)) {
            freed += rpc_memory_drop(stalled[i].call, RPC_CUT_ANSWER_MEMORY);
        }
        chassis_call_unref(stalled[i].call);
    }
    chassis_buf_fini(&search.found);
    if (freed <= share) {
        atomic_store_explicit(&server->look_again_ns, now + LOOK_AGAIN_MS * CHASSIS_NS_PER_MS,
                              memory_order_relaxed);
    }
    return freed != 0;
}

/* Clients that are slow but not stalled can keep memory short for ever. The others still advance. */
static bool takes_turn(struct chassis_server *server, size_t bytes)
{
    size_t max = server->options.call_bytes_max;
    uint_fast64_t now = chassis_os_monotonic_ns(), at = atomic_load(&server->next_turn_ns);
    return now >= at && bytes <= max && !is_above(server, max - bytes) &&
           atomic_compare_exchange_strong(&server->next_turn_ns, &at,
                                          now + LOOK_AGAIN_MS * CHASSIS_NS_PER_MS);
}

/* gRPC keeps the answers of a call that was cut off until the call is freed. The wait for that has
 * a limit, because a handler may never end its call. */
static bool waits_for_dropped(struct chassis_server *server, size_t bytes)
{
    size_t dropped = atomic_load_explicit(&server->dropped_bytes, memory_order_relaxed);
    return dropped != 0 &&
           atomic_load(&server->call_bytes) + dropped + bytes > server->options.call_bytes_max &&
           chassis_os_monotonic_ns() <
               atomic_load(&server->dropped_ns) + STANDS_MS * CHASSIS_NS_PER_MS;
}

bool chassis_call_has_memory(struct chassis_call *call, size_t bytes)
{
    if (bytes < GRAIN_BYTES) {
        return true;
    }
    while (!waits_for_dropped(call->server, bytes)) {
        if (!rpc_memory_is_short(call->server)) {
            return true;
        }
        if (!rpc_memory_drop_slowest(call->server)) {
            return takes_turn(call->server, bytes);
        }
    }
    return false;
}

/* ---- unary answers that do not exist yet ---- */

/* A connection that has answers to read waits first, so that it does not hold up the others. */
static bool must_wait(const struct chassis_call *call)
{
    const struct chassis_server *server = call->server;
    size_t max = server->options.call_bytes_max;
    if (atomic_load_explicit(&server->answer_bytes, memory_order_relaxed) <= max / SHARES ||
        !call->method->metrics->has_large_answers || call->method->never_shed) {
        return false;
    }
    bool is_behind = call->reader != NULL && call->reader->unsent != 0;
    return is_above(server, is_behind ? max / 4 * 3 : max / 8 * 7) && !chassis_call_ended(call) &&
           !chassis_call_cancelled(call) &&
           chassis_os_monotonic_ns() < call->started_ns + POSTPONED_MAX_S * CHASSIS_NS_PER_S;
}

struct postponed {
    struct chassis_call *call;
    struct chassis_executor *executor;
    struct chassis_task *task, begin;
    struct chassis_timer poll;
};

static void poll_later(struct chassis_task *task)
{
    struct postponed *p = chassis_container_of(task, struct postponed, begin);
    chassis_post_after(p->call->server->options.loop, &p->poll, POSTPONE_MS * CHASSIS_NS_PER_MS);
}

static void poll_memory(struct chassis_timer *timer)
{
    struct postponed *p = chassis_container_of(timer, struct postponed, poll);
    if (must_wait(p->call)) {
        rpc_memory_drop_slowest(p->call->server);
        poll_later(&p->begin);
        return;
    }
    p->call->shed.queued_at_ns = chassis_os_monotonic_ns(); /* this wait is no sign of overload */
    chassis_post(p->executor, p->task);
    free(p);
}

bool rpc_memory_postpone(struct chassis_call *call, struct chassis_executor *executor,
                         struct chassis_task *task)
{
    struct chassis_executor *loop = call->server->options.loop;
    if (call->is_context || !must_wait(call) || loop == NULL) {
        return false;
    }
    if (executor == NULL) {
        executor = chassis_call_executor(call);
    }
    struct postponed *p = chassis_base_alloc(sizeof *p);
    *p = (struct postponed){.call = call,
                            .executor = executor != NULL ? executor : loop,
                            .task = task,
                            .begin = {.run = poll_later},
                            .poll = {.run = poll_memory}};
    chassis_post(loop, &p->begin);
    return true;
}

/* Handlers that answer later may all have begun while there was room. */
bool rpc_memory_refuses_answer(const struct chassis_call *call)
{
    const struct chassis_server *server = call->server;
    return atomic_load_explicit(&server->answer_bytes, memory_order_relaxed) / 2 >
               server->options.call_bytes_max &&
           !call->is_context && call->method->metrics->has_large_answers;
}

/* ---- requests and queues ---- */

bool chassis_server_peak_is_over(struct chassis_server *server)
{
    return atomic_load(&server->peak_polls) != 0 &&
           !is_above(server, server->options.call_bytes_max / SHARES) &&
           atomic_fetch_sub(&server->peak_polls, 1) == 1;
}

bool chassis_server_reserve(struct chassis_server *server, size_t bytes)
{
    atomic_fetch_add(&server->call_bytes, bytes);
    size_t max = server->options.call_bytes_max;
    while (is_above(server, max) && rpc_memory_drop_slowest(server)) {
    }
    if (!is_above(server, max)) {
        return true;
    }
    chassis_server_unreserve(server, bytes);
    chassis_counter_add(server->refused, 1);
    return false;
}

void chassis_server_unreserve(struct chassis_server *server, size_t bytes)
{
    if (bytes != 0) {
        atomic_fetch_sub(&server->call_bytes, bytes);
    }
}

void rpc_memory_forget(struct chassis_call *call)
{
    if (atomic_load_explicit(&call->unsent, memory_order_relaxed) != 0) {
        set_unsent(call, 0);
    }
    if (atomic_load_explicit(&call->dropped, memory_order_relaxed) != 0) {
        atomic_fetch_sub(&call->server->dropped_bytes, atomic_exchange(&call->dropped, 0));
    }
    chassis_server_unreserve(call->server, call->permit_bytes);
}

size_t chassis_call_queue_max(const struct chassis_call *call)
{
    size_t max = call->server->options.queue_bytes_max;
    if (rpc_memory_is_short(call->server)) {
        return MIN(max, RPC_QUEUE_SHORT);
    }
    /* Senders that wait for their readers fill any queue. They should not make memory short. */
    bool modest = call->method->runs_on == CHASSIS_ON_WORKER &&
                  is_above(call->server, call->server->options.call_bytes_max / 2);
    return modest ? MIN(max, RPC_QUEUE_SHORT) : max;
}

int rpc_memory_admit(struct chassis_call *call, size_t bytes, struct chassis_error *err)
{
    struct chassis_server *server = call->server;
    size_t max = call->method->request_bytes_max;
    if (bytes > max) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "message of %zu bytes to '%s' is larger than the limit of %zu "
                                 "bytes: a retry is of no use",
                                 bytes, call->method->method->path, max);
    }
    if (!chassis_server_reserve(server, bytes)) {
        return chassis_error_set(
            err, CHASSIS_RESOURCE_EXHAUSTED,
            "requests and answers in flight have reached the limit of %zu bytes "
            "of this server: try again later",
            server->options.call_bytes_max);
    }
    return 0;
}
