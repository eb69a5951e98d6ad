/* Catalyst: a durable broker of CloudEvents. */
#include <stdio.h>
#include <unistd.h>

#include <chassis/interceptor.h>

#include "catalyst/event/build.h"
#include "catalyst/broker/catalog.h"
#include "catalyst/broker/journal_log.h"
#include "catalyst/broker/standby.h"
#include "catalyst/engines/engines.h"
#include "catalyst/rpc/measure.h"
#include "catalyst/term.h"
#include "os/os.h"
#include "runtime/cluster/service.h"
#include "runtime/size_defaults.h"
#include "runtime/runtime.h"
#include "runtime/streams.h"
#include "catalyst/rpc/access.h"
#include "runtime/validate.h"

/* Room for an event of 64 KB in binary mode, plus the server's overhead for about 2,000 headers. */
enum { HEADER_BYTES_MAX = 192 << 10 };

#define KEYS(KEY)                                                                                  \
    KEY(replicated, BOOL, "catalyst.replicated", "false",                                          \
        "Run as a node of a cluster. The first such start converts the directory of a lone node, " \
        "for good. raft.members with several nodes and --join switch it on too.")                  \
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
    KEY(scrub_ms, DURATION, "catalyst.journal.scrub-interval", "168h",                             \
        "The whole journal is read once in this time, to find damage; 0 = never.", .min = 0,       \
        .max = INT64_MAX / 1000000)                                                                \
    KEY(cache_bytes, SIZE, "catalyst.journal.cache-bytes", "1MiB",                                 \
        "Newest events of one stream kept in memory, bytes; 64 MiB over all.", .min = 64 << 10,    \
        .max = 1 << 30)
CONFIG_KEYS(journal, KEYS);

static struct {
    char directory[600]; /* of the journal */
    struct cat_engines engines;
    struct cat_service service;
    struct cat_device_port devices;
    struct cat_site_role sites;
    struct cat_term term;        /* its options are filled in by the tables of keys */
    struct chassis_error damage; /* of the journal of a lone site */
} node;

static int64_t wall_ns(void *data)
{
    return chassis_wall_ns(chassis_clock_posix());
}

/* A node that has joined, or was converted, stays a node of its cluster. */
static bool is_replicated(const struct chassis_settings *s)
{
    char path[600];
    snprintf(path, sizeof path, "%s/consensus/identity", s->data_directory);
    return journal.replicated || s->raft_members.n > 1 || s->raft_join == SETTINGS_JOIN_AUTO ||
           access(path, F_OK) == 0;
}

static bool is_site(void)
{
    return cat_site_role_is_site(&node.sites);
}

/* A site starts without these parts if their settings are wrong, so that the centre can reach it. */
static const struct config_optional optional_at_site[] = {
    {"catalyst.mqtt", "catalyst.mqtt"},
    {"catalyst.devices", "catalyst.devices.port"},
    {"catalyst.engines", "catalyst.engines"},
    {"catalyst.push", "catalyst.push.origin"},
    {"catalyst.sites.public", "catalyst.sites.public"},
    {"catalyst.site.callable", "catalyst.site.callable"},
    {"catalyst.site", NULL}, /* the valid entries of `reachable` still count */
    {"service.tracing", "service.tracing"},
    {"service.check", "service.check"},
    {"secrets", "secrets"},
    {NULL, NULL},
};

/* A site with a damaged journal runs only for its link, so that it can be repaired from the centre. */
static int refuse_if_damaged(struct chassis_call *call, void *data, struct chassis_error *err)
{
    const void *owner = chassis_call_data(call);
    return node.damage.code != 0 && (owner == &node.service || owner == &node.devices)
               ? chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s", node.damage.text)
               : 0;
}

static enum chassis_check_state check_rescue(void *data, struct chassis_buf *ret_why)
{
    chassis_buf_append_str(ret_why, node.damage.text);
    return CHASSIS_CHECK_FAILING;
}

static void begin_rescue(struct chassis *c)
{
    chassis_error_wrap(&node.damage, "the journal is damaged, so only the link to the centre runs");
    chassis_log_error(chassis_logger(c), "no events are served", chassis_f_err(&node.damage));
    chassis_with_check(c, "rescue", check_rescue, NULL);
    node.sites.rescue = true;
    node.devices.port = 0;
    node.term.mqtt.options.url = "none";
}

static int configure(struct chassis *c, struct chassis_runtime_streams *ret,
                     struct chassis_error *err)
{
    const struct chassis_settings *own = chassis_runtime_settings(c);
    char *path = node.directory;
    if (journal.directory != NULL && journal.directory[0] != '\0') {
        snprintf(path, sizeof node.directory, "%s", journal.directory);
    } else {
        snprintf(path, sizeof node.directory, "%s/journal", own->data_directory);
    }
    if (journal.segment_bytes % 4096 != 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "catalyst.journal.segment-bytes: not a multiple of 4096");
    }
    struct chassis_fit fit = chassis_runtime_fit(path);
    /* More than the reserve of a Blueprint on the same partition, which must keep working. */
    uint64_t reserve = fit.tenth != UINT64_MAX ? fit.tenth * 3 : UINT64_MAX;
    ret->replicated = is_replicated(own);
    ret->options.log_stream = CAT_LOG_STREAM;
    ret->options.first_stream = CAT_CATALOG_STREAM;
    ret->options.name = cat_catalog_name_stream;
    ret->stand_in = cat_event_build_lost;
    ret->options.journal = (struct chassis_journal_options){
        .directory = path,
        .repair = "Catalyst has no other copy: put back a backup, with catalyst --restore. "
                  "Without this journal it starts with no streams, groups or events",
        .segment_bytes = chassis_runtime_at_most(c, "catalyst.journal.segment-bytes",
                                                 journal.segment_bytes, fit.segment),
        .reserve_bytes = chassis_runtime_at_most(c, "catalyst.journal.reserve-bytes",
                                                 journal.reserve_bytes, reserve),
        .idle_mark_ms = (unsigned)journal.idle_mark_ms,
        .pending_bytes_max = 2 * node.term.broker.publish_bytes_max, /* the broker refuses first */
        .cache_bytes_per_stream = journal.cache_bytes,
        .sync_interval_ms = CAT_JOURNAL_SYNC_MS,
        .live_percent = 50,
        .scrub_interval_ms = (uint64_t)journal.scrub_ms,
    };
    if (ret->replicated) {
        node.term.gate = cat_gate_new(c, &node.service, &node.devices);
    } else if (is_site()) {
        ret->damage = &node.damage;
        chassis_with_interceptor(
            c, &(struct chassis_interceptor){.name = "rescue", .begin = refuse_if_damaged});
    }
    return 0;
}

static int validate_journal(struct chassis *c, void *data, struct chassis_error *err)
{
    return chassis_runtime_validate_directory(c, "catalyst.journal.directory", journal.directory,
                                              err);
}

static int validate_push(struct chassis *c, void *data, struct chassis_error *err)
{
    return cat_push_check_origin(node.term.push_options.origin, err);
}

static int validate_engines(struct chassis *c, void *data, struct chassis_error *err)
{
    return cat_engines_validate(err);
}

static int secret(void *data, const char *name, struct chassis_buf *ret_secret,
                  struct chassis_error *err)
{
    return chassis_secret(data, name, ret_secret, err);
}

static enum chassis_check_state check_engines(void *data, struct chassis_buf *ret_why)
{
    bool well =
        node.service.closed || cat_engines_are_well(&node.engines, node.service.broker, ret_why);
    return well ? CHASSIS_CHECK_OK : CHASSIS_CHECK_DEGRADED;
}

static void init_engines(struct chassis *c)
{
    const struct cat_engines_options options = {.loop = chassis_loop(c),
                                                .log = chassis_log_module("catalyst.engines"),
                                                .replicated = node.term.gate != NULL,
                                                .directory = node.directory,
                                                .secret = secret,
                                                .secret_data = c};
    chassis_with_check(c, "engines", check_engines, NULL);
    cat_engines_init(&node.engines, &options);
}

static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    struct cat_term *t = &node.term;
    if (node.damage.code != 0) {
        begin_rescue(c);
    }
    cat_access_start(chassis_runtime_server(c), &node.service);
    node.service.loop = chassis_loop(c);
    node.service.streams = chassis_runtime_streams(c);
    t->chassis = c;
    t->service = &node.service;
    t->devices = &node.devices;
    t->broker.streams = node.service.streams;
    t->broker.loop = chassis_loop(c);
    t->broker.workers = chassis_workers(c);
    t->broker.log = chassis_logger(c);
    t->broker.wall_ns = wall_ns;
    t->broker.engine = cat_engines_get;
    t->broker.catalog_read = cat_engines_share_owner;
    t->broker.engine_data = &node.engines;
    t->push_options.loop = chassis_loop(c);
    t->push_options.log = chassis_log_module("catalyst.push");
    t->push_options.secret = secret;
    t->push_options.secret_data = c;
    t->push_options.has_rules = cat_has_rules;
    t->push_options.ca = chassis_runtime_settings(c)->tls_ca;
    node.devices.optional = is_site();
    init_engines(c);
    cat_mqtt_configure(&t->mqtt, c);
    if (cat_site_role_configure(&node.sites, node.directory, t->broker.publish_bytes_max, err) !=
        0) {
        return err->code;
    }
    return cat_term_start(t, err);
}

static void close_engines(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    cat_engines_close(&node.engines, closed, closed_data);
}

static const struct chassis_config_pair small_defaults[] = {
    {"catalyst.journal.segment-bytes", "4MiB"},  {"catalyst.journal.cache-bytes", "64KiB"},
    {"catalyst.journal.scrub-interval", "720h"}, {"catalyst.publish-bytes-max", "4MiB"},
    {"catalyst.dedupe-events-max", "65536"},     {NULL, NULL},
};

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("catalyst", argc, argv);
    chassis_runtime_with_platform_service(c, "2220");
    chassis_runtime_with_small_defaults(c, small_defaults);
    chassis_runtime_with_http_offset(c, 100);
    chassis_runtime_with_header_bytes(c, HEADER_BYTES_MAX);
    chassis_with_config(c, cat_broker_keys, &node.term.broker);
    chassis_with_config(c, cat_push_keys, &node.term.push_options);
    chassis_with_config(c, cat_mqtt_keys, &node.term.mqtt.options);
    chassis_runtime_with_optional(c, optional_at_site, is_site);
    chassis_runtime_with_validator(
        c, (struct chassis_validator){.validate = validate_journal, .dry_run = true});
    chassis_runtime_with_validator(
        c, (struct chassis_validator){.validate = validate_push, .section = "catalyst.push"});
    chassis_runtime_with_validator(
        c, (struct chassis_validator){.validate = validate_engines, .section = "catalyst.engines"});
    chassis_runtime_with_validator(c, (struct chassis_validator){.validate = cat_mqtt_validate,
                                                                 .data = &node.term.mqtt,
                                                                 .section = "catalyst.mqtt"});
    chassis_runtime_with_streams(c, configure);
    chassis_with_runner(c, &(struct chassis_runner){.start = start});
    chassis_runtime_with_closer(c, close_engines, NULL); /* closers run in reverse order */
    chassis_runtime_with_closer(c, cat_term_stop, &node.term);
    cat_service_add(c, &node.service);
    cat_measure_add(c, &node.service);
    cat_device_port_add(c, &node.service, &node.devices);
    cat_site_role_add(c, &node.service, &node.devices, &node.sites);
    chassis_register(c, "catalyst", NULL, 0);
    int code = chassis_runtime_streams_run(c);
    cat_site_role_fini(&node.sites);
    cat_mqtt_fini(&node.term.mqtt);
    cat_gate_free(node.term.gate);
    cat_standby_free(node.term.broker.standby);
    chassis_buf_fini(&node.devices.secret);
    return code;
}
