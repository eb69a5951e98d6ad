/* How many files this process may have open: connections must not take the last ones from storage.
 *
 * Threads: raise before there are others; the rest any.
 */
#ifndef CHASSIS_OS_FILES_H
#define CHASSIS_OS_FILES_H

/* As many as the hard limit allows, at most about a million, but for some that are kept for storage.
 * A forked child gets the limit that this process was started with. */
void chassis_os_files_raise(void);
/* What the calling thread opens until `end` may be one of those kept for storage. */
void chassis_os_files_storage_begin(void);
void chassis_os_files_storage_end(void);

#endif
