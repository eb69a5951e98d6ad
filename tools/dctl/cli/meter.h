/* The rate line: the count and rate of events, on one terminal line that is redrawn.
 *
 * Shown when standard error is a terminal. Print rows to standard output between dctl_meter_begin
 * and dctl_meter_end, which erase the line first.
 * Threads: any; a mutex keeps rows and the line apart. */
#ifndef DCTL_METER_H
#define DCTL_METER_H

#include <pthread.h>

#include "dctl.h"

struct dctl_meter {
    struct dctl *d;
    const char *verb; /* "received" */
    bool terminal;
    pthread_mutex_t mutex; /* guards what follows */
    uint64_t events, bytes;
    uint64_t started_ns, window_ns, window_events, window_bytes;
    double rate, bytes_rate;
    bool shown;
};

void dctl_meter_init(struct dctl_meter *m, struct dctl *d, const char *verb);
void dctl_meter_begin(struct dctl_meter *m);
void dctl_meter_end(struct dctl_meter *m, uint64_t events, uint64_t bytes);
/* Redraws the line, at most five times a second. */
void dctl_meter_show(struct dctl_meter *m);
/* Erases the line. On a terminal, prints a summary if there were several events. */
void dctl_meter_fini(struct dctl_meter *m);

#endif
