/* State of the World: requests name everything the client wants, answers of clusters and listeners
 * carry everything it gets.
 *
 *   request ── nonce of an older answer ──────────▶ neither accepted nor refused
 *           ── latest nonce, error_detail ────────▶ refused
 *           ── latest nonce ──────────────────────▶ accepted
 *           └─ (all) names ───────────────────────▶ subscriptions
 *
 * Names count whatever the nonce. A client forgets a resource as soon as it gives up its name. And
 * older Envoys repeat the nonce of their last stream until they get an answer on the new one.
 *
 * version_info is "<newest revision>.<sum>". The sum covers the names and contents that the client
 * has, so it is the same on every Fuse and after a restart. A first request's version is trusted
 * only for wildcards, and for clients that got their names from Fuse (Envoy). gRPC clients drop a
 * resource once it is unused, and may want it again before they reconnect. They would then wait for
 * ever for a resource that their version claims they have.
 */
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "envoy/service/discovery/v3/discovery.pb-c.h"
#include "fuse/xds/state.h"

typedef Envoy__Service__Discovery__V3__DiscoveryRequest request_t;

/* ---- requests ---- */

static int subscribe(struct fuse_subscription *sub, const request_t *request, bool *ret_star,
                     struct chassis_error *err)
{
    unsigned named = 0;
    bool star = false;
    sub->mark++;
    for (size_t i = 0; i < request->n_resource_names; i++) {
        struct fuse_item *item;
        if (fuse_subscription_is_star(sub, request->resource_names[i])) {
            star = true;
            continue;
        }
        int rc = fuse_subscribe(sub, request->resource_names[i], FUSE_ITEM_NAMED, &item, err);
        if (rc != 0) {
            return rc;
        }
        named += item->mark != sub->mark;
        item->mark = sub->mark;
    }
    *ret_star = star;
    if (named == sub->n_named) {
        return 0;
    }
    struct fuse_tree_node **nodes = fuse_tree_nodes(&sub->items);
    for (struct fuse_tree_node **at = nodes; *at != NULL; at++) {
        struct fuse_item *item = fuse_tree_entry(*at, struct fuse_item, node);
        if ((item->flags & FUSE_ITEM_NAMED) != 0 && item->mark != sub->mark) {
            fuse_unsubscribe(item);
        }
    }
    free(nodes);
    return 0;
}

/* Marks all subscribed resources as sent if the client's version matches them. */
static void resume(struct fuse_subscription *sub, const char *version)
{
    uint64_t said, sum = 0;
    bool safe = sub->wildcard ? sub->n_named == 0
                              : sub->session->follows_servers && fuse_subscription_may_resume(sub);
    if (!safe || sub->session->fetching || !fuse_state_sum(version, &said)) {
        return;
    }
    struct fuse_tree_walk walk;
    fuse_tree_walk_begin(&walk, &sub->items);
    for (struct fuse_tree_node *node; (node = fuse_tree_walk_next(&walk)) != NULL;) {
        const struct fuse_item *item = fuse_tree_entry(node, struct fuse_item, node);
        uint64_t target = fuse_item_target(item);
        sum += target != FUSE_ABSENT ? fuse_item_share(item->slot, target) : 0;
    }
    if (sum != said) {
        return;
    }
    fuse_tree_walk_begin(&walk, &sub->items);
    for (struct fuse_tree_node *node; (node = fuse_tree_walk_next(&walk)) != NULL;) {
        struct fuse_item *item = fuse_tree_entry(node, struct fuse_item, node);
        fuse_nack_claimed(item->slot);
        fuse_item_has(item, fuse_item_target(item));
    }
    sub->owed = false;
    sub->has.revision = strtoull(version, NULL, 10);
    sub->sent = sub->accepted = sub->has;
    sub->accepted_time_ns = fuse_xds_wall_ns(sub->session->xds);
}

static int on_request(struct fuse_xds_session *session, const void *message,
                      struct chassis_error *err)
{
    const request_t *request = message;
    struct fuse_subscription *sub =
        fuse_session_subscription(session, request->node, request->type_url, err);
    if (sub == NULL) {
        return err->code;
    }
    bool first = !sub->started,
         answers = fuse_session_nonce_is_latest(sub, request->response_nonce);
    if (!first && !answers && request->response_nonce[0] != '\0') {
        chassis_counter_add(session->xds->metrics.stale_nonces, 1);
    }
    bool star = false;
    int rc = subscribe(sub, request, &star, err);
    if (rc != 0) {
        return rc;
    }
    sub->started = true;
    sub->named_once = sub->named_once || request->n_resource_names != 0;
    bool empty = request->n_resource_names == 0 && !sub->named_once;
    fuse_subscription_set_wildcard(sub, fuse_type_has_wildcard(sub->type) && (star || empty));
    if (first) {
        sub->owed = fuse_subscription_carries_all(sub) || session->fetching;
        resume(sub, request->version_info);
        if (sub->type == FUSE_ENDPOINTS) {
            fuse_session_follow_clusters(session);
        }
    } else if (answers && sub->outstanding) {
        fuse_subscription_answered(sub, request->error_detail);
    }
    fuse_subscription_settle_if_empty(sub);
    fuse_session_wake(session);
    return 0;
}

/* ---- responses ---- */

static void put_resource(const struct fuse_item *item, struct chassis_buf *out)
{
    struct chassis_buf room = {0};
    struct chassis_view any = fuse_item_any(item, &room);
    wire_append_bytes(out, 2, any);
    chassis_buf_fini(&room);
}

/* A ClusterLoadAssignment of nothing but its name. */
static void put_no_endpoints(const struct fuse_item *item, struct chassis_buf *out)
{
    struct chassis_buf assignment = {0}, any = {0};
    fuse_put_text(&assignment, 1, item->slot->name);
    fuse_put_text(&any, 1, fuse_type_urls[FUSE_ENDPOINTS]);
    wire_append_bytes(&any, 2, chassis_buf_view(&assignment));
    wire_append_bytes(out, 2, chassis_buf_view(&any));
    chassis_buf_fini(&assignment);
    chassis_buf_fini(&any);
}

static void take_revision(struct fuse_state *state, const struct fuse_item *item)
{
    uint64_t revision = fuse_item_content(item)->revision;
    state->revision = revision > state->revision ? revision : state->revision;
}

/* Appends changed resources up to the soft limit. The rest follows after the ACK. */
static void compose_some(struct fuse_subscription *sub, struct fuse_state *state,
                         struct chassis_buf *out)
{
    chassis_list_foreach (link, &sub->additions) {
        struct fuse_item *item = chassis_list_entry(link, struct fuse_item, wanted);
        uint64_t target = fuse_item_target(item);
        if ((out->len > FUSE_RESPONSE_SOFT && !sub->session->fetching) ||
            (sub->only_kept && item->kept == NULL)) {
            break;
        }
        item->flags |= FUSE_ITEM_PICKED;
        if (item->sent >= FUSE_UNKNOWN) {
            state->sum -= fuse_item_share(item->slot, item->sent);
        }
        if (target == FUSE_ABSENT) {
            CHASSIS_ASSERT(sub->type == FUSE_ENDPOINTS);
            put_no_endpoints(item, out);
            continue;
        }
        put_resource(item, out);
        state->sum += fuse_item_share(item->slot, target);
        take_revision(state, item);
    }
}

/* Appends all resources. A resource whose removal must wait keeps its last content. */
static void compose_all(struct fuse_subscription *sub, bool with_removals, struct fuse_state *state,
                        struct chassis_buf *out)
{
    struct fuse_tree_walk walk;
    state->sum = 0;
    fuse_tree_walk_begin(&walk, &sub->items);
    for (struct fuse_tree_node *node; (node = fuse_tree_walk_next(&walk)) != NULL;) {
        struct fuse_item *item = fuse_tree_entry(node, struct fuse_item, node);
        bool additions = (item->flags & FUSE_ITEM_IN_ADDITIONS) != 0;
        bool removals = (item->flags & FUSE_ITEM_IN_REMOVALS) != 0;
        uint64_t target = fuse_item_target(item);
        if (additions || (removals && with_removals)) {
            item->flags |= FUSE_ITEM_PICKED;
        }
        if (target == FUSE_ABSENT && (!removals || with_removals)) {
            continue;
        }
        put_resource(item, out);
        state->sum += fuse_item_share(item->slot, removals ? item->sent : target);
        take_revision(state, item);
    }
}

static void compose(struct fuse_subscription *sub, bool with_removals, struct chassis_buf *out)
{
    char version[FUSE_VERSION_MAX + 16];
    struct fuse_state state = sub->has;
    if (fuse_subscription_carries_all(sub)) {
        compose_all(sub, with_removals, &state, out);
    } else {
        compose_some(sub, &state, out);
    }
    fuse_state_text(&state, version);
    fuse_put_text(out, 1, version);
}

const struct fuse_protocol_ops fuse_sotw = {
    .name = "State of the World",
    .request_type = &envoy__service__discovery__v3__discovery_request__descriptor,
    .request = on_request,
    .compose = compose,
};
