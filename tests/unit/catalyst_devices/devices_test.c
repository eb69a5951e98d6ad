/* The pure parts of Catalyst's devices: marks, tokens, the row. */
#include "catalyst/broker/codec.h"
#include "catalyst/devices/internal.h"
#include "test.h"

static void a_mark_agrees_with_a_plain_set(void **state)
{
    static bool set[20000] = {true};
    struct cat_device_mark mark = {0};
    while (mark.sequence < 19000) {
        uint64_t from = mark.sequence,
                 sequence = from + (uint64_t)rand() % (rand() % 50 ? 66 : 200), n = 0;
        bool raise = rand() % 100 == 0;
        for (uint64_t i = from; i <= sequence; i++) {
            bool settles = raise || i == sequence || i + CAT_MARK_WINDOW <= sequence;
            n += settles && !set[i];
            set[i] |= settles;
        }
        assert_int_equal(raise ? cat_mark_raise(&mark, sequence) : cat_mark_add(&mark, sequence),
                         n);
        assert_false(set[mark.sequence + 1]);
        for (uint64_t i = from; i < from + 300; i++) {
            assert_int_equal(cat_mark_has(&mark, i), set[i]);
        }
    }
}

static void a_token_that_is_changed_or_cut_is_refused(void **state)
{
    struct chassis_view secret = chassis_view_str("secret");
    struct chassis_buf token = {0};
    struct cat_identity id;
    cat_identity_token(secret, &(struct cat_identity){"a.b-7", 12}, &token);
    char *text = (char *)token.data;
    assert_true(cat_identity_of_token(secret, text, &id));
    assert_string_equal(id.name, "a.b-7");
    assert_int_equal(id.generation, 12);
    assert_false(cat_identity_of_token(chassis_view_str("other"), text, &id));
    for (size_t i = 0; i < token.len * 256; i++) {
        text[i / 256]++;
        assert_int_equal(cat_identity_of_token(secret, text, &id), i % 256 == 255);
    }
    chassis_buf_fini(&token);
}

static void the_row_keeps_its_bytes(void **state)
{
    static const uint8_t golden[] = {1,   2, 1, 1, 'c', 1,  3,  4, 6, 2,
                                     'k', 0, 7, 8, 9,   10, 11, 0, 12};
    struct chassis_buf bytes = {0};
    struct cat_device_row row = {
        .generation = 2,
        .removed = true,
        .class_name = chassis_view_str("c"),
        .marks = {&(struct cat_device_mark){.store = 3, .sequence = 4, .window = 6}, 1},
        .keys = chassis_view("k", 2),
        .command_stream = 7,
        .stored = 8,
        .lost = 9,
        .seen_ms = 10,
        .silence_ms = 11,
        .trouble = 12};
    cat_row_encode(&cat_device_row_layout, &row, &bytes);
    assert_int_equal(bytes.len, sizeof golden);
    assert_memory_equal(bytes.data, golden, sizeof golden);
    chassis_buf_fini(&bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_mark_agrees_with_a_plain_set),
        cmocka_unit_test(a_token_that_is_changed_or_cut_is_refused),
        cmocka_unit_test(the_row_keeps_its_bytes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
