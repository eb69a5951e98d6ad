/* Sockets that the loop watches. Reports are level-triggered, and deferred tasks run after them.
 *
 * From the first socket on, the loop's thread also runs caller-runs tasks (os/os.h).
 *
 * Invariants: `ready` may be called although the socket is not ready. An error or a hang-up is
 * reported as all the events that are watched.
 * Threads: the loop. Ownership: the caller's. Stop watching before the descriptor is closed. After
 * that the struct may be freed at once, also inside `ready`.
 */
#ifndef CHASSIS_LOOP_SOCKET_H
#define CHASSIS_LOOP_SOCKET_H

#include "loop/loop.h"

enum {
    CHASSIS_SOCKET_READ = 1,
    CHASSIS_SOCKET_WRITE = 2,
    CHASSIS_SOCKET_ENDED = 4,    /* the other side has closed its sending direction */
    CHASSIS_SOCKET_FAILED = 8,   /* an error, or both directions are closed */
    CHASSIS_SOCKET_CHANGES = 16, /* no event: report only changes (edge-triggered) */
};

struct chassis_socket {
    int fd;
    void (*ready)(struct chassis_socket *socket, unsigned events);
    unsigned watched; /* 0 at first; set by the loop */
    bool
        is_drained; /* the owner may set it: its latest read has left nothing. It saves a system call. */
};

/* Sets the events to report; 0 stops watching. Only beginning to watch can fail, with -errno. */
int chassis_socket_watch(struct chassis_loop *loop, struct chassis_socket *socket, unsigned events);
/* The events that hold for a descriptor now. Any thread. */
unsigned chassis_socket_poll(int fd);

#endif
