/* What the gate can learn of a program that is not on the chassis: its health check, its registration,
 * and the counts of this machine's proxy. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netdb.h>
#include <poll.h>
#include <pwd.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/host_port.h"
#include "base/view.h"
#include "cli/value.h"
#include "host/untrusted.h"
#include "internal.h"
#include "os/os.h"
#include "probe/probe.h"

enum { ANSWER_S = 5, POLL_MS = 10, TABLE_BYTES_MAX = 64 << 20 };
/* Columns of HAProxy's "show stat", which keep their places in all versions. */
enum { SCUR = 4, ECON = 13, ERESP = 14, HRSP_2XX = 40, HRSP_3XX, HRSP_4XX, HRSP_5XX, ADDR = 73 };

struct probing {
    struct health_probe probe;
    atomic_bool done;
};

static void on_probed(struct health_probe *probe)
{
    chassis_container_of(probe, struct probing, probe)->done = true;
}

const char *app_health_problem(struct dctl *d, const deploy_instance *instance)
{
    const char *check = instance->deployment->program->check;
    const char *address = machine_address(d, app_machine_read(d).local_host,
                                          DEPLOY_TEXT(d, "%" PRIu32, instance->port));
    struct probing p = {
        .probe = {.address = address, .timeout_ms = ANSWER_S * 1000, .done = on_probed}};
    struct health_prober *prober;
    struct chassis_error err = {0};
    if (check[0] == '\0') {
        return NULL;
    }
    if (health_check_parse(chassis_view_str(check), &p.probe.check, &err) != 0 ||
        health_prober_open(&prober, &err) != 0) {
        return DEPLOY_TEXT(d, "%s", chassis_error_text(&err));
    }
    health_check_set_host(&p.probe.check,
                          chassis_view_str(deploy_route_host(d, instance->deployment->program)));
    health_probe_start(prober, &p.probe);
    while (!p.done) {
        poll(NULL, 0, POLL_MS);
    }
    health_prober_close(prober);
    return p.probe.problem[0] == '\0' ? NULL
                                      : DEPLOY_TEXT(d, "check %s at %s ($HOST:$PORT): %s", check,
                                                    address, p.probe.problem);
}

const char *app_registration_problem(struct dctl *d, const deploy_instance *instance)
{
    const struct passwd *user = getpwnam(app_user_name(d, instance->deployment));
    struct chassis_error err = {0};
    const char *status = host_read_untrusted(d, app_status_file(d, instance->deployment),
                                             user != NULL ? user->pw_uid : 0, &err);
    if (status == NULL) {
        return err.code == -ENOENT ? "starting" : DEPLOY_TEXT(d, "%s", chassis_error_text(&err));
    }
    if (strcmp(status, "registered") == 0) {
        return NULL;
    }
    struct chassis_buf plain = {0};
    dctl_write_plain(chassis_view_str(status), false, &plain);
    return plain.len != 0 ? (const char *)chassis_arena_take(&d->arena, &plain).data : "starting";
}

/* Other machines run the service at the same port. Only an address of this one can be bound. */
static bool is_here(const char *address, uint32_t port)
{
    struct host_port at;
    struct addrinfo *found;
    if (!host_port_parse(address, &at) || at.port != port ||
        getaddrinfo(at.host, NULL, &(struct addrinfo){.ai_flags = AI_NUMERICHOST}, &found) != 0) {
        return false;
    }
    int fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool here = fd >= 0 && bind(fd, found->ai_addr, found->ai_addrlen) == 0;
    if (fd >= 0) {
        close(fd);
    }
    freeaddrinfo(found);
    return here;
}

/* Returns a connection to HAProxy's socket, which lies in Fuse's folder, or -1. */
static int connect_to_proxy(const char *path)
{
    const struct timeval limit = {.tv_sec = ANSWER_S};
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int file = host_open_untrusted(AT_FDCWD, path, S_IFSOCK, NULL, NULL);
    if (file < 0) {
        return -1;
    }
    snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d", file);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && (setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) != 0 ||
                    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit) != 0 ||
                    connect(fd, (struct sockaddr *)&address, sizeof address) != 0)) {
        close(fd);
        fd = -1;
    }
    close(file);
    return fd;
}

/* Reads the table of servers as a string. False unless it has come in time, up to its empty line. */
static bool read_table(const char *path, struct chassis_buf *table)
{
    static const char command[] = "show stat -1 4 -1\n";
    char piece[8192];
    uint64_t end_ns = chassis_os_monotonic_ns() + ANSWER_S * CHASSIS_NS_PER_S;
    bool whole = false;
    int fd = connect_to_proxy(path);
    if (fd < 0) {
        return false;
    }
    ssize_t n = send(fd, command, strlen(command), MSG_NOSIGNAL);
    while (n > 0 && !whole && table->len < TABLE_BYTES_MAX && chassis_os_monotonic_ns() < end_ns &&
           (n = read(fd, piece, sizeof piece)) > 0) {
        chassis_buf_append(table, piece, (size_t)n);
        whole = table->len >= 2 && memcmp(table->data + table->len - 2, "\n\n", 2) == 0;
    }
    close(fd);
    chassis_buf_append_byte(table, '\0');
    return whole;
}

/* Sums over all routes to the instance. False if HAProxy does not answer. */
static bool sum_columns(const char *path, uint32_t port, const char *address, uint64_t sums[ADDR])
{
    struct chassis_buf table = {0};
    bool whole = read_table(path, &table);
    for (char *lines = (char *)table.data; whole && lines != NULL;) {
        char *columns[ADDR + 1], *rest = strsep(&lines, "\n");
        for (size_t i = 0; i <= ADDR; i++) {
            columns[i] = strsep(&rest, ",");
        }
        bool ours =
            rest != NULL && (strcmp(columns[ADDR], address) == 0 || is_here(columns[ADDR], port));
        for (size_t i = 0; ours && i < ADDR; i++) {
            sums[i] += strtoull(columns[i], NULL, 10);
        }
    }
    chassis_buf_fini(&table);
    return whole;
}

static const char *find_socket(struct dctl *d)
{
    struct machine_config fuse = {0};
    int rc = machine_config_read(d, MACHINE_FUSE, machine_yaml(d, MACHINE_FUSE), &fuse,
                                 &(struct chassis_error){0});
    return DEPLOY_TEXT(d, "%s/haproxy/runtime.sock",
                       rc == 0 && fuse.data != NULL ? fuse.data : APP_STORE "/fuse");
}

/* The requests count as calls of one method, so that all rules of the gate apply. */
void app_proxy_read(struct dctl *d, struct app_proxy *proxy, const deploy_instance *instance,
                    struct counts *counts)
{
    const char *address =
        machine_address(d, app_machine_read(d).host, DEPLOY_TEXT(d, "%" PRIu32, instance->port));
    uint64_t n[ADDR] = {0};
    if (proxy->socket == NULL) {
        proxy->socket = find_socket(d);
    }
    if (!sum_columns(proxy->socket, instance->port, address, n)) {
        return;
    }
    uint64_t ok = n[HRSP_2XX] + n[HRSP_3XX], failed = n[HRSP_5XX] + n[ECON] + n[ERESP];
    uint64_t ended = ok + n[HRSP_4XX] + failed;
    proxy->stalled_s = n[SCUR] != 0 && ended == proxy->ended ? proxy->stalled_s + 1 : 0;
    proxy->ended = ended;
    counts_read(
        counts, &d->arena,
        DEPLOY_TEXT(d,
                    "draft_rpc_server_handled_total{method=\"HTTP\",code=\"OK\"} %" PRIu64 "\n"
                    "draft_rpc_server_handled_total{method=\"HTTP\",code=\"4xx\"} %" PRIu64 "\n"
                    "draft_rpc_server_handled_total{method=\"HTTP\",code=\"UNKNOWN\"} %" PRIu64 "\n"
                    "chassis_handler_unfinished{kind=\"method\",handler=\"HTTP\"} %" PRIu64 "\n"
                    "chassis_handler_unfinished_seconds{kind=\"method\",handler=\"HTTP\"} %" PRIu64
                    "\n",
                    ok, n[HRSP_4XX], failed, n[SCUR], proxy->stalled_s));
    if (!proxy->answers) { /* its counters include earlier deployments at this port */
        counts_reset(counts, COUNT_CALLS);
    }
    proxy->answers = true;
}
