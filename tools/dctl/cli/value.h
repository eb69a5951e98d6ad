/* Values of records: from what a user types to google.protobuf.Any, and back to text or JSON.
 *
 * Threads: one at a time. Ownership: results live in dctl->arena.
 */
#ifndef DCTL_VALUE_H
#define DCTL_VALUE_H

#include <google/protobuf/any.pb-c.h>
#include <google/protobuf/timestamp.pb-c.h>

#include "output.h"
#include "proto/message.h"

enum { DCTL_INPUT_MAX = 64 << 20 }; /* bytes read from a file or standard input */

/* Append all that is left. CHASSIS_TOO_LARGE, CHASSIS_UNKNOWN. */
int dctl_read_stream(FILE *f, struct chassis_buf *out);
/* "@FILE" is the file's content, "-" standard input, anything else itself. */
int dctl_read_input(struct dctl *d, const char *argument, struct chassis_view *ret_bytes,
                    struct chassis_error *err);
/* The same for text: gives UTF-8 without a byte order mark, with LF line ends. */
int dctl_read_text(struct dctl *d, const char *argument, struct chassis_view *ret_text,
                   struct chassis_error *err);
/* The argument that means a file: "@FILE", or "-". NULL for NULL. */
const char *dctl_file_input(struct dctl *d, const char *file);
/* The kind a command acts on (--type, --bytes): an Any without a value. */
int dctl_kind(struct dctl *d, Google__Protobuf__Any **ret_kind, struct chassis_error *err);
/* A value of that kind: text for the plain Value, anything with --bytes, else JSON of the message. */
int dctl_value_parse(struct dctl *d, struct chassis_view text, Google__Protobuf__Any **ret_any,
                     struct chassis_error *err);
/* The reverse of dctl_any_content. A message keeps its bytes, and its type need not be known. */
int dctl_value_of_content(struct dctl *d, struct chassis_view bytes,
                          Google__Protobuf__Any **ret_any, struct chassis_error *err);
/* Add to `parent` under `key`: text of a plain Value, the tree of a known message, else
 * {"@type", "value"} with base64. */
void dctl_add_any(struct dctl *d, struct dctl_node *parent, const char *key,
                  const Google__Protobuf__Any *any);
/* The stored bytes: the content of a text or bytes value, otherwise the encoded message. */
struct chassis_view dctl_any_content(struct dctl *d, const Google__Protobuf__Any *any);
/* The type's name without "type.googleapis.com/". */
const char *dctl_type_name(const char *type_url);
/* RFC 3339 with milliseconds; null when `time` is NULL. */
void dctl_add_time(struct dctl *d, struct dctl_node *parent, const char *key,
                   const Google__Protobuf__Timestamp *time);
/* Nanoseconds since the epoch as RFC 3339 with milliseconds; null when 0. */
void dctl_add_time_ns(struct chassis_arena *arena, struct dctl_node *map, const char *key,
                      uint64_t time_ns);
/* All fields of a message under their names: numbers as such, enums in plain words, …_time_ns as
 * "…_time". */
struct dctl_node *dctl_message_node(struct chassis_arena *arena, const void *message);
int dctl_print_message(struct dctl *d, const void *message); /* that node */
/* A message in protobuf's JSON form. NULL after an error. */
struct dctl_node *dctl_message_json(struct chassis_arena *arena, const void *message,
                                    const struct chassis_type_registry *types,
                                    struct chassis_error *err);
/* A message from that form, as text. */
int dctl_message_parse(struct dctl *d, const ProtobufCMessageDescriptor *type,
                       struct chassis_view json, void **ret_message, struct chassis_error *err);
/* A message in file form: unset fields are left out, and enums have their wire names. */
struct dctl_node *dctl_message_input(struct chassis_arena *arena, const void *message);
/* "WHEN_FULL_REFUSE_NEW" of WhenFull -> "refuse_new": without the words of the type's name. */
const char *dctl_enum_word(struct chassis_arena *arena, const ProtobufCEnumDescriptor *type,
                           const char *name);
/* The field of this name, or of the same name in lowerCamelCase; NULL. */
const ProtobufCFieldDescriptor *dctl_field_of(const ProtobufCMessageDescriptor *type,
                                              const char *key);
/* Reads the JSON of --file, as clients write it or dctl prints it. If it has an object under
 * "config", reads that one. Without --file *ret_config is unchanged. 0 or the exit code. */
int dctl_config_read(struct dctl *d, const ProtobufCMessageDescriptor *type, void **ret_config);
/* The YAML documents or JSON values of a file ("-" = standard input), as a list. */
int dctl_documents_read(struct dctl *d, const char *file, struct dctl_node **ret_list,
                        struct chassis_error *err);
/* Converts a tree of YAML. `before` is added to its line numbers. */
struct chassis_yaml_node;
struct dctl_node *dctl_node_of_yaml(struct chassis_arena *a, const struct chassis_yaml_node *y,
                                    unsigned before);
/* A document as a message. The error names file, line and field. `noun` is "route" or the like. */
int dctl_document_message(struct dctl *d, const char *file, struct dctl_node *map, const char *noun,
                          const ProtobufCMessageDescriptor *type, void **ret_message,
                          struct chassis_error *err);
const char *dctl_file_name(const char *file); /* for errors */
/* The message types dctl knows. */
const struct chassis_type_registry *dctl_types(void);

#endif
