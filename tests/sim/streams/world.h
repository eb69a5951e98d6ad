/* Replicated streams on the machines of a simulated cluster. Whoever leads appends, trims and
 * forgets. Every record is made from a number, and `values` says which stands at each index, as
 * first acknowledged or read anywhere. It never changes again. Threads: one. */
#ifndef DRAFT_SIM_STREAMS_WORLD_H
#define DRAFT_SIM_STREAMS_WORLD_H

#include <inttypes.h>

#include "base/assert.h"
#include "base/list.h"
#include "cluster.h"
#include "journal/holes.h"
#include "streams/streams.h"

enum {
    FIRST_STREAM = 1, /* must be whole on a leader */
    LOG_STREAM = 2,
    SLOW_STREAM = 3, /* is never trimmed, so cleaning moves it */
    STREAMS_MAX = 256,
    LIVE = 4, /* streams in use at a time */
    ACKNOWLEDGEMENTS_MAX = 256,
    BEHIND_LOOKS = 3, /* a member that keeps up has what the leader had so long ago */
    PAYLOAD_MAX = 6000,
    SEGMENT_BYTES = 16384,
};

struct fact {
    uint32_t value;   /* 0 = not known */
    uint16_t holders; /* machines that had synced it when it was acknowledged */
    bool acknowledged;
};
struct truth { /* of one stream */
    struct fact *facts;
    size_t cap;
    uint64_t last;       /* the highest index that is known */
    uint64_t first;      /* the highest first index that a journal has shown */
    uint64_t trim_asked; /* records up to here may be gone */
    bool doomed;         /* a leader was asked to forget it */
};

struct acknowledgement {
    uint32_t stream, needed; /* so many disks must have it */
    uint64_t from, to;
    uint64_t entry, term; /* its entry is this one or an earlier one */
};

enum machine_state { MACHINE_STARTING, MACHINE_FOLLOWING, MACHINE_LEADING, MACHINE_RELEASING };

struct machine {
    unsigned node;
    enum machine_state state;
    struct chassis_streams *streams;
    struct chassis_executor *loop;
    struct chassis_timer act;
    struct chassis_list appends;
    struct chassis_streams_barrier barrier;
    uint32_t first_value; /* records with lower values were appended before it started */
    uint32_t next_stream; /* the world's, when it last forgot all doomed streams */
    bool confirming;
    struct {
        uint32_t stream;
        uint64_t first, last;
    } before; /* what was known when the barrier was asked for */
    void (*closed)(void *data);
    void *closed_data;
};

struct calm { /* counts looks in a row, within one term */
    uint64_t term, n_looks;
    uint64_t last[BEHIND_LOOKS]; /* the leader's last index, a ring */
    unsigned keeping_up[SIM_NODES_MAX], lacking[SIM_NODES_MAX];
};

enum { SPOILED_MAX = 64 };
struct damage_plan {
    bool any;
    unsigned node;
    struct spoiled {
        uint32_t segment, offset, len;
    } places[SPOILED_MAX];
    size_t n;
    bool risky; /* one lay behind the checkpoint's entry when it was made */
};

struct world {
    struct sim_workload base;
    unsigned injected;
    struct machine *machines[SIM_NODES_MAX]; /* NULL while down */
    struct truth truth[STREAMS_MAX];
    uint32_t live[LIVE], next_stream, next_value;
    struct acknowledgement acknowledgements[ACKNOWLEDGEMENTS_MAX]; /* not checked yet */
    size_t n_acknowledgements;
    struct calm calm;
    unsigned healed_acks;
    struct damage_plan damage;
    bool failed;
};
extern struct world w;
extern struct totals {
    uint64_t acknowledged, unknown, refused, read, terms, missing, damaged, refusals;
} totals;

static inline uint64_t dice(uint64_t n)
{
    return chassis_prng_below(chassis_sim_prng(w.base.sim), n);
}
static inline struct chassis_journal *journal_of(const struct machine *m)
{
    return chassis_streams_journal(m->streams);
}

/* truth.c */
__attribute__((format(printf, 1, 2))) void wrong(const char *format, ...);
struct chassis_journal_record record_of(uint32_t value, uint64_t index, uint8_t out[PAYLOAD_MAX]);
/* The value of a record; wrong() if it is none that was made. */
uint32_t value_of(const struct chassis_journal_record *record);
struct fact *learn(unsigned node, uint32_t stream, uint64_t index, uint32_t value);

/* removals.c */
void removals_look(void);

/* writer.c */
extern const struct chassis_streams_events writer_events;
void writer_start(struct machine *m);
/* Ends the term, if there is one; then `closed`. */
void writer_close(struct machine *m, void (*closed)(void *data), void *data);
void writer_abandon(struct machine *m);
bool writer_finished(void);

/* damage.c */
uint64_t damage_scrub_ms(void);
void damage_tick(void);
bool damage_has_hit(const struct machine *m);
/* The machine refuses to start. True if it had a reason, which is gone now. */
bool damage_undo(const struct machine *m);

/* disks.c; the first two on the machine's loop, the others on no executor */
/* The machine has set its bounds. It lacks none of the records that it has held, and all are true. */
void disks_bounded(struct machine *m);
/* The leader has acknowledged these records: a majority must hold them. */
void disks_acknowledged(struct machine *leader, uint32_t stream, uint64_t from, uint64_t to);
/* The machine has lost none of the records that it held, and what it reads is true. */
void disks_look(struct machine *m);
void disks_wiped(struct sim_workload *base, unsigned node);
bool disks_settled(struct machine *m);
void disks_check(struct machine *m);

#endif
