/* Loads the configuration and handles the informational flags: --help, --version, --check-config,
 * --print-config, --config-reference, --man. */
#include <stdio.h>

#include "base/array.h"
#include "config/man.h"
#include "config/warnings.h"
#include "runtime/internal.h"
#include "runtime/local_routes.h"
#include "runtime/owner.h"
#include "runtime/socket_file.h"
#include "runtime/targets.h"

const char *runtime_version(void)
{
    return chassis_service_version != NULL ? chassis_service_version : DRAFT_VERSION;
}

const char *runtime_release(const struct chassis *c)
{
    const char *release = c->settings.release;
    return release != NULL && release[0] != '\0' ? release : NULL;
}

enum { OWN_KEY_LINES_MAX = 22 }; /* so that --help fits 60 lines */
enum shown { SHOWN_NEVER, SHOWN_ALWAYS, SHOWN_WITH_SQL, SHOWN_IN_CLUSTER }; /* by --help */

static const struct {
    const char *flag, *help;
    enum shown shown;
} usage[] = {
    {"--help", "list the common flags and keys, end", SHOWN_NEVER},
    {"--help-all", "list every flag and key, with its type and variable, end", SHOWN_ALWAYS},
    {"--version", "the version of the service", SHOWN_ALWAYS},
    {"--check-config", "read the configuration, report every mistake, end", SHOWN_ALWAYS},
    {"--print-config", "print every key with its value and where it came from, end", SHOWN_ALWAYS},
    {"--config-reference", "print the table of all keys as Markdown, end", SHOWN_NEVER},
    {"--man", "print the manual page, end", SHOWN_NEVER},
    {"--migrate", "run the migrations of the service's SQL databases, end", SHOWN_WITH_SQL},
    {"--join FILE", "make the data directory of a new member of a replicated service, end",
     SHOWN_IN_CLUSTER},
    {"--restore FILE", "make the data directory from a backup (- is standard input), end",
     SHOWN_IN_CLUSTER},
    {"--verify [--repair]", "a service that has backups: check the data of a stopped node, end",
     SHOWN_IN_CLUSTER},
    {"--log-end", "a stopped node of a cluster: print where its log ends, end", SHOWN_NEVER},
    {"--recover [PROOF]...",
     "after a lost majority: begin a new cluster with this node's data, end", SHOWN_NEVER},
    {"--config FILE", "instead of $DRAFT_CONFIG or ./config.yaml", SHOWN_ALWAYS},
    {"--KEY=VALUE", "any key below; also as variable: service.name is DRAFT_SERVICE_NAME",
     SHOWN_ALWAYS},
};

struct flags {
    bool help, help_all, version, check, print, reference, man, migrate;
    const char *join; /* "" if the file is missing */
    struct runtime_survivor survivor;
};

/* Returns the number of arguments from `argv[0]` on that are for a survivor. */
static int take_survivor(int argc, char **argv, struct runtime_survivor *survivor)
{
    int n = 1;
    if (strcmp(argv[0], "--log-end") == 0) {
        survivor->verb = RUNTIME_LOG_END;
        return 1;
    }
    if (strcmp(argv[0], "--recover") != 0 || survivor->verb != RUNTIME_SERVE) {
        return 0;
    }
    while (n < argc && argv[n][0] != '-') {
        n++;
    }
    *survivor =
        (struct runtime_survivor){RUNTIME_RECOVER, (const char *const *)argv + 1, (unsigned)n - 1};
    return n;
}

/* Take our own flags out of the arguments; the rest is the configuration's. */
static struct flags take_flags(int argc, char **argv, char **ret_argv, int *ret_argc)
{
    struct flags flags = {0};
    const struct {
        const char *text;
        bool *flag;
    } known[] = {
        {"--help", &flags.help},
        {"--help-all", &flags.help_all},
        {"-h", &flags.help},
        {"--version", &flags.version},
        {"--check-config", &flags.check},
        {"--print-config", &flags.print},
        {"--config-reference", &flags.reference},
        {"--man", &flags.man},
        {"--migrate", &flags.migrate},
    };
    int n = 0;
    for (int i = 0; i < argc; i++) {
        int taken = i > 0 ? take_survivor(argc - i, argv + i, &flags.survivor) : 0;
        if (taken != 0) {
            i += taken - 1;
            continue;
        }
        bool ours = i > 0 && strncmp(argv[i], "--join=", 7) == 0;
        if (ours) {
            flags.join = argv[i] + 7;
        } else if (i > 0 && strcmp(argv[i], "--join") == 0) {
            flags.join = i + 1 < argc ? argv[++i] : "";
            continue;
        }
        for (size_t k = 0; i > 0 && k < ARRAY_LEN(known); k++) {
            if (strcmp(argv[i], known[k].text) == 0) {
                *known[k].flag = ours = true;
            }
        }
        if (!ours) {
            ret_argv[n++] = argv[i];
        }
    }
    ret_argv[n] = NULL;
    *ret_argc = n;
    return flags;
}

/* The settings' table with the defaults that this service has changed. */
static void apply_defaults(struct chassis *c)
{
    size_t n = 0;
    while (chassis_settings_table[n].name != NULL) {
        n++;
    }
    c->own_table = chassis_base_alloc((n + 1) * sizeof *c->own_table);
    memcpy(c->own_table, chassis_settings_table, (n + 1) * sizeof *c->own_table);
    for (unsigned d = 0; d < c->n_defaults; d++) {
        bool found = false;
        for (size_t i = 0; i < n; i++) {
            if (strcmp(c->own_table[i].name, c->defaults[d].name) == 0) {
                c->own_table[i].initial = c->defaults[d].value;
                found = true;
            }
        }
        CHASSIS_ASSERT(found);
    }
    snprintf(c->http_port_help, sizeof c->http_port_help,
             "HTTP port; 0 = any free one, -1 = bind_port + %u.", c->http_offset);
    for (size_t i = 0; i < n; i++) {
        if (strcmp(c->own_table[i].name, "service.network.http_port") == 0) {
            c->own_table[i].help = c->http_port_help;
        }
    }
    c->tables[0] = c->own_table;
}

/* The name that the program was called by. A package may install it under another than its own. */
static const char *program_name(const struct chassis *c)
{
    const char *path = c->argc > 0 ? c->argv[0] : c->name, *slash = strrchr(path, '/');
    return slash != NULL ? slash + 1 : path;
}

static void print_help(struct chassis *c, struct chassis_buf *out)
{
    const bool shown[] = {[SHOWN_ALWAYS] = true,
                          [SHOWN_WITH_SQL] = c->databases != NULL,
                          [SHOWN_IN_CLUSTER] = c->cluster_ops != NULL || c->streams != NULL};
    struct chassis_buf own = {0};
    chassis_buf_printf(out, "usage: %s [flags]\n\n", c->name);
    for (size_t i = 0; i < ARRAY_LEN(usage); i++) {
        if (shown[usage[i].shown]) {
            chassis_buf_printf(out, "  %-34s %s\n", usage[i].flag, usage[i].help);
        }
    }
    config_summary_own(c->tables + 1, OWN_KEY_LINES_MAX, &own);
    if (own.len != 0) {
        chassis_buf_printf(out, "\nKeys of %s\n%s", c->name, (const char *)own.data);
    }
    chassis_buf_fini(&own);
    chassis_buf_append_str(out, "\nCommon keys\n");
    config_summary_common(c->tables[0],
                          CONFIG_COMMON | (shown[SHOWN_IN_CLUSTER] ? CONFIG_COMMON_IN_CLUSTER : 0),
                          out);
}

static void print_help_all(struct chassis *c, struct chassis_buf *out)
{
    chassis_buf_printf(out, "usage: %s [flags]\n\n", c->name);
    for (size_t i = 0; i < ARRAY_LEN(usage); i++) {
        chassis_buf_printf(out, "  %-26s %s\n", usage[i].flag, usage[i].help);
    }
    chassis_buf_append_byte(out, '\n');
    chassis_config_help(c->tables, out);
}

static void print_man(struct chassis *c, struct chassis_buf *out)
{
    chassis_man_begin(out, program_name(c), 8, runtime_version(), "service on the Draft platform",
                      "[--config FILE] [--KEY=VALUE]...");
    chassis_man_text(
        out, ".SH DESCRIPTION",
        "Runs in the foreground. On SIGTERM or SIGINT it finishes its calls and ends.");
    chassis_buf_append_str(out, ".SH OPTIONS\n");
    for (size_t i = 0; i < ARRAY_LEN(usage); i++) {
        chassis_man_item(out, usage[i].flag, usage[i].help);
    }
    chassis_man_text(out, ".SH CONFIGURATION",
                     "A flag overrides the environment, which overrides the YAML file.");
    chassis_config_man(c->tables, out);
    chassis_man_text(out, ".SH EXIT STATUS", "0 stopped, 1 failed, 2 bad configuration");
    chassis_man_text(out, ".SH SEE ALSO", "dctl(1)");
}

static void complain(struct chassis *c, const struct chassis_buf *problems,
                     const struct chassis_error *err)
{
    fprintf(stderr, "%s: bad configuration\n", c->name);
    if (problems->len != 0) {
        struct chassis_buf shown = {0};
        chassis_config_redact(chassis_buf_view(problems), &shown);
        fwrite(shown.data, 1, shown.len, stderr);
        chassis_buf_fini(&shown);
    } else {
        fprintf(stderr, "%s\n", chassis_error_text(err));
    }
    fprintf(stderr, "(%s --help-all lists every key)\n", program_name(c));
}

struct origin_search {
    const char *key;
    size_t len;
    const char *origin;
};

static void find_origin(const char *name, const char *value, const char *origin, const char *help,
                        void *data)
{
    struct origin_search *search = data;
    if (strlen(name) == search->len && memcmp(name, search->key, search->len) == 0) {
        search->origin = origin;
    }
}

const char *runtime_origin(const struct chassis_config *config, const char *key, size_t len)
{
    struct origin_search search = {key, len, "default"};
    chassis_config_each(config, find_origin, &search);
    return strcmp(search.origin, "default") != 0 ? search.origin : NULL;
}

/* Errors about relations between keys have no location. Each line begins with the key to change, so
 * add the origin of that key's value. */
static void add_places(const struct chassis_config *config, struct chassis_buf *problems)
{
    struct chassis_buf out = {0};
    const char *line = problems->len != 0 ? (const char *)problems->data : "";
    while (*line != '\0') {
        size_t len = strcspn(line, "\n");
        const char *origin = runtime_origin(config, line, strcspn(line, ":"));
        if (origin != NULL) {
            chassis_buf_printf(&out, "%s: ", origin);
        }
        chassis_buf_append(&out, line, len);
        chassis_buf_append_byte(&out, '\n');
        line += len + (line[len] == '\n');
    }
    chassis_buf_fini(problems);
    *problems = out;
}

/* Joins the lines of `problems` into one error. */
static void report_mistakes(const struct chassis_buf *problems, const struct chassis_error *err,
                            struct chassis_error *mistakes)
{
    struct chassis_buf text = {0};
    const char *line = problems->len != 0 ? (const char *)problems->data : chassis_error_text(err);
    while (*line != '\0') {
        size_t len = strcspn(line, "\n");
        chassis_buf_append_str(&text, text.len != 0 ? "; " : "");
        chassis_config_redact(chassis_view(line, len), &text);
        line += len + (line[len] == '\n');
    }
    chassis_error_set(mistakes, CHASSIS_CONFIG, "%.*s", CHASSIS_VIEW_ARG(text));
    chassis_buf_fini(&text);
}

/* A ./config.yaml would be that of the program which embeds the chassis. */
static const char *choose_default_file(void)
{
    const char *named = getenv("DRAFT_CONFIG");
    return runtime_is_embedded() && (named == NULL || named[0] == '\0') ? "/dev/null" : NULL;
}

/* False: the mistakes were printed or reported. */
static bool load(struct chassis *c, int argc, char **argv, bool joins,
                 struct chassis_error *mistakes)
{
    struct chassis_buf problems = {0};
    struct chassis_error err = {0};
    struct chassis_config_source source = {.tables = c->tables,
                                           .structs = c->structs,
                                           .file = choose_default_file(),
                                           .argc = argc,
                                           .argv = argv,
                                           .name = c->platform ? c->name : NULL,
                                           .section = c->own_section,
                                           .small = c->small_defaults};
    int rc =
        config_load_with_optional(&source, c->validation.optional, &c->config, &problems, &err);
    if (rc == 0) {
        rc = runtime_tolerate_mistakes(c, &problems);
    }
    if (rc == 0) {
        c->settings.name = c->settings.name != NULL ? c->settings.name : c->name;
        if (joins) {
            c->settings.raft_members.n = 0; /* the list of the cluster's first start */
        }
        rc = chassis_settings_check(&c->settings, &problems);
        if (targets_check(c, &problems) != 0) {
            rc = CHASSIS_CONFIG;
        }
        if (local_routes_check(c, &problems) != 0) {
            rc = CHASSIS_CONFIG;
        }
        if (socket_file_check(c, &problems) != 0) {
            rc = CHASSIS_CONFIG;
        }
        if (c->schedules != NULL && c->schedules_ops->check(c, &problems) != 0) {
            rc = CHASSIS_CONFIG;
        }
        if (c->databases != NULL && c->databases->check(c, &problems) != 0) {
            rc = CHASSIS_CONFIG;
        }
        if (c->caches != NULL && c->check_cache_keys(c, &problems) != 0) {
            rc = CHASSIS_CONFIG;
        }
        add_places(c->config, &problems);
    }
    if (rc == 0 && c->streams != NULL) {
        rc = c->streams->configure(c, &err);
    }
    if (rc == 0 && c->validation.only_checks) {
        runtime_validate_all(c, &problems);
        add_places(c->config, &problems);
        rc = problems.len != 0 ? CHASSIS_CONFIG : 0;
    }
    if (rc != 0 && mistakes != NULL) {
        report_mistakes(&problems, &err, mistakes);
    } else if (rc != 0) {
        complain(c, &problems, &err);
    }
    chassis_buf_fini(&problems);
    return rc == 0;
}

static int join(struct chassis *c, const char *file)
{
    if (c->cluster_ops == NULL || file[0] == '\0') {
        fprintf(stderr, "%s: --join: %s\n", c->name,
                c->cluster_ops == NULL ? "this service is not replicated"
                                       : "name the file that `dctl cluster add` printed");
        return 2;
    }
    return c->cluster_ops->join(c, file);
}

int runtime_load(struct chassis *c)
{
    return runtime_load_reporting(c, NULL);
}

int runtime_load_reporting(struct chassis *c, struct chassis_error *mistakes)
{
    char **argv = chassis_base_alloc(((size_t)c->argc + 1) * sizeof *argv);
    int argc;
    struct flags flags = take_flags(c->argc, c->argv, argv, &argc);
    c->survivor = flags.survivor;
    c->validation.only_checks = flags.check;
    if (flags.check || flags.print || flags.join != NULL) {
        c->validation.optional = NULL;
    }
    apply_defaults(c);
    for (const struct config_declared *d = config_declared(); d != NULL; d = d->next) {
        chassis_with_config(c, d->table, d->values);
    }
    int result = 0;
    struct chassis_buf out = {0};
    if (flags.help_all) {
        print_help_all(c, &out);
    } else if (flags.help) {
        print_help(c, &out);
    } else if (flags.man) {
        print_man(c, &out);
    } else if (flags.reference) {
        chassis_config_markdown(c->tables, &out);
    } else if (flags.version) {
        printf(chassis_service_version != NULL ? "%s %s\n" : "%s (Draft %s)\n", c->name,
               runtime_version());
    } else if (!load(c, argc, argv, flags.join != NULL, mistakes)) {
        result = 2;
    } else if (flags.print) {
        fputs(chassis_config_warnings(c->config), stderr);
        chassis_config_print(c->config, &out);
    } else if (flags.check) {
        fputs(chassis_config_warnings(c->config), stderr);
        printf("configuration is good\n");
    } else if (flags.join != NULL) {
        result = join(c, flags.join);
    } else if (flags.migrate && c->databases == NULL) {
        fprintf(stderr, "%s: --migrate: this service has no SQL database\n", c->name);
        result = 2;
    } else {
        if (flags.migrate) {
            c->databases->migrate_only = true;
        }
        result = -1;
    }
    if (out.len != 0) {
        fwrite(out.data, 1, out.len, stdout);
    }
    chassis_buf_fini(&out);
    free(argv);
    return result;
}
