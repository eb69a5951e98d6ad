#include "sql/refusals.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "os/os.h"
#include "sql/closed.h"

enum { QUIET_MS = 60000, SHOWN_MAX = 4 };
enum {
    TOPIC_SHOWN_MS = 10000,
    EVENT_SHOWN_MS = SQL_RETRY_MAX_MS + 30000
}; /* beyond the next retry */

void sql_refusals_init(struct sql_refusals *r)
{
    *r = (struct sql_refusals){0};
    pthread_mutex_init(&r->mutex, NULL);
}

void sql_refusals_fini(struct sql_refusals *r)
{
    pthread_mutex_destroy(&r->mutex);
}

/* The cause with that text, or else the one that is given up for it. */
static struct sql_cause *find_cause(struct sql_refusals *r, const char *text)
{
    struct sql_cause *oldest = r->causes;
    for (struct sql_cause *c = r->causes; c < r->causes + SQL_CAUSES; c++) {
        if (strncmp(c->text, text, sizeof c->text - 1) == 0) {
            return c;
        }
        oldest = c->logged_ns < oldest->logged_ns ? c : oldest;
    }
    *oldest = (struct sql_cause){0};
    snprintf(oldest->text, sizeof oldest->text, "%s", text);
    return oldest;
}

bool sql_refusals_note_cause(struct sql_refusals *r, int64_t n, int status, const char *text)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    uint64_t shown_ms = sql_closes_topic(status) ? TOPIC_SHOWN_MS : EVENT_SHOWN_MS;
    pthread_mutex_lock(&r->mutex);
    struct sql_cause *c = find_cause(r, text);
    bool is_new = now_ns >= c->logged_ns;
    c->n = n;
    c->shown_ns = now_ns + shown_ms * CHASSIS_NS_PER_MS;
    c->logged_ns = is_new ? now_ns + QUIET_MS * CHASSIS_NS_PER_MS : c->logged_ns;
    pthread_mutex_unlock(&r->mutex);
    return is_new;
}

void sql_refusals_hide_causes(struct sql_refusals *r)
{
    pthread_mutex_lock(&r->mutex);
    for (size_t i = 0; i < SQL_CAUSES; i++) {
        r->causes[i].shown_ns = 0;
    }
    pthread_mutex_unlock(&r->mutex);
}

void sql_refusals_explain(struct sql_refusals *r, struct chassis_buf *why)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    unsigned n_shown = 0;
    pthread_mutex_lock(&r->mutex);
    for (struct sql_cause *c = r->causes; c < r->causes + SQL_CAUSES && n_shown < SHOWN_MAX; c++) {
        if (now_ns < c->shown_ns) {
            chassis_buf_printf(why, "%s: %s (n = %" PRId64 ")",
                               n_shown++ == 0 ? ": the broker has refused one" : "; and one",
                               c->text, c->n);
        }
    }
    pthread_mutex_unlock(&r->mutex);
}
