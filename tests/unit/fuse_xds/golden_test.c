/* The bytes of resources are kept: another Fuse must make the same. A change that is meant: remove
 * the file, run with GOLDEN_WRITE=1, and say so in the commit. */
#include "showcase.h"

#include <dirent.h>

struct golden {
    const char *folder;
    unsigned n;
};

static void compare(enum fuse_type type, const char *name, void *data)
{
    struct golden *golden = data;
    const char *path = showcase_path(golden->folder, type, name);
    struct chassis_view now = world_bytes(type, name);
    golden->n++;
    if (getenv("GOLDEN_WRITE") != NULL && access(path, F_OK) != 0) {
        test_write_file(path, now);
    }
    if (!chassis_view_eq(now, test_read_file(path))) {
        fail_msg("the bytes of '%s' are not those of %s", name, path);
    }
}

static void resources_keep_their_bytes(void **state)
{
    static const uint16_t ports[SHOWCASE_PORTS] = {9001, 9002, 9003};
    const char *source = getenv("DRAFT_SOURCE");
    struct golden golden = {
        .folder = test_printf("%s/tests/unit/fuse_xds/golden", source != NULL ? source : ".")};
    showcase_fill(ports);
    showcase_each(compare, &golden);
    unsigned n_files = 0;
    DIR *folder = opendir(golden.folder);
    assert_non_null(folder);
    for (struct dirent *file; (file = readdir(folder)) != NULL;) {
        n_files += file->d_name[0] != '.';
    }
    closedir(folder);
    assert_int_equal(n_files, golden.n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {TEST(resources_keep_their_bytes)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
