/* The option json_name and reserved names, in compiled types and in those known at run time. */
#include "proto_test.h"

#include "all.chassis.h"
#include "proto/dynamic.h"
#include "proto/rest.h"

static const ProtobufCMessageDescriptor *types[2];

static const char *printed(const ProtobufCMessageDescriptor *type, const struct chassis_buf *bytes)
{
    struct chassis_buf *json = test_buf();
    assert_ok(chassis_json_print_bytes(type, chassis_buf_view(bytes), NULL, json, NULL));
    return (const char *)json->data;
}

/* ' stands for ". `wanted` is the JSON that comes back, or a part of the refusal. */
static void gives(const char *json, const char *wanted)
{
    for (size_t i = 0; i < TEST_COUNT(types); i++) {
        struct chassis_buf *bytes = test_buf();
        struct chassis_error err = {0};
        chassis_json_parse_bytes(types[i], V(test_json("%s", json)), NULL, false, test_arena(),
                                 bytes, &err);
        if (wanted[0] == '{') {
            assert_string_equal(err.code != 0 ? err.text : printed(types[i], bytes),
                                test_json("%s", wanted));
        } else {
            assert_contains(err.text, wanted);
        }
    }
}

static void json_name_is_printed_and_all_names_are_read(void **state)
{
    gives("{'amount':'12','uid':'7','in':{'uid':'8'}}",
          "{'amount':'12','uid':'7','in':{'uid':'8'}}");
    gives("{'cents':12,'userId':'7','inner':{'user_id':'8'},'page_token':'p'}",
          "{'amount':'12','uid':'7','in':{'uid':'8'},'pageToken':'p'}");
    gives("{'amount':1,'cents':2}", "is there already");
    gives("{'second':'1','a \\'b\\'\\\\':'2'}", "{'second':'1','a \\'b\\'\\\\':'2'}");
    gives("{'first':'1'}", "{'second':'1'}");
}

static void a_reserved_name_is_skipped(void **state)
{
    gives("{'hall':{'a':[1]},'seatRow':3,'uid':'7','in':{'seat_row':null}}", "{'uid':'7','in':{}}");
    gives("{'halls':1}", "has no field 'halls'");
    gives("{'hall':[}", "line 1");
}

static const char *read_rest(const char *body_field, const char *query, const char *body)
{
    const ProtobufCMessageDescriptor *type = types[0];
    struct path_template pattern;
    struct chassis_buf *bytes = test_buf();
    struct chassis_error err = {0};
    assert_ok(template_parse("/v1/{second}", &pattern, &err));
    const struct rest_request request = {.binding =
                                             &(struct chassis_rest_binding){.body = body_field},
                                         .pattern = &pattern,
                                         .path = V("/v1/p"),
                                         .query = V(query),
                                         .body = V(test_json("%s", body))};
    rest_read(type, &request, NULL, test_arena(), bytes, &err);
    return err.code != 0 ? test_printf("%s", err.text) : printed(type, bytes);
}

/* A binding names fields as the contract does, a query as JSON does. */
static void rest_takes_the_same_names(void **state)
{
#define PATH "'a \\'b\\'\\\\':'p'"
    assert_string_equal(read_rest("", "hall=A&amount=5&second=q&in.userId=7&in.seatRow.x=1", ""),
                        test_json("{'amount':'5','second':'q'," PATH ",'in':{'uid':'7'}}"));
    assert_string_equal(read_rest("inner", "cents=5", "{'uid':'7','hall':'A'}"),
                        test_json("{'amount':'5'," PATH ",'in':{'uid':'7'}}"));
    assert_string_equal(read_rest("*", "hall=A", "{}"), test_json("{" PATH "}"));
    assert_contains(read_rest("", "halls=A", ""), "no such field");
    struct chassis_buf *json = test_buf();
    chassis_buf_append_str(json, test_json("{'second':'q'," PATH "}"));
    rest_keep_field(types[0], "second", 0, json);
    assert_string_equal(json->data, "\"p\"");
}

static void only_a_marked_http_body_is_raw(void **state)
{
    const char *reserved[] = {"draft_raw_body", NULL};
    ProtobufCMessageDescriptor body = {.name = "google.api.HttpBody"};
    assert_false(rest_is_raw(&body, "*"));
    body.reserved2 = (void *)reserved;
    assert_true(rest_is_raw(&body, "*"));
}

int names_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(json_name_is_printed_and_all_names_are_read),
        cmocka_unit_test(a_reserved_name_is_skipped),
        cmocka_unit_test(rest_takes_the_same_names),
        cmocka_unit_test(only_a_marked_http_body_is_raw),
    };
    struct chassis_dynamic *d = chassis_dynamic_new();
    assert_ok(chassis_dynamic_add_embedded(d, &all_file, NULL));
    assert_ok(chassis_dynamic_link(d, NULL));
    types[0] = &draft__test__v1__renamed__descriptor;
    types[1] = chassis_dynamic_message(d, V("draft.test.v1.Renamed"));
    int failed = cmocka_run_group_tests_name("names", tests, NULL, NULL);
    chassis_dynamic_free(d);
    return failed;
}
