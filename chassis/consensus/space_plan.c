#include "consensus/space_plan.h"

#include <sys/param.h>

/* The shares of the reserve, in parts of SHARES. Each is the free space that a step must leave. */
enum {
    SHARES = 48,
    SHARE_GAINING_CHECKPOINT = 16, /* a checkpoint that frees more than it takes */
    SHARE_CHECKPOINT = 32,         /* any other checkpoint */
};
_Static_assert(SHARE_GAINING_CHECKPOINT < SHARE_CHECKPOINT && SHARE_CHECKPOINT < SHARES,
               "the shares fit into the reserve");

enum {
    TIGHT_DIVISOR = 4,  /* writes go on in this share of the store while a checkpoint is written */
    GAIN_DIVISOR = 16,  /* a checkpoint is worth its writes if it frees this share of the store */
    MARGIN_DIVISOR = 4, /* of what the journal leaves of the reserve, for copied pages */
    MARGIN_MAX_BYTES = 32 << 20,
};

static uint64_t share(const struct disk_facts *f, unsigned parts)
{
    return f->reserve / SHARES * parts;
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
    return share(f, parts) + 2 * f->admitted;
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
    if (!f->is_freeing && f->free < subtract(f->reserve, most)) {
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
    plan.holds_entries = !f->is_leader && f->has_store && plan.next == RECLAIM_RUNNING &&
                         f->free < space_plan_low_mark(f) - share(f, SHARE_GAINING_CHECKPOINT);
    return plan;
}
