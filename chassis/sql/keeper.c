/* The work between the calls: the relay, the purge of the inbox, and a look at an idle server.
 *
 * It has no thread. A step is a task of the workers, one at a time, and a timer of the loop asks for
 * one each second. */
#include "sql/internal.h"

enum {
    TICK_MS = 1000,
    PROBE_AFTER_MS = 1500, /* without a sign of life */
    PROBE_MS = 5000,
    PURGE_MS = 60 * 60 * 1000,
    FLUSH_MS = 2000, /* at the end, for what has been committed */
};

enum keeper_state {
    KEEPER_IDLE,
    KEEPER_WORKING,
    KEEPER_WANTED_AGAIN, /* woken while it was working */
    KEEPER_STOPPED,
};

struct sql_keeper {
    struct sql_database *db;
    struct sql_relay *relay; /* NULL = the service has no events */
    struct chassis_task step, arm;
    struct chassis_timer tick;
    uint64_t purge_at_ns;
    struct chassis_error failure; /* of the last probe that failed */
    uint64_t failed_after_ns;     /* the last sign of life before it */
    struct sql_stall stall;
    atomic_bool stopping;

    pthread_mutex_t mutex; /* guards the rest */
    pthread_cond_t changed;
    enum keeper_state state;
    bool ticking;    /* `arm` is posted, or `tick` is armed */
    bool publishing; /* as of the last step */
};

bool sql_keeper_stopped(struct sql_database *db)
{
    return db->keeper->stopping;
}

bool sql_keeper_has_events(const struct sql_database *db)
{
    return db->keeper != NULL && db->keeper->relay != NULL;
}

void sql_keeper_wake(struct sql_database *db)
{
    struct sql_keeper *k = db->keeper;
    pthread_mutex_lock(&k->mutex);
    if (k->state == KEEPER_IDLE) {
        k->state = KEEPER_WORKING;
        chassis_post(chassis_workers(db->c), &k->step);
    } else if (k->state == KEEPER_WORKING) {
        k->state = KEEPER_WANTED_AGAIN;
    }
    pthread_mutex_unlock(&k->mutex);
}

void sql_keeper_committed(struct sql_database *db)
{
    sql_relay_committed(db->keeper->relay);
    sql_keeper_wake(db);
}

int sql_keeper_check_event(const struct sql_database *db, const struct chassis_event *event,
                           struct chassis_error *err)
{
    return sql_relay_check_event(db->keeper->relay, event, err);
}

void sql_keeper_problems(struct sql_database *db, struct chassis_buf *ret_why)
{
    if (sql_keeper_has_events(db)) {
        sql_relay_problems(db->keeper->relay, ret_why);
    }
}

/* False: the server does not answer, or no connection becomes free. */
static bool probe(struct sql_database *db)
{
    uint64_t answered_ns = db->answered_ns, timeout_ms = db->settings.timeout_ms;
    if (!db->engine->remote || (db->outage == 0 && chassis_os_monotonic_ns() - answered_ns <
                                                       PROBE_AFTER_MS * CHASSIS_NS_PER_MS)) {
        return true;
    }
    struct chassis_error why = {0};
    struct sql_wait wait =
        sql_wait_for(db, timeout_ms < PROBE_MS ? timeout_ms : PROBE_MS, sql_keeper_stopped);
    wait.limit.abandon = true;
    int rc = sql_run(&wait, CHASSIS_SQL("SELECT 1"), NULL, NULL, &why);
    if (rc == 0 || rc == CHASSIS_CANCELLED || db->answered_ns != answered_ns) {
        return true;
    }
    sql_observe(db, CHASSIS_UNAVAILABLE);
    if (strcmp(why.text, db->keeper->failure.text) != 0 ||
        db->keeper->failed_after_ns != answered_ns) {
        chassis_log_warn(db->log, "the database does not answer",
                         chassis_f_str("database", db->name), chassis_f_err(&why));
    }
    db->keeper->failure = why;
    db->keeper->failed_after_ns = answered_ns;
    return false;
}

/* True if more is to be removed. */
static bool purge(struct sql_keeper *k)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (now_ns < k->purge_at_ns) {
        return false;
    }
    struct chassis_error why = {0};
    struct sql_wait wait = sql_wait_for(k->db, k->db->settings.timeout_ms, sql_keeper_stopped);
    int rc = sql_inbox_purge(&wait, &why);
    if (rc == CHASSIS_BUSY) {
        return true;
    }
    if (rc != 0 && rc != CHASSIS_CANCELLED) {
        chassis_log_warn(k->db->log, "old events cannot be removed from the inbox",
                         chassis_f_str("database", k->db->name), chassis_f_err(&why));
    }
    k->purge_at_ns = now_ns + PURGE_MS * CHASSIS_NS_PER_MS;
    return false;
}

static void run_step(struct chassis_task *task)
{
    struct sql_keeper *k = chassis_container_of(task, struct sql_keeper, step);
    enum sql_relay_state relay = SQL_RELAY_EMPTY;
    bool more = false;
    bool answers = probe(k->db);
    if (answers) {
        sql_stall_check(k->db, &k->stall);
    }
    if (answers && k->relay != NULL) {
        relay = sql_relay_step(k->relay);
        more = purge(k) || relay == SQL_RELAY_MORE;
    }
    pthread_mutex_lock(&k->mutex);
    k->publishing = relay == SQL_RELAY_PUBLISHING;
    if (k->stopping) {
        k->state = KEEPER_STOPPED;
    } else if (more || k->state == KEEPER_WANTED_AGAIN) {
        k->state = KEEPER_WORKING;
        chassis_post(chassis_workers(k->db->c), &k->step);
    } else {
        k->state = KEEPER_IDLE;
        /* No other process can leave events in a database in memory. */
        if (!k->ticking && (!k->db->in_memory || relay != SQL_RELAY_EMPTY)) {
            k->ticking = true;
            chassis_post(chassis_loop(k->db->c), &k->arm);
        }
    }
    pthread_cond_signal(&k->changed);
    pthread_mutex_unlock(&k->mutex);
}

static void arm(struct chassis_task *task)
{
    struct sql_keeper *k = chassis_container_of(task, struct sql_keeper, arm);
    chassis_post_after(chassis_loop(k->db->c), &k->tick, TICK_MS * CHASSIS_NS_PER_MS);
}

static void on_tick(struct chassis_timer *timer)
{
    struct sql_keeper *k = chassis_container_of(timer, struct sql_keeper, tick);
    pthread_mutex_lock(&k->mutex);
    k->ticking = false;
    pthread_mutex_unlock(&k->mutex);
    sql_keeper_wake(k->db);
}

int sql_keeper_start(struct sql_database *db, struct chassis_error *err)
{
    struct sql_wait wait = sql_wait_for(db, db->settings.timeout_ms, sql_boot_stopped);
    bool has_events = db->c->n_brokers != 0;
    if (has_events && db->settings.migrate == SQL_MIGRATE_OFF &&
        sql_has_table(&wait, "draft_outbox", &has_events, err) != 0) {
        return err->code;
    }
    sql_observe(db, 0); /* a migration may have taken long */
    if (!has_events && !db->engine->remote) {
        return 0;
    }
    struct sql_keeper *k = db->keeper = chassis_base_zalloc(sizeof *k);
    k->db = db;
    k->relay = has_events ? sql_relay_new(db) : NULL;
    k->step.run = run_step;
    k->arm.run = arm;
    k->tick.run = on_tick;
    pthread_mutex_init(&k->mutex, NULL);
    pthread_cond_init(&k->changed, NULL);
    sql_keeper_wake(db);
    return 0;
}

static void disarm(void *data)
{
    struct sql_keeper *k = data;
    chassis_cancel(chassis_loop(k->db->c), &k->tick);
}

void sql_keeper_stop(struct sql_database *db)
{
    struct sql_keeper *k = db->keeper;
    if (k == NULL) {
        return;
    }
    uint64_t until_ns = chassis_os_monotonic_ns() + FLUSH_MS * CHASSIS_NS_PER_MS;
    pthread_mutex_lock(&k->mutex);
    while (k->relay != NULL && (k->state != KEEPER_IDLE || k->publishing) &&
           chassis_os_cond_wait_until(&k->changed, &k->mutex, until_ns)) {
    }
    k->stopping = true; /* this ends the waits of a step */
    while (k->state == KEEPER_WORKING || k->state == KEEPER_WANTED_AGAIN) {
        chassis_os_cond_wait_until(&k->changed, &k->mutex, UINT64_MAX);
    }
    k->state = KEEPER_STOPPED;
    pthread_mutex_unlock(&k->mutex);
    chassis_os_call(chassis_loop(db->c), disarm, k);
}

void sql_keeper_free(struct sql_database *db)
{
    struct sql_keeper *k = db->keeper;
    if (k != NULL) {
        sql_relay_free(k->relay);
        pthread_cond_destroy(&k->changed);
        pthread_mutex_destroy(&k->mutex);
        free(k);
        db->keeper = NULL;
    }
}
