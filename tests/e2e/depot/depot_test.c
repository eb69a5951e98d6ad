/* Masks and the builder of JSON, as functions and by gRPC. */
#include <math.h>

#include <chassis/fetch.h>
#include <chassis/test.h>

#include "depot.h"

static void a_missing_mask_means_the_fields_that_are_set(struct chassis_test *t)
{
    chassis_test_call(t, "Put",
                      "{\"id\":\"a\",\"isOpen\":true,\"price\":{\"currency\":\"EUR\",\"cents\":5}}",
                      0, NULL);
    chassis_test_call(t, "Update",
                      "{\"crate\":{\"price\":{\"cents\":7},\"labels\":{\"a b\":\"c\"}}}", 0,
                      "{\"crate\":{\"isOpen\":true,\"price\":{\"currency\":\"EUR\",\"cents\":7}},"
                      "\"paths\":[\"price.cents\",\"labels.\x60"
                      "a b\x60\"]}");
    chassis_test_call(t, "Update", "{\"crate\":{\"id\":\"a\"},\"updateMask\":\"price.cents\"}",
                      CHASSIS_INVALID_ARGUMENT, "crate.price.cents: is 0");
    chassis_test_call(t, "Update", "{\"crate\":{},\"updateMask\":\"isOpn\"}",
                      CHASSIS_INVALID_ARGUMENT,
                      "update_mask: path 'is_opn': depot.v1.Crate has no field 'is_opn'");
    chassis_test_call(t, "Update",
                      "{\"crate\":{\"price\":{\"currency\":\"USD\",\"cents\":7}},\"update_mask\":"
                      "\"price,is_open\"}",
                      0, "{\"crate\":{\"isOpen\":false,\"price\":{\"cents\":7}}}");
    chassis_test_call(t, "Update", "{}", CHASSIS_INVALID_ARGUMENT, "crate: is required");
    chassis_test_call(t, "Update", "{\"crate\":{},\"paths\":[\"a\"]}", CHASSIS_INVALID_ARGUMENT,
                      "paths: has 1 item");
}

static void a_mask_is_applied_to_any_message(struct chassis_test *t)
{
    static const Depot__V1__Price constant = DEPOT__V1__PRICE__INIT;
    Google__Protobuf__FieldMask mask = GOOGLE__PROTOBUF__FIELD_MASK__INIT;
    Depot__V1__Price price = DEPOT__V1__PRICE__INIT;
    Crate from = DEPOT__V1__CRATE__INIT, to = DEPOT__V1__CRATE__INIT;
    char cents[] = "price.cents", shelf[] = "shelfNumber", wrong[] = "tags.0";
    char *paths[] = {cents, shelf, wrong};
    struct chassis_error err = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    price.cents = 9;
    from.price = &price;
    from.is_open = true;
    to.price = (Depot__V1__Price *)(uintptr_t)&constant;
    to.shelf_number = 4;
    mask.paths = paths;
    mask.n_paths = 3;
    chassis_test_equal(t, chassis_mask_apply(&mask, &from, &to, &arena, &err),
                       CHASSIS_INVALID_ARGUMENT);
    chassis_test_check(t, strstr(err.text, "'tags.0'") != NULL && to.shelf_number == 4);
    mask.n_paths = 2;
    chassis_test_equal(t, chassis_mask_apply(&mask, &from, &to, &arena, &err), 0);
    chassis_test_check(t, to.price->cents == 9 && to.shelf_number == 0 && !to.is_open);
    chassis_test_check(t,
                       chassis_mask_has(&mask, "price") && chassis_mask_has(&mask, "price.cents"));
    chassis_test_check(t, !chassis_mask_has(&mask, "prices") && !chassis_mask_has(NULL, "price"));
    chassis_arena_fini(&arena);
}

static int charge(struct chassis_arena *arena, const char *order, int64_t cents,
                  struct chassis_view *ret_body, struct chassis_error *err)
{
    struct chassis_json *body = chassis_json_new(arena);
    chassis_json_add_int(body, "amount", cents);
    chassis_json_add_bool(body, "capture", true);
    chassis_json_add_text(chassis_json_add_object(body, "metadata"), "order", order);
    chassis_json_add_text(chassis_json_add_array(body, "methods"), NULL, "card");
    return chassis_json_finish(body, ret_body, err);
}

static int pay(struct chassis *c, struct chassis_arena *arena, const char *bearer,
               unsigned *ret_status, struct chassis_error *err)
{
    struct chassis_view body;
    if (charge(arena, "A-17", 450, &body, err) != 0) {
        return err->code;
    }
    const struct chassis_metadata headers[] = {{"content-type", "application/json"},
                                               {"authorization", bearer}};
    const struct chassis_fetch request = {.method = "POST",
                                          .url = "https://pay.example/charges",
                                          .headers = headers,
                                          .n_headers = 2,
                                          .body = body};
    return chassis_fetch(c, &request, arena, ret_status, NULL, err);
}

static void foreign_json_is_posted(struct chassis_test *t)
{
    struct chassis_error err = {0};
    struct chassis_arena arena;
    unsigned status = 0;
    chassis_arena_init(&arena, NULL, 0, 0);
    chassis_test_http(t, "POST", "https://pay.example/charges", 201, "");
    chassis_test_equal(t, pay(chassis_test_chassis(t), &arena, "Bearer a", &status, &err), 0);
    chassis_test_equal(t, status, 201);
    chassis_test_match(t, chassis_test_fetched(t, "POST", "https://pay.example/charges", 1),
                       "{\"amount\":450}");
    chassis_arena_fini(&arena);
}

static void foreign_json_is_escaped(struct chassis_test *t)
{
    Depot__V1__Foreign foreign = DEPOT__V1__FOREIGN__INIT;
    struct chassis_error err = {0};
    struct chassis_view text = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    chassis_test_equal(t, charge(&arena, "a\"\\[", INT64_MIN, &text, &err), 0);
    chassis_test_check(t, strcmp((const char *)text.data,
                                 "{\"amount\":-9223372036854775808,\"capture\":true,\"metadata\":"
                                 "{\"order\":\"a\\\"\\\\[\"},\"methods\":[\"card\"]}") == 0);
    chassis_test_equal(t, charge(&arena, "\xff", 1, &text, &err), CHASSIS_INVALID_ARGUMENT);
    chassis_test_check(t, strstr(err.text, "'order'") != NULL);

    struct chassis_json *list = chassis_json_new_array(&arena);
    chassis_json_add_message(list, NULL, &foreign);
    chassis_json_add_text(list, NULL, NULL);
    chassis_json_add_object(list, NULL);
    chassis_json_add_double(list, NULL, 0.1);
    chassis_test_equal(t, chassis_json_finish(list, &text, &err), 0);
    chassis_test_check(t, strcmp((const char *)text.data, "[{\"amount_due\":0},null,{},0.1]") == 0);
    chassis_json_add_double(list, NULL, NAN);
    chassis_test_equal(t, chassis_json_finish(list, &text, &err), CHASSIS_INVALID_ARGUMENT);
    list = chassis_json_new_array(&arena);
    chassis_json_add_int(list, "named", 1);
    chassis_test_equal(t, chassis_json_finish(list, &text, &err), CHASSIS_INVALID_ARGUMENT);
    chassis_arena_fini(&arena);

    int rc = CHASSIS_RESOURCE_EXHAUSTED;
    for (size_t limit = 1; rc == CHASSIS_RESOURCE_EXHAUSTED; limit += 8) {
        chassis_arena_init(&arena, NULL, 0, limit);
        rc = charge(&arena, "a", 1, &text, &err);
        chassis_test_check(t, rc != 0 || strstr((const char *)text.data, "[\"card\"]}") != NULL);
        chassis_arena_fini(&arena);
    }
    chassis_test_equal(t, rc, 0);
}

CHASSIS_TEST_MAIN(setup, a_missing_mask_means_the_fields_that_are_set,
                  a_mask_is_applied_to_any_message, foreign_json_is_escaped, foreign_json_is_posted,
                  constraints_have_kinds_and_names, a_named_constraint_has_its_text,
                  a_missing_broker_is_no_fault_of_the_caller, lists_are_parameters,
                  arrays_fill_repeated_fields, pages_have_each_row_once, wrong_pages_are_refused,
                  json_has_the_spellings_of_columns, a_violation_belongs_to_its_call,
                  mistakes_are_warned_of, a_marked_line_is_for_one_engine)
