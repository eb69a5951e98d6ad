/* Findings about gaps in the access rules, and about services that they keep from their work.
 *
 * A process knows what it is denied now. Blueprint also remembers single calls and processes that
 * could not register, but any caller can add to that list, so it gives no error by itself. */
#include <string.h>

#include "access/rules.h"
#include "judge.h"

#define DENIED_COMMAND "dctl access denied"
#define GRANT_ADVICE   "Grant the right that it lacks. It needs no restart."

static bool is_told(const struct judge *j, const char *service)
{
    const char *const *names = (const void *)j->denied.data;
    bool found = false;
    for (size_t i = 0; i < j->denied.len / sizeof *names && !found; i++) {
        found = strcmp(names[i], service) == 0;
    }
    return found;
}

static void tell(struct judge *j, const char *service, struct survey_finding *f, const char *advice)
{
    if (!is_told(j, service)) {
        chassis_buf_append(&j->denied, &service, sizeof service);
    }
    f->address = "#/access";
    f->command = DENIED_COMMAND;
    f->advice = advice;
}

static const char *reason_of(struct judge *j, const struct survey_denial *d)
{
    return JUDGE_TEXT(j, "caller '%s' has no right %s", d->caller, d->need);
}

void judge_explain_denial(struct judge *j, const char *service, const struct survey_process *p,
                          struct survey_finding *f)
{
    if (p != NULL && p->denied && !judge_says_revoked(p->problems)) {
        tell(j, service, f, GRANT_ADVICE);
    }
    if (p != NULL && p->registration != SURVEY_EXPIRED) {
        return;
    }
    for (size_t i = 0; i < j->facts->n_denials; i++) {
        const struct survey_denial *d = &j->facts->denials[i];
        if (d->registers != NULL && strcmp(d->registers, service) == 0) {
            f->reason = reason_of(j, d);
            tell(j, service, f,
                 "If that caller is this service, grant it the right, and it registers by itself. "
                 "Else start the service.");
            return;
        }
    }
}

void judge_denied_instance(struct judge *j, const struct survey_process *p)
{
    struct survey_finding f = {.id = JUDGE_TEXT(j, "denied/%s", p->name),
                               .error = p->platform,
                               .text =
                                   JUDGE_TEXT(j, "The access rules keep %s from its work", p->name),
                               .reason = JUDGE_TEXT(j, "%s: %s", p->address, p->problems)};
    tell(j, p->name, &f, GRANT_ADVICE);
    judge_add(j, f);
}

/* NULL if the denial concerns no service. Anybody can try to register without a name. */
static const char *service_of(const struct survey_report *r, const struct survey_denial *d)
{
    static const char *const kinds[] = {"service:", ACCESS_DEPLOYED_CALLER, NULL};
    if (d->registers != NULL) {
        return strcmp(d->caller, "anyone") != 0 ? d->registers : NULL;
    }
    for (const char *const *kind = kinds; *kind != NULL; kind++) {
        size_t len = strlen(*kind);
        if (strncmp(d->caller, *kind, len) == 0 && judge_find_service(r, d->caller + len) != NULL) {
            return d->caller + len;
        }
    }
    return NULL;
}

void judge_denials(struct judge *j, const struct survey_report *r)
{
    for (size_t i = 0; i < j->facts->n_denials; i++) {
        const struct survey_denial *d = &j->facts->denials[i];
        const char *service = service_of(r, d);
        if (service == NULL || is_told(j, service)) {
            continue;
        }
        struct survey_finding f = {
            .id = JUDGE_TEXT(j, "denied/%s", service),
            .text = d->registers != NULL
                        ? JUDGE_TEXT(j, "A process was not allowed to register as %s", service)
                        : JUDGE_TEXT(j, "The access rules have refused a call of %s", service),
            .reason = reason_of(j, d),
            .since_ns = d->time_ns};
        tell(j, service, &f,
             "Grant the right, or forget the denial with " DENIED_COMMAND " --clear.");
        judge_add(j, f);
    }
}

/* Whether the service has registered processes, and each has its rights by its certificate. */
static bool is_certified(const struct survey_facts *facts, const char *service)
{
    bool found = false;
    for (size_t i = 0; i < facts->n_processes; i++) {
        const struct survey_process *p = &facts->processes[i];
        if (p->left_ns != 0 || p->pid[0] == '\0' || strcmp(p->name, service) != 0) {
            continue;
        }
        if (!p->certified) {
            return false;
        }
        found = true;
    }
    return found;
}

void judge_rules(struct judge *j)
{
    const char *lenders = NULL;
    for (size_t i = 0; i < j->facts->n_token_holders; i++) {
        const char *service = j->facts->token_holders[i];
        lenders = is_certified(j->facts, service) ? judge_list(j, lenders, service) : lenders;
    }
    if (lenders != NULL) {
        judge_add(
            j,
            (struct survey_finding){
                .id = "rights-lent",
                .text = "The platform lends its rights to the services that it calls",
                .reason = JUDGE_TEXT(
                    j, "the roles of %s are bound to the tokens that their calls carry", lenders),
                .address = "#/access",
                .command = "dctl access bindings",
                .advice =
                    "Run dctl access enable again. It leaves the roles to the certificates."});
    }
    if (j->facts->rules_are_lax) {
        judge_add(
            j,
            (struct survey_finding){
                .id = "rules-not-strict",
                .text = "The access rules are not strict",
                .reason =
                    "any service can use Drasi's queries and Push sources and write "
                    "records of machines, and a device can publish into the streams of services",
                .address = "#/access",
                .advice = "Grant what your services need (see \"Strict rules\" in "
                          "docs/reference/access.md), then run dctl access bind " ACCESS_STRICT_ROLE
                          " anyone."});
    }
}
