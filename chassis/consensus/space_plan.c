#include "consensus/space_plan.h"

#include <sys/param.h>

/* Each share is the free space that a step must leave, in parts of SHARES. */
enum {
    SHARES = 48,
    /* Of the full mark, which a huge reserve does not raise. */
    SHARE_ENTRIES = 3, /* for the pages that the store copies when it applies them */
    SHARE_COMPACTION = 6,
    SHARE_DELETIONS = 12,
    /* Of the reserve, which is at least the full mark. */
    SHARE_GAINING_CHECKPOINT = 16, /* a checkpoint that frees more than it takes */
    SHARE_CHECKPOINT = 32,         /* any other checkpoint */
};
_Static_assert(SHARE_ENTRIES < SHARE_COMPACTION && SHARE_COMPACTION < SHARE_DELETIONS,
               "each step leaves room for those that free more");
_Static_assert(SHARE_DELETIONS < SHARE_GAINING_CHECKPOINT,
               "a checkpoint leaves room for deletions");
_Static_assert(SHARE_GAINING_CHECKPOINT < SHARE_CHECKPOINT && SHARE_CHECKPOINT < SHARES,
               "the shares fit into the reserve");

enum {
    /* Work may take this share of the room for the next checkpoint. Log and checkpoint then stay
     * below half of the disk. So a store of a quarter of the disk has room for its checkpoint. */
    WORK_DIVISOR = 3,
    BURST_DIVISOR = 8,  /* of the reserve, or on a full disk of the share for compaction */
    TIGHT_DIVISOR = 4,  /* writes go on in this share of the store while a checkpoint is written */
    GAIN_DIVISOR = 16,  /* a checkpoint is worth its writes if it frees this share of the store */
    MARGIN_DIVISOR = 4, /* of what the journal leaves of the reserve, for copied pages */
    MARGIN_MAX_BYTES = 32 << 20,
};

static uint64_t share(uint64_t whole, unsigned parts)
{
    return whole / SHARES * parts;
}

static uint64_t subtract(uint64_t from, uint64_t bytes)
{
    return from - MIN(from, bytes);
}

/* The free space below which the disk is full. It is a little above the journal's own reserve. */
static uint64_t full_mark(const struct disk_facts *f)
{
    uint64_t journal = MIN(f->journal_reserve, f->reserve);
    return journal + MIN((f->reserve - journal) / MARGIN_DIVISOR, MARGIN_MAX_BYTES);
}

static enum chassis_room find_room(const struct disk_facts *f)
{
    if (f->free < full_mark(f) || f->is_stalled) {
        return CHASSIS_ROOM_FULL;
    }
    return f->free < space_plan_low_mark(f) ? CHASSIS_ROOM_LOW : CHASSIS_ROOM_ENOUGH;
}

/* The log of a store that grows would only move into the checkpoint. */
static bool gains_by_checkpoint(const struct disk_facts *f)
{
    return f->has_store ? f->log + f->checkpoint > f->live + f->live / GAIN_DIVISOR : f->log != 0;
}

/* A checkpoint leaves room for deletions, and for what the admitted commands will take in journal
 * and store. Replicated streams free their space only after a checkpoint, and theirs is small. */
static uint64_t find_kept_free(const struct disk_facts *f)
{
    if (!f->has_store) {
        return 0;
    }
    unsigned parts = gains_by_checkpoint(f) ? SHARE_GAINING_CHECKPOINT : SHARE_CHECKPOINT;
    return share(f->reserve, parts) + (f->is_resting ? 0 : 2 * f->admitted);
}

/* The free space that is not promised to the journal, the entries in flight or a checkpoint. */
static uint64_t find_spare(const struct disk_facts *f)
{
    uint64_t checkpoint = f->is_checkpointing ? subtract(f->live, f->written) : 0;
    return subtract(f->free, f->unprepared + 2 * f->admitted + checkpoint);
}

/* Replicated streams admit their deletions by themselves (records.h). */
static enum disk_accepts find_accepts_when_full(const struct disk_facts *f)
{
    /* While a checkpoint reads the store, no page is used again, so even a compaction takes room. */
    unsigned least = f->is_checkpointing ? SHARE_DELETIONS : SHARE_COMPACTION;
    if (!f->has_store || find_spare(f) < share(full_mark(f), least)) {
        return ACCEPTS_NOTHING;
    }
    return find_spare(f) < share(full_mark(f), SHARE_DELETIONS) ? ACCEPTS_COMPACTION
                                                                : ACCEPTS_DELETIONS;
}

/* The trims of replicated streams may use the whole reserve, unless an entry waits before them. */
static enum disk_accepts find_stores_when_full(const struct disk_facts *f, bool lends_reserve)
{
    if (f->has_store) {
        return find_accepts_when_full(f);
    }
    return f->is_stalled && !lends_reserve ? ACCEPTS_NOTHING : ACCEPTS_DELETIONS;
}

/* Whether a checkpoint in flight needs all the room that is left, so that even deletions wait. */
static bool holds_deletions(const struct disk_facts *f)
{
    return f->has_store && f->is_checkpointing && find_accepts_when_full(f) == ACCEPTS_NOTHING;
}

static enum disk_accepts find_accepts(const struct disk_facts *f, enum chassis_room room)
{
    if (room != CHASSIS_ROOM_LOW) {
        return room == CHASSIS_ROOM_ENOUGH ? ACCEPTS_ALL : find_accepts_when_full(f);
    }
    if (holds_deletions(f)) {
        return ACCEPTS_NOTHING;
    }
    uint64_t kept = f->has_store ? subtract(f->live - f->live / WORK_DIVISOR, f->written) : 0;
    return f->free < full_mark(f) + kept ? ACCEPTS_DELETIONS : ACCEPTS_WORK;
}

/* A checkpoint that frees the log comes first, because the store would use its free pages again. */
static bool shrinks_store(const struct disk_facts *f, const struct disk_plan *plan)
{
    return plan->room != CHASSIS_ROOM_ENOUGH && f->has_store &&
           subtract(f->store, f->live) > share(full_mark(f), SHARE_ENTRIES) &&
           !(plan->fits_checkpoint && plan->gains_by_checkpoint);
}

static enum reclaim find_reclaim(const struct disk_facts *f, const struct disk_plan *plan)
{
    uint64_t room = subtract(f->free, space_plan_low_mark(f));
    if (plan->room == CHASSIS_ROOM_ENOUGH) {
        /* The store cannot shrink while a checkpoint reads it. */
        bool tight = f->has_store && !f->is_checkpointing && room < f->live / TIGHT_DIVISOR;
        return tight ? RECLAIM_TIGHT : RECLAIM_NONE;
    }
    uint64_t most = f->log + MAX(f->live, f->checkpoint);
    bool is_passing = f->is_freeing || (holds_deletions(f) && !f->is_installing);
    if (!is_passing && f->free < subtract(f->reserve, most)) {
        return RECLAIM_NONE; /* other files have taken the room */
    }
    bool stuck = !f->has_new_index && f->is_stalled; /* no new entry passes those that wait */
    if (!f->is_checkpointing && !f->is_pausing && !stuck && plan->fits_checkpoint &&
        plan->gains_by_checkpoint) {
        return f->has_new_index ? RECLAIM_RUNNING : RECLAIM_NEEDS_ENTRY;
    }
    if (f->is_checkpointing || f->is_freeing) {
        return RECLAIM_RUNNING;
    }
    /* A disk also counts as full while the journal is only busy. */
    return f->has_store && room == 0 ? RECLAIM_NEEDS_COMPACTION : RECLAIM_NONE;
}

struct disk_plan space_plan_disk(const struct disk_facts *f)
{
    struct disk_plan plan = {.room = find_room(f),
                             .kept_free = find_kept_free(f),
                             .gains_by_checkpoint = gains_by_checkpoint(f)};
    plan.fits_checkpoint = f->free >= f->live + plan.kept_free;
    plan.next = find_reclaim(f, &plan);
    plan.holds_entries =
        !f->is_leader && f->has_store && plan.next == RECLAIM_RUNNING &&
        f->free < space_plan_low_mark(f) - share(f->reserve, SHARE_GAINING_CHECKPOINT);
    plan.accepts = find_accepts(f, plan.room);
    plan.lends_reserve = find_spare(f) >= share(full_mark(f), SHARE_ENTRIES);
    bool stores_all = f->free >= full_mark(f) && (!f->is_stalled || plan.lends_reserve);
    plan.stores = stores_all ? ACCEPTS_ALL : find_stores_when_full(f, plan.lends_reserve);
    plan.shrinks_store = shrinks_store(f, &plan);
    plan.burst =
        (plan.room == CHASSIS_ROOM_FULL ? share(full_mark(f), SHARE_COMPACTION) : f->reserve) /
        BURST_DIVISOR;
    return plan;
}

bool space_plan_accepts(enum disk_accepts accepts, enum chassis_frees frees)
{
    switch (frees) {
    case CHASSIS_FREES_NOW:
        return accepts <= ACCEPTS_COMPACTION;
    case CHASSIS_FREES_LATER:
        return accepts <= ACCEPTS_DELETIONS;
    case CHASSIS_FREES_EVENTUALLY:
        return accepts <= ACCEPTS_WORK;
    case CHASSIS_FREES_NOTHING:
        break;
    }
    return accepts == ACCEPTS_ALL;
}
