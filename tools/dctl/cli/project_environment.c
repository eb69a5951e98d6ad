/* The variables, the program and the configuration file of a service: see project.h. */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/spelling.h"
#include "config/names.h"
#include "config/yaml.h"
#include "project.h"

/* The value of a variable; `name` ends with '=' and may go on. NULL without. */
static const char *value_of(const char *const *list, const char *name)
{
    size_t len = strcspn(name, "=") + 1;
    while (*list != NULL && strncmp(*list, name, len) != 0) {
        list++;
    }
    return *list != NULL ? *list + len : NULL;
}

static size_t length_of(const char *const *list)
{
    size_t n = 0;
    while (list[n] != NULL) {
        n++;
    }
    return n;
}

const char *const *dctl_environment_merge(struct chassis_arena *arena, const char *const *base,
                                          const char *const *over)
{
    size_t n = 0, more = length_of(over);
    const char **list = chassis_arena_alloc(arena, (length_of(base) + more + 1) * sizeof *list);
    for (; *base != NULL; base++) {
        if (value_of(over, *base) == NULL) {
            list[n++] = *base;
        }
    }
    memcpy(list + n, over, (more + 1) * sizeof *list);
    return list;
}

const char *dctl_service_path(const struct dctl_service *s)
{
    return value_of(s->environment, "PATH=");
}

static const char *absolute(struct chassis_arena *arena, const struct dctl_service *s,
                            const char *path)
{
    return path[0] == '/' ? path : chassis_arena_printf(arena, "%s/%s", s->directory, path);
}

const char *dctl_service_data(struct chassis_arena *arena, const struct dctl_service *s)
{
    const char *path =
        spelling_find_option(s->argv + 1, "--service.data_directory",
                             value_of(s->environment, "DRAFT_SERVICE_DATA_DIRECTORY="));
    return path != NULL ? absolute(arena, s, path) : NULL;
}

const char *dctl_service_program(struct chassis_arena *arena, const struct dctl_service *s,
                                 const char *platform)
{
    if (strchr(s->argv[0], '/') != NULL) {
        return absolute(arena, s, s->argv[0]);
    }
    const char *own = dctl_service_path(s), *inherited = getenv("PATH");
    char *folders =
        chassis_arena_printf(arena, "%s%s%s:%s", own != NULL ? own : "", own != NULL ? ":" : "",
                             platform, inherited != NULL ? inherited : DCTL_SYSTEM_PATH);
    for (const char *folder; (folder = strsep(&folders, ":")) != NULL;) {
        struct stat st;
        const char *file = absolute(
            arena, s,
            chassis_arena_printf(arena, "%s/%s", folder[0] != '\0' ? folder : ".", s->argv[0]));
        if (stat(file, &st) == 0 && S_ISREG(st.st_mode) && access(file, X_OK) == 0) {
            return file;
        }
    }
    return NULL;
}

const char *const *dctl_service_words(struct chassis_arena *arena, const struct dctl_service *s,
                                      const char *program, const char *dctl)
{
    const char **words = chassis_arena_zalloc(arena, 2 * (DCTL_WORDS_MAX + 1) * sizeof *words);
    unsigned n = 0;
    if (s->registration != NULL) {
        words[n++] = dctl;
    }
    for (unsigned i = 0; s->registration != NULL && s->registration[i] != NULL; i++) {
        words[n++] = s->registration[i];
    }
    for (unsigned i = 0; s->argv[i] != NULL; i++) {
        words[n++] = i == 0 ? program : s->argv[i];
    }
    return words;
}

const char *dctl_service_config_file(struct chassis_arena *arena, const struct dctl_service *s)
{
    const char *file = value_of(s->environment, "DRAFT_CONFIG=");
    file =
        spelling_find_option(s->argv + 1, "--config", file != NULL ? file : getenv("DRAFT_CONFIG"));
    return absolute(arena, s, file != NULL && file[0] != '\0' ? file : "config.yaml");
}

/* Whether the map sets the key, nested or with dots. `prefix` leads to the map. */
static bool sets(struct chassis_arena *arena, const struct chassis_yaml_node *map,
                 const char *prefix, const char *key)
{
    if (map == NULL || map->kind != CHASSIS_YAML_MAP) {
        return false;
    }
    for (const struct chassis_yaml_node *n = map->first; n != NULL; n = n->next) {
        const char *path = chassis_arena_printf(arena, "%s%s", prefix, n->key);
        if (spelling_same(path, key)
                ? n->kind != CHASSIS_YAML_SCALAR || n->text != NULL
                : sets(arena, n, chassis_arena_printf(arena, "%s.", path), key)) {
            return true;
        }
    }
    return false;
}

static bool file_sets(struct chassis_arena *arena, const struct dctl_service *s, const char *key)
{
    struct chassis_yaml *yaml;
    struct chassis_error ignored = {0}; /* the service reports a wrong file itself */
    if (chassis_yaml_load(dctl_service_config_file(arena, s), &yaml, &ignored) != 0) {
        return false;
    }
    bool is_set = sets(arena, chassis_yaml_root(yaml), "", key);
    chassis_yaml_free(yaml);
    return is_set;
}

bool dctl_service_sets(struct chassis_arena *arena, const struct dctl_service *s, const char *key)
{
    char name[128];
    chassis_config_env_name(key, name, sizeof name);
    const char *variable = value_of(s->environment, chassis_arena_printf(arena, "%s=", name));
    return spelling_find_option(s->argv + 1, chassis_arena_printf(arena, "--%s", key), variable) !=
               NULL ||
           getenv(name) != NULL || file_sets(arena, s, key);
}

/* "a:1,b:2" as URLs. */
static const char *entrypoint_of(struct chassis_arena *arena, const struct dctl_context *c,
                                 const char *endpoints)
{
    const char *scheme = c->ca != NULL || c->certificate != NULL ? "https://" : "http://";
    const char *urls = "";
    char *rest = chassis_arena_strdup(arena, endpoints);
    for (const char *one; (one = strsep(&rest, ", ")) != NULL;) {
        if (one[0] != '\0') {
            urls = chassis_arena_printf(arena, "%s%s%s%s", urls, urls[0] != '\0' ? "," : "",
                                        strstr(one, "://") != NULL ? "" : scheme, one);
        }
    }
    return urls;
}

/* A variable would override the service's file, so a key of that file gets none. */
void dctl_service_complete(struct chassis_arena *arena, const struct dctl_project *p,
                           struct dctl_service *s)
{
    const char *added[8] = {0}, **next = added;
    const char *endpoints = p->context.endpoint != NULL ? p->context.endpoint : "127.0.0.1:2221";
    if (p->environment != NULL) {
        s->environment = dctl_environment_merge(arena, p->environment, s->environment);
    }
    *next++ = chassis_arena_printf(arena, "DRAFT_ENDPOINT=%s", endpoints);
    if (!file_sets(arena, s, "service.entrypoint")) {
        *next++ = chassis_arena_printf(arena, "DRAFT_SERVICE_ENTRYPOINT=%s",
                                       entrypoint_of(arena, &p->context, endpoints));
    }
    if (!file_sets(arena, s, "service.data_directory")) {
        *next++ = chassis_arena_printf(arena, "DRAFT_SERVICE_DATA_DIRECTORY=%s/data/%s",
                                       p->context.root, s->name);
    }
    if (s->auto_ports) {
        *next++ = "DRAFT_SERVICE_NETWORK_BIND_PORT=0";
        *next++ = "DRAFT_SERVICE_NETWORK_HTTP_PORT=0";
        *next = "DRAFT_SERVICE_NETWORK_ADMIN_PORT=0";
    }
    s->environment = dctl_environment_merge(arena, added, s->environment);
}
