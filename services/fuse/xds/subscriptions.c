#include <inttypes.h>
#include <stdlib.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/hash.h"
#include "base/hex.h"
#include "fuse/xds/resources/workaround.h"
#include "fuse/xds/state.h"
#include "proto/wire.h"

/* ---- protobuf by hand ---- */

void fuse_put_text(struct chassis_buf *out, unsigned field, const char *text)
{
    if (text[0] != '\0') {
        wire_append_bytes(out, field, chassis_view_str(text));
    }
}

struct chassis_view fuse_item_any(const struct fuse_item *item, struct chassis_buf *room)
{
    struct chassis_view any = chassis_buf_view(&fuse_item_content(item)->any);
    const struct fuse_xds_session *session = item->sub->session;
    if (item->slot->type != FUSE_CLUSTER) {
        return any;
    }
    struct wire_field url, value;
    struct chassis_buf cluster = {0};
    const uint8_t *middle = wire_next(any.data, wire_end(any), &url);
    const uint8_t *end = wire_next(middle, wire_end(any), &value);
    CHASSIS_ASSERT(end == wire_end(any)); /* group.c made it */
    fuse_workaround_trim(value.bytes, session->trim, &cluster);
    chassis_buf_append(room, any.data, (size_t)(middle - any.data));
    wire_append_bytes(room, 2, chassis_buf_view(&cluster));
    chassis_buf_fini(&cluster);
    return chassis_buf_view(room);
}

void fuse_subscription_nonce(const struct fuse_subscription *sub, uint32_t nonce,
                             char ret_nonce[FUSE_NONCE_MAX])
{
    snprintf(ret_nonce, FUSE_NONCE_MAX, "%" PRIx64 ".%" PRIu32, sub->session->serial, nonce);
}

void fuse_state_text(const struct fuse_state *state, char ret_version[FUSE_VERSION_MAX + 16])
{
    snprintf(ret_version, FUSE_VERSION_MAX + 16, "%" PRIu64 ".%016" PRIx64, state->revision,
             state->sum);
}

bool fuse_state_sum(const char *version, uint64_t *ret_sum)
{
    const char *dot = strchr(version, '.');
    return dot != NULL && strlen(dot + 1) == 16 && hex_number(dot + 1, 16, HEX_LOWER_CASE, ret_sum);
}

/* ---- the client's state ---- */

/* The finaliser of splitmix64 (Steele, Lea, Flood 2014), so that sums of shares do not cancel out. */
uint64_t fuse_item_share(const struct fuse_slot *slot, uint64_t sent)
{
    uint64_t x = slot->name_hash + sent * 0x9e3779b97f4a7c15U;
    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9U;
    x = (x ^ x >> 27) * 0x94d049bb133111ebU;
    return x ^ x >> 31;
}

static bool counts(const struct fuse_item *item)
{
    return item->sent >= FUSE_UNKNOWN && (item->flags & FUSE_ITEM_REFUSED) == 0;
}

static void set_sent(struct fuse_item *item, uint64_t sent, bool refused)
{
    bool held = item->sent >= FUSE_UNKNOWN, holds = sent >= FUSE_UNKNOWN;
    if (counts(item)) {
        item->sub->has.sum -= fuse_item_share(item->slot, item->sent);
    }
    item->sent = sent;
    item->flags =
        refused ? item->flags | FUSE_ITEM_REFUSED : item->flags & ~(uint32_t)FUSE_ITEM_REFUSED;
    if (counts(item)) {
        item->sub->has.sum += fuse_item_share(item->slot, item->sent);
    }
    if (held != holds) {
        fuse_slot_hold(item->slot, holds);
    }
}

uint64_t fuse_item_target(const struct fuse_item *item)
{
    bool wanted = (item->flags & (FUSE_ITEM_NAMED | FUSE_ITEM_WILD)) != 0;
    bool allowed = item->sub->type != FUSE_SECRET || item->sub->session->private_stream;
    uint64_t hash = item->kept != NULL ? item->kept->hash : item->slot->hash;
    return wanted && allowed ? hash : FUSE_ABSENT;
}

const struct fuse_content *fuse_item_content(const struct fuse_item *item)
{
    return item->kept != NULL ? item->kept : item->slot->content;
}

/* True if an Envoy cluster may be waiting for these endpoints, even if there are none. */
static bool are_awaited(const struct fuse_item *item)
{
    return item->sub->type == FUSE_ENDPOINTS && item->sub->session->follows_servers &&
           (item->sent == FUSE_NOTHING || (item->flags & FUSE_ITEM_FORCED) != 0);
}

/* True if a response can say that a resource is absent. */
static bool sends_absence(const struct fuse_subscription *sub)
{
    return sub->session->protocol == &fuse_delta || fuse_subscription_carries_all(sub);
}

static bool differs(const struct fuse_item *item, uint64_t target)
{
    if (target == FUSE_ABSENT && !are_awaited(item) && !sends_absence(item->sub)) {
        return false;
    }
    return item->sent != target || (item->flags & FUSE_ITEM_FORCED) != 0;
}

static void unwant(struct fuse_item *item)
{
    chassis_list_remove(&item->wanted);
    item->flags &= ~(uint32_t)(FUSE_ITEM_IN_ADDITIONS | FUSE_ITEM_IN_REMOVALS);
}

/* Moves the item to additions, to removals or to neither, according to its state. */
static void place(struct fuse_item *item)
{
    uint64_t target = fuse_item_target(item);
    bool removals = target == FUSE_ABSENT && item->sent >= FUSE_UNKNOWN && !are_awaited(item);
    uint32_t flag = removals ? FUSE_ITEM_IN_REMOVALS : FUSE_ITEM_IN_ADDITIONS;
    if (!differs(item, target)) {
        unwant(item);
        return;
    }
    if ((item->flags & flag) == 0) {
        unwant(item);
        item->flags |= flag;
        chassis_list_append(removals ? &item->sub->removals : &item->sub->additions, &item->wanted);
    }
    fuse_session_wake(item->sub->session);
}

/* Call when part of a rejected response has changed. All of it is resent, because the client may
 * have applied any subset. */
static void forget_refusal(struct fuse_subscription *sub)
{
    while (!chassis_list_empty(&sub->refused)) {
        struct fuse_item *item = chassis_list_entry(sub->refused.next, struct fuse_item, flight);
        chassis_list_remove(&item->flight);
        item->flags &= ~(uint32_t)FUSE_ITEM_IN_FLIGHT;
        set_sent(item, item->sent >= FUSE_UNKNOWN ? FUSE_UNKNOWN : FUSE_NOTHING, false);
        place(item);
    }
    sub->nack_pending = false;
}

static void on_reoffer(struct chassis_timer *timer)
{
    struct fuse_subscription *sub = chassis_container_of(timer, struct fuse_subscription, reoffer);
    if (!sub->outstanding && !chassis_list_empty(&sub->refused)) {
        sub->reoffers++;
        forget_refusal(sub);
    }
}

/* Envoy refuses a listener whose port is taken, and does not try again by itself. */
static void schedule_reoffer(struct fuse_subscription *sub)
{
    enum { FIRST_MS = 2000, DOUBLINGS_MAX = 3 };
    struct chassis_executor *loop = sub->session->xds->options.loop;
    if (sub->type != FUSE_LISTENER || !sub->session->follows_servers) {
        return;
    }
    unsigned doublings = sub->reoffers < DOUBLINGS_MAX ? sub->reoffers : DOUBLINGS_MAX;
    chassis_cancel(loop, &sub->reoffer);
    chassis_post_after(loop, &sub->reoffer, (FIRST_MS * CHASSIS_NS_PER_MS) << doublings);
}

void fuse_item_touch(struct fuse_item *item)
{
    struct fuse_subscription *sub = item->sub;
    if ((item->flags & FUSE_ITEM_REFUSED) != 0 && item->sent != fuse_item_target(item)) {
        forget_refusal(sub);
        return;
    }
    if ((item->flags & (FUSE_ITEM_IN_ADDITIONS | FUSE_ITEM_IN_REMOVALS)) != 0) {
        chassis_counter_add(sub->session->xds->metrics.coalesced, 1);
    }
    place(item);
}

void fuse_item_has(struct fuse_item *item, uint64_t sent)
{
    set_sent(item, sent, false);
    place(item);
}

void fuse_item_force(struct fuse_item *item)
{
    item->flags |= FUSE_ITEM_FORCED;
    place(item);
}

static void unkeep(struct fuse_item *item)
{
    fuse_content_unref(item->kept);
    item->kept = NULL;
}

void fuse_subscription_unkeep(struct fuse_subscription *sub)
{
    chassis_list_foreach_safe (link, &sub->additions) {
        struct fuse_item *item = chassis_list_entry(link, struct fuse_item, wanted);
        if (item->kept != NULL) {
            unkeep(item);
            place(item);
        }
    }
}

void fuse_subscription_keep(struct fuse_subscription *sub)
{
    fuse_subscription_unkeep(sub);
    sub->kept_sequence = sub->session->xds->sequence;
    chassis_list_foreach (link, &sub->additions) {
        struct fuse_item *item = chassis_list_entry(link, struct fuse_item, wanted);
        if (fuse_item_target(item) != FUSE_ABSENT && chassis_list_empty(&item->slot->stale)) {
            item->kept = fuse_content_ref(item->slot->content);
        }
    }
}

/* ---- subscriptions ---- */

struct fuse_subscription *fuse_subscription_new(struct fuse_xds_session *session,
                                                enum fuse_type type)
{
    struct fuse_subscription *sub = chassis_base_zalloc(sizeof *sub);
    sub->session = session;
    sub->type = type;
    sub->reoffer.run = on_reoffer;
    chassis_list_init(&sub->additions);
    chassis_list_init(&sub->removals);
    chassis_list_init(&sub->flight);
    chassis_list_init(&sub->refused);
    chassis_list_init(&sub->wild_link);
    return sub;
}

static size_t weight(const char *name)
{
    return sizeof(struct fuse_item) + strlen(name);
}

static void item_free(struct fuse_item *item)
{
    struct fuse_slot *slot = item->slot;
    struct fuse_subscription *sub = item->sub;
    set_sent(item, FUSE_NOTHING, false);
    unkeep(item);
    chassis_list_remove(&item->wanted);
    chassis_list_remove(&item->flight);
    chassis_list_remove(&item->link);
    fuse_tree_remove(&sub->items, &item->node);
    sub->n_named -= (item->flags & FUSE_ITEM_NAMED) != 0;
    sub->session->bytes -= weight(slot->name);
    sub->session->xds->bytes -= weight(slot->name);
    free(item);
    fuse_slot_release(slot);
}

void fuse_subscription_free(struct fuse_subscription *sub)
{
    chassis_cancel(sub->session->xds->options.loop, &sub->reoffer);
    fuse_nack_gone(sub);
    if (sub->wildcard) {
        fuse_wildcard_leave(sub->session->group, sub);
    }
    while (sub->items.root != NULL) {
        item_free(fuse_tree_entry(sub->items.root, struct fuse_item, node));
    }
    free(sub->words);
    free(sub);
}

struct fuse_item *fuse_subscription_find(const struct fuse_subscription *sub, const char *name)
{
    struct fuse_tree_node *node = fuse_tree_find(&sub->items, name);
    return node != NULL ? fuse_tree_entry(node, struct fuse_item, node) : NULL;
}

static struct fuse_item *item_get(struct fuse_subscription *sub, const char *name)
{
    struct fuse_item *item = fuse_subscription_find(sub, name);
    if (item != NULL) {
        return item;
    }
    item = chassis_base_zalloc(sizeof *item);
    item->sub = sub;
    item->slot = fuse_slot_get(sub->session->group, sub->type, name);
    item->node.key = item->slot->name;
    chassis_list_init(&item->wanted);
    chassis_list_init(&item->flight);
    chassis_list_append(&item->slot->items, &item->link);
    fuse_tree_put(&sub->items, &item->node);
    sub->session->bytes += weight(name);
    sub->session->xds->bytes += weight(name);
    return item;
}

int fuse_subscribe(struct fuse_subscription *sub, const char *name, uint32_t flag,
                   struct fuse_item **ret_item, struct chassis_error *err)
{
    struct fuse_item *item = fuse_subscription_find(sub, name);
    if (item == NULL) {
        size_t len = strlen(name);
        if (len == 0 || len > FUSE_NAME_BYTES_MAX) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "a resource name of %zu bytes: it must have 1 to %d", len,
                                     FUSE_NAME_BYTES_MAX);
        }
        if (sub->items.n >= FUSE_NAMES_MAX && !sub->wildcard) {
            return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                     "more than %d names of type '%s': ask for fewer",
                                     FUSE_NAMES_MAX, fuse_type_urls[sub->type]);
        }
        if (sub->session->xds->bytes > FUSE_ITEMS_BYTES_MAX) {
            return chassis_error_set(
                err, CHASSIS_RESOURCE_EXHAUSTED,
                "all clients together subscribe to more than fits into %d MiB: "
                "ask for less, or at another Fuse",
                FUSE_ITEMS_BYTES_MAX >> 20);
        }
        item = item_get(sub, name);
    }
    sub->n_named += (flag & ~item->flags & FUSE_ITEM_NAMED) != 0;
    item->flags |= flag;
    place(item);
    *ret_item = item;
    return 0;
}

/* The item is no longer subscribed. It is freed at once unless the client still has a version. */
static void leave(struct fuse_item *item)
{
    if (item->sent < FUSE_UNKNOWN) {
        item_free(item);
    } else {
        place(item);
    }
}

void fuse_unsubscribe(struct fuse_item *item)
{
    struct fuse_subscription *sub = item->sub;
    sub->n_named -= (item->flags & FUSE_ITEM_NAMED) != 0;
    item->flags &= ~(uint32_t)FUSE_ITEM_NAMED;
    if (!sub->wildcard) {
        item_free(item); /* the client has forgotten it already */
    } else if ((item->flags & FUSE_ITEM_WILD) == 0) {
        leave(item);
    } else {
        place(item);
    }
}

void fuse_subscription_wild(struct fuse_subscription *sub, struct fuse_slot *slot, bool belongs)
{
    struct fuse_item *item =
        belongs ? item_get(sub, slot->name) : fuse_subscription_find(sub, slot->name);
    if (belongs) {
        item->flags |= FUSE_ITEM_WILD;
        place(item);
    } else if (item != NULL) {
        item->flags &= ~(uint32_t)FUSE_ITEM_WILD;
        if ((item->flags & FUSE_ITEM_NAMED) == 0) {
            leave(item);
        }
    }
}

/* Drops the items that only the wildcard covered. The client drops them too. */
static void forget_wild(struct fuse_subscription *sub)
{
    struct fuse_tree_node **nodes = fuse_tree_nodes(&sub->items);
    for (struct fuse_tree_node **at = nodes; *at != NULL; at++) {
        struct fuse_item *item = fuse_tree_entry(*at, struct fuse_item, node);
        item->flags &= ~(uint32_t)FUSE_ITEM_WILD;
        if ((item->flags & FUSE_ITEM_NAMED) == 0) {
            item_free(item);
        }
    }
    free(nodes);
}

void fuse_subscription_set_wildcard(struct fuse_subscription *sub, bool wildcard)
{
    if (sub->wildcard == wildcard) {
        return;
    }
    sub->wildcard = wildcard;
    if (wildcard) {
        fuse_wildcard_join(sub->session->group, sub);
    } else {
        fuse_wildcard_leave(sub->session->group, sub);
        forget_wild(sub);
    }
}

/* ---- responses ---- */

static void to_flight(struct fuse_item *item)
{
    struct fuse_subscription *sub = item->sub;
    const struct fuse_content *content = fuse_item_content(item);
    chassis_list_remove(&item->flight);
    chassis_list_append(&sub->flight, &item->flight);
    item->flags |= FUSE_ITEM_IN_FLIGHT;
    if (sub->sent_sequence > item->slot->sent_sequence) {
        item->slot->sent_sequence = sub->sent_sequence;
    }
    if (content != NULL && content->revision > sub->has.revision) {
        sub->has.revision = content->revision;
    }
}

static void sent(struct fuse_item *item)
{
    uint64_t target = fuse_item_target(item);
    item->flags &= ~(uint32_t)(FUSE_ITEM_PICKED | FUSE_ITEM_FORCED);
    set_sent(item, target, false);
    unwant(item);
    if ((item->flags & (FUSE_ITEM_NAMED | FUSE_ITEM_WILD)) == 0) {
        item_free(item);
        return;
    }
    to_flight(item);
    if (item->kept != NULL) {
        unkeep(item);
        place(item); /* the slot may have newer content */
    }
}

static void each_picked(struct chassis_list *list, void (*each)(struct fuse_item *item))
{
    chassis_list_foreach_safe (link, list) {
        struct fuse_item *item = chassis_list_entry(link, struct fuse_item, wanted);
        if ((item->flags & FUSE_ITEM_PICKED) == 0) {
            return; /* picked items are at the front */
        }
        each(item);
    }
}

static void unpick(struct fuse_item *item)
{
    item->flags &= ~(uint32_t)FUSE_ITEM_PICKED;
}

void fuse_subscription_uncommit(struct fuse_subscription *sub)
{
    each_picked(&sub->additions, unpick);
    each_picked(&sub->removals, unpick);
}

void fuse_subscription_commit(struct fuse_subscription *sub)
{
    struct fuse_xds *xds = sub->session->xds;
    CHASSIS_ASSERT(!sub->outstanding && chassis_list_empty(&sub->flight));
    sub->sent_sequence = sub->only_kept ? sub->kept_sequence : xds->sequence;
    each_picked(&sub->additions, sent);
    each_picked(&sub->removals, sent);
    if (fuse_subscription_carries_all(sub)) {
        chassis_list_foreach_safe (link, &sub->refused) {
            struct fuse_item *item = chassis_list_entry(link, struct fuse_item, flight);
            set_sent(item, item->sent, false);
            to_flight(item);
        }
    }
    sub->nonce++;
    sub->owed = false;
    sub->outstanding = true;
    sub->sent = sub->has;
    sub->sent_ns = fuse_xds_now_ns(xds);
    if (sub->reoffers == 0) { /* reports count from the first offer */
        sub->sent_time_ns = fuse_xds_wall_ns(xds);
    }
}

void fuse_subscription_accepted(struct fuse_subscription *sub)
{
    struct fuse_xds *xds = sub->session->xds;
    uint64_t lag_ns = fuse_xds_now_ns(xds) - sub->sent_ns;
    sub->outstanding = sub->rejects_all = false;
    sub->reoffers = 0;
    fuse_group_can_take(sub->session->group);
    sub->accepted = sub->sent;
    sub->accepted_time_ns = fuse_xds_wall_ns(xds);
    sub->lag_us = lag_ns / 1000;
    chassis_histogram_observe(xds->metrics.acks[sub->type], (double)lag_ns / 1e9);
    fuse_nack_accepted(sub);
    while (!chassis_list_empty(&sub->flight)) {
        struct fuse_item *item = chassis_list_entry(sub->flight.next, struct fuse_item, flight);
        chassis_list_remove(&item->flight);
        item->flags &= ~(uint32_t)FUSE_ITEM_IN_FLIGHT;
    }
    fuse_session_wake(sub->session);
}

void fuse_subscription_settle_if_empty(struct fuse_subscription *sub)
{
    if (sub->wildcard || sub->items.n != 0 || !sub->outstanding) {
        return;
    }
    CHASSIS_ASSERT(chassis_list_empty(&sub->flight));
    sub->outstanding = false;
    sub->accepted = sub->sent;
    fuse_nack_gone(sub);
    fuse_group_can_take(sub->session->group);
}

/* Copies at most FUSE_NACK_MAX bytes, without control characters or partial characters. */
static char *clean_words(const char *words)
{
    size_t len = strlen(words);
    if (len > FUSE_NACK_MAX) {
        len = FUSE_NACK_MAX;
        while (len > 0 && ((unsigned char)words[len] & 0xc0) == 0x80) {
            len--;
        }
    }
    char *clean = chassis_base_alloc(len + 1);
    for (size_t i = 0; i < len; i++) {
        unsigned char c = (unsigned char)words[i];
        clean[i] = c < 0x20 || c == 0x7f ? ' ' : (char)c;
    }
    clean[len] = '\0';
    return clean;
}

void fuse_subscription_refused(struct fuse_subscription *sub, const char *words)
{
    struct fuse_xds *xds = sub->session->xds;
    sub->outstanding = false;
    fuse_group_can_take(sub->session->group);
    sub->nacks++;
    sub->refused_time_ns = fuse_xds_wall_ns(xds);
    free(sub->words);
    sub->words = clean_words(words);
    sub->nack_pending = true;
    schedule_reoffer(sub);
    chassis_counter_add(xds->metrics.nacks[sub->type], 1);
    chassis_list_foreach_safe (link, &sub->flight) {
        struct fuse_item *item = chassis_list_entry(link, struct fuse_item, flight);
        chassis_list_remove(&item->flight);
        if (item->sent < FUSE_UNKNOWN) {
            item->flags &= ~(uint32_t)FUSE_ITEM_IN_FLIGHT;
            continue;
        }
        chassis_list_append(&sub->refused, &item->flight);
        set_sent(item, item->sent, true);
    }
    /* If an item changed while in flight, the whole response is sent again. */
    chassis_list_foreach (link, &sub->refused) {
        struct fuse_item *item = chassis_list_entry(link, struct fuse_item, flight);
        if (item->sent != fuse_item_target(item)) {
            fuse_nack_refused(sub);
            forget_refusal(sub);
            fuse_session_wake(sub->session);
            return;
        }
    }
    fuse_nack_refused(sub);
    fuse_session_wake(sub->session);
}
