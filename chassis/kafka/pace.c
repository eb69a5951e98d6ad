/* The callbacks run on the broker's own thread, without a lock of the library. */
#include "kafka/pace.h"

#include <netdb.h>
#include <poll.h>
#include <sys/socket.h>

#include "os/os.h"

enum { PAUSE_MS = 50 }; /* below the library's shortest backoff */

static int open_socket(int domain, int type, int protocol, void *opaque)
{
    static _Thread_local uint64_t next_ns;
    if (chassis_os_monotonic_ns() < next_ns) {
        (void)poll(NULL, 0, PAUSE_MS);
    }
    next_ns = chassis_os_monotonic_ns() + PAUSE_MS * CHASSIS_NS_PER_MS;
    return socket(domain, type | SOCK_CLOEXEC, protocol);
}

/* Without a name, the library gives the result back. */
static int resolve_name(const char *name, const char *service, const struct addrinfo *hints,
                        struct addrinfo **result, void *opaque)
{
    if (name == NULL && service == NULL && hints == NULL) {
        freeaddrinfo(*result);
        return 0;
    }
    int rc = getaddrinfo(name, service, hints, result);
    if (rc != 0) {
        (void)poll(NULL, 0, PAUSE_MS);
    }
    return rc;
}

void kafka_pace_connections(rd_kafka_conf_t *conf)
{
    rd_kafka_conf_set_socket_cb(conf, open_socket);
    rd_kafka_conf_set_resolve_cb(conf, resolve_name);
}
