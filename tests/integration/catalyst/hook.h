/* An endpoint of push subscriptions, which is a route in this process and answers as each test tells it;
 * and the group "g" of stream "s" that is pushed there. */
#ifndef DRAFT_TESTS_INTEGRATION_CATALYST_HOOK_H
#define DRAFT_TESTS_INTEGRATION_CATALYST_HOOK_H

#include "rig.h"

#include <chassis/http_route.h>

enum { HITS_MAX = 1000 };

struct hit {
    char id[32], type[64], content_type[128], body[256], authorization[64], attempt[16];
    char origin[64];
    uint64_t at_ms;
};

struct consent { /* what OPTIONS are answered with */
    unsigned status;
    const char *origin, *rate;
};

struct hook {
    struct chassis_server *server;
    struct chassis_http *http;
    char url[64];
    pthread_mutex_t lock;
    struct hit hits[HITS_MAX];
    atomic_uint n;
    unsigned status[64]; /* of the n-th answer; 0 = 200 */
    const char *retry_after;
    struct chassis_call *parked[64]; /* status 1: not answered */
    unsigned n_parked;
    struct consent consent; /* under the lock */
    atomic_uint asked;
    struct hit question; /* the last; its `type` is the rate asked for */
};
extern struct hook hook;

/* The rig with stream "s", and the endpoint. */
int hook_setup(void **state);
int hook_teardown(void **state);
#define HOOK_TEST(f) cmocka_unit_test_setup_teardown(f, hook_setup, hook_teardown)
void hook_consent(struct consent consent);
struct hit hook_question(void); /* the last */
uint64_t hook_now_ms(void);

extern EV(GroupConfig) * group; /* a test changes it, then sends it with one of these */
void push_group_create(void);
void push_group_update(void);

#define STATE(name) DRAFT__EVENTS__V1__PUSH_STATE__PUSH_STATE_##name

const EV(PushStatus) * push_status(void);
bool is_refused_with(const char *reason);

#endif
