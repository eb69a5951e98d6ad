#include "consensus/space_text.h"

#include <stdio.h>
#include <sys/param.h>

#include "consensus/node.h"
#include "journal/space.h"

void chassis_consensus_set_deletion(struct chassis_consensus *n, const char *command)
{
    n->space.deletion = command;
}

static const char *keep_text(struct chassis_consensus *n, struct chassis_buf *text)
{
    snprintf(n->space.refusal, sizeof n->space.refusal, "%.*s",
             CHASSIS_VIEW_ARG(chassis_buf_view(text)));
    chassis_buf_fini(text);
    return n->space.refusal;
}

/* The file is measured once for each checkpoint. */
static uint64_t measure_checkpoint(struct chassis_consensus *n)
{
    char path[512];
    struct chassis_file *file;
    if (n->space.measured_index == n->checkpoint_index) {
        return n->space.checkpoint_bytes;
    }
    checkpoint_path(n->directory, n->checkpoint_index, path);
    if (n->disk->ops->open(n->disk, path, CHASSIS_DISK_READ, &file) == 0) {
        (void)n->disk->ops->size(file, &n->space.checkpoint_bytes);
        n->disk->ops->close(file);
        n->space.measured_index = n->checkpoint_index;
    }
    return n->space.checkpoint_bytes;
}

static void append_files(struct chassis_consensus *n, struct chassis_buf *out)
{
    chassis_buf_printf(out,
                       "; the store's file takes %.1f MiB for %.1f MiB of live data, the "
                       "checkpoint %.1f MiB, and the log %.1f MiB",
                       chassis_mib(n->space.file_bytes), chassis_mib(n->space.live_bytes),
                       chassis_mib(measure_checkpoint(n)), chassis_mib(n->space.dead_bytes));
}

static void append_deletion(const struct chassis_consensus *n, struct chassis_buf *out)
{
    chassis_buf_append_str(out, "; deletions are accepted");
    if (n->space.deletion != NULL) {
        chassis_buf_printf(out, ": `%s`", n->space.deletion);
    }
}

static void append_way_out(struct chassis_consensus *n, struct chassis_buf *out)
{
    if (MAX(n->space.accepts, n->space.majority) <= ACCEPTS_DELETIONS) {
        append_deletion(n, out);
    } else if (node_now(n) < n->space.expected_ns) {
        chassis_buf_append_str(out, "; deletions wait until room is made");
    } else {
        chassis_buf_append_str(out, "; deletions are refused too");
    }
    chassis_buf_append_str(out, "; see " CHASSIS_FULL_DISK_PAGE);
}

/* Replicated streams count a low disk as one without room (records.c). */
static bool is_full_voter(const struct chassis_consensus *n, const struct peer *p)
{
    bool is_full = n->o.records != NULL ? p->health.disk != CHASSIS_ROOM_ENOUGH
                                        : p->health.stores != ACCEPTS_ALL;
    return is_full && p->up && node_votes(n, p->member->id);
}

/* Whether there is no majority without them. This node has room. */
static bool needs_full_voters(const struct chassis_consensus *n)
{
    unsigned full = 0, well = node_votes(n, n->identity.id);
    peer_foreach (p, n) {
        full += is_full_voter(n, p);
        well += !is_full_voter(n, p) && p->up && node_votes(n, p->member->id);
    }
    return well <= node_voters(n) / 2 && well + full > node_voters(n) / 2;
}

static void append_full_voters(const struct chassis_consensus *n, struct chassis_buf *out)
{
    const char *separator = "no majority has room: the disk is nearly full on ";
    peer_foreach (p, n) {
        if (is_full_voter(n, p)) {
            chassis_buf_printf(out, "%s'%s'", separator, p->member->name);
            separator = " and ";
        }
    }
    peer_foreach (p, n) {
        if (out->len != 0 && !p->up && p->member->id != n->identity.id &&
            node_votes(n, p->member->id)) {
            chassis_buf_printf(out, ", and '%s' is not connected", p->member->name);
        }
    }
    if (out->len != 0 && n->space.disk == CHASSIS_ROOM_ENOUGH) { /* else its own facts follow */
        chassis_buf_printf(out, "; the live data take %.1f MiB, so look for other files too",
                           chassis_mib(n->space.live_bytes));
    }
}

static void append_own_disk(struct chassis_consensus *n, struct chassis_buf *out)
{
    chassis_buf_printf(out,
                       "the disk of '%s' is nearly full: %.1f MiB are free, and writes need %.1f "
                       "MiB for %s",
                       n->self->name, chassis_mib(n->space.free_bytes),
                       chassis_mib(node_low_mark(n)),
                       n->o.records != NULL ? "the reserve" : "raft.reserve and a checkpoint");
    if (n->o.records == NULL) {
        append_files(n, out);
        return;
    }
    chassis_buf_printf(out, "; the journal has %.1f MiB of live data and %.1f MiB of removed data",
                       chassis_mib(n->space.live_bytes), chassis_mib(n->space.dead_bytes));
}

const char *space_explain_refusal(struct chassis_consensus *n)
{
    struct chassis_buf text = {0};
    if (n->space.majority != ACCEPTS_ALL || n->space.disk == CHASSIS_ROOM_ENOUGH) {
        append_full_voters(n, &text);
    }
    if (n->space.disk != CHASSIS_ROOM_ENOUGH) {
        chassis_buf_append_str(&text, text.len != 0 ? "; " : "");
        append_own_disk(n, &text);
    }
    if (n->o.records == NULL) {
        append_way_out(n, &text);
    }
    return keep_text(n, &text);
}

const char *space_explain_full_store(struct chassis_consensus *n, bool is_own)
{
    struct chassis_buf text = {0};
    chassis_buf_append_str(&text, is_own ? "the store is nearly full: over 90 % of raft.store_size "
                                           "is used; delete data, or give the nodes more"
                                         : "the store of another node is nearly full: over 90 % of "
                                           "its raft.store_size is used; delete data, or give that "
                                           "node more");
    append_deletion(n, &text);
    return keep_text(n, &text);
}

void chassis_consensus_describe_disk(struct chassis_consensus *n, struct chassis_buf *out)
{
    struct chassis_journal_usage usage = {n->space.live_bytes, n->space.dead_bytes};
    chassis_journal_describe_usage(out, usage, node_now(n) < n->space.expected_ns);
    if (n->o.records != NULL) {
        chassis_buf_append_str(out, "; see " CHASSIS_FULL_DISK_PAGE);
        return;
    }
    append_files(n, out);
    append_way_out(n, out);
}

bool chassis_consensus_describe_majority(struct chassis_consensus *n, struct chassis_buf *out)
{
    if (n->o.records != NULL ? !needs_full_voters(n) : n->space.majority == ACCEPTS_ALL) {
        return false;
    }
    chassis_buf_append_str(out, space_explain_refusal(n));
    return true;
}
