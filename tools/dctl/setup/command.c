/* dctl setup: its options, and the order of its steps. */
#include <limits.h>
#include <regex.h>
#include <stdlib.h>
#include <unistd.h>

#include "deploy/rollout.h"
#include "machine/dump.h"
#include "machine/machine.h"
#include "member/gateway.h"
#include "project/supervisor.h"
#include "setup.h"

/* dctl machine upgrade finds its way back there. */
#define STORE    "/var/cache/draft/packages"
#define DNS_NAME "([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\\.)+[a-z]([a-z0-9-]{0,61}[a-z0-9])?"
#define EMAIL    "^[a-z0-9._%+='-]+@" DNS_NAME "$"

enum { MACHINES_MAX = 9 };

/* --- what the user has asked for --- */

static bool matches(const char *text, const char *pattern)
{
    regex_t compiled;
    if (regcomp(&compiled, pattern, REG_EXTENDED | REG_ICASE | REG_NOSUB) != 0) {
        return false;
    }
    bool found = regexec(&compiled, text, 0, NULL, 0) == 0;
    regfree(&compiled);
    return found;
}

static int check_usage(struct dctl *d, int argc, char **argv)
{
    const char *domain, *directory = dctl_string(d, "acme-directory");
    const char *contact = dctl_string(d, "accept-terms");
    size_t n_addresses;
    if (contact != NULL && strncmp(contact, "--", 2) == 0) {
        return dctl_usage(d, "--accept-terms needs your e-mail address, not '%s'", contact);
    }
    if (!deploy_is_name(argv[0])) {
        return dctl_usage(d, "'%s' is no name of an environment, such as production", argv[0]);
    }
    for (int i = 1; i < argc; i++) {
        if (!host_is_destination(argv[i])) {
            return dctl_usage(d, "'%s' must be [USER@]HOST or ssh://[USER@]HOST[:PORT]", argv[i]);
        }
    }
    dctl_fields(d, "address", &n_addresses);
    if (n_addresses != 0 && n_addresses != (size_t)argc - 1) {
        return dctl_usage(d, "give --address once for each machine, in their order");
    }
    for (unsigned i = 0; (domain = dctl_repeated(d, "domain", i)) != NULL; i++) {
        if (!matches(domain, "^" DNS_NAME "$")) {
            return dctl_usage(d, "--domain '%s' must be a DNS name such as shop.example", domain);
        }
    }
    if (directory != NULL && !matches(directory, "^https://[][a-z0-9._~:/%?&=+-]+$")) {
        return dctl_usage(d, "--acme-directory must be a URL with https://, without a user");
    }
    if (!dctl_flag(d, "domain") &&
        (directory != NULL || dctl_flag(d, "acme-ca") || dctl_flag(d, "accept-terms"))) {
        return dctl_usage(d, "--accept-terms, --acme-directory and --acme-ca need --domain");
    }
    if (dctl_flag(d, "context") || dctl_flag(d, "endpoint")) {
        return dctl_usage(d,
                          "setup calls its machines by ssh, and takes no --context or --endpoint");
    }
    return 0;
}

static bool is_host(struct setup *s, const struct deploy_host *host, const char *destination)
{
    return strcmp(deploy_destination_of(s->d, &s->environment, host), destination) == 0;
}

/* The hosts of the environment, and then the new ones. A restore drops the hosts that are not named. */
static void list_machines(struct setup *s, unsigned n, char **destinations)
{
    const struct deploy_environment *e = &s->environment;
    s->machines = chassis_arena_zalloc(&s->d->arena, (e->n_hosts + n + 1) * sizeof *s->machines);
    for (size_t i = 0; i < e->n_hosts && !(s->restores && n != 0); i++) {
        s->machines[s->n_machines++] = (struct setup_machine){
            .at = {e->hosts[i].machine, NULL, deploy_destination_of(s->d, e, &e->hosts[i])},
            .listed = true};
    }
    for (unsigned i = 0; i < n; i++) {
        const char *to = deploy_destination_of(s->d, e, &(struct deploy_host){"", destinations[i]});
        struct setup_machine *m = s->machines;
        while (m->at.destination != NULL && strcmp(m->at.destination, to) != 0) {
            m++;
        }
        s->n_machines += m->at.destination == NULL;
        m->at.destination = to;
        m->named = true;
        for (size_t k = 0; m->at.name == NULL && k < e->n_hosts; k++) {
            m->at.name = is_host(s, &e->hosts[k], to) ? e->hosts[k].machine : NULL;
        }
        m->at.host = dctl_repeated(s->d, "address", i);
    }
}

/* The dctl of a checkout is build/PRESET/bin/dctl. */
static int find_packages(struct setup *s, struct chassis_error *err)
{
    struct dctl *d = s->d;
    char top[PATH_MAX];
    setup_set(s, "advice", "give --packages, a folder with Draft's packages");
    if (dctl_flag(d, "packages")) {
        return rolling_packages_read(d, dctl_string(d, "packages"), &s->folder, err);
    }
    if (realpath(DEPLOY_TEXT(d, "%s/../../..", dctl_platform_folder(d)), top) != NULL &&
        access(DEPLOY_TEXT(d, "%s/debian/dctl.install", top), F_OK) == 0) {
        struct chassis_error none = {0};
        setup_set(s, "advice", DEPLOY_TEXT(d, "run ./dev package in %s, or give --packages", top));
        (void)rolling_packages_read(d, DEPLOY_TEXT(d, "%s/build/package", top), &s->folder, &none);
    }
    return 0;
}

/* The user's address; empty if the terms are not accepted. */
static const char *ask_for_terms(struct dctl *d)
{
    char line[256] = "";
    if (dctl_flag(d, "accept-terms") || !isatty(STDIN_FILENO)) {
        return dctl_field(d, "accept-terms");
    }
    dctl_printf(
        d->err, "The certificate comes from %s.\nTo accept its terms, type your e-mail address: ",
        dctl_field_or(d, "acme-directory", "Let's Encrypt (https://letsencrypt.org/repository/)"));
    fflush(d->err);
    return fgets(line, sizeof line, stdin) != NULL
               ? chassis_arena_strndup(&d->arena, line, strcspn(line, "\r\n"))
               : "";
}

/* Without options, the platform keeps the authority whose terms were accepted before. */
static int choose_authority(struct setup *s, struct chassis_error *err)
{
    struct dctl *d = s->d;
    const char *email = setup_fact(s, s->first, "acme-email");
    const char *directory = setup_fact(s, s->first, "acme-directory");
    const char *ca = setup_fact(s, s->first, "acme-ca");
    if (dctl_flag(d, "domain") && strcmp(setup_fact(s, s->first, "entry"), "user") == 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "fuse.yaml on %s has an entry port of your own: remove its "
                                 "listeners, haproxy and acme, or leave --domain out",
                                 s->first->at.name);
    }
    if (dctl_flag(d, "accept-terms") || dctl_flag(d, "acme-directory") ||
        (dctl_flag(d, "domain") && email[0] == '\0')) {
        email = ask_for_terms(d);
        directory = dctl_field(d, "acme-directory");
        ca = "";
        if (!matches(email, EMAIL)) {
            return dctl_usage(d, "--domain needs --accept-terms with your e-mail address, which "
                                 "accepts the terms of the certificate authority");
        }
    }
    if (dctl_flag(d, "acme-ca") && (ca = host_read(d, dctl_string(d, "acme-ca"), err)) == NULL) {
        return dctl_code_of(err);
    }
    setup_set(s, "acme_email", email);
    setup_set(s, "acme_directory", directory);
    setup_set(s, "acme_ca", ca);
    return 0;
}

/* --- the steps --- */

static FILE *log_of(const struct dctl *d)
{
    return d->format == DCTL_TABLE ? d->out : d->err;
}

/* Prints a step. False if it is not to be taken. */
static bool announce(struct dctl *d, const char *subject, const char *step)
{
    dctl_printf(log_of(d), "%s  %s\n", subject, step);
    fflush(log_of(d));
    return !dctl_flag(d, "dry-run");
}

static int install(struct setup *s, const struct setup_machine *m, struct chassis_error *err)
{
    struct dctl *d = s->d;
    const char *missing = setup_fact(s, m, "missing"), *tools = setup_fact(s, m, "tools");
    char *names = DEPLOY_TEXT(d, "%s%s%s", missing, *missing && *tools ? "," : "", tools);
    const char *words = "",
               *step = DEPLOY_TEXT(d, "install %s", deploy_replace(d, names, ",", " "));
    if (!announce(d, m->at.name, names[0] != '\0' ? step : "keep the packages")) {
        return 0;
    }
    while (names != NULL && names[0] != '\0') {
        const char *word = strsep(&names, ",");
        const struct rolling_package *p = setup_package(s, m, word);
        if (p != NULL) {
            word = DEPLOY_TEXT(d, STORE "/%s", p->file);
            struct host_ssh ssh = {
                .command = DEPLOY_TEXT(d, "sh -c 'umask 022; mkdir -p " STORE "; cat >%s'", word),
                .input_file = p->path};
            CHASSIS_TRY(deploy_ssh(d, &m->at, &ssh, err));
        }
        words = DEPLOY_TEXT(d, "%s,%s", words, word);
    }
    setup_set(s, "install", words);
    return setup_step(s, m, "prepare", NULL, err);
}

static int add(struct setup *s, const struct setup_machine *m, struct chassis_error *err)
{
    struct dctl *d = s->d;
    if (d->context == NULL) {
        CHASSIS_TRY(machine_gateway_open(d, s->first->at.destination, err));
    }
    unsetenv("DRAFT_ENDPOINT"); /* it would win over the context */
    CHASSIS_TRY(dctl_client_at(d, d->context->endpoint, err));
    FILE *out = d->out;
    d->out = d->err; /* its table is not our result */
    int rc = machine_add(d, &(struct machine){.name = m->at.name, .host = m->at.host},
                         m->at.destination, m->past, err);
    d->out = out;
    return rc;
}

static int enrol(struct setup *s, const struct setup_machine *m, struct chassis_error *err)
{
    struct dctl *d = s->d;
    const char *machine = DEPLOY_TEXT(d, "%s@%s", m->at.name, m->at.host);
    const char *verb = m == s->first ? "init" : "add";
    setup_set(s, "machine", machine);
    setup_set(s, "isolate", s->environment.isolate ? "yes" : "");
    if (m->past == MACHINE_REMOVED) {
        verb = "add --force";
    } else if (m->past == MACHINE_REINSTALLED) {
        verb = DEPLOY_TEXT(d, "add --replace %s", m->at.name);
    }
    if (announce(d, m->at.name, DEPLOY_TEXT(d, "dctl machine %s %s", verb, machine))) {
        CHASSIS_TRY(m == s->first ? setup_step(s, m, "init", NULL, err) : add(s, m, err));
    }
    for (size_t i = 0; m != s->first && !dctl_flag(d, "dry-run") && i < s->n_machines; i++) {
        CHASSIS_TRY(setup_step(s, &s->machines[i], "admit_members", NULL, err));
    }
    if (strcmp(setup_fact(s, s->first, "entry"), "user") == 0) {
        announce(d, m->at.name, "keep the entry port of your fuse.yaml");
        return 0;
    }
    return announce(d, m->at.name, "open the ports 80 and 443, for IPv4 only")
               ? setup_step(s, m, "open_entry", NULL, err)
               : 0;
}

static int save_authority(struct setup *s, struct chassis_error *err)
{
    const char *file = setup_authority_file(s), *pem;
    if (!announce(s->d, basename(file), "save the platform's authority; commit this file")) {
        return 0;
    }
    CHASSIS_TRY(setup_step(s, s->first, "authority", &pem, err));
    return host_replace(file, chassis_view_str(DEPLOY_TEXT(s->d, "%s\n", pem)), err);
}

/* It comes last, because the authority may call any of the machines. */
static int certify(struct setup *s, struct chassis_error *err)
{
    struct dctl *d = s->d;
    const char *domain;
    for (unsigned i = 0; (domain = dctl_repeated(d, "domain", i)) != NULL; i++) {
        setup_set(s, "domain", dctl_lower(&d->arena, domain));
        if (announce(d, domain, "obtain its certificate") &&
            setup_step(s, s->first, "certify", NULL, err) != 0) {
            dctl_printf(d->err, "dctl: %s\n", chassis_error_text(err));
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "the platform runs, but %s has no certificate yet; check "
                                     "port 80, and that its DNS records are A and not AAAA; then "
                                     "run this command again",
                                     domain);
        }
    }
    return 0;
}

/* Names the programs that were started before a member joined, and so do not trust its proxy. */
static int warn_of_outdated_programs(struct setup *s, const struct setup_machine *m,
                                     struct chassis_error *err)
{
    const char *printed;
    CHASSIS_TRY(setup_step(s, m, "name_outdated_programs", &printed, err));
    for (char *rest = DEPLOY_TEXT(s->d, "%s", printed); rest != NULL;) {
        const char *line = strsep(&rest, "\n");
        if (line[0] != '\0') {
            dctl_printf(s->d->err, "dctl: warning: %s: %s\n", m->at.name, line);
        }
    }
    return 0;
}

/* draft.yaml comes first: by its hosts, a second run knows that the platform is its own. */
static int take_steps(struct setup *s, struct chassis_error *err)
{
    const char *text = NULL;
    CHASSIS_TRY(setup_edit_project(s, &text, err));
    if (text != NULL && announce(s->d, basename(s->file), "write the environment")) {
        CHASSIS_TRY(host_replace(s->file, chassis_view_str(text), err));
    }
    for (size_t i = 0; i < s->n_machines; i++) {
        CHASSIS_TRY(install(s, &s->machines[i], err));
    }
    CHASSIS_TRY(enrol(s, s->first, err));
    CHASSIS_TRY(save_authority(s, err));
    for (const struct setup_machine *m = s->machines; m != s->machines + s->n_machines; m++) {
        if (m != s->first) {
            CHASSIS_TRY(enrol(s, m, err));
        }
    }
    for (size_t i = 0; !dctl_flag(s->d, "dry-run") && i < s->n_machines; i++) {
        CHASSIS_TRY(warn_of_outdated_programs(s, &s->machines[i], err));
    }
    return certify(s, err);
}

static const char *list_internal_ports(struct setup *s)
{
    const char *ports = setup_fact(s, s->first, "ports");
    for (size_t i = 0; i < s->environment.n_services; i++) {
        const deploy_deployment *p = s->environment.services[i].settings;
        for (size_t k = 0; k < p->n_ports; k++) {
            ports =
                DEPLOY_TEXT(s->d, "%s,%u,%u", ports, p->ports[k], p->ports[k] + DEPLOY_HTTP_OFFSET);
        }
    }
    return ports;
}

static int report(struct setup *s, struct chassis_error *err)
{
    struct dctl *d = s->d;
    struct deploy_environment *e = &s->environment;
    struct dctl_node *map = dctl_map(&d->arena);
    struct dctl_node *machines = dctl_add(map, "machines", dctl_map(&d->arena));
    for (size_t i = 0; i < s->n_machines; i++) {
        dctl_add_text(&d->arena, machines, s->machines[i].at.name, s->machines[i].at.host);
    }
    if (s->n_machines == 2) {
        dctl_printf(d->err, "dctl: warning: of two machines neither may fail: add a third\n");
    }
    if (dctl_flag(d, "dry-run")) {
        return dctl_print_or(d, map, "dry run: nothing was changed");
    }
    CHASSIS_TRY(deploy_environment_load(d, s->file, e->name, e, err));
    dctl_add_text(&d->arena, map, "internal_ports", list_internal_ports(s));
    return dctl_print_or(d, map,
                         "Firewall: only SSH, 80 and 443 need to be open to others. The machines "
                         "must reach all ports of each other.");
}

/* Reads the project and checks the machines. Returns as a command. */
static int make_plan(struct setup *s, int argc, char **argv, struct chassis_error *err)
{
    struct dctl *d = s->d;
    s->variables = "";
    s->file = dctl_field_or(d, "file", dctl_context_upward(d));
    if (s->file == NULL) {
        return dctl_usage(d, "no draft.yaml here or above: make a project with dctl new DIRECTORY");
    }
    CHASSIS_TRY(setup_read_project(s, argv[0], err));
    list_machines(s, (unsigned)argc - 1, argv + 1);
    if (s->n_machines == 0) {
        return dctl_usage(d, "name a machine, as in dctl setup %s root@vm1", argv[0]);
    }
    CHASSIS_TRY(find_packages(s, err));
    CHASSIS_TRY(setup_check(s, err));
    return choose_authority(s, err);
}

static bool was_restored_before(struct setup *s)
{
    return strcmp(setup_fact(s, s->first, "restore"), "done") == 0;
}

/* draft.yaml comes last, because the restore is refused while the old machines still run. */
static int restore_first_machine(struct setup *s, struct chassis_error *err)
{
    struct dctl *d = s->d;
    const char *text = NULL, *name = s->first->at.name;
    CHASSIS_TRY(setup_rehost_project(s, &text, err));
    CHASSIS_TRY(install(s, s->first, err));
    if (was_restored_before(s)) {
        announce(d, name, "keep what the last run has restored");
    } else if (announce(d, name,
                        DEPLOY_TEXT(d, "dctl machine restore %s@%s", name, s->first->at.host))) {
        CHASSIS_TRY(setup_restore(s, err));
    }
    if (s->environment.context != NULL) {
        dctl_printf(d->err, "dctl: warning: put %s into the endpoint of the context %s\n",
                    s->first->at.host, s->environment.context);
    }
    if (!announce(d, basename(s->file),
                  DEPLOY_TEXT(d, "replace the hosts, and put the services on %s", name))) {
        return 0;
    }
    return host_replace(s->file, chassis_view_str(text), err);
}

/* Ends a restore once its services are ready. `are_ready`: this run has already waited for them. */
static int end_restore(struct setup *s, bool are_ready, struct chassis_error *err)
{
    const char *name = s->first->at.name;
    if (!are_ready && announce(s->d, name, "start the restored services")) {
        CHASSIS_TRY(setup_resume_restored(s, err));
    }
    return announce(s->d, name, "is restored: point DNS and outside programs at the new machines")
               ? setup_step(s, s->first, "end_restore", NULL, err)
               : 0;
}

/* A restored machine is a member, so the usual steps follow. */
static int cmd_setup(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct setup *s = chassis_arena_alloc(&d->arena, sizeof *s);
    bool has_restored = false;
    CHASSIS_TRY(check_usage(d, argc, argv));
    CHASSIS_TRY(setup_check_restore(d, argc - 1, argv + 1, err));
    if (dctl_flag(d, "restore")) {
        *s = (struct setup){.d = d, .restores = true};
        CHASSIS_TRY(make_plan(s, argc, argv, err));
        has_restored = !was_restored_before(s);
        CHASSIS_TRY(restore_first_machine(s, err));
        if (dctl_flag(d, "dry-run")) {
            return report(s, err);
        }
    }
    *s = (struct setup){.d = d};
    CHASSIS_TRY(make_plan(s, argc, argv, err));
    CHASSIS_TRY(take_steps(s, err));
    if (was_restored_before(s)) {
        CHASSIS_TRY(end_restore(s, has_restored, err));
    }
    return report(s, err);
}

/* clang-format off */
static const struct dctl_option options[] = {
    {"domain", 0, DCTL_STRING, "NAME", "Obtain a certificate for it by ACME; else the platform's authority signs.", NULL, true},
    {"accept-terms", 0, DCTL_STRING, "EMAIL", "Accept the ACME authority's terms of service, with this contact; else you are asked.", NULL, false},
    {"acme-directory", 0, DCTL_STRING, "URL", "Of another authority than Let's Encrypt.", NULL, false},
    {"acme-ca", 0, DCTL_FILE, "FILE", "The certificate that verifies that URL, if it is private.", NULL, false},
    {"packages", 0, DCTL_FILE, "DIRECTORY", "Draft's packages; else those of this checkout, or of the machines' apt sources.", NULL, false},
    {"address", 0, DCTL_STRING, "ADDRESS", "Where the others call a machine (its first address); one for each, in order.", NULL, true},
    {"restore", 0, DCTL_FILE, "FILE", "Bring a lost platform back, from the settings of restic or from archives (*.tar), oldest first.", NULL, true},
    DUMPS_OPTION,
    {"snapshot", 0, DCTL_STRING, "ID", "Restore these snapshots of restic, not the newest complete set.", NULL, true},
    {"centre", 0, DCTL_FLAG, NULL, "Also restore a centre, whose sites go back to its records and keys.", NULL, false},
    {"force", 0, DCTL_FLAG, NULL, "Also restore if a former machine answers, or a program is missing.", NULL, false},
    {"new-platform", 0, DCTL_FLAG, NULL, "Make an empty platform although the environment has had one.", NULL, false},
    {"file", 'f', DCTL_FILE, "FILE", "The project (the nearest draft.yaml upward).", NULL, false},
    {"dry-run", 0, DCTL_FLAG, NULL, "Check the machines and print the steps.", NULL, false},
    {0},
};

const struct dctl_command dctl_setup_commands[] = {
    {"setup", "ENVIRONMENT [[USER@]HOST…]", "Make empty machines a platform with HTTPS for this project.",
     "By ssh, as root or by sudo. It checks all machines first, and writes the environment into\n"
     "draft.yaml. Run it again after an interruption, with more machines, or to add a removed or\n"
     "reinstalled one again.",
     1, 1 + MACHINES_MAX, options, cmd_setup},
    {0},
};
/* clang-format on */
