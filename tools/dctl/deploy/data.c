/* Keeps a service together with its local data. */
#include "apps/apps.h"
#include "host/words.h"
#include "rollout.h"

static bool has_local_data(const deploy_instance *instance)
{
    return instance != NULL && !instance->replicated && (instance->sqlite || instance->repository);
}

static const deploy_instance *good_of(const struct deploy_target *t)
{
    return t->report != NULL ? t->report->state->good : NULL;
}

size_t deploy_n_running(const struct deploy_rollout *r)
{
    size_t n = 0;
    for (size_t i = 0; i < r->targets.n; i++) {
        n += good_of(&r->targets.items[i]) != NULL;
    }
    return n;
}

/* The history knows of the machines that are skipped, or on which the service was stopped. */
static struct host_words find_holders(const struct deploy_rollout *r, bool ask_history)
{
    struct host_words holders = {0};
    const deploy_record *last = ask_history && r->history.n != 0 ? r->history.records[0] : NULL;
    for (size_t i = 0; last != NULL && i < last->n_data_machines; i++) {
        host_words_add_once(r->run->d, &holders, last->data_machines[i]);
    }
    for (size_t i = 0; i < r->targets.n; i++) {
        if (has_local_data(good_of(&r->targets.items[i]))) {
            host_words_add_once(r->run->d, &holders, r->targets.items[i].machine.name);
        }
    }
    return holders;
}

void deploy_note_data(struct deploy_rollout *r, bool done)
{
    if (done && r->plan.n_wanted == 0) { /* the data stay where they were */
        return;
    }
    struct host_words holders = find_holders(r, !done);
    for (size_t i = 0; done && i < r->record->n_data_machines; i++) {
        const char *machine = r->record->data_machines[i];
        if (deploy_is_skipped(r->run->d, machine) && deploy_service_wants(r->service, machine)) {
            host_words_add_once(r->run->d, &holders, machine);
        }
    }
    r->record->n_data_machines = 0;
    for (size_t i = 0; i < holders.n; i++) {
        deploy_add_line(r->run->d, &r->record->data_machines, &r->record->n_data_machines,
                        holders.items[i]);
    }
}

static bool stays_with_other_data(const struct deploy_rollout *r)
{
    const deploy_record *last = r->history.n != 0 ? r->history.records[0] : NULL;
    for (size_t i = 0; last != NULL && i < last->n_data_machines; i++) {
        if (deploy_service_wants(r->service, last->data_machines[i])) {
            return true;
        }
    }
    return false;
}

static int check_holder(const struct deploy_rollout *r, const char *machine,
                        struct chassis_error *err)
{
    const char *service = r->deployment->service;
    if (!r->guards_data || r->plan.n_wanted == 0 || deploy_service_wants(r->service, machine)) {
        return 0;
    }
    if (stays_with_other_data(r)) { /* a move would replace those */
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "%s would run without its data on %.64s, and keep those on its "
                                 "`machines`. If they are the right ones, give --leave-data",
                                 service, machine);
    }
    return chassis_error_set(
        err, CHASSIS_FAILED_PRECONDITION,
        "%s would run without its data on %.64s. To move them, deploy it with machines: [], back "
        "that machine up, and run dctl machine restore --service on the new one. To run it on "
        "whatever data the new one has, even old ones, give --leave-data",
        service, machine);
}

/* NULL if the machine is skipped, or is no member. */
static const deploy_report *find_report(const struct deploy_rollout *r, const char *machine)
{
    for (size_t i = 0; i < r->targets.n; i++) {
        if (strcmp(r->targets.items[i].machine.name, machine) == 0) {
            return r->targets.items[i].report;
        }
    }
    return NULL;
}

static bool is_member(const struct deploy_rollout *r, const char *machine)
{
    for (size_t i = 0; i < r->run->n_machines; i++) {
        if (strcmp(r->run->machines[i].name, machine) == 0) {
            return true;
        }
    }
    return false;
}

/* Whether the machine has neither the service nor its data, as after the loss of its disk. */
static bool is_blank(const deploy_report *report)
{
    return report != NULL && report->no_data && report->state->good == NULL &&
           report->state->trial == NULL;
}

static int refuse_empty_start(const struct deploy_rollout *r, const char *which,
                              const char *machine, struct chassis_error *err)
{
    const char *service = r->deployment->service;
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "%s would start without %s that it had on %.64s: bring them back with "
                             "dctl machine restore --env %s --service %s, or give --leave-data",
                             service, which, machine, r->run->environment.name, service);
}

/* Refuses to replace a program's only instance unseen. The history does not know of files that it
 * has written since its last deployment. */
static int check_unseen_files(const struct deploy_rollout *r, struct chassis_error *err)
{
    size_t i = 0;
    while (i < r->history.n && r->history.records[i]->status != DEPLOY_STATUS(DONE)) {
        i++;
    }
    const char *machine =
        i < r->history.n ? deploy_record_only_machine(r->history.records[i]) : NULL;
    if (r->deployment->program == NULL || machine == NULL) {
        return 0;
    }
    const deploy_report *report = find_report(r, machine);
    bool unseen = report == NULL || (is_blank(report) && report->state->n_kept == 0);
    return unseen && r->plan.n_actions != 0 ? refuse_empty_start(r, "any data", machine, err) : 0;
}

/* The first machine that is to run the service, and has lost its data. NULL if there is none. */
static const struct deploy_target *find_missing_data(const struct deploy_rollout *r)
{
    for (const struct deploy_target *t = r->targets.items; t != r->targets.items + r->targets.n;
         t++) {
        if (t->wanted && t->report != NULL && t->report->data_missing) {
            return t;
        }
    }
    return NULL;
}

int deploy_check_data_stay(const struct deploy_rollout *r, struct chassis_error *err)
{
    /* Only where it is needed, because 0.7.0 refuses the field. A restart has no --leave-data. */
    const struct deploy_target *emptied = find_missing_data(r);
    r->deployment->leave_data = emptied != NULL && !r->guards_data && !emptied->restarts;
    if (!r->guards_data || r->plan.n_wanted == 0) {
        return 0;
    }
    if (emptied != NULL) {
        return refuse_empty_start(r, "the data", emptied->machine.name, err);
    }
    struct host_words holders = find_holders(r, true);
    for (size_t i = 0; i < holders.n; i++) {
        bool has_left = !is_member(r, holders.items[i]) && !stays_with_other_data(r);
        if (has_left || is_blank(find_report(r, holders.items[i]))) {
            return refuse_empty_start(r, "the data", holders.items[i], err);
        }
        CHASSIS_TRY(check_holder(r, holders.items[i], err));
        if (r->service->machines == NULL && find_report(r, holders.items[i]) == NULL &&
            r->plan.n_actions != 0 && deploy_n_running(r) == 0) { /* `all` no longer reaches it */
            return refuse_empty_start(r, "the data", holders.items[i], err);
        }
    }
    for (size_t i = 0; i < r->targets.n; i++) {
        if (r->targets.items[i].action != DEPLOY_NOTHING) {
            CHASSIS_TRY(
                deploy_check_databases(r->run->d, r->deployment, r->targets.items[i].report, err));
        }
    }
    return check_unseen_files(r, err);
}

void deploy_warn_of_two_writers(struct deploy_rollout *r)
{
    for (size_t i = 0; i < r->targets.n && !r->service->sets_overlap && !r->warned_of_writers;
         i++) {
        const deploy_instance *good = good_of(&r->targets.items[i]);
        if (r->targets.items[i].action == DEPLOY_SWITCH && good != NULL && good->plain_files) {
            deploy_say(
                r->run,
                "warning     %s keeps files, and may lose writes while old and new both run: "
                "set overlap: auto, or true if it can share them",
                r->deployment->service);
            r->warned_of_writers = true;
        }
    }
}

void deploy_warn_of_missing_dumps(const struct deploy_rollout *r, const deploy_report *report)
{
    for (size_t i = 0; i < report->n_servers_without_dump; i++) {
        deploy_say(r->run,
                   "warning     backups will lack the %.20s database of %s: set backup.dump and "
                   "backup.load, unless its server has a backup of its own",
                   report->servers_without_dump[i], r->deployment->service);
    }
}

/* NULL if it has none. A program that is not on the chassis is known by what it has written. */
static const char *kind_of_data(const struct deploy_rollout *r, const deploy_instance *prepared)
{
    if (r->deployment->program != NULL) {
        return find_holders(r, true).n != 0 ? "its data directory" : NULL;
    }
    if (prepared->sqlite) {
        return "SQLite";
    }
    return prepared->repository ? "a repository" : NULL;
}

static int check_split(const struct deploy_rollout *r, const deploy_instance *prepared,
                       struct chassis_error *err)
{
    const deploy_deployment *p = r->deployment;
    const char *kind = kind_of_data(r, prepared);
    if (r->plan.n_wanted <= 1 || p->local_data || p->restores != 0 || kind == NULL) {
        return 0;
    }
    const char *problem =
        DEPLOY_TEXT(r->run->d,
                    "%s uses %s, so each of its %zu machines would have other data: %sname one "
                    "machine, or set local_data: true",
                    p->service, kind, r->plan.n_wanted,
                    prepared->sqlite ? "set databases.NAME.url to PostgreSQL, " : "");
    if (prepared->sqlite || deploy_n_running(r) <= 1) {
        return chassis_error_set(err, CHASSIS_CONFIG, "%s", problem);
    }
    deploy_say(r->run, "warning     %s", problem); /* 0.6.0 has allowed it */
    return 0;
}

int deploy_check_data(struct deploy_rollout *r, const deploy_instance *prepared,
                      struct chassis_error *err)
{
    int rc = 0;
    /* A release of 0.6.0 does not say that it has a repository, so its successor speaks for it. */
    for (size_t i = 0; rc == 0 && prepared->repository && i < r->targets.n; i++) {
        if (good_of(&r->targets.items[i]) != NULL) {
            rc = check_holder(r, r->targets.items[i].machine.name, err);
        }
    }
    return rc != 0 ? rc : check_split(r, prepared, err);
}
