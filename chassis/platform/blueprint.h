/* Blueprint's contracts as its clients use them: shorthands and well-known names.
 *
 * Threads: any.
 */
#ifndef CHASSIS_PLATFORM_BLUEPRINT_H
#define CHASSIS_PLATFORM_BLUEPRINT_H

#include "core/registry/key_value/v1/key_value.chassis.h"
#include "core/registry/service_discovery/v1/service_discovery.chassis.h"

#define KV(name)         Core__Registry__KeyValue__V1__##name
#define KV_INIT(name)    CORE__REGISTRY__KEY_VALUE__V1__##name##__INIT
#define SD(name)         Core__Registry__ServiceDiscovery__V1__##name
#define SD_INIT(name)    CORE__REGISTRY__SERVICE_DISCOVERY__V1__##name##__INIT
#define SD_RUNNING(name) CORE__REGISTRY__SERVICE_DISCOVERY__V1__PROCESS_RUNNING_STATE__##name
#define SD_HEALTH(name)  CORE__REGISTRY__SERVICE_DISCOVERY__V1__PROCESS_HEALTH_STATE__##name

#define BLUEPRINT_KIND_VALUE   "type.googleapis.com/core.registry.key_value.v1.Value"
#define BLUEPRINT_FUSE_ADDRESS "fuse_address"

/* An Any that borrows its parts. With an empty value it names a kind. */
static inline Google__Protobuf__Any blueprint_any(const char *kind, struct chassis_view value)
{
    Google__Protobuf__Any any = GOOGLE__PROTOBUF__ANY__INIT;
    any.type_url = (char *)(uintptr_t)kind;
    any.value = (ProtobufCBinaryData){value.len, (uint8_t *)(uintptr_t)value.data};
    return any;
}

/* The metadata of value `i` of a page; NULL if there is none. */
const KV(Meta) * blueprint_list_meta(const KV(ListResponse) * page, size_t i);
/* Appends a client's target ("a:1,b:2") for the URLs of service.entrypoint. CHASSIS_CONFIG. */
int blueprint_target(const char *const *entrypoints, size_t n, struct chassis_buf *out,
                     struct chassis_error *err);

#endif
