/* Looks up host names. getaddrinfo has no time limit and cannot be cancelled, so each lookup has a
 * thread that nobody joins.
 *
 * Threads: a lookup with a callback belongs to its executor; the other functions run anywhere.
 * Ownership: a lookup frees itself after `done` or a cancel.
 */
#ifndef CHASSIS_NET_RESOLVER_H
#define CHASSIS_NET_RESOLVER_H

#include <netinet/in.h>

#include <chassis/error.h>
#include <chassis/executor.h>

#include "base/host_port.h"

enum { NET_ADDRESSES_MAX = 8 };

union net_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

/* All addresses of a name, in the system's order of preference. */
struct net_answer {
    enum {
        NET_FOUND,
        NET_NO_SUCH_NAME,  /* or it has no address */
        NET_LOOKUP_FAILED, /* nothing is known about the name */
    } outcome;
    const char *why; /* the resolver's text, unless found */
    size_t n;
    union net_address *list;
};
void net_answer_fini(struct net_answer *answer);

/* The first few, to be kept. Unused bytes are zero, so that memcmp can compare two. */
struct net_addresses {
    unsigned n;
    union net_address list[NET_ADDRESSES_MAX];
};
struct net_addresses net_answer_first(const struct net_answer *answer);

/* At once, if the host is an IP address. */
bool net_lookup_numeric(const struct host_port *name, struct net_addresses *ret_found);

struct net_lookup;
typedef void (*net_lookup_done)(void *data, const struct net_answer *answer);
/* `done` runs once, in a later task. To give up, cancel. */
struct net_lookup *net_lookup_start(struct chassis_executor *executor, const struct host_port *name,
                                    net_lookup_done done, void *data);
void net_lookup_cancel(struct net_lookup *lookup); /* before `done`; NULL is fine */

/* Blocks, at most until `until_ns` of the monotonic clock. An IP address needs no thread.
 * CHASSIS_DEADLINE_EXCEEDED, or CHASSIS_UNAVAILABLE with the resolver's text. */
int net_lookup_wait(const struct host_port *name, uint64_t until_ns, struct net_answer *ret_answer,
                    struct chassis_error *err);

#endif
