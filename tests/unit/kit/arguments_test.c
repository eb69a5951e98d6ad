/* What a handler passes on to the public functions: NULL, and values that others have chosen. */
#include <stdlib.h>

#include <chassis/fanout.h>
#include <chassis/fetch.h>
#include <chassis/resource.h>
#include <chassis/test.h>

#include "bank.h"
#include "rpc/call_impl.h"

#define CHECK(condition) chassis_test_check(test, condition)
#define EQUAL(a, b)      chassis_test_equal(test, a, b)

static struct chassis_test *test;
static struct chassis *service;
static struct chassis_sql *db;
static struct chassis_client *ledger;
static struct chassis_buf logged;
static void (*in_handler)(struct chassis_call *call);
static void (*add_claims)(struct chassis_json *claims);
static const order empty = KIT__V1__ORDER__INIT;

/* ---- the service ---- */

static void get(struct chassis_call *call, const order *req)
{
    if (in_handler != NULL) {
        in_handler(call);
    }
    if (!chassis_call_ended(call)) {
        chassis_call_reply(call, &(account)KIT__V1__ACCOUNT__INIT);
    }
}

static void count(struct chassis_call *call, const order *req)
{
    EQUAL(chassis_call_send(call, NULL), CHASSIS_INTERNAL);
    chassis_call_finish(call);
}

static void relay(struct chassis_call *call, const struct chassis_http_request *request)
{
    const char *begin = chassis_http_query(call, "begin"),
               *answer = chassis_http_query(call, "answer");
    if (begin != NULL) {
        chassis_http_begin(call, (unsigned)strtoul(begin, NULL, 10), NULL);
    }
    if (answer != NULL) {
        chassis_http_answer(call, (unsigned)strtoul(answer, NULL, 10), "text/html",
                            chassis_view_str("page"));
        return;
    }
    (void)chassis_call_send_bytes(call, chassis_view_str("page"));
    chassis_call_finish(call);
}

static int authenticate(struct chassis_call *call, struct chassis_json *claims, void *data,
                        struct chassis_error *err)
{
    if (add_claims != NULL) {
        add_claims(claims);
    }
    return 0;
}

static int prepare_without_text(struct chassis_call *call, const void *request,
                                struct chassis_error *err)
{
    return CHASSIS_NOT_FOUND;
}

static void setup_arguments(struct chassis *c)
{
    static const struct kit_bank_handlers handlers = {
        .get = get, .whoami = get, .audit = get, .count = count};
    static const struct chassis_method_options options[] = {
        {.method = "Whoami", .scope = ""},
        {.method = "Audit", .prepare = prepare_without_text},
        {0}};
    struct chassis_service served = kit_bank_service(&handlers, NULL);
    served.options = options;
    service = c;
    db = chassis_database(c, "main");
    chassis_with_rpc_handler(c, served);
    chassis_with_authenticator(c, authenticate, NULL);
    chassis_with_broker(c, &chassis_broker_catalyst);
    chassis_with_http_route(
        c, &(struct chassis_http_route){.method = "GET", .path = "/relay", .handle = relay});
}

/* ---- its surroundings ---- */

static void echo_headers(struct chassis_call *call, const order *req)
{
    account res = KIT__V1__ACCOUNT__INIT;
    const char *tenant = chassis_call_metadata(call, "x-tenant"),
               *key = chassis_call_metadata(call, "x-key-bin");
    res.owner_name = chassis_arena_printf(chassis_call_arena(call), "%s,%s",
                                          tenant != NULL ? tenant : "", key != NULL ? key : "");
    chassis_call_reply(call, &res);
}

static void keep_record(struct chassis_log_sink *sink, const struct chassis_log_record *record)
{
    chassis_buf_append_view(&logged, record->json);
}

static void flush_nothing(struct chassis_log_sink *sink)
{
}

static bool was_logged(const char *text)
{
    return logged.len != 0 && strstr((const char *)logged.data, text) != NULL;
}

static void start(struct chassis_test *t)
{
    static const struct kit_ledger_handlers handlers = {.book = echo_headers};
    static struct chassis_log_sink sink = {keep_record, flush_nothing};
    test = t;
    chassis_test_serve(t, "ledger", kit_ledger_service(&handlers, NULL));
    chassis_test_http(t, "GET", "http://rates.test/", 200, "7");
    EQUAL(chassis_client(chassis_test_chassis(t), "ledger", &ledger, NULL), 0);
    chassis_log_set_sink(&sink);
}

static void run_in_handler(struct chassis_test *t, void (*run)(struct chassis_call *call))
{
    start(t);
    in_handler = run;
    chassis_test_call(t, "Get", "{}", 0, NULL);
}

/* ---- headers ---- */

static void fan_out_to_tenants(struct chassis_call *call)
{
    struct chassis_fanout fanout = {0};
    account *answers[2];
    char tenant[] = "a";
    const struct chassis_metadata text = {"x-tenant", tenant};
    const struct chassis_pair binary = {"x-key-bin", chassis_view(tenant, 1)};
    const struct chassis_call_options options = {
        .metadata = &text, .n_metadata = 1, .headers = &binary, .n_headers = 1};
    for (int i = 0; i < 2; i++, tenant[0]++) {
        CHASSIS_FANOUT_ADD(&fanout, kit_ledger_book, ledger, &empty, &options,
                           chassis_call_arena(call), &answers[i], NULL);
    }
    EQUAL(chassis_fanout_run(&fanout, NULL), 0);
    CHECK(strcmp(answers[0]->owner_name, "a,a") == 0 && strcmp(answers[1]->owner_name, "b,b") == 0);
}

static void a_fanout_copies_headers(struct chassis_test *t)
{
    run_in_handler(t, fan_out_to_tenants);
}

static void pass_on_tenant(struct chassis_call *call)
{
    account *answer = NULL;
    const struct chassis_metadata text = {"X-Tenant", chassis_call_metadata(call, "X-Tenant")};
    const struct chassis_pair binary = {"X-Key-Bin", chassis_view_str("\n")};
    const struct chassis_call_options options = {
        .metadata = &text, .n_metadata = 1, .headers = &binary, .n_headers = 1};
    CHECK(kit_ledger_book_sync(ledger, &empty, &options, chassis_call_arena(call), &answer, NULL) ==
          0);
    CHECK(strcmp(answer->owner_name, "Ann,\n") == 0);
}

static void names_of_headers_have_any_case(struct chassis_test *t)
{
    chassis_test_header(t, "x-tenant", "Ann");
    run_in_handler(t, pass_on_tenant);
}

static void set_many_headers(struct chassis_call *call)
{
    for (int i = 0; i < 65; i++) {
        CHECK(!was_logged("at most 64 headers"));
        chassis_call_set_header(call, "set-cookie", chassis_view_str("a=b"));
    }
    CHECK(was_logged("at most 64 headers"));
}

static void set_spaced_name(struct chassis_call *call)
{
    chassis_call_set_trailer(call, "a b", chassis_view_str("c"));
}

static void set_reserved_headers(struct chassis_call *call)
{
    chassis_call_set_header(call, "content-type", chassis_view_str("text/plain"));
    chassis_call_set_trailer(call, "grpc-status", chassis_view_str("5"));
}

static void a_lost_header_fails_the_call(struct chassis_test *t)
{
    run_in_handler(t, set_reserved_headers);
    in_handler = set_many_headers;
    chassis_test_call(t, "Get", "{}", CHASSIS_INTERNAL, NULL);
    in_handler = set_spaced_name;
    chassis_test_call(t, "Get", "{}", CHASSIS_INTERNAL, NULL);
}

/* ---- NULL ---- */

static void pass_null_arenas(struct chassis_call *call)
{
    const int code = call != NULL ? 0 : CHASSIS_INTERNAL;
    const void *type = &kit__v1__order__descriptor;
    const struct chassis_fetch request = {.url = "http://rates.test/"};
    struct chassis_fanout fanout = {0};
    struct chassis_event event = {0};
    struct chassis_record record, *records;
    struct chassis_view body = {0};
    account *one = NULL, *other = NULL;
    order changed = empty, *read;
    size_t n;
    EQUAL(kit_ledger_book_sync(ledger, &empty, NULL, NULL, &one, NULL), code);
    CHASSIS_FANOUT_ADD(&fanout, kit_ledger_book, ledger, &empty, NULL, NULL, &other, NULL);
    EQUAL(chassis_fanout_run(&fanout, NULL), code);
    EQUAL(chassis_fetch(service, &request, NULL, NULL, &body, NULL), code);
    EQUAL(chassis_fetch(service, &request, NULL, NULL, NULL, NULL), 0);
    EQUAL(chassis_record_set(service, "k", &empty, NULL, NULL, NULL), 0);
    EQUAL(chassis_record_get(service, type, "k", NULL, NULL, &record, NULL), code);
    EQUAL(chassis_record_list(service, type, "*", NULL, NULL, &records, &n, NULL), code);
    EQUAL(chassis_event_set(&event, &empty, NULL, NULL), code);
    EQUAL(chassis_event_get(&event, &changed, NULL, NULL), code);
    EQUAL(chassis_mask_apply(NULL, &empty, &changed, NULL, NULL), code);
    EQUAL(kit__v1__order__decode(chassis_view_str(""), NULL, &read, NULL), code);
    EQUAL(kit__v1__order__from_json(chassis_view_str("{}"), NULL, &read, NULL), code);
    const void *results[] = {one, other, body.data, chassis_message_copy(&empty, NULL),
                             chassis_json_new(NULL)};
    for (size_t i = 0; i < sizeof results / sizeof results[0]; i++) {
        EQUAL(results[i] != NULL, code == 0);
    }
}

static void a_null_arena_is_that_of_the_call(struct chassis_test *t)
{
    run_in_handler(t, pass_null_arenas);
    pass_null_arenas(NULL);
}

static void ignore_responses(struct chassis_call *call)
{
    kit_ledger_book(ledger, &empty, NULL, NULL, NULL);
    EQUAL(kit_ledger_book_sync(ledger, &empty, NULL, NULL, NULL, NULL), 0);
}

static void any_response_may_be_ignored(struct chassis_test *t)
{
    run_in_handler(t, ignore_responses);
    chassis_test_advance(t, 1000);
    chassis_test_called(t, "ledger", &kit_ledger_book_method, NULL, 2);
}

static void keep_status(struct chassis_client_stream *stream, const struct chassis_reply *status,
                        void *code)
{
    *(int *)code = status->code;
}

static void send_one(struct chassis_call *call, const order *req)
{
    EQUAL(chassis_call_send(call, &(account)KIT__V1__ACCOUNT__INIT), 0);
    chassis_call_finish(call);
}

static void a_stream_needs_neither_request_nor_reader(struct chassis_test *t)
{
    static const struct kit_bank_handlers fake = {.count = send_one};
    const struct chassis_stream_handlers handlers = {.closed = keep_status};
    struct chassis_client *client;
    struct chassis_client_stream *stream;
    int code = CHASSIS_UNKNOWN;
    chassis_test_serve(t, "branch", kit_bank_service(&fake, NULL));
    start(t);
    EQUAL(chassis_client(service, "branch", &client, NULL), 0);
    EQUAL(kit_bank_count_open(client, NULL, NULL, &handlers, &code, &stream, NULL), 0);
    chassis_test_advance(t, 1000);
    EQUAL(code, 0);
}

static void pass_on_absent_header(struct chassis_call *call)
{
    const char *absent = chassis_call_metadata(call, "x-absent");
    const void *type = &kit__v1__order__descriptor;
    struct chassis_record record, *records;
    struct chassis_client *client;
    struct chassis_buf buf = {0};
    enum chassis_log_level level;
    size_t n;
    const int codes[] = {
        chassis_record_get(service, type, absent, NULL, NULL, &record, NULL),
        chassis_record_list(service, type, absent, NULL, NULL, &records, &n, NULL),
        chassis_record_set(service, absent, &empty, NULL, NULL, NULL),
        chassis_record_delete(service, type, absent, NULL, NULL),
        chassis_client(service, absent, &client, NULL),
        chassis_secret(service, absent, &buf, NULL),
        chassis_log_level_parse(absent, &level),
    };
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        EQUAL(codes[i], CHASSIS_INVALID_ARGUMENT);
    }
    EQUAL(chassis_call_check_scope(call, absent, NULL), CHASSIS_PERMISSION_DENIED);
    CHECK(chassis_arena_strdup(chassis_call_arena(call), absent) == NULL);
    chassis_buf_append_str(&buf, absent);
    CHECK(buf.len == 0);
    chassis_config_redact_error(NULL);
    chassis_buf_fini(&buf);
}

static void add_subject(struct chassis_json *claims)
{
    chassis_json_add_array(claims, "scope");
    chassis_json_add_text(claims, "sub", "ann");
}

static void an_absent_text_is_no_crash(struct chassis_test *t)
{
    add_claims = add_subject;
    run_in_handler(t, pass_on_absent_header);
}

static void pass_on_absent_message(struct chassis_call *call)
{
    struct chassis_buf buf = {0};
    chassis_encode(NULL, &buf);
    EQUAL(chassis_to_json(NULL, &buf, NULL), CHASSIS_MALFORMED);
    EQUAL(chassis_event_set(&(struct chassis_event){0}, NULL, NULL, NULL), CHASSIS_INTERNAL);
    EQUAL(chassis_record_set(service, "k", NULL, NULL, NULL, NULL), CHASSIS_INTERNAL);
    EQUAL(kit__v1__order__validate(NULL, NULL), CHASSIS_MALFORMED);
    CHECK(buf.len == 0 && chassis_call_encoded(call).len == 0);
    chassis_call_add_detail(call, NULL);
    chassis_call_reply(call, NULL);
}

static void an_absent_message_is_no_crash(struct chassis_test *t)
{
    start(t);
    in_handler = pass_on_absent_message;
    chassis_test_call(t, "Get", "{}", CHASSIS_INTERNAL, "the message is NULL");
    chassis_test_call(t, "Count", "{}", CHASSIS_INTERNAL, "the message is NULL");
}

/* ---- values of others ---- */

static void a_relayed_status_fails_only_its_call(struct chassis_test *t)
{
    start(t);
    chassis_test_request(t, "GET", "/relay?answer=599", NULL, 599, "page");
    chassis_test_request(t, "GET", "/relay?begin=200", NULL, 200, "page");
    static const char *const cases[][2] = {{"answer=999", "999 is no HTTP status"},
                                           {"begin=600", "600 is no HTTP status"},
                                           {"answer=0", ": 0 is no HTTP status"},
                                           {"begin=101", "chassis_with_websocket"},
                                           {"", "only after chassis_http_begin"}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        chassis_test_request(t, "GET", chassis_test_format(t, "/relay?%s", cases[i][0]), NULL, 500,
                             "{\"code\":\"internal\"}");
        CHECK(was_logged(cases[i][1]));
    }
}

static void any_log_level_may_be_passed_on(struct chassis_test *t)
{
    const enum chassis_log_level unknown = (enum chassis_log_level)(CHASSIS_LOG_OFF + 1);
    struct chassis_logger *log = chassis_log_module(NULL);
    start(t);
    chassis_log_set_level(NULL, CHASSIS_LOG_INFO);
    chassis_log_set_level("", unknown);
    CHECK(was_logged("unknown level") && chassis_log_on(log, CHASSIS_LOG_INFO));
    CHECK(strcmp(chassis_log_level_name(unknown), "unknown") == 0);
    chassis_log_at(log, CHASSIS_LOG_OFF, "relayed");
    CHECK(!was_logged("relayed"));
    chassis_log_at(log, unknown, "relayed");
    CHECK(was_logged("relayed"));
}

static void make_token_without_secret(struct chassis_call *call)
{
    CHECK(chassis_page_token(call, (struct chassis_paging){0}, chassis_view_str("k"))[0] == '\0');
}

static void a_page_token_without_a_secret_fails_the_call(struct chassis_test *t)
{
    start(t);
    in_handler = make_token_without_secret;
    chassis_test_call(t, "Get", "{}", CHASSIS_INTERNAL, "needs a secret");
}

static void prepare_needs_no_text_for_its_status(struct chassis_test *t)
{
    chassis_test_call(t, "Audit", "{}", CHASSIS_NOT_FOUND, NULL);
}

static int keep_time(const struct chassis_event *event, void *time_ns)
{
    *(int64_t *)time_ns = event->time_ns;
    return 0;
}

static void an_event_is_checked_before_it_is_sent(struct chassis_test *t)
{
    static int64_t time_ns;
    const struct chassis_event_attribute latin1 = {chassis_view_str("\xe4"), chassis_view_str("x")};
    struct chassis_event event = {.type = chassis_view_str("born"), .time_ns = -1500000000};
    struct chassis_subscription *subscription;
    start(t);
    struct chassis_broker *broker = chassis_broker(service, "catalyst");
    EQUAL(chassis_subscribe(broker, "born", NULL, keep_time, &time_ns, &subscription, NULL), 0);
    chassis_test_advance(t, 1000);
    EQUAL(chassis_publish_wait(broker, &event, NULL, 0, NULL), 0);
    chassis_test_advance(t, 1000);
    EQUAL(time_ns, event.time_ns);
    event.attributes = &latin1;
    event.n_attributes = 1;
    EQUAL(chassis_publish(broker, &event, NULL, NULL, NULL, NULL), CHASSIS_INVALID_ARGUMENT);
    chassis_unsubscribe(subscription);
}

/* ---- claims ---- */

static void add_empty_values(struct chassis_json *claims)
{
    chassis_json_add_array(claims, "scope");
    chassis_json_add_text(chassis_json_add_array(claims, "roles"), NULL, "");
    chassis_json_add_text(chassis_json_add_object(claims, "user"), "first \"name\"", NULL);
}

static void add_role(struct chassis_json *claims)
{
    chassis_json_add_text(chassis_json_add_array(claims, "roles"), NULL, "clerk");
}

static void add_zeros(struct chassis_json *claims)
{
    chassis_json_add_bool(claims, "admin", false);
    chassis_json_add_int(claims, "tenant", 0);
    chassis_json_add_int(claims, "exp", 4000000000);
}

static void empty_claims_name_nobody(struct chassis_test *t)
{
    start(t);
    add_claims = add_empty_values;
    chassis_test_call(t, "Whoami", "{}", CHASSIS_UNAUTHENTICATED, NULL);
    add_claims = add_subject;
    chassis_test_call(t, "Whoami", "{}", 0, NULL);
    add_claims = add_role;
    chassis_test_call(t, "Whoami", "{}", 0, NULL);
    CHECK(!was_logged("only by false"));
    add_claims = add_zeros;
    chassis_test_call(t, "Whoami", "{}", 0, NULL);
    CHECK(was_logged("only by false"));
}

static int64_t expiry;

static void add_expiry(struct chassis_json *claims)
{
    chassis_json_add_text(claims, "sub", "ann");
    chassis_json_add_int(claims, "exp", expiry);
}

static void an_expiry_in_milliseconds_ends(struct chassis_test *t)
{
    static const int64_t never[] = {INT64_MAX, (1LL << 53) - 1, 9999999999999, 253402300799};
    start(t);
    add_claims = add_expiry;
    for (size_t i = 0; i < sizeof never / sizeof *never; i++) {
        expiry = never[i];
        chassis_test_call(t, "Whoami", "{}", 0, NULL);
    }
    CHECK(!was_logged("in seconds"));
    for (int64_t unit = 1000; unit <= 1000000000; unit *= 1000) {
        expiry = 1600000000 * unit;
        chassis_test_call(t, "Whoami", "{}", CHASSIS_UNAUTHENTICATED, NULL);
        expiry = 4000000000 * unit;
        chassis_test_call(t, "Whoami", "{}", 0, NULL);
    }
    CHECK(was_logged("in milliseconds"));
}

/* ---- SQL ---- */

static int read_last_id(struct chassis_sql *txn, void *data, struct chassis_error *err)
{
    return chassis_sql_exec(txn, CHASSIS_SQL("SELECT LAST_INSERT_ROWID ( )"), err);
}

static void the_state_of_a_connection_needs_a_transaction(struct chassis_test *t)
{
    start(t);
    EQUAL(chassis_sql_transaction(db, read_last_id, NULL, NULL), 0);
    EQUAL(chassis_sql_exec(db, CHASSIS_SQL("CREATE TABLE changes (a DEFAULT 'changes()') -- ("),
                           NULL),
          0);
    CHECK(!was_logged("RETURNING"));
    EQUAL(read_last_id(db, NULL, NULL), 0);
    CHECK(was_logged("RETURNING") && was_logged("\"function\":\"last_insert_rowid\""));
    EQUAL(chassis_sql_exec(db, CHASSIS_SQL("INSERT INTO changes (a) VALUES (changes())"), NULL), 0);
    CHECK(was_logged("\"function\":\"changes\""));
}

/* As after a breakpoint: the deadline has passed, and the loop has not ended the call yet. */
static void query_too_late(struct chassis_call *call)
{
    struct chassis_error err = {0};
    call->deadline_ns = 1;
    EQUAL(chassis_sql_exec(db, CHASSIS_SQL("SELECT 1"), &err), CHASSIS_DEADLINE_EXCEEDED);
    CHECK(was_logged("deadline exceeded before the statement began"));
}

static void a_late_statement_does_not_blame_the_pool(struct chassis_test *t)
{
    start(t);
    in_handler = query_too_late;
    chassis_test_wait(t, chassis_test_start(t, "Get", "{}"));
}

CHASSIS_TEST_MAIN(setup_arguments, a_late_statement_does_not_blame_the_pool,
                  a_fanout_copies_headers, names_of_headers_have_any_case,
                  a_lost_header_fails_the_call, an_expiry_in_milliseconds_ends,
                  a_null_arena_is_that_of_the_call, any_response_may_be_ignored,
                  a_stream_needs_neither_request_nor_reader, any_log_level_may_be_passed_on,
                  a_page_token_without_a_secret_fails_the_call, an_absent_text_is_no_crash,
                  an_absent_message_is_no_crash, a_relayed_status_fails_only_its_call,
                  prepare_needs_no_text_for_its_status, an_event_is_checked_before_it_is_sent,
                  empty_claims_name_nobody, the_state_of_a_connection_needs_a_transaction)
