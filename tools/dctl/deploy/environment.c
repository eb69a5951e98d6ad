/* Loading an environment of a draft.yaml: see environment.h. */
#include "environment.h"

#include <limits.h>
#include <stdlib.h>

#include "cli/context.h"
#include "deployment/ssh.h"
#include "grpc.h"
#include "keys.h"
#include "rights.h"

typedef const struct chassis_yaml_node node;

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

static int check_ports(const struct deploy_reading *r, node *n, const struct deploy_service *s)
{
    const deploy_deployment *p = s->settings;
    for (const struct deploy_service *other = r->environment->services; other != s; other++) {
        const deploy_deployment *q = other->settings;
        for (size_t i = 0; i < p->n_ports * q->n_ports; i++) {
            if (deploy_ports_collide(p->ports[i % p->n_ports], q->ports[i / p->n_ports]) &&
                share_a_machine(s, other)) {
                return deploy_key_error(
                    r, n,
                    "the ports of %s and %s collide: an instance also uses PORT+1 and "
                    "PORT+101",
                    q->service, p->service);
            }
        }
    }
    return 0;
}

static int read_hosts(const struct deploy_reading *r, node *hosts)
{
    struct deploy_environment *e = r->environment;
    if (deploy_check_map(r, hosts, NULL) != 0) {
        return CHASSIS_CONFIG;
    }
    e->hosts = chassis_arena_alloc(&r->d->arena, (hosts->n + 1) * sizeof *e->hosts);
    for (node *n = hosts->first; n != NULL; n = n->next) {
        if (!host_is_destination(deploy_key_text(r, n))) {
            return deploy_key_error(
                r, n, "the host of %s must be [USER@]HOST or ssh://[USER@]HOST[:PORT]", n->key);
        }
        e->hosts[e->n_hosts++] =
            (struct deploy_host){DEPLOY_TEXT(r->d, "%s", n->key), deploy_key_text(r, n)};
    }
    return 0;
}

static int read_environment(const struct deploy_reading *r, node *map)
{
    static const char *const known[] = {"context", "ssh", "hosts", "isolate", "services", NULL};
    struct deploy_environment *e = r->environment;
    node *services = chassis_yaml_get(map, "services"), *hosts = chassis_yaml_get(map, "hosts");
    if (deploy_check_map(r, map, known) != 0 ||
        deploy_read_text(r, map, "context", &e->context) != 0 ||
        deploy_read_text(r, map, "ssh", &e->user) != 0 ||
        (hosts != NULL && read_hosts(r, hosts) != 0)) {
        return CHASSIS_CONFIG;
    }
    CHASSIS_TRY(deploy_read_bool(r, map, "isolate", &e->isolate));
    if (e->user != NULL && (!host_is_destination(e->user) || strpbrk(e->user, "@:/") != NULL)) {
        return deploy_key_error(r, chassis_yaml_get(map, "ssh"), "ssh must be the name of a user");
    }
    if (services == NULL || services->kind != CHASSIS_YAML_MAP || services->n > DEPLOY_NAMES_MAX) {
        return deploy_key_error(r, services != NULL ? services : map,
                                "%s needs services: a map of at most %d names", e->name,
                                DEPLOY_NAMES_MAX);
    }
    e->services = chassis_arena_zalloc(&r->d->arena, services->n * sizeof *e->services);
    for (node *n = services->first; n != NULL; n = n->next) {
        struct deploy_service *s = &e->services[e->n_services++];
        if (deploy_read_service(r, n, s) != 0 || check_ports(r, n, s) != 0) {
            return CHASSIS_CONFIG;
        }
        e->has_programs |= s->settings->program != NULL;
    }
    deploy_mark_plain_targets(r->d, e);
    return deploy_read_rights(r, services);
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

static int read_file(const struct deploy_reading *r, node *root)
{
    node *wanted = chassis_yaml_get(chassis_yaml_get(root, "environments"), r->environment->name);
    if (wanted != NULL) {
        CHASSIS_TRY(deploy_read_bool(r, root, "isolate", &r->environment->isolate));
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
    int rc = read_file(&(struct deploy_reading){d, file, &e, err}, chassis_yaml_root(yaml));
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
                      e->name, name, e->n_services != 0 ? names : "none");
    return NULL;
}
