/* A route's allowed addresses and the limit of its bodies, in Envoy's filters rbac and buffer. */
#include "base/array.h"
#include "envoy/extensions/filters/http/buffer/v3/buffer.pb-c.h"
#include "envoy/extensions/filters/http/rbac/v3/rbac.pb-c.h"
#include "fuse/xds/resources/filters.h"

#define RBAC(Name)              Envoy__Config__Rbac__V3__##Name
#define RBAC_NEW(arena, name)   ENVOY_NEW(arena, config__rbac__v3__##name)
#define PRINCIPAL(NAME)         ENVOY__CONFIG__RBAC__V3__PRINCIPAL__IDENTIFIER_##NAME
#define BUFFER(Name)            Envoy__Extensions__Filters__Http__Buffer__V3__##Name
#define BUFFER_CASE(NAME)       ENVOY__EXTENSIONS__FILTERS__HTTP__BUFFER__V3__BUFFER_PER_ROUTE__##NAME
#define FILTER_NEW(arena, name) ENVOY_NEW(arena, extensions__filters__http__##name)

const ProtobufCMessage *fuse_allowed_of_listener(struct chassis_arena *arena)
{
    return FILTER_NEW(arena, rbac__v3__rbac); /* without rules it lets all pass */
}

/* REMOTE_IP is the address of the connection, or what a trusted proxy has said (listener.c).
 * DIRECT_REMOTE_IP is always the first. */
static RBAC(Principal) * match_networks(const struct ip_network *networks, unsigned n,
                                        RBAC(Principal__IdentifierCase) address,
                                        struct chassis_arena *arena)
{
    RBAC(Principal) *any = RBAC_NEW(arena, principal);
    any->identifier_case = PRINCIPAL(OR_IDS);
    any->or_ids = RBAC_NEW(arena, principal__set);
    any->or_ids->n_ids = n;
    any->or_ids->ids = chassis_arena_alloc(arena, n * sizeof(void *));
    for (unsigned i = 0; i < n; i++) {
        RBAC(Principal) *one = any->or_ids->ids[i] = RBAC_NEW(arena, principal);
        one->identifier_case = address;
        one->remote_ip = CORE_NEW(arena, cidr_range); /* both kinds share a union */
        one->remote_ip->address_prefix = fuse_message_text(networks[i].address);
        one->remote_ip->prefix_len = fuse_message_u32(arena, networks[i].bits);
    }
    return any;
}

static RBAC(Principal) * combine_principals(RBAC(Principal__IdentifierCase) how,
                                            RBAC(Principal) * a, RBAC(Principal) * b,
                                            struct chassis_arena *arena)
{
    RBAC(Principal) *both = RBAC_NEW(arena, principal);
    both->identifier_case = how;
    both->or_ids = RBAC_NEW(arena, principal__set); /* it shares a union with and_ids */
    both->or_ids->n_ids = 2;
    both->or_ids->ids = chassis_arena_alloc(arena, 2 * sizeof(void *));
    both->or_ids->ids[0] = a;
    both->or_ids->ids[1] = b;
    return both;
}

/* Envoy takes a trusted proxy for the client if it cannot read that proxy's last entry. So the request
 * must come from elsewhere, or X-Forwarded-For must be readable. It ends with the proxy's own address. */
static RBAC(Principal) *
    match_known_clients(const struct fuse_socket_listener *listener, struct chassis_arena *arena)
{
#define OCTET "(?:25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])"
#define GROUP "[0-9a-fA-F]{0,4}"
    static const char *const readable[] = {
        "[0-9a-f.:]+",
        "(?:\\C*,)? *(?:" OCTET "\\.){3}" OCTET ",[0-9a-f.:]+",
        "(?:\\C*,)? *(?:" GROUP ":){2,}(?:" GROUP "|(?:[0-9]+\\.){3}[0-9]+),[0-9a-f.:]+",
    };
    RBAC(Principal) *known = RBAC_NEW(arena, principal);
    known->identifier_case = PRINCIPAL(NOT_ID);
    known->not_id =
        match_networks(listener->trusted, listener->n_trusted, PRINCIPAL(DIRECT_REMOTE_IP), arena);
    for (size_t i = 0; i < ARRAY_LEN(readable); i++) {
        RBAC(Principal) *form = RBAC_NEW(arena, principal);
        form->identifier_case = PRINCIPAL(HEADER);
        form->header = fuse_match_header("x-forwarded-for",
                                         fuse_filters_match_regex(readable[i], arena), arena);
        known = combine_principals(PRINCIPAL(OR_IDS), known, form, arena);
    }
    return known;
}

const ProtobufCMessage *fuse_allowed_of_route(const struct fuse_filters *filters,
                                              const struct fuse_socket_listener *listener,
                                              struct chassis_arena *arena)
{
    RBAC(Principal) *clients =
        match_networks(filters->allowed, filters->n_allowed, PRINCIPAL(REMOTE_IP), arena);
    if (listener->n_trusted != 0) {
        clients = combine_principals(PRINCIPAL(AND_IDS), clients,
                                     match_known_clients(listener, arena), arena);
    }
    RBAC(Permission) *any = RBAC_NEW(arena, permission);
    any->rule_case = ENVOY__CONFIG__RBAC__V3__PERMISSION__RULE_ANY;
    any->any = true;
    RBAC(Policy) *policy = RBAC_NEW(arena, policy);
    policy->n_permissions = 1;
    policy->permissions = fuse_message_list(arena, any);
    policy->n_principals = 1;
    policy->principals = fuse_message_list(arena, clients);
    RBAC(RBAC__PoliciesEntry) *entry = RBAC_NEW(arena, rbac__policies_entry);
    entry->key = fuse_message_text("allow_addresses");
    entry->value = policy;
    Envoy__Extensions__Filters__Http__Rbac__V3__RBACPerRoute *to =
        FILTER_NEW(arena, rbac__v3__rbacper_route);
    to->rbac = FILTER_NEW(arena, rbac__v3__rbac);
    to->rbac->rules = RBAC_NEW(arena, rbac);
    to->rbac->rules->n_policies = 1;
    to->rbac->rules->policies = fuse_message_list(arena, entry);
    return &to->base;
}

static BUFFER(Buffer) * buffer_of(uint32_t bytes_max, struct chassis_arena *arena)
{
    BUFFER(Buffer) *buffer = FILTER_NEW(arena, buffer__v3__buffer);
    buffer->max_request_bytes = fuse_message_u32(arena, bytes_max);
    return buffer;
}

/* Envoy demands a limit here. It holds only for requests that have no virtual host, and get 404. */
const ProtobufCMessage *fuse_body_limit_of_listener(struct chassis_arena *arena)
{
    enum { BYTES_MAX = 1 << 20 };
    return &buffer_of(BYTES_MAX, arena)->base;
}

const ProtobufCMessage *fuse_body_limit_of(uint32_t bytes_max, struct chassis_arena *arena)
{
    BUFFER(BufferPerRoute) *to = FILTER_NEW(arena, buffer__v3__buffer_per_route);
    if (bytes_max == 0) {
        to->override_case = BUFFER_CASE(OVERRIDE_DISABLED);
        to->disabled = true;
    } else {
        to->override_case = BUFFER_CASE(OVERRIDE_BUFFER);
        to->buffer = buffer_of(bytes_max, arena);
    }
    return &to->base;
}
