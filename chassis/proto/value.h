/* The values of fields, in the form that rules compare them in. Used by validate.c.
 *
 * Threads: any. Ownership: a value borrows from its message.
 */
#ifndef CHASSIS_PROTO_VALUE_H
#define CHASSIS_PROTO_VALUE_H

#include <protobuf-c/protobuf-c.h>

#include <chassis/buf.h>
#include <chassis/contract.h>

enum value_kind {
    VALUE_SIGNED, /* also enums */
    VALUE_UNSIGNED,
    VALUE_BOOL,
    VALUE_REAL,
    VALUE_TEXT, /* also bytes */
    VALUE_TIME, /* a Duration or Timestamp */
    VALUE_MESSAGE,
};

struct value {
    enum value_kind kind;
    struct chassis_rule_value is;
};

/* `member` points to one value of `field` in a struct. A wrapper gives what it wraps. */
struct value value_at(const ProtobufCFieldDescriptor *field, const void *member);
/* As strcmp, or VALUE_UNORDERED if one is NaN. */
enum { VALUE_UNORDERED = 2 };
int value_compare(enum value_kind kind, const struct chassis_rule_value *a,
                  const struct chassis_rule_value *b);
/* Sorts `values`. NaN differs from itself. */
size_t value_count_distinct(struct value *values, size_t n);
/* What a rule compares: `value` itself, or its size. */
struct value value_measure(struct value value, enum chassis_rule_measure measure);
/* `measured` comes from value_measure. CHASSIS_RULE_UNIQUE is left to the caller. */
bool value_keeps(const struct value *measured, const ProtobufCFieldDescriptor *field,
                 const struct chassis_rule *rule);
/* Appends a number or a truth value. */
void value_print(const struct value *value, const ProtobufCFieldDescriptor *field,
                 struct chassis_buf *out);

#endif
