#include "streams/streams.h"

#include <stdlib.h>

#include "journal/space.h"
#include "streams/internal.h"
#include "streams/space.h"

#define REPORTED_NS (500 * CHASSIS_NS_PER_MS) /* until the nodes have measured after a removal */

struct chassis_streams *chassis_streams_lone(struct chassis_journal *journal)
{
    struct chassis_streams *s = chassis_base_zalloc(sizeof *s);
    s->journal = journal;
    lead_init(&s->pending);
    return s;
}

void chassis_streams_free(struct chassis_streams *s)
{
    if (s != NULL) {
        lead_drop(s, 0);
        fetch_fini(&s->fetching);
        chassis_buf_fini(&s->notes.ask.answer);
        free(s->records_seen);
        free(s->removals);
        free(s);
    }
}

struct chassis_journal *chassis_streams_journal(struct chassis_streams *s)
{
    return s->journal;
}

struct chassis_consensus *chassis_streams_node(struct chassis_streams *s)
{
    return s->node;
}

int chassis_streams_append(struct chassis_streams *s, struct chassis_streams_append *append,
                           struct chassis_error *err)
{
    append->status = 0;
    return s->node != NULL ? lead_append(s, append, err)
                           : chassis_journal_append(s->journal, &append->journal, err);
}

struct chassis_journal_stream chassis_streams_stream(struct chassis_streams *s, uint32_t stream)
{
    return s->node != NULL ? lead_stream(s, stream) : chassis_journal_stream(s->journal, stream);
}

uint64_t chassis_streams_spare_bytes(struct chassis_streams *s)
{
    return s->node == NULL || chassis_consensus_has_reserve(s->node)
               ? chassis_journal_spare_bytes(s->journal)
               : 0;
}

uint64_t chassis_streams_burst_bytes(struct chassis_streams *s)
{
    return chassis_journal_burst_bytes(s->journal);
}

bool chassis_streams_is_blocked(const struct chassis_streams *s)
{
    return s->node != NULL && chassis_consensus_is_blocked(s->node);
}

int chassis_streams_explain_block(struct chassis_streams *s, struct chassis_error *err)
{
    if (!chassis_streams_is_blocked(s)) {
        return err->code;
    }
    const struct chassis_error first = *err;
    return chassis_error_set(err, first.code, "%s; %s; see " CHASSIS_FULL_DISK_PAGE, first.text,
                             chassis_consensus_explain_refusal(s->node));
}

bool chassis_streams_reclaims_room(struct chassis_streams *s)
{
    if (s->node == NULL) {
        return chassis_journal_reclaims_room(s->journal);
    }
    if (chassis_streams_is_blocked(s)) {
        return false;
    }
    return s->pending.removal_number != 0 || chassis_consensus_reclaims_room(s->node) ||
           (s->pending.removed_ns != 0 &&
            chassis_now_ns(s->loop) - s->pending.removed_ns < REPORTED_NS);
}

void chassis_streams_trim(struct chassis_streams *s, uint32_t stream, uint64_t through)
{
    if (s->node != NULL) {
        lead_trim(s, stream, through);
    } else {
        chassis_journal_trim(s->journal, stream, through);
    }
}

void chassis_streams_forget(struct chassis_streams *s, uint32_t stream)
{
    if (s->node != NULL) {
        lead_forget(s, stream);
    } else {
        chassis_journal_forget(s->journal, stream);
    }
}

void chassis_streams_drain(struct chassis_streams *s)
{
    if (s->node == NULL) {
        chassis_journal_drain(s->journal);
    }
}
