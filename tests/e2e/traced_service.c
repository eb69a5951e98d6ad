/* A service for tracing.py and cache.py. Speak takes steps, separated by ';', and does them in order:
 *
 *     call TARGET STEPS…    the rest of the input goes to TARGET
 *     retry TARGET STEPS…   the same, as an idempotent call
 *     publish STEPS…        the rest is the data of an event, which the subscriber does
 *     span NAME             the rest happens in a span
 *     wait MS, fail, invalid, log TEXT, header NAME
 *     get KEY VALUE [FILE]  the load makes VALUE, once FILE exists
 *     peek KEY, set KEY VALUE [TTL], delete KEY, redis WORDS…, loads
 *     sql VALUE [STEPS…]    a query; with more steps also an event of the outbox
 *     once                  UNAVAILABLE, unless the call is a further attempt
 *     flaky FILE            fails until FILE exists
 */
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <chassis/cache.h>
#include <chassis/chassis.h>
#include <chassis/sql.h>

#include "examples/echo/v1/echo.chassis.h"
#include "os/current.h"

static struct chassis *chassis;
static struct chassis_cache *cache;
static struct chassis_sql *db;
static atomic_uint loads;

struct step {
    char *words[16];
    size_t n;
};

static int load(void *data, struct chassis_buf *value, struct chassis_error *err)
{
    const struct step *s = data;
    loads++;
    while (s->n > 3 && access(s->words[3], F_OK) != 0 &&
           !chassis_call_cancelled(chassis_current())) {
        poll(NULL, 0, 5);
    }
    chassis_buf_append_str(value, s->words[2]);
    return 0;
}

static void print_reply(const struct chassis_cache_reply *r, struct chassis_buf *out)
{
    if (r->type == CHASSIS_CACHE_ARRAY) {
        for (size_t i = 0; i < r->n_items; i++) {
            chassis_buf_append_str(out, i == 0 ? "[" : ",");
            print_reply(&r->items[i], out);
        }
        chassis_buf_append_str(out, "]");
    } else if (r->type == CHASSIS_CACHE_INTEGER) {
        chassis_buf_printf(out, "%lld", (long long)r->integer);
    } else {
        chassis_buf_append_view(out,
                                r->type == CHASSIS_CACHE_NIL ? chassis_view_str("nil") : r->string);
    }
}

static int use_cache(struct step *s, struct chassis_buf *out, struct chassis_error *err)
{
    struct chassis_view w[16] = {0};
    struct chassis_cache_reply reply;
    for (size_t i = 0; i < s->n; i++) {
        w[i] = chassis_view_str(s->words[i]);
    }
    const char *verb = s->words[0];
    if (strcmp(verb, "get") == 0 || strcmp(verb, "peek") == 0) {
        return chassis_cache_get(cache, w[1], 600000, verb[0] == 'g' ? load : NULL, s, out, err);
    }
    if (strcmp(verb, "set") == 0) {
        return chassis_cache_set(cache, w[1], w[2], s->n > 3 ? strtoull(s->words[3], NULL, 10) : 0,
                                 err);
    }
    if (strcmp(verb, "delete") == 0) {
        return chassis_cache_delete(cache, w[1], err);
    }
    if (strcmp(verb, "loads") == 0) {
        chassis_buf_printf(out, "%u", loads);
        return 0;
    }
    if (strcmp(verb, "tell") == 0) { /* as on a thread that has no call */
        struct chassis_call *call = chassis_current_swap(NULL);
        int rc = chassis_cache_command(cache, w + 1, s->n - 1, NULL, NULL, err);
        chassis_current_swap(call);
        return rc;
    }
    int rc = chassis_cache_command(cache, w + 1, s->n - 1, NULL, &reply, err);
    if (rc == 0) {
        print_reply(&reply, out);
    }
    return rc;
}

static int call(char *target, bool idempotent, struct chassis_buf *out, struct chassis_error *err)
{
    Examples__Echo__V1__SpeakRequest req = EXAMPLES__ECHO__V1__SPEAK_REQUEST__INIT;
    Examples__Echo__V1__SpeakResponse *res;
    const struct chassis_call_options options = {.idempotent = idempotent};
    struct chassis_client *client;
    req.input = target;
    int rc = chassis_client(chassis, strsep(&req.input, " "), &client, err);
    rc = rc != 0 ? rc
                 : echo_speak_sync(client, &req, &options, chassis_call_arena(chassis_current()),
                                   &res, err);
    chassis_buf_append_str(out, rc == 0 ? res->output : "");
    return rc;
}

static int query(struct chassis_sql *txn, void *data, struct chassis_error *err)
{
    const char *steps = strchr(data, ' ');
    struct chassis_event event = {.type = chassis_view_str("step"),
                                  .data = chassis_view_str(steps != NULL ? steps + 1 : "")};
    int rc = chassis_sql_exec(txn, CHASSIS_SQL("SELECT $1", (const char *)data), err);
    return rc == 0 && steps != NULL ? chassis_sql_publish(txn, &event, err) : rc;
}

static int run(char *rest, struct chassis_buf *out, struct chassis_error *err)
{
    if (rest == NULL || *rest == '\0') {
        return 0;
    }
    if (strncmp(rest, "call ", 5) == 0) {
        return call(rest + 5, false, out, err);
    }
    if (strncmp(rest, "retry ", 6) == 0) {
        return call(rest + 6, true, out, err);
    }
    if (strncmp(rest, "sql ", 4) == 0) {
        return chassis_sql_transaction(db, query, rest + 4, err);
    }
    if (strncmp(rest, "publish ", 8) == 0) {
        struct chassis_event event = {.type = chassis_view_str("step"),
                                      .data = chassis_view_str(rest + 8)};
        return chassis_publish_wait(chassis_broker(chassis, "catalyst"), &event, NULL, 0, err);
    }
    struct step s = {0};
    for (char *text = strsep(&rest, ";"); text != NULL && s.n < 16;) {
        s.words[s.n++] = strsep(&text, " ");
    }
    const char *verb = s.words[0];
    int rc = 0;
    if (strcmp(verb, "span") == 0) {
        struct chassis_span *span = chassis_span_begin(s.words[1]);
        chassis_span_set_number(span, "number", -7);
        chassis_span_set_text(span, "text", "a\xff\x1b");
        rc = run(rest, out, err);
        chassis_span_end(span, rc);
        return rc;
    } else if (strcmp(verb, "wait") == 0) {
        poll(NULL, 0, atoi(s.words[1]));
    } else if (strcmp(verb, "log") == 0) {
        chassis_log_warn(chassis_logger(chassis), s.words[1]);
    } else if (strcmp(verb, "header") == 0) {
        const char *value = chassis_call_metadata(chassis_current(), s.words[1]);
        chassis_buf_append_str(out, value != NULL ? value : "");
    } else if (strcmp(verb, "fail") == 0 || strcmp(verb, "flaky") == 0) {
        bool fails = s.n == 1 || access(s.words[1], F_OK) != 0;
        rc = fails ? chassis_error_set(err, CHASSIS_INTERNAL, "a confidential text") : 0;
    } else if (strcmp(verb, "once") == 0) {
        bool first = chassis_call_metadata(chassis_current(), "grpc-previous-rpc-attempts") == NULL;
        rc = first ? chassis_error_set(err, CHASSIS_UNAVAILABLE, "as asked") : 0;
    } else if (strcmp(verb, "invalid") == 0) {
        rc = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "as asked");
    } else {
        rc = use_cache(&s, out, err);
    }
    return rc != 0 ? rc : run(rest, out, err);
}

static void speak(struct chassis_call *call, const Examples__Echo__V1__SpeakRequest *req)
{
    Examples__Echo__V1__SpeakResponse res = EXAMPLES__ECHO__V1__SPEAK_RESPONSE__INIT;
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    struct chassis_error err = {0};
    struct chassis_buf out = {0};
    if (run(chassis_arena_strdup(arena, req->input), &out, &err) != 0) {
        chassis_call_fail_error(call, &err);
    } else {
        res.output = chassis_arena_strndup(arena, out.data, out.len);
        echo_speak_reply(call, &res);
    }
    chassis_buf_fini(&out);
}

static int on_step(const struct chassis_event *event, void *data)
{
    struct chassis_arena *arena = chassis_call_arena(chassis_current());
    struct chassis_buf out = {0};
    struct chassis_error err;
    int rc = run(chassis_arena_strndup(arena, event->data.data, event->data.len), &out, &err);
    chassis_log_info(chassis_logger(chassis), "handled", chassis_f_code(rc),
                     chassis_f_view("output", chassis_buf_view(&out)));
    chassis_buf_fini(&out);
    return rc;
}

int main(int argc, char **argv)
{
    static const struct echo_handlers handlers = {.speak = speak};
    /* The default pauses, a tenth as long. */
    static const uint32_t backoff_ms[] = {10, 50, 200, 1000, 3000, 6000};
    static const struct chassis_subscribe_options group = {.group = "steps",
                                                           .earliest = true,
                                                           .backoff_ms = backoff_ms,
                                                           .n_backoff_ms = 6,
                                                           .reject_invalid = true};
    chassis = chassis_new("traced", argc, argv);
    db = getenv("SQL") != NULL ? chassis_database(chassis, "main") : NULL;
    cache = chassis_cache(chassis, "main");
    chassis_with_rpc_handler(chassis, echo_service(&handlers, NULL));
    chassis_with_broker(chassis, &chassis_broker_catalyst);
    if (getenv("SUBSCRIBE") != NULL) {
        chassis_with_subscription(chassis, "catalyst", "step", &group, on_step, NULL);
    }
    chassis_register(chassis, "tests", NULL, 0);
    return chassis_run(chassis);
}
