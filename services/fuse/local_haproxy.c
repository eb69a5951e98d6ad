#include "local_haproxy.h"

#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/keys.h"
#include "base/assert.h"
#include "base/hash.h"
#include "base/utf8.h"
#include "fuse/haproxy/process.h"
#include "fuse/haproxy/render.h"
#include "fuse/haproxy/text.h"
#include "os/disk.h"
#include "runtime/drain.h"
#include "runtime/runtime.h"
#include "runtime/validate.h"

#define KEYS(KEY)                                                                                  \
    KEY(enabled, BOOL, "fuse.haproxy.enabled", "false",                                            \
        "Keep an HAProxy on this machine in step.")                                                \
    KEY(program, STRING, "fuse.haproxy.program", "haproxy",                                        \
        "The program. A name is looked for in the PATH, then in /usr/local/sbin and /usr/sbin.")   \
    KEY(directory, STRING, "fuse.haproxy.directory", NULL,                                         \
        "Its files and sockets, at most 80 bytes; empty = the folder \"haproxy\" of the data "     \
        "directory, or one in /tmp if that is too long.")                                          \
    KEY(group, STRING, "fuse.haproxy.group", "haproxy", "Its node group.")                         \
    KEY(allows_half_close, BOOL, "fuse.haproxy.allow_half_close", "false",                         \
        "Answer clients that close their sending side after the request. Calls of clients that "   \
        "have left then stay open for a minute or more.")                                          \
    KEY(max_connections, INT, "fuse.haproxy.max_connections", "50000",                             \
        "Connections of clients it takes at a time; fewer where fewer files may be open.",         \
        .min = 1, .max = 1000000)                                                                  \
    KEY(max_old_workers, INT, "fuse.haproxy.max_old_workers", "64",                                \
        "A reload leaves a worker behind while that has connections. Of more than so many, the "   \
        "oldest is ended.",                                                                        \
        .min = 1, .max = 100)                                                                      \
    KEY(route_metrics, BOOL, "fuse.haproxy.route_metrics", "true",                                 \
        "Count the requests of each route. HAProxy then reports every request to Fuse.")           \
    KEY(stop, BOOL, "fuse.haproxy.stop", "false",                                                  \
        "End it with Fuse; else it goes on and the next Fuse takes it over.")                      \
    KEY(stop_on_sigterm, BOOL, "fuse.haproxy.stop_on_sigterm", "false",                            \
        "End it with Fuse only after SIGTERM. For a supervisor that restarts Fuse with SIGINT.")
CONFIG_KEYS(config, KEYS);

enum { TEXT_MAX = 2048 }; /* bytes of a proxy's error text in a record */

/* ---- routes that HAProxy rejects ---- */

static char *cut(struct chassis_arena *arena, const char *text)
{
    size_t len = strlen(text), kept = 0;
    while (kept < len) {
        size_t step = chassis_utf8_len((const uint8_t *)text + kept, len - kept);
        if (step == 0 || kept + step > TEXT_MAX) {
            break;
        }
        kept += step;
    }
    return chassis_arena_strndup(arena, text, kept);
}

static void on_refused(const struct fuse_entry *entry, const struct fuse_entry *accepted,
                       const char *text, void *data)
{
    struct fuse_local_haproxy *local = data;
    struct fuse_core *core = local->core;
    const struct fuse_entry *newest = fuse_model_route(core->model, entry->route->name);
    if (entry->version != newest->version && entry->route->closed != NULL) {
        return; /* a replacement that is refused too: the adapter keeps its closed form */
    }
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    fuse_xds_refused(core->xds, config.group, newest, accepted, "haproxy", cut(&arena, text));
    chassis_arena_fini(&arena);
    fuse_lookups_follow(core->lookups, fuse_xds_snapshot(core->xds, config.group));
}

/* ---- lifecycle ---- */

static void on_model_changed(void *data, const struct fuse_change *change)
{
    struct fuse_local_haproxy *local = data;
    if (local->haproxy != NULL) {
        fuse_haproxy_changed(local->haproxy, change);
    }
}

static bool looking_up(void *data)
{
    const struct fuse_local_haproxy *local = data;
    return fuse_lookups_pending(local->core->lookups) || fuse_xds_is_fetching(local->core->xds);
}

/* Paths of sockets are short. A data directory that is too deep gets a folder in /tmp, always the
 * same one, which nobody else may have made. */
static int shorten(char path[PATH_MAX], struct chassis_error *err)
{
    struct stat st;
    unsigned long long hash = chassis_fnv1a(path, strlen(path));
    snprintf(path, PATH_MAX, "/tmp/draft-haproxy-%u-%016llx", (unsigned)geteuid(), hash);
    if ((mkdir(path, 0700) != 0 && errno != EEXIST) || lstat(path, &st) != 0) {
        return chassis_error_code(err, -errno, "make '%s'; set fuse.haproxy.directory", path);
    }
    if (!S_ISDIR(st.st_mode) || st.st_uid != geteuid() || (st.st_mode & 077) != 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "'%s' is not a folder of this user alone: remove it, or set "
                                 "fuse.haproxy.directory",
                                 path);
    }
    return 0;
}

/* Returns the absolute path of HAProxy's directory. Creates it if it is missing. */
static int directory_of(const char *data_directory, char ret_path[PATH_MAX],
                        struct chassis_error *err)
{
    char text[PATH_MAX], base[PATH_MAX];
    struct chassis_disk *disk = chassis_disk_posix();
    bool own = config.directory != NULL && config.directory[0] != '\0';
    int n = snprintf(text, sizeof text, "%s%s", own ? config.directory : data_directory,
                     own ? "" : "/haproxy");
    if (n < 0 || n >= (int)sizeof text ||
        (!own && (errno = -disk->ops->mkdir(disk, data_directory)) != 0) ||
        (text[0] != '/' && getcwd(base, sizeof base) == NULL)) {
        return chassis_error_code(err, errno != 0 ? -errno : -ENAMETOOLONG,
                                  "fuse.haproxy.directory '%.200s'", text);
    }
    n = snprintf(ret_path, PATH_MAX, "%s%s%s", text[0] != '/' ? base : "",
                 text[0] != '/' ? "/" : "", text);
    if (!own && n > FUSE_PLAN_DIRECTORY_MAX) {
        return shorten(ret_path, err);
    }
    return n < PATH_MAX ? 0
                        : chassis_error_set(err, CHASSIS_CONFIG,
                                            "fuse.haproxy.directory '%.200s': too long", text);
}

static int validate_directory(struct chassis *c, struct chassis_error *err)
{
    const char *data_directory = chassis_runtime_settings(c)->data_directory;
    char path[PATH_MAX] = "";
    if (config.directory == NULL || config.directory[0] == '\0') {
        return chassis_runtime_validate_directory(c, "service.data_directory", data_directory, err);
    }
    if (directory_of(data_directory, path, err) != 0) {
        return err->code;
    }
    if (strlen(path) > FUSE_PLAN_DIRECTORY_MAX || !fuse_text_is_plain(path)) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "fuse.haproxy.directory: '%.200s' must be at most %d printable bytes", path,
            FUSE_PLAN_DIRECTORY_MAX);
    }
    return chassis_runtime_validate_directory(c, "fuse.haproxy.directory", path, err);
}

int fuse_local_haproxy_validate(struct chassis *c, const struct fuse_statics *statics,
                                struct chassis_error *err)
{
    if (!config.enabled) {
        return 0;
    }
    for (unsigned i = 0; i < statics->n_listeners; i++) {
        const struct fuse_socket_listener *l = &statics->listeners[i];
        if (l->access_log != NULL && strcmp(l->access_log, "-") != 0 &&
            fuse_listener_in_group(l, config.group) &&
            chassis_runtime_validate_file(c, "access_log", l->access_log, err) != 0) {
            return chassis_error_wrap(err, "listener '%s'", l->name);
        }
    }
    return validate_directory(c, err);
}

int fuse_local_haproxy_open(struct fuse_local_haproxy *local, struct fuse_core *core,
                            struct chassis *c, struct chassis_error *err)
{
    const struct chassis_settings *settings = chassis_runtime_settings(c);
    char directory[PATH_MAX];
    *local = (struct fuse_local_haproxy){.core = core, .log = chassis_log_module("fuse.haproxy")};
    if (!config.enabled && !config.stop_on_sigterm) {
        return 0;
    }
    int rc = directory_of(settings->data_directory, directory, err);
    if (rc != 0) {
        return rc;
    }
    if (!config.enabled) { /* it may have been enabled before this restart */
        pid_t left = fuse_master_of_file(directory);
        if (left != 0) {
            kill(left, SIGTERM);
        }
        return 0;
    }
    struct fuse_haproxy_options options = {
        .snapshot = fuse_xds_snapshot(core->xds, config.group),
        .statics = core->options.statics,
        .proxies = &core->proxies,
        .loop = chassis_runtime_loop(c),
        .workers = chassis_workers(c),
        .log = local->log,
        .wall_ns = core->options.wall_ns,
        .program = config.program,
        .directory = directory,
        .max_connections = (unsigned)config.max_connections,
        .allows_half_close = config.allows_half_close,
        .max_old_workers = (unsigned)config.max_old_workers,
        .route_metrics = config.route_metrics,
        .stop_with_us = config.stop,
        .grace_ms = settings->drain_grace_ms,
        .stream_grace_ms = chassis_runtime_work_grace_ms(c),
        .quarantine = on_refused,
        .looking_up = looking_up,
        .data = local,
    };
    rc = fuse_haproxy_open(&options, &local->haproxy, err);
    if (rc == 0) {
        fuse_lookups_follow(core->lookups, options.snapshot);
        fuse_model_listen(core->model, &(struct fuse_model_listener){on_model_changed, local});
    }
    return rc;
}

bool fuse_local_haproxy_is_enabled(void)
{
    return config.enabled;
}

void fuse_local_haproxy_synced(struct fuse_local_haproxy *local)
{
    if (local->haproxy != NULL) {
        fuse_haproxy_ready(local->haproxy);
    }
}

void fuse_local_haproxy_changed(struct fuse_local_haproxy *local, const char *group)
{
    if (local->haproxy != NULL && (group == NULL || strcmp(group, config.group) == 0)) {
        fuse_haproxy_changed(local->haproxy, NULL);
    }
    if (local->haproxy != NULL && group == NULL) {
        fuse_lookups_follow(local->core->lookups,
                            fuse_xds_snapshot(local->core->xds, config.group));
    }
}

void fuse_local_haproxy_addresses_changed(struct fuse_local_haproxy *local)
{
    if (local->haproxy != NULL) {
        fuse_haproxy_addresses_changed(local->haproxy);
    }
}

void fuse_local_haproxy_close(struct fuse_local_haproxy *local, void (*closed)(void *data),
                              void *data)
{
    struct fuse_haproxy *haproxy = local->haproxy;
    local->haproxy = NULL; /* the model goes on changing until the core stops */
    if (haproxy != NULL) {
        if (config.stop_on_sigterm && chassis_runtime_stop_signal() == SIGTERM) {
            fuse_haproxy_stop_on_close(haproxy);
        }
        fuse_haproxy_close(haproxy, closed, data);
    } else {
        closed(data);
    }
}
