/* The resolver of "draft:///name": one informer for each name, shared by all its users.
 * A new list replaces the endpoints only when it is complete. */
#include "base/array.h"
#include "platform/informer.h"
#include "platform/registry_impl.h"

enum { PROCESSES_MAX = 4096 };

struct process {
    char pid[64];
    char address[HOST_SIZE];
    char server_name[HOST_SIZE];
    bool foreign;
};

/* Usable processes in the order of their pids, so that equal sets give equal lists. */
struct process_set {
    struct process *items;
    size_t n, cap;
};

struct watch {
    struct chassis_list link;
    struct chassis_registry *registry;
    char name[256], why[256];
    struct chassis_list users; /* struct chassis_resolution */
    struct informer informer;
    unsigned node;
    struct process_set current, listed;
};

struct chassis_resolution {
    struct chassis_list link;
    struct chassis_registry *registry;
    struct watch *watch;
    char name[256];
    chassis_endpoints_cb update; /* NULL after the stop; guarded by the mutex */
    void *data;
};

static void set_remove(struct process_set *set, const char *pid)
{
    for (size_t i = 0; i < set->n; i++) {
        if (strcmp(set->items[i].pid, pid) == 0) {
            memmove(&set->items[i], &set->items[i + 1], (set->n - i - 1) * sizeof *set->items);
            set->n--;
            return;
        }
    }
}

static void set_put(struct process_set *set, const char *pid,
                    const struct chassis_endpoint *endpoint)
{
    set_remove(set, pid);
    if (set->n == PROCESSES_MAX) {
        return; /* more than one client can use */
    }
    set->items = array_grow(set->items, &set->cap, set->n + 1, sizeof *set->items);
    size_t at = set->n;
    while (at > 0 && strcmp(set->items[at - 1].pid, pid) > 0) {
        at--;
    }
    memmove(&set->items[at + 1], &set->items[at], (set->n - at) * sizeof *set->items);
    snprintf(set->items[at].pid, sizeof set->items[at].pid, "%s", pid);
    snprintf(set->items[at].address, sizeof set->items[at].address, "%s", endpoint->address);
    snprintf(set->items[at].server_name, sizeof set->items[at].server_name, "%s",
             endpoint->server_name);
    set->items[at].foreign = endpoint->foreign;
    set->n++;
}

static void notify(struct watch *w, struct chassis_resolution *user)
{
    struct chassis_endpoint *endpoints =
        chassis_base_zalloc((w->current.n + 1) * sizeof *endpoints);
    for (size_t i = 0; i < w->current.n; i++) {
        endpoints[i].address = w->current.items[i].address;
        endpoints[i].server_name = w->current.items[i].server_name;
        endpoints[i].foreign = w->current.items[i].foreign;
    }
    pthread_mutex_lock(&w->registry->mutex); /* no update runs after its stop has returned */
    if (user->update != NULL) {
        user->update(endpoints, w->current.n, w->current.n == 0 ? w->why : "", user->data);
    }
    pthread_mutex_unlock(&w->registry->mutex);
    free(endpoints);
}

static void notify_all(struct watch *w)
{
    chassis_list_foreach (it, &w->users) {
        notify(w, chassis_list_entry(it, struct chassis_resolution, link));
    }
}

/* An empty address removes the process. */
static void change(struct watch *w, const char *pid, const struct chassis_endpoint *endpoint)
{
    struct process_set *set = w->informer.state == INFORMER_LISTING ? &w->listed : &w->current;
    if (endpoint->address[0] != '\0') {
        set_put(set, pid, endpoint);
    } else {
        set_remove(set, pid);
    }
    if (set == &w->current) {
        notify_all(w);
    }
}

static void on_begin(void *data)
{
    ((struct watch *)data)->listed.n = 0;
}

static void on_process(void *data, const SD(Process) * p)
{
    bool usable = p->running_state == SD_RUNNING(PROCESS_RUNNING) &&
                  p->health_state == SD_HEALTH(PROCESS_HEALTHY);
    char address[HOST_SIZE];
    bool tls = false, chassis = false;
    for (size_t i = 0; i < p->n_metadata && p->ip_address[0] != '\0'; i++) {
        tls = tls || strcmp(p->metadata[i]->key, "draft.tls_name") == 0;
        chassis = chassis || strcmp(p->metadata[i]->key, "draft.rpc_services") == 0;
    }
    snprintf(address, sizeof address, "%s%s", tls ? "https://" : "", p->ip_address);
    change(data, p->pid,
           &(struct chassis_endpoint){.address = usable ? address : "",
                                      .server_name = registry_server_name(p),
                                      .foreign = !chassis});
}

static void on_deleted(void *data, const char *pid, uint64_t revision)
{
    change(data, pid, &(struct chassis_endpoint){.address = ""});
}

static void on_end(void *data, uint64_t revision)
{
    struct watch *w = data;
    free(w->current.items);
    w->current = w->listed;
    w->listed = (struct process_set){0};
    snprintf(w->why, sizeof w->why, "no healthy process of '%.200s' is registered", w->name);
    notify_all(w);
}

static bool choose_node(void *data, struct session *session)
{
    struct watch *w = data;
    return nodes_connect(w->registry, &w->node, session);
}

static void on_lost(void *data, const char *why)
{
    struct watch *w = data;
    w->node = nodes_next(w->registry, w->node);
    if (!w->informer.synced) {
        snprintf(w->why, sizeof w->why, "the registry cannot be asked for '%.90s': %.120s", w->name,
                 why);
        notify_all(w);
    }
}

static struct watch *find_or_start_watch(struct chassis_registry *r, const char *name)
{
    static const struct informer_ops ops = {.begin = on_begin,
                                            .put_process = on_process,
                                            .deleted = on_deleted,
                                            .end = on_end,
                                            .choose_node = choose_node,
                                            .lost = on_lost};
    chassis_list_foreach (it, &r->watches) {
        struct watch *w = chassis_list_entry(it, struct watch, link);
        if (strcmp(w->name, name) == 0) {
            return w;
        }
    }
    struct watch *w = chassis_base_zalloc(sizeof *w);
    struct informer_options options = {
        .executor = r->loop, .log = r->log, .name = w->name, .ops = &ops, .data = w};
    w->registry = r;
    w->node = r->member.node;
    snprintf(w->name, sizeof w->name, "%s", name);
    chassis_list_init(&w->users);
    chassis_list_append(&r->watches, &w->link);
    informer_start(&w->informer, &options);
    return w;
}

static void watch_free(struct watch *w)
{
    informer_stop(&w->informer);
    chassis_list_remove(&w->link);
    free(w->current.items);
    free(w->listed.items);
    free(w);
}

static void start_on_loop(void *data)
{
    struct chassis_resolution *user = data;
    user->watch = find_or_start_watch(user->registry, user->name);
    chassis_list_append(&user->watch->users, &user->link);
    if (user->watch->informer.synced) {
        notify(user->watch, user);
    }
}

static void stop_on_loop(void *data)
{
    struct chassis_resolution *user = data;
    chassis_list_remove(&user->link);
    if (chassis_list_empty(&user->watch->users)) {
        watch_free(user->watch);
    }
    free(user);
}

static int start(struct chassis_resolver *resolver, const char *name, chassis_endpoints_cb update,
                 void *data, struct chassis_resolution **ret_resolution, struct chassis_error *err)
{
    struct chassis_registry *r = chassis_container_of(resolver, struct chassis_registry, resolver);
    size_t len = strlen(name);
    if (len == 0 || len > 255) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "resolve '%.64s': a service name has 1 to 255 bytes", name);
    }
    struct chassis_resolution *user = chassis_base_alloc(sizeof *user);
    *user = (struct chassis_resolution){.registry = r, .update = update, .data = data};
    memcpy(user->name, name, len + 1);
    *ret_resolution = user;
    chassis_os_post_call(r->loop, start_on_loop, user);
    return 0;
}

static void stop(struct chassis_resolver *resolver, struct chassis_resolution *user)
{
    pthread_mutex_lock(&user->registry->mutex);
    user->update = NULL;
    pthread_mutex_unlock(&user->registry->mutex);
    chassis_os_post_call(user->registry->loop, stop_on_loop, user);
}

void resolver_init(struct chassis_registry *r)
{
    r->resolver = (struct chassis_resolver){start, stop};
    chassis_list_init(&r->watches);
}

void resolver_fini(struct chassis_registry *r)
{
    chassis_list_foreach_safe (it, &r->watches) {
        watch_free(chassis_list_entry(it, struct watch, link));
    }
}
