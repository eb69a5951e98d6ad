/* A follower passes calls on to the leader as bytes, with deadline, flow control and cancellation.
 *
 * Invariants:
 *  - A call is tried again only if no leader has run any of it, or if it only reads.
 *  - When another node leads, the calls at the old leader end with UNAVAILABLE.
 *  - A relay holds at most one message of each direction, beside the queues of its two calls.
 * Threads: the loop. Ownership: a relay keeps its call until the leader's side has closed.
 */
#ifndef CAT_RPC_RELAY_H
#define CAT_RPC_RELAY_H

#include <chassis/chassis.h>

enum { CAT_LEADER_WAIT_MS = 2000 };
#define CAT_NO_LEADER                                                                              \
    "Catalyst has no leader: an election is under way, or most of its nodes cannot be reached"

struct cat_relays;

struct cat_relays *cat_relays_new(struct chassis *c);
void cat_relays_stop(struct cat_relays *all); /* after the last call */
void cat_relays_free(struct cat_relays *all); /* after the server; NULL is fine */
/* For a call that waits for an interceptor. False if no other node is known to lead. */
bool cat_relays_divert(struct cat_relays *all, struct chassis_call *call);
/* On the leader, any thread: a relayed call will run, so its client's messages may be sent. */
void cat_relay_taken(struct chassis_call *call);

#endif
