/* Forms and files in the test kit. */
#include <sys/stat.h>

#include <chassis/files.h>
#include <chassis/test.h>

void kiosk_setup(struct chassis *c, const char *folder);

static void setup(struct chassis *c)
{
    kiosk_setup(c, SOURCE "/docs/reference");
    chassis_with_folder(c, &(struct chassis_folder){"/absent", .directory = "not/needed/to/start"});
}

static void a_test_sends_fields_and_files(struct chassis_test *t)
{
    static const char large[20000];
    const struct chassis_test_part fields[] = {{"a&b", .value = "1 + 1"}, {"c", .value = ""}, {0}};
    const struct chassis_test_part small[] = {
        {"a", .value = "1"}, {"f", "x\0y", "\"ä\".png", "image/png", 3}, {0}};
    const struct chassis_test_part upload[] = {{"f", large, "zeros", .len = sizeof large}, {0}};
    chassis_test_form(t, "POST", "/form", fields, 200, "a&b -  1%20+%201 5\nc -   0\n");
    chassis_test_form(t, "POST", "/named/a&b", fields, 200, "1 + 1");
    chassis_test_form(t, "POST", "/form", small, 200,
                      "a -  1 1\nf \"%C3%A4\".png image/png x%00y 3\n");
    chassis_test_form(t, "POST", "/count", upload, 200, "f zeros   20000\n");
    chassis_test_form(t, "POST", "/tight", upload, 413, "{\"code\":\"resource_exhausted\"}");
    chassis_test_form(t, "POST", "/staff/form", fields, 401, NULL);
    chassis_test_caller(t, CHASSIS_ACCESS_PUBLIC, "{\"sub\":\"ann\",\"scope\":\"staff\"}");
    chassis_test_form(t, "POST", "/staff/form", &fields[2], 200, NULL);
}

static void a_test_gets_a_large_file(struct chassis_test *t)
{
    struct stat st;
    chassis_test_check(t, stat(SOURCE "/docs/reference/dctl.md", &st) == 0 && st.st_size > 20000);
    const char *page = chassis_test_request(t, "GET", "/web/dctl.md", NULL, 200, NULL);
    chassis_test_equal(t, (int64_t)strlen(page), st.st_size);
    chassis_test_header(t, "if-none-match", chassis_test_answer_header(t, "etag"));
    chassis_test_request(t, "GET", "/web/dctl.md", NULL, 304, NULL);
}

CHASSIS_TEST_MAIN(setup, a_test_sends_fields_and_files, a_test_gets_a_large_file)
