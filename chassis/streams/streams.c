#include "streams/streams.h"

#include <stdlib.h>

#include "base/assert.h"

struct chassis_streams {
    struct chassis_journal *journal;
};

struct chassis_streams *chassis_streams_lone(struct chassis_journal *journal)
{
    struct chassis_streams *s = chassis_base_zalloc(sizeof *s);
    s->journal = journal;
    return s;
}

void chassis_streams_free(struct chassis_streams *s)
{
    free(s);
}

struct chassis_journal *chassis_streams_journal(struct chassis_streams *s)
{
    return s->journal;
}

struct chassis_consensus *chassis_streams_node(struct chassis_streams *s)
{
    return NULL;
}

int chassis_streams_append(struct chassis_streams *s, struct chassis_streams_append *append,
                           struct chassis_error *err)
{
    append->status = 0;
    return chassis_journal_append(s->journal, &append->journal, err);
}

struct chassis_journal_stream chassis_streams_stream(struct chassis_streams *s, uint32_t stream)
{
    return chassis_journal_stream(s->journal, stream);
}

void chassis_streams_trim(struct chassis_streams *s, uint32_t stream, uint64_t through)
{
    chassis_journal_trim(s->journal, stream, through);
}

void chassis_streams_forget(struct chassis_streams *s, uint32_t stream)
{
    chassis_journal_forget(s->journal, stream);
}

void chassis_streams_drain(struct chassis_streams *s)
{
    chassis_journal_drain(s->journal);
}

bool chassis_streams_confirm(struct chassis_streams *s, struct chassis_streams_barrier *barrier)
{
    barrier->status = 0;
    return true;
}

void chassis_streams_listen(struct chassis_streams *s, const struct chassis_streams_events *events,
                            void *data)
{
}

void chassis_streams_release(struct chassis_streams *s)
{
}

bool chassis_streams_leader_clock(struct chassis_streams *s, int64_t *ret_wall_ns)
{
    return false;
}
