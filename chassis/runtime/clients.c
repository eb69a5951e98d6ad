/* The clients that a chassis makes: those of chassis_client, and the platform's own. */
#include <sys/param.h>

#include "auth/token_file.h"
#include "rpc/blocking.h"
#include "rpc/client/cluster.h"
#include "rpc/client/declared.h"
#include "rpc/client/failover.h"
#include "rpc/client/policies.h"
#include "runtime/clients.h"
#include "runtime/internal.h"
#include "runtime/targets.h"

static bool is_name(const char *target)
{
    return strstr(target, "://") == NULL && strchr(target, ':') == NULL;
}

/* The options for a target on the platform: the TLS and the token of this process. */
static struct chassis_client_options make_options(struct chassis *c, const char *target,
                                                  uint32_t keepalive_ms,
                                                  struct chassis_executor *executor)
{
    return (struct chassis_client_options){
        .target = target,
        .keepalive_ms = keepalive_ms,
        .target_key = settings_key_of_target(&c->settings, target),
        .tls = c->tls,
        .ca = c->tls_files.ca,
        .resolver = c->resolver,
        .executor = executor,
        .token_now = c->token_now,
        .token_data = c->registry,
    };
}

static int new_client(struct chassis *c, struct chassis_client_options options,
                      struct chassis_client **ret_client, struct chassis_error *err)
{
    struct chassis_buf name = {0};
    chassis_buf_printf(&name, "%s%s", is_name(options.target) ? "draft:///" : "", options.target);
    options.target = (const char *)name.data;
    int rc = chassis_client_new(&options, ret_client, err);
    chassis_buf_fini(&name);
    if (rc == 0 && c->resolver != NULL) {
        rpc_client_set_resolving_loop(*ret_client, chassis_loop(c));
    }
    return rc;
}

struct chassis_client_options chassis_runtime_credentials(struct chassis *c)
{
    return (struct chassis_client_options){
        .tls = c->tls, .token_now = c->token_now, .token_data = c->registry};
}

int chassis_runtime_client_new(struct chassis *c, const char *target,
                               struct chassis_executor *executor,
                               struct chassis_client **ret_client, struct chassis_error *err)
{
    return new_client(c, make_options(c, target, 0, executor), ret_client, err);
}

int runtime_new_client_with_token(struct chassis *c, const char *target,
                                  struct chassis_executor *executor,
                                  void (*token_now)(void *data, struct chassis_buf *out),
                                  void *token_data, struct chassis_client **ret_client,
                                  struct chassis_error *err)
{
    struct chassis_client_options options = make_options(c, target, 0, executor);
    options.token_now = token_now;
    options.token_data = token_data;
    return new_client(c, options, ret_client, err);
}

int chassis_runtime_stream_client_new(struct chassis *c, const char *target,
                                      struct chassis_executor *executor,
                                      struct chassis_client **ret_client, struct chassis_error *err)
{
    return new_client(c, make_options(c, target, RPC_KEEPALIVE_SHORT_MS, executor), ret_client,
                      err);
}

static int add_client(struct chassis *c, struct chassis_client_options options,
                      struct chassis_client **ret_client, struct chassis_error *err)
{
    pthread_mutex_lock(&c->mutex);
    bool room = c->n_clients + c->n_clients_opening < RUNTIME_CLIENTS_MAX;
    c->n_clients_opening += room;
    pthread_mutex_unlock(&c->mutex);
    if (!room) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "client of '%s': %d other targets have one; for targets that come "
                                 "and go, use chassis_client_new and free them",
                                 options.target, RUNTIME_CLIENTS_MAX);
    }
    struct chassis_client *client = NULL;
    int rc = new_client(c, options, &client, err);
    pthread_mutex_lock(&c->mutex);
    c->n_clients_opening--;
    if (rc == 0) {
        c->clients[c->n_clients++] = client;
        *ret_client = client;
    }
    pthread_mutex_unlock(&c->mutex);
    return rc;
}

int chassis_runtime_client(struct chassis *c, const char *target, struct chassis_executor *executor,
                           struct chassis_client **ret_client, struct chassis_error *err)
{
    return add_client(c, make_options(c, target, 0, executor), ret_client, err);
}

int chassis_runtime_blueprint_client(struct chassis *c, const char *target,
                                     struct chassis_executor *executor,
                                     struct chassis_client **ret_client, struct chassis_error *err)
{
    enum { ATTEMPT_MS = 1500 };
    int rc =
        add_client(c, make_options(c, target, RPC_KEEPALIVE_SHORT_MS, executor), ret_client, err);
    if (rc == 0) {
        rpc_client_set_attempt_timeout(*ret_client, ATTEMPT_MS);
        rpc_client_watch_cluster(*ret_client,
                                 &(struct rpc_cluster_options){.service = "blueprint"});
    }
    return rc;
}

/* ---- chassis_client ---- */

/* Blueprint is in no registry. */
static int blueprint_client(struct chassis *c, struct chassis_client **ret_client,
                            struct chassis_error *err)
{
    const struct chassis_config_list *urls = &c->settings.entrypoints;
    struct chassis_buf target = {0};
    if (urls->n == 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "target 'blueprint' is not known: set service.entrypoint");
    }
    for (size_t i = 0; i < urls->n; i++) {
        char endpoint[HOST_SIZE] = "";
        host_port_endpoint(chassis_view_str(urls->items[i]),
                           endpoint); /* the registry checked it */
        chassis_buf_printf(&target, "%s%s", i != 0 ? "," : "", endpoint);
    }
    int rc = chassis_runtime_blueprint_client(c, (const char *)target.data, NULL, ret_client, err);
    chassis_buf_fini(&target);
    return rc;
}

void chassis_with_client_interceptor(struct chassis *c,
                                     const struct chassis_client_interceptor *interceptor)
{
    chassis_buf_append(&c->client_interceptors, interceptor, sizeof *interceptor);
}

/* Reads the target's secret as a text, without the line end that `echo` adds. */
static int read_token_secret(struct chassis *c, const struct target_settings *t,
                             struct chassis_buf *token, struct chassis_error *err)
{
    CHASSIS_TRY(chassis_secret(c, t->token_secret, token, err));
    chassis_buf_append_byte(token, '\0');
    token->data[strcspn((const char *)token->data, "\r\n")] = '\0';
    if (token->data[0] == '\0') {
        return chassis_error_set(err, CHASSIS_CONFIG, "the secret '%s' is empty", t->token_secret);
    }
    return 0;
}

/* The options for a target of the author. A small limit of requests does not lower that of answers. */
static struct chassis_client_options make_authors_options(struct chassis *c, const char *target)
{
    struct chassis_client_options o = make_options(c, target, 0, NULL);
    o.response_bytes_max = MAX((size_t)c->settings.message_bytes_max, 4UL << 20);
    return o;
}

static int add_configured_client(struct chassis *c, const struct target_settings *t,
                                 struct runtime_shared_client *shared, struct chassis_error *err)
{
    struct chassis_client_options o =
        make_authors_options(c, t->address != NULL ? t->address : t->name);
    struct chassis_buf token = {0};
    if (t->tls != TARGET_TLS_PLATFORM) {
        o.tls = t->tls == TARGET_TLS_ON ? &t->files : NULL;
        o.keepalive_ms = RPC_FOREIGN_KEEPALIVE_MS;
    }
    if (t->token_file != NULL) {
        if (chassis_token_file_open(t->token_file, &shared->token, err) != 0) {
            return chassis_error_wrap(err, "service.targets.%s.token_file", t->name);
        }
        o.token_now = chassis_token_file_now;
        o.token_data = shared->token;
    } else if (!t->platform_token) {
        o.token_now = NULL;
    }
    if (t->token_secret != NULL && read_token_secret(c, t, &token, err) != 0) {
        chassis_secret_wipe(&token);
        return chassis_error_wrap(err, "service.targets.%s.token_secret", t->name);
    }
    o.token = (const char *)token.data;
    int rc = add_client(c, o, &shared->client, err);
    chassis_secret_wipe(&token);
    if (rc != 0) {
        chassis_token_file_close(shared->token);
        return chassis_error_wrap(err, "service.targets.%s", t->name);
    }
    return 0;
}

/* Names the keys that may cure a failed handshake. `t` is NULL for a target without settings. */
static void write_handshake_advice(const struct chassis *c, const char *target,
                                   const struct target_settings *t, struct chassis_buf *out)
{
    if (t != NULL) {
        chassis_buf_printf(out, "handshake failed (check service.targets.%s.tls%s)", t->name,
                           t->tls == TARGET_TLS_ON ? ", .ca, .certificate and .server_name" : "");
    } else if (c->tls != NULL && is_name(target)) {
        chassis_buf_printf(
            out, "handshake failed (if it has no TLS, set service.targets.%s.tls to off)", target);
    } else if (c->tls != NULL) {
        chassis_buf_printf(out,
                           "handshake failed (if it has no TLS, set service.targets.NAME.address "
                           "to %s and .tls to off)",
                           target);
    }
}

/* The platform's own clients are not subject to the author's policies and targets. */
static int authors_client(struct chassis *c, const char *target,
                          struct runtime_shared_client *shared, struct chassis_error *err)
{
    const struct chassis_settings *s = &c->settings;
    const struct chassis_client_options policies = {
        .attempts_max = (uint32_t)s->client_attempts,
        .retries_percent = s->client_retries != 0 ? (int)s->client_retries : -1,
        .hedges_percent = s->client_hedges != 0 ? (int)s->client_hedges : -1,
        .interceptors = (const void *)c->client_interceptors.data,
        .n_interceptors = c->client_interceptors.len / sizeof *policies.interceptors,
    };
    struct target_settings settings;
    struct chassis_buf advice = {0};
    struct chassis_error ignored = {0};
    bool configured = targets_find(c, target, &settings);
    CHASSIS_TRY(configured
                    ? add_configured_client(c, &settings, shared, err != NULL ? err : &ignored)
                    : add_client(c, make_authors_options(c, target), &shared->client, err));
    rpc_client_set_policies(shared->client, &policies);
    write_handshake_advice(c, target, configured ? &settings : NULL, &advice);
    rpc_client_explain_failures(shared->client, (const char *)advice.data);
    chassis_buf_fini(&advice);
    return 0;
}

int chassis_client(struct chassis *c, const char *target, struct chassis_client **ret_client,
                   struct chassis_error *err)
{
    if (target == NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "a client needs a target");
    }
    static const char scheme[] = "draft:///";
    bool named = strncmp(target, scheme, strlen(scheme)) == 0 && is_name(target + strlen(scheme));
    target += named ? strlen(scheme) : 0;
    unsigned i = 0;
    int rc = 0;
    pthread_mutex_lock(&c->shared_mutex);
    while (i < c->n_shared && strcmp(c->shared[i].target, target) != 0) {
        i++;
    }
    if (i == c->n_shared) {
        struct runtime_shared_client shared = {0};
        rc = strcmp(target, "blueprint") == 0 ? blueprint_client(c, &shared.client, err)
                                              : authors_client(c, target, &shared, err);
        if (rc == 0) {
            shared.target = chassis_base_strdup(target);
            c->shared[c->n_shared++] = shared;
        }
    }
    if (rc == 0) {
        *ret_client = c->shared[i].client;
    }
    pthread_mutex_unlock(&c->shared_mutex);
    return rc;
}

/* ---- chassis_target ---- */

struct chassis_client *chassis_target(struct chassis *c, const char *target)
{
    for (unsigned i = 0; target != NULL && i < c->n_declared; i++) {
        if (strcmp(rpc_declared_target(c->declared[i]), target) == 0) {
            return c->declared[i];
        }
    }
    if (c->config != NULL) {
        return NULL;
    }
    if (target == NULL || target[0] == '\0' || c->n_declared == RUNTIME_CLIENTS_MAX) {
        CHASSIS_PANIC("chassis_target: at most %d targets, each with a name", RUNTIME_CLIENTS_MAX);
    }
    return c->declared[c->n_declared++] = rpc_declared_new(target);
}

int stage_targets(struct chassis *c, struct chassis_error *err)
{
    for (unsigned i = 0; i < c->n_declared; i++) {
        struct chassis_client *opened = NULL;
        CHASSIS_TRY(chassis_client(c, rpc_declared_target(c->declared[i]), &opened, err));
        rpc_declared_bind(c->declared[i], opened);
    }
    return 0;
}

void runtime_free_declared_clients(struct chassis *c)
{
    while (c->n_declared > 0) {
        rpc_declared_free(c->declared[--c->n_declared]);
    }
}

void runtime_free_clients(struct chassis *c)
{
    for (unsigned i = 0; i < c->n_declared; i++) {
        rpc_declared_bind(c->declared[i], NULL);
    }
    for (unsigned i = 0; i < c->n_clients; i++) {
        chassis_client_free(c->clients[i]);
    }
    for (unsigned i = 0; i < c->n_shared; i++) {
        chassis_token_file_close(c->shared[i].token);
        free(c->shared[i].target);
    }
    c->n_clients = c->n_shared = 0;
}
