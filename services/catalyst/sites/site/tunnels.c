/* Joins the centre's tunnels to the targets of catalyst.site.reachable.
 *
 * Draft trusts callers on loopback, so a port of the platform or of a registered process is refused.
 * The socket is a plain one, because a net_connection can neither pause its reading alone nor read
 * after a shutdown.
 */
#include <dirent.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <sys/param.h>
#include <unistd.h>

#include "catalyst/sites/link/tunnels.h"
#include "catalyst/sites/site/internal.h"
#include "catalyst/sites/target.h"
#include "loop/socket.h"
#include "net/resolver.h"
#include "runtime/runtime.h"

#define DRAFTS_PORT                                                                                \
    "the target is a port of Draft or of a registered process, which trust local callers"

enum { SSH_PORT = 22, READ_BYTES = 16 << 10, SYN_RETRIES = 3 /* 15 s */ };

struct connection {
    struct cat_own_site *site;
    struct chassis_list link;
    struct cat_tunnel *tunnel;
    struct cat_site_target target;
    struct session session;
    struct chassis_socket socket;
    enum { CHECKING, CONNECTING, OPEN, INPUT_ENDED } state;
};

static int watch(struct connection *c, unsigned events)
{
    struct chassis_loop *loop = chassis_runtime_loop(c->site->options.chassis);
    return events != c->socket.watched ? chassis_socket_watch(loop, &c->socket, events) : 0;
}

static void end(struct connection *c, const char *why)
{
    chassis_log_info(c->site->log, "tunnel closed", chassis_f_str("target", c->target.name),
                     chassis_f_str("why", why));
    session_stop(&c->session);
    if (c->socket.fd >= 0) {
        watch(c, 0);
        close(c->socket.fd);
    }
    cat_tunnel_close(c->tunnel, why);
    chassis_list_remove(&c->link);
    free(c);
}

/* ---- copying ---- */

static int socket_error(void)
{
    return errno == EAGAIN || errno == EINTR ? 0 : -errno;
}

static int send_input(struct connection *c)
{
    struct cat_tunnel_status status = cat_tunnel_status(c->tunnel);
    ssize_t n = 0;
    if (status.input.len != 0) {
        n = send(c->socket.fd, status.input.data, status.input.len, MSG_NOSIGNAL);
        if (n < 0) {
            return socket_error();
        }
        cat_tunnel_consume(c->tunnel, (size_t)n);
    }
    if (status.eof && (size_t)n == status.input.len && c->state == OPEN) {
        c->state = INPUT_ENDED;
        shutdown(c->socket.fd, SHUT_WR);
    }
    return 0;
}

static int receive_output(struct connection *c)
{
    uint8_t bytes[READ_BYTES];
    size_t room = cat_tunnel_status(c->tunnel).room;
    if (room == 0) {
        return 0;
    }
    ssize_t n = recv(c->socket.fd, bytes, MIN(room, sizeof bytes), 0);
    if (n < 0) {
        return socket_error();
    }
    if (n == 0) {
        cat_tunnel_write_eof(c->tunnel);
    } else {
        cat_tunnel_write(c->tunnel, chassis_view(bytes, (size_t)n));
    }
    return 0;
}

static int copy(struct connection *c)
{
    int rc = receive_output(c);
    if (rc != 0 || (rc = send_input(c)) != 0) {
        return rc;
    }
    struct cat_tunnel_status status = cat_tunnel_status(c->tunnel);
    return watch(c, (status.room != 0 ? CHASSIS_SOCKET_READ : 0) |
                        (status.input.len != 0 ? CHASSIS_SOCKET_WRITE : 0));
}

static void on_changed(void *data)
{
    struct connection *c = data;
    const char *why = cat_tunnel_status(c->tunnel).end;
    if (why != NULL) {
        end(c, why);
        return;
    }
    int rc = c->state >= OPEN ? copy(c) : 0;
    if (rc != 0) {
        end(c, chassis_status_text(rc));
    }
}

/* If connecting has failed, the first read reports that. */
static void on_ready(struct chassis_socket *socket, unsigned events)
{
    struct connection *c = chassis_container_of(socket, struct connection, socket);
    if (c->state == CONNECTING && chassis_socket_poll(socket->fd) != 0) {
        c->state = OPEN;
    }
    on_changed(c);
}

static int start_connecting(struct connection *c)
{
    struct net_addresses found = {0};
    net_lookup_numeric(&c->target.address, &found);
    const union net_address *to = &found.list[0];
    int fd = socket(to->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -errno;
    }
    c->socket = (struct chassis_socket){.fd = fd, .ready = on_ready};
    c->state = CONNECTING;
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    setsockopt(fd, IPPROTO_TCP, TCP_SYNCNT, &(int){SYN_RETRIES}, sizeof(int));
    if (connect(fd, &to->any, sizeof *to) != 0 && errno != EINPROGRESS) {
        return -errno;
    }
    return watch(c, CHASSIS_SOCKET_WRITE);
}

static void dial(struct connection *c)
{
    int rc = start_connecting(c);
    if (rc != 0) {
        end(c, chassis_status_text(rc));
    }
}

/* ---- what may be reached ---- */

static bool has_port(const char *url, unsigned port)
{
    char text[HOST_SIZE];
    struct host_port address;
    return host_port_of_url(chassis_view_str(url), text) && host_port_parse(text, &address) &&
           address.port == port;
}

static bool is_own_port(unsigned port)
{
    bool found = false;
    DIR *descriptors = opendir("/proc/self/fd");
    if (descriptors == NULL) {
        return port != SSH_PORT;
    }
    for (const struct dirent *e; !found && (e = readdir(descriptors)) != NULL;) {
        union net_address own = {0};
        found = getsockname((int)strtol(e->d_name, NULL, 10), &own.any, &(socklen_t){sizeof own}) ==
                    0 &&
                host_port_of_socket(&own.any).port == port;
    }
    closedir(descriptors);
    return found;
}

static bool is_platform_port(const struct cat_own_site *s, unsigned port)
{
    const struct chassis_config_list *blueprints =
        &chassis_runtime_settings(s->options.chassis)->entrypoints;
    for (size_t i = 0; i < blueprints->n; i++) {
        if (has_port(blueprints->items[i], port)) {
            return true;
        }
    }
    return is_own_port(port);
}

/* A broken Blueprint is a reason to log in, so the port of ssh needs no answer. The registry lacks
 * admin ports, so only their defaults are known. */
static void on_processes(const struct chassis_reply *reply, void *data)
{
    struct connection *c = data;
    const SD(QueryResponse) *res = reply->message;
    unsigned port = c->target.address.port;
    if ((reply->code != 0 || res->next_page_token[0] != '\0') && port != SSH_PORT) {
        end(c, "its Blueprint does not list the ports of all processes, so only port 22 can be "
               "reached");
        return;
    }
    for (size_t i = 0; reply->code == 0 && i < res->n_data; i++) {
        const SD(Process) *p = res->data[i]->value;
        if (p != NULL && (has_port(p->ip_address, port) || has_port(p->http_address, port) ||
                          has_port(p->http_address, port - CAT_ADMIN_PORT_STEP))) {
            end(c, DRAFTS_PORT);
            return;
        }
    }
    dial(c);
}

static void query_processes(struct connection *c)
{
    SD(Filter) all = SD_INIT(FILTER);
    SD(QueryRequest) req = SD_INIT(QUERY_REQUEST);
    all.attribute_case = CORE__REGISTRY__SERVICE_DISCOVERY__V1__FILTER__ATTRIBUTE_ALL;
    all.all = UNCONST("all");
    req.filter = &all;
    req.stale = true;
    session_call(
        &c->session, &service_discovery_query_method, &req,
        &(struct chassis_call_options){.timeout_ms = CAT_LOCAL_CALL_MS, .idempotent = true},
        on_processes);
}

static bool find_target(const struct cat_own_site *s, const char *name,
                        struct cat_site_target *ret_target)
{
    for (size_t i = 0; i < s->options.reachable.n; i++) {
        if (cat_site_target_parse(s->options.reachable.items[i], ret_target, NULL) == 0 &&
            strcmp(ret_target->name, name) == 0) {
            return true;
        }
    }
    return false;
}

void cat_tunnels_accept(void *site, struct cat_tunnel *tunnel, const char *name)
{
    struct cat_own_site *s = site;
    struct cat_site_target target;
    chassis_log_info(s->log, "a tunnel of the centre", chassis_f_str("target", name));
    if (!find_target(s, name, &target)) {
        cat_tunnel_close(tunnel, "its catalyst.site.reachable does not list that target");
        return;
    }
    struct connection *c = chassis_base_alloc(sizeof *c);
    *c = (struct connection){
        .site = s,
        .tunnel = tunnel,
        .target = target,
        .session = {.client = s->options.blueprint, .executor = s->loop, .data = c},
        .socket.fd = -1};
    chassis_list_append(&s->tunnels, &c->link);
    cat_tunnel_watch(tunnel, on_changed, c);
    if (is_platform_port(s, target.address.port)) {
        end(c, DRAFTS_PORT);
    } else if (s->options.blueprint != NULL) {
        query_processes(c);
    } else {
        dial(c);
    }
}

void cat_tunnels_stop(struct cat_own_site *s)
{
    chassis_list_foreach_safe (item, &s->tunnels) {
        end(chassis_list_entry(item, struct connection, link), "Catalyst is stopping");
    }
}
