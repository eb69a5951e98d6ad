#include "servers.h"

#include <fnmatch.h>
#include <regex.h>

#include "base/view.h"
#include "internal.h"
#include "restored.h"

#define URL(schemes)   "\\b(" schemes ")(\\+\\w+)?://"
#define HOST(prefixes) "(\\b|_)(" prefixes ")[-_]?(host|addr|server)\\w*=."
/* A setting that may choose among the databases of a server, such as PGUSER or DB_NAME. */
#define CHOICE "^[^=]*(pg|postg|sql|maria|mongo|db|database|schema)[^=]*="

enum server { POSTGRESQL, MYSQL, MONGODB, REDIS, EXTERNAL, SERVERS };

static const struct {
    const char *name, *pattern;
} servers[SERVERS] = {
    {"PostgreSQL", URL("postgres|postgresql|postgis") "|" HOST("pg|postgres|postgresql")},
    {"MySQL", URL("mysql2?|mariadb") "|" HOST("mysql|mariadb") "|mysql:host=|@tcp\\("},
    {"MongoDB", URL("mongodb") "|" HOST("mongo|mongodb")},
    {"Redis", URL("rediss?|valkeys?") "|" HOST("redis|valkey")},
    {"external",
     URL("mssql|sqlserver|oracle|clickhouse|cockroachdb|cassandra|neo4j|libsql") "|" HOST(
         "db|database") "|jdbc:oracle:|\\bdbname=|; *database="},
};

static bool contains(const char *text, const char *pattern)
{
    regex_t compiled;
    if (regcomp(&compiled, pattern, REG_EXTENDED | REG_ICASE | REG_NEWLINE | REG_NOSUB) != 0) {
        return false;
    }
    bool found = regexec(&compiled, text, 0, NULL, 0) == 0;
    regfree(&compiled);
    return found;
}

const struct deploy_key *app_read_keys(struct dctl *d, const deploy_deployment *p)
{
    static const struct deploy_key none;
    const struct deploy_key *keys = &none;
    (void)deploy_keys_read(d, p->config, p->service, &keys, &(struct chassis_error){0});
    return keys;
}

/* Returns its keys, variables and secrets as NAME=VALUE, each between two line ends. */
static const char *read_settings(struct dctl *d, const deploy_instance *instance)
{
    const deploy_deployment *p = instance->deployment;
    struct chassis_buf lines = {0};
    bool names_file = false;
    chassis_buf_append_str(&lines, "\n");
    for (const struct deploy_key *key = app_read_keys(d, p); key->variable != NULL; key++) {
        chassis_buf_printf(&lines, "%s=%s\n", key->variable, key->value);
        names_file = names_file || fnmatch("sqlite:*", key->value, 0) == 0;
    }
    for (size_t i = 0; p->program != NULL && i < p->program->n_environment; i++) {
        chassis_buf_printf(&lines, "%s\n", p->program->environment[i]);
    }
    const char *const *files = app_secret_files(d, p);
    for (size_t i = 0; i < p->n_secrets; i++) {
        const char *value = host_read(d, files[i], NULL);
        chassis_buf_printf(&lines, "%s=%s\n", p->secrets[i], value != NULL ? value : "");
    }
    const char *settings = (const char *)chassis_arena_take(&d->arena, &lines).data;
    if (instance->database && !instance->sqlite && !names_file &&
        !contains(settings, servers[POSTGRESQL].pattern)) {
        /* That is the chassis's only other engine. An unknown address equals no other service's. */
        return DEPLOY_TEXT(d, "%spostgres://%s\n", settings, p->service);
    }
    return settings;
}

/* Whether `others` has each of the settings that lead to a database of this server. */
static bool is_within(struct dctl *d, const char *settings, const char *others, enum server s)
{
    const char *pattern = DEPLOY_TEXT(d, CHOICE "|%s", servers[s].pattern);
    for (char *rest = DEPLOY_TEXT(d, "%s", settings); rest != NULL;) {
        const char *line = DEPLOY_TEXT(d, "\n%s\n", strsep(&rest, "\n"));
        if (strstr(others, line) == NULL && contains(line, pattern)) {
            return false;
        }
    }
    return true;
}

/* Of several servers, it is unknown which one a dump saves. A Redis beside another is taken for
 * a cache or a queue. */
static bool is_main_server(const char *settings, enum server s)
{
    for (enum server other = 0; other < SERVERS; other++) {
        if (other != s && other != REDIS && contains(settings, servers[other].pattern)) {
            return false;
        }
    }
    return true;
}

/* If that dump fails, the archive has a gap for it. */
static bool is_dumped_by_neighbour(struct dctl *d, const char *own, const char *settings,
                                   enum server s)
{
    for (const char *const *service = app_services(d); *service != NULL; service++) {
        const deploy_instance *other = app_good_instance(d, *service);
        if (other == NULL || other->deployment->dump == NULL || strcmp(*service, own) == 0) {
            continue;
        }
        const char *others = read_settings(d, other);
        if (is_main_server(others, s) && is_within(d, settings, others, s) &&
            is_within(d, others, settings, s)) {
            return true;
        }
    }
    return false;
}

struct host_words app_find_servers_without_dump(struct dctl *d, const deploy_instance *instance)
{
    const deploy_deployment *p = instance->deployment;
    const char *settings = read_settings(d, instance);
    struct host_words names = {0};
    for (enum server s = 0; p->dump == NULL && s < SERVERS; s++) {
        if (contains(settings, servers[s].pattern) &&
            !is_dumped_by_neighbour(d, p->service, settings, s)) {
            host_words_add(d, &names, servers[s].name);
        }
    }
    return names;
}
