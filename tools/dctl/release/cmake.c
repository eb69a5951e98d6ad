/* Running CMake for a release: see cmake.h. */
#include "cmake.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "member/member.h"
#include "project/supervisor.h"
#include "target.h"

enum { BUILD_MS = 4 * 3600 * 1000 };

/* CMake reads this at the project's first project(). The program must not depend on its folder.
 * Assertions stay on, as in the builds that were tested. Without --gc-sections, a client would seem
 * to serve what it calls. With DWARF 5, addr2line 2.40 can name the wrong file. */
static const char settings[] =
    "# Written by dctl release.\n"
    "set(CHASSIS_RELEASE TRUE)\n"
    "set(CMAKE_BUILD_RPATH_USE_ORIGIN ON)\n"
    "set(CMAKE_C_FLAGS_RELWITHDEBINFO \"-O2 -g\" CACHE STRING \"\")\n"
    "set(CMAKE_CXX_FLAGS_RELWITHDEBINFO \"-O2 -g\" CACHE STRING \"\")\n"
    "add_compile_options(\"-ffile-prefix-map=${CMAKE_SOURCE_DIR}=.\" -ffunction-sections "
    "-fdata-sections -gdwarf-4)\n"
    "if(CMAKE_SYSROOT)\n"
    "    add_compile_options(\"-ffile-prefix-map=${CMAKE_SYSROOT}=\")\n"
    "endif()\n"
    "add_link_options(-Wl,--gc-sections)\n";

int release_select(struct dctl *d, const struct release_request *request, const char *build,
                   struct host_words *ret_names, struct chassis_error *err)
{
    struct host_words all = {0}, chosen = {0};
    int rc = release_target_names(d, build, &all, err);
    if (rc != 0) {
        return rc;
    }
    for (const char *const *name = request->services; name != NULL && *name != NULL; name++) {
        if (!host_words_have(&all, *name)) {
            return chassis_error_set(err, CHASSIS_NOT_FOUND, "'%s' has no service '%s', only %s",
                                     build, *name, host_words_join(d, &all, ", "));
        }
        host_words_add_once(d, &chosen, *name);
    }
    *ret_names = chosen.n != 0 ? chosen : all;
    return 0;
}

/* With dctl's folder in PATH, CMake finds the chassis beside it. SOURCE_DATE_EPOCH fixes __DATE__
 * and __TIME__. */
static int run_cmake(struct dctl *d, const struct host_words *argv, const char *what,
                     struct chassis_error *err)
{
    const char *path = getenv("PATH");
    const char *const *own = RELEASE_WORDS(RELEASE_TEXT(d, "PATH=%s:%s", dctl_platform_folder(d),
                                                        path != NULL ? path : DCTL_SYSTEM_PATH),
                                           "SOURCE_DATE_EPOCH=0");
    const char *const *all = dctl_environment_merge(&d->arena, (const char *const *)environ, own);
    struct host_run run = {.argv = argv->items,
                           .environment = (char **)(uintptr_t)all,
                           .shown = true,
                           .limit_ms = BUILD_MS};
    int rc = host_run(d, &run, err);
    if (rc != 0) {
        chassis_error_wrap(err, "%s", what);
    }
    return rc;
}

static void add_all(struct dctl *d, struct host_words *argv, const char *const *words)
{
    for (; *words != NULL; words++) {
        host_words_add(d, argv, *words);
    }
}

static int full_path(struct dctl *d, const char *path, const char **ret_path,
                     struct chassis_error *err)
{
    char full[PATH_MAX];
    if (realpath(path, full) == NULL) {
        return chassis_error_code(err, -errno, "find '%s'", path);
    }
    *ret_path = chassis_arena_strdup(&d->arena, full);
    return 0;
}

/* Without a toolchain file, Debian's cross compiler is used, by the file that comes with the
 * sysroot's chassis. */
static int add_cross_options(struct dctl *d, const struct release_request *request,
                             struct host_words *argv, struct chassis_error *err)
{
    const char *triplet =
        strcmp(request->architecture, "arm64") == 0 ? "aarch64-linux-gnu" : "x86_64-linux-gnu";
    const char *sysroot = "", *toolchain = request->toolchain;
    int rc = full_path(d, request->sysroot, &sysroot, err);
    if (rc != 0) {
        return rc;
    }
    if (toolchain == NULL) {
        const char *own = RELEASE_TEXT(d, "%s/usr/lib/cmake/chassis/Cross.cmake", sysroot);
        toolchain = RELEASE_TEXT(d, "%s/usr/lib/%s/cmake/chassis/Cross.cmake", sysroot, triplet);
        toolchain = access(own, F_OK) == 0 ? own : toolchain; /* installed from the sources */
        if (access(toolchain, F_OK) != 0) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "there is no '%s': install libchassis-dev:%s in the sysroot, "
                                     "or give --toolchain",
                                     toolchain, request->architecture);
        }
    }
    rc = full_path(d, toolchain, &toolchain, err);
    add_all(d, argv,
            RELEASE_WORDS("--toolchain", toolchain, RELEASE_TEXT(d, "-DCMAKE_SYSROOT=%s", sysroot),
                          RELEASE_TEXT(d, "-DDRAFT_SYSROOT=%s", sysroot),
                          RELEASE_TEXT(d, "-DDRAFT_TRIPLET=%s", triplet),
                          "-DCMAKE_FIND_ROOT_PATH_MODE_PACKAGE=ONLY"));
    return rc;
}

/* CMake remembers options and the project's folder. So the build begins anew when they change: a
 * release must not depend on what an earlier command said. */
static int prepare_folder(struct dctl *d, const char *build, const struct host_words *argv,
                          struct chassis_error *err)
{
    const char *file = RELEASE_TEXT(d, "%s/release.cmake", build), *text = settings;
    struct chassis_buf all = {0};
    for (size_t i = 0; i < argv->n; i++) {
        chassis_buf_printf(&all, "%s\n", argv->items[i]);
    }
    text = RELEASE_TEXT(d, "%s# options %s\n", text, release_hash(d, chassis_buf_view(&all)));
    chassis_buf_fini(&all);
    const char *before = host_read(d, file, NULL);
    if (before != NULL && strcmp(before, text) == 0) {
        return release_remove_tree(RELEASE_TEXT(d, "%s/" RELEASE_TARGETS, build),
                                   err); /* former services */
    }
    if (before == NULL && access(RELEASE_TEXT(d, "%s/CMakeCache.txt", build), F_OK) == 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "'%s' is a build that dctl release did not make: move it away, or "
                                 "pack it with --from",
                                 build);
    }
    int rc = before != NULL ? release_remove_tree(build, err) : 0;
    if (rc != 0) {
        return rc;
    }
    rc = host_make_folder(d, build, 0755, err);
    if (rc != 0) {
        return rc;
    }
    rc = host_write(RELEASE_TEXT(d, "%s/.gitignore", build), chassis_view_str("*\n"), 0644, false,
                    err);
    return rc != 0 ? rc : host_write(file, chassis_view_str(text), 0644, false, err);
}

static int configure(struct dctl *d, const struct release_request *request, bool foreign,
                     const char *project, const char *build, struct chassis_error *err)
{
    struct host_words argv = {0};
    add_all(d, &argv,
            RELEASE_WORDS(
                "cmake", "-G", "Ninja", "-S", project, "-B", build, "--log-level=warning",
                "--no-warn-unused-cli", "-DCMAKE_BUILD_TYPE=RelWithDebInfo",
                RELEASE_TEXT(d, "-DCMAKE_PROJECT_TOP_LEVEL_INCLUDES=%s/release.cmake", build)));
    int rc = foreign ? add_cross_options(d, request, &argv, err) : 0;
    if (rc != 0) {
        return rc;
    }
    for (const char *const *one = request->defines; one != NULL && *one != NULL; one++) {
        host_words_add(d, &argv, RELEASE_TEXT(d, "-D%s", *one));
    }
    rc = prepare_folder(d, build, &argv, err);
    return rc != 0 ? rc : run_cmake(d, &argv, "configure the project", err);
}

int release_cmake_build(struct dctl *d, const struct release_request *request, bool foreign,
                        const char **ret_build, struct chassis_error *err)
{
    struct host_words names = {0}, argv = {0};
    const char *project = "";
    int rc = full_path(d, request->project, &project, err);
    if (rc != 0) {
        return rc;
    }
    if (access(RELEASE_TEXT(d, "%s/CMakeLists.txt", project), F_OK) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "'%s' has no CMakeLists.txt: run dctl release in a project, such "
                                 "as dctl new makes",
                                 project);
    }
    const char *build = RELEASE_TEXT(d, "%s/build-release%s%s", project, foreign ? "-" : "",
                                     foreign ? request->architecture : "");
    rc = configure(d, request, foreign, project, build, err);
    if (rc != 0) {
        return rc;
    }
    rc = release_select(d, request, build, &names, err);
    if (rc != 0) {
        return rc;
    }
    add_all(d, &argv, RELEASE_WORDS("cmake", "--build", build, "--target"));
    add_all(d, &argv, names.items);
    *ret_build = build;
    return run_cmake(d, &argv, "build the project", err);
}
