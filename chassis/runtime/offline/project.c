#include "runtime/offline/project.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/spelling.h"
#include "config/yaml.h"
#include "runtime/internal.h"

/* The folder of the nearest draft.yaml, as "", "../", "../../" and so on. NULL if there is none. */
static const char *find_folder(struct chassis_arena *arena)
{
    char here[PATH_MAX];
    const char *up = "";
    if (getcwd(here, sizeof here) == NULL) {
        return NULL;
    }
    for (char *end = strchr(here, '\0'); end != NULL; end = strrchr(here, '/')) {
        *end = '\0';
        if (access(chassis_arena_printf(arena, "%s/draft.yaml", here), F_OK) == 0) {
            return up;
        }
        up = chassis_arena_printf(arena, "%s../", up);
    }
    return NULL;
}

/* The service's command as one line. Empty if it has none. */
static char *join_command(struct chassis_arena *arena, const struct chassis_yaml_node *service)
{
    const struct chassis_yaml_node *list = chassis_yaml_get(service, "command");
    struct chassis_buf line = {0};
    chassis_buf_append_str(&line, chassis_yaml_text(service, "command", ""));
    for (const struct chassis_yaml_node *w = list != NULL ? list->first : NULL; w != NULL;
         w = w->next) {
        chassis_buf_printf(&line, "%s ", w->text != NULL ? w->text : "");
    }
    char *kept = chassis_arena_printf(arena, "%.*s", CHASSIS_VIEW_ARG(chassis_buf_view(&line)));
    chassis_buf_fini(&line);
    return kept;
}

static bool runs_program(char *command, const char *program)
{
    const char *first = strsep(&command, " \t\n"), *slash = strrchr(first, '/');
    const char *file = slash != NULL ? slash + 1 : first;
    return strcmp(file, program) == 0 || (strncmp(file, "draft-", strlen("draft-")) == 0 &&
                                          strcmp(file + strlen("draft-"), program) == 0);
}

/* NULL unless exactly one service runs the program. */
static const struct chassis_yaml_node *
find_service(struct chassis_arena *arena, const struct chassis_yaml_node *root, const char *program)
{
    const struct chassis_yaml_node *list = chassis_yaml_get(root, "services"), *found = NULL;
    for (const struct chassis_yaml_node *s = list != NULL ? list->first : NULL; s != NULL;
         s = s->next) {
        if (runs_program(join_command(arena, s), program)) {
            if (found != NULL) {
                return NULL;
            }
            found = s;
        }
    }
    return found;
}

/* The value of the command's --service.data_directory. NULL without one. */
static const char *find_option(char *command)
{
    static const char option[] = "--service.data_directory";
    for (const char *word; (word = strsep(&command, " \t\n=")) != NULL;) {
        if (spelling_same(word, option) && command != NULL) {
            return strsep(&command, " \t\n");
        }
    }
    return NULL;
}

static bool has_variable_for_data(const struct chassis_yaml_node *owner)
{
    const struct chassis_yaml_node *variables = chassis_yaml_get(owner, "environment");
    return chassis_yaml_get(variables, "DRAFT_SERVICE_DATA_DIRECTORY") != NULL ||
           chassis_yaml_get(variables, "DRAFT_CONFIG") != NULL;
}

static const char *find_data(struct chassis_arena *arena, const char *folder,
                             const struct chassis_yaml_node *root,
                             const struct chassis_yaml_node *service)
{
    char *command = join_command(arena, service);
    if (strpbrk(command, "\"'\\$") != NULL || chassis_yaml_get(service, "directory") != NULL) {
        return NULL;
    }
    bool may_be_set_elsewhere =
        strstr(command, "--config") != NULL || has_variable_for_data(root) ||
        has_variable_for_data(service) ||
        access(chassis_arena_printf(arena, "%sconfig.yaml", folder), F_OK) == 0;
    const char *option = find_option(command);
    if (option != NULL) {
        return chassis_arena_printf(arena, "%s%s", option[0] == '/' ? "" : folder, option);
    }
    if (may_be_set_elsewhere) {
        return NULL;
    }
    bool has_own_folder = chassis_yaml_get(root, "environment") != NULL ||
                          chassis_yaml_get(service, "register") != NULL ||
                          chassis_yaml_get(service, "ports") != NULL;
    return has_own_folder ? chassis_arena_printf(arena, "%sdata/%s", folder,
                                                 chassis_yaml_text(service, "name", ""))
                          : chassis_arena_printf(arena, "%sdata", folder);
}

/* The data directory that the nearest draft.yaml gives to `program`, as a path from the working
 * directory. NULL if that is not certain, as for two such services or one with its own file. */
static const char *find_project_data(struct chassis_arena *arena, const char *program)
{
    struct chassis_yaml *yaml;
    struct chassis_error ignored = {0}; /* dctl run reports a wrong file */
    const char *folder = find_folder(arena);
    if (folder == NULL || chassis_yaml_load(chassis_arena_printf(arena, "%sdraft.yaml", folder),
                                            &yaml, &ignored) != 0) {
        return NULL;
    }
    const struct chassis_yaml_node *root = chassis_yaml_root(yaml);
    const struct chassis_yaml_node *service = find_service(arena, root, program);
    const char *data = service != NULL ? find_data(arena, folder, root, service) : NULL;
    chassis_yaml_free(yaml);
    return data;
}

/* Resolves "." and ".." by the text alone, because the directory need not exist yet. */
static struct chassis_view make_absolute(struct chassis_arena *arena, const char *path)
{
    char here[PATH_MAX];
    const char *base = path[0] != '/' && getcwd(here, sizeof here) != NULL ? here : "";
    char *rest = chassis_arena_printf(arena, "%s/%s", base, path);
    const char *done = "";
    for (const char *part; (part = strsep(&rest, "/")) != NULL;) {
        const char *last = strrchr(done, '/');
        if (strcmp(part, "..") == 0) {
            done = chassis_arena_strndup(arena, done, last != NULL ? (size_t)(last - done) : 0);
        } else if (part[0] != '\0' && strcmp(part, ".") != 0) {
            done = chassis_arena_printf(arena, "%s/%s", done, part);
        }
    }
    return chassis_view_str(done);
}

int offline_check_project(const struct offline_job *job, struct chassis_error *err)
{
    static const char key[] = "service.data_directory";
    struct chassis_arena arena;
    int rc = 0;
    chassis_arena_init(&arena, NULL, 0, 0);
    const char *read = find_project_data(&arena, job->c->name);
    if (read != NULL &&
        !chassis_view_eq(make_absolute(&arena, read), make_absolute(&arena, job->data_directory))) {
        const char *advice = chassis_arena_printf(
            &arena, "dctl run does not read '%s': for this project, give --%s=%s",
            job->data_directory, key, read);
        if (runtime_origin(job->c->config, key, strlen(key)) == NULL) {
            rc = chassis_error_set(err, CHASSIS_CONFIG, "%s", advice);
        } else {
            fprintf(stderr, "%s: warning: %s\n", job->c->name, advice);
        }
    }
    chassis_arena_fini(&arena);
    return rc;
}
