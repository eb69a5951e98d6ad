/* A service in a build folder: see target.h. */
#include "target.h"

#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/text.h"
#include "base/view.h"
#include "base/wire.h"
#include "layout.h"

#define SUFFIX ".release.json"

enum { MIGRATION_MAX = 64 << 20 };
enum { SET_FILE = 1, FILE_NAME = 1, FILE_PACKAGE = 2, FILE_SERVICE = 6, SERVICE_NAME = 1 };

int release_target_names(struct dctl *d, const char *build, struct host_words *ret_names,
                         struct chassis_error *err)
{
    struct host_words files = {0}, names = {0};
    const char *folder = RELEASE_TEXT(d, "%s/" RELEASE_TARGETS, build);
    int rc = access(folder, F_OK) == 0 ? release_list_files(d, folder, &files, err) : 0;
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < files.n; i++) {
        const char *file = files.items[i], *suffix = strstr(file, SUFFIX);
        if (suffix != NULL && strcmp(suffix, SUFFIX) == 0 && strchr(file, '/') == NULL) {
            host_words_add(d, &names, RELEASE_TEXT(d, "%.*s", (int)(suffix - file), file));
        }
    }
    if (names.n == 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "'%s' has no service: its CMake project must call "
                                 "chassis_service() of Draft 0.6.0 or later",
                                 build);
    }
    *ret_names = names;
    return 0;
}

static struct chassis_view bytes_field(struct chassis_view message, uint32_t number)
{
    struct chassis_reader reader = chassis_reader(message);
    struct wire_field field;
    while (wire_read(&reader, &field)) {
        if (field.number == number) {
            return field.bytes;
        }
    }
    return chassis_view("", 0);
}

/* Appends a file to a set, without the services that the program only calls. A release that stops
 * calling one would else seem to remove it. */
static void append_file(struct dctl *d, const struct release_elf *elf, struct chassis_view file,
                        struct chassis_buf *set)
{
    struct chassis_view package = bytes_field(file, FILE_PACKAGE);
    struct chassis_reader reader = chassis_reader(file);
    struct chassis_buf kept = {0};
    struct wire_field field;
    for (const uint8_t *at = reader.next; wire_read(&reader, &field); at = reader.next) {
        if (field.number == FILE_SERVICE && elf->has_symbols &&
            !host_words_have(&elf->serves, RELEASE_TEXT(d, "%.*s%s%.*s", CHASSIS_VIEW_ARG(package),
                                                        package.len != 0 ? "." : "",
                                                        CHASSIS_VIEW_ARG(bytes_field(
                                                            field.bytes, SERVICE_NAME))))) {
            continue;
        }
        chassis_buf_append(&kept, at, (size_t)(reader.next - at));
    }
    wire_append_bytes(set, SET_FILE, chassis_buf_view(&kept));
    chassis_buf_fini(&kept);
}

static int run_protoc(struct dctl *d, const char *protoc, const struct dctl_node *contract,
                      const char *work, struct chassis_view *ret_set, struct chassis_error *err)
{
    const char *output = RELEASE_TEXT(d, "%s/descriptors", work);
    struct host_words argv = {0};
    host_words_add(d, &argv, protoc[0] != '\0' ? protoc : "protoc");
    host_words_add(d, &argv, "--include_imports");
    host_words_add(d, &argv, RELEASE_TEXT(d, "--descriptor_set_out=%s", output));
    for (const struct dctl_node *n = json_first(contract, "imports"); n != NULL; n = n->next) {
        host_words_add(d, &argv, RELEASE_TEXT(d, "-I%s", json_string(n)));
    }
    for (const struct dctl_node *n = json_first(contract, "protos"); n != NULL; n = n->next) {
        host_words_add(d, &argv, json_string(n));
    }
    int rc = release_run(d, argv.items, NULL, err);
    return rc != 0 ? rc : release_read_file(d, output, ret_set, err);
}

static int read_descriptors(struct dctl *d, const struct dctl_node *json, const char *work,
                            struct release_target *t, struct chassis_error *err)
{
    struct host_words seen = {0};
    struct chassis_buf all = {0};
    int rc = 0;
    for (const struct dctl_node *c = json_first(json, "contracts"); rc == 0 && c != NULL;
         c = c->next) {
        struct chassis_view set = {0};
        rc = run_protoc(d, json_text(json, "protoc"), c, work, &set, err);
        struct chassis_reader reader = chassis_reader(set);
        struct wire_field file;
        while (wire_read(&reader, &file)) {
            const char *name = chassis_arena_text(&d->arena, bytes_field(file.bytes, FILE_NAME));
            if (!host_words_have(&seen, name)) {
                host_words_add(d, &seen, name);
                append_file(d, &t->elf, file.bytes, &all);
            }
        }
    }
    t->contract.descriptors = chassis_arena_take(&d->arena, &all);
    return rc;
}

/* The files that cmake/Migrations.cmake builds into the program. */
static bool is_migration(const char *name)
{
    size_t len = strlen(name);
    return len > 4 && strcasecmp(name + len - 4, ".sql") == 0 && strchr(".#", name[0]) == NULL &&
           strstr(name, "/.") == NULL && strstr(name, "/#") == NULL;
}

/* The checksums are those that the database keeps: encoding, line ends and white space at the end
 * of a file do not count. */
static int read_migrations(struct dctl *d, const char *folder, struct release_contract *contract,
                           struct chassis_error *err)
{
    struct host_words files = {0};
    int rc = folder[0] != '\0' ? release_list_files(d, folder, &files, err) : 0;
    contract->migrations =
        chassis_arena_zalloc(&d->arena, (files.n + 1) * sizeof *contract->migrations);
    for (size_t i = 0; rc == 0 && i < files.n; i++) {
        struct chassis_buf text = {0};
        if (!is_migration(files.items[i])) {
            continue;
        }
        rc = chassis_text_load(RELEASE_TEXT(d, "%s/%s", folder, files.items[i]), MIGRATION_MAX,
                               &text, err);
        while (text.len != 0 && strchr(" \t\n", text.data[text.len - 1]) != NULL) {
            text.len--;
        }
        contract->migrations[contract->n_migrations++] =
            (struct release_migration){files.items[i], release_hash(d, chassis_buf_view(&text))};
        chassis_buf_fini(&text);
    }
    return rc;
}

static void add_words(struct dctl *d, const struct dctl_node *json, const char *key,
                      struct host_words *words)
{
    for (const struct dctl_node *n = json_first(json, key); n != NULL; n = n->next) {
        host_words_add(d, words, json_string(n));
    }
}

/* Adds one of the chassis' plugins. Which of them the configuration will ask for is unknown, so one
 * that is not installed is no error. */
static bool add_plugin(struct dctl *d, const char *folder, const char *name,
                       struct release_target *t)
{
    const char *path = RELEASE_TEXT(d, "%s/%s.so", folder, name);
    if (access(path, F_OK) != 0) {
        /* A deployment that names one of these two is refused. */
        if (strcmp(name, "sql-postgres") != 0 && strcmp(name, "broker-kafka") != 0) {
            dctl_printf(d->err,
                        "dctl: warning: %s is packed without '%s', of the package draft-%s\n",
                        t->name, path, name);
        }
        return false;
    }
    host_words_add(d, &t->plugins, path);
    return true;
}

static int find_plugins(struct dctl *d, const char *folder, struct release_target *t,
                        struct chassis_error *err)
{
    if (folder[0] == '\0') {
        return 0;
    }
    if (!t->elf.has_symbols) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "'%s' is stripped, so what it needs is unknown: link it without "
                                 "-s; the release gets a stripped copy",
                                 t->programs.items[0]);
    }
    if (t->elf.uses_cache) {
        add_plugin(d, folder, "cache-redis", t);
    }
    if (t->elf.uses_broker) {
        add_plugin(d, folder, "broker-kafka", t);
    }
    if (!t->elf.uses_sql) {
        return 0;
    }
    bool has_sqlite = add_plugin(d, folder, "sql-sqlite", t);
    if (!add_plugin(d, folder, "sql-postgres", t) && !has_sqlite) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "%s uses SQL, and no engine is installed", t->name);
    }
    return 0;
}

static int read_fields(struct dctl *d, const struct dctl_node *json, struct release_target *t,
                       struct chassis_error *err)
{
    char full[PATH_MAX];
    const char *sysroot = json_text(json, "sysroot"), *strip = json_text(json, "strip");
    t->version = json_text(json, "version")[0] != '\0' ? json_text(json, "version") : "0.0.0";
    t->chassis_version = json_text(json, "chassis_version");
    t->llhttp_version = json_text(json, "llhttp_version");
    t->llhttp_source = json_text(json, "llhttp_source");
    t->notice = json_text(json, "notice");
    t->strip = strip[0] != '\0' ? strip : "strip";
    t->sysroot = sysroot[0] != '\0' && realpath(sysroot, full) != NULL && strcmp(full, "/") != 0
                     ? chassis_arena_strdup(&d->arena, full)
                     : "";
    t->has_entry_point = json_text(json, "program")[0] != '\0';
    if (t->has_entry_point) {
        host_words_add(d, &t->programs, json_text(json, "program"));
    }
    add_words(d, json, "programs", &t->programs);
    add_words(d, json, "plugins", &t->plugins);
    add_words(d, json, "libraries", &t->libraries);
    add_words(d, json, "folders", &t->folders);
    add_words(d, json, "modules", &t->modules);
    if (!release_is_service(t->name)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "'%s' cannot be the name of a release: use up to 63 letters, "
                                 "digits and '._-', with a letter or digit at both ends",
                                 t->name);
    }
    if (!release_is_version(t->version) || t->programs.n == 0) {
        return chassis_error_set(err, CHASSIS_MALFORMED,
                                 "%s" SUFFIX " needs a program, and a version such as 1.2.0",
                                 t->name);
    }
    return 0;
}

int release_target_read(struct dctl *d, const char *build, const char *name, const char *work,
                        struct release_target *ret_target, struct chassis_error *err)
{
    struct release_target t = {.name = name};
    const struct dctl_node *json = NULL;
    int rc = release_read_json(d, RELEASE_TEXT(d, "%s/" RELEASE_TARGETS "/%s" SUFFIX, build, name),
                               &json, err);
    if (rc != 0) {
        return rc;
    }
    rc = read_fields(d, json, &t, err);
    if (rc != 0) {
        return rc;
    }
    rc = release_elf_read(d, t.programs.items[0], &t.elf, err);
    if (rc != 0) {
        return rc;
    }
    rc = find_plugins(d, json_text(json, "plugin_directory"), &t, err);
    if (rc != 0) {
        return rc;
    }
    rc = read_descriptors(d, json, work, &t, err);
    if (rc != 0) {
        return rc;
    }
    rc = read_migrations(d, json_text(json, "migrations"), &t.contract, err);
    if (rc == 0) {
        *ret_target = t;
    }
    return rc;
}
