/* The reference matcher: decides which route a request takes. Explain and the property tests use
 * it, and every data plane is compared with it.
 *
 * Threads: as the snapshot's. Ownership: verdicts live in the caller's arena. */
#ifndef FUSE_CONTROL_PLANE_DECIDE_H
#define FUSE_CONTROL_PLANE_DECIDE_H

#include <chassis/arena.h>

#include "filters.h"
#include "snapshot.h"

struct fuse_request {
    const char *method;
    const char *host; /* as it is sent; "" = none */
    const char *path; /* with the query string */
    const struct fuse_header *headers;
    unsigned n_headers;
};

enum fuse_outcome { /* numbers of draft.routing.v1.Verdict.Outcome */
                    FUSE_WINS = 1,
                    FUSE_LATER,
                    FUSE_NO_MATCH,
                    FUSE_NOT_HERE,
};
struct fuse_verdict {
    const struct fuse_entry *entry;
    enum fuse_outcome outcome;
    const char *reason;
};
struct fuse_decision {
    const struct fuse_entry *winner; /* NULL = none */
    const char *host;                /* the chosen virtual host; "" = none */
    /* In order: the host's routes, its hidden routes, the match of each less specific host, and
     * routes of other hosts. At most FUSE_VERDICTS_MAX, always including the winner. */
    struct fuse_verdict *verdicts;
    unsigned n_verdicts;
    const char *rewritten_path; /* "" without a winner */
    const char *refusal;        /* why the answer is 400; NULL = it is not */
};
enum { FUSE_VERDICTS_MAX = 1000 };

/* Returns the route that a proxy would choose. NULL too if the request is refused (dots.h). */
const struct fuse_entry *fuse_decide(const struct fuse_snapshot *snapshot, const char *listener,
                                     const struct fuse_request *request);
/* The same with reasons. Details that exceed the arena's limit are omitted. */
void fuse_decide_explain(const struct fuse_snapshot *snapshot, const char *listener,
                         const struct fuse_request *request, struct chassis_arena *arena,
                         struct fuse_decision *ret_decision);
/* The path as the target sees it after this route, query string included. */
const char *fuse_rewrite(const struct fuse_route *route, const char *path,
                         struct chassis_arena *arena);

#endif
