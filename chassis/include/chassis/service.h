/* Descriptions of RPC services, as protoc-gen-chassis writes them.
 *
 * A service author rarely touches these: the generated `struct echo_functions` and
 * `echo_service_from(&functions, data)` fill them in.
 * Threads: constant after registration.
 */
#ifndef CHASSIS_SERVICE_H
#define CHASSIS_SERVICE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis_call;
struct chassis_error;
/* <chassis/contract.h> */
struct chassis_message_rules;
struct chassis_openapi;
struct chassis_rest_binding;
struct chassis_update;

/* Which sides of a method send a stream of messages: neither, the server, the client or both. */
enum chassis_method_kind {
    CHASSIS_UNARY,
    CHASSIS_SERVER_STREAM,
    CHASSIS_CLIENT_STREAM,
    CHASSIS_BIDI_STREAM,
};

/* `option idempotency_level` in the contract. */
enum chassis_idempotency {
    CHASSIS_IDEMPOTENCY_UNKNOWN,
    CHASSIS_NO_SIDE_EFFECTS, /* only reads: may be asked for by GET, and again */
    CHASSIS_IDEMPOTENT,      /* running it twice is as running it once: clients may try it again */
};

/* Who may call. Checked before a handler runs; see docs/internals/access.md. */
enum chassis_access {
    CHASSIS_ACCESS_PUBLIC,   /* anyone who can connect */
    CHASSIS_ACCESS_SERVICE,  /* a registered process with a signed token */
    CHASSIS_ACCESS_OPERATOR, /* mTLS with a listed name, the cluster secret, or loopback by config */
    CHASSIS_ACCESS_PEER,     /* another node of the same cluster */
};

/* The message descriptor of protobuf-c, opaque here. */
struct chassis_message_type;

/* One method, generated and constant. `type` pointers are ProtobufCMessageDescriptor. */
struct chassis_method {
    const char *name;    /* "Speak" */
    const char *path;    /* "/examples.echo.v1.EchoService/Speak" */
    const char *service; /* "examples.echo.v1.EchoService" */
    enum chassis_method_kind kind;
    const struct chassis_message_type *request;
    const struct chassis_message_type *response;
    size_t handler_offset; /* of the handler(s) in the generated struct of handlers */
    enum chassis_idempotency idempotency;
    const struct chassis_message_rules *rules; /* of the request; NULL = none */
    const struct chassis_rest_binding *rest;
    size_t n_rest;
    const struct chassis_update *update; /* NULL = it is no partial update */
    unsigned json;                       /* the service's choice: bits of enum chassis_json_style */
    unsigned http_status;                /* of a success by REST; 0 = 200 */
};

/* How the generated struct stores handlers; the generator gives each its true types, and calls go
 * through `invoke` thunks it writes, so no function is called through a wrong type.
 *   unary, server-stream: one function (call, request)
 *   client-stream, bidi:  struct { open(call); message(call, request); end(call); } where `open` and
 *                         `end` may be NULL; `end` = the peer sent its last message */
typedef void (*chassis_invoke_fn)(const void *handlers, struct chassis_call *call,
                                  const void *request);

struct chassis_method_binding {
    const struct chassis_method *method;
    chassis_invoke_fn open;                /* streams from the client only; may be NULL */
    chassis_invoke_fn message;             /* request or message arrived */
    chassis_invoke_fn end;                 /* streams from the client only */
    bool (*present)(const void *handlers); /* false: answer UNIMPLEMENTED */
};

/* A serialised google.protobuf.FileDescriptorProto with its imports, for reflection and JSON. */
struct chassis_file_descriptor {
    const char *name; /* "examples/echo/v1/echo.proto" */
    const uint8_t *data;
    size_t len;
    const struct chassis_file_descriptor *const *imports; /* NULL-terminated */
};

struct chassis_service_type {
    const char *name; /* "examples.echo.v1.EchoService" */
    const struct chassis_method_binding *methods;
    size_t n_methods;
    const struct chassis_file_descriptor *file;
    const struct chassis_openapi *openapi; /* may be NULL */
};

/* Where the code of a method runs. <chassis/call.h> has the rules for each. */
enum chassis_runs_on {
    CHASSIS_ON_WORKER, /* the default; may block */
    CHASSIS_ON_QUEUE,  /* the thread that received the call: cheapest; must not block */
    CHASSIS_ON_LOOP,   /* where the service's state lives: needs no lock; must not block */
};

/* Runs on a worker before the handler gets `request`. It is for work that takes too long on the loop.
 * It leaves its result in chassis_call_state(). An error ends the call, and the handler does not run.
 * It must not end the call itself, and no other code may use the call meanwhile. */
typedef int (*chassis_prepare_fn)(struct chassis_call *call, const void *request,
                                  struct chassis_error *err);

/* Options of a method. The row "*" is for all methods that have no row of their own. Any other row
 * replaces it, unless it has `inherit`. A row that thereby makes its method public although "*" is
 * guarded is reported at the start and by the check `method_access`, unless it has `is_public`. */
struct chassis_method_options {
    const char *method;
    enum chassis_access access;
    bool never_blocks;        /* deprecated: the same as runs_on = CHASSIS_ON_QUEUE */
    bool idempotent;          /* as if the contract said NO_SIDE_EFFECTS */
    bool encoded;             /* not decoded: the handler is given NULL and asks
                                 chassis_call_encoded; checking the bytes is then its own work */
    bool rare;                /* called now and then: calls cost more, connections less memory */
    size_t request_bytes_max; /* 0 = the server's limit */
    enum chassis_runs_on runs_on;
    size_t state_bytes;         /* chassis_call_state() begins as so many zeroed bytes */
    chassis_prepare_fn prepare; /* for the request or first message; not with CHASSIS_ON_QUEUE */
    bool prepare_each;          /* for every message of a stream */
    uint32_t read_ahead;        /* messages that may wait for the loop; 0 = 1 */
    /* The caller needs an access token of service.identity.issuer with this scope, beside `access`.
     * "" = with any scope; NULL = no token is needed. */
    const char *scope;
    /* The longest time for a call; a caller may allow less. 0 = what the caller allows, or if it
     * names no time: 60 s for a unary call by HTTP, else no limit. */
    uint32_t timeout_ms;
    bool never_shed; /* not refused for overload: for what keeps a caller alive, as heartbeats do */
    bool inherit;    /* each option that this row leaves zero is that of the row "*" */
    bool is_public;  /* this row is meant to do without the `access` and `scope` of the row "*" */
    /* A promise: the handler holds no lock and no thread-local state across a call of another service.
     * A unary method on the workers may then run on a fiber, which costs less under load. */
    bool allows_fibers;
};

/* A service as registered: the generated type, the author's handlers, options and data. */
struct chassis_service {
    const struct chassis_service_type *type;
    const void *handlers; /* the generated struct; must outlive the server */
    /* Ends with a row whose method is NULL; may be NULL. */
    const struct chassis_method_options *options;
    void *data; /* chassis_call_data() */
};

/* For the generated …_service_from: a service whose methods are served by `invoke`, which has an entry
 * for each. Where that is NULL the type's own binding stays. */
struct chassis_service chassis_service_rebind(const struct chassis_service_type *type,
                                              const chassis_invoke_fn *invoke, const void *handlers,
                                              void *data);

#ifdef __cplusplus
}
#endif

#endif
