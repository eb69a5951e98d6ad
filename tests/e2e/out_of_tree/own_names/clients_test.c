#include <chassis/records.h>
#include <chassis/test.h>
#include <core/registry/key_value/v1/key_value.chassis.h>

void set_up_shelf(struct chassis *c);

static struct chassis_client *blueprint;

static void set_up(struct chassis *c)
{
    set_up_shelf(c);
    blueprint = chassis_target(c, "blueprint");
}

static void each_prefix_leads_to_its_own_service(struct chassis_test *t)
{
    Core__Registry__KeyValue__V1__Value value = CORE__REGISTRY__KEY_VALUE__V1__VALUE__INIT;
    Core__Registry__KeyValue__V1__GetRequest req = CORE__REGISTRY__KEY_VALUE__V1__GET_REQUEST__INIT;
    Core__Registry__KeyValue__V1__GetResponse *res;
    Google__Protobuf__Any kind = GOOGLE__PROTOBUF__ANY__INIT;
    struct chassis *c = chassis_test_chassis(t);
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 1 << 20);
    value.data = "tea";
    kind.type_url = "type.googleapis.com/core.registry.key_value.v1.Value";
    req.key = "drink";
    req.value = &kind;
    chassis_test_equal(t, chassis_record_set(c, "drink", &value, NULL, NULL, NULL), 0);
    chassis_test_equal(t, key_value_get_sync(blueprint, &req, NULL, &arena, &res, NULL), 0);
    chassis_test_equal(t, (int64_t)res->value->value.len, 5);
    chassis_test_call(t, "core.Shelf/Get", "{}", 0, "{}");
    chassis_arena_fini(&arena);
}

CHASSIS_TEST_MAIN(set_up, each_prefix_leads_to_its_own_service)
