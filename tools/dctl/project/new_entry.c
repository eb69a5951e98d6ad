/* Entering a service in files that people have edited: see new.h. */
#include "base/view.h"
#include "config/yaml.h"
#include "new.h"

/* `text` with the lines of `more` at `at`, which is the end of the text or the start of a line. */
static const char *insert(struct chassis_arena *arena, const char *text, const char *at,
                          const char *more)
{
    struct chassis_buf out = {0};
    const char *end = strstr(text, "\r\n") != NULL ? "\r\n" : "\n";
    chassis_buf_printf(&out, "%.*s%s", (int)(at - text), text,
                       at != text && at[-1] != '\n' ? end : "");
    for (; *more != '\0'; more++) {
        chassis_buf_append_str(&out, *more == '\n' ? end : (char[]){*more, '\0'});
    }
    chassis_buf_append_str(&out, at);
    return (const char *)chassis_arena_take(arena, &out).data;
}

const char *dctl_text_append(struct chassis_arena *arena, const char *text, const char *more)
{
    return insert(arena, text, text + strlen(text), more);
}

static const char *next_line(const char *line)
{
    line += strcspn(line, "\n");
    return line + (*line == '\n');
}

/* What follows the colon of the key `services` at the top; NULL without. */
static const char *find_services(const char *text)
{
    for (const char *line = text + (strncmp(text, "\xef\xbb\xbf", 3) == 0 ? 3 : 0); *line != '\0';
         line = next_line(line)) {
        const char *key = line + strspn(line, "\"'");
        if (strncmp(key, "services", strlen("services")) == 0) {
            key += strlen("services");
            key += strspn(key, "\"' \t");
            if (*key == ':') {
                return key + 1;
            }
        }
    }
    return NULL;
}

/* The start of the line after the list's last item. Comments that follow it may be about the next
 * key, unless they are indented. */
static const char *end_of_list(const char *line, int *ret_indent)
{
    const char *end = line;
    for (; *line != '\0'; line = next_line(line)) {
        size_t indent = strspn(line, " \t");
        const char *first = line + indent;
        bool item = first[0] == '-' && strchr(" \t\r\n", first[1]) != NULL;
        if (strchr("\r\n", *first) != NULL || (*first == '#' && indent == 0)) {
            continue;
        }
        if (indent == 0 && !item) {
            break;
        }
        *ret_indent = *ret_indent < 0 && item ? (int)indent : *ret_indent;
        end = next_line(line);
    }
    return end;
}

/* How many services the text has, and whether the last one is `name`. -1 if it is no YAML. */
static long count_services(const char *text, const char *name, bool *ret_is_last)
{
    struct chassis_yaml *yaml;
    struct chassis_error ignored = {0};
    if (chassis_yaml_parse(chassis_view_str(text), "draft.yaml", &yaml, &ignored) != 0) {
        return -1;
    }
    const struct chassis_yaml_node *list = chassis_yaml_get(chassis_yaml_root(yaml), "services");
    long n = list != NULL ? (long)list->n : 0;
    *ret_is_last = n != 0 && strcmp(chassis_yaml_text(list->last, "name", ""), name) == 0;
    chassis_yaml_free(yaml);
    return n;
}

const char *dctl_yaml_add_service(struct chassis_arena *arena, const char *text, const char *name,
                                  bool has_key)
{
    bool is_last = false;
    long before = count_services(text, name, &is_last);
    const char *value = find_services(text);
    if (value == NULL) {
        text = dctl_text_append(arena, text, "services:\n");
    } else if (strncmp(value + strspn(value, " \t"), "[]", 2) == 0) {
        text = chassis_arena_printf(arena, "%.*s%s", (int)(value - text), text,
                                    value + strspn(value, " \t") + 2);
    }
    int indent = -1;
    const char *end = end_of_list(next_line(find_services(text)), &indent);
    indent = indent >= 0 ? indent : 2;
    struct chassis_buf quoted = {0};
    chassis_yaml_emit_text(name, &quoted);
    const char *entry =
        chassis_arena_printf(arena, "%*s- name: %s\n%*s  command: build/%s\n%*s  ports: auto\n",
                             indent, "", (const char *)quoted.data, indent, "", name, indent, "");
    chassis_buf_fini(&quoted);
    if (has_key) {
        entry = chassis_arena_printf(
            arena,
            "%s%*s  environment: {DRAFT_SECRETS_DEV_URL: \"env:DEV_\", " DCTL_DEV_KEY
            ": dev} # not deployed\n",
            entry, indent, "");
    }
    text = insert(arena, text, end, entry);
    return count_services(text, name, &is_last) == before + 1 && is_last ? text : NULL;
}
