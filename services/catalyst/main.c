/* Catalyst: a durable broker of CloudEvents. */
#include <stdio.h>

#include "catalyst/broker/broker.h"
#include "catalyst/broker/journal_log.h"
#include "catalyst/engines/engines.h"
#include "catalyst/groups/groups.h"
#include "catalyst/push/push.h"
#include "catalyst/rpc/devices.h"
#include "catalyst/rpc/rpc.h"
#include "os/disk.h"
#include "os/os.h"
#include "runtime/fit.h"
#include "runtime/runtime.h"

/* Room for an event of 64 KB in binary mode, plus the server's overhead for about 2,000 headers. */
enum { HEADER_BYTES_MAX = 192 << 10 };

#define KEYS(KEY)                                                                                  \
    KEY(directory, STRING, "catalyst.journal.directory", NULL,                                     \
        "Where the events are kept; empty = the folder \"journal\" of the data directory.")        \
    KEY(segment_bytes, SIZE, "catalyst.journal.segment-bytes", "64MiB",                            \
        "Size of one file of the journal, bytes; a multiple of 4096. The default is lower on a "   \
        "small file system.",                                                                      \
        .min = 4 << 20, .max = 1 << 30)                                                            \
    KEY(reserve_bytes, SIZE, "catalyst.journal.reserve-bytes", "128MiB",                           \
        "Free disk space below which events are refused, bytes. The default is at most 30 % "      \
        "of the file system.",                                                                     \
        .min = 1 << 20, .max = INT64_MAX)                                                          \
    KEY(idle_mark_ms, DURATION, "catalyst.journal.idle-mark", "5ms",                               \
        "As raft.idle_mark, for the journal of the events.", .min = 1, .max = 3600000)             \
    KEY(cache_bytes, SIZE, "catalyst.journal.cache-bytes", "1MiB",                                 \
        "Newest events of one stream kept in memory, bytes; 64 MiB over all.", .min = 64 << 10,    \
        .max = 1 << 30)
CONFIG_KEYS(journal, KEYS);

/* Filled in by the tables of keys. */
static struct {
    struct cat_broker_options broker;
    struct cat_push_options push;
} config;

static struct {
    struct chassis_executor *writer, *preparer;
    struct chassis_journal *journal;
    char directory[600]; /* of the journal */
    struct cat_engines engines;
    struct cat_broker *broker;
    struct cat_groups *groups;
    struct cat_push *push;
    struct cat_service service;
    struct cat_device_port devices;
} node;

static int64_t wall_ns(void *data)
{
    return chassis_wall_ns(chassis_clock_posix());
}

static int open_journal(struct chassis *c, struct chassis_error *err)
{
    const struct chassis_settings *own = chassis_runtime_settings(c);
    struct chassis_disk *disk = chassis_disk_posix();
    char *path = node.directory;
    if (journal.directory != NULL && journal.directory[0] != '\0') {
        snprintf(path, sizeof node.directory, "%s", journal.directory);
    } else {
        int rc = disk->ops->mkdir(disk, own->data_directory);
        if (rc < 0) {
            return chassis_error_code(err, rc, "make directory '%s'", own->data_directory);
        }
        snprintf(path, sizeof node.directory, "%s/journal", own->data_directory);
    }
    if (journal.segment_bytes % 4096 != 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "catalyst.journal.segment-bytes: not a multiple of 4096");
    }
    int rc = chassis_os_thread_start_low_latency("journal", &node.writer);
    rc = rc == 0 ? chassis_os_thread_start("prepare", &node.preparer) : rc;
    if (rc < 0) {
        return chassis_error_code(err, rc, "start the threads of the journal");
    }
    struct chassis_fit fit = chassis_runtime_fit(path);
    /* More than the reserve of a Blueprint on the same partition, which must keep working. */
    uint64_t reserve = fit.tenth != UINT64_MAX ? fit.tenth * 3 : UINT64_MAX;
    struct chassis_journal_options options = {
        .disk = disk,
        .directory = path,
        .owner = chassis_loop(c),
        .writer = node.writer,
        .preparer = node.preparer,
        .log = chassis_log_module("journal"),
        .repair = "Catalyst has no other copy: put back a backup of the whole data directory. "
                  "Without this journal it starts with no streams, groups or events",
        .segment_bytes = chassis_runtime_at_most(c, "catalyst.journal.segment-bytes",
                                                 journal.segment_bytes, fit.segment),
        .reserve_bytes = chassis_runtime_at_most(c, "catalyst.journal.reserve-bytes",
                                                 journal.reserve_bytes, reserve),
        .idle_mark_ms = (unsigned)journal.idle_mark_ms,
        .pending_bytes_max = 2 * config.broker.publish_bytes_max, /* the broker refuses first */
        .cache_bytes_per_stream = journal.cache_bytes,
        .sync_interval_ms = CAT_JOURNAL_SYNC_MS,
        .live_percent = 50,
    };
    return chassis_journal_open(&options, &node.journal, err);
}

static int secret(void *data, const char *name, struct chassis_buf *ret_secret,
                  struct chassis_error *err)
{
    return chassis_secret(data, name, ret_secret, err);
}

static enum chassis_check_state check_engines(void *data, struct chassis_buf *ret_why)
{
    bool well = node.broker == NULL || cat_engines_are_well(&node.engines, node.broker, ret_why);
    return well ? CHASSIS_CHECK_OK : CHASSIS_CHECK_DEGRADED;
}

static int init_engines(struct chassis *c, struct chassis_error *err)
{
    const struct cat_engines_options options = {.loop = chassis_loop(c),
                                                .log = chassis_log_module("catalyst.engines"),
                                                .directory = node.directory,
                                                .secret = secret,
                                                .secret_data = c};
    chassis_with_check(c, "engines", check_engines, NULL);
    return cat_engines_init(&node.engines, &options, err);
}

static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    int rc = cat_push_check_origin(config.push.origin, err);
    rc = rc == 0 ? init_engines(c, err) : rc;
    rc = rc == 0 ? open_journal(c, err) : rc;
    if (rc < 0) {
        return rc;
    }
    chassis_runtime_with_journal_checks(c, node.journal);
    config.broker.journal = node.journal;
    config.broker.loop = chassis_loop(c);
    config.broker.workers = chassis_workers(c);
    config.broker.log = chassis_logger(c);
    config.broker.wall_ns = wall_ns;
    config.broker.engine = cat_engines_get;
    config.broker.engine_data = &node.engines;
    rc = cat_broker_open(&config.broker, &node.broker, err);
    if (rc < 0) {
        return rc;
    }
    struct cat_groups_options groups = {
        .broker = node.broker,
        .loop = chassis_loop(c),
        .log = chassis_log_module("catalyst.groups"),
        .filter = cat_group_filter_of,
        .push = cat_push_group,
    };
    config.push.loop = chassis_loop(c);
    config.push.log = chassis_log_module("catalyst.push");
    config.push.secret = secret;
    config.push.secret_data = c;
    config.push.ca = chassis_runtime_settings(c)->tls_ca;
    groups.push_data = node.push = cat_push_new(&config.push);
    rc = cat_groups_open(&groups, &node.groups, err);
    if (rc == 0) {
        cat_push_start(node.push, node.groups);
        node.service = (struct cat_service){
            .broker = node.broker, .groups = node.groups, .loop = chassis_loop(c)};
    }
    return rc;
}

/* The closers also run after a start that failed, so their parts may be missing. */

static void close_journal(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    if (node.journal != NULL) {
        chassis_journal_close(node.journal, closed, closed_data);
    } else {
        closed(closed_data);
    }
}

static void close_engines(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    cat_engines_close(&node.engines, closed, closed_data);
}

static void close_broker(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    if (node.broker != NULL) {
        cat_broker_close(node.broker, closed, closed_data);
    } else {
        closed(closed_data);
    }
}

static void close_groups(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    if (node.groups != NULL) {
        cat_groups_close(node.groups, closed, closed_data);
    } else {
        closed(closed_data);
    }
}

static void close_push(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    if (node.push != NULL) {
        cat_push_close(node.push, closed, closed_data);
    } else {
        closed(closed_data);
    }
}

static void stop_threads(void)
{
    if (node.writer != NULL) {
        chassis_os_thread_stop(node.writer);
    }
    if (node.preparer != NULL) {
        chassis_os_thread_stop(node.preparer);
    }
}

static const struct chassis_config_pair small_defaults[] = {
    {"catalyst.journal.segment-bytes", "4MiB"},
    {"catalyst.journal.cache-bytes", "64KiB"},
    {"catalyst.publish-bytes-max", "4MiB"},
    {"catalyst.dedupe-events-max", "65536"},
    {NULL, NULL},
};

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("catalyst", argc, argv);
    chassis_runtime_with_platform_service(c, "2220");
    chassis_runtime_with_small_defaults(c, small_defaults);
    chassis_runtime_with_http_offset(c, 100);
    chassis_runtime_with_header_bytes(c, HEADER_BYTES_MAX);
    chassis_with_config(c, cat_broker_keys, &config.broker);
    chassis_with_config(c, cat_push_keys, &config.push);
    chassis_with_runner(c, &(struct chassis_runner){.start = start});
    chassis_runtime_with_closer(c, close_journal, NULL); /* runs last */
    chassis_runtime_with_closer(c, close_engines, NULL);
    chassis_runtime_with_closer(c, close_broker, NULL);
    chassis_runtime_with_closer(c, close_groups, NULL);
    chassis_runtime_with_closer(c, close_push, NULL);
    cat_service_add(c, &node.service);
    cat_device_port_add(c, &node.service, &node.devices);
    chassis_register(c, "catalyst", NULL, 0);
    int code = chassis_run(c);
    cat_push_free(node.push);
    stop_threads();
    return code;
}
