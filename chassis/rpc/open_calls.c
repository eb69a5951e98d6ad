/* Lists open calls for the requests page, and warns of calls that do not end. */
#include <string.h>

#include "base/array.h"
#include "os/blocked.h"
#include "os/os.h"
#include "rpc/server_impl.h"
#include "rpc/stack_log.h"

enum { NAMED_MAX = 16, STACKS_MS = 500 }; /* per pass: warnings, and the wait for their stacks */

static void describe(const struct chassis_call *call, uint64_t now_ns,
                     struct chassis_open_call *ret_open)
{
    *ret_open = (struct chassis_open_call){
        .path = call->method->method->path,
        .transport = call->ops->name,
        .age_ns = now_ns > call->started_ns ? now_ns - call->started_ns : 0,
        .messages_out = atomic_load_explicit(&call->messages_out, memory_order_relaxed),
    };
}

struct search {
    uint64_t now_ns;
    struct chassis_open_call *found; /* oldest first */
    size_t n, max;
};

/* False if the call is younger than all that there is room for. */
static bool add(struct search *s, const struct chassis_call *call)
{
    struct chassis_open_call open;
    describe(call, s->now_ns, &open);
    size_t at = s->n;
    while (at != 0 && s->found[at - 1].age_ns < open.age_ns) {
        at--;
    }
    if (at == s->max) {
        return false;
    }
    s->n += s->n < s->max;
    memmove(&s->found[at + 1], &s->found[at], (s->n - 1 - at) * sizeof open);
    s->found[at] = open;
    return true;
}

static bool add_if_open(struct chassis_call *call, void *search)
{
    return atomic_load(&call->ended) || add(search, call);
}

size_t chassis_server_open_calls(struct chassis_server *server, struct chassis_open_call *out,
                                 size_t max)
{
    struct search search = {.now_ns = chassis_os_monotonic_ns(), .found = out, .max = max};
    rpc_pool_scan(server, add_if_open, &search);
    return search.n;
}

/* A route counts as a stream. This one is still in its handler, as behind a lock, and has sent nothing. */
static bool is_stuck_route(const struct chassis_call *call)
{
    return call->method->method->request == NULL && call->deadline_ns != UINT64_MAX &&
           atomic_load_explicit(&call->thread, memory_order_relaxed) != 0 &&
           atomic_load_explicit(&call->messages_out, memory_order_relaxed) == 0;
}

/* Streams count as late only at shutdown (age 0). */
static bool is_late(const struct chassis_call *call, uint64_t age_ns)
{
    bool all = age_ns == 0;
    return !atomic_load(&call->ended) && call->method->access != CHASSIS_ACCESS_PEER &&
           (all || (!call->named && !call->long_poll &&
                    (call->method->method->kind == CHASSIS_UNARY || is_stuck_route(call))));
}

struct late_calls {
    uint64_t now_ns, age_ns;
    struct late_call {
        struct chassis_open_call open;
        char trace_id[33];
        pid_t thread;
    } items[NAMED_MAX];
    size_t n;
};

static bool add_if_late(struct chassis_call *call, void *data)
{
    struct late_calls *all = data;
    if (all->n == NAMED_MAX || all->now_ns < call->started_ns + all->age_ns) {
        return false; /* those after it are younger */
    }
    if (is_late(call, all->age_ns)) {
        struct late_call *late = &all->items[all->n++];
        call->named = true;
        describe(call, all->now_ns, &late->open);
        if (atomic_load(&call->has_trace)) {
            chassis_trace_id_text(&call->trace, late->trace_id);
        }
        late->thread = atomic_load_explicit(&call->thread, memory_order_relaxed);
    }
    return true;
}

void rpc_open_calls_name(struct chassis_server *server, uint64_t age_ns, const char *what)
{
    struct late_calls all = {.now_ns = chassis_os_monotonic_ns(), .age_ns = age_ns};
    unsigned budget_ms = STACKS_MS;
    rpc_pool_scan(server, add_if_late, &all);
    for (const struct late_call *late = all.items; late != all.items + all.n; late++) {
        const struct chassis_log_field fields[] = {
            chassis_f_str("method", late->open.path),
            chassis_f_str("transport", late->open.transport),
            chassis_f_f64("seconds", (double)late->open.age_ns / 1e9),
            chassis_f_str("trace_id", late->trace_id),
        };
        struct os_frames frames = {0};
        if (late->thread != 0) {
            os_blocked_take_frames(late->thread, &budget_ms, &frames);
        }
        rpc_log_with_stack(server->log, CHASSIS_LOG_WARN, what, fields, ARRAY_LEN(fields), &frames);
    }
}

void chassis_server_name_late_calls(struct chassis_server *server, uint64_t age_ms)
{
    rpc_open_calls_name(server, age_ms * CHASSIS_NS_PER_MS,
                        "a call is not answered: its handler has to end it, now or later");
}
