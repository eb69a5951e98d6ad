/* dctl new: a project, and a service in it. The files are in templates/. */
#include <ctype.h>
#include <limits.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/array.h"
#include "new.h"
#include "cli/output.h"
#include "cli/project.h"
#include "templates.h"

enum { BLUEPRINT_PORT = 2221, ENTRY_PORT = 8080, NAME_BYTES_MAX = 40 };

/* Such a name works in C, protobuf, SQL, CMake and URLs, with '_' in the place of '-'. */
static bool is_name(const char *name)
{
    size_t len = strlen(name);
    for (size_t i = 0; i < len; i++) {
        bool joins = name[i] == '-' || name[i] == '_';
        if (joins ? !islower((uint8_t)name[i + 1])
                  : !islower((uint8_t)name[i]) && !isdigit((uint8_t)name[i])) {
            return false;
        }
    }
    return islower((uint8_t)name[0]) && len <= NAME_BYTES_MAX;
}

/* By the platform, by libraries, by the project's folders and by CMake's targets. */
static bool is_taken(const char *name)
{
    static const char *const taken[] = {
        "blueprint", "catalyst", "fuse", "draco", "drasi",   "dctl",  "chassis", "raft",
        "grpc",      "uv",       "mdb",  "json",  "bp",      "cat",   "build",   "data",
        "proto",     "all",      "help", "test",  "install", "clean", "package", "console"};
    for (size_t i = 0; i < ARRAY_LEN(taken); i++) {
        if (strcmp(name, taken[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* "My Shop 2" becomes my_shop2. */
static const char *identifier(struct chassis_arena *arena, const char *name)
{
    char *out = chassis_arena_zalloc(arena, strlen(name) + 1);
    size_t n = 0;
    for (bool gap = false; *name != '\0'; name++) {
        uint8_t c = (uint8_t)*name;
        if (isalpha(c) && gap && n != 0) {
            out[n++] = '_';
        }
        if (isalpha(c) || (isdigit(c) && n != 0)) {
            out[n++] = (char)tolower(c);
        }
        gap = !isalnum(c);
    }
    return n != 0 ? out : "app";
}

static const char *camel_case(struct chassis_arena *arena, const char *id)
{
    char *out = chassis_arena_zalloc(arena, strlen(id) + 1);
    for (size_t i = 0, n = 0; id[i] != '\0'; i++) {
        if (id[i] != '_') {
            out[n++] = (char)(i == 0 || id[i - 1] == '_' ? toupper((uint8_t)id[i]) : id[i]);
        }
    }
    return out;
}

static int report(struct dctl *d, const struct dctl_plan *plan, const char *advice)
{
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "folder", plan->folder);
    struct dctl_node *created = dctl_add(map, "created", dctl_list(&d->arena));
    struct dctl_node *changed = dctl_add(map, "changed", dctl_list(&d->arena));
    for (unsigned i = 0; i < plan->n_files; i++) {
        bool is_new = plan->files[i].before == NULL;
        dctl_add_text(&d->arena, is_new ? created : changed, NULL, plan->files[i].path);
        if (d->format == DCTL_TABLE) {
            dctl_printf(d->out, "%s %s\n", is_new ? "created" : "changed", plan->files[i].path);
        }
    }
    if (d->format != DCTL_TABLE) {
        return dctl_print(d, map, NULL);
    }
    if (dctl_flag(d, "sql")) {
        fputs("Anybody may read its items. Writes need the header X-API-Key, which is `dev` under "
              "dctl run.\n",
              d->out);
    }
    fprintf(d->out, "%s\n", advice);
    return DCTL_OK;
}

/* --- a service --- */

static void name_service(struct dctl_plan *plan, const char *project_name, const char *service)
{
    struct chassis_arena *arena = plan->arena;
    const char *project = identifier(arena, project_name), *name = identifier(arena, service);
    dctl_plan_set(plan, "project", project);
    dctl_plan_set(plan, "service", service);
    dctl_plan_set(plan, "name", name);
    dctl_plan_set(plan, "Name", camel_case(arena, name));
}

static void plan_sources(struct dctl_plan *plan, bool sql)
{
    dctl_plan_set(plan, "migrations",
                  sql ? dctl_plan_fill(plan, " MIGRATIONS @service@/migrations") : "");
    dctl_plan_set(plan, "imported", sql ? " google/api/httpbody.proto" : "");
    dctl_plan_create(plan, "proto/@project@/@name@/v1/@name@.proto",
                     sql ? dctl_template_sql_proto : dctl_template_plain_proto);
    dctl_plan_create(plan, "@service@/@name@.c", sql ? dctl_template_sql_c : dctl_template_plain_c);
    dctl_plan_create(plan, "@service@/@name@_test.c",
                     sql ? dctl_template_sql_test_c : dctl_template_plain_test_c);
    if (sql) {
        dctl_plan_create(plan, "@service@/migrations/0001_items.sql", dctl_template_migration_sql);
    }
}

/* Whether a line that is no comment has `words`, followed by white space or a bracket. */
static bool has_words(const char *text, const char *words)
{
    for (const char *at = text; (at = strstr(at, words)) != NULL; at++) {
        const char *before = at;
        while (before > text && before[-1] != '\n' && before[-1] != '#') {
            before--;
        }
        if ((before == text || before[-1] != '#') &&
            strchr(" \t\r\n)", at[strlen(words)]) != NULL) {
            return true;
        }
    }
    return false;
}

static int plan_cmake(struct dctl_plan *plan, struct chassis_error *err)
{
    const char *before = NULL, *text = dctl_plan_fill(plan, dctl_template_CMakeLists_txt);
    if (dctl_plan_exists(plan, "CMakeLists.txt")) {
        if (dctl_plan_read(plan, "CMakeLists.txt", &before, err) != 0) {
            return err->code;
        }
        text = before;
    }
    if (has_words(text, dctl_plan_fill(plan, "chassis_service(NAME @service@")) ||
        has_words(text, dctl_plan_fill(plan, "PREFIX @name@"))) {
        return chassis_error_set(err, CHASSIS_ALREADY_EXISTS, "%s",
                                 dctl_plan_fill(plan, "CMakeLists.txt has a service or a PREFIX "
                                                      "'@service@' already; nothing was written"));
    }
    text = dctl_text_append(plan->arena, text, dctl_plan_fill(plan, dctl_template_service_cmake));
    dctl_plan_change(plan, "CMakeLists.txt", before, text);
    return 0;
}

static int plan_yaml(struct dctl_plan *plan, const struct dctl_project *project, const char *name,
                     bool sql, struct chassis_error *err)
{
    const char *before;
    for (unsigned i = 0; i < project->n_services; i++) {
        if (strcmp(project->services[i].name, name) == 0) {
            return chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                     "draft.yaml has a service '%s' already; nothing was written",
                                     name);
        }
    }
    if (project->n_services == DCTL_SERVICES_MAX) {
        return chassis_error_set(err, CHASSIS_CONFIG, "draft.yaml has the most services it can: %d",
                                 DCTL_SERVICES_MAX);
    }
    if (dctl_plan_read(plan, "draft.yaml", &before, err) != 0) {
        return err->code;
    }
    const char *text = dctl_yaml_add_service(plan->arena, before, name, sql);
    if (text == NULL) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "draft.yaml: write `services` as a list with a '-' before each "
                                 "service, so that one can be added; nothing was written");
    }
    dctl_plan_change(plan, "draft.yaml", before, text);
    return 0;
}

static int cmd_service(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    const char *name = argv[0], *file = dctl_context_upward(d);
    struct dctl_project *project = chassis_arena_alloc(&d->arena, sizeof *project);
    if (!is_name(name) || is_taken(identifier(&d->arena, name))) {
        return dctl_usage(d, "a service cannot be called '%s': %s", name,
                          is_name(name)
                              ? "the platform or the build uses that name"
                              : "use up to 40 lower-case letters and digits, as in orders "
                                "or order-items");
    }
    if (file == NULL) {
        return dctl_usage(d, "no draft.yaml here or above: make a project with dctl new DIRECTORY");
    }
    if (dctl_project_load(&d->arena, file, project, err) != 0) {
        return err->code;
    }
    struct dctl_plan plan = {
        .arena = &d->arena,
        .folder = chassis_arena_strndup(&d->arena, file, (size_t)(strrchr(file, '/') - file))};
    bool sql = dctl_flag(d, "sql");
    name_service(&plan, project->context.name, name);
    plan_sources(&plan, sql);
    if (plan_cmake(&plan, err) != 0 ||
        plan_yaml(&plan, project, name, dctl_flag(d, "sql"), err) != 0 ||
        dctl_plan_write(&plan, err) != 0) {
        return err->code;
    }
    if (project->build.command == NULL) {
        dctl_printf(d->err,
                    "dctl: warning: draft.yaml has no `build`, so dctl run builds nothing\n");
    }
    return report(
        d, &plan,
        chassis_arena_printf(&d->arena, "Next: dctl run --watch. The entry port will answer %s",
                             dctl_plan_fill(&plan, sql ? "POST /v1/@service@ {\"name\":\"tea\"}"
                                                       : "GET /v1/@service@/greetings/Ada")));
}

/* --- a project --- */

/* `wanted`, unless something on this machine has it, such as another project. */
unsigned dctl_free_port(unsigned wanted)
{
    for (unsigned port = wanted; port < wanted + 100; port++) {
        struct sockaddr_in address = {.sin_family = AF_INET,
                                      .sin_port = htons((uint16_t)port),
                                      .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;
        if (fd < 0) {
            break;
        }
        setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
        int rc = bind(fd, (struct sockaddr *)&address, sizeof address);
        close(fd);
        if (rc == 0) {
            return port;
        }
    }
    return wanted;
}

/* The last part of a path that need not exist. */
static const char *folder_name(struct chassis_arena *arena, const char *folder)
{
    char real[PATH_MAX];
    char *path = chassis_arena_strdup(arena, realpath(folder, real) != NULL ? real : folder);
    for (size_t len = strlen(path); len > 0 && path[len - 1] == '/'; len--) {
        path[len - 1] = '\0';
    }
    const char *slash = strrchr(path, '/');
    return slash != NULL ? slash + 1 : path;
}

/* The project's two files, with a first service of its own name. */
static void plan_with_service(struct dctl_plan *plan, const char *name)
{
    name_service(plan, name, name);
    const char *yaml = dctl_plan_fill(plan, dctl_template_draft_yaml);
    dctl_plan_create(plan, "draft.yaml", dctl_yaml_add_service(plan->arena, yaml, name, true));
    plan_sources(plan, true);
    dctl_plan_create(
        plan, "CMakeLists.txt",
        dctl_text_append(plan->arena, dctl_template_CMakeLists_txt, dctl_template_service_cmake));
}

static int cmd_project(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct chassis_arena *arena = &d->arena;
    struct dctl_plan plan = {.arena = arena, .folder = argv[0]};
    const char *name = folder_name(arena, argv[0]);
    uint64_t port =
        dctl_flag(d, "port") ? dctl_number(d, "port", 0) : dctl_free_port(BLUEPRINT_PORT);
    uint64_t entry =
        dctl_flag(d, "entry-port") ? dctl_number(d, "entry-port", 0) : dctl_free_port(ENTRY_PORT);
    uint64_t console = dctl_flag(d, "console-port") ? dctl_number(d, "console-port", 0)
                                                    : dctl_free_port(DCTL_CONSOLE_PORT);
    if (name[0] == '\0') {
        return dctl_usage(d, "'%s' is no name for a project's folder", argv[0]);
    }
    if (port == 0 || port > UINT16_MAX || entry == 0 || entry > UINT16_MAX || port == entry) {
        return dctl_usage(d, "--port and --entry-port are two numbers from 1 to 65535");
    }
    if (console == 0 || console > UINT16_MAX || console == port || console == entry) {
        return dctl_usage(d, "--console-port is a third number from 1 to 65535");
    }
    dctl_plan_set(&plan, "console_port", chassis_arena_printf(arena, "%u", (unsigned)console));
    dctl_plan_set(&plan, "project", identifier(arena, name));
    dctl_plan_set(&plan, "port", chassis_arena_printf(arena, "%u", (unsigned)port));
    dctl_plan_set(&plan, "entry_port", chassis_arena_printf(arena, "%u", (unsigned)entry));
    dctl_plan_set(&plan, "next",
                  dctl_flag(d, "sql") ? "dctl run --watch, or dctl setup"
                                      : "dctl new service NAME [--sql]");
    if (!dctl_flag(d, "sql")) {
        dctl_plan_create(&plan, "draft.yaml", dctl_template_draft_yaml);
        dctl_plan_create(&plan, "CMakeLists.txt", dctl_template_CMakeLists_txt);
    } else if (is_name(identifier(arena, name)) && !is_taken(identifier(arena, name))) {
        plan_with_service(&plan, identifier(arena, name));
    } else {
        return dctl_usage(
            d, "a service cannot be called '%s': leave --sql out, and use dctl new service", name);
    }
    if (!dctl_plan_exists(&plan, ".gitignore")) {
        dctl_plan_create(&plan, ".gitignore", dctl_template_gitignore);
    }
    if (!dctl_plan_exists(&plan, "README.md")) {
        dctl_plan_create(&plan, "README.md", dctl_template_README_md);
    }
    if (dctl_plan_write(&plan, err) != 0) {
        return err->code;
    }
    const char *endpoint = dctl_plan_fill(&plan, "127.0.0.1:@port@");
    const char *other = getenv("DRAFT_ENDPOINT");
    if (other != NULL && other[0] != '\0' && strcmp(other, endpoint) != 0) {
        dctl_printf(d->err, "dctl: warning: DRAFT_ENDPOINT names another Blueprint than this "
                            "project's: unset it\n");
    }
    return report(d, &plan,
                  dctl_plan_fill(&plan, "Blueprint will be at 127.0.0.1:@port@, and the entry port "
                                        "at http://127.0.0.1:@entry_port@.\n"
                                        "Next, in that folder: @next@"));
}

/* clang-format off */
static const struct dctl_option project_options[] = {
    {"sql", 0, DCTL_FLAG, NULL, "With a first service of the project's name, as by dctl new service --sql.", NULL, false},
    {"port", 0, DCTL_NUMBER, "PORT", "Of the project's Blueprint (2221, or the next free one).", NULL,
     false},
    {"console-port", 0, DCTL_NUMBER, "PORT", "Of the project's console (2300, or the next free one).",
     NULL, false},
    {"entry-port", 0, DCTL_NUMBER, "PORT",
     "Where requests from outside come in (8080, or the next free one).", NULL, false},
    {0},
};

static const struct dctl_option service_options[] = {
    {"sql", 0, DCTL_FLAG, NULL, "With a database, and a resource to create, get, list, update and delete.", NULL, false},
    {0},
};

const struct dctl_command dctl_new_commands[] = {
    {"new", "DIRECTORY", "Make a project for your services, with Blueprint, Catalyst and Fuse.",
     "It gets a draft.yaml and a CMakeLists.txt. No file is overwritten. Draco, Drasi and the\n"
     "console are comments in draft.yaml, one line each.", 1, 1, project_options,
     cmd_project},
    {"new service", "NAME", "Add a service to the project: contract, handlers and a test.",
     "It is entered at the end of CMakeLists.txt and of the services in draft.yaml. No file is\n"
     "overwritten.", 1, 1, service_options, cmd_service},
    {0},
};
/* clang-format on */
