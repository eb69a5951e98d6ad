/* Writes a new journal from the beginning, without executors. For a restore.
 *
 * Invariants: the high-water mark is written last, so an unfinished journal cannot be opened.
 * Threads: one. Blocking. Ownership: `directory` is borrowed, payloads are copied.
 */
#ifndef CHASSIS_JOURNAL_BUILD_H
#define CHASSIS_JOURNAL_BUILD_H

#include "journal/journal.h"

struct chassis_journal_build;

/* Of the options count: disk, directory and segment_bytes. CHASSIS_ALREADY_EXISTS if the directory
 * holds a journal or a part of one. */
int chassis_journal_build_begin(const struct chassis_journal_options *options,
                                struct chassis_journal_build **ret_build,
                                struct chassis_error *err);
/* The record follows the last one of its stream. */
int chassis_journal_build_add(struct chassis_journal_build *build, uint32_t stream,
                              const struct chassis_journal_record *record,
                              struct chassis_error *err);
/* Drops the stream's records so far. It goes on after `last`. */
int chassis_journal_build_reset(struct chassis_journal_build *build, uint32_t stream, uint64_t last,
                                struct chassis_error *err);
/* Both free `build`. An abort, or a commit that fails, removes what was written. */
int chassis_journal_build_commit(struct chassis_journal_build *build, struct chassis_error *err);
void chassis_journal_build_abort(struct chassis_journal_build *build);

#endif
