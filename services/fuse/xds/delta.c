/* Delta xDS: requests add and remove names, and responses carry only changes.
 *
 *   request ── latest nonce ─────────────▶ accepted, or refused with error_detail
 *           ── subscribe, unsubscribe ───▶ whatever the nonce
 *           ── initial_resource_versions ▶ first request of a type: what the client has
 *
 * A repeated subscription is answered again. An unsubscription during a wildcard is answered too,
 * because the client cannot know whether the wildcard covers that name.
 */
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "envoy/service/discovery/v3/discovery.pb-c.h"
#include "fuse/xds/state.h"

typedef Envoy__Service__Discovery__V3__DeltaDiscoveryRequest request_t;

/* ---- requests ---- */

static int subscribe(struct fuse_subscription *sub, const request_t *request, bool first,
                     struct chassis_error *err)
{
    bool wildcard =
        first && request->n_resource_names_subscribe == 0 && fuse_type_has_wildcard(sub->type);
    for (size_t i = 0; i < request->n_resource_names_subscribe; i++) {
        const char *name = request->resource_names_subscribe[i];
        struct fuse_item *item = NULL;
        if (fuse_subscription_is_star(sub, name)) {
            wildcard = true;
            continue;
        }
        int rc = fuse_subscribe(sub, name, FUSE_ITEM_NAMED | FUSE_ITEM_FORCED, &item, err);
        if (rc != 0) {
            return rc;
        }
    }
    if (wildcard) {
        fuse_subscription_set_wildcard(sub, true);
    }
    return 0;
}

static void unsubscribe(struct fuse_subscription *sub, const request_t *request)
{
    for (size_t i = 0; i < request->n_resource_names_unsubscribe; i++) {
        const char *name = request->resource_names_unsubscribe[i];
        struct fuse_item *item = fuse_subscription_find(sub, name);
        if (fuse_subscription_is_star(sub, name)) {
            fuse_subscription_set_wildcard(sub, false);
        } else if (item != NULL && (item->flags & FUSE_ITEM_NAMED) != 0) {
            if ((item->flags & FUSE_ITEM_WILD) != 0) {
                item->flags |= FUSE_ITEM_FORCED;
            }
            fuse_unsubscribe(item);
        }
    }
}

/* Records the versions that the client has from an earlier stream. */
static void resume(struct fuse_subscription *sub, const request_t *request)
{
    for (size_t i = 0; i < request->n_initial_resource_versions; i++) {
        const char *name = request->initial_resource_versions[i]->key;
        const char *version = request->initial_resource_versions[i]->value;
        struct fuse_item *item = fuse_subscription_find(sub, name);
        if (item == NULL && sub->wildcard && name[0] != '\0' &&
            strlen(name) <= FUSE_NAME_BYTES_MAX) {
            struct chassis_error err = {0};
            if (fuse_subscribe(sub, name, 0, &item, &err) != 0) {
                continue; /* over a limit: the client keeps its copy */
            }
        }
        if (item == NULL) {
            continue; /* the client no longer subscribes to it */
        }
        uint64_t target = fuse_item_target(item);
        bool same = target != FUSE_ABSENT && fuse_subscription_may_resume(sub) &&
                    strcmp(fuse_item_content(item)->version, version) == 0;
        item->flags &= ~(uint32_t)FUSE_ITEM_FORCED;
        fuse_item_has(item, same ? target : FUSE_UNKNOWN);
        if (same) {
            fuse_nack_claimed(item->slot);
        }
    }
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
    sub->started = true;
    if (answers && sub->outstanding) {
        fuse_subscription_answered(sub, request->error_detail);
    } else if (!first && request->response_nonce[0] != '\0') {
        chassis_counter_add(session->xds->metrics.stale_nonces, 1);
    }
    unsubscribe(sub, request);
    int rc = subscribe(sub, request, first, err);
    if (rc == 0 && first) {
        /* An empty response, or the client would wait. */
        sub->owed = sub->wildcard && request->n_initial_resource_versions == 0;
        resume(sub, request);
        if (sub->type == FUSE_ENDPOINTS) {
            fuse_session_follow_clusters(session);
        }
    }
    fuse_subscription_settle_if_empty(sub);
    fuse_session_wake(session);
    return rc;
}

/* ---- responses ---- */

static size_t varint_size(size_t n)
{
    size_t size = 1;
    for (; n >= 0x80; n >>= 7) {
        size++;
    }
    return size;
}

static size_t block_size(size_t len)
{
    return 1 + varint_size(len) + len;
}

/* Resource {1 version, 2 resource, 3 name} */
static void put_resource(const struct fuse_item *item, struct chassis_buf *out)
{
    const char *name = item->slot->name, *version = fuse_item_content(item)->version;
    struct chassis_buf room = {0};
    struct chassis_view any = fuse_item_any(item, &room);
    wire_append_tag(out, 2, WIRE_BYTES);
    chassis_buf_append_varint(out, block_size(strlen(version)) + block_size(any.len) +
                                       block_size(strlen(name)));
    fuse_put_text(out, 1, version);
    wire_append_bytes(out, 2, any);
    fuse_put_text(out, 3, name);
    chassis_buf_fini(&room);
}

static void compose_list(struct chassis_list *list, struct fuse_state *state,
                         struct chassis_buf *out)
{
    chassis_list_foreach (link, list) {
        struct fuse_item *item = chassis_list_entry(link, struct fuse_item, wanted);
        if (out->len > FUSE_RESPONSE_SOFT || (item->sub->only_kept && item->kept == NULL)) {
            return;
        }
        item->flags |= FUSE_ITEM_PICKED;
        if (fuse_item_target(item) == FUSE_ABSENT) {
            fuse_put_text(out, 6, item->slot->name);
            continue;
        }
        put_resource(item, out);
        uint64_t revision = fuse_item_content(item)->revision;
        state->revision = revision > state->revision ? revision : state->revision;
    }
}

static void compose(struct fuse_subscription *sub, bool with_removals, struct chassis_buf *out)
{
    char version[24];
    struct fuse_state state = sub->has;
    compose_list(&sub->additions, &state, out);
    if (with_removals) {
        compose_list(&sub->removals, &state, out);
    }
    snprintf(version, sizeof version, "%llu", (unsigned long long)state.revision);
    fuse_put_text(out, 1, version);
}

const struct fuse_protocol_ops fuse_delta = {
    .name = "Delta",
    .request_type = &envoy__service__discovery__v3__delta_discovery_request__descriptor,
    .request = on_request,
    .compose = compose,
};
