/* The random differential test: the incremental engine against the naive evaluation. */
#ifndef DRASI_TEST_RANDOM_H
#define DRASI_TEST_RANDOM_H

#include "base/prng.h"
#include "drasi/operators/naive.h"
#include "rig.h"

/* grammar.c */
enum history { HISTORY_NOWHERE, HISTORY_AT_FIRST_MATCH, HISTORY_ANYWHERE };
void grammar_query(struct chassis_prng *prng, enum history history, bool newest,
                   struct chassis_buf *out);
/* One of the choices, which have ; between them. */
struct chassis_view grammar_pick(struct chassis_prng *prng, const char *choices);

/* judge.c: follows the events of one query. */
struct judge {
    bool by_value;            /* events need not tell the types of equal numbers */
    bool ordered;             /* a row whose rank changes is an update */
    uint64_t sequence;        /* 0 until the query is ready */
    struct chassis_buf *rows; /* encoded, by signature; empty where there is none */
    size_t signatures;
    uint64_t diffs;
};
/* What is wrong, or NULL. The text is valid until the rig's next command. */
const char *judge_query(struct judge *judge, struct rig *rig, const char *name,
                        struct drs_list expected);
void judge_fini(struct judge *judge);
bool judge_stores_equal(struct rig *a, struct rig *b);

/* world.c */
enum { STEPS = 200 };
struct trial {
    uint64_t seed;
    enum drs_injected injected;
    bool left_out[STEPS];                /* to make a failing trial shorter */
    bool tells;                          /* prints what happens */
    uint64_t diffs, queries, too_costly; /* counted up */
};
bool world_passes(struct trial *trial);

#endif
