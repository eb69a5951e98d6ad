/* The databases of a service: their keys, and their part in the boot. */
#include "runtime/databases.h"
#include "sql/advertise.h"
#include "sql/internal.h"
#include "sql/migration_files.h"

enum { NAME_MAX_LEN = 40, DAY_MS = 24 * 60 * 60 * 1000 };

/* Defined by CMake's chassis_service(… MIGRATIONS dir). */
extern const struct chassis_sql_migration chassis_service_migrations[] __attribute__((weak));

struct databases {
    struct runtime_databases stages;
    struct sql_database *first;
};

#define KEY(member, type_, name_)                                                                  \
    .name = (name_), .type = CHASSIS_CONFIG_##type_, .offset = offsetof(struct sql_settings, member)

static const struct chassis_config_key keys[] = {
    {KEY(url, STRING, "url"), .flags = CHASSIS_CONFIG_SECRET,
     .help = "postgres://user@host/database or sqlite:FILE; unset = a file of SQLite in the data "
             "directory."},
    {KEY(password_secret, STRING, "password_secret"),
     .help = "The secret that is the password; it is read for each new connection."},
    {KEY(connections, INT, "connections"), .initial = "8", .min = 1, .max = 1024,
     .help = "Most connections for statements; one more holds locks."},
    {KEY(timeout_ms, DURATION, "timeout"), .initial = "30s", .min = 1, .max = DAY_MS,
     .help = "Longest time of a statement, with the wait for a connection."},
    {KEY(idle_timeout_ms, DURATION, "idle_timeout"), .initial = "30s", .max = DAY_MS,
     .help = "PostgreSQL ends a transaction that sends nothing for so long, but not before the "
             "deadline of its call; 0 = as the server says."},
    {KEY(wait_ms, DURATION, "wait"), .initial = "5m", .min = 1, .max = DAY_MS,
     .help = "How long the start waits for the database."},
    {KEY(migrate, ENUM, "migrate"), .initial = "run",
     .choices = (const char *const[]){"run", "check", "off", NULL},
     .help = "At the start: run new migrations, refuse to start if there are any, or ignore them."},
    {KEY(migrate_timeout_ms, DURATION, "migrate_timeout"), .initial = "1h", .min = 1, .max = DAY_MS,
     .help = "Longest time of a migration, and of the wait for those of another process."},
    {KEY(migrate_lock_timeout_ms, DURATION, "migrate_lock_timeout"), .initial = "2s", .max = DAY_MS,
     .help = "How long a migration waits for a lock of PostgreSQL before it steps back and tries "
             "again; 0 = no limit."},
    {KEY(outbox_keep_ms, DURATION, "outbox_keep"), .initial = "15m", .max = DAY_MS,
     .help = "How long an outbox in SQLite keeps sent events, which a restore sends again; 0 = not "
             "at all."},
    {KEY(engines, STRING, "engines"),
     .help =
         "Where sql-sqlite.so and sql-postgres.so are; unset = lib/draft beside the program, or "
         "where it was built."},
    {0},
};

static struct databases *of(struct chassis *c)
{
    return chassis_container_of(c->databases, struct databases, stages);
}

static struct sql_database *find(struct chassis *c, struct chassis_view name)
{
    struct sql_database *db = c->databases != NULL ? of(c)->first : NULL;
    while (db != NULL && !chassis_view_eq(name, chassis_view_str(db->name))) {
        db = db->next;
    }
    return db;
}

static int check_all(struct chassis *c, struct chassis_buf *problems)
{
    int rc = 0;
    for (struct sql_database *db = of(c)->first; db != NULL; db = db->next) {
        const char *url = db->settings.url;
        if (url != NULL && url[0] != '\0' && sql_engine_of(url) == NULL) {
            chassis_buf_printf(
                problems, "databases.%s.url: must begin with sqlite: or postgres://\n", db->name);
            rc = CHASSIS_CONFIG;
        }
    }
    return rc;
}

static void close_all(struct chassis *c)
{
    for (struct sql_database *db = of(c)->first; db != NULL; db = db->next) {
        sql_close(db);
    }
}

static int open_all(struct chassis *c, struct chassis_error *err)
{
    const struct chassis_sql_migration *files = c->databases->migrations;
    if (files == NULL && c->databases->migrate_only) {
        chassis_log_warn(c->log, "this program has no migrations of its own: build them in with "
                                 "MIGRATIONS of CMake, or with embed-migrations.sh");
    }
    for (const struct chassis_sql_migration *f = files; f != NULL && f->path != NULL; f++) {
        struct chassis_view name = sql_migration_database(f->path);
        if (find(c, name) == NULL) {
            return chassis_error_set(
                err, CHASSIS_CONFIG,
                "migration '%s' is for the database '%.*s', which the service "
                "does not have: move it into a folder named after its database",
                f->path, CHASSIS_VIEW_ARG(name));
        }
    }
    for (struct sql_database *db = of(c)->first; db != NULL; db = db->next) {
        if (c->databases->migrate_only && db->settings.migrate == SQL_MIGRATE_CHECK) {
            db->settings.migrate = SQL_MIGRATE_RUN;
        }
        if (c->in_memory) {
            db->settings.migrate = SQL_MIGRATE_RUN;
        }
        if (sql_open(db, err) != 0 || sql_migrate(db, files, err) != 0) {
            close_all(c);
            return chassis_error_wrap(err, "%s", db->name);
        }
        sql_warn_of_columns(db);
        sql_health_note_file(db);
        db->open = true;
        sql_advertise_file(db);
    }
    return 0;
}

static void stop_all(struct chassis *c)
{
    for (struct sql_database *db = of(c)->first; db != NULL; db = db->next) {
        sql_keeper_stop(db);
    }
}

static int start_all(struct chassis *c, struct chassis_error *err)
{
    for (struct sql_database *db = of(c)->first; db != NULL; db = db->next) {
        if (sql_keeper_start(db, err) != 0) {
            stop_all(c);
            return chassis_error_wrap(err, "%s", db->name);
        }
    }
    return 0;
}

static void free_all(struct chassis *c)
{
    for (struct sql_database *db = of(c)->first, *next; db != NULL; db = next) {
        next = db->next;
        chassis_arena_fini(&db->memory);
        free(db);
    }
    free(of(c));
}

static struct databases *add_stages(struct chassis *c)
{
    if (c->databases == NULL) {
        struct databases *all = chassis_base_zalloc(sizeof *all);
        all->stages = (struct runtime_databases){.check = check_all,
                                                 .open = open_all,
                                                 .close = close_all,
                                                 .start = start_all,
                                                 .stop = stop_all,
                                                 .free = free_all};
        all->stages.migrations = chassis_service_migrations;
        c->databases = &all->stages;
    }
    return of(c);
}

void chassis_with_migrations(struct chassis *c, const struct chassis_sql_migration *files)
{
    add_stages(c);
    c->databases->migrations = files;
}

static void add_keys(struct sql_database *db)
{
    struct chassis_config_key *own = chassis_arena_alloc(&db->memory, sizeof keys);
    memcpy(own, keys, sizeof keys);
    for (size_t i = 0; keys[i].name != NULL; i++) {
        own[i].name = chassis_arena_printf(&db->memory, "databases.%s.%s", db->name, keys[i].name);
    }
    chassis_with_config(db->c, own, &db->settings);
}

struct chassis_sql *chassis_database(struct chassis *c, const char *name)
{
    struct sql_database *db = find(c, chassis_view_str(name));
    if (db != NULL || c->config != NULL) {
        return db != NULL ? &db->handle : NULL;
    }
    size_t len = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_");
    if (len == 0 || len > NAME_MAX_LEN || name[len] != '\0') {
        CHASSIS_PANIC("chassis_database: '%s' must be 1 to %d lower-case letters, digits and '_'",
                      name, NAME_MAX_LEN);
    }
    struct sql_database **last = &add_stages(c)->first;
    while (*last != NULL) {
        last = &(*last)->next;
    }
    db = *last = chassis_base_zalloc(sizeof *db);
    db->handle.db = db;
    db->c = c;
    db->log = chassis_log_module("sql");
    chassis_arena_init(&db->memory, NULL, 0, 0);
    db->name = chassis_arena_strdup(&db->memory, name);
    add_keys(db);
    chassis_with_check(c, chassis_arena_printf(&db->memory, "database_%s", name), sql_check, db);
    return &db->handle;
}
