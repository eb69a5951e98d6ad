/* Building an environment's releases, and making deployments of them: see environment.h. */
#include <fnmatch.h>

#include "base/text.h"
#include "base/view.h"
#include "cli/connect.h"
#include "environment.h"
#include "release/build.h"
#include "release/files.h"

int deploy_build(struct dctl *d, const struct deploy_environment *e, const char *folder,
                 struct chassis_error *err)
{
    struct host_words names = {0};
    struct release_results results;
    for (size_t i = 0; e->has_programs && i < e->n_services; i++) {
        host_words_add(d, &names, e->services[i].settings->service);
    }
    const struct release_request request = {.project = e->root,
                                            .file = e->file,
                                            .environment = e->name,
                                            .folder = folder,
                                            .services = names.items};
    return release_make(d, &request, &results, err);
}

static deploy_image *image_of(struct dctl *d, const struct release *release,
                              const struct release_image *from, enum release_layer first)
{
    struct release_blob blobs[RELEASE_BLOBS_MAX];
    deploy_image *image = DEPLOY_NEW(d, image);
    image->architecture = DEPLOY_TEXT(d, "%s", from->architecture);
    image->n_blobs = release_blobs(release, from, first, blobs);
    image->blobs = chassis_arena_alloc(&d->arena, RELEASE_BLOBS_MAX * sizeof(deploy_blob *));
    for (size_t i = 0; i < image->n_blobs; i++) {
        image->blobs[i] = DEPLOY_NEW(d, blob);
        image->blobs[i]->digest = DEPLOY_TEXT(d, "%s", blobs[i].digest);
        image->blobs[i]->size = blobs[i].size;
    }
    for (size_t layer = first; layer < RELEASE_LAYERS; layer++) {
        image->unpacked_bytes += from->unpacked_bytes[layer];
    }
    return image;
}

static bool has_engine(const struct release_contents *contents, const char *pattern)
{
    for (size_t i = 0; i < contents->n_files; i++) {
        if (fnmatch(pattern, contents->files[i].path, 0) == 0) {
            return true;
        }
    }
    return false;
}

/* The plugin that a key makes the service load, or NULL. */
static const char *find_engine(struct dctl *d, const struct deploy_key *keys,
                               const struct deploy_key *key)
{
    if (fnmatch("DRAFT_BROKERS_CATALYST_*", key->variable, 0) == 0) {
        bool is_url = fnmatch("*_URL", key->variable, 0) == 0 ||
                      fnmatch("*_ALSO_SUBSCRIBE", key->variable, 0) == 0;
        return is_url && fnmatch("kafka*://*", key->value, 0) == 0 ? "broker-kafka" : NULL;
    }
    if (fnmatch("DRAFT_DATABASES_*_URL", key->variable, 0) != 0 ||
        deploy_key_value(keys, deploy_replace(d, key->variable, "_URL", "_ENGINES")) != NULL) {
        return NULL;
    }
    return fnmatch("sqlite:*", key->value, 0) == 0    ? "sql-sqlite"
           : fnmatch("postgres*", key->value, 0) == 0 ? "sql-postgres"
                                                      : NULL;
}

/* The program's own complaint would seem to be about the machine that runs it. */
static int check_engines(struct dctl *d, const deploy_deployment *p, const struct release *release,
                         struct chassis_error *err)
{
    const struct deploy_key *keys;
    if (deploy_keys_read(d, p->config, p->service, &keys, err) != 0) {
        return err->code;
    }
    for (const struct deploy_key *key = keys; key->variable != NULL; key++) {
        const char *engine = find_engine(d, keys, key);
        if (engine == NULL) {
            continue;
        }
        struct release_contents contents;
        if (release_contents_read(d, release, release->images, &contents, err) != 0) {
            return err->code;
        }
        if (!has_engine(&contents, DEPLOY_TEXT(d, "*/%s.so", engine))) {
            return chassis_error_set(
                err, CHASSIS_CONFIG,
                "the release of %s lacks the engine for its %s: install the package "
                "draft-%s on the machine that builds it, and build it again",
                p->service, engine[0] == 's' ? "database" : "broker", engine);
        }
    }
    return 0;
}

int deploy_make(struct dctl *d, const struct deploy_service *service,
                const struct release_layout *layout, deploy_deployment **ret_deployment,
                struct chassis_error *err)
{
    deploy_deployment *p = deploy_copy(d, service->settings);
    const struct release *release = release_find(layout, p->service, err);
    struct chassis_buf config = {0};
    if (release == NULL) {
        return dctl_code_of(err);
    }
    if (service->config_file != NULL &&
        chassis_text_load(service->config_file, DEPLOY_CONFIG_MAX, &config, err) != 0) {
        chassis_buf_fini(&config);
        return err->code = CHASSIS_CONFIG;
    }
    p->config = DEPLOY_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(config));
    chassis_buf_fini(&config);
    p->release = DEPLOY_TEXT(d, "%s", release->id);
    p->version = DEPLOY_TEXT(d, "%s", release->version);
    p->commit = DEPLOY_TEXT(d, "%s", release->commit);
    p->index = DEPLOY_TEXT(d, "%s", release->index.digest);
    p->images = chassis_arena_alloc(&d->arena, RELEASE_IMAGES_MAX * sizeof(deploy_image *));
    for (; p->n_images < release->n_images; p->n_images++) {
        p->images[p->n_images] =
            image_of(d, release, &release->images[p->n_images],
                     p->machine_libraries ? RELEASE_PROGRAM : RELEASE_LIBRARIES);
    }
    if (deploy_validate(d, p, err) != 0 ||
        (!p->machine_libraries && p->program == NULL && check_engines(d, p, release, err) != 0)) {
        err->code = CHASSIS_CONFIG;
        return service->config_file != NULL ? chassis_error_wrap(err, "%s", service->config_file)
                                            : CHASSIS_CONFIG;
    }
    *ret_deployment = p;
    return 0;
}
