#ifndef DRAFT_TESTS_UNIT_PROTO_TEST_H
#define DRAFT_TESTS_UNIT_PROTO_TEST_H

#include "test.h"

#include "all.pb-c.h"
#include "proto/message.h"

#define ALL (&draft__test__v1__all__descriptor)

int scan_tests(void);
int json_tests(void);
int dynamic_tests(void);
int names_tests(void);
int public_tests(void);

static inline struct chassis_arena *arena_of(size_t limit)
{
    struct chassis_arena *arena = test_arena();
    chassis_arena_init(arena, NULL, 0, limit);
    return arena;
}

#endif
