/* Signals that a loop watches. */
#include "loop/internal.h"

void loop_mask_signals(const struct chassis_loop *loop, int how)
{
    sigset_t set;
    sigemptyset(&set);
    for (unsigned i = 0; i < SIGNALS_MAX; i++) {
        if (loop->signals[i].used) {
            sigaddset(&set, loop->signals[i].handle.signum);
        }
    }
    pthread_sigmask(how, &set, NULL);
}

struct signal_request {
    struct chassis_loop *loop;
    int signal;
    chassis_loop_signal_cb cb;
    void *data;
};

static void on_signal(uv_signal_t *handle, int signal)
{
    struct watched_signal *watched = handle->data;
    watched->cb(signal, watched->data);
}

static int watch_signal(void *data)
{
    struct signal_request *req = data;
    struct watched_signal *free_slot = NULL;
    for (unsigned i = 0; i < SIGNALS_MAX; i++) {
        struct watched_signal *watched = &req->loop->signals[i];
        if (watched->used && watched->handle.signum == req->signal) {
            watched->cb = req->cb;
            watched->data = req->data;
            return 0;
        }
        if (!watched->used && free_slot == NULL) {
            free_slot = watched;
        }
    }
    if (free_slot == NULL) {
        return CHASSIS_RESOURCE_EXHAUSTED;
    }
    int rc = uv_signal_init(&req->loop->uv, &free_slot->handle);
    if (rc != 0) {
        return rc;
    }
    free_slot->used = true;
    free_slot->handle.data = free_slot;
    free_slot->cb = req->cb;
    free_slot->data = req->data;
    rc = uv_signal_start(&free_slot->handle, on_signal, req->signal);
    if (rc == 0) {
        sigset_t set;
        sigemptyset(&set);
        sigaddset(&set, req->signal);
        pthread_sigmask(SIG_UNBLOCK, &set, NULL);
    }
    return rc;
}

int chassis_loop_on_signal(struct chassis_loop *loop, int signal, chassis_loop_signal_cb cb,
                           void *data, struct chassis_error *err)
{
    struct signal_request req = {.loop = loop, .signal = signal, .cb = cb, .data = data};
    int rc = chassis_loop_call(loop, watch_signal, &req);
    return rc == 0 ? 0 : chassis_error_code(err, rc, "watch signal %d", signal);
}
