/* The steps on a machine, and whether it is fit for them: see setup.h. */
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "auth/authority.h"
#include "member/gateway.h"
#include "setup.h"
#include "setup_step.h"

enum { CLOCK_S = 30 };

void setup_set(struct setup *s, const char *variable, const char *value)
{
    s->variables = DEPLOY_TEXT(s->d, "%s%s='%s'\n", s->variables, variable,
                               deploy_replace(s->d, value, "'", "'\\''"));
}

int setup_step(struct setup *s, const struct setup_machine *m, const char *function,
               const char **ret_printed, struct chassis_error *err)
{
    struct deploy_machine at = {.name = m->at.destination, .destination = m->at.destination};
    const char *script =
        DEPLOY_TEXT(s->d, "%s%s%s </dev/null\n", dctl_setup_step, s->variables, function);
    struct host_ssh ssh = {.command = "sh -s", .input = chassis_view_str(script)};
    CHASSIS_TRY(deploy_ssh(s->d, &at, &ssh, err));
    if (ret_printed != NULL) {
        *ret_printed = ssh.printed;
    }
    return 0;
}

char *setup_fact(struct setup *s, const struct setup_machine *m, const char *name)
{
    const char *key = DEPLOY_TEXT(s->d, "\n%s ", name), *at = strstr(m->facts, key);
    const char *value = at != NULL ? at + strlen(key) : "";
    return chassis_arena_strndup(&s->d->arena, value, strcspn(value, "\n"));
}

const struct rolling_package *setup_package(struct setup *s, const struct setup_machine *m,
                                            const char *name)
{
    const size_t len = strlen(DRAFT_VERSION);
    for (const struct rolling_package *p = s->folder; p != NULL; p = p->next) {
        if (strcmp(p->name, name) == 0 && strncmp(p->version, DRAFT_VERSION, len) == 0 &&
            strchr("-+~", p->version[len]) != NULL &&
            strcmp(p->architecture, setup_fact(s, m, "architecture")) == 0) {
            return p;
        }
    }
    return NULL;
}

#define UNFIT(m, err, format, ...)                                                                 \
    chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "%s: " format, (m)->at.destination,        \
                      __VA_ARGS__)

static bool is_member(struct setup *s, const struct setup_machine *m)
{
    return setup_fact(s, m, "authority")[0] != '\0';
}

/* The host of its destination, without user and port. */
static const char *ssh_host(struct setup *s, const struct setup_machine *m)
{
    const char *host = deploy_replace(s->d, m->at.destination, "ssh://", "");
    host = strchr(host, '@') != NULL ? strrchr(host, '@') + 1 : host;
    const char *before_port = machine_host_of(s->d, host);
    return before_port[0] != '\0' ? before_port : host;
}

static int inspect(struct setup *s, struct setup_machine *m, struct chassis_error *err)
{
    const char *printed;
    time_t before_s = time(NULL);
    CHASSIS_TRY(setup_step(s, m, "inspect", &printed, err));
    m->facts = DEPLOY_TEXT(s->d, "\n%s", printed);
    long long there_s = strtoll(setup_fact(s, m, "time"), NULL, 10);
    if (there_s < before_s - CLOCK_S || there_s > time(NULL) + CLOCK_S) {
        return UNFIT(m, err, "its clock differs from this computer's by %lld s: set both by NTP",
                     llabs(there_s - before_s));
    }
    if (!is_member(s, m)) {
        return 0;
    }
    const char *name = setup_fact(s, m, "name"), *address = setup_fact(s, m, "address");
    if ((m->listed && strcmp(m->at.name, name) != 0) ||
        (m->at.host != NULL && strcmp(m->at.host, address) != 0)) {
        return UNFIT(m, err, "it is %s@%s already, and keeps that name and address", name, address);
    }
    if (!s->restores &&
        machine_gateway_check(s->d, m->at.destination, err) == CHASSIS_PERMISSION_DENIED) {
        m->past = MACHINE_REMOVED;
    }
    m->at.name = name;
    m->at.host = address;
    return 0;
}

/* Prefers a host whose platform answers: a removed machine may not know that it is one. */
static struct setup_machine *find_member(struct setup *s)
{
    struct setup_machine *silent = NULL;
    for (struct setup_machine *m = s->machines; m != s->machines + s->n_machines; m++) {
        if (!m->listed || !is_member(s, m) || m->past == MACHINE_REMOVED) {
            continue;
        }
        if (machine_listed(setup_fact(s, m, "members"), m->at.name)) {
            return m;
        }
        silent = silent != NULL ? silent : m;
    }
    return silent;
}

/* A removed machine may have been stolen, so it gets the secrets again only if the user names it. */
static int find_past(struct setup *s, struct setup_machine *m, struct chassis_error *err)
{
    const char *members = s->first != NULL ? setup_fact(s, s->first, "members") : "";
    const char *restore = setup_fact(s, m, "restore");
    if (s->restores && m == s->first && is_member(s, m) && restore[0] == '\0') {
        return UNFIT(m, err,
                     "it is %s of a platform, and --restore needs an empty machine; if it is "
                     "restored already, leave --restore out",
                     m->at.name);
    }
    if (!s->restores && strcmp(restore, "unfinished") == 0) {
        return UNFIT(m, err, "its restore is %s: run that command again", restore);
    }
    if (is_member(s, m) && members[0] != '\0' && !machine_listed(members, m->at.name)) {
        m->past = MACHINE_REMOVED;
    } else if (!is_member(s, m) && m->listed && machine_listed(members, m->at.name)) {
        m->past = MACHINE_REINSTALLED;
    }
    if (m->past == MACHINE_REMOVED && s->first == NULL) {
        return UNFIT(m, err, "%s was removed: put a member of the platform into `hosts`",
                     m->at.name);
    }
    if (m->past == MACHINE_REMOVED && !m->named) {
        return UNFIT(
            m, err, "it was removed: take it out of `hosts`, or add it again with dctl setup %s %s",
            s->environment.name, m->at.destination);
    }
    return 0;
}

static bool is_free_name(struct setup *s, const char *name)
{
    if (s->first != NULL && machine_listed(setup_fact(s, s->first, "members"), name)) {
        return false;
    }
    for (const struct setup_machine *m = s->machines; m != s->machines + s->n_machines; m++) {
        if (m->at.name != NULL && strcmp(m->at.name, name) == 0) {
            return false;
        }
    }
    return deploy_is_name(name) && !authority_name_is_address(name);
}

/* The name goes into the machine's certificate, so it is the one by which the user calls it. */
static int identify(struct setup *s, struct setup_machine *m, struct chassis_error *err)
{
    if (is_member(s, m) && (s->first == NULL || strcmp(setup_fact(s, s->first, "authority"),
                                                       setup_fact(s, m, "authority")) != 0)) {
        return UNFIT(m, err,
                     "it is %s@%s of another platform than that of the environment's `hosts`",
                     m->at.name, m->at.host);
    }
    const char *host = ssh_host(s, m), *name = host;
    for (unsigned i = 1; !is_free_name(s, name); i++) {
        name = DEPLOY_TEXT(s->d, "n%u", i);
    }
    m->at.name = m->at.name != NULL ? m->at.name : name;
    char *addresses = setup_fact(s, m, "addresses");
    if (m->at.host == NULL) {
        m->at.host = machine_listed(addresses, host) ? host : strsep(&addresses, ",");
    } else if (!is_member(s, m) && !machine_listed(addresses, m->at.host)) {
        return UNFIT(m, err, "--address '%s' is none of its addresses, %s", m->at.host, addresses);
    }
    for (const struct setup_machine *other = s->machines; other != m; other++) {
        if (other->at.host != NULL && strcmp(other->at.host, m->at.host) == 0) {
            return UNFIT(m, err,
                         "%s has the address %s too: name a machine once, or give --address",
                         other->at.destination, m->at.host);
        }
    }
    if (machine_validate(&(struct machine){.name = m->at.name, .host = m->at.host}, err) != 0) {
        return chassis_error_wrap(err, "%s", m->at.destination);
    }
    return 0;
}

static int check_fitness(struct setup *s, struct setup_machine *m, struct chassis_error *err)
{
    char *missing = setup_fact(s, m, "missing");
    const char *depends = "", *peers = "";
    setup_set(s, "from_apt", s->folder == NULL ? missing : "");
    while (s->folder != NULL && missing != NULL && missing[0] != '\0') {
        const char *name = strsep(&missing, ",");
        const struct rolling_package *p = setup_package(s, m, name);
        if (p == NULL) {
            return UNFIT(m, err, "the packages have no %s " DRAFT_VERSION " for its processor, %s",
                         name, setup_fact(s, m, "architecture"));
        }
        struct host_run run = {
            .argv = (const char *[]){"dpkg-deb", "-f", "--", p->path, "Depends", NULL}};
        CHASSIS_TRY(host_run(s->d, &run, err));
        depends = DEPLOY_TEXT(s->d, "%s%s%s", depends, depends[0] != '\0' ? "," : "", run.printed);
    }
    for (size_t i = 0; i < s->n_machines; i++) {
        peers = DEPLOY_TEXT(s->d, "%s,%s", peers, s->machines[i].at.host);
    }
    setup_set(s, "depends", depends);
    setup_set(s, "peers", peers);
    return setup_step(s, m, "check", NULL, err);
}

static int for_all(struct setup *s,
                   int (*check)(struct setup *, struct setup_machine *, struct chassis_error *),
                   struct chassis_error *err)
{
    int rc = 0;
    for (size_t i = 0; i < s->n_machines; i++) {
        struct chassis_error problem = {0};
        if (check(s, &s->machines[i], &problem) != 0) {
            dctl_printf(s->d->err, "dctl: %s\n", chassis_error_text(&problem));
            rc = chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "no machine was changed");
        }
    }
    return rc;
}

/* A machine that has not answered has no facts. */
static bool has_found_platform(struct setup *s)
{
    for (const struct setup_machine *m = s->machines; m != s->machines + s->n_machines; m++) {
        if (m->facts != NULL && is_member(s, m)) {
            return true;
        }
    }
    return false;
}

#define RESTORE_ADVICE "dctl setup %s HOST --restore FILE brings it back on an empty machine"

/* A setup before 0.9.0 may have saved no authority, so `hosts` alone get a hint too. */
static void suggest_restore(struct setup *s)
{
    const char *name = s->environment.name;
    if (access(setup_authority_file(s), F_OK) == 0) {
        dctl_printf(s->d->err, "dctl: if %s has lost a platform, " RESTORE_ADVICE "\n", name, name);
    } else if (s->environment.n_hosts != 0) {
        dctl_printf(s->d->err,
                    "dctl: a new platform starts empty; dctl setup %s HOST --restore FILE starts "
                    "from a backup instead\n",
                    name);
    }
}

/* Refuses to replace a lost platform by an empty one. `hosts` may be written by hand, so only the saved
 * authority proves that there was a platform. */
static int check_new_platform(struct setup *s, struct chassis_error *err)
{
    const char *name = s->environment.name, *authority = setup_authority_file(s);
    if (s->environment.context != NULL) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "%s has a context, and so a platform: put one of its machines "
                                 "into `hosts`, or use dctl machine add",
                                 name);
    }
    if (dctl_flag(s->d, "new-platform")) {
        return 0;
    }
    if (access(authority, F_OK) == 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "%s has had a platform, as %s shows, and none of these machines "
                                 "has it: " RESTORE_ADVICE "; --new-platform starts without data",
                                 name, basename(authority), name);
    }
    suggest_restore(s);
    return 0;
}

int setup_check(struct setup *s, struct chassis_error *err)
{
    setup_set(s, "version", DRAFT_VERSION);
    int rc = for_all(s, inspect, err);
    if (rc != 0 && !s->restores && !has_found_platform(s)) {
        suggest_restore(s);
    }
    CHASSIS_TRY(rc);
    s->first = s->restores ? s->machines : find_member(s);
    CHASSIS_TRY(for_all(s, find_past, err));
    CHASSIS_TRY(for_all(s, identify, err));
    if (s->first == NULL) {
        CHASSIS_TRY(check_new_platform(s, err));
        s->first = s->machines;
    }
    return for_all(s, check_fitness, err);
}
