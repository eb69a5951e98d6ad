/* Preloaded into a process, it puts that process's wall clock ahead by CLOCK_AHEAD_S, or an hour.
 * With CLOCK_AHEAD_FILE the seconds are the 64 bits of that file, and may change while it runs.
 * With CLOCK_AHEAD_GETTIMEOFDAY that function is ahead too. Abseil makes the kernel's deadlines
 * from it, so its threads oversleep as they do when the machine's clock is set back.
 * With CLOCK_AHEAD_TIME so is time(), by which certificates are signed and checked. */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t *shared_s;

__attribute__((constructor)) static void map_file(void)
{
    const char *path = getenv("CLOCK_AHEAD_FILE");
    if (path == NULL) {
        return;
    }
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    shared_s = mmap(NULL, sizeof *shared_s, PROT_READ, MAP_SHARED, fd, 0);
    if (shared_s == MAP_FAILED) {
        abort();
    }
    close(fd);
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
    int rc = (int)syscall(SYS_clock_gettime, clock, now);
    if (clock == CLOCK_REALTIME && shared_s != NULL) {
        now->tv_sec += (time_t)*shared_s;
    } else if (shared_s == NULL && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
        const char *seconds = getenv("CLOCK_AHEAD_S");
        now->tv_sec += seconds != NULL ? strtol(seconds, NULL, 10) : 3600;
    }
    return rc;
}

time_t time(time_t *ret_now)
{
    struct timespec now = {0};
    (void)syscall(SYS_clock_gettime, CLOCK_REALTIME, &now);
    if (shared_s != NULL && getenv("CLOCK_AHEAD_TIME") != NULL) {
        now.tv_sec += (time_t)*shared_s;
    }
    if (ret_now != NULL) {
        *ret_now = now.tv_sec;
    }
    return now.tv_sec;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone)
{
    int rc = (int)syscall(SYS_gettimeofday, now, zone);
    if (shared_s != NULL && getenv("CLOCK_AHEAD_GETTIMEOFDAY") != NULL) {
        now->tv_sec += (time_t)*shared_s;
    }
    return rc;
}
