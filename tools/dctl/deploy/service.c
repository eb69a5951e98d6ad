/* The keys of one service of an environment: see keys.h. */
#include <fnmatch.h>

#include "base/hash.h"
#include "base/view.h"
#include "cli/project.h"
#include "grpc.h"
#include "keys.h"

enum { READY_WITHIN_MS = 60000, WATCH_MS = 30000 };

typedef const struct chassis_yaml_node node;

static int read_ports(const struct deploy_reading *r, node *service, deploy_deployment *p)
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
        return deploy_key_error(r, list != NULL ? list : service,
                                "%s needs ports, such as [8090, 8092]: old and new take turns",
                                p->service);
    }
    for (node *n = list->first; n != NULL; n = n->next) {
        uint64_t port;
        if (!chassis_view_decimal(chassis_view_str(deploy_key_text(r, n)), UINT16_MAX, &port)) {
            return deploy_key_error(r, n, "'%s' is no port", deploy_key_text(r, n));
        }
        p->ports[p->n_ports++] = (uint32_t)port;
    }
    return 0;
}

static char **copy_words(const struct deploy_reading *r, const char *const *words, size_t *n)
{
    while (words[*n] != NULL) {
        ++*n;
    }
    size_t size = (*n + 1) * sizeof *words;
    return memcpy(chassis_arena_alloc(&r->d->arena, size), words, size);
}

/* Of a URL as dctl run takes it, the address does not count. */
static int read_check(const struct deploy_reading *r, node *service, deploy_program *program)
{
    const char *health = program->route[0] != '\0' ? "tcp" : "none";
    struct dctl_service url = {0};
    CHASSIS_TRY(deploy_read_grpc(r, service, program));
    if (program->grpc) {
        health = "grpc";
    }
    CHASSIS_TRY(deploy_read_text(r, service, "health", &health));
    if (dctl_health_parse(&r->d->arena, health, &url)) {
        const char *kind = url.health == DCTL_HEALTH_GRPC ? "grpc" : "tcp";
        health = url.health == DCTL_HEALTH_HTTP ? url.health_path : kind;
    }
    if (strcmp(health, "none") != 0) {
        program->check = DEPLOY_TEXT(r->d, "%s%s", health[0] == '/' ? "http:" : "", health);
    }
    return 0;
}

/* A key that equals the default gets a millisecond more, so that the machine knows that it is set.
 * Machines of 0.8.0 would refuse a new field for that. */
static int read_drain(const struct deploy_reading *r, node *service, deploy_program *program)
{
    program->drain_ms = DEPLOY_DRAIN_DEFAULT_MS;
    CHASSIS_TRY(deploy_read_duration(r, service, "drain", &program->drain_ms));
    if (program->drain_ms == DEPLOY_DRAIN_DEFAULT_MS &&
        chassis_yaml_get_key(service, "drain") != NULL) {
        program->drain_ms++;
    }
    return 0;
}

static int read_program(const struct deploy_reading *r, node *service, deploy_deployment *p)
{
    /* clang-format off */
    static const char *const own[] = {
        "build",
        "directory",
        "drain",
        "environment",
        "health",
        "local_routes",
        "migrate",
        "open_ports",
        "protocol",
        "route",
        NULL,
    };
    /* clang-format on */
    node *command = chassis_yaml_get(service, "command");
    if (command == NULL) {
        for (const char *const *key = own; *key != NULL; key++) {
            if (chassis_yaml_get(service, *key) != NULL) {
                return deploy_key_error(r, service, "%s has the key %s, which needs a command",
                                        p->service, *key);
            }
        }
        return 0;
    }
    struct dctl_service s = {.name = p->service};
    const char *migrate = "", *for_release;
    deploy_program *program = p->program = DEPLOY_NEW(r->d, program);
    CHASSIS_TRY(dctl_service_read_command(&r->d->arena, r->file, service, &s, r->err));
    CHASSIS_TRY(deploy_read_text(r, service, "directory", &for_release));
    CHASSIS_TRY(deploy_read_text(r, service, "build", &for_release));
    CHASSIS_TRY(deploy_read_route(r, service, program));
    CHASSIS_TRY(deploy_read_bool(r, service, "open_ports", &program->open_ports));
    CHASSIS_TRY(deploy_read_text(r, service, "migrate", &migrate));
    CHASSIS_TRY(read_drain(r, service, program));
    for (const char *const *word = s.argv; *word != NULL && !dctl_runs_a_script(s.argv); word++) {
        if (fnmatch("@(*$?({)PORT*|&&)", *word, FNM_EXTMATCH) == 0) {
            return deploy_key_error(r, command,
                                    "'%s' needs a shell: write the command as sh -c '…'", *word);
        }
    }
    program->command = copy_words(r, s.argv, &program->n_command);
    program->environment = copy_words(r, s.environment, &program->n_environment);
    program->migrate = DEPLOY_TEXT(r->d, "%s", migrate);
    return read_check(r, service, program);
}

static int read_overlap(const struct deploy_reading *r, node *service, deploy_deployment *p)
{
    node *n = chassis_yaml_get_key(service, "overlap");
    p->overlap = true;
    bool is_auto = n != NULL ? strcmp(deploy_key_text(r, n), "auto") == 0 : p->isolate;
    p->single_writer = p->program != NULL && is_auto;
    if (p->single_writer || deploy_read_bool(r, service, "overlap", &p->overlap) == 0) {
        return 0;
    }
    return deploy_key_error(r, n != NULL ? n : service,
                            "overlap must be true or false, or with a command auto");
}

static int read_backup(const struct deploy_reading *r, node *service, deploy_deployment *p)
{
    enum { DUMP_MS = 3600 * 1000 };
    static const char *const known[] = {"dump", "load", "timeout", NULL};
    node *map = chassis_yaml_get(service, "backup");
    if (map == NULL || map->kind != CHASSIS_YAML_MAP) {
        protobuf_c_boolean backup = true;
        CHASSIS_TRY(deploy_read_bool(r, service, "backup", &backup));
        p->no_backup = !backup;
        return 0;
    }
    const char *dump = "", *load = "";
    CHASSIS_TRY(deploy_check_map(r, map, known));
    CHASSIS_TRY(deploy_read_text(r, map, "dump", &dump));
    CHASSIS_TRY(deploy_read_text(r, map, "load", &load));
    p->dump = DEPLOY_NEW(r->d, dump);
    p->dump->dump = DEPLOY_TEXT(r->d, "%s", dump);
    p->dump->load = DEPLOY_TEXT(r->d, "%s", load);
    p->dump->timeout_ms = DUMP_MS;
    return deploy_read_duration(r, map, "timeout", &p->dump->timeout_ms);
}

static int read_settings(const struct deploy_reading *r, node *service, deploy_deployment *p)
{
    node *secrets = chassis_yaml_get(service, "secrets");
    node *calls = chassis_yaml_get_key(service, "min_calls");
    const char *libraries = "release";
    p->ready_within_ms = READY_WITHIN_MS;
    p->watch_ms = WATCH_MS;
    if (read_ports(r, service, p) != 0 || read_overlap(r, service, p) != 0 ||
        deploy_read_bool(r, service, "local_data", &p->local_data) != 0 ||
        read_backup(r, service, p) != 0 ||
        deploy_read_bool(r, service, "allow_worse", &p->allow_worse) != 0 ||
        deploy_read_duration(r, service, "ready_within", &p->ready_within_ms) != 0 ||
        deploy_read_duration(r, service, "watch", &p->watch_ms) != 0 ||
        deploy_read_text(r, service, "libraries", &libraries) != 0 ||
        (secrets != NULL && deploy_read_names(r, secrets, &p->secrets, &p->n_secrets) != 0)) {
        return CHASSIS_CONFIG;
    }
    if (calls != NULL && dctl_parse_number(deploy_key_text(r, calls), &p->min_calls) != 0) {
        return deploy_key_error(r, calls, "min_calls must be a number");
    }
    p->machine_libraries = strcmp(libraries, "machine") == 0;
    if (!p->machine_libraries && strcmp(libraries, "release") != 0) {
        return deploy_key_error(r, chassis_yaml_get(service, "libraries"),
                                "libraries must be release or machine");
    }
    const char *problem = deploy_problem_of_settings(p);
    return problem == NULL ? 0 : deploy_key_error(r, service, "%s: %s", p->service, problem);
}

/* The machines know them as ordinary secrets. */
static int read_generated_secrets(const struct deploy_reading *r, node *service,
                                  struct deploy_service *s)
{
    node *list = chassis_yaml_get_key(service, "generated_secrets");
    deploy_deployment *p = s->settings;
    if (list == NULL) {
        return 0;
    }
    CHASSIS_TRY(deploy_read_names(r, list, &s->generated_secrets, &s->n_generated_secrets));
    for (char **name = s->generated_secrets; *name != NULL; name++) {
        for (size_t i = 0; i < p->n_secrets; i++) {
            if (strcmp(p->secrets[i], *name) == 0) {
                return deploy_key_error(r, list, "'%s' is in secrets too: remove one", *name);
            }
        }
        deploy_add_line(r->d, &p->secrets, &p->n_secrets, *name);
    }
    return 0;
}

int deploy_read_service(const struct deploy_reading *r, node *n, struct deploy_service *s)
{
    /* clang-format off */
    static const char *const known[] = {
        "allow_worse",
        "backup",
        "build",
        "command",
        "config",
        "directory",
        "drain",
        "environment",
        "generated_secrets",
        "health",
        "libraries",
        "local_data",
        "local_routes",
        "machines",
        "migrate",
        "min_calls",
        "open_ports",
        "overlap",
        "ports",
        "protocol",
        "ready_within",
        "rights",
        "route",
        "secrets",
        "watch",
        NULL,
    };
    /* clang-format on */
    node *machines = chassis_yaml_get(n, "machines");
    s->settings = DEPLOY_NEW(r->d, deployment);
    s->settings->service = DEPLOY_TEXT(r->d, "%s", n->key);
    s->settings->environment = DEPLOY_TEXT(r->d, "%s", r->environment->name);
    s->settings->isolate = r->environment->isolate;
    if (deploy_check_map(r, n, known) != 0 || read_program(r, n, s->settings) != 0 ||
        read_settings(r, n, s->settings) != 0 ||
        deploy_read_text(r, n, "config", &s->config_file) != 0) {
        return CHASSIS_CONFIG;
    }
    CHASSIS_TRY(read_generated_secrets(r, n, s));
    s->sets_overlap = chassis_yaml_get_key(n, "overlap") != NULL || s->settings->single_writer;
    if (s->config_file != NULL && s->config_file[0] != '/') {
        s->config_file = DEPLOY_TEXT(r->d, "%s/%s", r->environment->root, s->config_file);
    }
    if (machines == NULL || strcmp(deploy_key_text(r, machines), "all") == 0) {
        return 0;
    }
    char **names = NULL;
    size_t count;
    int rc = deploy_read_names(r, machines, &names, &count);
    s->machines = (const char *const *)names;
    return rc;
}
