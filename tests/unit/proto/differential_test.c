/* Seeded differential fuzzers: the printer of structs against that of wire bytes, and numbers and
 * strings against the C library. Printing with checks is compared with checking first.
 * DRAFT_ALL=1 runs twenty times as many seeds. */
#include "proto_test.h"

#include <math.h>

#include "base/assert.h"
#include "base/json_text.h"
#include "base/prng.h"
#include "base/utf8.h"
#include "base/view.h"
#include "google/protobuf/descriptor.pb-c.h"
#include "proto/check.h"
#include "proto/json_print.h"
#include "proto/member.h"
#include "proto/new.h"
#include "proto/schema.h"
#include "lib/rounds.h"

static struct chassis_prng prng;
static struct chassis_arena arena;
static bool makes_flaws; /* NULL pointers on which protobuf-c would crash */

static unsigned seeds(unsigned usual)
{
    return test_is_long_form() ? TEST_ROUNDS(20 * usual) : usual;
}

static unsigned below(unsigned bound)
{
    return (unsigned)chassis_prng_below(&prng, bound);
}

static bool wants_flaw(void)
{
    return makes_flaws && below(60) == 0;
}

static uint64_t random_bits(void)
{
    uint64_t bits = chassis_prng_next(&prng);
    return below(8) == 0 ? 0 : bits >> below(64);
}

static double random_double(void)
{
    static const double special[] = {0.0, -0.0, (double)INFINITY, (double)NAN};
    uint64_t bits = chassis_prng_next(&prng);
    double value = (double)random_bits();
    switch (below(8)) {
    case 0:
        return special[below(4)];
    case 1:
        memcpy(&value, &bits, sizeof value);
        return value;
    case 2:
    case 3:
        return -ldexp(value, -(int)below(40)); /* short binary fractions give ties */
    default:
        return value / pow(10, below(22));
    }
}

static char *random_text(void)
{
    static const char *const odd[] = {"\"", "\\", "\n", "\x01", "\x1f", "\x7f", "é", "€", "😀", "_"};
    struct chassis_buf text = {0};
    for (unsigned n = below(4) == 0 ? 0 : below(28); n > 0; n--) {
        chassis_buf_append_str(&text, below(16) == 0 ? odd[below(10)] : "a");
    }
    chassis_buf_append_str(&text, below(300) == 0 ? "\xc3" : "");
    char *copy = chassis_arena_text(&arena, chassis_buf_view(&text));
    chassis_buf_fini(&text);
    return copy;
}

static ProtobufCMessage *random_message(const ProtobufCMessageDescriptor *type, unsigned depth);

static void random_value(const ProtobufCFieldDescriptor *field, void *member, unsigned depth)
{
    bool may_be_null = (field->label == PROTOBUF_C_LABEL_NONE && below(8) == 0) || wants_flaw();
    uint64_t bits = below(8) == 0 ? ~random_bits() : random_bits();
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        *(void **)member = may_be_null ? NULL : random_message(field->descriptor, depth + 1);
    } else if (field->type == PROTOBUF_C_TYPE_STRING) {
        const char *unset = below(2) == 0 ? NULL : protobuf_c_empty_string;
        *(const char **)member = may_be_null ? unset : random_text();
    } else if (field->type == PROTOBUF_C_TYPE_BYTES) {
        char *text = random_text();
        *(ProtobufCBinaryData *)member =
            (ProtobufCBinaryData){strlen(text), wants_flaw() ? NULL : (uint8_t *)text};
    } else if (field->type == PROTOBUF_C_TYPE_DOUBLE) {
        *(double *)member = random_double();
    } else if (field->type == PROTOBUF_C_TYPE_FLOAT) {
        *(float *)member = (float)random_double();
    } else if (member_size(field) == sizeof bits) {
        *(uint64_t *)member = bits;
    } else {
        *(uint32_t *)member = (uint32_t)bits;
    }
}

static ProtobufCMessage *random_message(const ProtobufCMessageDescriptor *type, unsigned depth)
{
    static uint8_t one[] = {1};
    static ProtobufCMessageUnknownField unknown = {5000, PROTOBUF_C_WIRE_TYPE_VARINT, 1, one};
    ProtobufCMessage *message = chassis_message_new(&arena, type);
    unsigned odds = 1 + below(type->n_fields / 2 + 1);
    message->unknown_fields = &unknown;
    message->n_unknown_fields = below(50) == 0;
    for (unsigned i = 0; depth < 6 && i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        void *member = (char *)message + field->offset;
        void *quantifier = (char *)message + field->quantifier_offset;
        if (below(odds) != 0) {
            continue;
        }
        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            size_t n = *(size_t *)quantifier = below(4);
            char *items = *(char **)member = chassis_arena_alloc(&arena, 4 * member_size(field));
            for (size_t k = 0; k < n; k++) {
                random_value(field, items + k * member_size(field), depth);
            }
            *(char **)member = wants_flaw() ? NULL : items;
            continue;
        }
        random_value(field, member, depth);
        if (field->quantifier_offset != 0) {
            *(uint32_t *)quantifier = field->id;
        }
    }
    message->descriptor = wants_flaw() ? NULL : type;
    return message;
}

static unsigned random_style(void)
{
    unsigned style = below(128);
    style |= below(4) == 0 ? SCHEMA_STYLE_FIXED : 0;
    style |= below(2) == 0 ? CHASSIS_STYLE_TIME_DIGITS * below(11) : 0;
    return below(4) == 0 ? 0 : style;
}

/* Returns whether there is JSON. Errors have to be the same too. */
static bool compare(const ProtobufCMessage *message, unsigned style, unsigned seed)
{
    size_t cap = 16 + seed % 1500;
    struct chassis_buf got = {.data = chassis_base_alloc(cap), .cap = cap}, want = {0};
    struct chassis_error got_err = {0}, want_err = {0};
    chassis_buf_append_str(&got, "before");
    chassis_buf_append_str(&want, "before");
    int rc = json_print_by_wire(message, NULL, style, 1, &want, &want_err);
    if (chassis_json_print_styled(message, NULL, style, &got, &got_err) != rc ||
        !chassis_view_eq(chassis_buf_view(&got), chassis_buf_view(&want))) {
        fail_msg("seed %u:\n%s\n%s", seed, (char *)got.data, (char *)want.data);
    }
    assert_string_equal(got_err.text, want_err.text);
    assert_true(got.len < got.cap && (rc != 0 || got.data[got.len] == '\0'));
    chassis_buf_fini(&got);
    chassis_buf_fini(&want);
    return rc == 0;
}

static void random_messages_print_alike(void **state)
{
    const ProtobufCMessageDescriptor *types[] = {
        ALL, ALL, &draft__test__v1__all__inner__descriptor, &draft__test__v1__renamed__descriptor,
        &google__protobuf__field_descriptor_proto__descriptor};
    unsigned printed = 0, n = seeds(30000);
    for (unsigned seed = 0; seed < n; seed++) {
        chassis_prng_init(&prng, seed);
        chassis_arena_init(&arena, NULL, 0, 0);
        ProtobufCMessageDescriptor type = *types[below(5)];
        ProtobufCMessage *message = random_message(&type, 1);
        unsigned own_style = random_style();
        type.reserved3 = below(4) == 0 ? &own_style : NULL;
        message->descriptor = &type;
        printed += compare(message, random_style(), seed);
        chassis_arena_fini(&arena);
    }
    assert_in_range(printed, n / 2, n - 1);
}

static void printing_finds_the_flaws_that_a_check_finds(void **state)
{
    unsigned flawed = 0, n = seeds(15000);
    makes_flaws = true;
    for (unsigned seed = 0; seed < n; seed++) {
        struct chassis_buf got = {0}, want = {0};
        struct chassis_error got_err = {0}, want_err = {0};
        chassis_prng_init(&prng, seed);
        chassis_arena_init(&arena, NULL, 0, 0);
        const ProtobufCMessage *message = random_message(ALL, 1);
        unsigned style = random_style();
        int rc = message_check_outgoing(message, (struct dead_stack){0}, &want_err);
        flawed += rc != 0;
        if (rc == 0) {
            rc = json_print_by_wire(message, NULL, style, 1, &want, &want_err);
        }
        if (json_check_and_print(message, (struct dead_stack){0}, NULL, style, &got, &got_err) !=
                rc ||
            !chassis_view_eq(chassis_buf_view(&got), chassis_buf_view(&want))) {
            fail_msg("seed %u: '%s', not '%s'", seed, got_err.text, want_err.text);
        }
        assert_string_equal(got_err.text, want_err.text);
        chassis_buf_fini(&got);
        chassis_buf_fini(&want);
        chassis_arena_fini(&arena);
    }
    makes_flaws = false;
    assert_in_range(flawed, n / 20, n / 2);
}

/* A row of the fields that are written ahead, with names around the longest that a plan keeps. */
static void make_row_type(ProtobufCMessageDescriptor *type, ProtobufCFieldDescriptor *fields)
{
    static const char *const usual[] = {"f_int32", "f_double", "f_bool", "f_string"};
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzabcdef";
    static const ProtobufCIntRange ranges[] = {{1, 0}, {0, 4}};
    unsigned first = below(4);
    for (unsigned i = 0; i < 4; i++) {
        fields[i] = *protobuf_c_message_descriptor_get_field_by_name(ALL, usual[(first + i) % 4]);
        fields[i].id = i + 1;
        fields[i].name = letters + (below(2) == 0 ? below(6) : below(32));
    }
    *type = *ALL;
    type->fields = fields;
    type->n_fields = 4;
    type->field_ranges = ranges;
    type->n_field_ranges = 1;
}

static Draft__Test__V1__All *random_row(const ProtobufCMessageDescriptor *type)
{
    Draft__Test__V1__All *row = chassis_message_new(&arena, ALL);
    size_t len = below(4) == 0 ? below(300) : below(20);
    row->base.descriptor = type;
    row->f_int32 = (int32_t)(chassis_prng_next(&prng) >> (32 + below(32)));
    row->f_double = below(8) == 0 ? random_double()
                                  : (double)(chassis_prng_next(&prng) >> (31 + below(33))) / 100;
    row->f_bool = below(4) != 0;
    row->f_string =
        below(4) == 0 ? random_text() : memset(chassis_arena_zalloc(&arena, len + 1), 'a', len);
    return row;
}

/* The buffers have many sizes, so each kind of field meets their end. ASan sees a byte beyond it. */
static void rows_print_alike_wherever_the_buffer_ends(void **state)
{
    static const ProtobufCIntRange ranges[] = {{24, 0}, {0, 1}};
    for (unsigned seed = 0, n = seeds(15000); seed < n; seed++) {
        ProtobufCMessageDescriptor row_type, list_type = *ALL;
        ProtobufCFieldDescriptor fields[4],
            items = *protobuf_c_message_descriptor_get_field_by_name(ALL, "inners");
        Draft__Test__V1__All list = DRAFT__TEST__V1__ALL__INIT;
        Draft__Test__V1__All__Inner *rows[12];
        chassis_prng_init(&prng, seed);
        chassis_arena_init(&arena, NULL, 0, 0);
        make_row_type(&row_type, fields);
        items.descriptor = &row_type;
        list_type.fields = &items;
        list_type.n_fields = list_type.n_field_ranges = 1;
        list_type.field_ranges = ranges;
        list.base.descriptor = &list_type;
        list.inners = rows;
        for (size_t n_rows = 2 + below(11); list.n_inners < n_rows;) {
            rows[list.n_inners++] = (void *)random_row(&row_type);
        }
        compare(&list.base, random_style(), seed);
        chassis_arena_fini(&arena);
    }
}

static void the_limits_are_the_same(void **state)
{
    static Draft__Test__V1__All all[34];
    static Draft__Test__V1__All__Inner inner[34];
    static int32_t numbers[CHASSIS_ANSWER_FIELDS_MAX];
    Google__Protobuf__Struct object = GOOGLE__PROTOBUF__STRUCT__INIT;
    Google__Protobuf__Value value = GOOGLE__PROTOBUF__VALUE__INIT;
    value.kind_case = GOOGLE__PROTOBUF__VALUE__KIND_STRUCT_VALUE;
    value.struct_value = &object;
    for (unsigned more = 0; more <= 2; more += 2) {
        for (unsigned i = 0; i < 34; i++) {
            all[i] = (Draft__Test__V1__All)DRAFT__TEST__V1__ALL__INIT;
            inner[i] = (Draft__Test__V1__All__Inner)DRAFT__TEST__V1__ALL__INNER__INIT;
            all[i].value = more != 0 ? &value : NULL;
            all[i].inner = i != 0 ? &inner[i - 1] : NULL;
            inner[i].all = &all[i];
            assert_int_equal(compare(&all[i].base, 0, i), 2 * i + 1 + more <= 64);
            assert_int_equal(compare(&inner[i].base, 0, i), 2 * i + 2 + more <= 64);
        }
    }
    all[0].value = NULL;
    all[0].numbers = numbers;
    all[0].n_numbers = CHASSIS_ANSWER_FIELDS_MAX;
    assert_false(compare(&all[0].base, 0, 0));
    all[0].n_numbers--;
    assert_true(compare(&all[0].base, 0, 0));
}

static void compare_number(double value, bool single)
{
    struct chassis_buf got = {0};
    char want[400];
    value = single ? (double)(float)value : value;
    if (!isfinite(value)) {
        return;
    }
    for (int digits = single ? 6 : 15; digits <= 17; digits++) {
        snprintf(want, sizeof want, "%.*g", digits, value);
        if ((single ? (double)strtof(want, NULL) : strtod(want, NULL)) == value) {
            break;
        }
    }
    if (single) {
        text_print_float((float)value, &got);
    } else {
        text_print_double(value, &got);
    }
    assert_string_equal((char *)got.data, want);
    chassis_buf_fini(&got);
}

static void compare_around(double value)
{
    for (int step = -20; step <= 20; step++) {
        compare_number(value * (1 + step * 0x1p-53), false);
        compare_number(value * (1 + step * 0x1p-24), true);
    }
}

static void numbers_print_as_with_printf(void **state)
{
    for (int exponent = -30; exponent < 64; exponent++) {
        compare_around(pow(2, exponent));
        compare_around(pow(10, exponent));
    }
    chassis_prng_init(&prng, 1);
    for (unsigned i = seeds(150000); i > 0; i--) {
        compare_number(random_double(), false);
        compare_number(random_double(), true);
    }
}

static void each_byte_is_escaped_alike_at_each_position(void **state)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyz", named[] = "\"\\\b\t\n\f\r";
    struct chassis_buf got = {0};
    for (int c = 0; c < 256; c++) {
        char shown[16] = {(char)c}, text[32], want[128];
        const char *name = memchr(named, c, sizeof named - 1);
        if (name != NULL) {
            snprintf(shown, sizeof shown, "\\%c", "\"\\btnfr"[name - named]);
        } else if (c < ' ') {
            snprintf(shown, sizeof shown, "\\u%04x", (unsigned)c);
        }
        for (int i = 0; i < 14 * 14; i++) {
            int left = i / 14, right = i % 14;
            int len = snprintf(text, sizeof text, "%.*s%c%.*s", left, plain, c, right, plain);
            snprintf(want, sizeof want, "\"%.*s%s%.*s\"", left, plain, shown, right, plain);
            chassis_buf_clear(&got);
            text_print_string(chassis_view(text, (size_t)len), &got);
            assert_string_equal((char *)got.data, want);
            assert_int_equal(chassis_utf8_valid(chassis_view(text, (size_t)len)),
                             c != 0 && c < 128);
        }
    }
    chassis_buf_fini(&got);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_messages_print_alike),
        cmocka_unit_test(printing_finds_the_flaws_that_a_check_finds),
        cmocka_unit_test(rows_print_alike_wherever_the_buffer_ends),
        cmocka_unit_test(the_limits_are_the_same),
        cmocka_unit_test(numbers_print_as_with_printf),
        cmocka_unit_test(each_byte_is_escaped_alike_at_each_position),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
