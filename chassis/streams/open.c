/* Opens the streams of a cluster's node, and converts the journal of a lone node first. */
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "consensus/recovery/convert.h"
#include "journal/holes.h"
#include "streams/internal.h"

enum {
    ENTRY_BYTES = 1 << 20,  /* in the journal, unless it has one larger record */
    RECORD_BYTES = 4 << 20, /* the largest record is a little smaller, to fit with its header */
    HEADER_ROOM = 1024,
};

static uint64_t missing(void *data, uint64_t applied)
{
    struct chassis_streams *s = data;
    return s->options.injected & CHASSIS_INJECTED_NOTHING_MISSING
               ? 0
               : chassis_journal_missing(s->journal);
}

static const struct chassis_state_machine_ops machine_ops = {
    .apply = tables_apply,
    .leadership = term_leadership,
    .ask = notes_answer,
    .version = 1,
    .missing = missing,
    .recover = streams_recover,
};

static unsigned records_injected(unsigned injected)
{
    return (injected & CHASSIS_INJECTED_RECORDS_STAY ? CHASSIS_RECORDS_STAY : 0U) |
           (injected & CHASSIS_INJECTED_NO_TERMS ? CHASSIS_RECORDS_NO_TERMS : 0U) |
           (injected & CHASSIS_INJECTED_INSTALL_CUTS ? CHASSIS_RECORDS_INSTALL_CUTS : 0U);
}

struct chassis_streams *chassis_streams_new(const struct chassis_streams_options *options)
{
    CHASSIS_ASSERT(options->log_stream != 0);
    struct chassis_streams *s = chassis_streams_lone(NULL);
    s->options = *options;
    if (options->journal.pending_bytes_max == 0) {
        s->options.journal.pending_bytes_max = 64 << 20;
    }
    s->machine = (struct chassis_state_machine){
        .ops = &machine_ops, .data = s, .tables = streams_tables, .n_tables = STREAMS_TABLES};
    s->records = (struct chassis_consensus_records){
        .journal = options->journal,
        .log_stream = options->log_stream,
        .injected = records_injected(options->injected),
        .data = s,
        .term_end = tables_term_end,
        .restored = follow_restored,
        .iterate = term_iterate,
        .hand_over = term_hand_over,
        .count_missing = streams_count_missing,
        .range = fetch_receive,
    };
    return s;
}

const struct chassis_state_machine *chassis_streams_machine(struct chassis_streams *s)
{
    return &s->machine;
}

void chassis_streams_configure(struct chassis_streams *s, struct chassis_consensus_options *o)
{
    o->machine = &s->machine;
    o->repository = &chassis_repository_memory; /* so a start begins at the checkpoint */
    o->records = &s->records;
}

/* ---- conversion ---- */

struct found {
    const struct chassis_consensus_options *options;
    struct chassis_journal_bounds *streams;
    size_t n, cap;
};

static int note_stream(struct chassis_journal_bounds bounds, void *data, struct chassis_error *err)
{
    struct found *f = data;
    const struct chassis_consensus_records *records = f->options->records;
    if (f->options->n_members != 1) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "'%s' holds the data of a lone node, which empty nodes could "
            "outvote: give all nodes raft.join: auto, or start this one without "
            "raft.members and add the others with dctl cluster add",
            records->journal.directory);
    }
    if (bounds.stream == records->log_stream) {
        return chassis_error_set(err, CHASSIS_CONFIG, "'%s' uses stream %u, which is the log's",
                                 records->journal.directory, bounds.stream);
    }
    f->streams = array_grow(f->streams, &f->cap, f->n + 1, sizeof *f->streams);
    f->streams[f->n++] = bounds;
    return 0;
}

static int put_streams(struct chassis_txn *txn, void *data)
{
    const struct found *f = data;
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < f->n; i++) {
        rc = tables_put_bounds(txn, f->streams[i]);
    }
    return rc;
}

/* The journal is marked before the directory of consensus appears. So no lone node can add records
 * that the checkpoint lacks, and a crash in between repeats both steps. */
static int convert(struct chassis_streams *s, const struct chassis_consensus_options *o,
                   struct chassis_error *err)
{
    struct found found = {.options = o};
    struct chassis_journal_options journal = {.disk = o->disk,
                                              .directory = s->options.journal.directory,
                                              .owner = o->loop,
                                              .log = s->log,
                                              .repair = s->options.journal.repair,
                                              .segment_bytes = o->segment_bytes};
    int rc = chassis_journal_convert(&journal, note_stream, &found, err);
    if (rc == 0 && found.n != 0) {
        rc = chassis_consensus_convert(o, journal.directory, put_streams, &found, err);
    }
    if (rc == 0 && found.n != 0) {
        chassis_log_info(s->log, "the lone node is now a cluster of one",
                         chassis_f_u64("streams", found.n));
    }
    free(found.streams);
    return rc;
}

int chassis_streams_open(struct chassis_streams *s, const struct chassis_consensus_options *o,
                         struct chassis_consensus **ret_node, struct chassis_error *err)
{
    CHASSIS_ASSERT(o->records == &s->records);
    uint64_t segment = o->segment_bytes != 0 ? o->segment_bytes : UINT64_MAX;
    s->loop = o->loop;
    s->worker = o->worker;
    s->log = o->log != NULL ? o->log : chassis_log_module("streams");
    s->entry_bytes_max = segment / 4 < ENTRY_BYTES ? (size_t)segment / 4 : ENTRY_BYTES;
    s->record_bytes_max = (segment < RECORD_BYTES ? (size_t)segment : RECORD_BYTES) - HEADER_ROOM;
    int rc = chassis_consensus_exists(o, err);
    rc = rc == 0 ? convert(s, o, err) : rc;
    rc = rc >= 0 ? chassis_consensus_open(o, &s->node, err) : rc;
    if (rc == 0) {
        s->journal = chassis_consensus_journal(s->node);
        *ret_node = s->node;
    }
    return rc;
}
