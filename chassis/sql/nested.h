/* JSON that a database has made of columns, as by json_agg, rewritten into protobuf's JSON. A value
 * may then be spelt within JSON as in a column. What protobuf reads as it is keeps its meaning.
 *
 * Threads: any.
 */
#ifndef CHASSIS_SQL_NESTED_H
#define CHASSIS_SQL_NESTED_H

#include "proto/message.h"

/* As chassis_json_parse, ignoring unknown members. False if the JSON does not fit the type. */
bool sql_parse_nested(const ProtobufCMessageDescriptor *type, struct chassis_view json,
                      struct chassis_arena *arena, ProtobufCMessage **ret_message);

#endif
