#include "base/scope.h"

#include "base/arena_checks.h"
#include "base/dead_stack.h"

enum { ORIGINS_MAX = 128 };

_Thread_local struct scope *scope_current;

/* Such as that of a coroutine, whose blocks may outlast the scope. */
static bool runs_on_other_stack(void)
{
    return dead_stack_below(__builtin_frame_address(0)).size == 0;
}

static void open_arena(struct scope *scope)
{
    if (scope->arena.limit == 0) {
        arena_init_checked(&scope->arena, scope->first, sizeof scope->first, SCOPE_BYTES_MAX);
        scope->is_full = false;
        scope->origins = NULL;
    }
}

struct chassis_arena *scope_get_arena(void)
{
    struct scope *scope = scope_current;
    if (scope == NULL || !scope->keeps || runs_on_other_stack()) {
        return NULL;
    }
    open_arena(scope);
    return &scope->arena;
}

struct scope_origin *scope_get_origin(const void *address, size_t len)
{
    struct scope *scope = scope_current;
    if (scope == NULL || runs_on_other_stack()) {
        return NULL;
    }
    CHASSIS_ASSERT(!scope->keeps);
    open_arena(scope);
    scope->arena.limit = 2 * (size_t)SCOPE_BYTES_MAX;
    unsigned n = 0;
    for (struct scope_origin *o = scope->origins; o != NULL; o = o->next, n++) {
        if (o->address == address && o->len == len) {
            return o;
        }
    }
    struct scope_origin *added =
        n < ORIGINS_MAX ? chassis_arena_alloc(&scope->arena, sizeof *added) : NULL;
    if (added != NULL) {
        *added = (struct scope_origin){.next = scope->origins, .address = address, .len = len};
        scope->origins = added;
    }
    return added;
}
