#include "draco/node/node.h"

#include <pthread.h>
#include <stdio.h>

#include "config/keys.h"
#include "draco/node/events.h"
#include "draco/node/metrics.h"
#include "draco/objects/objects.h"
#include "runtime/runtime.h"
#include "runtime/validate.h"

enum { BOOT_MS = 20, UPKEEP_MS = 1000, UPKEEPS_PER_TOKEN_SAMPLE = 10 };

#define KEYS(KEY)                                                                                  \
    KEY(public_url, STRING, "draco.public-url", NULL,                                              \
        "Base of the URLs in answers, for clients behind a proxy.")
CONFIG_KEYS(options, KEYS);

const char *draco_base_url(struct draco *d)
{
    struct chassis *c = d->replica.chassis;
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    pthread_mutex_lock(&lock);
    if (d->base_url[0] == '\0') {
        const char *tls = chassis_runtime_settings(c)->tls_certificate;
        snprintf(d->base_url, sizeof d->base_url, "%s://%s",
                 tls != NULL && tls[0] != '\0' ? "https" : "http", chassis_http_address(c));
    }
    pthread_mutex_unlock(&lock);
    return d->base_url;
}

/* --- upkeep --- */

static void on_announced(struct chassis_proposal *p)
{
    chassis_container_of(p, struct draco, announcement)->announced = p->status == 0;
    chassis_buf_fini(&p->result);
}

/* The listeners are open once a leader is known. */
static void on_upkeep(struct chassis_timer *timer)
{
    struct draco *d = chassis_container_of(timer, struct draco, upkeep);
    struct replica *r = &d->replica;
    struct chassis_consensus_status status;
    chassis_consensus_status(r->consensus, &status);
    if (!d->working) {
        d->working = true;
        draco_changes_notify(&d->changes);
        d->start_work(d);
    }
    if (!d->announced && status.leader_id != 0) {
        struct draco_address own = {chassis_view_str(draco_objects_node()),
                                    chassis_view_str(chassis_http_address(r->chassis))};
        d->announced = true;
        replica_propose(r->consensus, &d->announcement, &draco_address_layout, &own, r->loop,
                        on_announced);
    }
    draco_metrics_sample(&d->leader);
    if (d->upkeeps++ % UPKEEPS_PER_TOKEN_SAMPLE == 0) {
        draco_metrics_sample_tokens(r);
    }
    chassis_gauge_set(d->events_behind, (int64_t)draco_events_behind(r));
    chassis_post_after(r->loop, timer, (d->announced ? UPKEEP_MS : BOOT_MS) * CHASSIS_NS_PER_MS);
}

/* --- callbacks of the replica --- */

static void leadership(struct replica *replica, bool leader)
{
    struct draco *d = draco_of(replica);
    draco_leader_set(&d->leader, leader);
    chassis_post_after(replica->loop, &d->upkeep, 0);
}

static int ask(struct replica *replica, struct chassis_view question,
               struct chassis_buf *ret_answer)
{
    return draco_leader_answer(&draco_of(replica)->leader, question, ret_answer);
}

static void committed(struct replica *replica)
{
    draco_changes_notify(&draco_of(replica)->changes);
}

/* The gateway always waits for work. */
static bool watched(struct replica *replica)
{
    return true;
}

/* --- life --- */

static int set_public_url(struct draco *d, const char *url, struct chassis_error *err)
{
    size_t len = strlen(url), host = strncmp(url, "https://", 8) == 0  ? 8
                                     : strncmp(url, "http://", 7) == 0 ? 7
                                                                       : 0;
    while (len > 0 && url[len - 1] == '/') {
        len--;
    }
    if (host == 0 || len <= host || len >= sizeof d->base_url ||
        strpbrk(url, "?#@\"\\ \t\r\n") != NULL) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "draco.public-url must be like https://hub.example.com/draco, without user and query");
    }
    d->public_url = memcpy(d->base_url, url, len);
    return 0;
}

static int configure(struct chassis *c, void *data, struct chassis_error *err)
{
    return options.public_url != NULL && options.public_url[0] != '\0'
               ? set_public_url(data, options.public_url, err)
               : 0;
}

static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    struct draco *d = data;
    d->upkeep.run = on_upkeep;
    d->events_behind =
        chassis_gauge("draco_events_behind", "Events not yet published; on the leader.", NULL, 0);
    draco_index_init(&d->taker_groups);
    draco_leader_init(&d->leader, &d->replica);
    draco_changes_init(&d->changes, &d->replica);
    return 0;
}

static void stop(struct chassis *c, void *data)
{
    struct draco *d = data;
    d->stopped = true;
    chassis_cancel(chassis_loop(c), &d->upkeep);
    draco_leader_set(&d->leader, false);
    if (d->working) {
        d->stop_work(d);
    }
}

void draco_node_init(struct draco *d, const struct replica_schema *schema)
{
    d->replica = (struct replica){
        .schema = schema,
        .events = &draco_events,
        .leadership = leadership,
        .ask = ask,
        .committed = committed,
        .watched = watched,
    };
}

void draco_node_setup(struct chassis *c, struct draco *d)
{
    chassis_runtime_with_validator(c, (struct chassis_validator){.validate = configure, .data = d});
    chassis_with_runner(c, &(struct chassis_runner){.start = start, .stop = stop, .data = d});
}
