/* The consumer state of one group: which events are done, in flight at a member, or waiting.
 *
 * All events before `next` were read. Each of them that is not done has an entry: its sequence, the
 * hash of its key and its delivery count. An event without an entry is done. So an acknowledgement
 * only frees memory, however far above the floor it is.
 *
 *     BLOCKED ──key free──▶ WAITING ──due──▶ READY ──fetch──▶ FETCHING
 *                              ▲               │ deliver          │ deliver
 *                              │               ▼                  ▼
 *                              └──nack, due── IN_FLIGHT ◀─────────┘   ack ▶ gone
 *                                              │ last attempt, term
 *                                              ▼
 *                                             DEAD ──stored──▶ gone
 *
 * An entry that is READY or FETCHING becomes LEASED while a member has a lease on its key (leases.h),
 * and then READY again. It counts as WAITING in the limits.
 *
 * Invariants:
 *  - An entry is removed only by ack, by cat_state_done or with the whole state.
 *  - With `ordered`, all entries of a key but the first are BLOCKED, in stream order. Keys with
 *    equal hashes count as one key, which is safe.
 *  - If the caller checks cat_state_may_deliver, at most in_flight_max are IN_FLIGHT or FETCHING.
 *  - If it checks cat_state_may_take and cat_state_may_hold, at most CAT_STATE_HELD_MAX entries are
 *    WAITING or BLOCKED, and at most cat_state_entries_max are not. Held entries that have become
 *    due may exceed the latter.
 *  - There is no clock: the caller gives `now` in monotonic nanoseconds. It never decreases.
 * Every operation takes O(log n), except cat_state_reopen, oldest_due, each and restore.
 * Threads: one owner. Ownership: the state owns the entries, which are valid until removed. The
 * caller owns a holder and must release it before freeing it.
 */
#ifndef CAT_GROUPS_MODEL_H
#define CAT_GROUPS_MODEL_H

#include <chassis/buf.h>

#include "base/heap.h"
#include "catalyst/groups/keys.h"

enum {
    CAT_STATE_BEHIND_MIN = 1024, /* entries beyond those in flight, at least */
    CAT_STATE_HELD_MAX = 65536,  /* further entries that wait for their time or key */
    CAT_STATE_REOPEN_MAX = 10000 /* entries beyond all others, by cat_state_reopen */
};

enum cat_entry_state {
    CAT_ENTRY_BLOCKED,   /* behind an entry of its key */
    CAT_ENTRY_WAITING,   /* until due_ns */
    CAT_ENTRY_READY,     /* for delivery */
    CAT_ENTRY_FETCHING,  /* its event is being read again */
    CAT_ENTRY_IN_FLIGHT, /* at `holder`, until due_ns */
    CAT_ENTRY_DEAD,      /* to be stored as a dead letter */
    CAT_ENTRY_STORING,   /* being stored as one */
    CAT_ENTRY_LEASED,    /* a handler of its key may still run */
};

/* Why an event became a dead letter. */
enum cat_cause {
    CAT_CAUSE_NONE = 0,
    CAT_CAUSE_UNANSWERED = 1, /* no answer within ack_wait */
    CAT_CAUSE_NACKED = 2,
    CAT_CAUSE_TERMINATED = 3,
    CAT_CAUSE_LEFT = 4, /* its member left */
    CAT_CAUSES,
};

struct cat_holder { /* a member, as its group's state sees it; zeroed = holds nothing */
    struct chassis_heap in_flight;
    const struct cat_entry
        *suspect; /* in flight: it must get nothing more until that is answered */
};

struct cat_entry {
    struct chassis_table_link key; /* first; `hash` is its key, 0 = none */
    uint64_t sequence;
    uint64_t due_ns;  /* of WAITING, IN_FLIGHT, DEAD: when; of BLOCKED: not before */
    int64_t first_ms; /* first delivery, since the epoch; 0 = none yet */
    uint64_t letter;  /* sequence of the dead letter it was replayed from; 0 = none */
    struct cat_holder *holder;
    struct cat_entry *key_next, *key_last; /* entries of one key; key_last of the first only */
    char *reason;                          /* of the cause; NULL = none given */
    uint32_t at_due, at_sequence;          /* positions in heaps */
    uint16_t attempts;
    uint8_t state, cause;
    bool by_wall_clock; /* it waits for a time of the wall clock */
    bool by_centre;     /* or for the centre's time; the wait is not stored, but judged again */
    bool unclaimed;     /* it waits for a member that asks for it; not stored */
    bool suspect;       /* its member was lost, and it has not been delivered since */
};

struct cat_state_rules {
    uint64_t ack_wait_ns;
    const uint32_t *backoff_ms; /* borrowed until the rules change */
    uint32_t n_backoff, deliveries_max, in_flight_max;
    bool ordered;
};

struct cat_state_slot {
    uint64_t sequence;
    struct cat_entry *entry; /* NULL = done */
};
struct cat_state {
    struct cat_state_rules rules;
    uint64_t next;
    struct cat_state_slot *slots; /* in order of sequences; from `head` on */
    size_t head, n_slots, cap_slots;
    struct chassis_heap due;   /* WAITING, IN_FLIGHT, DEAD later */
    struct chassis_heap ready; /* by sequence */
    struct chassis_heap dead;  /* by sequence */
    struct chassis_table keys; /* while `ordered` */
    uint32_t n_entries, n_in_flight, n_fetching;
    uint32_t n_suspects; /* that are not LEASED */
    uint32_t n_done;     /* slots without an entry; compact() keeps them few */
    uint32_t n_held;     /* WAITING, BLOCKED, LEASED */
    uint64_t paused_ns;  /* end of a push endpoint's pause; the model only stores it */
};

void cat_state_init(struct cat_state *consumer, const struct cat_state_rules *rules, uint64_t next);
void cat_state_fini(struct cat_state *consumer);
/* Drops every entry, also those of holders, and continues at `next`. */
void cat_state_seek(struct cat_state *consumer, uint64_t next);
/* Applies new rules. A change of `ordered` requeues the entries in flight, so their answers come
 * too late. */
void cat_state_change(struct cat_state *consumer, const struct cat_state_rules *rules,
                      uint64_t now);
/* The stream now ends before `next`: forgets all events from `next` on. */
void cat_state_cut(struct cat_state *consumer, uint64_t next, uint64_t now);
/* Frees memory if there are no entries. */
void cat_state_shrink(struct cat_state *consumer);

/* All events before this sequence are done. */
uint64_t cat_state_floor(const struct cat_state *consumer);
/* The same, but delayed events and those behind another of their key are passed over. */
uint64_t cat_state_oldest_due(const struct cat_state *consumer);
/* UINT64_MAX = nothing waits for a time. */
uint64_t cat_state_due(const struct cat_state *consumer);
/* The limit on entries that are neither WAITING nor BLOCKED. */
uint32_t cat_state_entries_max(const struct cat_state *consumer);
static inline bool cat_state_may_deliver(const struct cat_state *consumer)
{
    return consumer->n_in_flight + consumer->n_fetching < consumer->rules.in_flight_max;
}
/* True if there is room for an event that is deliverable now, even if it must wait later. */
static inline bool cat_state_may_take(const struct cat_state *consumer)
{
    uint32_t max = cat_state_entries_max(consumer);
    return consumer->n_entries - consumer->n_held < max &&
           consumer->n_entries < max + CAT_STATE_HELD_MAX;
}
/* True if there is room for an event that must wait for its time or its key. */
static inline bool cat_state_may_hold(const struct cat_state *consumer)
{
    return consumer->n_held < CAT_STATE_HELD_MAX;
}
/* True if the group is ordered and has an entry of this key: another would be BLOCKED. */
bool cat_state_key_busy(const struct cat_state *consumer, uint32_t key);
/* Hashes a key for the `key` parameters; never 0. */
uint32_t cat_state_key(struct chassis_view key);
/* The same from the key's 64-bit FNV-1a hash. */
uint32_t cat_state_key_of_hash(uint64_t hash);

/* ---- new events ---- */

/* Adds the event at `sequence` ≥ next; skipped events did not match. The entry is BLOCKED, WAITING
 * (`not_before` in the future) or READY. */
struct cat_entry *cat_state_take(struct cat_state *consumer, uint64_t sequence, uint32_t key,
                                 uint64_t not_before, uint64_t now);
/* Notes that all events before `next` were read. */
void cat_state_pass(struct cat_state *consumer, uint64_t next);

/* ---- time ---- */

/* Advances the entries that are due. Returns how many deliveries timed out. */
uint32_t cat_state_expire(struct cat_state *consumer, uint64_t now);

/* Makes a WAITING entry READY before its time. */
void cat_state_end_wait(struct cat_state *consumer, struct cat_entry *entry);

/* The wall clock was set forward by `by_ns`: shifts stored wall times, shortens waits for them. */
void cat_state_clock_set(struct cat_state *consumer, int64_t by_ns);

/* Ends the waits of the entries with `by_centre`. False if there is none. */
bool cat_state_centre_time_changed(struct cat_state *consumer);

/* ---- delivery ---- */

/* Makes the READY entry with the lowest sequence FETCHING and returns it; NULL if none. */
struct cat_entry *cat_state_fetch(struct cat_state *consumer);
/* The fetch failed: retries after a delay. */
void cat_state_fetch_failed(struct cat_state *consumer, struct cat_entry *entry, uint64_t now,
                            uint64_t delay_ns);
/* READY or FETCHING → LEASED. */
void cat_state_lease(struct cat_state *consumer, struct cat_entry *entry);
/* Makes the entry of this key READY if it is LEASED. */
void cat_state_end_lease(struct cat_state *consumer, uint32_t key);
/* READY or FETCHING → IN_FLIGHT. Returns the number of the attempt. */
uint32_t cat_state_deliver(struct cat_state *consumer, struct cat_entry *entry,
                           struct cat_holder *holder, uint64_t now, int64_t wall_ms);
/* Removes an entry that is not IN_FLIGHT: its event was dead-lettered, removed or expired. */
void cat_state_done(struct cat_state *consumer, struct cat_entry *entry, uint64_t now);

/* ---- answers; false = the event is not in flight at this holder ---- */

bool cat_state_ack(struct cat_state *consumer, struct cat_holder *holder, uint64_t sequence,
                   uint64_t now);
/* Acknowledges the holder's events up to `sequence`. Returns their count. */
uint32_t cat_state_ack_through(struct cat_state *consumer, struct cat_holder *holder,
                               uint64_t sequence, uint64_t now);
/* delay_ns 0 = as backoff says. */
bool cat_state_nack(struct cat_state *consumer, struct cat_holder *holder, uint64_t sequence,
                    uint64_t now, uint64_t delay_ns, struct chassis_view reason);
bool cat_state_term(struct cat_state *consumer, struct cat_holder *holder, uint64_t sequence,
                    struct chassis_view reason);
/* Like nack, but the delivery does not count: the event was not processed. */
bool cat_state_defer(struct cat_state *consumer, struct cat_holder *holder, uint64_t sequence,
                     uint64_t now, uint64_t delay_ns);
bool cat_state_progress(struct cat_state *consumer, struct cat_holder *holder, uint64_t sequence,
                        uint64_t now);
/* The count of an entry whose delivery Catalyst's own end has cut off. A last one does not count,
 * unless the group sends no event twice. */
static inline uint16_t cat_state_excused(const struct cat_state *consumer, uint16_t attempts)
{
    return (uint16_t)(attempts - (attempts > 1 && attempts == consumer->rules.deliveries_max));
}
/* Makes all entries of the holder READY for others, or DEAD. Returns their count.
 * Any of them may have crashed a holder that was `lost`, so they become suspects. */
uint32_t cat_state_release(struct cat_state *consumer, struct cat_holder *holder, bool lost);
/* Moves all entries of one holder to another. They stay in flight, with their deadlines. */
void cat_state_hand_over(struct cat_holder *from, struct cat_holder *to);

/* ---- dead letters ---- */

/* Makes the DEAD entry with the lowest sequence STORING and returns it; NULL if none. */
struct cat_entry *cat_state_store_dead(struct cat_state *consumer);
/* Storing the dead letter failed: the entry is DEAD again after a delay. */
void cat_state_store_failed(struct cat_state *consumer, struct cat_entry *entry, uint64_t now,
                            uint64_t delay_ns);
/* Reopens the event of dead letter `letter` (a sequence) as if it had never been delivered. False
 * if it has an entry, is not read yet, or would exceed CAT_STATE_REOPEN_MAX (*ret_full). */
bool cat_state_reopen(struct cat_state *consumer, uint64_t sequence, uint32_t key, uint64_t letter,
                      bool *ret_full);

/* ---- save and restore ---- */

struct cat_state_item {
    uint64_t sequence;
    uint64_t wait_ns; /* left before it may be delivered */
    int64_t first_ms;
    uint64_t letter;
    uint32_t key;
    uint16_t attempts;
    uint8_t cause; /* enum cat_cause; not NONE: it is a dead letter to be stored */
    bool by_wall_clock;
};
/* Visits the entries in order of sequence. Those in flight or LEASED count as READY. */
void cat_state_each(const struct cat_state *consumer, uint64_t now,
                    void (*each)(void *data, const struct cat_state_item *item), void *data);
/* Restores an item into a newly initialised state. Items must come in order and be below `next`. An
 * item with deliveries_max unanswered deliveries becomes DEAD. */
void cat_state_restore(struct cat_state *consumer, const struct cat_state_item *item, uint64_t now);
struct cat_entry *cat_state_find(const struct cat_state *consumer, uint64_t sequence);

#endif
