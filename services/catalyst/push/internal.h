/* What push.c (HTTP client, groups by name, start and close) and pusher.c (one group) share.
 *
 *     UNVERIFIED ──allowed──▶ VERIFIED ──429, 503 with Retry-After──▶ PAUSED
 *       │  ▲                   │  │  ▲                                  │
 *       │  └── target changed ─┘  │  └──────────── time ────────────────┘
 *       └────────410─────────▶ GONE ◀─410
 *
 * (EXEMPT stands for VERIFIED where the endpoint is not asked.) The group has its member while
 * VERIFIED, EXEMPT or PAUSED; otherwise nothing can be posted.
 *
 * Threads: the loop.
 */
#ifndef CAT_PUSH_INTERNAL_H
#define CAT_PUSH_INTERNAL_H

#include <chassis/metrics.h>

#include "base/assert.h"
#include "base/list.h"
#include "fetch/fetch.h"
#include "catalyst/push/permit.h"
#include "catalyst/push/push.h"

enum { CAT_PUSH_ASKED_MAX = 256 /* concurrent handshakes, over all groups */ };

struct cat_push {
    struct cat_push_options options;
    char origin[256];
    struct cat_groups *groups;      /* NULL before start */
    struct chassis_fetcher *client; /* NULL until a group needs it */
    struct chassis_list pushers;
    struct chassis_list waiting; /* pushers queued for a handshake */
    uint32_t asked;
    struct chassis_counter *pushed, *failed, *refused;
    void (*closed)(void *data);
    void *closed_data;
};

/* One group. Lives until its group is gone and its last request has ended. */
struct cat_pusher {
    struct chassis_list link, waiting_link;
    struct cat_push *push;
    char *stream, *name, *url, *authorization; /* authorization "" = none */
    struct chassis_buf shown_url;              /* without user and password */
    bool structured, own_backoff;
    uint32_t timeout_ms, concurrency, per_minute;
    uint32_t allowed; /* requests per minute, by the endpoint and by per_minute; 0 = no limit */
    enum cat_push_state state, permitted; /* permitted: VERIFIED or EXEMPT, after a pause */
    struct cat_member *member;
    uint32_t refs;        /* held by pending requests */
    uint32_t joined;      /* counts joins, to recognize requests of a former member */
    uint32_t busy, given; /* of this member: requests under way, credit not used yet */
    uint32_t target;      /* generation of the endpoint; older answers are ignored */
    uint32_t refusals;    /* in a row */
    uint32_t throttled;   /* consecutive 429 answers */
    bool failing;         /* the reported reason is the failure of the last post */
    struct cat_rate rate;
    uint64_t paused_until_ns;
    struct chassis_timer timer; /* for the next handshake or post */
    bool gone;
};

/* ---- push.c ---- */

/* Opens the HTTP client if it is not open yet. */
int cat_push_load(struct cat_push *push, struct chassis_error *err);

/* ---- pusher.c ---- */

struct cat_pusher *cat_pusher_new(struct cat_push *push, char *stream, char *name);
/* The target is new or needs a new permission: does the handshake, then joins. */
void cat_pusher_begin(struct cat_pusher *pusher);
/* The target is unchanged: joins with the current configuration. */
void cat_pusher_join(struct cat_pusher *pusher);
void cat_pusher_leave(struct cat_pusher *pusher);
/* The group is gone: frees the pusher as soon as it has no pending request. */
void cat_pusher_let_go(struct cat_pusher *pusher);

#endif
