#include <chassis/test.h>

void setup(struct chassis *c);

static bool has_header(struct chassis_test *t, const char *name, const char *wanted)
{
    const char *value = chassis_test_answer_header(t, name);
    return value != NULL && strcmp(value, wanted) == 0;
}

static void a_method_chooses_its_status(struct chassis_test *t)
{
    chassis_test_request(t, "POST", "/memos", "{\"text\":\"tea\"}", 201, "{\"note\":null}");
    chassis_test_check(t, has_header(t, "location", "/memos/1"));
    chassis_test_request(t, "POST", "/memos", "{\"status\":200}", 200, NULL);
    chassis_test_request(t, "POST", "/memos.v1.Memos/Create", "{\"status\":202}", 200, NULL);
    chassis_test_call(t, "Create", "{\"status\":202}", 0, NULL);
    chassis_test_check(t, chassis_test_request(t, "DELETE", "/memos", NULL, 204, NULL)[0] == '\0');
    chassis_test_check(t, chassis_test_answer_header(t, "content-type") == NULL);
    chassis_test_request(t, "GET", "/memos?text=fail&status=201", NULL, 409, NULL);
    chassis_test_request(t, "GET", "/memos?text=fail&status=410", NULL, 410, NULL);
    chassis_test_request(t, "GET", "/memos?status=99", NULL, 500, NULL);
}

static void an_answer_has_one_type(struct chassis_test *t)
{
    chassis_test_request(t, "GET", "/memos?pinned=true", NULL, 200, "{\"pinned\":true}");
    chassis_test_check(t, has_header(t, "content-type", "application/memo+json"));
    chassis_test_request(t, "GET", "/memos?pinned=true&text=fail", NULL, 409, NULL);
    chassis_test_check(t, has_header(t, "content-type", "application/json"));
    chassis_test_header(t, "content-type", "text/csv");
    chassis_test_request(t, "PUT", "/files/a", "a,\xff", 200, "a,\xff");
    chassis_test_check(t, has_header(t, "content-type", "text/csv"));
}

static void errors_have_the_services_form(struct chassis_test *t)
{
    static const char problem[] = "{\"fields\":[]}";
    chassis_test_request(t, "GET", "/memos?text=far+too+long", NULL, 422,
                         "{\"fields\":[\"text\"]}");
    chassis_test_request(t, "POST", "/memos", "{", 422, problem);
    chassis_test_request(t, "GET", "/no%ffwhere", NULL, 404, problem);
    chassis_test_request(t, "PATCH", "/memos", NULL, 405, problem);
    chassis_test_request(t, "GET", "/watch", NULL, 200, "}\n{\"error\":{\"title\":\"over\"");
    chassis_test_request(t, "GET", "/memos?text=fail&status=418", NULL, 418,
                         "{\"code\":\"aborted\"}");
    chassis_test_request(t, "POST", "/memos.v1.Memos/Create", "{", 400,
                         "{\"code\":\"invalid_argument\"}");
    chassis_test_header(t, "content-type", "text/csv");
    chassis_test_request(t, "POST", "/memos", "a", 415, problem);
}

static void a_routes_functions_fail_a_method(struct chassis_test *t)
{
    chassis_test_request(t, "GET", "/misuse", NULL, 500, NULL);
    chassis_test_request(t, "GET", "/misuse?begin", NULL, 500, NULL);
    chassis_test_call(t, "Misuse", NULL, CHASSIS_INTERNAL, "use chassis_call_set_http_status");
}

static void json_has_nulls_and_fixed_digits(struct chassis_test *t)
{
    const char *empty = chassis_test_request(t, "GET", "/memos", NULL, 200, NULL);
    chassis_test_check(t, strcmp(empty, "{\"note\":null,\"due\":null}") == 0);
    chassis_test_request(t, "GET", "/memos?due=2030-01-01T00:00:00Z", NULL, 200,
                         "{\"due\":\"2030-01-01T00:00:00.000Z\"}");
    chassis_test_request(t, "GET", "/memos?due=1969-01-01T00:00:00.0129Z", NULL, 200,
                         "{\"due\":\"1969-01-01T00:00:00.012Z\"}");
}

static void sql_takes_the_time_and_optional_fields(struct chassis_test *t)
{
    const char *memo = chassis_test_call(t, "Find", "{\"text\":\"now\"}", 0, "{\"text\":\"none\"}");
    chassis_test_check(t, strstr(memo, "\"2030-01-01T00:00:") != NULL);
    chassis_test_call(t, "Find", "{\"text\":\"now\",\"note\":\"\"}", 0, "{\"text\":\"\"}");
}

static void only_what_is_unknown_is_ignored(struct chassis_test *t)
{
    chassis_test_request(t, "POST", "/memos", "{\"state\":\"STATE_NEW\",\"size\":1}", 201, NULL);
    chassis_test_request(t, "POST", "/memos", "{\"state\":\"done\"}", 422, NULL);
    chassis_test_request(t, "POST", "/memos", "{\"money\":{\"Units\":3}}", 422, NULL);
    chassis_test_request(t, "POST", "/find", "{\"user\":{\"text\":1},\"b\":2}", 200, NULL);
    chassis_test_request(t, "POST", "/find", "{\"b\":2,\"text\":\"a\"}", 422, NULL);
    chassis_test_request(t, "GET", "/memos?status=&state=&due=&note=", NULL, 200,
                         "{\"note\":\"\",\"due\":null}");
}

static void the_members_of_a_body_are_the_mask(struct chassis_test *t)
{
    static const char *const requests[][3] = {
        {"PUT", "/memos", "{\"memo\": {\"pinned\":false,\"note\":null}}"},
        {"PUT", "/memos", "{\"updateMask\":\"\",\"memo\":{\"pinned\":false,\"note\":null}}"},
        {"PUT", "/memos", "{\"updateMask\":\"pinned,note\",\"memo\":{\"text\":\"new\"}}"},
        {"PUT", "/memo", "{\"pinned\":false,\"note\":null}"},
        {"POST", "/memos.v1.Memos/Update", "{\"memo\":{\"pinned\":false,\"note\":null}}"},
    };
    for (size_t i = 0; i < sizeof requests / sizeof *requests; i++) {
        const char *memo = chassis_test_request(t, requests[i][0], requests[i][1], requests[i][2],
                                                200, "{\"text\":\"old\",\"note\":null}");
        chassis_test_match(t, memo, "{\"pinned\":false}");
    }
    chassis_test_request(t, "PUT", "/memos", "{}", 422, "{\"fields\":[\"memo\"]}");
}

static void claims_count_as_those_of_a_token(struct chassis_test *t)
{
    chassis_test_request(t, "GET", "/guarded?text=far+too+long", NULL, 401, NULL);
    chassis_test_request(t, "POST", "/hook", "paid", 401, NULL);
    chassis_test_call(t, "Import", "{}", CHASSIS_UNAUTHENTICATED, "credentials");
    chassis_test_header(t, "x-api-key", "guest");
    chassis_test_call(t, "Guarded", NULL, CHASSIS_PERMISSION_DENIED, "memos.write");
    chassis_test_call(t, "Find", NULL, 0, "{\"owner\":\"guest\"}");
    chassis_test_header(t, "x-api-key", "ann");
    chassis_test_request(t, "GET", "/guarded", NULL, 200, "{\"owner\":\"ann\"}");
    chassis_test_request(t, "POST", "/hook", "paid", 202, "paid");
    chassis_test_call(t, "Import", "{}", 0, "{\"owner\":\"ann\"}");
    chassis_test_caller(t, CHASSIS_ACCESS_PUBLIC, "{\"sub\":\"bob\"}");
    chassis_test_request(t, "GET", "/memos", NULL, 200, "{\"owner\":\"bob\"}");
    chassis_test_request(t, "GET", "/guarded", NULL, 403, NULL);
    chassis_test_header(t, "authorization", "Bearer eyJhbGciOiJFZERTQSJ9.e30.AAAA");
    chassis_test_call(t, "Find", NULL, CHASSIS_UNAUTHENTICATED, "no token of ours");
}

static void a_failing_authenticator_lets_nobody_in(struct chassis_test *t)
{
    static const struct {
        const char *key;
        int code;
    } cases[] = {{"broken", CHASSIS_INTERNAL},
                 {"true", CHASSIS_UNKNOWN},
                 {"busy", CHASSIS_BUSY},
                 {"twice", CHASSIS_INTERNAL},
                 {"expired", CHASSIS_UNAUTHENTICATED},
                 {"slow", CHASSIS_DEADLINE_EXCEEDED}};
    chassis_test_timeout(t, 500);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        chassis_test_header(t, "x-api-key", cases[i].key);
        chassis_test_call(t, "Find", NULL, cases[i].code, NULL);
        chassis_test_call(t, "Import", "{}", cases[i].code, NULL);
    }
    chassis_test_request(t, "GET", "/guarded", NULL, 504, "{\"fields\":[]}");
}

CHASSIS_TEST_MAIN(setup, a_method_chooses_its_status, an_answer_has_one_type,
                  errors_have_the_services_form, a_routes_functions_fail_a_method,
                  json_has_nulls_and_fixed_digits, sql_takes_the_time_and_optional_fields,
                  only_what_is_unknown_is_ignored, the_members_of_a_body_are_the_mask,
                  claims_count_as_those_of_a_token, a_failing_authenticator_lets_nobody_in)
