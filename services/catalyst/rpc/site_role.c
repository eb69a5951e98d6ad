#include "catalyst/rpc/site_role.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/assert.h"
#include "base/text.h"
#include "catalyst/rpc/sites.h"
#include "catalyst/sites/target.h"
#include "platform/blueprint.h"
#include "runtime/cluster/service.h"
#include "runtime/runtime.h"
#include "runtime/validate.h"

#define PACKAGED_CONFIG "catalyst.yaml"

enum { SITES_LEVEL = 4 }; /* of consensus/version.h: every node knows the rows of sites */

CONFIG_TABLE(cat_site_keys, cat_site_role, CAT_SITE_KEYS);

int cat_site_role_check_cluster(const struct cat_site_role *r, struct chassis_error *err)
{
    struct chassis_consensus *node = chassis_consensus(r->chassis);
    struct chassis_consensus_status status;
    if (node == NULL) {
        return 0;
    }
    chassis_consensus_status(node, &status);
    return status.level >= SITES_LEVEL
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "sites need release 0.6.0 on all nodes of Catalyst: finish the "
                                   "upgrade");
}

int cat_site_role_check_deletion(const struct cat_site_role *r, const char *stream,
                                 struct chassis_error *err)
{
    size_t n = 0;
    struct cat_site_class *const *classes =
        r->centre != NULL ? cat_centre_classes(r->centre, &n) : NULL;
    for (size_t i = 0; i < n; i++) {
        if (classes[i]->n_sites != 0 && cat_link_routes_have(&classes[i]->routes, stream, false)) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "stream '%s' is copied to the sites of class '%s': purge it "
                                     "instead, or take it out of that class first",
                                     stream, classes[i]->routes.class_name);
        }
    }
    uint64_t events =
        r->site != NULL ? cat_own_site_unsettled(r->site, chassis_view_str(stream)) : 0;
    return events == 0 ? 0
                       : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                           "the centre has not confirmed %" PRIu64
                                           " events of stream '%s': wait for that, or purge it "
                                           "instead, which counts them as lost",
                                           events, stream);
}

/* ---- a term ---- */

static int open_site(struct cat_site_role *r, struct chassis_error *err)
{
    const struct cat_own_site_options options = {.chassis = r->chassis,
                                                 .broker = r->catalyst->broker,
                                                 .devices = r->devices->devices,
                                                 .groups = r->catalyst->groups,
                                                 .blueprint = r->blueprint,
                                                 .file = r->file,
                                                 .callable = r->callable,
                                                 .reachable = r->reachable,
                                                 .report_ms = r->report_ms,
                                                 .trusts_clock = r->trusts_clock,
                                                 .rescue = r->rescue,
                                                 .update_file = r->update_file,
                                                 .directory = r->directory,
                                                 .started_ns = r->started_ns,
                                                 .memory_max = r->memory_max};
    if (cat_site_role_check_cluster(r, NULL) != 0) {
        chassis_post_after(r->catalyst->loop, &r->upgraded, CHASSIS_NS_PER_S);
        return 0;
    }
    return cat_own_site_open(&options, &r->site, err);
}

static void on_upgraded(struct chassis_timer *timer)
{
    struct cat_site_role *r = chassis_container_of(timer, struct cat_site_role, upgraded);
    struct chassis_error err = {0};
    if (open_site(r, &err) != 0) {
        chassis_runtime_fail(r->chassis, err.text);
    }
}

int cat_site_role_open(struct cat_site_role *r, struct chassis_error *err)
{
    const struct cat_centre_options options = {.broker = r->catalyst->broker,
                                               .loop = r->catalyst->loop,
                                               .log = chassis_log_module("catalyst.sites"),
                                               .blueprint = r->port != 0 ? r->blueprint : NULL,
                                               .listens = r->port != 0,
                                               .memory_max = r->memory_max};
    int rc = cat_centre_open(&options, &r->centre, err);
    if (rc != 0) {
        return rc;
    }
    cat_site_port_serve(r->site_port, cat_centre_links(r->centre));
    return r->file != NULL ? open_site(r, err) : 0;
}

static void close_centre(void *data)
{
    struct cat_site_role *r = data;
    struct cat_centre *centre = r->centre;
    r->centre = NULL;
    if (centre != NULL) {
        cat_centre_close(centre, r->closed, r->closed_data);
    } else {
        r->closed(r->closed_data);
    }
}

void cat_site_role_close(struct cat_site_role *r, void (*closed)(void *data), void *data)
{
    struct cat_own_site *site = r->site;
    r->closed = closed;
    r->closed_data = data;
    r->site = NULL;
    chassis_cancel(r->catalyst->loop, &r->upgraded);
    cat_site_port_serve(r->site_port, NULL);
    if (site != NULL) {
        cat_own_site_close(site, close_centre, r);
    } else {
        close_centre(r);
    }
}

/* ---- a site ---- */

/* Reports split the causes of all checks at "; ". */
static enum chassis_check_state check_centre(void *data, struct chassis_buf *ret_why)
{
    struct cat_site_role *r = data;
    size_t from = ret_why->len;
    if (r->unusable.code != 0) {
        chassis_buf_append_str(ret_why, r->unusable.text);
    } else if (r->upgraded.due_ns != 0) {
        chassis_buf_append_str(ret_why, "no link until all nodes of Catalyst run release 0.6.0");
    } else if (r->site == NULL || cat_own_site_is_well(r->site, ret_why)) {
        return CHASSIS_CHECK_OK; /* without a site another node leads */
    }
    for (size_t i = from; i < ret_why->len; i++) {
        ret_why->data[i] = ret_why->data[i] == ';' ? ',' : ret_why->data[i];
    }
    return CHASSIS_CHECK_DEGRADED;
}

static enum chassis_check_state check_copying(void *data, struct chassis_buf *ret_why)
{
    const struct cat_site_role *r = data;
    uint64_t events = 0;
    const char *stream = r->site != NULL ? cat_own_site_uncopied(r->site, &events) : NULL;
    const char *problem = r->site != NULL ? cat_own_site_settings_problem(r->site) : NULL;
    if (stream == NULL && problem != NULL) {
        chassis_buf_printf(ret_why, "%s: see dctl sites class stream", problem);
        return CHASSIS_CHECK_DEGRADED;
    }
    if (stream == NULL) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_printf(ret_why,
                       "stream '%s' has %" PRIu64
                       " events that the centre lacks, but the site's class no "
                       "longer copies it: see dctl sites class update",
                       stream, events);
    return CHASSIS_CHECK_DEGRADED;
}

void cat_site_ping(struct chassis_call *call, const SITE(PingRequest) * req)
{
    const struct cat_site_role *r = cat_service_of(call)->sites;
    struct cat_own_site_ping ping = {.problem = "no link to the centre"};
    SITE(PingResponse) res = SITE_INIT(PING_RESPONSE);
    if (r->file == NULL && r->unusable.code == 0) {
        chassis_call_fail(call, CHASSIS_NOT_FOUND, "this Catalyst is no site");
        return;
    }
    if (r->site != NULL) {
        ping = cat_own_site_ping(r->site);
    }
    res.heard = ping.heard;
    res.problem = UNCONST(ping.problem);
    res.copying = ping.copying;
    chassis_call_reply(call, &res);
}

static bool find_file(const struct cat_site_role *r, char ret_path[PATH_MAX])
{
    const char *config = chassis_runtime_config_file(r->chassis);
    struct stat info;
    if (r->path[0] != '\0' || config == NULL) {
        snprintf(ret_path, PATH_MAX, "%s", r->path);
        return r->path[0] != '\0';
    }
    const char *slash = strrchr(config, '/'), *name = slash != NULL ? slash + 1 : config;
    snprintf(ret_path, PATH_MAX, "%.*ssite", (int)(name - config), config);
    return strcmp(name, PACKAGED_CONFIG) == 0 && stat(ret_path, &info) == 0 &&
           S_ISREG(info.st_mode);
}

bool cat_site_role_is_site(const struct cat_site_role *r)
{
    char path[PATH_MAX];
    return r->port == 0 && find_file(r, path);
}

/* For dctl machine join. A node that has no usable file neither gives nor takes one. */
static void shared_path(const struct chassis_settings *settings, void *data,
                        char ret_path[PATH_MAX])
{
    const struct cat_site_role *r = data;
    if (r->file == NULL || !find_file(r, ret_path)) {
        ret_path[0] = '\0';
    }
}

static int read_file(const char *path, struct cat_site_file *file, struct chassis_error *err)
{
    struct chassis_buf text = {0};
    int rc = chassis_text_load(path, CAT_SITE_FILE_MAX, &text, err);
    if (rc != 0) {
        return rc;
    }
    rc = cat_site_file_parse(chassis_buf_view(&text), file, err);
    if (rc != 0) {
        chassis_error_wrap(err, "'%s'", path);
    }
    if (text.len != 0) {
        explicit_bzero(text.data, text.len);
    }
    chassis_buf_fini(&text);
    return rc;
}

static int load_site_file(const struct cat_site_role *r, const char *path,
                          struct cat_site_file *file, struct chassis_error *err)
{
    if (r->port != 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "'%s' is ignored: a centre (catalyst.sites.port) cannot be a site",
                                 path);
    }
    if (read_file(path, file, err) != 0) {
        return chassis_error_wrap(err, "the site file is unusable, so there is no link");
    }
    return 0;
}

/* A board far away must keep serving its own services, so a bad file only degrades it. */
static void become_site(struct cat_site_role *r, const char *path)
{
    struct cat_site_file file;
    chassis_with_check(r->chassis, CAT_CENTRE_CHECK, check_centre, r);
    chassis_with_check(r->chassis, "copying", check_copying, r);
    if (load_site_file(r, path, &file, &r->unusable) == 0) {
        r->file = memcpy(chassis_base_alloc(sizeof file), &file, sizeof file);
        explicit_bzero(file.key, sizeof file.key);
    }
}

/* ---- a centre ---- */

static enum chassis_check_state check_sites(void *data, struct chassis_buf *ret_why)
{
    const struct cat_site_role *r = data;
    size_t n = 0;
    if (r->centre != NULL && r->port == 0) {
        cat_centre_sites(r->centre, &n);
    }
    if (n == 0) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_append_str(ret_why, "no site can connect: set catalyst.sites.port on every node");
    return CHASSIS_CHECK_DEGRADED;
}

static const char *host_of(const struct cat_site_role *r)
{
    return r->address[0] != '\0' ? r->address : chassis_runtime_settings(r->chassis)->bind_address;
}

int cat_site_role_addresses(const struct cat_site_role *r, struct cat_site_file *file,
                            struct chassis_error *err)
{
    const char *host = host_of(r);
    if (r->port == 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "this Catalyst is no centre: start it with catalyst.sites.port");
    }
    if (r->dialled.n == 0 && host[strspn(host, "0.:[]*")] == '\0') {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "set catalyst.sites.public to the addresses that sites dial");
    }
    int rc = r->dialled.n == 0 ? cat_site_file_add_address(file, r->listen_at, err) : 0;
    for (size_t i = 0; rc == 0 && i < r->dialled.n; i++) {
        rc = cat_site_file_add_address(file, r->dialled.items[i], err);
    }
    return rc;
}

static bool key_of(void *data, const char *text, uint8_t ret_key[CAT_LINK_KEY_LEN])
{
    const struct cat_site_role *r = data;
    struct cat_site_identity identity;
    if (!cat_site_identity_parse(text, &identity)) {
        return false;
    }
    cat_site_key(chassis_buf_view(&r->devices->secret), &identity, ret_key);
    return true;
}

/* A lone node has opened its term by now. */
static int start_port(struct chassis *c, void *data, struct chassis_error *err)
{
    struct cat_site_role *r = data;
    const struct cat_site_port_options options = {c, r->listen_at, key_of, r};
    if (r->port == 0) {
        return 0;
    }
    if (cat_device_port_secret(r->devices, err) != 0) {
        return err->code;
    }
    if (cat_site_port_start(&options, &r->site_port, err) != 0) {
        return chassis_error_wrap(err, "catalyst.sites.port");
    }
    if (r->centre != NULL) {
        cat_site_port_serve(r->site_port, cat_centre_links(r->centre));
    }
    return 0;
}

static void stop_port(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    cat_site_port_stop(((struct cat_site_role *)data)->site_port);
    closed(closed_data);
}

/* ---- the process ---- */

static int validate_public(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct cat_site_role *r = data;
    struct cat_site_file file = {0};
    for (size_t i = 0; i < r->dialled.n; i++) {
        if (cat_site_file_add_address(&file, r->dialled.items[i], err) != 0) {
            err->code = CHASSIS_CONFIG;
            return chassis_error_wrap(err, "catalyst.sites.public");
        }
    }
    return 0;
}

static int validate_reachable(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct cat_site_role *r = data;
    for (size_t i = 0; i < r->reachable.n; i++) {
        if (cat_site_target_parse(r->reachable.items[i], &(struct cat_site_target){0}, err) != 0) {
            return chassis_error_wrap(err, "catalyst.site.reachable");
        }
    }
    return 0;
}

static int validate_callable(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct cat_site_role *r = data;
    for (size_t i = 0; i < r->callable.n; i++) {
        if (cat_callable_check(r->callable.items[i], err) != 0) {
            return err->code;
        }
    }
    return 0;
}

/* Validates the port of a centre, or the file of a site. With a bad file a site starts, but has no link. */
static int validate_role(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct cat_site_role *r = data;
    char path[PATH_MAX];
    if (find_file(r, path)) {
        struct cat_site_file file;
        int rc = load_site_file(r, path, &file, err);
        explicit_bzero(file.key, sizeof file.key);
        return rc;
    }
    if (r->port == 0) {
        return 0;
    }
    if (chassis_runtime_validate_host("catalyst.sites.address", host_of(r), true, err) != 0) {
        return err->code;
    }
    return chassis_runtime_claim_port(c, "catalyst.sites.port", host_of(r), r->port, err);
}

static int connect_to_blueprint(struct cat_site_role *r, struct chassis_error *err)
{
    const struct chassis_config_list *urls = &chassis_runtime_settings(r->chassis)->entrypoints;
    struct chassis_buf target = {0};
    if (urls->n == 0) {
        chassis_log_info(chassis_log_module("catalyst.sites"),
                         "no records are copied: service.entrypoint names no Blueprint");
        return 0;
    }
    int rc = blueprint_target(urls->items, urls->n, &target, err);
    if (rc == 0) {
        rc = chassis_runtime_blueprint_client(r->chassis, (char *)target.data, r->catalyst->loop,
                                              &r->blueprint, err);
    }
    chassis_buf_fini(&target);
    return rc;
}

int cat_site_role_configure(struct cat_site_role *r, const char *directory,
                            size_t publish_bytes_max, struct chassis_error *err)
{
    char path[PATH_MAX];
    r->directory = directory;
    r->memory_max = 4 * (publish_bytes_max < 64 << 20 ? publish_bytes_max : 64 << 20);
    r->started_ns = chassis_now_ns(r->catalyst->loop);
    r->upgraded.run = on_upgraded;
    host_port_join(host_of(r), (unsigned)r->port, r->listen_at, sizeof r->listen_at);
    if (find_file(r, path)) {
        become_site(r, path);
    }
    return r->port != 0 || r->file != NULL ? connect_to_blueprint(r, err) : 0;
}

void cat_site_role_add(struct chassis *c, struct cat_service *catalyst,
                       struct cat_device_port *devices, struct cat_site_role *r)
{
    r->chassis = c;
    r->catalyst = catalyst;
    r->devices = devices;
    catalyst->sites = r;
    chassis_with_config(c, cat_site_keys, r);
    chassis_runtime_with_validator(
        c, (struct chassis_validator){
               .validate = validate_public, .data = r, .section = "catalyst.sites.public"});
    chassis_runtime_with_validator(
        c, (struct chassis_validator){
               .validate = validate_reachable, .data = r, .section = "catalyst.site.reachable"});
    chassis_runtime_with_validator(
        c, (struct chassis_validator){
               .validate = validate_callable, .data = r, .section = "catalyst.site.callable"});
    chassis_runtime_with_validator(
        c, (struct chassis_validator){.validate = validate_role, .data = r, .dry_run = true});
    chassis_with_runner(c, &(struct chassis_runner){.start = start_port, .data = r});
    chassis_runtime_with_closer(c, stop_port, r);
    chassis_runtime_with_shared_file(c, "site", shared_path, r);
    chassis_with_check(c, "sites", check_sites, r);
    chassis_with_rpc_handler(c, cat_site_service(catalyst));
}

void cat_site_role_fini(struct cat_site_role *r)
{
    cat_site_port_free(r->site_port);
    if (r->file != NULL) {
        explicit_bzero(r->file->key, sizeof r->file->key);
    }
    free(r->file);
}
