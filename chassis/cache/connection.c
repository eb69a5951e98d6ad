#include "cache/connection.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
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

/* ---- names: getaddrinfo has no limit, so it gets a thread that can be left behind ---- */

struct lookup {
    struct host_port address;
    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t changed;
    unsigned users;
    bool done;
    int result;
    struct addrinfo *list;
};

static int look_up(const struct host_port *address, int flags, struct addrinfo **ret_list)
{
    char port[8];
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = flags | AI_NUMERICSERV};
    snprintf(port, sizeof port, "%u", address->port);
    return getaddrinfo(address->host, port, &hints, ret_list);
}

/* Releases the lock. */
static void leave_lookup(struct lookup *l)
{
    bool last = --l->users == 0;
    pthread_mutex_unlock(&l->lock);
    if (last && l->list != NULL) {
        freeaddrinfo(l->list);
    }
    if (last) {
        free(l);
    }
}

static void *run_lookup(void *data)
{
    struct lookup *l = data;
    struct addrinfo *list = NULL;
    int result = look_up(&l->address, 0, &list);
    pthread_mutex_lock(&l->lock);
    l->done = true;
    l->result = result;
    l->list = result == 0 ? list : NULL;
    pthread_cond_signal(&l->changed);
    leave_lookup(l);
    return NULL;
}

static int resolve(const struct host_port *address, uint64_t until_ns, struct addrinfo **ret_list,
                   struct chassis_error *err)
{
    if (look_up(address, AI_NUMERICHOST, ret_list) == 0) {
        return 0;
    }
    struct lookup *l = chassis_base_alloc(sizeof *l);
    *l = (struct lookup){.address = *address,
                         .lock = PTHREAD_MUTEX_INITIALIZER,
                         .changed = PTHREAD_COND_INITIALIZER,
                         .users = 2};
    pthread_t thread;
    if (pthread_create(&thread, NULL, run_lookup, l) != 0) {
        free(l);
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "no thread to look up its name");
    }
    pthread_detach(thread);
    pthread_mutex_lock(&l->lock);
    while (!l->done && chassis_os_cond_wait_until(&l->changed, &l->lock, until_ns)) {
    }
    int rc = 0;
    if (!l->done) {
        rc = chassis_error_set(err, CHASSIS_DEADLINE_EXCEEDED, "its name is not resolved in time");
    } else if (l->result != 0) {
        rc = chassis_error_set(err, CHASSIS_UNAVAILABLE, "its name: %s", gai_strerror(l->result));
    }
    *ret_list = l->list;
    l->list = NULL;
    leave_lookup(l);
    return rc;
}

/* ---- connecting ---- */

static int connect_to(const struct addrinfo *a, uint64_t until_ns, int *ret_fd,
                      struct chassis_error *err)
{
    int fd = socket(a->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), on = 1, rc = 0;
    int error = fd < 0 || connect(fd, a->ai_addr, a->ai_addrlen) != 0 ? errno : 0;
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
    struct addrinfo *list = NULL;
    int rc = resolve(address, until_ns, &list, err);
    if (rc != 0) {
        return rc;
    }
    rc = CHASSIS_UNAVAILABLE;
    for (const struct addrinfo *a = list; a != NULL && rc != 0; a = a->ai_next) {
        uint64_t half_ns = chassis_os_monotonic_ns() / 2 + until_ns / 2;
        rc = connect_to(a, a->ai_next != NULL ? half_ns : until_ns, ret_fd, err);
    }
    freeaddrinfo(list);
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
