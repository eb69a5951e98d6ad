/* What a project needs, and its environment in draft.yaml: see setup.h. */
#include <unistd.h>

#include "base/array.h"
#include "base/view.h"
#include "config/yaml.h"
#include "project/new.h"
#include "deploy/keys.h"
#include "setup.h"

enum { FIRST_PORT = 8090 };

typedef const struct chassis_yaml_node node;

static node *environment_in(const struct setup *s, const struct chassis_yaml *yaml)
{
    return chassis_yaml_get(chassis_yaml_get(chassis_yaml_root(yaml), "environments"),
                            s->environment.name);
}

/* Adds the program of a service's command to `list`, if `known` has it. */
static const char *with_programs(struct dctl *d, const char *list, node *services,
                                 const char *known, const char *prefix)
{
    for (node *n = services != NULL ? services->first : NULL; n != NULL; n = n->next) {
        node *command = chassis_yaml_get(n, "command");
        command = command != NULL && command->first != NULL ? command->first : command;
        const char *text = command != NULL && command->text != NULL ? command->text : "";
        const char *program = basename(DEPLOY_TEXT(d, "%.*s", (int)strcspn(text, " \t\n"), text));
        const char *item = DEPLOY_TEXT(d, "%s%s", prefix, program);
        if (machine_listed(known, program) && !machine_listed(list, item)) {
            list = DEPLOY_TEXT(d, "%s,%s", list, item);
        }
    }
    return list;
}

int setup_read_project(struct setup *s, const char *environment, struct chassis_error *err)
{
    struct dctl *d = s->d;
    struct chassis_yaml *yaml;
    s->environment.name = environment;
    CHASSIS_TRY(dctl_project_load(&d->arena, s->file, &s->project, err));
    CHASSIS_TRY(chassis_yaml_load(s->file, &yaml, err));
    node *services = chassis_yaml_get(chassis_yaml_root(yaml), "services");
    bool exists = environment_in(s, yaml) != NULL;
    node *deployed = exists ? chassis_yaml_get(environment_in(s, yaml), "services") : services;
    setup_set(s, "packages",
              with_programs(d, "dctl,draft-blueprint,draft-fuse", services,
                            "catalyst,draco,drasi,console", "draft-"));
    setup_set(s, "interpreters", with_programs(d, "", deployed, "python3,node,npm", ""));
    const struct deploy_reading reading = {d, s->file, &s->environment, err};
    int rc =
        deploy_read_bool(&reading, chassis_yaml_root(yaml), "isolate", &s->environment.isolate);
    chassis_yaml_free(yaml);
    CHASSIS_TRY(rc);
    return exists ? deploy_environment_load(d, s->file, environment, &s->environment, err) : 0;
}

const char *setup_authority_file(struct setup *s)
{
    return DEPLOY_TEXT(s->d, "%s/%s-ca.pem", s->project.context.root, s->environment.name);
}

/* --- the new lines --- */

static const char *quoted(struct dctl *d, const char *text)
{
    struct chassis_buf out = {0};
    chassis_yaml_emit_text(text, &out);
    return (const char *)chassis_arena_take(&d->arena, &out).data;
}

static bool is_free_port(struct setup *s, unsigned port)
{
    const unsigned used[] = {port, port + DEPLOY_HTTP_OFFSET, port + DEPLOY_ADMIN_OFFSET};
    for (size_t machine = 0; machine < s->n_machines; machine++) {
        const char *listening = setup_fact(s, &s->machines[machine], "listening");
        for (size_t i = 0; i < ARRAY_LEN(used); i++) {
            if (machine_listed(listening, DEPLOY_TEXT(s->d, "%u", used[i]))) {
                return false;
            }
        }
    }
    return (port - FIRST_PORT) % 200 < 100; /* every other hundred is for the admin pages */
}

static unsigned port_after(struct setup *s, unsigned port)
{
    do {
        port += 2;
    } while (!is_free_port(s, port));
    return port;
}

/* Nothing if `value` is NULL. */
static const char *key_line(struct dctl *d, const char *key, const char *value)
{
    return value != NULL ? DEPLOY_TEXT(d, "      %s: %s\n", key, quoted(d, value)) : "";
}

/* The keys of a program that dctl run registers. */
static const char *program_lines(struct dctl *d, const struct dctl_service *service, node *entry)
{
    node *registration = chassis_yaml_get(entry, "register");
    const char *check = chassis_yaml_text(registration, "check", "");
    const char *route = chassis_yaml_text(registration, "route-prefix", NULL);
    if (chassis_yaml_get(registration, "route-host") != NULL ||
        chassis_yaml_get(registration, "route-rewrite") != NULL) {
        dctl_printf(d->err, "dctl: warning: add the route of %s with dctl routes add\n",
                    service->name);
        route = NULL;
    }
    struct dctl_node *words = dctl_list(&d->arena);
    for (const char *const *word = service->argv; *word != NULL; word++) {
        dctl_add_text(&d->arena, words, NULL, *word);
    }
    return DEPLOY_TEXT(
        d, "%s%s      command: %s # must listen on $HOST:$PORT\n%s%s      overlap: auto\n",
        key_line(d, "directory", chassis_yaml_text(entry, "directory", NULL)),
        key_line(d, "build", service->build.command), dctl_json_text(&d->arena, words),
        key_line(d, "health", strncmp(check, "http:/", 6) == 0 ? check + 5 : service->health_path),
        key_line(d, "route", route));
}

/* A service that may keep data on its machine gets only one. Several would each have other data. */
static const char *service_lines(struct setup *s, node *services)
{
    struct dctl *d = s->d;
    const char *text = "";
    unsigned port = FIRST_PORT - 2;
    const struct dctl_service *service = s->project.services;
    for (node *n = services != NULL ? services->first : NULL; n != NULL; n = n->next, service++) {
        const char *name = basename(service->argv[0]);
        bool is_program = service->registration != NULL && chassis_yaml_get(n, "directory") != NULL;
        if (machine_is_packaged(name) || service->once) {
            continue;
        }
        name = is_program ? service->name : name;
        if (!(is_program || service->auto_ports) || !deploy_is_name(name)) {
            dctl_printf(d->err,
                        "dctl: warning: %s is left out: it has neither `ports: auto`, nor "
                        "`register` and `directory`\n",
                        service->name);
            continue;
        }
        unsigned first = port_after(s, port);
        port = port_after(s, first);
        text = DEPLOY_TEXT(d, "%s    %s:\n%s      ports: [%u, %u]\n", text, quoted(d, name),
                           is_program ? program_lines(d, service, n) : "", first, port);
        if (chassis_yaml_get(chassis_yaml_get(n, "environment"), DCTL_DEV_KEY) != NULL) {
            text = DEPLOY_TEXT(d, "%s      generated_secrets: [api-key]\n", text);
        }
        if (is_program ||
            access(DEPLOY_TEXT(d, "%s/%s/migrations", s->project.context.root, name), F_OK) == 0) {
            text = DEPLOY_TEXT(d, "%s      machines: [%s] # or all, if it keeps no data there\n",
                               text, quoted(d, s->first->at.name));
        }
    }
    return text;
}

static const char *host_lines(struct setup *s, int indent)
{
    const char *text = "";
    for (const struct setup_machine *m = s->machines; m != s->machines + s->n_machines; m++) {
        if (!m->listed) {
            text = DEPLOY_TEXT(s->d, "%s%*s%s: %s\n", text, indent, "", quoted(s->d, m->at.name),
                               quoted(s->d, m->at.destination));
        }
    }
    return text;
}

/* --- their place in the file --- */

static const char *line_at(const char *text, unsigned number)
{
    for (; number > 1 && *text != '\0'; text++) {
        number -= *text == '\n';
    }
    return text;
}

static const char *insert(struct dctl *d, const char *text, const char *at, int indent,
                          const char *lines)
{
    const char *head = chassis_arena_strndup(&d->arena, text, (size_t)(at - text));
    for (char *rest = DEPLOY_TEXT(d, "%s", lines); rest[0] != '\0';) {
        const char *line = strsep(&rest, "\n");
        head = dctl_text_append(&d->arena, head, DEPLOY_TEXT(d, "%*s%s\n", indent, "", line));
    }
    return DEPLOY_TEXT(d, "%s%s", head, at);
}

/* As the first entries of a map in block style, or of a key without a value. */
static const char *prepend(struct dctl *d, const char *text, node *map, const char *lines)
{
    const char *at = line_at(text, map->line);
    return map->first != NULL ? insert(d, text, at, (int)strspn(at, " "), lines)
                              : insert(d, text, line_at(at, 2), 2, lines);
}

/* Sets `ret_lines` to what is added. */
static const char *edit(struct setup *s, const char *text, const struct chassis_yaml *yaml,
                        const char **ret_lines)
{
    struct dctl *d = s->d;
    node *root = chassis_yaml_root(yaml), *all = chassis_yaml_get(root, "environments");
    node *environment = environment_in(s, yaml), *hosts = chassis_yaml_get(environment, "hosts");
    if (environment != NULL) {
        *ret_lines = DEPLOY_TEXT(d, "hosts:\n%s", host_lines(s, 2));
        if (hosts == NULL || hosts->last == NULL) {
            return prepend(d, text, environment, *ret_lines);
        }
        const char *last = line_at(text, hosts->last->line);
        return insert(d, text, line_at(last, 2), (int)strspn(last, " "), host_lines(s, 0));
    }
    const char *services = service_lines(s, chassis_yaml_get(root, "services"));
    *ret_lines =
        DEPLOY_TEXT(d, "%s:\n  hosts:\n%s  services:%s\n%s", quoted(d, s->environment.name),
                    host_lines(s, 4), services[0] == '\0' ? " {}" : "", services);
    if (all != NULL) {
        return prepend(d, text, all, *ret_lines);
    }
    text = dctl_text_append(&d->arena, text, "\nenvironments:\n");
    return insert(d, text, text + strlen(text), 2, *ret_lines);
}

static bool has_all_hosts(const struct setup *s, const char *text)
{
    struct chassis_yaml *yaml;
    struct chassis_error ignored = {0};
    if (chassis_yaml_parse(chassis_view_str(text), s->file, &yaml, &ignored) != 0) {
        return false;
    }
    node *hosts = chassis_yaml_get(environment_in(s, yaml), "hosts");
    bool has_all = hosts != NULL && hosts->n == s->n_machines;
    chassis_yaml_free(yaml);
    return has_all;
}

int setup_edit_project(struct setup *s, const char **ret_text, struct chassis_error *err)
{
    struct chassis_yaml *yaml;
    struct dctl_plan files = {.arena = &s->d->arena, .folder = s->file[0] == '/' ? "" : "."};
    const char *text, *lines = NULL;
    CHASSIS_TRY(dctl_plan_read(&files, s->file, &text, err));
    if (s->environment.n_hosts == s->n_machines) {
        *ret_text = NULL;
        return 0;
    }
    CHASSIS_TRY(chassis_yaml_parse(chassis_view_str(text), s->file, &yaml, err));
    text = edit(s, text, yaml, &lines);
    chassis_yaml_free(yaml);
    if (!has_all_hosts(s, text)) {
        dctl_printf(s->d->err, "%s", lines);
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "the layout of %s has no place for these lines: add them to "
                                 "`environments` yourself, and run this command again",
                                 s->file);
    }
    *ret_text = text;
    return 0;
}
