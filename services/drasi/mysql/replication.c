/* Notices a replica that is behind, or does not log what it replicates. The latter cannot be followed.
 *
 * The state of replication is part of the feed's origin. So when it changes, the source loads.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "drasi/mysql/source.h"

enum { POLL_MS = 2000 };

static void note_position(struct my_replication *r, const char *text)
{
    if (text[0] != '\0') {
        my_mix(&r->position, text);
    }
}

/* SHOW SLAVE STATUS would need a further privilege. gtid_slave_pos also moves without GTIDs. */
static int read_mariadb(struct my_connection *db, struct my_replication *r,
                        struct chassis_error *err)
{
    int rc = my_run(db, err, "SHOW GLOBAL STATUS LIKE 'Slaves_running'");
    r->running = rc == 0 && my_next(db, err) > 0 && strcmp(my_text(db, 1), "0") != 0;
    rc = rc == 0 ? my_run(db, err,
                          "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('gtid_slave_pos', "
                          "'wsrep_on')")
                 : rc;
    while (rc == 0 && my_next(db, err) > 0) {
        if (strcmp(my_text(db, 0), "wsrep_on") == 0) {
            r->running |= strcmp(my_text(db, 1), "ON") == 0;
        } else {
            note_position(r, my_text(db, 1));
        }
    }
    return rc;
}

static int read_mysql(struct my_connection *db, struct my_replication *r, struct chassis_error *err)
{
    enum { APPLIED_FILE = 9, APPLIER_RUNNING = 11, APPLIED_OFFSET = 21 };
    int rc = my_run(db, err, "SHOW %s STATUS", db->version < 80022 ? "SLAVE" : "REPLICA");
    while (rc == 0 && my_next(db, err) > 0) {
        r->running |= strcmp(my_text(db, APPLIER_RUNNING), "Yes") == 0;
        note_position(r, my_text(db, APPLIED_FILE));
        note_position(r, my_text(db, APPLIED_OFFSET));
    }
    return rc;
}

int my_replication_read(struct my_connection *db, struct my_replication *ret_replication,
                        struct chassis_error *err)
{
    struct my_replication r = {0};
    int rc = db->is_mariadb ? read_mariadb(db, &r, err) : read_mysql(db, &r, err);
    if (rc == 0) {
        *ret_replication = (struct my_replication){r.running, r.running ? 0 : r.position};
    }
    return rc;
}

int my_replication_read_lag(struct my_source *s, uint64_t *ret_ms, struct chassis_error *err)
{
    enum { MYSQL_SECONDS_BEHIND = 32, MARIADB_SECONDS_BEHIND = 34 };
    struct my_connection *db = &s->monitor;
    struct my_replication hidden = {0};
    const char *word = db->version < 80022 ? "SLAVE" : "REPLICA", *advice = NULL;
    uint64_t lag_ms = 0;
    int rc = my_run(db, err, "SHOW %s STATUS", db->is_mariadb ? "ALL SLAVES" : word);
    while (rc == 0 && my_next(db, err) > 0) {
        const char *seconds =
            my_text(db, db->is_mariadb ? MARIADB_SECONDS_BEHIND : MYSQL_SECONDS_BEHIND);
        lag_ms = seconds[0] != '\0' ? MAX(lag_ms, strtoull(seconds, NULL, 10) * 1000) : UINT64_MAX;
    }
    if (rc != 0 && db->is_mariadb && db->error == MY_PRIVILEGE_DENIED) {
        rc = read_mariadb(db, &hidden, err);
    }
    if (rc != 0) {
        return rc;
    }
    if (lag_ms == UINT64_MAX) {
        advice =
            "timers wait, because the server's replication has stopped: start it, or run RESET "
            "REPLICA ALL if the server is a primary now";
    } else if (hidden.running || hidden.position != 0) {
        advice = "the user may not read the lag of this replica, " DRS_EARLY_TIMERS
                 ": grant it SLAVE MONITOR";
    }
    if (advice != s->lag_advice) {
        s->lag_advice = advice;
        my_advise(s);
    }
    *ret_ms = lag_ms;
    return 0;
}

const char *my_replication_origin(struct my_source *s)
{
    struct my_replication r = s->replication;
    return r.running         ? " replicating"
           : r.position != 0 ? chassis_arena_printf(&s->arena, " %" PRIx64, r.position)
                             : "";
}

int my_require_logged(const struct my_source *s, struct chassis_error *err)
{
    return s->replication.running
               ? chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "the server is a replica and %s is 'OFF', so what it replicates "
                                   "is not in its binary log: set it and restart the server",
                                   s->db.is_mariadb ? "log_slave_updates" : "log_replica_updates")
               : 0;
}

/* The stream goes on if this fails: it has a connection of its own, and notices a lost server. */
void my_replication_poll(struct my_source *s)
{
    struct chassis_error err = {0};
    struct my_replication now;
    if (s->logs_replication || drs_connector_now_ms() < s->polled_ms + POLL_MS) {
        return;
    }
    if (!my_monitor_open(s) || my_replication_read(&s->monitor, &now, &err) != 0) {
        my_close(&s->monitor);
    } else if (now.running != s->replication.running || now.position != s->replication.position) {
        s->altered = true;
    }
    s->polled_ms = drs_connector_now_ms();
}
