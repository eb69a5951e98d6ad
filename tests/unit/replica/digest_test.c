/* The digests of requests. */
#include "replica/request_digest.h"

#include "draft/events/v1/events.chassis.h"
#include "proto/message.h"
#include "test.h"

/* Of a request with one event that has these members. */
static uint32_t digest_of(const char *members)
{
    ProtobufCMessage *request;
    const char *json = test_printf("{\"batch\":{\"events\":[{%s}]}}", members);
    assert_ok(chassis_json_parse(&draft__events__v1__publish_request__descriptor, V(json), NULL,
                                 false, test_arena(), &request, NULL));
    return replica_digest_message(request);
}

static uint32_t with_attributes(char first, int first_value, char second, int second_value)
{
    return digest_of(
        test_printf("\"attributes\":{\"%c\":{\"ceInteger\":%d},\"%c\":{\"ceInteger\":%d}}", first,
                    first_value, second, second_value));
}

static void the_order_of_map_entries_does_not_count(void **state)
{
    assert_int_equal(with_attributes('a', 1, 'b', 2), with_attributes('b', 2, 'a', 1));
    assert_int_not_equal(with_attributes('a', 1, 'b', 2), with_attributes('a', 2, 'b', 1));
}

static void fields_and_the_order_of_a_list_count(void **state)
{
    assert_int_not_equal(digest_of("\"id\":\"1\""), digest_of("\"source\":\"1\""));
    assert_int_not_equal(digest_of("\"id\":\"1\"},{\"id\":\"2\""),
                         digest_of("\"id\":\"2\"},{\"id\":\"1\""));
}

/* A repetition may reach a node of another build. */
static void digests_stay_what_was_stored(void **state)
{
    assert_int_equal(with_attributes('a', 1, 'b', 2), 0x1b93f25b);
    assert_int_equal(replica_digest_bytes(V("request")), 0x35862526);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_order_of_map_entries_does_not_count),
        cmocka_unit_test(fields_and_the_order_of_a_list_count),
        cmocka_unit_test(digests_stay_what_was_stored),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
