/* Whether the disk answers and has room. */
#include "journal/internal.h"
#include "journal/space.h"

struct chassis_journal_health chassis_journal_health(struct chassis_journal *j)
{
    CHASSIS_ASSERT(chassis_is_current(j->owner));
    bool waiting = j->write.busy || (j->pending != NULL && j->prepare.busy && !j->no_space);
    return (struct chassis_journal_health){
        .stalled_ns = chassis_stall_look(&j->stall, chassis_now_ns(j->owner), waiting, j->steps),
        .no_space = j->no_space,
        .free_bytes = j->free_bytes,
        .reserve_bytes = j->reserve_bytes,
    };
}

void chassis_journal_measure_space(struct chassis_journal *j)
{
    CHASSIS_ASSERT(chassis_is_current(j->owner));
    journal_scrub_start(j); /* also if nothing is ever written */
    journal_prepare(j);
}

void chassis_journal_describe_usage(struct chassis_buf *out, struct chassis_journal_usage usage,
                                    bool reclaims)
{
    chassis_buf_printf(out, "; %llu bytes are live and %llu dead; %s",
                       (unsigned long long)usage.live_bytes, (unsigned long long)usage.dead_bytes,
                       reclaims ? "writes wait while room is being made"
                                : "writes are refused until you delete data or free some space");
}

uint64_t chassis_journal_reserve_bytes(const struct chassis_journal *j)
{
    return j->reserve_bytes;
}

/* One segment fits whenever appends are accepted. Half is left for the error of the estimate. */
uint64_t chassis_journal_burst_bytes(const struct chassis_journal *j)
{
    uint64_t room = j->free_bytes > j->reserve_bytes ? j->free_bytes - j->reserve_bytes : 0;
    return (room > j->segment_bytes ? room : j->segment_bytes) / 2;
}

uint64_t chassis_journal_spare_bytes(struct chassis_journal *j)
{
    CHASSIS_ASSERT(chassis_is_current(j->owner));
    uint64_t needed = journal_has_next_segment(j) ? 0 : j->segment_bytes; /* by the cleaning */
    uint64_t left = j->free_bytes > needed ? j->free_bytes - needed : 0;
    return (left < j->reserve_bytes ? left : j->reserve_bytes) / 2;
}
