#include "fuse/xds/resources/message.h"

#include <string.h>

#include "base/assert.h"
#include "fuse/xds/resources/part.h"
#include "google/protobuf/duration.pb-c.h"
#include "google/protobuf/wrappers.pb-c.h"

#include <chassis/message.h>

void *fuse_message_list(struct chassis_arena *arena, const void *element)
{
    void **list = chassis_arena_alloc(arena, sizeof *list);
    CHASSIS_ASSERT(list != NULL);
    *list = (void *)(uintptr_t)element;
    return list;
}

Google__Protobuf__Any *fuse_message_any(struct chassis_arena *arena,
                                        const ProtobufCMessage *message)
{
    Google__Protobuf__Any *any = chassis_message_new(arena, &google__protobuf__any__descriptor);
    struct chassis_buf encoded = {0};
    chassis_encode(message, &encoded);
    struct chassis_view copy = chassis_arena_copy(arena, chassis_buf_view(&encoded));
    chassis_buf_fini(&encoded);
    any->type_url =
        chassis_arena_printf(arena, "type.googleapis.com/%s", message->descriptor->name);
    any->value.data = (uint8_t *)(uintptr_t)copy.data;
    any->value.len = copy.len;
    return any;
}

Google__Protobuf__Duration *fuse_message_ms(struct chassis_arena *arena, uint64_t ms)
{
    Google__Protobuf__Duration *duration =
        chassis_message_new(arena, &google__protobuf__duration__descriptor);
    duration->seconds = (int64_t)(ms / 1000);
    duration->nanos = (int32_t)(ms % 1000) * 1000000;
    return duration;
}

Google__Protobuf__UInt32Value *fuse_message_u32(struct chassis_arena *arena, uint32_t value)
{
    Google__Protobuf__UInt32Value *message =
        chassis_message_new(arena, &google__protobuf__uint32_value__descriptor);
    message->value = value;
    return message;
}

Google__Protobuf__BoolValue *fuse_message_true(struct chassis_arena *arena)
{
    Google__Protobuf__BoolValue *message =
        chassis_message_new(arena, &google__protobuf__bool_value__descriptor);
    message->value = true;
    return message;
}

CORE(RuntimeFractionalPercent) *
    fuse_message_share(struct chassis_arena *arena, uint32_t millionths)
{
    CORE(RuntimeFractionalPercent) *share = CORE_NEW(arena, runtime_fractional_percent);
    share->default_value = ENVOY_NEW(arena, type__v3__fractional_percent);
    share->default_value->numerator = millionths;
    share->default_value->denominator =
        ENVOY__TYPE__V3__FRACTIONAL_PERCENT__DENOMINATOR_TYPE__MILLION;
    return share;
}

CORE(HeaderValueOption) * fuse_message_header(struct chassis_arena *arena, const char *name,
                                              const char *value, bool replace)
{
    CORE(HeaderValueOption) *option = CORE_NEW(arena, header_value_option);
    option->header = CORE_NEW(arena, header_value);
    option->header->key = fuse_message_text(name);
    option->header->value = fuse_message_text(value);
    option->append_action =
        replace
            ? ENVOY__CONFIG__CORE__V3__HEADER_VALUE_OPTION__HEADER_APPEND_ACTION__OVERWRITE_IF_EXISTS_OR_ADD
            : ENVOY__CONFIG__CORE__V3__HEADER_VALUE_OPTION__HEADER_APPEND_ACTION__ADD_IF_ABSENT;
    return option;
}

CORE(Http2ProtocolOptions) * fuse_message_http2(struct chassis_arena *arena)
{
    CORE(Http2ProtocolOptions) *http2 = CORE_NEW(arena, http2_protocol_options);
    http2->initial_stream_window_size = fuse_message_u32(arena, FUSE_BUFFER_BYTES);
    http2->initial_connection_window_size = fuse_message_u32(arena, INT32_MAX);
    return http2;
}

CORE(ConfigSource) * fuse_message_ads(struct chassis_arena *arena)
{
    CORE(ConfigSource) *source = CORE_NEW(arena, config_source);
    source->config_source_specifier_case =
        ENVOY__CONFIG__CORE__V3__CONFIG_SOURCE__CONFIG_SOURCE_SPECIFIER_ADS;
    source->ads = CORE_NEW(arena, aggregated_config_source);
    source->resource_api_version = ENVOY__CONFIG__CORE__V3__API_VERSION__V3;
    return source;
}

CORE(Address) * fuse_message_address(struct chassis_arena *arena, const char *host, uint16_t port)
{
    CORE(SocketAddress) *socket = CORE_NEW(arena, socket_address);
    socket->address = fuse_message_text(host);
    socket->port_specifier_case =
        ENVOY__CONFIG__CORE__V3__SOCKET_ADDRESS__PORT_SPECIFIER_PORT_VALUE;
    socket->port_value = port;
    socket->ipv4_compat = strcmp(host, "::") == 0; /* all addresses, as everywhere else */
    CORE(Address) *address = CORE_NEW(arena, address);
    address->address_case = ENVOY__CONFIG__CORE__V3__ADDRESS__ADDRESS_SOCKET_ADDRESS;
    address->socket_address = socket;
    return address;
}
