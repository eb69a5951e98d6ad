/* Reading /usr/share/draft/NAME of a release: see release.h. */
#include <errno.h>
#include <stdlib.h>

#include "base/base64.h"
#include "base/view.h"
#include "files.h"

static bool read_migrations(struct dctl *d, const struct dctl_node *json,
                            struct release_contract *contract)
{
    size_t cap = 0;
    for (const struct dctl_node *m = json_first(json, "migrations"); m != NULL; m = m->next) {
        struct release_migration one = {json_text(m, "name"), json_text(m, "checksum")};
        if (one.name[0] == '\0' || !release_is_digest(one.checksum)) {
            return false;
        }
        contract->migrations =
            host_grow(d, contract->migrations, &cap, contract->n_migrations, sizeof one);
        contract->migrations[contract->n_migrations++] = one;
    }
    return true;
}

const char *release_contract_encode(struct dctl *d, const struct release_contract *contract)
{
    struct dctl_node *json = dctl_map(&d->arena);
    struct chassis_buf text = {0};
    base64_encode(contract->descriptors, BASE64_PADDED, &text);
    dctl_add_view(&d->arena, json, "descriptors", chassis_arena_take(&d->arena, &text));
    struct dctl_node *list = json_add_list(d, json, "migrations");
    for (size_t i = 0; i < contract->n_migrations; i++) {
        struct dctl_node *m = json_add_map(d, list, NULL);
        json_add_text(d, m, "name", contract->migrations[i].name);
        json_add_text(d, m, "checksum", contract->migrations[i].checksum);
    }
    return dctl_json_text(&d->arena, json);
}

int release_contract_decode(struct dctl *d, struct chassis_view text,
                            struct release_contract *ret_contract, struct chassis_error *err)
{
    struct release_contract contract = {0};
    struct chassis_buf bytes = {0};
    struct dctl_node *json;
    int rc = dctl_json_parse(&d->arena, text, &json, err);
    if (rc != 0) {
        chassis_error_wrap(err, "read a contract");
        return rc;
    }
    const struct dctl_node *descriptors = json_member(json, "descriptors");
    bool good = descriptors != NULL && descriptors->kind == DCTL_TEXT &&
                base64_decode(descriptors->text, BASE64_LENIENT, &bytes) &&
                read_migrations(d, json, &contract);
    contract.descriptors = chassis_arena_take(&d->arena, &bytes);
    if (!good) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "the text is no contract of a release");
    }
    *ret_contract = contract;
    return 0;
}

static const char *property(const struct dctl_node *component, const char *name)
{
    for (const struct dctl_node *p = json_first(component, "properties"); p != NULL; p = p->next) {
        if (strcmp(json_text(p, "name"), name) == 0) {
            return json_text(p, "value");
        }
    }
    return "";
}

static const char *copy_text(struct dctl *d, const struct dctl_node *map, const char *key)
{
    return chassis_arena_strdup(&d->arena, json_text(map, key));
}

/* False unless the path stays below the folder that the release is unpacked in. */
static bool add_file(struct dctl *d, const struct dctl_node *component,
                     const struct release_package *package, struct release_contents *c, size_t *cap)
{
    uint64_t layer = 0;
    struct release_file file = {
        .path = copy_text(d, component, "name"),
        .digest = copy_text(d, json_first(component, "hashes"), "content"),
        .library = strcmp(property(component, "draft:kind"), "library") == 0,
        .executable = strcmp(property(component, "draft:kind"), "executable") == 0,
        .package = package,
    };
    if (file.path[0] != '/' || strstr(file.path, "/../") != NULL ||
        !release_is_digest(file.digest) ||
        !chassis_view_decimal(chassis_view_str(property(component, "draft:layer")), RELEASE_LAYERS,
                              &layer) ||
        layer == 0) {
        return false;
    }
    file.layer = (enum release_layer)(layer - 1);
    c->files = host_grow(d, c->files, cap, c->n_files, sizeof file);
    c->files[c->n_files++] = file;
    return true;
}

static struct release_package package_of(struct dctl *d, const struct dctl_node *component)
{
    struct chassis_buf names = {0};
    for (const struct dctl_node *l = json_first(component, "licenses"); l != NULL; l = l->next) {
        const char *name = json_text(json_member(l, "license"), "name");
        if (strncmp(name, "see /", 5) != 0) {
            chassis_buf_printf(&names, "%s%s", names.len != 0 ? ", " : "", name);
        }
    }
    struct release_package package = {copy_text(d, component, "name"),
                                      copy_text(d, component, "version"),
                                      RELEASE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(names))};
    chassis_buf_fini(&names);
    return package;
}

static bool read_parts(struct dctl *d, const struct dctl_node *bom, struct release_contents *c)
{
    const struct dctl_node *first = json_first(bom, "components");
    size_t n = 0, cap = 0;
    for (const struct dctl_node *part = first; part != NULL; part = part->next) {
        n++;
    }
    c->packages = chassis_arena_zalloc(&d->arena, (n + 1) * sizeof *c->packages);
    for (const struct dctl_node *part = first; part != NULL; part = part->next) {
        if (strcmp(json_text(part, "type"), "file") == 0 && !add_file(d, part, NULL, c, &cap)) {
            return false;
        }
        if (strncmp(json_text(part, "purl"), "pkg:deb/", 8) != 0) {
            continue;
        }
        struct release_package *package = &c->packages[c->n_packages++];
        *package = package_of(d, part);
        for (const struct dctl_node *f = json_first(part, "components"); f != NULL; f = f->next) {
            if (!add_file(d, f, package, c, &cap)) {
                return false;
            }
        }
    }
    return c->n_files != 0;
}

static int load(struct dctl *d, struct dctl *scratch, const char *root, const char *service,
                struct release_contents *ret_contents, struct chassis_error *err)
{
    const char *share = RELEASE_TEXT(d, "%s" RELEASE_SHARE "/%s", root, service);
    const struct dctl_node *facts = NULL, *bom = NULL;
    struct release_contents c = {0};
    int rc = release_read_json(d, RELEASE_TEXT(d, "%s/service.json", share), &facts, err);
    if (rc != 0) {
        return rc;
    }
    rc = release_read_json(scratch, RELEASE_TEXT(d, "%s/parts.cdx.json", share), &bom, err);
    if (rc != 0) {
        return rc;
    }
    rc = release_read_file(d, RELEASE_TEXT(d, "%s/contract.binpb", share), &c.contract.descriptors,
                           err);
    if (rc != 0) {
        return rc;
    }
    if (!read_migrations(d, facts, &c.contract) || !read_parts(d, bom, &c)) {
        return chassis_error_set(err, CHASSIS_MALFORMED,
                                 "'%s' has no valid list of parts and migrations", share);
    }
    const struct dctl_node *replicated = json_member(facts, "replicated");
    c.replicated = replicated != NULL && replicated->boolean;
    const struct dctl_node *repository = json_member(facts, "repository");
    c.repository = repository != NULL && repository->boolean;
    *ret_contents = c;
    return 0;
}

/* The parsed list of parts takes 2 kB for each file, and a step reads it several times. */
int release_contents_load(struct dctl *d, const char *root, const char *service,
                          struct release_contents *ret_contents, struct chassis_error *err)
{
    struct dctl scratch = {0};
    chassis_arena_init(&scratch.arena, NULL, 0, 0);
    int rc = load(d, &scratch, root, service, ret_contents, err);
    chassis_arena_fini(&scratch.arena);
    return rc;
}

int release_contents_read(struct dctl *d, const struct release *release,
                          const struct release_image *image, struct release_contents *ret_contents,
                          struct chassis_error *err)
{
    struct release_blob layer = image->layers[RELEASE_PROGRAM];
    int rc = release_blob_verify(d, release->folder, layer, err);
    if (rc != 0) {
        return rc;
    }
    const char *tmp = getenv("TMPDIR");
    char *root = RELEASE_TEXT(d, "%s/dctl-release-XXXXXX", tmp != NULL && *tmp ? tmp : "/tmp");
    if (mkdtemp(root) == NULL) {
        return chassis_error_code(err, -errno, "make '%s'", root);
    }
    rc = release_extract(d, release_blob_path(d, release->folder, layer.digest), RELEASE_SHARE,
                         root, err);
    if (rc == 0) {
        rc = release_contents_load(d, root, release->service, ret_contents, err);
    }
    release_remove_tree(root, NULL);
    return rc;
}
