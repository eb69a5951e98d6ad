/* What the generator knows of a contract beyond names: its types, comments and options.
 *
 * Threads: one. Ownership: as in codegen.h.
 */
#ifndef CHASSIS_CODEGEN_CONTRACT_H
#define CHASSIS_CODEGEN_CONTRACT_H

#include <chassis/contract.h>

#include "base/wire.h"
#include "codegen.h"
#include "proto/template.h"
#include "proto/value.h"

typedef Google__Protobuf__FieldDescriptorProto field_proto;
#define FIELD_TYPE(name) GOOGLE__PROTOBUF__FIELD_DESCRIPTOR_PROTO__TYPE__TYPE_##name

struct rule {
    struct chassis_rule is;
    const char *json; /* the operands, with commas between them */
};

/* As struct chassis_value_rules. */
struct value_rules {
    struct rule *rules;
    size_t n_rules;
    enum value_kind kind;
    bool required, skip_zero;
    struct codegen_type *message; /* to check in turn; NULL if the value is none, or is ignored */
    const char *examples;         /* as `json` of a rule; NULL = none */
};

struct field_rules {
    struct value_rules field, keys, items;
};

enum rules_state {
    RULES_UNREAD,
    RULES_NONE,   /* neither the message has rules, nor one within it */
    RULES_NEEDED, /* one of them has */
};

/* A message or an enum. */
struct codegen_type {
    const char *name; /* ".shop.v1.Order" */
    const Google__Protobuf__DescriptorProto *message;
    const Google__Protobuf__DescriptorProto *renamed; /* as protoc-gen-c got it */
    const Google__Protobuf__EnumDescriptorProto *enumeration;
    const Google__Protobuf__FileDescriptorProto *file;
    const char *place; /* in the file, for codegen_comment */
    enum rules_state state;
    struct field_rules *fields; /* one for each of the message */
    struct chassis_oneof_rule *oneofs;
    size_t n_oneofs;
    const char *unchecked; /* names a rule in or within it that the chassis cannot check, or NULL */
    unsigned visited;      /* by the walk of this number */
};

struct codegen_binding {
    struct chassis_rest_binding is;
    struct path_template path;
};

/* ---- types.c ---- */
void codegen_index_types(struct codegen *g);
struct codegen_type *codegen_type(const struct codegen *g, const char *name); /* ".a.B", or NULL */
/* The message or enum of a field; NULL for a scalar. */
struct codegen_type *codegen_type_of(const struct codegen *g, const field_proto *field);
const field_proto *codegen_field(const struct codegen_type *type, struct chassis_view name);
/* The entry type of a map; NULL for other fields. */
struct codegen_type *codegen_map_entry(const struct codegen *g, const field_proto *field);
bool codegen_is_repeated(const field_proto *field);
bool codegen_has_presence(const struct codegen_type *type, const field_proto *field);
/* The field that a google.protobuf.…Value wraps; else `field`. */
const field_proto *codegen_unwrap(const struct codegen *g, const field_proto *field);
/* Whether a path or a query can hold a value of the field as one text. */
bool codegen_is_leaf(const struct codegen *g, const field_proto *field);
/* `place` is the path of SourceCodeInfo: "6.0.2.1." is the second method. "" if there is none. */
const char *codegen_comment(struct codegen *g, const Google__Protobuf__FileDescriptorProto *file,
                            const char *place);
/* Appends a string literal of C. */
void codegen_literal(struct chassis_view text, struct chassis_buf *out);

/* ---- options.c: an option's message, read by the descriptors that protoc sent ---- */
struct option_field {
    const char *name;
    const field_proto *field; /* NULL for an extension */
    struct wire_field wire;
};
struct option {
    struct option_field *fields; /* in the order of their numbers */
    size_t n;
};
/* The extension with this full name in `options`, which may be NULL. Empty if it is not there. */
struct option codegen_option(struct codegen *g, const void *options, const char *extension);
/* An extension that is a number or a text; zeroed if it is not there. */
struct wire_field codegen_option_value(struct codegen *g, const void *options,
                                       const char *extension);
/* Values of google.api.FieldBehavior. */
enum field_behavior {
    BEHAVIOR_REQUIRED = 2,
    BEHAVIOR_OUTPUT_ONLY,
    BEHAVIOR_INPUT_ONLY,
    BEHAVIOR_IMMUTABLE
};
bool codegen_has_behavior(struct codegen *g, const field_proto *field,
                          enum field_behavior behavior);
/* An extension that is a bool. */
bool codegen_option_is_set(struct codegen *g, const void *options, const char *extension);
/* Whether `options` has the extension, if only as an empty message. */
bool codegen_has_option(struct codegen *g, const void *options, const char *extension);
/* The message in `n` fields of one number, merged. */
struct option codegen_option_within(struct codegen *g, const struct option_field *fields, size_t n);
/* How many fields from `at` on have its number. */
size_t codegen_option_run(struct option option, size_t at);
/* The full name of the extension with this number in a type of options, or else the number. */
const char *codegen_extension_name(struct codegen *g, const ProtobufCMessageDescriptor *options,
                                   uint32_t number);
/* Whether `file` needs only the options of this import, and so no C code of it. */
bool codegen_only_options(const struct codegen *g,
                          const Google__Protobuf__FileDescriptorProto *file, size_t dependency);

/* ---- api_options.c: draft/api/options.proto. A style is bits of enum chassis_json_style. ---- */
unsigned codegen_service_style(struct codegen *g,
                               const Google__Protobuf__ServiceDescriptorProto *s);
/* False if the type has no style of its own. */
bool codegen_message_style(struct codegen *g, const struct codegen_type *type, unsigned *ret_style);
/* Refuses a wrong style of any message. */
int codegen_check_message_styles(struct codegen *g, struct chassis_error *err);
/* After the bindings. */
int codegen_read_api_options(struct codegen *g, struct codegen_file *file,
                             struct chassis_error *err);
/* The members `update`, `http_status` and `json` of a struct chassis_method. */
void codegen_api_options_source(const struct codegen_service *s, const struct codegen_method *m,
                                struct chassis_buf *out);
/* Sets `servers`, `license` and `security`. */
void codegen_describe_api(struct codegen *g, const Google__Protobuf__ServiceDescriptorProto *s,
                          struct chassis_openapi *api);

/* ---- message_request.c ---- */
int codegen_refuse_groups(const struct codegen *g, struct chassis_error *err);
/* Appends the request for protoc-gen-c, and sets `renamed` of each message. */
void codegen_pack_message_request(struct codegen *g, struct chassis_buf *out);

/* ---- message_code.c ---- */
/* Whether the option json_name gives the field another name than the derived one. */
bool codegen_has_json_name(const field_proto *field);
/* Completes `text`, which protoc-gen-c wrote for the file `name`. */
int codegen_complete_message_code(struct codegen *g, const char *name, char **text,
                                  struct chassis_error *err);

/* ---- warnings.c ---- */
void codegen_print_warning(const struct codegen *g, const char *file, const char *where,
                           const char *text);
void codegen_warn(struct codegen *g, const Google__Protobuf__FileDescriptorProto *file);
void codegen_warn_of_bindings(struct codegen *g, const struct codegen_file *file);

/* ---- scalar_rules.c ---- */
/* "string" for a field that StringRules are for; NULL if there are no such rules. */
const char *codegen_rules_name(const struct codegen *g, const field_proto *field);
/* Adds one rule of the `group` ("string", "repeated"), given `n` times. */
int codegen_add_rule(struct codegen *g, const char *group, const struct option_field *given,
                     size_t n, struct value_rules *to, struct chassis_error *err);
/* Joins a lower bound with an upper one that lies below it. */
void codegen_join_bounds(struct codegen *g, struct value_rules *rules);
/* Adds a rule that the chassis cannot check to g->unchecked. */
void codegen_note_unchecked(struct codegen *g, const char *group, const char *name);

/* ---- rules.c ---- */
/* Reads the rules of the file's messages, of those of its methods, and of all within them. */
int codegen_read_rules(struct codegen *g, const struct codegen_file *file,
                       struct chassis_error *err);

bool codegen_has_rules(const struct value_rules *rules);
bool codegen_field_has_rules(const struct field_rules *rules);

/* ---- rules_source.c ---- */
/* The name of the type's table; NULL if it needs none. */
const char *codegen_rules_symbol(struct codegen *g, const struct codegen_file *file,
                                 const struct codegen_type *type);
void codegen_rules_source(struct codegen *g, const struct codegen_file *file,
                          struct chassis_buf *out);

/* ---- bindings.c ---- */
int codegen_read_bindings(struct codegen *g, struct codegen_file *file, struct chassis_error *err);
void codegen_bindings_source(const struct codegen_method *m, struct chassis_buf *out);
/* Whether a body is a google.api.HttpBody. `name` is a field of `type`; else it is all of `type`. */
bool codegen_is_raw(const struct codegen *g, const struct codegen_type *type, const char *name);
/* The type that has the last field of "a.b.c", and that field. NULL if there is none. */
const field_proto *codegen_field_at(const struct codegen *g, struct codegen_type **type,
                                    struct chassis_view path);

/* ---- schema_variants.c: one message has several schemas if its JSON differs by its use ---- */
enum schema_use {
    USE_OUTPUT,
    USE_INPUT,
    USE_PATCH, /* nothing is required, and anything may be null */
};
struct schema_view {
    unsigned style;
    enum schema_use use;
};
struct schema_variant {
    struct codegen_type *type;
    struct schema_view view;
    const char *name;
};
struct schemas {
    struct codegen *g;
    struct schema_variant *used; /* those that a $ref names */
    size_t n, cap;
    struct schema_view view; /* of what is being written */
    bool has_zeros;          /* some output may have members that no input needs */
};
void schemas_init(struct schemas *s, struct codegen *g, unsigned style);
/* Sets the view for the fields of `type`. Returns the view before. */
struct schema_view schema_enter(struct schemas *s, const struct codegen_type *type);
/* The name of the type's schema in the present view. It is added to `used`. */
const char *schema_reference(struct schemas *s, struct codegen_type *type);
const char *schema_member_name(const struct schemas *s, const field_proto *field);

/* ---- json_schema.c ---- */
/* Fields that are left out: those of `path` whose names begin with `prefix` ("", "book."). */
struct bound {
    const struct path_template *path;
    const char *prefix;
};
enum binding_extent { NOT_BOUND, PARTLY_BOUND, BOUND };
enum binding_extent schema_bound(struct codegen *g, struct bound bound, const field_proto *field);
const char *schema_name_of(struct codegen *g, const field_proto *field); /* in JSON */
/* The field's comment, and the rules that its schema cannot state. */
void schema_of_field(struct schemas *s, struct codegen_type *type, const field_proto *field,
                     struct bound bound, struct chassis_buf *out);
void schema_of_message(struct schemas *s, struct codegen_type *type, struct bound bound,
                       struct chassis_buf *out);
/* What a $ref to the type leads to. */
void schema_define(struct schemas *s, struct codegen_type *type, struct chassis_buf *out);
/* Whether a request without the field breaks a rule. */
bool schema_is_needed(const struct codegen_type *type, const field_proto *field);
void schema_text(const char *key, const char *text, struct chassis_buf *out); /* unless empty */

/* ---- openapi.c ---- */
const struct chassis_openapi *codegen_openapi(struct codegen *g, const struct codegen_file *file,
                                              size_t service);
void codegen_openapi_source(const struct chassis_openapi *api, const char *prefix,
                            struct chassis_buf *out);

#endif
