/* A way to a server on this machine that can break without a word: what was connected hears nothing any
 * more and is not closed, as behind a cut cable or a firewall that forgot the connection.
 *
 * Threads: one of its own.
 */
#ifndef DRAFT_TESTS_INTEGRATION_RPC_TUNNEL_H
#define DRAFT_TESTS_INTEGRATION_RPC_TUNNEL_H

#include <pthread.h>
#include <stdatomic.h>

struct tunnel {
    unsigned port; /* on 127.0.0.1 */
    atomic_uint connections;
    atomic_uint sent; /* times that a client sent something */
    unsigned to;
    int listener;
    atomic_uint broken; /* so many connections, the first ones */
    atomic_bool held;   /* new connections hear nothing until this is false again */
    atomic_bool stop;
    pthread_t thread;
};
void tunnel_start(struct tunnel *t, unsigned to_port);
/* Of all connections there are; new ones work. */
void tunnel_break(struct tunnel *t);
void tunnel_stop(struct tunnel *t);

#endif
