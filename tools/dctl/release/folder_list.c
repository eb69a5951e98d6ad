/* Finds the folders that a draft.yaml deploys, and builds them: see folder.h. */
#include <unistd.h>

#include "config/yaml.h"
#include "folder.h"
#include "host/run.h"

enum { BUILD_MS = 2 * 3600 * 1000 };

typedef const struct chassis_yaml_node node;

static node *first_of(node *parent, const char *key)
{
    node *map = chassis_yaml_get(parent, key);
    return map != NULL && map->kind == CHASSIS_YAML_MAP ? map->first : NULL;
}

static const struct release_folder *find(const struct release_folders *all, const char *service)
{
    for (size_t i = 0; i < all->n; i++) {
        if (strcmp(all->items[i].service, service) == 0) {
            return &all->items[i];
        }
    }
    return NULL;
}

static bool is_requested(const struct release_request *request, const char *service)
{
    const char *const *name = request->services;
    while (name != NULL && *name != NULL && strcmp(*name, service) != 0) {
        name++;
    }
    return name == NULL || *name != NULL;
}

static int add(struct dctl *d, const char *project, node *service, struct release_folders *all,
               struct chassis_error *err)
{
    const char *directory = chassis_yaml_text(service, "directory", "");
    if (!release_is_service(service->key) || directory[0] == '\0') {
        return chassis_error_set(err, CHASSIS_CONFIG, "'%s' needs a plain name and a directory",
                                 service->key);
    }
    const struct release_folder folder = {
        .service = RELEASE_TEXT(d, "%s", service->key),
        .directory = directory[0] == '/' ? RELEASE_TEXT(d, "%s", directory)
                                         : RELEASE_TEXT(d, "%s/%s", project, directory),
        .build = RELEASE_TEXT(d, "%s", chassis_yaml_text(service, "build", ""))};
    const struct release_folder *same = find(all, folder.service);
    if (same == NULL) {
        all->items = host_grow(d, all->items, &all->cap, all->n, sizeof folder);
        all->items[all->n++] = folder;
    } else if (strcmp(same->directory, folder.directory) != 0 ||
               strcmp(same->build, folder.build) != 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "the environments differ in the directory or build of '%s', so "
                                 "no one release fits them: let dctl deploy build it",
                                 folder.service);
    }
    return 0;
}

static int read_all(struct dctl *d, const struct release_request *request, const char *file,
                    struct release_folders *all, struct chassis_error *err)
{
    struct chassis_yaml *yaml;
    CHASSIS_TRY(chassis_yaml_load(file, &yaml, err));
    int rc = 0;
    for (node *e = first_of(chassis_yaml_root(yaml), "environments"); e != NULL; e = e->next) {
        if (request->environment != NULL && strcmp(e->key, request->environment) != 0) {
            continue;
        }
        for (node *s = first_of(e, "services"); rc == 0 && s != NULL; s = s->next) {
            if (chassis_yaml_get(s, "command") == NULL) {
                all->needs_cmake |= request->services == NULL;
            } else if (is_requested(request, s->key) &&
                       add(d, request->project, s, all, err) != 0) {
                rc = chassis_error_wrap(err, "%s:%u", file, s->line);
            }
        }
    }
    chassis_yaml_free(yaml);
    return rc;
}

int release_folders_build(struct dctl *d, const struct release_request *request,
                          struct release_folders *ret_folders, struct chassis_error *err)
{
    struct release_folders all = {0};
    const char *file =
        request->file != NULL ? request->file : RELEASE_TEXT(d, "%s/draft.yaml", request->project);
    if (access(file, F_OK) == 0) {
        CHASSIS_TRY(read_all(d, request, file, &all, err));
    }
    for (const char *const *name = request->services; name != NULL && *name != NULL; name++) {
        if (find(&all, *name) == NULL) {
            host_words_add(d, &all.others, *name);
        }
    }
    all.needs_cmake |= all.n == 0 || all.others.n != 0;
    for (size_t i = 0; i < all.n && request->builds == NULL; i++) {
        const struct release_folder *f = &all.items[i];
        struct host_run run = {.argv =
                                   RELEASE_WORDS("sh", "-ec", "cd -- \"$0\"; exec sh -ec \"$1\"",
                                                 f->directory, f->build),
                               .shown = true,
                               .limit_ms = BUILD_MS};
        if (f->build[0] != '\0' && host_run(d, &run, err) != 0) {
            return chassis_error_wrap(err, "build %s", f->service);
        }
    }
    *ret_folders = all;
    return 0;
}
