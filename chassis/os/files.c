/* The soft limit stays a little below the hard limit. Storage raises it briefly. Descriptors above
 * the limit stay open when it is lowered again. */
#include "os/files.h"

#include <pthread.h>
#include <stdbool.h>
#include <sys/resource.h>
#include <errno.h>
#include <ftw.h>
#include <stdio.h>

enum { FILES_MAX = 1 << 20, FILES_STORAGE = 64, OPEN_FOLDERS_MAX = 8 };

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

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *walk)
{
    return remove(path) == 0 || errno == ENOENT ? 0 : -1; /* another process may have been faster */
}

int chassis_os_remove_tree(const char *path)
{
    int rc = nftw(path, remove_entry, OPEN_FOLDERS_MAX, FTW_DEPTH | FTW_PHYS);
    return rc == 0 || errno == ENOENT ? 0 : -errno;
}
