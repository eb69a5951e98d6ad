/* Short names of protobuf's well-known types, as <chassis/short_names.h> describes them.
 *
 *     res->created = google_Timestamp_new(.seconds = time(NULL));
 *
 * A generated header with short names includes this one. Without them it is empty.
 * Threads: any.
 */
#ifndef CHASSIS_WELL_KNOWN_H
#define CHASSIS_WELL_KNOWN_H

#ifdef CHASSIS_SHORT_NAMES
#include <google/protobuf/any.pb-c.h>
#include <google/protobuf/duration.pb-c.h>
#include <google/protobuf/empty.pb-c.h>
#include <google/protobuf/field_mask.pb-c.h>
#include <google/protobuf/timestamp.pb-c.h>
#include <google/protobuf/wrappers.pb-c.h>

#include <chassis/short_names.h>

typedef Google__Protobuf__Any google_Any;
#define google_Any_descriptor google__protobuf__any__descriptor
#define google_Any(...)       CHASSIS_LITERAL_(Google__Protobuf__Any, google_Any_descriptor, __VA_ARGS__)
#define google_Any_new(...)   CHASSIS_NEW_(Google__Protobuf__Any, google_Any_descriptor, __VA_ARGS__)

typedef Google__Protobuf__Duration google_Duration;
#define google_Duration_descriptor google__protobuf__duration__descriptor
#define google_Duration(...)                                                                       \
    CHASSIS_LITERAL_(Google__Protobuf__Duration, google_Duration_descriptor, __VA_ARGS__)
#define google_Duration_new(...)                                                                   \
    CHASSIS_NEW_(Google__Protobuf__Duration, google_Duration_descriptor, __VA_ARGS__)

typedef Google__Protobuf__Empty google_Empty;
#define google_Empty_descriptor google__protobuf__empty__descriptor
#define google_Empty(...)                                                                          \
    CHASSIS_LITERAL_(Google__Protobuf__Empty, google_Empty_descriptor, __VA_ARGS__)
#define google_Empty_new(...)                                                                      \
    CHASSIS_NEW_(Google__Protobuf__Empty, google_Empty_descriptor, __VA_ARGS__)

typedef Google__Protobuf__FieldMask google_FieldMask;
#define google_FieldMask_descriptor google__protobuf__field_mask__descriptor
#define google_FieldMask(...)                                                                      \
    CHASSIS_LITERAL_(Google__Protobuf__FieldMask, google_FieldMask_descriptor, __VA_ARGS__)
#define google_FieldMask_new(...)                                                                  \
    CHASSIS_NEW_(Google__Protobuf__FieldMask, google_FieldMask_descriptor, __VA_ARGS__)

typedef Google__Protobuf__Timestamp google_Timestamp;
#define google_Timestamp_descriptor google__protobuf__timestamp__descriptor
#define google_Timestamp(...)                                                                      \
    CHASSIS_LITERAL_(Google__Protobuf__Timestamp, google_Timestamp_descriptor, __VA_ARGS__)
#define google_Timestamp_new(...)                                                                  \
    CHASSIS_NEW_(Google__Protobuf__Timestamp, google_Timestamp_descriptor, __VA_ARGS__)

typedef Google__Protobuf__BoolValue google_BoolValue;
#define google_BoolValue_descriptor google__protobuf__bool_value__descriptor
#define google_BoolValue(...)                                                                      \
    CHASSIS_LITERAL_(Google__Protobuf__BoolValue, google_BoolValue_descriptor, __VA_ARGS__)
#define google_BoolValue_new(...)                                                                  \
    CHASSIS_NEW_(Google__Protobuf__BoolValue, google_BoolValue_descriptor, __VA_ARGS__)

typedef Google__Protobuf__BytesValue google_BytesValue;
#define google_BytesValue_descriptor google__protobuf__bytes_value__descriptor
#define google_BytesValue(...)                                                                     \
    CHASSIS_LITERAL_(Google__Protobuf__BytesValue, google_BytesValue_descriptor, __VA_ARGS__)
#define google_BytesValue_new(...)                                                                 \
    CHASSIS_NEW_(Google__Protobuf__BytesValue, google_BytesValue_descriptor, __VA_ARGS__)

typedef Google__Protobuf__DoubleValue google_DoubleValue;
#define google_DoubleValue_descriptor google__protobuf__double_value__descriptor
#define google_DoubleValue(...)                                                                    \
    CHASSIS_LITERAL_(Google__Protobuf__DoubleValue, google_DoubleValue_descriptor, __VA_ARGS__)
#define google_DoubleValue_new(...)                                                                \
    CHASSIS_NEW_(Google__Protobuf__DoubleValue, google_DoubleValue_descriptor, __VA_ARGS__)

typedef Google__Protobuf__FloatValue google_FloatValue;
#define google_FloatValue_descriptor google__protobuf__float_value__descriptor
#define google_FloatValue(...)                                                                     \
    CHASSIS_LITERAL_(Google__Protobuf__FloatValue, google_FloatValue_descriptor, __VA_ARGS__)
#define google_FloatValue_new(...)                                                                 \
    CHASSIS_NEW_(Google__Protobuf__FloatValue, google_FloatValue_descriptor, __VA_ARGS__)

typedef Google__Protobuf__Int32Value google_Int32Value;
#define google_Int32Value_descriptor google__protobuf__int32_value__descriptor
#define google_Int32Value(...)                                                                     \
    CHASSIS_LITERAL_(Google__Protobuf__Int32Value, google_Int32Value_descriptor, __VA_ARGS__)
#define google_Int32Value_new(...)                                                                 \
    CHASSIS_NEW_(Google__Protobuf__Int32Value, google_Int32Value_descriptor, __VA_ARGS__)

typedef Google__Protobuf__Int64Value google_Int64Value;
#define google_Int64Value_descriptor google__protobuf__int64_value__descriptor
#define google_Int64Value(...)                                                                     \
    CHASSIS_LITERAL_(Google__Protobuf__Int64Value, google_Int64Value_descriptor, __VA_ARGS__)
#define google_Int64Value_new(...)                                                                 \
    CHASSIS_NEW_(Google__Protobuf__Int64Value, google_Int64Value_descriptor, __VA_ARGS__)

typedef Google__Protobuf__StringValue google_StringValue;
#define google_StringValue_descriptor google__protobuf__string_value__descriptor
#define google_StringValue(...)                                                                    \
    CHASSIS_LITERAL_(Google__Protobuf__StringValue, google_StringValue_descriptor, __VA_ARGS__)
#define google_StringValue_new(...)                                                                \
    CHASSIS_NEW_(Google__Protobuf__StringValue, google_StringValue_descriptor, __VA_ARGS__)

typedef Google__Protobuf__UInt32Value google_UInt32Value;
#define google_UInt32Value_descriptor google__protobuf__uint32_value__descriptor
#define google_UInt32Value(...)                                                                    \
    CHASSIS_LITERAL_(Google__Protobuf__UInt32Value, google_UInt32Value_descriptor, __VA_ARGS__)
#define google_UInt32Value_new(...)                                                                \
    CHASSIS_NEW_(Google__Protobuf__UInt32Value, google_UInt32Value_descriptor, __VA_ARGS__)

typedef Google__Protobuf__UInt64Value google_UInt64Value;
#define google_UInt64Value_descriptor google__protobuf__uint64_value__descriptor
#define google_UInt64Value(...)                                                                    \
    CHASSIS_LITERAL_(Google__Protobuf__UInt64Value, google_UInt64Value_descriptor, __VA_ARGS__)
#define google_UInt64Value_new(...)                                                                \
    CHASSIS_NEW_(Google__Protobuf__UInt64Value, google_UInt64Value_descriptor, __VA_ARGS__)
#endif

#endif
