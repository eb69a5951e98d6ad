#include "consensus/space.h"

#include "consensus/node.h"
#include "consensus/records_options.h"

enum {
    CHECK_MS = 200,
    LOW_PERCENT = 90,     /* from here on only commands that free space are accepted */
    FULL_PERCENT = 97,    /* from here on the store is reported as full */
    DELETE_PERCENT = 200, /* deletions may overshoot so far: they are the only way out */
    ENOUGH_PERCENT = 85,  /* below this all commands are accepted again */
    PAGE_BYTES = 4096,
    DISK_MARGIN_BYTES = 32 << 20, /* for the pages that deletions and compaction copy */
};

bool space_small_disk(uint64_t tenth_bytes)
{
    return tenth_bytes < 192 << 20;
}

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

static void check_disk(struct chassis_consensus *n)
{
    const char *directory = n->o.records != NULL ? n->o.records->journal.directory : n->directory;
    uint64_t free_bytes;
    n->space.log_bytes = 0;
    if (n->disk->ops->space(n->disk, directory, &free_bytes) != 0) {
        free_bytes = UINT64_MAX;
    }
    n->space.free_bytes = free_bytes;
    bool low = free_bytes < n->o.reserve_bytes;
    /* The journal keeps two segments for itself. A small reserve has room for deletions too. */
    unsigned sixths = space_small_disk(n->o.disk_tenth_bytes) ? 3 : 5;
    bool full = free_bytes < n->o.reserve_bytes / 6 * sixths &&
                free_bytes < 2 * n->o.segment_bytes + DISK_MARGIN_BYTES;
    n->space.disk = full || n->stalled != NULL ? CHASSIS_ROOM_FULL
                    : low                      ? CHASSIS_ROOM_LOW
                                               : CHASSIS_ROOM_ENOUGH;
}

/* Appended bytes are written again in the store. So measure after each eighth of the reserve. */
void space_tick(struct chassis_consensus *n, uint64_t now)
{
    bool due = n->space.checked_ns == 0 ||
               now - n->space.checked_ns >= CHECK_MS * CHASSIS_NS_PER_MS ||
               n->space.log_bytes >= n->o.reserve_bytes / 8 ||
               (n->space.disk != CHASSIS_ROOM_ENOUGH && n->space.log_bytes != 0);
    enum chassis_room disk = n->space.disk;
    bool store = n->space.store != CHASSIS_ROOM_ENOUGH;
    if (due) {
        n->space.checked_ns = now;
        check_disk(n);
    }
    if (due || expected(n) >= percent(n, LOW_PERCENT)) {
        measure_store(n);
    }
    if (disk != n->space.disk || store != (n->space.store != CHASSIS_ROOM_ENOUGH)) {
        bool low = n->space.disk != CHASSIS_ROOM_ENOUGH || n->space.store != CHASSIS_ROOM_ENOUGH;
        chassis_log_warn(n->log, low ? "nearly out of space" : "there is space again",
                         chassis_f_bool("disk", n->space.disk != CHASSIS_ROOM_ENOUGH),
                         chassis_f_bool("store", n->space.store != CHASSIS_ROOM_ENOUGH),
                         chassis_f_u64("store_used_bytes", n->space.used_bytes));
    }
}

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

const char *space_refuses_disk(const struct chassis_consensus *n, struct chassis_view command)
{
    return n->space.disk == CHASSIS_ROOM_FULL || (n->space.disk == CHASSIS_ROOM_LOW &&
                                                  frees_of(n, command) == CHASSIS_FREES_NOTHING)
               ? "the disk of this node is nearly full: less than raft.reserve is free"
               : NULL;
}

bool space_defers(const struct chassis_consensus *n, struct chassis_view command)
{
    return n->health.worse_off.waiting && space_refuses_disk(n, command) != NULL;
}

int space_accept(const struct chassis_consensus *n, struct chassis_view command,
                 const char **ret_why)
{
    if (node_left_behind(n) && node_stalled(n)) {
        *ret_why = "the disk or the apply thread of this node makes no progress: ask another node";
        return CHASSIS_UNAVAILABLE;
    }
    *ret_why = space_refuses_disk(n, command);
    if (*ret_why == NULL) {
        return 0;
    }
    if (!n->health.aside) {
        return CHASSIS_NO_SPACE;
    }
    /* A follower must store the entry whoever proposes it, so a refusal would save nothing. */
    return n->space.disk == CHASSIS_ROOM_LOW && n->role != RAFT_LEADER ? 0 : CHASSIS_UNAVAILABLE;
}

/* A burst may exceed a small reserve. So it is admitted in parts, with a measurement for each. */
static enum space_result admit_to_small_disk(struct chassis_consensus *n,
                                             struct chassis_view command, uint64_t batch_takes,
                                             const char **ret_why)
{
    uint64_t part = n->o.reserve_bytes / 8;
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

enum space_result space_admit(struct chassis_consensus *n, struct chassis_view command,
                              uint64_t *batch_takes, const char **ret_why)
{
    if (space_small_disk(n->o.disk_tenth_bytes)) {
        enum space_result result = admit_to_small_disk(n, command, *batch_takes, ret_why);
        if (result != SPACE_ADMITTED) {
            return result;
        }
    }
    /* Entries that were in the log at the start have not been counted. */
    bool counted = n->applied >= (n->space.start < n->last_index ? n->space.start : n->last_index);
    if (n->applied == n->last_index && expected(n) >= percent(n, LOW_PERCENT)) {
        measure_store(n);
    }
    enum chassis_room room = space_everywhere(n);
    uint64_t fill = expected(n) + *batch_takes;
    *batch_takes += entry_takes(command.len);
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
