/* The gate: decides whether a new instance plainly does its work worse than the old one did. It is
 * pure. docs/reference/deployments.md has the rules, and tests/unit/dctl/gate_test.c measures how
 * often they err.
 */
#ifndef DCTL_APPS_GATE_H
#define DCTL_APPS_GATE_H

#include "counts.h"

enum { GATE_EXTENSION_S = 30 }; /* the most that a doubt adds to the watch */

enum gate_phase {
    GATE_WATCHING, /* only many errors stop the release */
    GATE_EXTENDED, /* the watch is over, but a doubt may extend it */
    GATE_LAST,
};

/* Each instance is read once a second. All but `new` may be NULL. */
struct gate_input {
    const struct counts *new;
    const struct counts *old;  /* the old instance meanwhile */
    const struct counts *life; /* the old instance from its start until the deployment */
    const struct counts
        *recent;  /* the same in the seconds before a migration; NULL = none has run */
    bool renamed; /* the two have registered under different names */
    enum gate_phase phase;
};

enum gate_certainty { GATE_PASSES, GATE_DOUBTFUL, GATE_WORSE };
enum gate_symptom { GATE_FAILS, GATE_REFUSES, GATE_HANGS, GATE_SILENT };

struct gate_verdict {
    enum gate_certainty certainty;
    /* Unless it passes. */
    enum gate_symptom symptom;
    enum count_kind kind;
    const char *name;  /* of a method or subscription; NULL = all of the kind */
    bool by_migration; /* the old instance has become as bad */
};

enum gate_phase gate_phase_at(uint64_t spent_ms, uint64_t watch_ms);
struct gate_verdict gate_evaluate(const struct gate_input *in);
/* Whether the watch ends with this verdict. A doubt that remains lets the release through. */
bool gate_is_decided(const struct gate_input *in, const struct gate_verdict *verdict);
/* "61 of 380 calls failed (old: 0 of 401)". For one that passes, of all calls and events. */
const char *gate_describe(struct chassis_arena *arena, const struct gate_input *in,
                          const struct gate_verdict *verdict);
/* What a release that is not stopped has left unproven; NULL = nothing. */
const char *gate_caveat(const struct gate_input *in, const struct gate_verdict *verdict);

#endif
