/* Work that may block, for an executor that may not: `run` on a pool, then `done` back home.
 *
 * Threads: any. Ownership: caller's memory until `done`, which may free it.
 */
#ifndef CHASSIS_OS_WORK_H
#define CHASSIS_OS_WORK_H

#include <chassis/executor.h>

struct chassis_work {
    void (*run)(void *data);
    void (*done)(void *data);
    void *data;
    /* Private. */
    struct chassis_executor *home;
    struct chassis_task task;
};

void chassis_work_post(struct chassis_work *work, struct chassis_executor *pool,
                       struct chassis_executor *home);

#endif
