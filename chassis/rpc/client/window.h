/* The window of a fan-out: how many of its calls one target has at a time. Each answer lets the next
 * call go. Silence widens the window, so that slow calls run together. A call that the target refuses
 * for overload comes back, narrows the window, and makes it pause.
 *
 * Threads: the fan-out's caller opens and closes it. All else runs on the queue.
 */
#ifndef CHASSIS_RPC_CLIENT_WINDOW_H
#define CHASSIS_RPC_CLIENT_WINDOW_H

#include "rpc/client/channel.h"

enum { RPC_WINDOW_MIN = 8 }; /* so few calls need no window, and are not the cause of an overload */

/* A window that gets no answer for so long widens. Tests lengthen it. */
extern uint64_t rpc_window_silence_ms;

struct rpc_window {
    /* Set before it is opened. */
    struct chassis_queue waiting;
    void (*send)(struct chassis_queue *calls);
    uint64_t urgent_ns; /* from then on no call waits, and none comes back */

    size_t size, n_sent;
    size_t n_served;          /* since the size has changed */
    uint64_t pause_ms;        /* the latest; 0 once a call is served */
    uint64_t paused_until_ns; /* while `paused` */
    bool paused, heard;
    struct chassis_timer timer;
};

/* Moves the first calls to `ret_first`. The caller sends those. */
void rpc_window_open(struct rpc_window *w, struct chassis_queue *ret_first);
/* A call of the window has ended for good. */
void rpc_window_note_end(struct rpc_window *w, bool served);
/* Queues a refused call again, for not before `delay_ms`. False if there is no time for that. */
bool rpc_window_take_back(struct rpc_window *w, struct chassis_task *call, uint64_t delay_ms);
/* A call that waits was cancelled. */
void rpc_window_end_pause(struct rpc_window *w);
/* After the end of the last call. */
void rpc_window_close(struct rpc_window *w);

#endif
