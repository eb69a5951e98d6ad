/* From the connection to the start of the stream: checks and the slot. */
#include "drasi/postgres/source.h"

#include <inttypes.h>
#include <sys/param.h>

#include "drasi/connectors/plugin.h"

enum { SLOT_WAIT_MS = 3000, PAUSE_MS = 20, SENDER_TIMEOUT_MIN_MS = 10000 };

const struct drs_plugin drs_plugin = {DRS_PLUGIN_VERSION, pg_source, pg_reaction};

static int connect_to(struct pg_source *s, struct pg_connection *db, struct chassis_error *err)
{
    int rc = pg_open(db, s->connector, db != &s->sql, err);
    if (rc == 0 && pg_major_version(db) < 10) {
        return chassis_error_set(err, CHASSIS_BAD_VERSION, "PostgreSQL must be 10 or later");
    }
    /* With row security off, a snapshot fails instead of leaving out rows that the stream has.
     * Older versions lack some of the timeouts. */
    rc = rc != 0 ? rc
                 : pg_run(db, err,
                          "%s%sSET search_path = pg_catalog; SET bytea_output = hex;"
                          "SET row_security = off; SET statement_timeout = 0;"
                          "SET idle_in_transaction_session_timeout = 0; SET lock_timeout = %d",
                          pg_major_version(db) >= 17 ? "SET transaction_timeout = 0;" : "",
                          pg_major_version(db) >= 14 ? "SET idle_session_timeout = 0;" : "",
                          db == &s->sql ? 2000 : 0);
    return rc == 0 ? pg_set_session(db, err) : rc;
}

static int open_replication(struct pg_source *s, struct chassis_error *err)
{
    int rc = pg_run(&s->sql, err,
                    "SELECT current_setting('wal_level'), rolreplication OR rolsuper, rolname,"
                    "quote_ident(rolname) FROM pg_roles WHERE rolname = session_user");
    if (rc != 0) {
        return rc;
    }
    if (strcmp(pg_text(&s->sql, 0, 0), "logical") != 0) {
        return chassis_error_set(
            err, CHASSIS_FAILED_PRECONDITION,
            "wal_level is '%s', it must be 'logical': set it and restart PostgreSQL",
            pg_text(&s->sql, 0, 0));
    }
    rc = connect_to(s, &s->replication, err); /* hosted servers grant the right in other ways */
    if (rc != 0 && !pg_true(&s->sql, 0, 1)) {
        return chassis_error_set(err, rc,
                                 "%s; unless a hosted server grants it otherwise, role '%s' may "
                                 "not replicate: ALTER ROLE %s REPLICATION",
                                 chassis_arena_strdup(&s->arena, chassis_error_text(err)),
                                 pg_text(&s->sql, 0, 2), pg_text(&s->sql, 0, 3));
    }
    return rc;
}

static int read_slot(struct pg_source *s, struct pg_slot *slot, struct chassis_error *err)
{
    struct pg_connection *db = &s->sql;
    int rc = pg_run(db, err,
                    "SELECT to_jsonb(s)->>'wal_status' = 'lost', database IS DISTINCT FROM "
                    "current_database(), active_pid, confirmed_flush_lsn "
                    "FROM pg_replication_slots s WHERE slot_name = '%s'",
                    s->names.slot);
    *slot = (struct pg_slot){pg_rows(db) != 0, pg_true(db, 0, 0), pg_true(db, 0, 1),
                             pg_number(db, 0, 2), pg_lsn_parse(pg_text(db, 0, 3))};
    return rc;
}

static int require_free(struct pg_source *s, const struct pg_slot *slot, struct chassis_error *err)
{
    if (slot->foreign) {
        return chassis_error_set(
            err, CHASSIS_ALREADY_EXISTS,
            "the slot '%s' belongs to another database: drop it, or rename the source",
            s->names.slot);
    }
    return slot->pid == 0 ? 0
                          : chassis_error_set(err, CHASSIS_BUSY,
                                              "the slot is used by process %" PRId64, slot->pid);
}

#define UNLIMITED                                                                                  \
    "max_slot_wal_keep_size is unlimited, so while Drasi is stopped its slot keeps all WAL and "   \
    "can "                                                                                         \
    "fill the database's disk: set it"
#define SYNCHRONOUS                                                                                \
    "synchronous_standby_names matches 'drasi', so the application's commits can wait for Drasi, " \
    "and be acknowledged although no standby has them: name the standbys instead"

int pg_advise(struct pg_source *s, struct chassis_error *err)
{
    static const char *const lines[] = {"", UNLIMITED, SYNCHRONOUS, UNLIMITED "\n" SYNCHRONOUS};
    int rc = pg_run(&s->sql, err,
                    "SELECT coalesce(current_setting('max_slot_wal_keep_size', true), '-1') = '-1',"
                    "current_setting('synchronous_standby_names') ~* '[*]|\\mdrasi\\M'");
    if (rc == 0) {
        drs_connector_advise(s->connector,
                             lines[pg_true(&s->sql, 0, 0) + 2 * pg_true(&s->sql, 0, 1)]);
    }
    return rc;
}

/* --- an attempt --- */

/* Has the server free the slot soon after this node freezes or is cut off, so that the next leader can
 * read. Before version 12, a session cannot set that. */
static int lower_sender_timeout(struct pg_source *s, struct chassis_error *err)
{
    uint64_t ms =
        MIN(MAX(s->connector->options->postgres_timeout_ms, SENDER_TIMEOUT_MIN_MS), INT32_MAX);
    return pg_run(
        &s->replication, err,
        "SELECT set_config(name, '%" PRIu64 "', false) FROM pg_settings "
        "WHERE name = 'wal_sender_timeout' AND context = 'user' "
        "AND current_setting('wal_sender_timeout')::interval NOT BETWEEN '1 ms' AND '%" PRIu64
        " ms'",
        ms, ms);
}

static int start_stream(struct pg_source *s, struct chassis_error *err)
{
    uint64_t lsn = s->feed.committed.offset;
    struct pg_slot slot = {0};
    int rc = pg_run(&s->replication, err,
                    "START_REPLICATION SLOT %s LOGICAL %" PRIX32 "/%" PRIX32
                    " (proto_version '1', publication_names %s)",
                    s->names.slot, (uint32_t)(lsn >> 32), (uint32_t)lsn,
                    pg_quote(&s->arena, pg_quote(&s->arena, s->publication, '"'), '\''));
    /* Until now somebody else could move the slot, and the server would skip that silently. */
    rc = rc == 0 ? read_slot(s, &slot, err) : rc;
    if (rc == 0 && slot.confirmed_lsn > lsn) {
        rc = chassis_error_set(err, CHASSIS_ABORTED, "the slot was lost");
    }
    return rc;
}

/* The process of a connection that was just closed takes a moment to leave the slot. */
static int read_free_slot(struct pg_source *s, struct pg_slot *slot, struct chassis_error *err)
{
    uint64_t until_ms = drs_connector_now_ms() + SLOT_WAIT_MS;
    int rc = read_slot(s, slot, err);
    while (rc == 0 && slot->pid != 0 && !slot->foreign && drs_connector_now_ms() < until_ms) {
        rc = drs_connector_wait(s->connector, -1, 0, PAUSE_MS);
        rc = rc == 0 ? read_slot(s, slot, err) : rc;
    }
    return rc == 0 ? require_free(s, slot, err) : rc;
}

/* A first load waits for all tables, because queries would take a missing one for empty. */
static int require_tables(const struct pg_source *s, struct chassis_error *err)
{
    return s->feed.first || s->catalog.n_followed == 0 ? pg_catalog_require_all(&s->catalog, err)
                                                       : 0;
}

/* Returns 0 if it has to begin anew. */
static int follow(struct pg_source *s, struct chassis_error *err)
{
    struct pg_connection *r = &s->replication;
    struct pg_slot slot = {0};
    int rc = connect_to(s, &s->sql, err);
    rc = rc == 0 ? open_replication(s, err) : rc;
    rc = rc == 0 ? pg_advise(s, err) : rc;
    rc = rc == 0 ? read_free_slot(s, &slot, err) : rc;
    /* Keys come before the publication: a published table without one cannot be updated. */
    rc = rc == 0 ? pg_catalog_read(s, &s->arena, &s->catalog, err) : rc;
    rc = rc == 0 ? pg_run(r, err, "IDENTIFY_SYSTEM") : rc;
    if (rc != 0) {
        return rc;
    }
    const char *origin = chassis_arena_printf(&s->arena, "%s %s %s", pg_text(r, 0, 0),
                                              pg_text(r, 0, 1), pg_text(r, 0, 3));
    rc = drs_feed_open(&s->feed, s->connector, origin, err);
    rc = rc == 0 && !s->catalog.has_publication ? require_tables(s, err) : rc;
    if (rc == 0 && s->feed.position.load == 0) { /* from here on a deletion has work to do */
        rc = drs_feed_begin_load(&s->feed, err);
    }
    rc = rc == 0 ? pg_publish(s, err) : rc;
    rc = rc == 0 ? require_tables(s, err) : rc;
    rc = rc == 0 ? pg_describe(s, err) : rc;
    rc = rc == 0 ? pg_load(s, &slot, pg_lsn_parse(pg_text(r, 0, 2)), err) : rc;
    rc = rc == 0 ? lower_sender_timeout(s, err) : rc;
    rc = rc == 0 ? start_stream(s, err) : rc;
    return rc == 0 ? pg_stream(s, err) : rc;
}

static int clean_up(struct pg_source *s, struct chassis_error *err)
{
    struct pg_slot slot = {0};
    int rc = drs_feed_open(&s->feed, s->connector, "", err);
    if (rc != 0 || s->feed.position.load == 0) {
        return rc;
    }
    rc = connect_to(s, &s->sql, err);
    rc = rc == 0 ? read_slot(s, &slot, err) : rc;
    if (rc == 0 && slot.exists) {
        rc = require_free(s, &slot, err);
        rc = rc == 0 ? pg_drop_slot(s, err) : rc;
    }
    if (rc == 0 && strcmp(drs_property(s->connector, "publication"), s->names.publication) != 0) {
        rc = pg_run(&s->sql, err, "DROP PUBLICATION IF EXISTS %s", s->names.publication);
    }
    return rc;
}

static int run(struct drs_connector *c, struct chassis_error *err)
{
    struct pg_source s = {.connector = c,
                          .names = pg_names(c->options->container, c->spec.name),
                          .publication = drs_property(c, "publication"),
                          .feed.mirrors = true};
    s.may_publish = s.publication[0] == '\0';
    s.publication = s.may_publish ? s.names.publication : s.publication;
    chassis_arena_init(&s.arena, NULL, 0, 0);
    int rc = c->spec.deleting ? clean_up(&s, err) : follow(&s, err);
    pg_close(&s.replication);
    pg_close(&s.sql);
    drs_feed_close(&s.feed);
    chassis_arena_fini(&s.arena);
    return rc;
}

/* An altered table is no failure. */
int pg_source(struct drs_connector *c, struct chassis_error *err)
{
    int rc = run(c, err);
    while (rc == 0 && !c->spec.deleting) {
        rc = drs_connector_wait(c, -1, 0, PAUSE_MS);
        rc = rc == 0 ? drs_connector_catch_up(c, err) : rc;
        rc = rc == 0 ? run(c, err) : rc;
    }
    return rc;
}
