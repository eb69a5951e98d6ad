/* Findings about trust that is not yet taken back. */
#include <string.h>

#include "judge.h"

static bool is_member(const struct judge *j, const char *name)
{
    const struct survey_cluster *c = judge_find_cluster(j->facts, "blueprint");
    for (size_t i = 0; c != NULL && i < c->n_nodes; i++) {
        if (strcmp(c->nodes[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

/* A removal that was refused leaves its note, and the machine is still a member. */
static void judge_removal(struct judge *j, const struct survey_removal *m)
{
    const char *word = judge_operand(j, m->machine);
    struct survey_finding f = {.id = JUDGE_TEXT(j, "machine-removed/%s", m->machine),
                               .address = "#/cluster"};
    if (m->under_way && !is_member(j, m->machine)) {
        f.text = JUDGE_TEXT(j, "The removed machine %s is still an operator", m->machine);
        f.reason = "its removal ended before its certificates were revoked";
        f.command = JUDGE_TEXT(j, "dctl machine remove %s", word);
        f.advice = "Finish the removal.";
    } else if (m->revoked) {
        f.text = JUDGE_TEXT(j, "The removed machine %s knows the cluster secrets", m->machine);
        f.reason = "its certificates are revoked, but the secrets on its disk can decrypt the key "
                   "of the certificate authority";
        f.command = "dctl machine rotate";
        const char *condition = is_member(j, m->machine)
                                    ? "if the member of that name has the same disk,"
                                    : "erase its disk and";
        f.advice = JUDGE_TEXT(j, "Rotate, or %s run dctl machine forget %s.", condition, word);
    } else {
        return;
    }
    judge_add(j, f);
}

bool judge_says_revoked(const char *text)
{
    return text != NULL && (strstr(text, "the client certificate is revoked") != NULL ||
                            strstr(text, "the certificate is revoked") != NULL);
}

void judge_revoked_instance(struct judge *j, const struct survey_process *p)
{
    judge_add(j, (struct survey_finding){
                     .id = JUDGE_TEXT(j, "certificate-revoked/%s/%s", p->name, p->address),
                     .text = JUDGE_TEXT(j, "Instance %s of %s runs with a revoked certificate",
                                        p->address, p->name),
                     .reason = p->problems,
                     .address = JUDGE_TEXT(j, "#/services/%s", judge_part(j, p->name)),
                     .advice = "If its machine was removed, stop it. Else give it a new "
                               "certificate with dctl machine certificate."});
}

void judge_trust(struct judge *j)
{
    const struct survey_facts *f = j->facts;
    for (size_t i = 0; i < f->n_removals; i++) {
        judge_removal(j, &f->removals[i]);
    }
    if (f->rotation_ns != 0) {
        judge_add(j,
                  (struct survey_finding){
                      .id = "rotation-unfinished",
                      .text = "A rotation of the authority and the secrets is not finished",
                      .reason = JUDGE_TEXT(j, "it began %s ago",
                                           judge_duration(j, judge_age_ns(j, f->rotation_ns))),
                      .address = "#/cluster",
                      .command = "dctl machine rotate --finish",
                      .advice = "First replace the certificates that dctl machine rotate lists."});
    }
}
