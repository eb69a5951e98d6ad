/* The take command: which executions agents get. */
#include "draco/catalog/catalog.h"
#include "draco/executions/edit.h"
#include "draco/executions/limits.h"
#include "draco/executions/model.h"

enum {
    ANSWER_BYTES = 1 << 20, /* a demand gets no further job beyond it */
    TAKE_BYTES = 8 << 20,   /* nor does a command */
    HOLDS_MAX = 1000,       /* executions that one command passes over */
    POSTPONE_MIN_MS = 2000,
    POSTPONE_MAX_MS = 60000,
};

/* The absent instance that has the files of the open execution. Empty if there is none. */
static struct chassis_view absent_home(struct draco_edit *x, struct record_list absent)
{
    const struct draco_text *nodes = absent.items;
    struct draco_request request;
    struct draco_definition definition;
    if (absent.n == 0 ||
        !replica_change_get(x->change, &draco_requests, draco_id_key(&x->id), false, &request)) {
        return chassis_view(NULL, 0);
    }
    for (size_t i = 0; i < absent.n; i++) {
        if (chassis_view_eq(nodes[i].text, request.node)) {
            draco_edit_definition(x, &definition);
            bool has_files = x->e.inputs != 0 || definition.outputs.n != 0;
            if (has_files && definition.store.len == 0 &&
                draco_provider_is_own(definition.provider)) {
                return nodes[i].text;
            }
        }
    }
    return chassis_view(NULL, 0);
}

/* The longer it has waited, the less often it is looked at. */
static void postpone(struct draco_edit *x, struct chassis_view home)
{
    struct chassis_view why = chassis_view_str(chassis_arena_printf(
        &x->change->arena, "it waits for instance '%.*s', which has its files and is down",
        CHASSIS_VIEW_ARG(home)));
    bool news = !chassis_view_eq(why, x->e.now.message);
    uint64_t ms = POSTPONE_MIN_MS + (x->totals.time_ms - x->e.since_ms) / 4;
    x->e.now.message = why;
    draco_edit_postpone(x, ms < POSTPONE_MAX_MS ? ms : POSTPONE_MAX_MS);
    draco_edit_save(x, news);
}

/* The lines of held executions have been checked. */
static bool tenant_must_wait(struct draco_edit *x, const struct draco_lines *lines)
{
    if (!lines->limited || x->e.held) {
        return false;
    }
    struct draco_scope tenant = draco_change_scope(x->change, DRACO_OF_TENANT, x->id.tenant);
    return draco_scope_may_start(&tenant, x->totals.time_ms, NULL) != 0;
}

/* False: there is no work, or the command has done enough. */
static bool open_next(struct draco_edit *x, struct draco_lines *lines, struct record_list absent,
                      uint64_t *bytes, unsigned *holds)
{
    while ((*bytes < TAKE_BYTES || absent.n == 0) && *holds < HOLDS_MAX) {
        struct chassis_error err;
        struct chassis_view key;
        int r = draco_lines_pick(lines, &key, &err);
        if (r == CHASSIS_NOT_FOUND) {
            break;
        }
        if (r != 0 || !draco_edit_open(x, key)) {
            replica_change_damaged("%s", r != 0 ? err.text : "a row of the queue has no execution");
        }
        if (tenant_must_wait(x, lines)) {
            draco_edit_hold(x);
            draco_edit_save(x, false);
            ++*holds;
            continue;
        }
        *bytes += x->e.policy.job_bytes;
        struct chassis_view home = absent_home(x, absent);
        if (home.len == 0) {
            return true;
        }
        postpone(x, home);
    }
    return false;
}

static void lease_to(struct draco_edit *x, struct chassis_view agent)
{
    draco_edit_move(x, DRACO_PROCESSING, chassis_view(NULL, 0));
    x->e.agent = agent;
    struct draco_lease lease = {x->id.extension, x->e.now.attempt, x->totals.epoch, .agent = agent};
    replica_change_put(x->change, &draco_leases, draco_id_key(&x->id), &lease);
    draco_edit_save(x, true);
}

int draco_apply_take(struct replica_change *change, const void *command)
{
    const struct draco_take *c = command;
    const struct draco_demand *demands = c->demands.items;
    struct draco_grant grants[DRACO_TAKE_MAX];
    struct chassis_error err;
    struct draco_lines lines;
    struct draco_edit x;
    uint64_t bytes = 0;
    unsigned holds = 0;
    size_t n = 0;
    bool more = true;
    draco_edit_begin(&x, change);
    if (draco_lines_init(&lines, change->txn, &c->filter, x.totals.time_ms, &change->arena, &err) !=
        0) {
        replica_change_damaged("%s", err.text);
    }
    for (uint32_t i = 0; more && i < c->demands.n && bytes < TAKE_BYTES; i++) {
        uint64_t enough = bytes + ANSWER_BYTES;
        for (uint32_t k = 0; more && k < demands[i].max && bytes < enough; k++) {
            more = n < DRACO_TAKE_MAX && open_next(&x, &lines, c->absent, &bytes, &holds);
            if (more) {
                lease_to(&x, demands[i].agent);
                grants[n++] = (struct draco_grant){
                    i, chassis_arena_copy(&change->arena, draco_id_key(&x.id)), x.e.now.attempt};
            }
        }
    }
    draco_edit_end(&x);
    return replica_change_reply(change, &(struct draco_taken){{grants, n}});
}
