/* Findings from what processes say about themselves: calls, certificates, versions and clocks. */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "judge.h"

#define CERTIFICATE_NS (14 * SURVEY_DAY_NS)
#define REPAIRED_NS    (3 * SURVEY_DAY_NS)
#define SETTLING_NS    (30 * SURVEY_SECOND_NS)
enum { ERRORS_PERCENT = 5, CALLS_MIN = 3 }; /* fewer failed or refused calls are chance */

static struct survey_finding about(struct judge *j, const char *kind, const char *service)
{
    return (struct survey_finding){.id = JUDGE_TEXT(j, "%s/%s", kind, service),
                                   .address =
                                       JUDGE_TEXT(j, "#/services/%s", judge_part(j, service))};
}

static void judge_calls(struct judge *j, const struct survey_process *all, size_t n)
{
    uint64_t calls = 0, errors = 0, refused = 0;
    for (size_t i = 0; i < n; i++) {
        calls += all[i].calls;
        errors += all[i].errors;
        refused += all[i].refused;
    }
    double percent = calls != 0 ? 100 * (double)errors / (double)calls : 0;
    const char *command =
        JUDGE_TEXT(j, "dctl trace --failed --service %s", judge_word(j, all->name));
    if (errors >= CALLS_MIN && percent > ERRORS_PERCENT) {
        struct survey_finding f = about(j, "calls-fail", all->name);
        f.text = JUDGE_TEXT(j, "%.0f %% of the calls of %s fail", percent, all->name);
        f.reason = JUDGE_TEXT(j, "%" PRIu64 " of %" PRIu64 " in the last seconds", errors, calls);
        f.command = command;
        f.advice = "Read its log.";
        f.origin = (struct survey_origin){SURVEY_SYMPTOM, .service = all->name};
        judge_add(j, f);
    }
    if (refused >= CALLS_MIN) {
        struct survey_finding f = about(j, "calls-refused", all->name);
        f.text = JUDGE_TEXT(j, "Service %s refuses calls", all->name);
        f.reason = JUDGE_TEXT(j, "%" PRIu64 " of %" PRIu64 " in the last seconds", refused, calls);
        f.command = command;
        f.advice = "If it is overloaded, add instances. Else a limit was reached.";
        f.origin = (struct survey_origin){SURVEY_SYMPTOM, .service = all->name};
        judge_add(j, f);
    }
}

static void judge_certificates(struct judge *j, const struct survey_process *all, size_t n)
{
    const struct survey_process *first = NULL, *refusing = NULL;
    for (const struct survey_process *p = all; p != all + n; p++) {
        refusing = p->certificate_refused ? p : refusing;
        if (p->certificate_end_ns != 0 &&
            (first == NULL || p->certificate_end_ns < first->certificate_end_ns)) {
            first = p;
        }
    }
    if (first != NULL && first->certificate_end_ns < j->facts->time_ns + CERTIFICATE_NS) {
        struct survey_finding f = about(j, "certificate-ends", all->name);
        f.error = first->certificate_end_ns <= j->facts->time_ns;
        f.text = f.error
                     ? JUDGE_TEXT(j, "A certificate of %s has expired", all->name)
                     : JUDGE_TEXT(j, "A certificate of %s ends in %s", all->name,
                                  judge_duration(j, first->certificate_end_ns - j->facts->time_ns));
        f.reason = JUDGE_TEXT(j, "%s at %s", first->certificate_file, first->address);
        f.advice = "Replace the file, for example with dctl machine renew, or for containers with "
                   "dctl machine secrets. No restart is needed.";
        judge_add(j, f);
    }
    if (refusing != NULL) {
        struct survey_finding f = about(j, "certificate-refused", all->name);
        f.error = true;
        f.text = JUDGE_TEXT(j, "The changed TLS files of %s cannot be used", all->name);
        f.reason = JUDGE_TEXT(j, "%s goes on with the old ones, and would not start again",
                              refusing->address);
        f.advice = "Its log says what is wrong with them.";
        judge_add(j, f);
    }
}

/* The oldest process that has told its start, with another version than `other`, which may be NULL. */
static const struct survey_process *oldest(const struct survey_process *all, size_t n,
                                           const struct survey_process *other)
{
    const struct survey_process *found = NULL;
    for (const struct survey_process *p = all; p != all + n; p++) {
        if (p->started_ns != 0 && (other == NULL || strcmp(p->version, other->version) != 0) &&
            (found == NULL || p->started_ns < found->started_ns)) {
            found = p;
        }
    }
    return found;
}

static void judge_versions(struct judge *j, const struct survey_process *all, size_t n)
{
    const struct survey_process *first = oldest(all, n, NULL);
    const struct survey_process *second = first != NULL ? oldest(all, n, first) : NULL;
    if (second != NULL && judge_age_ns(j, second->started_ns) >= SURVEY_HOUR_NS) {
        struct survey_finding f = about(j, "versions-differ", all->name);
        f.text = JUDGE_TEXT(j, "The instances of %s have different versions", all->name);
        f.reason = JUDGE_TEXT(j, "%s at %s, %s at %s", first->version, first->address,
                              second->version, second->address);
        f.since_ns = second->started_ns;
        f.advice = "Finish the upgrade, or undo it.";
        judge_add(j, f);
    }
}

/* Such an instance has a finding of its own. */
static bool is_known_unwell(const struct judge *j, const char *address)
{
    bool found = false;
    for (size_t i = 0; i < j->facts->n_processes && !found; i++) {
        const struct survey_process *p = &j->facts->processes[i];
        found =
            (p->reply == SURVEY_SILENT || p->not_ready || p->registration >= SURVEY_UNHEALTHY) &&
            strcmp(p->address, address) == 0;
    }
    return found;
}

/* So has such a node, also after it has left the registry. */
static bool is_lost_node(const struct judge *j, const char *address)
{
    const struct survey_facts *f = j->facts;
    for (const struct survey_cluster *c = f->clusters; c != f->clusters + f->n_clusters; c++) {
        for (const struct survey_node *n = c->nodes; n != c->nodes + c->n_nodes; n++) {
            if (judge_node_is_lost(n) && strcmp(n->address, address) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* The client was given a list of the cluster's nodes, and the address that it avoids is not one. */
static bool is_former_node(const struct survey_cluster *c, const struct survey_ejection *e)
{
    bool lists_a_node = false;
    for (size_t i = 0; i < c->n_nodes; i++) {
        const char *address = c->nodes[i].address;
        if (strcmp(address, e->address) == 0) {
            return false;
        }
        lists_a_node |= address[0] != '\0' && strstr(e->target, address) != NULL;
    }
    return lists_a_node && c->leader[0] != '\0';
}

static void judge_former_nodes(struct judge *j, const struct survey_cluster *c)
{
    const char *addresses = NULL, *clients = NULL;
    for (size_t i = 0; i < j->facts->n_processes; i++) {
        const struct survey_process *p = &j->facts->processes[i];
        for (size_t k = 0; k < p->n_ejections; k++) {
            if (is_former_node(c, &p->ejections[k])) {
                addresses = judge_list(j, addresses, p->ejections[k].address);
                clients = judge_list(j, clients, JUDGE_TEXT(j, "%s at %s", p->name, p->address));
            }
        }
    }
    if (addresses != NULL) {
        judge_add(j, (struct survey_finding){
                         .id = JUDGE_TEXT(j, "former-node/%s", c->service),
                         .text = JUDGE_TEXT(j, "No node of %s is at %s", c->service, addresses),
                         .reason = JUDGE_TEXT(j, "it is still in the configuration of %s", clients),
                         .address = "#/cluster",
                         .advice = "Remove the address from their configuration (on a machine: "
                                   "dctl machine renew), and restart them one at a time."});
    }
}

/* Whether the process at `address` has just started or registered. An ejection outlasts the outage
 * of either side by some seconds. */
static bool has_just_returned(const struct judge *j, const char *address)
{
    for (size_t i = 0; i < j->facts->n_processes; i++) {
        const struct survey_process *p = &j->facts->processes[i];
        if (judge_age_ns(j, MAX(p->started_ns, p->joined_ns)) < SETTLING_NS &&
            strcmp(p->address, address) == 0) {
            return true;
        }
    }
    return false;
}

static void judge_ejections(struct judge *j, const struct survey_process *p)
{
    for (size_t i = 0; i < p->n_ejections; i++) {
        const struct survey_ejection *e = &p->ejections[i];
        bool explained = is_known_unwell(j, e->address) || is_lost_node(j, e->address) ||
                         judge_is_on_dead_machine(j, e->address) ||
                         judge_link_is_down(j, p->address, e->address) ||
                         has_just_returned(j, p->address) || has_just_returned(j, e->address);
        for (size_t k = 0; k < j->facts->n_clusters && !explained; k++) {
            explained = is_former_node(&j->facts->clusters[k], e);
        }
        if (explained) {
            continue;
        }
        struct survey_finding f = about(j, "ejected", p->name);
        f.id = JUDGE_TEXT(j, "%s/%s", f.id, e->address);
        f.text =
            strcmp(e->target, e->address) == 0 || strchr(e->target, ',') != NULL
                ? JUDGE_TEXT(j, "Service %s has stopped sending calls to %s", p->name, e->address)
                : JUDGE_TEXT(j, "Service %s has stopped sending calls to %s, an instance of %s",
                             p->name, e->address, e->target);
        f.reason = e->reason;
        f.advice = "Check that instance, and the network between the two.";
        f.origin =
            (struct survey_origin){SURVEY_SYMPTOM, .service = e->target, .signature = e->address};
        judge_add(j, f);
    }
}

/* The first database that the two have as different files; NULL if there is none. */
static const char *unshared_database(const struct survey_process *a, const struct survey_process *b)
{
    for (const struct survey_file *x = a->files; x != a->files + a->n_files; x++) {
        for (const struct survey_file *y = b->files; y != b->files + b->n_files; y++) {
            if (strcmp(x->database, y->database) == 0 && strcmp(x->id, y->id) != 0) {
                return x->database;
            }
        }
    }
    return NULL;
}

/* Calls go to any instance, so each must see what the others have written. */
static void judge_files(struct judge *j, const struct survey_process *all, size_t n)
{
    const struct survey_process *first = NULL;
    for (const struct survey_process *p = all; p != all + n; p++) {
        if (p->n_files == 0 || p->job || p->registration != SURVEY_HEALTHY ||
            p->reply == SURVEY_SILENT || p->reply == SURVEY_SUCCEEDED) {
            continue;
        }
        first = first != NULL ? first : p;
        const char *database = unshared_database(first, p);
        if (database != NULL) {
            struct survey_finding f = about(j, "databases-differ", p->name);
            f.text = JUDGE_TEXT(j, "The instances of %s do not share their database", p->name);
            f.reason = JUDGE_TEXT(j,
                                  "%s and %s each have their own SQLite file for '%s', so answers "
                                  "differ between instances",
                                  first->address, p->address, database);
            f.advice = JUDGE_TEXT(j, "Set databases.%s.url to one PostgreSQL, or run one instance.",
                                  database);
            judge_add(j, f);
            return;
        }
    }
}

static void judge_lost_data(struct judge *j, const struct survey_process *p)
{
    if (p->data_lost_ns != 0 && judge_age_ns(j, p->data_lost_ns) < REPAIRED_NS) {
        struct survey_finding f = about(j, "node-repaired", p->name);
        f.id = JUDGE_TEXT(j, "%s/%s", f.id, p->address);
        f.text = JUDGE_TEXT(j, "Node %s of %s has repaired itself", p->address, p->name);
        f.reason = "its data had vanished, and it has fetched them from the other members";
        f.since_ns = p->data_lost_ns;
        f.advice = "Unless somebody has replaced or emptied its disk, that disk may be failing.";
        judge_add(j, f);
    }
}

void judge_instances(struct judge *j, const struct survey_process *all, size_t n)
{
    judge_crashes(j, all, n);
    judge_handlers(j, all, n);
    judge_calls(j, all, n);
    judge_certificates(j, all, n);
    judge_versions(j, all, n);
    judge_files(j, all, n);
    for (size_t i = 0; i < n; i++) {
        judge_ejections(j, &all[i]);
        judge_lost_data(j, &all[i]);
        if (all[i].reply == SURVEY_OUT_OF_REACH) {
            struct survey_finding f = about(j, "unchecked", all->name);
            f.text = JUDGE_TEXT(j, "Cannot check %s from here", all->name);
            f.reason = JUDGE_TEXT(j, "it is registered at the loopback address %s", all[i].address);
            f.advice = "Ask on its machine.";
            judge_add(j, f);
        }
    }
}

/* Each clock is known within the duration of a call. Only a difference beyond that counts. */
static void judge_clocks(struct judge *j)
{
    const struct survey_process *fast = NULL, *slow = NULL;
    for (size_t i = 0; i < j->facts->n_processes; i++) {
        const struct survey_process *p = &j->facts->processes[i];
        if (p->reply == SURVEY_ANSWERED) {
            fast = fast == NULL || p->ahead_min_ns > fast->ahead_min_ns ? p : fast;
            slow = slow == NULL || p->ahead_max_ns < slow->ahead_max_ns ? p : slow;
        }
    }
    double seconds = fast != NULL && slow != NULL
                         ? ((double)fast->ahead_min_ns - (double)slow->ahead_max_ns) / 1e9
                         : 0;
    if (seconds > 1) {
        judge_add(j, (struct survey_finding){
                         .id = "clocks-differ",
                         .text = JUDGE_TEXT(j, "Clocks differ by %.1f s", seconds),
                         .reason = JUDGE_TEXT(j, "%s at %s is ahead of %s at %s", fast->name,
                                              fast->address, slow->name, slow->address),
                         .address = "#/cluster",
                         .advice = "Run a time service, such as systemd-timesyncd, on both."});
    }
}

void judge_all_processes(struct judge *j)
{
    const char *open = NULL;
    bool dry_run = false, to_anybody = false;
    for (size_t i = 0; i < j->facts->n_processes; i++) {
        const struct survey_process *p = &j->facts->processes[i];
        open = p->open ? judge_list(j, open, p->name) : open;
        to_anybody |= p->open && !p->requires_certificate;
        dry_run |= p->dry_run;
    }
    if (open != NULL) {
        judge_add(
            j, (struct survey_finding){
                   .id = "no-access-rules",
                   .text = "The platform listens beyond loopback without access rules",
                   .reason =
                       to_anybody
                           ? JUDGE_TEXT(j, "whoever can connect to %s can change their data", open)
                           : JUDGE_TEXT(j,
                                        "strangers are refused, but every holder of a certificate, "
                                        "such as a deployed service, can change the data of %s",
                                        open),
                   .quiet = !to_anybody,
                   .address = "#/access",
                   .command = dry_run ? "dctl access denied" : NULL,
                   .advice = dry_run ? "The rules are in a dry run. Grant what is missing, then "
                                       "run dctl access enable."
                                     : "Begin with dctl access enable --dry-run."});
    }
    for (size_t i = 0; i < j->facts->n_clusters; i++) {
        judge_former_nodes(j, &j->facts->clusters[i]);
    }
    judge_clocks(j);
}
