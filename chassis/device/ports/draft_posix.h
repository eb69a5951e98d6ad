/* A link over a socket, a memory in a file, and a clock. Texts are borrowed. */
#ifndef DRAFT_POSIX_H
#define DRAFT_POSIX_H

#include "draft_device.h"

struct draft_socket {
    struct draft_link link;
    const char *host, *port;
    int fd;
};
void draft_socket_init(struct draft_socket *s, const char *host, const char *port);

struct draft_file {
    struct draft_memory memory;
    int fd;
};
/* Creates the file if it is missing, and locks it. A sector has 4 KiB. Returns 0, or -1 with errno. */
int draft_file_open(struct draft_file *f, const char *path, uint32_t sectors);

uint64_t draft_posix_uptime_ms(void);

#endif
