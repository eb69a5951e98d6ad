/* The consensus node of a replicated service: its threads, its directory, its start and its
 * hand-over. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "auth/keyring.h"
#include "base/hex.h"
#include "base/host_port.h"
#include "base/prng.h"
#include "consensus/identity.h"
#include "consensus/observer.h"
#include "consensus/recovery/restore.h"
#include "consensus/peers/transport_tcp.h"
#include "os/files.h"
#include "os/future.h"
#include "rpc/client/failover.h"
#include "runtime/internal.h"
#include "runtime/cluster/lost_member.h"
#include "runtime/cluster/node.h"
#include "runtime/cluster/sizes.h"
#include "runtime/cluster/succession.h"
#include "runtime/offline/commands.h"

enum {
    HAND_OVER_MS = 2000,
    LAST_CHECKPOINT_MS = 5000,
};

void cluster_secret_close(struct chassis *c)
{
    chassis_secret_wipe(&c->cluster_secret);
    keyring_unref(c->keyring);
    c->keyring = NULL;
}

static int read_secret(struct chassis *c, const char *path, bool create, struct chassis_error *err)
{
    int rc = chassis_auth_secret_open(path, create, &c->cluster_secret, err);
    return rc != 0 ? rc : keyring_open(path, &c->keyring, err);
}

/* After the node, and the server that serves the transport, are gone. */
static void cluster_free(struct runtime_cluster *k)
{
    chassis_transport_tcp_free(k->transport);
    chassis_os_thread_stop(k->apply);
    chassis_os_thread_stop(k->writer);
    chassis_os_thread_stop(k->preparer);
    cluster_secret_close(k->c);
    k->c->cluster = NULL;
    free(k);
}

static int start_threads(struct runtime_cluster *k, struct chassis_error *err)
{
    int rc = chassis_os_thread_start_low_latency("journal", &k->writer);
    rc = rc == 0 ? chassis_os_thread_start("prepare", &k->preparer) : rc;
    rc = rc == 0 ? chassis_os_thread_start("apply", &k->apply) : rc;
    return rc == 0 ? 0 : chassis_error_code(err, rc, "start the threads of consensus");
}

void cluster_secret_path(const struct chassis_settings *s, char *out, size_t size)
{
    if (s->raft_secret_file != NULL && s->raft_secret_file[0] != '\0') {
        snprintf(out, size, "%s", s->raft_secret_file);
    } else {
        snprintf(out, size, "%s/cluster-secret", s->data_directory);
    }
}

/* The secret proves membership of the cluster. A single or bootstrapping node creates it. The other
 * nodes need a copy of the file, or get one when they join. */
static bool creates_secret(const struct chassis_settings *s)
{
    return (s->raft_bootstrap || s->raft_members.n <= 1) && !settings_members_changed(s);
}

static int open_secret(struct runtime_cluster *k, struct chassis_error *err)
{
    const struct chassis_settings *s = &k->c->settings;
    cluster_secret_path(s, k->secret_file, sizeof k->secret_file);
    char identity[sizeof k->directory + sizeof "/identity"];
    snprintf(identity, sizeof identity, "%s/identity", k->directory);
    bool is_new = access(identity, F_OK) != 0; /* else a new secret could only be a wrong one */
    int rc = read_secret(k->c, k->secret_file, is_new && creates_secret(s), err);
    if (rc != 0) {
        chassis_error_wrap(err, "raft.secret_file must name the cluster's secret");
        return rc;
    }
    keyring_set_member(k->c->keyring);
    return 0;
}

static int list_members(struct runtime_cluster *k, unsigned *ret_n, struct chassis_error *err)
{
    const struct chassis_settings *s = &k->c->settings;
    if (s->raft_members.n > CHASSIS_CONSENSUS_NODES_MAX) {
        return chassis_error_set(err, CHASSIS_CONFIG, "raft.members: %zu nodes, at most %d",
                                 s->raft_members.n, CHASSIS_CONSENSUS_NODES_MAX);
    }
    if (s->raft_members.n == 0) {
        int64_t port = s->raft_port != 0 ? s->raft_port : s->bind_port;
        snprintf(k->member, sizeof k->member, "%s@%s:%lld", settings_node_name(s), s->raft_host,
                 (long long)port);
        k->members[0] = k->member;
        *ret_n = 1;
        return 0;
    }
    for (size_t i = 0; i < s->raft_members.n; i++) {
        k->members[i] = s->raft_members.items[i];
    }
    *ret_n = (unsigned)s->raft_members.n;
    return 0;
}

/* A node that learns of its removal at its start may be an old copy, whose successor is to be replaced.
 * With raft.join: auto the next start finds that out. */
static void on_removed(void *data, const char *text)
{
    struct chassis *c = data;
    chassis_log_fatal(c->log, "this node ends", chassis_f_str("text", text));
    pthread_mutex_lock(&c->mutex);
    c->removed = c->cluster_ready || c->settings.raft_join != SETTINGS_JOIN_AUTO;
    c->failed = c->failed || !c->removed;
    pthread_mutex_unlock(&c->mutex);
    chassis_stop(c);
}

/* A damaged store is never served. The process ends, and the next start rebuilds the store. */
static void on_damaged(void *data, const char *text)
{
    chassis_runtime_fail(data, "the store is damaged: start again to have it rebuilt");
}

static void on_differs(void *data, const char *text)
{
    struct chassis *c = data;
    (void)c->cluster_ops->give_up_data(c, true, text);
}

static int open_node(struct runtime_cluster *k, struct chassis_error *err)
{
    const struct chassis_settings *s = &k->c->settings;
    unsigned n_members = 0;
    int rc = list_members(k, &n_members, err);
    if (rc != 0) {
        return rc;
    }
    struct chassis_transport_grpc_options transport = {
        .tls = k->c->tls, .cluster_secret_file = k->secret_file, .loop = k->c->loop};
    rc = succession_read(k->c, &transport.succession, err);
    if (rc != 0) {
        return rc;
    }
    /* A lone node may get peers. Early ones must be told apart from callers, too. */
    k->transport = chassis_transport_tcp_new(&transport, k->c->identity);
    struct chassis_consensus_options options = {
        .name = settings_node_name(s),
        .members = k->members,
        .n_members = n_members,
        .secret = chassis_buf_view(&k->c->cluster_secret),
        .keyring = k->c->keyring,
        .directory = k->directory,
        .disk = chassis_disk_posix(),
        .clock = chassis_clock_posix(),
        .loop = chassis_loop(k->c),
        .writer = k->writer,
        .preparer = k->preparer,
        .apply = k->apply,
        .worker = chassis_workers(k->c),
        .repository = s->raft_store == SETTINGS_STORE_MEMORY ? &chassis_repository_memory
                                                             : &chassis_repository_lmdb,
        .machine = k->c->machine,
        .transport = k->transport,
        .election_ms = (unsigned)s->election_ms,
        .heartbeat_ms = (unsigned)s->heartbeat_ms,
        .probe_ms = (unsigned)s->probe_ms,
        .no_probes = s->probe_ms == 0,
        .stall_ms = (unsigned)s->stall_ms,
        .checkpoint_entries = (uint64_t)s->checkpoint_entries,
        .idle_mark_ms = (unsigned)s->idle_mark_ms,
        .describe = k->c->cluster_ops != NULL ? k->c->cluster_ops->describe : NULL,
        .scrub_ms = s->scrub_ms,
        .compare_ms = s->compare_ms,
        .differs = on_differs,
        .removed = on_removed,
        .damaged = on_damaged,
        .data = k->c,
    };
    cluster_set_sizes(k->c, &options);
    if (k->c->streams != NULL) {
        k->c->streams->set_options(k->c, &options);
        return k->c->streams->open(k->c, &options, &k->node, err);
    }
    return chassis_consensus_open(&options, &k->node, err);
}

/* All services have the same default directory, and one would apply the other's log as its own.
 * So an empty file "owner.NAME" marks the directory. */
#define OWNER "owner."

enum { OWNER_SIZE = 64 };

static int note_owner(const char *file, void *owner)
{
    if (strncmp(file, OWNER, strlen(OWNER)) == 0) {
        snprintf(owner, OWNER_SIZE, "%s", file + strlen(OWNER));
    }
    return 0;
}

int cluster_check_owner(struct chassis *c, struct chassis_error *err)
{
    struct chassis_disk *disk = chassis_disk_posix();
    char directory[PATH_MAX], owner[OWNER_SIZE] = "";
    snprintf(directory, sizeof directory, "%s/consensus", c->settings.data_directory);
    (void)disk->ops->list(disk, directory, note_owner, owner); /* it may not exist yet */
    if (owner[0] == '\0' || strcmp(owner, c->name) == 0) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_CONFIG,
                             "'%s' holds the data of %s: give %s another service.data_directory",
                             directory, owner, c->name);
}

int cluster_validate(struct chassis *c, void *data, struct chassis_error *err)
{
    struct runtime_cluster k = {.c = c};
    struct identity identity;
    unsigned n = 0;
    if (c->machine == NULL) {
        return 0;
    }
    if (list_members(&k, &n, err) != 0 || identity_members(k.members, n, &identity, err) != 0) {
        return chassis_error_wrap(err, "raft.node-id and raft.host");
    }
    if (cluster_check_owner(c, err) != 0) {
        return err->code;
    }
    cluster_secret_path(&c->settings, k.secret_file, sizeof k.secret_file);
    return chassis_runtime_validate_secret_file(c, "raft.secret_file", k.secret_file,
                                                creates_secret(&c->settings), err);
}

/* Only a node that got ready has shown that the data are its own. A mark that fails or is lost is
 * made at the next start. Users' services make none, because they may be renamed. */
static void mark_owner(const struct runtime_cluster *k)
{
    char path[600];
    snprintf(path, sizeof path, "%s/" OWNER "%s", k->directory, k->c->name);
    int fd = k->c->platform ? open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600) : -1;
    if (fd >= 0) {
        close(fd);
    }
}

/* The directory and the secret. */
static int open_directory(struct runtime_cluster *k, struct chassis_error *err)
{
    struct chassis_disk *disk = chassis_disk_posix();
    const char *data = k->c->settings.data_directory;
    snprintf(k->directory, sizeof k->directory, "%s/consensus", data);
    int rc = disk->ops->mkdir(disk, data);
    return rc == 0 ? open_secret(k, err) : chassis_error_code(err, rc, "make directory '%s'", data);
}

void cluster_secret_open_copy(struct chassis *c)
{
    const char *file = c->settings.raft_secret_file;
    struct chassis_error err = {0};
    if (file != NULL && file[0] != '\0' && read_secret(c, file, false, &err) != 0) {
        chassis_log_warn(c->log,
                         "cannot read the cluster secret, so it cannot be used for authentication",
                         chassis_f_err(&err));
    }
}

int stage_cluster(struct chassis *c, struct chassis_error *err)
{
    int rc = lost_member_check_data(c, err);
    if (rc != 0) {
        return rc;
    }
    if (c->machine == NULL) {
        cluster_secret_open_copy(c);
        return 0;
    }
    struct runtime_cluster *k = chassis_base_zalloc(sizeof *k);
    k->c = c;
    c->cluster = k;
    rc = open_directory(k, err);
    rc = rc == 0 ? cluster_check_owner(c, err) : rc;
    rc = rc == 0 ? start_threads(k, err) : rc;
    rc = rc == 0 ? open_node(k, err) : rc;
    if (rc != 0) {
        cluster_free(k);
    }
    return rc;
}

static void on_checkpoint(int status, uint64_t index, void *future)
{
    chassis_future_complete(status, "", future);
}

/* With it the peers can repair whatever damage the next start finds in the journal. */
static void write_last_checkpoint(struct chassis *c)
{
    pthread_mutex_lock(&c->mutex);
    bool wanted = c->streams != NULL && c->cluster_ready && !c->stuck && !c->removed;
    pthread_mutex_unlock(&c->mutex);
    if (wanted) {
        struct chassis_future *written = chassis_future_new();
        chassis_consensus_checkpoint(c->cluster->node, on_checkpoint, written);
        (void)chassis_future_wait_for(written, LAST_CHECKPOINT_MS, "", NULL);
    }
}

void unstage_cluster(struct chassis *c)
{
    struct runtime_cluster *k = c->cluster;
    lost_member_free(c);
    if (k == NULL) {
        cluster_secret_close(c);
        return;
    }
    c->cluster_ops->founding_close(c);
    c->cluster_ops->scrub_close(c);
    write_last_checkpoint(c);
    struct chassis_future *closed = chassis_future_new();
    chassis_consensus_close(k->node, chassis_future_done, closed);
    chassis_future_wait(closed);
    cluster_free(k);
}

/* If the node's files are inconsistent, the process logs the reason and ends. */
static void on_node_ready(int status, const char *text, void *data)
{
    struct chassis *c = data;
    bool unfit = status == CHASSIS_CORRUPT || status == CHASSIS_FAILED_PRECONDITION;
    bool repairs = unfit && c->cluster_ops->give_up_data(c, false, text);
    if (status != 0) {
        chassis_log_fatal(c->log, "this node cannot take part", chassis_f_code(status),
                          chassis_f_str("text", text));
    } else {
        mark_owner(c->cluster);
    }
    pthread_mutex_lock(&c->mutex);
    c->cluster_ready = status == 0;
    c->failed = c->failed || status != 0;
    c->hopeless = !repairs && (unfit || runtime_restart_is_futile(status));
    pthread_mutex_unlock(&c->mutex);
    if (status != 0) {
        chassis_stop(c);
    }
}

/* A single node without a member list takes the address that its listener was bound to. */
static void set_own_address(struct chassis *c)
{
    const struct chassis_settings *s = &c->settings;
    char address[sizeof c->rpc_address];
    bool far = strncmp(s->bind_address, "127.", 4) != 0 && strcmp(s->bind_address, "::1") != 0 &&
               strcmp(s->bind_address, "localhost") != 0 &&
               strcmp(s->bind_address, "0.0.0.0") != 0 && strcmp(s->bind_address, "::") != 0;
    if (s->raft_members.n != 0) {
        return;
    }
    bool bound = far && strcmp(s->raft_host, "localhost") == 0;
    if (settings_peer_listener(s)) {
        host_port_join(bound ? c->host : s->raft_host, (unsigned)s->raft_port, address,
                       sizeof address);
    } else if (bound) {
        snprintf(address, sizeof address, "%s", c->rpc_address);
    } else {
        host_port_join(s->raft_host, chassis_http_grpc_port(c->http), address, sizeof address);
    }
    chassis_consensus_set_address(c->cluster->node, address);
}

/* With a separate listener for peers, announce the address for clients. Unless configured, its host
 * is the one that peers dial. */
static void set_service_address(struct chassis *c)
{
    const struct chassis_settings *s = &c->settings;
    struct chassis_consensus_status status;
    char address[CHASSIS_CONSENSUS_ADDRESS_MAX + 32];
    if (!settings_peer_listener(s)) {
        return;
    }
    chassis_consensus_status(c->cluster->node, &status);
    struct chassis_view host;
    host_port_cut(chassis_consensus_member(&status, status.id)->address, &host);
    if (s->internal_host != NULL) {
        snprintf(address, sizeof address, "%s", c->rpc_address);
    } else {
        int64_t port = s->internal_port != 0 ? s->internal_port : chassis_http_grpc_port(c->http);
        snprintf(address, sizeof address, "%.*s:%lld", CHASSIS_VIEW_ARG(host), (long long)port);
    }
    chassis_consensus_set_service_address(c->cluster->node, address);
}

struct net_peers cluster_peers(struct chassis *c)
{
    return chassis_transport_tcp_peers(c->cluster->transport);
}

int stage_cluster_start(struct chassis *c, struct chassis_error *err)
{
    int rc = lost_member_wait(c, err);
    if (rc == 0 && c->cluster != NULL) {
        set_own_address(c);
        set_service_address(c);
        chassis_consensus_start(c->cluster->node, on_node_ready, c);
        c->cluster_ops->scrub_open(c);
    }
    return rc;
}

static void leave(void *node)
{
    chassis_consensus_leave(node);
}

void cluster_leave(struct chassis *c)
{
    chassis_os_call(chassis_loop(c), leave, c->cluster->node);
}

void cluster_expire_all(struct chassis *c)
{
    chassis_consensus_expire_all(c->cluster->node);
}

/* A hand-over may never end if the other nodes are gone, so the wait has a limit. */
void cluster_hand_over(struct chassis *c)
{
    struct chassis_consensus_status status;
    chassis_consensus_status(c->cluster->node, &status);
    if (status.role != CHASSIS_ROLE_LEADER || status.n_members == 1) {
        return;
    }
    struct chassis_future *transferred = chassis_future_new();
    chassis_consensus_transfer(c->cluster->node, 0, chassis_future_complete, transferred);
    int rc = chassis_future_wait_for(transferred, HAND_OVER_MS, "", NULL);
    chassis_log_info(c->log, "leadership handed over", chassis_f_code(rc));
}

bool cluster_ready(void *data)
{
    struct chassis *c = data;
    struct chassis_consensus_status status;
    pthread_mutex_lock(&c->mutex);
    bool started = c->cluster_ready;
    pthread_mutex_unlock(&c->mutex);
    if (!started) {
        return false;
    }
    chassis_consensus_status(c->cluster->node, &status);
    return status.leader_id != 0 && !chassis_consensus_member(&status, status.id)->removing;
}

int chassis_runtime_member_client_new(struct chassis *c, const char *address,
                                      size_t response_bytes_max, struct chassis_client **ret_client,
                                      struct chassis_error *err)
{
    struct chassis_client_options options = {.target = address,
                                             .tls = c->tls,
                                             .executor = chassis_loop(c),
                                             .response_bytes_max = response_bytes_max,
                                             .cluster_secret_file = c->cluster->secret_file,
                                             .keepalive_ms = RPC_KEEPALIVE_SHORT_MS};
    return chassis_client_new(&options, ret_client, err);
}

int cluster_add_services(struct chassis *c, struct chassis_error *err)
{
    if (c->waiting != NULL) {
        return c->cluster_ops->waiting_add_services(c, err);
    }
    int rc = lost_member_watch(c, err);
    if (rc != 0 || c->cluster == NULL) {
        return rc;
    }
    rc = chassis_server_add(c->server, chassis_transport_tcp_service(c->cluster->transport), err);
    return rc != 0 ? rc : c->cluster_ops->founding_open(c, err);
}

/* --- restoring --------------------------------------------------------------------------------- */

/* Parses 32 hexadecimal digits. Without `text` the origin is random. */
static int read_origin(const char *text, uint8_t out[IDENTITY_ORIGIN_LEN],
                       struct chassis_error *err)
{
    if (text == NULL) {
        chassis_base_random_bytes(out, IDENTITY_ORIGIN_LEN);
        out[0] |= 1; /* not zero */
        return 0;
    }
    return strlen(text) == 2 * IDENTITY_ORIGIN_LEN &&
                   hex_decode(text, IDENTITY_ORIGIN_LEN, HEX_LOWER_CASE, out)
               ? 0
               : chassis_error_set(err, CHASSIS_CONFIG,
                                   "--restore-id '%s' is not the 32 digits that the first node "
                                   "printed",
                                   text);
}

static void print_id(const char *label, const uint8_t id[16])
{
    char digits[33];
    hex_encode(id, 16, digits);
    printf("%s%s\n", label, digits);
}

/* Root restores, and the service's user must be able to start. */
static int give_to_owner(const char *data, struct chassis_error *err)
{
    int rc = chassis_os_give_to_owner(data, "consensus");
    rc = rc == 0 ? chassis_os_give_to_owner(data, "cluster-secret") : rc;
    return rc == 0 ? 0 : chassis_error_code(err, rc, "give the files to the owner of '%s'", data);
}

static int restore(struct runtime_cluster *k, const char *file, const char *origin,
                   struct chassis_buf *notes, struct chassis_error *err)
{
    struct chassis_consensus_restored restored;
    struct chassis_consensus_restore o = {
        .file = file,
        .name = settings_node_name(&k->c->settings),
        .members = k->members,
        .directory = k->directory,
        .disk = chassis_disk_posix(),
        .machine = k->c->machine,
        .repository = k->c->settings.raft_store == SETTINGS_STORE_MEMORY
                          ? &chassis_repository_memory
                          : &chassis_repository_lmdb,
        .notes = notes,
    };
    cluster_secret_path(&k->c->settings, k->secret_file, sizeof k->secret_file);
    bool had_secret = lstat(k->secret_file, &(struct stat){0}) == 0 || errno != ENOENT;
    int rc = read_origin(origin, o.origin, err);
    rc = rc == 0 ? list_members(k, &o.n_members, err) : rc;
    rc = rc == 0 ? open_directory(k, err) : rc;
    o.store_bytes_max = cluster_store_size(k->c, k->directory);
    o.secret = chassis_buf_view(&k->c->cluster_secret);
    rc = rc == 0 ? chassis_consensus_restore(&o, &restored, err) : rc;
    if (rc != 0 && !had_secret) {
        (void)unlink(k->secret_file); /* it is the secret of no cluster */
    }
    int given = give_to_owner(k->c->settings.data_directory, rc == 0 ? err : NULL);
    rc = rc == 0 ? given : rc;
    if (rc != 0) {
        return rc;
    }
    char full[PATH_MAX]; /* it shows a wrong working directory */
    printf("restored: node '%s' in '%s' up to log index %llu\n", o.name,
           realpath(k->directory, full) != NULL ? full : k->directory,
           (unsigned long long)restored.index);
    print_id("cluster: ", restored.cluster_id);
    if (o.n_members > 1 && origin == NULL) {
        printf("on every other node, before its first start:\n");
        print_id("    --restore FILE --restore-id ", o.origin);
    }
    return 0;
}

int cluster_restore(struct offline_job *job, struct chassis_error *err)
{
    CHASSIS_ASSERT(job->c->machine != NULL);
    struct runtime_cluster *k = chassis_base_zalloc(sizeof *k);
    struct chassis_buf notes = {0};
    k->c = job->c;
    int rc = restore(k, job->file, job->id, &notes, err);
    fputs(rc == 0 && notes.len != 0 ? (const char *)notes.data : "", stdout);
    chassis_buf_fini(&notes);
    cluster_free(k);
    return rc;
}
