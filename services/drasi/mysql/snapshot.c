/* A transaction that sees exactly what the binary log has up to a position.
 *
 * A server logs a transaction before it commits it, and may send it in between. MySQL keeps its
 * tables locked for that time. MariaDB tells the position that fits a snapshot, but counts an
 * XA COMMIT into it as soon as that is logged.
 */
#include <stdlib.h>

#include "base/hash.h"
#include "drasi/mysql/source.h"

enum { PATIENCE_MS = 2000, PAUSE_MS = 20, TRIES_MAX = 5 };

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

/* In MySQL another connection keeps writers off the tables until both are taken. */
static int begin_in_mysql(struct my_source *s, uint64_t *ret_position, struct chassis_error *err)
{
    struct my_connection locker = {0};
    struct chassis_buf names = {0};
    for (const struct my_table *t = s->catalog.tables; t < s->catalog.tables + s->catalog.n; t++) {
        if (my_needs_copy(t)) {
            chassis_buf_printf(&names, "%s%s READ", names.len != 0 ? ", " : "", t->quoted);
        }
    }
    int rc = my_open(&locker, s->connector, err);
    if (rc == 0 && my_run(&locker, err, "LOCK TABLES %s", (const char *)names.data) != 0) {
        rc = locker.error == MY_SCHEMA_DENIED
                 ? chassis_error_set(err, err->code, "a snapshot needs the privilege LOCK TABLES")
                 : chassis_error_wrap(err, "lock the tables for a moment");
    }
    rc = rc == 0 ? start_transaction(&s->db, err) : rc;
    rc = rc == 0 ? my_read_end(&locker, ret_position, err) : rc;
    my_close(&locker);
    chassis_buf_fini(&names);
    return rc;
}

int my_snapshot(struct my_source *s, uint64_t least, uint64_t *ret_position,
                struct chassis_error *err)
{
    if (!s->db.is_mariadb) {
        return begin_in_mysql(s, ret_position, err);
    }
    uint64_t until_ms = drs_connector_now_ms() + PATIENCE_MS;
    for (int tries = 1;; tries++) {
        uint64_t before = 0, after = 0;
        int rc = count_xa_commits(&s->db, &before, err);
        rc = rc == 0 ? await_prepared(s, err) : rc;
        rc = rc == 0 ? begin_in_mariadb(s, ret_position, err) : rc;
        rc = rc == 0 ? count_xa_commits(&s->db, &after, err) : rc;
        if (rc != 0) {
            return rc;
        }
        if (*ret_position >= least && (before == after || tries >= TRIES_MAX)) {
            s->doubted = before != after ? *ret_position : 0;
            return 0;
        }
        if (*ret_position < least && drs_connector_now_ms() > until_ms) {
            return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                     "a snapshot waits for a transaction that the server has "
                                     "logged, but not committed");
        }
        rc = my_run(&s->db, err, "COMMIT");
        rc = rc == 0 ? drs_connector_wait(s->connector, -1, 0, PAUSE_MS) : rc;
        if (rc != 0) {
            return rc;
        }
    }
}
