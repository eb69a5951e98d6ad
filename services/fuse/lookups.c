#include "lookups.h"

#include <chassis/log.h>
#include <chassis/metrics.h>

#include <netdb.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/list.h"
#include "fuse/control_plane/filters.h"
#include "fuse/control_plane/reach.h"
#include "fuse/control_plane/tree.h"

enum { CALLS_MAX = 64, PENDING_MS = 2000 };

struct name {
    struct fuse_tree_node node;
    struct chassis_list link; /* in the queue, while QUEUED */
    enum { RESTING, QUEUED, CALLING } state;
    bool answered; /* at least once */
    bool used;     /* since the last round */
    char host[];
};

struct fuse_lookups {
    struct fuse_lookups_options options;
    const struct fuse_snapshot *snapshot;
    struct chassis_logger *log;
    struct fuse_tree names;
    struct chassis_list queue;
    struct chassis_timer round, patience;
    unsigned n_unanswered;
    bool pending;
    struct chassis_gauge *failing;
    pthread_mutex_t mutex; /* guards the fields below */
    unsigned n_calls;
    bool stopped;
};

struct call {
    struct chassis_task task;
    struct fuse_lookups *lookups;
    int code;                                           /* of getaddrinfo */
    char ip[sizeof((struct fuse_host_address *)0)->ip]; /* in: the present one */
    char host[HOST_SIZE];
};

/* ---- one call ---- */

static void destroy(struct fuse_lookups *l)
{
    pthread_mutex_destroy(&l->mutex);
    free(l);
}

/* False if the look-ups were stopped. They may be freed then. */
static bool end_call(struct fuse_lookups *l)
{
    pthread_mutex_lock(&l->mutex);
    bool stopped = l->stopped, last = --l->n_calls == 0;
    pthread_mutex_unlock(&l->mutex);
    if (stopped && last) {
        destroy(l);
    }
    return !stopped;
}

static void choose(const struct addrinfo *list, struct call *call)
{
    struct host_port best = {0};
    int best_rank = 0;
    for (const struct addrinfo *a = list; a != NULL; a = a->ai_next) {
        struct host_port at = host_port_of_socket(a->ai_addr);
        int rank = strcmp(at.host, call->ip) == 0 ? 3 : a->ai_family == AF_INET ? 2 : 1;
        if (at.host[0] != '\0' && rank > best_rank) {
            best = at;
            best_rank = rank;
        }
    }
    call->code = best_rank != 0 ? 0 : EAI_NONAME;
    snprintf(call->ip, sizeof call->ip, "%.45s", best.host);
}

static void *run_call(void *data)
{
    struct call *call = data;
    struct fuse_lookups *l = call->lookups;
    struct addrinfo *list = NULL, hints = {.ai_socktype = SOCK_STREAM};
    call->code = getaddrinfo(call->host, NULL, &hints, &list);
    if (call->code == 0) {
        choose(list, call);
        freeaddrinfo(list);
    }
    pthread_mutex_lock(&l->mutex);
    bool stopped = l->stopped;
    if (!stopped) {
        chassis_post(l->options.loop, &call->task);
    }
    pthread_mutex_unlock(&l->mutex);
    if (stopped) {
        free(call);
        end_call(l);
    }
    return NULL;
}

/* ---- answers ---- */

static void start_calls(struct fuse_lookups *l);

static void settle(struct fuse_lookups *l)
{
    if (l->pending) {
        l->pending = false;
        chassis_cancel(l->options.loop, &l->patience);
        l->options.settled(l->options.data);
    }
}

static void on_patience(struct chassis_timer *timer)
{
    settle(chassis_container_of(timer, struct fuse_lookups, patience));
}

static void record(struct fuse_lookups *l, const char *host, const struct fuse_host_address *now)
{
    const struct fuse_host_address *before = fuse_model_address(l->options.model, host);
    bool failed = before != NULL && before->failure != NULL;
    bool fails = now != NULL && now->failure != NULL;
    chassis_gauge_add(l->failing, (int)fails - (int)failed);
    if (fails && !failed) {
        chassis_log_warn(l->log, "a target cannot be looked up", chassis_f_str("host", host),
                         chassis_f_str("why", now->failure), chassis_f_str("kept", now->ip));
    }
    bool moved = fuse_model_put_address(l->options.model, host, now);
    if (now != NULL && !fails && (moved || failed)) {
        chassis_log_info(l->log, "a target was looked up", chassis_f_str("host", host),
                         chassis_f_str("ip", now->ip));
    }
    if (moved) {
        l->options.moved(l->options.data);
    }
}

static void take_answer(struct fuse_lookups *l, const struct call *call)
{
    struct name *name = fuse_tree_entry(fuse_tree_find(&l->names, call->host), struct name, node);
    struct fuse_host_address address = {0};
    if (call->code == EAI_NONAME || call->code == EAI_NODATA) {
        address.failure = "its name does not resolve";
    } else {
        memcpy(address.ip, call->ip, sizeof address.ip);
        address.failure = call->code != 0 ? "its name does not resolve: the look-up failed" : NULL;
    }
    record(l, name->host, &address);
    name->state = RESTING;
    l->n_unanswered -= !name->answered;
    name->answered = true;
    if (l->n_unanswered == 0) {
        settle(l);
    }
}

static void on_answer(struct chassis_task *task)
{
    struct call *call = chassis_container_of(task, struct call, task);
    struct fuse_lookups *l = call->lookups;
    if (end_call(l)) {
        take_answer(l, call);
        start_calls(l);
    }
    free(call);
}

static void start_calls(struct fuse_lookups *l)
{
    while (l->n_calls < CALLS_MAX && !chassis_list_empty(&l->queue)) {
        struct name *name = chassis_list_entry(l->queue.next, struct name, link);
        const struct fuse_host_address *known = fuse_model_address(l->options.model, name->host);
        struct call *call = chassis_base_zalloc(sizeof *call);
        *call = (struct call){.task.run = on_answer, .lookups = l, .code = EAI_SYSTEM};
        snprintf(call->host, sizeof call->host, "%s", name->host);
        snprintf(call->ip, sizeof call->ip, "%s", known != NULL ? known->ip : "");
        chassis_list_remove(&name->link);
        name->state = CALLING;
        pthread_mutex_lock(&l->mutex);
        l->n_calls++;
        pthread_mutex_unlock(&l->mutex);
        pthread_t thread;
        if (pthread_create(&thread, NULL, run_call, call) == 0) {
            pthread_detach(thread);
        } else {
            chassis_post(l->options.loop, &call->task); /* counts as a failed look-up */
        }
    }
}

/* ---- names in use ---- */

static void use_host(struct fuse_lookups *l, const char *host)
{
    if (!fuse_reach_needs_lookup(host)) {
        return;
    }
    struct fuse_tree_node *node = fuse_tree_find(&l->names, host);
    if (node != NULL) {
        fuse_tree_entry(node, struct name, node)->used = true;
        return;
    }
    size_t size = strlen(host) + 1;
    struct name *name = chassis_base_zalloc(sizeof *name + size);
    name->node.key = memcpy(name->host, host, size);
    name->used = true;
    name->state = QUEUED;
    fuse_tree_put(&l->names, &name->node);
    chassis_list_prepend(&l->queue, &name->link); /* ahead of the repeated ones */
    l->n_unanswered++;
    if (!l->pending) {
        l->pending = true;
        chassis_post_after(l->options.loop, &l->patience, PENDING_MS * CHASSIS_NS_PER_MS);
    }
}

static bool use_service(const struct fuse_service *service, void *data)
{
    for (unsigned i = 0; i < 2 * service->n_instances; i++) {
        struct host_port at;
        if (host_port_parse(fuse_instance_address(service->instances[i / 2], i % 2 == 0), &at)) {
            use_host(data, at.host);
        }
    }
    return true;
}

static bool use_route(const struct fuse_entry *entry, void *data)
{
    struct fuse_lookups *l = data;
    const struct fuse_entry *versions[] = {
        entry,
        l->snapshot != NULL ? fuse_snapshot_replacement(l->snapshot, entry->route->name) : NULL};
    for (unsigned v = 0; v < 2 && versions[v] != NULL; v++) {
        for (unsigned i = 0; i < versions[v]->route->n_targets; i++) {
            use_host(l, versions[v]->route->targets[i].host);
        }
        if (versions[v]->route->filters->auth != NULL) {
            use_host(l, versions[v]->route->filters->auth->server.host);
        }
    }
    return true;
}

static void on_model_changed(void *data, const struct fuse_change *change)
{
    if (change->service != NULL && !change->service_vanished) {
        use_service(change->service, data);
    } else if (change->after != NULL) {
        use_route(change->after, data);
    }
    start_calls(data);
}

/* Asks for every name that is in use, and forgets the others. */
static void on_round(struct chassis_timer *timer)
{
    struct fuse_lookups *l = chassis_container_of(timer, struct fuse_lookups, round);
    fuse_model_each_service(l->options.model, use_service, l);
    fuse_model_each_route(l->options.model, use_route, l);
    struct fuse_tree_node **nodes = fuse_tree_nodes(&l->names);
    for (struct fuse_tree_node **node = nodes; *node != NULL; node++) {
        struct name *name = fuse_tree_entry(*node, struct name, node);
        if (name->state == RESTING && !name->used) {
            record(l, name->host, NULL);
            fuse_tree_remove(&l->names, *node);
            free(name);
            continue;
        }
        if (name->state == RESTING) {
            name->state = QUEUED;
            chassis_list_append(&l->queue, &name->link);
        }
        name->used = false;
    }
    free(nodes);
    start_calls(l);
    chassis_post_after(l->options.loop, timer, l->options.interval_ms * CHASSIS_NS_PER_MS);
}

/* ---- lifecycle ---- */

struct fuse_lookups *fuse_lookups_start(const struct fuse_lookups_options *options)
{
    struct fuse_lookups *l = chassis_base_zalloc(sizeof *l);
    l->options = *options;
    l->log = chassis_log_module("fuse.lookups");
    l->failing = chassis_gauge("fuse_lookups_failing",
                               "Host names of targets whose last look-up failed.", NULL, 0);
    l->round.run = on_round;
    l->patience.run = on_patience;
    chassis_list_init(&l->queue);
    pthread_mutex_init(&l->mutex, NULL);
    fuse_model_listen(options->model, &(struct fuse_model_listener){on_model_changed, l});
    on_round(&l->round);
    return l;
}

void fuse_lookups_follow(struct fuse_lookups *l, const struct fuse_snapshot *snapshot)
{
    l->snapshot = snapshot;
    fuse_model_each_route(l->options.model, use_route, l);
    start_calls(l);
}

bool fuse_lookups_pending(const struct fuse_lookups *l)
{
    return l->pending;
}

void fuse_lookups_stop(struct fuse_lookups *l)
{
    chassis_cancel(l->options.loop, &l->round);
    chassis_cancel(l->options.loop, &l->patience);
    for (struct fuse_tree_node *node; (node = fuse_tree_pop(&l->names)) != NULL;) {
        free(fuse_tree_entry(node, struct name, node));
    }
    pthread_mutex_lock(&l->mutex);
    l->stopped = true;
    bool idle = l->n_calls == 0;
    pthread_mutex_unlock(&l->mutex);
    if (idle) {
        destroy(l);
    }
}
