#include "record/record.h"
#include "test.h"

#define POINT(FIELD, RECORD, LIST, LOCAL)                                                          \
    FIELD(x, I64, 1, 0)                                                                            \
    FIELD(label, TEXT, 3, 4)
RECORD_DEFINE(point, 0, "point", POINT);

#define PATH(FIELD, RECORD, LIST, LOCAL)                                                           \
    RECORD(start, point, 1)                                                                        \
    LOCAL(note, int)                                                                               \
    LIST(points, point, 1, 2)                                                                      \
    RECORD(end, point, 4)
RECORD_DEFINE(path, 9, "path", PATH);

#define LATE(FIELD, RECORD, LIST, LOCAL) FIELD(flag, BOOL, 2, 0)
RECORD_DEFINE(late, 10, "late", LATE);

#define PLACE(FIELD, RECORD, LIST, LOCAL) RECORD(at, point, 1)
RECORD_DEFINE(place, 0, "place", PLACE);

#define BYTES(text) chassis_view((text), sizeof(text) - 1)

static void expect(const struct record_layout *layout, uint32_t version, const void *record,
                   struct chassis_view bytes, const char *lost)
{
    struct chassis_buf out = {0};
    const struct record_field *field = record_encode(layout, version, record, &out);
    assert_string_equal(field != NULL ? field->name : "", lost);
    assert_int_equal(out.len, bytes.len);
    assert_memory_equal(out.data, bytes.data, bytes.len);
    chassis_buf_fini(&out);
}

static void a_record_keeps_its_bytes_until_its_list_grows(void **state)
{
    struct path path = {.start.x = -1, .note = 7, .points = {&(struct point){.x = 2}, 1}};
    expect(&path_layout, 1, &path, BYTES("\1\11\1\1\4"), "");
    expect(&path_layout, 2, &path, BYTES("\1\11\1\1\4"), "");
    expect(&path_layout, 3, &path, BYTES("\3\11\1\0\1\4\0"), "");
    expect(&path_layout, 300, &path, BYTES("\4\11\1\0\1\4\0\0\0"), "");
    expect(&point_layout, 1, &path.start, BYTES("\1\1"), "");
    assert_int_equal(record_version(&path_layout), 4);
}

static void a_lost_value_is_reported(void **state)
{
    struct point labelled = {.label = BYTES("a")};
    expect(&path_layout, 2, &(struct path){.points = {&labelled, 1}}, BYTES("\1\11\0\1\0"),
           "label");
    expect(&path_layout, 2, &(struct path){.end = labelled}, BYTES("\1\11\0\0"), "end");
    expect(&point_layout, 3, &(struct point){.label = BYTES("xxxxx")}, BYTES("\3\0\5xxxxx"),
           "label");
    expect(&late_layout, 1, &(struct late){0}, BYTES("\1\12"), "flag");
}

static void older_bytes_decode_and_bad_ones_change_nothing(void **state)
{
    struct point point;
    assert_int_equal(record_decode(&point_layout, BYTES("\3\1\1a"), NULL, &point, NULL), 0);
    assert_int_equal(point.label.len, 1);
    assert_int_equal(record_decode(&point_layout, BYTES("\1\4"), NULL, &point, NULL), 0);
    assert_int_equal(point.label.len, 0);
    assert_int_equal(record_decode(&point_layout, BYTES("\4\1\0"), NULL, &point, NULL),
                     CHASSIS_BAD_VERSION);
    assert_int_equal(record_decode(&point_layout, BYTES("\3\1\5xxxxx"), NULL, &point, NULL),
                     CHASSIS_MALFORMED);
    assert_int_equal(point.x, 2);
}

static void a_nested_field_raises_the_version_that_decodes(void **state)
{
    struct place place;
    assert_int_equal(record_decode(&place_layout, BYTES("\3\1\1a"), NULL, &place, NULL), 0);
    assert_view_text(place.at.label, "a");
    assert_int_equal(record_decode(&place_layout, BYTES("\4\1\1a"), NULL, &place, NULL),
                     CHASSIS_BAD_VERSION);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_record_keeps_its_bytes_until_its_list_grows),
        cmocka_unit_test(a_lost_value_is_reported),
        cmocka_unit_test(older_bytes_decode_and_bad_ones_change_nothing),
        cmocka_unit_test(a_nested_field_raises_the_version_that_decodes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
