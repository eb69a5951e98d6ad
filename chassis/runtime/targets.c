#include "runtime/targets.h"

#include <ctype.h>
#include <errno.h>
#include <unistd.h>

#include "base/array.h"
#include "base/spelling.h"
#include "config/entry.h"
#include "config/yaml.h"
#include "rpc/client/declared.h"
#include "runtime/internal.h"

/* clang-format off */
#define KEYS(KEY) \
    KEY(address, PAIRS, "service.targets.*.address", NULL, "Where a target of chassis_client is: host:port, several by commas, or unix:PATH; default: its name is looked up in the registry.") \
    KEY(tls, PAIRS, "service.targets.*.tls", NULL, "on (default): TLS with the target's own files; off: plain text; platform: as for a target without keys.") \
    KEY(ca, PAIRS, "service.targets.*.ca", NULL, "PEM file of the authorities that the target is checked against; default: the system's.") \
    KEY(certificate, PAIRS, "service.targets.*.certificate", NULL, "PEM file of the certificate that the target is shown; default: none.") \
    KEY(key, PAIRS, "service.targets.*.key", NULL, "PEM file of its private key, mode 0600.") \
    KEY(server_name, PAIRS, "service.targets.*.server_name", NULL, "Name to expect in the target's certificate; default: its host.") \
    KEY(token, PAIRS, "service.targets.*.token", NULL, "none (default), or platform: the target gets the token of this process.") \
    KEY(token_file, PAIRS, "service.targets.*.token_file", NULL, "File with a bearer token for the target. Read again when it changes.") \
    KEY(token_secret, PAIRS, "service.targets.*.token_secret", NULL, "Name of a secret with a bearer token for the target. Read once.")
/* clang-format on */
CONFIG_KEYS(config, KEYS);

#define ADDRESS_OF(field, ...) &config.field,
static const struct chassis_config_pairs *const all_keys[] = {KEYS(ADDRESS_OF)};

/* NULL if the key is unset or empty. A variable cannot have a dash, so it makes a second entry for such
 * a name. That one comes later, and wins. */
static const char *find_value(const struct chassis_config_pairs *key, const char *name)
{
    for (size_t i = key->n; i-- > 0;) {
        if (spelling_same(key->items[i].name, name)) {
            return key->items[i].value[0] != '\0' ? key->items[i].value : NULL;
        }
    }
    return NULL;
}

/* The value of the first key that the target has, or NULL. */
static const char *find_first_value(const char *name)
{
    const char *value = NULL;
    for (size_t i = 0; i < ARRAY_LEN(all_keys) && value == NULL; i++) {
        value = find_value(all_keys[i], name);
    }
    return value;
}

static bool is_word(const char *text, const char *word)
{
    return text != NULL && strcasecmp(text, word) == 0;
}

static bool parse_tls(const char *text, enum target_tls *ret_tls)
{
    bool on = true;
    if (is_word(text, "platform")) {
        *ret_tls = TARGET_TLS_PLATFORM;
        return true;
    }
    if (text != NULL && !chassis_yaml_bool(text, &on)) {
        return false;
    }
    *ret_tls = on ? TARGET_TLS_ON : TARGET_TLS_OFF;
    return true;
}

static struct target_settings read_target(const char *name)
{
    struct target_settings t = {
        .name = name,
        .address = find_value(&config.address, name),
        .files = {.ca = find_value(&config.ca, name),
                  .certificate = find_value(&config.certificate, name),
                  .key = find_value(&config.key, name),
                  .server_name = find_value(&config.server_name, name)},
        .platform_token = is_word(find_value(&config.token, name), "platform"),
        .token_file = find_value(&config.token_file, name),
        .token_secret = find_value(&config.token_secret, name),
    };
    (void)parse_tls(find_value(&config.tls, name), &t.tls);
    return t;
}

static const char *skip_scheme(const char *address)
{
    enum url_scheme scheme = host_port_scheme(chassis_view_str(address));
    return scheme == URL_PLAIN || scheme == URL_TLS ? strstr(address, "://") + 3 : address;
}

bool targets_find(const struct chassis *c, const char *target, struct target_settings *ret_settings)
{
    if (c->config == NULL || c->in_memory) { /* the test kit finds its fakes by name */
        return false;
    }
    const char *name = find_first_value(target) != NULL ? target : NULL;
    for (size_t i = 0; i < config.address.n && name == NULL; i++) {
        if (strcmp(skip_scheme(config.address.items[i].value), skip_scheme(target)) == 0) {
            name = config.address.items[i].name;
        }
    }
    if (name != NULL) {
        *ret_settings = read_target(name);
    }
    return name != NULL;
}

/* ---- mistakes ---- */

static void add_problem(struct chassis_buf *problems, const struct target_settings *t,
                        const char *key, const char *text)
{
    chassis_buf_printf(problems, "service.targets.%s.%s: %s\n", t->name, key, text);
}

static void check_file(struct chassis_buf *problems, const struct target_settings *t,
                       const char *key, const char *path)
{
    struct chassis_error err = {0};
    if (path != NULL && access(path, R_OK) != 0) {
        chassis_error_code(&err, -errno, "'%s'", path);
        add_problem(problems, t, key, chassis_error_text(&err));
    }
}

static void check_tls(struct chassis_buf *problems, const struct target_settings *t)
{
    const struct chassis_tls_files *f = &t->files;
    const char *address = t->address != NULL ? t->address : "";
    enum target_tls tls;
    if (!parse_tls(find_value(&config.tls, t->name), &tls)) {
        add_problem(problems, t, "tls", "must be on, off or platform");
    } else if (tls != TARGET_TLS_ON &&
               (f->ca != NULL || f->certificate != NULL || f->server_name != NULL)) {
        add_problem(problems, t, "tls", "must be on with ca, certificate or server_name");
    } else if (tls == TARGET_TLS_ON && strcasestr(address, "http://") != NULL) {
        add_problem(problems, t, "tls", "must be off for an address with http://");
    } else if (tls == TARGET_TLS_OFF && strcasestr(address, "https://") != NULL) {
        add_problem(problems, t, "tls", "must be on for an address with https://");
    }
    if ((f->certificate == NULL) != (f->key == NULL)) {
        add_problem(problems, t, "certificate", "certificate and key belong together");
    }
    check_file(problems, t, "ca", f->ca);
    check_file(problems, t, "certificate", f->certificate);
    check_file(problems, t, "key", f->key);
}

/* A wrong value of `token` may be a token, so it is not quoted. */
static void check_token(struct chassis_buf *problems, const struct target_settings *t)
{
    const char *token = find_value(&config.token, t->name);
    if (token != NULL && !t->platform_token && !is_word(token, "none")) {
        add_problem(problems, t, "token",
                    "must be none or platform; for another token, set token_file or token_secret");
    }
    if ((token != NULL) + (t->token_file != NULL) + (t->token_secret != NULL) > 1) {
        add_problem(problems, t, "token", "set only one of token, token_file and token_secret");
    }
    check_file(problems, t, "token_file", t->token_file);
}

static void check_target(struct chassis_buf *problems, const char *name)
{
    const struct target_settings t = read_target(name);
    if (strcmp(name, "blueprint") == 0) {
        chassis_buf_append_str(problems, "service.targets.blueprint: Blueprint is called as "
                                         "service.entrypoint and service.network.tls say\n");
    }
    if (t.address != NULL && strchr(skip_scheme(t.address), ':') == NULL) {
        add_problem(problems, &t, "address", "must be host:port or unix:PATH");
    }
    check_tls(problems, &t);
    check_token(problems, &t);
}

/* Whether `name`, which has keys, looks like a slip for the declared target `wanted`, which has none.
 * Other names may be meant for chassis_client, or for another service with the same configuration. */
static bool is_misspelt(const struct chassis *c, const char *name, const char *wanted)
{
    for (unsigned i = 0; i < c->n_declared; i++) {
        if (spelling_same(name, rpc_declared_target(c->declared[i]))) {
            return false;
        }
    }
    size_t last = strlen(wanted) - 1;
    bool is_sibling = strlen(name) == last + 1 && strncmp(name, wanted, last) == 0 &&
                      isdigit((unsigned char)name[last]); /* shard1 and shard2 */
    return !is_sibling && last >= 3 && chassis_config_distance(name, wanted) <= (last >= 5 ? 2 : 1);
}

/* A target without its keys would get this process's token, so a slip in their name stops the start. */
static void check_declared(const struct chassis *c, struct chassis_buf *problems,
                           const char *wanted)
{
    struct target_settings t = {0};
    bool has_keys = targets_find(c, wanted, &t);
    for (size_t k = 0; k < ARRAY_LEN(all_keys) && !has_keys; k++) {
        for (size_t i = 0; i < all_keys[k]->n; i++) {
            const char *name = all_keys[k]->items[i].name;
            if (is_misspelt(c, name, wanted)) {
                chassis_buf_printf(problems,
                                   "service.targets.%s: this service has no such target; did you "
                                   "mean '%s'? If not, set service.targets.%s.tls to platform and "
                                   ".token to platform\n",
                                   name, wanted, wanted);
                return;
            }
        }
    }
    if (t.address == NULL && strchr(wanted, ':') == NULL && c->settings.entrypoints.n == 0) {
        chassis_buf_printf(problems,
                           "service.entrypoint: the target '%s' needs the registry, or "
                           "service.targets.%s.address\n",
                           wanted, wanted);
    }
}

int targets_check(const struct chassis *c, struct chassis_buf *problems)
{
    size_t before = problems->len;
    for (size_t k = 0; k < ARRAY_LEN(all_keys) && !c->in_memory; k++) {
        for (size_t i = 0; i < all_keys[k]->n; i++) {
            const struct chassis_config_pair *pair = &all_keys[k]->items[i];
            if (pair->value == find_first_value(pair->name)) { /* once for each target */
                check_target(problems, pair->name);
            }
        }
    }
    for (unsigned i = 0; i < c->n_declared && !c->in_memory; i++) {
        check_declared(c, problems, rpc_declared_target(c->declared[i]));
    }
    for (unsigned i = 0; i < c->n_shared; i++) {
        struct target_settings t;
        if (targets_find(c, c->shared[i].target, &t)) {
            chassis_buf_printf(problems,
                               "service.targets.%s: its client was made before chassis_run: call "
                               "chassis_client in a runner's start, or use chassis_target\n",
                               t.name);
        }
    }
    return problems->len == before ? 0 : CHASSIS_CONFIG;
}
