/* dctl cluster status, transfer, backup. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "base/array.h"
#include "base/hash.h"
#include "cluster.h"
#include "cli/connect.h"
#include "draft/cluster/v1/cluster.chassis.h"
#include "os/disk.h"
#include "host/stop.h"
#include "cli/value.h"

typedef Draft__Cluster__V1__NodeStatus node_status;
typedef Draft__Cluster__V1__BackupChunk backup_chunk;

/* By the numbers of Role, Room and Health. The first also stands for those of a newer server. */
static const char *const roles[] = {"unknown", "starting", "follower", "candidate", "leader"};
static const char *const rooms[] = {"", "enough", "low", "full"};
static const char *const healths[] = {"", "ready", "degraded", "not ready"};

static void add_node(struct dctl *d, struct dctl_node *nodes, const node_status *n)
{
    struct chassis_arena *a = &d->arena;
    struct dctl_node *node = dctl_add(nodes, NULL, dctl_map(a));
    dctl_add_text(a, node, "id",
                  n->name[0] != '\0' ? n->name : chassis_arena_printf(a, "%" PRIu64, n->id));
    dctl_add_text(a, node, "address", n->address);
    const char *role = roles[(size_t)n->role < ARRAY_LEN(roles) ? n->role : 0];
    role = n->learner && n->role == DRAFT__CLUSTER__V1__ROLE__ROLE_FOLLOWER ? "learner" : role;
    dctl_add_text(a, node, "role",
                  n->connected   ? role
                  : n->unstarted ? "unstarted"
                                 : "unreachable");
    dctl_add_u64(a, node, "pid", n->pid);
    dctl_add_u64(a, node, "applied", n->applied);
    dctl_add_u64(a, node, "rss_bytes", n->rss_bytes);
    dctl_add_u64(a, node, "number", n->id);
    dctl_add_u64(a, node, "term", n->term);
    dctl_add_u64(a, node, "commit", n->commit);
    dctl_add_u64(a, node, "last_index", n->last_index);
    dctl_add_u64(a, node, "checkpoint_index", n->checkpoint_index);
    dctl_add_bool(a, node, "connected", n->connected);
    dctl_add_text(a, node, "version", n->version);
    dctl_add_u64(a, node, "uptime_ms", n->uptime_ms);
    dctl_add_u64(a, node, "store_used_bytes", n->store_used_bytes);
    dctl_add_u64(a, node, "store_limit_bytes", n->store_limit_bytes);
    dctl_add_text(a, node, "room", rooms[(size_t)n->room < ARRAY_LEN(rooms) ? n->room : 0]);
    dctl_add_u64(a, node, "cluster_version", n->cluster_version);
    dctl_add_u64(a, node, "cluster_version_max", n->cluster_version_max);
    dctl_add_u64(a, node, "cluster_level", n->cluster_level);
    dctl_add_text(a, node, "health",
                  healths[(size_t)n->health < ARRAY_LEN(healths) ? n->health : 0]);
    dctl_add_text(a, node, "problems", n->problems);
    dctl_add_u64(a, node, "disk_free_bytes", n->disk_free_bytes);
    dctl_add_u64(a, node, "disk_reserve_bytes", n->disk_reserve_bytes);
    dctl_add_text(a, node, "peer_address", n->peer_address);
    dctl_add_bool(a, node, "learner", n->learner);
    dctl_add_bool(a, node, "removing", n->removing);
    dctl_add_u64(a, node, "missing", n->missing);
}

static bool is_unready(const Draft__Cluster__V1__StatusResponse *res)
{
    return res->n_nodes != 0 &&
           res->nodes[0]->health == DRAFT__CLUSTER__V1__HEALTH__HEALTH_NOT_READY;
}

/* A node answers these commands from what it has, even if it is cut off or has lost its data. */
int dctl_cluster_choose_node(struct dctl *d, struct chassis_error *err)
{
    Draft__Cluster__V1__StatusRequest req = DRAFT__CLUSTER__V1__STATUS_REQUEST__INIT;
    Draft__Cluster__V1__StatusResponse *res;
    const struct chassis_call_options options = {.timeout_ms = DCTL_ATTEMPT_MS};
    req.local = true;
    if (!dctl_connect(d, &cluster_status_method, err)) {
        return err->code;
    }
    if (dctl_n_endpoints(d) == 1) {
        return 0;
    }
    const char *best = d->target; /* all of them, if none answers */
    uint64_t applied = 0;
    char *rest = chassis_arena_strdup(&d->arena, d->target);
    while (rest != NULL) {
        const char *address = strsep(&rest, ",");
        if (dctl_client_at(d, address, err) != 0 ||
            DCTL_CALL(d, cluster_status, &options, &req, &res, err) != 0) {
            chassis_error_clear(err);
        } else if (res->leader[0] != '\0' && !is_unready(res)) {
            return 0;
        } else if (res->n_nodes != 0 && res->nodes[0]->applied > applied) {
            applied = res->nodes[0]->applied;
            best = address;
        }
    }
    return dctl_client_at(d, best, err);
}

static int cmd_status(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    static const char columns[] = "NODE=id,ADDRESS,ROLE,PID,TERM,APPLIED,RSS=rss_bytes,"
                                  "STORE=store_used_bytes,ROOM,VERSION,CLUSTER=cluster_version,"
                                  "HEALTH";
    Draft__Cluster__V1__StatusRequest req = DRAFT__CLUSTER__V1__STATUS_REQUEST__INIT;
    Draft__Cluster__V1__StatusResponse *res;
    if (dctl_cluster_choose_node(d, err) != 0 ||
        DCTL_READ(d, cluster_status, &req, &res, err) != 0) {
        return err->code;
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "leader", res->leader);
    dctl_add_text(&d->arena, map, "cluster_id", res->cluster_id);
    struct dctl_node *nodes = dctl_add(map, "nodes", dctl_list(&d->arena));
    for (size_t i = 0; i < res->n_nodes; i++) {
        add_node(d, nodes, res->nodes[i]);
    }
    if (d->format != DCTL_TABLE) {
        return dctl_print(d, map, NULL);
    }
    dctl_printf(d->out, "cluster %s, leader %s\n", res->cluster_id,
                res->leader[0] != '\0' ? res->leader : "unknown");
    int rc = dctl_print_table(d, nodes, columns);
    bool well = res->leader[0] != '\0';
    for (size_t i = 0; i < res->n_nodes; i++) {
        well = well && (res->nodes[i]->connected || res->nodes[i]->unstarted);
        if (res->nodes[i]->problems[0] != '\0') {
            dctl_printf(d->out, "%s: %s\n", res->nodes[i]->name, res->nodes[i]->problems);
        }
        if (res->nodes[i]->missing != 0) {
            dctl_printf(d->out, "%s: not complete: %" PRIu64 " missing\n", res->nodes[i]->name,
                        res->nodes[i]->missing);
        }
        if (res->nodes[i]->removing) {
            dctl_printf(d->out, "%s: is being removed\n", res->nodes[i]->name);
        }
    }
    if (!well) {
        dctl_printf(d->err, "dctl: the cluster is not healthy; for an exit code that says so, use "
                            "dctl status\n");
    }
    return rc;
}

/* Only the leader can transfer leadership. Any node can name the leader. */
static int go_to_leader(struct dctl *d, struct chassis_error *err)
{
    Draft__Cluster__V1__StatusRequest req = DRAFT__CLUSTER__V1__STATUS_REQUEST__INIT;
    Draft__Cluster__V1__StatusResponse *res;
    int rc = DCTL_WRITE(d, cluster_status, &req, &res, err);
    for (size_t i = 0; rc == 0 && i < res->n_nodes; i++) {
        if (res->nodes[i]->role == DRAFT__CLUSTER__V1__ROLE__ROLE_LEADER) {
            return dctl_client_at(d, res->nodes[i]->address, err);
        }
    }
    return rc;
}

static int cmd_transfer(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Cluster__V1__TransferRequest req = DRAFT__CLUSTER__V1__TRANSFER_REQUEST__INIT;
    Draft__Cluster__V1__TransferResponse *res;
    if (argc != 0) {
        req.name = argv[0];
    }
    if (dctl_cluster_choose_node(d, err) != 0 || go_to_leader(d, err) != 0 ||
        DCTL_WRITE(d, cluster_transfer, &req, &res, err) != 0) {
        return err->code;
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "leader", res->leader);
    const char *outcome = res->leader[0] != '\0' ? " leads" : "leadership was handed over";
    return dctl_print_or(d, map, "%s%s\n", res->leader, outcome);
}

/* A backup being received. Owner: the executor thread while the stream runs, then the main one. */
struct backup {
    char *gaps;
    int fd;
    uint64_t size; /* bytes received */
    uint64_t expected, index, bytes_max;
    uint32_t crc, expected_crc;
    bool complete;
    struct chassis_error err;
};

static bool write_all(int fd, const uint8_t *data, size_t len)
{
    while (len != 0) {
        ssize_t n = write(fd, data, len);
        if (n < 0 && errno != EINTR) {
            return false;
        }
        data += n > 0 ? n : 0;
        len -= n > 0 ? (size_t)n : 0;
    }
    return true;
}

static bool on_chunk(struct dctl_follower *f, const void *message, struct chassis_view encoded)
{
    struct backup *b = f->data;
    const backup_chunk *chunk = message;
    if (dctl_stop_asked()) {
        chassis_error_set(&b->err, CHASSIS_CANCELLED, "told to stop");
        return false;
    }
    if (chunk->offset != b->size) {
        chassis_error_set(&b->err, CHASSIS_DATA_LOSS,
                          "the server sent byte %" PRIu64 " where %" PRIu64 " was due",
                          chunk->offset, b->size);
        return false;
    }
    b->expected = chunk->size != 0 ? chunk->size : b->expected;
    if (b->expected > b->bytes_max || b->size + chunk->data.len > b->bytes_max) {
        chassis_error_set(&b->err, CHASSIS_TOO_LARGE, "the backup has more than %" PRIu64 " bytes",
                          b->bytes_max);
        return false;
    }
    if (!write_all(b->fd, chunk->data.data, chunk->data.len)) {
        chassis_error_code(&b->err, -errno, "write");
        return false;
    }
    b->crc = chassis_crc32c(b->crc, chunk->data.data, chunk->data.len);
    b->size += chunk->data.len;
    b->index = chunk->index != 0 ? chunk->index : b->index;
    if (chunk->_crc32c_case != 0) {
        b->expected_crc = chunk->crc32c;
        b->complete = true;
        b->gaps = chassis_arena_strdup(&f->d->arena, chunk->gaps);
    }
    return true;
}

/* Verifies that the backup arrived complete and intact. */
static int check_backup(const struct backup *b, struct chassis_error *err)
{
    if (b->err.code != 0) {
        return chassis_error_set(err, b->err.code, "%s", b->err.text);
    }
    if (!b->complete || (b->expected != 0 && b->expected != b->size)) {
        return chassis_error_set(err, CHASSIS_DATA_LOSS,
                                 "the backup ended after %" PRIu64 " of %" PRIu64 " bytes", b->size,
                                 b->expected);
    }
    if (b->crc != b->expected_crc) {
        return chassis_error_set(err, CHASSIS_DATA_LOSS,
                                 "the checksum is %08x, the server's %08x: received damaged",
                                 b->crc, b->expected_crc);
    }
    return 0;
}

int dctl_cluster_save(struct dctl *d, int fd, uint64_t bytes_max, uint64_t limit_ms,
                      struct dctl_cluster_saved *saved, struct chassis_error *err)
{
    Draft__Cluster__V1__BackupRequest req = DRAFT__CLUSTER__V1__BACKUP_REQUEST__INIT;
    struct backup b = {.fd = fd, .bytes_max = bytes_max};
    struct dctl_follower follower = {.message = on_chunk, .d = d, .data = &b};
    struct chassis_call_options options = dctl_call_options(d, limit_ms);
    req.allow_gaps = saved->allow_gaps;
    if (dctl_follow(d, &cluster_backup_method, &req, &options, &follower, err) != 0 ||
        check_backup(&b, err) != 0) {
        saved->bytes = b.expected;
        return dctl_code_of(err);
    }
    *saved = (struct dctl_cluster_saved){saved->allow_gaps, b.size, b.index, b.gaps};
    return 0;
}

static int sync_and_rename(int fd, const char *part, const char *file, struct chassis_error *err)
{
    if (fsync(fd) != 0) {
        return chassis_error_code(err, -errno, "sync '%s'", part);
    }
    if (link(part, file) != 0) { /* never overwrites an older backup */
        return chassis_error_code(err, -errno, "name it '%s'", file);
    }
    char parent[4096];
    struct chassis_disk *disk = chassis_disk_posix();
    chassis_disk_parent(file, parent);
    int rc = disk->ops->dir_sync(disk, parent);
    return rc == 0 ? 0 : chassis_error_code(err, rc, "sync '%s'", parent);
}

static int receive_backup(struct dctl *d, int fd, struct dctl_cluster_saved *saved,
                          struct chassis_error *err)
{
    CHASSIS_TRY(dctl_cluster_choose_node(d, err));
    return dctl_cluster_save(d, fd, UINT64_MAX, 0, saved, err);
}

/* Writes the backup to standard output, which is the only way out of a container without a shell. */
static int print_backup(struct dctl *d, struct chassis_error *err)
{
    struct dctl_cluster_saved saved = {0};
    if (isatty(fileno(d->out))) {
        return dctl_usage(d, "a backup is binary, and a terminal would change it: redirect the "
                             "output, and give kubectl exec or docker exec no -t");
    }
    if (receive_backup(d, fileno(d->out), &saved, err) != 0) {
        return chassis_error_wrap(err, "back up to standard output");
    }
    dctl_printf(d->err, "backed up %" PRIu64 " bytes, up to log index %" PRIu64 "\n", saved.bytes,
                saved.index);
    return 0;
}

/* In `cluster backup catalyst`, the last word is the file. */
static void warn_of_service_as_file(struct dctl *d, const char *file)
{
    bool is_blueprint = !dctl_flag(d, "service") && !dctl_flag(d, "endpoint");
    for (const char *const *name = dctl_replicated_services + 1; *name != NULL; name++) {
        if (is_blueprint && strncmp(file, *name, strlen(*name)) == 0) {
            dctl_printf(
                d->err,
                "dctl: warning: '%s' is a backup of blueprint; for one of %s, give --service %s\n",
                file, *name, *name);
        }
    }
}

static int cmd_backup(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    if (strcmp(argv[0], "-") == 0) {
        return print_backup(d, err);
    }
    struct dctl_cluster_saved saved = {0};
    const char *part = chassis_arena_printf(&d->arena, "%s.part.%d", argv[0], (int)getpid());
    if (access(argv[0], F_OK) == 0) {
        return chassis_error_set(err, CHASSIS_ALREADY_EXISTS, "'%s' exists: name a new file",
                                 argv[0]);
    }
    int fd = open(part, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return chassis_error_code(err, -errno, "create '%s'", part);
    }
    int rc = receive_backup(d, fd, &saved, err);
    rc = rc != 0 ? rc : sync_and_rename(fd, part, argv[0], err);
    close(fd);
    unlink(part);
    if (rc != 0) {
        return chassis_error_wrap(err, "back up to '%s'", argv[0]);
    }
    warn_of_service_as_file(d, argv[0]);
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "file", argv[0]);
    dctl_add_u64(&d->arena, map, "bytes", saved.bytes);
    dctl_add_u64(&d->arena, map, "index", saved.index);
    return dctl_print(d, map, NULL);
}

/* clang-format off */
const char *const dctl_replicated_services[] = {"blueprint", "catalyst", "draco", "drasi", NULL};
static const struct dctl_option cluster_options[] = {DCTL_CLUSTER_SERVICE_OPTION, {0}};

const struct dctl_command dctl_cluster_commands[] = {
    {"cluster status", "", "Nodes of the cluster and who leads.",
     "The exit code is 0 whenever a node answers. For monitoring use dctl status.", 0, 0, cluster_options, cmd_status},
    {"cluster transfer", "[NODE]", "Hand leadership to NODE, or to the most advanced follower.",
     NULL, 0, 1, cluster_options, cmd_transfer},
    {"cluster backup", "FILE", "Write the replicated state of one service to FILE.",
     "The file is complete and checked when it has its name. `blueprint --restore FILE` starts a\n"
     "new cluster from it. Catalyst, Draco and Drasi each need a backup of their own.\n"
     "With - as FILE the backup goes to standard output, and is complete if the exit code is 0.",
     1, 1, cluster_options, cmd_backup},
    {"cluster verify", "", "Have each node read its data now, and compare their states.",
     "Nodes repair what is found. One whose store is damaged, or that differs from a majority, ends.\n"
     "The exit code is 1 for damage or a difference, and 4 if a node could not be verified.",
     0, 0, cluster_options, dctl_cluster_verify},
    {0},
};
/* clang-format on */
