/* The budget of frames: a limit on those that make the server work and carry no request
 * (RFC 9113, 10.5).
 *
 * Every frame costs one, unless it has data. Requests and data in both directions earn what a client
 * needs for its window updates, pings, priorities and resets. A connection that overspends ends.
 */
#include <sys/param.h>

#include "http/http2/internal.h"

enum {
    FREE_FRAMES = 500, /* the budget is raised to this … */
    PERIOD_S = 10,     /* … once in this time */
    SAVED_MAX = 100000,
};

void http2_budget_init(struct http2_budget *b, uint64_t now_ns)
{
    *b = (struct http2_budget){.frames = FREE_FRAMES, .raised_ns = now_ns};
}

void http2_budget_renew(struct http2_budget *b, uint64_t now_ns)
{
    if (now_ns - b->raised_ns >= PERIOD_S * CHASSIS_NS_PER_S) {
        b->raised_ns = now_ns;
        b->frames = MAX(b->frames, FREE_FRAMES);
    }
}

void http2_budget_earn(struct http2_budget *b, size_t frames)
{
    b->frames = MIN(b->frames + (int64_t)frames, SAVED_MAX);
}

bool http2_budget_spend(struct http2_budget *b, size_t frames)
{
    b->frames -= (int64_t)frames;
    return b->frames >= 0;
}
