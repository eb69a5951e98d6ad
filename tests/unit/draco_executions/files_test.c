/* The rows of files that every member keeps. */
#include "draco/executions/files.h"
#include "rig.h"
#include "test.h"

#define FIRST  "11111111-0000-4000-8000-000000000000"
#define SECOND "22222222-0000-4000-8000-000000000000"

static struct draco_file object(uint32_t number, uint32_t attempt)
{
    return (struct draco_file){.execution_id = V(test_text(rig_get(number).now.id)),
                               .output = attempt != 0,
                               .attempt = attempt,
                               .name = V("same name")};
}

static int store(struct draco_file file, const char *uuid, bool taken_over)
{
    static const uint8_t hash[DRACO_HASH_LEN];
    file.uuid = V(uuid);
    file.sha256 = chassis_view(hash, sizeof hash);
    rig.version = DRACO_VERSION_3;
    return rig_apply(&draco_store_file_layout, &(struct draco_store_file){file, taken_over});
}

static struct draco_file row(struct draco_file of)
{
    struct draco_file file;
    assert_ok(draco_read_file(rig.txn, &of, &file, NULL));
    return file;
}

static void an_upload_replaces_a_file_and_a_takeover_does_not(void **state)
{
    struct draco_file input = object(rig_create((struct rig_order){.version = RIG_FILES}), 0);
    assert_ok(store(input, FIRST, true));
    assert_ok(store(input, SECOND, false));
    assert_int_equal(store(input, FIRST, true), CHASSIS_ALREADY_EXISTS);
    assert_view_text(row(input).uuid, SECOND);
    assert_view_text(row(input).replaced, FIRST);
    assert_int_equal(row(input).number, 2);
    assert_int_equal(rig_rows(&draco_files), 1);
}

static void files_are_written_in_their_time_and_go_with_the_execution(void **state)
{
    uint32_t one = rig_create((struct rig_order){.version = RIG_FILES});
    struct draco_file input = object(one, 0), output = object(one, 1);
    struct draco_file other = object(rig_create((struct rig_order){.version = RIG_FILES}), 0);
    assert_ok(store(input, FIRST, false));
    assert_ok(store(other, FIRST, false));
    assert_int_equal(store(output, SECOND, false), CHASSIS_FAILED_PRECONDITION);
    assert_ok(rig_continue(one, 3));
    assert_int_equal(rig_take(), one);
    assert_int_equal(store(input, SECOND, false), CHASSIS_FAILED_PRECONDITION);
    assert_int_equal(store(object(one, 2), SECOND, false), CHASSIS_FAILED_PRECONDITION);
    assert_ok(store(output, SECOND, false));
    assert_view_text(row(input).uuid, FIRST);
    assert_ok(rig_cancel(one));
    assert_ok(rig_apply(&draco_delete_layout, &(struct draco_delete){input.execution_id}));
    assert_int_equal(store(input, SECOND, true), CHASSIS_NOT_FOUND);
    assert_int_equal(rig_rows(&draco_files), 1);
    assert_int_equal(rig_rows(&draco_object_files), 1);
    assert_view_text(row(other).uuid, FIRST);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, rig_open, rig_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_upload_replaces_a_file_and_a_takeover_does_not),
        TEST(files_are_written_in_their_time_and_go_with_the_execution),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
