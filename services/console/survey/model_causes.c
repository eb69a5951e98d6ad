/* Links each finding to the one that it follows from, so that one cause is shown as one finding. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "judge.h"

#define BIT(name) (1U << SURVEY_##name)
enum { CANDIDATES_MAX = 1000 }; /* bounds the search; findings about services are added early */
enum { NONE = -1 };

/* What a condition of a service explains, among the findings of the same service. */
static const unsigned effects_of[SURVEY_CONDITIONS] = {
    [SURVEY_CRASHING] = BIT(DOWN) | BIT(INCOMPLETE) | BIT(SYMPTOM),
    [SURVEY_DOWN] = BIT(INCOMPLETE) | BIT(HANGING) | BIT(IMPAIRED) | BIT(FAILING) | BIT(SYMPTOM),
    [SURVEY_HANGING] = BIT(HANGING) | BIT(IMPAIRED) | BIT(FAILING) | BIT(SYMPTOM),
    [SURVEY_IMPAIRED] = BIT(IMPAIRED) | BIT(FAILING) | BIT(SYMPTOM),
    [SURVEY_FAILING] = BIT(SYMPTOM),
};

static bool same(const char *a, const char *b)
{
    return a != NULL && b != NULL && strcmp(a, b) == 0;
}

static bool explains(const struct survey_finding *cause, const struct survey_finding *f)
{
    const struct survey_origin *a = &cause->origin, *b = &f->origin;
    unsigned effects = effects_of[a->condition];
    if (effects != 0 && same(a->service, b->callee)) {
        return true;
    }
    if (a->condition == b->condition && cause > f) {
        return false; /* among equals the first is the cause */
    }
    return (a->condition == b->condition && same(a->signature, b->signature)) ||
           ((effects & 1U << b->condition) != 0 && same(a->service, b->service));
}

static int root_of(const int *causes, int i)
{
    while (causes[i] != NONE) {
        i = causes[i];
    }
    return i;
}

void judge_causes(struct judge *j)
{
    struct survey_finding *all = (void *)j->findings.data;
    int n = (int)(j->findings.len / sizeof *all);
    int *causes = chassis_arena_alloc(j->arena, ((size_t)n + 1) * sizeof *causes);
    for (int i = 0; i < n; i++) {
        causes[i] = NONE;
    }
    for (int i = 0; i < n; i++) {
        int best = NONE;
        for (int k = 0; all[i].origin.condition != SURVEY_UNRELATED && k < MIN(n, CANDIDATES_MAX);
             k++) {
            bool deeper = best == NONE || all[k].origin.condition < all[best].origin.condition;
            /* Services may call each other, and that must not make a cycle. */
            if (deeper && explains(&all[k], &all[i]) &&
                !same(all[root_of(causes, k)].id, all[i].id)) {
                best = k;
            }
        }
        causes[i] = best;
    }
    for (int i = 0; i < n; i++) {
        all[i].cause = causes[i] != NONE ? all[root_of(causes, i)].id : "";
    }
}

static struct survey_finding *find(struct survey_finding *all, size_t n, const char *id)
{
    for (size_t i = 0; id[0] != '\0' && i < n; i++) {
        if (strcmp(all[i].id, id) == 0) {
            return &all[i];
        }
    }
    return NULL;
}

struct survey_report survey_fold(const struct survey_report *report, struct chassis_arena *arena)
{
    const struct survey_finding *all = report->findings, *end = all + report->n_findings;
    struct survey_finding *roots =
        chassis_arena_alloc(arena, (report->n_findings + 1) * sizeof *roots);
    struct survey_report folded = *report;
    size_t n = 0;
    for (const struct survey_finding *f = all; f != end; f++) {
        if (f->cause[0] == '\0') {
            roots[n++] = *f;
        }
    }
    for (const struct survey_finding *f = all; f != end; f++) {
        struct survey_finding *root = find(roots, n, f->cause);
        if (root == NULL && f->cause[0] != '\0') {
            roots[n++] = *f; /* its cause is ignored */
        } else if (root != NULL) {
            root->error |= f->error;
            if (root->n_effects < SURVEY_EFFECTS_MAX) {
                root->effects[root->n_effects] = f->text;
            }
            root->n_effects++;
        }
    }
    qsort(roots, n, sizeof *roots, survey_finding_cmp);
    folded.findings = roots;
    folded.n_findings = n;
    folded.n_errors = 0;
    while (folded.n_errors < n && roots[folded.n_errors].error) {
        folded.n_errors++;
    }
    return folded;
}

bool survey_id_matches(const char *id, const char *pattern)
{
    size_t len = strlen(pattern);
    return strncmp(id, pattern, len) == 0 && (id[len] == '\0' || id[len] == '/');
}

bool survey_is_actionable(const struct survey_finding *f)
{
    static const char *const kinds[] = {"no-access-rules", "no-rights", "unchecked",
                                        "route-unchecked", "ejected"};
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (survey_id_matches(f->id, kinds[i])) {
            return f->error;
        }
    }
    return true;
}
