#include "runtime/socket_file.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "base/unix_address.h"
#include "net/unix_socket.h"
#include "os/disk.h"
#include "runtime/internal.h"
#include "runtime/paths.h"

/* clang-format off */
#define KEYS(KEY) \
    KEY(mode, STRING, "service.network.socket_mode", "0600", "Permissions of the socket file, in octal, if bind_address is unix:PATH. Whoever may write to it can call.")
/* clang-format on */
CONFIG_KEYS(config, KEYS);

/* The file that this process has made. */
static struct own_file {
    const char *path;
    struct stat st;
    struct path_probe probe;
    atomic_bool is_lost;
} own;

const char *socket_file_path(const struct chassis *c)
{
    const char *address = c->settings.bind_address;
    return address != NULL ? unix_address_path(address) : NULL;
}

/* -1 if the key is wrong. */
static long parse_mode(void)
{
    const char *text = config.mode != NULL ? config.mode : "";
    long mode = strtol(text, NULL, 8);
    return strlen(text) >= 3 && text[strspn(text, "01234567")] == '\0' && mode <= 0777 ? mode : -1;
}

static const char *find_address_problem(const struct chassis *c, const char *path)
{
    const struct chassis_settings *s = &c->settings;
    if (c->platform || c->cluster_ops != NULL || c->streams != NULL) {
        return "other machines must reach this service, so it cannot listen on a Unix socket";
    }
    if (s->tls_client_required) {
        return "a Unix socket has no TLS: unset service.network.tls.client_required";
    }
    if (s->check_probe != NULL && s->check_probe[0] != '\0') {
        return "Blueprint cannot probe a Unix socket: unset service.check.probe";
    }
    return unix_path_problem(path);
}

int socket_file_check(const struct chassis *c, struct chassis_buf *problems)
{
    const char *path = socket_file_path(c);
    size_t before = problems->len;
    if (path == NULL) {
        return 0;
    }
    const char *problem = find_address_problem(c, path);
    if (problem != NULL) {
        chassis_buf_printf(problems, "service.network.bind_address: %s\n", problem);
    }
    if (parse_mode() < 0) {
        chassis_buf_append_str(problems,
                               "service.network.socket_mode: must be octal, such as 0660\n");
    }
    return problems->len == before ? 0 : CHASSIS_CONFIG;
}

static void look_at_file(struct path_probe *probe)
{
    own.is_lost = chassis_disk_has_moved(own.path, &own.st);
}

static enum chassis_check_state check_file(void *data, struct chassis_buf *ret_why)
{
    struct chassis *c = data;
    pthread_mutex_lock(&c->mutex);
    bool stops = c->stop_asked;
    pthread_mutex_unlock(&c->mutex);
    if (!stops) { /* then a successor may take the path */
        path_probe_poll(c, &own.probe);
    }
    if (!own.is_lost) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_append_str(ret_why, "the socket file was removed or replaced, so nobody can "
                                    "connect: restart the service");
    return CHASSIS_CHECK_FAILING;
}

int socket_file_adopt(struct chassis *c, struct chassis_error *err)
{
    const char *path = socket_file_path(c);
    if (path == NULL) {
        return 0;
    }
    own = (struct own_file){.path = path_pin(c, path), .probe.look = look_at_file};
    if (fchmodat(AT_FDCWD, path, (mode_t)parse_mode(), AT_SYMLINK_NOFOLLOW) != 0 ||
        stat(path, &own.st) != 0) {
        return chassis_error_code(err, -errno, "service.network.socket_mode: change '%s'", path);
    }
    chassis_with_check(c, "socket_file", check_file, c);
    return 0;
}

void socket_file_remove(const struct chassis *c)
{
    const char *path = socket_file_path(c);
    if (path != NULL) {
        net_unix_remove_stale(strlen(own.path) <= UNIX_PATH_BYTES_MAX ? own.path : path);
    }
}
