#include "net/unix_socket.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <poll.h>
#include <stddef.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/unix_address.h"

enum { LOCK_ATTEMPTS = 100, LOCK_PAUSE_MS = 10 };

/* Returns the length of the address, or 0 if the name does not fit. */
static socklen_t make_address(const char *name, bool abstract, struct sockaddr_un *ret_address)
{
    size_t len = strlen(name);
    if (len > UNIX_PATH_BYTES_MAX) {
        return 0;
    }
    *ret_address = (struct sockaddr_un){.sun_family = AF_UNIX};
    memcpy(ret_address->sun_path + abstract, name, len);
    return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len + 1);
}

/* Locks the socket's folder, because a socket looks stale between its bind and its listen. Any reader of
 * the folder can hold that lock, so the caller goes on without it after a while. Returns a descriptor
 * for unlock_folder. */
static int lock_folder(struct sockaddr_un address)
{
    int fd = open(dirname(address.sun_path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    for (int i = 0; fd >= 0 && i < LOCK_ATTEMPTS; i++) {
        if (flock(fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK) {
            break;
        }
        poll(NULL, 0, LOCK_PAUSE_MS);
    }
    return fd;
}

static void unlock_folder(int fd)
{
    if (fd >= 0) {
        close(fd);
    }
}

/* Frees the path, if a stale socket has it. A missing file is no error. */
static int remove_if_stale(const struct sockaddr_un *address, struct chassis_error *err)
{
    struct stat file;
    if (lstat(address->sun_path, &file) != 0) {
        return 0;
    }
    if (!S_ISSOCK(file.st_mode)) {
        return chassis_error_set(err, CHASSIS_CONFIG, "that file exists, and is no socket");
    }
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return chassis_error_code(err, -errno, "make a socket");
    }
    int rc = connect(fd, (const struct sockaddr *)address, sizeof *address) == 0 ? 0 : -errno;
    close(fd);
    if (rc == 0 || rc == -EAGAIN) {
        return chassis_error_set(err, -EADDRINUSE, "another process listens there");
    }
    if (rc == -ECONNREFUSED) {
        rc = unlink(address->sun_path) == 0 ? 0 : -errno;
    }
    return rc == 0 || rc == -ENOENT ? 0 : chassis_error_code(err, rc, "replace the socket file");
}

/* Linux gives the file the mode of the socket, so it is never open to others. */
static int bind_and_listen(const struct sockaddr_un *address, socklen_t len,
                           struct chassis_error *err)
{
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return chassis_error_code(err, -errno, "make a socket");
    }
    if (fchmod(fd, 0600) != 0 || bind(fd, (const struct sockaddr *)address, len) != 0 ||
        listen(fd, SOMAXCONN) != 0) {
        int rc = chassis_error_code(err, -errno, "bind");
        close(fd);
        return rc;
    }
    return fd;
}

int net_unix_listen(const char *name, bool abstract, struct chassis_error *err)
{
    struct sockaddr_un address;
    socklen_t len = make_address(name, abstract, &address);
    if (len == 0) {
        return chassis_error_code(err, -ENAMETOOLONG, "bind");
    }
    if (abstract) {
        return bind_and_listen(&address, len, err);
    }
    int lock = lock_folder(address);
    int rc = remove_if_stale(&address, err);
    if (rc == 0) {
        rc = bind_and_listen(&address, len, err);
    }
    unlock_folder(lock);
    return rc;
}

void net_unix_remove_stale(const char *path)
{
    struct sockaddr_un address;
    if (make_address(path, false, &address) != 0) {
        int lock = lock_folder(address);
        (void)remove_if_stale(&address, NULL);
        unlock_folder(lock);
    }
}
