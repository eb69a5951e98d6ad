/* What bytes a stranger may send. */
#include "proto_test.h"

#include "google/protobuf/descriptor.pb-c.h"
#include "proto/check.h"

static int decode(const void *bytes, size_t len, size_t memory, struct chassis_error *err)
{
    ProtobufCMessage *message = NULL;
    int rc = chassis_message_decode(ALL, chassis_view(bytes, len), NULL, arena_of(memory), &message,
                                    err);
    if (rc == 0) {
        struct chassis_buf *again = test_buf();
        chassis_message_encode(message, again);
        assert_int_equal(chassis_message_size(message), again->len);
    }
    return rc;
}

#define REFUSED(bytes, code, words)                                                                \
    do {                                                                                           \
        struct chassis_error e = {0};                                                              \
        assert_error(decode(bytes, sizeof(bytes) - 1, 1 << 20, &e), &e, code, words);              \
    } while (0)

static void malformed_bytes_are_refused_by_field(void **state)
{
    REFUSED("\x72\x02\xc3\x28", CHASSIS_MALFORMED, "field 'f_string' is not valid UTF-8");
    REFUSED("\x72\x03\xed\xa0\x80", CHASSIS_MALFORMED, "UTF-8");     /* a surrogate */
    REFUSED("\x72\x02\xc0\x80", CHASSIS_MALFORMED, "UTF-8");         /* overlong */
    REFUSED("\x72\x04\xf4\x90\x80\x80", CHASSIS_MALFORMED, "UTF-8"); /* beyond U+10FFFF */
    REFUSED("\x72\x0a"
            "abcdefgh\0i",
            CHASSIS_MALFORMED, "field 'f_string' holds a NUL");
    REFUSED("\x72\x05"
            "abc",
            CHASSIS_MALFORMED, "wire format"); /* cut off */
    REFUSED("\x72\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", CHASSIS_MALFORMED, "wire format");
    REFUSED("\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", CHASSIS_MALFORMED, "wire format");
    REFUSED("\x00\x01", CHASSIS_MALFORMED, "wire format");     /* number 0 */
    REFUSED("\x0b\x08\x01", CHASSIS_MALFORMED, "wire format"); /* a group without end */
    REFUSED("\x0b\x14", CHASSIS_MALFORMED, "wire format");     /* another's end */
    REFUSED("\x0c", CHASSIS_MALFORMED, "wire format");
    REFUSED("\x0b\x0a\x05\x0c", CHASSIS_MALFORMED, "wire format"); /* cut off within */
    REFUSED("\xb2\x01\x02\x01\x80", CHASSIS_MALFORMED, "field 'numbers' is a packed array");
    REFUSED("\x8a\x01\x05\x12\x03\x72\x01\xff", CHASSIS_MALFORMED, "field 'inner.all.f_string'");
}

static void what_is_well_formed_is_taken(void **state)
{
    struct chassis_error err = {0};
    assert_ok(decode("", 0, 1 << 16, &err));
    assert_ok(decode("\x72\x02\xc3\xa4", 4, 1 << 16, &err));
    assert_ok(decode("\xb2\x01\x02\x01\x02\xb0\x01\x03", 8, 1 << 16, &err));
    assert_ok(decode("\xf8\x7f\x01", 3, 1 << 16, &err)); /* an unknown field */
}

/* By protobuf's rules they are unknown fields; protobuf-c refuses them. */
static void groups_and_fields_of_another_type_are_passed_over(void **state)
{
    static const struct {
        const char *bytes;
        size_t len;
    } rows[] = {
        {"\x0b\x0c\x08\x05", 4},                          /* a group */
        {"\xfb\x7f\x08\x01\x13\x14\xfc\x7f\x08\x05", 10}, /* with another inside */
        {"\x0a\x01\x01\x08\x05", 5},                      /* bytes for a number */
        {"\x08\x05\x70\x01\x88\x01\x07", 7},              /* numbers for a string and a message */
        {"\x08\x05\xb8\x01\x01", 5},                      /* a number among strings */
        {"\x08\x05\x8a\x01\x05\x0b\x0c\x0a\x01\x01", 10}, /* both in a message within */
    };
    for (size_t i = 0; i < TEST_COUNT(rows); i++) {
        struct chassis_error err = {0};
        ProtobufCMessage *message = NULL;
        struct chassis_view bytes = chassis_view(rows[i].bytes, rows[i].len);
        if (chassis_message_decode(ALL, bytes, NULL, arena_of(1 << 16), &message, &err) != 0) {
            fail_msg("row %zu: %s", i, err.text);
        }
        const Draft__Test__V1__All *all = (const Draft__Test__V1__All *)(const void *)message;
        assert_int_equal(all->f_int32, 5);
        assert_string_equal(all->f_string, "");
        assert_int_equal(all->n_words, 0);
        assert_int_equal(all->inner != NULL, i == 5);
    }
    struct chassis_buf *deep = test_buf();
    struct chassis_error err = {0};
    for (int i = 0; i < 20000; i++) {
        chassis_buf_append_byte(deep, i < 10000 ? 0x0b : 0x0c);
    }
    assert_int_equal(decode(deep->data, deep->len, 1 << 16, &err), CHASSIS_MALFORMED);
    assert_ok(decode(deep->data + 9940, 120, 1 << 16, &err));
}

static void nest(struct chassis_buf *out, unsigned levels)
{
    /* inner { all { inner { … */
    for (unsigned i = 0; i < levels; i++) {
        struct chassis_buf outer = {0};
        size_t len = out->len;
        chassis_buf_append(&outer, i % 2 == 0 ? "\x12" : "\x8a\x01", i % 2 == 0 ? 1 : 2);
        do {
            chassis_buf_append_byte(&outer, (uint8_t)((len & 0x7f) | (len > 0x7f ? 0x80 : 0)));
            len >>= 7;
        } while (len != 0);
        chassis_buf_append_view(&outer, chassis_buf_view(out));
        chassis_buf_fini(out);
        *out = outer;
    }
}

static void deep_nesting_is_refused_without_a_crash(void **state)
{
    struct chassis_buf buf = {0};
    struct chassis_error err = {0};
    nest(&buf, 62);
    assert_ok(decode(buf.data, buf.len, 1 << 20, &err));
    chassis_buf_fini(&buf);
    nest(&buf, 64);
    assert_error(decode(buf.data, buf.len, 1 << 20, &err), &err, CHASSIS_TOO_LARGE,
                 "deeper than 64");
    chassis_buf_fini(&buf);
    nest(&buf, 10000);
    assert_true(buf.len > 34000);
    assert_int_equal(decode(buf.data, buf.len, 1 << 20, &err), CHASSIS_TOO_LARGE);
    chassis_buf_fini(&buf);
}

static void amplification_is_bounded(void **state)
{
    struct chassis_buf *buf = test_buf();
    struct chassis_error err = {0};
    for (int i = 0; i < 50000; i++) {
        chassis_buf_append(buf, "\xc2\x01\x00", 3); /* an empty inner: ~40 bytes each decoded */
    }
    assert_error(decode(buf->data, buf->len, 1 << 20, &err), &err, CHASSIS_TOO_LARGE, "1048576");
    assert_ok(decode(buf->data, buf->len, 64 << 20, &err));
    for (int i = 0; i < 50001; i++) {
        chassis_buf_append(buf, "\xc2\x01\x00", 3);
    }
    assert_error(decode(buf->data, buf->len, 64 << 20, &err), &err, CHASSIS_TOO_LARGE,
                 "more than 100000 fields");
}

static int scan_copies(const ProtobufCMessageDescriptor *type, const char field[2], int n,
                       struct chassis_error *err)
{
    struct chassis_buf *buf = test_buf();
    struct chassis_view known;
    for (int i = 0; i < n; i++) {
        chassis_buf_append(buf, field, 2);
    }
    return chassis_message_scan(type, chassis_buf_view(buf), NULL, test_buf(), &known, err);
}

static void memory_bounds_the_fields_of_other_contracts(void **state)
{
    const ProtobufCMessageDescriptor *list = &google__protobuf__list_value__descriptor;
    struct chassis_error err = {0};
    assert_ok(scan_copies(list, "\x0a", 200000, &err));
    /* With pointers of 32 bits, any number of Values fits its budget. */
    const ProtobufCMessageDescriptor *files = &google__protobuf__file_descriptor_set__descriptor;
    assert_error(scan_copies(files, "\x0a", 3000000, &err), &err, CHASSIS_TOO_LARGE,
                 "more than 96000000 bytes");
    assert_error(scan_copies(&google__protobuf__value__descriptor, "\x32", 200000, &err), &err,
                 CHASSIS_TOO_LARGE, "more than 100000 fields"); /* one field again and again */
}

static void registry_finds_what_was_added(void **state)
{
    struct chassis_type_registry *types = chassis_type_registry_new();
    static ProtobufCMessageDescriptor many[200];
    static char names[200][16];
    for (int i = 0; i < 200; i++) {
        snprintf(names[i], sizeof names[i], "t.T%d", i);
        many[i].name = names[i];
        chassis_type_registry_add(types, &many[i]);
        chassis_type_registry_add(types, &many[i]);
    }
    for (int i = 0; i < 200; i++) {
        assert_ptr_equal(chassis_type_registry_find(types, V(names[i])), &many[i]);
    }
    assert_null(chassis_type_registry_find(types, V("t.T200")));
    assert_null(chassis_type_registry_find(types, V("")));
    chassis_type_registry_free(types);
    chassis_type_registry_free(NULL);
}

/* All { any = { type_url "x/draft.test.v1.All", value = … } } */
static int decode_any(const char *value, size_t len, const struct chassis_type_registry *types,
                      struct chassis_error *err)
{
    ProtobufCMessage *message = NULL;
    Google__Protobuf__Any any = GOOGLE__PROTOBUF__ANY__INIT;
    Draft__Test__V1__All all = DRAFT__TEST__V1__ALL__INIT;
    struct chassis_buf *encoded = test_buf();
    struct chassis_decode_limits limits = {.types = types};
    any.type_url = (char[]){"x/draft.test.v1.All"};
    any.value = (ProtobufCBinaryData){len, (uint8_t *)(uintptr_t)value};
    all.any = &any;
    chassis_message_encode(&all.base, encoded);
    return chassis_message_decode(ALL, chassis_buf_view(encoded), &limits, arena_of(1 << 20),
                                  &message, err);
}

static void texts_inside_an_any_are_checked_where_its_type_is_known(void **state)
{
    static const char latin1[] = "\x72\x04"
                                 "caf\xe9",
                      utf8[] = "\x72\x05"
                               "caf\xc3\xa9",
                      inner[] = "\x8a\x01\x05\x12\x03\x72\x01\xff";
    struct chassis_type_registry *types = chassis_type_registry_new();
    struct chassis_error err = {0};
    chassis_type_registry_add(types, ALL);
    assert_int_equal(decode_any(latin1, sizeof latin1 - 1, types, &err), CHASSIS_MALFORMED);
    assert_string_equal(err.text, "field 'any.f_string' is not valid UTF-8");
    assert_int_equal(decode_any(inner, sizeof inner - 1, types, &err), CHASSIS_MALFORMED);
    chassis_error_clear(&err);
    assert_ok(decode_any(utf8, sizeof utf8 - 1, types, &err));
    assert_ok(decode_any(latin1, sizeof latin1 - 1, NULL, &err));
    assert_ok(decode_any("\x05\x05", 2, types, &err)); /* no text: whoever reads it knows */
    assert_int_equal(err.code, 0);
    chassis_type_registry_free(types);
}

static void flaw_is(const Draft__Test__V1__All *all, const char *text)
{
    struct chassis_error err = {0};
    assert_int_equal(chassis_message_check(&all->base, &err), CHASSIS_MALFORMED);
    assert_contains(err.text, text);
}

static void what_cannot_be_encoded_is_named_by_field(void **state)
{
    Draft__Test__V1__All all = DRAFT__TEST__V1__ALL__INIT, below = DRAFT__TEST__V1__ALL__INIT;
    Draft__Test__V1__All__Inner inner = DRAFT__TEST__V1__ALL__INNER__INIT, zeroed = {0};
    all.f_string = NULL; /* unset */
    all.n_inners = 1;
    flaw_is(&all, "field 'inners' has a count, but no items");
    all.inners = (Draft__Test__V1__All__Inner *[]){NULL};
    flaw_is(&all, "field 'inners[0]' is NULL");
    all.inners[0] = &zeroed;
    flaw_is(&all, "field 'inners[0]' was not set up");
    all.inners[0] = &inner;
    inner.all = &below;
    below.n_words = 2;
    below.words = (char *[]){(char[]){"a"}, NULL};
    flaw_is(&all, "field 'inners[0].all.words[1]' is NULL");
    below.words[1] = (char[]){"caf\xe9"};
    flaw_is(&all, "field 'inners[0].all.words[1]' is not valid UTF-8");
    below.n_words = 1;
    assert_ok(chassis_message_check(&all.base, NULL));
    inner.all = &all;
    flaw_is(&all, "is nested without end");
}

int scan_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(malformed_bytes_are_refused_by_field),
        cmocka_unit_test(what_is_well_formed_is_taken),
        cmocka_unit_test(groups_and_fields_of_another_type_are_passed_over),
        cmocka_unit_test(deep_nesting_is_refused_without_a_crash),
        cmocka_unit_test(amplification_is_bounded),
        cmocka_unit_test(memory_bounds_the_fields_of_other_contracts),
        cmocka_unit_test(texts_inside_an_any_are_checked_where_its_type_is_known),
        cmocka_unit_test(what_cannot_be_encoded_is_named_by_field),
        cmocka_unit_test(registry_finds_what_was_added),
    };
    return cmocka_run_group_tests_name("scan", tests, NULL, NULL);
}
