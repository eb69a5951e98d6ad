/* An informer follows Blueprint: the records of one kind, or the processes.
 * It delivers a complete list and then every change, for ever.
 *
 *     begin ──▶ put … ──▶ end ──▶ put, deleted … ──the watch ended──▶ begin
 *
 * Invariants: an item not delivered between `begin` and `end` was deleted. An interrupted list gets
 * no `end`; the next list starts with `begin`. Changes come once each, in revision order. Nothing
 * is delivered while Blueprint is unreachable, so the owner keeps its last state.
 * Threads: `executor`, which must also be the client's.
 * Ownership: the caller's memory. What the options point to is borrowed until informer_stop.
 */
#ifndef CHASSIS_PLATFORM_INFORMER_H
#define CHASSIS_PLATFORM_INFORMER_H

#include "core/registry/service_discovery/v1/service_discovery.pb-c.h"
#include "rpc/client/session.h"

struct informer_meta {
    uint64_t revision, created_revision;
    int64_t time_ns; /* Unix */
    const char *actor;
};

/* Arguments live during the callback. A callback must not stop its informer. */
struct informer_ops {
    void (*begin)(void *data);
    void (*put)(void *data, const char *key, struct chassis_view value,
                const struct informer_meta *meta);
    void (*deleted)(void *data, const char *key, uint64_t revision); /* of a process: its pid */
    void (*end)(void *data, uint64_t revision);
    /* Takes the place of `put` for processes. One that has expired comes as disconnected. */
    void (*put_process)(void *data, const Core__Registry__ServiceDiscovery__V1__Process *process);
    /* Optional: sets the client for an attempt. False: it has called session_fail instead. */
    bool (*choose_node)(void *data, struct session *session);
    void (*lost)(void *data, const char *why); /* optional: an attempt has failed */
};

struct informer_options {
    struct chassis_client *client;
    struct chassis_executor *executor;
    struct chassis_logger *log;
    const char *kind;      /* of the records; NULL = follow processes */
    const char *prefix;    /* of the records' keys; NULL = all */
    const char *name;      /* of the processes; NULL = all */
    unsigned page_size;    /* 0 = 1,000 */
    unsigned silence_ms;   /* after which a watch of records leaves its node; 0 = 2,000 */
    unsigned pause_max_ms; /* between attempts; 0 = 5,000 */
    const struct informer_ops *ops;
    void *data;
};

/* The owner may read it. */
struct informer {
    struct informer_options options;
    struct session session;
    uint64_t revision; /* everything up to here has been delivered */
    bool synced;       /* a list has been complete at least once */
    /* Of processes. The least and the last difference between our clock and the time of a change,
     * since informer_take_lag_ms found no change. */
    struct {
        int64_t least_ms, last_ms;
        bool known, fresh;
    } delay;
    enum { INFORMER_NEEDS_LIST, INFORMER_LISTING, INFORMER_WATCHING } state;
};

void informer_start(struct informer *informer, const struct informer_options *options);
/* How far the changes of processes have fallen behind. To be called at intervals: it gives 0 after
 * an interval without a change. The two machines' clocks need not agree. */
uint64_t informer_take_lag_ms(struct informer *informer);
/* No callback follows. The memory may be freed at once. */
void informer_stop(struct informer *informer);

#endif
