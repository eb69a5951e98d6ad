/* Tests on PostgreSQL: a new schema for each database and run. An extension exists only once in a
 * database of the server, so migrations that create one get a new database, if the role may make it.
 *
 * The engine is a shared library, which the wrappers do not reach. So a statement takes no virtual time,
 * and no other thread runs while the server works on it.
 */
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/view.h"
#include "os/plugins.h"
#include "runtime/databases.h"
#include "runtime/internal.h"
#include "sql/engine.h"
#include "sql/migration_files.h"
#include "sql/scan.h"
#include "testing/kit/kit.h"

#define VARIABLE "CHASSIS_TEST_POSTGRES"

enum { POLL_MS = 100, POLLS_MAX = 180 };

static char prefix[24]; /* of the schemas; also the application_name of their connections */
static bool made;

struct timeout {
    struct sql_limit limit;
    unsigned polls;
};

bool postgres_is_wanted(void)
{
    const char *url = getenv(VARIABLE);
    return url != NULL && url[0] != '\0';
}

void postgres_begin_run(void)
{
    uint64_t random = 0;
    if (postgres_is_wanted()) {
        chassis_base_random_bytes(&random, sizeof random);
        snprintf(prefix, sizeof prefix, "test_%012" PRIx64, random >> 16);
    }
}

static int check_timeout(struct sql_limit *limit)
{
    return ++((struct timeout *)limit)->polls > POLLS_MAX ? CHASSIS_DEADLINE_EXCEEDED : POLL_MS;
}

/* The last value of a result. */
struct answer {
    struct sql_rows rows;
    char text[160]; /* "" = there is none */
};

static int skip_column(struct sql_rows *rows, const char *name)
{
    return 0;
}

static int keep_text(struct sql_rows *rows, struct chassis_sql_value value)
{
    struct answer *answer = (struct answer *)rows;
    snprintf(answer->text, sizeof answer->text, "%.*s", CHASSIS_VIEW_ARG(value.view));
    return 0;
}

static int run_script(const char *text, struct answer *ret_answer, struct chassis_error *err)
{
    const struct sql_address address = {.url = getenv(VARIABLE), .service = kit.name};
    struct timeout timeout = {{check_timeout, true}, 0};
    struct sql_connection *connection;
    char path[PATH_MAX];
    size_t offset;
    void *found;
    *ret_answer = (struct answer){.rows = {.column = skip_column, .cell = keep_text}};
    if (strncmp(address.url, "postgres://", 11) != 0 &&
        strncmp(address.url, "postgresql://", 13) != 0) {
        return chassis_error_set(err, CHASSIS_CONFIG, "it must begin with postgres://");
    }
    runtime_plugin_path("sql-postgres.so", path);
    if (chassis_os_plugin_load(path, SQL_ENGINE_SYMBOL_3, &found, err) != 0) {
        return chassis_error_wrap(err, "install the package draft-sql-postgres");
    }
    const struct sql_engine *engine = found;
    int rc = engine->open(&address, &connection, err);
    if (rc != 0) {
        return rc;
    }
    if ((rc = engine->connect(connection, &timeout.limit, err)) == 0) {
        rc = engine->script(connection, text, &timeout.limit, &ret_answer->rows, &offset, err);
    }
    engine->close(connection);
    return rc;
}

/* The extensions that the migrations create, each in quotes and after a comma. */
static const char *extensions_of(const char *database)
{
    struct chassis_error err = {0};
    struct sql_steps steps = {0};
    const char *names = "";
    /* The start of the service reports a wrong migration. */
    (void)sql_migration_steps(kit.c->databases->migrations, database, "postgres", &kit.arena,
                              &steps, &err);
    for (size_t i = 0; i < steps.n; i++) {
        const char *p = steps.items[i].text;
        for (struct chassis_view word; (word = sql_next_token(&p)).len != 0;) {
            if (!chassis_view_is_nocase(word, "CREATE") ||
                !chassis_view_is_nocase(sql_next_token(&p), "EXTENSION")) {
                continue;
            }
            do {
                word = sql_next_token(&p);
            } while (chassis_view_is_nocase(word, "IF") || chassis_view_is_nocase(word, "NOT") ||
                     chassis_view_is_nocase(word, "EXISTS"));
            names = chassis_test_format(&kit, "%s, lower(btrim($n$%.*s$n$, '\"'))", names,
                                        CHASSIS_VIEW_ARG(word));
        }
    }
    return names;
}

static bool gets_own_database(const char *database)
{
    const char *extensions = extensions_of(database);
    if (extensions[0] == '\0') {
        return false;
    }
    struct chassis_error err = {0};
    struct answer answer;
    const char *may_create = chassis_test_format(
        &kit,
        "SELECT rolname FROM pg_roles WHERE rolname = current_user AND (rolsuper OR rolcreatedb"
        " AND NOT EXISTS (SELECT FROM pg_available_extension_versions"
        " WHERE installed AND superuser AND NOT trusted AND name IN (''%s)))",
        extensions);
    if (run_script(may_create, &answer, &err) == 0 && answer.text[0] == '\0') {
        chassis_log_warn(
            kit.c->log,
            "the role of " VARIABLE " may not create a database with the "
            "extensions of the migrations, so they run in a schema and may not find them");
    }
    return answer.text[0] != '\0';
}

/* The search path has nothing else, so a test cannot reach the tables of `public` by mistake. */
const char *postgres_url_for(const char *database)
{
    struct chassis_error err = {0};
    struct answer answer;
    const char *url = getenv(VARIABLE),
               *schema = chassis_test_format(&kit, "%s_%s", prefix, database);
    bool own = gets_own_database(database);
    const char *kind = own ? "database" : "schema";
    if (run_script(chassis_test_format(&kit, "CREATE %s %s", kind, schema), &answer, &err) != 0) {
        kit_fail(VARIABLE ": cannot make a %s: %s", kind, err.text);
    }
    if (own) {
        url = chassis_test_format(&kit, "%s%cdbname=%s", url, strchr(url, '?') != NULL ? '&' : '?',
                                  schema);
        schema = "public";
    }
    made = true;
    return chassis_test_format(&kit,
                               "%s%capplication_name=%s&options=-csearch_path%%3D%s"
                               "%%20-csynchronous_commit%%3Doff",
                               url, strchr(url, '?') != NULL ? '&' : '?', prefix, schema);
}

const char *postgres_schemas(void)
{
    return made ? prefix : NULL;
}

void postgres_drop_schemas(void)
{
    struct chassis_error err = {0};
    struct chassis_buf text = {0};
    chassis_buf_printf(
        &text,
        "DO $$DECLARE name text; BEGIN"
        " FOR name IN SELECT nspname FROM pg_namespace WHERE starts_with(nspname, '%s_')"
        " LOOP EXECUTE format('DROP SCHEMA %%I CASCADE', name); END LOOP; END$$;"
        " SELECT format('DROP DATABASE %%I WITH (FORCE)', datname) FROM pg_database"
        " WHERE starts_with(datname, '%s_')",
        prefix, prefix);
    struct answer drop, none;
    while (run_script((const char *)text.data, &drop, &err) == 0 && drop.text[0] != '\0' &&
           run_script(drop.text, &none, &err) == 0) {
    }
    if (err.code != 0) {
        fprintf(stderr, "  the schemas or databases %s_* may be left: %s\n", prefix, err.text);
    }
    chassis_buf_fini(&text);
}
