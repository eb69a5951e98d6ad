#include "needs.h"

#include <glob.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "apps/unit.h"
#include "cli/project.h"
#include "release/release.h"

/* In one of the `folders` ("a:b") below `root`. NULL if none has it. */
static const char *find(struct dctl *d, const char *root, const char *folders, const char *name)
{
    for (char *rest = MACHINE_TEXT(d, "%s", folders); rest != NULL;) {
        const char *path = MACHINE_TEXT(d, "%s/%s/%s", root, strsep(&rest, ":"), name);
        if (access(path, F_OK) == 0) {
            return path;
        }
    }
    return NULL;
}

static bool is_installed(struct dctl *d, const char *name)
{
    return find(d, "", name[0] == '/' ? "" : DCTL_SYSTEM_PATH, name) != NULL;
}

static int save(struct dctl *d, struct archive *a, const char *service, const char *lines,
                struct chassis_error *err)
{
    return lines[0] == '\0' ? 0
                            : archive_add_text(d, a, lines, &(struct stat){.st_mode = 0600},
                                               MACHINE_TEXT(d, ARCHIVE_NEEDS "/%s", service), err);
}

int needs_save_platform(struct dctl *d, struct archive *a,
                        const struct machine_config configs[MACHINE_SERVICES],
                        struct chassis_error *err)
{
    CHASSIS_TRY(archive_add_folder(d, a, ARCHIVE_NEEDS, err));
    for (enum machine_service s = 0; s < MACHINE_SERVICES; s++) {
        char program[PATH_MAX];
        if (!a->has[s] || realpath(configs[s].program, program) == NULL) {
            continue;
        }
        const char *lines = "", *prefix = dirname(dirname(program));
        glob_t found = {0};
        (void)glob(MACHINE_TEXT(d, "%s/lib/draft/%s-*.so", prefix, machine_services[s]), 0, NULL,
                   &found);
        for (size_t i = 0; i < found.gl_pathc; i++) {
            lines = MACHINE_TEXT(d, "%s%s\n", lines, found.gl_pathv[i]);
        }
        globfree(&found);
        CHASSIS_TRY(save(d, a, machine_services[s], lines, err));
    }
    return 0;
}

/* "" if the file is no script. */
static const char *interpreter_of(struct dctl *d, const char *file)
{
    char line[256] = "", first[256] = "", second[256] = "";
    FILE *f = fopen(file, "re");
    if (f != NULL) {
        (void)!fgets(line, sizeof line, f);
        fclose(f);
    }
    (void)sscanf(line, "#!%255s %255s", first, second);
    return MACHINE_TEXT(d, "%s", strcmp(first, "/usr/bin/env") == 0 ? second : first);
}

/* Returns a line with the machine's program that a command of the release needs, or "". */
static const char *find_needed(struct dctl *d, const deploy_deployment *p, const char *name)
{
    const char *files = MACHINE_TEXT(d, "%s" RELEASE_APP, app_release_folder(d, p));
    const char *own = find(
        d, files, strchr(name, '/') != NULL ? "." : ".venv/bin:venv/bin:node_modules/.bin", name);
    name = own != NULL ? interpreter_of(d, own) : name;
    if (own != NULL && find(d, files, ".venv:venv", "pyvenv.cfg") != NULL) {
        name = "python3";
    }
    return name[0] != '\0' && is_installed(d, name) ? MACHINE_TEXT(d, "%s\n", name) : "";
}

int needs_save_program(struct dctl *d, struct archive *a, const deploy_deployment *p,
                       struct chassis_error *err)
{
    const char *files = MACHINE_TEXT(d, "%s" RELEASE_APP, app_release_folder(d, p)), *lines = "";
    if (p->program != NULL && p->program->n_command != 0) {
        bool has_venv = find(d, files, ".venv:venv", "pyvenv.cfg") != NULL;
        lines = find_needed(d, p, has_venv ? "python3" : p->program->command[0]);
    }
    if (p->program != NULL && p->isolate && !p->program->open_ports) {
        lines = MACHINE_TEXT(d, "%s%s", lines, find_needed(d, p, "/usr/sbin/nft"));
    }
    if (p->dump != NULL) {
        const char *load = p->dump->load;
        const char *name = chassis_arena_strndup(&d->arena, load, strcspn(load, " \t\n"));
        lines = MACHINE_TEXT(d, "%s%s", lines, find_needed(d, p, name));
    }
    return save(d, a, p->service, lines, err);
}

void needs_find_missing(struct dctl *d, const struct archive *a, const char *service,
                        const char **list)
{
    const char *file = archive_file(d, a, MACHINE_TEXT(d, ARCHIVE_NEEDS "/%s", service));
    const char *lines = file != NULL ? host_read(d, file, NULL) : NULL;
    for (char *rest = lines != NULL ? MACHINE_TEXT(d, "%s", lines) : NULL; rest != NULL;) {
        const char *name = strsep(&rest, "\n");
        if (name[0] != '\0' && !is_installed(d, name)) {
            *list =
                MACHINE_TEXT(d, "%s%s%s for %s", *list, **list != '\0' ? ", " : "", name, service);
        }
    }
}
