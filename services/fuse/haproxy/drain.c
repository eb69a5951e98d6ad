#include "fuse/haproxy/drain.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "fuse/haproxy/process.h"
#include "fuse/haproxy/render.h"
#include "fuse/haproxy/runtime.h"
#include "os/disk.h"
#include "os/os.h"

enum {
    CONFIG_BYTES_MAX = 1 << 30,
    POLL_MS = 100,
    PROBES = 5,
    IDLE_MS = 500, /* for the next request of an open connection, and for the end of an answer */
};

enum activity { NO_CLIENTS, IDLE, ANSWERING, AWAITING_ANSWER };

static void copy_without_ports(struct chassis_view config, struct chassis_buf *out)
{
    while (config.len != 0) {
        const uint8_t *end = memchr(config.data, '\n', config.len);
        size_t len = end != NULL ? (size_t)(end - config.data) + 1 : config.len;
        if (!chassis_view_starts_with(config, chassis_view_str("    bind ")) ||
            chassis_view_starts_with(config, chassis_view_str("    bind 'unix@"))) {
            chassis_buf_append(out, config.data, len);
        }
        config = chassis_view(config.data + len, config.len - len);
    }
}

/* The file gets its ports back, because the next Fuse may start HAProxy from it (resume.c). */
static int reload_without_ports(const char *directory, const char *path, struct chassis_view config,
                                struct chassis_error *err)
{
    struct chassis_buf closed = {0};
    struct fuse_master master;
    copy_without_ports(config, &closed);
    /* The next Fuse must not take this HAProxy for a complete one, if this Fuse is killed. */
    char *description = strstr((char *)closed.data, "\n    description ");
    if (description != NULL) {
        description[1] = '#';
    }
    int rc = chassis_disk_replace_file(chassis_disk_posix(), path, chassis_buf_view(&closed), err);
    chassis_buf_fini(&closed);
    if (rc != 0) {
        return rc;
    }
    rc = fuse_master_reload(directory, &master, err);
    int restored = chassis_disk_replace_file(chassis_disk_posix(), path, config, err);
    return rc != 0 ? rc : restored;
}

static bool answers(const char *directory)
{
    struct fuse_master master;
    for (unsigned i = 0; i < PROBES; i++) {
        if (fuse_master_probe(directory, &master) == 0) {
            return true;
        }
    }
    return false;
}

static int close_ports(const char *directory, struct chassis_error *err)
{
    if (!answers(directory)) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "haproxy does not answer");
    }
    char path[256];
    struct chassis_buf config = {0};
    snprintf(path, sizeof path, "%s/haproxy.cfg", directory);
    int rc = chassis_disk_read_file(chassis_disk_posix(), path, CONFIG_BYTES_MAX, &config, err);
    if (rc == 0 && config.len != 0) {
        rc = reload_without_ports(directory, path, chassis_buf_view(&config), err);
    }
    chassis_buf_fini(&config);
    return rc;
}

/* Only a session with an HTTP request has the state of a response. */
static enum activity activity_of_worker(const char *directory, pid_t worker)
{
    char path[256], command[48];
    struct chassis_buf sessions = {0};
    snprintf(path, sizeof path, "%s/%s", directory, FUSE_PLAN_MASTER_SOCKET);
    snprintf(command, sizeof command, "@!%ld show sess all", (long)worker);
    enum activity activity = IDLE;
    if (fuse_runtime_ask(path, command, FUSE_RUNTIME_TIMEOUT_MS, &sessions, NULL) != 0 ||
        strstr((const char *)sessions.data, " rsp.st=MSG_RPBEFORE") != NULL) {
        activity = AWAITING_ANSWER;
    } else if (strstr((const char *)sessions.data, " rsp.st=") != NULL) {
        activity = ANSWERING;
    }
    chassis_buf_fini(&sessions);
    return activity;
}

static enum activity activity_of(const char *directory)
{
    struct fuse_master master = {0};
    enum activity most = NO_CLIENTS;
    (void)fuse_master_look(directory, &master, NULL);
    for (unsigned i = 0; i < master.n_old && most != AWAITING_ANSWER; i++) {
        enum activity one = activity_of_worker(directory, master.old[i]);
        most = one > most ? one : most;
    }
    return most;
}

int fuse_master_drain(const char *directory, uint64_t grace_ms, uint64_t stream_grace_ms,
                      struct chassis_error *err)
{
    uint64_t began_ns = chassis_os_monotonic_ns(), until_ms = 0;
    int rc = close_ports(directory, err);
    if (rc != 0) {
        return rc;
    }
    for (enum activity now; (now = activity_of(directory)) != NO_CLIENTS; poll(NULL, 0, POLL_MS)) {
        uint64_t ms = (chassis_os_monotonic_ns() - began_ns) / CHASSIS_NS_PER_MS;
        if (until_ms == 0 || now == AWAITING_ANSWER || (now == ANSWERING && ms < stream_grace_ms)) {
            until_ms = ms + IDLE_MS;
        }
        if (ms >= until_ms || ms >= grace_ms) {
            return now == IDLE ? 0
                               : chassis_error_set(err, CHASSIS_DEADLINE_EXCEEDED,
                                                   "requests or streams have outlasted the grace "
                                                   "time (service.drain_grace)");
        }
    }
    return 0;
}
