/* The order of responses: make before break, and clusters before the routes that use them.
 *
 *   clusters ──▶ endpoints of each new or changed one ──▶ acknowledged ──▶ routes ──▶ acknowledged ──▶
 *   removals
 *
 * Envoy serves a new or changed cluster once it is warm: its endpoints, changed or not, arrived
 * after it. Envoy acknowledges clusters only when all are warm. So endpoints never wait, and routes
 * wait for that ACK. gRPC clients ask for a cluster when a route names it, so nothing waits.
 *
 * Clusters may change faster than they warm. So the routes that match the clusters in flight are
 * kept, and sent after the ACK. Newer routes follow newer clusters.
 */
#include <string.h>

#include "fuse/xds/state.h"
#include "proto/wire.h"

void fuse_session_wake(struct fuse_xds_session *session)
{
    if (!session->queued && !session->failed) {
        session->queued = true;
        chassis_list_append(&session->xds->pushing, &session->pushing);
        fuse_xds_wake(session->xds);
    }
}

/* ---- removals ---- */

/* For each type, the types that refer to it. Its removals wait until those are settled. */
static const uint8_t named_by[FUSE_N_TYPES] = {
    [FUSE_CLUSTER] = 1 << FUSE_LISTENER | 1 << FUSE_ROUTES,
    [FUSE_ENDPOINTS] = 1 << FUSE_CLUSTER | 1 << FUSE_LISTENER | 1 << FUSE_ROUTES,
    [FUSE_LISTENER] = 0,
    [FUSE_ROUTES] = 1 << FUSE_LISTENER,
    [FUSE_SECRET] = 1 << FUSE_LISTENER,
};

static bool is_quiet(const struct fuse_subscription *sub)
{
    return sub == NULL || (!sub->outstanding && chassis_list_empty(&sub->additions) &&
                           chassis_list_empty(&sub->removals) && chassis_list_empty(&sub->refused));
}

static bool may_break(const struct fuse_xds_session *session, enum fuse_type type)
{
    for (unsigned other = 0; other < FUSE_N_TYPES; other++) {
        if ((named_by[type] & 1 << other) != 0 && !is_quiet(session->subs[other])) {
            return false;
        }
    }
    return true;
}

/* ---- cluster warming ---- */

/* The cluster subscription, or NULL if this client does not warm clusters. */
static struct fuse_subscription *warming_clusters(const struct fuse_xds_session *session)
{
    struct fuse_subscription *clusters = session->subs[FUSE_CLUSTER];
    bool warms = clusters != NULL && (session->follows_servers || clusters->wildcard);
    return warms ? clusters : NULL;
}

static bool waits_for_clusters(const struct fuse_subscription *sub)
{
    const struct fuse_subscription *clusters =
        sub->type == FUSE_ROUTES ? warming_clusters(sub->session) : NULL;
    return clusters != NULL && clusters->outstanding;
}

bool fuse_subscription_can_take(const struct fuse_subscription *sub)
{
    return !sub->outstanding && !sub->session->blocked && !waits_for_clusters(sub);
}

static struct fuse_item *endpoints_of(struct fuse_subscription *endpoints,
                                      const struct fuse_item *cluster)
{
    struct chassis_view any = chassis_buf_view(&fuse_item_content(cluster)->any), name;
    struct wire_field value = {0};
    char text[FUSE_NAME_BYTES_MAX + 1];
    for (const uint8_t *p = any.data; p != NULL && p < wire_end(any);) {
        p = wire_next(p, wire_end(any), &value); /* the last is the cluster */
    }
    if (!fuse_cluster_endpoints(value.bytes, &name) || name.len > FUSE_NAME_BYTES_MAX) {
        return NULL;
    }
    memcpy(text, name.data, name.len);
    text[name.len] = '\0';
    return fuse_subscription_find(endpoints, text);
}

void fuse_session_follow_clusters(struct fuse_xds_session *session)
{
    struct fuse_subscription *clusters = warming_clusters(session),
                             *endpoints = session->subs[FUSE_ENDPOINTS];
    if (clusters == NULL || endpoints == NULL) {
        return;
    }
    chassis_list_foreach (link, &clusters->flight) {
        const struct fuse_item *cluster = chassis_list_entry(link, struct fuse_item, flight);
        struct fuse_item *item =
            cluster->sent >= FUSE_HASH_FIRST ? endpoints_of(endpoints, cluster) : NULL;
        if (item != NULL) {
            fuse_item_force(item);
        }
    }
}

/* Envoy asks for endpoints before clusters only while some are warming. */
bool fuse_subscription_may_resume(const struct fuse_subscription *sub)
{
    const struct fuse_xds_session *session = sub->session;
    return sub->type != FUSE_ENDPOINTS || !session->follows_servers ||
           session->only != FUSE_N_TYPES || session->subs[FUSE_CLUSTER] != NULL;
}

/* ---- responses ---- */

static void subscription_send(struct fuse_subscription *sub, bool with_removals)
{
    struct fuse_xds_session *session = sub->session;
    struct fuse_xds *xds = session->xds;
    chassis_buf_clear(&xds->out);
    session->protocol->compose(sub, with_removals, &xds->out);
    /* Both protocols have the type in field 4 and the nonce in field 5. */
    char nonce[FUSE_NONCE_MAX];
    fuse_subscription_nonce(sub, sub->nonce + 1, nonce);
    fuse_put_text(&xds->out, 4, fuse_type_urls[sub->type]);
    fuse_put_text(&xds->out, 5, nonce);
    int rc = session->wire.send(session->wire.data, chassis_buf_view(&xds->out));
    if (rc != 0) {
        fuse_subscription_uncommit(sub);
        session->blocked = true; /* until writable; for ever if cancelled */
        return;
    }
    chassis_counter_add(xds->metrics.pushes[sub->type], 1);
    chassis_counter_add(xds->metrics.bytes[sub->type], xds->out.len);
    fuse_subscription_commit(sub);
    if (sub == warming_clusters(session)) {
        fuse_session_follow_clusters(session);
        if (session->subs[FUSE_ROUTES] != NULL && chassis_list_empty(&sub->additions)) {
            fuse_subscription_keep(session->subs[FUSE_ROUTES]);
        }
    }
}

static void subscription_push(struct fuse_subscription *sub)
{
    bool additions = !chassis_list_empty(&sub->additions) || sub->owed;
    bool removals = !chassis_list_empty(&sub->removals) && may_break(sub->session, sub->type);
    if (fuse_subscription_can_take(sub) && (additions || removals)) {
        subscription_send(sub, removals);
    }
}

/* After clusters are acknowledged, sends the routes kept for them before any newer clusters. */
static void push_kept(struct fuse_xds_session *session)
{
    struct fuse_subscription *clusters = warming_clusters(session),
                             *routes = session->subs[FUSE_ROUTES];
    if (clusters == NULL || routes == NULL || !fuse_subscription_can_take(routes)) {
        return;
    }
    if (chassis_list_empty(&clusters->additions) || !fuse_nack_is_idle(session->group)) {
        fuse_subscription_unkeep(routes); /* send the newest routes instead */
        return;
    }
    if (!chassis_list_empty(&routes->additions) &&
        chassis_list_entry(routes->additions.next, struct fuse_item, wanted)->kept != NULL) {
        routes->only_kept = true;
        subscription_send(routes, false);
        routes->only_kept = false;
    }
}

void fuse_session_push(struct fuse_xds_session *session)
{
    push_kept(session);
    for (unsigned type = 0; type < FUSE_N_TYPES && !session->failed; type++) {
        if (session->subs[type] != NULL) {
            subscription_push(session->subs[type]);
        }
    }
}

bool fuse_subscription_is_settled(const struct fuse_subscription *sub)
{
    return !sub->outstanding && !sub->owed && chassis_list_empty(&sub->additions) &&
           (chassis_list_empty(&sub->removals) || !may_break(sub->session, sub->type));
}
