/* Whether a silent member is busy or gone. Its kernel is asked, which accepts connections however
 * busy the process is. A follower looks after its leader, and a leader after all others.
 *
 *                        ┌── refused ─────────────────────────▶ DEAD ── probed now and then ──┐
 *   PRESENT ── probes ───┼── no answer ───────────────────────▶ UNREACHABLE ◀─────────────────┤
 *      ▲    when silent  └── they connect, but it stays silent ▶ HUNG ◀───────────────────────┘
 *      └──────────────────── a message of it, from any state
 *
 * Threads: the loop.
 */
#ifndef CHASSIS_CONSENSUS_PRESENCE_H
#define CHASSIS_CONSENSUS_PRESENCE_H

#include "consensus/node.h"

void presence_tick(struct chassis_consensus *n, uint64_t now);
/* Call it for every message. */
void presence_heard(struct chassis_consensus *n, uint64_t peer, const struct frame_message *m);
/* ABOUT_LEAVING, which has no further bytes. */
void presence_receive_leaving(struct chassis_consensus *n, uint64_t peer, struct chassis_reader *r);
/* The stream to the peer is up, or has closed. `p->boot` is still the old one. */
void presence_connected(struct chassis_consensus *n, struct peer *p, uint64_t boot);
void presence_disconnected(struct chassis_consensus *n, struct peer *p);
/* The event `probed` of the transport. */
void presence_probed(void *node, uint64_t peer, enum chassis_probe_result result);
/* Tells the observers if something has changed. After status_iterate. */
void presence_iterate(struct chassis_consensus *n);

#endif
