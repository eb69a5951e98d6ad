/* Types known only at run time, as dctl meets them. */
#include "proto_test.h"

#include <pthread.h>

#include "all.chassis.h"
#include "proto/dynamic.h"

static struct chassis_dynamic *load(void)
{
    struct chassis_dynamic *d = chassis_dynamic_new();
    struct chassis_error err = {0};
    if (chassis_dynamic_add_embedded(d, &all_file, &err) != 0 ||
        chassis_dynamic_link(d, &err) != 0) {
        fail_msg("%s", err.text);
    }
    return d;
}

static void json_goes_to_the_same_bytes_as_typed(void **state)
{
    static const char *const texts[] = {
        "{\"fInt32\":-5,\"fSint64\":\"-7\",\"fFloat\":1.5,\"fString\":\"x\",\"fBytes\":\"AA==\","
        "\"fColor\":\"GREEN\",\"inner\":{\"number\":1},\"maybe\":0,\"text\":\"\","
        "\"numbers\":[1,2],\"words\":[\"\"],\"colors\":[\"NEGATIVE\"],\"byName\":{\"a\":1},"
        "\"byNumber\":{\"3\":{}},\"byTruth\":{\"true\":\"t\"},"
        "\"time\":\"2024-05-06T07:08:09Z\",\"span\":\"1s\","
        "\"any\":{\"@type\":\"x/draft.test.v1.All\",\"fInt32\":1},\"object\":{\"a\":[1]},"
        "\"value\":null,\"list\":[{}],\"wrapped\":\"9\",\"mask\":\"a,bC\"}",
        "{\"nothing\":null}", "{\"chosen\":{}}"};
    struct chassis_dynamic *d = load();
    const ProtobufCMessageDescriptor *type = chassis_dynamic_message(d, V("draft.test.v1.All"));
    assert_non_null(type);
    struct chassis_type_registry *types = chassis_type_registry_new();
    chassis_type_registry_add(types, ALL);
    for (size_t i = 0; i < TEST_COUNT(texts); i++) {
        struct chassis_buf *mine = test_buf(), *typed = test_buf(), *back = test_buf();
        struct chassis_error err = {0};
        struct chassis_view json = V(texts[i]);
        if (chassis_json_parse_bytes(type, json, chassis_dynamic_types(d), false, arena_of(1 << 20),
                                     mine, &err) != 0 ||
            chassis_json_print_bytes(type, chassis_buf_view(mine), chassis_dynamic_types(d), back,
                                     &err) != 0) {
            fail_msg("%s", err.text);
        }
        assert_ok(
            chassis_json_parse_bytes(ALL, json, types, false, arena_of(1 << 20), typed, &err));
        assert_int_equal(mine->len, typed->len);
        assert_memory_equal(mine->data, typed->data, mine->len);
        assert_string_equal(back->data, texts[i]);
    }
    chassis_type_registry_free(types);
    chassis_dynamic_free(d);
}

static void methods_are_found_with_their_kind(void **state)
{
    static const struct {
        const char *name;
        enum chassis_method_kind kind;
    } rows[] = {{"Unary", CHASSIS_UNARY},
                {"Default", CHASSIS_SERVER_STREAM},
                {"GatherHTTPThings", CHASSIS_CLIENT_STREAM},
                {"Chat", CHASSIS_BIDI_STREAM}};
    struct chassis_dynamic *d = load();
    struct chassis_dynamic_method method;
    struct chassis_error err = {0};
    assert_string_equal(chassis_dynamic_service_name(d, 0), "draft.test.v1.Kinds");
    assert_null(chassis_dynamic_service_name(d, 1));
    for (size_t i = 0; i < 4; i++) {
        assert_string_equal(chassis_dynamic_method_name(d, 0, i), rows[i].name);
        assert_ok(chassis_dynamic_method(d, "draft.test.v1.Kinds", rows[i].name, &method, &err));
        assert_int_equal(method.kind, rows[i].kind);
        assert_string_equal(method.request->name, "draft.test.v1.All");
    }
    assert_string_equal(method.path, "/draft.test.v1.Kinds/Chat");
    assert_null(chassis_dynamic_method_name(d, 0, 4));
    assert_error(chassis_dynamic_method(d, "draft.test.v1.Kinds", "No", &method, &err), &err,
                 CHASSIS_NOT_FOUND, "it has: Unary, Default");
    assert_error(chassis_dynamic_method(d, "No", "No", &method, &err), &err, CHASSIS_NOT_FOUND,
                 "draft.test.v1.Kinds");
    chassis_dynamic_free(d);
}

static void a_missing_import_is_named(void **state)
{
    struct chassis_dynamic *d = chassis_dynamic_new();
    struct chassis_error err = {0};
    assert_null(chassis_dynamic_missing(d));
    assert_ok(chassis_dynamic_add_file(d, chassis_view(all_file.data, all_file.len), &err));
    assert_error(chassis_dynamic_link(d, &err), &err, CHASSIS_NOT_FOUND, "google.protobuf.");
    for (const char *name; (name = chassis_dynamic_missing(d)) != NULL;) {
        const struct chassis_file_descriptor *const *f = all_file.imports;
        while (strcmp((*f)->name, name) != 0) {
            f++;
        }
        assert_ok(chassis_dynamic_add_file(d, chassis_view((*f)->data, (*f)->len), &err));
    }
    assert_ok(chassis_dynamic_link(d, &err));
    chassis_dynamic_free(d);
    chassis_dynamic_free(NULL);
}

static void damaged_descriptors_are_errors(void **state)
{
    uint8_t *copy = malloc(all_file.len);
    for (size_t at = 0; at < all_file.len; at++) {
        struct chassis_dynamic *d = chassis_dynamic_new();
        struct chassis_error err = {0};
        memcpy(copy, all_file.data, all_file.len);
        copy[at] ^= (uint8_t)(1 + at % 255);
        for (size_t i = 0; all_file.imports[i] != NULL; i++) {
            const struct chassis_file_descriptor *f = all_file.imports[i];
            assert_ok(chassis_dynamic_add_file(d, chassis_view(f->data, f->len), &err));
        }
        if (chassis_dynamic_add_file(d, chassis_view(copy, all_file.len), &err) == 0 &&
            chassis_dynamic_link(d, &err) == 0) {
            struct chassis_buf *out = test_buf();
            const ProtobufCMessageDescriptor *type =
                chassis_dynamic_message(d, V("draft.test.v1.All"));
            if (type != NULL) {
                (void)chassis_json_parse_bytes(
                    type, V("{\"byName\":{\"a\":1},\"value\":[null,{}],\"any\":{}}"), NULL, true,
                    arena_of(1 << 16), out, &err);
            }
        }
        chassis_dynamic_free(d);
    }
    free(copy);
}

static void *find_all(void *types)
{
    return (void *)(uintptr_t)chassis_type_registry_find(types, V("draft.test.v1.All"));
}

static void embedded_types_are_parsed_once_by_whoever_asks_first(void **state)
{
    struct chassis_type_registry *types = chassis_type_registry_new();
    chassis_type_registry_add_embedded(types, &all_file);
    pthread_t other;
    void *theirs = NULL;
    assert_ok(pthread_create(&other, NULL, find_all, types));
    const ProtobufCMessageDescriptor *mine = find_all(types);
    assert_ok(pthread_join(other, &theirs));
    assert_non_null(mine);
    assert_ptr_equal(mine, theirs);
    assert_int_equal(mine->n_fields, ALL->n_fields);
    assert_non_null(chassis_type_registry_find(types, V("google.protobuf.Duration"))); /* import */
    assert_null(chassis_type_registry_find(types, V("draft.test.v1.None")));
    chassis_type_registry_add(types, ALL);
    assert_ptr_equal(find_all(types), ALL);
    chassis_type_registry_free(types);
}

int dynamic_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(json_goes_to_the_same_bytes_as_typed),
        cmocka_unit_test(methods_are_found_with_their_kind),
        cmocka_unit_test(a_missing_import_is_named),
        cmocka_unit_test(damaged_descriptors_are_errors),
        cmocka_unit_test(embedded_types_are_parsed_once_by_whoever_asks_first),
    };
    return cmocka_run_group_tests_name("dynamic", tests, NULL, NULL);
}
