/* It is linked with other versions of key_value.proto and descriptor.proto, and with Google's files. */
#include <chassis/records.h>
#include <chassis/test.h>
#include <core/registry/key_value/v1/key_value.pb-c.h>
#include <google/protobuf/descriptor.pb-c.h>
#include <string.h>

void set_up_shelf(struct chassis *c);

static void records_are_stored(struct chassis_test *t)
{
    Core__Registry__KeyValue__V1__Value value = CORE__REGISTRY__KEY_VALUE__V1__VALUE__INIT;
    struct chassis *c = chassis_test_chassis(t);
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 1 << 20);
    struct chassis_record record;
    value.own = "tea";
    chassis_test_equal(t, chassis_record_set(c, "drink", &value, NULL, NULL, NULL), 0);
    chassis_test_equal(
        t, chassis_record_get(c, value.base.descriptor, "drink", NULL, &arena, &record, NULL), 0);
    const Core__Registry__KeyValue__V1__Value *stored = record.message;
    chassis_test_check(t, strcmp(stored->own, "tea") == 0);
    chassis_arena_fini(&arena);
}

static void descriptors_are_read(struct chassis_test *t)
{
    const char *box =
        "{\"content\":{\"@type\":\"type.googleapis.com/core.Book\",\"title\":\"Emma\"}}";
    chassis_test_request(t, "POST", "/core.Shelf/Get", box, 200, box);
    chassis_test_check(t, protobuf_c_message_descriptor_get_field_by_name(
                              &google__protobuf__file_descriptor_proto__descriptor, "own") != NULL);
}

static void well_known_types_keep_their_form(struct chassis_test *t)
{
    const char *box = "{\"packed\":\"2030-01-02T03:04:05Z\"}";
    chassis_test_request(t, "POST", "/core.Shelf/Get", box, 200, box);
}

CHASSIS_TEST_MAIN(set_up_shelf, records_are_stored, descriptors_are_read,
                  well_known_types_keep_their_form)
