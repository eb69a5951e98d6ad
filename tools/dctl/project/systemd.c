/* Units from a draft.yaml: see systemd.h. The rules of quoting are those of systemd.syntax(7). */
#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/utf8.h"
#include "base/words.h"
#include "host/files.h"
#include "journal/moved.h"
#include "supervisor.h"
#include "systemd.h"

#define HEADER "# Made by dctl run --emit systemd. Change the draft.yaml, or use systemctl edit.\n"

struct unit {
    const char *name, *file;
    struct chassis_buf text;
};

struct emitter {
    struct chassis_arena *arena;
    const struct dctl_project *project;
    const struct dctl_systemd_options *options;
    struct unit units[2 * DCTL_SERVICES_MAX + 1]; /* the services, the target, the cleanups */
    unsigned n_units;
    struct chassis_error err;
};

/* The length of the leading letters, digits and characters of `others`. */
static size_t plain_len(const char *text, const char *others)
{
    size_t n = 0;
    while (text[n] != '\0' && (isalnum((uint8_t)text[n]) || strchr(others, text[n]) != NULL)) {
        n++;
    }
    return n;
}

static bool is_plain(const char *text, const char *others)
{
    return text[0] != '\0' && text[plain_len(text, others)] == '\0';
}

static bool has_control(const char *text)
{
    while (*text != '\0' && !iscntrl((uint8_t)*text)) {
        text++;
    }
    return *text != '\0';
}

/* Escapes a part of a unit's name like systemd-escape(1). */
static const char *escaped_name(struct emitter *e, const char *name)
{
    char *escaped = chassis_arena_zalloc(e->arena, 4 * strlen(name) + 1), *end = escaped;
    for (const char *p = name; *p != '\0'; p++) {
        bool plain = plain_len(p, p == name ? "_" : "_-.") != 0;
        end += snprintf(end, 5, plain ? "%c" : "\\x%02x", (uint8_t)*p);
    }
    return escaped;
}

/* One word. `doubled` has the characters that begin a substitution in this setting. */
static void put_word(struct chassis_buf *out, const char *word, const char *doubled)
{
    const char *quote = is_plain(word, "_-./:=,") ? "" : "\"";
    chassis_buf_append_str(out, quote);
    for (const char *p = word; *p != '\0'; p++) {
        if (iscntrl((uint8_t)*p)) {
            chassis_buf_printf(out, "\\x%02x", (uint8_t)*p);
        } else if (*p == '"' || *p == '\\') {
            chassis_buf_printf(out, "\\%c", *p);
        } else if (strchr(doubled, *p) != NULL) {
            chassis_buf_printf(out, "%c%c", *p, *p);
        } else {
            chassis_buf_append_byte(out, (uint8_t)*p);
        }
    }
    chassis_buf_append_str(out, quote);
}

static void put_command(struct chassis_buf *out, const char *setting, const char *program,
                        const char *const *arguments)
{
    chassis_buf_printf(out, "\n%s=", setting);
    if (strpbrk(program, "\"'\\$") != NULL || has_control(program)) {
        /* systemd takes these in an argument, but not in the path of the program. */
        chassis_buf_append_str(out, "/bin/sh -c 'exec \"$$0\" \"$$@\"' ");
    }
    put_word(out, program, "%$");
    for (; *arguments != NULL; arguments++) {
        chassis_buf_append_byte(out, ' ');
        put_word(out, *arguments, "%$");
    }
}

static void put_probe(struct emitter *e, struct chassis_buf *out, const char *setting,
                      const struct dctl_service *s)
{
    put_command(out, setting, e->options->dctl,
                (const char *const[]){"probe", "--wait", "60s", s->health_url, NULL});
}

/* systemd starts a unit even if its predecessor failed. So each unit probes its predecessors. */
static void put_probes_before(struct emitter *e, struct chassis_buf *out, unsigned at)
{
    uint64_t after = e->project->services[at].after;
    for (unsigned i = at; i-- > 0;) {
        const struct dctl_service *s = &e->project->services[i];
        if ((after >> i & 1) == 0) {
            continue;
        }
        if (s->health != DCTL_HEALTH_NONE && s->restart != DCTL_RESTART_NEVER) {
            put_probe(e, out, "ExecStartPre", s);
        } else {
            after |= s->after;
        }
    }
}

/* This setting has no quotes and no escapes, and takes no "..". */
static int put_directory(struct emitter *e, struct chassis_buf *out, const struct dctl_service *s)
{
    char real[PATH_MAX];
    const char *path =
        strstr(s->directory, "/..") != NULL ? realpath(s->directory, real) : s->directory;
    if (path == NULL || has_control(path)) {
        return chassis_error_set(&e->err, CHASSIS_CONFIG, "service '%s': the directory '%s' %s",
                                 s->name, s->directory,
                                 path == NULL ? "is not there: make it first"
                                              : "has a control character: rename it for systemd");
    }
    chassis_buf_append_str(out, "\nWorkingDirectory=");
    for (const char *p = path; *p != '\0'; p++) {
        chassis_buf_append_str(out, *p == '%' ? "%%" : (char[]){*p, '\0'});
    }
    chassis_buf_append_byte(out, '/'); /* protects a space or a backslash at the end */
    return 0;
}

static int put_environment(struct emitter *e, struct chassis_buf *out, const struct dctl_service *s)
{
    if (dctl_service_path(s) == NULL) {
        chassis_buf_append_str(out, "\nEnvironment=");
        put_word(out, chassis_arena_printf(e->arena, "PATH=%s:" DCTL_SYSTEM_PATH, e->options->path),
                 "%");
    }
    for (const char *const *variable = s->environment; *variable != NULL; variable++) {
        size_t len = strcspn(*variable, "=");
        if (len == 0 || isdigit((uint8_t) * *variable) || plain_len(*variable, "_") != len) {
            return chassis_error_set(&e->err, CHASSIS_CONFIG,
                                     "service '%s': systemd takes no variable called '%.*s': use "
                                     "letters, digits and _",
                                     s->name, (int)len, *variable);
        }
        chassis_buf_append_str(out, "\nEnvironment=");
        put_word(out, *variable, "%");
    }
    return 0;
}

static void put_dependencies(struct emitter *e, struct chassis_buf *out, uint64_t services)
{
    for (unsigned i = 0; i < e->project->n_services; i++) {
        if ((services >> i & 1) != 0) {
            chassis_buf_printf(out, "%s=%s\nAfter=%s\n",
                               e->project->services[i].once ? "Requires" : "Wants",
                               e->units[i].name, e->units[i].name);
        }
    }
}

/* Ends the HAProxy of a failed Fuse, like debian/service/draft-fuse-cleanup.service. No service has
 * this name, because its colon would be escaped. A stop of the target does not pass through a
 * failed unit, so it is a part of both. */
static void add_cleanup(struct emitter *e, const char *project, struct unit *fuse)
{
    static const char script[] =
        "case $(systemctl show --value -p ActiveState -p Job \"$0\" | xargs) in "
        "failed | inactive) systemctl kill \"$0\" 2>/dev/null || true ;; esac";
    struct unit *unit = &e->units[e->n_units++];
    int stem_len = (int)(strlen(fuse->name) - strlen(".service"));
    unit->name = chassis_arena_printf(e->arena, "%.*s:cleanup.service", stem_len, fuse->name);
    chassis_buf_printf(&fuse->text, "Wants=%s\n", unit->name);
    chassis_buf_printf(&unit->text,
                       HEADER "[Unit]\nDescription=End of the HAProxy that a failed Fuse has left\n"
                              "PartOf=%s %s.target\nBefore=%s\nStartLimitIntervalSec=0\n\n"
                              "[Service]\nType=oneshot\nRemainAfterExit=yes",
                       fuse->name, project, fuse->name);
    put_command(&unit->text, "ExecStop", "/bin/sh",
                (const char *const[]){"-c", script, fuse->name, NULL});
    chassis_buf_append_byte(&unit->text, '\n');
}

static int make_service(struct emitter *e, unsigned at)
{
    static const char *const restarts[] = {[DCTL_RESTART_ALWAYS] = "always",
                                           [DCTL_RESTART_ON_FAILURE] = "on-failure",
                                           [DCTL_RESTART_NEVER] = "no"};
    const struct dctl_service *s = &e->project->services[at];
    const char *project = escaped_name(e, e->project->context.name);
    const char *name = escaped_name(e, s->name);
    const char *program = dctl_service_program(e->arena, s, e->options->path);
    struct chassis_buf *out = &e->units[at].text;
    if (program == NULL) {
        return chassis_error_set(
            &e->err, CHASSIS_CONFIG,
            "service '%s': no program '%s' is in PATH: install it, or write its path", s->name,
            s->argv[0]);
    }
    if (s->instances > 1) {
        return chassis_error_set(&e->err, CHASSIS_CONFIG,
                                 "service '%s': a unit is one process: in the place of "
                                 "`instances`, write a service for each",
                                 s->name);
    }
    e->units[at].name = chassis_arena_printf(e->arena, "%s-%s.service", project, name);
    chassis_buf_printf(
        out, HEADER "[Unit]\nDescription=%s of %s\nPartOf=%s.target\nAfter=network.target\n", name,
        project, project);
    put_dependencies(e, out, s->after);
    const char *const *words = dctl_service_words(e->arena, s, program, e->options->dctl);
    if (words_run_program(words, "fuse")) {
        add_cleanup(e, project, &e->units[at]);
    }
    chassis_buf_printf(out, "StartLimitIntervalSec=0\n\n[Service]\nType=%s\nUser=%s",
                       s->once         ? "oneshot\nRemainAfterExit=yes"
                       : s->auto_ports ? "notify"
                                       : "exec",
                       e->options->user);
    if (put_directory(e, out, s) != 0 || put_environment(e, out, s) != 0) {
        return e->err.code;
    }
    put_probes_before(e, out, at);
    put_command(out, "ExecStart", words[0], words + 1);
    if (s->registration != NULL) { /* dctl passes SIGTERM on when it has left the registry */
        chassis_buf_append_str(out, "\nKillMode=mixed");
    } else if (words_run_program(words, "fuse")) {
        /* As in the package, HAProxy outlives a restart. */
        chassis_buf_append_str(out, " --fuse.haproxy.stop=false --fuse.haproxy.stop_on_sigterm"
                                    "\nKillMode=process\nRestartKillSignal=SIGINT");
    }
    if (s->health != DCTL_HEALTH_NONE) {
        put_probe(e, out, "ExecStartPost", s);
        chassis_buf_append_str(out, " --pid ${MAINPID}");
    }
    chassis_buf_printf(
        out, "\nRestart=%s\nRestartSec=1\nRestartPreventExitStatus=%d\nTimeoutStopSec=45\n",
        restarts[s->restart], JOURNAL_MOVED_EXIT_CODE);
    return 0;
}

static void make_target(struct emitter *e, struct unit *unit)
{
    const char *project = escaped_name(e, e->project->context.name);
    unit->name = chassis_arena_printf(e->arena, "%s.target", project);
    chassis_buf_printf(&unit->text, HEADER "[Unit]\nDescription=services of %s\n", project);
    put_dependencies(e, &unit->text, UINT64_MAX);
    chassis_buf_append_str(&unit->text, "\n[Install]\nWantedBy=multi-user.target\n");
}

/* True if the file exists and dctl did not write it. */
static bool is_foreign(const char *file)
{
    char line[sizeof HEADER];
    FILE *f = fopen(file, "re");
    if (f == NULL) {
        return false;
    }
    bool ours = fgets(line, sizeof line, f) != NULL && strcmp(line, HEADER) == 0;
    fclose(f);
    return !ours;
}

static int check_unit(struct emitter *e, const struct unit *unit)
{
    const char *problem = NULL;
    if (e->project->context.name[0] == '\0' || strlen(unit->name) > NAME_MAX) {
        problem = "the name is empty or too long for systemd: rename the project or the service";
    } else if (!chassis_utf8_valid(chassis_buf_view(&unit->text))) {
        problem = "a path is not UTF-8: rename it for systemd";
    } else if (is_foreign(chassis_arena_printf(e->arena, "/lib/systemd/system/%s", unit->name))) {
        problem = "it would hide a unit of the system: give the project another name";
    } else if (is_foreign(unit->file)) {
        problem = "a file of this name was not made by dctl: remove it, or rename the project";
    }
    return problem == NULL
               ? 0
               : chassis_error_set(&e->err, CHASSIS_CONFIG, "%.80s: %s", unit->name, problem);
}

static int emit(struct emitter *e, FILE *out)
{
    const char *directory = e->options->directory;
    unsigned n = e->project->n_services;
    e->n_units = n + 1;
    for (unsigned i = 0; i < n; i++) {
        if (make_service(e, i) != 0) {
            return e->err.code;
        }
    }
    make_target(e, &e->units[n]);
    for (unsigned i = 0; i < e->n_units; i++) {
        e->units[i].file = chassis_arena_printf(e->arena, "%s/%s", directory, e->units[i].name);
        if (check_unit(e, &e->units[i]) != 0) {
            return e->err.code;
        }
    }
    if (mkdir(directory, 0755) != 0 && errno != EEXIST) {
        return chassis_error_code(&e->err, -errno, "make the directory '%s'", directory);
    }
    for (unsigned i = 0; i < e->n_units; i++) {
        if (host_replace(e->units[i].file, chassis_buf_view(&e->units[i].text), &e->err) != 0) {
            return e->err.code;
        }
        dctl_printf(out, "%s\n", e->units[i].file);
    }
    return 0;
}

/* Only warnings: the units may be meant for another machine. */
static void warn_of_missing(struct emitter *e, FILE *err)
{
    const char *user = e->options->user;
    if (!isdigit((uint8_t)user[0]) && getpwnam(user) == NULL) {
        dctl_printf(err, "warning: there is no user '%s' here: add it before the start\n", user);
    }
    for (unsigned i = 0; i < e->project->n_services; i++) {
        const char *program =
            dctl_service_program(e->arena, &e->project->services[i], e->options->path);
        if (program != NULL && access(program, X_OK) != 0) {
            dctl_printf(err,
                        "warning: there is no program '%s' here: install it before the start\n",
                        program);
        }
    }
}

int dctl_systemd_emit(struct dctl *d, const struct dctl_project *project,
                      const struct dctl_systemd_options *options)
{
    struct emitter e = {.arena = &d->arena, .project = project, .options = options};
    if (!is_plain(options->user, "_-.@")) {
        return dctl_usage(d, "'%s' is no name of a user: give one with --user", options->user);
    }
    int rc = emit(&e, d->out);
    if (rc == 0) {
        warn_of_missing(&e, d->err);
    }
    for (unsigned i = 0; i < e.n_units; i++) {
        chassis_buf_fini(&e.units[i].text);
    }
    return rc != 0 ? dctl_fail(d, &e.err) : DCTL_OK;
}
