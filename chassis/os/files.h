/* The limit of open files. A reserve keeps connections from using up the descriptors of storage.
 *
 * Threads: call chassis_os_files_raise before creating threads, the rest from any thread. */
#ifndef CHASSIS_OS_FILES_H
#define CHASSIS_OS_FILES_H

/* Raises the soft limit to the hard limit (at most about a million), less the reserve. A child of
 * fork gets the limit that this process started with. A child of posix_spawn keeps the raised one,
 * and a newer libuv starts its children that way. */
void chassis_os_files_raise(void);
/* Opens /dev/null on each of the descriptors 0 to 2 that is closed. Otherwise a socket or a file would get
 * its number, and with it the log; and libuv aborts when it closes such a number. */
void chassis_os_files_fill_standard(void);
/* Until `end`, the calling thread may use the reserved descriptors. */
void chassis_os_files_storage_begin(void);
void chassis_os_files_storage_end(void);

/* Removes a folder with all in it, if it exists. Follows no link below the folder's parent, also
 * while others change the tree. It goes 512 folders deep. 0, or -errno. */
int chassis_os_remove_tree(const char *path);
/* For root at work in a service's directory: gives what root owns in `directory`/`name` to the owner
 * of `directory`. Follows no link. Does nothing for other users, or if `name` is absent. 0, or
 * -errno. */
int chassis_os_give_to_owner(const char *directory, const char *name);

#endif
