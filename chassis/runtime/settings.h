/* The keys every service has, as one list: docs/reference is printed from it.
 *
 * Threads: filled at boot, constant afterwards. Ownership: strings belong to the configuration.
 */
#ifndef CHASSIS_RUNTIME_SETTINGS_H
#define CHASSIS_RUNTIME_SETTINGS_H

#include "config/keys.h"
#include "config/summary.h"

enum settings_log_format {
    SETTINGS_LOG_AUTO, /* console on a terminal, else JSON */
    SETTINGS_LOG_CONSOLE,
    SETTINGS_LOG_JSON,
};
enum settings_when {
    SETTINGS_AUTO,
    SETTINGS_ALWAYS,
    SETTINGS_NEVER,
    SETTINGS_OWNER, /* of operator_loopback only */
};
enum settings_join {
    SETTINGS_JOIN_MANUAL,
    SETTINGS_JOIN_AUTO,
};
enum settings_store {
    SETTINGS_STORE_LMDB,
    SETTINGS_STORE_MEMORY,
};

/* clang-format off */
#define SETTINGS_KEYS(KEY) \
    KEY(name, STRING, "service.name", NULL, "Name of the service; default: that of the program.", .flags = CONFIG_COMMON) \
    KEY(domain, STRING, "service.domain", "default", "Domain the service belongs to.") \
    KEY(env, STRING, "service.env", "local", "Environment: local, staging, production or a name of yours.", .flags = CONFIG_COMMON) \
    KEY(release, STRING, "service.release", NULL, "Id of the release that this program came in; its image or dctl deploy sets it.") \
    KEY(profile, ENUM, "service.profile", "standard", "Set of defaults; small: for boards with little memory and flash. Every key can still be set.", .choices = CONFIG_CHOICES("standard", "small"), .flags = CONFIG_COMMON) /* applied by config/profile.c */ \
    KEY(entrypoints, LIST, "service.entrypoint", NULL, "Blueprint nodes to register with, as http://host:port or https://host:port.", .flags = CONFIG_COMMON) \
    KEY(data_directory, STRING, "service.data_directory", "data", "Directory of everything the service keeps on disk.", .flags = CONFIG_COMMON) \
    KEY(drain_grace_ms, DURATION, "service.drain_grace", "25s", "Time that calls have to finish on shutdown. Unless it is set, streams, jobs and background work get 5s.", .min = 0, .max = 600000) \
    KEY(drain_delay_ms, DURATION, "service.drain_delay", "0s", "Time for which a process that is told to stop is not ready but still serves, so that a load balancer notices.", .min = 0, .max = 600000) \
    KEY(stall_ms, DURATION, "service.stall_timeout", "2s", "Time without progress of the journal or the apply thread after which the process is not ready and a leader hands over.", .min = 100, .max = 3600000) \
    KEY(report_interval_ms, DURATION, "service.report_interval", "5s", "Time between reports to Blueprint.", .min = 100, .max = 60000) \
    KEY(workers, INT, "service.workers", "2", "Threads that run handlers which may block, at least.", .min = 1, .max = 256) \
    KEY(workers_max, INT, "service.workers_max", "64", "Most such threads: they are added while calls wait and processors are idle.", .min = 1, .max = 1024) \
    \
    KEY(check_probe, STRING, "service.check.probe", NULL, "Health check that Blueprint's nodes make of this process: tcp, http:/PATH, grpc or grpc:SERVICE.") \
    KEY(check_interval_ms, DURATION, "service.check.interval", "10s", "Time between its probes.", .min = 1000, .max = 300000) \
    KEY(check_timeout_ms, DURATION, "service.check.timeout", "2s", "Time for the answer to a probe.", .min = 10, .max = 60000) \
    \
    KEY(client_attempts, INT, "service.clients.attempts", "3", "Most attempts of a call of another service, or of an HTTP request.", .min = 1, .max = 100) \
    KEY(client_retries, INT, "service.clients.retries", "10", "Retries that a client may make, in percent of its calls, beyond 10 a second; 0 = none.", .min = 0, .max = 1000) \
    KEY(client_bundles, BOOL, "service.clients.bundles", "true", "Deprecated: it has no effect.") \
    KEY(client_lines, BOOL, "service.clients.lines", "true", "Let blocking calls to services of the chassis use connections of their own, which saves processor time.") \
    KEY(client_hedges, INT, "service.clients.hedges", "5", "Second attempts of slow calls without side effects, in percent of a client's calls; 0 = none.", .min = 0, .max = 100) \
    \
    KEY(log_level, ENUM, "service.logging.level", "info", "Records below this level are not written.", .choices = CONFIG_CHOICES("trace", "debug", "info", "warn", "error", "fatal", "off"), .flags = CONFIG_COMMON) /* enum chassis_log_level */ \
    KEY(log_format, ENUM, "service.logging.format", "auto", "How records are written; auto: console on a terminal, else json.", .choices = CONFIG_CHOICES("auto", "console", "json"), .flags = CONFIG_COMMON) /* enum settings_log_format */ \
    KEY(log_modules, LIST, "service.logging.modules", NULL, "Levels of single modules, as module=level.") \
    \
    KEY(tracing_rate, INT, "service.tracing.rate", "10", "New traces that are sampled in a second. Slow and failed calls are kept anyway.", .min = 0, .max = 1000000) \
    KEY(tracing_slow_ms, DURATION, "service.tracing.slow", "100ms", "A span that takes this long is kept; 0 = none is kept for its time.", .min = 0, .max = 86400000) \
    KEY(tracing_bytes, SIZE, "service.tracing.memory", "1MiB", "Most memory for spans; log records get half as much again. 0 = none are kept.", .min = 0, .max = 64LL << 20) \
    KEY(tracing_url, STRING, "service.tracing.url", NULL, "Collector that gets the kept spans by OTLP over HTTP: http://host:4318.", .flags = CONFIG_COMMON) \
    KEY(tracing_headers, LIST, "service.tracing.headers", NULL, "Headers for the collector, as name=value.", .flags = CHASSIS_CONFIG_SECRET) \
    KEY(tracing_interval_ms, DURATION, "service.tracing.interval", "5s", "Longest time that a span waits for its export.", .min = 10, .max = 3600000) \
    \
    KEY(bind_address, STRING, "service.network.bind_address", "127.0.0.1", "Address that gRPC and HTTP listen on.", .flags = CONFIG_COMMON) \
    KEY(bind_port, INT, "service.network.bind_port", "8090", "gRPC port; 0 = any free one.", .min = 0, .max = 65535, .flags = CONFIG_COMMON) \
    KEY(http_port, INT, "service.network.http_port", "-1", "HTTP port; 0 = any free one, -1 = bind_port + 1.", .min = -1, .max = 65535, .flags = CONFIG_COMMON) \
    KEY(one_port, BOOL, "service.network.one_port", "false", "Serve gRPC and HTTP on bind_port alone; http_port is not opened.") \
    KEY(network_threads, INT, "service.network.threads", "0", "Most threads that serve connections, for HTTP/1.1 and HTTP/2 each; 0 = half the processors, from 1 to 8.", .min = 0, .max = 64) \
    KEY(admin_address, STRING, "service.network.admin_address", "127.0.0.1", "Address of the admin pages; empty = none.") \
    KEY(admin_port, INT, "service.network.admin_port", "-1", "Port of the admin pages; 0 = any free one, -1 = HTTP port + 100.", .min = -1, .max = 65535) \
    KEY(internal_host, STRING, "service.network.internal.host", NULL, "Host at which other services reach this one; default: bind_address, or if that is all addresses, the one towards the entrypoint.") \
    KEY(internal_port, INT, "service.network.internal.port", "0", "Port at which other services reach this one; 0 = the gRPC port.", .min = 0, .max = 65535) \
    KEY(port_file, STRING, "service.network.port_file", NULL, "File to write the bound ports to, as JSON, once they listen. /readyz tells when the service is ready.") \
    KEY(plaintext, BOOL, "service.network.plaintext", "false", "Allow listening without TLS beyond this machine.") \
    KEY(origins, LIST, "service.network.origins", NULL, "Web origins whose pages may call (CORS), and whose hosts are names of this machine; * = any.") \
    KEY(operator_loopback, ENUM, "service.network.operator_loopback", "auto", "Callers from this machine are operators; auto: if service.env is local; owner: only root and the user of this process.", .choices = CONFIG_CHOICES("auto", "always", "never", "owner")) /* enum settings_when */ \
    KEY(operators, LIST, "service.network.operators", NULL, "Certificate names that are operators (mTLS).") \
    KEY(peers, LIST, "service.network.peers", NULL, "Certificate names of the other nodes of the cluster (mTLS).") \
    KEY(tls_ca, STRING, "service.network.tls.ca", NULL, "PEM file of the authorities that callers and servers are checked against. Read again when it changes, as the next two.", .flags = CONFIG_COMMON) \
    KEY(tls_certificate, STRING, "service.network.tls.certificate", NULL, "PEM file of the service's certificate.", .flags = CONFIG_COMMON) \
    KEY(tls_key, STRING, "service.network.tls.key", NULL, "PEM file of its private key, mode 0600.", .flags = CONFIG_COMMON) \
    KEY(tls_client_required, BOOL, "service.network.tls.client_required", "false", "Refuse clients without a certificate.") \
    \
    KEY(message_bytes_max, SIZE, "service.limits.message", "4MiB", "Largest request, bytes.", .min = 1LL << 10, .max = 1LL << 30) \
    KEY(call_bytes_max, SIZE, "service.limits.call_bytes", "64MiB", "Memory that requests and unsent answers may take, all calls together.", .min = 1LL << 20, .max = 64LL << 30) \
    KEY(grpc_bytes_max, SIZE, "service.limits.grpc_bytes", "0", "Memory that a gRPC port may hold for connections and unread bytes before it resets streams, healthy ones too; 0 = a third of what the process may use.", .min = 0, .max = 64LL << 30) \
    KEY(calls_max, INT, "service.limits.calls", "16384", "Calls in flight.", .min = 1, .max = 10000000) \
    KEY(wait_ms, DURATION, "service.limits.wait", "20ms", "Time that calls may wait in overload before they are refused; more where handlers are slow. 0 = none is refused because of waiting.", .min = 0, .max = 600000) \
    KEY(send_timeout_ms, DURATION, "service.limits.send_timeout", "15m", "Time in which a client must take some of its answer, or be cut off. It is shorter while memory, threads or connections run out.", .min = 1000, .max = 86400000) \
    KEY(caller_rate, INT, "service.limits.caller_rate", "0", "Calls a second of one caller (certificate, process or address); 0 = no limit.", .min = 0, .max = 10000000) \
    KEY(connections_max, INT, "service.limits.connections", "1024", "Connections of each HTTP listener, for HTTP/1.1 and HTTP/2 each; those beyond get 503. With one_port, only those of HTTP/1.1. WebSockets and streams by HTTP/1.1 may have as many again.", .min = 1, .max = 1000000) \
    \
    KEY(node_id, STRING, "raft.node-id", NULL, "Name of this node in its cluster.", .flags = CONFIG_COMMON_IN_CLUSTER) \
    KEY(raft_host, STRING, "raft.host", "localhost", "Host that the other nodes dial.") \
    KEY(raft_port, INT, "raft.port", "0", "Port that the other nodes dial; 0 = the gRPC port.", .min = 0, .max = 65535) \
    KEY(raft_scheme, STRING, "raft.scheme", "http", "http or https, as the other nodes write this node's address.") \
    KEY(raft_bootstrap, BOOL, "raft.bootstrap", "false", "This node makes the cluster's secret at its first start.") \
    KEY(raft_members, LIST, "raft.members", NULL, "Nodes of a new cluster, as name@host:port, the same on all; default: this one alone. Ignored once members were added or removed.", .flags = CONFIG_COMMON_IN_CLUSTER) \
    KEY(raft_new_cluster, BOOL, "raft.new_cluster", "true", "An empty data directory begins a new cluster. Unless this is set, a node with raft.node-id or raft.host first waits 5 s for a cluster that has it as a member. With false, a node that has lost its disk does not start until --join has run, or with raft.join: auto waits for its cluster.") \
    KEY(raft_join, ENUM, "raft.join", "manual", "auto: a node without usable data founds or joins its cluster by itself, and replaces its former member when that is safe.", .choices = CONFIG_CHOICES("manual", "auto")) /* enum settings_join */ \
    KEY(repair_pause_ms, DURATION, "raft.repair_pause", "1h", "Least time between two replacements of its member by a node with raft.join: auto.", .min = 0, .max = 31536000000) \
    KEY(scrub_ms, DURATION, "raft.scrub_interval", "168h", "Journal, checkpoint and store are read again once in this time, to find damage; 0 = never.", .min = 0, .max = 31536000000) \
    KEY(scrub_rate, SIZE, "raft.scrub_rate", "8MiB", "Bytes a second at which checkpoint and store are read for that.", .min = 64LL << 10, .max = 64LL << 30) \
    KEY(compare_ms, DURATION, "raft.compare_interval", "1m", "Time between two comparisons of the nodes' states, while this node leads; 0 = none.", .min = 0, .max = 31536000000) \
    KEY(raft_secret_file, STRING, "raft.secret_file", NULL, "File of the cluster's secret, mode 0600; default of a node: cluster-secret in the data directory. Other services check proofs with it.") \
    KEY(election_ms, DURATION, "raft.election_timeout", "1s", "Silence of the leader after which another one is elected.", .min = 50, .max = 60000) \
    KEY(heartbeat_ms, DURATION, "raft.heartbeat", "50ms", "Time between signs of life of the leader.", .min = 10, .max = 10000) \
    KEY(probe_ms, DURATION, "raft.probe_timeout", "200ms", "Time in which the machine of a silent member must accept a connection, or it counts as dead; 0 = no probes and no early elections.", .min = 0, .max = 60000) \
    KEY(checkpoint_entries, INT, "raft.checkpoint_entries", "100000", "Entries applied between two checkpoints. Unless this or raft.checkpoint_size is set, a large store waits for a log of its own size.", .min = 100, .max = 1000000000) \
    KEY(checkpoint_bytes, SIZE, "raft.checkpoint_size", "64MiB", "Log written between two checkpoints, bytes. The default is lower on a small file system.", .min = 64LL << 10, .max = 64LL << 30) \
    KEY(segment_bytes, SIZE, "raft.segment_size", "64MiB", "Size of the journal's files; 1MiB suits small flash. The default is lower on a small file system.", .min = 1LL << 20, .max = 1LL << 30) \
    KEY(reserve_bytes, SIZE, "raft.reserve", "0", "Free disk space below which writes are refused; 0 = three journal files (raft.segment_size), at most a tenth of the file system.", .min = 0, .max = 1024LL << 30) \
    KEY(idle_mark_ms, DURATION, "raft.idle_mark", "5ms", "Pause in the writes after which the journal notes, with one more sync, that all is synced; 1m spares flash.", .min = 1, .max = 3600000) \
    KEY(raft_store, ENUM, "raft.store", "lmdb", "Where the replicated store is kept; memory spares flash, and is filled from checkpoint and journal at each start.", .choices = CONFIG_CHOICES("lmdb", "memory")) /* enum settings_store */ \
    KEY(store_bytes_max, SIZE, "raft.store_size", "16GiB", "Most that the replicated store may hold; from 90 % on only what frees space is accepted.", .min = 29LL << 20, .max = 1024LL << 30) \
    \
    KEY(fuse_address, STRING, "fuse.address", NULL, "Fuse's URL; default: a process registered as fuse, else the record fuse_address of Blueprint.") \
    KEY(repository_paths, PAIRS, "repositories.*.path", NULL, "Directory of a repository; default: its name in the data directory.") \
    KEY(repository_engines, PAIRS, "repositories.*.engine", NULL, "Engine of a repository, if another than the service's own choice: lmdb or memory.") \
    KEY(broker_urls, PAIRS, "brokers.*.url", NULL, "A message broker: http://host:port or https://host:port, several by commas, or for catalyst a registered name.", .flags = CONFIG_COMMON) \
    KEY(secret_urls, PAIRS, "secrets.*.url", NULL, "A secret store: file:///directory, file:relative/directory, env:PREFIX_, or systemd: for the credentials of the unit.", .flags = CONFIG_COMMON)
/* clang-format on */

struct chassis_settings {
    CONFIG_FIELDS(SETTINGS_KEYS)
};
extern const struct chassis_config_key chassis_settings_table[];

/* Validates relations between keys and the formats of list items. Appends one line per mistake, and
 * returns CHASSIS_CONFIG if there is any. */
int chassis_settings_check(const struct chassis_settings *s, struct chassis_buf *problems);

/* raft.node-id, or else the name of the service. */
const char *settings_node_name(const struct chassis_settings *s);
/* Peers have a listener of their own. */
bool settings_peer_listener(const struct chassis_settings *s);
/* The node has a member table, so raft.members does not count any more. Looks at the disk. */
bool settings_members_changed(const struct chassis_settings *s);

/* urls.c: the keys that name other services. */
void settings_check_urls(const struct chassis_settings *s, struct chassis_buf *problems);
/* The key that names the first endpoint of a client's target. NULL = none does. */
const char *settings_key_of_target(const struct chassis_settings *s, const char *target);
/* A key that says http:// although the process has a certificate. NULL = there is none. */
const char *settings_key_with_plain_url(const struct chassis_settings *s);

#endif
