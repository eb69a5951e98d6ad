/* Handlers that return their status: what the generated …_service_from needs. */
#include <stdatomic.h>

#include <chassis/call.h>
#include <chassis/message.h>

#include "base/arena_checks.h"
#include "base/assert.h"
#include "base/scope.h"
#include "log/mistake.h"
#include "os/current.h"
#include "os/short_tasks.h"
#include "proto/check.h"
#include "rpc/call_impl.h"
#include "rpc/server_impl.h"

/* A type is constant data to its users, so it is kept for the life of the process. */
struct rebound {
    struct rebound *next;
    struct chassis_service_type type;
    struct chassis_method_binding bindings[];
};
static struct rebound *_Atomic all;

/* Copies the response, so that AddressSanitizer reports any part of it that is dead. It does not see
 * the library's own reads, but it does see memcpy. */
static __attribute__((cold)) void show_to_sanitizer(const void *message, struct dead_stack dead)
{
    struct chassis_arena scratch;
    chassis_arena_init(&scratch, NULL, 0, 0);
    if (message_check_outgoing(message, dead, NULL) == 0) {
        (void)chassis_message_copy(message, &scratch);
    }
    chassis_arena_fini(&scratch);
}

void rpc_call_end_with(struct chassis_call *call, int code, const struct chassis_error *err)
{
    if (code > 0) {
        log_mistake("a function has returned a positive number, which is no status: for 404, "
                    "return chassis_error_set(err, CHASSIS_NOT_FOUND, ...)",
                    "method", chassis_call_method(call)->path);
    }
    if (code == 0) {
        chassis_call_finish(call);
    } else if (err != NULL && err->code == code) {
        chassis_call_fail_error(call, err);
    } else if (code > 0) {
        chassis_call_fail(call, CHASSIS_UNKNOWN,
                          "the handler has returned %d, which is no status of <chassis/error.h>",
                          code);
    } else { /* any text in `err` is about another failure */
        if (code == -1) {
            log_mistake(
                "a function has returned -1, which is -EPERM, so its caller is refused with "
                "PERMISSION_DENIED (403): return chassis_error_set(err, CHASSIS_INTERNAL, ...)",
                "method", chassis_call_method(call)->path);
        }
        chassis_call_fail(call, code, "%s", chassis_status_text(code));
    }
}

/* Whether generated code calls the method's function. That code returns right after it has ended the call. */
static bool has_function(const struct chassis_method_binding *binding)
{
    const struct rebound *r = all;
    while (r != NULL &&
           (uintptr_t)binding - (uintptr_t)r->bindings >= r->type.n_methods * sizeof *binding) {
        r = r->next;
    }
    return r != NULL && binding->present == NULL;
}

TAKES_DEAD_STACK void chassis_call_end(struct chassis_call *call, int code, const void *message,
                                       const struct chassis_error *err)
{
    if (call == chassis_os_current && call->method != NULL && has_function(call->method->binding)) {
        chassis_task_set_ending(true);
    }
    if (code != 0 ||
        (message == NULL && chassis_call_method(call)->kind == CHASSIS_SERVER_STREAM)) {
        rpc_call_end_with(call, code, err);
        return;
    }
    if (scope_current != NULL && (scope_current->watches & SCOPE_WATCHES_COPIES) != 0) {
        scope_watch(SCOPE_WATCHES_ANSWER);
    }
    if (arena_has_sanitizer()) {
        show_to_sanitizer(message, DEAD_STACK());
    }
    rpc_call_reply(call, message, DEAD_STACK());
}

struct chassis_service chassis_service_rebind(const struct chassis_service_type *type,
                                              const chassis_invoke_fn *invoke, const void *handlers,
                                              void *data)
{
    struct rebound *r = chassis_base_zalloc(sizeof *r + type->n_methods * sizeof *r->bindings);
    r->type = *type;
    r->type.methods = r->bindings;
    for (size_t i = 0; i < type->n_methods; i++) {
        r->bindings[i] = type->methods[i];
        if (invoke[i] != NULL) {
            r->bindings[i].message = invoke[i];
            r->bindings[i].present = NULL;
        }
    }
    r->next = all;
    while (!atomic_compare_exchange_weak(&all, &r->next, r)) {
    }
    return (struct chassis_service){.type = &r->type, .handlers = handlers, .data = data};
}
