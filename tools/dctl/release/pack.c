/* Writing an OCI image layout (image-spec 1.0): see pack.h. */
#include "pack.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "layout.h"
#include "member/member.h"

/* Marks the folder as ours, and keeps it out of git. */
#define IGNORE_TEXT "# Written by dctl release.\n*\n"

struct release_known_layer {
    const char *key; /* a hash of the names and contents of its files */
    struct release_blob blob;
    const char *diff_id;
    uint64_t unpacked_bytes;
};

static void remember(struct release_packer *p, struct release_known_layer layer)
{
    p->layers = host_grow(p->d, p->layers, &p->cap_layers, p->n_layers, sizeof layer);
    p->layers[p->n_layers++] = layer;
}

static void remember_image(struct release_packer *p, const struct release_image *image)
{
    const struct dctl_node *manifest = NULL;
    struct chassis_error ignored = {0};
    release_blob_json(p->d, p->folder, image->manifest.digest, &manifest, &ignored);
    const struct dctl_node *layer = json_first(manifest, "layers");
    for (int i = 0; i < RELEASE_LAYERS && layer != NULL; i++, layer = layer->next) {
        remember(p, (struct release_known_layer){
                        json_text(json_member(layer, "annotations"), "draft.files"),
                        image->layers[i], image->diff_ids[i], image->unpacked_bytes[i]});
    }
}

static bool is_empty(struct dctl *d, const char *path)
{
    struct host_words names = {0};
    (void)host_list_folder(d, path, &names, NULL);
    return names.n == 0 || (names.n == 1 && host_words_have(&names, "lost+found"));
}

/* Blobs get deleted here, so the folder must be ours. A damaged layout of ours is begun anew. */
static int claim(struct release_packer *p, struct chassis_error *err)
{
    struct dctl *d = p->d;
    const char *ignore = RELEASE_TEXT(d, "%s/.gitignore", p->folder);
    const char *text = host_read(d, ignore, NULL);
    bool marked = text != NULL && strcmp(text, IGNORE_TEXT) == 0;
    struct chassis_error why = {0};
    if (release_layout_open(d, p->folder, &p->before, &why) == 0) {
        return 0;
    }
    if (!marked && !is_empty(d, p->folder)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "'%s' holds other files than a release: name another folder "
                                 "with --to",
                                 p->folder);
    }
    if (access(RELEASE_TEXT(d, "%s/index.json", p->folder), F_OK) == 0) {
        dctl_printf(d->err, "dctl: warning: %s; the folder is rewritten\n",
                    chassis_error_text(&why));
    }
    return marked ? 0 : host_write(ignore, chassis_view_str(IGNORE_TEXT), 0644, false, err);
}

static int prepare(struct release_packer *p, struct chassis_error *err)
{
    if (flock(p->lock, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        return chassis_error_set(err, CHASSIS_BUSY, "another dctl release writes to '%s'",
                                 p->folder);
    }
    int rc = claim(p, err);
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < p->before.n_releases; i++) {
        for (size_t k = 0; k < p->before.releases[i].n_images; k++) {
            remember_image(p, &p->before.releases[i].images[k]);
        }
    }
    rc = release_remove_tree(p->work, err);
    if (rc != 0) {
        return rc;
    }
    rc = host_make_folder(p->d, RELEASE_TEXT(p->d, "%s/blobs/sha256", p->folder), 0755, err);
    return rc != 0 ? rc : host_make_folder(p->d, p->work, 0755, err);
}

int release_packer_open(struct dctl *d, const char *folder, struct release_packer *ret_packer,
                        struct chassis_error *err)
{
    struct release_packer p = {.d = d, .folder = folder, .commit = "", .created = ""};
    p.work = RELEASE_TEXT(d, "%s%s/.work", folder[0] == '/' ? "" : "./", folder);
    int rc = host_make_folder(d, folder, 0755, err);
    if (rc != 0) {
        return rc;
    }
    p.lock = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (p.lock < 0) {
        return chassis_error_code(err, -errno, "open '%s'", folder);
    }
    rc = prepare(&p, err);
    if (rc != 0) {
        close(p.lock);
        return rc;
    }
    *ret_packer = p;
    return 0;
}

void release_packer_close(struct release_packer *p)
{
    release_remove_tree(p->work, NULL);
    close(p->lock);
}

/* --- layers --- */

/* 0 or -errno. */
static int write_contents(const struct release_entry *e, int to)
{
    int from = e->source != NULL ? open(e->source, O_RDONLY | O_CLOEXEC) : -1;
    if (e->source != NULL && from < 0) {
        return -errno;
    }
    int rc = 0;
    for (uint64_t done = 0; rc == 0 && done < e->blob.size;) {
        size_t rest = (size_t)(e->blob.size - done);
        ssize_t n =
            from >= 0 ? sendfile(to, from, NULL, rest) : write(to, e->data.data + done, rest);
        rc = n < 0 ? -errno : n == 0 ? -EIO : 0;
        done += n > 0 ? (uint64_t)n : 0;
    }
    if (from >= 0) {
        close(from);
    }
    return rc;
}

/* 0 or -errno. */
static int stage_entry(const struct release_entry *e, const char *path)
{
    if (e->kind == ENTRY_LINK) {
        return symlink(e->source, path) == 0 ? 0 : -errno;
    }
    if (e->kind == ENTRY_FOLDER) {
        return mkdir(path, e->mode) == 0 && chmod(path, e->mode) == 0 ? 0 : -errno;
    }
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return -errno;
    }
    int rc = fchmod(fd, e->mode) == 0 ? write_contents(e, fd) : -errno;
    return close(fd) != 0 && rc == 0 ? -errno : rc;
}

/* Every layer has /usr, so that a machine can always extract that. */
static int stage(struct dctl *d, const struct release_tree *t, enum release_layer layer,
                 const char *root, struct chassis_error *err)
{
    int rc = host_make_folder(d, RELEASE_TEXT(d, "%s/usr", root), 0755, err);
    for (size_t i = 0; rc == 0 && i < t->n; i++) {
        const char *path = RELEASE_TEXT(d, "%s%s", root, t->entries[i].path);
        if (t->entries[i].layer != layer) {
            continue;
        }
        rc = release_make_parents(d, path, err);
        if (rc == 0 && (rc = stage_entry(&t->entries[i], path)) != 0) {
            chassis_error_code(err, rc, "write '%s'", path);
        }
    }
    return rc;
}

/* The names in a folder may be too long for ustar. */
static int run_tar(const struct release_tree *t, const char *verb, const char *archive,
                   const char *root, const char *member, unsigned owner, struct chassis_error *err)
{
    struct dctl *d = t->d;
    bool has_folders = t->target->files != NULL || t->target->folders.n != 0;
    const char *format = has_folders ? "--format=gnu" : "--format=ustar";
    return release_run(d,
                       RELEASE_WORDS("tar", verb, format, "--sort=name", "--mtime=@0",
                                     RELEASE_TEXT(d, "--owner=:%u", owner),
                                     RELEASE_TEXT(d, "--group=:%u", owner), "--numeric-owner",
                                     "--force-local", "--no-unquote", "--file", archive,
                                     "--directory", root, member),
                       NULL, err);
}

/* The first layer also gets /data, which is the only thing that the image's user owns. */
static int make_archive(struct release_packer *p, const struct release_tree *t,
                        enum release_layer layer, const char *archive, struct chassis_error *err)
{
    struct dctl *d = p->d;
    const char *root = RELEASE_TEXT(d, "%s/layer", p->work);
    int rc = stage(d, t, layer, root, err);
    if (rc == 0) {
        rc = run_tar(t, "--create", archive, root, ".", 0, err);
    }
    if (rc == 0 && layer == RELEASE_LIBRARIES &&
        (rc = host_make_folder(d, RELEASE_TEXT(d, "%s/data", root), 0755, err)) == 0) {
        rc = run_tar(t, "--append", archive, root, "./data", RELEASE_USER, err);
    }
    return rc != 0 ? rc : release_remove_tree(root, err);
}

/* Moves a file of the work folder among the blobs. */
static int store_file(struct release_packer *p, const char *path, struct release_blob *ret_blob,
                      struct chassis_error *err)
{
    int rc = release_hash_file(p->d, path, ret_blob, err);
    if (rc != 0) {
        return rc;
    }
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || fchmod(fd, 0644) != 0 || fsync(fd) != 0 ||
        rename(path, release_blob_path(p->d, p->folder, ret_blob->digest)) != 0) {
        rc = chassis_error_code(err, -errno, "store '%s'", path);
    }
    if (fd >= 0) {
        close(fd);
    }
    return rc;
}

static const char *key_of(struct dctl *d, const struct release_tree *t, enum release_layer layer)
{
    struct chassis_buf text = {0};
    chassis_buf_printf(&text, "%d", (int)layer);
    for (const struct release_entry *e = t->entries; e != t->entries + t->n; e++) {
        if (e->layer == layer) {
            const char *content = e->kind == ENTRY_FILE ? e->blob.digest : e->source;
            chassis_buf_printf(&text, "\n%d %o %s %s", (int)e->kind, (unsigned)e->mode, e->path,
                               content != NULL ? content : "");
        }
    }
    const char *key = release_hash(d, chassis_buf_view(&text));
    chassis_buf_fini(&text);
    return key;
}

/* Compressing takes seconds, and most layers are those of another service or of the last time. */
static int pack_layer(struct release_packer *p, const struct release_tree *t,
                      enum release_layer layer, struct release_known_layer *ret_layer,
                      uint64_t *new_bytes, struct chassis_error *err)
{
    struct dctl *d = p->d;
    struct release_known_layer made = {.key = key_of(d, t, layer)};
    for (size_t i = p->n_layers; i-- != 0;) {
        if (strcmp(p->layers[i].key, made.key) == 0 &&
            release_blob_verify(d, p->folder, p->layers[i].blob, NULL) == 0) {
            *ret_layer = p->layers[i];
            return 0;
        }
    }
    const char *archive = RELEASE_TEXT(d, "%s/layer.tar", p->work);
    struct release_blob plain = {"", 0};
    int rc = make_archive(p, t, layer, archive, err);
    if (rc != 0) {
        return rc;
    }
    rc = release_hash_file(d, archive, &plain, err);
    if (rc != 0) {
        return rc;
    }
    rc = release_run(d, RELEASE_WORDS("gzip", "--no-name", archive), NULL, err);
    if (rc != 0) {
        return rc;
    }
    rc = store_file(p, RELEASE_TEXT(d, "%s.gz", archive), &made.blob, err);
    if (rc != 0) {
        return rc;
    }
    made.diff_id = plain.digest;
    made.unpacked_bytes = plain.size;
    remember(p, made);
    *new_bytes += made.blob.size;
    *ret_layer = made;
    return 0;
}

/* --- documents --- */

static int store_json(struct release_packer *p, const struct dctl_node *json,
                      struct release_blob *ret_blob, struct chassis_error *err)
{
    struct chassis_view text = chassis_view_str(dctl_json_text(&p->d->arena, json));
    *ret_blob = (struct release_blob){release_hash(p->d, text), text.len};
    return release_blob_verify(p->d, p->folder, *ret_blob, NULL) == 0
               ? 0
               : host_write(release_blob_path(p->d, p->folder, ret_blob->digest), text, 0644, false,
                            err);
}

static struct dctl_node *new_document(struct dctl *d, const char *media_type)
{
    struct dctl_node *json = dctl_map(&d->arena);
    dctl_add_u64(&d->arena, json, "schemaVersion", 2);
    json_add_text(d, json, "mediaType", media_type);
    return json;
}

static struct dctl_node *add_descriptor(struct dctl *d, struct dctl_node *parent, const char *key,
                                        const char *media_type, struct release_blob blob)
{
    struct dctl_node *descriptor = json_add_map(d, parent, key);
    json_add_text(d, descriptor, "mediaType", media_type);
    json_add_text(d, descriptor, "digest", RELEASE_TEXT(d, "sha256:%s", blob.digest));
    dctl_add_u64(&d->arena, descriptor, "size", blob.size);
    return descriptor;
}

static void add_platform(struct dctl *d, struct dctl_node *map, const struct release_image *image)
{
    json_add_text(d, map, "architecture", image->architecture);
    json_add_text(d, map, "os", "linux");
}

static void add_origin(struct dctl *d, struct dctl_node *annotations, const struct release *r)
{
    if (r->commit[0] != '\0') {
        json_add_text(d, annotations, OCI_ANNOTATION("revision"), r->commit);
    }
    if (r->created[0] != '\0') {
        json_add_text(d, annotations, OCI_ANNOTATION("created"), r->created);
    }
}

/* In the working directory /, the default of service.data_directory is /data. */
static struct dctl_node *config_of(struct dctl *d, const struct release *r,
                                   const struct release_image *image, bool has_entry_point)
{
    struct dctl_node *json = dctl_map(&d->arena);
    add_platform(d, json, image);
    struct dctl_node *config = json_add_map(d, json, "config");
    json_add_text(d, config, "User", RELEASE_TEXT(d, "%d:%d", RELEASE_USER, RELEASE_USER));
    struct dctl_node *environment = json_add_list(d, config, "Env");
    json_add_text(d, environment, NULL, "PATH=/usr/bin");
    json_add_text(d, environment, NULL, RELEASE_TEXT(d, "DRAFT_SERVICE_RELEASE=%s", r->id));
    if (has_entry_point) {
        json_add_text(d, json_add_list(d, config, "Entrypoint"), NULL,
                      RELEASE_TEXT(d, "/usr/bin/%s", r->service));
    }
    json_add_map(d, json_add_map(d, config, "Volumes"), "/data");
    json_add_text(d, config, "WorkingDir", "/");
    struct dctl_node *labels =
        json_add_map(d, config, "Labels"); /* an engine shows no annotations */
    json_add_text(d, labels, OCI_ANNOTATION("title"), r->service);
    json_add_text(d, labels, OCI_ANNOTATION("version"), r->name);
    add_origin(d, labels, r);
    if (r->created[0] != '\0') {
        json_add_text(d, json, "created", r->created);
    }
    struct dctl_node *rootfs = json_add_map(d, json, "rootfs");
    json_add_text(d, rootfs, "type", "layers");
    struct dctl_node *diff_ids = json_add_list(d, rootfs, "diff_ids");
    for (int i = 0; i < RELEASE_LAYERS; i++) {
        json_add_text(d, diff_ids, NULL, RELEASE_TEXT(d, "sha256:%s", image->diff_ids[i]));
    }
    return json;
}

static int store_image(struct release_packer *p, const struct release *r,
                       struct release_image *image, const char *const keys[RELEASE_LAYERS],
                       bool has_entry_point, struct chassis_error *err)
{
    struct dctl *d = p->d;
    int rc = store_json(p, config_of(d, r, image, has_entry_point), &image->config, err);
    if (rc != 0) {
        return rc;
    }
    struct dctl_node *manifest = new_document(d, OCI_MANIFEST);
    add_descriptor(d, manifest, "config", OCI_CONFIG, image->config);
    struct dctl_node *layers = json_add_list(d, manifest, "layers");
    for (int i = 0; i < RELEASE_LAYERS; i++) {
        struct dctl_node *layer = add_descriptor(d, layers, NULL, OCI_LAYER, image->layers[i]);
        struct dctl_node *annotations = json_add_map(d, layer, "annotations");
        json_add_text(d, annotations, "draft.files", keys[i]);
        json_add_text(d, annotations, "draft.unpacked",
                      RELEASE_TEXT(d, "%" PRIu64, image->unpacked_bytes[i]));
    }
    return store_json(p, manifest, &image->manifest, err);
}

static int store_index(struct release_packer *p, struct release *r, struct chassis_error *err)
{
    struct dctl *d = p->d;
    struct dctl_node *index = new_document(d, OCI_INDEX);
    struct dctl_node *manifests = json_add_list(d, index, "manifests");
    for (const struct release_image *i = r->images; i != r->images + r->n_images; i++) {
        struct dctl_node *m = add_descriptor(d, manifests, NULL, OCI_MANIFEST, i->manifest);
        add_platform(d, json_add_map(d, m, "platform"), i);
    }
    struct dctl_node *annotations = json_add_map(d, index, "annotations");
    json_add_text(d, annotations, "draft.format", RELEASE_FORMAT);
    json_add_text(d, annotations, "draft.release", r->id);
    json_add_text(d, annotations, OCI_ANNOTATION("title"), r->service);
    json_add_text(d, annotations, OCI_ANNOTATION("version"), r->version);
    add_origin(d, annotations, r);
    return store_json(p, index, &r->index, err);
}

static int pack_layers(struct release_packer *p, const struct release_target *target,
                       struct release_image *image, const char *keys[RELEASE_LAYERS],
                       uint64_t *new_bytes, struct chassis_error *err)
{
    struct release_tree tree = {.d = p->d, .target = target, .work = p->work};
    int rc = release_tree_collect(&tree, err);
    if (rc != 0) {
        return rc;
    }
    CHASSIS_TRY(release_tree_add_served(&tree, err));
    rc = release_tree_add_parts(&tree, &p->packages, err);
    image->architecture = target->elf.architecture;
    *new_bytes = 0;
    for (int i = 0; rc == 0 && i < RELEASE_LAYERS; i++) {
        struct release_known_layer layer = {0};
        rc = pack_layer(p, &tree, (enum release_layer)i, &layer, new_bytes, err);
        keys[i] = layer.key;
        image->layers[i] = layer.blob;
        image->diff_ids[i] = layer.diff_id;
        image->unpacked_bytes[i] = layer.unpacked_bytes;
    }
    return rc;
}

int release_pack(struct release_packer *p, const struct release_target *targets, size_t n_targets,
                 struct release *ret_release, uint64_t new_bytes[RELEASE_IMAGES_MAX],
                 struct chassis_error *err)
{
    const char *keys[RELEASE_IMAGES_MAX][RELEASE_LAYERS] = {0};
    struct release r = {.folder = p->folder,
                        .service = targets->name,
                        .version = targets->version,
                        .commit = p->commit,
                        .created = p->created,
                        .n_images = n_targets};
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < n_targets; i++) {
        rc = pack_layers(p, &targets[i], &r.images[i], keys[i], &new_bytes[i], err);
    }
    if (rc != 0) {
        return rc;
    }
    r.id = release_id_of(p->d, &r);
    r.name = RELEASE_TEXT(p->d, "%s+%s", r.version, r.id);
    for (size_t i = 0; rc == 0 && i < n_targets; i++) {
        rc = store_image(p, &r, &r.images[i], keys[i], targets[i].has_entry_point, err);
    }
    if (rc == 0 && (rc = store_index(p, &r, err)) == 0) {
        *ret_release = r;
    }
    return rc;
}

static void remove_unused(struct release_packer *p, const struct release *releases, size_t n)
{
    struct host_words used = {0}, present = {0};
    for (const struct release *r = releases; r != releases + n; r++) {
        for (size_t i = 0; i < r->n_images; i++) {
            struct release_blob blobs[RELEASE_BLOBS_MAX];
            for (size_t k = release_blobs(r, &r->images[i], RELEASE_LIBRARIES, blobs); k-- != 0;) {
                host_words_add(p->d, &used, blobs[k].digest);
            }
        }
    }
    release_list_files(p->d, release_blob_path(p->d, p->folder, ""), &present, NULL);
    for (size_t i = 0; i < present.n; i++) {
        if (!host_words_have(&used, present.items[i])) {
            unlink(release_blob_path(p->d, p->folder, present.items[i]));
        }
    }
}

int release_packer_commit(struct release_packer *p, const struct release *releases, size_t n,
                          struct chassis_error *err)
{
    struct dctl *d = p->d;
    struct dctl_node *index = new_document(d, OCI_INDEX);
    struct dctl_node *manifests = json_add_list(d, index, "manifests");
    for (const struct release *r = releases; r != releases + n; r++) {
        struct dctl_node *m = add_descriptor(d, manifests, NULL, OCI_INDEX, r->index);
        json_add_text(d, json_add_map(d, m, "annotations"), OCI_ANNOTATION("ref.name"), r->service);
    }
    int rc = host_sync_folder(release_blob_path(d, p->folder, ""), err);
    if (rc != 0) {
        return rc;
    }
    rc = host_write(RELEASE_TEXT(d, "%s/oci-layout", p->folder),
                    chassis_view_str("{\"imageLayoutVersion\":\"1.0.0\"}"), 0644, false, err);
    if (rc != 0) {
        return rc;
    }
    rc = host_write(RELEASE_TEXT(d, "%s/index.json", p->folder),
                    chassis_view_str(dctl_json_text(&d->arena, index)), 0644, false, err);
    if (rc == 0) {
        remove_unused(p, releases, n);
    }
    return rc;
}
