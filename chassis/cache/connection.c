#include "cache/connection.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "net/resolver.h"
#include "os/os.h"

static int await(int fd, short events, uint64_t until_ns, struct chassis_error *err)
{
    /* It also looks when the time is over: this thread may have waited for a processor. */
    for (bool last = false; !last;) {
        uint64_t now = chassis_os_monotonic_ns();
        struct pollfd p = {.fd = fd, .events = events};
        last = now >= until_ns;
        int n = poll(&p, 1, last ? 0 : (int)((until_ns - now) / CHASSIS_NS_PER_MS + 1));
        if (n > 0) {
            return 0;
        }
        if (n < 0 && errno != EINTR) {
            return chassis_error_set(err, CHASSIS_UNAVAILABLE, "poll: %s", strerror(errno));
        }
    }
    return chassis_error_set(err, CHASSIS_DEADLINE_EXCEEDED, "no answer in time");
}

/* ---- connecting ---- */

static int connect_to(const union net_address *a, uint64_t until_ns, int *ret_fd,
                      struct chassis_error *err)
{
    int fd = socket(a->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), on = 1,
        rc = 0;
    socklen_t size = a->any.sa_family == AF_INET ? sizeof a->v4 : sizeof a->v6;
    int error = fd < 0 || connect(fd, &a->any, size) != 0 ? errno : 0;
    if (error == EINPROGRESS) {
        socklen_t len = sizeof error;
        rc = await(fd, POLLOUT, until_ns, err);
        getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len);
    }
    if (rc == 0 && error != 0) {
        rc = chassis_error_set(err, CHASSIS_UNAVAILABLE, "connect: %s", strerror(error));
    }
    if (rc == 0) {
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        *ret_fd = fd;
    } else if (fd >= 0) {
        close(fd);
    }
    return rc;
}

/* A silent address leaves half of the time to those behind it. */
static int connect_any(const struct host_port *address, uint64_t until_ns, int *ret_fd,
                       struct chassis_error *err)
{
    struct net_answer found;
    struct chassis_error why = {0};
    int rc = net_lookup_wait(address, until_ns, &found, &why);
    if (rc != 0) {
        return chassis_error_set(err, rc, "its name%s %s",
                                 rc == CHASSIS_DEADLINE_EXCEEDED ? " is" : ":", why.text);
    }
    rc = CHASSIS_UNAVAILABLE;
    for (size_t i = 0; i < found.n && rc != 0; i++) {
        uint64_t half_ns = chassis_os_monotonic_ns() / 2 + until_ns / 2;
        rc = connect_to(&found.list[i], i + 1 < found.n ? half_ns : until_ns, ret_fd, err);
    }
    net_answer_fini(&found);
    return rc;
}

/* Only the first word of an error is told: the rest may quote the password. */
static int prepare(struct cache_connection *c, const struct chassis_view *words, size_t n,
                   const char *what, uint64_t until_ns, struct chassis_error *err)
{
    struct chassis_arena arena;
    struct chassis_cache_reply reply = {0};
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = cache_connection_ask(c, words, n, until_ns, &arena, &reply, err);
    if (rc == 0 && reply.type == CHASSIS_CACHE_ERROR) {
        const char *text = (const char *)reply.string.data;
        rc = chassis_error_set(err, CHASSIS_UNAVAILABLE, "it refuses %s (%.*s)", what,
                               (int)strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZ"), text);
    }
    chassis_arena_fini(&arena);
    return rc;
}

static int log_in(struct cache_connection *c, const struct cache_url *url,
                  struct chassis_view password, uint64_t until_ns, struct chassis_error *err)
{
    int rc = 0;
    if (password.len != 0) {
        const struct chassis_view words[] = {
            chassis_view_str("AUTH"), url->user != NULL ? chassis_view_str(url->user) : password,
            password};
        rc = prepare(c, words, url->user != NULL ? 3 : 2, "the password", until_ns, err);
    }
    if (rc == 0 && url->database != NULL) {
        const struct chassis_view words[] = {chassis_view_str("SELECT"),
                                             chassis_view_str(url->database)};
        rc = prepare(c, words, 2, "the number of the database", until_ns, err);
    }
    return rc;
}

int cache_connection_open(const struct cache_server *server, struct chassis_view password,
                          uint64_t until_ns, struct cache_connection **ret_connection,
                          struct chassis_error *err)
{
    char why[CACHE_WHY_SIZE];
    struct cache_session_options options = {.tls = server->tls,
                                            .host = server->url.address.host,
                                            .certificate = server->certificate,
                                            .key = server->key};
    int rc = connect_any(&server->url.address, until_ns, &options.fd, err);
    if (rc != 0) {
        return rc;
    }
    struct cache_connection *c = chassis_base_zalloc(sizeof *c);
    c->plugin = server->plugin;
    c->fd = options.fd;
    c->session = c->plugin->session_new(&options, why);
    rc = c->session != NULL ? log_in(c, &server->url, password, until_ns, err)
                            : chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s", why);
    if (rc != 0) {
        cache_connection_close(c);
        return rc;
    }
    *ret_connection = c;
    return 0;
}

void cache_connection_close(struct cache_connection *c)
{
    if (c == NULL) {
        return;
    }
    if (c->session != NULL) {
        c->plugin->session_free(c->session);
    }
    close(c->fd);
    free(c);
}

/* ---- commands ---- */

bool cache_connection_is_usable(const struct cache_connection *c)
{
    struct pollfd p = {.fd = c->fd, .events = POLLIN};
    return poll(&p, 1, 0) == 0;
}

static void *alloc_in(void *arena, size_t len)
{
    return chassis_arena_alloc(arena, len);
}

int cache_connection_ask(struct cache_connection *c, const struct chassis_view *words, size_t n,
                         uint64_t until_ns, struct chassis_arena *arena,
                         struct chassis_cache_reply *ret_reply, struct chassis_error *err)
{
    char why[CACHE_WHY_SIZE];
    struct cache_reader reader = {.alloc = alloc_in, .data = arena};
    c->plugin->begin(c->session, words, n);
    for (;;) {
        enum cache_step step = c->plugin->step(c->session, &reader, why);
        if (step == CACHE_STEP_DONE) {
            *ret_reply = reader.reply;
            return 0;
        }
        int rc = step == CACHE_STEP_FAILED
                     ? chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s", why)
                     : await(c->fd, step == CACHE_STEP_READ ? POLLIN : POLLOUT, until_ns, err);
        if (rc != 0) {
            return rc;
        }
    }
}
