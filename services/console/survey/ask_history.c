/* Reads from Blueprint's history how the last processes of each service ended. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/array.h"
#include "draft/registry/v1/history.chassis.h"
#include "model.h"
#include "round.h"
#include "rpc/access/actor.h"

enum { PAGE_SIZE = 1000, PAGES_MAX = 100 };

struct survey_left {
    char *name;
    uint64_t revision, time_ns;
    bool expired;
    bool meant;       /* a job has ended, or an operator has removed it */
    char failure[32]; /* "" = none */
};

static void note(struct survey_history *h, const Draft__Registry__V1__Change *c)
{
    bool expired = strcmp(c->what, "expired") == 0;
    if (expired || strcmp(c->what, "left") == 0) {
        h->items = array_grow(h->items, &h->cap, h->n + 1, sizeof *h->items);
        h->items[h->n++] = (struct survey_left){chassis_base_strdup(c->name),
                                                c->revision,
                                                c->time_ns,
                                                expired,
                                                c->job || strcmp(c->reason, "removed") == 0,
                                                ""};
        (void)sscanf(c->reason, CHASSIS_FAILURE_PREFIX "%31[ -~]", h->items[h->n - 1].failure);
    }
}

static int by_name_then_newest(const void *a, const void *b)
{
    const struct survey_left *x = a, *y = b;
    int order = strcmp(x->name, y->name);
    return order != 0 ? order : (x->revision < y->revision) - (x->revision > y->revision);
}

/* Keeps the newest departure of each service, and all from `recent_ns` on. */
static void keep_newest(struct survey_history *h, uint64_t since_ns, uint64_t recent_ns)
{
    size_t n = 0;
    if (h->n != 0) {
        qsort(h->items, h->n, sizeof *h->items, by_name_then_newest);
    }
    for (size_t i = 0; i < h->n; i++) {
        const struct survey_left *left = &h->items[i];
        bool superseded = n != 0 && strcmp(h->items[n - 1].name, left->name) == 0;
        bool repeated = superseded && h->items[n - 1].revision == left->revision;
        if (left->time_ns < since_ns || repeated || (superseded && left->time_ns < recent_ns)) {
            free(h->items[i].name);
        } else {
            h->items[n++] = h->items[i];
        }
    }
    h->n = n;
}

static void read_changes(struct survey_round *r, struct survey_history *h, uint64_t since_ns,
                         bool stale)
{
    Draft__Registry__V1__ChangesRequest req = DRAFT__REGISTRY__V1__CHANGES_REQUEST__INIT;
    uint64_t newest_ns = h->read_ns;
    req.since_ns = MAX(since_ns, h->read_ns);
    req.processes_only = true;
    req.limit = PAGE_SIZE;
    req.stale = stale;
    for (unsigned page = 0; page < PAGES_MAX; page++) {
        const Draft__Registry__V1__ChangesResponse *res =
            survey_round_call(r, SURVEY_BLUEPRINT, "history", &history_changes_method, &req);
        if (res == NULL) {
            return;
        }
        for (size_t i = 0; i < res->n_changes; i++) {
            note(h, res->changes[i]);
            newest_ns = MAX(newest_ns, res->changes[i]->time_ns);
        }
        req.page_token = res->next_page_token;
        if (req.page_token[0] == '\0') {
            break;
        }
    }
    h->read_ns = newest_ns;
}

void survey_ask_history(struct survey_round *r, struct survey_history *h, bool stale)
{
    uint64_t now_ns = survey_now_ns(), since_ns = now_ns - MIN(now_ns, SURVEY_GONE_NS);
    uint64_t recent_ns = now_ns - MIN(now_ns, SURVEY_HOUR_NS);
    struct survey_facts *f = &r->facts;
    read_changes(r, h, since_ns, stale);
    keep_newest(h, since_ns, recent_ns);
    f->departures = chassis_arena_alloc(&r->arena, (h->n + 1) * sizeof *f->departures);
    for (size_t i = 0; i < h->n; i++) {
        const struct survey_left *left = &h->items[i];
        if (i != 0 && strcmp(left[-1].name, left->name) == 0) {
            continue;
        }
        struct survey_departure d = {.name = chassis_arena_strdup(&r->arena, left->name),
                                     .time_ns = left->time_ns,
                                     .expired = left->expired};
        for (size_t k = i; k < h->n && h->items[k].expired && strcmp(h->items[k].name, d.name) == 0;
             k++) {
            d.n_expiries += h->items[k].time_ns >= recent_ns;
        }
        for (size_t k = i;
             k < h->n && h->items[k].failure[0] != '\0' && strcmp(h->items[k].name, d.name) == 0;
             k++) {
            d.n_failures += h->items[k].time_ns >= recent_ns;
        }
        d.failure =
            left->failure[0] != '\0' ? chassis_arena_strdup(&r->arena, left->failure) : NULL;
        for (enum survey_part part = 0; part < SURVEY_PARTS; part++) {
            d.platform |= strcmp(d.name, survey_part_names[part]) == 0;
        }
        if (!left->meant) {
            f->departures[f->n_departures++] = d;
        }
    }
}

void survey_history_fini(struct survey_history *h)
{
    keep_newest(h, UINT64_MAX, UINT64_MAX);
    free(h->items);
}
