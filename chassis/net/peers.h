/* Who gets the connections of a cluster's peers, which share a port with calls (first_bytes.h).
 *
 * Threads: `take` runs on the listener's loop, and must not wait.
 * Ownership: it takes over a non-blocking socket of which nothing has been read or written.
 */
#ifndef CHASSIS_NET_PEERS_H
#define CHASSIS_NET_PEERS_H

struct net_peers {
    void (*take)(void *data, int fd); /* NULL = they are closed */
    void *data;
};

#endif
