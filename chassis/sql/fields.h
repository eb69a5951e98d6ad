/* Values of SQL into the fields of messages. Threads: any. */
#ifndef CHASSIS_SQL_FIELDS_H
#define CHASSIS_SQL_FIELDS_H

#include <chassis/sql.h>

#include "proto/message.h"

/* The fields that a column's name, such as "price.cents", leads through. */
struct sql_path {
    const char *name; /* borrowed */
    const ProtobufCFieldDescriptor *field;
    struct sql_path *inner; /* in the arena; NULL for the last field */
    /* A cell of this type is stored without a conversion. CHASSIS_SQL_NULL = there is no such type. */
    enum chassis_sql_type usual;
    uint32_t narrow_max; /* of an integer that a field of 32 bits takes; 0 for other fields */
    unsigned offset;
};

int sql_find_path(const ProtobufCMessageDescriptor *type, const char *name,
                  struct chassis_arena *arena, struct sql_path *path, struct chassis_error *err);
/* Sets the field of each cell that is not NULL. Texts and bytes are not copied. */
int sql_set_row(ProtobufCMessage *message, const struct sql_path *paths,
                const struct chassis_sql_value *cells, size_t n, struct chassis_arena *arena,
                struct chassis_error *err);
/* Both steps for one value. */
int sql_set_field(ProtobufCMessage *message, const char *name,
                  const struct chassis_sql_value *value, struct chassis_arena *arena,
                  struct chassis_error *err);
/* Writes one value of the type of `field` to `place`. False if it does not fit. */
bool sql_set_value(const ProtobufCFieldDescriptor *field, const struct chassis_sql_value *value,
                   struct chassis_arena *arena, void *place);
size_t sql_value_size(const ProtobufCFieldDescriptor *field);

#endif
