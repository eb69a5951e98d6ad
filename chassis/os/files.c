/* The soft limit stays a little below the hard limit. Storage raises it briefly. Descriptors above
 * the limit stay open when it is lowered again. */
#include "os/files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdbool.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

enum { FILES_MAX = 1 << 20, FILES_STORAGE = 64, DEPTH_MAX = 512 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
/* Constant once raised. */
static struct rlimit at_start, usual, storage;
static bool raised;
static unsigned storing; /* under lock */

/* Before exec, so that the program in the child can set its own limit. */
static void restore_in_child(void)
{
    (void)setrlimit(RLIMIT_NOFILE, &at_start);
}

void chassis_os_files_raise(void)
{
    if (raised || getrlimit(RLIMIT_NOFILE, &at_start) != 0) {
        return;
    }
    rlim_t all = at_start.rlim_max < FILES_MAX ? at_start.rlim_max : FILES_MAX;
    rlim_t kept = all / 4 < FILES_STORAGE ? all / 4 : FILES_STORAGE;
    usual = (struct rlimit){all - kept, at_start.rlim_max};
    storage = (struct rlimit){all, at_start.rlim_max};
    raised = setrlimit(RLIMIT_NOFILE, &usual) == 0;
    pthread_atfork(NULL, NULL, restore_in_child);
}

void chassis_os_files_fill_standard(void)
{
    for (int standard = STDIN_FILENO; standard <= STDERR_FILENO; standard++) {
        if (fcntl(standard, F_GETFD) >= 0) {
            continue;
        }
        int fd = open("/dev/null", O_RDWR);
        fd = fd >= 0 ? fd : open("/", O_PATH); /* a chroot may have no /dev */
        if (fd > STDERR_FILENO) {              /* another thread has taken the number */
            close(fd);
        }
    }
}

void chassis_os_files_storage_begin(void)
{
    pthread_mutex_lock(&lock);
    if (raised && storing++ == 0) {
        (void)setrlimit(RLIMIT_NOFILE, &storage); /* on failure, the open reports the error */
    }
    pthread_mutex_unlock(&lock);
}

void chassis_os_files_storage_end(void)
{
    pthread_mutex_lock(&lock);
    if (raised && --storing == 0) {
        (void)setrlimit(RLIMIT_NOFILE, &usual);
    }
    pthread_mutex_unlock(&lock);
}

static int remove_at(int parent, const char *name, unsigned depth);

/* It closes `fd`. */
static int remove_entries(int fd, unsigned depth)
{
    DIR *dir = fdopendir(fd);
    int rc = dir == NULL ? -errno : 0;
    if (dir == NULL) {
        close(fd);
        return rc;
    }
    for (const struct dirent *entry; rc == 0 && (entry = readdir(dir)) != NULL;) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
            rc = depth < DEPTH_MAX ? remove_at(fd, entry->d_name, depth + 1) : -ENAMETOOLONG;
        }
    }
    closedir(dir);
    return rc;
}

/* By descriptors, not by paths: whoever can write there may swap a folder for a link meanwhile.
 * What is missing was removed by another process. */
static int remove_at(int parent, const char *name, unsigned depth)
{
    if (unlinkat(parent, name, 0) == 0 || errno == ENOENT) {
        return 0;
    }
    int rc = -errno;
    int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT) {
        return 0; /* a read-only disk refuses to unlink before it looks for the name */
    }
    if (fd < 0 && (errno == ENOTDIR || errno == ELOOP)) {
        return rc;
    }
    rc = fd < 0 ? -errno : remove_entries(fd, depth);
    if (unlinkat(parent, name, AT_REMOVEDIR) == 0 || errno == ENOENT) {
        return 0;
    }
    return rc != 0 ? rc : -errno;
}

int chassis_os_remove_tree(const char *path)
{
    return remove_at(AT_FDCWD, path, 0);
}
