/* The leader's table of when each process last reported, on its monotonic clock.
 *
 * A process expires when it is silent beyond its time to live, and is removed later. A process that
 * never reported is removed after two minutes. A new or resumed leader gives every process a full
 * time to live, or the time needed to reconnect if that is longer. But a silence that began under
 * an earlier leader (silent.h) is counted on, so further changes of the leader prolong nothing.
 *
 * Each process has an entry in a heap, ordered by the time of its next check. A report only notes
 * the time; the check then reschedules the entry. So a scan handles only the due entries. The
 * processes are read from the store once, in chunks. After that the table follows the transitions.
 *
 * Invariants: no decision uses the wall clock, and none is made without the stored record. A
 * proposal names the incarnation it is about.
 * Threads: one executor. Ownership: the table owns the entries. */
#ifndef BP_EXPIRY_H
#define BP_EXPIRY_H

#include "base/heap.h"
#include "base/table.h"
#include "model.h"

struct bp_expiry_limits {
    uint64_t ttl_ns;    /* silence of a process that has reported */
    uint64_t first_ns;  /* until the first report */
    uint64_t forget_ns; /* from expiry to removal */
};
struct bp_expiry {
    struct bp_expiry_limits limits;
    uint64_t again_ns; /* time a process may need to reach another node */
    struct chassis_table by_pid;
    struct chassis_heap by_time;  /* of the next check */
    uint64_t now_ns;              /* of the last scan */
    uint64_t deaf_ns;             /* until then no report could be received */
    bool walking;                 /* the store is being read */
    bool begun;                   /* `tail` is valid */
    struct replica_key walked;    /* the last pid that was read */
    struct replica_position tail; /* of the last transition that was read */
    uint64_t looked;              /* entries looked at, for tests */
};

void bp_expiry_init(struct bp_expiry *expiry, const struct bp_expiry_limits *limits);
void bp_expiry_fini(struct bp_expiry *expiry);
/* Forget everything: another node led meanwhile. */
void bp_expiry_reset(struct bp_expiry *expiry);
/* Notes a report. False if it comes too late, because the removal of the process is proposed. */
bool bp_expiry_touch(struct bp_expiry *expiry, struct chassis_view pid, uint64_t now_ns,
                     int64_t wall_ns);
/* Wall clock of the last report, 0 if none was seen. */
int64_t bp_expiry_last(const struct bp_expiry *expiry, struct chassis_view pid);
/* Calls `due` for each process to be removed. That process is then skipped until bp_expiry_settled
 * ends its proposal. The work is bounded: bp_expiry_more says whether more is waiting. */
int bp_expiry_scan(struct bp_expiry *expiry, struct chassis_txn *txn, uint64_t now_ns,
                   void (*due)(const struct bp_sd_process *process, enum bp_sd_removal removal,
                               const char *reason, void *data),
                   void *data, struct chassis_error *err);
/* This leader was stopped or suspended: silence until now does not count. */
void bp_expiry_excuse(struct bp_expiry *expiry, uint64_t now_ns);
/* The processes that are late, or have not reported to this leader, as struct bp_sd_silence. */
struct record_list bp_expiry_silences(const struct bp_expiry *expiry, uint64_t now_ns, size_t max,
                                      struct chassis_arena *arena);
/* For a new leader: the process has been silent for so long. */
void bp_expiry_inherit(struct bp_expiry *expiry, struct chassis_view pid, uint64_t now_ns,
                       uint64_t silent_ns);
bool bp_expiry_more(const struct bp_expiry *expiry);
void bp_expiry_settled(struct bp_expiry *expiry, struct chassis_view pid);

#endif
