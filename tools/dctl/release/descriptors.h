/* The messages, enums and methods of a FileDescriptorSet, by their full names.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_RELEASE_DESCRIPTORS_H
#define DCTL_RELEASE_DESCRIPTORS_H

#include "files.h"
#include "google/protobuf/descriptor.pb-c.h"

#define PB(type) Google__Protobuf__##type##DescriptorProto

/* One of the three pointers is set. */
struct release_symbol {
    const char *name; /* "shop.v1.Order", "shop.v1.OrderService.Get" */
    const char *file;
    const PB() * message;
    const PB(Enum) * enumeration;
    const PB(Method) * method;
    bool in_request, in_response; /* a method takes or returns it, or something that holds it */
    bool ignores_unknown;         /* by the option of this message, or of this method's service */
    bool in_strict_request;       /* a request holds it, and nothing around it has that option */
};

struct release_symbols {
    struct release_symbol *items; /* sorted by name */
    size_t n, cap;
    struct host_words files;
};

/* Leaves out the files of google/ and buf/, which are not the project's. */
int release_symbols_read(struct dctl *d, struct chassis_view set,
                         struct release_symbols *ret_symbols, struct chassis_error *err);
/* `name` may begin with a dot, or be NULL. NULL if there is none. */
struct release_symbol *release_symbol_find(const struct release_symbols *symbols, const char *name);

/* A rule of the option google.api.http. */
struct release_binding {
    const char *text;     /* "GET /v1/orders/{id}" */
    const char *requests; /* the same without the names of variables: what a caller sends */
    const char *bodies;   /* the fields of the bodies of request and answer */
};
/* The result ends with one whose text is NULL. */
const struct release_binding *release_bindings(struct dctl *d, const PB(Method) * method);

#endif
