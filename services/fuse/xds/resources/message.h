/* Short names for Envoy's generated types, and constructors for common values.
 *
 * Threads: none of its own. Ownership: everything lives in the arena. It has no limit, because the
 * limits of routes and of the registry bound the input. */
#ifndef FUSE_XDS_MESSAGE_H
#define FUSE_XDS_MESSAGE_H

#include <chassis/arena.h>

#include "envoy/config/core/v3/address.pb-c.h"
#include "envoy/config/core/v3/base.pb-c.h"
#include "envoy/config/core/v3/config_source.pb-c.h"
#include "envoy/config/core/v3/protocol.pb-c.h"
#include "proto/new.h"

#define CORE(Name)     Envoy__Config__Core__V3__##Name
#define LISTENER(Name) Envoy__Config__Listener__V3__##Name
#define ROUTE(Name)    Envoy__Config__Route__V3__##Name
#define CLUSTER(Name)  Envoy__Config__Cluster__V3__##Name
#define ENDPOINT(Name) Envoy__Config__Endpoint__V3__##Name
#define HTTP(Name)     Envoy__Extensions__Filters__Network__HttpConnectionManager__V3__##Name
#define TLS(Name)      Envoy__Extensions__TransportSockets__Tls__V3__##Name
#define UPSTREAM(Name) Envoy__Extensions__Upstreams__Http__V3__##Name
#define MATCHER(Name)  Envoy__Type__Matcher__V3__##Name

/* An empty message in the arena: ROUTE_NEW(arena, retry_policy) is a ROUTE(RetryPolicy). */
#define ENVOY_NEW(arena, name)    chassis_message_new(arena, &envoy__##name##__descriptor)
#define CORE_NEW(arena, name)     ENVOY_NEW(arena, config__core__v3__##name)
#define LISTENER_NEW(arena, name) ENVOY_NEW(arena, config__listener__v3__##name)
#define ROUTE_NEW(arena, name)    ENVOY_NEW(arena, config__route__v3__##name)
#define CLUSTER_NEW(arena, name)  ENVOY_NEW(arena, config__cluster__v3__##name)
#define ENDPOINT_NEW(arena, name) ENVOY_NEW(arena, config__endpoint__v3__##name)
#define HTTP_NEW(arena, name)                                                                      \
    ENVOY_NEW(arena, extensions__filters__network__http_connection_manager__v3__##name)
#define TLS_NEW(arena, name)      ENVOY_NEW(arena, extensions__transport_sockets__tls__v3__##name)
#define UPSTREAM_NEW(arena, name) ENVOY_NEW(arena, extensions__upstreams__http__v3__##name)
#define MATCHER_NEW(arena, name)  ENVOY_NEW(arena, type__matcher__v3__##name)

/* An array with one element. */
void *fuse_message_list(struct chassis_arena *arena, const void *element);
/* Messages do not own their texts, and do not change them. */
static inline char *fuse_message_text(const char *text)
{
    return (char *)(uintptr_t)text;
}
Google__Protobuf__Any *fuse_message_any(struct chassis_arena *arena,
                                        const ProtobufCMessage *message);
Google__Protobuf__Duration *fuse_message_ms(struct chassis_arena *arena, uint64_t ms);
Google__Protobuf__UInt32Value *fuse_message_u32(struct chassis_arena *arena, uint32_t value);
Google__Protobuf__BoolValue *fuse_message_true(struct chassis_arena *arena);
CORE(RuntimeFractionalPercent) *
    fuse_message_share(struct chassis_arena *arena, uint32_t millionths);
/* Sets a header. Without `replace`, one that is there stays. */
CORE(HeaderValueOption) * fuse_message_header(struct chassis_arena *arena, const char *name,
                                              const char *value, bool replace);
/* Limits each stream by its window. The connection's window is the largest possible, so that unread
 * streams cannot use it up. */
CORE(Http2ProtocolOptions) * fuse_message_http2(struct chassis_arena *arena);
/* A config source that means "use the same ADS stream". */
CORE(ConfigSource) * fuse_message_ads(struct chassis_arena *arena);
CORE(Address) * fuse_message_address(struct chassis_arena *arena, const char *host, uint16_t port);

#endif
