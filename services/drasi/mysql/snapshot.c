/* A transaction whose place in the binary log is known. It takes no lock.
 *
 * A server logs a transaction before it commits it, and may send it in between. MariaDB tells the
 * position that fits a snapshot, but counts an XA COMMIT into it as soon as that is logged. MySQL
 * tells none, so there the snapshot lies between two positions.
 */
#include <stdlib.h>

#include "base/hash.h"
#include "drasi/mysql/source.h"

enum { PATIENCE_MS = 2000, PAUSE_MS = 20, COMMIT_POLL_MS = 5, TRIES_MAX = 5 };

static int require_position(uint64_t position, struct chassis_error *err)
{
    return position != 0
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "the server tells no position in its binary log, or one beyond "
                                   "3 GiB in its file: if this stays, run FLUSH BINARY LOGS");
}

int my_read_end(struct my_connection *db, uint64_t *ret_position, struct chassis_error *err)
{
    int rc = my_run(db, err, "SHOW %s STATUS",
                    db->is_mariadb || db->version < 80200 ? "MASTER" : "BINARY LOG");
    if (rc != 0) {
        return rc;
    }
    my_next(db, err);
    *ret_position = my_position(my_field(db, 0), strtoull(my_text(db, 1), NULL, 10));
    return require_position(*ret_position, err);
}

static int start_transaction(struct my_connection *db, struct chassis_error *err)
{
    int rc = my_run(db, err, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ");
    return rc == 0 ? my_run(db, err, "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY") : rc;
}

/* Those that have begun, whether they have ended or not. */
static int count_xa_commits(struct my_connection *db, uint64_t *ret_count,
                            struct chassis_error *err)
{
    int rc = my_run(db, err, "SHOW GLOBAL STATUS LIKE 'Com_xa_commit'");
    *ret_count = rc == 0 && my_next(db, err) > 0 ? strtoull(my_text(db, 1), NULL, 10) : 0;
    return rc;
}

/* One whose commit has begun stays in the list until a snapshot would see it. So this waits for
 * all that the first look finds. */
static int await_prepared(struct my_source *s, struct chassis_error *err)
{
    uint64_t until_ms = drs_connector_now_ms() + PATIENCE_MS;
    struct chassis_buf first = {0}; /* the hashes of their ids */
    bool waits = true;
    int rc = 0;
    for (bool again = false; rc == 0 && waits; again = true) {
        rc = again ? drs_connector_wait(s->connector, -1, 0, PAUSE_MS) : 0;
        bool late = again && drs_connector_now_ms() > until_ms;
        rc = rc == 0 ? my_run(&s->db, err, "XA RECOVER FORMAT = 'SQL'") : rc;
        waits = false;
        while (rc == 0 && my_next(&s->db, err) > 0) {
            const char *id = my_text(&s->db, 3);
            uint64_t hash = chassis_fnv1a(id, strlen(id));
            if (!again) {
                chassis_buf_append(&first, &hash, sizeof hash);
            }
            waits = waits || !again || memmem(first.data, first.len, &hash, sizeof hash) != NULL;
            rc = waits && late
                     ? chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                         "a snapshot waits for the prepared XA transaction "
                                         "%s: commit it or roll it back",
                                         id)
                     : 0;
        }
    }
    chassis_buf_fini(&first);
    return rc;
}

static int begin_in_mariadb(struct my_source *s, uint64_t *ret_position, struct chassis_error *err)
{
    struct chassis_view file = {0};
    uint64_t offset = 0;
    int rc = start_transaction(&s->db, err);
    rc = rc == 0 ? my_run(&s->db, err, "SHOW STATUS LIKE 'binlog_snapshot_%%'") : rc;
    while (rc == 0 && my_next(&s->db, err) > 0) {
        if (strcasecmp(my_text(&s->db, 0), "binlog_snapshot_file") == 0) {
            file = chassis_arena_copy(&s->arena, my_field(&s->db, 1));
        } else if (strcasecmp(my_text(&s->db, 0), "binlog_snapshot_position") == 0) {
            offset = strtoull(my_text(&s->db, 1), NULL, 10);
        }
    }
    *ret_position = my_position(file, offset);
    return rc == 0 ? require_position(*ret_position, err) : rc;
}

static int uncommitted(struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                             "a snapshot waits for a transaction that the server has logged, but "
                             "not committed");
}

/* In MySQL a transaction owns its GTID, or counts as anonymous, from before it is logged until it
 * has committed. */
static int count_committing(struct my_connection *db, uint64_t *ret_count, bool *ret_ordered,
                            struct chassis_error *err)
{
    int rc = my_run(db, err, "SHOW GLOBAL STATUS LIKE 'Ongoing_anonymous_transaction_count'");
    if (rc != 0) {
        return rc;
    }
    uint64_t anonymous = my_next(db, err) > 0 ? strtoull(my_text(db, 1), NULL, 10) : 0;
    rc = my_run(db, err,
                "SELECT LENGTH(owned) - LENGTH(REPLACE(owned, '#', '')), @@binlog_order_commits "
                "FROM (SELECT @@GLOBAL.gtid_owned AS owned) gtids");
    if (rc != 0) {
        return rc;
    }
    my_next(db, err);
    *ret_count = anonymous + strtoull(my_text(db, 0), NULL, 10);
    *ret_ordered = strcmp(my_text(db, 1), "1") == 0;
    return 0;
}

/* Waits until all that the log has before `position`, which was its end, has committed. A busy
 * server always has commits in flight. But those are the newest of the log, so it is enough that
 * the log has grown by as many transactions; each new end shows at least one. */
static int await_commits(struct my_source *s, uint64_t position, struct chassis_error *err)
{
    uint64_t until_ms = drs_connector_now_ms() + PATIENCE_MS, end = position, newer = 0;
    for (;;) {
        uint64_t committing = 0, last = end;
        bool ordered = false;
        int rc = count_committing(&s->db, &committing, &ordered, err);
        if (rc != 0 || committing <= (ordered ? newer : 0)) {
            return rc;
        }
        if (drs_connector_now_ms() > until_ms) {
            return uncommitted(err);
        }
        rc = drs_connector_wait(s->connector, -1, 0, COMMIT_POLL_MS);
        rc = rc == 0 ? my_read_end(&s->db, &end, err) : rc;
        if (rc != 0) {
            return rc;
        }
        if (end != last && ordered) {
            newer++;
            until_ms = drs_connector_now_ms() + PATIENCE_MS;
        }
    }
}

static int begin_in_mysql(struct my_source *s, struct my_snapshot *ret_snapshot,
                          struct chassis_error *err)
{
    *ret_snapshot = (struct my_snapshot){0};
    int rc = my_read_end(&s->db, &ret_snapshot->from, err);
    rc = rc == 0 ? await_commits(s, ret_snapshot->from, err) : rc;
    rc = rc == 0 ? start_transaction(&s->db, err) : rc;
    return rc == 0 ? my_read_end(&s->db, &ret_snapshot->to, err) : rc;
}

int my_snapshot(struct my_source *s, uint64_t least, struct my_snapshot *ret_snapshot,
                struct chassis_error *err)
{
    if (!s->db.is_mariadb) {
        return begin_in_mysql(s, ret_snapshot, err);
    }
    uint64_t until_ms = drs_connector_now_ms() + PATIENCE_MS;
    for (int tries = 1;; tries++) {
        uint64_t before = 0, after = 0, position = 0;
        int rc = count_xa_commits(&s->db, &before, err);
        rc = rc == 0 ? await_prepared(s, err) : rc;
        rc = rc == 0 ? begin_in_mariadb(s, &position, err) : rc;
        rc = rc == 0 ? count_xa_commits(&s->db, &after, err) : rc;
        if (rc != 0) {
            return rc;
        }
        if (position >= least && (before == after || tries >= TRIES_MAX)) {
            *ret_snapshot = (struct my_snapshot){position, position, before != after};
            return 0;
        }
        if (position < least && drs_connector_now_ms() > until_ms) {
            return uncommitted(err);
        }
        rc = my_run(&s->db, err, "COMMIT");
        rc = rc == 0 ? drs_connector_wait(s->connector, -1, 0, PAUSE_MS) : rc;
        if (rc != 0) {
            return rc;
        }
    }
}
