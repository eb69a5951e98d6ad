#include "refusals.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/host_port.h"
#include "consensus/peers/probe.h"

enum { PORTS_MAX = 32, ROUNDS = 8, PAUSE_MS = 100, PROBE_MS = 200 };

struct inquiry {
    struct bp_refusals_options o;
    struct chassis_timer timer;
    char host[HOST_PORT_SIZE];
    char addresses[PORTS_MAX][HOST_PORT_SIZE];
    unsigned n, pending, rounds;
    bool accepted; /* in this round */
};

static int note_process(const struct bp_sd_process *process, void *data)
{
    struct inquiry *q = data;
    const struct bp_sd_details *d = &process->details;
    struct chassis_view address = d->address.len != 0 ? d->address : d->http_address;
    struct host_port at;
    if (process->left_ns == 0 && host_port_split(address, &at) && strcmp(at.host, q->host) == 0) {
        snprintf(q->addresses[q->n++], sizeof q->addresses[0], "%.*s", CHASSIS_VIEW_ARG(address));
    }
    return q->n == PORTS_MAX;
}

static int read_addresses(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int r = bp_sd_each(txn, chassis_view_str(""), &arena, note_process, data, err);
    chassis_arena_fini(&arena);
    return r;
}

static void on_probed(void *data, uint64_t index, enum chassis_probe_result result)
{
    struct inquiry *q = data;
    q->accepted = q->accepted || result == CHASSIS_PROBE_ACCEPTED;
    if (--q->pending != 0) {
        return;
    }
    if (q->accepted && ++q->rounds < ROUNDS && !*q->o.stop) {
        chassis_post_after(chassis_loop_executor(q->o.loop), &q->timer,
                           PAUSE_MS * CHASSIS_NS_PER_MS);
        return;
    }
    q->o.done(q->o.data, q->o.member, q->host, !q->accepted);
    free(q);
}

static void probe_all(struct chassis_timer *timer)
{
    struct inquiry *q = chassis_container_of(timer, struct inquiry, timer);
    q->accepted = false;
    q->pending = q->n;
    for (unsigned i = 0; i < q->n; i++) {
        probe_start(q->o.loop, i, q->addresses[i], PROBE_MS, on_probed, q);
    }
}

bool bp_refusals_start(const struct bp_refusals_options *options)
{
    struct inquiry *q = chassis_base_zalloc(sizeof *q);
    q->o = *options;
    q->timer.run = probe_all;
    snprintf(q->host, sizeof q->host, "%s", options->host);
    if (replica_store_read(options->consensus, read_addresses, q, NULL) < 0 || q->n == 0) {
        free(q);
        return false;
    }
    probe_all(&q->timer);
    return true;
}
