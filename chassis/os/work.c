#include "os/work.h"

static void at_home(struct chassis_task *task)
{
    struct chassis_work *work = chassis_container_of(task, struct chassis_work, task);
    work->done(work->data);
}

static void on_pool(struct chassis_task *task)
{
    struct chassis_work *work = chassis_container_of(task, struct chassis_work, task);
    work->run(work->data);
    task->run = at_home;
    chassis_post(work->home, task);
}

void chassis_work_post(struct chassis_work *work, struct chassis_executor *pool,
                       struct chassis_executor *home)
{
    work->home = home;
    work->task.run = on_pool;
    chassis_post(pool, &work->task);
}
