/* dctl release, and dctl releases list and parts. */
#include <limits.h>
#include <unistd.h>

#include "build.h"
#include "cli/context.h"
#include "files.h"

static double megabytes(uint64_t bytes)
{
    return (double)bytes / 1e6;
}

static uint64_t size_of(const struct release_image *image)
{
    return image->layers[0].size + image->layers[1].size + image->layers[2].size;
}

/* The folder of the nearest draft.yaml; "." without one, or if it is here. */
static const char *project_folder(struct dctl *d)
{
    const char *file = access("draft.yaml", F_OK) != 0 ? dctl_context_upward(d) : NULL;
    const char *slash = file != NULL ? strrchr(file, '/') : NULL;
    return slash != NULL ? RELEASE_TEXT(d, "%.*s", (int)(slash - file) + (slash == file), file)
                         : ".";
}

static const char *default_layout(struct dctl *d)
{
    const char *project = project_folder(d);
    return strcmp(project, ".") == 0 ? "dist" : RELEASE_TEXT(d, "%s/dist", project);
}

static const char *const *all_of(struct dctl *d, const char *option)
{
    struct host_words values = {0};
    for (unsigned i = 0; dctl_repeated(d, option, i) != NULL; i++) {
        host_words_add(d, &values, dctl_repeated(d, option, i));
    }
    return values.items;
}

static struct dctl_node *add_image(struct dctl *d, struct dctl_node *list, const struct release *r,
                                   const struct release_image *image)
{
    struct dctl_node *row = json_add_map(d, list, NULL);
    json_add_text(d, row, "service", r->service);
    json_add_text(d, row, "release", r->name);
    json_add_text(d, row, "version", r->version);
    json_add_text(d, row, "id", r->id);
    json_add_text(d, row, "architecture", image->architecture);
    dctl_add_u64(&d->arena, row, "bytes", size_of(image));
    json_add_text(d, row, "commit", r->commit);
    json_add_text(d, row, "created", r->created);
    json_add_text(d, row, "digest", RELEASE_TEXT(d, "sha256:%s", r->index.digest));
    return row;
}

static void add_changes(struct dctl *d, struct dctl_node *list, const struct release_result *r)
{
    static const char *const kinds[] = {"breaking", "allowed", "warning", "added"};
    struct dctl_node *contract = json_add_map(d, list, NULL);
    json_add_text(d, contract, "service", r->release.service);
    json_add_text(d, contract, "summary", r->changes.summary);
    struct dctl_node *changes = json_add_list(d, contract, "changes");
    for (size_t i = 0; i < r->changes.n; i++) {
        struct dctl_node *change = json_add_map(d, changes, NULL);
        json_add_text(d, change, "kind", kinds[r->changes.items[i].kind]);
        json_add_text(d, change, "subject", r->changes.items[i].subject);
        json_add_text(d, change, "text", r->changes.items[i].text);
    }
    struct dctl_node *migrations = json_add_list(d, contract, "new_migrations");
    for (const char **name = r->changes.new_migrations; *name != NULL; name++) {
        json_add_text(d, migrations, NULL, *name);
    }
}

static void print_tree(struct dctl *d, const char *folder, const struct release_results *results)
{
    struct dctl_node *top = dctl_map(&d->arena);
    json_add_text(d, top, "folder", results->refused ? NULL : folder);
    struct dctl_node *images = json_add_list(d, top, "images");
    struct dctl_node *contracts = json_add_list(d, top, "contracts");
    for (const struct release_result *r = results->items; r != results->items + results->n; r++) {
        for (size_t i = 0; i < r->release.n_images; i++) {
            dctl_add_u64(&d->arena, add_image(d, images, &r->release, &r->release.images[i]),
                         "new_bytes", r->new_bytes[i]);
        }
        if (r->changes.summary != NULL) {
            add_changes(d, contracts, r);
        }
    }
    dctl_print(d, top, NULL);
}

static void print_lines(struct dctl *d, const char *folder, const struct release_results *results)
{
    const struct release_result *end = results->items + results->n;
    int width = 0;
    for (const struct release_result *r = results->items; r != end; r++) {
        int len = (int)strlen(r->release.service);
        width = len > width ? len : width;
    }
    for (const struct release_result *r = results->items; r != end; r++) {
        if (r->changes.summary != NULL) {
            dctl_printf(d->out, "%-*s  contract: %s\n", width, r->release.service,
                        r->changes.summary);
            release_changes_print(d->out, &r->changes);
            for (const char **name = r->changes.new_migrations; *name != NULL; name++) {
                dctl_printf(d->out, "    new migration: %s\n", *name);
            }
        }
        for (size_t i = 0; i < r->release.n_images; i++) {
            const struct release_image *image = &r->release.images[i];
            dctl_printf(d->out, "%-*s  %s  %s  %.1f MB, of which %.1f MB are new\n", width,
                        r->release.service, r->release.name, image->architecture,
                        megabytes(size_of(image)), megabytes(r->new_bytes[i]));
        }
    }
    if (!results->refused) {
        dctl_printf(d->out, "written to %s\n", folder);
    }
}

static int check_usage(struct dctl *d, const struct release_request *r)
{
    bool cross = r->architecture != NULL && strcmp(r->architecture, release_architecture()) != 0;
    if (r->builds != NULL && (r->architecture != NULL || r->defines != NULL)) {
        return dctl_usage(d, "--from builds nothing, so it takes no --arch or --define");
    }
    if (cross && r->sysroot == NULL) {
        return dctl_usage(d, "--arch %s needs --sysroot, a folder with the libraries for it",
                          r->architecture);
    }
    if (!cross && (r->sysroot != NULL || r->toolchain != NULL)) {
        return dctl_usage(d, "--sysroot and --toolchain need --arch with another processor");
    }
    if (r->allowed != NULL && r->check_against == NULL) {
        return dctl_usage(d, "--allow-breaking needs --check-against");
    }
    return r->folder[0] == '\0' ? dctl_usage(d, "--to needs the name of a folder") : 0;
}

static int cmd_release(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct host_words services = {0};
    struct release_results results = {0};
    for (int i = 0; i < argc; i++) {
        host_words_add(d, &services, argv[i]);
    }
    struct release_request request = {
        .project = project_folder(d),
        .folder = dctl_field_or(d, "to", default_layout(d)),
        .services = services.items,
        .builds = all_of(d, "from"),
        .defines = all_of(d, "define"),
        .architecture = dctl_string(d, "arch"),
        .sysroot = dctl_string(d, "sysroot"),
        .toolchain = dctl_string(d, "toolchain"),
        .check_against = dctl_string(d, "check-against"),
        .allowed = all_of(d, "allow-breaking"),
    };
    int rc = check_usage(d, &request);
    if (rc != 0 || (rc = release_make(d, &request, &results, err)) != 0) {
        return rc;
    }
    (d->format == DCTL_TABLE ? print_lines : print_tree)(d, request.folder, &results);
    fflush(d->out);
    return results.refused ? chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                               "the release would break callers of '%s'; nothing "
                                               "was written",
                                               request.check_against)
                           : DCTL_OK;
}

static int cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct release_layout layout = {0};
    struct dctl_node *rows = dctl_list(&d->arena);
    int rc = release_layout_open(d, dctl_field_or(d, "release", default_layout(d)), &layout, err);
    for (size_t i = 0; rc == 0 && i < layout.n_releases; i++) {
        const struct release *r = &layout.releases[i];
        for (size_t k = 0; rc == 0 && k < r->n_images; k++) {
            rc = release_verify(d, r, &r->images[k], RELEASE_LIBRARIES, err);
            add_image(d, rows, r, &r->images[k]);
        }
    }
    return rc != 0 ? rc
                   : dctl_print_table(d, rows, "SERVICE,RELEASE,ARCHITECTURE,BYTES,CREATED,COMMIT");
}

static int cmd_parts(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct release_layout layout = {0};
    struct release_contents contents = {0};
    int rc = release_layout_open(d, dctl_field_or(d, "release", default_layout(d)), &layout, err);
    if (rc != 0) {
        return rc;
    }
    const struct release *r = release_find(&layout, argv[0], err);
    const struct release_image *image =
        r != NULL ? release_image(r, dctl_field_or(d, "arch", r->images[0].architecture), err)
                  : NULL;
    if (image == NULL) {
        return CHASSIS_NOT_FOUND;
    }
    rc = release_contents_read(d, r, image, &contents, err);
    if (rc != 0) {
        return rc;
    }
    struct dctl_node *rows = dctl_list(&d->arena);
    for (size_t i = 0; i < contents.n_packages; i++) {
        const struct release_package *p = &contents.packages[i];
        struct dctl_node *row = json_add_map(d, rows, NULL);
        json_add_text(d, row, "package", p->name);
        json_add_text(d, row, "version", p->version);
        json_add_text(d, row, "licenses",
                      p->licenses[0] != '\0'
                          ? p->licenses
                          : RELEASE_TEXT(d, "see /usr/share/doc/%s/copyright", p->name));
    }
    return dctl_print_table(d, rows, "PACKAGE,VERSION,LICENSES");
}

static const char *const architectures[] = {"amd64", "arm64", NULL};

/* clang-format off */
static const struct dctl_option release_options[] = {
    {"to", 0, DCTL_FILE, "DIRECTORY", "Where the release is written (dist, in the project).", NULL,
     false},
    {"arch", 0, DCTL_CHOICE, "ARCH", "Also build for this processor: amd64, arm64.", architectures,
     false},
    {"sysroot", 0, DCTL_FILE, "DIRECTORY", "The system of --arch, with the chassis installed.", NULL,
     false},
    {"toolchain", 0, DCTL_FILE, "FILE",
     "CMake's toolchain file for --arch (one for Debian's cross compiler).", NULL, false},
    {"define", 'D', DCTL_STRING, "NAME=VALUE", "A variable for CMake.", NULL, true},
    {"from", 0, DCTL_FILE, "DIRECTORY",
     "Build nothing, and pack this CMake build folder; one for each processor.", NULL, true},
    {"check-against", 0, DCTL_FILE, "DIRECTORY",
     "Fail if the contracts would break callers of this earlier release.", NULL, false},
    {"allow-breaking", 0, DCTL_STRING, "NAME",
     "Accept a breaking change of this method, field, value or migration.", NULL, true},
    {0},
};

static const struct dctl_option list_options[] = {
    {"release", 0, DCTL_FILE, "DIRECTORY", "What dctl release has written (dist).", NULL, false},
    {0},
};

static const struct dctl_option parts_options[] = {
    {"release", 0, DCTL_FILE, "DIRECTORY", "What dctl release has written (dist).", NULL, false},
    {"arch", 0, DCTL_CHOICE, "ARCH", "Of the image for this processor (the first).", architectures,
     false},
    {0},
};

const struct dctl_command dctl_release_commands[] = {
    {"release", "[SERVICE…]", "Build a project's services and pack them as OCI images.",
     "Each image holds a program with all its libraries. It needs no Docker and no root. The same\n"
     "sources, compiler and libraries give the same release id.", 0, 64, release_options,
     cmd_release},
    {"releases list", "", "Verify the releases in a folder, and list them.", NULL, 0, 0,
     list_options, cmd_list},
    {"releases parts", "SERVICE", "List the Debian packages in a release, with their licences.",
     NULL, 1, 1, parts_options, cmd_parts},
    {0},
};
/* clang-format on */
