/* Backup: the newest checkpoint file in chunks, after asking for a fresh one. */
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/hash.h"
#include "consensus/options.h"
#include "runtime/cluster/service.h"

enum { CHUNK_BYTES = 256 << 10, BURST_CHUNKS = 16 };

/* Lives in the call's arena; runs on workers, one step at a time. */
struct backup {
    struct chassis_call *call;
    struct chassis *c;
    struct chassis_task task;
    int fd;
    uint64_t offset, size, index;
    uint32_t crc;
    uint8_t *chunk;
    char path[512];
    atomic_int parked; /* 1: a step awaits queue space; the thread that resets it posts the step */
};

static void end(struct backup *b, int code, const char *text)
{
    if (b->fd >= 0) {
        close(b->fd);
    }
    free(b->chunk);
    if (code != 0) {
        chassis_call_fail(b->call, code, "%s", text);
    } else {
        chassis_call_finish(b->call);
    }
}

static void unpark(struct backup *b)
{
    int one = 1;
    if (atomic_compare_exchange_strong(&b->parked, &one, 0)) {
        chassis_post(chassis_workers(b->c), &b->task);
    }
}

static void on_event(struct chassis_call *call, void *data)
{
    unpark(data);
}

static int send_chunk(struct backup *b, size_t len, bool last)
{
    CL(BackupChunk) chunk = CL_INIT(BACKUP_CHUNK);
    chunk.data.data = b->chunk;
    chunk.data.len = len;
    chunk.offset = b->offset;
    chunk.size = b->size;
    chunk.index = b->index;
    if (last) {
        chunk._crc32c_case = DRAFT__CLUSTER__V1__BACKUP_CHUNK___CRC32C_CRC32C;
        chunk.crc32c = b->crc;
    }
    return cluster_backup_send(b->call, &chunk);
}

/* One chunk. 1 = sent, 0 = all are sent, -EAGAIN = no room, other negative = failed. */
static int step(struct backup *b)
{
    size_t want = b->size - b->offset < CHUNK_BYTES ? (size_t)(b->size - b->offset) : CHUNK_BYTES;
    ssize_t n = pread(b->fd, b->chunk, want, (off_t)b->offset);
    if (n < 0 || (size_t)n != want) {
        return CHASSIS_DATA_LOSS;
    }
    uint32_t before = b->crc;
    b->crc = chassis_crc32c(b->crc, b->chunk, want);
    bool last = b->offset + want == b->size;
    int r = send_chunk(b, want, last);
    if (r == CHASSIS_RESOURCE_EXHAUSTED) {
        b->crc = before;
        return -EAGAIN;
    }
    b->offset += want;
    return r != 0 ? r : last ? 0 : 1;
}

static void run(struct chassis_task *task)
{
    struct backup *b = chassis_container_of(task, struct backup, task);
    int r = 1;
    for (unsigned i = 0; i < BURST_CHUNKS && r == 1; i++) {
        r = chassis_call_cancelled(b->call) ? CHASSIS_CANCELLED : step(b);
    }
    if (r == 1) {
        chassis_post(chassis_workers(b->c), &b->task);
    } else if (r == -EAGAIN) {
        chassis_call_ref(b->call); /* once it is parked, another worker may end it */
        atomic_store(&b->parked, 1);
        /* The queue may have drained since the refusal. */
        if (chassis_call_queued_bytes(b->call) == 0 || chassis_call_cancelled(b->call)) {
            unpark(b);
        }
        chassis_call_unref(b->call);
    } else {
        end(b, r, "the backup was not sent completely: take it again");
    }
}

/* An idle node sends the checkpoint that it has had for long, and the disk may have damaged it. */
static void verify_run(struct chassis_task *task)
{
    struct backup *b = chassis_container_of(task, struct backup, task);
    struct chassis_error err = {0};
    if (chassis_consensus_verify_checkpoint(chassis_consensus(b->c), b->path, &err) ==
        CHASSIS_CORRUPT) {
        end(b, CHASSIS_DATA_LOSS, "the checkpoint of this node is damaged: ask another node");
        return;
    }
    task->run = run;
    run(task);
}

static void checkpointed(int status, uint64_t index, void *data)
{
    struct backup *b = data;
    struct chassis_consensus *node = chassis_consensus(b->c);
    if (status != 0 && status != CHASSIS_ALREADY_EXISTS) {
        end(b, status,
            status == CHASSIS_SHUTTING_DOWN
                ? "the node is shutting down: ask another"
                : "no checkpoint could be written: see the log of the node");
        return;
    }
    chassis_consensus_checkpoint_path(node, b->path);
    struct chassis_consensus_status now;
    chassis_consensus_status(node, &now);
    b->index = now.checkpoint_index;
    b->fd = b->path[0] != '\0' ? open(b->path, O_RDONLY | O_CLOEXEC) : -1;
    struct stat st;
    if (b->fd < 0 || fstat(b->fd, &st) != 0) {
        end(b, CHASSIS_UNAVAILABLE, "the checkpoint cannot be opened: see the log of the node");
        return;
    }
    b->size = (uint64_t)st.st_size;
    b->chunk = chassis_base_alloc(CHUNK_BYTES);
    chassis_call_on_writable(b->call, on_event, b);
    chassis_call_on_cancel(b->call, on_event, b);
    chassis_post(chassis_workers(b->c), &b->task);
}

void cluster_rpc_backup(struct chassis_call *call, const CL(BackupRequest) * req)
{
    struct chassis *c = chassis_call_data(call);
    struct chassis_consensus_status status;
    chassis_consensus_status(chassis_consensus(c), &status);
    if (status.leader_id == 0 && status.applied <= 1) { /* entry 1 is the list of members */
        chassis_call_fail(call, CHASSIS_UNAVAILABLE,
                          "this node has no data and knows no leader: ask another");
        return;
    }
    struct backup *b = chassis_arena_zalloc(chassis_call_arena(call), sizeof *b);
    if (b == NULL) {
        chassis_call_fail(call, CHASSIS_RESOURCE_EXHAUSTED, "the call's memory limit is reached");
        return;
    }
    b->call = call;
    b->c = c;
    b->fd = -1;
    b->task.run = verify_run;
    chassis_consensus_checkpoint(chassis_consensus(b->c), checkpointed, b);
}
