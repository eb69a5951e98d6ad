/* Which files an image needs: see tree.h. */
#include "tree.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/array.h"
#include "base/view.h"

#define ZONES       "/usr/share/zoneinfo"
#define AUTHORITIES "/usr/share/ca-certificates/mozilla"
#define BUNDLE      "/etc/ssl/certs/ca-certificates.crt"
#define LOCALE      "/usr/lib/locale/C.utf8"
#define LICENSES    "/usr/share/common-licenses"

enum { LINKS_MAX = 16 };

static const char *base_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash != NULL ? slash + 1 : path;
}

static const char *folder_of(struct dctl *d, const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash != NULL ? RELEASE_TEXT(d, "%.*s", (int)(slash - path), path) : ".";
}

static bool has_path(const struct release_tree *t, const char *path)
{
    for (size_t i = 0; i < t->n; i++) {
        if (strcmp(t->entries[i].path, path) == 0) {
            return true;
        }
    }
    return false;
}

struct release_entry *release_tree_append(struct release_tree *t, struct release_entry entry)
{
    t->entries = host_grow(t->d, t->entries, &t->cap, t->n, sizeof entry);
    t->entries[t->n] = entry;
    return &t->entries[t->n++];
}

struct release_entry *release_tree_add(struct release_tree *t, struct release_entry entry)
{
    return has_path(t, entry.path) ? NULL : release_tree_append(t, entry);
}

int release_tree_add_copy(struct release_tree *t, struct release_entry entry,
                          struct chassis_error *err)
{
    entry.mode = entry.mode != 0 ? entry.mode : 0644;
    struct release_entry *added = release_tree_add(t, entry);
    return added != NULL ? release_hash_file(t->d, entry.source, &added->blob, err) : 0;
}

void release_tree_add_text(struct release_tree *t, enum release_layer layer, const char *path,
                           struct chassis_view data)
{
    release_tree_add(t, (struct release_entry){.layer = layer,
                                               .path = path,
                                               .mode = 0644,
                                               .data = data,
                                               .blob = {release_hash(t->d, data), data.len}});
}

static void add_link(struct release_tree *t, const char *path, const char *target)
{
    release_tree_add(t, (struct release_entry){.kind = ENTRY_LINK, .path = path, .source = target});
}

/* NULL if the path is no link. */
static const char *link_target(struct dctl *d, const char *path)
{
    char target[PATH_MAX];
    ssize_t len = readlink(path, target, sizeof target);
    return len > 0 ? chassis_arena_strndup(&d->arena, target, (size_t)len) : NULL;
}

static const char *follow(const struct release_tree *t, const char *path)
{
    char full[PATH_MAX];
    for (int i = 0; i < LINKS_MAX; i++) {
        const char *target = link_target(t->d, path);
        if (target == NULL) {
            return realpath(path, full) != NULL ? chassis_arena_strdup(&t->d->arena, full) : NULL;
        }
        path = target[0] == '/' ? RELEASE_TEXT(t->d, "%s%s", t->target->sysroot, target)
                                : RELEASE_TEXT(t->d, "%s/%s", folder_of(t->d, path), target);
    }
    return NULL;
}

const char *release_tree_resolve(const struct release_tree *t, const char *path)
{
    return follow(t, RELEASE_TEXT(t->d, "%s%s", t->target->sysroot, path));
}

/* The path within the target's system; NULL if the file lies outside the sysroot. */
static const char *origin_of(const struct release_tree *t, const char *source)
{
    size_t len = strlen(t->target->sysroot);
    return strncmp(source, t->target->sysroot, len) == 0 && source[len] == '/' ? source + len
                                                                               : NULL;
}

/* --- programs and libraries --- */

static bool fits(const struct release_tree *t, const char *source)
{
    struct release_elf elf;
    return source != NULL && release_elf_read(t->d, source, &elf, NULL) == 0 &&
           strcmp(elf.architecture, t->target->elf.architecture) == 0;
}

static const char *find_in_run_path(const struct release_tree *t, const char *name,
                                    const char *user, const char *run_path)
{
    for (const char *p = run_path; p != NULL && *p != '\0'; p += *p == ':') {
        const char *folder = RELEASE_TEXT(t->d, "%.*s", (int)strcspn(p, ":"), p);
        p += strlen(folder);
        if (strncmp(folder, "$ORIGIN", 7) == 0 || strncmp(folder, "${ORIGIN}", 9) == 0) {
            folder = RELEASE_TEXT(t->d, "%s%s", folder_of(t->d, user),
                                  folder + (folder[1] == '{' ? 9 : 7));
        }
        const char *source = follow(t, RELEASE_TEXT(t->d, "%s/%s", folder, name));
        if (fits(t, source)) {
            return source;
        }
    }
    return NULL;
}

/* Looks where the loaders of the usual systems do. LD_LIBRARY_PATH and ld.so.conf belong to one
 * machine, and would make the release depend on it. */
static const char *find_in_system(const struct release_tree *t, const char *name)
{
    static const char *const folders[] = {"/usr/local/lib",   "/lib",   "/usr/lib",
                                          "/usr/local/lib64", "/lib64", "/usr/lib64"};
    const char *triplet = strcmp(t->target->elf.architecture, "amd64") == 0 ? "/x86_64-linux-gnu"
                                                                            : "/aarch64-linux-gnu";
    for (size_t i = 0; i < 2 * ARRAY_LEN(folders); i++) {
        const char *source = release_tree_resolve(
            t, RELEASE_TEXT(t->d, "%s%s/%s", folders[i / 2], i % 2 == 0 ? triplet : "", name));
        if (fits(t, source)) {
            return source;
        }
    }
    return NULL;
}

/* A program or library that needs others. */
struct release_user {
    const char *source;
    struct release_elf elf;
    enum release_layer layer; /* of what it needs */
    const struct release_user *needed_by;
    struct release_user *next;
};

static const char *find_for(const struct release_tree *t, const char *name,
                            const struct release_user *user)
{
    if (user->elf.run_path != NULL && !user->elf.inherits_run_path) {
        return find_in_run_path(t, name, user->source, user->elf.run_path);
    }
    const char *found = NULL;
    for (; user != NULL && found == NULL; user = user->needed_by) {
        if (user->elf.inherits_run_path) {
            found = find_in_run_path(t, name, user->source, user->elf.run_path);
        }
    }
    return found;
}

/* These come with Draft, which gives them only UTF-8. The converters would add 8 MB to every release. */
static bool converts_nothing(const char *path)
{
    for (const char *const *name =
             RELEASE_WORDS("libstdc++.", "libidn2.", "libpsl.", "libunistring.", "libmariadb.");
         *name != NULL; name++) {
        if (strncmp(base_name(path), *name, strlen(*name)) == 0) {
            return true;
        }
    }
    return false;
}

/* Adds a program, plugin or library, and queues it. The libraries of the programs change least often,
 * so they have a layer of their own. */
static int add_object(struct release_tree *t, struct release_entry entry, bool strip,
                      const struct release_user *needed_by, struct chassis_error *err)
{
    struct release_elf elf = {.architecture = ""};
    const char *source = follow(t, entry.source);
    source = source != NULL ? source : entry.source;
    int rc = release_elf_read(t->d, source, &elf, err);
    if (rc != 0) {
        return rc;
    }
    if (strcmp(elf.architecture, t->target->elf.architecture) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "'%s' is for %s, not for %s",
                                 source, elf.architecture, t->target->elf.architecture);
    }
    entry.mode = 0755;
    entry.origin = origin_of(t, source);
    if (entry.origin != NULL && strncmp(entry.origin, "/usr/", 5) != 0 &&
        strncmp(entry.origin, "/lib", 4) != 0) {
        entry.origin = NULL; /* to ask dpkg takes a while */
    }
    entry.source = source;
    if (strip && elf.has_symbols) {
        entry.source = RELEASE_TEXT(t->d, "%s/stripped-%zu", t->work, t->n);
        rc = release_run(t->d, RELEASE_WORDS(t->target->strip, "-o", entry.source, source), NULL,
                         err);
    }
    if (rc == 0) {
        rc = release_tree_add_copy(t, entry, err);
    }
    enum release_layer layer = entry.layer == RELEASE_PROGRAM ? RELEASE_LIBRARIES : entry.layer;
    struct release_user **last = &t->waiting;
    while (*last != NULL) {
        last = &(*last)->next;
    }
    *last = chassis_arena_alloc(&t->d->arena, sizeof **last);
    **last = (struct release_user){source, elf, layer, needed_by, NULL};
    t->needs_converters |= elf.uses_iconv && !converts_nothing(entry.path);
    return rc;
}

static int add_library(struct release_tree *t, const char *name, const struct release_user *user,
                       struct chassis_error *err)
{
    struct release_entry entry = {.layer = user->layer,
                                  .path = RELEASE_TEXT(t->d, "%s/%s", t->library_folder, name),
                                  .library = true};
    if (strchr(name, '/') != NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "'%s' needs the library '%s' by its path: give that a soname",
                                 user->source, name);
    }
    if (has_path(t, entry.path)) {
        return 0;
    }
    const char *own = find_for(t, name, user);
    entry.source = own != NULL ? own : find_in_system(t, name);
    if (entry.source == NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "'%s' needs %s for %s, which is neither in its run path nor in "
                                 "'%s/usr/lib': install it",
                                 user->source, name, t->target->elf.architecture,
                                 t->target->sysroot);
    }
    return add_object(t, entry, own != NULL, user, err);
}

/* Breadth first, as ld.so(8) does: the first to need a name decides which file it is. */
static int add_needed(struct release_tree *t, struct chassis_error *err)
{
    int rc = 0;
    for (; t->waiting != NULL; t->waiting = t->waiting->next) {
        for (size_t i = 0; rc == 0 && i < t->waiting->elf.needed.n; i++) {
            rc = add_library(t, t->waiting->elf.needed.items[i], t->waiting, err);
        }
    }
    return rc;
}

/* The program, as the one that calls dlopen. */
static struct release_user *opener(const struct release_tree *t)
{
    struct release_user *user = chassis_arena_alloc(&t->d->arena, sizeof *user);
    *user = (struct release_user){
        .source = t->target->programs.items[0], .elf = t->target->elf, .layer = RELEASE_PLUGINS};
    user->elf.needed = t->target->libraries;
    return user;
}

/* With all that it needs. */
static int add_binary(struct release_tree *t, struct release_entry entry, bool strip,
                      struct chassis_error *err)
{
    int rc = add_object(t, entry, strip, entry.layer == RELEASE_PLUGINS ? opener(t) : NULL, err);
    return rc != 0 ? rc : add_needed(t, err);
}

/* "/lib/x" and "/usr/lib/x" are one path in an image, as they are on Debian. */
static const char *below_usr(struct dctl *d, const char *path)
{
    return strncmp(path, "/usr/", 5) == 0 ? path : RELEASE_TEXT(d, "/usr%s", path);
}

/* The loader searches the folder that it is installed in, so all libraries go there. */
static int add_loader(struct release_tree *t, struct chassis_error *err)
{
    const char *wanted = t->target->elf.interpreter;
    const char *source = wanted != NULL ? release_tree_resolve(t, wanted) : NULL;
    if (source == NULL || origin_of(t, source) == NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the loader of '%s' is not in '%s/': link with the system's "
                                 "shared C library",
                                 t->target->programs.items[0], t->target->sysroot);
    }
    const char *libc = find_in_system(t, "libc.so.6");
    libc = libc != NULL && origin_of(t, libc) != NULL ? libc : source;
    t->library_folder = below_usr(t->d, folder_of(t->d, origin_of(t, libc)));
    const char *path = RELEASE_TEXT(t->d, "%s/%s", t->library_folder, base_name(wanted));
    int rc = add_binary(t, (struct release_entry){.path = path, .source = source, .library = true},
                        false, err);
    /* The link is relative, so that it also leads there in an unpacked release. */
    const char *link = below_usr(t->d, wanted), *target = path + strlen("/usr/");
    for (const char *c = link + strlen("/usr/"); *c != '\0'; c++) {
        target = *c == '/' ? RELEASE_TEXT(t->d, "../%s", target) : target;
    }
    add_link(t, link, target);
    add_link(t, "/lib", "usr/lib");
    if (strncmp(link, "/usr/lib64/", 11) == 0) {
        add_link(t, "/lib64", "usr/lib64");
    }
    return rc;
}

static int add_binaries(struct release_tree *t, struct chassis_error *err)
{
    const struct release_target *target = t->target;
    int rc = add_loader(t, err);
    for (size_t i = 0; rc == 0 && i < target->programs.n; i++) {
        const char *source = target->programs.items[i];
        const char *name = i == 0 && target->has_entry_point ? target->name : base_name(source);
        struct release_entry entry = {.layer = RELEASE_PROGRAM, .source = source};
        entry.path = RELEASE_TEXT(t->d, "/usr/bin/%s", name);
        rc = add_binary(t, entry, true, err);
    }
    for (size_t i = 0; rc == 0 && i < target->plugins.n; i++) {
        struct release_entry entry = {.layer = RELEASE_PLUGINS, .source = target->plugins.items[i]};
        entry.path = RELEASE_TEXT(t->d, "/usr/lib/draft/%s", base_name(entry.source));
        rc = add_binary(t, entry, true, err);
    }
    if (rc == 0) {
        t->waiting = opener(t);
        rc = add_needed(t, err);
    }
    for (size_t i = 0; rc == 0 && i < target->modules.n; i++) {
        struct release_entry entry = {.layer = RELEASE_PLUGINS};
        entry.path = below_usr(t->d, target->modules.items[i]);
        entry.source = RELEASE_TEXT(t->d, "%s%s", target->sysroot, target->modules.items[i]);
        rc = add_binary(t, entry, false, err);
    }
    return rc;
}

/* --- data of the system --- */

static int list_system_folder(struct release_tree *t, const char *folder, const char *package,
                              const char **ret_source, struct host_words *out,
                              struct chassis_error *err)
{
    *ret_source = release_tree_resolve(t, folder);
    if (*ret_source == NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "there is no '%s%s': install the package %s", t->target->sysroot,
                                 folder, package);
    }
    return release_list_files(t->d, *ret_source, out, err);
}

/* Copies a folder with its links. dpkg is asked for its first file only. */
static int add_folder(struct release_tree *t, const char *folder, const char *package,
                      struct chassis_error *err)
{
    struct host_words names = {0};
    const char *top = NULL, *origin = NULL;
    int rc = list_system_folder(t, folder, package, &top, &names, err);
    for (size_t i = 0; rc == 0 && i < names.n; i++) {
        const char *name = names.items[i];
        struct release_entry entry = {.path = RELEASE_TEXT(t->d, "%s/%s", folder, name),
                                      .source = RELEASE_TEXT(t->d, "%s/%s", top, name)};
        const char *target = link_target(t->d, entry.source);
        if (strncmp(name, "posix/", 6) == 0 || strncmp(name, "right/", 6) == 0 ||
            strcmp(name, "localtime") == 0) {
            continue; /* all zones twice more, and the choice of this machine */
        }
        if (target != NULL) {
            add_link(t, entry.path, target);
            continue;
        }
        entry.origin = origin = origin != NULL ? origin : entry.path;
        rc = release_tree_add_copy(t, entry, err);
    }
    return rc;
}

/* Mozilla's authorities as Debian packages them, without those that were added on this machine.
 * Other systems have only their bundle. */
static int add_authorities(struct release_tree *t, struct chassis_error *err)
{
    const char *bundle = release_tree_resolve(t, BUNDLE), *top = NULL;
    if (bundle != NULL && release_tree_resolve(t, AUTHORITIES) == NULL) {
        return release_tree_add_copy(t, (struct release_entry){.path = BUNDLE, .source = bundle},
                                     err);
    }
    struct host_words names = {0};
    struct chassis_buf all = {0};
    int rc = list_system_folder(t, AUTHORITIES, "ca-certificates", &top, &names, err);
    for (size_t i = 0; rc == 0 && i < names.n; i++) {
        struct chassis_view one = {0};
        rc = release_read_file(t->d, RELEASE_TEXT(t->d, "%s/%s", top, names.items[i]), &one, err);
        chassis_buf_append_view(&all, one);
        if (one.len != 0 && one.data[one.len - 1] != '\n') {
            chassis_buf_append_byte(&all, '\n');
        }
    }
    release_tree_add_text(t, RELEASE_LIBRARIES, BUNDLE, chassis_arena_take(&t->d->arena, &all));
    t->entries[t->n - 1].origin = AUTHORITIES;
    return rc;
}

/* What glibc loads by itself. Another C library has neither folder. */
static int add_data_of_libc(struct release_tree *t, struct chassis_error *err)
{
    const char *converters = RELEASE_TEXT(t->d, "%s/gconv", t->library_folder);
    int rc = release_tree_resolve(t, LOCALE) != NULL ? add_folder(t, LOCALE, "libc-bin", err) : 0;
    if (rc != 0 || !t->needs_converters || release_tree_resolve(t, converters) == NULL) {
        return rc;
    }
    return add_folder(t, converters, "libc6", err);
}

static int add_system(struct release_tree *t, struct chassis_error *err)
{
    /* libpq looks its user up. */
    release_tree_add_text(t, RELEASE_LIBRARIES, "/etc/passwd",
                          chassis_view_str("root:x:0:0::/:/sbin/nologin\n"
                                           "draft:x:65532:65532::/data:/sbin/nologin\n"));
    release_tree_add_text(t, RELEASE_LIBRARIES, "/etc/group",
                          chassis_view_str("root:x:0:\ndraft:x:65532:\n"));
    release_tree_add(t,
                     (struct release_entry){.kind = ENTRY_FOLDER, .path = "/tmp", .mode = 01777});
    for (const char *const *path = RELEASE_WORDS("/dev", "/proc", "/sys"); *path != NULL; path++) {
        release_tree_add(t,
                         (struct release_entry){.kind = ENTRY_FOLDER, .path = *path, .mode = 0755});
    }
    /* OpenSSL's defaults. Under systemd they lead to the machine's authorities. */
    add_link(t, "/usr/lib/ssl/certs", "/etc/ssl/certs");
    add_link(t, "/usr/lib/ssl/cert.pem", BUNDLE);
    int rc = add_authorities(t, err);
    if (rc != 0) {
        return rc;
    }
    rc = add_data_of_libc(t, err);
    if (rc != 0) {
        return rc;
    }
    rc = add_folder(t, ZONES, "tzdata", err);
    if (rc != 0 || release_tree_resolve(t, LICENSES) == NULL) {
        return rc;
    }
    return add_folder(t, LICENSES, "base-files", err); /* copyright files refer to them */
}

static int add_description(struct release_tree *t, struct chassis_error *err)
{
    struct dctl *d = t->d;
    const struct release_target *target = t->target;
    const char *share = RELEASE_TEXT(d, RELEASE_SHARE "/%s", target->name);
    struct dctl_node *json = dctl_map(&d->arena);
    json_add_text(d, json, "name", target->name);
    json_add_text(d, json, "version", target->version);
    dctl_add_bool(&d->arena, json, "replicated", target->elf.replicated);
    dctl_add_bool(&d->arena, json, "repository", target->elf.uses_repository);
    struct dctl_node *list = json_add_list(d, json, "migrations");
    for (size_t i = 0; i < target->contract.n_migrations; i++) {
        struct dctl_node *m = json_add_map(d, list, NULL);
        json_add_text(d, m, "name", target->contract.migrations[i].name);
        json_add_text(d, m, "checksum", target->contract.migrations[i].checksum);
    }
    release_tree_add_text(t, RELEASE_PROGRAM, RELEASE_TEXT(d, "%s/service.json", share),
                          chassis_view_str(dctl_json_text(&d->arena, json)));
    release_tree_add_text(t, RELEASE_PROGRAM, RELEASE_TEXT(d, "%s/contract.binpb", share),
                          target->contract.descriptors);
    struct release_entry notice = {.layer = RELEASE_PROGRAM,
                                   .path = RELEASE_TEXT(d, "%s/NOTICE", share),
                                   .source = target->notice};
    return target->notice[0] != '\0' ? release_tree_add_copy(t, notice, err) : 0;
}

int release_tree_collect(struct release_tree *t, struct chassis_error *err)
{
    if (t->target->files != NULL) {
        t->n = t->target->n_files;
        t->entries = host_grow(t->d, t->target->files, &t->cap, t->n, sizeof *t->entries);
        return add_description(t, err);
    }
    int rc = add_binaries(t, err);
    if (rc != 0) {
        return rc;
    }
    rc = add_system(t, err);
    return rc != 0 ? rc : add_description(t, err);
}
