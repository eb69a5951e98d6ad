/* What the files of this folder share; README.md lists them.
 *
 * Code that changes a group calls cat_group_touch.
 * At the end of the loop iteration, one task does the work of all touched groups.
 *
 * Threads: the loop. */
#ifndef CAT_GROUPS_INTERNAL_H
#define CAT_GROUPS_INTERNAL_H

#include "base/assert.h"
#include "base/fault.h"
#include "base/list.h"
#include "catalyst/broker/catalog.h"
#include "catalyst/groups/codec.h"
#include "catalyst/groups/groups.h"
#include "catalyst/groups/leases.h"

#define CAT_SUPERSEDED "the member has joined again on a later connection"

enum {
    CAT_FETCH_MAX = 256, /* events read again at a time, of one group */
    CAT_FETCH_BYTES = 4 << 20,
    CAT_RETRY_MS = 1000,      /* after a failure that is not the event's */
    CAT_SAVE_MS = 20,         /* delay from a change of a state to its save */
    CAT_SAVE_MAX_MS = 100,    /* that delay for large states */
    CAT_SAVE_GROUPS = 512,    /* in one commit */
    CAT_SAVE_BYTES = 1 << 20, /* per commit; its last state may exceed this */
    CAT_NACK_DELAY_MAX = 86400000,
    CAT_MEASURED_MAX = 1000, /* groups with metrics of their own */
    CAT_MEASURE_MS = 2000,   /* how often lag is measured */
};

struct cat_group;
struct cat_fetching;       /* work.c */
struct cat_dead_lettering; /* dead_lettering.c */
struct cat_saving;         /* save.c */

/* A pending asynchronous operation. It holds a reference to its group. */
struct cat_work {
    struct chassis_list link;
    struct cat_group *group;                /* NULL = of all groups */
    void (*abandon)(struct cat_work *work); /* frees the enclosing struct, after a crash */
};

struct cat_group_wait { /* a callback that waits for a group's creation or save */
    struct cat_group_wait *next;
    cat_done_cb done;
    void *data;
    uint64_t version; /* the state version that must be saved */
};

enum cat_group_state {
    CAT_GROUP_MAKING, /* its rows are not durable yet */
    CAT_GROUP_LIVE,
    CAT_GROUP_GONE, /* deleted; freed when no work is pending */
};

enum cat_measure {
    CAT_MEASURE_DELIVERED,
    CAT_MEASURE_REDELIVERED,
    CAT_MEASURE_ACKS,
    CAT_MEASURE_NACKS,
    CAT_MEASURE_DEAD,
    CAT_MEASURE_LOST,
    CAT_MEASURES,
};

struct cat_group {
    struct cat_groups *all;
    struct chassis_list link;       /* of all groups, those that are gone too */
    struct cat_group_config config; /* points into `row` and `backoff_ms` */
    uint32_t *backoff_ms;
    struct chassis_buf row;
    uint32_t number, stream_number;
    int64_t created_ns;
    enum cat_group_state state;
    uint32_t refs; /* held by pending work */
    struct cat_group_wait *makers;
    bool changing; /* an update, seek or removal is under way */
    bool walking;  /* a replay or purge of dead letters is under way */

    uint32_t counted; /* its share of all->entries */
    struct cat_state consumer;
    uint64_t generation; /* a seek raises it, which invalidates pending work */
    struct cat_ranges replayed;
    uint64_t delivered, redelivered, dead_lettered, lost;
    int64_t lost_ms; /* when `lost` last grew, since the epoch */

    struct chassis_list members; /* struct cat_member, link */
    uint32_t n_members;
    uint32_t at_due; /* its place in the heap of all groups, which is ordered by due_ns */
    uint64_t due_ns;
    struct chassis_heap able; /* members with credit */
    uint64_t credit, served;
    uint32_t n_selective;        /* members whose filter is not the group's */
    bool has_unclaimed;          /* entries may wait for a member that asks for them */
    bool stalled;                /* the first READY event is for members that have no credit */
    uint64_t unclaimed_until_ns; /* unclaimed events are dead letters from then on; 0 = not begun */
    struct chassis_list unflushed; /* struct cat_member, flush_link */
    struct cat_holder pulled;      /* events that members have handed over */
    struct cat_leases *leases;     /* NULL until the first */
    uint64_t token_base;           /* random; 0 until the first token */

    struct cat_filter *filter;
    struct cat_reader *reader;
    bool reader_waits; /* the reader's last event was refused, or it has not started */
    bool reader_holds; /* that event must wait for its time or key */
    bool fetch_fails, dead_lettering_fails; /* failing at present; logged once */
    bool touched, dirty;
    struct cat_fetching *fetching;
    struct cat_dead_lettering *dead_lettering;

    struct chassis_list touched_link, dirty_link;
    uint64_t version, saved_version; /* of the state */
    struct cat_group_wait *savers;   /* in order of versions */

    bool passed;     /* it has skipped events since it was last saved */
    bool has_series; /* metrics of its own, which show `counts` */
    uint64_t counts[CAT_MEASURES];
    struct cat_push_info *push; /* NULL = no push state was reported */
};

struct cat_interest { /* the events that a member asks for; NULL filters match all */
    struct cat_filter *filter, *expected;
    struct chassis_buf encoded; /* `filter` */
    bool (*asks_for)(void *data, const struct cat_event *event);
};

struct cat_member {
    struct cat_group *group; /* NULL once it left */
    struct cat_holder holder;
    struct cat_interest interest;
    struct cat_lease *lease; /* NULL = none */
    struct chassis_list link, flush_link;
    const struct cat_member_ops *ops;
    void *data;
    uint32_t credit, at_able;
    uint32_t usable; /* its share of the group's credit: none with a suspect or an unsaved lease */
    uint32_t load;   /* events in flight; the sort key in `able` */
    uint64_t served; /* when it got its last event */
    int64_t joined_ns;
    char *name, *address;
};

struct cat_groups {
    struct cat_groups_options options;
    struct cat_catalog *catalog;
    struct cat_rows unopened;  /* while they load */
    struct cat_group **sorted; /* by stream, name */
    size_t n, cap;
    struct chassis_list groups, works;
    uint32_t last_number;
    uint64_t entries; /* of all states, as counted */
    struct chassis_heap due;
    struct chassis_timer due_timer;
    uint64_t due_armed_ns; /* 0 = not armed */
    uint64_t grace_ns;     /* after a stall, nothing expires before this time */
    int64_t set_ns;        /* the wall clock offset that the states are based on */
    struct chassis_task iteration;
    struct chassis_list touched;
    bool in_iteration;
    struct chassis_list left; /* members to be freed, by link */

    struct chassis_list dirty;
    struct chassis_timer save_timer;
    struct cat_saving *saving;
    bool save_armed, save_failed, save_urgent;

    struct chassis_timer measure_timer;
    size_t n_measured;                    /* groups with metrics of their own */
    uint64_t others_counts[CAT_MEASURES]; /* of the groups without them */
    bool measuring, others_exist;

    struct cat_origin **origins; /* by dead-letter stream, then origin */
    size_t n_origins, origins_cap;
    uint64_t searches;

    struct cat_filter_scratch scratch; /* for the filters of members */
    struct chassis_buf infos;          /* members of the group that was described last */

    uint32_t under_way; /* pending work; 0 = may close */
    bool stopping;      /* see cat_groups_stop */
    bool closing;
    void (*closed)(void *data);
    void *closed_data;
};

static inline uint64_t cat_groups_now(const struct cat_groups *all)
{
    return chassis_now_ns(all->options.loop);
}
static inline int64_t cat_groups_wall_ms(const struct cat_groups *all)
{
    return cat_clock_wall(cat_broker_clock(all->options.broker)) / (int64_t)CHASSIS_NS_PER_MS;
}

/* True while a former member may be handling any key. */
static inline bool cat_group_awaits_members(const struct cat_group *g)
{
    return g->leases != NULL && g->leases->n_unknown != 0 && g->consumer.rules.ordered;
}

/* ---- controller.c ---- */

struct cat_group *cat_groups_find(const struct cat_groups *all, struct chassis_view stream,
                                  struct chassis_view name);
/* Like cat_groups_find, but only a LIVE group. Otherwise sets the error. */
struct cat_group *cat_groups_live(const struct cat_groups *all, struct chassis_view stream,
                                  struct chassis_view name, struct chassis_error *err);
/* The index in `sorted` after the given names, and not before `stream`. */
size_t cat_groups_after(const struct cat_groups *all, struct chassis_view stream,
                        struct chassis_view after_stream, struct chassis_view after_name);
extern const struct chassis_heap_kind cat_groups_by_due;
void cat_groups_closed(struct cat_groups *all);
void cat_work_begin(struct cat_work *work, struct cat_groups *all, struct cat_group *group,
                    void (*abandon)(struct cat_work *work));
/* Call before freeing the enclosing struct. May free the group. */
void cat_work_end(struct cat_work *work, struct cat_groups *all);
/* A reference keeps the group from being freed. */
void cat_group_ref(struct cat_group *group);
void cat_group_unref(struct cat_group *group);
void cat_groups_ref(struct cat_groups *all);
void cat_groups_unref(struct cat_groups *all);
/* Creates a group from its row, and takes ownership of the row. */
struct cat_group *cat_group_new(struct cat_groups *all, struct chassis_buf *row,
                                uint32_t stream_number, enum cat_group_state state);
/* Replaces its row and configuration, and takes ownership of the row. */
void cat_group_set_row(struct cat_group *group, struct chassis_buf *row);
void cat_groups_insert(struct cat_groups *all, struct cat_group *group);
/* Marks the group as deleted: lookups no longer find it. */
void cat_group_gone(struct cat_group *group, int status, const struct chassis_error *err);
void cat_group_notify_push(struct cat_group *group, bool there);
struct cat_state_rules cat_group_rules(const struct cat_group_config *config);

/* ---- change.c ---- */

/* Removes the rows of a deleted group. If the catalog refuses, the next start removes them. */
void cat_group_remove_rows(struct cat_group *group);
void cat_groups_stream_deleted(void *data, uint32_t number, struct chassis_view name);

/* ---- config.c ---- */

/* Refusals name the field; defaults are filled in. */
int cat_group_validate(const struct cat_groups *all, struct cat_group_config *config,
                       struct chassis_error *err);

/* ---- work.c ---- */

void cat_group_touch(struct cat_group *group);
/* Keeps a reader open exactly while the group has members. */
int cat_group_attend(struct cat_group *group, struct chassis_error *err);
void cat_group_detach(struct cat_group *group);
/* The key by which the group orders an event; 0 = none. */
uint32_t cat_group_event_key(const struct cat_group *group, const struct cat_event *event);
void cat_groups_iteration(struct chassis_task *task);
void cat_groups_due(struct chassis_timer *timer);
/* Adjusts the waits for absolute times after the wall clock was set. */
void cat_groups_follow_wall_clock(struct cat_groups *all);
void cat_groups_centre_time_changed(void *groups);

/* ---- choose.c ---- */

int cat_interest_init(struct cat_interest *interest, const struct cat_groups *all,
                      const struct cat_member_options *options, struct chassis_error *err);
void cat_interest_fini(struct cat_interest *interest);
/* Call when the list of members has changed, and when the group's filter has. */
void cat_interest_joined(struct cat_group *group, const struct cat_member *member);
void cat_interest_left(struct cat_group *group, const struct cat_member *member);
void cat_interests_recount(struct cat_group *group);

enum cat_choice {
    CAT_CHOSEN,    /* *ret_member asks for the event and has credit */
    CAT_NO_CREDIT, /* those that ask for it have none */
    CAT_UNCLAIMED, /* no member asks for it, but one may come */
    CAT_UNWANTED,  /* nor is one expected */
};
/* `event` is NULL if the stored one has not been parsed. */
enum cat_choice cat_group_choose(struct cat_group *group, const struct cat_log_event *stored,
                                 const struct cat_event *event, struct cat_member **ret_member);
/* An unclaimed entry that is READY or FETCHING waits, or becomes a dead letter. */
void cat_group_set_aside(struct cat_group *group, struct cat_entry *entry);

/* ---- member.c ---- */

bool cat_member_is_preferred(const struct cat_member *member, const struct cat_member *other);
/* The member has credit. */
void cat_group_deliver(struct cat_member *member, struct cat_entry *entry,
                       const struct cat_log_event *stored);
void cat_group_flush(struct cat_group *group);
/* Returns how many events of the holder the answer applied to. */
uint32_t cat_group_take_answer(struct cat_group *g, struct cat_holder *holder,
                               const struct cat_answer *a);
/* Notifies every member. No member may leave meanwhile. */
void cat_group_notify_gap(struct cat_group *group, uint64_t from, uint64_t to);
/* Call when the members' events in flight changed other than by their answers. */
void cat_group_reload(struct cat_group *group);
/* Calls `ended` of every member. */
void cat_group_end_members(struct cat_group *group, int status, const struct chassis_error *err);
void cat_groups_free_left(struct cat_groups *all);

/* ---- save.c ---- */

/* The state has changed. */
void cat_group_dirty(struct cat_group *group);
/* Saves a position that has moved only over events that the group does not want. That is done at
 * each measurement, or one event would cost a write for every group that skips it. */
void cat_group_save_passed(struct cat_group *group);
/* `done` runs when the current state is durable. */
void cat_group_save(struct cat_group *group, cat_done_cb done, void *data);
void cat_groups_save_due(struct chassis_timer *timer);
void cat_groups_save_now(struct cat_groups *all);
/* The same, or right after the commit that is pending. */
void cat_groups_save_urgently(struct cat_groups *all);
/* The group is gone: it is not saved any more. */
void cat_group_save_forget(struct cat_group *group);

/* ---- dead_lettering.c ---- */

/* Starts dead-lettering the DEAD entries, unless that is under way. */
void cat_group_store_dead(struct cat_group *group);
/* Another group with the same default dead-letter stream: "a" and "b.c" beside "a.b" and "c".
 * NULL if there is none, or one of the two has chosen its stream. */
const struct cat_group *cat_group_namesake(const struct cat_groups *all,
                                           const struct cat_group_config *config);

/* ---- origins.c ---- */

/* Before a configuration is committed: checks its dead-letter stream, and keeps the origin in memory. */
int cat_origin_admit(struct cat_groups *all, const struct cat_group_config *config,
                     struct chassis_error *err);
/* Remembers that the group's dead-letter stream has events of the group's stream. */
void cat_origin_note(struct cat_group *group);
void cat_origins_load(struct cat_groups *all);
/* Forgets what no longer matters about one stream that was deleted, or about all missing ones. */
void cat_origins_forget(struct cat_groups *all, struct chassis_view dead);
void cat_origins_sweep(struct cat_groups *all);
void cat_origins_free(struct cat_groups *all);

/* ---- measure.c ---- */

void cat_group_measure(struct cat_group *group, enum cat_measure measure, uint64_t n);
void cat_group_measured(struct cat_group *group); /* a new group */
void cat_group_unmeasured(struct cat_group *group);
/* Stops measuring and removes all series, so that a node that no longer leads shows no old lag. */
void cat_groups_end_series(struct cat_groups *all);
void cat_groups_measure(struct chassis_timer *timer);
uint64_t cat_group_lag_in(const struct cat_group *group, const struct cat_stream_info *stream);

#endif
