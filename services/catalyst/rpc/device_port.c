/* What devices need of the process: configuration, the secret, a listener, and Blueprint's records. */
#include <errno.h>
#include <stdio.h>

#include "base/hex.h"
#include "catalyst/devices/attempts.h"
#include "catalyst/broker/catalog.h"
#include "catalyst/rpc/access.h"
#include "catalyst/rpc/convert.h"
#include "catalyst/rpc/devices.h"
#include "core/registry/key_value/v1/key_value.chassis.h"
#include "http/http.h"
#include "os/disk.h"
#include "platform/blueprint.h"
#include "rpc/relay.h"
#include "runtime/cluster/service.h"
#include "runtime/offline/commands.h"
#include "runtime/offline/key_digests.h"
#include "runtime/runtime.h"
#include "runtime/validate.h"

enum { HEADER_BYTES_MAX = 8 << 10 }; /* allocated for each connection */
enum { RETRY_MS = 3000 };

#define SECRET_NAME "devices.secret" /* among the shared files */

CONFIG_TABLE(cat_device_keys, cat_device_port, CAT_DEVICE_KEYS);

static void secret_path(const struct chassis_settings *s, void *data, char ret_path[PATH_MAX])
{
    const struct cat_device_port *p = data;
    if (p->secret_file[0] != '\0') {
        snprintf(ret_path, PATH_MAX, "%s", p->secret_file);
    } else {
        snprintf(ret_path, PATH_MAX, "%s/devices.secret", s->data_directory);
    }
}

static int refuse_missing(const char *path, struct chassis_error *err)
{
    return chassis_error_set(
        err, CHASSIS_CONFIG,
        "'%s' is missing, and the keys of all devices and sites come from it: restore it, or "
        "write 64 new hexadecimal digits there, remove " KEY_DIGESTS_FILE
        " from the data directory, and add them again",
        path);
}

static int note_site(void *found, struct chassis_view key, struct chassis_view value)
{
    return *(bool *)found = true;
}

static bool is_in_use(const struct cat_device_port *p)
{
    bool found = cat_device_first(p->devices, "", &(struct cat_device_info){0});
    cat_catalog_each(cat_broker_catalog(p->catalyst->broker), CAT_ROW_SITE, note_site, &found);
    return found;
}

static void note_digest(const struct cat_device_port *p)
{
    static const char *const name = SECRET_NAME;
    (void)key_digests_note(p->chassis, &name, 1);
}

/* One of several members must not take another secret than the cluster had, because it could lead. */
static int save_secret(struct cat_device_port *p, const char *path, bool is_member,
                       struct chassis_error *err)
{
    char text[2 * CHASSIS_AUTH_MAC_LEN + 2];
    *hex_encode(p->secret.data, CHASSIS_AUTH_MAC_LEN, text) = '\n';
    struct chassis_view content = chassis_view(text, sizeof text - 1);
    int rc =
        is_member && !key_digests_allow(p->chassis, SECRET_NAME, content)
            ? chassis_error_set(err, CHASSIS_CONFIG,
                                "'%s' is missing: copy it from another member or a backup", path)
            : chassis_disk_replace_file(chassis_disk_posix(), path, content, err);
    p->unsaved = rc != 0;
    if (rc == 0) {
        note_digest(p);
    }
    return rc;
}

/* The devices of a node that was converted or restored have keys of another secret. */
static int confirm_secret(struct cat_device_port *p, struct chassis_error *err)
{
    char path[PATH_MAX];
    secret_path(chassis_runtime_settings(p->chassis), p, path);
    bool in_use = is_in_use(p);
    int rc = in_use ? refuse_missing(path, err) : save_secret(p, path, false, err);
    if (rc != 0) {
        chassis_error_wrap(err, "catalyst.devices.secret");
    }
    return rc;
}

/* Nodes that start without the file derive it from the cluster's secret, so they all make the same.
 * The only member saves it when its first term has shown that there are no devices. */
static int share_secret(struct cat_device_port *p, struct chassis_error *err)
{
    char path[PATH_MAX];
    uint8_t mac[CHASSIS_AUTH_MAC_LEN];
    secret_path(chassis_runtime_settings(p->chassis), p, path);
    int rc = chassis_auth_secret_open(path, false, &p->secret, err);
    if (rc == 0) {
        note_digest(p);
    } else if (rc == -ENOENT) {
        struct chassis_consensus_status status;
        chassis_consensus_status(chassis_consensus(p->chassis), &status);
        chassis_error_clear(err);
        chassis_auth_mac(chassis_runtime_cluster_secret(p->chassis),
                         chassis_view_str("catalyst-devices-secret-v1"), mac);
        chassis_buf_append(&p->secret, mac, sizeof mac);
        p->unsaved = true;
        rc = status.n_members > 1 ? save_secret(p, path, true, err) : 0;
    }
    if (rc != 0) {
        chassis_error_wrap(err, "catalyst.devices.secret");
        return rc;
    }
    chassis_auth_mac(chassis_buf_view(&p->secret), chassis_view_str("digest of this secret"), mac);
    memcpy(p->digest, mac, sizeof p->digest);
    return 0;
}

int cat_device_port_secret(struct cat_device_port *p, struct chassis_error *err)
{
    struct chassis_disk *disk = chassis_disk_posix();
    const struct chassis_settings *s = chassis_runtime_settings(p->chassis);
    char path[PATH_MAX];
    if (p->secret.len != 0) {
        return 0;
    }
    secret_path(s, p, path);
    if (p->secret_file[0] == '\0') {
        disk->ops->mkdir(disk, s->data_directory); /* a failure shows when the file is opened */
    }
    bool in_use = is_in_use(p);
    int rc = chassis_auth_secret_open(path, !in_use, &p->secret, err);
    if (rc == 0) {
        note_digest(p);
    } else if (rc == -ENOENT && in_use) {
        rc = refuse_missing(path, err);
    }
    if (rc != 0) {
        chassis_error_wrap(err, "catalyst.devices.secret");
    }
    return rc;
}

/* Whether the key is still valid is decided at each call. */
static bool key_of(void *data, const char *identity, uint8_t ret_key[CHASSIS_HTTP_PSK_LEN])
{
    const struct cat_device_port *p = data;
    struct cat_identity id;
    if (!cat_identity_parse(chassis_view_str(identity), &id)) {
        return false;
    }
    if (chassis_consensus(p->chassis) == NULL) { /* a follower would not see the device accepted */
        cat_attempts_add(id.name);
    }
    cat_identity_key(chassis_buf_view(&p->secret), &id, ret_key);
    return true;
}

static const char *host_of(const struct cat_device_port *p)
{
    return p->address[0] != '\0' ? p->address : chassis_runtime_settings(p->chassis)->bind_address;
}

static int validate_port(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct cat_device_port *p = data;
    if (p->port != 0 && !p->tls && !chassis_runtime_settings(c)->plaintext) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "catalyst.devices.tls is false, so tokens can be read on their "
                                 "way: set service.network.plaintext if a proxy ends TLS");
    }
    return chassis_runtime_claim_port(c, "catalyst.devices.port", host_of(p), p->port, err);
}

static int validate_host_and_secret(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct cat_device_port *p = data;
    char path[PATH_MAX];
    if (p->port != 0 &&
        chassis_runtime_validate_host("catalyst.devices.address", host_of(p), true, err) != 0) {
        return err->code;
    }
    secret_path(chassis_runtime_settings(c), data, path);
    return chassis_runtime_validate_secret_file(c, "catalyst.devices.secret", path, true, err);
}

static int verify_secret(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct cat_device_port *p = data;
    char path[PATH_MAX];
    struct chassis_buf secret = {0};
    secret_path(chassis_runtime_settings(c), data, path);
    int rc = chassis_auth_secret_open(path, false, &secret, err);
    chassis_secret_wipe(&secret);
    if (rc == -ENOENT && p->port == 0) {
        return 0; /* it is made for the first device */
    }
    return rc != 0 ? chassis_error_wrap(err, "catalyst.devices.secret") : 0;
}

static int start_listener(struct cat_device_port *p, struct chassis_error *err)
{
    const struct chassis_settings *s = chassis_runtime_settings(p->chassis);
    struct chassis_server *server = chassis_runtime_server(p->chassis);
    struct chassis_http_options options = {
        .address = host_port_join(host_of(p), (unsigned)p->port, p->listen_at, sizeof p->listen_at),
        .psk = p->tls ? key_of : NULL,
        .psk_data = p,
        .plaintext_beyond_loopback = s->plaintext,
        .server = server,
        .only = p->method,
        .connections_max = (uint32_t)s->connections_max,
        .header_bytes_max = HEADER_BYTES_MAX,
        .body_bytes_max = CAT_EXCHANGE_BYTES_MAX,
    };
    int rc = chassis_http_start(&options, &p->http, err);
    if (rc != 0) {
        chassis_error_wrap(err, "catalyst.devices.port");
    }
    return rc;
}

/* ---- settings ---- */

static void on_begin(void *data)
{
    cat_settings_begin(data);
}

static void on_put(void *data, const char *key, struct chassis_view bytes,
                   const struct informer_meta *meta)
{
    struct chassis_arena arena;
    Core__Registry__KeyValue__V1__Value *value;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = core__registry__key_value__v1__value__decode(bytes, &arena, &value, NULL);
    cat_settings_put(data, key, rc == 0 ? value->data : NULL);
    chassis_arena_fini(&arena);
}

static void on_deleted(void *data, const char *key, uint64_t revision)
{
    cat_settings_put(data, key, NULL);
}

static void on_end(void *data, uint64_t revision)
{
    cat_settings_end(data);
}

static int connect_to_blueprint(struct cat_device_port *p, struct chassis_error *err)
{
    const struct chassis_config_list *urls = &chassis_runtime_settings(p->chassis)->entrypoints;
    struct chassis_buf target = {0};
    if (urls->n == 0) {
        chassis_log_info(chassis_log_module("catalyst.devices"),
                         "devices get no settings: service.entrypoint names no Blueprint");
        return 0;
    }
    int rc = blueprint_target(urls->items, urls->n, &target, err);
    rc = rc == 0 ? chassis_runtime_blueprint_client(p->chassis, (char *)target.data,
                                                    p->catalyst->loop, &p->blueprint, err)
                 : rc;
    chassis_buf_fini(&target);
    return rc;
}

static void follow_settings(struct cat_device_port *p)
{
    static const struct informer_ops ops = {
        .begin = on_begin, .put = on_put, .deleted = on_deleted, .end = on_end};
    const struct informer_options options = {.client = p->blueprint,
                                             .executor = p->catalyst->loop,
                                             .log = chassis_log_module("catalyst.devices"),
                                             .kind = BLUEPRINT_KIND_VALUE,
                                             .prefix = "device",
                                             .ops = &ops,
                                             .data = p->devices};
    if (p->blueprint != NULL && p->devices != NULL) {
        informer_start(&p->informer, &options);
    }
}

/* ---- start and close ---- */

static void subject_filter(const char *subject, struct chassis_buf *out)
{
    EV(Filter__Attributes__ValuesEntry) entry = EV_INIT(FILTER__ATTRIBUTES__VALUES_ENTRY);
    EV(Filter__Attributes__ValuesEntry) *entries = &entry;
    EV(Filter__Attributes) exact = EV_INIT(FILTER__ATTRIBUTES);
    EV(Filter) filter = EV_INIT(FILTER), *filters = &filter;
    EV(GroupConfig) config = EV_INIT(GROUP_CONFIG);
    entry.key = "subject";
    entry.value = (char *)(uintptr_t)subject;
    exact.values = &entries;
    filter.dialect_case = DRAFT__EVENTS__V1__FILTER__DIALECT_EXACT;
    filter.exact = &exact;
    config.filters = &filters;
    exact.n_values = config.n_filters = 1;
    chassis_encode(&config, out);
}

static void on_devices_closed(void *data)
{
    struct cat_device_port *p = data;
    p->devices = NULL;
    p->closed(p->closed_data);
}

int cat_device_port_open(struct cat_device_port *p, struct chassis_error *err)
{
    struct cat_devices_options options = {.broker = p->catalyst->broker,
                                          .groups = p->catalyst->groups,
                                          .loop = p->catalyst->loop,
                                          .log = chassis_log_module("catalyst.devices"),
                                          .subject_filter = subject_filter,
                                          .has_rules = cat_has_rules,
                                          .has_strict_rules = cat_has_strict_rules,
                                          .rules_data = p->chassis};
    int rc = cat_devices_open(&options, &p->devices, err);
    rc = rc == 0 && p->unsaved ? confirm_secret(p, err) : rc;
    follow_settings(p);
    return rc;
}

void cat_device_port_close(struct cat_device_port *p, void (*closed)(void *data), void *data)
{
    if (p->informer.options.ops != NULL) {
        informer_stop(&p->informer);
        p->informer = (struct informer){0};
    }
    if (p->devices != NULL) {
        p->closed = closed;
        p->closed_data = data;
        cat_devices_close(p->devices, on_devices_closed, p);
    } else {
        closed(data);
    }
}

static int open_port(struct cat_device_port *p, struct chassis_error *err)
{
    if (cat_device_port_secret(p, err) != 0 || start_listener(p, err) != 0) {
        return err->code;
    }
    chassis_log_info(chassis_log_module("catalyst.devices"), "listening for devices",
                     chassis_f_str("address", p->listen_at), chassis_f_bool("tls", p->tls));
    return 0;
}

static void retry_opening(struct chassis_timer *timer)
{
    struct cat_device_port *p = chassis_container_of(timer, struct cat_device_port, retry);
    chassis_error_clear(&p->failure);
    if (open_port(p, &p->failure) != 0) {
        chassis_post_after(p->catalyst->loop, timer, RETRY_MS * CHASSIS_NS_PER_MS);
    }
}

static enum chassis_check_state check_port(void *data, struct chassis_buf *ret_why)
{
    const struct cat_device_port *p = data;
    if (p->http != NULL) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_append_str(ret_why, p->failure.text);
    return CHASSIS_CHECK_DEGRADED;
}

/* A lone node has opened its devices by now. */
static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    struct cat_device_port *p = data;
    int rc = chassis_consensus(c) != NULL ? share_secret(p, err) : 0;
    if (rc != 0 || p->port == 0) {
        return rc;
    }
    if (connect_to_blueprint(p, err) != 0) {
        return err->code;
    }
    struct chassis_server *server = chassis_runtime_server(c);
    p->exchange = cat_device_service(p);
    if (chassis_consensus(p->chassis) != NULL) {
        rpc_relay_serve(server, &p->exchange);
    }
    p->method = chassis_server_add_private(server, &p->exchange, p->exchange.type->methods);
    rc = open_port(p, &p->failure);
    if (rc != 0 && !p->optional) {
        *err = p->failure;
        return rc;
    }
    if (rc != 0) { /* the address may come later, or the port become free */
        chassis_log_error(chassis_log_module("catalyst.devices"), "the port for devices is closed",
                          chassis_f_err(&p->failure));
        chassis_with_check(c, "device_port", check_port, p);
        p->retry.run = retry_opening;
        chassis_post_after(p->catalyst->loop, &p->retry, RETRY_MS * CHASSIS_NS_PER_MS);
    }
    follow_settings(p);
    return 0;
}

static void on_listener_stopped(struct chassis_task *task)
{
    struct cat_device_port *p = chassis_container_of(task, struct cat_device_port, stopping);
    p->stopped(p->stopped_data);
}

/* Runs on a worker, because stopping waits for calls that end on the loop. */
static void stop_listener(struct chassis_task *task)
{
    struct cat_device_port *p = chassis_container_of(task, struct cat_device_port, stopping);
    chassis_http_stop(p->http);
    task->run = on_listener_stopped;
    chassis_post(p->catalyst->loop, task);
}

static void close_port(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    struct cat_device_port *p = data;
    chassis_cancel(chassis_loop(p->chassis), &p->retry);
    if (p->http == NULL) {
        closed(closed_data);
        return;
    }
    p->stopped = closed;
    p->stopped_data = closed_data;
    p->stopping.run = stop_listener;
    chassis_post(chassis_workers(p->chassis), &p->stopping);
}

void cat_device_port_add(struct chassis *c, const struct cat_service *catalyst,
                         struct cat_device_port *p)
{
    p->chassis = c;
    p->catalyst = catalyst;
    chassis_with_config(c, cat_device_keys, p);
    chassis_runtime_with_validator(c, (struct chassis_validator){.validate = validate_port,
                                                                 .data = p,
                                                                 .section = "catalyst.devices"});
    chassis_runtime_with_validator(
        c, (struct chassis_validator){
               .validate = validate_host_and_secret, .data = p, .dry_run = true});
    chassis_with_runner(c, &(struct chassis_runner){.start = start, .data = p});
    chassis_runtime_with_closer(c, close_port, p);
    chassis_runtime_with_key_verifier(c, verify_secret, p);
    key_digests_add_check(c);
    chassis_runtime_with_shared_file(c, SECRET_NAME, secret_path, p);
    chassis_with_rpc_handler(c, cat_device_admin_service(p));
}
