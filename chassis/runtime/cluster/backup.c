/* The source of a store's backup: the newest checkpoint file, after asking for a fresh one.
 * Workers read the file. All else runs on the loop. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "consensus/options.h"
#include "consensus/space.h"
#include "journal/space.h"
#include "os/work.h"
#include "runtime/backup_sender.h"
#include "runtime/cluster/service.h"

struct backup {
    struct backup_sender sender;
    struct chassis *c;
    struct chassis_work work;
    struct chassis_task closing;
    struct chassis_read read;
    char path[512];
    bool damaged;
    int fd;
    uint64_t index, offset, size;
    size_t len;    /* of the piece */
    bool complete; /* it could be read */
    uint8_t piece[BACKUP_CHUNK_BYTES];
};

static void read_file(void *data)
{
    struct backup *b = data;
    b->len = (size_t)MIN(b->size - b->offset, sizeof b->piece);
    b->complete = pread(b->fd, b->piece, b->len, (off_t)b->offset) == (ssize_t)b->len;
}

static void on_read(void *data)
{
    struct backup *b = data;
    if (!b->complete) {
        backup_sender_fail(&b->sender, CHASSIS_DATA_LOSS, NULL);
        return;
    }
    b->offset += b->len;
    backup_sender_give(&b->sender, chassis_view(b->piece, b->len), b->offset == b->size);
}

static void read_piece(struct backup_sender *sender)
{
    struct backup *b = chassis_container_of(sender, struct backup, sender);
    b->work = (struct chassis_work){.run = read_file, .done = on_read, .data = b};
    chassis_work_post(&b->work, chassis_workers(b->c), chassis_loop(b->c));
}

/* On a worker: the last close of a checkpoint that was replaced meanwhile frees its blocks. */
static void free_backup(struct chassis_task *task)
{
    struct backup *b = chassis_container_of(task, struct backup, closing);
    if (b->fd >= 0) {
        close(b->fd);
    }
    free(b);
}

static void close_backup(struct backup_sender *sender)
{
    struct backup *b = chassis_container_of(sender, struct backup, sender);
    b->closing.run = free_backup;
    chassis_post(chassis_workers(b->c), &b->closing);
}

/* An idle node sends the checkpoint that it has had for long, and the disk may have damaged it. */
static void verify_file(void *data)
{
    struct backup *b = data;
    struct chassis_error err = {0};
    b->damaged = chassis_consensus_verify_checkpoint(chassis_consensus(b->c), b->path, &err) ==
                 CHASSIS_CORRUPT;
}

static void on_verified(void *data)
{
    struct backup *b = data;
    if (b->damaged) {
        backup_sender_fail(&b->sender, CHASSIS_DATA_LOSS,
                           "the checkpoint of this node is damaged: ask another node");
    } else {
        backup_sender_start(&b->sender, b->index, b->size);
    }
}

static void fail_for_room(struct backup *b, uint64_t lacking_bytes)
{
    char text[256];
    snprintf(text, sizeof text,
             "a backup needs a new checkpoint, for which the disk of this node lacks %llu bytes: "
             "ask another node, or see " CHASSIS_FULL_DISK_PAGE,
             (unsigned long long)lacking_bytes);
    backup_sender_fail(&b->sender, CHASSIS_NO_SPACE, text);
}

static void checkpointed(int status, uint64_t index, void *data)
{
    struct backup *b = data;
    struct chassis_consensus *node = chassis_consensus(b->c);
    if (status == CHASSIS_NO_SPACE && chassis_consensus_checkpoint_lacks(node) != 0) {
        fail_for_room(b, chassis_consensus_checkpoint_lacks(node));
        return;
    }
    if (status != 0 && status != CHASSIS_ALREADY_EXISTS) {
        backup_sender_fail(&b->sender, status,
                           status == CHASSIS_SHUTTING_DOWN
                               ? "the node is shutting down: ask another"
                               : "no checkpoint could be written: see the log of the node");
        return;
    }
    chassis_consensus_checkpoint_path(node, b->path);
    struct chassis_consensus_status now;
    chassis_consensus_status(node, &now);
    b->fd = b->path[0] != '\0' ? open(b->path, O_RDONLY | O_CLOEXEC) : -1;
    struct stat st;
    if (b->fd < 0 || fstat(b->fd, &st) != 0) {
        backup_sender_fail(&b->sender, CHASSIS_UNAVAILABLE,
                           "the checkpoint cannot be opened: see the log of the node");
        return;
    }
    b->size = (uint64_t)st.st_size;
    b->index = now.checkpoint_index;
    b->work = (struct chassis_work){.run = verify_file, .done = on_verified, .data = b};
    chassis_work_post(&b->work, chassis_workers(b->c), chassis_loop(b->c));
}

/* A leader may not have applied yet what its predecessor has acknowledged, so it reads first. If that
 * fails it sends what it has, as any other node does: that may be all that is left of a cluster. */
static void on_current(struct chassis_read *read)
{
    struct backup *b = chassis_container_of(read, struct backup, read);
    if (read->status == CHASSIS_SHUTTING_DOWN) {
        backup_sender_fail(&b->sender, read->status, "the node is shutting down: ask another");
        return;
    }
    chassis_consensus_checkpoint(chassis_consensus(b->c), checkpointed, b);
}

void cluster_rpc_backup(struct chassis_call *call, const CL(BackupRequest) * req)
{
    static const struct backup_source source = {.read = read_piece, .close = close_backup};
    struct chassis *c = chassis_call_data(call);
    struct chassis_consensus_status status;
    chassis_consensus_status(chassis_consensus(c), &status);
    if (status.leader_id == 0 && status.applied <= 1) { /* entry 1 is the list of members */
        chassis_call_fail(call, CHASSIS_UNAVAILABLE,
                          "this node has no data and knows no leader: ask another");
        return;
    }
    struct backup *b = chassis_base_zalloc(sizeof *b);
    b->c = c;
    b->fd = -1;
    backup_sender_init(&b->sender, &source, call, chassis_loop(c));
    b->read = (struct chassis_read){.executor = chassis_loop(c), .done = on_current};
    if (status.role == CHASSIS_ROLE_LEADER) {
        chassis_consensus_read(chassis_consensus(c), &b->read);
    } else {
        on_current(&b->read);
    }
}
