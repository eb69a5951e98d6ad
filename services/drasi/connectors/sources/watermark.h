/* Finds the watermarks that timers wait for, and measures the source's clock.
 *
 * At the time T it asks for the end of the source's log. When the feed has stored all changes up to
 * there, the watermark is T. One question is open at a time.
 *
 * Threads: the connector's. With an executor, the feed and `is_read` are used there.
 */
#ifndef DRS_SOURCES_WATERMARK_H
#define DRS_SOURCES_WATERMARK_H

#include "drasi/connectors/sources/feed.h"

struct drs_log_ops {
    /* Notes where the log ends now. Returns 1 if it has, and 0 if that cannot be known yet. */
    int (*ask_end)(void *data, struct chassis_error *err);
    /* Returns 1 if all change sets before that end were added to the feed, and have ended. */
    int (*is_read)(void *data, struct chassis_error *err);
    /* Optional. Reads the clock that gives changes their times; it leaves 0 if it cannot. */
    int (*ask_time)(void *data, int64_t *ret_ms, struct chassis_error *err);
};

/* Fill the first part, zero the rest. */
struct drs_watermark {
    struct drs_feed *feed;
    const struct drs_log_ops *ops;
    void *data;
    bool checks_times; /* once it has had timers, it asks every 2 s also without a request */
    /* Optional, with `checks_times`. drs_watermark_wait runs it on the executor at least every 2 s. */
    void (*tick)(void *data);

    struct chassis_executor *executor;
    int64_t asking_ms;    /* T, for `ask_end` */
    int64_t asked_ms;     /* T, or 0 if no question is open */
    unsigned requests;    /* of the connector, as far as they are handled */
    uint64_t measured_ms; /* monotonic */
    bool requested;       /* a timer waits for the open question */
    int64_t read_ms;      /* T of the last question that was answered, or 0 */
    bool warned;
};

/* The time of the cluster. */
int64_t drs_watermark_now_ms(const struct drs_connector *c);
/* Call it before the first change of the log, after changes, and after each wake-up. */
int drs_watermark_poll(struct drs_watermark *w, struct chassis_error *err);
/* For a source whose clock cannot be read. Warns if a change is older than a time at which the log
 * did not have it yet. It runs where the feed is used. */
void drs_watermark_check_time(struct drs_watermark *w, const struct drs_feed_change *change);
/* As drs_remote_wait, but it polls meanwhile. The feed belongs to the remote's executor. */
int drs_watermark_wait(struct drs_watermark *w, struct drs_remote *remote,
                       struct chassis_error *err);

#endif
