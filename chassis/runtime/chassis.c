/* What a service is made of: the chassis_with_* functions and the accessors. */
#include <stdio.h>
#include <unistd.h>

#include "auth/secret_url.h"
#include "runtime/internal.h"

/* These functions cannot return an error. Exceeding a limit is a bug in the service, and shows at
 * its first start. */
#define ROOM(count, max) CHASSIS_ASSERT((count) < (unsigned)(max))

struct chassis *chassis_new(const char *name, int argc, char **argv)
{
    struct chassis *c = chassis_base_zalloc(sizeof *c);
    c->name = name;
    c->argc = argc;
    c->argv = argv;
    c->http_offset = 1;
    c->booted_ns = chassis_os_monotonic_ns();
    c->log = chassis_log_module(name);
    c->types = chassis_type_registry_new();
    chassis_arena_init(&c->route_memory, NULL, 0, 0);
    pthread_mutex_init(&c->mutex, NULL);
    pthread_mutex_init(&c->shared_mutex, NULL);
    pthread_cond_init(&c->changed, NULL);
    background_init(&c->background);
    c->tables[0] = chassis_settings_table;
    c->structs[0] = &c->settings;
    c->n_tables = 1;
    return c;
}

void chassis_with_config(struct chassis *c, const struct chassis_config_key *table, void *config)
{
    ROOM(c->n_tables, RUNTIME_TABLES_MAX);
    c->tables[c->n_tables] = table;
    c->structs[c->n_tables++] = config;
}

void chassis_with_rpc_handler(struct chassis *c, struct chassis_service service)
{
    ROOM(c->n_services, RUNTIME_SERVICES_MAX);
    c->services[c->n_services++] = service;
}

void chassis_with_interceptor(struct chassis *c, const struct chassis_interceptor *interceptor)
{
    ROOM(c->n_interceptors, RUNTIME_INTERCEPTORS_MAX);
    c->interceptors[c->n_interceptors++] = *interceptor;
}

void chassis_with_authenticator(struct chassis *c, chassis_authenticator_fn check, void *data)
{
    CHASSIS_ASSERT(check != NULL);
    if (c->authenticator.check != NULL) {
        CHASSIS_PANIC("a service has one authenticator, but chassis_with_authenticator is called "
                      "twice: let one function try both checks");
    }
    ROOM(c->n_interceptors, RUNTIME_INTERCEPTORS_MAX);
    memmove(c->interceptors + 1, c->interceptors, c->n_interceptors++ * sizeof *c->interceptors);
    c->authenticator = (struct rpc_authenticator){check, data};
    c->interceptors[0] = (struct chassis_interceptor){.name = rpc_authenticator_name,
                                                      .begin = rpc_authenticator_begin,
                                                      .data = &c->authenticator};
}

void chassis_with_error_page(struct chassis *c, chassis_error_page_fn write, void *data)
{
    c->error_page = write;
    c->error_page_data = data;
}

void chassis_with_rest_errors(struct chassis *c, chassis_rest_error_fn write, void *data)
{
    c->rest_errors = write;
    c->rest_errors_data = data;
}

void chassis_with_repository(struct chassis *c, const struct chassis_repository *repository,
                             const char *const *tables, unsigned n_tables)
{
    ROOM(c->n_repositories, RUNTIME_REPOSITORIES_MAX);
    c->repositories[c->n_repositories++] =
        (struct runtime_repository){repository, tables, n_tables, NULL};
}

void chassis_with_broker(struct chassis *c, const struct chassis_broker_plugin *plugin)
{
    ROOM(c->n_brokers, RUNTIME_BROKERS_MAX);
    c->brokers[c->n_brokers++] = (struct runtime_broker){plugin, NULL};
}

void chassis_with_subscription(struct chassis *c, const char *kind, const char *type,
                               const struct chassis_subscribe_options *options,
                               chassis_event_fn handler, void *data)
{
    static const struct chassis_subscribe_options none;
    ROOM(c->n_subscriptions, RUNTIME_SUBSCRIPTIONS_MAX);
    c->subscriptions[c->n_subscriptions++] = (struct runtime_subscription){
        kind, type, options != NULL ? *options : none, handler, data, NULL};
}

void chassis_with_secret_store(struct chassis *c, struct chassis_secret_store *store)
{
    c->secret_store = store;
}

void chassis_with_log_sink(struct chassis *c, struct chassis_log_sink *sink)
{
    c->log_sink = sink;
}

void chassis_with_client_application(struct chassis *c, const struct chassis_web_file *files,
                                     size_t n)
{
    free(c->files);
    c->files = chassis_base_alloc((n + 1) * sizeof *c->files);
    c->n_files = n;
    c->file_server = &chassis_http_file_server;
    for (size_t i = 0; i < n; i++) {
        c->files[i] = (struct chassis_http_file){files[i].path, files[i].content_type,
                                                 files[i].data, files[i].len};
    }
}

void chassis_with_http_route(struct chassis *c, const struct chassis_http_route *route)
{
    ROOM(c->n_routes, RUNTIME_ROUTES_MAX);
    c->routes[c->n_routes++] = *route;
}

void chassis_with_runner(struct chassis *c, const struct chassis_runner *runner)
{
    ROOM(c->n_runners, RUNTIME_RUNNERS_MAX);
    c->runners[c->n_runners++] = *runner;
}

void chassis_with_readiness(struct chassis *c, const char *name, bool (*ready)(void *data),
                            void *data)
{
    ROOM(c->n_checks, RUNTIME_CHECKS_MAX);
    c->checks[c->n_checks++] = (struct runtime_check){.name = name, .ready = ready, .data = data};
}

void chassis_with_check(struct chassis *c, const char *name,
                        enum chassis_check_state (*check)(void *data, struct chassis_buf *ret_why),
                        void *data)
{
    ROOM(c->n_checks, RUNTIME_CHECKS_MAX);
    c->checks[c->n_checks++] = (struct runtime_check){.name = name, .check = check, .data = data};
}

void chassis_register(struct chassis *c, const char *group,
                      const struct chassis_metadata_pair *metadata, size_t n)
{
    CHASSIS_ASSERT(!c->wants_registration);
    c->wants_registration = true;
    c->group = chassis_base_strdup(group != NULL ? group : "");
    for (size_t i = 0; i < n; i++) {
        chassis_runtime_add_metadata(c, metadata[i].key, metadata[i].value);
    }
}

void chassis_runtime_add_metadata(struct chassis *c, const char *key, const char *value)
{
    c->metadata = chassis_base_realloc(c->metadata, (c->n_metadata + 1) * sizeof *c->metadata);
    c->metadata[c->n_metadata++] =
        (struct chassis_metadata_pair){chassis_base_strdup(key), chassis_base_strdup(value)};
}

void chassis_runtime_with_closer(struct chassis *c,
                                 void (*close)(void *data, void (*closed)(void *closed_data),
                                               void *closed_data),
                                 void *data)
{
    ROOM(c->n_closers, RUNTIME_CLOSERS_MAX);
    c->closers[c->n_closers++] = (struct runtime_closer){close, data};
}

void chassis_runtime_with_own_section(struct chassis *c, const char *section)
{
    c->own_section = section;
}

void chassis_runtime_with_small_defaults(struct chassis *c, const struct chassis_config_pair *pairs)
{
    c->small_defaults = pairs;
}

void chassis_runtime_with_type(struct chassis *c, const ProtobufCMessageDescriptor *type)
{
    ROOM(c->n_more_types, RUNTIME_TYPES_MAX);
    c->more_types[c->n_more_types++] = type;
}

void chassis_runtime_with_http_offset(struct chassis *c, unsigned offset)
{
    c->http_offset = offset;
}

void chassis_runtime_with_header_bytes(struct chassis *c, size_t bytes_max)
{
    c->header_bytes_max = bytes_max;
}

void chassis_runtime_with_default(struct chassis *c, const char *key, const char *value)
{
    ROOM(c->n_defaults, RUNTIME_DEFAULTS_MAX);
    c->defaults[c->n_defaults++] = (struct chassis_config_pair){key, value};
}

const struct chassis_settings *chassis_runtime_settings(struct chassis *c)
{
    return &c->settings;
}

const char *chassis_runtime_config_file(struct chassis *c)
{
    return chassis_config_file(c->config).path;
}

struct chassis_view chassis_runtime_cluster_secret(struct chassis *c)
{
    return chassis_buf_view(&c->cluster_secret);
}

struct chassis_server *chassis_runtime_server(struct chassis *c)
{
    return c->server;
}

bool chassis_runtime_is_ready(struct chassis *c)
{
    pthread_mutex_lock(&c->mutex);
    bool ready = c->ready;
    pthread_mutex_unlock(&c->mutex);
    return ready;
}

struct chassis_executor *chassis_loop(struct chassis *c)
{
    return chassis_loop_executor(c->loop);
}

struct chassis_executor *chassis_workers(struct chassis *c)
{
    return chassis_os_pool_executor(c->workers);
}

struct chassis_store *chassis_repository(struct chassis *c, const char *kind)
{
    for (unsigned i = 0; i < c->n_repositories; i++) {
        if (strcmp(c->repositories[i].repository->kind, kind) == 0) {
            return c->repositories[i].store;
        }
    }
    return NULL;
}

struct chassis_broker *chassis_broker(struct chassis *c, const char *kind)
{
    for (unsigned i = 0; i < c->n_brokers; i++) {
        if (strcmp(c->brokers[i].plugin->kind, kind) == 0) {
            return c->brokers[i].broker;
        }
    }
    return NULL;
}

int chassis_secret(struct chassis *c, const char *name, struct chassis_buf *ret_secret,
                   struct chassis_error *err)
{
    if (name == NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "a secret needs a name");
    }
    for (unsigned i = 0; i < c->n_secret_stores; i++) {
        int rc = c->secret_stores[i]->ops->get(c->secret_stores[i], name, ret_secret, err);
        if (rc != CHASSIS_NOT_FOUND) {
            return rc;
        }
    }
    return chassis_error_set(err, CHASSIS_NOT_FOUND,
                             "no secret '%s': none of the %u secret stores has it",
                             chassis_auth_show_secret_name(name), c->n_secret_stores);
}

int chassis_runtime_secret(struct chassis *c, const char *store, const char *name,
                           struct chassis_buf *ret_secret, struct chassis_error *err)
{
    const struct chassis_config_pairs *urls = &c->settings.secret_urls;
    for (size_t i = 0; i < urls->n; i++) {
        if (strcmp(urls->items[i].name, store) == 0) {
            struct chassis_secret_store *s = c->secret_stores[i + (c->secret_store != NULL)];
            return s->ops->get(s, name, ret_secret, err);
        }
    }
    return chassis_error_set(err, CHASSIS_NOT_FOUND, "no secret store '%s': set secrets.%s.url",
                             store, store);
}

struct chassis_logger *chassis_logger(struct chassis *c)
{
    return c->log;
}

struct chassis_loop *chassis_runtime_loop(struct chassis *c)
{
    return c->loop;
}

bool chassis_runtime_pid(struct chassis *c, char ret_pid[64])
{
    struct chassis_registry_status status = {.pid = ""};
    if (c->registry != NULL) {
        chassis_registry_status(c->registry, &status);
    } else if (c->in_memory && c->wants_registration) {
        status = (struct chassis_registry_status){.state = REGISTRY_MEMBER, .pid = "test"};
    }
    snprintf(ret_pid, 64, "%s", status.pid);
    return status.state == REGISTRY_MEMBER && status.pid[0] != '\0';
}

const char *chassis_rpc_address(struct chassis *c)
{
    return c->rpc_address;
}

const char *chassis_http_address(struct chassis *c)
{
    return c->http_address;
}

bool runtime_logs_for_people(const struct chassis *c)
{
    const struct chassis_settings *s = &c->settings;
    return s->log_format == SETTINGS_LOG_CONSOLE ||
           (s->log_format == SETTINGS_LOG_AUTO && isatty(STDERR_FILENO));
}
