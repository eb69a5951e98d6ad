/* What root makes of the files in a service's folder. */
#include "test.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>

#include "apps/internal.h"
#include "host/untrusted.h"
#include "machine/archive.h"

#define SERVICE "4711"

static struct dctl d;
static struct chassis_error err;

static void run_in_dir(const char *script)
{
    assert_int_equal(test_shell("set -e; umask 077; cd '%s'; %s", test_dir(), script), 0);
}

/* The folder `data` belongs to the service, and `closed` to root. */
static void make_folders(void)
{
    run_in_dir("mkdir data closed; printf %064d 7 >closed/secret");
    if (geteuid() != 0 || test_shell("chown " SERVICE " '%s'", test_path("data")) != 0) {
        test_skip("needs root, for files of another user");
    }
}

static int try_open(const char *name)
{
    int fd = host_open_untrusted(AT_FDCWD, test_path(name), S_IFREG, NULL, &err);
    return fd < 0 ? fd : close(fd);
}

static void only_the_links_of_root_are_followed(void **state)
{
    make_folders();
    run_in_dir("cd data; ln -s ../closed/secret file; ln -s \"$PWD/../closed/\" folder;"
               "ln -s file chain; ln -s loop loop");
    const char *const names[] = {"data/file", "data//folder/secret", "data/chain"};
    for (size_t i = 0; i < TEST_COUNT(names); i++) {
        assert_ok(try_open(names[i]));
    }
    run_in_dir("chown -h " SERVICE " data/file data/folder");
    for (size_t i = 0; i < TEST_COUNT(names); i++) {
        assert_error(try_open(names[i]), &err, -ELOOP, "chown -h root");
    }
    assert_int_equal(try_open("data/loop"), -ELOOP);
}

static bool skips_nothing(const char *name)
{
    return false;
}

static void a_backup_reads_no_other_file(void **state)
{
    struct archive a = {0};
    make_folders();
    run_in_dir("cd data; ln ../closed/secret hard; ln -s ../closed soft; echo a >own; ln own twin;"
               "chown -h " SERVICE " soft own");
    assert_ok(archive_init(&d, &a, test_path("work"), &err));
    assert_ok(archive_add_tree(&d, &a, test_path("data"), "all", skips_nothing, &err));
    assert_non_null(archive_find(&a, "all/twin"));
    assert_null(archive_find(&a, "all/hard"));
    assert_error(archive_check_complete(&a, &err), &err, CHASSIS_DATA_LOSS, "hard link");
    assert_int_equal(archive_add_tree(&d, &a, test_path("data/soft"), "keys", skips_nothing, &err),
                     -ELOOP);
    assert_int_equal(archive_add_file(&d, &a, test_path("data/soft/secret"), "key", &err), -ELOOP);
    assert_null(machine_secret_pin(&d, test_path("data/soft/secret"), &err));
    archive_fini(&a);
}

static void a_text_is_a_small_file_of_its_user(void **state)
{
    run_in_dir("printf ready >status; mkfifo fifo; truncate -s 1G huge");
    assert_string_equal(host_read_untrusted(&d, test_path("status"), geteuid(), &err), "ready");
    assert_null(host_read_untrusted(&d, test_path("status"), geteuid() + 1, &err));
    assert_null(host_read_untrusted(&d, test_path("huge"), geteuid(), &err));
    assert_int_equal(try_open("fifo"), -EINVAL);
    assert_int_equal(try_open("missing"), -ENOENT);
}

static void a_pinned_secret_cannot_be_swapped(void **state)
{
    run_in_dir("printf %064d 7 >secret");
    const char *pinned = machine_secret_pin(&d, test_path("secret"), &err);
    assert_string_equal(machine_secret_pin(&d, test_path("secret"), &err), pinned);
    run_in_dir("rm secret; echo other >secret");
    assert_int_equal(test_read_file(pinned).len, 64);
    assert_null(machine_secret_pin(&d, test_path("secret"), &err));
    assert_contains(err.text, "/secret' is not a cluster secret");
}

static void the_gate_follows_no_link_to_a_status(void **state)
{
    deploy_deployment deployment = {.service = test_printf("web"), .number = 1};
    make_folders();
    if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        test_skip("needs a mount namespace");
    }
    assert_ok(mount("run", "/run", "tmpfs", 0, "mode=755"));
    run_in_dir("at=/run/draft-app-web@1; mkdir $at; ln -s \"$PWD/closed/secret\" $at/status;"
               "chown -hR " SERVICE " $at");
    assert_contains(app_registration_problem(&d, &(deploy_instance){.deployment = &deployment}),
                    "only root's");
    assert_ok(umount("/run"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_IN_DIR(only_the_links_of_root_are_followed),
        TEST_IN_DIR(a_backup_reads_no_other_file),
        TEST_IN_DIR(a_text_is_a_small_file_of_its_user),
        TEST_IN_DIR(a_pinned_secret_cannot_be_swapped),
        TEST_IN_DIR(the_gate_follows_no_link_to_a_status),
    };
    chassis_arena_init(&d.arena, NULL, 0, 0);
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    chassis_arena_fini(&d.arena);
    return failed;
}
