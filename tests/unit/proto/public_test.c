/* JSON of messages and the data of events, as a service's author uses them. */
#include "proto_test.h"

#include <chassis/plugin/broker.h>

#include "all.chassis.h"

static void a_message_goes_to_json_and_back(void **state)
{
    Draft__Test__V1__All all = DRAFT__TEST__V1__ALL__INIT, *back = NULL;
    struct chassis_buf *out = test_buf();
    struct chassis_error err = {0};
    all.f_string = test_printf("a \"b\"");
    all.f_int64 = 7;
    assert_ok(draft__test__v1__all__to_json(&all, out, &err));
    assert_contains((char *)out->data, "\"fInt64\":\"7\"");
    assert_ok(draft__test__v1__all__from_json(V(test_printf("\xef\xbb\xbf%s\r\n", out->data)),
                                              arena_of(0), &back, &err));
    assert_string_equal(back->f_string, all.f_string);
    assert_error(draft__test__v1__all__from_json(V("{\"txet\":1}"), arena_of(0), &back, &err), &err,
                 CHASSIS_MALFORMED, "no field 'txet'");
    all.f_string = test_printf("\xff");
    assert_error(draft__test__v1__all__to_json(&all, out, &err), &err, CHASSIS_MALFORMED,
                 "f_string");
}

static void an_event_carries_a_message(void **state)
{
    Draft__Test__V1__All all = DRAFT__TEST__V1__ALL__INIT, got = DRAFT__TEST__V1__ALL__INIT;
    struct chassis_event event = {.type = V("order.placed")};
    struct chassis_error err = {0};
    all.f_int64 = 7;
    assert_error(chassis_event_set(&event, &all, arena_of(4), &err), &err, CHASSIS_TOO_LARGE, "");
    assert_ok(chassis_event_set(&event, &all, arena_of(0), &err));
    assert_view_text(event.data, "{\"fInt64\":\"7\"}");
    assert_view_text(event.content_type, "application/json");

    event.data = V("{\"newer\":[1],\"fInt64\":8}");
    event.content_type = V("application/vnd.shop+JSON; charset=utf-8");
    assert_ok(chassis_event_get(&event, &got, arena_of(0), &err));
    assert_int_equal(got.f_int64, 8);

    event.data = V("");
    assert_error(chassis_event_get(&event, &got, arena_of(0), &err), &err, CHASSIS_MALFORMED,
                 "tombstone");
    event.data = chassis_view("\0\0\0\0\1{}", 7);
    assert_error(chassis_event_get(&event, &got, arena_of(0), &err), &err, CHASSIS_MALFORMED,
                 "Confluent");

    struct chassis_buf *bytes = test_buf();
    chassis_encode(&all, bytes);
    event.data = chassis_buf_view(bytes);
    assert_error(chassis_event_get(&event, &got, arena_of(0), &err), &err, CHASSIS_MALFORMED,
                 "event 'order.placed'");
    event.content_type = V("application/x-protobuf");
    assert_ok(chassis_event_get(&event, &got, arena_of(0), &err));
    assert_int_equal(got.f_int64, 7);
    event.content_type = V("text/xml");
    assert_error(chassis_event_get(&event, &got, arena_of(0), &err), &err, CHASSIS_MALFORMED,
                 "'text/xml' is neither");
}

static void a_copy_shares_nothing(void **state)
{
    static const char json[] =
        "{\"fInt64\":7,\"fString\":\"a\",\"fBytes\":\"AAE=\",\"maybe\":0,\"numbers\":[1,2],"
        "\"chosen\":{\"all\":{\"text\":\"\"}},\"words\":[\"\",\"b\"],\"inners\":[{},{\"number\":3}]"
        ","
        "\"byName\":{\"c\":4},\"values\":[1.5,\"d\",{\"e\":[true]}]}";
    static char memory[16 << 10];
    Draft__Test__V1__All *all = NULL;
    struct chassis_buf *bytes = test_buf(), *again = test_buf();
    struct chassis_arena arena, *of_copy = arena_of(0);
    struct chassis_error err = {0};
    chassis_arena_init(&arena, memory, sizeof memory, sizeof memory);
    assert_ok(draft__test__v1__all__from_json(V(json), &arena, &all, &err));
    ProtobufCMessageUnknownField unknown = {
        .tag = 999, .len = 1, .data = chassis_arena_zalloc(&arena, 1)};
    all->base.n_unknown_fields = 1;
    all->base.unknown_fields = &unknown;
    chassis_encode(all, bytes);
    const void *copy = chassis_message_copy(all, of_copy);
    for (size_t limit = 1; limit < of_copy->used; limit += 16) {
        struct chassis_arena small;
        chassis_arena_init(&small, NULL, 0, limit);
        assert_null(chassis_message_copy(all, &small));
        chassis_arena_fini(&small);
    }
    chassis_arena_fini(&arena);
    memset(memory, 0xdd, sizeof memory);
    chassis_encode(copy, again);
    assert_true(chassis_view_eq(chassis_buf_view(bytes), chassis_buf_view(again)));
    assert_null(chassis_message_copy(NULL, of_copy));
}

static void an_any_can_hold_the_type_of_a_field(void **state)
{
    Draft__Test__V1__All *all = NULL;
    struct chassis_error err = {0};
    const char *json = test_json("{'any':{'@type':'x/draft.test.v1.All.Inner','number':7}}");
    assert_ok(draft__test__v1__all__from_json(V(json), arena_of(0), &all, &err));
    assert_int_equal(err.code, 0);
    assert_int_equal(all->any->value.len, 2);
    assert_memory_equal(all->any->value.data, "\x08\x07", 2);
    json = test_json("{'any':{'@type':'x/other.Type','number':7}}");
    assert_error(draft__test__v1__all__from_json(V(json), arena_of(0), &all, &err), &err,
                 CHASSIS_NOT_FOUND, "@bytes");
}

int public_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_message_goes_to_json_and_back),
        cmocka_unit_test(an_any_can_hold_the_type_of_a_field),
        cmocka_unit_test(a_copy_shares_nothing),
        cmocka_unit_test(an_event_carries_a_message),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
