/* ClusterService.Backup for streams. Any node sends one. In a cluster it first waits until it has all
 * that was acknowledged. Everything but the handler runs on the loop. */
#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/hash.h"
#include "os/os.h"
#include "runtime/internal.h"
#include "runtime/streams_tools.h"
#include "streams/backup.h"

enum {
    CHUNK_BYTES = 256 << 10,
    AGAIN_MS = 2, /* while the client's queue is full, and longer the longer it is */
    AGAIN_MAX_MS = 200,
    STALLED_MS = 60000, /* a client that reads nothing for so long is given up */
};

struct sending {
    struct chassis_list link;
    struct runtime_backups *all;
    struct chassis_call *call;
    struct chassis_task begin;
    struct chassis_read read;
    struct chassis_timer again;
    struct chassis_streams_backup *backup;
    struct chassis_view left; /* of the present piece */
    bool last;
    uint64_t offset, index, sent_ns;
    uint32_t crc;
};

static void end(struct sending *s, int status, const char *text)
{
    if (status != 0) {
        chassis_call_fail(s->call, status, "%s", text);
    } else {
        chassis_call_finish(s->call);
    }
    if (s->backup != NULL) {
        chassis_cancel(chassis_loop(s->all->c), &s->again);
        chassis_streams_backup_end(s->backup);
        chassis_list_remove(&s->link);
    }
    free(s);
}

static int send_chunk(struct sending *s)
{
    size_t len = s->left.len < CHUNK_BYTES ? s->left.len : CHUNK_BYTES;
    CL(BackupChunk) chunk = CL_INIT(BACKUP_CHUNK);
    chunk.data = (ProtobufCBinaryData){len, (uint8_t *)(uintptr_t)s->left.data};
    chunk.offset = s->offset;
    chunk.index = s->index;
    chunk.crc32c = chassis_crc32c(s->crc, s->left.data, len);
    if (s->last && len == s->left.len) {
        chunk._crc32c_case = DRAFT__CLUSTER__V1__BACKUP_CHUNK___CRC32C_CRC32C;
        chunk.size = s->offset + len;
    }
    int rc = cluster_backup_send(s->call, &chunk);
    if (rc == 0) {
        s->crc = chunk.crc32c;
        s->offset += len;
        s->left = chassis_view(s->left.data + len, s->left.len - len);
        s->sent_ns = chassis_now_ns(chassis_loop(s->all->c));
    }
    return rc;
}

static void send_piece(struct chassis_timer *timer)
{
    struct sending *s = chassis_container_of(timer, struct sending, again);
    struct chassis_executor *loop = chassis_loop(s->all->c);
    int rc = chassis_call_cancelled(s->call) ? CHASSIS_CANCELLED : 0;
    while (rc == 0 && s->left.len != 0) {
        rc = send_chunk(s);
    }
    uint64_t stalled_ms = (chassis_now_ns(loop) - s->sent_ns) / CHASSIS_NS_PER_MS;
    if (rc == CHASSIS_RESOURCE_EXHAUSTED && stalled_ms < STALLED_MS) {
        uint64_t ms = MIN(AGAIN_MS + stalled_ms / 8, AGAIN_MAX_MS);
        chassis_post_after(loop, &s->again, ms * CHASSIS_NS_PER_MS);
    } else if (rc != 0 || s->last) {
        end(s, rc, "the backup was not sent completely: take it again");
    } else {
        chassis_streams_backup_next(s->backup);
    }
}

static void on_piece(void *data, struct chassis_view bytes, bool last,
                     const struct chassis_error *err)
{
    struct sending *s = data;
    if (err != NULL) {
        end(s, err->code, err->text);
        return;
    }
    s->left = bytes;
    s->last = last;
    s->sent_ns = chassis_now_ns(chassis_loop(s->all->c));
    send_piece(&s->again);
}

static void begin(struct sending *s)
{
    struct chassis *c = s->all->c;
    const struct chassis_runtime_streams *wanted = s->all->wanted;
    if (s->all->closed) {
        end(s, CHASSIS_SHUTTING_DOWN, "the node is shutting down");
        return;
    }
    s->backup = chassis_streams_backup_begin(&(struct chassis_streams_backup_options){
        .journal = chassis_streams_journal(chassis_runtime_streams(c)),
        .worker = chassis_workers(c),
        .service = c->name,
        .time_ns = chassis_wall_ns(chassis_clock_posix()),
        .first_stream = wanted->options.first_stream,
        .log_stream = wanted->replicated ? wanted->options.log_stream : 0,
        .piece = on_piece,
        .data = s,
    });
    chassis_list_append(&s->all->sending, &s->link);
    chassis_streams_backup_next(s->backup);
}

static void on_begin(struct chassis_task *task)
{
    begin(chassis_container_of(task, struct sending, begin));
}

static void on_current(struct chassis_read *read)
{
    struct sending *s = chassis_container_of(read, struct sending, read);
    struct chassis_consensus_status status;
    if (read->status != 0 || s->all->closed) {
        end(s, CHASSIS_UNAVAILABLE,
            "this node reaches no leader with a majority, so it may lack events: ask another");
        return;
    }
    chassis_consensus_status(chassis_consensus(s->all->c), &status);
    s->index = status.applied;
    begin(s);
}

static void rpc_backup(struct chassis_call *call, const CL(BackupRequest) * req, void *data)
{
    struct sending *s = chassis_base_zalloc(sizeof *s);
    s->all = data;
    s->call = call;
    s->begin.run = on_begin;
    s->again.run = send_piece;
    s->read = (struct chassis_read){.executor = chassis_loop(s->all->c), .done = on_current};
    if (s->all->wanted->replicated) {
        chassis_consensus_read(chassis_consensus(s->all->c), &s->read);
    } else {
        chassis_post(chassis_loop(s->all->c), &s->begin);
    }
}

static void close_backups(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    struct runtime_backups *all = data;
    all->closed = true;
    chassis_list_foreach_safe (link, &all->sending) {
        end(chassis_list_entry(link, struct sending, link), CHASSIS_SHUTTING_DOWN,
            "the node is shutting down");
    }
    closed(closed_data);
}

void runtime_backups_init(struct runtime_backups *all, struct chassis *c,
                          const struct chassis_runtime_streams *wanted)
{
    *all = (struct runtime_backups){.c = c, .wanted = wanted};
    chassis_list_init(&all->sending);
    chassis_runtime_with_backup(c, rpc_backup, all);
    chassis_runtime_with_closer(c, close_backups, all);
}
