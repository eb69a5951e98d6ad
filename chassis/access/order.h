/* The order of the rows of rules, for the files of this module. */
#ifndef CHASSIS_ACCESS_ORDER_H
#define CHASSIS_ACCESS_ORDER_H

#include "access/rules.h"
#include "base/view.h"

static inline int access_compare_permissions(const void *left, const void *right)
{
    const struct access_permission *a = left, *b = right;
    int order = chassis_view_cmp(a->role, b->role);
    order = order != 0 ? order : (int)a->right - (int)b->right;
    order = order != 0 ? order : chassis_view_cmp(a->pattern, b->pattern);
    return order != 0 ? order : chassis_view_cmp(a->type, b->type);
}

static inline int access_compare_bindings(const void *left, const void *right)
{
    const struct access_binding *a = left, *b = right;
    int order = chassis_view_cmp(a->caller, b->caller);
    return order != 0 ? order : chassis_view_cmp(a->role, b->role);
}

static inline int access_compare_tokens(const void *left, const void *right)
{
    return chassis_view_cmp(((const struct access_token *)left)->name,
                            ((const struct access_token *)right)->name);
}

/* The index of the first row that is not before `key`; `n` if there is none. */
static inline size_t access_first(const void *rows, size_t n, size_t size,
                                  int (*compare)(const void *row, struct chassis_view key),
                                  struct chassis_view key)
{
    size_t low = 0;
    while (low < n) {
        size_t middle = low + (n - low) / 2;
        if (compare((const char *)rows + middle * size, key) < 0) {
            low = middle + 1;
        } else {
            n = middle;
        }
    }
    return low;
}

static inline enum access_builtin access_builtin_named(struct chassis_view role)
{
    return chassis_view_is(role, "operator") ? ACCESS_OPERATOR
           : chassis_view_is(role, "viewer") ? ACCESS_VIEWER
                                             : ACCESS_NO_BUILTIN;
}

#endif
