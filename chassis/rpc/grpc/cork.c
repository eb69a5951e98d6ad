/* Joins the writes of several calls into one packet. The core writes once for each call that starts.
 *
 * The core shows each new socket of a channel to its socket mutator, but does not say when it closes
 * one. So the socket is known by its cookie, which the kernel never gives out again, and is corked
 * through a descriptor of our own that has this cookie.
 */
#include <fcntl.h>
#include <grpc/support/sync.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "rpc/grpc/internal.h"

/* The argument is public, but the layout of its value is not. This is the layout of core 29 (gRPC
 * 1.51), so no other core gets a mutator. */
#define KNOWN_CORE "29."

struct mutator_functions {
    bool (*mutate)(int fd, struct rpc_cork *cork);
    int (*compare)(void *a, void *b);
    void (*destroy)(void *cork);
    void (*mutate_by_usage)(void); /* NULL: `mutate` gets the sockets of clients */
};

struct rpc_cork {
    const struct mutator_functions *functions; /* the core reads this, and counts in `refs` */
    gpr_refcount refs;
    atomic_int fd; /* of the latest socket; the number may have been given out again */
    _Atomic uint64_t cookie;
};

/* 0 if it is no socket. */
static uint64_t read_cookie(int fd)
{
    uint64_t cookie = 0;
    (void)getsockopt(fd, SOL_SOCKET, SO_COOKIE, &cookie, &(socklen_t){sizeof cookie});
    return cookie;
}

static bool note_socket(int fd, struct rpc_cork *cork)
{
    atomic_store(&cork->cookie, read_cookie(fd));
    atomic_store(&cork->fd, fd);
    return true;
}

static int compare_corks(void *a, void *b)
{
    return ((uintptr_t)a > (uintptr_t)b) - ((uintptr_t)a < (uintptr_t)b);
}

static void *ref_cork(void *data)
{
    struct rpc_cork *cork = data;
    gpr_ref(&cork->refs);
    return cork;
}

void rpc_cork_unref(void *data)
{
    struct rpc_cork *cork = data;
    if (cork != NULL && gpr_unref(&cork->refs)) {
        free(cork);
    }
}

struct rpc_cork *rpc_cork_new(void)
{
    static const struct mutator_functions functions = {note_socket, compare_corks, free, NULL};
    if (strncmp(grpc_version_string(), KNOWN_CORE, strlen(KNOWN_CORE)) != 0) {
        return NULL;
    }
    struct rpc_cork *cork = chassis_base_zalloc(sizeof *cork);
    cork->functions = &functions;
    gpr_ref_init(&cork->refs, 1);
    return cork;
}

void rpc_cork_fill_arg(struct rpc_cork *cork, grpc_arg *arg)
{
    static const grpc_arg_pointer_vtable functions = {ref_cork, rpc_cork_unref, compare_corks};
    arg->value.pointer.p = cork;
    arg->value.pointer.vtable = &functions;
}

static void set_cork(int fd, int on)
{
    (void)setsockopt(fd, IPPROTO_TCP, TCP_CORK, &on, sizeof on);
}

int rpc_cork_begin(struct rpc_cork *cork)
{
    uint64_t cookie = atomic_load(&cork->cookie);
    int theirs = atomic_load(&cork->fd);
    if (cookie == 0 || read_cookie(theirs) != cookie) {
        return -1;
    }
    int own = fcntl(theirs, F_DUPFD_CLOEXEC, 0);
    if (own < 0) {
        return -1;
    }
    if (read_cookie(own) == cookie) {
        set_cork(own, 1);
        return own;
    }
    /* The number was given out again just now. Closing a file would drop the process's locks on it. */
    struct stat status;
    if (fstat(own, &status) == 0 && !S_ISREG(status.st_mode)) {
        close(own);
    }
    return -1;
}

void rpc_cork_end(int own)
{
    set_cork(own, 0);
    close(own);
}
