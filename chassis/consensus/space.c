#include "consensus/space.h"

#include <sys/param.h>

#include "consensus/node.h"
#include "consensus/records_options.h"
#include "journal/space.h"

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

uint64_t space_reserve(const struct chassis_consensus *n)
{
    return space_plan_low_mark(&(struct disk_facts){.reserve = n->o.reserve_bytes,
                                                    .live = n->space.used_bytes,
                                                    .written = atomic_load(&n->checkpoint_written),
                                                    .has_store = n->o.records == NULL});
}

uint64_t space_room(const struct chassis_consensus *n)
{
    return n->space.free_bytes - MIN(n->space.free_bytes, space_reserve(n));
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
    bool rests = n->stalled != NULL && n->applied >= MIN(n->commit, n->durable);
    return (struct disk_facts){
        .free = n->space.free_bytes,
        .reserve = n->o.reserve_bytes,
        .journal_reserve = chassis_journal_reserve_bytes(n->journal),
        .live = n->space.used_bytes,
        .log = chassis_journal_span_bytes(n->journal, n->log_stream),
        .checkpoint = n->checkpoint_store_bytes,
        .written = atomic_load(&n->checkpoint_written),
        .admitted = rests ? 0 : n->space.coming_bytes + n->space.later_bytes,
        .has_store = n->o.records == NULL,
        .is_leader = n->role == RAFT_LEADER,
        .is_stalled = n->stalled != NULL,
        .is_checkpointing = n->job != NULL,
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

bool space_holds_entries(struct chassis_consensus *n)
{
    if (n->space.reclaim != RECLAIM_RUNNING) {
        return false;
    }
    struct disk_facts facts = collect_facts(n);
    facts.free -= MIN(facts.free, n->space.log_bytes);
    return space_plan_disk(&facts).holds_entries;
}

static void check_disk(struct chassis_consensus *n)
{
    const char *directory = n->o.records != NULL ? n->o.records->journal.directory : n->directory;
    uint64_t free_bytes;
    n->space.log_bytes = 0;
    if (n->disk->ops->space(n->disk, directory, &free_bytes) != 0) {
        free_bytes = UINT64_MAX;
    }
    n->space.free_bytes = free_bytes;
    n->space.disk = space_plan(n).room;
    n->space.is_freeing = false;
    if (n->space.disk != CHASSIS_ROOM_ENOUGH) {
        chassis_journal_measure_space(n->journal); /* an idle journal has not noticed it */
        n->space.is_freeing = chassis_journal_reclaims_room(n->journal) || sends_old_checkpoint(n);
    }
    struct chassis_journal_usage is = chassis_journal_usage(n->journal);
    n->space.live_bytes = n->o.records != NULL ? is.live_bytes : n->space.used_bytes;
    n->space.dead_bytes = is.dead_bytes + (n->o.records != NULL ? 0 : is.live_bytes);
    n->space.reclaim = space_plan(n).next;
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
           n->space.disk != CHASSIS_ROOM_FULL &&
           chassis_consensus_compaction(n) == CHASSIS_COMPACTION_URGENT &&
           n->space.compact(n->space.compact_data);
}

bool space_expects_room(struct chassis_consensus *n)
{
    if (compact_store(n) || n->space.reclaim == RECLAIM_RUNNING ||
        n->space.reclaim == RECLAIM_NEEDS_ENTRY) {
        n->space.expected_ns = node_now(n) + VISIBLE_MS * CHASSIS_NS_PER_MS;
    }
    return node_now(n) < n->space.expected_ns;
}

void chassis_consensus_describe_disk(struct chassis_consensus *n, struct chassis_buf *out)
{
    struct chassis_journal_usage usage = {n->space.live_bytes, n->space.dead_bytes};
    chassis_journal_describe_usage(out, usage, node_now(n) < n->space.expected_ns);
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
    bool low = n->space.disk != CHASSIS_ROOM_ENOUGH || space_everywhere(n) != CHASSIS_ROOM_ENOUGH;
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

const char *space_refuses_disk(const struct chassis_consensus *n, struct chassis_view command)
{
    if (n->space.disk == CHASSIS_ROOM_ENOUGH ||
        (n->space.disk == CHASSIS_ROOM_LOW && frees_of(n, command) != CHASSIS_FREES_NOTHING)) {
        return NULL;
    }
    return n->space.free_bytes < space_reserve(n) - n->o.reserve_bytes
               ? "the disk of this node is nearly full: even without raft.reserve it has no room "
                 "for a checkpoint of the store; delete records, or free some space"
               : "the disk of this node is nearly full: it needs raft.reserve and room for a "
                 "checkpoint; delete records, free some space, or lower raft.reserve";
}

bool space_defers(const struct chassis_consensus *n, struct chassis_view command)
{
    return n->health.worse_off.waiting && space_refuses_disk(n, command) != NULL;
}

int space_accept(struct chassis_consensus *n, struct chassis_view command, const char **ret_why)
{
    if (node_left_behind(n) && node_stalled(n)) {
        *ret_why = "the disk or the apply thread of this node makes no progress: ask another node";
        return CHASSIS_UNAVAILABLE;
    }
    *ret_why = space_refuses_disk(n, command);
    if (*ret_why == NULL) {
        return 0;
    }
    /* The leader decides. A follower must store the entry whoever proposes it, so its refusal would
     * save nothing. */
    if (!n->health.aside) {
        return n->space.disk == CHASSIS_ROOM_LOW || space_expects_room(n) ? 0 : CHASSIS_NO_SPACE;
    }
    return n->space.disk == CHASSIS_ROOM_LOW && n->role != RAFT_LEADER ? 0 : CHASSIS_UNAVAILABLE;
}

/* A burst may exceed the room that is left. So it is admitted in parts, with a measurement for each.
 * A command takes its size in the log, in the store and in the next checkpoint. */
static enum space_result admit_to_disk(struct chassis_consensus *n, struct chassis_view command,
                                       uint64_t batch_takes, const char **ret_why)
{
    uint64_t part = MAX(n->o.reserve_bytes / 8, space_room(n) / 4);
    if (n->space.coming_bytes + n->space.later_bytes + batch_takes > part ||
        n->space.log_bytes > part) {
        if (batch_takes != 0 || n->applied < n->last_index) {
            return SPACE_WAITS;
        }
        n->space.checked_ns = 0;
        space_tick(n, node_now(n));
    }
    *ret_why = space_refuses_disk(n, command);
    return *ret_why != NULL ? SPACE_REFUSED : SPACE_ADMITTED;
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
        *ret_why =
            n->space.store == room
                ? "the store is nearly full: over 90 % of raft.store_size is used; delete records, "
                  "or give the nodes more"
                : "the store of another node is nearly full: over 90 % of its raft.store_size is "
                  "used; delete records, or give that node more";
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
    *ret_why = "room is still being made on the leader's disk or in the store: try again";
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
