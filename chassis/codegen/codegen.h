/* protoc-gen-chassis: from the descriptors protoc hands over to C text.
 *
 * Invariants: the same input gives the same bytes; generated code holds constants, thunks and inline
 * wrappers only, so that it needs nothing at link time but the message code, and the code of the options
 * that it uses.
 * Threads: one. Ownership: descriptors belong to the request; text is appended to the caller's buf;
 * names come from an arena that lives as long as the program.
 */
#ifndef CHASSIS_CODEGEN_CODEGEN_H
#define CHASSIS_CODEGEN_CODEGEN_H

#include <google/protobuf/compiler/plugin.pb-c.h>
#include <google/protobuf/descriptor.pb-c.h>

#include <chassis/arena.h>
#include <chassis/buf.h>
#include <chassis/service.h>

struct codegen_type; /* contract.h */
struct codegen_binding;

struct codegen {
    const Google__Protobuf__Compiler__CodeGeneratorRequest *request;
    struct chassis_arena arena;
    const char *prefix;             /* option "prefix=", "" without */
    const char *protoc_gen_c;       /* option "protoc-gen-c=": the generator of message code */
    bool services;                  /* option "services" */
    bool openapi;                   /* option "openapi" */
    bool allow_unchecked_rules;     /* the option of this name */
    const char *document, *version; /* options "document=" and "version="; NULL without */
    struct codegen_type *types;     /* of all files, by name */
    size_t n_types;
    unsigned walks;        /* through the types, so far */
    const char *unchecked; /* such rules of the field or message that is being read, or NULL */
};

/* What the templates need to know of one method. */
struct codegen_method {
    const char *name;     /* "Speak" */
    const char *member;   /* "speak": in the struct of handlers */
    const char *keyword;  /* of C23; `member` is then a macro that adds a suffix. Else NULL */
    const char *symbol;   /* "echo_speak" */
    const char *request;  /* "Examples__Echo__V1__SpeakRequest" */
    const char *response; /* likewise */
    const char *request_descriptor, *response_descriptor;
    enum chassis_method_kind kind;
    enum chassis_idempotency idempotency;
    const Google__Protobuf__MethodDescriptorProto *proto;
    struct codegen_binding *bindings;
    size_t n_bindings;
    /* The fields of the request of a partial update; else NULL. */
    const Google__Protobuf__FieldDescriptorProto *resource, *mask;
    unsigned http_status; /* 0 = 200 */
};
static inline bool streams_in(const struct codegen_method *m)
{
    return m->kind == CHASSIS_CLIENT_STREAM || m->kind == CHASSIS_BIDI_STREAM;
}

static inline bool streams_out(const struct codegen_method *m)
{
    return m->kind == CHASSIS_SERVER_STREAM || m->kind == CHASSIS_BIDI_STREAM;
}

struct codegen_service {
    const char *full_name; /* "examples.echo.v1.EchoService" */
    const char *prefix;    /* "echo" */
    struct codegen_method *methods;
    size_t n_methods;
    unsigned json;              /* bits of enum chassis_json_style */
    struct codegen_type *error; /* the body of its errors by REST; NULL = the usual one */
};
struct codegen_file {
    const Google__Protobuf__FileDescriptorProto *proto;
    const char *base;     /* "examples/echo/v1/echo" */
    const char *symbol;   /* "examples_echo_v1_echo_file" */
    const char *c_prefix; /* of the short names of its types; NULL = they have none */
    const char *symbols;  /* of its services and methods, with a space before and after each */
    struct codegen_service *services;
    size_t n_services;
};

/* names.c: how protobuf-c and we name things. */
const char *codegen_type_name(struct codegen *g, const char *full_name);       /* A__B__FooBar */
const char *codegen_lower_name(struct codegen *g, const char *full_name);      /* a__b__foo_bar */
const char *codegen_descriptor_name(struct codegen *g, const char *full_name); /* …__descriptor */
const char *codegen_snake(struct codegen *g, const char *name);
/* `words` has a space before and after each word. */
bool codegen_has_word(const char *words, const char *word);
/* Whether protoc-gen-c appends an underscore to a field of this name. */
bool codegen_is_escaped_keyword(const char *name);
/* Returns the name of the member that protoc-gen-c makes for a field. */
const char *codegen_derive_member(struct codegen *g, const char *field);
/* Whether it is a keyword of C++ that protoc-gen-c does not know. */
bool codegen_is_newer_keyword(const char *name);
/* Whether it is a macro with some options of the compiler, or after some header of the system. */
bool codegen_may_be_macro(const char *name);
/* Whether C23 has made it a keyword, and protoc-gen-c does not know that. */
bool codegen_is_c23_keyword(const char *name);
/* For a name of those three kinds, the condition of an #if under which it needs a suffix. */
const char *codegen_clash_condition(struct codegen *g, const char *name);
void codegen_file_init(struct codegen *g, const Google__Protobuf__FileDescriptorProto *proto,
                       struct codegen_file *ret_file);
const Google__Protobuf__FileDescriptorProto *codegen_find_file(const struct codegen *g,
                                                               const char *name);

/* main.c: appends the bytes of a message. */
void codegen_pack(const ProtobufCMessage *message, struct chassis_buf *out);

/* header.c and source.c */
void codegen_header(struct codegen *g, const struct codegen_file *file, struct chassis_buf *out);
void codegen_source(struct codegen *g, const struct codegen_file *file, struct chassis_buf *out);
/* functions.c: the part of the header for handlers that return their status. */
void codegen_functions(const struct codegen_service *s, struct chassis_buf *out);
/* short_names.c: the part of the header that CHASSIS_SHORT_NAMES turns on. */
void codegen_short_names(struct codegen *g, const struct codegen_file *file,
                         struct chassis_buf *out);
/* With the prefix blog, ".a.v1.Article.Tag" is blog_Article_Tag. */
char *codegen_short_name(struct codegen *g, const char *prefix, const struct codegen_type *type);

#endif
