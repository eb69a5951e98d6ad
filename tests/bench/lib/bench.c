#include "bench.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

double percentile_us(const struct histogram *h, double quantile)
{
    uint64_t total = 0, seen = 0;
    for (size_t i = 0; i < BUCKETS; i++) {
        total += h->counts[i];
    }
    for (size_t i = 0; i < BUCKETS; i++) {
        seen += h->counts[i];
        if (total != 0 && (double)seen >= quantile * (double)total) {
            size_t octave = i / BUCKETS_PER_OCTAVE;
            uint64_t low = octave == 0 ? i : (64 + (uint64_t)(i % 64)) << (octave - 1);
            return (double)low / 1000.0;
        }
    }
    return 0;
}

uint64_t clock_ns(clockid_t clock)
{
    struct timespec ts;
    clock_gettime(clock, &ts);
    return (uint64_t)ts.tv_sec * 1000000000u + (uint64_t)ts.tv_nsec;
}

uint64_t now_ns(void)
{
    return clock_ns(CLOCK_MONOTONIC);
}

void die(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    fprintf(stderr, "%s: ", program_invocation_short_name);
    vfprintf(stderr, format, args);
    fputc('\n', stderr);
    va_end(args);
    exit(1);
}

void say(const char *line)
{
    puts(line);
    fflush(stdout);
}

int dial(const char *address)
{
    char host[128];
    const char *colon = strrchr(address, ':');
    if (colon == NULL || (size_t)(colon - address) >= sizeof host) {
        die("'%s' is not host:port", address);
    }
    snprintf(host, sizeof host, "%.*s", (int)(colon - address), address);
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found = NULL;
    if (getaddrinfo(host, colon + 1, &hints, &found) != 0) {
        die("cannot resolve '%s'", address);
    }
    int fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;
    if (fd < 0 || connect(fd, found->ai_addr, found->ai_addrlen) != 0) {
        die("connect to '%s': %s", address, strerror(errno));
    }
    freeaddrinfo(found);
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    return fd;
}

unsigned long anonymous_kb(void)
{
    unsigned long kb = 0;
    char line[256];
    FILE *file = fopen("/proc/self/smaps_rollup", "r");
    while (file != NULL && fgets(line, sizeof line, file) != NULL) {
        sscanf(line, "Anonymous: %lu", &kb);
    }
    if (file != NULL) {
        fclose(file);
    }
    return kb;
}
