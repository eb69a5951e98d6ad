/* Lists open calls for the requests page, and warns of calls that do not end. */
#include <string.h>

#include "os/os.h"
#include "rpc/server_impl.h"

enum { NAMED_MAX = 16 }; /* warnings per pass */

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
    uint64_t now_ns, age_ns;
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

/* Streams count as late only at shutdown (age 0). */
static bool is_late(const struct chassis_call *call, uint64_t age_ns)
{
    bool all = age_ns == 0;
    return !atomic_load(&call->ended) && call->method->access != CHASSIS_ACCESS_PEER &&
           (all ||
            (!call->named && !call->long_poll && call->method->method->kind == CHASSIS_UNARY));
}

static bool add_if_late(struct chassis_call *call, void *data)
{
    struct search *s = data;
    if (s->n == s->max || s->now_ns < call->started_ns + s->age_ns) {
        return false; /* those after it are younger */
    }
    if (is_late(call, s->age_ns)) {
        call->named = true;
        add(s, call);
    }
    return true;
}

void rpc_open_calls_name(struct chassis_server *server, uint64_t age_ns, const char *what)
{
    struct chassis_open_call late[NAMED_MAX];
    struct search search = {chassis_os_monotonic_ns(), age_ns, late, .max = NAMED_MAX};
    rpc_pool_scan(server, add_if_late, &search);
    for (size_t i = 0; i < search.n; i++) {
        chassis_log_warn(server->log, what, chassis_f_str("method", late[i].path),
                         chassis_f_str("transport", late[i].transport),
                         chassis_f_f64("seconds", (double)late[i].age_ns / 1e9));
    }
}

void chassis_server_name_late_calls(struct chassis_server *server, uint64_t age_ms)
{
    rpc_open_calls_name(server, age_ms * CHASSIS_NS_PER_MS,
                        "a call is not answered: its handler has to end it, now or later");
}
