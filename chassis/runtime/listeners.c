/* Boot stages for the network: rpc, http, the registry. */
#include <pwd.h>
#include <unistd.h>

#include <chassis/metrics.h>

#include "auth/audience.h"
#include "base/array.h"
#include "base/host_port.h"
#include <stdio.h>

#include "net/owner.h"
#include "probe/check.h"
#include "rpc/access/access.h"
#include "runtime/console_url.h"
#include "runtime/internal.h"
#include "runtime/socket_file.h"
#include "runtime/trust.h"
#include "rpc/access/guard.h"
#include "rpc/method_options.h"
#include "runtime/access.h"

enum { LEAVE_TIME_MS = 100 }; /* the drain has waited already */

static bool operator_loopback(const struct chassis_settings *s)
{
    return s->operator_loopback == SETTINGS_ALWAYS || s->operator_loopback == SETTINGS_OWNER ||
           (s->operator_loopback == SETTINGS_AUTO && strcmp(s->env, "local") == 0);
}

/* A release on a board without TLS has no operator. But root and the site's Catalyst must learn of its
 * crashes and failures. */
static bool shows_health_locally(const struct chassis *c)
{
    const struct chassis_settings *s = &c->settings;
    return runtime_release(c) != NULL && s->tls_certificate == NULL &&
           s->operator_loopback == SETTINGS_AUTO && !operator_loopback(s);
}

/* 0 if Draft's packages are not installed. */
static uid_t user_of_platform(void)
{
    struct passwd entry, *found = NULL;
    char room[1024];
    (void)getpwnam_r("draft", &entry, room, sizeof room, &found);
    return found != NULL ? found->pw_uid : 0;
}

/* A NULL-terminated copy of a list, as rpc wants it; lives during the call only. */
static const char **terminated(const struct chassis_config_list *list)
{
    const char **copy = chassis_base_alloc((list->n + 1) * sizeof *copy);
    for (size_t i = 0; i < list->n; i++) {
        copy[i] = list->items[i];
    }
    copy[list->n] = NULL;
    return copy;
}

/* Verifies a registered caller's token with Blueprint's keys, as the registry member knows them. */
static int verify_by_registry(void *data, const char *token, struct chassis_auth_claims *ret_claims,
                              struct chassis_error *err)
{
    struct chassis *c = data;
    /* Without the rules, anybody can register under any name and get a token for us. */
    if (access_guard_mode(c->server) == ACCESS_ON) {
        CHASSIS_TRY(auth_check_audience(token, c->settings.name, c->rpc_address, err));
    }
    if (c->verify_token != NULL && access_guard_mode(c->server) != ACCESS_OFF) {
        return c->verify_token(c->verify_token_data, token, ret_claims, err);
    }
    return c->registry != NULL
               ? chassis_registry_verify_token(c->registry, token, ret_claims, err)
               : chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                   "this service knows no Blueprint to check a token by: set "
                                   "service.entrypoint");
}

static int new_server(struct chassis *c, const char **operators, const char **peers,
                      struct chassis_error *err)
{
    const struct chassis_settings *s = &c->settings;
    struct chassis_server_options options = {
        .loop = chassis_loop_executor(c->loop),
        .workers = chassis_os_pool_executor(c->workers),
        .types = c->types,
        .message_bytes_max = s->message_bytes_max,
        .calls_max = (uint32_t)s->calls_max,
        .call_bytes_max = s->call_bytes_max,
        /* A follower relays the calls of all its clients over one connection. */
        .streams_max = c->streams != NULL && c->machine != NULL ? (uint32_t)s->calls_max : 0,
        .partial_bytes_max = s->grpc_bytes_max,
        .wait_ms = (uint32_t)s->wait_ms,
        .waits_for_ever = s->wait_ms == 0,
        .send_timeout_ms = (uint32_t)s->send_timeout_ms,
        .caller_rate = (uint32_t)s->caller_rate,
        .interceptors = c->interceptors,
        .n_interceptors = c->n_interceptors,
        .verify_token = verify_by_registry,
        .verify_token_data = c,
        .verify_user = users_verify,
        .cluster_secret = chassis_buf_view(&c->cluster_secret),
        .operators = operators,
        .peers = peers,
        .operator_loopback = operator_loopback(s),
    };
    int rc = chassis_server_new(&options, &c->server, err);
    if (rc == 0 && shows_health_locally(c)) {
        rpc_access_open_to_owners(c->server, "/draft.process.v1.ProcessService/Look");
    }
    if (rc == 0 && c->keyring != NULL) {
        rpc_access_use_keyring(c->server, c->keyring);
    }
    return rc;
}

/* A service may answer ClusterService by itself. */
static void add_cluster_service(struct chassis *c)
{
    struct chassis_service service = c->cluster_ops->service(c);
    for (unsigned i = 0; i < c->n_services; i++) {
        if (strcmp(c->services[i].type->name, service.type->name) == 0) {
            return;
        }
    }
    chassis_with_rpc_handler(c, service);
}

/* A row that only sets a timeout opens its method to callers whom the row "*" refuses. Such a method
 * stays open, because programs rely on that, but it is reported until its row says what is meant. */
static enum chassis_check_state check_method_access(void *data, struct chassis_buf *ret_why)
{
    const struct chassis *c = data;
    for (unsigned i = 0; i < c->n_services; i++) {
        rpc_options_unguarded(&c->services[i], ret_why);
    }
    if (ret_why->len == 0) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_append_str(ret_why,
                           ": the row of options lacks the access or scope of the row '*': "
                           "give it .inherit = true, or .is_public = true if that is meant");
    return CHASSIS_CHECK_DEGRADED;
}

static void report_unguarded_methods(struct chassis *c)
{
    struct chassis_buf why = {0};
    if (check_method_access(c, &why) != CHASSIS_CHECK_OK) {
        chassis_log_warn(c->log, "methods are open to more callers than their service",
                         chassis_f_view("methods", chassis_buf_view(&why)));
        chassis_with_check(c, "method_access", check_method_access, c);
    }
    chassis_buf_fini(&why);
}

int stage_server(struct chassis *c, struct chassis_error *err)
{
    if (c->cluster_ops != NULL) {
        add_cluster_service(c);
    }
    const char **operators = terminated(&c->settings.operators);
    const char **peers = terminated(&c->settings.peers);
    int rc = new_server(c, operators, peers, err);
    free(operators);
    free(peers);
    for (unsigned i = 0; rc == 0 && i < c->n_services; i++) {
        rc = chassis_server_add(c->server, c->services[i], err);
        chassis_type_registry_add_embedded(c->types, c->services[i].type->file);
    }
    for (unsigned i = 0; rc == 0 && i < c->n_more_types; i++) {
        chassis_type_registry_add(c->types, c->more_types[i]);
    }
    rc = rc == 0 ? chassis_server_add(c->server, runtime_process_service(c), err) : rc;
    if (rc == 0 && c->cluster_ops != NULL) {
        rc = c->cluster_ops->add_services(c, err);
    }
    if (rc != 0) {
        unstage_server(c);
        return rc;
    }
    if (c->waiting == NULL) {
        report_unguarded_methods(c);
    }
    process_init(c);
    return 0;
}

void unstage_server(struct chassis *c)
{
    chassis_server_free(c->server);
    c->server = NULL;
    process_fini(c);
}

/* -1 derives the port from the configured gRPC port, so that it is predictable. If that port is 0
 * (any free one), so is the result. */
static int64_t derived_port(int64_t configured, int64_t base, unsigned offset)
{
    return configured >= 0 ? configured : base != 0 ? base + offset : 0;
}

static void show_versions(void)
{
    const struct chassis_label labels[] = {{"version", runtime_version()},
                                           {"chassis_version", DRAFT_VERSION}};
    chassis_gauge_set(chassis_gauge("chassis_build_info",
                                    "1, with the versions of the service and of the chassis.",
                                    labels, 2),
                      1);
}

/* True also of a process that is not meant to register, so that one probe fits all. */
static bool has_registered(void *data)
{
    struct chassis *c = data;
    struct chassis_registry_status status = {.was_member = true};
    if (c->registry != NULL && c->wants_registration) {
        chassis_registry_status(c->registry, &status);
    }
    return status.was_member;
}

struct addresses {
    char http[280], admin[280], grpc[280], peers[280];
};

/* An empty address means that there is no such listener. */
static void make_addresses(const struct chassis *c, struct addresses *a)
{
    const struct chassis_settings *s = &c->settings;
    int64_t port = derived_port(s->http_port, s->bind_port, c->http_offset);
    host_port_join(s->bind_address, (unsigned)s->bind_port, s->one_port ? a->http : a->grpc,
                   sizeof a->grpc);
    if (!s->one_port) {
        host_port_join(s->bind_address, (unsigned)port, a->http, sizeof a->http);
    }
    if (s->admin_address != NULL && s->admin_address[0] != '\0') {
        host_port_join(s->admin_address, (unsigned)derived_port(s->admin_port, port, 100), a->admin,
                       sizeof a->admin);
    }
    if (c->machine != NULL && settings_peer_listener(s)) {
        host_port_join(s->bind_address, (unsigned)s->raft_port, a->peers, sizeof a->peers);
    }
}

int runtime_claim_ports(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct chassis_settings *s = &c->settings;
    int64_t http = derived_port(s->http_port, s->bind_port, c->http_offset);
    struct addresses at = {0};
    make_addresses(c, &at);
    const struct runtime_port ports[] = {
        {"service.network.bind_port", s->bind_address, s->bind_port},
        {"service.network.http_port", s->bind_address, s->one_port ? 0 : http},
        {"service.network.admin_port", s->admin_address,
         at.admin[0] != '\0' ? derived_port(s->admin_port, http, 100) : 0},
        {"raft.port", s->bind_address, at.peers[0] != '\0' ? s->raft_port : 0},
    };
    for (size_t i = 0; i < ARRAY_LEN(ports); i++) {
        if (chassis_runtime_claim_port(c, ports[i].key, ports[i].host, ports[i].port, err) != 0) {
            return err->code;
        }
    }
    return 0;
}

int runtime_validate_listeners(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct chassis_settings *s = &c->settings;
    if (chassis_runtime_validate_host("service.network.bind_address", s->bind_address,
                                      s->plaintext || s->tls_certificate != NULL, err) != 0) {
        return err->code;
    }
    if (s->admin_address != NULL && s->admin_address[0] != '\0' &&
        chassis_runtime_validate_host("service.network.admin_address", s->admin_address,
                                      s->plaintext, err) != 0) {
        return err->code;
    }
    return chassis_runtime_validate_file(c, "service.network.port_file", s->port_file, err);
}

static const char *unless_empty(const char *text)
{
    return text[0] != '\0' ? text : NULL;
}

/* The addresses by which others reach this process. */
static void set_own_addresses(struct chassis *c, int64_t grpc_port, int64_t http_port)
{
    const struct chassis_settings *s = &c->settings;
    if (socket_file_path(c) != NULL) {
        snprintf(c->rpc_address, sizeof c->rpc_address, "%s", s->bind_address);
        snprintf(c->http_address, sizeof c->http_address, "%s", s->bind_address);
        return;
    }
    grpc_port = s->internal_port != 0 ? s->internal_port : grpc_port;
    host_port_join(c->host, (unsigned)grpc_port, c->rpc_address, sizeof c->rpc_address);
    host_port_join(c->host, (unsigned)(s->one_port ? grpc_port : http_port), c->http_address,
                   sizeof c->http_address);
}

/* One socket without TLS takes the place of both ports. The socket's mode does not guard the admin pages,
 * so they are opened only if their port is set. */
static void use_socket_file(const struct chassis_settings *s, struct chassis_http_options *options)
{
    options->address = s->bind_address;
    options->grpc_address = NULL;
    options->one_port = true;
    options->identity = NULL;
    if (s->admin_port < 0) {
        options->admin_address = NULL;
    }
}

static void close_ports(struct chassis *c)
{
    chassis_http_stop(c->http);
    c->http = NULL;
    socket_file_remove(c);
}

static int open_ports(struct chassis *c, struct chassis_error *err)
{
    const struct chassis_settings *s = &c->settings;
    struct addresses at = {0};
    make_addresses(c, &at);
    struct chassis_http_options options = {
        .address = at.http,
        .admin_address = unless_empty(at.admin),
        .grpc_address = unless_empty(at.grpc),
        .peer_address = unless_empty(at.peers),
        .peers = c->cluster != NULL ? c->cluster_ops->peers(c) : (struct net_peers){0},
        .identity = c->identity,
        .client_certificate_required = s->tls_client_required,
        .plaintext_beyond_loopback = s->plaintext,
        .server = c->server,
        .types = c->types,
        .routes = c->routes,
        .n_routes = c->n_routes,
        .edge_routes = c->edge_routes,
        .n_edge_routes = c->n_edge_routes,
        .files = c->files,
        .n_files = c->n_files,
        .file_server = c->file_server,
        .origins = s->origins.items,
        .n_origins = s->origins.n,
        .rest_errors = c->rest_errors,
        .rest_errors_data = c->rest_errors_data,
        .error_page = c->error_page,
        .error_page_data = c->error_page_data,
        .name = s->name,
        .version = runtime_version(),
        .console_url = runtime_console_url(),
        .links_to_console = c->platform,
        .config = c->config,
        .ready = ready_http,
        .registered = has_registered,
        .ready_data = c,
        .one_port = s->one_port,
        .checks_owner = s->operator_loopback == SETTINGS_OWNER || shows_health_locally(c),
        .also_owner = shows_health_locally(c) ? user_of_platform() : 0,
        /* Calls of a replicated service end up on the loop, so they are read there. */
        .loop = c->machine != NULL ? c->loop : NULL,
        .n_threads = (unsigned)s->network_threads,
        .connections_max = (uint32_t)s->connections_max,
        .header_bytes_max = c->header_bytes_max,
        .body_bytes_max = s->message_bytes_max,
    };
    if (socket_file_path(c) != NULL) {
        use_socket_file(s, &options);
    }
    show_versions();
    if (options.checks_owner && !net_owners_are_known()) {
        chassis_log_error(c->log,
                          "the kernel does not tell which user calls, so root is refused "
                          "like any other: it needs the module tcp_diag (CONFIG_INET_DIAG), "
                          "and the process needs AF_NETLINK");
    }
    int rc = chassis_http_open(&options, &c->http, err);
    if (rc != 0) {
        return rc;
    }
    set_own_addresses(c, chassis_http_grpc_port(c->http), chassis_http_port(c->http));
    rc = socket_file_adopt(c, err);
    if (rc == 0) {
        rc = chassis_http_serve(c->http, err);
    }
    if (rc != 0) {
        close_ports(c);
    }
    return rc;
}

int stage_listen(struct chassis *c, struct chassis_error *err)
{
    int rc = reachable_host(c, c->host, err);
    if (rc == 0) {
        rc = chassis_server_start(c->server, err);
    }
    return rc == 0 ? open_ports(c, err) : rc;
}

void unstage_listen(struct chassis *c)
{
    if (c->life.state == LIFE_BOOT) { /* there was no drain, and requests may be under way */
        runtime_end_calls_of_boot(c);
    }
    close_ports(c);
}

int stage_ports(struct chassis *c, struct chassis_error *err)
{
    unsigned rpc = chassis_http_grpc_port(c->http), http = chassis_http_port(c->http);
    unsigned admin = chassis_http_admin_port(c->http);
    chassis_log_info(c->log, "listening", chassis_f_str("address", c->settings.bind_address),
                     chassis_f_u64("rpc", rpc), chassis_f_u64("http", http),
                     chassis_f_u64("admin", admin));
    if (c->settings.port_file == NULL || c->settings.port_file[0] == '\0') {
        return 0;
    }
    struct chassis_buf text = {0};
    chassis_buf_printf(&text, "{\"rpc\":%u,\"http\":%u,\"admin\":%u,\"pid\":%d}\n", rpc, http,
                       admin, (int)getpid());
    int rc = chassis_disk_replace_file(chassis_disk_posix(), c->settings.port_file,
                                       chassis_buf_view(&text), err);
    chassis_buf_fini(&text);
    return rc;
}

static void token_now(void *data, struct chassis_buf *out)
{
    chassis_registry_token(data, out);
}

int stage_registry(struct chassis *c, struct chassis_error *err)
{
    const struct chassis_settings *s = &c->settings;
    if (s->entrypoints.n == 0) {
        if (c->wants_registration) {
            chassis_log_info(c->log, "not registering: service.entrypoint names no Blueprint");
        }
        return 0;
    }
    struct chassis_registry_options options = {
        .entrypoints = s->entrypoints.items,
        .n_entrypoints = s->entrypoints.n,
        .loop = chassis_loop_executor(c->loop),
        .tls = c->tls,
        .ca = c->tls_files.ca,
        .interval_ms = s->report_interval_ms,
        .token_file = runtime_access_token(c),
        .access_mode = runtime_access_announced,
        .unanswered = runtime_access_unanswered,
        .revocations = trust_announced,
        .data = c,
    };
    int rc = chassis_registry_open(&options, &c->registry, err);
    if (rc == 0) {
        c->resolver = chassis_registry_resolver(c->registry);
        c->token_now = token_now;
    }
    return rc;
}

void unstage_registry(struct chassis *c)
{
    runtime_free_clients(c); /* first, because they use its resolver */
    chassis_registry_close(c->registry, LEAVE_TIME_MS);
    c->registry = NULL;
    c->resolver = NULL;
    c->token_now = NULL;
}

static int parse_probe(const char *text, struct health_check *ret_check, struct chassis_error *err)
{
    if (health_check_parse(chassis_view_str(text), ret_check, err) != 0) {
        err->code = CHASSIS_CONFIG;
        return chassis_error_wrap(err, "service.check.probe");
    }
    return 0;
}

int runtime_validate_probe(struct chassis *c, void *data, struct chassis_error *err)
{
    const char *text = c->settings.check_probe;
    struct health_check check;
    return text != NULL && text[0] != '\0' ? parse_probe(text, &check, err) : 0;
}

static int ask_for_probes(struct chassis *c, struct chassis_error *err)
{
    const struct chassis_settings *s = &c->settings;
    struct health_check check;
    char time[32];
    if (s->check_probe == NULL || s->check_probe[0] == '\0') {
        return 0;
    }
    if (parse_probe(s->check_probe, &check, err) != 0) {
        return err->code;
    }
    chassis_runtime_add_metadata(c, "draft.check", check.text);
    snprintf(time, sizeof time, "%ums", (unsigned)s->check_interval_ms);
    chassis_runtime_add_metadata(c, "draft.check.interval", time);
    snprintf(time, sizeof time, "%ums", (unsigned)s->check_timeout_ms);
    chassis_runtime_add_metadata(c, "draft.check.timeout", time);
    return 0;
}

int stage_register(struct chassis *c, struct chassis_error *err)
{
    if (c->registry == NULL || !c->wants_registration) {
        return 0;
    }
    if (ask_for_probes(c, err) != 0) {
        return err->code;
    }
    chassis_runtime_add_metadata(c, "draft.version", runtime_version());
    chassis_runtime_add_metadata(c, "draft.marks_streams", "true"); /* CHASSIS_STREAM_HEADER */
    if (runtime_release(c) != NULL) {
        chassis_runtime_add_metadata(c, "draft.release", runtime_release(c));
    }
    const struct chassis_service *const *services;
    size_t n = chassis_server_services(c->server, &services);
    const char **names = chassis_base_alloc((n + 1) * sizeof *names);
    size_t n_names = 0;
    for (size_t i = 0; i < n; i++) {
        const char *name = services[i]->type->name;
        if (strncmp(name, "grpc.", 5) != 0 && strncmp(name, "draft.process.", 14) != 0) {
            /* not those that everybody has */
            names[n_names++] = name;
        }
    }
    struct chassis_registration registration = {
        .name = c->settings.name,
        .group = c->group,
        .address = c->rpc_address,
        .http_address = c->http_address,
        .services = names,
        .n_services = n_names,
        .metadata = c->metadata,
        .n_metadata = c->n_metadata,
        .healthy = chassis_runtime_is_ready(c),
        .identity = c->settings.tls_certificate != NULL ? c->identity : NULL,
        .client_required = c->settings.tls_client_required,
    };
    if (socket_file_path(c) != NULL) { /* it gets a token, but other machines cannot reach it */
        registration.address = "";
        registration.http_address = NULL;
        registration.identity = NULL;
    }
    int rc = chassis_registry_register(c->registry, &registration, err);
    free(names);
    return rc;
}
