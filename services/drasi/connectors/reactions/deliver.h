/* The delivery of a reaction's events, for every kind: order, resets, gaps and pages.
 *
 * Invariants: the rows of a reset come from one transaction, so no later event repeats one of them.
 * Every leader cuts a reset or a large event into the same pages.
 * Threads: the connector's.
 */
#ifndef DRS_REACTIONS_DELIVER_H
#define DRS_REACTIONS_DELIVER_H

#include "drasi/connectors/connector.h"

/* How far a reaction is with one query. */
struct drs_cursor {
    const char *query;
    char source[64];   /* "/drasi/CLUSTER/NUMBER": what the sequences belong to */
    bool known;        /* else `onGap` decides */
    uint64_t sequence; /* delivered up to here */
    /* Delivered pages of the next event; unless `known`, of the reset at `sequence`. */
    uint32_t pages;
    uint64_t at_target; /* the sink's own */
    uint64_t signature; /* the sink's own too, but saved; it outlasts a reset and a restore */
    struct drs_header header;
    bool unsaved;

    /* Private. */
    uint64_t number, newest;
    bool found;
};

/* An event, or one page of it. */
struct drs_outgoing {
    struct drs_event event;
    struct chassis_view json;
    uint32_t page; /* from 1; 0 = the whole event */
    bool reset;
    bool more; /* further pages follow */
};

/* All but `send` may be NULL. */
struct drs_sink {
    int (*open)(void *data, struct chassis_error *err);
    /* Moves the cursor to what the target says it has. */
    int (*find)(void *data, struct drs_cursor *cursor, struct chassis_error *err);
    int (*send)(void *data, struct drs_cursor *cursor, const struct drs_outgoing *items, size_t n,
                struct chassis_error *err);
    int (*check)(void *data, struct chassis_error *err); /* called every second */
};

/* Delivers until something fails. */
int drs_deliver(struct drs_connector *c, const struct drs_sink *sink, void *data,
                struct chassis_error *err);

#endif
