#include <stdlib.h>
#include <stdio.h>
#include <string.h>

#include <chassis/message.h>

#include "base/assert.h"
#include "fuse/xds/resources/workaround.h"
#include "fuse/xds/state.h"

/* ---- identifying the proxy ---- */

static const char *version_of(const Envoy__Config__Core__V3__Node *node)
{
    bool has_version = node->user_agent_version_type_case ==
                       ENVOY__CONFIG__CORE__V3__NODE__USER_AGENT_VERSION_TYPE_USER_AGENT_VERSION;
    return has_version ? node->user_agent_version : "";
}

static char *user_agent_of(const Envoy__Config__Core__V3__Node *node)
{
    enum { AGENT_MAX = 200 };
    char text[AGENT_MAX] = "";
    const char *version = version_of(node);
    const Envoy__Type__V3__SemanticVersion *build =
        node->user_agent_version_type_case ==
                    ENVOY__CONFIG__CORE__V3__NODE__USER_AGENT_VERSION_TYPE_USER_AGENT_BUILD_VERSION &&
                node->user_agent_build_version != NULL
            ? node->user_agent_build_version->version
            : NULL;
    if (build != NULL) {
        snprintf(text, sizeof text, "%s %u.%u.%u", node->user_agent_name, build->major_number,
                 build->minor_number, build->patch);
    } else {
        snprintf(text, sizeof text, "%s%s%s", node->user_agent_name, version[0] != '\0' ? " " : "",
                 version);
    }
    return chassis_base_strdup(text);
}

/* True if the node has a provider of certificates. */
static bool has_provider(const Envoy__Config__Core__V3__Node *node)
{
    for (size_t i = 0; node->metadata != NULL && i < node->metadata->n_fields; i++) {
        const Google__Protobuf__Value *value = node->metadata->fields[i]->value;
        if (strcmp(node->metadata->fields[i]->key, "draft.tls") == 0 && value != NULL) {
            return value->kind_case == GOOGLE__PROTOBUF__VALUE__KIND_BOOL_VALUE &&
                   value->bool_value;
        }
    }
    return false;
}

static int identify(struct fuse_xds_session *session, const Envoy__Config__Core__V3__Node *node,
                    struct chassis_error *err)
{
    static const Envoy__Config__Core__V3__Node nobody = ENVOY__CONFIG__CORE__V3__NODE__INIT;
    node = node != NULL ? node : &nobody;
    struct fuse_xds *xds = session->xds;
    if (session->group != NULL) {
        return 0;
    }
    if (strlen(node->cluster) > FUSE_NAME_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "node.cluster has %zu bytes: the name of a node group has at most "
                                 "%d",
                                 strlen(node->cluster), FUSE_NAME_MAX);
    }
    session->group = fuse_group_get(xds, node->cluster);
    session->group->n_sessions++;
    chassis_list_append(&session->group->sessions, &session->group_link);
    session->user_agent = user_agent_of(node);
    session->proxy.is_grpc = strncmp(node->user_agent_name, "gRPC", 4) == 0;
    session->trim = (struct fuse_trim){
        .ring_hash = fuse_workaround_fears_ring_hash(node->user_agent_name, version_of(node)),
        .provider = !has_provider(node),
        .socket_matches = session->proxy.is_grpc,
    };
    session->follows_servers = strcmp(node->user_agent_name, "envoy") == 0;
    if (session->fetching) {
        return 0;
    }
    fuse_proxies_add(xds->options.proxies, &session->proxy,
                     node->id[0] != '\0' ? node->id : session->address);
    session->node_id = chassis_base_strdup(
        node->id[0] != '\0' && strlen(node->id) < sizeof session->proxy.id ? node->id
                                                                           : session->proxy.id);
    chassis_log_info(xds->options.log, "a proxy asks", chassis_f_str("proxy", session->proxy.id),
                     chassis_f_str("group", session->group->name),
                     chassis_f_str("agent", session->user_agent),
                     chassis_f_str("address", session->address),
                     chassis_f_str("protocol", session->protocol->name));
    return 0;
}

/* An Envoy that takes listeners or routes serves on when its stream ends, so Fuse remembers it. */
static void note_envoy(struct fuse_xds_session *session, enum fuse_type type)
{
    if (!session->follows_servers || session->fetching || session->proxy.envoy != NULL ||
        (type != FUSE_LISTENER && type != FUSE_ROUTES)) {
        return;
    }
    session->envoy = (struct fuse_envoy){session->node_id, session->group->name,
                                         session->user_agent, session->address};
    fuse_proxies_note_envoy(session->xds->options.proxies, &session->proxy, &session->envoy);
}

/* ---- requests: common to both protocols ---- */

int fuse_session_request(struct fuse_xds_session *session, struct chassis_view encoded,
                         struct chassis_error *err)
{
    struct chassis_arena arena;
    _Alignas(16) uint8_t memory[2048];
    void *message;
    chassis_arena_init(&arena, memory, sizeof memory, 64 << 20);
    int rc = chassis_decode(session->protocol->request_type, encoded, &arena, &message, err);
    rc = rc == 0 ? session->protocol->request(session, message, err) : rc;
    chassis_arena_fini(&arena);
    return rc;
}

struct fuse_subscription *fuse_session_subscription(struct fuse_xds_session *session,
                                                    const Envoy__Config__Core__V3__Node *node,
                                                    const char *type_url, struct chassis_error *err)
{
    if (identify(session, node, err) != 0) {
        return NULL;
    }
    enum fuse_type type = fuse_type_of(type_url);
    if (session->only != FUSE_N_TYPES) {
        if (type_url[0] != '\0' && type != session->only) {
            chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                              "type_url '%.200s' on a stream of '%s': use the aggregated service",
                              type_url, fuse_type_urls[session->only]);
            return NULL;
        }
        type = session->only;
    } else if (type_url[0] == '\0') {
        chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                          "type_url is empty: an aggregated stream needs it in every request");
        return NULL;
    }
    if (type == FUSE_N_TYPES) {
        chassis_log_debug(session->xds->options.log, "nothing of this type is served",
                          chassis_f_str("proxy", session->proxy.id),
                          chassis_f_str("type", type_url));
        return NULL;
    }
    if (session->subs[type] == NULL) {
        session->subs[type] = fuse_subscription_new(session, type);
        note_envoy(session, type);
        if (type == FUSE_SECRET && !session->private_stream) {
            chassis_log_warn(session->xds->options.log,
                             "secrets are not sent over a stream that others can read: use TLS",
                             chassis_f_str("proxy", session->proxy.id));
        }
    }
    return session->subs[type];
}

bool fuse_session_nonce_is_latest(const struct fuse_subscription *sub, const char *nonce)
{
    char latest[FUSE_NONCE_MAX];
    if (sub->nonce == 0) {
        return false;
    }
    fuse_subscription_nonce(sub, sub->nonce, latest);
    return strcmp(latest, nonce) == 0;
}

bool fuse_subscription_is_star(const struct fuse_subscription *sub, const char *name)
{
    return fuse_type_has_wildcard(sub->type) && strcmp(name, "*") == 0;
}

void fuse_subscription_answered(struct fuse_subscription *sub, const Google__Rpc__Status *error)
{
    if (error != NULL) {
        fuse_subscription_refused(sub, error->message);
    } else {
        fuse_subscription_accepted(sub);
    }
}

void fuse_session_fail(struct fuse_xds_session *session, const struct chassis_error *err)
{
    if (!session->failed) {
        session->failed = true;
        chassis_log_warn(session->xds->options.log,
                         "closing an xDS stream: the proxy violated the protocol",
                         chassis_f_str("proxy", session->proxy.id), chassis_f_err(err));
        session->wire.fail(session->wire.data, err);
    }
}

/* ---- lifecycle ---- */

int fuse_xds_open(struct fuse_xds *xds, enum fuse_xds_protocol protocol, enum fuse_type only,
                  const struct fuse_xds_peer *peer, const struct fuse_xds_wire *wire,
                  struct fuse_xds_session **ret_session, struct chassis_error *err)
{
    unsigned max = xds->options.proxies_max;
    if (xds->n_sessions >= max) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "%u proxies are connected, no more are taken: ask another Fuse",
                                 max);
    }
    struct fuse_xds_session *session = chassis_base_zalloc(sizeof *session);
    session->xds = xds;
    session->protocol = protocol == FUSE_XDS_SOTW ? &fuse_sotw : &fuse_delta;
    session->only = only;
    session->wire = *wire;
    session->address = chassis_base_strdup(peer->address);
    session->private_stream = peer->private_stream;
    session->serial = ++xds->serial;
    session->connected_ns = fuse_xds_wall_ns(xds);
    session->proxy.ops = &fuse_session_proxy_ops;
    chassis_list_init(&session->group_link);
    chassis_list_init(&session->pushing);
    chassis_list_append(&xds->sessions, &session->link);
    xds->n_sessions++;
    chassis_gauge_add(xds->metrics.sessions[protocol], 1);
    *ret_session = session;
    return 0;
}

void fuse_xds_close(struct fuse_xds_session *session)
{
    struct fuse_xds *xds = session->xds;
    struct fuse_group *group = session->group;
    session->failed = true; /* nothing is sent any more */
    chassis_list_remove(&session->link);
    chassis_list_remove(&session->pushing);
    for (unsigned type = 0; type < FUSE_N_TYPES; type++) {
        struct fuse_subscription *sub = session->subs[type];
        session->subs[type] = NULL;
        if (sub != NULL) {
            fuse_subscription_free(sub);
        }
    }
    CHASSIS_ASSERT(session->bytes == 0);
    xds->n_sessions--;
    chassis_gauge_add(
        xds->metrics.sessions[session->protocol == &fuse_sotw ? FUSE_XDS_SOTW : FUSE_XDS_DELTA],
        -1);
    if (group != NULL) {
        if (!session->fetching) {
            fuse_proxies_remove(xds->options.proxies, &session->proxy);
        }
        chassis_list_remove(&session->group_link);
        group->n_sessions--;
        fuse_group_release(group);
    }
    chassis_buf_fini(&session->waiting);
    free(session->address);
    free(session->user_agent);
    free(session->node_id);
    free(session);
}

void fuse_xds_writable(struct fuse_xds_session *session)
{
    session->blocked = false;
    if (session->group != NULL) {
        fuse_group_can_take(session->group);
    }
    fuse_session_wake(session);
}

/* ---- a fetch ---- */

static int take_answer(void *data, struct chassis_view response)
{
    chassis_buf_append_view(data, response);
    return 0;
}

static void ignore(void *data, const struct chassis_error *err)
{
}

int fuse_xds_fetch(struct fuse_xds *xds, enum fuse_type only, const struct fuse_xds_peer *peer,
                   struct chassis_view encoded, struct chassis_buf *out, struct chassis_error *err)
{
    struct fuse_xds_session *session;
    const struct fuse_xds_wire wire = {take_answer, ignore, out};
    if (!xds->ready) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                 "Fuse has not read all routes and processes from Blueprint yet");
    }
    int rc = fuse_xds_open(xds, FUSE_XDS_SOTW, only, peer, &wire, &session, err);
    if (rc != 0) {
        return rc;
    }
    session->fetching = true;
    rc = fuse_session_request(session, encoded, err);
    if (rc == 0) {
        fuse_session_push(session);
    }
    fuse_xds_close(session);
    return rc;
}
