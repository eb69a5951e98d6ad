#include "base/scope.h"

#include "base/arena_checks.h"

_Thread_local struct scope *scope_current;

struct chassis_arena *scope_get_arena(void)
{
    struct scope *scope = scope_current;
    if (scope == NULL || !scope->keeps) {
        return NULL;
    }
    if (scope->arena.limit == 0) {
        arena_init_checked(&scope->arena, scope->first, sizeof scope->first, SCOPE_BYTES_MAX);
    }
    return &scope->arena;
}
