/* Runs the validators, and keeps the mistakes that a start has tolerated. */
#include "runtime/validate.h"

#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include <chassis/plugin/secret_store.h>

#include "base/array.h"
#include "net/bind.h"
#include "http/lines/lines.h"
#include "runtime/internal.h"

void chassis_runtime_with_validator(struct chassis *c, struct chassis_validator validator)
{
    struct runtime_validation *v = &c->validation;
    CHASSIS_ASSERT(v->n_validators < ARRAY_LEN(v->validators));
    v->validators[v->n_validators++] = validator;
}

void chassis_runtime_with_optional(struct chassis *c, const struct config_optional *sections,
                                   bool (*applies)(void))
{
    c->validation.optional = sections;
    c->validation.optional_applies = applies;
}

/* ---- for validators ---- */

static bool is_any_address(const char *host)
{
    return host[strspn(host, "0.:[]")] == '\0';
}

int chassis_runtime_claim_port(struct chassis *c, const char *key, const char *host, int64_t port,
                               struct chassis_error *err)
{
    struct runtime_validation *v = &c->validation;
    if (port > UINT16_MAX) {
        return chassis_error_set(err, CHASSIS_CONFIG, "%s: it would be %d: set it to a port", key,
                                 (int)port);
    }
    for (unsigned i = 0; port != 0 && i < v->n_ports; i++) {
        const struct runtime_port *other = &v->ports[i];
        if (other->port == port && (strcmp(other->host, host) == 0 || is_any_address(other->host) ||
                                    is_any_address(host))) {
            return chassis_error_set(err, CHASSIS_CONFIG, "%s: %d is also %s", key, (int)port,
                                     other->key);
        }
    }
    CHASSIS_ASSERT(v->n_ports < ARRAY_LEN(v->ports));
    v->ports[v->n_ports++] = (struct runtime_port){key, host, port};
    return 0;
}

int chassis_runtime_validate_host(const char *key, const char *host, bool beyond_loopback,
                                  struct chassis_error *err)
{
    char address[HOST_PORT_SIZE];
    struct net_sockets sockets;
    host_port_join(host, 0, address, sizeof address);
    if (net_bind(address, beyond_loopback, &sockets, err) != 0) {
        return chassis_error_wrap(err, "%s", key);
    }
    for (unsigned i = 0; i < sockets.n; i++) {
        close(sockets.fds[i]);
    }
    return 0;
}

static int access_directory(const char *path, int mode)
{
    struct stat info;
    if (stat(path, &info) == 0 && !S_ISDIR(info.st_mode)) {
        return -ENOTDIR;
    }
    return access(path, mode) == 0 ? 0 : -errno;
}

/* The data directory may be missing, because the start makes it. */
static int access_parent(const struct chassis *c, const char *path, int mode)
{
    char copy[PATH_MAX];
    snprintf(copy, sizeof copy, "%s", path);
    const char *parent = dirname(copy);
    return strcmp(parent, c->settings.data_directory) != 0 ? access_directory(parent, mode) : 0;
}

/* The parent need not be writable, because systemd makes a unit's StateDirectory. The start makes
 * the parents of a relative path. */
int chassis_runtime_validate_directory(struct chassis *c, const char *key, const char *path,
                                       struct chassis_error *err)
{
    int rc = path != NULL && path[0] != '\0' ? access_directory(path, W_OK | X_OK) : 0;
    if (rc == -ENOENT) {
        rc = path[0] == '/' ? access_parent(c, path, X_OK) : 0;
    }
    return rc != 0 ? chassis_error_code(err, rc, "%s: '%s'", key, path) : 0;
}

int chassis_runtime_validate_file(struct chassis *c, const char *key, const char *path,
                                  struct chassis_error *err)
{
    if (path == NULL || path[0] == '\0' || access(path, W_OK) == 0) {
        return 0;
    }
    int rc = errno == ENOENT ? access_parent(c, path, W_OK | X_OK) : -errno;
    return rc != 0 ? chassis_error_code(err, rc, "%s: '%s'", key, path) : 0;
}

int chassis_runtime_validate_secret_file(struct chassis *c, const char *key, const char *path,
                                         bool create, struct chassis_error *err)
{
    struct chassis_buf secret = {0};
    int rc = chassis_auth_secret_open(path, false, &secret, err);
    chassis_secret_wipe(&secret);
    if (rc == -ENOENT && create) {
        chassis_error_clear(err);
        return chassis_runtime_validate_file(c, key, path, err);
    }
    return rc != 0 ? chassis_error_wrap(err, "%s", key) : 0;
}

bool chassis_runtime_may_lack_secrets(const struct chassis *c)
{
    const struct chassis_config_pairs *urls = &c->settings.secret_urls;
    for (size_t i = 0; c->validation.only_checks && i < urls->n; i++) {
        if (strncmp(urls->items[i].value, "file:", strlen("file:")) != 0) {
            return true;
        }
    }
    return false;
}

/* ---- running them ---- */

void runtime_validate_all(struct chassis *c, struct chassis_buf *problems)
{
    for (unsigned i = 0; i < c->validation.n_validators; i++) {
        const struct chassis_validator *validator = &c->validation.validators[i];
        struct chassis_error err = {0};
        if (validator->validate(c, validator->data, &err) != 0) {
            chassis_buf_printf(problems, "%s\n", chassis_error_text(&err));
        }
    }
    unstage_secrets(c);
}

/* NULL if a mistake in that key or section stops the start. */
static const struct config_optional *find_optional(const struct chassis *c, const char *name)
{
    return c->validation.tolerates && name != NULL ? config_find_optional(c->config, name) : NULL;
}

/* Appends lines to the text of the check. Reports split the causes of all checks at "; ". */
static void record_mistakes(struct chassis *c, struct chassis_view lines)
{
    struct chassis_buf *text = &c->validation.tolerated, shown = {0};
    chassis_config_redact(lines, &shown);
    for (size_t i = 0; i < shown.len; i++) {
        if (text->len != 0 && (i == 0 || shown.data[i - 1] == '\n')) {
            chassis_buf_append_str(text, " | ");
        }
        if (shown.data[i] != '\n') {
            chassis_buf_append_byte(text, shown.data[i] == ';' ? ',' : shown.data[i]);
        }
    }
    chassis_buf_fini(&shown);
}

int runtime_tolerate_mistakes(struct chassis *c, struct chassis_buf *problems)
{
    struct runtime_validation *v = &c->validation;
    v->tolerates = v->optional != NULL && v->optional_applies();
    if (!v->tolerates) {
        return problems->len != 0 ? CHASSIS_CONFIG : 0;
    }
    if (problems->len != 0) {
        record_mistakes(c, chassis_buf_view(problems));
        chassis_buf_clear(problems);
    }
    if (chassis_settings_check(&c->settings, problems) == 0) {
        return 0;
    }
    for (char *rest = (char *)problems->data, *line; (line = strsep(&rest, "\n")) != NULL;) {
        char key[128];
        snprintf(key, sizeof key, "%.*s", (int)strcspn(line, ":"), line);
        const struct config_optional *section = find_optional(c, key);
        if (section != NULL) {
            record_mistakes(c, chassis_view_str(line));
            config_switch_off(c->config, section, c->structs);
        }
    }
    chassis_buf_clear(problems);
    return 0;
}

static enum chassis_check_state check_settings(void *tolerated, struct chassis_buf *ret_why)
{
    chassis_buf_append_str(ret_why, "ignored until corrected: ");
    chassis_buf_append_view(ret_why, chassis_buf_view(tolerated));
    return CHASSIS_CHECK_DEGRADED;
}

static int run_at_start(struct chassis *c, const struct chassis_validator *validator,
                        struct chassis_error *err)
{
    const struct config_optional *section = find_optional(c, validator->section);
    if (validator->dry_run && section == NULL) {
        return 0;
    }
    int rc = validator->validate(c, validator->data, err);
    if (rc == 0 || section == NULL) {
        return rc;
    }
    record_mistakes(c, chassis_view_str(chassis_error_text(err)));
    config_switch_off(c->config, section, c->structs);
    chassis_error_clear(err);
    return 0;
}

int stage_settings(struct chassis *c, struct chassis_error *err)
{
    struct runtime_validation *v = &c->validation;
    int rc = 0;
    rpc_lines = c->settings.client_lines ? http_lines_prepare() : NULL;
    for (unsigned i = 0; rc == 0 && i < v->n_validators; i++) {
        rc = run_at_start(c, &v->validators[i], err);
    }
    unstage_secrets(c);
    if (rc == 0 && v->tolerated.len != 0) {
        chassis_log_error(c->log, "starting without the parts whose settings are wrong",
                          chassis_f_view("mistakes", chassis_buf_view(&v->tolerated)));
        chassis_with_check(c, "settings", check_settings, &v->tolerated);
    }
    return rc;
}
