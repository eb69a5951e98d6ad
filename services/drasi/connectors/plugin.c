#include "drasi/connectors/plugin.h"

#include <stdio.h>
#include <unistd.h>

#include "drasi/connectors/secret_hosts.h"
#include "os/plugins.h"

/* libpq cannot be told to ignore them all. Those that each connection overrides stay, as a secret
 * store may read them, and so does the documented one. A name with '_' may be a store's, too: of
 * those libpq has only PGCONNECT_TIMEOUT, which has no effect on PQconnectStart. */
static bool is_for_libpq(struct chassis_view name)
{
    return name.len > 2 && chassis_view_starts_with(name, chassis_view_str("PG")) &&
           memchr(name.data, '_', name.len) == NULL &&
           drs_word_index(name, "PGSSLROOTCERT PGHOST PGPORT PGDATABASE PGUSER PGPASSWORD", " ",
                          strncmp) < 0;
}

void drs_postgres_clear_environment(void)
{
    size_t n = 0;
    for (size_t i = 0; environ[i] != NULL; i++) {
        if (!is_for_libpq(chassis_view(environ[i], strcspn(environ[i], "=")))) {
            environ[n++] = environ[i];
        }
    }
    environ[n] = NULL;
}

/* Libraries and servers quote these properties: hosts one by one, names up to 63 bytes. */
static void hide_secret(struct drs_connector *c, const char *property, char *text)
{
    static const char separators[] = ", \t\r\n";
    struct chassis_buf secret = {0};
    struct chassis_error ignored = {0};
    if (drs_value_get(c->properties, property).type != DRS_MAP ||
        drs_property_secret(c, property, &secret, &ignored) != 0) {
        return;
    }
    for (size_t at = 0; at < secret.len;) {
        const char *part = (const char *)secret.data + at;
        size_t len = strcspn(part, separators), shown = at < 63 && at + len > 63 ? 63 - at : len;
        for (char *p = text; shown != 0 && *p != '\0'; p++) {
            size_t same = 0;
            while (same < len && p[same] == part[same]) {
                same++;
            }
            memset(p, '*', same >= shown ? same : 0);
        }
        at += len + 1;
    }
    chassis_secret_wipe(&secret);
}

int drs_plugin_check_secrets(struct drs_connector *c, const char *host, unsigned port,
                             struct chassis_error *err)
{
    static const char *const names[] = {"host", "database", "user", "password"};
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < sizeof names / sizeof names[0]; i++) {
        struct drs_value secret = drs_value_get(c->properties, names[i]);
        if (secret.type == DRS_MAP) {
            rc = drs_secret_hosts_check(
                c->options->secret_hosts, (const char *)drs_value_get(secret, "name").text.data,
                (const char *)drs_value_get(secret, "key").text.data, host, port, err);
        }
    }
    return rc;
}

int drs_plugin_attempt(struct drs_connector *c, const char *name, struct chassis_error *err)
{
    char directory[PATH_MAX], path[PATH_MAX + 32];
    int rc = chassis_os_plugin_directory(c->options->plugins_directory, "drasi.plugins.directory",
                                         directory, err);
    if (rc != 0) {
        return rc;
    }
    snprintf(path, sizeof path, "%s/drasi-%s.so", directory, name);
    void *symbol = NULL;
    struct chassis_error why = {0};
    if (chassis_os_plugin_load(path, "drs_plugin", &symbol, &why) == CHASSIS_NOT_FOUND) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                 "%s: install the plugin, or set drasi.plugins.directory",
                                 why.text);
    }
    const struct drs_plugin *plugin = symbol;
    if (plugin == NULL || plugin->version != DRS_PLUGIN_VERSION) {
        return chassis_error_set(err, CHASSIS_BAD_VERSION,
                                 "'%s' belongs to another version of Drasi", path);
    }
    rc = (c->spec.role == DRS_KIND_SOURCE ? plugin->source : plugin->reaction)(c, err);
    if (rc != CHASSIS_PERMISSION_DENIED) { /* gaps in that known text would spell a bound secret */
        hide_secret(c, "host", err->text);
        hide_secret(c, "database", err->text);
        hide_secret(c, "user", err->text);
    }
    return rc;
}
