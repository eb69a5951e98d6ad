/* The console: one web page for the whole platform. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "auth/token_file.h"
#include "base/host_port.h"
#include "console/rpc/rpc.h"
#include "os/disk.h"
#include "rpc/grpc/proxy.h"
#include "runtime/runtime.h"
#include "runtime/validate.h"
#include "config/redact.h"

/* clang-format off */
#define KEYS(KEY) \
    KEY(blueprint, LIST, "console.blueprint", NULL, "Nodes of Blueprint, as host:port or URLs; default: service.entrypoint.") \
    KEY(catalyst, LIST, "console.catalyst", NULL, "Nodes of Catalyst; default: those of the registry, which get no proof of the cluster secret.") \
    KEY(fuse, LIST, "console.fuse", NULL, "The same for Fuse.") \
    KEY(draco, LIST, "console.draco", NULL, "The same for Draco.") \
    KEY(drasi, LIST, "console.drasi", NULL, "The same for Drasi.") \
    KEY(secret_file, STRING, "console.secret_file", NULL, "File of the cluster's secret, with which the console proves to the configured nodes that it is an operator.") \
    KEY(token_file, STRING, "console.token_file", NULL, "File of a bearer token for the services of the platform.") \
    KEY(ca, STRING, "console.tls.ca", NULL, "PEM file of the authorities for calls that the console makes. Without console.tls.*, those use service.network.tls.*.") \
    KEY(certificate, STRING, "console.tls.certificate", NULL, "PEM file of the certificate for those calls.") \
    KEY(key, STRING, "console.tls.key", NULL, "PEM file of its private key.") \
    KEY(server_name, STRING, "console.tls.server_name", NULL, "Name to expect in the certificates of servers; default: their host.") \
    KEY(proxy, STRING, "console.proxy", NULL, "HTTP proxy for the calls that the console makes, as http://USER:PASSWORD@HOST:PORT. dctl console sets it to call through SSH.", .flags = CHASSIS_CONFIG_SECRET) \
    KEY(session_ms, DURATION, "console.session_life", "12h", "Time after which a session ends.", .min = 1000, .max = 90 * 86400000LL) \
    KEY(invitation_ms, DURATION, "console.invitation_life", "10m", "Time in which the link of an invitation can be used.", .min = 1000, .max = 7 * 86400000LL) \
    KEY(invite, STRING, "console.invite", NULL, "At the start, print an invitation for an operator of this name.") \
    KEY(context, STRING, "console.context", NULL, "Name of the platform, which the page shows.") \
    KEY(files, STRING, "console.files", NULL, "Directory to serve the page from, instead of the files in the program.")
CONFIG_KEYS(config, KEYS);
/* clang-format on */

static struct console console = {.lock = PTHREAD_MUTEX_INITIALIZER};
static struct chassis_buf addresses[SURVEY_PARTS];
static enum url_scheme blueprint_scheme;
static struct chassis_tls_files tls;
static struct chassis_token_file *token;

/* Fills `addresses`. *ret_scheme is that of Blueprint's first node. */
static int read_addresses(const struct chassis_settings *settings, enum url_scheme *ret_scheme,
                          struct chassis_error *err)
{
    const struct chassis_config_list *lists[SURVEY_PARTS] = {
        config.blueprint.n != 0 ? &config.blueprint : &settings->entrypoints, &config.catalyst,
        &config.fuse, &config.draco, &config.drasi};
    if (lists[SURVEY_BLUEPRINT]->n == 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "service.entrypoint names no Blueprint, such as "
                                 "http://127.0.0.1:2221");
    }
    *ret_scheme = host_port_scheme(chassis_view_str(lists[SURVEY_BLUEPRINT]->items[0]));
    for (size_t part = 0; part < SURVEY_PARTS; part++) {
        for (size_t i = 0; i < lists[part]->n; i++) {
            char address[HOST_SIZE];
            struct host_port at;
            if (!host_port_of_url(chassis_view_str(lists[part]->items[i]), address) ||
                !host_port_parse(address, &at)) {
                return chassis_error_set(err, CHASSIS_CONFIG, "console: '%s' is not host:port",
                                         config_quote_value(lists[part]->items[i]).text);
            }
            chassis_buf_printf(&addresses[part], "%s%s", i != 0 ? "," : "", address);
        }
    }
    return 0;
}

/* A certificate for browsers does not rule out a platform without TLS: console.blueprint says http://. */
static const struct chassis_tls_files *choose_tls(const struct chassis_settings *s,
                                                  enum url_scheme scheme)
{
    if (config.ca != NULL || config.certificate != NULL) {
        tls = (struct chassis_tls_files){config.ca, config.certificate, config.key,
                                         config.server_name};
        return &tls;
    }
    tls = (struct chassis_tls_files){s->tls_ca, s->tls_certificate, s->tls_key, config.server_name};
    bool plain = scheme == URL_PLAIN && config.blueprint.n != 0;
    return scheme == URL_TLS || (s->tls_certificate != NULL && !plain) ? &tls : NULL;
}

static int open_key(const char *directory, struct chassis_error *err)
{
    struct chassis_disk *disk = chassis_disk_posix();
    struct chassis_buf path = {0};
    disk->ops->mkdir(disk, directory); /* the next step says what is wrong */
    chassis_buf_printf(&path, "%s/session.key", directory);
    int rc = chassis_auth_secret_open((const char *)path.data, true, &console.key, err);
    chassis_buf_fini(&path);
    if (rc != 0) {
        return chassis_error_wrap(err, "the key of the sessions");
    }
    console_cookie_name(chassis_buf_view(&console.key), console.cookie);
    return 0;
}

static int open_platform(struct chassis *c, enum url_scheme scheme, struct chassis_error *err)
{
    const struct chassis_settings *settings = chassis_runtime_settings(c);
    struct console_targets_options targets = {
        .tls = choose_tls(settings, scheme),
        .ca = settings->tls_ca,
        .secret_file = config.secret_file,
        .token_now = token != NULL ? chassis_token_file_now : NULL,
        .token_data = token,
        .loop = chassis_loop(c),
        .workers = chassis_workers(c),
        .log = chassis_logger(c),
    };
    struct survey_options survey = {.tls = targets.tls,
                                    .cluster_secret_file = config.secret_file,
                                    .token_now = targets.token_now,
                                    .token_data = token,
                                    .series = true};
    for (size_t i = 0; i < SURVEY_PARTS; i++) {
        survey.endpoints[i] = targets.addresses[i] = (const char *)addresses[i].data;
    }
    int rc = console_targets_open(&targets, &console.targets, err);
    return rc != 0 ? rc : survey_new(&survey, &console.survey, err);
}

static int configure(struct chassis *c, void *data, struct chassis_error *err)
{
    if (config.files != NULL && access(config.files, R_OK | X_OK) != 0) {
        return chassis_error_set(err, CHASSIS_CONFIG, "console.files: '%s': %s", config.files,
                                 strerror(errno));
    }
    if (config.invite != NULL && !rpc_actor_valid(chassis_view_str(config.invite))) {
        return chassis_error_set(err, CHASSIS_CONFIG, "console.invite is no valid name");
    }
    if (config.token_file != NULL && chassis_token_file_open(config.token_file, &token, err) != 0) {
        return chassis_error_wrap(err, "console.token_file");
    }
    return read_addresses(chassis_runtime_settings(c), &blueprint_scheme, err);
}

static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct chassis_settings *settings = chassis_runtime_settings(c);
    console.chassis = c;
    console.files = config.files;
    console.context = config.context != NULL ? config.context : "";
    console.session_life_s = (int64_t)(config.session_ms / 1000);
    console.invitation_life_s = (int64_t)(config.invitation_ms / 1000);
    if (config.proxy != NULL) {
        rpc_grpc_use_proxy((char *)(uintptr_t)config.proxy);
    }
    int rc = open_key(settings->data_directory, err);
    return rc != 0 ? rc : open_platform(c, blueprint_scheme, err);
}

static void announce(struct chassis *c, void *data)
{
    struct chassis_buf url = {0};
    struct chassis_error ignored = {0}; /* the name was checked */
    console_address(&console, NULL, &url);
    if (config.invite != NULL) {
        console_make_invitation(&console, config.invite, CONSOLE_OPERATOR, &url, &ignored);
    }
    printf("The console is at %s\n", (const char *)url.data);
    fflush(stdout);
    chassis_buf_fini(&url);
    console_ask_for_rights(&console);
}

static enum chassis_check_state check_blueprint(void *data, struct chassis_buf *ret_why)
{
    if (console.targets == NULL) {
        return CHASSIS_CHECK_OK;
    }
    console_knows_rules(&console); /* before Blueprint may fail */
    return console_targets_check(console.targets, ret_why);
}

static enum chassis_check_state check_rights(void *data, struct chassis_buf *ret_why)
{
    if (!console.refused) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_append_str(ret_why, CONSOLE_REFUSED);
    return CHASSIS_CHECK_DEGRADED;
}

/* It also runs after a start that failed. */
static void close_platform(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    struct console_targets *targets = console.targets;
    console.targets = NULL;
    survey_free(console.survey);
    if (targets != NULL) {
        console_targets_close(targets, closed, closed_data);
    } else {
        closed(closed_data);
    }
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("console", argc, argv);
    struct chassis_http_route files = console_files_route(&console);
    struct chassis_http_route calls = console_call_route(&console);
    chassis_runtime_with_platform_service(c, "2200");
    chassis_runtime_with_http_offset(c, 100);
    /* Else the page's own calls would fill the traces that it shows. */
    chassis_runtime_with_default(c, "service.tracing.rate", "0");
    chassis_runtime_with_validator(c, (struct chassis_validator){.validate = configure});
    chassis_with_runner(c, &(struct chassis_runner){.start = start, .ready = announce});
    chassis_runtime_with_closer(c, close_platform, NULL);
    chassis_with_check(c, "processes", check_blueprint, NULL);
    chassis_with_check(c, "rights", check_rights, NULL);
    chassis_with_http_route(c, &files);
    chassis_with_http_route(c, &calls);
    chassis_with_rpc_handler(c, console_rpc_service(&console));
    chassis_register(c, "console", NULL, 0);
    int code = chassis_run(c);
    chassis_token_file_close(token);
    chassis_secret_wipe(&console.key);
    for (size_t i = 0; i < SURVEY_PARTS; i++) {
        chassis_buf_fini(&addresses[i]);
    }
    return code;
}
