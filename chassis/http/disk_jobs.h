/* How many tasks of this process read or close a served file, or look at a path. A stop that does not
 * end asks for this. Threads: any. */
#ifndef CHASSIS_HTTP_DISK_JOBS_H
#define CHASSIS_HTTP_DISK_JOBS_H

#include <stdatomic.h>

extern atomic_uint http_disk_jobs;

#endif
