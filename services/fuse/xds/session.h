/* The stream of one proxy, what it has subscribed to, and the two protocols.
 *
 *   session ── subscription (one for each type) ── item (one for each name) ── slot of the node group
 *
 * A subscription sends one response and waits for ACK or NACK. Then it sends what changed meanwhile.
 * It keeps its items in these lists:
 *   additions  to be sent
 *   removals   to be removed when nothing refers to them
 *   flight     in the response that is not answered yet
 *   refused    in a rejected response; sent again when one of them changes
 *
 * Invariants: an item differs from its slot only while it is in additions or removals. `sum` covers
 * what the client has, in whatever order it came.
 * Threads: the loop. Ownership: a session owns its subscriptions, and those their items.
 */
#ifndef FUSE_XDS_SESSION_H
#define FUSE_XDS_SESSION_H

#include "envoy/service/discovery/v3/discovery.pb-c.h"
#include "fuse/control_plane/contract.h"
#include "fuse/xds/group.h"
#include "fuse/xds/resources/workaround.h"
#include "fuse/xds/server.h"

enum {
    FUSE_NAMES_MAX = 20000,       /* of one type and session */
    FUSE_NAME_BYTES_MAX = 1024,   /* of one name */
    FUSE_RESPONSE_SOFT = 1 << 20, /* bytes at which a divisible response is split */
    FUSE_NACK_MAX = 2048,
    FUSE_WAITING_MAX = 4 << 20, /* requests of one session before the server is ready */
};

enum {
    FUSE_ITEM_NAMED = 1,   /* asked for by name */
    FUSE_ITEM_WILD = 2,    /* by a wildcard */
    FUSE_ITEM_FORCED = 4,  /* to be sent though the client has it: it asked again */
    FUSE_ITEM_REFUSED = 8, /* `sent` was not accepted */
    FUSE_ITEM_IN_ADDITIONS = 16,
    FUSE_ITEM_IN_REMOVALS = 32,
    FUSE_ITEM_IN_FLIGHT = 64, /* in `flight`, or in `refused` */
    FUSE_ITEM_PICKED = 128,   /* in the response being made */
};
struct fuse_item {
    struct fuse_tree_node node; /* of the subscription, by name */
    struct fuse_slot *slot;
    struct fuse_subscription *sub;
    struct chassis_list link;   /* of the slot */
    struct chassis_list wanted; /* of additions or removals */
    struct chassis_list flight; /* of flight or refused */
    struct fuse_content *kept;  /* sent instead of the slot's newest: fuse_subscription_keep */
    uint64_t sent;              /* hash of the content that was sent */
    uint32_t mark;              /* the latest request that names it */
    uint32_t flags;
};

/* A client's state for one type: the newest revision and a sum over names and contents. */
struct fuse_state {
    uint64_t revision, sum;
};

struct fuse_subscription {
    struct fuse_xds_session *session;
    enum fuse_type type;
    struct fuse_tree items;
    struct chassis_list additions, removals, flight, refused;
    struct chassis_list wild_link; /* of the group's wildcard */
    unsigned n_named;
    uint32_t mark;  /* counts requests */
    uint32_t nonce; /* of the last response; 0 = none */
    bool wildcard;
    bool named_once;                  /* has named resources: an empty list is no wildcard now */
    bool started;                     /* had a request */
    bool owed;                        /* a response is due even if it is empty */
    bool outstanding;                 /* the last response is neither accepted nor refused */
    bool nack_pending;                /* a NACK awaits its search */
    bool rejects_all;                 /* refuses everything, it seems: see nack.h */
    bool only_kept;                   /* the response being built has only kept items */
    struct fuse_state has;            /* after the last response */
    struct fuse_state sent, accepted; /* as in responses */
    uint64_t sent_sequence;           /* the server's when its content was made */
    uint64_t kept_sequence;           /* of the kept contents */
    uint64_t sent_ns;
    int64_t sent_time_ns, accepted_time_ns, refused_time_ns;
    uint64_t lag_us, nacks;
    struct chassis_timer reoffer; /* of refused listeners */
    unsigned reoffers;            /* since the last ACK */
    char *words;                  /* error text of the last NACK */
};

struct fuse_protocol_ops {
    const char *name;
    const ProtobufCMessageDescriptor *request_type;
    /* Take a request; a negative code ends the stream. */
    int (*request)(struct fuse_xds_session *session, const void *message,
                   struct chassis_error *err);
    /* Appends the resources and the version of the next response, and marks its items as picked. */
    void (*compose)(struct fuse_subscription *sub, bool with_removals, struct chassis_buf *out);
};
extern const struct fuse_protocol_ops fuse_sotw, fuse_delta;

struct fuse_xds_session {
    struct fuse_proxy proxy; /* registered once the node is known: `group` */
    struct fuse_xds *xds;
    const struct fuse_protocol_ops *protocol;
    struct fuse_group *group;
    struct chassis_list link, group_link, pushing;
    struct fuse_xds_wire wire;
    struct fuse_subscription *subs[FUSE_N_TYPES];
    uint64_t serial;
    int64_t connected_ns;
    struct chassis_buf waiting; /* requests from before the server was ready */
    char *address, *user_agent, *node_id;
    struct fuse_envoy envoy;
    enum fuse_type only;
    struct fuse_trim trim;
    size_t bytes; /* of items */
    bool private_stream, follows_servers, blocked, failed, queued;
    bool fetching; /* answered once, not remembered */
};

/* True if every response carries everything that is subscribed. */
static inline bool fuse_subscription_carries_all(const struct fuse_subscription *sub)
{
    return sub->session->protocol == &fuse_sotw && fuse_type_has_wildcard(sub->type);
}

/* ---- session.c ---- */
/* Decodes a request and passes it to the protocol. */
int fuse_session_request(struct fuse_xds_session *session, struct chassis_view encoded,
                         struct chassis_error *err);
/* The subscription a request is for. The first request also identifies the proxy. NULL with an error, or
 * without one when Fuse does not serve the type. */
struct fuse_subscription *fuse_session_subscription(struct fuse_xds_session *session,
                                                    const Envoy__Config__Core__V3__Node *node,
                                                    const char *type_url,
                                                    struct chassis_error *err);
/* The name asks for the wildcard. */
bool fuse_subscription_is_star(const struct fuse_subscription *sub, const char *name);
/* ACK of the last response, or NACK if there is an `error`. */
void fuse_subscription_answered(struct fuse_subscription *sub, const Google__Rpc__Status *error);
bool fuse_session_nonce_is_latest(const struct fuse_subscription *sub, const char *nonce);
/* The session may be freed when this returns. */
void fuse_session_fail(struct fuse_xds_session *session, const struct chassis_error *err);

/* ---- order.c ---- */
/* Schedules a push for the end of the loop iteration. */
void fuse_session_wake(struct fuse_xds_session *session);
void fuse_session_push(struct fuse_xds_session *session);
/* True if no response is in flight or waiting to be sent. */
bool fuse_subscription_is_settled(const struct fuse_subscription *sub);
/* A response could go out now. */
bool fuse_subscription_can_take(const struct fuse_subscription *sub);
/* True if the versions that the client reports from an earlier stream need not be resent. */
bool fuse_subscription_may_resume(const struct fuse_subscription *sub);
/* Sends endpoints after the clusters in flight, even if the client already has them. */
void fuse_session_follow_clusters(struct fuse_xds_session *session);

/* ---- subscriptions.c ---- */
struct fuse_subscription *fuse_subscription_new(struct fuse_xds_session *session,
                                                enum fuse_type type);
void fuse_subscription_free(struct fuse_subscription *sub);
struct fuse_item *fuse_subscription_find(const struct fuse_subscription *sub, const char *name);
/* Finds or creates the item and sets `flag`. CHASSIS_RESOURCE_EXHAUSTED,
 * CHASSIS_INVALID_ARGUMENT. */
int fuse_subscribe(struct fuse_subscription *sub, const char *name, uint32_t flag,
                   struct fuse_item **ret_item, struct chassis_error *err);
/* Ends the subscription by name. A wildcard may still cover the item. */
void fuse_unsubscribe(struct fuse_item *item);
void fuse_subscription_set_wildcard(struct fuse_subscription *sub, bool wildcard);
void fuse_subscription_accepted(struct fuse_subscription *sub);
/* Call after a request. A client need not answer a response once it wants nothing of that type, and
 * grpc-java does not. */
void fuse_subscription_settle_if_empty(struct fuse_subscription *sub);
void fuse_subscription_refused(struct fuse_subscription *sub, const char *words);
/* Records that the client already has the content with hash `sent`. */
void fuse_item_has(struct fuse_item *item, uint64_t sent);
/* The hash, and the content if any, that the client should have. */
uint64_t fuse_item_target(const struct fuse_item *item);
const struct fuse_content *fuse_item_content(const struct fuse_item *item);
/* Resends the item even though the client has it. */
void fuse_item_force(struct fuse_item *item);
/* Call when the item's slot or the client's subscription has changed. */
void fuse_item_touch(struct fuse_item *item);
/* Call when a slot joins or leaves the wildcard. */
void fuse_subscription_wild(struct fuse_subscription *sub, struct fuse_slot *slot, bool belongs);
/* Marks the picked items as sent. */
void fuse_subscription_commit(struct fuse_subscription *sub);
void fuse_subscription_uncommit(struct fuse_subscription *sub);
/* `keep` pins the current content of pending items until sent. `unkeep` returns to the newest. */
void fuse_subscription_keep(struct fuse_subscription *sub);
void fuse_subscription_unkeep(struct fuse_subscription *sub);
uint64_t fuse_item_share(const struct fuse_slot *slot, uint64_t sent);

/* ---- protobuf by hand, where the messages are many and all alike ---- */
/* The google.protobuf.Any of an item, with this client's workarounds applied. A modified copy is
 * built in `room`. */
struct chassis_view fuse_item_any(const struct fuse_item *item, struct chassis_buf *room);
void fuse_put_text(struct chassis_buf *out, unsigned field, const char *text);
enum { FUSE_NONCE_MAX = 32 };
void fuse_subscription_nonce(const struct fuse_subscription *sub, uint32_t nonce,
                             char ret_nonce[FUSE_NONCE_MAX]);
void fuse_state_text(const struct fuse_state *state, char ret_version[FUSE_VERSION_MAX + 16]);
/* Parses the sum out of a version. False if Fuse did not produce that version. */
bool fuse_state_sum(const char *version, uint64_t *ret_sum);

/* ---- status.c ---- */
extern const struct fuse_proxy_ops fuse_session_proxy_ops;

#endif
