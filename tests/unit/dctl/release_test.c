/* Packing, reading and unpacking releases. Two small programs of the system stand for services. */
#include "run.h"

#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "release/release.h"
#include "release/tree.h"

static struct dctl d;
static struct chassis_error err;

static void describe(const char *name, const char *program, const char *more)
{
    assert_int_equal(test_shell("mkdir -p '%s'", test_path("build/chassis-release")), 0);
    test_write_file(test_path(test_printf("build/chassis-release/%s.release.json", name)),
                    chassis_view_str(test_json("{'name':'%s','version':'1.0.0','program':'%s'%s}",
                                               name, program, more)));
}

static const struct release *release_of(const char *folder, const char *service)
{
    struct release_layout layout;
    assert_ok(release_layout_open(&d, test_path(folder), &layout, &err));
    const struct release *r = release_find(&layout, service, &err);
    assert_non_null(r);
    return r;
}

static int unpack(const struct release *r, enum release_layer first, const char *root)
{
    return release_unpack(&d, r, release_image(r, release_architecture(), &err), first,
                          test_path(root), &err);
}

static struct stat stat_of(const char *name)
{
    struct stat st = {0};
    stat(test_path(name), &st);
    return st;
}

static void flip_a_byte(const char *path)
{
    FILE *file = fopen(path, "r+");
    assert_non_null(file);
    fseek(file, 20, SEEK_SET);
    int byte = fgetc(file);
    fseek(file, 20, SEEK_SET);
    fputc(byte ^ 1, file);
    fclose(file);
}

static void copy_layout(const char *to)
{
    assert_int_equal(test_shell("cp -r '%s' '%s'", test_path("dist"), test_path(to)), 0);
}

static void services_are_packed(void **state)
{
    describe("yes", "/bin/true", "");
    describe("no", "/bin/false", "");
    RUN_OK("release", "--from", test_path("build"), "--to", test_path("dist"));
    const struct release *yes = release_of("dist", "yes"), *no = release_of("dist", "no");
    assert_contains(ran.out, test_printf("yes  1.0.0+%s  %s", yes->id, release_architecture()));
    assert_string_not_equal(yes->id, no->id);
    assert_string_equal(yes->images[0].layers[0].digest, no->images[0].layers[0].digest);
    assert_int_equal(test_shell("grep -qF 'image.version\":\"%s' '%s'", yes->name,
                                release_blob_path(&d, yes->folder, yes->images[0].config.digest)),
                     0);
    assert_null(release_image(yes, "s390x", &err));
    assert_contains(err.text, "not for s390x");

    struct release_contents contents;
    assert_ok(release_contents_read(&d, yes, yes->images, &contents, &err));
    assert_false(contents.replicated);
    bool has_libc = false;
    for (size_t i = 0; i < contents.n_files; i++) {
        has_libc |= contents.files[i].library && strstr(contents.files[i].path, "/libc.so.6");
    }
    assert_true(has_libc);
}

static void equal_files_are_links_and_damage_is_repaired(void **state)
{
    const struct release *yes = release_of("dist", "yes"), *no = release_of("dist", "no");
    const char *zone = "usr/share/zoneinfo/Europe/Paris";
    mode_t before = umask(077);
    assert_int_equal(test_shell("mkdir -p '%s'", test_path("m/a.part/left/over")), 0);
    assert_ok(unpack(yes, RELEASE_LIBRARIES, "m/a"));
    assert_ok(unpack(no, RELEASE_LIBRARIES, "m/b"));
    umask(before);
    assert_int_equal(stat_of("m/a.part").st_nlink + stat_of("m/a/etc").st_nlink, 0);
    assert_int_equal(stat_of("m/a/usr/bin/yes").st_mode & 07777, 0755);
    assert_int_equal(stat_of("m/b/usr/share/zoneinfo/Europe").st_mode & 07777, 0755);
    assert_int_equal(stat_of(test_printf("m/b/%s", zone)).st_nlink, 2);
    assert_int_equal(test_shell("'%s'", test_path("m/a/usr/bin/yes")), 0);

    assert_int_equal(test_shell("test -L '%s'", test_path("m/a/usr/lib/ssl/certs")), 0);

    ino_t folder = stat_of("m/a").st_ino;
    assert_ok(unpack(yes, RELEASE_LIBRARIES, "m/a"));
    assert_int_equal(stat_of("m/a").st_ino, folder);

    flip_a_byte(test_path(test_printf("m/a/%s", zone)));
    assert_int_equal(release_verify_unpacked(&d, test_path("m/b"), "no", RELEASE_LIBRARIES, &err),
                     CHASSIS_CORRUPT);
    assert_ok(unpack(yes, RELEASE_LIBRARIES, "m/a"));
    assert_ok(release_verify_unpacked(&d, test_path("m/a"), "yes", RELEASE_LIBRARIES, &err));
    assert_int_equal(stat_of(test_printf("m/a/%s", zone)).st_nlink, 1);
}

static void a_machine_needs_only_its_blobs(void **state)
{
    const struct release *yes = release_of("dist", "yes");
    struct release_blob blobs[RELEASE_BLOBS_MAX];
    struct release there;
    for (size_t i = release_blobs(yes, yes->images, RELEASE_PROGRAM, blobs); i-- != 0;) {
        assert_int_equal(test_shell("install -D '%s' '%s'",
                                    release_blob_path(&d, yes->folder, blobs[i].digest),
                                    release_blob_path(&d, test_path("board"), blobs[i].digest)),
                         0);
    }
    assert_ok(release_open(&d, test_path("board"), yes->index.digest, &there, &err));
    assert_int_equal(unpack(&there, RELEASE_LIBRARIES, "board/r"), CHASSIS_NOT_FOUND);
    assert_ok(unpack(&there, RELEASE_PROGRAM, "board/r"));
    assert_int_equal(stat_of("board/r/usr/lib").st_nlink, 0);
    assert_int_equal(stat_of("board/r/usr/bin/yes").st_nlink, 1);
}

static void every_damaged_blob_is_noticed_and_written_again(void **state)
{
    copy_layout("damaged");
    const struct release *yes = release_of("damaged", "yes");
    struct release_blob blobs[RELEASE_BLOBS_MAX];
    size_t n = release_blobs(yes, yes->images, RELEASE_LIBRARIES, blobs);
    for (size_t i = 0; i < n; i++) {
        const char *path = release_blob_path(&d, yes->folder, blobs[i].digest);
        flip_a_byte(path);
        RUN("releases", "list", "--release", yes->folder);
        assert_exit(DCTL_FAILED, "is damaged");
        assert_int_equal(unpack(yes, RELEASE_LIBRARIES, "never"), CHASSIS_CORRUPT);
        if (i + 1 < n) {
            flip_a_byte(path);
        }
    }
    assert_int_equal(stat_of("never").st_nlink, 0);
    RUN_OK("release", "--from", test_path("build"), "--to", yes->folder, "yes");
    RUN_OK("releases", "list", "--release", yes->folder);
    assert_contains(ran.out, yes->name);
    assert_contains(ran.out, "\nno ");
}

/* A blob of the layout "made", with what the command has put into a folder usr. */
static struct release_blob layer_of(const char *command)
{
    const char *folder = test_path("layer"), *file = test_path("layer.gz");
    struct release_blob blob;
    assert_int_equal(test_shell("rm -rf '%s' && mkdir -p '%s/usr' && cd '%s/usr' && %s && "
                                "tar -czf '%s' -C .. .",
                                folder, folder, folder, command, file),
                     0);
    assert_ok(release_hash_file(&d, file, &blob, &err));
    assert_int_equal(rename(file, release_blob_path(&d, test_path("made"), blob.digest)), 0);
    return blob;
}

static void a_layer_writes_only_into_its_release(void **state)
{
    copy_layout("made");
    assert_int_equal(mkdir(test_path("outside"), 0755), 0);
    struct release r = *release_of("made", "yes");
    const char *const targets[] = {test_path("outside"), "../../../outside"};
    r.images[0].layers[RELEASE_PLUGINS] = layer_of("mkdir out && touch out/file");
    for (size_t i = 0; i < TEST_COUNT(targets); i++) {
        r.images[0].layers[RELEASE_LIBRARIES] = layer_of(test_printf("ln -s '%s' out", targets[i]));
        int rc = unpack(&r, RELEASE_LIBRARIES, "n/r");
        assert_int_equal(stat_of("outside/file").st_nlink, 0);
        assert_error(rc, &err, CHASSIS_MALFORMED, "writes through its link '/usr/out'");
    }
    r.images[0].layers[RELEASE_LIBRARIES] = layer_of("mkfifo pipe");
    assert_error(unpack(&r, RELEASE_LIBRARIES, "n/r"), &err, CHASSIS_MALFORMED, "or a pipe");
    assert_int_equal(stat_of("n/r").st_nlink + stat_of("n/r.part").st_nlink, 0);
}

/* The processor time for adding the folder "web" to a tree of `n` files. */
static clock_t time_served_folder(size_t n)
{
    struct release_target target = {.name = "yes"};
    struct release_tree tree = {.d = &d, .target = &target, .n = n, .cap = 2 * n};
    tree.entries = chassis_arena_zalloc(&d.arena, tree.cap * sizeof *tree.entries);
    for (size_t i = 0; i < n; i++) {
        tree.entries[i].path = "/usr/bin/yes.folders/0/other";
    }
    host_words_add(&d, &target.folders, test_path("web"));
    clock_t began = clock();
    assert_ok(release_tree_add_served(&tree, &err));
    return clock() - began;
}

static void a_served_file_costs_the_same_among_many(void **state)
{
    assert_int_equal(test_shell("mkdir '%s' && seq 1000 | split -l 1 - '%s/'", test_path("web"),
                                test_path("web")),
                     0);
    clock_t among_few = time_served_folder(1);
    assert_true(time_served_folder(200000) < 10 * among_few);
}

static void mistakes_are_named(void **state)
{
    const char *build = test_path("build"), *to = test_path("dist");
    RUN("release", "--from", build, "--to", build);
    assert_exit(DCTL_FAILED, "holds other files");
    RUN("release", "--from", build, "--to", to, "maybe");
    assert_exit(DCTL_NOT_FOUND, "only no, yes");
    RUN("release", "--from", to, "--to", to);
    assert_exit(DCTL_FAILED, "has no service");
    RUN("release", "--from", build, "--from", build, "--to", to);
    assert_exit(DCTL_FAILED, "two builds of no are for");
    RUN("release", "--from", build, "--to", to, "--check-against", build);
    assert_exit(DCTL_NOT_FOUND, "there is no release in");
    RUN("release", "--sysroot", build);
    assert_exit(DCTL_USAGE, "need --arch");
    describe("yes", "/bin/true", ",'libraries':['libnowhere.so.1']");
    RUN("release", "--from", build, "--to", to, "yes");
    assert_exit(DCTL_FAILED, "needs libnowhere.so.1");
    describe("yes", "/etc/passwd", "");
    RUN("release", "--from", build, "--to", to, "yes");
    assert_exit(DCTL_FAILED, "is no program");
    RUN_OK("releases", "list", "--release", to);
    assert_int_equal(lines_of(ran.out), 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(services_are_packed), /* the others use its layout */
        cmocka_unit_test(equal_files_are_links_and_damage_is_repaired),
        cmocka_unit_test(a_machine_needs_only_its_blobs),
        cmocka_unit_test(every_damaged_blob_is_noticed_and_written_again),
        cmocka_unit_test(a_layer_writes_only_into_its_release),
        cmocka_unit_test(a_served_file_costs_the_same_among_many),
        cmocka_unit_test(mistakes_are_named),
    };
    chassis_arena_init(&d.arena, NULL, 0, 0);
    int failed = cmocka_run_group_tests(tests, test_dir_setup, test_dir_teardown);
    chassis_arena_fini(&d.arena);
    return failed;
}
