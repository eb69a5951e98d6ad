/* The table as text: the effective configuration, --help, the reference. */
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "config/entry.h"
#include "config/man.h"
#include "config/redact.h"

/* The value as written, or the zero of its type if unset. A secret is shown as ***. */
static const char *shown(const struct config_entry *entry)
{
    if (entry->text != NULL) {
        return entry->shown;
    }
    switch (entry->key->type) {
    case CHASSIS_CONFIG_BOOL:
        return "false";
    case CHASSIS_CONFIG_INT:
    case CHASSIS_CONFIG_SIZE:
    case CHASSIS_CONFIG_DURATION:
        return "0";
    case CHASSIS_CONFIG_ENUM:
        return entry->key->choices[0];
    case CHASSIS_CONFIG_STRING:
    case CHASSIS_CONFIG_LIST:
        return "";
    }
    CHASSIS_PANIC("configuration key '%s' of unknown type", entry->name);
}

static void print_value(const struct config_entry *entry, struct chassis_buf *out)
{
    const char *text = shown(entry);
    switch (entry->key->type) {
    case CHASSIS_CONFIG_STRING:
        if (entry->text == NULL) {
            chassis_buf_append_str(out, "null");
        } else {
            chassis_yaml_emit_text(text, out);
        }
        return;
    case CHASSIS_CONFIG_LIST:
        chassis_buf_append_str(out, "[");
        if (strcmp(text, "***") == 0) {
            chassis_yaml_emit_text(text, out);
        } else {
            for (size_t i = 0; i < entry->value.is.list.n; i++) {
                struct chassis_buf item = {0}, url = {0};
                config_redact_value(chassis_view_str(entry->value.is.list.items[i]), &url);
                chassis_yaml_emit_text((const char *)url.data, &item);
                /* In a flow sequence ':' and brackets mean more than elsewhere: quote these. */
                bool plain = item.data[0] != '"' && strpbrk((char *)item.data, ":()<>=@ ") != NULL;
                chassis_buf_printf(out, "%s%s%s%s", i != 0 ? ", " : "", plain ? "\"" : "",
                                   (char *)item.data, plain ? "\"" : "");
                chassis_buf_fini(&item);
                chassis_buf_fini(&url);
            }
        }
        chassis_buf_append_str(out, "]");
        return;
    case CHASSIS_CONFIG_BOOL:
    case CHASSIS_CONFIG_INT:
    case CHASSIS_CONFIG_SIZE:
    case CHASSIS_CONFIG_DURATION: /* checked: digits and letters */
        chassis_buf_append_str(out, text);
        return;
    case CHASSIS_CONFIG_ENUM:
        chassis_yaml_emit_text(text, out);
        return;
    }
}

void chassis_config_print(const struct chassis_config *config, struct chassis_buf *out)
{
    for (size_t i = 0; i < config->n; i++) {
        const struct config_entry *entry = &config->entries[i];
        if (strchr(entry->name, '*') != NULL) {
            continue;
        }
        chassis_buf_printf(out, "%s: ", entry->name);
        print_value(entry, out);
        chassis_buf_append_str(out, "  # ");
        for (const char *p = entry->origin; *p != '\0'; p++) { /* a comment ends with its line */
            chassis_buf_append_byte(out, (uint8_t)*p < 0x20 ? '?' : (uint8_t)*p);
        }
        chassis_buf_append_byte(out, '\n');
    }
}

void chassis_config_each(const struct chassis_config *config,
                         void (*each)(const char *name, const char *value, const char *origin,
                                      const char *help, void *data),
                         void *data)
{
    for (size_t i = 0; i < config->n; i++) {
        const struct config_entry *entry = &config->entries[i];
        if (strchr(entry->name, '*') == NULL) {
            each(entry->name, shown(entry), entry->origin, entry->key->help, data);
        }
    }
}

static const char *type_text(const struct chassis_config_key *key)
{
    switch (key->type) {
    case CHASSIS_CONFIG_STRING:
        return "text";
    case CHASSIS_CONFIG_BOOL:
        return "true|false";
    case CHASSIS_CONFIG_INT:
        return "number";
    case CHASSIS_CONFIG_SIZE:
        return "size";
    case CHASSIS_CONFIG_DURATION:
        return "duration";
    case CHASSIS_CONFIG_ENUM:
        return "choice";
    case CHASSIS_CONFIG_LIST:
        return "a,b,…";
    }
    CHASSIS_PANIC("configuration key '%s' of unknown type", key->name);
}

static void put_choices(const struct chassis_config_key *key, const char *between,
                        struct chassis_buf *out)
{
    for (int i = 0; key->choices[i] != NULL; i++) {
        chassis_buf_printf(out, "%s%s", i != 0 ? between : "", key->choices[i]);
    }
}

/* The prefix that groups keys in the help: "service.network" for "service.network.tls.key". */
static size_t group_len(const char *name)
{
    const char *first = strchr(name, '.'), *second = first != NULL ? strchr(first + 1, '.') : NULL;
    const char *end = second != NULL && first[1] != '*' ? second : first;
    return end != NULL ? (size_t)(end - name) : 0;
}

static bool same_group(const char *a, const char *b)
{
    return group_len(a) == group_len(b) && strncmp(a, b, group_len(a)) == 0;
}

static const struct chassis_config_key *
first_of_group(const struct chassis_config_key *const *tables, const char *name)
{
    for (; *tables != NULL; tables++) {
        for (const struct chassis_config_key *key = *tables; key->name != NULL; key++) {
            if (same_group(key->name, name)) {
                return key;
            }
        }
    }
    return NULL;
}

static void put_flag(const struct chassis_config_key *key, struct chassis_buf *out)
{
    chassis_buf_printf(out, "--%s <", key->name);
    if (key->type == CHASSIS_CONFIG_ENUM) {
        put_choices(key, "|", out);
    } else {
        chassis_buf_append_str(out, type_text(key));
    }
    chassis_buf_append_str(out, ">");
}

/* The variable, the default and the range. */
static void put_details(const struct chassis_config_key *key, struct chassis_buf *out)
{
    char range[128], variable[512];
    chassis_config_value_range(key, range);
    chassis_config_env_name(key->name, variable, sizeof variable);
    chassis_buf_append_str(out, variable);
    if (key->initial != NULL && key->initial[0] != '\0') {
        chassis_buf_printf(out, "; default %s", key->initial);
    }
    if (range[0] != '\0') {
        chassis_buf_printf(out, "; %s", range);
    }
    if ((key->flags & CHASSIS_CONFIG_REQUIRED) != 0) {
        chassis_buf_append_str(out, "; required");
    }
}

/* The keys of one group may come from several tables. */
static void put_group(const struct chassis_config_key *const *tables, const char *name,
                      struct chassis_buf *out)
{
    chassis_buf_printf(out, "\n%.*s\n", (int)group_len(name), name);
    for (; *tables != NULL; tables++) {
        for (const struct chassis_config_key *key = *tables; key->name != NULL; key++) {
            if (same_group(key->name, name)) {
                chassis_buf_append_str(out, "  ");
                put_flag(key, out);
                chassis_buf_printf(out, "\n        %s\n        ", key->help);
                put_details(key, out);
                chassis_buf_append_byte(out, '\n');
            }
        }
    }
}

void chassis_config_help(const struct chassis_config_key *const *tables, struct chassis_buf *out)
{
    chassis_buf_append_str(out, "  --config <file>\n        The configuration file; else "
                                "DRAFT_CONFIG, else ./config.yaml.\n");
    for (const struct chassis_config_key *const *table = tables; *table != NULL; table++) {
        for (const struct chassis_config_key *key = *table; key->name != NULL; key++) {
            if (first_of_group(tables, key->name) == key) {
                put_group(tables, key->name, out);
            }
        }
    }
}

void chassis_config_man(const struct chassis_config_key *const *tables, struct chassis_buf *out)
{
    for (; *tables != NULL; tables++) {
        for (const struct chassis_config_key *key = *tables; key->name != NULL; key++) {
            struct chassis_buf flag = {0}, details = {0};
            put_flag(key, &flag);
            put_details(key, &details);
            chassis_man_item(out, (const char *)flag.data, key->help);
            chassis_man_text(out, ".br", (const char *)details.data);
            chassis_buf_fini(&flag);
            chassis_buf_fini(&details);
        }
    }
}

/* A cell of a Markdown table: '|' and line ends would break it. */
static void put_cell(const char *text, struct chassis_buf *out)
{
    for (; *text != '\0'; text++) {
        if (*text == '|') {
            chassis_buf_append_byte(out, '\\');
        }
        chassis_buf_append_byte(out, *text == '\n' ? ' ' : (uint8_t)*text);
    }
}

void chassis_config_markdown(const struct chassis_config_key *const *tables,
                             struct chassis_buf *out)
{
    chassis_buf_append_str(out, "| key | environment | type | default | meaning |\n"
                                "|---|---|---|---|---|\n");
    for (; *tables != NULL; tables++) {
        for (const struct chassis_config_key *key = *tables; key->name != NULL; key++) {
            char range[128], variable[512];
            chassis_config_value_range(key, range);
            chassis_config_env_name(key->name, variable, sizeof variable);
            chassis_buf_printf(out, "| `%s` | `%s` | ", key->name, variable);
            if (key->type == CHASSIS_CONFIG_ENUM) {
                put_choices(key, ", ", out);
            } else {
                put_cell(type_text(key), out);
            }
            chassis_buf_printf(out, "%s%s | ", range[0] != '\0' ? ", " : "", range);
            if ((key->flags & CHASSIS_CONFIG_REQUIRED) != 0) {
                chassis_buf_append_str(out, "required");
            } else if (key->initial != NULL && key->initial[0] != '\0') {
                chassis_buf_append_byte(out, '`');
                put_cell(key->initial, out);
                chassis_buf_append_byte(out, '`');
            }
            chassis_buf_append_str(out, " | ");
            put_cell(key->help, out);
            chassis_buf_append_str(out, " |\n");
        }
    }
}
