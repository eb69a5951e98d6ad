/* dctl context init, import, set, list, and which context a command acts in. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "auth/certificate_id.h"
#include "base/view.h"
#include "config/yaml.h"
#include "host/files.h"
#include "output.h"
#include "project.h"

/* The remembered list: {default: name, contexts: {name: folder}}. */
struct contexts {
    struct chassis_yaml *yaml;
    struct chassis_yaml_node *root, *map;
    const char *file;
};

static const char *list_file(struct dctl *d)
{
    const char *config = getenv("XDG_CONFIG_HOME"), *home = getenv("HOME");
    if (config != NULL && config[0] == '/') {
        return chassis_arena_printf(&d->arena, "%s/draft/contexts.yaml", config);
    }
    return chassis_arena_printf(&d->arena, "%s/.config/draft/contexts.yaml",
                                home != NULL ? home : "");
}

static int contexts_load(struct dctl *d, struct contexts *c, struct chassis_error *err)
{
    c->file = list_file(d);
    if (access(c->file, F_OK) != 0) {
        c->yaml = chassis_yaml_new();
    } else if (chassis_yaml_load(c->file, &c->yaml, err) != 0) {
        return err->code;
    }
    c->root = chassis_yaml_root(c->yaml);
    if (c->root == NULL || c->root->kind != CHASSIS_YAML_MAP) {
        c->root = chassis_yaml_map(c->yaml);
        chassis_yaml_set_root(c->yaml, c->root);
    }
    c->map = chassis_yaml_get(c->root, "contexts");
    return 0;
}

/* Rewrites the list with `name` -> `folder` added, unless NULL, and `initial` as the default. */
static int contexts_save(struct contexts *c, const char *name, const char *folder,
                         const char *initial, struct chassis_error *err)
{
    struct chassis_yaml *yaml = chassis_yaml_new();
    struct chassis_yaml_node *root = chassis_yaml_map(yaml), *map = chassis_yaml_map(yaml);
    struct chassis_buf text = {0};
    const char *old = chassis_yaml_text(c->root, "default", NULL);
    initial = initial != NULL ? initial : old != NULL ? old : name;
    chassis_yaml_put(yaml, root, "default", chassis_yaml_string(yaml, initial));
    for (const struct chassis_yaml_node *n = c->map != NULL ? c->map->first : NULL; n != NULL;
         n = n->next) {
        if (n->text != NULL && (name == NULL || strcmp(n->key, name) != 0)) {
            chassis_yaml_put(yaml, map, n->key, chassis_yaml_string(yaml, n->text));
        }
    }
    if (name != NULL) {
        chassis_yaml_put(yaml, map, name, chassis_yaml_string(yaml, folder));
    }
    chassis_yaml_put(yaml, root, "contexts", map);
    chassis_yaml_emit(root, &text);
    int rc = host_make_parents(c->file, 0755, err);
    if (rc == 0) {
        rc = host_replace(c->file, chassis_buf_view(&text), err);
    }
    chassis_buf_fini(&text);
    chassis_yaml_free(yaml);
    return rc;
}

const char *dctl_context_upward(struct dctl *d)
{
    char path[PATH_MAX];
    if (getcwd(path, sizeof path) == NULL) {
        return NULL;
    }
    for (;;) {
        const char *file = chassis_arena_printf(&d->arena, "%s/draft.yaml", path);
        if (access(file, F_OK) == 0) {
            return file;
        }
        char *slash = strrchr(path, '/');
        if (slash == NULL) {
            return NULL;
        }
        *slash = '\0';
    }
}

int dctl_context_find(struct dctl *d, struct dctl_context *ret_context, struct chassis_error *err)
{
    if (d->context != NULL) {
        *ret_context = *d->context;
        return 0;
    }
    return dctl_context_named(d, dctl_string(d, "context"), ret_context, err);
}

int dctl_context_named(struct dctl *d, const char *name, struct dctl_context *ret_context,
                       struct chassis_error *err)
{
    struct contexts c;
    const char *file = name == NULL ? dctl_context_upward(d) : NULL;
    *ret_context = (struct dctl_context){0};
    if (file == NULL) {
        int rc = contexts_load(d, &c, err);
        if (rc != 0) {
            return rc;
        }
        const char *wanted = name != NULL ? name : chassis_yaml_text(c.root, "default", NULL);
        const char *folder = wanted != NULL ? chassis_yaml_text(c.map, wanted, NULL) : NULL;
        if (folder != NULL) {
            file = chassis_arena_printf(&d->arena, "%s/draft.yaml", folder);
        }
        chassis_yaml_free(c.yaml);
    }
    if (file == NULL) {
        return name == NULL ? 0
                            : chassis_error_set(err, CHASSIS_CONFIG,
                                                "no context '%s': see dctl context list", name);
    }
    int rc = dctl_project_context(&d->arena, file, ret_context, err);
    struct chassis_error why = *err;
    if (rc == 0 && ret_context->warnings != NULL) {
        dctl_printf(d->err, "%s", ret_context->warnings);
    }
    return rc == 0 ? 0
                   : chassis_error_set(err, rc, "%s; name another --context, or an --endpoint",
                                       chassis_error_text(&why));
}

int dctl_context_remember(struct dctl *d, const char *name, const char *folder,
                          struct chassis_error *err)
{
    struct contexts c;
    int rc = contexts_load(d, &c, err);
    if (rc == 0) {
        rc = contexts_save(&c, name, folder, NULL, err);
        chassis_yaml_free(c.yaml);
    }
    return rc;
}

static bool share_an_endpoint(struct dctl *d, const char *a, const char *b)
{
    const char *all = chassis_arena_printf(&d->arena, ",%s,", a != NULL ? a : "");
    for (char *rest = chassis_arena_strdup(&d->arena, b != NULL ? b : ""); rest != NULL;) {
        if (strstr(all, chassis_arena_printf(&d->arena, ",%s,", strsep(&rest, ","))) != NULL) {
            return true;
        }
    }
    return false;
}

/* Two platforms may have one authority, or one address in different networks. So both must agree. */
static bool same_platform(struct dctl *d, const struct dctl_context *a,
                          const struct dctl_context *b)
{
    if (!share_an_endpoint(d, a->endpoint, b->endpoint)) {
        return false;
    }
    const char *of_a = a->ca != NULL ? host_read(d, a->ca, NULL) : NULL;
    const char *of_b = b->ca != NULL ? host_read(d, b->ca, NULL) : NULL;
    if (of_a == NULL || of_b == NULL) {
        return true;
    }
    struct chassis_view rest = chassis_view_str(of_a), one;
    struct certificate_id id;
    while (certificate_id_next(&rest, &one, &id)) {
        if (memmem(of_b, strlen(of_b), one.data, one.len) != NULL) {
            return true;
        }
    }
    return false;
}

static int check_name(struct dctl *d, const char *name, const struct dctl_context *new,
                      struct chassis_error *err)
{
    struct dctl_context old;
    if (dctl_flag(d, "force") ||
        dctl_context_named(d, name, &old, &(struct chassis_error){0}) != 0 ||
        strcmp(old.root, new->root) == 0 || same_platform(d, &old, new)) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                             "the context '%s' leads to another platform, in '%s': import this one "
                             "with another --name, or replace that with --force",
                             name, old.root);
}

/* Remember the project in `folder`. */
static int remember(struct dctl *d, const char *folder, struct chassis_error *err)
{
    struct dctl_project *project = chassis_arena_alloc(&d->arena, sizeof *project);
    const char *file = chassis_arena_printf(&d->arena, "%s/draft.yaml", folder);
    if (dctl_project_load(&d->arena, file, project, err) != 0) {
        return err->code;
    }
    const char *name = dctl_field_or(d, "name", project->context.name);
    if (check_name(d, name, &project->context, err) != 0) {
        return err->code;
    }
    int rc = dctl_context_remember(d, name, project->context.root, err);
    if (rc != 0) {
        return rc;
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "context", name);
    dctl_add_text(&d->arena, map, "root", project->context.root);
    return dctl_print(d, map, NULL);
}

static int cmd_import(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    return remember(d, argc != 0 ? argv[0] : ".", err);
}

/* What follows the name in a new draft.yaml. */
static const char *const first_project =
    "\nendpoint: 127.0.0.1:2221 # of Blueprint\n"
    "\n"
    "# What `dctl run` starts: each when the one before it is healthy. docs/reference/programs.md "
    "has "
    "all keys.\n"
    "services:\n"
    "  - name: blueprint\n"
    "    command: blueprint --service.data_directory=data/blueprint\n"
    "    health: grpc://127.0.0.1:2221\n"
    "#  - name: greet\n"
    "#    command: build/greet --service.entrypoint=http://127.0.0.1:2221\n"
    "#    health: http://127.0.0.1:8091/readyz\n"
    "#    environment: {DRAFT_SERVICE_LOGGING_LEVEL: debug}\n";

static int cmd_init(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    const char *folder = argc != 0 ? argv[0] : ".";
    const char *file = chassis_arena_printf(&d->arena, "%s/draft.yaml", folder);
    if (access(file, F_OK) == 0) {
        return chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                 "'%s' exists: dctl context import remembers it", file);
    }
    if (host_make_parents(file, 0755, err) != 0) {
        return err->code;
    }
    char *full = realpath(folder, NULL);
    if (full == NULL) {
        return chassis_error_code(err, -errno, "open '%s'", folder);
    }
    struct chassis_buf text = {0};
    chassis_buf_append_str(&text, "name: ");
    chassis_yaml_emit_text(dctl_field_or(d, "name", strrchr(full, '/') + 1), &text);
    chassis_buf_append_str(&text, first_project);
    free(full);
    int rc = host_replace(file, chassis_buf_view(&text), err);
    chassis_buf_fini(&text);
    return rc != 0 ? rc : remember(d, folder, err);
}

static int cmd_set(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct contexts c;
    if (contexts_load(d, &c, err) != 0) {
        return err->code;
    }
    int rc = chassis_yaml_text(c.map, argv[0], NULL) != NULL
                 ? contexts_save(&c, NULL, NULL, argv[0], err)
                 : chassis_error_set(err, CHASSIS_NOT_FOUND,
                                     "no context '%s': see dctl context list", argv[0]);
    chassis_yaml_free(c.yaml);
    return rc;
}

static int cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct contexts c;
    if (contexts_load(d, &c, err) != 0) {
        return err->code;
    }
    const char *initial = chassis_yaml_text(c.root, "default", "");
    struct dctl_node *list = dctl_list(&d->arena);
    for (const struct chassis_yaml_node *n = c.map != NULL ? c.map->first : NULL; n != NULL;
         n = n->next) {
        struct dctl_node *row = dctl_add(list, NULL, dctl_map(&d->arena));
        dctl_add_text(&d->arena, row, "name", n->key);
        dctl_add_bool(&d->arena, row, "default", strcmp(n->key, initial) == 0);
        dctl_add_text(&d->arena, row, "root", n->text);
    }
    chassis_yaml_free(c.yaml);
    return dctl_print_table(d, list, "NAME,DEFAULT,ROOT");
}

/* clang-format off */
static const struct dctl_option context_options[] = {
    {"name", 0, DCTL_STRING, "NAME", "Name of the context (the folder's name).", NULL, false},
    {"force", 0, DCTL_FLAG, NULL, "Also if that name leads to another platform.", NULL, false},
    {0},
};

const struct dctl_command dctl_context_commands[] = {
    {"context init", "[DIRECTORY]", "Make a draft.yaml and remember its folder.", NULL, 0, 1,
     context_options, cmd_init},
    {"context import", "[DIRECTORY]", "Remember a folder that has a draft.yaml.", NULL, 0, 1,
     context_options, cmd_import},
    {"context set", "NAME", "Make a context the default.", NULL, 1, 1, NULL, cmd_set},
    {"context list", "", "Contexts and the one in use.", NULL, 0, 0, NULL, cmd_list},
    {0},
};
/* clang-format on */
