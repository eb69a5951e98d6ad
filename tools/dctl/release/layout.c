/* Reading an OCI image layout that dctl release has written: see release.h. */
#include "layout.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/view.h"

enum { VERSION_MAX = 64 };

const char *release_architecture(void)
{
#if defined(__x86_64__)
    return "amd64";
#elif defined(__aarch64__)
    return "arm64";
#elif defined(__arm__)
    return "arm";
#elif defined(__s390x__)
    return "s390x";
#else
    return "unknown";
#endif
}

static bool is_word(const char *text, const char *punctuation)
{
    size_t len = 0;
    while (isalnum((unsigned char)text[len]) ||
           (len != 0 && text[len] != '\0' && strchr(punctuation, text[len]) != NULL)) {
        len++;
    }
    return len <= VERSION_MAX && text[len] == '\0';
}

bool release_is_version(const char *text)
{
    return text[0] != '\0' && is_word(text, "._-~");
}

const char *release_id_of(struct dctl *d, const struct release *release)
{
    struct chassis_buf text = {0};
    for (size_t i = 0; i < release->n_images; i++) {
        const struct release_image *image = &release->images[i];
        chassis_buf_printf(&text, "%s %s %s %s\n", image->architecture, image->diff_ids[0],
                           image->diff_ids[1], image->diff_ids[2]);
    }
    const char *digest = release_hash(d, chassis_buf_view(&text));
    chassis_buf_fini(&text);
    return chassis_arena_strndup(&d->arena, digest, RELEASE_ID_DIGITS);
}

int release_blob_json(struct dctl *d, const char *folder, const char *digest,
                      const struct dctl_node **ret_json, struct chassis_error *err)
{
    const char *path = release_blob_path(d, folder, digest);
    struct release_blob found = {"", 0};
    int rc = release_hash_file(d, path, &found, err);
    if (rc != 0) {
        return rc;
    }
    if (strcmp(found.digest, digest) != 0) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "'%s' is damaged: its hash differs", path);
    }
    return release_read_json(d, path, ret_json, err);
}

/* The digits of "sha256:…"; NULL if it is something else. */
static const char *digits_of(const char *digest)
{
    static const char prefix[] = "sha256:";
    return strncmp(digest, prefix, strlen(prefix)) == 0 &&
                   release_is_digest(digest + strlen(prefix))
               ? digest + strlen(prefix)
               : NULL;
}

static bool read_size(const struct dctl_node *map, const char *key, uint64_t *ret_size)
{
    return chassis_view_decimal(chassis_view_str(json_text(map, key)), UINT64_C(1) << 40, ret_size);
}

bool release_descriptor_read(const struct dctl_node *descriptor, const char *media_type,
                             struct release_blob *ret_blob)
{
    ret_blob->digest = digits_of(json_text(descriptor, "digest"));
    return strcmp(json_text(descriptor, "mediaType"), media_type) == 0 &&
           ret_blob->digest != NULL && read_size(descriptor, "size", &ret_blob->size);
}

static int foreign(const char *folder, const char *why, struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_MALFORMED, "'%s' was not written by dctl release: %s",
                             folder, why);
}

static bool read_layers(const struct dctl_node *manifest, const struct dctl_node *config,
                        struct release_image *image)
{
    const struct dctl_node *layer = json_first(manifest, "layers");
    const struct dctl_node *diff_id = json_first(json_member(config, "rootfs"), "diff_ids");
    for (int i = 0; i < RELEASE_LAYERS; i++, layer = layer->next, diff_id = diff_id->next) {
        image->diff_ids[i] = digits_of(json_string(diff_id));
        if (layer == NULL || diff_id == NULL || image->diff_ids[i] == NULL ||
            !release_descriptor_read(layer, OCI_LAYER, &image->layers[i]) ||
            !read_size(json_member(layer, "annotations"), "draft.unpacked",
                       &image->unpacked_bytes[i])) {
            return false;
        }
    }
    return layer == NULL && diff_id == NULL;
}

static int read_image(struct dctl *d, const char *folder, const struct dctl_node *descriptor,
                      struct release_image *image, struct chassis_error *err)
{
    const struct dctl_node *manifest = NULL, *config = NULL;
    image->architecture = json_text(json_member(descriptor, "platform"), "architecture");
    if (!release_descriptor_read(descriptor, OCI_MANIFEST, &image->manifest) ||
        !release_is_version(image->architecture)) {
        return foreign(folder, "an image has no manifest or no architecture", err);
    }
    int rc = release_blob_json(d, folder, image->manifest.digest, &manifest, err);
    if (rc != 0) {
        return rc;
    }
    if (!release_descriptor_read(json_member(manifest, "config"), OCI_CONFIG, &image->config)) {
        return foreign(folder, "an image has no configuration", err);
    }
    rc = release_blob_json(d, folder, image->config.digest, &config, err);
    if (rc != 0) {
        return rc;
    }
    return read_layers(manifest, config, image)
               ? 0
               : foreign(folder, "an image does not have three layers of gzip", err);
}

static int read_annotations(struct dctl *d, const struct dctl_node *annotations, struct release *r,
                            struct chassis_error *err)
{
    const char *format = json_text(annotations, "draft.format");
    if (format[0] != '\0' && strcmp(format, RELEASE_FORMAT) != 0) {
        return chassis_error_set(err, CHASSIS_BAD_VERSION,
                                 "'%s' has a release of format %.8s: use a newer dctl", r->folder,
                                 format);
    }
    r->service = json_text(annotations, OCI_ANNOTATION("title"));
    r->version = json_text(annotations, OCI_ANNOTATION("version"));
    r->commit = json_text(annotations, OCI_ANNOTATION("revision"));
    r->created = json_text(annotations, OCI_ANNOTATION("created"));
    r->id = json_text(annotations, "draft.release");
    if (format[0] == '\0' || !release_is_service(r->service) || !release_is_version(r->version) ||
        !release_is_id(r->id) || !is_word(r->commit, "-") || !is_word(r->created, "-:.+")) {
        return foreign(r->folder, "an index lacks the annotations of a release", err);
    }
    r->name = RELEASE_TEXT(d, "%s+%s", r->version, r->id);
    return 0;
}

int release_open(struct dctl *d, const char *folder, const char *index_digest,
                 struct release *ret_release, struct chassis_error *err)
{
    struct release r = {.folder = folder};
    const struct dctl_node *index = NULL;
    if (!release_is_digest(index_digest)) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "'%.80s' is no digest", index_digest);
    }
    int rc = release_blob_json(d, folder, index_digest, &index, err);
    if (rc != 0) {
        return rc;
    }
    rc = release_hash_file(d, release_blob_path(d, folder, index_digest), &r.index, err);
    if (rc != 0) {
        return rc;
    }
    rc = read_annotations(d, json_member(index, "annotations"), &r, err);
    for (const struct dctl_node *m = json_first(index, "manifests"); rc == 0 && m != NULL;
         m = m->next) {
        rc = r.n_images < RELEASE_IMAGES_MAX
                 ? read_image(d, folder, m, &r.images[r.n_images++], err)
                 : foreign(folder, "a release has too many images", err);
    }
    if (rc != 0) {
        return rc;
    }
    if (r.n_images == 0 || strcmp(release_id_of(d, &r), r.id) != 0) {
        return chassis_error_set(err, CHASSIS_CORRUPT,
                                 "the images of %s in '%s' are not those of release %s", r.service,
                                 folder, r.id);
    }
    *ret_release = r;
    return 0;
}

static int by_service(const void *a, const void *b)
{
    return strcmp(((const struct release *)a)->service, ((const struct release *)b)->service);
}

static int add_release(struct dctl *d, const struct dctl_node *descriptor,
                       struct release_layout *layout, struct chassis_error *err)
{
    struct release_blob index;
    struct release *r = &layout->releases[layout->n_releases];
    if (!release_descriptor_read(descriptor, OCI_INDEX, &index)) {
        return foreign(layout->folder, "it has a single image; copy with skopeo's --all", err);
    }
    int rc = release_open(d, layout->folder, index.digest, r, err);
    if (rc != 0) {
        return rc;
    }
    const struct release *same = release_find(layout, r->service, NULL);
    if (same != NULL && strcmp(same->id, r->id) != 0) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "'%s' has two releases of %s: %s and %s",
                                 layout->folder, r->service, same->name, r->name);
    }
    layout->n_releases += same == NULL;
    return 0;
}

int release_layout_open(struct dctl *d, const char *folder, struct release_layout *ret_layout,
                        struct chassis_error *err)
{
    struct release_layout layout = {.folder = folder};
    const struct dctl_node *index = NULL;
    size_t cap = 0;
    int rc = release_read_json(d, RELEASE_TEXT(d, "%s/index.json", folder), &index, err);
    if (rc == CHASSIS_NOT_FOUND) {
        return chassis_error_set(err, rc, "there is no release in '%s': dctl release makes one",
                                 folder);
    }
    for (const struct dctl_node *m = json_first(index, "manifests"); rc == 0 && m != NULL;
         m = m->next) {
        layout.releases =
            host_grow(d, layout.releases, &cap, layout.n_releases, sizeof *layout.releases);
        rc = add_release(d, m, &layout, err);
    }
    if (rc != 0) {
        return rc;
    }
    if (layout.n_releases == 0) {
        return foreign(folder, "its index.json names no image", err);
    }
    qsort(layout.releases, layout.n_releases, sizeof *layout.releases, by_service);
    *ret_layout = layout;
    return 0;
}

const struct release *release_find(const struct release_layout *layout, const char *service,
                                   struct chassis_error *err)
{
    for (size_t i = 0; i < layout->n_releases; i++) {
        if (strcmp(layout->releases[i].service, service) == 0) {
            return &layout->releases[i];
        }
    }
    struct chassis_buf names = {0};
    for (size_t i = 0; err != NULL && i < layout->n_releases; i++) {
        chassis_buf_printf(&names, "%s%s", i != 0 ? ", " : "", layout->releases[i].service);
    }
    chassis_error_set(err, CHASSIS_NOT_FOUND, "'%s' has no release of '%s', only of %.*s",
                      layout->folder, service, CHASSIS_VIEW_ARG(names));
    chassis_buf_fini(&names);
    return NULL;
}

const struct release_image *release_image(const struct release *release, const char *architecture,
                                          struct chassis_error *err)
{
    const char *wanted = architecture != NULL ? architecture : "an unknown processor";
    for (size_t i = 0; i < release->n_images; i++) {
        if (strcmp(release->images[i].architecture, wanted) == 0) {
            return &release->images[i];
        }
    }
    struct chassis_buf names = {0};
    for (size_t i = 0; i < release->n_images; i++) {
        chassis_buf_printf(&names, "%s%s", i != 0 ? ", " : "", release->images[i].architecture);
    }
    chassis_error_set(err, CHASSIS_NOT_FOUND,
                      "%s %s was built for %.*s, not for %s: see dctl release --arch",
                      release->service, release->name, CHASSIS_VIEW_ARG(names), wanted);
    chassis_buf_fini(&names);
    return NULL;
}

size_t release_blobs(const struct release *release, const struct release_image *image,
                     enum release_layer first, struct release_blob out[RELEASE_BLOBS_MAX])
{
    size_t n = 0;
    out[n++] = release->index;
    for (size_t i = 0; i < release->n_images; i++) {
        out[n++] = release->images[i].manifest;
        out[n++] = release->images[i].config;
    }
    for (int i = (int)first; i < RELEASE_LAYERS; i++) {
        out[n++] = image->layers[i];
    }
    return n;
}

int release_verify(struct dctl *d, const struct release *release, const struct release_image *image,
                   enum release_layer first, struct chassis_error *err)
{
    struct release_blob blobs[RELEASE_BLOBS_MAX];
    size_t n = release_blobs(release, image, first, blobs);
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = release_blob_verify(d, release->folder, blobs[i], err);
    }
    return rc;
}
