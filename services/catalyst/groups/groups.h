/* Consumer groups: the members of a group share the events of a stream.
 *
 * Invariants:
 *  - Each matching event is delivered until it is acknowledged or becomes a dead letter.
 *  - It becomes one when it is terminated, after deliveries_max deliveries, or when no member asks
 *    for it (choose.c). A member gets only events that match its own filter.
 *  - A dead letter is stored before its event counts as done.
 *  - At most in_flight_max deliveries are unanswered.
 *  - With ordered_by_key, the events of a key are delivered one at a time and in order.
 *    If members have leases, that also holds when their connections end (leases.h).
 *  - After a restart, exactly the events without a saved answer come again, within ack_wait.
 * Threads: the loop, callbacks too.
 * Ownership: options are copied. A member lives until cat_member_leave or its `ended`.
 */
#ifndef CAT_GROUPS_GROUPS_H
#define CAT_GROUPS_GROUPS_H

#include "catalyst/broker/broker.h"

enum {
    CAT_BACKOFF_MAX = 16,
    CAT_GROUPS_MAX = 1 << 20,
    CAT_IN_FLIGHT_MAX = 65536,
    CAT_DELIVERIES_MAX = 1000,
    CAT_MEMBERS_MAX = 4096, /* of one group */
    CAT_ENTRIES_EACH = 64,  /* entries that a group may have regardless of other groups */
    CAT_REASON_MAX = 255,
    CAT_LEASE_KEYS_MAX = 1024, /* in one report */
};

#define CAT_PUSH_CONFIG(FIELD, RECORD, LIST, LOCAL)                                                \
    FIELD(url, BYTES, 1, 0)                                                                        \
    FIELD(token_secret, BYTES, 1, 0)                                                               \
    FIELD(structured, BOOL, 1, 0)                                                                  \
    FIELD(timeout_ms, U32, 1, 0)                                                                   \
    FIELD(concurrency, U32, 1, 0)                                                                  \
    FIELD(per_minute, U32, 2, 0) /* requests at most; 0 = as many as the endpoint allows */
RECORD_DEFINE(cat_push_config, 0, "the endpoint of a group", CAT_PUSH_CONFIG);

#define CAT_BACKOFF(FIELD, RECORD, LIST, LOCAL) FIELD(ms, U32, 1, 0)
RECORD_DEFINE(cat_backoff, 0, "a back-off", CAT_BACKOFF);

#define CAT_GROUP_CONFIG(FIELD, RECORD, LIST, LOCAL)                                               \
    FIELD(stream, BYTES, 1, CAT_NAME_MAX)                                                          \
    FIELD(name, BYTES, 1, CAT_NAME_MAX)                                                            \
    FIELD(description, BYTES, 1, 0)                                                                \
    RECORD(start, cat_start, 1)                                                                    \
    FIELD(filter, BYTES, 1, 0) /* as rpc/ encoded it; empty = all events */                        \
    FIELD(ack_wait_ms, U32, 1, 0)                                                                  \
    FIELD(deliveries_max, U32, 1, CAT_DELIVERIES_MAX)                                              \
    FIELD(in_flight_max, U32, 1, CAT_IN_FLIGHT_MAX)                                                \
    LIST(backoff_ms, cat_backoff, 1, CAT_BACKOFF_MAX) /* an array of uint32_t */                   \
    FIELD(ordered_by_key, BOOL, 1, 0)                                                              \
    FIELD(dead_letter_stream, BYTES, 1, 0)                                                         \
    RECORD(push, cat_push_config, 1)
RECORD_DEFINE(cat_group_config, 0, "the configuration of a group", CAT_GROUP_CONFIG);

/* Numbered as PushState of the contract. */
enum cat_push_state {
    CAT_PUSH_NONE,       /* no push URL */
    CAT_PUSH_UNVERIFIED, /* the endpoint has not allowed it: nothing is posted */
    CAT_PUSH_VERIFIED,
    CAT_PUSH_EXEMPT, /* the endpoint needs no handshake */
    CAT_PUSH_PAUSED, /* the endpoint asked to wait */
    CAT_PUSH_GONE,   /* nothing is posted until the group is updated */
};
struct cat_push_info {
    enum cat_push_state state;
    uint32_t per_minute; /* requests at most; 0 = no limit */
    int64_t next_ns;     /* wall time of the next handshake or post; 0 = now, or never */
    char reason[CAT_REASON_MAX + 1];
};
struct cat_member_info {
    struct chassis_view name, address;
    int64_t joined_ns;
    uint32_t in_flight;
};
struct cat_lease_wait { /* as LeaseWait of the contract; all 0 = nothing waits */
    uint32_t missing_members, keys;
    int64_t until_ms;
};
struct cat_group_info { /* borrowed until the loop iteration ends */
    struct cat_group_config config;
    int64_t created_ns, oldest_ns, lost_ms;
    uint64_t ack_floor, next_sequence, lag, delivered, redelivered, dead_lettered, lost;
    uint32_t in_flight, waiting;
    struct cat_lease_wait lease_wait;
    const struct cat_member_info *members;
    uint32_t n_members;
    const struct cat_push_info *push; /* NULL = no push URL, or no state reported yet */
};

struct cat_groups;
struct cat_groups_options {
    struct cat_broker *broker;
    struct chassis_executor *loop;
    struct chassis_logger *log;
    /* Compiles a filter from its stored form. */
    int (*filter)(struct chassis_view encoded, struct cat_filter **ret_filter,
                  struct chassis_error *err);
    /* Called when a group with a push URL is created, changed or loaded. `config` NULL: it is gone.
     * The callback may be NULL. */
    void (*push)(void *data, struct chassis_view stream, struct chassis_view name,
                 const struct cat_group_config *config);
    void *push_data;
    uint32_t entries_max; /* events in flight or waiting, over all groups; 0 = 1,048,576 (about 128
                             bytes each). Beyond it a group keeps to CAT_ENTRIES_EACH. */
    /* May refuse a dead-letter stream whose name does not show the group's stream. May be NULL. */
    int (*check_dead_letters)(void *data, struct chassis_view stream, struct chassis_view dead,
                              struct chassis_error *err);
    void *check_data;
};
int cat_groups_open(const struct cat_groups_options *options, struct cat_groups **ret_groups,
                    struct chassis_error *err);
/* The same in slices: load until it returns 0. After an error the groups must be closed. */
struct cat_groups *cat_groups_new(const struct cat_groups_options *options);
int cat_groups_load(struct cat_groups *groups, struct chassis_error *err); /* 1 = call it again */
/* The close is near. Members that leave from now on are not to blame for what they have not answered. */
void cat_groups_stop(struct cat_groups *groups);
/* Ends members with CHASSIS_SHUTTING_DOWN, saves states, runs `closed`. Close the broker later. */
void cat_groups_close(struct cat_groups *groups, void (*closed)(void *data), void *data);
/* Free without writing or calling anything, as a crash would: for simulations. */
void cat_groups_abandon(struct cat_groups *groups);

void cat_group_create(struct cat_groups *groups, const struct cat_group_config *config,
                      cat_done_cb done, void *data);
void cat_group_update(struct cat_groups *groups, const struct cat_group_config *config,
                      cat_done_cb done, void *data);
void cat_group_delete(struct cat_groups *groups, struct chassis_view stream,
                      struct chassis_view name, cat_done_cb done, void *data);
void cat_group_seek(struct cat_groups *groups, struct chassis_view stream, struct chassis_view name,
                    struct cat_start start, cat_done_cb done, void *data);
int cat_group_get(struct cat_groups *groups, struct chassis_view stream, struct chassis_view name,
                  struct cat_group_info *ret_info, struct chassis_error *err);
/* The description of the streams that Catalyst makes for dead letters. */
#define CAT_DEAD_LETTERS_DESCRIPTION "dead letters"
/* In order of (stream, name), after the given ones; empty stream = all streams. */
void cat_group_list(struct cat_groups *groups, struct chassis_view stream,
                    struct chassis_view after_stream, struct chassis_view after_name,
                    int (*each)(void *data, const struct cat_group_info *info), void *data);

/* Sets the reported push state. `next_ms` is the time until the next request; 0 = none. Ignored if
 * the group does not exist. */
void cat_group_push_state(struct cat_groups *groups, struct chassis_view stream,
                          struct chassis_view name, const struct cat_push_info *info,
                          uint64_t next_ms);

/* The endpoint asked to wait `wait_ms`; 0 ends the pause. The pause survives restarts. */
void cat_group_pause(struct cat_groups *groups, struct chassis_view stream,
                     struct chassis_view name, uint64_t wait_ms);
/* The remaining time of that pause. */
uint64_t cat_group_paused_ms(struct cat_groups *groups, struct chassis_view stream,
                             struct chassis_view name);

struct cat_stream_groups { /* of a stream, for its description */
    uint32_t groups, members, readers;
};
struct cat_stream_groups cat_groups_of_stream(const struct cat_groups *groups,
                                              struct chassis_view stream);

/* ---- members ---- */

struct cat_member;
struct cat_member_ops {
    /* Delivers an event and uses one credit. `attempt` counts from 1. */
    void (*deliver)(void *data, const struct cat_log_event *stored, uint32_t attempt);
    /* Ends a run of deliveries: send the buffered events. */
    void (*flush)(void *data);
    /* The last callback: the group or its stream was deleted, the service stops, or another member
     * has joined with its lease. */
    void (*ended)(void *data, int status, const struct chassis_error *err);
    /* Events from … to - 1 were removed before the group got them. May be NULL. */
    void (*gap)(void *data, uint64_t from, uint64_t to);
};
struct cat_lease_report { /* as Lease of the contract */
    uint64_t id;          /* 0 = no lease */
    uint64_t connection;
    const uint64_t *key_hashes;
    size_t n_keys;
    bool release;
};
struct cat_member_options {
    struct chassis_view stream, group, name, address;
    /* The member gets only events that match `filter`. `expected` is what its client asks for with
     * all of its members. Both are encoded as a group's filter; empty = all events. */
    struct chassis_view filter, expected;
    bool (*asks_for)(void *data, const struct cat_event *event); /* a further filter; may be NULL */
    bool push;                     /* the push member; a group with a push URL refuses all others */
    struct cat_lease_report lease; /* ignored unless the group is ordered by key */
    const struct cat_member_ops *ops;
    void *data;
};
int cat_member_join(struct cat_groups *groups, const struct cat_member_options *options,
                    struct cat_member **ret_member, uint64_t *ret_next, struct chassis_error *err);
void cat_member_credit(struct cat_member *member, uint32_t more);
/* Take back what is left of the credit. */
void cat_member_withdraw(struct cat_member *member);
/* Replaces the keys of the member's lease, or releases it. Does nothing if it has none. */
int cat_member_report(struct cat_member *member, const struct cat_lease_report *report,
                      struct chassis_error *err);
/* The ack wait of a member with a lease, else 0. After a change the member gets a `flush`. */
uint32_t cat_member_lease_ms(const struct cat_member *member);
/* The member's events in flight are delivered to other members: at once, unless it has a lease. */
void cat_member_leave(struct cat_member *member);
/* The same for a member that may have crashed on one of them. A member then gets one at a time. */
void cat_member_lose(struct cat_member *member);

/* Numbered as Answer.Kind of the contract, which ends at CAT_IN_PROGRESS. */
enum cat_answer_kind {
    CAT_ACK = 0,
    CAT_NACK = 1,
    CAT_TERM = 2,
    CAT_IN_PROGRESS = 3,
    CAT_DEFER = 4, /* as NACK, but the delivery does not count */
};
struct cat_answer {
    uint64_t sequence;
    enum cat_answer_kind kind;
    uint32_t delay_ms;
    struct chassis_view reason;
    bool through;
};
/* 0, or CHASSIS_NOT_FOUND: not in flight at this member (too late, or never was). */
int cat_member_answer(struct cat_member *member, const struct cat_answer *answer);
/* `done` runs when the answers so far are durable, or saving fails. Not after the member left. */
void cat_member_save(struct cat_member *member, cat_done_cb done, void *data);

/* ---- events in flight at no member ---- */

struct cat_token { /* names one delivery */
    uint64_t era, sequence;
    uint32_t attempt;
};
/* Within `deliver`. */
struct cat_token cat_member_token(struct cat_member *member, uint64_t sequence, uint32_t attempt);
/* The group is still reading stored events, which the member may get. */
bool cat_member_is_being_served(const struct cat_member *member);
/* The member leaves, but its events stay in flight until they are answered by token or time out. */
void cat_member_hand_over(struct cat_member *member);

struct cat_token_answer {
    struct cat_token token;
    struct cat_answer answer; /* without `sequence` and `through` */
    bool stale;               /* result: the delivery is not in flight */
};
/* Unless it fails at once, `done` runs when the answers are durable, perhaps before the return. */
int cat_group_answer(struct cat_groups *groups, struct chassis_view stream,
                     struct chassis_view name, struct cat_token_answer *answers, size_t n,
                     cat_done_cb done, void *data, struct chassis_error *err);

/* ---- dead letters ---- */

/* The name of a group's dead-letter stream, into `buf`. */
void cat_dead_letter_stream(const struct cat_group_config *config, struct chassis_buf *buf);
/* Whether a stream has, or is to get, dead letters of a wanted one, also by way of others and from
 * groups that are gone. `is_wanted` gets no origin that a name shows, as "ORIGIN.….dead" does. */
bool cat_dead_letters_come_from(struct cat_groups *groups, struct chassis_view stream,
                                bool (*is_wanted)(const void *data, struct chassis_view origin),
                                const void *data);
struct cat_dead_letters {
    uint64_t
        events; /* of the group's dead-letter stream, without those replayed; a stream that groups
                        share is counted as a whole */
    int64_t first_time_ns, last_time_ns;
};
/* Zeros while there is no such stream. CHASSIS_NOT_FOUND: no such group. */
int cat_dead_letter_state(struct cat_groups *groups, struct chassis_view stream,
                          struct chassis_view group, struct cat_dead_letters *ret_state,
                          struct chassis_error *err);
/* Reads at most `limit` of the group's dead letters, from sequence `from` of the dead-letter
 * stream. Skips replayed ones. `done` runs once, with the sequence to continue at. */
void cat_dead_letter_peek(struct cat_groups *groups, struct chassis_view stream,
                          struct chassis_view group, uint64_t from, uint32_t limit,
                          void (*each)(void *data, const struct cat_log_event *stored),
                          cat_count_cb done, void *data);

/* Replays dead letters to the group, then removes them. `sequences` are of the dead-letter stream,
 * rising; NULL = all. An event still in its stream is delivered as if new, after those of its key
 * in flight. Any other is published again with deadreplay = the group's name; other groups skip it.
 * `done` runs when that is durable. After an error the uncounted dead letters stay. CHASSIS_BUSY
 * during another replay or purge of the group. */
void cat_dead_letter_replay(struct cat_groups *groups, struct chassis_view stream,
                            struct chassis_view group, const uint64_t *sequences, uint32_t n,
                            cat_count_cb done, void *data);
/* Remove the group's dead letters up to `through` (0 = all). */
void cat_dead_letter_purge(struct cat_groups *groups, struct chassis_view stream,
                           struct chassis_view group, uint64_t through, cat_count_cb done,
                           void *data);

#endif
