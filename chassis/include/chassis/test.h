/* Tests of a service: its real `setup` runs without a socket or a file, in virtual time.
 *
 *     static void a_slow_bank_loses_no_order(struct chassis_test *t)
 *     {
 *         chassis_test_answer(t, "billing", &billing_charge_method, "{\"paid\":true}");
 *         chassis_test_delay(t, "billing", 3000);
 *         chassis_test_call(t, "Place", "{\"item\":\"tea\"}", 0, "{\"state\":\"PAID\"}");
 *         chassis_test_published(t, "order.placed", 1);
 *     }
 *     CHASSIS_TEST_MAIN(setup, a_slow_bank_loses_no_order)
 *
 * CMake's chassis_service(… TESTS test.c) builds and registers it. See docs/guide/testing.md.
 *
 * Each test runs with 20 seeds, each time in a new process. The seed decides the order of all that
 * happens at the same time. The service starts at the first function that needs it. Time passes only
 * while everything waits. If something is not as expected, the test ends with file, line and seed.
 *
 * Databases are SQLite in memory. If the variable CHASSIS_TEST_POSTGRES has the URL of a PostgreSQL
 * server, each run gets a new schema there instead.
 *
 * A pattern is JSON with the members that must be there; NULL matches anything. Lists must have the
 * same length. A zero, false or empty value also matches a member that is absent.
 *
 * Threads: one runs at a time. A test may block, and so call anything that a worker may call. Fakes
 * may use the checks at the end of this file. The other functions are for the test's thread.
 * Ownership: arguments are copied. Results live until the test ends.
 */
#ifndef CHASSIS_TEST_H
#define CHASSIS_TEST_H

#include <chassis/chassis.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis_test;

/* ---- before the service starts ---- */

/* As the flag --KEY=VALUE. No configuration file or variable is read. */
void chassis_test_config(struct chassis_test *t, const char *key, const char *value);
/* What chassis_secret finds. */
void chassis_test_secret(struct chassis_test *t, const char *name, const char *value);
/* The date at the start, as in RFC 3339. The default is "2030-01-01T00:00:00Z". */
void chassis_test_date(struct chassis_test *t, const char *date);

/* ---- other services; `name` is the target that the service gives to chassis_client ---- */

/* A fake with handlers of its own. One name may serve several services. */
void chassis_test_serve(struct chassis_test *t, const char *name, struct chassis_service service);
/* A fake without code: from now on the unary `method` answers with this JSON. */
void chassis_test_answer(struct chassis_test *t, const char *name,
                         const struct chassis_method *method, const char *answer);
/* The next `calls` calls fail with `code` and do not run. A retry counts as a call. */
void chassis_test_fault(struct chassis_test *t, const char *name, int code, unsigned calls);
/* The next `calls` calls run, but their answers are lost: the caller gets CHASSIS_UNAVAILABLE. */
void chassis_test_lose(struct chassis_test *t, const char *name, unsigned calls);
/* From now on calls need `ms` to arrive. */
void chassis_test_delay(struct chassis_test *t, const char *name, uint64_t ms);
/* So far `times` calls of `method` were sent whose first message matches the pattern `request`. */
void chassis_test_called(struct chassis_test *t, const char *name,
                         const struct chassis_method *method, const char *request, unsigned times);

/* From now on chassis_fetch gets this answer. `url` matches exactly, or as a prefix if it ends in
 * '*'. For faults, losses and delays the name is the URL's host, with its port if it has one. */
void chassis_test_http(struct chassis_test *t, const char *method, const char *url, unsigned status,
                       const char *body);
/* So far `times` such requests were sent. Returns the body of the last one. */
const char *chassis_test_fetched(struct chassis_test *t, const char *method, const char *url,
                                 unsigned times);

/* ---- calls of the service ---- */

/* Who makes the next calls; at first CHASSIS_ACCESS_PUBLIC. `claims` is the JSON object of a user's
 * access token, such as {"sub":"ann","scope":"orders"}; NULL = no token. */
void chassis_test_caller(struct chassis_test *t, enum chassis_access access, const char *claims);
/* A header of the next calls; NULL removes it. */
void chassis_test_header(struct chassis_test *t, const char *key, const char *value);
/* The deadline of the next calls; at first 0 = none. */
void chassis_test_timeout(struct chassis_test *t, uint64_t ms);

/* Calls `method` ("Place", or "shop.v1.Orders/Place") with JSON and expects the status `code`. With
 * code 0, `answer` is a pattern and the answer is returned as JSON. Otherwise `answer` is a part of
 * the status text, and the text is returned. */
const char *chassis_test_call(struct chassis_test *t, const char *method, const char *request,
                              int code, const char *answer);

/* Sends an HTTP request to a REST path or an HTTP route, expects `status`, and returns the body of
 * the answer. `path` may have a query. `body` may be NULL, and is JSON unless a header content-type is
 * set. For an answer in JSON, each member of `pattern` must be there with just this name and form,
 * also a zero or null. For any other, `pattern` is a part of it. */
const char *chassis_test_request(struct chassis_test *t, const char *method, const char *path,
                                 const char *body, unsigned status, const char *pattern);
/* A field of a form, or with `filename` a file. */
struct chassis_test_part {
    const char *name, *value;
    const char *filename, *content_type; /* may be NULL */
    size_t len;                          /* of `value`; 0 = up to its NUL */
};
/* As chassis_test_request, with a form as the body. `parts` ends with one whose name is NULL. A form of
 * plain fields is URL-encoded, any other is multipart. */
const char *chassis_test_form(struct chassis_test *t, const char *method, const char *path,
                              const struct chassis_test_part *parts, unsigned status,
                              const char *pattern);
/* A header of the answer to the last request; NULL if it is absent. Several are joined by ", ". */
const char *chassis_test_answer_header(struct chassis_test *t, const char *name);

/* Calls at the same time, and streams. Calls that are open when the test ends are cancelled. */
struct chassis_test_call;
/* Does not wait. `request` is the first message; NULL = none yet, for a stream from the client. */
struct chassis_test_call *chassis_test_start(struct chassis_test *t, const char *method,
                                             const char *request);
void chassis_test_send(struct chassis_test *t, struct chassis_test_call *call, const char *message);
/* Waits for the next message of a stream, which must match the pattern, and returns it. */
const char *chassis_test_receive(struct chassis_test *t, struct chassis_test_call *call,
                                 const char *message);
void chassis_test_cancel(struct chassis_test *t, struct chassis_test_call *call);
/* Ends the sending, waits for the end of the call and returns its status. */
int chassis_test_wait(struct chassis_test *t, struct chassis_test_call *call);
/* The same with the expectations and the result of chassis_test_call. */
const char *chassis_test_finish(struct chassis_test *t, struct chassis_test_call *call, int code,
                                const char *answer);

/* ---- WebSockets ---- */

struct chassis_test_socket;
/* Opens one with the present caller and headers, and expects `status`: 101, or that of a refusal.
 * It answers pings, and may stay open when the test ends. */
struct chassis_test_socket *chassis_test_socket_open(struct chassis_test *t, const char *path,
                                                     unsigned status);
/* Sends one message, and does not wait for its handler. */
void chassis_test_socket_send(struct chassis_test *t, struct chassis_test_socket *socket,
                              const char *text);
void chassis_test_socket_send_binary(struct chassis_test *t, struct chassis_test_socket *socket,
                                     struct chassis_view data);
/* Waits for the next message, and returns it. A `pattern` that begins with '{' is matched as by
 * chassis_test_request. Any other is the whole text. */
const char *chassis_test_socket_receive(struct chassis_test *t, struct chassis_test_socket *socket,
                                        const char *pattern);
struct chassis_view chassis_test_socket_receive_binary(struct chassis_test *t,
                                                       struct chassis_test_socket *socket);
/* Closes it with `code`, and waits for the end. With 1006 the connection is lost instead. */
void chassis_test_socket_close(struct chassis_test *t, struct chassis_test_socket *socket,
                               unsigned code);
/* Waits until the service closes it, with `code` and no further message. Returns the reason. */
const char *chassis_test_socket_closed(struct chassis_test *t, struct chassis_test_socket *socket,
                                       unsigned code);

/* ---- events, data, time ---- */

/* Catalyst has a stream whose rule takes the events of `type`, which is written as in a
 * subscription. They then reach only subscriptions to streams with such a rule. An event that names
 * no stream and that no rule takes reaches the subscriptions of every stream without a rule. */
void chassis_test_stream(struct chassis_test *t, const char *stream, const char *type);
/* The event arrives. Returns when every consumer group has handled it once. After a failure it is
 * delivered again as time advances. The same id can be given twice, as a second delivery. */
void chassis_test_event(struct chassis_test *t, const struct chassis_event *event);
/* The service has published `times` events of `type` so far. Returns the data of the last one. */
const char *chassis_test_published(struct chassis_test *t, const char *type, unsigned times);
/* So many events have become dead letters so far. */
void chassis_test_dead_letters(struct chassis_test *t, unsigned times);
/* Runs one statement in the service's database. Returns the rows as a JSON list of objects, which
 * must match the pattern `rows`. */
const char *chassis_test_query(struct chassis_test *t, const char *database, const char *sql,
                               const char *rows);
/* Lets `ms` pass. Timers, schedules and retries run as they become due. */
void chassis_test_advance(struct chassis_test *t, uint64_t ms);
/* The running service, for chassis_cache, <chassis/records.h> and the like. */
struct chassis *chassis_test_chassis(struct chassis_test *t);

/* ---- checks and texts ---- */

/* Each ends the test as failed: `check` if the condition is false, `equal` if the numbers differ,
 * `match` if the JSON does not match the pattern, and `fail` always. */
#define chassis_test_check(t, condition)                                                           \
    ((condition) ? (void)0 : chassis_test_fail(t, "this is false: %s", #condition))
void chassis_test_equal(struct chassis_test *t, int64_t actual, int64_t expected);
void chassis_test_match(struct chassis_test *t, const char *json, const char *pattern);
void chassis_test_fail(struct chassis_test *t, const char *format, ...) CHASSIS_PRINTF(2, 3)
    __attribute__((noreturn));
/* The value at a path such as "lines.0.sku". A string comes without its quotes. */
const char *chassis_test_value(struct chassis_test *t, const char *json, const char *path);
const char *chassis_test_format(struct chassis_test *t, const char *format, ...)
    CHASSIS_PRINTF(2, 3);

/* ---- the program ---- */

struct chassis_test_suite {
    void (*setup)(struct chassis *c);
    void (*const *tests)(struct chassis_test *t); /* ends with NULL */
    const char *names;                            /* of the tests, with commas between them */
};
/* `setup` has the chassis_with_… calls of the service. The kit's main takes the place of the
 * service's. */
#define CHASSIS_TEST_MAIN(setup, ...)                                                              \
    static void (*const chassis_test_list[])(struct chassis_test *) = {__VA_ARGS__, NULL};         \
    const struct chassis_test_suite chassis_test_suite = {setup, chassis_test_list, #__VA_ARGS__};
extern const struct chassis_test_suite chassis_test_suite;

/* Notes the place that a failure names. The macros below call it. */
struct chassis_test *chassis_test_at(struct chassis_test *t, const char *file, int line);

#ifndef CHASSIS_TEST_NO_MACROS
/* clang-format off: a table */
/* The macros that wrap the test functions use this, so that a failure names its line. */
#define CHASSIS_TEST_AT(t)                chassis_test_at(t, __FILE__, __LINE__)
#define chassis_test_config(t, ...)       chassis_test_config(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_secret(t, ...)       chassis_test_secret(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_date(t, ...)         chassis_test_date(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_serve(t, ...)        chassis_test_serve(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_answer(t, ...)       chassis_test_answer(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_fault(t, ...)        chassis_test_fault(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_called(t, ...)       chassis_test_called(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_http(t, ...)         chassis_test_http(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_fetched(t, ...)      chassis_test_fetched(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_caller(t, ...)       chassis_test_caller(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_call(t, ...)         chassis_test_call(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_request(t, ...)      chassis_test_request(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_form(t, ...)         chassis_test_form(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_start(t, ...)        chassis_test_start(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_send(t, ...)         chassis_test_send(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_receive(t, ...)      chassis_test_receive(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_wait(t, ...)         chassis_test_wait(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_finish(t, ...)       chassis_test_finish(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_stream(t, ...)       chassis_test_stream(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_event(t, ...)        chassis_test_event(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_published(t, ...)    chassis_test_published(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_dead_letters(t, ...) chassis_test_dead_letters(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_query(t, ...)        chassis_test_query(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_advance(t, ...)      chassis_test_advance(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_chassis(t)           chassis_test_chassis(CHASSIS_TEST_AT(t))
#define chassis_test_equal(t, ...)        chassis_test_equal(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_match(t, ...)        chassis_test_match(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_fail(t, ...)         chassis_test_fail(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_value(t, ...)        chassis_test_value(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_socket_open(t, ...)  chassis_test_socket_open(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_socket_send(t, ...)  chassis_test_socket_send(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_socket_send_binary(t, ...)                                                    \
    chassis_test_socket_send_binary(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_socket_receive(t, ...)                                                        \
    chassis_test_socket_receive(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_socket_receive_binary(t, ...)                                                 \
    chassis_test_socket_receive_binary(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_socket_close(t, ...) chassis_test_socket_close(CHASSIS_TEST_AT(t), __VA_ARGS__)
#define chassis_test_socket_closed(t, ...)                                                         \
    chassis_test_socket_closed(CHASSIS_TEST_AT(t), __VA_ARGS__)
/* clang-format on */
#endif

#ifdef __cplusplus
}
#endif

#endif
