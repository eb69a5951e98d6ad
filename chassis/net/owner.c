/* TCP has no SO_PEERCRED, so the other socket is looked up by its addresses: sock_diag(7). */
#include "net/owner.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <string.h>
#include <unistd.h>

#include "net/connection.h"

static void copy_end(const union net_address *from, __be32 ret_address[4], __be16 *ret_port)
{
    if (from->any.sa_family == AF_INET) {
        ret_address[0] = from->v4.sin_addr.s_addr;
        *ret_port = from->v4.sin_port;
    } else {
        memcpy(ret_address, &from->v6.sin6_addr, sizeof from->v6.sin6_addr);
        *ret_port = from->v6.sin6_port;
    }
}

struct answer {
    struct nlmsghdr head;
    union {
        struct inet_diag_msg socket;
        int error; /* of NLMSG_DONE */
    };
};

/* The length of the first answer, or -1. */
static ssize_t ask(const struct inet_diag_req_v2 *wanted, uint16_t flags, struct answer *ret_answer)
{
    const struct {
        struct nlmsghdr head;
        struct inet_diag_req_v2 body;
    } request = {{.nlmsg_len = sizeof request,
                  .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                  .nlmsg_flags = NLM_F_REQUEST | flags},
                 *wanted};
    int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_SOCK_DIAG);
    if (fd < 0) {
        return -1;
    }
    bool sent = send(fd, &request, sizeof request, 0) == (ssize_t)sizeof request;
    ssize_t len = sent ? recv(fd, ret_answer, sizeof *ret_answer, 0) : -1;
    close(fd);
    return len;
}

static bool look_up(const struct inet_diag_req_v2 *wanted, struct inet_diag_msg *ret_found)
{
    struct answer answer = {0};
    bool found = ask(wanted, 0, &answer) == (ssize_t)sizeof answer &&
                 answer.head.nlmsg_type == SOCK_DIAG_BY_FAMILY;
    *ret_found = answer.socket;
    return found;
}

/* A missing module and a missing socket are both ENOENT. A list of no states is never missing. */
bool net_owners_are_known(void)
{
    const struct inet_diag_req_v2 none = {.sdiag_family = AF_INET, .sdiag_protocol = IPPROTO_TCP};
    struct answer answer = {0};
    return ask(&none, NLM_F_DUMP, &answer) > 0 && answer.head.nlmsg_type == NLMSG_DONE &&
           answer.error == 0;
}

bool net_peer_owner(int fd, uid_t *ret_user)
{
    union net_address own = {0}, peer = {0};
    socklen_t own_len = sizeof own, peer_len = sizeof peer;
    if (getsockname(fd, &own.any, &own_len) != 0 || getpeername(fd, &peer.any, &peer_len) != 0 ||
        own.any.sa_family == AF_UNIX) {
        return false;
    }
    struct inet_diag_req_v2 wanted = {.sdiag_family = (uint8_t)own.any.sa_family,
                                      .sdiag_protocol = IPPROTO_TCP,
                                      .id.idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}};
    struct inet_diag_msg found;
    copy_end(&peer, wanted.id.idiag_src, &wanted.id.idiag_sport);
    copy_end(&own, wanted.id.idiag_dst, &wanted.id.idiag_dport);
    /* A closed socket has no inode, and seems to be root's. The kernel may also find a listener. */
    if (!look_up(&wanted, &found) || found.idiag_inode == 0 ||
        found.id.idiag_dport != wanted.id.idiag_dport) {
        return false;
    }
    *ret_user = found.idiag_uid;
    return true;
}
