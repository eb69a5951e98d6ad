#include "config/keys.h"

#include <string.h>

#include "base/assert.h"
#include "config/entry.h"

static struct config_declared *all;

void config_declare(struct config_declared *keys)
{
    static struct chassis_arena lists; /* of defaults; lives as long as the process */
    if (all == NULL) {
        chassis_arena_init(&lists, NULL, 0, 0);
    }
    for (const struct chassis_config_key *key = keys->table; key->name != NULL; key++) {
        struct config_value value;
        memset(&value, 0, sizeof value); /* {0} need only clear a union's first member */
        char why[256];
        if (key->initial != NULL &&
            !chassis_config_value_parse(&lists, key, key->initial, &value, why)) {
            CHASSIS_PANIC("the default of '%s' is %s", key->name, why);
        }
        chassis_config_value_store(key, &value, keys->values);
    }
    struct config_declared **at = &all;
    while (*at != NULL && strcmp((*at)->table->name, keys->table->name) < 0) {
        at = &(*at)->next;
    }
    keys->next = *at;
    *at = keys;
}

const struct config_declared *config_declared(void)
{
    return all;
}
