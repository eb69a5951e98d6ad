#include "runtime/offline/project.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/spelling.h"
#include "base/words.h"
#include "config/names.h"
#include "config/yaml.h"
#include "runtime/internal.h"

/* A service of draft.yaml. Paths are given from the working directory of this process. */
struct entry {
    struct chassis_arena *arena;
    const struct chassis_yaml_node *root, *service;
    const char *const *words;
    const char *folder, *directory; /* the project's, and where it runs; "" or ending in a slash */
};

/* Anybody may have put a file into a folder such as /tmp. */
static bool is_trusted(const char *file, const char *folder)
{
    struct stat target, link, around;
    if (stat(file, &target) != 0 || !S_ISREG(target.st_mode) || lstat(file, &link) != 0) {
        return false;
    }
    bool is_open = stat(folder, &around) == 0 && (around.st_mode & S_IWOTH) != 0;
    return !is_open || link.st_uid == geteuid() || link.st_uid == around.st_uid;
}

/* The folder of the nearest draft.yaml, as "", "../", "../../" and so on. If that file is a link, it is the
 * folder of its target. NULL if there is none. */
static const char *find_folder(struct chassis_arena *arena, const char **ret_file)
{
    char here[PATH_MAX], real[PATH_MAX];
    const char *up = "";
    if (getcwd(here, sizeof here) == NULL) {
        return NULL;
    }
    for (char *end = strchr(here, '\0'); end != NULL; end = strrchr(here, '/')) {
        *end = '\0';
        *ret_file = chassis_arena_printf(arena, "%s/draft.yaml", here);
        if (is_trusted(*ret_file, here) && realpath(*ret_file, real) != NULL) {
            *strrchr(real, '/') = '\0';
            return strcmp(real, here) == 0 ? up : chassis_arena_printf(arena, "%s/", real);
        }
        up = chassis_arena_printf(arena, "%s../", up);
    }
    return NULL;
}

/* The words of the service's command, up to a NULL. */
static const char *const *split_command(struct chassis_arena *arena,
                                        const struct chassis_yaml_node *service)
{
    const struct chassis_yaml_node *list = chassis_yaml_get(service, "command");
    const char *line = chassis_yaml_text(service, "command", "");
    size_t most = strlen(line) + (list != NULL ? list->n : 0), n = 0;
    const char **words = chassis_arena_zalloc(arena, (most + 1) * sizeof *words);
    char *out = chassis_arena_alloc(arena, strlen(line) + 1);
    for (line = words_skip_space(line); *line != '\0'; line = words_skip_space(line)) {
        words[n++] = out;
        (void)words_read_next(&line, &out); /* dctl run reports an open quote */
    }
    for (const struct chassis_yaml_node *w = list != NULL ? list->first : NULL; w != NULL;
         w = w->next) {
        words[n++] = w->text != NULL ? w->text : "";
    }
    return words;
}

static const char *join_path(struct chassis_arena *arena, const char *folder, const char *path)
{
    return chassis_arena_printf(arena, "%s%s", path[0] == '/' ? "" : folder, path);
}

/* The value of a key, whose parts may be nested or joined by dots. NULL without. */
static const char *find_key(struct chassis_arena *arena, const struct chassis_yaml_node *map,
                            const char *key)
{
    const char *value = NULL;
    bool is_map = map != NULL && map->kind == CHASSIS_YAML_MAP;
    for (const struct chassis_yaml_node *n = is_map ? map->first : NULL; n != NULL && value == NULL;
         n = n->next) {
        size_t len = strlen(n->key);
        if (spelling_same(n->key, key)) {
            value = n->text != NULL ? chassis_arena_strdup(arena, n->text) : NULL;
        } else if (len < strlen(key) && key[len] == '.' && spelling_same_part(n->key, key, len)) {
            value = find_key(arena, n, key + len + 1);
        }
    }
    return value;
}

/* NULL if draft.yaml does not set it. */
static const char *find_variable(const struct entry *e, const char *name)
{
    const struct chassis_yaml_node *n =
        chassis_yaml_get(chassis_yaml_get(e->service, "environment"), name);
    n = n != NULL ? n : chassis_yaml_get(chassis_yaml_get(e->root, "environment"), name);
    return n == NULL ? NULL : n->text != NULL ? n->text : "";
}

/* NULL unless the service's configuration file sets the key. */
static const char *read_key(const struct entry *e, const char *key)
{
    struct chassis_yaml *yaml;
    struct chassis_error ignored = {0}; /* the service reports a wrong file */
    const char *file = find_variable(e, "DRAFT_CONFIG");
    file = spelling_find_option(e->words, "--config", file != NULL ? file : getenv("DRAFT_CONFIG"));
    file = file != NULL && file[0] != '\0' ? file : "config.yaml";
    if (chassis_yaml_load(join_path(e->arena, e->directory, file), &yaml, &ignored) != 0) {
        return NULL;
    }
    const char *value = find_key(e->arena, chassis_yaml_root(yaml), key);
    chassis_yaml_free(yaml);
    return value;
}

/* The path that a flag, a variable or the file gives to the key; NULL without. `added` is the variable
 * that dctl run adds unless the file sets the key, and may be NULL. */
static const char *find_path(const struct entry *e, const char *key, const char *added)
{
    char name[128];
    chassis_config_env_name(key, name, sizeof name);
    const char *flag =
        spelling_find_option(e->words, chassis_arena_printf(e->arena, "--%s", key), NULL);
    const char *variable = find_variable(e, name), *in_file = read_key(e, key);
    if (flag == NULL && variable == NULL && in_file == NULL && added != NULL) {
        return added;
    }
    variable = variable != NULL ? variable : getenv(name);
    const char *path = flag != NULL                              ? flag
                       : variable != NULL && variable[0] != '\0' ? variable
                                                                 : in_file;
    return path != NULL && path[0] != '\0' ? join_path(e->arena, e->directory, path) : NULL;
}

static const char *find_data(const struct entry *e)
{
    bool has_own_folder = chassis_yaml_get(e->root, "environment") != NULL ||
                          chassis_yaml_get(e->service, "register") != NULL ||
                          chassis_yaml_get(e->service, "ports") != NULL;
    const char *own = chassis_arena_printf(e->arena, "%sdata/%s", e->folder,
                                           chassis_yaml_text(e->service, "name", ""));
    const char *path = find_path(e, OFFLINE_DATA_KEY, has_own_folder ? own : NULL);
    return path != NULL ? path : join_path(e->arena, e->directory, "data");
}

/* As realpath, for a directory that need not exist yet. */
static const char *make_absolute(struct chassis_arena *arena, const char *path)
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
    return done;
}

static bool is_same_path(struct chassis_arena *arena, const char *a, const char *b)
{
    return strcmp(make_absolute(arena, a), make_absolute(arena, b)) == 0;
}

/* Quoted if a shell needs that. */
static const char *print_option(struct chassis_arena *arena, const char *key, const char *path)
{
    if (strpbrk(path, " \t\n!\"#$&'()*;<>?[\\]`{|}~") == NULL) {
        return chassis_arena_printf(arena, "--%s=%s", key, path);
    }
    char *rest = chassis_arena_strdup(arena, path);
    const char *done = strsep(&rest, "'");
    while (rest != NULL) {
        done = chassis_arena_printf(arena, "%s'\\''%s", done, strsep(&rest, "'"));
    }
    return chassis_arena_printf(arena, "--%s='%s'", key, done);
}

/* The options that restore to where the service reads. NULL if the job does so. */
static const char *find_options(const struct entry *e, const struct offline_job *job,
                                const char *storage)
{
    const char *key = chassis_arena_printf(e->arena, "%s.journal.directory", job->c->name);
    const char *data = find_data(e), *journal = find_path(e, key, NULL);
    if (journal == NULL && runtime_origin(job->c->config, key, strlen(key)) != NULL) {
        journal = chassis_arena_printf(e->arena, "%s/journal", data);
    }
    if (is_same_path(e->arena, data, job->data_directory) &&
        (journal == NULL || is_same_path(e->arena, journal, storage))) {
        return NULL;
    }
    const char *option = print_option(e->arena, OFFLINE_DATA_KEY, data);
    return journal != NULL ? chassis_arena_printf(e->arena, "%s %s", option,
                                                  print_option(e->arena, key, journal))
                           : option;
}

/* The options for each service that runs this program, joined by "or". "" if there is no such
 * service, and NULL if one reads where the job restores. */
static const char *compare_services(struct entry e, const struct offline_job *job,
                                    const char *storage)
{
    const struct chassis_yaml_node *list = chassis_yaml_get(e.root, "services");
    const char *all = "";
    for (e.service = list != NULL ? list->first : NULL; e.service != NULL;
         e.service = e.service->next) {
        e.words = split_command(e.arena, e.service);
        if (!words_run_program(e.words, job->c->name)) {
            continue;
        }
        const char *directory = chassis_yaml_text(e.service, "directory", "");
        e.directory =
            directory[0] == '\0'
                ? e.folder
                : join_path(e.arena, e.folder, chassis_arena_printf(e.arena, "%s/", directory));
        const char *options = find_options(&e, job, storage);
        if (options == NULL) {
            return NULL;
        }
        all = chassis_arena_printf(e.arena, "%s%s%s", all, all[0] != '\0' ? " or " : "", options);
    }
    return all;
}

/* What the user should know before the restore. */
struct verdict {
    const char *text; /* NULL = nothing */
    bool is_wrong;    /* dctl run will not find the data */
};

static struct verdict judge_directory(struct chassis_arena *arena, const struct offline_job *job,
                                      const char *storage, bool is_default)
{
    struct chassis_yaml *yaml;
    struct chassis_error why = {0};
    const char *file, *folder = find_folder(arena, &file);
    const char *data = make_absolute(arena, job->data_directory);
    const char *option = print_option(arena, OFFLINE_DATA_KEY, data);
    if (folder == NULL) {
        return (struct verdict){
            .text = is_default ? chassis_arena_printf(arena,
                                                      "this is the default directory, so start the "
                                                      "node in this folder, or with %s",
                                                      option)
                               : NULL};
    }
    if (chassis_yaml_load(file, &yaml, &why) != 0) {
        return (struct verdict){
            chassis_arena_printf(arena, "it is not known which directory dctl run reads: %s",
                                 chassis_error_text(&why)),
            true};
    }
    struct entry project = {.arena = arena, .root = chassis_yaml_root(yaml), .folder = folder};
    const char *options = compare_services(project, job, storage);
    chassis_yaml_free(yaml);
    if (options != NULL && options[0] != '\0') {
        return (struct verdict){
            chassis_arena_printf(arena, "dctl run reads other data: for this project, give %s",
                                 options),
            true};
    }
    return (struct verdict){
        .text =
            options != NULL && is_default
                ? chassis_arena_printf(arena,
                                       "no command in '%s' begins with %s, so make sure that it "
                                       "runs with %s; dctl run may give it data/NAME instead",
                                       file, job->c->name, option)
                : NULL};
}

int offline_check_project(const struct offline_job *job, const char *storage,
                          struct chassis_error *err)
{
    struct chassis_arena arena;
    int rc = 0;
    chassis_arena_init(&arena, NULL, 0, 0);
    bool is_default =
        runtime_origin(job->c->config, OFFLINE_DATA_KEY, strlen(OFFLINE_DATA_KEY)) == NULL;
    struct verdict verdict = judge_directory(&arena, job, storage, is_default);
    if (verdict.is_wrong && is_default) {
        rc = chassis_error_set(err, CHASSIS_CONFIG, "%s", verdict.text);
    } else if (verdict.text != NULL) {
        fprintf(stderr, "%s: warning: %s\n", job->c->name, verdict.text);
    }
    chassis_arena_fini(&arena);
    return rc;
}
