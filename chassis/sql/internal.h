/* Databases, from inside the module. */
#ifndef CHASSIS_SQL_INTERNAL_H
#define CHASSIS_SQL_INTERNAL_H

#include <sys/stat.h>

#include <stdatomic.h>

#include <chassis/sql.h>

#include "base/dead_stack.h"
#include "base/list.h"
#include "os/shard.h"
#include "runtime/internal.h"
#include "runtime/paths.h"
#include "sql/engine.h"

enum {
    SQL_LOOK_MS = 50, /* how soon a wait notices a cancellation */
    SQL_RESULT_BYTES_MAX = 64 << 20,
};

enum sql_migrate { SQL_MIGRATE_RUN, SQL_MIGRATE_CHECK, SQL_MIGRATE_OFF };

struct sql_settings {
    const char *url, *password_secret, *engines;
    int64_t connections;
    int migrate;
    uint64_t timeout_ms, idle_timeout_ms, wait_ms, migrate_timeout_ms, migrate_lock_timeout_ms;
    uint64_t outbox_keep_ms;
};

/* The right to one connection. */
struct sql_slot {
    struct chassis_list link;
    struct sql_pool *pool;
    struct sql_connection *connection; /* NULL = not open */
    uint64_t opened_ns, used_ns;
    bool connected; /* the server has accepted `connection` */
    bool changed;   /* rows, since it was taken */
};

struct sql_pool {
    struct sql_database *db;
    struct sql_slot *slots;
    size_t size;
    pthread_mutex_t mutex;
    struct chassis_list idle;    /* the last used first, those without a connection last */
    struct chassis_list waiters; /* in order of arrival */
    struct chassis_list parked;  /* the server had no room for their connections */
    uint64_t parked_ns;
    atomic_size_t n_connected;
    /* Each processor keeps the open connection that it used last at hand, without the mutex. */
    atomic_bool scarce; /* not now: there may be waiters or parked slots. Set under the mutex */
    struct {
        char padding[CHASSIS_CACHE_LINE];
        _Atomic(struct sql_slot *) slot;
    } at_hand[CHASSIS_SHARDS];
};

struct chassis_sql {
    struct sql_database *db;
    struct sql_transaction *txn; /* NULL = the database itself */
};

struct sql_transaction {
    struct chassis_sql handle;
    struct sql_slot *slot;
    struct sql_transaction *outer; /* of the same thread, in another database */
    struct chassis_error failure;  /* of the first statement that failed */
    bool published;
};

struct sql_metrics {
    struct chassis_histogram *seconds, *wait_seconds;
    struct chassis_gauge *open, *busy, *up;
    struct chassis_counter *retries;
};

/* What is wrong with a database that answers. */
enum sql_fault {
    SQL_SOUND,
    SQL_FULL,
    SQL_READ_ONLY,
    SQL_LOCKED,
    SQL_DISK_FAILS,
    SQL_DAMAGED,
    SQL_ROWS_LOCKED,
    SQL_UNREPLICATED
};

/* The file of SQLite as it was opened. */
struct sql_file {
    const char *path; /* NULL = none */
    struct stat st;
    struct path_probe probe;
    atomic_bool has_moved;
};

/* What statements were last seen to wait for. */
struct sql_stall {
    char cause[64];
    uint64_t asked_ns, since_ns;
    bool logged;
};

struct sql_database {
    struct chassis_sql handle;
    struct sql_database *next;
    struct chassis *c;
    const char *name;
    struct chassis_arena memory; /* of the name, the keys and the URL */
    struct sql_settings settings;
    const struct chassis_sql_constraint *constraints; /* may be NULL */
    struct chassis_logger *log;

    /* From the boot on. */
    const struct sql_engine *engine;
    bool takes_whole_rows; /* the engine has `execute_whole`, and is new enough to say so */
    const char *url;
    bool in_memory;                  /* or in a schema of a test: no other process uses it */
    struct chassis_view page_secret; /* in `memory`; empty = it has none */
    atomic_bool open;
    struct sql_pool pool, sole_writer, locks;
    struct sql_pool *writers; /* `sole_writer` for a file of SQLite, else `pool` */
    struct sql_metrics metrics;
    struct sql_keeper *keeper;

    atomic_bool login_refused; /* at the last attempt to connect */
    atomic_int outage;         /* the status that showed it; 0 = none */
    atomic_int fault;          /* enum sql_fault */
    _Atomic uint64_t fault_ns; /* when it last made a statement fail */
    struct sql_file file;
    atomic_int stall;                    /* enum sql_fault: what statements wait for */
    _Atomic uint64_t stall_ns;           /* when that was last seen */
    _Atomic uint64_t slow_ns;            /* when a statement of a call was last slow */
    _Atomic uint64_t writing_ns;         /* when `sole_writer` was taken; 0 = it is free */
    _Atomic uint64_t read_only_ns;       /* connections from before this may lead to a standby */
    _Atomic uint64_t answered_ns;        /* the last sign of life */
    _Atomic uint64_t lost_ns;            /* when a connection was last found broken */
    _Atomic uint64_t log_second, logged; /* failures in the log, of the present second */
};

/* How long one piece of work may wait. */
struct sql_wait {
    struct sql_limit limit;
    struct sql_database *db;
    struct chassis_call *call; /* may be NULL */
    uint64_t until_ns;
    uint64_t slow_ns;                      /* from then on it counts as slow */
    bool (*stop)(struct sql_database *db); /* may be NULL */
    struct sql_write *write;               /* that another thread may run meanwhile; may be NULL */
};

/*   QUEUED ──▶ RUNNING ──▶ APPLIED ──▶ ANSWERED;   RUNNING and APPLIED may also lead to ALONE   */
enum sql_write_state {
    SQL_WRITE_QUEUED,
    SQL_WRITE_RUNNING,  /* another thread is using it, so its own must not leave */
    SQL_WRITE_APPLIED,  /* it waits for the end of its group */
    SQL_WRITE_ANSWERED, /* with `code` and `result` */
    SQL_WRITE_ALONE,    /* it has had no effect, and joins no other group in this attempt */
};

/* A statement that may share its commit. */
struct sql_write {
    const struct chassis_sql_query *query;
    struct sql_wait *wait;
    struct chassis_arena *arena; /* NULL = rows are dropped */
    struct chassis_error *why;

    /* Set by the thread that runs it in a group. */
    enum sql_write_state state; /* under the pool's mutex while its thread waits */
    size_t arena_used;          /* before the run */
    int code;
    struct chassis_sql_result result;
};

/* Collects a result in an arena. */
struct sql_collector {
    struct sql_whole_rows whole;
    struct chassis_arena *arena; /* NULL = rows are dropped */
    struct chassis_buf columns, cells;
    size_t bytes;
};

/* wait.c */
/* The thread's call, unless that has ended. */
struct chassis_call *sql_call(void);
/* Until the timeout of the database, and no longer than the thread's call. */
struct sql_wait sql_wait_of_call(struct sql_database *db);
/* For work that no call can end. `stop` may be NULL. */
struct sql_wait sql_wait_for(struct sql_database *db, uint64_t ms,
                             bool (*stop)(struct sql_database *db));
int sql_wait_status(struct sql_wait *wait); /* 0 while there is time */
int sql_pause(struct sql_wait *wait, uint64_t ns);
/* A random pause that grows with the attempt. */
int sql_pause_before_retry(struct sql_wait *wait, unsigned attempt);
int64_t sql_now_ms(void); /* since the epoch */

/* pool.c. Here and below, `why` gets the database's own text. */
void sql_pool_init(struct sql_pool *pool, struct sql_database *db, size_t size);
void sql_pool_fini(struct sql_pool *pool);
/* A slot with an open connection, or 0 without a slot if wait->write has been answered. */
int sql_take(struct sql_pool *pool, struct sql_wait *wait, struct sql_slot **ret_slot,
             struct chassis_error *why);
/* For the holder of a pool's only slot. It may use a claimed write until it returns it. The thread of
 * an applied write waits for the release, but not long beyond its limit. It keeps its place unless
 * `settle`, which runs under the pool's mutex, answers the write. */
bool sql_has_writes(struct sql_pool *pool);
struct sql_write *sql_claim_write(struct sql_pool *pool); /* NULL if none waits */
void sql_return_write(struct sql_pool *pool, struct sql_write *write, bool applied);
void sql_release_writes(struct sql_pool *pool, void (*settle)(struct sql_write *write, void *data),
                        void *data);
/* Rolls back what is open. */
void sql_give(struct sql_slot *slot);
void sql_disconnect(struct sql_slot *slot);
/* `rows` may be NULL. */
int sql_script(struct sql_slot *slot, const char *text, struct sql_wait *wait,
               struct sql_rows *rows, struct chassis_error *why);
/* The lock of this name among all processes. CHASSIS_BUSY: another has it. */
int sql_lock(const char *name, uint32_t hold_ms, struct sql_wait *wait, struct sql_slot **ret_slot,
             struct chassis_error *why);
/* Returns false if the lock was lost before, with its connection. */
bool sql_unlock(struct sql_slot *slot);

/* health.c */
void sql_health_init(struct sql_database *db);
void sql_health_note_file(struct sql_database *db); /* during the boot, once it is open */
/* Notes what the status of a request says about the database. */
void sql_observe(struct sql_database *db, int code);
/* After a commit that has changed rows. */
void sql_observe_write(struct sql_database *db);
void sql_observe_stall(struct sql_database *db, enum sql_fault stall);
/* After a statement: if the server is read-only, all connections are made anew. */
void sql_observe_read_only(struct sql_database *db, int code, const struct chassis_error *why);
/* Logs `why`, counts the failure, and tells `err` and the thread's call the status. */
int sql_report(struct sql_database *db, const char *statement, int code,
               const struct chassis_error *why, struct chassis_error *err);
/* The same for a mistake of the service's author. The caller gets `why`, too. */
int sql_report_mistake(struct sql_database *db, const struct chassis_error *why,
                       struct chassis_error *err);
enum chassis_check_state sql_check(void *db, struct chassis_buf *ret_why);

/* constraints.c: the violation of this thread */
void sql_violation_clear(void);
/* After `query`, or COMMIT if that is NULL, has ended with `code`. */
void sql_violation_note(struct sql_slot *slot, const struct chassis_sql_query *query, int code,
                        struct sql_wait *wait);
/* As sql_report, but `err` gets what the author has written for the violated constraint. */
int sql_report_violation(struct sql_database *db, const char *statement, int code,
                         const struct chassis_error *why, struct chassis_error *err);

/* page.c: the table of the secret that signs page tokens. */
extern const struct chassis_sql_migration sql_page_migrations[];

/* arrays.c */
/* Refuses a list beside other values in IN (…), where the engines would compare it as one text. */
int sql_check_lists(const struct chassis_sql_query *query, struct chassis_error *why);
/* Turns the lists of a checked query into what the engine takes. `arena` has no limit. */
void sql_bind_lists(struct chassis_sql_query *query, bool postgres, struct chassis_arena *arena);
/* The items of an array of PostgreSQL, or of a JSON array of scalars, as texts. False if it is neither,
 * or has a NULL or an array in it, or if the arena is full. */
bool sql_split_array(struct chassis_view text, struct chassis_arena *arena,
                     struct chassis_sql_value **ret_items, size_t *ret_n);

/* message.c: sets the repeated field `name` to the rows. */
int sql_fill_list(const struct chassis_sql_result *result, struct chassis_arena *arena, void *to,
                  const char *name, struct chassis_error *why);

/* stalls.c: a step of the keeper */
void sql_stall_check(struct sql_database *db, struct sql_stall *stall);

/* result.c */
void sql_collector_init(struct sql_collector *k, struct chassis_arena *arena);
int sql_collector_execute(struct sql_collector *k, const struct sql_slot *slot,
                          const struct chassis_sql_query *query, struct sql_wait *wait,
                          struct chassis_error *why);
/* Frees the collector. `ret_result` is written if `rc` is 0, and may be NULL. */
int sql_collector_finish(struct sql_collector *k, int rc, struct chassis_sql_result *ret_result,
                         struct chassis_error *why);
bool sql_value_i64(const struct chassis_sql_value *value, int64_t *ret_number);

/* statement.c */
/* Whether this thread may use the database now. */
int sql_check_use(const struct chassis_sql *sql, struct chassis_error *err);
/* Refuses a query that points into `dead`. That fails a transaction, as any failed statement does. */
int sql_check_live(struct chassis_sql *sql, const struct chassis_sql_query *query,
                   struct dead_stack dead, struct chassis_error *err);
/* The same, and refuses a `message` that is none. */
int sql_check_message(struct chassis_sql *db, const void *message, struct chassis_error *err);
/* A statement as a transaction of its own, without span and log. `arena` NULL = drop the rows. */
int sql_run(struct sql_wait *wait, struct chassis_sql_query query, struct chassis_arena *arena,
            struct chassis_sql_result *ret_result, struct chassis_error *why);
int sql_has_table(struct sql_wait *wait, const char *name, bool *ret_has,
                  struct chassis_error *why);

/* group_commit.c: runs `own` and the writes that wait for the slot. After 0, `own` is answered or has
 * to run alone. Otherwise it has failed without an effect. */
int sql_commit_group(struct sql_slot *slot, struct sql_write *own);

/* transaction.c */
bool sql_in_transaction(const struct sql_database *db); /* on this thread */
/* Runs `begin`. A server ends the transaction if this process then stands still in it. */
int sql_begin(struct sql_slot *slot, const char *begin, struct sql_wait *wait,
              struct chassis_error *why);
/* Whether work that failed like this in its `attempt` (from 1) should run again. */
bool sql_may_retry(struct sql_wait *wait, int code, unsigned attempt);

/* database.c */
const char *sql_engine_of(const char *url); /* NULL: the scheme is unknown */
int sql_open(struct sql_database *db, struct chassis_error *err);
void sql_close(struct sql_database *db);
/* The `stop` of the start's waits. They have limits of their own, so it also asks for more time. */
bool sql_boot_stopped(struct sql_database *db);
/* Logs a column whose type changes values. */
void sql_warn_of_columns(struct sql_database *db);

/* migrate.c. `files` may be NULL. */
int sql_migrate(struct sql_database *db, const struct chassis_sql_migration *files,
                struct chassis_error *err);

/* keeper.c: the work between the calls */
int sql_keeper_start(struct sql_database *db, struct chassis_error *err);
void sql_keeper_stop(struct sql_database *db);
void sql_keeper_free(struct sql_database *db); /* after the brokers are closed */
bool sql_keeper_stopped(struct sql_database *db);
void sql_keeper_wake(struct sql_database *db);
/* After a commit with events. */
void sql_keeper_committed(struct sql_database *db);
int sql_keeper_check_event(const struct sql_database *db, const struct chassis_event *event,
                           struct chassis_error *err);
void sql_keeper_problems(struct sql_database *db, struct chassis_buf *ret_why);
/* Whether the service can have an outbox and an inbox. */
bool sql_keeper_has_events(const struct sql_database *db);

/* relay.c: the keeper calls these one at a time, but for the last two */
struct sql_relay *sql_relay_new(struct sql_database *db);
void sql_relay_free(struct sql_relay *relay);
enum sql_relay_state {
    SQL_RELAY_EMPTY,
    SQL_RELAY_MORE,       /* the next step has work at once */
    SQL_RELAY_PUBLISHING, /* the broker's answer wakes the keeper */
    SQL_RELAY_WAITING,    /* events wait: for another process, the database or their next attempt */
};
enum sql_relay_state sql_relay_step(struct sql_relay *relay);
/* Refuses an event that the broker can never take, and that would hold up its key for ever. */
int sql_relay_check_event(const struct sql_relay *relay, const struct chassis_event *event,
                          struct chassis_error *err);
void sql_relay_committed(struct sql_relay *relay);
void sql_relay_problems(struct sql_relay *relay, struct chassis_buf *ret_why);

/* events.c: CHASSIS_BUSY = there is more to remove. */
int sql_inbox_purge(struct sql_wait *wait, struct chassis_error *why);

#endif
