/* Values of SQL into the fields of messages. Threads: any. */
#ifndef CHASSIS_SQL_FIELDS_H
#define CHASSIS_SQL_FIELDS_H

#include <chassis/sql.h>

#include "proto/message.h"

/* Sets the field at `path`, such as "price.cents". Texts and bytes are not copied. */
int sql_set_field(ProtobufCMessage *message, const char *path,
                  const struct chassis_sql_value *value, struct chassis_arena *arena,
                  struct chassis_error *err);
/* Writes one value of the type of `field` to `place`. False if it does not fit. */
bool sql_set_value(const ProtobufCFieldDescriptor *field, const struct chassis_sql_value *value,
                   struct chassis_arena *arena, void *place);
size_t sql_value_size(const ProtobufCFieldDescriptor *field);

#endif
