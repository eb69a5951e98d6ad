/* Brings a database to the last migration. */
#include <inttypes.h>

#include "base/backoff.h"
#include "base/view.h"
#include "sql/internal.h"
#include "sql/migration_files.h"
#include "sql/scan.h"

enum { LOCK_PAUSE_MS = 100, RETRY_FIRST_MS = 1000, RETRY_MAX_MS = 15000 };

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

/* NULL unless the program uses chassis_sql_page. Other services get no table for it. */
#pragma weak sql_page_migrations
#define PAGES_SERVICE "(chassis pages)"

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
    int rc = p->db->engine->execute(slot->connection, &query, &wait->limit, &k.whole.rows, err);
    return sql_collector_finish(&k, rc, NULL, err);
}

/* Runs the bytes from `begin` to `end` of the step, in one request with `before` and `after`. */
static int run_text(const struct plan *p, struct sql_slot *slot, const char *before,
                    const char *begin, const char *end, const char *after, struct sql_wait *wait,
                    struct chassis_error *err)
{
    const struct sql_step *step = &p->steps.items[p->done];
    struct chassis_buf text = {0};
    size_t offset = SIZE_MAX, len = (size_t)(end - begin);
    chassis_buf_printf(&text, "%s%.*s\n%s", before, (int)len, begin, after);
    int rc = p->db->engine->script(slot->connection, (const char *)text.data, &wait->limit, NULL,
                                   &offset, err);
    chassis_buf_fini(&text);
    if (rc != 0 && (offset != SIZE_MAX || begin != step->text)) {
        offset = offset != SIZE_MAX && offset > strlen(before) ? offset - strlen(before) : 0;
        offset = (size_t)(begin - step->text) + (offset < len ? offset : len);
        chassis_error_wrap(err, "line %zu", sql_line_at(step->text, offset));
    }
    return rc;
}

/* Limits how long the present transaction waits for a lock. All later statements on that table wait
 * behind it, also the reads of the release that is running. */
static const char *lock_timeout(const struct plan *p)
{
    const struct sql_database *db = p->db;
    return db->engine->remote && db->settings.migrate_lock_timeout_ms != 0
               ? chassis_arena_printf(p->arena, "%s %" PRIu64 ";", db->engine->set_lock_timeout,
                                      db->settings.migrate_lock_timeout_ms)
               : "";
}

/* After a transaction that got no lock: rolls it back, and lets the others work for a while.
 * False: the failure is another, or the time is over. */
static bool step_back(const struct plan *p, struct sql_slot *slot, unsigned attempt,
                      struct sql_wait *wait, struct chassis_error *err)
{
    struct chassis_error why = {0};
    if (!p->db->engine->remote || err->code != CHASSIS_ABORTED ||
        sql_script(slot, "ROLLBACK", wait, NULL, &why) != 0) {
        return false;
    }
    uint64_t pause_ms = backoff_ceiling(RETRY_FIRST_MS, RETRY_MAX_MS, attempt);
    chassis_log_warn(p->db->log, "a migration waits for another transaction: trying again",
                     chassis_f_str("database", p->db->name),
                     chassis_f_str("file", p->steps.items[p->done].path),
                     chassis_f_u64("pause_ms", pause_ms), chassis_f_err(err));
    int rc = sql_pause(wait, pause_ms * CHASSIS_NS_PER_MS);
    if (rc != 0) {
        err->code = rc;
        return false;
    }
    chassis_error_clear(err);
    return true;
}

static int check_references(const struct plan *p, struct sql_slot *slot, struct sql_wait *wait,
                            struct chassis_error *err)
{
    struct chassis_sql_result broken = {0};
    struct sql_collector k;
    sql_collector_init(&k, p->arena);
    int rc = sql_script(slot, p->db->engine->check_migration, wait, &k.whole.rows, err);
    rc = sql_collector_finish(&k, rc, &broken, err);
    if (rc == 0 && broken.n_rows != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "it leaves rows in '%.*s' whose foreign key refers to nothing (in "
                                 "a migration, SQLite does not cascade)",
                                 CHASSIS_VIEW_ARG(broken.cells[0].view));
    }
    return rc;
}

/* A pooler gives the server's connection to others, with all that the migration has set. So that is
 * reset in the request that commits. The transaction that is left open then makes PgBouncer close the
 * connection, which also covers temporary tables and what its own connect_query had set. */
static int commit(const struct plan *p, struct sql_slot *slot, struct sql_wait *wait,
                  struct chassis_error *err)
{
    const struct sql_engine *engine = p->db->engine;
    const char *text =
        engine->remote && engine->is_pooled(slot->connection)
            ? chassis_arena_printf(p->arena, "COMMIT; %s; COMMIT; BEGIN", engine->reset_session)
            : "COMMIT";
    return sql_script(slot, text, wait, NULL, err);
}

/* The row comes first. If a killed process still has this step open in the server, it waits. */
static int try_in_transaction(const struct plan *p, struct sql_slot *slot, struct sql_wait *wait,
                              struct chassis_error *err)
{
    const struct sql_engine *engine = p->db->engine;
    const char *text = p->steps.items[p->done].text;
    int rc = sql_begin(slot, engine->begin_migration, wait, err);
    if (rc == 0) {
        rc = record(p, slot, wait, err);
    }
    if (rc != 0) {
        return rc == CHASSIS_ALREADY_EXISTS ? CHASSIS_BUSY : rc;
    }
    rc = run_text(p, slot, lock_timeout(p), text, text + strlen(text), "", wait, err);
    if (rc == 0 && engine->check_migration != NULL) {
        rc = check_references(p, slot, wait, err);
    }
    return rc == 0 ? commit(p, slot, wait, err) : rc;
}

static int run_in_transaction(const struct plan *p, struct sql_slot *slot, struct sql_wait *wait,
                              struct chassis_error *err)
{
    for (unsigned attempt = 0;; attempt++) {
        int rc = try_in_transaction(p, slot, wait, err);
        if (rc != CHASSIS_ABORTED) {
            return rc;
        }
        if (!step_back(p, slot, attempt, wait, err)) {
            return err->code;
        }
    }
}

/* Runs one statement of a file without a transaction, on a server.
 *
 * Statements that come in one request are one transaction. So the lock timeout comes with each. Behind
 * a pooler each may get another connection, so the file's `settings` come with it too, and are reset
 * after it. A statement that the server refuses in a transaction runs alone. */
static int run_statement(const struct plan *p, struct sql_slot *slot, const char *begin,
                         const char *settings, struct sql_wait *wait, struct chassis_error *err)
{
    const struct sql_engine *engine = p->db->engine;
    const char *end = sql_statement_end(begin), *before = "", *after = "";
    bool outside = engine->state(slot->connection) == SQL_IDLE;
    bool controls = sql_kind_of(begin) == SQL_CONTROLS;
    if (outside) {
        before = chassis_arena_printf(p->arena, "%s%s", lock_timeout(p), settings);
    }
    bool sets =
        settings[0] != '\0' || (engine->is_pooled(slot->connection) && sql_sets_session(begin));
    if (sets && outside != controls) {
        after = chassis_arena_printf(p->arena, "; %s", engine->reset_session);
    }
    if (!sql_has_word(begin, "CONCURRENTLY")) {
        int rc = run_text(p, slot, before, begin, end, after, wait, err);
        if (rc == 0 || !outside ||
            (strstr(err->text, "SQLSTATE 25001") == NULL &&
             strstr(err->text, "SQLSTATE 2D000") == NULL)) {
            return rc;
        }
        chassis_error_clear(err);
    }
    if (outside && settings[0] != '\0') {
        chassis_log_warn(
            p->db->log,
            "behind a pooler, this statement runs without the settings of its migration",
            chassis_f_str("file", p->steps.items[p->done].path),
            chassis_f_view("statement", chassis_view(begin, strcspn(begin, ";\n"))));
    }
    return run_text(p, slot, "", begin, end, "", wait, err);
}

/* After a lock timeout it goes on with that statement, or with the BEGIN of the file before it. */
static int run_statements(const struct plan *p, struct sql_slot *slot, struct sql_wait *wait,
                          struct chassis_error *err)
{
    const struct sql_engine *engine = p->db->engine;
    const char *s = sql_statement_begin(p->steps.items[p->done].text), *again = s, *settings = "";
    unsigned attempt = 0;
    while (s != NULL) {
        const char *end = sql_statement_end(s);
        again = engine->state(slot->connection) == SQL_IDLE ? s : again;
        int rc = run_statement(p, slot, s, settings, wait, err);
        /* An index that was built concurrently has left an invalid one behind. */
        if (rc != 0 &&
            (sql_has_word(s, "CONCURRENTLY") || !step_back(p, slot, attempt++, wait, err))) {
            return err->code;
        }
        if (rc == 0 && engine->is_pooled(slot->connection) && sql_sets_session(s)) {
            settings = chassis_arena_printf(p->arena, "%s%.*s\n;", settings, (int)(end - s), s);
        }
        s = rc == 0 ? sql_statement_begin(end) : again;
    }
    return 0;
}

static int run_without_transaction(const struct plan *p, struct sql_slot *slot,
                                   struct sql_wait *wait, struct chassis_error *err)
{
    const char *text = p->steps.items[p->done].text;
    int rc = p->db->engine->remote
                 ? run_statements(p, slot, wait, err)
                 : run_text(p, slot, "", text, text + strlen(text), "", wait, err);
    if (rc == 0 && p->db->engine->state(slot->connection) == SQL_IN_TRANSACTION) {
        return chassis_error_set(err, CHASSIS_CONFIG, "it leaves a transaction open: add COMMIT");
    }
    return rc;
}

/* A migration may change settings of its connection, so statements get another one. */
static void give_back(struct sql_slot *slot, struct sql_wait *wait)
{
    struct chassis_error why = {0};
    if (wait->db->in_memory && !wait->db->engine->remote) {
        sql_script(slot, wait->db->engine->end_migration, wait, NULL, &why);
    } else {
        sql_disconnect(slot);
    }
    sql_give(slot);
}

/* Text from a web page may have no-break spaces. Both engines take them for letters of a name.
 * This only warns, because a later migration may have repaired such a name. */
static void warn_of_no_break_space(const struct plan *p, const struct sql_step *step)
{
    const char *at = step->text;
    for (struct chassis_view token; (token = sql_next_token(&at)).len != 0;) {
        bool quoted = strchr("'\"`$", at[-1]) != NULL;
        if (!quoted && memmem(token.data, token.len, "\xc2\xa0", 2) != NULL) {
            chassis_log_warn(
                p->db->log, "a no-break space becomes part of a name: type a plain one",
                chassis_f_str("file", step->path),
                chassis_f_u64("line", sql_line_at(step->text, (size_t)(at - step->text))));
            return;
        }
    }
}

/* CHASSIS_BUSY: another process has run it meanwhile. */
static int run_step(const struct plan *p, struct chassis_error *err)
{
    const struct sql_step *step = &p->steps.items[p->done];
    struct sql_wait wait = long_wait(p->db);
    struct sql_slot *slot = NULL;
    uint64_t since_ns = chassis_os_monotonic_ns();
    warn_of_no_break_space(p, step);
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

/* A database for which the service has no migrations may be somebody else's, and gets no secret. */
static int follow_all(struct sql_database *db, const struct chassis_sql_migration *files,
                      struct chassis_arena *arena, struct chassis_error *err)
{
    const char *engine = db->engine->name;
    struct plan own = {.db = db, .service = OWN_SERVICE, .arena = arena};
    struct plan pages = {.db = db, .service = PAGES_SERVICE, .arena = arena};
    struct plan service = {.db = db, .service = db->c->name, .arena = arena};
    int rc = sql_migration_steps(files, db->name, engine, arena, &service.steps, err);
    if (rc == 0 && db->c->n_brokers != 0) {
        rc = sql_migration_steps(own_files, "main", engine, arena, &own.steps, err);
    }
    if (rc == 0 && service.steps.n != 0) {
        rc = sql_migration_steps(sql_page_migrations, "main", engine, arena, &pages.steps, err);
    }
    if (rc != 0 || (rc = follow(&own, err)) != 0 || (rc = follow(&service, err)) != 0) {
        return rc;
    }
    return follow(&pages, err);
}

static int read_page_secret(struct sql_database *db, struct chassis_error *err)
{
    struct sql_wait wait = sql_wait_for(db, db->settings.timeout_ms, sql_boot_stopped);
    struct chassis_sql_result r = {0};
    bool has_table = false;
    int rc = sql_has_table(&wait, "draft_page_secret", &has_table, err);
    if (rc == 0 && has_table) {
        rc = sql_run(&wait, CHASSIS_SQL("SELECT min(secret) FROM draft_page_secret"), &db->memory,
                     &r, err);
    }
    if (rc == 0 && has_table && r.cells[0].type == CHASSIS_SQL_TEXT) {
        db->page_secret = r.cells[0].view;
    }
    return rc != 0 ? chassis_error_wrap(err, "read draft_page_secret") : 0;
}

int sql_migrate(struct sql_database *db, const struct chassis_sql_migration *files,
                struct chassis_error *err)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = db->settings.migrate != SQL_MIGRATE_OFF ? follow_all(db, files, &arena, err) : 0;
    chassis_arena_fini(&arena);
    return rc == 0 && sql_page_migrations != NULL ? read_page_secret(db, err) : rc;
}
