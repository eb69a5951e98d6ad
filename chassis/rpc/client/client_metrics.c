#include "rpc/client/client_metrics.h"

#include "base/assert.h"
#include "os/os.h"
#include "rpc/client/client_impl.h"

enum { TARGETS_MAX = 64, IDLE_MS = 60000 };

enum endpoint_state { USED, EJECTED, LEAVING, FORMER, STATES };

struct endpoint_gauge {
    struct rpc_target *target;
    enum endpoint_state state;
};

struct rpc_target {
    char *name;
    struct chassis_list clients; /* guarded by the lock of `all` */
    bool has_gauges;             /* this too */
    struct endpoint_gauge gauges[STATES];
    struct chassis_counter *_Atomic attempts[RPC_HEDGE + 1];
    struct chassis_counter *_Atomic failed_fast[RPC_THROTTLED + 1];
};

/* Locks are taken in this order: the registry of metrics, this one, a client's. */
static struct {
    pthread_mutex_t lock;
    struct rpc_target *targets[TARGETS_MAX + 1];
    unsigned n;
} all = {.lock = PTHREAD_MUTEX_INITIALIZER};

struct rpc_target *rpc_target(const char *name)
{
    unsigned i = 0;
    pthread_mutex_lock(&all.lock);
    while (i < MIN(all.n, TARGETS_MAX) && strcmp(all.targets[i]->name, name) != 0) {
        i++;
    }
    if (i == all.n) {
        all.targets[all.n++] = chassis_base_zalloc(sizeof *all.targets[i]);
        all.targets[i]->name = chassis_base_strdup(i < TARGETS_MAX ? name : "other");
        chassis_list_init(&all.targets[i]->clients);
    }
    struct rpc_target *target = all.targets[i];
    pthread_mutex_unlock(&all.lock);
    return target;
}

/* ---- endpoints ---- */

/* Only a call closes a breaker, so that of an idle client counts for a while only. */
static enum endpoint_state state_of(const struct rpc_ejection *e, uint64_t now_ns)
{
    bool open =
        e->breaker != RPC_BREAKER_CLOSED && now_ns < e->open_until_ns + IDLE_MS * CHASSIS_NS_PER_MS;
    return now_ns < e->leaving_until_ns             ? LEAVING
           : rpc_ejection_is_out(e, now_ns) || open ? EJECTED
                                                    : USED;
}

/* Not every client of a target watches its cluster, so the word of one counts for all. Each address
 * is followed by a NUL. */
static void list_former(const struct rpc_target *target, struct chassis_buf *out)
{
    chassis_list_foreach (it, &target->clients) {
        struct chassis_client *client = chassis_list_entry(it, struct chassis_client, of_target);
        pthread_mutex_lock(&client->lock);
        for (size_t i = 0; i < client->balancer.n; i++) {
            const struct rpc_endpoint *e = client->balancer.endpoints[i];
            if (e->former) {
                chassis_buf_append(out, e->address, strlen(e->address) + 1);
            }
        }
        pthread_mutex_unlock(&client->lock);
    }
}

static bool is_listed(const struct chassis_buf *list, const char *address)
{
    size_t at = 0;
    while (at < list->len && strcmp((const char *)list->data + at, address) != 0) {
        at += strlen((const char *)list->data + at) + 1;
    }
    return at < list->len;
}

static int64_t count_endpoints(void *data)
{
    const struct endpoint_gauge *gauge = data;
    uint64_t now_ns = chassis_os_monotonic_ns();
    struct chassis_buf former = {0};
    int64_t n = 0;
    pthread_mutex_lock(&all.lock);
    list_former(gauge->target, &former);
    chassis_list_foreach (it, &gauge->target->clients) {
        struct chassis_client *client = chassis_list_entry(it, struct chassis_client, of_target);
        pthread_mutex_lock(&client->lock);
        for (size_t i = 0; i < client->balancer.n; i++) {
            const struct rpc_endpoint *e = client->balancer.endpoints[i];
            n += (is_listed(&former, e->address) ? FORMER : state_of(&e->ejection, now_ns)) ==
                 gauge->state;
        }
        pthread_mutex_unlock(&client->lock);
    }
    pthread_mutex_unlock(&all.lock);
    chassis_buf_fini(&former);
    return n;
}

static struct rpc_endpoint_info describe(const struct chassis_client *client,
                                         const struct rpc_endpoint *endpoint, uint64_t now_ns)
{
    const struct rpc_ejection *e = &endpoint->ejection;
    uint64_t until_ns = MAX(rpc_ejection_absent_until_ns(e), e->open_until_ns);
    return (struct rpc_endpoint_info){
        .target = client->name,
        .address = endpoint->address,
        .latency_ns = (uint64_t)endpoint->cost.latency_ns,
        .under_way = endpoint->cost.under_way,
        .why_out = !rpc_ejection_is_out(e, now_ns)    ? NULL
                   : now_ns < e->leaving_until_ns     ? "it is shutting down"
                   : now_ns < e->unreachable_until_ns ? "it cannot be reached"
                   : now_ns < e->silent_until_ns      ? "it is silent"
                                                      : "more than half of its calls failed",
        .out_for_ns = MAX(until_ns, now_ns) - now_ns,
    };
}

void rpc_targets_each_endpoint(void (*each)(const struct rpc_endpoint_info *endpoint, void *data),
                               void *data)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    pthread_mutex_lock(&all.lock);
    for (unsigned t = 0; t < all.n; t++) {
        chassis_list_foreach (it, &all.targets[t]->clients) {
            struct chassis_client *client =
                chassis_list_entry(it, struct chassis_client, of_target);
            pthread_mutex_lock(&client->lock);
            for (size_t i = 0; i < client->balancer.n; i++) {
                struct rpc_endpoint_info info =
                    describe(client, client->balancer.endpoints[i], now_ns);
                each(&info, data);
            }
            pthread_mutex_unlock(&client->lock);
        }
    }
    pthread_mutex_unlock(&all.lock);
}

const char *rpc_target_name(const struct rpc_target *target)
{
    return target->name;
}

void rpc_target_add_client(struct rpc_target *target, struct chassis_client *client)
{
    static const char *const names[] = {"used", "ejected", "leaving", "former"};
    pthread_mutex_lock(&all.lock);
    chassis_list_append(&target->clients, &client->of_target);
    bool first = !target->has_gauges;
    target->has_gauges = true;
    pthread_mutex_unlock(&all.lock);
    for (enum endpoint_state state = USED; first && state < STATES; state++) {
        const struct chassis_label labels[] = {{"target", target->name}, {"state", names[state]}};
        target->gauges[state] = (struct endpoint_gauge){target, state};
        chassis_gauge_fn("draft_rpc_client_endpoints",
                         "Instances of a target, summed over its clients in this process.", labels,
                         2, count_endpoints, &target->gauges[state]);
    }
}

void rpc_target_remove_client(struct chassis_client *client)
{
    pthread_mutex_lock(&all.lock);
    chassis_list_remove(&client->of_target);
    pthread_mutex_unlock(&all.lock);
}

/* ---- calls ---- */

/* The same name and labels give the same counter, so a race is harmless. */
static void count(const struct rpc_target *target, struct chassis_counter *_Atomic *kept,
                  const char *name, const char *help, struct chassis_label label)
{
    struct chassis_counter *counter = atomic_load_explicit(kept, memory_order_acquire);
    if (counter == NULL) {
        const struct chassis_label labels[] = {{"target", target->name}, label};
        counter = chassis_counter(name, help, labels, 2);
        atomic_store_explicit(kept, counter, memory_order_release);
    }
    chassis_counter_add(counter, 1);
}

void rpc_target_count_attempt(struct rpc_target *target, enum rpc_attempt_kind kind)
{
    static const char *const names[] = {"first", "retry", "hedge"};
    count(target, &target->attempts[kind], "draft_rpc_client_attempts_total",
          "Attempts of calls made.", (struct chassis_label){"kind", names[kind]});
}

void rpc_target_count_failed_fast(struct rpc_target *target, enum rpc_failed_fast why)
{
    static const char *const names[] = {"budget", "throttled"};
    count(target, &target->failed_fast[why], "draft_rpc_client_failed_fast_total",
          "Calls that were not retried for lack of budget, or not sent because of overload.",
          (struct chassis_label){"why", names[why]});
}

struct chassis_histogram *rpc_target_seconds(const struct rpc_target *target, const char *method)
{
    const struct chassis_label labels[] = {{"target", target->name}, {"method", method}};
    return chassis_histogram("draft_rpc_client_seconds",
                             "Duration of unary calls made, with all their attempts.", NULL, 0,
                             labels, 2);
}
