#include "runtime/offline/project.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/spelling.h"
#include "config/yaml.h"
#include "runtime/internal.h"

#define KEY "service.data_directory"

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

/* The words of the service's command, up to a NULL. None for a line with quotes. */
static const char *const *split_command(struct chassis_arena *arena,
                                        const struct chassis_yaml_node *service)
{
    const struct chassis_yaml_node *list = chassis_yaml_get(service, "command");
    char *line = chassis_arena_strdup(arena, chassis_yaml_text(service, "command", ""));
    size_t most = strlen(line) + (list != NULL ? list->n : 0), n = 0;
    const char **words = chassis_arena_zalloc(arena, (most + 1) * sizeof *words);
    if (strpbrk(line, "\"'\\") != NULL) {
        return words;
    }
    for (const char *word; (word = strsep(&line, " \t\n")) != NULL;) {
        if (word[0] != '\0') {
            words[n++] = word;
        }
    }
    for (const struct chassis_yaml_node *w = list != NULL ? list->first : NULL; w != NULL;
         w = w->next) {
        words[n++] = w->text != NULL ? w->text : "";
    }
    return words;
}

static bool runs_program(const char *const *words, const char *program)
{
    const char *first = words[0] != NULL ? words[0] : "", *slash = strrchr(first, '/');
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
        if (runs_program(split_command(arena, s), program)) {
            if (found != NULL) {
                return NULL;
            }
            found = s;
        }
    }
    return found;
}

static const char *join_path(struct chassis_arena *arena, const char *folder, const char *path)
{
    return chassis_arena_printf(arena, "%s%s", path[0] == '/' ? "" : folder, path);
}

/* NULL unless the configuration file sets the key. */
static const char *read_key(struct chassis_arena *arena, const char *file)
{
    struct chassis_yaml *yaml;
    struct chassis_error ignored = {0};
    if (chassis_yaml_load(file, &yaml, &ignored) != 0) {
        return NULL;
    }
    const struct chassis_yaml_node *root = chassis_yaml_root(yaml);
    const struct chassis_yaml_node *n = chassis_yaml_get_key(root, KEY);
    n = n != NULL ? n : chassis_yaml_get_key(chassis_yaml_get(root, "service"), "data_directory");
    const char *text = n != NULL && n->text != NULL ? chassis_arena_strdup(arena, n->text) : NULL;
    chassis_yaml_free(yaml);
    return text;
}

static bool has_variable(const struct chassis_yaml_node *root,
                         const struct chassis_yaml_node *service, const char *name)
{
    return getenv(name) != NULL ||
           chassis_yaml_get(chassis_yaml_get(root, "environment"), name) != NULL ||
           chassis_yaml_get(chassis_yaml_get(service, "environment"), name) != NULL;
}

static const char *find_data(struct chassis_arena *arena, const char *folder,
                             const struct chassis_yaml_node *root,
                             const struct chassis_yaml_node *service)
{
    if (chassis_yaml_get(service, "directory") != NULL ||
        has_variable(root, service, "DRAFT_SERVICE_DATA_DIRECTORY") ||
        has_variable(root, service, "DRAFT_CONFIG")) {
        return NULL;
    }
    const char *const *words = split_command(arena, service);
    const char *file = spelling_find_option(words, "--config", "config.yaml");
    const char *data = spelling_find_option(words, "--" KEY, NULL);
    data = data != NULL || file == NULL ? data : read_key(arena, join_path(arena, folder, file));
    if (data != NULL) {
        return join_path(arena, folder, data);
    }
    bool has_own_folder = chassis_yaml_get(root, "environment") != NULL ||
                          chassis_yaml_get(service, "register") != NULL ||
                          chassis_yaml_get(service, "ports") != NULL;
    return has_own_folder ? chassis_arena_printf(arena, "%sdata/%s", folder,
                                                 chassis_yaml_text(service, "name", ""))
                          : chassis_arena_printf(arena, "%sdata", folder);
}

/* The data directory that the nearest draft.yaml gives to `program`, as a path from the working
 * directory. NULL if that is not certain, as for two such services or a variable. */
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

/* As realpath, for a directory that need not exist yet. */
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
            done = realpath(done, here) != NULL ? chassis_arena_strdup(arena, here) : done;
        }
    }
    return chassis_view_str(done);
}

int offline_check_project(const struct offline_job *job, struct chassis_error *err)
{
    struct chassis_arena arena;
    int rc = 0;
    chassis_arena_init(&arena, NULL, 0, 0);
    const char *read = find_project_data(&arena, job->c->name);
    if (read != NULL &&
        !chassis_view_eq(make_absolute(&arena, read), make_absolute(&arena, job->data_directory))) {
        const char *advice = chassis_arena_printf(
            &arena, "dctl run does not read '%s': for this project, give --%s=%s",
            job->data_directory, KEY, read);
        if (runtime_origin(job->c->config, KEY, strlen(KEY)) == NULL) {
            rc = chassis_error_set(err, CHASSIS_CONFIG, "%s", advice);
        } else {
            fprintf(stderr, "%s: warning: %s\n", job->c->name, advice);
        }
    }
    chassis_arena_fini(&arena);
    return rc;
}
