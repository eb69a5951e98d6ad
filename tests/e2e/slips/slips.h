/* What the slips in C and in C++ share. ../chassis/slips.py builds them with each compiler. */
#ifndef TESTS_SLIPS_H
#define TESTS_SLIPS_H

#include <till.chassis.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The service finds it by its name, so it is not static. */
#define SLIP(name)                                                                                 \
    int slip_##name(struct chassis_call *call, const till_Question *req, till_Bill *res,           \
                    struct chassis_error *err)

int answer_with_slip(struct chassis_call *call, const struct chassis_http_request *request,
                     struct chassis_error *err);

extern struct chassis *self;
extern struct chassis_sql *db;
extern struct chassis_cache *cache;
extern struct chassis_client *till; /* the service itself */

#ifdef __cplusplus
}
#endif

/* Sends the bill in a request, and answers with what has arrived there. */
#define MIRROR(...)                                                                                \
    do {                                                                                           \
        till_Bill *seen;                                                                           \
        CHASSIS_TRY(till_mirror_sync(till, __VA_ARGS__, NULL, NULL, &seen, err));                  \
        *res = *seen;                                                                              \
        return 0;                                                                                  \
    } while (0)

/* Runs the statement, ends the literals that it has made, and uses their memory again. */
#define THEN_OVERWRITE(...)                                                                        \
    for (int turn = 0; turn < 2; turn++) {                                                         \
        CHASSIS_BLOCK_ARENA();                                                                     \
        if (turn == 0) {                                                                           \
            __VA_ARGS__;                                                                           \
        }                                                                                          \
        for (int i = 0; turn == 1 && i < 4; i++) {                                                 \
            (void)till_Sum(.cents = 7);                                                            \
        }                                                                                          \
    }

#endif
