/* The three sources that override the defaults: file, environment, command line. */
#include <stdio.h>
#include <string.h>

#include "config/entry.h"

/* Variables of the platform that are not configuration keys. */
static const char *const other_variables[] = {
    "DRAFT_CONFIG",   "DRAFT_TMP",        "DRAFT_BIN",     "DRAFT_SOURCE",  "DRAFT_CONTEXT",
    "DRAFT_ENDPOINT", "DRAFT_TOKEN_FILE", "DRAFT_TIMEOUT", "DRAFT_PROCESS", "DRAFT_TOKEN"};

static void unknown(struct chassis_config *config, const char *where, const char *name,
                    bool section)
{
    char nearest[256];
    chassis_config_nearest(config, name, section, nearest, sizeof nearest);
    if (nearest[0] != '\0') {
        chassis_config_problem(config, "%s: unknown key '%.128s'; did you mean '%s'?", where, name,
                               nearest);
    } else {
        chassis_config_problem(config, "%s: unknown key '%.128s'; --help-all lists all", where,
                               name);
    }
}

/* An unknown flag may be a misspelling of a built-in flag. */
static void unknown_flag(struct chassis_config *config, const char *name)
{
    static const char *const asked[] = {"help",         "help-all",     "version",
                                        "check-config", "print-config", "config-reference",
                                        "man",          "config"};
    for (size_t i = 0; i < sizeof asked / sizeof asked[0]; i++) {
        if (chassis_config_distance(name, asked[i]) <= 2) {
            chassis_config_problem(config,
                                   "command line: unknown flag '--%.128s'; did you mean "
                                   "'--%s'?",
                                   name, asked[i]);
            return;
        }
    }
    unknown(config, "command line", name, false);
}

/* Joins a sequence into the text form of a list. False if an item cannot be part of a list. */
static bool join(struct chassis_config *config, const struct chassis_yaml_node *sequence,
                 const char *where, const char *name, const char **ret_text)
{
    struct chassis_buf text = {0};
    chassis_buf_append_str(&text, "");
    bool good = true;
    for (const struct chassis_yaml_node *item = sequence->first; item != NULL && good;
         item = item->next) {
        if (item->kind != CHASSIS_YAML_SCALAR || item->text == NULL || item->text[0] == '\0') {
            chassis_config_problem(config, "%s: '%s' has an item that is no text", where, name);
            good = false;
        } else if (strchr(item->text, ',') != NULL) {
            chassis_config_problem(config, "%s: '%s' has an item with a comma", where, name);
            good = false;
        } else {
            chassis_buf_printf(&text, "%s%s", item != sequence->first ? "," : "", item->text);
        }
    }
    *ret_text = chassis_arena_strndup(&config->arena, text.data, text.len);
    chassis_buf_fini(&text);
    return good;
}

static void warn_of_variable(struct chassis_config *config, const struct config_entry *entry,
                             const char *text, const char *where)
{
    char name[512];
    struct chassis_view variable = chassis_yaml_variable(text);
    if (variable.len == 0) {
        return;
    }
    if ((entry->key->flags & CHASSIS_CONFIG_SECRET) != 0) {
        variable = chassis_view_str("…");
    }
    chassis_config_env_name(entry->name, name, sizeof name);
    chassis_buf_printf(&config->warnings,
                       "%s: %s: ${%.*s} is not replaced and stays text; the variable %s sets this "
                       "key\n",
                       where, entry->name, CHASSIS_VIEW_ARG(variable), name);
}

static void take_leaf(struct chassis_config *config, const char *file, struct config_entry *entry,
                      const struct chassis_yaml_node *node)
{
    const char *where = chassis_arena_printf(&config->arena, "%s:%u", file, node->line);
    if (entry->file_line != 0) {
        chassis_config_problem(config, "%s: '%s' is set twice, first on line %u", where,
                               entry->name, entry->file_line);
        return;
    }
    entry->file_line = node->line;
    const char *text = node->text;
    bool list = entry->key->type == CHASSIS_CONFIG_LIST;
    if (node->kind == CHASSIS_YAML_MAP || (node->kind == CHASSIS_YAML_SEQUENCE && !list)) {
        chassis_config_problem(config, "%s: '%s' must be one value, not a %s", where, entry->name,
                               node->kind == CHASSIS_YAML_MAP ? "map" : "list");
        return;
    }
    if (node->kind == CHASSIS_YAML_SEQUENCE && !join(config, node, where, entry->name, &text)) {
        return;
    }
    if (text != NULL) { /* null means unset */
        chassis_config_assign(config, entry, text, where);
        warn_of_variable(config, entry, text, where);
    }
}

/* `prefix` is the path so far, with its last dot. Depth is bounded by the YAML reader. */
static void take_map(struct chassis_config *config, const char *file, const char *prefix,
                     const struct chassis_yaml_node *map)
{
    for (const struct chassis_yaml_node *node = map->first; node != NULL; node = node->next) {
        char name[512], where[512];
        snprintf(where, sizeof where, "%.400s:%u", file, node->line);
        size_t len = (size_t)snprintf(name, sizeof name, "%s%s", prefix, node->key);
        config->reading = config_find_optional(config, name);
        if (len >= sizeof name - 1) {
            chassis_config_problem(config, "%s: a key longer than 510 bytes", where);
            continue;
        }
        struct config_entry *entry = chassis_config_find(config, name);
        if (entry != NULL) {
            take_leaf(config, file, entry, node);
        } else if (!chassis_config_is_section(config, name)) {
            if (prefix[0] == '\0' && chassis_yaml_is_for_anchors(name)) {
                continue;
            }
            unknown(config, where, name, node->kind == CHASSIS_YAML_MAP);
        } else if (node->kind == CHASSIS_YAML_MAP) {
            name[strlen(name) + 1] = '\0';
            name[strlen(name)] = '.';
            take_map(config, file, name, node);
        } else if (node->kind != CHASSIS_YAML_SCALAR || node->text != NULL) {
            chassis_config_problem(config, "%s: '%s' is a section, its keys go below it", where,
                                   name);
        }
    }
}

/* The text of a key, nested or dotted; NULL without. */
static const char *text_of(const struct chassis_yaml_node *map, const char *name)
{
    const struct chassis_yaml_node *node = chassis_yaml_get_key(map, name);
    const char *text = node != NULL ? node->text : NULL;
    for (const char *dot = name; text == NULL && (dot = strchr(dot + 1, '.')) != NULL;) {
        char section[64];
        snprintf(section, sizeof section, "%.*s", (int)(dot - name), name);
        text = text_of(chassis_yaml_get(map, section), dot + 1);
    }
    return text;
}

static bool has_section(const struct chassis_yaml_node *root, const char *name)
{
    for (const struct chassis_yaml_node *node = root->first; node != NULL; node = node->next) {
        if (chassis_view_eq(chassis_view(node->key, strcspn(node->key, ".")),
                            chassis_view_str(name))) {
            return true;
        }
    }
    return false;
}

/* True if the file belongs to this program despite a different service.name. */
static bool is_own(struct chassis_config *config, const struct chassis_yaml_node *root,
                   const struct chassis_config_source *owner)
{
    const struct config_entry *own = chassis_config_find(config, "service.network.bind_port");
    const char *port = own != NULL && own->text != NULL ? text_of(root, own->name) : NULL;
    return has_section(root, owner->name) || (port != NULL && strcmp(port, own->text) == 0) ||
           (owner->section != NULL && has_section(root, owner->section));
}

void chassis_config_take_file(struct chassis_config *config, const char *path,
                              const struct chassis_config_source *owner)
{
    const char *program = owner != NULL ? owner->name : NULL;
    struct chassis_error err = {0};
    struct chassis_yaml *yaml = NULL;
    if (chassis_yaml_load(path, &yaml, &err) != 0) {
        chassis_config_problem(config, "%s", chassis_error_text(&err));
        return;
    }
    const struct chassis_yaml_node *root = chassis_yaml_root(yaml);
    const char *service = program != NULL ? text_of(root, "service.name") : NULL;
    config->file.path = chassis_arena_strdup(&config->arena, path);
    if (service != NULL && strcasestr(service, program) == NULL && !is_own(config, root, owner)) {
        chassis_config_problem(config,
                               "%s: made for '%.128s', not for %s: --config %s takes it, "
                               "--config /dev/null starts without it",
                               path, service, program, path);
    } else if (root != NULL && root->kind == CHASSIS_YAML_MAP) {
        take_map(config, path, "", root);
    } else if (root != NULL && (root->kind != CHASSIS_YAML_SCALAR || root->text != NULL)) {
        chassis_config_problem(config, "%s:%u: a configuration is a map of keys", path, root->line);
    }
    chassis_yaml_free(yaml);
}

/* The entry whose environment name is `variable`. May create one for a key with `*`. */
static struct config_entry *find_variable(struct chassis_config *config, const char *variable)
{
    char name[512];
    for (size_t i = 0; i < config->n; i++) {
        if (strchr(config->entries[i].name, '*') == NULL) {
            chassis_config_env_name(config->entries[i].name, name, sizeof name);
            if (strcmp(name, variable) == 0) {
                return &config->entries[i];
            }
        }
    }
    for (size_t i = 0; i < config->n; i++) {
        struct chassis_view wild;
        chassis_config_env_name(config->entries[i].name, name, sizeof name);
        if (chassis_config_wild_match(name, variable, &wild)) {
            const char *pattern = config->entries[i].name;
            size_t before = (size_t)(strchr(pattern, '*') - pattern);
            snprintf(name, sizeof name, "%.*s%.*s%s", (int)before, pattern, CHASSIS_VIEW_ARG(wild),
                     pattern + before + 1);
            for (char *p = name + before; p < name + before + wild.len; p++) {
                *p = *p >= 'A' && *p <= 'Z' ? (char)(*p - 'A' + 'a') : *p;
            }
            return chassis_config_find(config, name);
        }
    }
    return NULL;
}

/* All programs of a machine share the DRAFT_ variables, so an unknown one is normally fine. It is
 * an error if it begins with a known section or nearly matches a key. */
static void unknown_variable(struct chassis_config *config, const char *variable)
{
    const char *nearest = NULL;
    unsigned best = 1000;
    bool ours = false;
    char name[512];
    for (size_t i = 0; i < config->n; i++) {
        chassis_config_env_name(config->entries[i].key->name, name, sizeof name);
        unsigned distance = chassis_config_distance(name, variable);
        if (distance < best) {
            best = distance;
            nearest = config->entries[i].key->name;
        }
        size_t section = strlen("DRAFT_") + strcspn(config->entries[i].key->name, ".-");
        ours = ours || (name[section] != '\0' && strncmp(name, variable, section + 1) == 0);
    }
    if (nearest == NULL || (!ours && best > 2)) {
        return;
    }
    chassis_config_env_name(nearest, name, sizeof name);
    chassis_config_problem(config, "environment: unknown variable '%.128s'; the nearest is '%s'",
                           variable, name);
}

static bool begins(const char *text, const char *with)
{
    return strncmp(text, with, strlen(with)) == 0;
}

/* Kubernetes sets variables for every Service of the namespace. For "draft-x" these are
 * DRAFT_X_PORT=tcp://10.96.0.7:2221, DRAFT_X_PORT_2221_TCP…, DRAFT_X_SERVICE_HOST and
 * DRAFT_X_SERVICE_PORT…. No key accepts the value of the first, so it identifies the others. */
static bool is_of_kubernetes(char **environment, const char *variable)
{
    for (; *environment != NULL; environment++) {
        const char *port = strstr(*environment, "_PORT=");
        size_t len = port != NULL ? (size_t)(port - *environment) : 0;
        if (len == 0 || strncmp(*environment, variable, len) != 0 ||
            !(begins(port + 6, "tcp://") || begins(port + 6, "udp://") ||
              begins(port + 6, "sctp://"))) {
            continue;
        }
        const char *rest = variable + len;
        if (strcmp(rest, "_SERVICE_HOST") == 0 || strcmp(rest, "_SERVICE_PORT") == 0 ||
            begins(rest, "_SERVICE_PORT_") || strcmp(rest, "_PORT") == 0 ||
            begins(rest, "_PORT_")) {
            return true;
        }
    }
    return false;
}

void chassis_config_take_environment(struct chassis_config *config, char **environment)
{
    for (char **variable = environment; *variable != NULL; variable++) {
        const char *equals = strchr(*variable, '=');
        if (equals == NULL || equals[1] == '\0' || !begins(*variable, "DRAFT_")) {
            continue; /* an empty one is "not set" */
        }
        const char *name =
            chassis_arena_strndup(&config->arena, *variable, (size_t)(equals - *variable));
        bool other = begins(name, "DRAFT_SECRET_") || is_of_kubernetes(environment, name);
        for (size_t i = 0; i < sizeof other_variables / sizeof other_variables[0]; i++) {
            other = other || strcmp(name, other_variables[i]) == 0;
        }
        config->reading = config_find_optional(config, name);
        struct config_entry *entry = other ? NULL : find_variable(config, name);
        if (entry != NULL) {
            chassis_config_assign(config, entry, equals + 1, name);
        } else if (!other) {
            unknown_variable(config, name);
        }
    }
}

/* Accepts `--key=value` and `--key value`. A boolean needs no value. */
void chassis_config_take_flags(struct chassis_config *config, int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        if (strncmp(argv[i], "--", 2) != 0 || argv[i][2] == '\0') {
            config->reading = NULL;
            chassis_config_problem(config, "command line: unexpected argument '%.128s'",
                                   chassis_config_shown(config, argv[i]));
            continue;
        }
        const char *equals = strchr(argv[i], '=');
        size_t len = equals != NULL ? (size_t)(equals - argv[i]) : strlen(argv[i]);
        const char *flag = chassis_arena_strndup(&config->arena, argv[i], len);
        const char *value = equals != NULL ? equals + 1 : NULL;
        config->reading = config_find_optional(config, flag + 2);
        bool is_config = strcmp(flag, "--config") == 0;
        struct config_entry *entry = is_config ? NULL : chassis_config_find(config, flag + 2);
        if (entry == NULL && !is_config) {
            unknown_flag(config, flag + 2);
            if (value == NULL && i + 1 < argc && strncmp(argv[i + 1], "--", 2) != 0) {
                i++; /* skip its likely value, to report the mistake only once */
            }
            continue;
        }
        bool next = value == NULL && i + 1 < argc && strncmp(argv[i + 1], "--", 2) != 0;
        if (entry != NULL && entry->key->type == CHASSIS_CONFIG_BOOL && value == NULL) {
            struct config_value is_bool;
            char why[256];
            next = next && chassis_config_value_parse(&config->arena, entry->key, argv[i + 1],
                                                      &is_bool, why);
            value = next ? NULL : "true";
        }
        if (value == NULL && !next) {
            chassis_config_problem(config, "command line: '%s' needs a value", flag);
            continue;
        }
        value = value != NULL ? value : argv[++i];
        if (entry != NULL) {
            chassis_config_assign(config, entry, value, flag);
        }
    }
}
