/* The source of a backup of streams. Any node sends one. In a cluster it first waits until it has all
 * that was acknowledged. It runs on the loop. */
#include <stdlib.h>

#include "base/assert.h"
#include "os/os.h"
#include "runtime/backup_sender.h"
#include "runtime/internal.h"
#include "runtime/streams_tools.h"
#include "streams/backup.h"

enum { STALLED_MS = 60000 }; /* a backup keeps its first stream from being trimmed */
enum { GAPS_NAMED_MAX = 100 };

struct sending {
    struct backup_sender sender;
    struct chassis_list link;
    struct runtime_backups *all;
    struct chassis_read read;
    struct chassis_streams_backup *backup; /* NULL until it begins */
    bool allow_gaps;
    unsigned n_gaps;
};

static void read_piece(struct backup_sender *sender)
{
    chassis_streams_backup_next(chassis_container_of(sender, struct sending, sender)->backup);
}

static void on_piece(void *data, struct chassis_view bytes, bool last,
                     const struct chassis_error *err)
{
    struct sending *s = data;
    if (err != NULL) {
        backup_sender_fail(&s->sender, err->code, err->text);
    } else {
        backup_sender_give(&s->sender, bytes, last);
    }
}

static void on_lost(void *data, struct chassis_journal_range range)
{
    struct sending *s = data;
    struct chassis_buf *out = &s->sender.gaps;
    if (++s->n_gaps > GAPS_NAMED_MAX) {
        chassis_buf_printf(out, "%s", s->n_gaps == GAPS_NAMED_MAX + 1 ? "further events\n" : "");
        return;
    }
    chassis_buf_printf(out, "events %llu to %llu of ", (unsigned long long)range.from,
                       (unsigned long long)range.to);
    s->all->wanted->options.name(chassis_streams_journal(*s->all->streams), range.stream, out);
    chassis_buf_printf(out, ", which are lost on every node\n");
}

static void close_backup(struct backup_sender *sender)
{
    struct sending *s = chassis_container_of(sender, struct sending, sender);
    if (s->backup != NULL) {
        chassis_streams_backup_end(s->backup);
        chassis_list_remove(&s->link);
    }
    free(s);
}

static void begin(struct sending *s, uint64_t index)
{
    struct chassis *c = s->all->c;
    const struct chassis_runtime_streams *wanted = s->all->wanted;
    if (s->all->closed) {
        backup_sender_fail(&s->sender, CHASSIS_SHUTTING_DOWN, "the node is shutting down");
        return;
    }
    if (wanted->damage != NULL && wanted->damage->code != 0) {
        backup_sender_fail(&s->sender, CHASSIS_CORRUPT, wanted->damage->text);
        return;
    }
    s->backup = chassis_streams_backup_begin(&(struct chassis_streams_backup_options){
        .journal = chassis_streams_journal(*s->all->streams),
        .worker = chassis_workers(c),
        .service = c->name,
        .time_ns = chassis_wall_ns(chassis_clock_posix()),
        .first_stream = wanted->options.first_stream,
        .log_stream = wanted->replicated ? wanted->options.log_stream : 0,
        .piece = on_piece,
        .stand_in = s->allow_gaps && wanted->options.name != NULL ? wanted->stand_in : NULL,
        .lost = on_lost,
        .data = s,
    });
    chassis_list_append(&s->all->sending, &s->link);
    backup_sender_start(&s->sender, index, 0);
}

static void on_current(struct chassis_read *read)
{
    struct sending *s = chassis_container_of(read, struct sending, read);
    struct chassis_consensus_status status;
    if (read->status != 0 || s->all->closed) {
        backup_sender_fail(
            &s->sender, CHASSIS_UNAVAILABLE,
            "this node reaches no leader with a majority, so it may lack events: ask another");
        return;
    }
    chassis_consensus_status(chassis_consensus(s->all->c), &status);
    begin(s, status.applied);
}

static void rpc_backup(struct chassis_call *call, const CL(BackupRequest) * req, void *data)
{
    static const struct backup_source source = {
        .read = read_piece, .close = close_backup, .stalled_ms = STALLED_MS};
    struct sending *s = chassis_base_zalloc(sizeof *s);
    s->all = data;
    s->allow_gaps = req->allow_gaps;
    backup_sender_init(&s->sender, &source, call, chassis_loop(s->all->c));
    if (!s->all->wanted->replicated) {
        begin(s, 0);
        return;
    }
    s->read = (struct chassis_read){.executor = chassis_loop(s->all->c), .done = on_current};
    chassis_consensus_read(chassis_consensus(s->all->c), &s->read);
}

static void close_backups(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    struct runtime_backups *all = data;
    all->closed = true;
    chassis_list_foreach_safe (link, &all->sending) {
        backup_sender_fail(&chassis_list_entry(link, struct sending, link)->sender,
                           CHASSIS_SHUTTING_DOWN, "the node is shutting down");
    }
    closed(closed_data);
}

void runtime_backups_init(struct runtime_backups *all, struct chassis *c,
                          const struct chassis_runtime_streams *wanted,
                          struct chassis_streams *const *streams)
{
    *all = (struct runtime_backups){.c = c, .wanted = wanted, .streams = streams};
    chassis_list_init(&all->sending);
    chassis_runtime_with_backup(c, rpc_backup, all);
    chassis_runtime_with_closer(c, close_backups, all);
}
