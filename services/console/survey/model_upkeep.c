/* Findings about backups, notifications, and the ends of access tokens and of issued certificates. */
#include <string.h>
#include <sys/param.h>

#include "judge.h"

#define AHEAD_NS (14 * SURVEY_DAY_NS)

static bool is_overdue(const struct judge *j, uint64_t time_ns, uint64_t period_ns)
{
    return judge_age_ns(j, time_ns) / 2 > period_ns;
}

/* A timer that still runs fails anew in each period. An older failure is of a machine that has gone. */
static void judge_failure(struct judge *j, const struct survey_backup *b)
{
    if (b->failed_ns == 0 || is_overdue(j, b->failed_ns, b->period_ns)) {
        return;
    }
    judge_add(j, (struct survey_finding){
                     .id = JUDGE_TEXT(j, "backup-failed/%s", b->machine),
                     .text = JUDGE_TEXT(j, "The last backup on %s has failed", b->machine),
                     .reason = b->failure,
                     .since_ns = b->failed_ns,
                     .address = "#/cluster",
                     .advice = "Correct the cause, and run systemctl start draft-backup there."});
}

static bool is_copied(const struct judge *j, const struct survey_backup *b)
{
    return b->copied_ns != 0 && !is_overdue(j, b->copied_ns, b->period_ns);
}

static bool any_is_copied(const struct judge *j)
{
    size_t i = 0;
    while (i < j->facts->n_backups && !is_copied(j, &j->facts->backups[i])) {
        i++;
    }
    return i < j->facts->n_backups;
}

/* A new deployment has until the machine's next backup, unless that is overdue. Once one machine uses
 * restic, the others must too, or no set in the repository is complete. */
static bool is_saved_on(const struct judge *j, const struct survey_deployment *d,
                        const char *machine)
{
    for (size_t i = 0; i < j->facts->n_backups; i++) {
        const struct survey_backup *b = &j->facts->backups[i];
        if (strcmp(b->machine, machine) != 0) {
            continue;
        }
        if (b->made_ns != 0 && !is_copied(j, b) && any_is_copied(j)) {
            return false;
        }
        bool saved = d->done_ns >= b->made_ns;
        for (size_t k = 0; k < b->n_services; k++) {
            saved = saved || strcmp(b->services[k], d->service) == 0;
        }
        return saved && !is_overdue(j, b->made_ns != 0 ? b->made_ns : b->since_ns, b->period_ns);
    }
    return false;
}

/* Finds the warning about a service in a machine's last archive. NULL if there is none. */
static const char *find_warning(const struct judge *j, const char *service, const char *machine)
{
    for (size_t i = 0; i < j->facts->n_backups; i++) {
        const struct survey_backup *b = &j->facts->backups[i];
        for (size_t k = 0; strcmp(b->machine, machine) == 0 && k < b->n_warnings; k++) {
            if (strcmp(b->warnings[k].service, service) == 0) {
                return b->warnings[k].text;
            }
        }
    }
    return NULL;
}

static void judge_warnings(struct judge *j, const struct survey_deployment *d)
{
    for (const struct survey_placement *m = d->machines; m != d->machines + d->n_machines; m++) {
        const char *warning = m->switched ? find_warning(j, d->service, m->name) : NULL;
        if (warning == NULL) {
            continue;
        }
        judge_add(j, (struct survey_finding){
                         .id = JUDGE_TEXT(j, "backup-lacks/%s", d->service),
                         .text = JUDGE_TEXT(j, "The last backup on %s may not restore %s", m->name,
                                            d->service),
                         .reason = JUDGE_TEXT(j, "it lacks %s", warning),
                         .address = "#/cluster",
                         .advice = "Correct the cause, or deploy the service with a backup.dump. "
                                   "Then run systemctl start draft-backup there."});
        return;
    }
}

/* Any machine can save a service's release and secrets, but only its own data. */
static void judge_saved(struct judge *j, const struct survey_deployment *d)
{
    const char *lacking = NULL, *with_data = NULL;
    bool anywhere = false;
    for (size_t i = 0; i < d->n_machines && strcmp(d->service, "platform") != 0; i++) {
        const struct survey_placement *m = &d->machines[i];
        if (m->switched && is_saved_on(j, d, m->name)) {
            anywhere = true;
        } else if (m->switched) {
            lacking = judge_list(j, lacking, m->name);
            with_data = m->has_data ? judge_list(j, with_data, m->name) : with_data;
        }
    }
    const char *machines = anywhere ? with_data : lacking;
    if (machines != NULL) {
        judge_add(j,
                  (struct survey_finding){
                      .id = JUDGE_TEXT(j, "backup-lacks/%s", d->service),
                      .text = JUDGE_TEXT(j, "No recent backup has %s of %s", d->service, machines),
                      .address = "#/cluster",
                      .advice = "Check draft-backup.timer and /etc/draft/backup.env there, and run "
                                "systemctl start draft-backup."});
    } else {
        judge_warnings(j, d);
    }
}

static bool is_member(const struct judge *j, const char *machine)
{
    const struct survey_cluster *c = judge_find_cluster(j->facts, "blueprint");
    for (size_t i = 0; c != NULL && i < c->n_nodes; i++) {
        if (strcmp(c->nodes[i].name, machine) == 0) {
            return true;
        }
    }
    return c == NULL;
}

/* Finds a platform whose backups succeed without a copy, although it once made copies. That happens
 * when the only machine with restic's settings is replaced. */
static void judge_copies(struct judge *j)
{
    uint64_t copied_ns = 0, uncopied_ns = 0;
    for (size_t i = 0; i < j->facts->n_backups; i++) {
        const struct survey_backup *b = &j->facts->backups[i];
        bool tries = b->copied_ns == b->made_ns || b->failed_ns != 0;
        if (tries && is_copied(j, b) && is_member(j, b->machine)) {
            return;
        }
        copied_ns = MAX(copied_ns, b->copied_ns);
        uncopied_ns = tries ? uncopied_ns : MAX(uncopied_ns, b->made_ns);
    }
    if (copied_ns != 0 && uncopied_ns > copied_ns) {
        judge_add(j, (struct survey_finding){
                         .id = "backup-not-copied",
                         .text = "No machine copies its archives elsewhere any more",
                         .since_ns = copied_ns,
                         .address = "#/cluster",
                         .advice = "Run dctl machine backup --settings FILE with --env, and make a "
                                   "backup. If no copy is wanted, give --stop-copying."});
    }
}

/* Each archive holds the whole platform, so one machine that makes them is enough. A machine that
 * has just joined gets no time of its own for the first one. */
static void judge_backups(struct judge *j, struct survey_report *report)
{
    const struct survey_backup *last = NULL, *first = NULL;
    for (size_t i = 0; i < j->facts->n_backups; i++) {
        const struct survey_backup *b = &j->facts->backups[i];
        judge_failure(j, b);
        bool made = b->made_ns != 0 && b->made_ns < j->facts->time_ns + SURVEY_DAY_NS;
        last = made && (last == NULL || b->made_ns > last->made_ns) ? b : last;
        first = first == NULL || b->since_ns < first->since_ns ? b : first;
    }
    report->backup_ns = last != NULL ? last->made_ns : 0;
    if (first == NULL || (last != NULL ? !is_overdue(j, last->made_ns, last->period_ns)
                                       : !is_overdue(j, first->since_ns, first->period_ns))) {
        for (size_t i = 0; first != NULL && i < j->facts->n_deployments; i++) {
            judge_saved(j, &j->facts->deployments[i]);
        }
        return;
    }
    struct survey_finding f = {
        .id = "backup-old",
        .text = "The platform has no backup",
        .address = "#/cluster",
        .advice = "On a machine, see systemctl status draft-backup.timer draft-backup.service."};
    if (last != NULL) {
        f.text = JUDGE_TEXT(j, "The last backup is %s old",
                            judge_duration(j, judge_age_ns(j, last->made_ns)));
        f.reason = JUDGE_TEXT(j, "%s has made it", last->machine);
    }
    judge_add(j, f);
}

static void judge_access_token(struct judge *j, const struct survey_expiry *e)
{
    uint64_t now_ns = j->facts->time_ns;
    judge_add(
        j,
        (struct survey_finding){
            .id = JUDGE_TEXT(j, "access-token-ends/%s", e->name),
            .text = e->end_ns > now_ns ? JUDGE_TEXT(j, "The access token %s ends in %s", e->name,
                                                    judge_duration(j, e->end_ns - now_ns))
                                       : JUDGE_TEXT(j, "The access token %s has expired", e->name),
            .address = "#/access",
            .command = "dctl machine expiry",
            .advice = "Create another with the same roles, hand it out, and revoke this one."});
}

/* Nobody knows whether it is still in use, so its end is also the end of the finding. */
static void judge_issued(struct judge *j, const struct survey_expiry *e)
{
    bool placed = e->address[0] != '\0';
    judge_add(j,
              (struct survey_finding){
                  .id = JUDGE_TEXT(j, "issued-ends/%s%s%s", e->name, placed ? "/" : "", e->address),
                  .text = JUDGE_TEXT(j, "The certificate of %s%s%s ends in %s", e->name,
                                     placed ? " for " : "", e->address,
                                     judge_duration(j, e->end_ns - j->facts->time_ns)),
                  .address = "#/access",
                  .command = "dctl machine expiry",
                  .advice = "Make another with dctl machine certificate, or revoke it if it is "
                            "not needed. An operator's context renews itself when it is used."});
}

static void judge_notifications(struct judge *j)
{
    if (j->facts->notify_failure != NULL) {
        judge_add(j, (struct survey_finding){
                         .id = "notify-failed",
                         .text = JUDGE_TEXT(j, "Machine %s cannot deliver a notification",
                                            j->facts->notifier),
                         .reason = j->facts->notify_failure,
                         .address = "#/cluster",
                         .advice = "It tries again every minute. Check it there with dctl machine "
                                   "notify --test."});
    }
}

void judge_upkeep(struct judge *j, struct survey_report *report)
{
    judge_backups(j, report);
    judge_copies(j);
    judge_notifications(j);
    for (size_t i = 0; i < j->facts->n_expiries; i++) {
        const struct survey_expiry *e = &j->facts->expiries[i];
        if (e->end_ns >= j->facts->time_ns + AHEAD_NS ||
            judge_age_ns(j, e->end_ns) > SURVEY_GONE_NS) {
            continue;
        }
        if (e->kind == SURVEY_ACCESS_TOKEN) {
            judge_access_token(j, e);
        } else if (e->kind == SURVEY_ISSUED && e->end_ns > j->facts->time_ns) {
            judge_issued(j, e);
        }
    }
}
