/* The packages that an image's files came from, and its list of parts (CycloneDX 1.5): see tree.h. */
#include <ctype.h>
#include <unistd.h>

#include "base/view.h"
#include "tree.h"

/* A Debian package. */
struct release_part {
    const char *query; /* "libc6:amd64" */
    const char *name, *version, *architecture, *source;
};

struct release_origin {
    const char *sysroot, *path;
    struct release_part *part; /* NULL = no package has the file */
};

static struct release_origin *find_origin(const struct release_packages *known, const char *sysroot,
                                          const char *path)
{
    for (size_t i = 0; i < known->n; i++) {
        struct release_origin *o = &known->origins[i];
        if (strcmp(o->path, path) == 0 && strcmp(o->sysroot, sysroot) == 0) {
            return o;
        }
    }
    return NULL;
}

static struct host_words dpkg_query(struct dctl *d, const char *sysroot, const char *verb)
{
    struct host_words argv = {0};
    host_words_add(d, &argv, "dpkg-query");
    host_words_add(d, &argv, RELEASE_TEXT(d, "--admindir=%s/var/lib/dpkg", sysroot));
    host_words_add(d, &argv, verb);
    return argv;
}

/* Its output is usable also when it fails: it does so if one of the files is unknown. */
static char *ask_dpkg(struct dctl *d, const struct host_words *argv)
{
    struct chassis_error ignored = {0};
    const char *printed = "";
    release_run(d, argv->items, &printed, &ignored);
    return chassis_arena_strdup(&d->arena, printed);
}

static struct release_part *part_called(struct dctl *d, const struct release_packages *known,
                                        const char *sysroot, const char *query)
{
    for (size_t i = 0; i < known->n; i++) {
        const struct release_origin *o = &known->origins[i];
        if (o->part != NULL && strcmp(o->part->query, query) == 0 &&
            strcmp(o->sysroot, sysroot) == 0) {
            return o->part;
        }
    }
    struct release_part *part = chassis_arena_zalloc(&d->arena, sizeof *part);
    part->query = query;
    return part;
}

/* Lines are "libc6:amd64: /lib/x86_64-linux-gnu/libc.so.6", or speak of diversions. */
static void take_owners(struct dctl *d, struct release_packages *known, const char *sysroot,
                        char *text, struct host_words *queries)
{
    for (char *line; (line = strsep(&text, "\n")) != NULL;) {
        const char *colon = strstr(line, ": /");
        size_t len = strcspn(line, ", ");
        if (colon == NULL || (line[len] != ',' && line + len != colon + 1)) {
            continue;
        }
        struct release_origin *o = find_origin(known, sysroot, colon + 2);
        o = o != NULL ? o : find_origin(known, sysroot, RELEASE_TEXT(d, "/usr%s", colon + 2));
        if (o != NULL) {
            const char *query = RELEASE_TEXT(d, "%.*s", (int)len - (line[len] != ','), line);
            o->part = part_called(d, known, sysroot, query);
            host_words_add(d, queries, query);
        }
    }
}

static void take_versions(struct dctl *d, const struct release_packages *known, const char *sysroot,
                          char *text)
{
    for (char *line; (line = strsep(&text, "\n")) != NULL;) {
        struct release_part *part = part_called(d, known, sysroot, strsep(&line, "\t"));
        const char *name = strsep(&line, "\t"), *version = strsep(&line, "\t");
        const char *architecture = strsep(&line, "\t");
        if (line != NULL) {
            *part = (struct release_part){part->query, name, version, architecture, line};
        }
    }
}

/* dpkg knows a file of /usr/lib by that path or by /lib, as its package has it. */
static void look_up(struct release_tree *t, struct release_packages *known)
{
    struct dctl *d = t->d;
    const char *sysroot = t->target->sysroot;
    struct host_words search = dpkg_query(d, sysroot, "--search");
    size_t before = known->n;
    for (const struct release_entry *e = t->entries; e != t->entries + t->n; e++) {
        if (e->origin == NULL || find_origin(known, sysroot, e->origin) != NULL) {
            continue;
        }
        known->origins =
            host_grow(d, known->origins, &known->cap, known->n, sizeof *known->origins);
        known->origins[known->n++] = (struct release_origin){sysroot, e->origin, NULL};
        if (strpbrk(e->origin, "*?[\\") == NULL) {
            host_words_add(d, &search, e->origin);
        }
        if (strncmp(e->origin, "/usr/lib", 8) == 0) {
            host_words_add(d, &search, e->origin + strlen("/usr"));
        }
    }
    if (known->n == before) {
        return;
    }
    struct host_words show = dpkg_query(d, sysroot, "--show");
    host_words_add(d, &show,
                   "--showformat=${binary:Package}\\t${Package}\\t${Version}\\t${Architecture}"
                   "\\t${source:Package}\\n");
    size_t options = show.n;
    take_owners(d, known, sysroot, ask_dpkg(d, &search), &show);
    if (show.n != options) {
        take_versions(d, known, sysroot, ask_dpkg(d, &show));
    }
}

static const char *copyright_path(struct dctl *d, const struct release_part *part)
{
    return RELEASE_TEXT(d, "/usr/share/doc/%s/copyright", part->name);
}

/* A package's copyright file travels in the first layer that has one of its files. */
static int add_copyrights(struct release_tree *t, const struct release_packages *known,
                          struct chassis_error *err)
{
    struct chassis_buf unknown = {0};
    size_t n = t->n;
    int rc = 0;
    for (size_t k = 0; rc == 0 && k < RELEASE_LAYERS * n; k++) {
        struct release_entry *e = &t->entries[k % n];
        if (e->layer != k / n) {
            continue;
        }
        const struct release_part *part =
            e->origin != NULL ? find_origin(known, t->target->sysroot, e->origin)->part : NULL;
        bool first = k % n == 0 || e[-1].part != part;
        e->part = part != NULL && part->name != NULL ? part : NULL;
        const char *path = e->part != NULL && first ? copyright_path(t->d, part) : NULL;
        const char *source = path != NULL ? release_tree_resolve(t, path) : NULL;
        if (source != NULL) {
            rc = release_tree_add_copy(
                t,
                (struct release_entry){
                    .layer = e->layer, .path = path, .source = source, .part = part},
                err);
        } else if (e->library && (e->part == NULL || first) && e->source != NULL &&
                   strncmp(e->source, t->work, strlen(t->work)) != 0 && unknown.len < 200) {
            chassis_buf_printf(&unknown, " %s", strrchr(e->path, '/') + 1);
        }
    }
    if (unknown.len != 0) {
        dctl_printf(t->d->err,
                    "dctl: warning: %s lacks the licences of libraries that no Debian package "
                    "describes:%s%s\n",
                    t->target->name, (const char *)unknown.data, unknown.len >= 200 ? " …" : "");
    }
    chassis_buf_fini(&unknown);
    return rc;
}

static void add_license(struct dctl *d, struct dctl_node *licenses, const char *name)
{
    json_add_text(d, json_add_map(d, json_add_map(d, licenses, NULL), "license"), "name", name);
}

/* The short names of a copyright file in Debian's machine-readable format, else its path. */
static void add_licenses(const struct release_tree *t, const struct release_part *part,
                         struct dctl_node *component)
{
    struct dctl *d = t->d;
    const char *path = copyright_path(d, part), *source = release_tree_resolve(t, path);
    struct chassis_view text = {0};
    struct host_words names = {0};
    if (source == NULL || release_read_file(d, source, &text, NULL) != 0) {
        return;
    }
    struct dctl_node *licenses = json_add_list(d, component, "licenses");
    const char *at =
        strncmp((const char *)text.data, "Format:", 7) == 0 ? (const char *)text.data : "";
    while ((at = strstr(at, "\nLicense:")) != NULL) {
        at += strlen("\nLicense:");
        at += strspn(at, " \t");
        size_t len = 0;
        while (isprint((unsigned char)at[len])) {
            len++;
        }
        while (len != 0 && at[len - 1] == ' ') {
            len--;
        }
        const char *name = chassis_arena_strndup(&d->arena, at, len);
        if (len != 0 && !host_words_have(&names, name)) {
            host_words_add(d, &names, name);
            add_license(d, licenses, name);
        }
    }
    if (names.n == 0) {
        add_license(d, licenses, RELEASE_TEXT(d, "see %s", path));
    }
}

static void add_property(struct dctl *d, struct dctl_node *list, const char *name,
                         const char *value)
{
    struct dctl_node *property = json_add_map(d, list, NULL);
    json_add_text(d, property, "name", name);
    json_add_text(d, property, "value", value);
}

static void add_files(const struct release_tree *t, const struct release_part *part,
                      struct dctl_node *components)
{
    struct dctl *d = t->d;
    for (const struct release_entry *e = t->entries; e != t->entries + t->n; e++) {
        if (e->kind != ENTRY_FILE || e->part != part) {
            continue;
        }
        struct dctl_node *file = json_add_map(d, components, NULL);
        json_add_text(d, file, "type", "file");
        json_add_text(d, file, "name", e->path);
        struct dctl_node *hash = json_add_map(d, json_add_list(d, file, "hashes"), NULL);
        json_add_text(d, hash, "alg", "SHA-256");
        json_add_text(d, hash, "content", e->blob.digest);
        struct dctl_node *properties = json_add_list(d, file, "properties");
        add_property(d, properties, "draft:layer", RELEASE_TEXT(d, "%d", (int)e->layer + 1));
        if (e->library) {
            add_property(d, properties, "draft:kind", "library");
        } else if (t->target->files != NULL && e->mode == 0755) {
            add_property(d, properties, "draft:kind", "executable");
        }
    }
}

static const char *escaped(struct dctl *d, const char *text)
{
    struct chassis_buf out = {0};
    for (const unsigned char *c = (const unsigned char *)text; *c != '\0'; c++) {
        chassis_buf_printf(&out, isalnum(*c) || strchr("._-~", *c) != NULL ? "%c" : "%%%02X", *c);
    }
    return (const char *)chassis_arena_take(&d->arena, &out).data;
}

/* A value of os-release(5), such as "debian" for ID. */
static const char *system_fact(const struct release_tree *t, const char *key, const char *otherwise)
{
    const char *source = release_tree_resolve(t, "/usr/lib/os-release");
    struct chassis_view text = {0};
    if (source == NULL || release_read_file(t->d, source, &text, NULL) != 0) {
        return otherwise;
    }
    const char *at = strstr(RELEASE_TEXT(t->d, "\n%s", (const char *)text.data),
                            RELEASE_TEXT(t->d, "\n%s=", key));
    if (at == NULL) {
        return otherwise;
    }
    at += strlen(key) + 2;
    at += *at == '"';
    return RELEASE_TEXT(t->d, "%.*s", (int)strcspn(at, "\"\n"), at);
}

static struct dctl_node *add_library(struct dctl *d, struct dctl_node *components, const char *name,
                                     const char *version)
{
    struct dctl_node *component = json_add_map(d, components, NULL);
    json_add_text(d, component, "type", "library");
    json_add_text(d, component, "name", name);
    json_add_text(d, component, "version", version);
    return component;
}

/* Scanners for vulnerabilities need the distribution and the source package in the package URL. */
static const char *format_package_url(const struct release_tree *t, const struct release_part *p)
{
    struct dctl *d = t->d;
    const char *system = system_fact(t, "ID", "debian");
    const char *distro = RELEASE_TEXT(d, "%s-%s", system, system_fact(t, "VERSION_ID", "unstable"));
    return RELEASE_TEXT(d, "pkg:deb/%s/%s@%s?arch=%s&distro=%s&upstream=%s", system,
                        escaped(d, p->name), escaped(d, p->version), p->architecture, distro,
                        escaped(d, p->source));
}

/* Lists the libraries that are compiled into the program. */
static void add_static_parts(const struct release_tree *t, struct dctl_node *components)
{
    struct dctl *d = t->d;
    struct dctl_node *part = add_library(d, components, "draft", t->target->chassis_version);
    add_license(d, json_add_list(d, part, "licenses"), "Apache-2.0");
    part = add_library(d, components, "libraft", "0.22.1");
    add_license(d, json_add_list(d, part, "licenses"), "LGPL-3.0 with a linking exception");
    const struct release_part llhttp = {.name = "node-llhttp",
                                        .version = t->target->llhttp_version,
                                        .architecture = "all",
                                        .source = t->target->llhttp_source};
    if (llhttp.version[0] == '\0') {
        return;
    }
    part = add_library(d, components, llhttp.name, llhttp.version);
    add_license(d, json_add_list(d, part, "licenses"), "MIT");
    if (llhttp.source[0] != '\0') {
        json_add_text(d, part, "purl", format_package_url(t, &llhttp));
    }
}

static void add_packages(const struct release_tree *t, struct dctl_node *components)
{
    struct dctl *d = t->d;
    struct host_words listed = {0};
    for (const struct release_entry *e = t->entries; e != t->entries + t->n; e++) {
        const struct release_part *p = e->part;
        if (p == NULL || host_words_have(&listed, p->query)) {
            continue;
        }
        host_words_add(d, &listed, p->query);
        struct dctl_node *component = add_library(d, components, p->name, p->version);
        json_add_text(d, component, "purl", format_package_url(t, p));
        add_licenses(t, p, component);
        add_files(t, p, json_add_list(d, component, "components"));
    }
}

int release_tree_add_parts(struct release_tree *t, struct release_packages *known,
                           struct chassis_error *err)
{
    struct dctl *d = t->d;
    look_up(t, known);
    int rc = add_copyrights(t, known, err);
    if (rc != 0) {
        return rc;
    }
    struct dctl_node *bom = dctl_map(&d->arena);
    json_add_text(d, bom, "bomFormat", "CycloneDX");
    json_add_text(d, bom, "specVersion", "1.5");
    dctl_add_u64(&d->arena, bom, "version", 1);
    struct dctl_node *subject = json_add_map(d, json_add_map(d, bom, "metadata"), "component");
    json_add_text(d, subject, "type", "application");
    json_add_text(d, subject, "name", t->target->name);
    json_add_text(d, subject, "version", t->target->version);
    struct dctl_node *components = json_add_list(d, bom, "components");
    if (t->target->chassis_version[0] != '\0') {
        add_static_parts(t, components);
    }
    add_packages(t, components);
    add_files(t, NULL, components);
    struct chassis_view text = chassis_view_str(dctl_json_text(&d->arena, bom));
    if (text.len > RELEASE_FILE_MAX) {
        return chassis_error_set(err, CHASSIS_TOO_LARGE,
                                 "%zu files are too many: name some in .draftignore", t->n);
    }
    release_tree_add_text(t, RELEASE_PROGRAM,
                          RELEASE_TEXT(d, RELEASE_SHARE "/%s/parts.cdx.json", t->target->name),
                          text);
    return 0;
}
