/* dctl run: the services of a draft.yaml under the supervisor, or as systemd units. */
#include <limits.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "data.h"
#include "supervisor.h"
#include "systemd.h"

/* Is `word` one of the comma-separated words of `list`? */
static bool listed(const char *list, const char *word)
{
    size_t n = strlen(word);
    for (const char *p = list; *p != '\0'; p += *p == ',') {
        size_t len = strcspn(p, ",");
        if (len == n && strncmp(p, word, n) == 0) {
            return true;
        }
        p += len;
    }
    return false;
}

/* Keeps the services selected by --services and --domains. Dependencies on the others are
 * dropped. */
static void select_services(struct dctl *d, struct dctl_project *p)
{
    const char *names = dctl_string(d, "services"), *domains = dctl_string(d, "domains");
    unsigned n = 0;
    uint64_t moved[DCTL_SERVICES_MAX] = {0}; /* the new bit for each old index */
    if (names == NULL && domains == NULL) {
        return;
    }
    for (unsigned i = 0; i < p->n_services; i++) {
        struct dctl_service s = p->services[i];
        if (!((names != NULL && listed(names, s.name)) ||
              (domains != NULL && listed(domains, s.domain)))) {
            continue;
        }
        uint64_t after = 0;
        for (unsigned k = 0; k < i; k++) {
            after |= (s.after >> k & 1) != 0 ? moved[k] : 0;
        }
        s.after = after;
        moved[i] = UINT64_C(1) << n;
        p->services[n++] = s;
    }
    p->n_services = n;
}

static const char *own_program(struct dctl *d)
{
    char path[PATH_MAX];
    ssize_t n = readlink("/proc/self/exe", path, sizeof path);
    return n > 0 ? chassis_arena_strndup(&d->arena, path, (size_t)n) : "/usr/bin/dctl";
}

const char *dctl_platform_folder(struct dctl *d)
{
    char path[PATH_MAX];
    char *folder = chassis_arena_strdup(&d->arena, own_program(d));
    *strrchr(folder, '/') = '\0';
    const char *packaged =
        realpath(chassis_arena_printf(&d->arena, "%s/../lib/draft/bin", folder), path);
    return packaged != NULL ? chassis_arena_strdup(&d->arena, packaged) : folder;
}

/* The name of the file's owner; empty if there is none. */
static const char *owner_of(struct dctl *d, const char *file)
{
    struct stat st;
    const struct passwd *user = stat(file, &st) == 0 ? getpwuid(st.st_uid) : NULL;
    return user != NULL ? chassis_arena_strdup(&d->arena, user->pw_name) : "";
}

static int emit_units(struct dctl *d, const struct dctl_project *project, const char *file)
{
    struct dctl_systemd_options options = {
        .directory = dctl_string(d, "to"),
        .user = dctl_field_or(d, "user", owner_of(d, file)),
        .dctl = own_program(d),
        .path = dctl_platform_folder(d),
    };
    if (options.directory == NULL || dctl_flag(d, "ready-file") || dctl_flag(d, "watch")) {
        return dctl_usage(d, "--emit needs --to DIRECTORY and takes no --ready-file or --watch");
    }
    return dctl_systemd_emit(d, project, &options);
}

/* Of a program below the project's folder `build`: its path within that. Otherwise NULL. */
static const char *built_program(struct dctl *d, const struct dctl_project *p,
                                 const struct dctl_service *s)
{
    static const char folder[] = "build/";
    const char *program = s->argv[0] + strspn(s->argv[0], "./");
    const char *parent = chassis_arena_printf(&d->arena, "%s/%.*s", s->directory,
                                              (int)(program - s->argv[0]), s->argv[0]);
    struct stat a, b;
    bool built = s->argv[0][0] != '/' && strncmp(program, folder, strlen(folder)) == 0 &&
                 stat(parent, &a) == 0 && stat(p->context.root, &b) == 0 && a.st_dev == b.st_dev &&
                 a.st_ino == b.st_ino;
    return built ? program + strlen(folder) : NULL;
}

static int use_sanitizers(struct dctl *d, struct dctl_project *p, struct chassis_error *err)
{
    bool any = false;
    for (struct dctl_service *s = p->services; s != p->services + p->n_services; s++) {
        const char *program = built_program(d, p, s);
        if (program == NULL) {
            continue;
        }
        size_t n = 1;
        while (s->argv[n++] != NULL) {
        }
        const char **argv = chassis_arena_alloc(&d->arena, n * sizeof *argv);
        memcpy((void *)argv, (const void *)s->argv, n * sizeof *argv);
        argv[0] = chassis_arena_printf(&d->arena, "%.*s-sanitize/%s",
                                       (int)(program - 1 - s->argv[0]), s->argv[0], program);
        s->argv = argv;
        any = true;
    }
    if (!any) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "--sanitize needs a service whose command is in the project's folder 'build': "
            "give your own build -DCHASSIS_SANITIZE=address,undefined instead");
    }
    p->build.command = "cmake -G Ninja -B build-sanitize --log-level=warning "
                       "-DCHASSIS_SANITIZE=address,undefined\n"
                       "echo '*' >build-sanitize/.gitignore\n"
                       "cmake --build build-sanitize";
    return 0;
}

static int load(struct dctl *d, const char *file, struct dctl_project **ret_project,
                struct chassis_error *err)
{
    struct dctl_project *project = chassis_arena_alloc(&d->arena, sizeof *project);
    CHASSIS_TRY(dctl_project_load(&d->arena, file, project, err));
    if (dctl_flag(d, "sanitize")) {
        CHASSIS_TRY(use_sanitizers(d, project, err));
    }
    select_services(d, project);
    *ret_project = project;
    return 0;
}

static int cmd_run(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct dctl_project *project;
    const char *file = dctl_field_or(d, "file", dctl_context_upward(d));
    if (file == NULL) {
        return dctl_usage(d, "no draft.yaml here or above: make one with dctl new, or "
                             "name one with --file");
    }
    if (load(d, file, &project, err) != 0) {
        return err->code;
    }
    if (project->context.warnings != NULL) {
        dctl_printf(d->err, "%s", project->context.warnings);
    }
    if (project->n_services == 0) {
        return dctl_usage(d, "'%s' has no such services", file);
    }
    if (dctl_flag(d, "emit")) {
        return emit_units(d, project, file);
    }
    if (dctl_flag(d, "to") || dctl_flag(d, "user")) {
        return dctl_usage(d, "--to and --user need --emit systemd");
    }
    struct dctl_project *whole = chassis_arena_alloc(&d->arena, sizeof *whole);
    CHASSIS_TRY(dctl_project_load(&d->arena, file, whole, err));
    CHASSIS_TRY(dctl_project_check_data(d, whole, project, err));
    struct dctl_supervisor_options options = {
        .project = project,
        .file = file,
        .ready_file = dctl_string(d, "ready-file"),
        .path = dctl_platform_folder(d),
        .reload = dctl_flag(d, "watch") ? load : NULL,
    };
    return dctl_supervise(d, &options);
}

static const char *const emit_formats[] = {"systemd", NULL};

/* clang-format off */
static const struct dctl_option run_options[] = {
    {"file", 'f', DCTL_FILE, "FILE", "What to run (the nearest draft.yaml upward).", NULL,
     false},
    {"services", 0, DCTL_STRING, "A,B", "Only these services.", NULL, false},
    {"domains", 0, DCTL_STRING, "A,B", "Only the services of these domains.", NULL, false},
    {"watch", 'w', DCTL_FLAG, NULL,
     "After each change: build, and restart the services that it has changed.", NULL, false},
    {"sanitize", 0, DCTL_FLAG, NULL,
     "Build with ASan and UBSan in build-sanitize, and run those programs.", NULL, false},
    {"ready-file", 0, DCTL_FILE, "FILE",
     "Exists while every service is healthy.", NULL, false},
    {"emit", 0, DCTL_CHOICE, "systemd",
     "Run nothing: write a unit for each service and a target for all.", emit_formats, false},
    {"to", 0, DCTL_FILE, "DIRECTORY", "Where --emit writes.", NULL, false},
    {"user", 0, DCTL_STRING, "NAME", "Whom the units run as (the owner of the draft.yaml).", NULL,
     false},
    {0},
};

const struct dctl_command dctl_run_commands[] = {
    {"run", "", "Run the services of a draft.yaml and show their output.",
     "After the `build`, each starts when those before it (or named in its `after`) are healthy, is\n"
     "restarted with growing pauses when it ends, and is stopped in reverse order by Ctrl-C.", 0, 0,
     run_options, cmd_run},
    {0},
};
/* clang-format on */
