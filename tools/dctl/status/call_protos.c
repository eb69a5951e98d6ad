#include "call_protos.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/view.h"
#include "base/wire.h"
#include "host/run.h"

static void add_argument(struct dctl *d, struct chassis_buf *argv, const char *option,
                         const char *value)
{
    const char *argument = chassis_arena_printf(&d->arena, "%s%s", option, value);
    chassis_buf_append(argv, &argument, sizeof argument);
}

/* Adds --import-path, or else the current folder and those of the files. The contracts that are
 * installed with the chassis come last. */
static void add_import_paths(struct dctl *d, struct chassis_buf *argv)
{
    const char *value;
    for (unsigned i = 0; (value = dctl_repeated(d, "import-path", i)) != NULL; i++) {
        add_argument(d, argv, "--proto_path=", value);
    }
    if (!dctl_flag(d, "import-path")) {
        add_argument(d, argv, "--proto_path=", ".");
        for (unsigned i = 0; (value = dctl_repeated(d, "proto", i)) != NULL; i++) {
            add_argument(d, argv, "--proto_path=", dirname(chassis_arena_strdup(&d->arena, value)));
        }
    }
    char self[PATH_MAX] = "";
    if (readlink("/proc/self/exe", self, sizeof self - 1) <= 0) {
        return;
    }
    value = chassis_arena_printf(&d->arena, "%s/../share/chassis/proto", dirname(self));
    if (access(value, X_OK) == 0) {
        add_argument(d, argv, "--proto_path=", value);
    }
}

static int run_protoc(struct dctl *d, int output, struct chassis_error *err)
{
    struct chassis_buf argv = {0};
    const char *file;
    add_argument(d, &argv, "protoc", "");
    add_argument(d, &argv, "--include_imports", "");
    add_argument(d, &argv, "-o", chassis_arena_printf(&d->arena, "/proc/self/fd/%d", output));
    add_import_paths(d, &argv);
    for (unsigned i = 0; (file = dctl_repeated(d, "proto", i)) != NULL; i++) {
        add_argument(d, &argv, file[0] == '-' || file[0] == '@' ? "./" : "", file);
    }
    chassis_buf_append(&argv, &(const char *){NULL}, sizeof file);
    struct host_run run = {.argv = (const void *)argv.data};
    int rc = host_run(d, &run, err);
    chassis_buf_fini(&argv);
    if (run.exit_code == HOST_NOT_STARTED) {
        return chassis_error_wrap(err, "--proto needs the package protobuf-compiler");
    }
    return rc;
}

/* Adds the files of the FileDescriptorSet in `fd`. */
static int add_files(struct dctl *d, int fd, struct chassis_dynamic *dynamic,
                     struct chassis_error *err)
{
    off_t size = lseek(fd, 0, SEEK_END);
    void *set = size > 0 ? chassis_arena_alloc(&d->arena, (size_t)size) : NULL;
    if (set == NULL || pread(fd, set, (size_t)size, 0) != size) {
        return chassis_error_set(err, CHASSIS_INTERNAL, "cannot read the output of protoc");
    }
    struct chassis_reader reader = chassis_reader(chassis_view(set, (size_t)size));
    for (struct wire_field file; wire_read(&reader, &file);) {
        CHASSIS_TRY(chassis_dynamic_add_file(dynamic, file.bytes, err));
    }
    return chassis_dynamic_link(dynamic, err);
}

int dctl_call_load_protos(struct dctl *d, struct chassis_dynamic *dynamic,
                          struct chassis_error *err)
{
    int fd = memfd_create("descriptors", 0); /* protoc inherits it */
    if (fd < 0) {
        return chassis_error_code(err, -errno, "open a file in memory");
    }
    int rc = run_protoc(d, fd, err);
    if (rc == 0) {
        rc = add_files(d, fd, dynamic, err);
    }
    close(fd);
    return rc;
}
