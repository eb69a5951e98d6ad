/* Typed readers of the keys of a draft.yaml: see keys.h. */
#include "keys.h"

#include "base/spelling.h"

typedef const struct chassis_yaml_node node;

int deploy_key_error(const struct deploy_reading *r, node *n, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    chassis_error_setv(r->err, CHASSIS_CONFIG, format, args);
    va_end(args);
    chassis_error_wrap(r->err, "%s:%u", r->file, n->line);
    return CHASSIS_CONFIG;
}

int deploy_check_map(const struct deploy_reading *r, node *map, const char *const *known)
{
    if (map->kind != CHASSIS_YAML_MAP) {
        return deploy_key_error(r, map, "'%s' must be a map of keys", map->key);
    }
    for (node *n = map->first; known != NULL && n != NULL; n = n->next) {
        const char *const *k = known;
        while (*k != NULL && !spelling_same(*k, n->key)) {
            k++;
        }
        if (*k == NULL || chassis_yaml_get_key(map, *k) != n) {
            return deploy_key_error(r, n, "%s key '%s'", *k == NULL ? "unknown" : "duplicate",
                                    n->key);
        }
    }
    return 0;
}

char *deploy_key_text(const struct deploy_reading *r, node *n)
{
    return DEPLOY_TEXT(r->d, "%s",
                       n->kind == CHASSIS_YAML_SCALAR && n->text != NULL ? n->text : "");
}

int deploy_read_text(const struct deploy_reading *r, node *map, const char *key, const char **value)
{
    node *n = chassis_yaml_get_key(map, key);
    if (n == NULL) {
        return 0;
    }
    *value = deploy_key_text(r, n);
    return (*value)[0] != '\0' ? 0 : deploy_key_error(r, n, "%s must be a text", key);
}

int deploy_read_bool(const struct deploy_reading *r, node *map, const char *key,
                     protobuf_c_boolean *value)
{
    node *n = chassis_yaml_get_key(map, key);
    bool read = *value;
    if (n != NULL && !chassis_yaml_bool(deploy_key_text(r, n), &read)) {
        return deploy_key_error(r, n, "%s must be true or false", key);
    }
    *value = read;
    return 0;
}

int deploy_read_duration(const struct deploy_reading *r, node *map, const char *key,
                         uint64_t *value_ms)
{
    node *n = chassis_yaml_get_key(map, key);
    return n == NULL || dctl_parse_duration_ms(deploy_key_text(r, n), value_ms) == 0
               ? 0
               : deploy_key_error(r, n, "%s must be a time such as 30s or 2m", key);
}

int deploy_read_names(const struct deploy_reading *r, node *list, char ***ret_names, size_t *ret_n)
{
    if (list->kind != CHASSIS_YAML_SEQUENCE || list->n > DEPLOY_NAMES_MAX) {
        return deploy_key_error(r, list, "%s must be a list of at most %d names", list->key,
                                DEPLOY_NAMES_MAX);
    }
    char **names = chassis_arena_zalloc(&r->d->arena, (list->n + 1) * sizeof *names);
    size_t count = 0;
    for (node *n = list->first; n != NULL; n = n->next) {
        names[count] = deploy_key_text(r, n);
        if (!deploy_is_name(names[count])) {
            return deploy_key_error(r, n, "%s: '%s' is no name", list->key, names[count]);
        }
        for (size_t i = 0; i < count; i++) {
            if (strcmp(names[i], names[count]) == 0) {
                return deploy_key_error(r, n, "%s has '%s' twice", list->key, names[i]);
            }
        }
        count++;
    }
    *ret_names = names;
    *ret_n = count;
    return 0;
}
