/* Compares the results of commands between nodes. A node that differs from a majority stops.
 *
 * Each node keeps a running sum over the results of its newest entries, so it can give the sum of
 * any range of them. While commands are applied, it asks the others for the range since its last
 * question:
 *
 *   FRAME_ABOUT: 0 | 16 | from u64 | to u64                        the entries after `from`
 *   FRAME_ABOUT: 0 | 17 | from u64 | to u64 | known u8 | sum u32   once `to` is applied
 *
 * The leader has no special weight, because its store may be the damaged one. Older builds ignore
 * the question. Nothing is stored.
 *
 * Threads: add and restart on the apply thread; the rest on the loop.
 */
#ifndef CHASSIS_CONSENSUS_RESULTS_H
#define CHASSIS_CONSENSUS_RESULTS_H

#include "consensus/node.h"

struct results *results_new(void);
void results_free(struct results *r);
/* The results up to `applied` are not known, as after a start or an install. */
void results_restart(struct results *r, uint64_t applied);
/* In log order; indexes may be skipped. */
void results_add(struct results *r, uint64_t index, int status, struct chassis_view result);
void results_tick(struct chassis_consensus *n, uint64_t now);
void results_receive_question(struct chassis_consensus *n, uint64_t peer, struct chassis_reader *r);
void results_receive_answer(struct chassis_consensus *n, uint64_t peer, struct chassis_reader *r);

#endif
