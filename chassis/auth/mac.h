/* HMAC-SHA-256 under a key that signs many messages. It gives what chassis_auth_mac does, for a
 * fraction of the work.
 *
 * Threads: any. Messages under one key take turns.
 */
#ifndef CHASSIS_AUTH_MAC_H
#define CHASSIS_AUTH_MAC_H

#include "auth/auth.h"

struct chassis_mac_key;

/* The key keeps no reference to `secret`. */
struct chassis_mac_key *chassis_mac_key_new(struct chassis_view secret);
/* Wipes it. NULL is accepted. */
void chassis_mac_key_free(struct chassis_mac_key *key);
void chassis_mac_key_sign(struct chassis_mac_key *key, struct chassis_view message,
                          uint8_t ret_mac[CHASSIS_AUTH_MAC_LEN]);

#endif
