/* Brings a database to the last migration. */
#include "base/view.h"
#include "sql/internal.h"
#include "sql/migration_files.h"
#include "sql/scan.h"

enum { LOCK_PAUSE_MS = 100 };

/* The chassis' own tables have migrations like those of a service. Never change a released one. */
#define OWN_SERVICE "(chassis)"
#define EVENT_TABLES(serial, bytes)                                                                \
    "CREATE TABLE draft_outbox (n " serial ", service text NOT NULL, id text NOT NULL,"            \
    " type text NOT NULL, event " bytes " NOT NULL, stored_ms bigint NOT NULL,"                    \
    " retry_ms bigint NOT NULL DEFAULT 0);"                                                        \
    "CREATE INDEX draft_outbox_order ON draft_outbox (service, n);"                                \
    "CREATE TABLE draft_inbox (service text NOT NULL, event " bytes " NOT NULL,"                   \
    " seen_ms bigint NOT NULL, PRIMARY KEY (service, event));"                                     \
    "CREATE INDEX draft_inbox_age ON draft_inbox (service, seen_ms);"
static const char events_sqlite[] = EVENT_TABLES("integer PRIMARY KEY AUTOINCREMENT", "blob");
static const char events_postgres[] =
    EVENT_TABLES("bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY", "bytea");
static const struct chassis_sql_migration own_files[] = {
    {"0001_draft_events.sqlite.sql", events_sqlite, sizeof events_sqlite - 1},
    {"0001_draft_events.postgres.sql", events_postgres, sizeof events_postgres - 1},
    {NULL, NULL, 0},
};

struct plan {
    struct sql_database *db;
    const char *service;
    struct sql_steps steps;
    size_t done; /* steps that the database has */
    struct chassis_arena *arena;
};

static struct sql_wait long_wait(struct sql_database *db)
{
    return sql_wait_for(db, db->settings.migrate_timeout_ms, sql_boot_stopped);
}

/* Steps beyond the last file are those of a newer release. */
static int compare(struct plan *p, struct chassis_error *err)
{
    struct sql_wait wait = sql_wait_for(p->db, p->db->settings.timeout_ms, sql_boot_stopped);
    struct chassis_sql_result r = {0};
    bool has_table = false;
    int rc = sql_has_table(&wait, "draft_migrations", &has_table, err);
    if (rc == 0 && has_table) {
        rc = sql_run(&wait,
                     CHASSIS_SQL("SELECT number, checksum, name FROM draft_migrations"
                                 " WHERE service = $1 ORDER BY number",
                                 p->service),
                     p->arena, &r, err);
    }
    for (p->done = 0; rc == 0 && p->done < r.n_rows && p->done < p->steps.n; p->done++) {
        const struct chassis_sql_value *row = &r.cells[p->done * r.n_columns];
        const struct sql_step *step = &p->steps.items[p->done];
        if (row[0].type != CHASSIS_SQL_I64 || row[0].i64 != (int64_t)p->done + 1) {
            return chassis_error_set(err, CHASSIS_CONFIG,
                                     "the table draft_migrations lacks migration '%s', but has a "
                                     "later one",
                                     step->path);
        }
        if (!chassis_view_is(row[1].view, step->checksum)) {
            return chassis_error_set(
                err, CHASSIS_CONFIG,
                "migration '%s' has changed since it was run as '%.*s': restore "
                "the file, and put the change into a new migration (its "
                "checksum is %s, draft_migrations has %.*s)",
                step->path, CHASSIS_VIEW_ARG(row[2].view), step->checksum,
                CHASSIS_VIEW_ARG(row[1].view));
        }
    }
    return rc != 0 ? chassis_error_wrap(err, "read draft_migrations") : 0;
}

static int record(const struct plan *p, struct sql_slot *slot, struct sql_wait *wait,
                  struct chassis_error *err)
{
    const struct sql_step *step = &p->steps.items[p->done];
    struct sql_collector k;
    sql_collector_init(&k, NULL);
    struct chassis_sql_query query = CHASSIS_SQL(
        "INSERT INTO draft_migrations (service, number, name, checksum) VALUES ($1, $2, $3, $4)",
        p->service, p->done + 1, step->path, step->checksum);
    int rc = p->db->engine->execute(slot->connection, &query, &wait->limit, &k.rows, err);
    return sql_collector_finish(&k, rc, NULL, err);
}

/* Runs the bytes from `begin` to `end` of the step. */
static int run_text(const struct plan *p, struct sql_slot *slot, const char *begin, const char *end,
                    struct sql_wait *wait, struct chassis_error *err)
{
    const struct sql_step *step = &p->steps.items[p->done];
    const char *text = chassis_arena_strndup(p->arena, begin, (size_t)(end - begin));
    size_t offset = SIZE_MAX;
    int rc = p->db->engine->script(slot->connection, text, &wait->limit, NULL, &offset, err);
    if (rc != 0 && (offset != SIZE_MAX || begin != step->text)) {
        offset = (size_t)(begin - step->text) + (offset != SIZE_MAX ? offset : 0);
        chassis_error_wrap(err, "line %zu", sql_line_at(step->text, offset));
    }
    return rc;
}

static int check_references(const struct plan *p, struct sql_slot *slot, struct sql_wait *wait,
                            struct chassis_error *err)
{
    struct chassis_sql_result broken = {0};
    struct sql_collector k;
    sql_collector_init(&k, p->arena);
    int rc = sql_script(slot, p->db->engine->check_migration, wait, &k.rows, err);
    rc = sql_collector_finish(&k, rc, &broken, err);
    if (rc == 0 && broken.n_rows != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "it leaves rows in '%.*s' whose foreign key refers to nothing (in "
                                 "a migration, SQLite does not cascade)",
                                 CHASSIS_VIEW_ARG(broken.cells[0].view));
    }
    return rc;
}

/* The row comes first. If a killed process still has this step open in the server, it waits. */
static int run_in_transaction(const struct plan *p, struct sql_slot *slot, struct sql_wait *wait,
                              struct chassis_error *err)
{
    const struct sql_engine *engine = p->db->engine;
    const char *text = p->steps.items[p->done].text;
    int rc = sql_script(slot, engine->begin_migration, wait, NULL, err);
    rc = rc == 0 ? record(p, slot, wait, err) : rc;
    if (rc == CHASSIS_ALREADY_EXISTS) {
        return CHASSIS_BUSY;
    }
    rc = rc == 0 ? run_text(p, slot, text, text + strlen(text), wait, err) : rc;
    if (rc == 0 && engine->check_migration != NULL) {
        rc = check_references(p, slot, wait, err);
    }
    return rc == 0 ? sql_script(slot, "COMMIT", wait, NULL, err) : rc;
}

/* PostgreSQL makes one transaction of statements that come together. */
static int run_without_transaction(const struct plan *p, struct sql_slot *slot,
                                   struct sql_wait *wait, struct chassis_error *err)
{
    const char *text = p->steps.items[p->done].text, *end;
    int rc = 0;
    for (const char *s = sql_statement_begin(text); rc == 0 && s != NULL;
         s = sql_statement_begin(end)) {
        end = p->db->engine->remote ? sql_statement_end(s) : s + strlen(s);
        rc = run_text(p, slot, s, end, wait, err);
    }
    if (rc == 0 && p->db->engine->state(slot->connection) == SQL_IN_TRANSACTION) {
        return chassis_error_set(err, CHASSIS_CONFIG, "it leaves a transaction open: add COMMIT");
    }
    return rc;
}

/* A migration may change settings of its connection, so statements get another one. */
static void give_back(struct sql_slot *slot, struct sql_wait *wait)
{
    struct chassis_error why = {0};
    if (wait->db->in_memory) {
        sql_script(slot, wait->db->engine->end_migration, wait, NULL, &why);
    } else {
        sql_disconnect(slot);
    }
    sql_give(slot);
}

/* CHASSIS_BUSY: another process has run it meanwhile. */
static int run_step(const struct plan *p, struct chassis_error *err)
{
    const struct sql_step *step = &p->steps.items[p->done];
    struct sql_wait wait = long_wait(p->db);
    struct sql_slot *slot = NULL;
    uint64_t since_ns = chassis_os_monotonic_ns();
    int rc = sql_take(p->db->writers, &wait, &slot, err);
    if (rc == 0) {
        rc = step->in_transaction ? run_in_transaction(p, slot, &wait, err)
                                  : run_without_transaction(p, slot, &wait, err);
        give_back(slot, &wait);
    }
    if (rc == 0 && !step->in_transaction &&
        (rc = sql_take(p->db->writers, &wait, &slot, err)) == 0) {
        rc = record(p, slot, &wait, err);
        sql_give(slot);
    }
    if (rc != 0) {
        chassis_error_wrap(err, "migration '%s'", step->path);
        return err->code = rc;
    }
    chassis_log_info(
        p->db->log, "migration done", chassis_f_str("database", p->db->name),
        chassis_f_str("file", step->path),
        chassis_f_u64("ms", (chassis_os_monotonic_ns() - since_ns) / CHASSIS_NS_PER_MS));
    return 0;
}

/* It polls: a statement that waits for the lock would hold up CREATE INDEX CONCURRENTLY. */
static int take_lock(struct sql_database *db, struct sql_slot **ret_lock, struct chassis_error *err)
{
    struct sql_wait wait = long_wait(db);
    int rc = sql_lock("migrations", 0, &wait, ret_lock, err);
    if (rc == CHASSIS_BUSY) {
        chassis_log_info(db->log, "waiting for the migrations of another process",
                         chassis_f_str("database", db->name));
    }
    while (rc == CHASSIS_BUSY) {
        sql_pause(&wait, LOCK_PAUSE_MS * CHASSIS_NS_PER_MS);
        rc = sql_lock("migrations", 0, &wait, ret_lock, err);
    }
    return rc != 0 ? chassis_error_wrap(err, "take the lock of the migrations") : 0;
}

static int run_steps(struct plan *p, struct chassis_error *err)
{
    struct sql_wait wait = long_wait(p->db);
    bool has_table = false;
    int rc = sql_has_table(&wait, "draft_migrations", &has_table, err);
    if (rc == 0 && !has_table) {
        rc = sql_run(
            &wait,
            CHASSIS_SQL("CREATE TABLE IF NOT EXISTS draft_migrations (service text NOT NULL,"
                        " number integer NOT NULL, name text NOT NULL,"
                        " checksum text NOT NULL,"
                        " run timestamptz NOT NULL DEFAULT CURRENT_TIMESTAMP,"
                        " PRIMARY KEY (service, number))"),
            NULL, NULL, err);
    }
    rc = rc == 0 ? compare(p, err) : chassis_error_wrap(err, "create draft_migrations");
    while (rc == 0 && p->done < p->steps.n) {
        rc = run_step(p, err);
        p->done += rc == 0;
        rc = rc == CHASSIS_BUSY ? compare(p, err) : rc;
    }
    return rc;
}

static int follow(struct plan *p, struct chassis_error *err)
{
    int rc = p->steps.n != 0 ? compare(p, err) : 0;
    if (rc != 0 || p->done == p->steps.n) {
        return rc;
    }
    if (p->db->settings.migrate == SQL_MIGRATE_CHECK) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "migration '%s' has not been run, and databases.%s.migrate is "
                                 "check: run the service with --migrate first",
                                 p->steps.items[p->done].path, p->db->name);
    }
    struct sql_slot *lock = NULL;
    if ((rc = take_lock(p->db, &lock, err)) == 0) {
        rc = run_steps(p, err);
        sql_disconnect(lock); /* which unlocks; most services never need a lock again */
        sql_give(lock);
    }
    return rc;
}

int sql_migrate(struct sql_database *db, const struct chassis_sql_migration *files,
                struct chassis_error *err)
{
    if (db->settings.migrate == SQL_MIGRATE_OFF) {
        return 0;
    }
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct plan own = {.db = db, .service = OWN_SERVICE, .arena = &arena};
    struct plan service = {.db = db, .service = db->c->name, .arena = &arena};
    int rc = sql_migration_steps(files, db->name, db->engine->name, &arena, &service.steps, err);
    if (rc == 0 && db->c->n_brokers != 0) {
        rc = sql_migration_steps(own_files, "main", db->engine->name, &arena, &own.steps, err);
    }
    rc = rc == 0 ? follow(&own, err) : rc;
    rc = rc == 0 ? follow(&service, err) : rc;
    chassis_arena_fini(&arena);
    return rc;
}
