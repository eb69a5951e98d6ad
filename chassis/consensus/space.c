#include "consensus/space.h"

#include <sys/param.h>

#include "consensus/node.h"
#include "consensus/records_options.h"
#include "consensus/space_text.h"
#include "journal/moved.h"
#include "journal/space.h"
#include "store/checked.h"
#include "store/shrink.h"

enum {
    CHECK_MS = 200,
    RECLAIM_CHECK_MS = 20,   /* while room is being made */
    VISIBLE_MS = 300,        /* until a measurement shows the room that was made */
    FOLLOWER_WAIT_MS = 2000, /* the longest wait for a follower that makes room */
    LOW_PERCENT = 90,        /* from here on only commands that free space are accepted */
    FULL_PERCENT = 97,       /* from here on the store is reported as full */
    DELETE_PERCENT = 200,    /* deletions may overshoot so far: they are the only way out */
    ENOUGH_PERCENT = 85,     /* below this all commands are accepted again */
    PAGE_BYTES = 4096,
};

/* The largest command must fit between the low and full limits, so deletions still work after
 * it. */
uint64_t space_store_least(const struct chassis_consensus *n)
{
    uint64_t bytes = n->o.command_bytes_max * UINT64_C(100) / (FULL_PERCENT - LOW_PERCENT);
    return (bytes + (1 << 20) - 1) >> 20 << 20;
}

uint64_t space_command_most(uint64_t store_bytes)
{
    return store_bytes / 100 * (FULL_PERCENT - LOW_PERCENT);
}

uint64_t chassis_consensus_store_most(struct chassis_consensus *n)
{
    uint64_t tenth = n->o.disk_tenth_bytes;
    return tenth < n->o.store_bytes_max / 5 ? 5 * tenth : n->o.store_bytes_max;
}

static uint64_t percent(const struct chassis_consensus *n, unsigned of_100)
{
    return n->o.store_bytes_max / 100 * of_100;
}

/* Estimates an entry's size in the store. A large value starts a page; a small one has extra
 * rows. */
static uint64_t entry_takes(size_t len)
{
    return len + (len < PAGE_BYTES ? len : PAGE_BYTES) + 256;
}

static uint64_t expected(const struct chassis_consensus *n)
{
    return n->space.used_bytes + n->space.coming_bytes + n->space.later_bytes;
}

void space_appended(struct chassis_consensus *n, size_t len)
{
    n->space.log_bytes += len;
    n->space.later_bytes += n->o.records == NULL ? entry_takes(len) : 0;
}

static void measure_store(struct chassis_consensus *n)
{
    struct chassis_store_space space;
    if (n->applied >= n->last_index) {
        n->space.coming_bytes = n->space.later_bytes = 0;
        n->space.mark = n->last_index;
    } else if (n->applied >= n->space.mark || n->space.mark > n->last_index) {
        n->space.coming_bytes = n->space.later_bytes;
        n->space.later_bytes = 0;
        n->space.mark = n->last_index;
    }
    struct chassis_store *store = chassis_consensus_store_acquire(n);
    if (store->ops->space(store, &space) == 0) {
        n->space.used_bytes = space.used_bytes;
    }
    chassis_consensus_store_release(n, store);
    uint64_t used = n->space.used_bytes;
    bool was_low = n->space.store != CHASSIS_ROOM_ENOUGH;
    n->space.store = used >= percent(n, FULL_PERCENT) ? CHASSIS_ROOM_FULL
                     : used >= percent(n, was_low ? ENOUGH_PERCENT : LOW_PERCENT)
                         ? CHASSIS_ROOM_LOW
                         : CHASSIS_ROOM_ENOUGH;
}

/* --- the disk and its garbage --- */

uint64_t space_room(const struct chassis_consensus *n)
{
    return n->space.free_bytes - MIN(n->space.free_bytes, node_low_mark(n));
}

/* Whether a checkpoint that was replaced keeps its room until a follower has fetched it. */
static bool sends_old_checkpoint(const struct chassis_consensus *n)
{
    peer_foreach (p, n) {
        if (p->sender.file != NULL && p->sender.index != n->checkpoint_index) {
            return true;
        }
    }
    return false;
}

/* The facts of the last measurement, with the node's present state. */
static struct disk_facts collect_facts(struct chassis_consensus *n)
{
    uint64_t unshrunk = atomic_load(&n->space.unshrunk_bytes);
    return (struct disk_facts){
        .free = n->space.free_bytes,
        .reserve = n->o.reserve_bytes,
        .journal_reserve = chassis_journal_reserve_bytes(n->journal),
        .unprepared = chassis_journal_unprepared_bytes(n->journal),
        .store = n->space.file_bytes - MIN(n->space.file_bytes, unshrunk),
        .live = MAX(n->space.used_bytes, n->job != NULL ? n->job_store_bytes : 0),
        .log = chassis_journal_span_bytes(n->journal, n->log_stream),
        .checkpoint = n->checkpoint_store_bytes,
        .written = atomic_load(&n->checkpoint_written),
        .admitted = n->space.coming_bytes + n->space.later_bytes,
        .has_store = n->o.records == NULL,
        .is_leader = n->role == RAFT_LEADER,
        .is_stalled = n->stalled != NULL,
        .is_resting = n->stalled != NULL && n->applied >= MIN(n->commit, n->durable),
        .is_checkpointing = n->job != NULL,
        .is_installing = n->job != NULL && n->installing.index != 0,
        .is_pausing =
            n->checkpoint_retry > n->checkpoint_index && node_now(n) < n->checkpoint_low_ns,
        .is_freeing = n->space.is_freeing,
        .has_new_index = n->applied > n->checkpoint_index,
    };
}

struct disk_plan space_plan(struct chassis_consensus *n)
{
    struct disk_facts facts = collect_facts(n);
    return space_plan_disk(&facts);
}

/* A checkpoint is about as large as the store's data. It must not use up the reserve that accepted
 * commands need. A longer log is the lesser harm. */
int space_check_checkpoint(struct chassis_consensus *n, uint64_t kept_bytes,
                           uint64_t *ret_lacking_bytes, struct chassis_error *err)
{
    struct chassis_store_space space;
    uint64_t free_bytes;
    if (n->store->ops->space(n->store, &space) != 0 ||
        n->disk->ops->space(n->disk, n->directory, &free_bytes) != 0 ||
        free_bytes >= space.used_bytes + kept_bytes) {
        return 0;
    }
    *ret_lacking_bytes = space.used_bytes + kept_bytes - free_bytes;
    return chassis_error_set(
        err, CHASSIS_NO_SPACE,
        "'%s' has %llu bytes free, a checkpoint takes up to %llu and %llu must "
        "stay free (see raft.reserve)",
        n->directory, (unsigned long long)free_bytes, (unsigned long long)space.used_bytes,
        (unsigned long long)kept_bytes);
}

uint64_t chassis_consensus_checkpoint_lacks(struct chassis_consensus *n)
{
    return n->checkpoint_lacked;
}

bool space_wants_checkpoint(const struct chassis_consensus *n)
{
    return n->space.disk != CHASSIS_ROOM_ENOUGH || n->checkpoint_index < n->space.shrunk_index;
}

bool space_holds_entries(struct chassis_consensus *n)
{
    if (n->space.reclaim != RECLAIM_RUNNING) {
        return false;
    }
    struct disk_facts facts = collect_facts(n);
    facts.free -= MIN(facts.free, n->space.log_bytes);
    return space_plan_disk(&facts).holds_entries;
}

/* Collects the facts that matter only on a low disk. */
static void measure_garbage(struct chassis_consensus *n)
{
    chassis_journal_measure_space(n->journal); /* an idle journal has not noticed it */
    n->space.is_freeing = chassis_journal_reclaims_room(n->journal) || sends_old_checkpoint(n);
    struct chassis_store *store = chassis_consensus_store_acquire(n);
    n->space.file_bytes = chassis_store_file_bytes(chassis_checked_engine(store));
    chassis_consensus_store_release(n, store);
    uint64_t unused = n->space.file_bytes - MIN(n->space.file_bytes, n->space.used_bytes);
    if (unused < atomic_load(&n->space.unshrunk_bytes)) {
        atomic_store(&n->space.unshrunk_bytes, unused);
    }
}

static void check_disk(struct chassis_consensus *n)
{
    const char *directory = n->o.records != NULL ? n->o.records->journal.directory : n->directory;
    uint64_t free_bytes;
    n->space.log_bytes = 0;
    journal_end_if_moved(n->disk, n->lock, n->directory, n->log);
    /* An idle journal does not look. */
    journal_end_if_gone(n->journal, journal_find_open_segment(n->journal));
    if (n->disk->ops->space(n->disk, directory, &free_bytes) != 0) {
        free_bytes = UINT64_MAX;
    }
    n->space.free_bytes = free_bytes;
    n->space.is_freeing = false;
    if (space_plan(n).room != CHASSIS_ROOM_ENOUGH) {
        measure_garbage(n);
    }
    struct chassis_journal_usage is = chassis_journal_usage(n->journal);
    n->space.live_bytes = n->o.records != NULL ? is.live_bytes : n->space.used_bytes;
    n->space.dead_bytes = is.dead_bytes + (n->o.records != NULL ? 0 : is.live_bytes);
    struct disk_plan plan = space_plan(n);
    n->space.disk = plan.room;
    n->space.reclaim = plan.next;
    n->space.accepts = plan.accepts;
    n->space.stores = plan.stores;
    n->space.burst_bytes = plan.burst;
    n->space.shrinks = plan.shrinks_store;
    if (plan.shrinks_store && !n->closing && !atomic_exchange(&n->space.shrinking, true)) {
        n->space.shrunk_index = n->applied;
        chassis_post(n->o.apply, &n->space.shrink);
    } else if (plan.room == CHASSIS_ROOM_ENOUGH && !plan.gains_by_checkpoint) {
        n->space.shrunk_index = 0;
    }
}

void chassis_consensus_set_compactor(struct chassis_consensus *n, bool (*compact)(void *data),
                                     void *data)
{
    n->space.compact = compact;
    n->space.compact_data = data;
}

/* Whether commands wait for followers with a low disk, or no majority is left without them. */
static bool depends_on_low_followers(struct chassis_consensus *n)
{
    unsigned well = 1;
    peer_foreach (p, n) {
        well += p->up && p->health.disk == CHASSIS_ROOM_ENOUGH && node_votes(n, p->member->id);
    }
    return node_now(n) < n->space.held_ns || well <= node_voters(n) / 2;
}

/* A follower may stay low whatever is dropped. So it alone makes no compaction urgent. */
enum chassis_compaction chassis_consensus_compaction(struct chassis_consensus *n)
{
    bool needed = node_any_voter_is(n, RECLAIM_NEEDS_COMPACTION);
    if (space_everywhere(n) != CHASSIS_ROOM_ENOUGH ||
        n->space.reclaim == RECLAIM_NEEDS_COMPACTION || (needed && depends_on_low_followers(n))) {
        return CHASSIS_COMPACTION_URGENT;
    }
    return needed || node_any_voter_is(n, RECLAIM_TIGHT) ? CHASSIS_COMPACTION_EARLY
                                                         : CHASSIS_COMPACTION_USUAL;
}

/* Has the service compact its store, if that is needed. True if it has something to drop. */
static bool compact_store(struct chassis_consensus *n)
{
    return n->space.compact != NULL && n->role == RAFT_LEADER &&
           MAX(n->space.accepts, n->space.majority) != ACCEPTS_NOTHING &&
           chassis_consensus_compaction(n) == CHASSIS_COMPACTION_URGENT &&
           n->space.compact(n->space.compact_data);
}

bool space_expects_room(struct chassis_consensus *n)
{
    if (compact_store(n) || n->space.shrinks || n->space.reclaim == RECLAIM_RUNNING ||
        n->space.reclaim == RECLAIM_NEEDS_ENTRY) {
        n->space.expected_ns = node_now(n) + VISIBLE_MS * CHASSIS_NS_PER_MS;
    }
    return node_now(n) < n->space.expected_ns;
}

/* --- the disks of the other voters --- */

/* Peers tell only their level. These shares of the reserve lie below the marks of space_plan.h. */
uint64_t chassis_consensus_room_of_peers(struct chassis_consensus *n)
{
    enum { LOW_DIVISOR = 2, FULL_DIVISOR = 16 };
    uint64_t room = UINT64_MAX;
    peer_foreach (p, n) {
        if (p->health.disk != CHASSIS_ROOM_ENOUGH) {
            bool is_full = p->health.disk == CHASSIS_ROOM_FULL;
            room = MIN(room, n->o.reserve_bytes / (is_full ? FULL_DIVISOR : LOW_DIVISOR));
        }
    }
    return room;
}

/* Counts the connected voters, and this node, that store the entries of this level. */
static unsigned count_storing(const struct chassis_consensus *n, enum disk_accepts level)
{
    unsigned count = node_votes(n, n->identity.id) && n->space.stores <= level;
    peer_foreach (p, n) {
        count += p->up && p->health.stores <= level && node_votes(n, p->member->id);
    }
    return count;
}

enum disk_accepts space_find_majority(const struct chassis_consensus *n)
{
    for (enum disk_accepts level = ACCEPTS_ALL; level <= ACCEPTS_NOTHING; level++) {
        if (count_storing(n, level) > node_voters(n) / 2) {
            return level;
        }
    }
    return ACCEPTS_ALL;
}

bool space_full_voter_makes_room(const struct chassis_consensus *n)
{
    peer_foreach (p, n) {
        if (p->up && p->health.stores != ACCEPTS_ALL && node_votes(n, p->member->id) &&
            (p->health.reclaim == RECLAIM_RUNNING || p->health.reclaim == RECLAIM_NEEDS_ENTRY)) {
            return true;
        }
    }
    return false;
}

/* A report may show a passing state. So commands wait for a moment before they are refused. */
static void check_majority(struct chassis_consensus *n, uint64_t now)
{
    enum disk_accepts was = n->space.majority;
    n->space.majority = n->o.records == NULL ? space_find_majority(n) : ACCEPTS_ALL;
    if (n->space.majority == ACCEPTS_ALL || node_only_voter(n)) {
        return;
    }
    if (n->space.majority > was || space_full_voter_makes_room(n)) {
        n->space.expected_ns = now + VISIBLE_MS * CHASSIS_NS_PER_MS;
    }
    if (was == ACCEPTS_ALL) {
        chassis_log_warn(n->log, "no majority has room for writes",
                         chassis_f_str("why", space_explain_refusal(n)));
    }
}

bool space_blocks_entries(struct chassis_consensus *n)
{
    return n->space.majority == ACCEPTS_NOTHING && node_now(n) >= n->space.expected_ns &&
           (n->stalled != NULL || !node_only_voter(n));
}

/* Appended bytes are written again in the store. So measure after each eighth of the reserve. */
void space_tick(struct chassis_consensus *n, uint64_t now)
{
    uint64_t period_ms = now < n->space.expected_ns ? RECLAIM_CHECK_MS : CHECK_MS;
    bool due = n->space.checked_ns == 0 ||
               now - n->space.checked_ns >= period_ms * CHASSIS_NS_PER_MS ||
               n->space.log_bytes >= n->o.reserve_bytes / 8 ||
               (n->space.disk != CHASSIS_ROOM_ENOUGH && n->space.log_bytes != 0);
    enum chassis_room disk = n->space.disk;
    bool store = n->space.store != CHASSIS_ROOM_ENOUGH;
    if (due || expected(n) >= percent(n, LOW_PERCENT)) {
        measure_store(n);
    }
    if (due) {
        n->space.checked_ns = now;
        check_disk(n);
    }
    check_majority(n, now);
    bool low = n->space.disk != CHASSIS_ROOM_ENOUGH || n->space.majority != ACCEPTS_ALL ||
               space_everywhere(n) != CHASSIS_ROOM_ENOUGH;
    if (due && (!space_expects_room(n) || !low)) {
        n->space.waiting_ns = 0;
    }
    if (disk != n->space.disk || store != (n->space.store != CHASSIS_ROOM_ENOUGH)) {
        low = n->space.disk != CHASSIS_ROOM_ENOUGH || n->space.store != CHASSIS_ROOM_ENOUGH;
        chassis_log_warn(n->log, low ? "nearly out of space" : "there is space again",
                         chassis_f_bool("disk", n->space.disk != CHASSIS_ROOM_ENOUGH),
                         chassis_f_bool("store", n->space.store != CHASSIS_ROOM_ENOUGH),
                         chassis_f_u64("store_used_bytes", n->space.used_bytes));
    }
}

/* --- admission --- */

enum chassis_room space_reported(const struct chassis_consensus *n)
{
    return n->space.store == CHASSIS_ROOM_ENOUGH && expected(n) >= percent(n, LOW_PERCENT)
               ? CHASSIS_ROOM_LOW
               : n->space.store;
}

enum chassis_room space_everywhere(const struct chassis_consensus *n)
{
    enum chassis_room least = n->space.store;
    peer_foreach (p, n) {
        least = p->up && p->room > least && node_votes(n, p->member->id) ? p->room : least;
    }
    return least;
}

static enum chassis_frees frees_of(const struct chassis_consensus *n, struct chassis_view command)
{
    const struct chassis_state_machine *m = n->o.machine;
    return m->ops->frees != NULL ? m->ops->frees(m->data, command) : CHASSIS_FREES_NOTHING;
}

bool space_is_compaction(const struct chassis_consensus *n, struct chassis_view command)
{
    return frees_of(n, command) == CHASSIS_FREES_NOW;
}

bool space_refuses_disk(const struct chassis_consensus *n, struct chassis_view command)
{
    return n->space.accepts != ACCEPTS_ALL &&
           !space_plan_accepts(n->space.accepts, frees_of(n, command));
}

bool space_defers(const struct chassis_consensus *n, struct chassis_view command)
{
    return n->health.worse_off.waiting && space_refuses_disk(n, command);
}

static bool frees_room(const struct chassis_consensus *n,
                       const struct chassis_journal_record *entry)
{
    struct envelope e;
    if (n->o.records != NULL) {
        return false; /* the entries that do are marked as urgent */
    }
    return entry->type != RAFT_COMMAND || envelope_decode(entry->payload, &e) != 0 ||
           e.kind != ENVELOPE_SERVICE ||
           space_plan_accepts(ACCEPTS_DELETIONS, frees_of(n, e.command));
}

bool space_stores_alone(const struct chassis_consensus *n,
                        const struct chassis_journal_record *entry)
{
    return n->space.disk != CHASSIS_ROOM_ENOUGH && frees_room(n, entry);
}

/* Whether the other voters commit ordinary entries without this node. */
static bool others_have_room(const struct chassis_consensus *n)
{
    unsigned count = 0;
    peer_foreach (p, n) {
        count += p->up && p->health.disk != CHASSIS_ROOM_FULL && node_votes(n, p->member->id);
    }
    return count > node_voters(n) / 2;
}

/* An entry that no majority stores would block the deletions behind it. The leader admits no more
 * such entries by then. */
bool space_lends_reserve(struct chassis_consensus *n, const struct chassis_journal_record *entries,
                         unsigned count)
{
    if (n->space.disk == CHASSIS_ROOM_ENOUGH) {
        return false;
    }
    bool is_needed = n->role == RAFT_LEADER || !others_have_room(n);
    for (unsigned i = 0; i < count && !is_needed; i++) {
        if (!frees_room(n, &entries[i])) {
            return false;
        }
    }
    return space_plan(n).lends_reserve;
}

int space_accept(struct chassis_consensus *n, struct chassis_view command, const char **ret_why)
{
    if (node_left_behind(n) && node_stalled(n)) {
        *ret_why = "the disk or the apply thread of this node makes no progress: ask another node";
        return CHASSIS_UNAVAILABLE;
    }
    bool steps_down = n->health.aside && n->space.disk == CHASSIS_ROOM_FULL;
    if (!steps_down && !space_refuses_disk(n, command)) {
        return 0;
    }
    /* The leader decides. A follower must store the entry whoever proposes it, so its refusal would
     * save nothing. */
    bool is_low = n->space.disk == CHASSIS_ROOM_LOW;
    if (n->health.aside ? is_low && n->role != RAFT_LEADER : is_low || space_expects_room(n)) {
        return 0;
    }
    *ret_why = space_explain_refusal(n);
    return n->health.aside ? CHASSIS_UNAVAILABLE : CHASSIS_NO_SPACE;
}

/* A burst may exceed the room that is left. So it is admitted in parts, with a measurement for each.
 * A command takes its size in the log, in the store and in the next checkpoint. */
static enum space_result admit_to_disk(struct chassis_consensus *n, struct chassis_view command,
                                       uint64_t batch_takes, const char **ret_why)
{
    uint64_t part = MAX(n->space.burst_bytes, space_room(n) / 4);
    if (n->space.coming_bytes + n->space.later_bytes + batch_takes > part ||
        n->space.log_bytes > part) {
        if (batch_takes != 0 || n->applied < n->last_index) {
            return SPACE_WAITS;
        }
        n->space.checked_ns = 0;
        space_tick(n, node_now(n));
    }
    enum disk_accepts accepts = MAX(n->space.accepts, n->space.majority);
    if (accepts == ACCEPTS_ALL || space_plan_accepts(accepts, frees_of(n, command))) {
        return SPACE_ADMITTED;
    }
    *ret_why = space_explain_refusal(n);
    return SPACE_REFUSED;
}

static enum space_result admit_to_store(struct chassis_consensus *n, struct chassis_view command,
                                        uint64_t batch_takes, const char **ret_why)
{
    /* Entries that were in the log at the start have not been counted. */
    bool counted = n->applied >= (n->space.start < n->last_index ? n->space.start : n->last_index);
    if (n->applied == n->last_index && expected(n) >= percent(n, LOW_PERCENT)) {
        measure_store(n);
    }
    enum chassis_room room = space_everywhere(n);
    uint64_t fill = expected(n) + batch_takes;
    if (counted && room == CHASSIS_ROOM_ENOUGH && fill < percent(n, LOW_PERCENT)) {
        return SPACE_ADMITTED;
    }
    enum chassis_frees frees = frees_of(n, command);
    if (frees == CHASSIS_FREES_NOW) {
        return SPACE_ADMITTED;
    }
    if (n->space.used_bytes >= percent(n, DELETE_PERCENT)) {
        *ret_why = "the store holds over twice raft.store_size: give the nodes more";
        return SPACE_REFUSED;
    }
    if (room != CHASSIS_ROOM_ENOUGH && frees == CHASSIS_FREES_NOTHING) {
        *ret_why = space_explain_full_store(n, n->space.store == room);
        return SPACE_REFUSED;
    }
    unsigned most = frees == CHASSIS_FREES_NOTHING ? LOW_PERCENT : DELETE_PERCENT;
    return counted && fill < percent(n, most) ? SPACE_ADMITTED : SPACE_WAITS;
}

/* Whether a voter has just begun to make room. More entries could take the room that its
 * checkpoint needs. A slow one must not hold up the cluster, so the time is limited. */
static bool follower_makes_room(struct chassis_consensus *n)
{
    peer_foreach (p, n) {
        bool reclaims = p->health.reclaim == RECLAIM_NEEDS_COMPACTION
                            ? n->space.compact != NULL
                            : p->health.reclaim != RECLAIM_NONE;
        if (p->up && p->health.disk != CHASSIS_ROOM_ENOUGH && reclaims && !p->health.stalled &&
            node_votes(n, p->member->id) &&
            node_now(n) - p->health.low_ns < FOLLOWER_WAIT_MS * CHASSIS_NS_PER_MS) {
            return true;
        }
    }
    return false;
}

static enum space_result wait_for_room(struct chassis_consensus *n, const char **ret_why)
{
    n->space.waiting_ns = n->space.waiting_ns != 0 ? n->space.waiting_ns : node_now(n);
    *ret_why = "room is still being made on a node's disk or in the store: try again";
    return node_now(n) - n->space.waiting_ns < SPACE_WAIT_MS * CHASSIS_NS_PER_MS
               ? SPACE_WAITS_FOR_ROOM
               : SPACE_TIMED_OUT;
}

enum space_result space_admit(struct chassis_consensus *n, struct chassis_view command,
                              uint64_t *batch_takes, const char **ret_why)
{
    enum space_result result = admit_to_disk(n, command, *batch_takes, ret_why);
    if (result == SPACE_ADMITTED) {
        result = admit_to_store(n, command, *batch_takes, ret_why);
    }
    if (result == SPACE_REFUSED && space_expects_room(n)) {
        return wait_for_room(n, ret_why);
    }
    if (result != SPACE_ADMITTED) {
        return result;
    }
    if (follower_makes_room(n) && frees_of(n, command) == CHASSIS_FREES_NOTHING) {
        n->space.held_ns = node_now(n) + VISIBLE_MS * CHASSIS_NS_PER_MS;
        return SPACE_WAITS_FOR_ROOM;
    }
    *batch_takes += entry_takes(command.len);
    return SPACE_ADMITTED;
}
