/* A journal with its three threads in a temporary directory. A failure ends the program. */
#ifndef DRAFT_TESTS_BENCH_JOURNAL_RIG_H
#define DRAFT_TESTS_BENCH_JOURNAL_RIG_H

#include "bench/lib/bench.h"
#include "journal/journal.h"

extern struct bench_rig {
    char directory[4096];
    struct chassis_journal_options options;
    struct chassis_journal *journal;
    struct chassis_journal_scan *scan;
} rig;

void rig_init(const char *parent); /* makes the directory; NULL: in /var/tmp */
int rig_fini(void);                /* removes it; an exit code */
void rig_start(const char *name);  /* the threads, for a journal in this subdirectory */
void rig_stop(void);
/* Runs `step` on the owner, and waits until it or one of its callbacks calls rig_done. */
void rig_run(void (*step)(void));
void rig_done(void);

void rig_open(void);
void rig_scan_open(uint32_t stream);
/* Steps for rig_run. */
void rig_close(void);
void rig_scan_refresh(void);
void rig_scan_close(void);

#endif
