/* A whole Catalyst in one process: journal on disk, broker, groups, gRPC and HTTP on free ports. */
#ifndef DRAFT_TESTS_INTEGRATION_CATALYST_RIG_H
#define DRAFT_TESTS_INTEGRATION_CATALYST_RIG_H

#include "lib/messages.h"

#include <pthread.h>
#include <stdatomic.h>

#include <chassis/client.h>

#include "catalyst/rpc/rpc.h"
#include "catalyst/groups/groups.h"
#include "catalyst/push/push.h"
#include "core/message_broker/actors/v1/actors.chassis.h"
#include "draft/events/v1/events.chassis.h"

#define EV(name)           Draft__Events__V1__##name
#define EV_INIT(name)      DRAFT__EVENTS__V1__##name##__INIT
#define ACTORS(name)       Core__MessageBroker__Actors__V1__##name
#define RPC(service, name) (&events_##service##_service_##name##_method)

/* Parts of requests. */
#define EARLIEST   "'start':{'earliest':true}"
#define TEST_EVENT "'source':'/test','specVersion':'1.0','type':'test.type'"

struct rig {
    char directory[256];
    struct chassis_loop *uv;
    struct chassis_executor *loop, *writer, *preparer;
    struct chassis_executor *reader; /* where the client's callbacks run */
    struct chassis_pool *workers;
    struct chassis_journal *journal;
    struct cat_broker *broker;
    struct cat_groups *groups;
    struct cat_push *push;
    struct cat_service service;
    struct chassis_server *server;
    struct chassis_http *http;
    struct chassis_client *client;
    uint16_t http_port;
    char address[64];
    struct chassis_arena arena;                /* all responses of a test */
    size_t publish_bytes_max, queue_bytes_max; /* set before rig_restart */
    const char *unvalidated_host;              /* of push URLs; NULL = none */
};
extern struct rig rig;

int rig_setup(void **state);
int rig_teardown(void **state);
#define TEST_OF(f) cmocka_unit_test_setup_teardown(f, rig_setup, rig_teardown)
void rig_restart(void); /* drained, as by SIGTERM; it goes on with what is stored */
void rig_drain(void);   /* only the beginning of that: streams end */

/* Another client, with callbacks of its own; then the former one again. */
void rig_new_client(void);
void rig_free_client(struct chassis_client *former);

/* Unary calls. A request is JSON as for test_json. A failure names the caller's line. */
#define rig_call(method, ...) rig_refused(0, "", method, __VA_ARGS__)
#define rig_refused(code, text, method, ...)                                                       \
    rig_check_call(method, rig_request(method, test_json(__VA_ARGS__)), code, text, __FILE__,      \
                   __LINE__)
#define rig_call_message(method, request, code)                                                    \
    rig_check_call(method, request, code, "", __FILE__, __LINE__)
void *rig_request(const struct chassis_method *method, const char *json);
void *rig_check_call(const struct chassis_method *method, const void *request, int code,
                     const char *text, const char *file, int line);

/* A stream with this name that takes nothing by itself. */
void rig_stream(const char *name);
const EV(Stream) * stream_of(const char *name);
const EV(Group) * group_of(const char *name); /* of stream "s" */

/* ---- events ---- */

/* The bytes of an event: id "<n>", source, type and data; NULL = "/test", "test.type", none.
 * Valid until the next call. */
struct chassis_view rig_event(unsigned n, const char *source, const char *type, const char *data);
/* Publish events with these numbers into a stream and wait. */
void rig_publish(const char *stream, unsigned from, unsigned n);
void rig_publish_json(const char *stream, const char *events); /* separated by commas */

/* ---- streams from and to the server ---- */

/* Everything a stream said, in order; waits are for conditions. */
struct tap {
    const struct chassis_method *method;
    struct chassis_client_stream *stream;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    size_t awaited;               /* the number of messages that wakes tap_wait */
    struct chassis_buf *messages; /* as they came */
    atomic_size_t n;
    size_t cap;
    struct chassis_buf *ids; /* of the deliveries in the first `n_noted` messages */
    size_t n_ids, n_noted;
    bool closed;
    int code;
    char text[512];
    bool paused; /* `message` does not return: the client does not read */
};
void tap_open(struct tap *tap, const struct chassis_method *method);
/* One that the server ends: nothing may be sent when it may have done so; ended by tap_closed. */
void tap_open_ending(struct tap *tap, const struct chassis_method *method);
/* Consumer.Consume with this template. `options`: name, value, …, NULL. */
void tap_consume(struct tap *tap, const char *source, const char *type, const char *const *options);
/* Waits for the server's end, frees; its code. */
int tap_closed(struct tap *tap);
#define tap_send(tap, ...) tap_send_json(tap, test_json(__VA_ARGS__))
void tap_send_json(struct tap *tap, const char *json);
void tap_send_bytes(struct tap *tap, struct chassis_view bytes);
void tap_wait(struct tap *tap, size_t n); /* that many messages, or fail when it is closed */
void tap_wait_closed(struct tap *tap);    /* of one that the server ends */
/* Half-closes, waits, frees. */
int tap_end(struct tap *tap);
/* Cancels, waits, frees. */
void tap_cancel(struct tap *tap);
void tap_pause(struct tap *tap, bool paused);

void *tap_message(struct tap *tap, size_t i); /* waits for it, and decodes it */
/* Waits for n deliveries. The ids of all so far, with spaces behind: "1 2 3 ". */
char *tap_ids(struct tap *tap, size_t n);
size_t tap_deliveries(struct tap *tap);

#endif
