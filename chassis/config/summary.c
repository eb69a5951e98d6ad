#include "config/summary.h"

#include <string.h>

enum { NAME_COLUMNS = 32 };

/* With the first sentence of its help. */
static void put_key(const struct chassis_config_key *key, struct chassis_buf *out)
{
    const char *help = key->help != NULL ? key->help : "", *end = strstr(help, ". ");
    size_t len = end != NULL ? (size_t)(end + 1 - help) : strlen(help);
    chassis_buf_printf(out, "  --%-*s %.*s", NAME_COLUMNS, key->name, (int)len, help);
    if ((key->flags & CHASSIS_CONFIG_REQUIRED) != 0) {
        chassis_buf_append_str(out, " [required]");
    } else if (key->initial != NULL && key->initial[0] != '\0') {
        chassis_buf_printf(out, " [%s]", key->initial);
    }
    chassis_buf_append_byte(out, '\n');
}

void config_summary_common(const struct chassis_config_key *table, unsigned flags,
                           struct chassis_buf *out)
{
    for (const struct chassis_config_key *key = table; key->name != NULL; key++) {
        if ((key->flags & flags) != 0) {
            put_key(key, out);
        }
    }
}

/* Of "catalyst.site." in "catalyst.site.file", and of "catalyst." in "catalyst.replicated". */
static int section_len(const char *name)
{
    const char *first = strchr(name, '.');
    if (first == NULL) {
        return 0;
    }
    const char *second = strchr(first + 1, '.');
    return (int)((second != NULL ? second : first) + 1 - name);
}

/* Lists the keys that are in the section of keys[0], and clears their names. */
static void put_section(struct chassis_config_key *keys, size_t n, struct chassis_buf *out)
{
    const char *first = keys[0].name;
    int len = section_len(first);
    chassis_buf_printf(out, "  --%.*s%-*s %s", len, first,
                       len < NAME_COLUMNS ? NAME_COLUMNS - len : 0, "*",
                       strcmp(first + len, "*") == 0 ? "names of your choice" : first + len);
    for (size_t i = 1; i < n; i++) {
        const char *name = keys[i].name;
        if (name != NULL && section_len(name) == len && strncmp(name, first, (size_t)len) == 0) {
            chassis_buf_printf(out, ", %s", name + len);
            keys[i].name = NULL;
        }
    }
    chassis_buf_append_byte(out, '\n');
}

void config_summary_own(const struct chassis_config_key *const *tables, size_t lines_max,
                        struct chassis_buf *out)
{
    struct chassis_buf own = {0};
    for (; *tables != NULL; tables++) {
        for (const struct chassis_config_key *key = *tables; key->name != NULL; key++) {
            if (strncmp(key->name, "service.", 8) != 0 && strncmp(key->name, "raft.", 5) != 0) {
                chassis_buf_append(&own, key, sizeof *key);
            }
        }
    }
    struct chassis_config_key *keys = (void *)own.data;
    size_t n = own.len / sizeof *keys;
    for (size_t i = 0; i < n; i++) {
        if (n <= lines_max) {
            put_key(&keys[i], out);
        } else if (keys[i].name != NULL) {
            put_section(&keys[i], n - i, out);
        }
    }
    chassis_buf_fini(&own);
}
