#include "test.h"

#include "golden.chassis.h"

/* What the inline wrappers call, noted instead of done. */
static const void *noted;
static const struct chassis_method *noted_method;
static unsigned n_noted;

void chassis_call_reply(struct chassis_call *call, const void *message)
{
    noted = message;
    n_noted++;
}
int chassis_call_send(struct chassis_call *call, const void *message)
{
    noted = message;
    n_noted++;
    return 0;
}
void chassis_client_call(struct chassis_client *client, const struct chassis_method *method,
                         const void *request, const struct chassis_call_options *options,
                         chassis_reply_cb done, void *data)
{
    struct chassis_reply reply = {.message = request};
    noted_method = method;
    done(&reply, data);
}
int chassis_client_call_sync(struct chassis_client *client, const struct chassis_method *method,
                             const void *request, const struct chassis_call_options *options,
                             struct chassis_arena *arena, void **ret_response,
                             struct chassis_error *err)
{
    noted_method = method;
    if (arena == NULL) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "away");
    }
    *ret_response = arena;
    return 0;
}
int chassis_stream_open(struct chassis_client *client, const struct chassis_method *method,
                        const struct chassis_call_options *options,
                        const struct chassis_stream_handlers *handlers, void *data,
                        struct chassis_client_stream **ret_stream, struct chassis_error *err)
{
    noted_method = method;
    *ret_stream = (struct chassis_client_stream *)data;
    return 0;
}
int chassis_stream_send(struct chassis_client_stream *stream, const void *message)
{
    noted = message;
    return 0;
}
void chassis_stream_send_last(struct chassis_client_stream *stream, const void *message)
{
    noted = message;
    n_noted++;
}

static char order[16];

static void one(struct chassis_call *call, const Draft__Golden__V1__Ask *req)
{
    static Draft__Golden__V1__Ask__Detail res = DRAFT__GOLDEN__V1__ASK__DETAIL__INIT;
    assert_int_equal(req->number, 7);
    golden_one_reply(call, &res);
    strcat(order, "1");
}
static void chat_open(struct chassis_call *call)
{
    strcat(order, "o");
}
static void chat_message(struct chassis_call *call, const Draft__Golden__V1__Ask *req)
{
    static Draft__Golden__V1__Ask__Detail res = DRAFT__GOLDEN__V1__ASK__DETAIL__INIT;
    assert_int_equal(golden_chat_http_send(call, &res), 0);
    strcat(order, "m");
}

static const struct golden_handlers handlers = {
    .one = one,
    .chat_http = {.open = chat_open, .message = chat_message},
};

static void handlers_are_called_through_their_types(void **state)
{
    int data;
    struct chassis_service service = golden_service(&handlers, &data);
    static Draft__Golden__V1__Ask ask = DRAFT__GOLDEN__V1__ASK__INIT;
    ask._number_case = DRAFT__GOLDEN__V1__ASK___NUMBER_NUMBER;
    ask.number = 7;
    assert_ptr_equal(service.data, &data);
    assert_string_equal(service.type->name, "draft.golden.v1.Golden");
    assert_int_equal(service.type->n_methods, 4);
    const struct chassis_method_binding *b = service.type->methods;
    static const enum chassis_method_kind kinds[] = {CHASSIS_UNARY, CHASSIS_SERVER_STREAM,
                                                     CHASSIS_CLIENT_STREAM, CHASSIS_BIDI_STREAM};
    static const bool present[] = {true, false, false, true};
    static const enum chassis_idempotency idempotency[] = {
        CHASSIS_NO_SIDE_EFFECTS, CHASSIS_IDEMPOTENCY_UNKNOWN, CHASSIS_IDEMPOTENT,
        CHASSIS_IDEMPOTENCY_UNKNOWN};
    for (int i = 0; i < 4; i++) {
        assert_int_equal(b[i].method->kind, kinds[i]);
        assert_int_equal(b[i].method->idempotency, idempotency[i]);
        assert_int_equal(b[i].present(&handlers), present[i]);
        assert_int_equal(b[i].open != NULL, i >= 2);
        assert_int_equal(b[i].end != NULL, i >= 2);
    }
    assert_string_equal(b[3].method->path, "/draft.golden.v1.Golden/ChatHTTP");
    b[0].message(&handlers, NULL, &ask);
    b[3].open(&handlers, NULL, NULL);
    b[3].message(&handlers, NULL, &ask);
    b[3].end(&handlers, NULL, NULL); /* not given: nothing happens */
    b[2].open(&handlers, NULL, NULL);
    assert_string_equal(order, "1om");
}

static void on_one(const struct chassis_reply *reply, void *data)
{
    *(const Draft__Golden__V1__Ask__Detail **)data = golden_one_response(reply);
}

static void clients_pass_method_and_message(void **state)
{
    static Draft__Golden__V1__Ask ask = DRAFT__GOLDEN__V1__ASK__INIT;
    const Draft__Golden__V1__Ask__Detail *got = NULL;
    Draft__Golden__V1__Ask__Detail *answer = NULL;
    struct chassis_client_stream *stream = NULL;
    struct chassis_arena arena;
    struct chassis_error err = {0};
    golden_one(NULL, &ask, NULL, on_one, &got);
    assert_ptr_equal(got, &ask);
    assert_ptr_equal(noted_method, &golden_one_method);
    assert_int_equal(golden_one_sync(NULL, &ask, NULL, NULL, &answer, &err), CHASSIS_UNAVAILABLE);
    assert_null(answer);
    assert_ok(golden_one_sync(NULL, &ask, NULL, &arena, &answer, &err));
    assert_ptr_equal(answer, &arena);
    n_noted = 0;
    assert_ok(golden_default_open(NULL, &ask, NULL, NULL, &arena, &stream, &err));
    assert_ptr_equal(noted_method, &golden_default_method);
    assert_ptr_equal(noted, &ask);
    assert_int_equal(n_noted, 1);
    noted = NULL;
    assert_ok(golden_gather_open(NULL, NULL, NULL, &arena, &stream, &err));
    assert_int_equal(golden_gather_stream_send(stream, &ask), 0);
    assert_ptr_equal(noted, &ask);
}

static void generated_text_is_as_kept(void **state)
{
    static const char *const names[] = {"golden.chassis.h", "golden.chassis.c"};
    for (int i = 0; i < 2; i++) {
        struct chassis_view made = test_read_file(test_printf("%s/%s", GOLDEN_MADE, names[i]));
        const char *kept = test_printf("%s/%s.txt", GOLDEN_KEPT, names[i]);
        assert_true(made.len > 0);
        if (getenv("GOLDEN_UPDATE") != NULL) {
            test_write_file(kept, made);
        }
        assert_view_equal(made, test_read_file(kept));
    }
}

/* Runs protoc on a contract; what it says on standard error. */
static const char *compile(const char *contract, const char *options)
{
    const char *proto = test_json("syntax = 'proto3';\n%s", contract);
    test_write_file(test_path("a.proto"), V(proto));
    test_shell("cd '%s' && '%s' '--plugin=protoc-gen-chassis=%s' --chassis_out=%s:. a.proto "
               ">said 2>&1",
               test_dir(), PROTOC, PLUGIN, options);
    return test_text(test_read_file(test_path("said")));
}

static const char *generate(const char *methods, const char *options)
{
    return compile(test_printf("message M {}\nservice S {\n%s}\n", methods), options);
}

static void options_without_effect_get_one_warning(void **state)
{
    const char *said = compile("package validate; import 'google/protobuf/descriptor.proto';\n"
                               "extend google.protobuf.FieldOptions { int32 rules = 1071; }\n"
                               "extend google.protobuf.MethodOptions { bool admin = 50000; }\n"
                               "message M { int32 a = 1 [(rules) = 1];\n"
                               "  int32 b = 2 [(rules) = 2, json_name = 'a']; }\n"
                               "service S { rpc A(M) returns (M) { option (admin) = true; } }\n",
                               "services");
    assert_contains(said, "a.proto: warning: field validate.M.a: the chassis does not support the "
                          "option (validate.rules)");
    assert_lacks(strstr(said, "(validate.rules)") + 1, "(validate.rules)");
    assert_contains(said, "method S.A: the chassis does not support the option (validate.admin)");
    assert_contains(said, "field validate.M.b: 'a' has the same name in JSON");
}

static void openapi_and_small_code_have_the_names_of_json(void **state)
{
    static const char contract[] = "option optimize_for = CODE_SIZE;\n"
                                   "message M { int32 cents = 1 [json_name = 'amount']; }\n"
                                   "service S { rpc A(M) returns (M); }\n";
    assert_string_equal(compile(contract, "document=a"), "");
    const char *document = test_text(test_read_file(test_path("a.openapi.json")));
    assert_contains(document, "\"amount\"");
    assert_lacks(document, "cents");
    assert_string_equal(compile(contract, "services"), "");
    assert_contains(test_text(test_read_file(test_path("a.pb-c.c"))), "\"cents\"");
}

static void only_the_longer_of_two_clashing_names_changes(void **state)
{
    assert_string_equal(generate("rpc SpeakReply(M) returns (M); rpc Speak(M) returns (M);"
                                 "rpc SpeakOpen(M) returns (M);",
                                 "services"),
                        "");
    const char *header = test_text(test_read_file(test_path("a.chassis.h")));
    assert_contains(header, " s_speak_method;");
    assert_contains(header, " s_speak_reply__method;");
    assert_contains(header, " s_speak_open_method;");
}

static void a_group_is_refused_by_name(void **state)
{
    test_write_file(test_path("old.proto"),
                    V("syntax = 'proto2'; message O { optional group G = 1 {} }"));
    assert_contains(compile("import 'old.proto'; message M { O o = 1; }", "services"),
                    "old.proto: field O.g is a group");
}

static void bad_options_are_refused(void **state)
{
    static const struct {
        const char *methods, *options, *says;
    } rows[] = {
        {"rpc A(M) returns (M);\n", "services", ""},
        {"rpc A(M) returns (M);\n", "servces", "no such option 'servces'"},
        {"rpc A(M) returns (M);\n", "protoc-gen-c=/nowhere/x", "cannot run '/nowhere/x'"},
    };
    for (size_t i = 0; i < TEST_COUNT(rows); i++) {
        const char *text = generate(rows[i].methods, rows[i].options);
        if (strstr(text, rows[i].says) == NULL || (rows[i].says[0] == '\0' && text[0] != '\0')) {
            fail_msg("'%s' does not say '%s'", text, rows[i].says);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(handlers_are_called_through_their_types),
        cmocka_unit_test(clients_pass_method_and_message),
        cmocka_unit_test(generated_text_is_as_kept),
        TEST_IN_DIR(options_without_effect_get_one_warning),
        TEST_IN_DIR(openapi_and_small_code_have_the_names_of_json),
        TEST_IN_DIR(only_the_longer_of_two_clashing_names_changes),
        TEST_IN_DIR(a_group_is_refused_by_name),
        TEST_IN_DIR(bad_options_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
