/* The test kit from inside. One process runs one test with one seed, so its state is global. */
#ifndef CHASSIS_TESTING_KIT_KIT_H
#define CHASSIS_TESTING_KIT_KIT_H

#define CHASSIS_TEST_NO_MACROS
#include <chassis/test.h>

#include "base/assert.h"
#include "testing/kit/exchange.h"
#include "testing/kit/threads.h"

#define KIT_SUFFIX    ".test:1" /* of the address that a name resolves to */
#define KIT_TOKEN     "token-of-the-test-kit"
#define KIT_SIGNATURE "dGVzdA" /* of a user's token */
/* An address for documentation (RFC 5737): a local caller would be an operator. */
#define KIT_CALLER "ipv4:192.0.2.1:1"

struct chassis_test {
    const char *name; /* of the service */
    struct chassis_arena arena;
    struct chassis *c; /* NULL until it starts */
    const char *doing; /* what the test waits for, as a complaint; NULL = not known */
};
extern struct chassis_test kit;

/* main.c */
#define kit_fail(...) chassis_test_fail(&kit, __VA_ARGS__)
/* Fails with `what`, and both values on lines of their own. */
_Noreturn void kit_differs(const char *what, const char *expected, const char *actual);
/* Fails with `doing`. */
_Noreturn void kit_stuck(void);
struct chassis_log_sink *kit_log_sink(void);

/* service.c */
/* Starts the service unless it runs. */
struct chassis *service_running(void);
void service_stop(void);
/* Lets a moment pass, in which all that is under way without a timer comes to its end. */
void service_settle(void);
int service_verify_token(void *data, const char *token, struct chassis_auth_claims *ret_claims,
                         struct chassis_error *err);
int service_verify_user(void *data, struct chassis_view text, struct chassis_arena *arena,
                        struct chassis_access_token *ret_token, struct chassis_error *err);
/* The name in the certificate of a caller of this class, or NULL. */
const char *service_certificate(enum chassis_access access);

/* calls.c */
void calls_cancel_all(void);
/* Adds the headers of the next request, as in http/pairs.h. Returns its service_certificate. */
const char *calls_describe_caller(struct chassis_buf *headers);
const char *calls_json(const struct chassis_message_type *type, struct chassis_view encoded);
/* `what` names the JSON in a failure. */
struct chassis_view calls_encode(const struct chassis_message_type *type, const char *json,
                                 const char *what);

/* match.c: NULL if `json` matches, else the path of the first difference. `type` may be NULL. */
const char *match_difference(const char *json, const char *pattern,
                             const struct chassis_message_type *type);
void match_or_fail(const char *what, const char *json, const char *pattern,
                   const struct chassis_message_type *type);
/* Names and kinds of values must be the same, and nothing matches a member that is absent. */
void match_form_or_fail(const char *what, const char *json, const char *pattern);

/* requests.c */
/* chassis_test_request with any bytes. `type` NULL = no body. */
const char *requests_send(struct chassis_test *t, const char *method, const char *path,
                          const char *type, struct chassis_view body, unsigned status,
                          const char *pattern);
struct http_peer;
struct http_wire;
/* Starts the HTTP server unless it runs. Describes the caller of the next request. */
void requests_prepare(struct chassis_buf *headers, struct http_peer *ret_peer);
/* On the fakes' loop. `target` is borrowed. */
struct http_exchange *requests_new_exchange(const struct http_wire *wire, const char *method,
                                            const char *target);
void requests_close(struct chassis *c); /* after the drain */

/* fakes.c */
void fakes_open(void);
void fakes_close(void);
struct chassis_executor *fakes_loop(void);
const char *fakes_name_of(const char *address);
struct fate {
    uint64_t delay_ns;
    int fault;
    bool loses_answer;
};
/* What the test has planned for the next call to `name`. */
struct fate fakes_next_fate(const char *name);
/* Decides what becomes of a call that the service makes. */
void fakes_route(struct exchange *ex);

/* http.c */
struct chassis_fetch_request;
void http_attempt(struct chassis_fetch_request *r, void *data);

/* sqlite.c: before the first database is opened */
void sqlite_take_over(void);

/* postgres.c */
/* Before each run, and before its process is made: chooses the names of its schemas. */
void postgres_begin_run(void);
bool postgres_is_wanted(void); /* CHASSIS_TEST_POSTGRES names a server */
/* Makes the schema for a database, and returns a URL that leads to it. */
const char *postgres_url_for(const char *database);
/* What the names of the schemas begin with, if this process has made any; else NULL. */
const char *postgres_schemas(void);
/* Drops the schemas of the run, also if another process has made them. */
void postgres_drop_schemas(void);

/* catalyst.c, blueprint.c */
void catalyst_open(void);
struct model_broker *catalyst_model(void);
/* After a change of the model, on the fakes' loop. */
void catalyst_deliver(void);
void blueprint_open(void);

/* client_transport.c */
extern const struct rpc_client_transport kit_client_transport;

#endif
