/* The records in Blueprint that dctl machine reads and writes: see member.h. */
#include "core/registry/key_value/v1/key_value.chassis.h"
#include "member.h"

#define KV(name) Core__Registry__KeyValue__V1__##name

int machine_record_get(struct dctl *d, const char *type, const char *key,
                       struct chassis_view *ret_value, struct chassis_error *err)
{
    KV(GetRequest) req = CORE__REGISTRY__KEY_VALUE__V1__GET_REQUEST__INIT;
    KV(GetResponse) * res;
    Google__Protobuf__Any kind = GOOGLE__PROTOBUF__ANY__INIT;
    kind.type_url = MACHINE_TEXT(d, "type.googleapis.com/%s", type);
    req.key = MACHINE_TEXT(d, "%s", key);
    req.value = &kind;
    int rc = DCTL_READ(d, key_value_get, &req, &res, err);
    if (rc == 0) {
        *ret_value = res->value != NULL
                         ? chassis_view(res->value->value.data, res->value->value.len)
                         : chassis_view(NULL, 0);
    }
    return rc;
}

int machine_record_set(struct dctl *d, const char *key, const ProtobufCMessage *message,
                       struct chassis_error *err)
{
    KV(SetRequest) req = CORE__REGISTRY__KEY_VALUE__V1__SET_REQUEST__INIT;
    KV(SetResponse) * res;
    Google__Protobuf__Any value = GOOGLE__PROTOBUF__ANY__INIT;
    value.type_url = MACHINE_TEXT(d, "type.googleapis.com/%s", message->descriptor->name);
    value.value.data =
        chassis_arena_alloc(&d->arena, protobuf_c_message_get_packed_size(message) + 1);
    value.value.len = protobuf_c_message_pack(message, value.value.data);
    req.key = MACHINE_TEXT(d, "%s", key);
    req.value = &value;
    return DCTL_CALL(d, key_value_set, dctl_request_id(d), &req, &res, err);
}
