/* The node's public status, and leadership transfer. */
#ifndef CHASSIS_CONSENSUS_STATUS_H
#define CHASSIS_CONSENSUS_STATUS_H

#include "consensus/node.h"

void status_iterate(struct chassis_consensus *n);
/* After a change of the member table, a name or an address. */
void status_show_members(struct chassis_consensus *n);
void status_send_address(struct chassis_consensus *n, uint64_t peer);
void status_receive_address(struct chassis_consensus *n, uint64_t peer,
                            struct chassis_view address);
void transfer_iterate(struct chassis_consensus *n);
void transfer_fini(struct chassis_consensus *n);
void transfer_fail_all(struct chassis_consensus *n, int status, const char *text);
/* On the leader: appends an entry without a command, and returns its index. 0 if it cannot. */
uint64_t status_submit_barrier(struct chassis_consensus *n);

#endif
