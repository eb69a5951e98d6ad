#include "handshakes.h"

#include <chassis/log.h>
#include <chassis/metrics.h>

#include <stdio.h>
#include <stdlib.h>

#include "auth/handshake.h"
#include "base/assert.h"
#include "fuse/control_plane/reach.h"

enum { TRYING_MAX = 8, STEP_MS = 10, RESTING_ROUNDS = 12 };
enum { ANSWER_STEPS = 300, ALERT_STEPS = 20 }; /* how long the server has for each */

static const char *const failures[CHASSIS_HANDSHAKE_STATES] = {
    [CHASSIS_HANDSHAKE_NO_TLS] = "has a TLS name, but answers without TLS",
    [CHASSIS_HANDSHAKE_OTHER_AUTHORITY] = "its certificate is of an authority that Fuse lacks",
    [CHASSIS_HANDSHAKE_OTHER_NAME] = "its certificate does not have its TLS name",
    [CHASSIS_HANDSHAKE_OUT_OF_DATE] = "its certificate has expired or is not valid yet",
    [CHASSIS_HANDSHAKE_INVALID] = "its certificate is not valid for a server",
    [CHASSIS_HANDSHAKE_REFUSED] =
        "refuses the handshake: it may not accept the proxy's certificate",
};

struct place {
    struct fuse_tree_node node;
    struct chassis_list link; /* in `queue` or `trying`, unless RESTING */
    enum { RESTING, QUEUED, TRYING } state;
    bool used;       /* since the last round */
    unsigned rounds; /* left to rest */
    unsigned steps;  /* left to wait, while TRYING */
    struct chassis_handshake *handshake;
    struct host_port ip;
    char tls_name[HOST_SIZE];
    char key[FUSE_REACH_KEY_SIZE];
};

/* ---- trying ---- */

static void record(struct fuse_handshakes *h, const struct place *place, const char *failure)
{
    const char *before = fuse_model_tls_failure(h->options.model, place->key);
    chassis_gauge_add(h->failing, (failure != NULL) - (before != NULL));
    if (failure != NULL && failure != before) {
        chassis_log_warn(h->log, "proxies cannot speak TLS to a target",
                         chassis_f_str("target", place->key), chassis_f_str("why", failure));
    }
    fuse_model_put_tls_failure(h->options.model, place->key, failure);
}

static void step(struct fuse_handshakes *h, struct place *place)
{
    enum chassis_handshake_state state = chassis_handshake_step(place->handshake);
    bool verified = state == CHASSIS_HANDSHAKE_VERIFIED;
    if (verified && place->steps > ALERT_STEPS) {
        place->steps = ALERT_STEPS;
    }
    if ((verified || state == CHASSIS_HANDSHAKE_UNDER_WAY) && --place->steps != 0) {
        return;
    }
    bool accepted = verified || state == CHASSIS_HANDSHAKE_ACCEPTED;
    if (accepted || failures[state] != NULL) { /* silence says nothing about certificates */
        record(h, place, failures[state]);
    }
    chassis_handshake_free(place->handshake);
    chassis_list_remove(&place->link);
    place->state = RESTING;
    place->rounds = accepted ? RESTING_ROUNDS : 1;
    h->n_trying--;
}

static void on_step(struct chassis_timer *timer)
{
    struct fuse_handshakes *h = chassis_container_of(timer, struct fuse_handshakes, step);
    while (h->n_trying < TRYING_MAX && !chassis_list_empty(&h->queue)) {
        struct place *place = chassis_list_entry(h->queue.next, struct place, link);
        chassis_list_remove(&place->link);
        chassis_list_append(&h->trying, &place->link);
        place->state = TRYING;
        place->steps = ANSWER_STEPS;
        place->handshake = chassis_handshake_start(h->client, &place->ip, place->tls_name);
        h->n_trying++;
    }
    chassis_list_foreach_safe (it, &h->trying) {
        step(h, chassis_list_entry(it, struct place, link));
    }
    if (h->n_trying != 0 || !chassis_list_empty(&h->queue)) {
        chassis_post_after(h->options.loop, timer, STEP_MS * CHASSIS_NS_PER_MS);
    }
}

static void enqueue(struct fuse_handshakes *h, struct place *place)
{
    if (place->state != RESTING) {
        return;
    }
    if (h->n_trying == 0 && chassis_list_empty(&h->queue)) {
        chassis_post_after(h->options.loop, &h->step, 0);
    }
    place->state = QUEUED;
    chassis_list_append(&h->queue, &place->link);
}

/* ---- places in use ---- */

static void use(struct fuse_handshakes *h, struct fuse_reach reach)
{
    char key[FUSE_REACH_KEY_SIZE];
    if (h->client == NULL || reach.obstacle != NULL || reach.tls_name[0] == '\0') {
        return;
    }
    struct fuse_tree_node *node = fuse_tree_find(&h->places, fuse_reach_key(&reach, key));
    struct place *place = node != NULL ? fuse_tree_entry(node, struct place, node)
                                       : chassis_base_zalloc(sizeof *place);
    if (node == NULL) {
        place->ip = reach.ip;
        snprintf(place->tls_name, sizeof place->tls_name, "%s", reach.tls_name);
        place->node.key = memcpy(place->key, key, sizeof key);
        fuse_tree_put(&h->places, &place->node);
    }
    place->used = true;
    if (node == NULL || h->again) {
        enqueue(h, place);
    }
}

static void use_instance(struct fuse_handshakes *h, const struct fuse_instance *instance)
{
    if (instance->state == FUSE_INSTANCE_USABLE && instance->tls_name[0] != '\0') {
        use(h, fuse_reach_instance(h->options.model, instance, true));
        use(h, fuse_reach_instance(h->options.model, instance, false));
    }
}

static bool use_service(const struct fuse_service *service, void *data)
{
    for (unsigned i = 0; i < service->n_instances && service->n_targets != 0; i++) {
        use_instance(data, service->instances[i]);
    }
    return true;
}

static bool use_route(const struct fuse_entry *entry, void *data)
{
    struct fuse_handshakes *h = data;
    const struct fuse_target *to;
    for (unsigned i = 0; (to = fuse_route_destination(entry->route, i)) != NULL; i++) {
        if (to->tls_name[0] != '\0') {
            use(h, fuse_reach_target(h->options.model, to));
        }
    }
    return true;
}

static void on_model_changed(void *data, const struct fuse_change *change)
{
    struct fuse_handshakes *h = data;
    h->again = change->tls_changed || change->after != NULL;
    if (change->instance != NULL && change->service->n_targets != 0) {
        use_instance(h, change->instance);
    } else if (change->after != NULL) {
        use_route(change->after, h);
    }
    h->again = false;
}

static void on_round(struct chassis_timer *timer)
{
    struct fuse_handshakes *h = chassis_container_of(timer, struct fuse_handshakes, round);
    if (h->client != NULL) {
        fuse_model_each_service(h->options.model, use_service, h);
        fuse_model_each_route(h->options.model, use_route, h);
    }
    struct fuse_tree_node **nodes = fuse_tree_nodes(&h->places);
    for (struct fuse_tree_node **node = nodes; *node != NULL; node++) {
        struct place *place = fuse_tree_entry(*node, struct place, node);
        if (place->state == RESTING && !place->used) {
            record(h, place, NULL);
            fuse_tree_remove(&h->places, *node);
            free(place);
            continue;
        }
        if (place->state == RESTING && --place->rounds == 0) {
            enqueue(h, place);
        }
        place->used = false;
    }
    free(nodes);
    chassis_post_after(h->options.loop, timer, h->options.interval_ms * CHASSIS_NS_PER_MS);
}

/* ---- lifecycle ---- */

void fuse_handshakes_start(struct fuse_handshakes *h, const struct fuse_handshakes_options *options)
{
    *h = (struct fuse_handshakes){.options = *options, .round.run = on_round, .step.run = on_step};
    h->log = chassis_log_module("fuse.handshakes");
    h->failing = chassis_gauge("fuse_handshakes_failing",
                               "Addresses of targets whose last TLS handshake failed.", NULL, 0);
    chassis_list_init(&h->queue);
    chassis_list_init(&h->trying);
    fuse_model_listen(options->model, &(struct fuse_model_listener){on_model_changed, h});
    fuse_handshakes_renew(h);
    on_round(&h->round);
}

void fuse_handshakes_renew(struct fuse_handshakes *h)
{
    const struct fuse_upstream *files = h->options.upstream;
    struct chassis_handshake_client *client =
        !h->stopped && files->ca.len != 0
            ? chassis_handshake_client_new(files->ca, files->certificate, files->key)
            : NULL;
    if (client == NULL) {
        return;
    }
    chassis_handshake_client_free(h->client);
    h->client = client;
    struct fuse_tree_walk walk;
    fuse_tree_walk_begin(&walk, &h->places);
    for (struct fuse_tree_node *node; (node = fuse_tree_walk_next(&walk)) != NULL;) {
        enqueue(h, fuse_tree_entry(node, struct place, node));
    }
}

void fuse_handshakes_stop(struct fuse_handshakes *h)
{
    chassis_cancel(h->options.loop, &h->round);
    chassis_cancel(h->options.loop, &h->step);
    for (struct fuse_tree_node *node; (node = fuse_tree_pop(&h->places)) != NULL;) {
        struct place *place = fuse_tree_entry(node, struct place, node);
        if (place->state == TRYING) {
            chassis_handshake_free(place->handshake);
        }
        free(place);
    }
    chassis_handshake_client_free(h->client);
    h->client = NULL;
    h->stopped = true;
}
