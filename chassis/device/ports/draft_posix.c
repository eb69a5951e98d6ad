#ifndef _XOPEN_SOURCE
#define _XOPEN_SOURCE 700
#endif
#include "draft_posix.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

enum { SECTOR = 4096, SEND_TIMEOUT_S = 10 };

uint64_t draft_posix_uptime_ms(void)
{
    struct timespec now;
#ifdef CLOCK_BOOTTIME /* counts during a suspend */
    clock_gettime(CLOCK_BOOTTIME, &now);
#else
    clock_gettime(CLOCK_MONOTONIC, &now);
#endif
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static void socket_close(void *data)
{
    struct draft_socket *s = data;
    close(s->fd);
    s->fd = -1;
}

static int socket_connect(void *data)
{
    struct draft_socket *s = data;
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *all;
    struct timeval timeout = {.tv_sec = SEND_TIMEOUT_S};
    int on = 1;
    if (getaddrinfo(s->host, s->port, &hints, &all) != 0) {
        return DRAFT_OFFLINE;
    }
    for (const struct addrinfo *a = all; a != NULL && s->fd < 0; a = a->ai_next) {
        s->fd = socket(a->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (s->fd >= 0 &&
            (setsockopt(s->fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) != 0 ||
             setsockopt(s->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) != 0 ||
             connect(s->fd, a->ai_addr, a->ai_addrlen) != 0)) {
            socket_close(s);
        }
    }
    freeaddrinfo(all);
    return s->fd >= 0 ? 0 : DRAFT_OFFLINE;
}

static int socket_send(void *data, const void *bytes, size_t len)
{
    const struct draft_socket *s = data;
    return (int)send(s->fd, bytes, len, MSG_NOSIGNAL);
}

static int socket_receive(void *data, void *room, size_t size, uint32_t wait_ms)
{
    const struct draft_socket *s = data;
    struct pollfd p = {.fd = s->fd, .events = POLLIN};
    uint64_t now_ms = draft_posix_uptime_ms(), end_ms = now_ms + wait_ms;
    while (poll(&p, 1, (int)(end_ms - now_ms)) != 1) { /* a signal is no timeout */
        now_ms = draft_posix_uptime_ms();
        if (now_ms >= end_ms) {
            return -1;
        }
    }
    ssize_t n = recv(s->fd, room, size, 0);
    return n > 0 ? (int)n : 0;
}

void draft_socket_init(struct draft_socket *s, const char *host, const char *port)
{
    *s = (struct draft_socket){
        {socket_connect, socket_send, socket_receive, socket_close, s}, host, port, -1};
}

static int file_write(void *data, uint32_t offset, const void *bytes, uint32_t len)
{
    const struct draft_file *f = data;
    uint8_t sector[SECTOR];
    if (offset % SECTOR == 0) {
        memset(sector, 0xff, SECTOR);
        bytes = memcpy(sector, bytes, len);
        len = SECTOR;
    }
    return pwrite(f->fd, bytes, len, (off_t)offset) == (ssize_t)len ? fdatasync(f->fd) : -1;
}

static int file_read(void *data, uint32_t offset, void *room, uint32_t len)
{
    const struct draft_file *f = data;
    memset(room, 0xff, len); /* behind the end of the file */
    return pread(f->fd, room, len, (off_t)offset) >= 0 ? 0 : -1;
}

/* Without this a new file may be gone after a power cut. */
static int sync_directory(const char *path)
{
    char copy[PATH_MAX];
    snprintf(copy, sizeof copy, "%s", path);
    int fd = open(dirname(copy), O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return -1;
    }
    int rc = fsync(fd);
    close(fd);
    return rc;
}

int draft_file_open(struct draft_file *f, const char *path, uint32_t sectors)
{
    f->memory = (struct draft_memory){file_write, file_read, SECTOR, sectors, f};
    f->fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (f->fd >= 0 && (lockf(f->fd, F_TLOCK, 0) != 0 || sync_directory(path) != 0)) {
        int why = errno;
        close(f->fd);
        f->fd = -1;
        errno = why;
    }
    return f->fd >= 0 ? 0 : -1;
}
