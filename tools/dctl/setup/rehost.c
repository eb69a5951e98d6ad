/* Rewrites `hosts` and `machines` in draft.yaml for a restore.
 *
 * It edits the text, so that comments stay. It makes the same changes in the parsed document, and
 * refuses a text that means anything else, as when another environment shares a part by an alias. */
#include "base/view.h"
#include "config/yaml.h"
#include "project/new.h"
#include "setup.h"

typedef struct chassis_yaml_node node;

struct rehosting {
    struct setup *setup;
    struct chassis_yaml *wanted;
    const char *text;
    const char *changes; /* as lines for the user */
};

static bool are_equal_texts(const char *a, const char *b)
{
    return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

static bool are_equal(const node *a, const node *b)
{
    if (a == NULL || b == NULL || a->kind != b->kind || a->n != b->n ||
        !are_equal_texts(a->text, b->text)) {
        return false;
    }
    for (a = a->first, b = b->first; a != NULL && b != NULL; a = a->next, b = b->next) {
        if (!are_equal_texts(a->key, b->key) || !are_equal(a, b)) {
            return false;
        }
    }
    return true;
}

static const char *find_line(const char *text, unsigned number)
{
    for (; number > 1 && *text != '\0'; text++) {
        number -= *text == '\n';
    }
    return text;
}

/* Returns the place after the colon of the node's key; NULL if it is not found. */
static const char *find_value(struct dctl *d, const char *text, const node *n)
{
    const char *key = DCTL_TEXT(d, "%s:", n->key);
    for (unsigned number = n->line; number != 0; number--) {
        const char *line = find_line(text, number);
        const char *found = memmem(line, strcspn(line, "#\n"), key, strlen(key));
        if (found != NULL) {
            return found + strlen(key);
        }
    }
    return NULL;
}

/* `service` is NULL for a key of the environment. */
static node *find_key(const struct rehosting *r, const struct chassis_yaml *yaml,
                      const char *service, const char *key)
{
    node *all = chassis_yaml_get(chassis_yaml_root(yaml), "environments");
    node *map = chassis_yaml_get(all, r->setup->environment.name);
    if (service != NULL) {
        map = chassis_yaml_get(chassis_yaml_get(map, "services"), service);
    }
    return chassis_yaml_get(map, key);
}

static const char *quote(struct dctl *d, const char *text)
{
    struct chassis_buf out = {0};
    chassis_yaml_emit_text(text, &out);
    return (const char *)chassis_arena_take(&d->arena, &out).data;
}

/* Prints a list or a map of texts, with `separator` between its entries. */
static const char *join_entries(struct dctl *d, const node *value, const char *separator)
{
    const char *text = "";
    for (const node *n = value->first; n != NULL; n = n->next) {
        const char *key = n->key != NULL ? DCTL_TEXT(d, "%s: ", quote(d, n->key)) : "";
        text = DCTL_TEXT(d, "%s%s%s%s", text, n != value->first ? separator : "", key,
                         quote(d, n->text));
    }
    return text;
}

static const char *print_flow(struct dctl *d, const node *value)
{
    return DCTL_TEXT(d, value->kind == CHASSIS_YAML_MAP ? " {%s}" : " [%s]",
                     join_entries(d, value, ", "));
}

/* A map in block style keeps that style, because setup adds further hosts as lines. */
static const char *replace_text(struct dctl *d, const char *text, const node *old,
                                const node *value)
{
    const char *begin = old != NULL ? find_value(d, text, old) : NULL;
    if (begin == NULL) {
        return text;
    }
    const char *new = print_flow(d, value), *end = begin + strspn(begin, " ");
    if (*end == '[' || *end == '{') {
        end = strchr(end, *end == '[' ? ']' : '}');
        return end != NULL ? DCTL_TEXT(d, "%.*s%s%s", (int)(begin - text), text, new, end + 1)
                           : text;
    }
    end = find_line(text, old->last != NULL ? old->last->line : old->line);
    if (value->kind == CHASSIS_YAML_MAP) {
        const char *indent = DCTL_TEXT(d, "%s%*s", strstr(text, "\r\n") != NULL ? "\r\n" : "\n",
                                       (int)strspn(end, " "), "");
        begin += strcspn(begin, "\r\n");
        new = DCTL_TEXT(d, "%s%s", indent, join_entries(d, value, indent));
    }
    return DCTL_TEXT(d, "%.*s%s%s", (int)(begin - text), text, new, end + strcspn(end, "\r\n"));
}

static void replace_key(struct rehosting *r, const char *service, const char *key,
                        const node *value)
{
    struct dctl *d = r->setup->d;
    struct chassis_yaml *present;
    node *old = find_key(r, r->wanted, service, key);
    if (are_equal(old, value)) {
        return;
    }
    r->changes = DCTL_TEXT(d, "%s%s: %s:%s\n", r->changes,
                           service != NULL ? service : r->setup->environment.name, key,
                           print_flow(d, value));
    if (old == NULL) {
        return;
    }
    old->first = value->first;
    old->last = value->last;
    old->n = value->n;
    if (chassis_yaml_parse(chassis_view_str(r->text), "", &present, &(struct chassis_error){0}) ==
        0) {
        r->text = replace_text(d, r->text, find_key(r, present, service, key), value);
        chassis_yaml_free(present);
    }
}

/* Whether the service's machines lack the restored one, or have one that is gone. */
static bool must_move(const struct setup *s, const struct deploy_service *service,
                      const node *hosts)
{
    for (const char *const *name = service->machines; name != NULL && *name != NULL; name++) {
        if (chassis_yaml_get(hosts, *name) == NULL ||
            !deploy_service_wants(service, s->first->at.name)) {
            return true;
        }
    }
    return false;
}

/* False if the text cannot be made to say it. */
static bool replace_keys(struct rehosting *r)
{
    const struct setup *s = r->setup;
    node *hosts = chassis_yaml_map(r->wanted), *first = chassis_yaml_sequence(r->wanted);
    struct chassis_yaml *edited;
    for (const struct setup_machine *m = s->machines; m != s->machines + s->n_machines; m++) {
        chassis_yaml_put(r->wanted, hosts, m->at.name,
                         chassis_yaml_string(r->wanted, m->at.destination));
    }
    chassis_yaml_add(first, chassis_yaml_string(r->wanted, s->first->at.name));
    replace_key(r, NULL, "hosts", hosts);
    for (size_t i = 0; i < s->environment.n_services; i++) {
        const struct deploy_service *service = &s->environment.services[i];
        if (must_move(s, service, hosts)) {
            replace_key(r, service->settings->service, "machines", first);
        }
    }
    if (chassis_yaml_parse(chassis_view_str(r->text), "", &edited, &(struct chassis_error){0}) !=
        0) {
        return false;
    }
    bool is_right = find_key(r, edited, NULL, "hosts") != NULL &&
                    are_equal(chassis_yaml_root(edited), chassis_yaml_root(r->wanted));
    chassis_yaml_free(edited);
    return is_right;
}

int setup_rehost_project(struct setup *s, const char **ret_text, struct chassis_error *err)
{
    struct dctl_plan files = {.arena = &s->d->arena, .folder = s->file[0] == '/' ? "" : "."};
    struct rehosting r = {.setup = s, .changes = ""};
    if (s->environment.file == NULL) {
        return chassis_error_set(err, CHASSIS_CONFIG, "%s has no environment '%s' to restore",
                                 s->file, s->environment.name);
    }
    CHASSIS_TRY(dctl_plan_read(&files, s->file, &r.text, err));
    CHASSIS_TRY(chassis_yaml_parse(chassis_view_str(r.text), s->file, &r.wanted, err));
    bool is_edited = replace_keys(&r);
    chassis_yaml_free(r.wanted);
    if (!is_edited) {
        dctl_printf(s->d->err, "%s", r.changes);
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "the layout of %s does not let dctl set these keys: set them "
                                 "yourself, and run this command again",
                                 s->file);
    }
    *ret_text = r.text;
    return 0;
}
