#include "rolling.h"

#include <time.h>

#include "cli/value.h"
#include "deployment/progress.h"
#include "os/os.h"
#include "upgrade_step.h"

#define SCRIPT "/run/draft-upgrade.sh"

enum { LEADER_MS = 15000, RELOCK_MS = 30000, QUICK_MS = 60000 };

/* --- steps on a machine --- */

int rolling_step(struct rolling *r, const struct rolling_machine *m, const char *verb,
                 const char *input, const char **ret_printed, struct chassis_error *err)
{
    struct host_ssh ssh = {.command = DEPLOY_TEXT(r->d, "sh " SCRIPT " %s", verb),
                           .input = chassis_view_str(input),
                           .limit_ms = ret_printed != NULL ? QUICK_MS : 0};
    int rc = deploy_ssh(r->d, &m->at, &ssh, err);
    if (rc == 0 && ret_printed != NULL) {
        *ret_printed = ssh.printed;
    }
    return rc;
}

int rolling_send(struct rolling *r, const struct rolling_machine *m, const char *path,
                 struct chassis_error *err)
{
    struct host_ssh ssh = {.command = "sh " SCRIPT " receive", .input_file = path};
    return deploy_ssh(r->d, &m->at, &ssh, err) == 0 ? 0
                                                    : chassis_error_wrap(err, "send '%s'", path);
}

/* Adds a package to a list. False if `file` names none. */
static bool add(struct dctl *d, struct rolling_package **list, const char *file)
{
    struct rolling_package *p = rolling_package_parse(d, file);
    if (p == NULL) {
        return false;
    }
    p->next = *list;
    *list = p;
    return true;
}

/* A line of the inventory. Others, such as the greeting of a shell, are left out. */
static void take_line(struct dctl *d, struct rolling_machine *m, char *line)
{
    const char *words[5];
    for (size_t i = 0; i < 5; i++) {
        words[i] = line != NULL ? strsep(&line, " ") : "";
    }
    if (strcmp(words[0], "package") == 0 &&
        add(d, &m->installed, DEPLOY_TEXT(d, "%s_%s_%s.deb", words[1], words[2], words[3]))) {
        m->installed->configured = strcmp(words[4], "installed") == 0;
    } else if (strcmp(words[0], "file") == 0 && add(d, &m->stored, words[2])) {
        m->stored->digest = words[1];
    } else if (strcmp(words[0], "unit") == 0 && machine_is_packaged(words[1])) {
        m->units = m->units != NULL ? DEPLOY_TEXT(d, "%s,%s", m->units, words[1]) : words[1];
    } else if (strcmp(words[0], "format") == 0) {
        m->plan_format = words[1];
    } else if (strcmp(words[0], "to") == 0) {
        m->planned = words[1];
    } else if (strcmp(words[0], "old") == 0) {
        add(d, &m->way_back, words[1]);
    }
}

/* The script is renamed into place, because an earlier step may still be reading it. */
int rolling_inspect(struct rolling *r, struct rolling_machine *m, struct chassis_error *err)
{
    struct host_ssh ssh = {.command = "sh -c 'umask 022; cat >" SCRIPT ".$$ && mv " SCRIPT
                                      ".$$ " SCRIPT " && exec sh " SCRIPT " inventory'",
                           .input = chassis_view_str(dctl_upgrade_step)};
    if (deploy_ssh(r->d, &m->at, &ssh, err) != 0) {
        return dctl_code_of(err);
    }
    *m = (struct rolling_machine){.at = m->at, .due = m->due};
    for (char *rest = DEPLOY_TEXT(r->d, "%s", ssh.printed); rest != NULL;) {
        take_line(r->d, m, strsep(&rest, "\n"));
    }
    if (m->plan_format != NULL && strcmp(m->plan_format, ROLLING_PLAN_FORMAT) != 0) {
        return chassis_error_set(err, CHASSIS_BAD_VERSION,
                                 "%s has an unfinished upgrade of a later dctl: use that one",
                                 m->at.name);
    }
    return m->installed != NULL
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "%s has none of Draft's Debian packages", m->at.name);
}

/* --- the lock and the machines --- */

static int take_lock(struct rolling *r, uint64_t wait_ms, struct chassis_error *err)
{
    if (dctl_client_at(r->d, r->blueprint, err) != 0 ||
        deploy_lock_take(r->d, r->command, wait_ms, &r->lock, err) != 0) {
        return dctl_code_of(err);
    }
    return 0;
}

int rolling_lock(struct rolling *r, struct chassis_error *err)
{
    int rc = take_lock(r, dctl_duration_ms(r->d, "wait", 0), err);
    return rc != 0 ? rc : deploy_history_read(r->d, DEPLOY_PLATFORM, &r->history, err);
}

static bool is_machine(const struct rolling *r, const char *name_or_host)
{
    for (size_t i = 0; i < r->n_machines; i++) {
        if (strcmp(r->machines[i].at.name, name_or_host) == 0 ||
            strcmp(r->machines[i].at.host, name_or_host) == 0) {
            return true;
        }
    }
    return false;
}

static void name_strays(const struct rolling *r)
{
    struct dctl *d = r->d;
    for (size_t i = 0; i < MACHINE_CLUSTERS; i++) {
        const machine_cluster *c = r->survey.clusters[i];
        for (size_t k = 0; c != NULL && k < c->n_nodes; k++) {
            if (!is_machine(r, c->nodes[k]->name)) {
                dctl_printf(d->err,
                            "dctl: %s on %s is skipped, so handle it yourself: Blueprint has no "
                            "member there\n",
                            machine_services[i], c->nodes[k]->name);
            }
        }
    }
    const char *fuses = r->survey.running[MACHINE_FUSE];
    for (char *rest = fuses != NULL ? DEPLOY_TEXT(d, "%s", fuses) : NULL; rest != NULL;) {
        const char *address = strsep(&rest, ",");
        if (!is_machine(r, machine_host_of(d, address))) {
            dctl_printf(d->err,
                        "dctl: fuse at %s is skipped, so handle it yourself: Blueprint has no "
                        "member there\n",
                        address);
        }
    }
}

static int find_machines(struct rolling *r, struct chassis_error *err)
{
    struct dctl *d = r->d;
    struct deploy_machine *found;
    if (dctl_client_at(d, r->blueprint, err) != 0 ||
        deploy_machines(d, dctl_string(d, "ssh"), &found, &r->n_machines, err) != 0) {
        return dctl_code_of(err);
    }
    r->machines = chassis_arena_zalloc(&d->arena, r->n_machines * sizeof *r->machines);
    for (size_t i = 0; i < r->n_machines; i++) {
        r->machines[i].at = found[i];
        if (rolling_inspect(r, &r->machines[i], err) != 0) {
            return dctl_code_of(err);
        }
    }
    name_strays(r);
    return 0;
}

int rolling_open(struct rolling *r, struct dctl *d, bool in_outage, struct chassis_error *err)
{
    const char *user = dctl_string(d, "ssh"), *problem;
    *r = (struct rolling){
        .d = d, .log = d->format == DCTL_TABLE ? d->out : d->err, .command = d->command->name};
    if (user != NULL && (!host_is_destination(user) || strpbrk(user, "@:/") != NULL)) {
        return dctl_usage(d, "--ssh '%s' must be the name of a user", user);
    }
    if (!dctl_connect(d, NULL, err)) {
        return dctl_code_of(err);
    }
    r->blueprint = d->target;
    uint64_t began_ns = chassis_os_monotonic_ns();
    do {
        problem = rolling_survey(r);
    } while (problem != NULL && machine_pause(began_ns, dctl_duration_ms(d, "timeout", LEADER_MS)));
    if (problem != NULL && (!in_outage || r->survey.clusters[MACHINE_BLUEPRINT] == NULL)) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s", problem);
    }
    if (problem != NULL) {
        dctl_printf(d->err, "dctl: %s; going on without the lock and the history\n", problem);
    } else if (rolling_lock(r, err) != 0) {
        return dctl_code_of(err);
    }
    return find_machines(r, err);
}

void rolling_close(struct rolling *r)
{
    deploy_progress_end(r->d);
    deploy_lock_release(r->lock);
    r->lock = NULL;
}

/* With fewer than three machines each restart stops Blueprint, and the lease may run out. */
static int keep_lock(struct rolling *r, struct chassis_error *err)
{
    int rc = r->lock != NULL ? deploy_lock_check(r->lock, err) : 0;
    if (rc == 0 || r->n_machines >= 3) {
        return rc;
    }
    chassis_error_clear(err);
    deploy_lock_release(r->lock);
    r->lock = NULL;
    return take_lock(r, RELOCK_MS, err);
}

int rolling_may_go_on(struct rolling *r, struct chassis_error *err)
{
    deploy_catch_interrupt();
    return deploy_interrupted()
               ? chassis_error_set(err, CHASSIS_CANCELLED, "interrupted between two machines")
               : keep_lock(r, err);
}

/* --- output and history --- */

void rolling_say(struct rolling *r, const char *format, ...)
{
    va_list args;
    deploy_progress_end(r->d);
    va_start(args, format);
    dctl_vprintf(r->log, format, args);
    va_end(args);
    fflush(r->log);
}

void rolling_result(struct rolling *r, const struct rolling_machine *m, deploy_outcome outcome,
                    const char *summary)
{
    struct dctl *d = r->d;
    deploy_result *result = r->record != NULL
                                ? deploy_record_machine(d, r->record, m->at.name, m->at.host)
                                : DEPLOY_NEW(d, result);
    const char *lines = "";
    char **clean = NULL;
    size_t n = 0;
    rolling_say(r, "%s  %s\n", m->at.name, summary);
    if (outcome == DEPLOY_OUTCOME(UNDONE) && result->outcome == DEPLOY_OUTCOME(FAILED)) {
        return; /* the history keeps the cause */
    }
    deploy_add_line(d, &clean, &n, summary);
    result->outcome = outcome;
    result->summary = n != 0 ? clean[0] : result->summary;
    result->n_details = 0;
    if (outcome == DEPLOY_OUTCOME(FAILED)) {
        rolling_step(r, m, "last_lines", m->units, &lines, &(struct chassis_error){0});
    }
    for (char *rest = DEPLOY_TEXT(d, "%s", lines); rest != NULL;) {
        const char *line = strsep(&rest, "\n");
        if (line[0] != '\0') {
            deploy_add_line(d, &result->details, &result->n_details, line);
            rolling_say(r, "    %s\n", line);
        }
    }
}

void rolling_failure(struct rolling *r, const struct rolling_machine *m,
                     const struct chassis_error *err)
{
    const char *text = chassis_error_text(err), *prefix = DEPLOY_TEXT(r->d, "%s: ", m->at.name);
    text += strncmp(text, prefix, strlen(prefix)) == 0 ? strlen(prefix) : 0;
    rolling_result(
        r, m, err->code == CHASSIS_UNAVAILABLE ? DEPLOY_OUTCOME(UNKNOWN) : DEPLOY_OUTCOME(FAILED),
        DEPLOY_TEXT(r->d, "failed: %s", text));
}

bool rolling_is_unfinished(const struct rolling *r)
{
    deploy_status status = r->history.n != 0 ? r->history.records[0]->status : DEPLOY_STATUS(DONE);
    return status == DEPLOY_STATUS(RUNNING) || status == DEPLOY_STATUS(CANARY) ||
           status == DEPLOY_STATUS(UNFINISHED);
}

void rolling_record(struct rolling *r, deploy_status status)
{
    struct chassis_error err = {0};
    if (r->record == NULL) {
        return;
    }
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    r->record->status = status;
    r->record->ended_ns =
        status == DEPLOY_STATUS(RUNNING) ? 0 : (uint64_t)now.tv_sec * 1000 * CHASSIS_NS_PER_MS;
    if (keep_lock(r, &err) != 0 ||
        (r->lock != NULL &&
         deploy_history_write(r->d, r->lock, &r->history, r->record, &err) != 0)) {
        deploy_progress_end(r->d);
        dctl_printf(r->d->err, "dctl: the history was not written: %s\n", chassis_error_text(&err));
    }
}

int rolling_print(struct rolling *r, const char *sentence)
{
    struct chassis_arena *a = &r->d->arena;
    struct dctl_node *map = r->record != NULL ? dctl_message_node(a, r->record) : dctl_map(a);
    deploy_progress_end(r->d);
    dctl_add_text(a, map, "summary", sentence);
    return dctl_print_or(r->d, map, "%s\n", sentence);
}
