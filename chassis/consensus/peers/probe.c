#include "consensus/peers/probe.h"

#include <errno.h>
#include <stdlib.h>

#include "base/assert.h"

struct probe {
    struct chassis_task task; /* for a failure that is known at once */
    int status;
    uint64_t peer;
    probe_done done;
    void *data;
};

static enum chassis_probe_result probe_result(int status)
{
    switch (status) {
    case -ECONNREFUSED:
        return CHASSIS_PROBE_REFUSED;
    case CHASSIS_DEADLINE_EXCEEDED:
    case -ETIMEDOUT:
    case -EHOSTUNREACH:
    case -EHOSTDOWN:
    case -ENETUNREACH:
    case -ENETDOWN:
        return CHASSIS_PROBE_NO_ANSWER;
    default:
        return CHASSIS_PROBE_ACCEPTED;
    }
}

static void on_probed(int status, void *data)
{
    struct probe *probe = data;
    probe->done(probe->data, probe->peer, probe_result(status));
    free(probe);
}

static void on_failed(struct chassis_task *task)
{
    struct probe *probe = chassis_container_of(task, struct probe, task);
    on_probed(probe->status, probe);
}

void probe_start(struct chassis_loop *loop, uint64_t peer, const char *address, unsigned timeout_ms,
                 probe_done done, void *data)
{
    struct probe *probe = chassis_base_alloc(sizeof *probe);
    *probe = (struct probe){.task.run = on_failed, .peer = peer, .done = done, .data = data};
    probe->status = chassis_loop_probe_tcp(loop, address, timeout_ms, on_probed, probe, NULL);
    if (probe->status != 0) {
        chassis_post(chassis_loop_executor(loop), &probe->task);
    }
}
