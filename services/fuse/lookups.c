#include "lookups.h"

#include <chassis/log.h>
#include <chassis/metrics.h>

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/list.h"
#include "fuse/control_plane/filters.h"
#include "fuse/control_plane/reach.h"
#include "fuse/control_plane/tree.h"
#include "net/resolver.h"

enum { CALLS_MAX = 64, PENDING_MS = 2000 };

struct name {
    struct fuse_tree_node node;
    struct chassis_list link; /* in the queue, while QUEUED */
    enum { RESTING, QUEUED, CALLING } state;
    struct fuse_lookups *lookups;
    struct net_lookup *call; /* while CALLING */
    bool answered;           /* at least once */
    bool used;               /* since the last round */
    char host[];
};

struct fuse_lookups {
    struct fuse_lookups_options options;
    const struct fuse_snapshot *snapshot;
    struct chassis_logger *log;
    struct fuse_tree names;
    struct chassis_list queue;
    struct chassis_timer round, patience;
    unsigned n_unanswered, n_calls;
    bool pending;
    struct chassis_gauge *failing;
};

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

/* The address in use while it is among the answers, else the first of IPv4, else the first. */
static struct host_port choose(const struct net_answer *answer, const char *in_use)
{
    struct host_port best = {0};
    int best_rank = 0;
    for (size_t i = 0; i < answer->n; i++) {
        const struct sockaddr *a = &answer->list[i].any;
        struct host_port at = host_port_of_socket(a);
        int rank = strcmp(at.host, in_use) == 0 ? 3 : a->sa_family == AF_INET ? 2 : 1;
        if (rank > best_rank) {
            best = at;
            best_rank = rank;
        }
    }
    return best;
}

static struct fuse_host_address address_after(const struct net_answer *answer, const char *in_use)
{
    struct fuse_host_address address = {0};
    switch (answer->outcome) {
    case NET_FOUND:
        snprintf(address.ip, sizeof address.ip, "%.45s", choose(answer, in_use).host);
        break;
    case NET_NO_SUCH_NAME:
        address.failure = "its name does not resolve";
        break;
    case NET_LOOKUP_FAILED:
        snprintf(address.ip, sizeof address.ip, "%s", in_use);
        address.failure = "its name does not resolve: the look-up failed";
        break;
    }
    return address;
}

static void on_answer(void *data, const struct net_answer *answer)
{
    struct name *name = data;
    struct fuse_lookups *l = name->lookups;
    const struct fuse_host_address *known = fuse_model_address(l->options.model, name->host);
    struct fuse_host_address address = address_after(answer, known != NULL ? known->ip : "");
    name->call = NULL;
    l->n_calls--;
    record(l, name->host, &address);
    name->state = RESTING;
    l->n_unanswered -= !name->answered;
    name->answered = true;
    if (l->n_unanswered == 0) {
        settle(l);
    }
    start_calls(l);
}

static void start_calls(struct fuse_lookups *l)
{
    while (l->n_calls < CALLS_MAX && !chassis_list_empty(&l->queue)) {
        struct name *name = chassis_list_entry(l->queue.next, struct name, link);
        struct host_port wanted = {0};
        snprintf(wanted.host, sizeof wanted.host, "%s", name->host);
        chassis_list_remove(&name->link);
        name->state = CALLING;
        name->call = net_lookup_start(l->options.loop, &wanted, on_answer, name);
        l->n_calls++;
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
    name->lookups = l;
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

static void use_instance(struct fuse_lookups *l, const struct fuse_instance *instance)
{
    for (int http2 = 0; http2 < 2; http2++) {
        struct host_port at;
        if (host_port_parse(fuse_instance_address(instance, http2), &at)) {
            use_host(l, at.host);
        }
    }
}

static bool use_service(const struct fuse_service *service, void *data)
{
    for (unsigned i = 0; i < service->n_instances; i++) {
        use_instance(data, service->instances[i]);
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
    if (change->instance != NULL) {
        use_instance(data, change->instance);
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
        struct name *name = fuse_tree_entry(node, struct name, node);
        net_lookup_cancel(name->call);
        free(name);
    }
    free(l);
}
