/* Probes: attempts to reach a process and to learn whether it is well.
 *
 * Invariants: a probe uses a new connection, no proxy, and follows no redirect.
 * Threads: any but the prober's own. `done` runs on the probe's executor.
 * Ownership: a probe and what it points to are the caller's, and must not change until it is done. */
#ifndef CHASSIS_PROBE_PROBE_H
#define CHASSIS_PROBE_PROBE_H

#include "base/list.h"
#include "fetch/fetch.h"
#include "probe/check.h"

struct health_prober;

struct health_probe {
    struct health_check check;
    const char *address;                 /* host and port; TCP needs an IP address or localhost */
    const struct chassis_tls_files *tls; /* of gRPC; NULL = none */
    /* HTTP: a page that this machine's own user has named, instead of the check's. It is asked for
     * as by any local program, and must answer 200. NULL = none. */
    const char *own_page;
    /* HTTP: gets the body of the answer, which then may have at most 64 KiB. NULL = none. */
    struct chassis_buf *ret_body;
    uint32_t timeout_ms;
    struct chassis_executor *executor; /* NULL = the prober's thread */
    void (*done)(struct health_probe *probe);

    /* Results. */
    char problem[200];  /* "" = it is well */
    bool not_attempted; /* the problem is the prober's own */

    /* Private. */
    struct health_prober *prober;
    struct chassis_list link;
    struct chassis_task task;
    struct chassis_fetch_request request;
    struct chassis_buf url; /* and after its end the headers */
    struct chassis_client *client;
};

/* Starts a thread. */
int health_prober_open(struct health_prober **ret_prober, struct chassis_error *err);
/* Abandons the probes under way. Their `done` runs only if it was posted already. NULL is fine. */
void health_prober_close(struct health_prober *prober);
void health_probe_start(struct health_prober *prober, struct health_probe *probe);

#endif
