#include "catalyst/rpc/leader.h"

#include <stdio.h>

#include "catalyst/rpc/relay.h"
#include "rpc/relay.h"
#include "runtime/runtime.h"

enum { WATCH_MS = 25, RETIRE_MS = 100, ANSWER_BYTES_MAX = 64 << 20 };

/* NULL if no leader can be reached. */
static const struct chassis_consensus_member *leader_of(const struct chassis_consensus_status *s)
{
    for (unsigned i = 0; i < s->n_members; i++) {
        const struct chassis_consensus_member *m = &s->members[i];
        if (m->id == s->leader_id && (m->connected || m->id == s->id)) {
            return m;
        }
    }
    return NULL;
}

bool cat_leader_is_other(struct cat_leader *l)
{
    struct chassis_consensus_status status;
    chassis_consensus_status(chassis_consensus(l->chassis), &status);
    return status.leader_id != status.id && leader_of(&status) != NULL;
}

static void free_previous(struct chassis_timer *timer)
{
    struct cat_leader *l = chassis_container_of(timer, struct cat_leader, retire);
    for (unsigned i = 0; i < CAT_TRAFFICS; i++) {
        chassis_client_free(l->previous[i]);
        l->previous[i] = NULL;
    }
}

static void retire(struct cat_leader *l)
{
    if (l->clients[CAT_TRAFFIC_CALLS] != NULL || l->clients[CAT_TRAFFIC_DELIVERIES] != NULL) {
        free_previous(&l->retire);
        memcpy(l->previous, l->clients, sizeof l->clients);
        memset(l->clients, 0, sizeof l->clients);
        l->clock = (struct rpc_relay_clock){0};
        chassis_post_after(chassis_loop(l->chassis), &l->retire, RETIRE_MS * CHASSIS_NS_PER_MS);
    }
}

/* Retires a client whose node does not lead any more. False if no leader is known. */
static bool follow(struct cat_leader *l)
{
    struct chassis_consensus_status status;
    uint64_t now_ns = chassis_now_ns(chassis_loop(l->chassis));
    chassis_consensus_status(chassis_consensus(l->chassis), &status);
    const struct chassis_consensus_member *leader = leader_of(&status);
    if (leader == NULL) {
        if (now_ns - l->known_ns > CAT_LEADER_WAIT_MS * CHASSIS_NS_PER_MS) {
            retire(l);
        }
        return false;
    }
    l->known_ns = now_ns;
    if (strcmp(l->address, leader->service) != 0) {
        retire(l);
        snprintf(l->address, sizeof l->address, "%s", leader->service);
    }
    return true;
}

static void on_watch(struct chassis_timer *timer)
{
    struct cat_leader *l = chassis_container_of(timer, struct cat_leader, watch);
    follow(l);
    if (l->users != 0) {
        chassis_post_after(chassis_loop(l->chassis), timer, WATCH_MS * CHASSIS_NS_PER_MS);
    }
}

/* Clients with different windows share no connection. */
static void connect_to_leader(struct cat_leader *l, enum cat_traffic traffic)
{
    const struct chassis_settings *s = chassis_runtime_settings(l->chassis);
    const struct chassis_tls_files tls = {s->tls_ca, s->tls_certificate, s->tls_key, NULL};
    const struct chassis_client_options options = {.target = l->address,
                                                   .tls = s->tls_certificate != NULL ? &tls : NULL,
                                                   .executor = chassis_loop(l->chassis),
                                                   .attempts_max = 1,
                                                   .response_bytes_max = ANSWER_BYTES_MAX,
                                                   .keepalive_ms = CHASSIS_KEEPALIVE_MS};
    struct chassis_error err = {0};
    int rc = traffic == CAT_TRAFFIC_DELIVERIES
                 ? rpc_relay_client_new(&options, &l->clients[traffic], &err)
                 : chassis_client_new(&options, &l->clients[traffic], &err);
    if (rc != 0) {
        chassis_log_error(chassis_logger(l->chassis), "the leader cannot be called",
                          chassis_f_str("address", l->address), chassis_f_err(&err));
    }
}

struct chassis_client *cat_leader_client(struct cat_leader *l, enum cat_traffic traffic)
{
    if (!follow(l)) {
        return NULL;
    }
    if (l->clients[traffic] == NULL) {
        connect_to_leader(l, traffic);
    }
    if (l->watch.due_ns == 0) {
        chassis_post_after(chassis_loop(l->chassis), &l->watch, WATCH_MS * CHASSIS_NS_PER_MS);
    }
    return l->clients[traffic];
}

void cat_leader_init(struct cat_leader *l, struct chassis *c)
{
    *l = (struct cat_leader){.chassis = c, .watch.run = on_watch, .retire.run = free_previous};
}

void cat_leader_stop(struct cat_leader *l)
{
    retire(l);
    free_previous(&l->retire);
    chassis_cancel(chassis_loop(l->chassis), &l->watch);
    chassis_cancel(chassis_loop(l->chassis), &l->retire);
}
