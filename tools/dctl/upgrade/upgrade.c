/* dctl machine upgrade, and the table of upgrade and restart. */
#include "deployment/progress.h"
#include "rolling.h"

enum { FIRST_CHECK_MS = 15000 };

struct upgrade {
    struct rolling r;
    const char *version; /* to which it goes */
    bool backed_up;
};

/* --- where a machine stands --- */

static bool has_version(const struct rolling_machine *m, const char *version)
{
    for (const struct rolling_package *p = m->installed; p != NULL; p = p->next) {
        if (!p->configured || strcmp(p->version, version) != 0) {
            return false;
        }
    }
    return true;
}

/* Whether the installation has begun there. */
static bool has_left(const struct rolling_machine *m)
{
    for (const struct rolling_package *old = m->way_back; old != NULL; old = old->next) {
        const struct rolling_package *p = rolling_package_find(m->installed, old->name);
        if (p == NULL || !p->configured || strcmp(p->version, old->version) != 0) {
            return true;
        }
    }
    return false;
}

/* A cluster's version can rise for good once all its nodes have started with the new program. This
 * names a service for which that is so, or would be after the turn of `next`. `next` may be NULL. */
static const char *completed_service(const struct upgrade *u, const struct rolling_machine *next)
{
    const struct rolling *r = &u->r;
    for (size_t s = 0; s < MACHINE_CLUSTERS; s++) {
        const char *package = DEPLOY_TEXT(r->d, "draft-%s", machine_services[s]);
        bool any = false, all = true;
        for (size_t i = 0; i < r->n_machines; i++) {
            const struct rolling_machine *m = &r->machines[i];
            const struct rolling_package *p = rolling_package_find(m->installed, package);
            if (p != NULL && machine_listed(m->units, machine_services[s])) {
                any = any || rolling_package_find(m->way_back, package) != NULL;
                all = all && (m == next || strcmp(p->version, u->version) == 0);
            }
        }
        if (any && all) {
            return machine_services[s];
        }
    }
    return NULL;
}

/* The version that the way back leads to. */
static const char *old_version(const struct rolling *r)
{
    for (size_t i = 0; i < r->n_machines; i++) {
        if (r->machines[i].way_back != NULL) {
            return r->machines[i].way_back->version;
        }
    }
    return "its earlier version";
}

static const char *planned_version(const struct rolling *r)
{
    const char *version = NULL;
    for (size_t i = 0; i < r->n_machines; i++) {
        const struct rolling_machine *m = &r->machines[i];
        version = m->planned != NULL && (version == NULL || has_left(m)) ? m->planned : version;
    }
    return version;
}

static void open_record(struct upgrade *u)
{
    struct rolling *r = &u->r;
    deploy_record *newest = r->history.n != 0 ? r->history.records[0] : NULL;
    if (r->lock == NULL) {
        return;
    }
    if (newest != NULL && rolling_is_unfinished(r) && strcmp(newest->version, u->version) == 0) {
        r->record = newest;
        return;
    }
    r->record =
        deploy_record_new(r->d, r->lock, DEPLOY_PLATFORM, newest != NULL ? newest->number + 1 : 1);
    r->record->version = DEPLOY_TEXT(r->d, "%s", u->version);
    for (size_t i = 0; i < r->n_machines; i++) {
        deploy_record_machine(r->d, r->record, r->machines[i].at.name, r->machines[i].at.host);
    }
}

static int remove_plans(struct rolling *r, struct chassis_error *err)
{
    for (size_t i = 0; i < r->n_machines; i++) {
        const struct rolling_machine *m = &r->machines[i];
        if (m->planned != NULL && rolling_step(r, m, "end", NULL, NULL, err) != 0) {
            return chassis_error_wrap(err, "end the upgrade");
        }
    }
    return 0;
}

/* --- back --- */

/* A machine may be back and its cluster still without a majority, until the next one is back too.
 * So only the last wait decides. */
static int undo_one(struct rolling *r, struct rolling_machine *m, struct chassis_error *err)
{
    if (rolling_await_spare(r, m, m->units, err) != 0 || rolling_may_go_on(r, err) != 0) {
        return dctl_code_of(err);
    }
    deploy_progress(r->d, "installing the earlier packages on %s", m->at.name);
    if (rolling_step(r, m, "install", "old", NULL, err) != 0) {
        return dctl_code_of(err);
    }
    m->due = false;
    int rc = rolling_await_back(r, m, m->units, ROLLING_MACHINE, err);
    rolling_result(r, m, DEPLOY_OUTCOME(UNDONE),
                   DEPLOY_TEXT(r->d, "back at %s; %s", m->way_back->version,
                               rc == 0 ? "healthy" : chassis_error_text(err)));
    chassis_error_clear(err);
    return 0;
}

/* `first` may be NULL. */
static int undo(struct upgrade *u, struct rolling_machine *first, deploy_status status,
                struct chassis_error *err)
{
    struct rolling *r = &u->r;
    const char *completed = completed_service(u, NULL);
    if (completed != NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "there is no way back but a backup, because every node of %s has "
                                 "%s; repair what fails, and run dctl machine upgrade --finish",
                                 completed, u->version);
    }
    for (size_t i = 0; i < r->n_machines; i++) {
        r->machines[i].due = has_left(&r->machines[i]);
    }
    for (struct rolling_machine *m = first != NULL && first->due ? first : rolling_next(r);
         m != NULL; m = rolling_next(r)) {
        if (undo_one(r, m, err) != 0) {
            return chassis_error_wrap(err, "%s is not back yet, so run dctl machine upgrade --undo",
                                      m->at.name);
        }
    }
    if (remove_plans(r, err) != 0) {
        return dctl_code_of(err);
    }
    int rc = rolling_await_platform(r, 0, err);
    if (r->lock == NULL && rolling_lock(r, &(struct chassis_error){0}) == 0) {
        open_record(u);
    }
    rolling_record(r, status);
    return rc == 0 ? 0 : chassis_error_wrap(err, "all machines have %s, but", old_version(r));
}

/* --- forward --- */

/* A machine that was cut off in the middle is completed first. It may be down until then. */
static struct rolling_machine *next_forward(struct upgrade *u, bool finish)
{
    struct rolling *r = &u->r;
    for (size_t i = 0; i < r->n_machines; i++) {
        struct rolling_machine *m = &r->machines[i];
        m->due = !has_version(m, u->version) && (finish || completed_service(u, m) == NULL);
        if (m->due && has_left(m)) {
            return m;
        }
    }
    struct rolling_machine *next = rolling_next(r);
    for (size_t i = 0; i < r->n_machines; i++) {
        r->machines[i].due = !has_version(&r->machines[i], u->version);
    }
    return next;
}

static int before_turn(struct upgrade *u, const struct rolling_machine *m,
                       struct chassis_error *err)
{
    struct rolling *r = &u->r;
    if (has_left(m)) {
        return rolling_await_spare(r, m, m->units, err) != 0 ? dctl_code_of(err)
                                                             : rolling_may_go_on(r, err);
    }
    if (!u->backed_up && !dctl_flag(r->d, "no-backup") && rolling_back_up(r, err) != 0) {
        return dctl_code_of(err);
    }
    u->backed_up = true;
    if (rolling_await_platform(r, 0, err) != 0 || rolling_may_go_on(r, err) != 0) {
        return dctl_code_of(err);
    }
    rolling_hand_over(r, m);
    return 0;
}

static int install(struct upgrade *u, struct rolling_machine *m, struct chassis_error *err)
{
    struct rolling *r = &u->r;
    deploy_progress(r->d, "installing %s on %s", u->version, m->at.name);
    if (rolling_step(r, m, "install", "new", NULL, err) != 0 || rolling_inspect(r, m, err) != 0) {
        return dctl_code_of(err);
    }
    if (!has_version(m, u->version)) {
        return chassis_error_set(
            err, CHASSIS_FAILED_PRECONDITION,
            "it has a package of Draft that was installed after the plan was made");
    }
    return rolling_await_back(r, m, m->units, ROLLING_PLATFORM, err);
}

/* Takes every machine back, unless the failed one is out of reach or it is too late. */
static int fail(struct upgrade *u, struct rolling_machine *m, struct chassis_error *err)
{
    struct rolling *r = &u->r;
    rolling_failure(r, m, err);
    rolling_record(r, DEPLOY_STATUS(UNFINISHED));
    if (rolling_inspect(r, m, err) != 0) {
        return chassis_error_wrap(err, "run this command again, or with --undo, when %s answers",
                                  m->at.name);
    }
    chassis_error_clear(err);
    if (undo(u, m, DEPLOY_STATUS(FAILED), err) != 0) {
        return dctl_code_of(err);
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "the upgrade to %s failed on %s; all machines have %s", u->version,
                             m->at.name, old_version(r));
}

static int conclude(struct upgrade *u, struct chassis_error *err)
{
    struct rolling *r = &u->r;
    const char *left = NULL;
    for (size_t i = 0; i < r->n_machines; i++) {
        const char *name = r->machines[i].at.name;
        if (!has_version(&r->machines[i], u->version)) {
            left = left != NULL ? DEPLOY_TEXT(r->d, "%s, %s", left, name) : name;
        }
    }
    if (left != NULL) {
        rolling_record(r, DEPLOY_STATUS(CANARY));
        rolling_say(r, "stopped before %s, after which there is no way back\n", left);
        return rolling_print(
            r,
            DEPLOY_TEXT(r->d, "try %s now; then run dctl machine upgrade with --finish or --undo",
                        u->version));
    }
    if (rolling_await_platform(r, 0, err) != 0) {
        return chassis_error_wrap(err, "all machines have %s, but", u->version);
    }
    if (remove_plans(r, err) != 0) {
        return dctl_code_of(err);
    }
    rolling_record(r, DEPLOY_STATUS(DONE));
    return rolling_print(r, DEPLOY_TEXT(r->d, "all machines have %s", u->version));
}

static int go_forward(struct upgrade *u, struct chassis_error *err)
{
    struct rolling *r = &u->r;
    for (size_t i = 0; i < r->n_machines; i++) {
        const struct rolling_machine *m = &r->machines[i];
        if (!has_version(m, u->version) &&
            (m->planned == NULL || strcmp(m->planned, u->version) != 0)) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "%s lacks the packages of %s: give --packages", m->at.name,
                                     u->version);
        }
    }
    open_record(u);
    rolling_say(r, "platform  %s -> %s\n", old_version(r), u->version);
    if (r->n_machines < 3) {
        rolling_say(r, "with fewer than three machines, the platform pauses during a restart\n");
    }
    for (struct rolling_machine *m; (m = next_forward(u, dctl_flag(r->d, "finish"))) != NULL;) {
        if (before_turn(u, m, err) != 0) {
            return chassis_error_wrap(err, "stopped before %s", m->at.name);
        }
        rolling_record(r, DEPLOY_STATUS(RUNNING));
        if (install(u, m, err) != 0) {
            return fail(u, m, err);
        }
        rolling_result(r, m, DEPLOY_OUTCOME(SWITCHED),
                       "installed; every member votes, every proxy is in sync");
    }
    return conclude(u, err);
}

/* --- the command --- */

static int read_packages(struct dctl *d, struct rolling_package **ret_packages,
                         struct rolling_package **ret_previous, struct chassis_error *err)
{
    const char *folder = dctl_string(d, "packages"), *previous = dctl_string(d, "previous");
    if (rolling_packages_read(d, folder, ret_packages, err) != 0 ||
        (previous != NULL && rolling_packages_read(d, previous, ret_previous, err) != 0)) {
        return dctl_code_of(err);
    }
    for (const struct rolling_package *p = *ret_packages; p->next != NULL; p = p->next) {
        if (strcmp(p->version, p->next->version) != 0) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "'%s' has the versions %s and %s: leave only one there",
                                     folder, p->version, p->next->version);
        }
    }
    return 0;
}

/* Another version may replace an unfinished upgrade only if all machines are alike. */
static int check_start(struct upgrade *u, struct chassis_error *err)
{
    struct rolling *r = &u->r;
    const char *planned = planned_version(r);
    bool any_left = false, all_there = true, halfway = false;
    for (size_t i = 0; planned != NULL && i < r->n_machines; i++) {
        any_left = any_left || has_left(&r->machines[i]);
        all_there = all_there && has_version(&r->machines[i], planned);
        halfway = halfway || (has_left(&r->machines[i]) && !has_version(&r->machines[i], planned));
    }
    if (any_left && !all_there && strcmp(planned, u->version) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the upgrade to %s is unfinished: give --finish or --undo first",
                                 planned);
    }
    if (!halfway &&
        rolling_await_platform(r, dctl_flag(r->d, "ready-within") ? 0 : FIRST_CHECK_MS, err) != 0) {
        return chassis_error_wrap(err, "an upgrade needs a healthy platform%s",
                                  any_left ? ", and --undo does not" : "");
    }
    return 0;
}

/* A command that died at its very end has left only its record unfinished. */
static int nothing_to_do(struct upgrade *u, struct chassis_error *err)
{
    struct rolling *r = &u->r;
    if (rolling_is_unfinished(r)) {
        bool done = true;
        r->record = r->history.records[0];
        for (size_t i = 0; i < r->n_machines; i++) {
            done = done && has_version(&r->machines[i], r->record->version);
        }
        rolling_record(r, done ? DEPLOY_STATUS(DONE) : DEPLOY_STATUS(WITHDRAWN));
    } else if (u->version == NULL) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "no upgrade is unfinished");
    }
    return rolling_print(r, u->version != NULL
                                ? DEPLOY_TEXT(r->d, "all machines have %s", u->version)
                                : "no upgrade is unfinished");
}

static int upgrade(struct upgrade *u, struct rolling_package *packages,
                   struct rolling_package *previous, struct chassis_error *err)
{
    struct rolling *r = &u->r;
    u->version = packages != NULL ? packages->version : planned_version(r);
    if (u->version == NULL) {
        return nothing_to_do(u, err);
    }
    if (dctl_flag(r->d, "undo")) {
        open_record(u);
        return undo(u, NULL, DEPLOY_STATUS(WITHDRAWN), err) != 0
                   ? dctl_code_of(err)
                   : rolling_print(r, DEPLOY_TEXT(r->d, "all machines have %s", old_version(r)));
    }
    if (check_start(u, err) != 0 ||
        (packages != NULL && rolling_stage(r, packages, previous, err) != 0)) {
        return dctl_code_of(err);
    }
    return planned_version(r) != NULL ? go_forward(u, err) : nothing_to_do(u, err);
}

static int cmd_upgrade(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct rolling_package *packages = NULL, *previous = NULL;
    struct upgrade u = {0};
    bool forward = dctl_flag(d, "packages") || dctl_flag(d, "finish");
    if (forward == dctl_flag(d, "undo") ||
        (dctl_flag(d, "previous") && !dctl_flag(d, "packages"))) {
        return dctl_usage(
            d, "give --packages, with --previous the first time; later --finish or --undo");
    }
    if (dctl_flag(d, "packages") && read_packages(d, &packages, &previous, err) != 0) {
        return dctl_code_of(err);
    }
    int rc = rolling_open(&u.r, d, !forward, err);
    if (rc == 0) {
        rc = upgrade(&u, packages, previous, err);
    }
    rolling_close(&u.r);
    return rc;
}

/* clang-format off */
#define ROLLING_OPTIONS \
    {"ssh", 0, DCTL_STRING, "USER", "Log in as this user, who is root or may use sudo (ssh's choice).", NULL, false}, \
    {"ready-within", 0, DCTL_DURATION, "TIME", "How long a machine may take to be healthy (2m).", NULL, false}, \
    {"watch", 0, DCTL_DURATION, "TIME", "How long it must then stay healthy (10s).", NULL, false}, \
    {"wait", 0, DCTL_DURATION, "TIME", "Wait this long for another deployer's lock (do not wait).", NULL, false}
static const struct dctl_option upgrade_options[] = {
    {"packages", 0, DCTL_FILE, "DIRECTORY", "The new Debian packages.", NULL, false},
    {"previous", 0, DCTL_FILE, "DIRECTORY",
     "The packages that run now, unless this command has installed them.", NULL, false},
    {"finish", 0, DCTL_FLAG, NULL, "Also upgrade the last machine. There is no way back from that.", NULL, false},
    {"undo", 0, DCTL_FLAG, NULL, "Take the machines of an unfinished upgrade back.", NULL, false},
    {"backups", 0, DCTL_FILE, "DIRECTORY", "Where the backups go (the current directory).", NULL, false},
    {"no-backup", 0, DCTL_FLAG, NULL, "Take no backups.", NULL, false},
    ROLLING_OPTIONS,
    {0},
};
static const struct dctl_option restart_options[] = {ROLLING_OPTIONS, {0}};

const struct dctl_command dctl_upgrade_commands[] = {
    {"machine upgrade", "", "Install new packages of Draft on one machine after the other.",
     "By ssh. Takes backups first, undoes everything if a machine fails, and stops before the last\n"
     "machine. After an interruption, run the same command again.",
     0, 0, upgrade_options, cmd_upgrade},
    {"machine restart", "[SERVICE]", "Restart Draft's services, or one, on one machine after the other.",
     "By ssh. Checks the configuration on all machines first, and stops at the first machine that does\n"
     "not come back.", 0, 1, restart_options, rolling_cmd_restart},
    {0},
};
/* clang-format on */
