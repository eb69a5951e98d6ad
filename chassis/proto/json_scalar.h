/* Single values of fields as JSON, in a style of proto/schema.h. Threads: any. */
#ifndef CHASSIS_PROTO_JSON_SCALAR_H
#define CHASSIS_PROTO_JSON_SCALAR_H

#include "proto/wire.h"

/* Anything but a message. A zeroed wire field prints the default. */
void json_print_scalar(const ProtobufCFieldDescriptor *field, const struct wire_field *wire,
                       unsigned style, struct chassis_buf *out);
/* What stands for a field of `type` that is not set. */
void json_print_zero(const ProtobufCMessageDescriptor *type, const ProtobufCFieldDescriptor *field,
                     unsigned style, struct chassis_buf *out);
/* Whether a field with presence is null while it is not set. A choice in a oneof is left out. */
bool json_may_be_null(const ProtobufCMessageDescriptor *type,
                      const ProtobufCFieldDescriptor *field);
/* False if it is out of range. */
bool json_print_timestamp(int64_t seconds, int64_t nanos, unsigned style, struct chassis_buf *out);

#endif
