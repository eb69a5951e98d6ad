#include "replica/request_digest.h"

#include <chassis/http_route.h>

#include "base/hash.h"
#include "base/wire.h"
#include "proto/message.h"
#include "proto/schema.h"

static uint32_t add_number(uint32_t crc, uint64_t number)
{
    uint8_t bytes[8];
    chassis_put_le64(bytes, number);
    return chassis_crc32c(crc, bytes, sizeof bytes);
}

static uint32_t add_bytes(uint32_t crc, struct chassis_view bytes)
{
    crc = add_number(crc, bytes.len);
    return bytes.len != 0 ? chassis_crc32c(crc, bytes.data, bytes.len) : crc;
}

/* The fields count in their order, but map entries are summed: a client may send them in another
 * order each time. The decoder has bounded the depth. */
static uint32_t digest_encoded(const ProtobufCMessageDescriptor *type, struct chassis_view encoded)
{
    struct chassis_reader reader = chassis_reader(encoded);
    uint32_t ordered = 0;
    uint64_t unordered = 0;
    for (struct wire_field f; wire_read(&reader, &f);) {
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field(type, f.number);
        bool nested = field != NULL && field->type == PROTOBUF_C_TYPE_MESSAGE;
        uint32_t crc = add_number(add_number(0, f.number), f.value);
        crc = nested ? add_number(crc, digest_encoded(field->descriptor, f.bytes))
                     : add_bytes(crc, f.bytes);
        if (nested && schema_map_entry(type, field) != NULL) {
            unordered += (uint64_t)crc * crc; /* CRCs are linear, and swapped values could cancel */
        } else {
            ordered = add_number(ordered, crc);
        }
    }
    return add_number(ordered, unordered);
}

static uint32_t not_zero(uint32_t digest)
{
    return digest != 0 ? digest : 1;
}

uint32_t replica_digest_message(const void *message)
{
    const ProtobufCMessage *m = message;
    struct chassis_buf encoded = {0};
    chassis_message_encode(m, &encoded);
    uint32_t digest = digest_encoded(m->descriptor, chassis_buf_view(&encoded));
    chassis_buf_fini(&encoded);
    return not_zero(digest);
}

static uint32_t digest_route(const struct chassis_call *call)
{
    const struct chassis_http_request *request = chassis_call_request(call);
    uint32_t crc = add_bytes(add_bytes(0, chassis_view_str(request->path)), request->body);
    const char *name;
    for (size_t i = 0; (name = chassis_http_query_name(call, i)) != NULL; i++) {
        crc = add_bytes(crc, chassis_view_str(name));
        crc = add_bytes(crc, chassis_view_str(chassis_http_query(call, name)));
    }
    return crc;
}

static uint32_t digest_request(const struct chassis_call *call)
{
    const struct chassis_method *method = chassis_call_method(call);
    const void *message = chassis_call_request(call);
    if (method->request == NULL && strcmp(method->service, "http") == 0) {
        return digest_route(call);
    }
    return message != NULL && method->request != NULL
               ? replica_digest_message(message)
               : replica_digest_bytes(chassis_call_encoded(call));
}

uint32_t replica_digest_call(const struct chassis_call *call, uint32_t command_id)
{
    const struct chassis_method *method = chassis_call_method(call);
    uint32_t crc = add_bytes(add_number(0, command_id), chassis_view_str(method->path));
    if (method->kind == CHASSIS_UNARY || method->kind == CHASSIS_SERVER_STREAM) {
        crc = add_number(crc, digest_request(call));
    }
    return not_zero(crc);
}

uint32_t replica_digest_bytes(struct chassis_view bytes)
{
    return not_zero(add_bytes(0, bytes));
}
