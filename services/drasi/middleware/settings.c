#include <strings.h>

#include "drasi/middleware/stage.h"

void drs_settings_allow(struct drs_settings *s, struct drs_value map, const char *keys)
{
    if (s->err.code == 0 && map.type != DRS_MAP) {
        chassis_error_set(&s->err, CHASSIS_INVALID_ARGUMENT, "expected a map with %s", keys);
    }
    for (size_t i = 0; s->err.code == 0 && i < map.map.count; i++) {
        if (drs_word_index(map.map.entries[i].key, keys, ", ", strncmp) < 0) {
            chassis_error_set(&s->err, CHASSIS_INVALID_ARGUMENT, "'%s' is no setting; there are %s",
                              drs_settings_key(map, i), keys);
        }
    }
}

struct drs_value drs_settings_get(struct drs_settings *s, struct drs_value map, const char *key,
                                  enum drs_type type, enum drs_need need)
{
    struct drs_value value = drs_value_get(map, key);
    bool absent = value.type == DRS_NULL || (value.type == DRS_TEXT && value.text.len == 0);
    if (s->err.code == 0 && (absent ? need == DRS_MUST : value.type != type)) {
        chassis_error_set(&s->err, CHASSIS_INVALID_ARGUMENT, "'%s' must be given as a %s", key,
                          drs_type_name(type));
    }
    if (absent || s->err.code != 0) {
        memset(&value, 0, sizeof value);
    }
    return value;
}

int drs_settings_choice(struct drs_settings *s, struct drs_value map, const char *key,
                        const char *choices)
{
    struct chassis_view word = drs_settings_get(s, map, key, DRS_TEXT, DRS_MAY).text;
    int index = drs_word_index(word, choices, ", ", strncasecmp);
    if (index < 0 && word.len != 0) {
        chassis_error_set(&s->err, CHASSIS_INVALID_ARGUMENT, "'%s' must be one of %s", key,
                          choices);
    }
    return index;
}

uint64_t drs_settings_limit(struct drs_settings *s, struct drs_value map, const char *key)
{
    struct drs_value value = drs_value_get(map, key);
    /* Older nodes refuse the key, also if its value is null. */
    for (size_t i = 0; map.type == DRS_MAP && i < map.map.count; i++) {
        if (chassis_view_is(map.map.entries[i].key, key)) {
            s->engine = DRS_ENGINE_CYPHER;
        }
    }
    if (value.type == DRS_NULL) {
        return UINT64_MAX;
    }
    if (s->err.code == 0 && (value.type != DRS_INTEGER || value.integer < 0)) {
        chassis_error_set(&s->err, CHASSIS_INVALID_ARGUMENT,
                          "'%s' must be an integer that is not negative", key);
    }
    return s->err.code == 0 ? (uint64_t)value.integer : 0;
}

const struct drs_path *drs_settings_path(struct drs_settings *s, struct drs_value map,
                                         const char *key, enum drs_need need)
{
    struct chassis_view text = drs_settings_get(s, map, key, DRS_TEXT, need).text;
    const struct drs_path *path = NULL;
    if (text.len != 0 && drs_path_parse(text, s->arena, &path, &s->err) != 0) {
        chassis_error_wrap(&s->err, "%s '%.*s'", key, CHASSIS_VIEW_ARG(text));
    }
    return path;
}
