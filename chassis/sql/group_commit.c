/* Group commit: statements that wait for SQLite's one writer share a transaction, and so a sync.
 *
 * The thread that gets the connection runs its own statement and then those of the waiting threads,
 * each in a savepoint. A statement is answered from here only by the COMMIT. If it fails, or the group
 * is rolled back, its thread keeps its place in the queue and runs it alone. So no failure that a
 * caller sees stems from another's statement or from a row that was never committed. */
#include <sys/param.h>

#include "base/fault.h"
#include "sql/internal.h"

enum {
    OPEN_MS = 20,      /* from then on no statement joins */
    STATEMENT_MS = 100 /* a statement that delays others for longer is interrupted */
};

struct group {
    struct sql_database *db;
    struct sql_slot *slot;
    bool broken;  /* it cannot commit */
    bool changed; /* rows, by an applied statement */
    int code;     /* of the COMMIT */
    struct chassis_error why;
};

/* It has no limit: it waits for no lock, and an interrupted COMMIT may have taken effect. */
static int control(struct group *g, const char *text)
{
    if (CHASSIS_FAULT("sql.group.control")) {
        return chassis_error_code(&g->why, CHASSIS_RESOURCE_EXHAUSTED, "%s", text);
    }
    return g->db->engine->execute(g->slot->connection, &(struct chassis_sql_query){.text = text},
                                  NULL, NULL, &g->why);
}

static bool is_open(const struct group *g)
{
    return g->db->engine->state(g->slot->connection) == SQL_IN_TRANSACTION;
}

/* The result of a run that is undone must not count against the limit of the caller's arena. */
static void discard_result(const struct sql_write *w)
{
    if (w->arena != NULL) {
        w->arena->used = w->arena_used;
    }
}

/* A deferred key is checked now, or a later statement could hide its violation. */
static bool execute(struct group *g, struct sql_write *w, struct sql_wait *wait)
{
    const struct sql_engine *engine = g->db->engine;
    struct sql_collector k;
    w->arena_used = w->arena != NULL ? w->arena->used : 0;
    sql_collector_init(&k, w->arena);
    int rc = sql_collector_execute(&k, g->slot, w->query, wait, &g->why);
    return sql_collector_finish(&k, rc, &w->result, &g->why) == 0 &&
           !engine->violates_deferred_key(g->slot->connection) &&
           !CHASSIS_FAULT("sql.group.statement");
}

/* False: the statement has had no effect, or will have none. */
static bool apply(struct group *g, struct sql_write *w, uint64_t until_ns)
{
    struct sql_wait wait = *w->wait;
    wait.until_ns = MIN(wait.until_ns, until_ns);
    if (sql_wait_status(&wait) != 0) {
        return false;
    }
    if (control(g, "SAVEPOINT draft_write") != 0) {
        g->broken = true;
        return false;
    }
    bool applied = execute(g, w, &wait);
    if (applied) {
        g->changed = g->changed || w->result.changed != 0;
    } else {
        discard_result(w);
        g->broken = !is_open(g) || control(g, "ROLLBACK TO draft_write") != 0;
    }
    g->broken = g->broken || control(g, "RELEASE draft_write") != 0;
    return applied;
}

static void apply_all(struct group *g, struct sql_write *own)
{
    uint64_t closes_ns = chassis_os_monotonic_ns() + OPEN_MS * CHASSIS_NS_PER_MS;
    own->state = apply(g, own, UINT64_MAX) ? SQL_WRITE_APPLIED : SQL_WRITE_ALONE;
    while (!g->broken) {
        uint64_t now_ns = chassis_os_monotonic_ns();
        struct sql_write *w = now_ns < closes_ns ? sql_claim_write(g->slot->pool) : NULL;
        if (w == NULL) {
            break;
        }
        sql_return_write(g->slot->pool, w, apply(g, w, now_ns + STATEMENT_MS * CHASSIS_NS_PER_MS));
    }
}

/* What may be on the disk must not run again. */
static bool is_final(const struct group *g)
{
    return g->code == 0 || g->code == CHASSIS_OUTCOME_UNKNOWN;
}

static void settle(struct sql_write *w, void *data)
{
    const struct group *g = data;
    CHASSIS_ASSERT(w->state == SQL_WRITE_APPLIED);
    if (!is_final(g)) {
        w->state = SQL_WRITE_ALONE;
        discard_result(w);
        chassis_counter_add(g->db->metrics.retries, 1);
        return;
    }
    w->state = SQL_WRITE_ANSWERED;
    w->code = g->code;
    if (g->code != 0) {
        *w->why = g->why;
    }
}

int sql_commit_group(struct sql_slot *slot, struct sql_write *own)
{
    struct group g = {.db = own->wait->db, .slot = slot};
    int rc = sql_begin(slot, g.db->engine->begin, own->wait, own->why);
    if (rc != 0) {
        return rc;
    }
    apply_all(&g, own);
    g.code = g.broken ? CHASSIS_ABORTED : control(&g, "COMMIT");
    if (is_final(&g)) {
        sql_observe(g.db, g.code);
    }
    if (g.code == 0 && g.changed) {
        sql_observe_write(g.db);
    }
    sql_release_writes(slot->pool, settle, &g);
    if (own->state == SQL_WRITE_APPLIED) {
        settle(own, &g);
    }
    if (own->state == SQL_WRITE_ANSWERED) {
        return 0;
    }
    if (is_open(&g) && control(&g, "ROLLBACK") != 0) {
        return chassis_error_set(own->why, CHASSIS_ABORTED, "%s", g.why.text);
    }
    rc = sql_wait_status(own->wait);
    return rc != 0 ? chassis_error_code(own->why, rc, "run the statement") : 0;
}
