#include "catalyst/groups/model.h"

#include <stdlib.h>

#include <chassis/executor.h>

#include "base/assert.h"

static bool sooner(const void *a, const void *b)
{
    const struct cat_entry *x = a, *y = b;
    return x->due_ns != y->due_ns ? x->due_ns < y->due_ns : x->sequence < y->sequence;
}
static bool lower(const void *a, const void *b)
{
    return ((const struct cat_entry *)a)->sequence < ((const struct cat_entry *)b)->sequence;
}
static const struct chassis_heap_kind by_due = {sooner, offsetof(struct cat_entry, at_due)};
static const struct chassis_heap_kind by_sequence = {lower,
                                                     offsetof(struct cat_entry, at_sequence)};

/* ---- entries in order ---- */

static size_t lower_bound(const struct cat_state *p, uint64_t sequence)
{
    size_t low = p->head, high = p->head + p->n_slots;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if (p->slots[mid].sequence < sequence) {
            low = mid + 1;
        } else {
            high = mid;
        }
    }
    return low;
}

static struct cat_state_slot *slot_of(const struct cat_state *p, uint64_t sequence)
{
    size_t i = lower_bound(p, sequence);
    bool there = i < p->head + p->n_slots && p->slots[i].sequence == sequence;
    return there ? &p->slots[i] : NULL;
}

struct cat_entry *cat_state_find(const struct cat_state *p, uint64_t sequence)
{
    struct cat_state_slot *slot = slot_of(p, sequence);
    return slot != NULL ? slot->entry : NULL;
}

/* Removes the slots of done entries, so that at most half of the slots are unused. */
static void compact(struct cat_state *p)
{
    size_t n = 0;
    for (size_t i = p->head; i < p->head + p->n_slots; i++) {
        if (p->slots[i].entry != NULL) {
            p->slots[n++] = p->slots[i];
        }
    }
    p->head = 0;
    p->n_slots = n;
    p->n_done = 0;
}

static void room_for_slot(struct cat_state *p)
{
    if (p->head + p->n_slots < p->cap_slots) {
        return;
    }
    if (p->head + p->n_done > p->cap_slots / 2) {
        compact(p);
        return;
    }
    p->cap_slots = p->cap_slots != 0 ? 2 * p->cap_slots : 16;
    p->slots = chassis_base_realloc(p->slots, p->cap_slots * sizeof *p->slots);
}

static bool has_key(const struct cat_state *p, const struct cat_entry *e)
{
    return p->rules.ordered && e->key.hash != 0;
}

static struct cat_entry *add(struct cat_state *p, size_t at_from_head, uint64_t sequence,
                             uint32_t key)
{
    struct cat_entry *e = chassis_base_zalloc(sizeof *e);
    e->sequence = sequence;
    e->key.hash = key;
    struct cat_state_slot *slot = &p->slots[p->head + at_from_head];
    memmove(slot + 1, slot, (p->n_slots - at_from_head) * sizeof *slot);
    *slot = (struct cat_state_slot){sequence, e};
    p->n_slots++;
    p->n_entries++;
    p->n_held++; /* BLOCKED */
    return e;
}

static struct cat_entry *add_last(struct cat_state *p, uint64_t sequence, uint32_t key)
{
    room_for_slot(p);
    return add(p, p->n_slots, sequence, key);
}

static void drop_slot(struct cat_state *p, uint64_t sequence)
{
    slot_of(p, sequence)->entry = NULL;
    p->n_entries--;
    p->n_done++;
    while (p->n_slots != 0 && p->slots[p->head].entry == NULL) {
        p->head++;
        p->n_slots--;
        p->n_done--;
    }
    if (p->n_slots == 0) {
        p->head = 0;
    } else if (p->n_done > 32 && p->n_done > p->n_slots / 2) {
        compact(p);
    }
}

/* ---- states ---- */

static void leave_state(struct cat_state *p, struct cat_entry *e)
{
    chassis_heap_remove(&p->due, &by_due, e);
    switch ((enum cat_entry_state)e->state) {
    case CAT_ENTRY_READY:
        chassis_heap_remove(&p->ready, &by_sequence, e);
        break;
    case CAT_ENTRY_FETCHING:
        p->n_fetching--;
        break;
    case CAT_ENTRY_IN_FLIGHT:
        chassis_heap_remove(&e->holder->in_flight, &by_sequence, e);
        e->holder->suspect = e->holder->suspect != e ? e->holder->suspect : NULL;
        e->holder = NULL;
        p->n_in_flight--;
        break;
    case CAT_ENTRY_DEAD:
        chassis_heap_remove(&p->dead, &by_sequence, e);
        break;
    case CAT_ENTRY_BLOCKED:
    case CAT_ENTRY_WAITING:
        p->n_held--;
        break;
    case CAT_ENTRY_LEASED:
        p->n_held--;
        p->n_suspects += e->suspect;
        break;
    case CAT_ENTRY_STORING:
        break;
    }
}

static void make_ready(struct cat_state *p, struct cat_entry *e)
{
    leave_state(p, e);
    e->state = CAT_ENTRY_READY;
    e->by_wall_clock = e->by_centre = e->unclaimed = false;
    chassis_heap_put(&p->ready, &by_sequence, e);
}

static void make_wait(struct cat_state *p, struct cat_entry *e, uint64_t due, uint64_t now)
{
    if (due <= now) {
        make_ready(p, e);
        return;
    }
    leave_state(p, e);
    e->state = CAT_ENTRY_WAITING;
    e->due_ns = due;
    p->n_held++;
    chassis_heap_put(&p->due, &by_due, e);
}

static void make_dead(struct cat_state *p, struct cat_entry *e, enum cat_cause cause,
                      struct chassis_view reason)
{
    leave_state(p, e);
    e->state = CAT_ENTRY_DEAD;
    e->cause = (uint8_t)cause;
    if (reason.len != 0) {
        e->reason = chassis_base_alloc(reason.len + 1);
        memcpy(e->reason, reason.data, reason.len);
        e->reason[reason.len] = '\0';
    }
    chassis_heap_put(&p->dead, &by_sequence, e);
}

/* Chooses the state of an entry that has become the first of its key. */
static void settle(struct cat_state *p, struct cat_entry *e, uint64_t now)
{
    struct chassis_view none = {NULL, 0};
    if (e->cause != CAT_CAUSE_NONE) {
        make_dead(p, e, (enum cat_cause)e->cause, none);
    } else if (e->attempts >= p->rules.deliveries_max) {
        make_dead(p, e, CAT_CAUSE_UNANSWERED, none);
    } else {
        make_wait(p, e, e->due_ns, now);
    }
}

static void free_entry(struct cat_entry *e)
{
    free(e->reason);
    free(e);
}

static void acquit(struct cat_state *p, struct cat_entry *e)
{
    p->n_suspects -= e->suspect && e->state != CAT_ENTRY_LEASED;
    e->suspect = false;
}

static void remove_entry(struct cat_state *p, struct cat_entry *e, uint64_t now)
{
    acquit(p, e);
    leave_state(p, e);
    struct cat_entry *heir = has_key(p, e) ? cat_keys_leave(&p->keys, e) : NULL;
    drop_slot(p, e->sequence);
    free_entry(e);
    if (heir != NULL) {
        settle(p, heir, now);
    }
}

/* ---- setup and reset ---- */

void cat_state_init(struct cat_state *p, const struct cat_state_rules *rules, uint64_t next)
{
    memset(p, 0, sizeof *p);
    p->rules = *rules;
    p->next = next;
}

void cat_state_seek(struct cat_state *p, uint64_t next)
{
    for (size_t i = p->head; i < p->head + p->n_slots; i++) {
        struct cat_entry *e = p->slots[i].entry;
        if (e != NULL) {
            if (e->state == CAT_ENTRY_IN_FLIGHT) {
                chassis_heap_remove(&e->holder->in_flight, &by_sequence, e);
                e->holder->suspect = NULL;
            }
            free_entry(e);
        }
    }
    struct cat_state_rules rules = p->rules;
    uint64_t paused_ns = p->paused_ns;
    free(p->slots);
    chassis_table_fini(&p->keys, NULL);
    chassis_heap_fini(&p->due);
    chassis_heap_fini(&p->ready);
    chassis_heap_fini(&p->dead);
    cat_state_init(p, &rules, next);
    p->paused_ns = paused_ns;
}

/* ---- new events ---- */

struct cat_entry *cat_state_take(struct cat_state *p, uint64_t sequence, uint32_t key,
                                 uint64_t not_before, uint64_t now)
{
    CHASSIS_ASSERT(sequence >= p->next);
    struct cat_entry *e = add_last(p, sequence, key);
    p->next = sequence + 1;
    e->due_ns = not_before;
    if (!has_key(p, e) || cat_keys_enter(&p->keys, e)) {
        make_wait(p, e, not_before, now);
    }
    return e;
}

void cat_state_pass(struct cat_state *p, uint64_t next)
{
    if (next > p->next) {
        p->next = next;
    }
}

/* ---- time ---- */

static uint64_t backoff(const struct cat_state *p, const struct cat_entry *e)
{
    uint32_t n = p->rules.n_backoff;
    if (n == 0 || e->attempts == 0) {
        return 0;
    }
    return p->rules.backoff_ms[e->attempts <= n ? e->attempts - 1u : n - 1] * CHASSIS_NS_PER_MS;
}

/* A delivery failed: retries after a delay, or makes the entry DEAD. */
static void give_back(struct cat_state *p, struct cat_entry *e, uint64_t now, uint64_t delay_ns,
                      enum cat_cause cause, struct chassis_view reason)
{
    if (e->attempts >= p->rules.deliveries_max) {
        make_dead(p, e, cause, reason);
    } else {
        make_wait(p, e, now + delay_ns, now);
    }
}

static void acquit_all(struct cat_state *p)
{
    for (size_t i = p->head; i < p->head + p->n_slots && p->n_suspects != 0; i++) {
        if (p->slots[i].entry != NULL) {
            acquit(p, p->slots[i].entry);
        }
    }
}

uint32_t cat_state_expire(struct cat_state *p, uint64_t now)
{
    uint32_t unanswered = 0;
    struct chassis_view none = {NULL, 0};
    for (struct cat_entry *e; (e = chassis_heap_top(&p->due)) != NULL && e->due_ns <= now;) {
        if (e->state == CAT_ENTRY_IN_FLIGHT) {
            unanswered++;
            if (e->holder->suspect == e) { /* the member may answer whole batches only */
                acquit_all(p);
            }
            give_back(p, e, now, backoff(p, e), CAT_CAUSE_UNANSWERED, none);
        } else if (e->state == CAT_ENTRY_DEAD) {
            chassis_heap_remove(&p->due, &by_due, e);
            chassis_heap_put(&p->dead, &by_sequence, e);
        } else {
            make_ready(p, e);
        }
    }
    return unanswered;
}

void cat_state_end_wait(struct cat_state *p, struct cat_entry *e)
{
    CHASSIS_ASSERT(e->state == CAT_ENTRY_WAITING);
    make_ready(p, e);
}

void cat_state_clock_set(struct cat_state *p, int64_t by_ns)
{
    for (size_t i = p->head; i < p->head + p->n_slots; i++) {
        struct cat_entry *e = p->slots[i].entry;
        if (e == NULL) {
            continue;
        }
        e->first_ms += e->first_ms != 0 ? by_ns / 1000000 : 0;
        if (e->by_wall_clock) {
            uint64_t less = by_ns > 0 ? (uint64_t)by_ns : 0,
                     more = by_ns < 0 ? 0 - (uint64_t)by_ns : 0;
            e->due_ns = e->due_ns > less ? e->due_ns - less + more : 1;
            if (e->state == CAT_ENTRY_WAITING) {
                chassis_heap_moved(&p->due, &by_due, e);
            }
        }
    }
}

bool cat_state_centre_time_changed(struct cat_state *p)
{
    bool any = false;
    for (size_t i = p->head; i < p->head + p->n_slots; i++) {
        struct cat_entry *e = p->slots[i].entry;
        if (e == NULL || !e->by_centre) {
            continue;
        }
        any = true;
        if (e->state == CAT_ENTRY_WAITING) {
            make_ready(p, e);
        } else if (e->state == CAT_ENTRY_BLOCKED) {
            e->due_ns = 0;
        }
    }
    return any;
}

/* ---- delivery ---- */

struct cat_entry *cat_state_fetch(struct cat_state *p)
{
    struct cat_entry *e = chassis_heap_top(&p->ready);
    if (e != NULL) {
        leave_state(p, e);
        e->state = CAT_ENTRY_FETCHING;
        p->n_fetching++;
    }
    return e;
}

void cat_state_fetch_failed(struct cat_state *p, struct cat_entry *e, uint64_t now,
                            uint64_t delay_ns)
{
    CHASSIS_ASSERT(e->state == CAT_ENTRY_FETCHING);
    make_wait(p, e, now + delay_ns, now);
}

void cat_state_lease(struct cat_state *p, struct cat_entry *e)
{
    CHASSIS_ASSERT(has_key(p, e));
    CHASSIS_ASSERT(e->state == CAT_ENTRY_READY || e->state == CAT_ENTRY_FETCHING);
    leave_state(p, e);
    e->state = CAT_ENTRY_LEASED;
    p->n_held++;
    p->n_suspects -= e->suspect; /* other keys must not wait for it */
}

void cat_state_end_lease(struct cat_state *p, uint32_t key)
{
    struct cat_entry *e = cat_keys_first(&p->keys, key);
    if (e != NULL && e->state == CAT_ENTRY_LEASED) {
        make_ready(p, e);
    }
}

uint32_t cat_state_deliver(struct cat_state *p, struct cat_entry *e, struct cat_holder *holder,
                           uint64_t now, int64_t wall_ms)
{
    CHASSIS_ASSERT(e->state == CAT_ENTRY_READY || e->state == CAT_ENTRY_FETCHING);
    leave_state(p, e);
    e->state = CAT_ENTRY_IN_FLIGHT;
    e->holder = holder;
    holder->suspect = e->suspect ? e : holder->suspect;
    acquit(p, e);
    e->due_ns = now + p->rules.ack_wait_ns;
    e->first_ms = e->attempts == 0 ? wall_ms : e->first_ms;
    e->attempts++;
    p->n_in_flight++;
    chassis_heap_put(&p->due, &by_due, e);
    chassis_heap_put(&holder->in_flight, &by_sequence, e);
    return e->attempts;
}

void cat_state_done(struct cat_state *p, struct cat_entry *e, uint64_t now)
{
    CHASSIS_ASSERT(e->state != CAT_ENTRY_IN_FLIGHT && e->state != CAT_ENTRY_BLOCKED);
    remove_entry(p, e, now);
}

/* ---- answers ---- */

static struct cat_entry *held(const struct cat_state *p, const struct cat_holder *holder,
                              uint64_t sequence)
{
    struct cat_entry *e = cat_state_find(p, sequence);
    return e != NULL && e->state == CAT_ENTRY_IN_FLIGHT && e->holder == holder ? e : NULL;
}

bool cat_state_ack(struct cat_state *p, struct cat_holder *holder, uint64_t sequence, uint64_t now)
{
    struct cat_entry *e = held(p, holder, sequence);
    if (e != NULL) {
        remove_entry(p, e, now);
    }
    return e != NULL;
}

uint32_t cat_state_ack_through(struct cat_state *p, struct cat_holder *holder, uint64_t sequence,
                               uint64_t now)
{
    uint32_t n = 0;
    for (struct cat_entry *e;
         (e = chassis_heap_top(&holder->in_flight)) != NULL && e->sequence <= sequence; n++) {
        remove_entry(p, e, now);
    }
    return n;
}

bool cat_state_nack(struct cat_state *p, struct cat_holder *holder, uint64_t sequence, uint64_t now,
                    uint64_t delay_ns, struct chassis_view reason)
{
    struct cat_entry *e = held(p, holder, sequence);
    if (e != NULL) {
        give_back(p, e, now, delay_ns != 0 ? delay_ns : backoff(p, e), CAT_CAUSE_NACKED, reason);
    }
    return e != NULL;
}

bool cat_state_defer(struct cat_state *p, struct cat_holder *holder, uint64_t sequence,
                     uint64_t now, uint64_t delay_ns)
{
    struct cat_entry *e = held(p, holder, sequence);
    if (e != NULL) {
        uint64_t wait_ns = delay_ns != 0 ? delay_ns : backoff(p, e);
        e->attempts--;
        make_wait(p, e, now + wait_ns, now);
    }
    return e != NULL;
}

bool cat_state_term(struct cat_state *p, struct cat_holder *holder, uint64_t sequence,
                    struct chassis_view reason)
{
    struct cat_entry *e = held(p, holder, sequence);
    if (e != NULL) {
        make_dead(p, e, CAT_CAUSE_TERMINATED, reason);
    }
    return e != NULL;
}

bool cat_state_progress(struct cat_state *p, struct cat_holder *holder, uint64_t sequence,
                        uint64_t now)
{
    struct cat_entry *e = held(p, holder, sequence);
    if (e != NULL) {
        e->due_ns = now + p->rules.ack_wait_ns;
        chassis_heap_moved(&p->due, &by_due, e);
    }
    return e != NULL;
}

uint32_t cat_state_release(struct cat_state *p, struct cat_holder *holder, bool lost)
{
    uint32_t n = 0;
    struct chassis_view none = {NULL, 0};
    for (struct cat_entry *e; (e = chassis_heap_top(&holder->in_flight)) != NULL; n++) {
        bool suspect = lost || e == holder->suspect;
        give_back(p, e, 0, 0, CAT_CAUSE_LEFT, none);
        e->suspect = suspect && e->state == CAT_ENTRY_READY;
        p->n_suspects += e->suspect;
    }
    chassis_heap_fini(&holder->in_flight);
    return n;
}

void cat_state_hand_over(struct cat_holder *from, struct cat_holder *to)
{
    for (struct cat_entry *e; (e = chassis_heap_top(&from->in_flight)) != NULL;) {
        chassis_heap_remove(&from->in_flight, &by_sequence, e);
        chassis_heap_put(&to->in_flight, &by_sequence, e);
        e->holder = to;
    }
    from->suspect = NULL;
}

/* ---- dead letters ---- */

struct cat_entry *cat_state_store_dead(struct cat_state *p)
{
    struct cat_entry *e = chassis_heap_top(&p->dead);
    if (e != NULL) {
        leave_state(p, e);
        e->state = CAT_ENTRY_STORING;
    }
    return e;
}

void cat_state_store_failed(struct cat_state *p, struct cat_entry *e, uint64_t now,
                            uint64_t delay_ns)
{
    CHASSIS_ASSERT(e->state == CAT_ENTRY_STORING);
    e->state = CAT_ENTRY_DEAD;
    e->due_ns = now + delay_ns;
    chassis_heap_put(&p->due, &by_due, e);
}

bool cat_state_reopen(struct cat_state *p, uint64_t sequence, uint32_t key, uint64_t letter,
                      bool *ret_full)
{
    *ret_full = p->n_entries - p->n_held >= cat_state_entries_max(p) + CAT_STATE_REOPEN_MAX ||
                p->n_held >= CAT_STATE_HELD_MAX + CAT_STATE_REOPEN_MAX;
    if (*ret_full || sequence >= p->next || cat_state_find(p, sequence) != NULL) {
        return false;
    }
    if (slot_of(p, sequence) != NULL) { /* of its done entry */
        compact(p);
    }
    room_for_slot(p);
    struct cat_entry *e = add(p, lower_bound(p, sequence) - p->head, sequence, key);
    e->letter = letter;
    if (!has_key(p, e) || cat_keys_enter(&p->keys, e)) {
        make_ready(p, e);
    }
    return true;
}

/* ---- save and restore ---- */

void cat_state_restore(struct cat_state *p, const struct cat_state_item *item, uint64_t now)
{
    CHASSIS_ASSERT(item->sequence < p->next && slot_of(p, item->sequence) == NULL);
    struct cat_entry *e = add_last(p, item->sequence, item->key);
    e->attempts = item->attempts;
    e->first_ms = item->first_ms;
    e->letter = item->letter;
    e->cause = item->cause;
    e->by_wall_clock = item->by_wall_clock;
    e->due_ns = now + item->wait_ns;
    if (!has_key(p, e) || cat_keys_enter(&p->keys, e)) {
        settle(p, e, now);
    }
}
