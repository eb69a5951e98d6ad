/* A registration that dctl makes for another program, by unary calls.
 *
 * Threads: the main thread. Ownership: the caller's memory; texts are in dctl->arena. */
#ifndef DCTL_REGISTRATION_H
#define DCTL_REGISTRATION_H

#include "cli/connect.h"
#include "core/registry/service_discovery/v1/service_discovery.chassis.h"
#include "fuse/routes.h"
#include "probe/check.h"

#define SD(name)      Core__Registry__ServiceDiscovery__V1__##name
#define SD_NAME(name) CORE__REGISTRY__SERVICE_DISCOVERY__V1__##name

struct dctl_registration {
    const char *name, *grpc, *http; /* addresses; "" = none */
    struct health_check ready;      /* shows that the program has started */
    const route_message *route;     /* of --route-file; NULL = none */
    const char *trial_file;         /* NULL = none */
    SD(ClientDetails) report;
    struct chassis_buf pid, token; /* empty while it is not registered */
    int token_fd;                  /* the file that the program reads; -1 = none */
    uint32_t interval_ms;
    bool warned;
    const char *failure; /* "exit code 1", if the program has ended unasked; else NULL */
};

/* From the options of `services register`. Returns as a command. */
int dctl_registration_init(struct dctl *d, const char *name, bool permanent,
                           struct dctl_registration *r, struct chassis_error *err);
void dctl_registration_fini(struct dctl_registration *r);
/* Registers first if it has to, also if Blueprint has forgotten it. */
int dctl_registration_report(struct dctl *d, struct dctl_registration *r, bool running,
                             struct chassis_error *err);
/* With `await`, also waits a moment until no proxy sends it requests. */
int dctl_registration_leave(struct dctl *d, struct dctl_registration *r, bool await,
                            struct chassis_error *err);
/* Gives Fuse the route of the options, if they have one. With `dry`, only validates it. */
int dctl_registration_route(struct dctl *d, const struct dctl_registration *r, bool dry,
                            struct chassis_error *err);

/* register_run.c: runs the program, and keeps it registered. Returns as a command. */
int dctl_registration_run(struct dctl *d, struct dctl_registration *r, char **argv,
                          struct chassis_error *err);

#endif
