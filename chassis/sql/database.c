/* Opening a database: its engine, its pools, the first connection. */
#include <stdio.h>
#include <unistd.h>

#include "base/array.h"
#include "base/backoff.h"
#include "os/plugins.h"
#include "runtime/databases.h"
#include "sql/internal.h"

enum { BOOT_PAUSE_FIRST_MS = 50, BOOT_PAUSE_MAX_MS = 2000 };

const char *sql_engine_of(const char *url)
{
    static const struct {
        const char *scheme, *engine;
    } schemes[] = {
        {"sqlite:", "sqlite"}, {"postgres://", "postgres"}, {"postgresql://", "postgres"}};
    for (size_t i = 0; i < ARRAY_LEN(schemes); i++) {
        if (strncmp(url, schemes[i].scheme, strlen(schemes[i].scheme)) == 0) {
            return schemes[i].engine;
        }
    }
    return NULL;
}

static int load_engine(struct sql_database *db, struct chassis_error *err)
{
    const char *name = sql_engine_of(db->url); /* checked with the keys */
    char path[PATH_MAX];
    if (db->settings.engines != NULL) {
        snprintf(path, sizeof path, "%s/sql-%s.so", db->settings.engines, name);
    } else {
        runtime_plugin_path(chassis_arena_printf(&db->memory, "sql-%s.so", name), path);
    }
    void *engine;
    struct chassis_error why = {0};
    bool is_current = chassis_os_plugin_load(path, SQL_ENGINE_SYMBOL, &engine, &why) == 0;
    if (!is_current && chassis_os_plugin_load(path, SQL_ENGINE_SYMBOL_3, &engine,
                                              &(struct chassis_error){0}) != 0) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "load the engine: %s; install the package draft-sql-%s, put the "
            "file into ../lib/draft of the program, or set databases.%s.engines",
            why.text, name, db->name);
    }
    db->engine = engine;
    db->takes_whole_rows = is_current && db->engine->execute_whole != NULL;
    return 0;
}

/* Options as other programs take them, "?mode=rwc", are no part of the file's name. But releases up to
 * 0.5.0 made a file of the whole name, and its data must not be left behind. */
static void drop_sqlite_options(struct sql_database *db)
{
    const char *path = db->url + strlen("sqlite:"), *options = strrchr(path, '?');
    path += strncmp(path, "//", 2) == 0 ? 2 : 0;
    if (options == NULL || strchr(options, '=') == NULL) {
        return;
    }
    if (access(path, F_OK) == 0) {
        chassis_log_warn(db->log,
                         "the file of the database has the URL's options in its name: stop the "
                         "service, and rename it and its -wal file",
                         chassis_f_str("database", db->name));
        return;
    }
    if (strcmp(options, "?mode=rwc") != 0) {
        chassis_log_warn(db->log, "the options in the URL of SQLite are ignored",
                         chassis_f_str("database", db->name));
    }
    db->url = chassis_arena_strndup(&db->memory, db->url, (size_t)(options - db->url));
}

static int choose_url(struct sql_database *db, struct chassis_error *err)
{
    static const char memory[] = "sqlite::memory:";
    if (db->c->databases->test_url != NULL) {
        db->url = db->c->databases->test_url(db->name);
        db->in_memory = true;
        return 0;
    }
    db->url = db->c->in_memory ? memory : db->settings.url;
    if (db->url == NULL || db->url[0] == '\0') {
        const char *directory = db->c->settings.data_directory;
        struct chassis_disk *disk = chassis_disk_posix();
        int rc = disk->ops->mkdir(disk, directory);
        if (rc != 0) {
            return chassis_error_code(err, rc, "make the data directory '%s'", directory);
        }
        db->url = chassis_arena_printf(&db->memory, "sqlite://%s/%s.sqlite", directory, db->name);
    } else if (strcmp(sql_engine_of(db->url), "sqlite") == 0) {
        drop_sqlite_options(db);
    }
    db->in_memory = strcmp(db->url, memory) == 0 || strcmp(db->url, "sqlite://:memory:") == 0;
    return 0;
}

bool sql_boot_stopped(struct sql_database *db)
{
    notify_progress();
    pthread_mutex_lock(&db->c->mutex);
    bool asked = db->c->stop_asked;
    pthread_mutex_unlock(&db->c->mutex);
    return asked;
}

static int wait_for_database(struct sql_database *db, struct chassis_error *err)
{
    struct sql_wait wait = sql_wait_for(db, db->settings.wait_ms, sql_boot_stopped);
    struct chassis_error last = {0};
    for (unsigned attempt = 0;; attempt++) {
        struct sql_slot *slot = NULL;
        int rc = sql_take(db->writers, &wait, &slot, err);
        if (rc == 0) {
            sql_give(slot);
            return 0;
        }
        if (rc == CHASSIS_UNAVAILABLE) {
            if (strcmp(err->text, last.text) != 0) {
                chassis_log_warn(db->log, "waiting for the database",
                                 chassis_f_str("database", db->name), chassis_f_err(err));
            }
            last = *err;
            rc = sql_pause(&wait, backoff_ceiling(BOOT_PAUSE_FIRST_MS, BOOT_PAUSE_MAX_MS, attempt) *
                                      CHASSIS_NS_PER_MS);
        }
        if (rc == CHASSIS_DEADLINE_EXCEEDED) {
            *err = last.code != 0 ? last : *err;
            return chassis_error_wrap(err, "no connection within databases.%s.wait", db->name);
        }
        if (rc != 0) {
            return err->code = rc;
        }
    }
}

int sql_open(struct sql_database *db, struct chassis_error *err)
{
    int rc = choose_url(db, err);
    rc = rc == 0 ? load_engine(db, err) : rc;
    if (rc != 0) {
        return rc;
    }
    sql_health_init(db);
    /* Each connection to ":memory:" has a database of its own. In a test one thread runs at a time, so
     * it must not wait in the server for the locks of another connection. */
    sql_pool_init(&db->pool, db, db->in_memory ? 1 : (size_t)db->settings.connections);
    sql_pool_init(&db->sole_writer, db, 1);
    sql_pool_init(&db->locks, db, 1);
    db->writers = db->engine->remote || db->in_memory ? &db->pool : &db->sole_writer;
    rc = wait_for_database(db, err);
    if (rc == 0) {
        sql_observe(db, 0);
        chassis_error_clear(err);
    }
    return rc;
}

void sql_warn_of_columns(struct sql_database *db)
{
    struct sql_wait wait = sql_wait_for(db, db->settings.timeout_ms, sql_boot_stopped);
    struct chassis_sql_result found = {0};
    struct chassis_error why = {0};
    struct chassis_arena arena;
    struct sql_collector k;
    struct sql_slot *slot = NULL;
    if (sql_take(db->writers, &wait, &slot, &why) != 0) {
        return; /* it is only advice */
    }
    chassis_arena_init(&arena, NULL, 0, 0);
    sql_collector_init(&k, &arena);
    int rc = sql_script(slot, db->engine->find_doubtful_column, &wait, &k.whole.rows, &why);
    sql_give(slot);
    if (sql_collector_finish(&k, rc, &found, &why) == 0 && found.n_rows != 0) {
        chassis_log_warn(db->log, "the type of a column changes its values",
                         chassis_f_str("database", db->name),
                         chassis_f_view("column", found.cells[0].view),
                         chassis_f_view("advice", found.cells[1].view));
    }
    chassis_arena_fini(&arena);
}

void sql_close(struct sql_database *db)
{
    db->open = false;
    sql_keeper_free(db);
    if (db->writers != NULL) {
        sql_pool_fini(&db->locks);
        sql_pool_fini(&db->pool);
        sql_pool_fini(&db->sole_writer);
        db->writers = NULL;
    }
}
