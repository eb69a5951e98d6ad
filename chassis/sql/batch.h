/* A batch of the outbox, and which of its events may be sent together. Pure.
 *
 * Kafka may refuse an event and take the next one of its key. So a batch is sent in waves, and each wave
 * waits for its answers. A trial has the first unsent event of each key. Once Kafka has taken an event,
 * those of its type that are no larger need no trial. So a busy key costs few waves.
 * Such a wave fits into one request, so that Kafka takes or refuses a key's events together.
 * Threads: one owner. The broker's thread writes the status of an event while its wave is unanswered.
 */
#ifndef CHASSIS_SQL_BATCH_H
#define CHASSIS_SQL_BATCH_H

#include "sql/holds.h"

enum { SQL_BATCH_EVENTS = 256 };
enum { SQL_RETRY_MIN_MS = 1000, SQL_RETRY_MAX_MS = 60000 }; /* for an event that was refused */

struct sql_outgoing {
    struct sql_relay *relay;
    int64_t n, stored_ms, retry_ms;
    const struct chassis_event *event; /* until the last wave is answered */
    size_t size;
    uint64_t key;      /* 0 = its order does not matter */
    const char *topic; /* of Kafka, until it is found closed; may be NULL */
    bool is_left_out;  /* its topic is closed, so it needs no hold */
    enum { SQL_UNSENT, SQL_SENT, SQL_KEPT /* the broker does not get it */ } state;
    int status; /* CHASSIS_BUSY: it waits behind another event */
};

struct sql_batch {
    struct sql_outgoing items[SQL_BATCH_EVENTS];
    size_t n;
};

/* Keeps back the events behind a refused one of their key. Then lists the next wave, and returns its
 * size; 0 = no event is unsent. All earlier waves are answered. */
size_t sql_batch_choose_wave(struct sql_batch *b, struct sql_outgoing *wave[SQL_BATCH_EVENTS]);
void sql_batch_drop_unsent(struct sql_batch *b);
/* Leaves the events that the broker has taken. */
void sql_batch_drop_kept(struct sql_batch *b);
/* Whether such a refusal may be the fault of another event of the same request. */
static inline bool sql_batch_is_suspicious(int status)
{
    return status == CHASSIS_INVALID_ARGUMENT || status == CHASSIS_TOO_LARGE;
}
/* Kafka refuses all records of a request for one bad one. If several were refused so, it returns the
 * number of the last, else 0. */
int64_t sql_batch_find_last_suspect(const struct sql_batch *b);
/* Holds the keys of refused events, unless those are suspects. Kafka may refuse an event that needed no
 * trial, and take a later one. That one stays too, so that it is sent again after it. Returns the first
 * such event, or NULL. Events that are left out hold no key beyond the batch. */
const struct sql_outgoing *sql_batch_hold_refused(struct sql_batch *b, struct sql_holds *holds,
                                                  int64_t now_ms);
/* Writes the statements that postpone the events which stay, each by its age. */
void sql_batch_write_postponements(const struct sql_batch *b, int64_t now_ms,
                                   struct chassis_buf *script);
/* Writes the condition for the numbers that the broker has taken. The batch is not empty. */
void sql_batch_write_numbers(const struct sql_batch *b, struct chassis_buf *rows);
/* Adds that the time of storing must match too. A standby that lacks the last events gives their numbers
 * to new ones once it is promoted, and the deletion may reach that server. */
void sql_batch_write_times(const struct sql_batch *b, struct chassis_buf *rows);

#endif
