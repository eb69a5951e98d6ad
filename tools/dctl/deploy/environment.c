#include "environment.h"

#include <fnmatch.h>
#include <limits.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/spelling.h"
#include "base/text.h"
#include "base/view.h"
#include "cli/connect.h"
#include "cli/context.h"
#include "cli/project.h"
#include "config/yaml.h"
#include "deployment/ssh.h"
#include "release/build.h"
#include "release/files.h"

enum { READY_WITHIN_MS = 60000, WATCH_MS = 30000, DRAIN_MS = 30000, SERVICES_MAX = 256 };

typedef const struct chassis_yaml_node node;

struct reading {
    struct dctl *d;
    const char *file;
    struct deploy_environment *environment;
    struct chassis_error *err;
};

static int wrong(const struct reading *r, node *n, const char *format, ...) CHASSIS_PRINTF(3, 4);
static int wrong(const struct reading *r, node *n, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    chassis_error_setv(r->err, CHASSIS_CONFIG, format, args);
    va_end(args);
    chassis_error_wrap(r->err, "%s:%u", r->file, n->line);
    return CHASSIS_CONFIG;
}

static int check_map(const struct reading *r, node *map, const char *const *known)
{
    if (map->kind != CHASSIS_YAML_MAP) {
        return wrong(r, map, "'%s' must be a map of keys", map->key);
    }
    for (node *n = map->first; known != NULL && n != NULL; n = n->next) {
        const char *const *k = known;
        while (*k != NULL && !spelling_same(*k, n->key)) {
            k++;
        }
        if (*k == NULL || chassis_yaml_get_key(map, *k) != n) {
            return wrong(r, n, "%s key '%s'", *k == NULL ? "unknown" : "duplicate", n->key);
        }
    }
    return 0;
}

/* "" for a list, a map or null, which no key takes as its text. */
static char *text_of(const struct reading *r, node *n)
{
    return DEPLOY_TEXT(r->d, "%s",
                       n->kind == CHASSIS_YAML_SCALAR && n->text != NULL ? n->text : "");
}

/* The readers of one key leave the default if it is missing. */

static int read_text(const struct reading *r, node *map, const char *key, const char **value)
{
    node *n = chassis_yaml_get_key(map, key);
    if (n == NULL) {
        return 0;
    }
    *value = text_of(r, n);
    return (*value)[0] != '\0' ? 0 : wrong(r, n, "%s must be a text", key);
}

static int read_bool(const struct reading *r, node *map, const char *key, protobuf_c_boolean *value)
{
    node *n = chassis_yaml_get_key(map, key);
    bool read = *value;
    if (n != NULL && !chassis_yaml_bool(text_of(r, n), &read)) {
        return wrong(r, n, "%s must be true or false", key);
    }
    *value = read;
    return 0;
}

static int read_duration(const struct reading *r, node *map, const char *key, uint64_t *value_ms)
{
    node *n = chassis_yaml_get_key(map, key);
    return n == NULL || dctl_parse_duration_ms(text_of(r, n), value_ms) == 0
               ? 0
               : wrong(r, n, "%s must be a time such as 30s or 2m", key);
}

/* The list ends with NULL. */
static int read_names(const struct reading *r, node *list, char ***ret_names, size_t *ret_n)
{
    if (list->kind != CHASSIS_YAML_SEQUENCE || list->n > SERVICES_MAX) {
        return wrong(r, list, "%s must be a list of at most %d names", list->key, SERVICES_MAX);
    }
    char **names = chassis_arena_zalloc(&r->d->arena, (list->n + 1) * sizeof *names);
    size_t count = 0;
    for (node *n = list->first; n != NULL; n = n->next) {
        names[count] = text_of(r, n);
        if (!deploy_is_name(names[count])) {
            return wrong(r, n, "%s: '%s' is no name", list->key, names[count]);
        }
        for (size_t i = 0; i < count; i++) {
            if (strcmp(names[i], names[count]) == 0) {
                return wrong(r, n, "%s has '%s' twice", list->key, names[i]);
            }
        }
        count++;
    }
    *ret_names = names;
    *ret_n = count;
    return 0;
}

static int read_ports(const struct reading *r, node *service, deploy_deployment *p)
{
    node *list = chassis_yaml_get(service, "ports");
    p->ports = chassis_arena_alloc(&r->d->arena, 2 * sizeof *p->ports);
    if (list == NULL && p->program != NULL) { /* below the kernel's own, and clear of PORT+101 */
        uint32_t slot = (uint32_t)(chassis_fnv1a(p->service, strlen(p->service)) % (50 * 24));
        p->ports[0] = 20000 + slot / 24 * 200 + slot % 24 * 4;
        p->ports[1] = p->ports[0] + 2;
        p->n_ports = 2;
        return 0;
    }
    if (list == NULL || list->kind != CHASSIS_YAML_SEQUENCE || list->n > 2) {
        return wrong(r, list != NULL ? list : service,
                     "%s needs ports, such as [8090, 8092]: old and new take turns", p->service);
    }
    for (node *n = list->first; n != NULL; n = n->next) {
        uint64_t port;
        if (!chassis_view_decimal(chassis_view_str(text_of(r, n)), UINT16_MAX, &port)) {
            return wrong(r, n, "'%s' is no port", text_of(r, n));
        }
        p->ports[p->n_ports++] = (uint32_t)port;
    }
    return 0;
}

static char **copy_words(const struct reading *r, const char *const *words, size_t *n)
{
    while (words[*n] != NULL) {
        ++*n;
    }
    size_t size = (*n + 1) * sizeof *words;
    return memcpy(chassis_arena_alloc(&r->d->arena, size), words, size);
}

/* Of a URL as dctl run takes it, the address does not count. */
static int read_check(const struct reading *r, node *service, deploy_program *program)
{
    const char *health = program->route[0] != '\0' ? "tcp" : "none";
    struct dctl_service url = {0};
    CHASSIS_TRY(read_text(r, service, "health", &health));
    if (dctl_health_parse(&r->d->arena, health, &url) && url.health != DCTL_HEALTH_GRPC) {
        health = url.health == DCTL_HEALTH_HTTP ? url.health_path : "tcp";
    }
    if (strcmp(health, "none") != 0) {
        program->check = DEPLOY_TEXT(r->d, "%s%s", health[0] == '/' ? "http:" : "", health);
    }
    return 0;
}

static int read_program(const struct reading *r, node *service, deploy_deployment *p)
{
    static const char *const own[] = {"directory", "build", "environment", "health",
                                      "route",     "drain", "migrate",     NULL};
    node *command = chassis_yaml_get(service, "command");
    if (command == NULL) {
        for (const char *const *key = own; *key != NULL; key++) {
            if (chassis_yaml_get(service, *key) != NULL) {
                return wrong(r, service, "%s has the key %s, which needs a command", p->service,
                             *key);
            }
        }
        return 0;
    }
    struct dctl_service s = {.name = p->service};
    const char *route = "", *migrate = "", *for_release;
    deploy_program *program = p->program = DEPLOY_NEW(r->d, program);
    program->drain_ms = DRAIN_MS;
    CHASSIS_TRY(dctl_service_read_command(&r->d->arena, r->file, service, &s, r->err));
    CHASSIS_TRY(read_text(r, service, "directory", &for_release));
    CHASSIS_TRY(read_text(r, service, "build", &for_release));
    CHASSIS_TRY(read_text(r, service, "route", &route));
    CHASSIS_TRY(read_text(r, service, "migrate", &migrate));
    CHASSIS_TRY(read_duration(r, service, "drain", &program->drain_ms));
    for (const char *const *word = s.argv; *word != NULL && !dctl_runs_a_script(s.argv); word++) {
        if (fnmatch("@(*$?({)PORT*|&&)", *word, FNM_EXTMATCH) == 0) {
            return wrong(r, command, "'%s' needs a shell: write the command as sh -c '…'", *word);
        }
    }
    program->command = copy_words(r, s.argv, &program->n_command);
    program->environment = copy_words(r, s.environment, &program->n_environment);
    program->route = DEPLOY_TEXT(r->d, "%s", route);
    program->migrate = DEPLOY_TEXT(r->d, "%s", migrate);
    return read_check(r, service, program);
}

static int read_overlap(const struct reading *r, node *service, deploy_deployment *p)
{
    node *n = chassis_yaml_get_key(service, "overlap");
    p->overlap = true;
    p->single_writer = n != NULL && p->program != NULL && strcmp(text_of(r, n), "auto") == 0;
    if (p->single_writer || read_bool(r, service, "overlap", &p->overlap) == 0) {
        return 0;
    }
    return wrong(r, n != NULL ? n : service,
                 "overlap must be true or false, or with a command auto");
}

static int read_settings(const struct reading *r, node *service, deploy_deployment *p)
{
    node *secrets = chassis_yaml_get(service, "secrets");
    node *calls = chassis_yaml_get_key(service, "min_calls");
    const char *libraries = "release";
    protobuf_c_boolean backup = true;
    p->ready_within_ms = READY_WITHIN_MS;
    p->watch_ms = WATCH_MS;
    if (read_ports(r, service, p) != 0 || read_overlap(r, service, p) != 0 ||
        read_bool(r, service, "local_data", &p->local_data) != 0 ||
        read_bool(r, service, "backup", &backup) != 0 ||
        read_bool(r, service, "allow_worse", &p->allow_worse) != 0 ||
        read_duration(r, service, "ready_within", &p->ready_within_ms) != 0 ||
        read_duration(r, service, "watch", &p->watch_ms) != 0 ||
        read_text(r, service, "libraries", &libraries) != 0 ||
        (secrets != NULL && read_names(r, secrets, &p->secrets, &p->n_secrets) != 0)) {
        return CHASSIS_CONFIG;
    }
    if (calls != NULL && dctl_parse_number(text_of(r, calls), &p->min_calls) != 0) {
        return wrong(r, calls, "min_calls must be a number");
    }
    p->no_backup = !backup;
    p->machine_libraries = strcmp(libraries, "machine") == 0;
    if (!p->machine_libraries && strcmp(libraries, "release") != 0) {
        return wrong(r, chassis_yaml_get(service, "libraries"),
                     "libraries must be release or machine");
    }
    const char *problem = deploy_problem_of_settings(p);
    return problem == NULL ? 0 : wrong(r, service, "%s: %s", p->service, problem);
}

static int read_service(const struct reading *r, node *n, struct deploy_service *s)
{
    static const char *const known[] = {
        "machines",     "ports",     "config",    "secrets",     "overlap", "watch",
        "ready_within", "min_calls", "libraries", "local_data",  "backup",  "allow_worse",
        "command",      "directory", "build",     "environment", "health",  "route",
        "drain",        "migrate",   NULL};
    node *machines = chassis_yaml_get(n, "machines");
    s->settings = DEPLOY_NEW(r->d, deployment);
    s->settings->service = DEPLOY_TEXT(r->d, "%s", n->key);
    s->settings->environment = DEPLOY_TEXT(r->d, "%s", r->environment->name);
    if (check_map(r, n, known) != 0 || read_program(r, n, s->settings) != 0 ||
        read_settings(r, n, s->settings) != 0 || read_text(r, n, "config", &s->config_file) != 0) {
        return CHASSIS_CONFIG;
    }
    s->sets_overlap = chassis_yaml_get_key(n, "overlap") != NULL;
    if (s->config_file != NULL && s->config_file[0] != '/') {
        s->config_file = DEPLOY_TEXT(r->d, "%s/%s", r->environment->root, s->config_file);
    }
    if (machines == NULL || strcmp(text_of(r, machines), "all") == 0) {
        return 0;
    }
    char **names = NULL;
    size_t count;
    int rc = read_names(r, machines, &names, &count);
    s->machines = (const char *const *)names;
    return rc;
}

static bool share_a_machine(const struct deploy_service *a, const struct deploy_service *b)
{
    if (a->machines == NULL || b->machines == NULL) {
        return (a->machines == NULL || a->machines[0] != NULL) &&
               (b->machines == NULL || b->machines[0] != NULL);
    }
    bool shared = false;
    for (const char *const *name = a->machines; *name != NULL && !shared; name++) {
        shared = deploy_service_wants(b, *name);
    }
    return shared;
}

static int check_ports(const struct reading *r, node *n, const struct deploy_service *s)
{
    const deploy_deployment *p = s->settings;
    for (const struct deploy_service *other = r->environment->services; other != s; other++) {
        const deploy_deployment *q = other->settings;
        for (size_t i = 0; i < p->n_ports * q->n_ports; i++) {
            if (deploy_ports_collide(p->ports[i % p->n_ports], q->ports[i / p->n_ports]) &&
                share_a_machine(s, other)) {
                return wrong(r, n,
                             "the ports of %s and %s collide: an instance also uses PORT+1 and "
                             "PORT+101",
                             q->service, p->service);
            }
        }
    }
    return 0;
}

static int read_hosts(const struct reading *r, node *hosts)
{
    struct deploy_environment *e = r->environment;
    if (check_map(r, hosts, NULL) != 0) {
        return CHASSIS_CONFIG;
    }
    e->hosts = chassis_arena_alloc(&r->d->arena, (hosts->n + 1) * sizeof *e->hosts);
    for (node *n = hosts->first; n != NULL; n = n->next) {
        if (!host_is_destination(text_of(r, n))) {
            return wrong(r, n, "the host of %s must be [USER@]HOST or ssh://[USER@]HOST[:PORT]",
                         n->key);
        }
        e->hosts[e->n_hosts++] =
            (struct deploy_host){DEPLOY_TEXT(r->d, "%s", n->key), text_of(r, n)};
    }
    return 0;
}

static int read_environment(const struct reading *r, node *map)
{
    static const char *const known[] = {"context", "ssh", "hosts", "services", NULL};
    struct deploy_environment *e = r->environment;
    node *services = chassis_yaml_get(map, "services"), *hosts = chassis_yaml_get(map, "hosts");
    if (check_map(r, map, known) != 0 || read_text(r, map, "context", &e->context) != 0 ||
        read_text(r, map, "ssh", &e->user) != 0 || (hosts != NULL && read_hosts(r, hosts) != 0)) {
        return CHASSIS_CONFIG;
    }
    if (e->user != NULL && (!host_is_destination(e->user) || strpbrk(e->user, "@:/") != NULL)) {
        return wrong(r, chassis_yaml_get(map, "ssh"), "ssh must be the name of a user");
    }
    if (services == NULL || services->kind != CHASSIS_YAML_MAP || services->n == 0 ||
        services->n > SERVICES_MAX) {
        return wrong(r, services != NULL ? services : map,
                     "%s needs services: a map of 1 to %d names", e->name, SERVICES_MAX);
    }
    e->services = chassis_arena_zalloc(&r->d->arena, services->n * sizeof *e->services);
    for (node *n = services->first; n != NULL; n = n->next) {
        struct deploy_service *s = &e->services[e->n_services++];
        if (read_service(r, n, s) != 0 || check_ports(r, n, s) != 0) {
            return CHASSIS_CONFIG;
        }
        e->has_programs |= s->settings->program != NULL;
    }
    return 0;
}

static const char *list_environments(struct dctl *d, node *root)
{
    node *all = chassis_yaml_get(root, "environments");
    const char *names = NULL;
    for (node *n = all != NULL && all->kind == CHASSIS_YAML_MAP ? all->first : NULL; n != NULL;
         n = n->next) {
        names = DEPLOY_TEXT(d, "%.200s%s%s", names != NULL ? names : "", names != NULL ? ", " : "",
                            n->key);
    }
    return names;
}

const char *deploy_environment_names(struct dctl *d)
{
    const char *file = dctl_context_upward(d);
    struct chassis_yaml *yaml;
    if (file == NULL || chassis_yaml_load(file, &yaml, &(struct chassis_error){0}) != 0) {
        return NULL;
    }
    const char *names = list_environments(d, chassis_yaml_root(yaml));
    chassis_yaml_free(yaml);
    return names;
}

static int read_file(const struct reading *r, node *root)
{
    node *wanted = chassis_yaml_get(chassis_yaml_get(root, "environments"), r->environment->name);
    if (wanted != NULL) {
        return read_environment(r, wanted);
    }
    const char *names = list_environments(r->d, root);
    if (names != NULL) {
        names = DEPLOY_TEXT(r->d, "it has %s", names);
    } else {
        names = "add it to the map `environments`; for an empty machine with ssh, "
                "dctl setup ENVIRONMENT USER@HOST does that";
    }
    return chassis_error_set(r->err, CHASSIS_CONFIG, "%s has no environment '%.80s': %s", r->file,
                             r->environment->name, names);
}

int deploy_environment_load(struct dctl *d, const char *file, const char *name,
                            struct deploy_environment *ret_environment, struct chassis_error *err)
{
    char full[PATH_MAX];
    struct chassis_yaml *yaml;
    file = file != NULL ? file : dctl_context_upward(d);
    if (file == NULL || realpath(file, full) == NULL) {
        return chassis_error_set(err, CHASSIS_CONFIG, "there is no '%s'%s",
                                 file != NULL ? file : "draft.yaml",
                                 file != NULL ? "" : " here or above: run this in a project");
    }
    if (chassis_yaml_load(full, &yaml, err) != 0) {
        return err->code = CHASSIS_CONFIG;
    }
    struct deploy_environment e = {
        .name = name,
        .file = file,
        .root = DEPLOY_TEXT(d, "%.*s", (int)(strrchr(full, '/') - full), full)};
    int rc = read_file(&(struct reading){d, file, &e, err}, chassis_yaml_root(yaml));
    chassis_yaml_free(yaml);
    if (rc == 0) {
        *ret_environment = e;
    }
    return rc;
}

bool deploy_service_wants(const struct deploy_service *service, const char *machine)
{
    const char *const *name = service->machines;
    while (name != NULL && *name != NULL && strcmp(*name, machine) != 0) {
        name++;
    }
    return name == NULL || *name != NULL;
}

const struct deploy_service *deploy_service_find(struct dctl *d, const struct deploy_environment *e,
                                                 const char *name, struct chassis_error *err)
{
    const char *names = "";
    for (size_t i = 0; i < e->n_services; i++) {
        const char *service = e->services[i].settings->service;
        if (strcmp(service, name) == 0) {
            return &e->services[i];
        }
        names = DEPLOY_TEXT(d, "%.300s%s%s", names, i != 0 ? ", " : "", service);
    }
    chassis_error_set(err, CHASSIS_CONFIG, "the environment %s has no service '%.80s': it has %s",
                      e->name, name, names);
    return NULL;
}

int deploy_build(struct dctl *d, const struct deploy_environment *e, const char *folder,
                 struct chassis_error *err)
{
    struct host_words names = {0};
    struct release_results results;
    for (size_t i = 0; e->has_programs && i < e->n_services; i++) {
        host_words_add(d, &names, e->services[i].settings->service);
    }
    const struct release_request request = {.project = e->root,
                                            .file = e->file,
                                            .environment = e->name,
                                            .folder = folder,
                                            .services = names.items};
    return release_make(d, &request, &results, err);
}

static deploy_image *image_of(struct dctl *d, const struct release *release,
                              const struct release_image *from, enum release_layer first)
{
    struct release_blob blobs[RELEASE_BLOBS_MAX];
    deploy_image *image = DEPLOY_NEW(d, image);
    image->architecture = DEPLOY_TEXT(d, "%s", from->architecture);
    image->n_blobs = release_blobs(release, from, first, blobs);
    image->blobs = chassis_arena_alloc(&d->arena, RELEASE_BLOBS_MAX * sizeof(deploy_blob *));
    for (size_t i = 0; i < image->n_blobs; i++) {
        image->blobs[i] = DEPLOY_NEW(d, blob);
        image->blobs[i]->digest = DEPLOY_TEXT(d, "%s", blobs[i].digest);
        image->blobs[i]->size = blobs[i].size;
    }
    for (size_t layer = first; layer < RELEASE_LAYERS; layer++) {
        image->unpacked_bytes += from->unpacked_bytes[layer];
    }
    return image;
}

static bool has_engine(const struct release_contents *contents, const char *pattern)
{
    for (size_t i = 0; i < contents->n_files; i++) {
        if (fnmatch(pattern, contents->files[i].path, 0) == 0) {
            return true;
        }
    }
    return false;
}

/* The program's own complaint would seem to be about the machine that runs it. */
static int check_engines(struct dctl *d, const deploy_deployment *p, const struct release *release,
                         struct chassis_error *err)
{
    const struct deploy_key *keys;
    if (deploy_keys_read(d, p->config, p->service, &keys, err) != 0) {
        return err->code;
    }
    for (const struct deploy_key *key = keys; key->variable != NULL; key++) {
        const char *engine = fnmatch("sqlite:*", key->value, 0) == 0 ? "sqlite" : "postgres";
        if (fnmatch("DRAFT_DATABASES_*_URL", key->variable, 0) != 0 ||
            strncmp(key->value, engine, strlen(engine)) != 0 ||
            deploy_key_value(keys, deploy_replace(d, key->variable, "_URL", "_ENGINES")) != NULL) {
            continue;
        }
        struct release_contents contents;
        if (release_contents_read(d, release, release->images, &contents, err) != 0) {
            return err->code;
        }
        if (!has_engine(&contents, DEPLOY_TEXT(d, "*/sql-%s.so", engine))) {
            return chassis_error_set(
                err, CHASSIS_CONFIG,
                "the release of %s lacks the engine for its database: install the package "
                "draft-sql-%s on the machine that builds it, and build it again",
                p->service, engine);
        }
    }
    return 0;
}

int deploy_make(struct dctl *d, const struct deploy_service *service,
                const struct release_layout *layout, deploy_deployment **ret_deployment,
                struct chassis_error *err)
{
    deploy_deployment *p = deploy_copy(d, service->settings);
    const struct release *release = release_find(layout, p->service, err);
    struct chassis_buf config = {0};
    if (release == NULL) {
        return dctl_code_of(err);
    }
    if (service->config_file != NULL &&
        chassis_text_load(service->config_file, DEPLOY_CONFIG_MAX, &config, err) != 0) {
        chassis_buf_fini(&config);
        return err->code = CHASSIS_CONFIG;
    }
    p->config = DEPLOY_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(config));
    chassis_buf_fini(&config);
    p->release = DEPLOY_TEXT(d, "%s", release->id);
    p->version = DEPLOY_TEXT(d, "%s", release->version);
    p->commit = DEPLOY_TEXT(d, "%s", release->commit);
    p->index = DEPLOY_TEXT(d, "%s", release->index.digest);
    p->images = chassis_arena_alloc(&d->arena, RELEASE_IMAGES_MAX * sizeof(deploy_image *));
    for (; p->n_images < release->n_images; p->n_images++) {
        p->images[p->n_images] =
            image_of(d, release, &release->images[p->n_images],
                     p->machine_libraries ? RELEASE_PROGRAM : RELEASE_LIBRARIES);
    }
    if (deploy_validate(d, p, err) != 0 ||
        (!p->machine_libraries && p->program == NULL && check_engines(d, p, release, err) != 0)) {
        err->code = CHASSIS_CONFIG;
        return service->config_file != NULL ? chassis_error_wrap(err, "%s", service->config_file)
                                            : CHASSIS_CONFIG;
    }
    *ret_deployment = p;
    return 0;
}
