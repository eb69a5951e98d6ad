/* Reading draft.yaml: see project.h. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/spelling.h"
#include "base/view.h"
#include "base/words.h"
#include "config/yaml.h"
#include "project.h"
#include "base/host_port.h"

struct reading {
    struct chassis_arena *arena;
    const char *file;
    struct chassis_error *err;
};

static int wrong(const struct reading *r, const struct chassis_yaml_node *n, const char *what,
                 const char *subject)
{
    return chassis_error_set(r->err, CHASSIS_CONFIG, "%s:%u: %s '%s'", r->file, n->line, what,
                             subject);
}

/* Every key of `map` is one of `known` (NULL-terminated), and gets that spelling. */
static int check_keys(const struct reading *r, const struct chassis_yaml_node *map,
                      const char *const *known)
{
    for (struct chassis_yaml_node *n = map->first; n != NULL; n = n->next) {
        const char *const *k = known;
        while (*k != NULL && !spelling_same(*k, n->key)) {
            k++;
        }
        if (*k == NULL && !chassis_yaml_is_for_anchors(n->key)) {
            return wrong(r, n, "unknown key", n->key);
        }
        if (*k != NULL && chassis_yaml_get_key(map, *k) != n) {
            return wrong(r, n, "duplicate key", *k);
        }
        n->key = *k != NULL ? *k : n->key;
    }
    return 0;
}

/* A copy of the text at `key`; `otherwise` without. */
static const char *text(const struct reading *r, const struct chassis_yaml_node *map,
                        const char *key, const char *otherwise)
{
    const char *value = chassis_yaml_text(map, key, otherwise);
    return value != NULL ? chassis_arena_strdup(r->arena, value) : NULL;
}

/* A path as the file means it: relative to the file's folder. */
static const char *path_text(const struct reading *r, const struct chassis_yaml_node *map,
                             const char *key, const char *root)
{
    const char *value = chassis_yaml_text(map, key, NULL);
    if (value == NULL) {
        return NULL;
    }
    return value[0] == '/' ? chassis_arena_strdup(r->arena, value)
                           : chassis_arena_printf(r->arena, "%s/%s", root, value);
}

static int split_words(const struct reading *r, const struct chassis_yaml_node *n,
                       const char **words)
{
    unsigned count = 0;
    char *out = chassis_arena_alloc(r->arena, strlen(n->text) + 1);
    for (const char *p = words_skip_space(n->text); *p != '\0'; p = words_skip_space(p)) {
        if (count == DCTL_WORDS_MAX) {
            return wrong(r, n, "too many words", n->text);
        }
        words[count++] = out;
        if (!words_read_next(&p, &out)) {
            return wrong(r, n, "a quote is not closed in", n->text);
        }
    }
    words[count] = NULL;
    return count != 0 ? 0 : wrong(r, n, "no program in", n->key);
}

static int read_command(const struct reading *r, const struct chassis_yaml_node *service,
                        struct dctl_service *s)
{
    const struct chassis_yaml_node *n = chassis_yaml_get(service, "command");
    const char **words = chassis_arena_zalloc(r->arena, (DCTL_WORDS_MAX + 1) * sizeof *words);
    unsigned count = 0;
    if (n == NULL || n->kind == CHASSIS_YAML_MAP ||
        (n->kind == CHASSIS_YAML_SCALAR && n->text == NULL)) {
        return wrong(r, service, "a command is needed for service", s->name);
    }
    s->argv = words;
    if (n->kind == CHASSIS_YAML_SCALAR) {
        return split_words(r, n, words);
    }
    for (const struct chassis_yaml_node *w = n->first; w != NULL; w = w->next) {
        if (w->kind != CHASSIS_YAML_SCALAR || w->text == NULL || count == DCTL_WORDS_MAX) {
            return wrong(r, w, "not a list of at most 64 words: command of", s->name);
        }
        words[count++] = chassis_arena_strdup(r->arena, w->text);
    }
    return count != 0 ? 0 : wrong(r, n, "no program for service", s->name);
}

static int read_environment(const struct reading *r, const struct chassis_yaml_node *owner,
                            const char *name, const char *const **ret_list)
{
    const struct chassis_yaml_node *map = chassis_yaml_get(owner, "environment");
    if (map != NULL && map->kind != CHASSIS_YAML_MAP) {
        return wrong(r, map, "not a map of names and values: environment of", name);
    }
    const char **list =
        chassis_arena_zalloc(r->arena, ((map != NULL ? map->n : 0) + 1) * sizeof *list);
    unsigned count = 0;
    for (const struct chassis_yaml_node *n = map != NULL ? map->first : NULL; n != NULL;
         n = n->next) {
        if (n->kind != CHASSIS_YAML_SCALAR) {
            return wrong(r, n, "not a text: environment variable", n->key);
        }
        list[count++] =
            chassis_arena_printf(r->arena, "%s=%s", n->key, n->text != NULL ? n->text : "");
    }
    *ret_list = list;
    return 0;
}

int dctl_service_read_command(struct chassis_arena *arena, const char *file,
                              const struct chassis_yaml_node *map, struct dctl_service *s,
                              struct chassis_error *err)
{
    const struct reading r = {arena, file, err};
    CHASSIS_TRY(read_command(&r, map, s));
    return read_environment(&r, map, s->name, &s->environment);
}

static int read_build(const struct reading *r, const struct chassis_yaml_node *owner,
                      const char *name, struct dctl_build *build)
{
    const struct chassis_yaml_node *command = chassis_yaml_get(owner, "build");
    const struct chassis_yaml_node *watch = chassis_yaml_get(owner, "watch");
    if (command != NULL && (command->kind != CHASSIS_YAML_SCALAR || command->text == NULL)) {
        return wrong(r, command, "not a command for the shell: build of", name);
    }
    if (watch != NULL && watch->kind != CHASSIS_YAML_SEQUENCE) {
        return wrong(r, watch, "not a list of files, folders and patterns: watch of", name);
    }
    const char **list =
        chassis_arena_zalloc(r->arena, ((watch != NULL ? watch->n : 0) + 1) * sizeof *list);
    *build = (struct dctl_build){text(r, owner, "build", NULL), list};
    for (const struct chassis_yaml_node *n = watch != NULL ? watch->first : NULL; n != NULL;
         n = n->next) {
        if (n->kind != CHASSIS_YAML_SCALAR || n->text == NULL || n->text[0] == '\0') {
            return wrong(r, n, "not a file, folder or pattern in watch of", name);
        }
        *list++ = chassis_arena_strdup(r->arena, n->text);
    }
    return 0;
}

static int read_health(const struct reading *r, const struct chassis_yaml_node *service,
                       struct dctl_service *s)
{
    const char *url = text(r, service, "health", NULL);
    if (url == NULL || strcmp(url, "none") == 0 || dctl_health_parse(r->arena, url, s)) {
        return 0;
    }
    return wrong(r, chassis_yaml_get(service, "health"),
                 "not grpc://host:port, http://host:port/path, tcp://host:port or none:", url);
}

static int read_restart(const struct reading *r, const struct chassis_yaml_node *service,
                        struct dctl_service *s)
{
    const char *word = chassis_yaml_text(service, "restart", "always");
    if (strcasecmp(word, "always") == 0) {
        s->restart = DCTL_RESTART_ALWAYS;
    } else if (strcasecmp(word, "on-failure") == 0 || strcasecmp(word, "on_failure") == 0) {
        s->restart = DCTL_RESTART_ON_FAILURE;
    } else if (strcasecmp(word, "never") == 0) {
        s->restart = DCTL_RESTART_NEVER;
    } else {
        return wrong(r, chassis_yaml_get(service, "restart"),
                     "not always, on-failure or never:", word);
    }
    return 0;
}

/* The text of a key that is there, even if it is a list or a map. */
static const char *word_of(const struct chassis_yaml_node *n)
{
    return n->kind == CHASSIS_YAML_SCALAR && n->text != NULL ? n->text : "";
}

/* `ports`, `instances` and `once`, after `health` and `restart`. */
static int read_mode(const struct reading *r, const struct chassis_yaml_node *service,
                     struct dctl_service *s)
{
    const struct chassis_yaml_node *ports = chassis_yaml_get(service, "ports");
    const struct chassis_yaml_node *instances = chassis_yaml_get(service, "instances");
    const struct chassis_yaml_node *once = chassis_yaml_get(service, "once");
    uint64_t n = 1;
    if (ports != NULL && strcasecmp(word_of(ports), "auto") != 0) {
        return wrong(r, ports, "ports can only be auto, not", word_of(ports));
    }
    if (instances != NULL &&
        (!chassis_view_decimal(chassis_view_str(word_of(instances)), DCTL_INSTANCES_MAX, &n) ||
         n == 0)) {
        return wrong(r, instances, "instances must be 1 to 32, not", word_of(instances));
    }
    if (once != NULL && !chassis_yaml_bool(word_of(once), &s->once)) {
        return wrong(r, once, "once must be true or false, not", word_of(once));
    }
    s->auto_ports = ports != NULL;
    s->instances = (unsigned)n;
    if (s->health != DCTL_HEALTH_NONE && (s->auto_ports || n > 1)) {
        return wrong(r, chassis_yaml_get(service, "health"),
                     "one address of health fits neither instances nor ports: auto, which finds "
                     "the health itself; service",
                     s->name);
    }
    if (s->once &&
        (s->health != DCTL_HEALTH_NONE || n > 1 || chassis_yaml_get(service, "restart") != NULL)) {
        return wrong(r, once, "a step with once has no health, instances or restart; service",
                     s->name);
    }
    s->restart = s->once ? DCTL_RESTART_NEVER : s->restart;
    return 0;
}

/* The bit of the named service; 0 unless it is defined earlier in the file. This prevents
 * cycles. */
static uint64_t bit_of(const struct dctl_project *p, const char *name)
{
    for (unsigned i = 0; i < p->n_services; i++) {
        if (strcmp(p->services[i].name, name) == 0) {
            return UINT64_C(1) << i;
        }
    }
    return 0;
}

static int read_after(const struct reading *r, const struct chassis_yaml_node *service,
                      const struct dctl_project *p, struct dctl_service *s)
{
    const struct chassis_yaml_node *after = chassis_yaml_get(service, "after");
    if (after == NULL) {
        s->after = p->n_services != 0 ? UINT64_C(1) << (p->n_services - 1) : 0;
        return 0;
    }
    if (after->kind != CHASSIS_YAML_SEQUENCE) {
        return wrong(r, after, "not a list of names: after of", s->name);
    }
    for (const struct chassis_yaml_node *n = after->first; n != NULL; n = n->next) {
        uint64_t bit = n->kind == CHASSIS_YAML_SCALAR && n->text != NULL ? bit_of(p, n->text) : 0;
        if (bit == 0) {
            return wrong(r, n, "after: no service above is called",
                         n->kind == CHASSIS_YAML_SCALAR && n->text != NULL ? n->text : "");
        }
        s->after |= bit;
    }
    return 0;
}

/* Appends an option for each item of the list, which may be NULL. */
static int read_local_routes(const struct reading *r, const struct chassis_yaml_node *list,
                             const char ***words)
{
    if (list == NULL) {
        return 0;
    }
    if (list->kind != CHASSIS_YAML_SEQUENCE || list->n > DCTL_WORDS_MAX / 2) {
        return wrong(r, list, "not a list of at most 32 gRPC services:", list->key);
    }
    for (const struct chassis_yaml_node *n = list->first; n != NULL; n = n->next) {
        *(*words)++ = chassis_arena_printf(r->arena, "--local-route=%s", word_of(n));
    }
    return 0;
}

/* `register` has the options of `dctl services register`. */
static int read_registration(const struct reading *r, const struct chassis_yaml_node *service,
                             struct dctl_service *s)
{
    static const char *const known[] = {
        "http",       "grpc",          "check", "check-interval", "check-timeout", "route-prefix",
        "route-host", "route-rewrite", "group", "tls-name",       "local-routes",  NULL};
    const struct chassis_yaml_node *map = chassis_yaml_get(service, "register");
    if (map == NULL) {
        return 0;
    }
    int rc = map->kind == CHASSIS_YAML_MAP ? check_keys(r, map, known) : 0;
    if (rc != 0) {
        return rc;
    }
    if (map->kind != CHASSIS_YAML_MAP || s->once || s->auto_ports || s->instances > 1 ||
        (text(r, map, "http", NULL) == NULL && text(r, map, "grpc", NULL) == NULL)) {
        return wrong(r, map,
                     "register needs http or grpc, and one process on a fixed port; service",
                     s->name);
    }
    const char **words = chassis_arena_zalloc(r->arena, DCTL_WORDS_MAX * sizeof *words);
    s->registration = words;
    if (chassis_yaml_get(service, "health") == NULL) {
        dctl_health_from_registration(r->arena, map, s);
    }
    *words++ = "services";
    *words++ = "register";
    for (const char *const *key = known; *key != NULL; key++) {
        const char *value = text(r, map, *key, NULL);
        if (strcmp(*key, "local-routes") == 0) {
            CHASSIS_TRY(read_local_routes(r, chassis_yaml_get(map, *key), &words));
        } else if (value != NULL) {
            *words++ = chassis_arena_printf(r->arena, "--%s=%s", *key, value);
        } else if (chassis_yaml_get(map, *key) != NULL) {
            return wrong(r, map, "no single value in register for", *key);
        }
    }
    *words++ = s->name;
    *words = "--";
    return 0;
}

static int read_service(const struct reading *r, const struct chassis_yaml_node *n,
                        struct dctl_project *p)
{
    static const char *const known[] = {"name",  "command", "directory", "environment", "health",
                                        "after", "restart", "domain",    "ports",       "instances",
                                        "once",  "build",   "watch",     "register",    NULL};
    if (p->n_services == DCTL_SERVICES_MAX) {
        return wrong(r, n, "at most 64 services; one too many in", r->file);
    }
    if (n->kind != CHASSIS_YAML_MAP || chassis_yaml_text(n, "name", "")[0] == '\0') {
        return wrong(r, n, "a service needs a name in", r->file);
    }
    struct dctl_service *s = &p->services[p->n_services];
    *s = (struct dctl_service){.name = text(r, n, "name", ""), .domain = text(r, n, "domain", "")};
    s->directory = path_text(r, n, "directory", p->context.root);
    s->directory = s->directory != NULL ? s->directory : p->context.root;
    if (bit_of(p, s->name) != 0) {
        return wrong(r, n, "a second service is called", s->name);
    }
    int rc = check_keys(r, n, known);
    rc = rc != 0 ? rc : read_command(r, n, s);
    rc = rc != 0 ? rc : read_environment(r, n, s->name, &s->environment);
    rc = rc != 0 ? rc : read_health(r, n, s);
    rc = rc != 0 ? rc : read_restart(r, n, s);
    rc = rc != 0 ? rc : read_mode(r, n, s);
    rc = rc != 0 ? rc : read_registration(r, n, s);
    rc = rc != 0 ? rc : read_build(r, n, s->name, &s->build);
    rc = rc != 0 ? rc : read_after(r, n, p, s);
    if (rc == 0 && (p->environment != NULL || s->auto_ports || s->registration != NULL)) {
        if (s->name[0] == '.' || strchr(s->name, '/') != NULL) {
            return wrong(r, n, "a data directory cannot be called like the service", s->name);
        }
        dctl_service_complete(r->arena, p, s);
    }
    p->n_services += rc == 0;
    return rc;
}

/* A list is joined by commas, as clients take it. */
static const char *read_endpoint(const struct reading *r, const struct chassis_yaml_node *root,
                                 const char *key)
{
    const struct chassis_yaml_node *list = chassis_yaml_get(root, key);
    const char *joined = NULL;
    if (list == NULL || list->kind != CHASSIS_YAML_SEQUENCE) {
        return text(r, root, key, NULL);
    }
    for (const struct chassis_yaml_node *n = list->first; n != NULL; n = n->next) {
        if (n->kind == CHASSIS_YAML_SCALAR && n->text != NULL) {
            joined = joined != NULL ? chassis_arena_printf(r->arena, "%s,%s", joined, n->text)
                                    : chassis_arena_strdup(r->arena, n->text);
        }
    }
    return joined;
}

static int read_context(const struct reading *r, const struct chassis_yaml_node *root,
                        struct dctl_context *c)
{
    static const char *const known[] = {"name",
                                        "repo",
                                        "trunk_branch",
                                        "api",
                                        "endpoint",
                                        "events_endpoint",
                                        "routes_endpoint",
                                        "extensions_endpoint",
                                        "queries_endpoint",
                                        "cluster_secret",
                                        "tls",
                                        "environment",
                                        "environments",
                                        "isolate",
                                        "build",
                                        "watch",
                                        "services",
                                        NULL};
    static const char *const known_tls[] = {"ca", "certificate", "key", "server_name", NULL};
    if (root == NULL || root->kind != CHASSIS_YAML_MAP) {
        return chassis_error_set(r->err, CHASSIS_CONFIG, "%s: %s", r->file,
                                 root == NULL ? "the file is empty" : "not a map of keys");
    }
    const struct chassis_yaml_node *tls = chassis_yaml_get(root, "tls");
    int rc = check_keys(r, root, known);
    if (rc == 0 && tls != NULL && tls->kind == CHASSIS_YAML_MAP) {
        rc = check_keys(r, tls, known_tls);
    }
    if (rc != 0) {
        return rc;
    }
    const char *folder = strrchr(c->root, '/');
    c->name = text(r, root, "name", folder != NULL ? folder + 1 : c->root);
    c->endpoint = read_endpoint(r, root, "endpoint");
    c->events_endpoint = read_endpoint(r, root, "events_endpoint");
    c->routes_endpoint = read_endpoint(r, root, "routes_endpoint");
    c->extensions_endpoint = read_endpoint(r, root, "extensions_endpoint");
    c->queries_endpoint = read_endpoint(r, root, "queries_endpoint");
    c->cluster_secret = path_text(r, root, "cluster_secret", c->root);
    c->ca = path_text(r, tls, "ca", c->root);
    c->certificate = path_text(r, tls, "certificate", c->root);
    c->key = path_text(r, tls, "key", c->root);
    c->server_name = text(r, tls, "server_name", NULL);
    return 0;
}

static int read_services(const struct reading *r, const struct chassis_yaml_node *root,
                         struct dctl_project *p)
{
    const struct chassis_yaml_node *services = chassis_yaml_get(root, "services");
    int rc = read_build(r, root, p->context.name, &p->build);
    if (rc == 0 && chassis_yaml_get(root, "environment") != NULL) {
        rc = read_environment(r, root, p->context.name, &p->environment);
    }
    for (const struct chassis_yaml_node *n = services != NULL ? services->first : NULL;
         rc == 0 && n != NULL; n = n->next) {
        rc = read_service(r, n, p);
    }
    return rc;
}

bool dctl_runs_a_script(const char *const *argv)
{
    for (; argv[0] != NULL && argv[1] != NULL; argv++) {
        size_t len = strlen(argv[0]);
        if (len >= 2 && strcmp(argv[0] + len - 2, "sh") == 0 && argv[1][0] == '-') {
            return true;
        }
    }
    return false;
}

static void warn_of_variables(const struct reading *r, const struct chassis_yaml_node *n,
                              struct dctl_context *c)
{
    struct chassis_view name = chassis_yaml_variable(n->text != NULL ? n->text : "");
    if (name.len != 0) {
        c->warnings = chassis_arena_printf(
            r->arena, "%sdctl: warning: %s:%u: ${%.*s} is not replaced and stays text\n",
            c->warnings != NULL ? c->warnings : "", r->file, n->line, CHASSIS_VIEW_ARG(name));
    }
    for (n = n->first; n != NULL && (c->warnings == NULL || strlen(c->warnings) < 4096);
         n = n->next) {
        if (n->key == NULL || (strcmp(n->key, "build") != 0 && strcmp(n->key, "command") != 0)) {
            warn_of_variables(r, n, c);
        }
    }
}

/* Of the context, and of the services that were read. */
static void find_variables(const struct reading *r, const struct chassis_yaml_node *root,
                           struct dctl_project *p)
{
    const struct chassis_yaml_node *services = chassis_yaml_get(root, "services");
    for (const struct chassis_yaml_node *n = root->first; n != NULL; n = n->next) {
        if (n != services && strcmp(n->key, "build") != 0 && !chassis_yaml_is_for_anchors(n->key)) {
            warn_of_variables(r, n, &p->context);
        }
    }
    const struct chassis_yaml_node *service = services != NULL ? services->first : NULL;
    for (unsigned i = 0; i < p->n_services && service != NULL; i++, service = service->next) {
        for (const struct chassis_yaml_node *n = service->first; n != NULL; n = n->next) {
            if (strcmp(n->key, "build") != 0 &&
                (strcmp(n->key, "command") != 0 || !dctl_runs_a_script(p->services[i].argv))) {
                warn_of_variables(r, n, &p->context);
            }
        }
    }
}

static int load(struct chassis_arena *arena, const char *file, bool services,
                struct dctl_project *ret, struct chassis_error *err)
{
    struct chassis_yaml *yaml;
    struct dctl_project *p = chassis_arena_zalloc(arena, sizeof *p);
    char *full = realpath(file, NULL);
    if (full == NULL) {
        return chassis_error_set(err, CHASSIS_CONFIG, "there is no '%s'", file);
    }
    struct reading r = {arena, file, err};
    char *slash = strrchr(full, '/');
    p->context.root = chassis_arena_strndup(arena, full, (size_t)(slash - full));
    int rc = chassis_yaml_load(full, &yaml, err);
    free(full);
    if (rc != 0) {
        err->code = CHASSIS_CONFIG;
        return CHASSIS_CONFIG;
    }
    rc = read_context(&r, chassis_yaml_root(yaml), &p->context);
    rc = rc == 0 && services ? read_services(&r, chassis_yaml_root(yaml), p) : rc;
    if (rc == 0) {
        find_variables(&r, chassis_yaml_root(yaml), p);
        *ret = *p;
    }
    chassis_yaml_free(yaml);
    return rc;
}

int dctl_project_load(struct chassis_arena *arena, const char *file, struct dctl_project *ret,
                      struct chassis_error *err)
{
    return load(arena, file, true, ret, err);
}

int dctl_project_context(struct chassis_arena *arena, const char *file, struct dctl_context *ret,
                         struct chassis_error *err)
{
    struct dctl_project *project = chassis_arena_alloc(arena, sizeof *project);
    int rc = load(arena, file, false, project, err);
    if (rc == 0) {
        *ret = project->context;
    }
    return rc;
}
