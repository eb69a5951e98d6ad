/* What the threads of both versions of HTTP need. */
#include <poll.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "base/host_port.h"
#include "http/date.h"
#include "http/disk_jobs.h"
#include "http/internal.h"
#include "net/owner.h"

enum { ASK_AGAIN_MS = 2 };

atomic_uint http_disk_jobs;

void http_home_init(struct http_home *home, struct chassis_loop *loop)
{
    *home = (struct http_home){.executor = chassis_loop_executor(loop)};
    chassis_list_init(&home->exchanges);
    chassis_list_init(&home->bodies);
}

void http_home_fini(struct http_home *home)
{
    http_spares_fini(&home->spare_exchanges);
    http_spares_fini(&home->spare_bufs);
}

void http_peer_identify(const struct chassis_http *http, struct http_peer *peer,
                        const struct net_arrival *arrival)
{
    const struct sockaddr *address = (const struct sockaddr *)&arrival->address;
    int fd = arrival->connection.socket.fd;
    if (arrival->connection.tls != NULL) {
        peer->certificate = net_tls_client(arrival->connection.tls, &peer->caller);
    }
    struct host_port at = host_port_of_socket(address);
    if (address->sa_family == AF_UNIX) {
        snprintf(peer->address, sizeof peer->address, "unix:");
        peer->loopback = true;
        peer->is_stranger = true; /* the socket's mode admits callers, and gives them no rights */
        return;
    }
    snprintf(peer->address, sizeof peer->address,
             at.bracketed ? "ipv6:[%.46s]:%u" : "ipv4:%.46s:%u", at.host, at.port);
    peer->loopback = net_is_loopback(address);
    uid_t user = 0;
    peer->is_stranger = http->options.checks_owner &&
                        !(peer->loopback && net_peer_owner(fd, &user) &&
                          (user == 0 || user == geteuid() || user == http->options.also_owner));
}

void http_wait_until(struct chassis_loop *loop, int (*holds)(void *data), void *data,
                     uint64_t until_ns)
{
    while (!chassis_loop_call(loop, holds, data) && chassis_os_monotonic_ns() < until_ns) {
        poll(NULL, 0, ASK_AGAIN_MS);
    }
}

const char *http_date(struct http_home *home)
{
    time_t now = time(NULL);
    if (now != home->date_s) {
        home->date_s = now;
        http_date_format(now, home->date);
    }
    return home->date;
}
