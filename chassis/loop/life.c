/* The start and the stop of a loop. */
#include <errno.h>
#include <sched.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/fault.h"
#include "base/threads.h"
#include "loop/internal.h"

enum { LOOP_STACK_BYTES = 1024 * 1024 };

static void on_iteration_end(uv_check_t *check)
{
    loop_run_deferred(check->data);
}

static void close_handle(uv_handle_t *handle, void *data)
{
    if (!uv_is_closing(handle)) {
        uv_close(handle, NULL);
    }
}

void loop_close_handles(struct chassis_loop *loop)
{
    uv_walk(&loop->uv, close_handle, NULL);
    uv_run(&loop->uv, UV_RUN_DEFAULT);
    int rc = uv_loop_close(&loop->uv);
    CHASSIS_ASSERT(rc == 0);
}

static int init_handles(struct chassis_loop *loop)
{
    int rc = CHASSIS_FAULT("loop.init") ? -EMFILE : uv_loop_init(&loop->uv);
    if (rc != 0) {
        return rc;
    }
    loop->wake_fd = CHASSIS_FAULT("loop.wake") ? -1 : eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (loop->wake_fd < 0) {
        uv_loop_close(&loop->uv);
        return -EMFILE;
    }
    uv_check_init(&loop->uv, &loop->iteration_end);
    uv_check_start(&loop->iteration_end, on_iteration_end);
    uv_timer_init(&loop->uv, &loop->alarm);
    loop->iteration_end.data = loop->alarm.data = loop;
    return 0;
}

static int start_thread(struct chassis_loop *loop)
{
    pthread_attr_t attr;
    size_t usual_bytes = 0;
    pthread_attr_init(&attr);
    if (loop->serving) {
        pthread_attr_getstacksize(&attr, &usual_bytes);
    }
    pthread_attr_setstacksize(&attr, MAX(usual_bytes, (size_t)LOOP_STACK_BYTES));
    int rc = CHASSIS_FAULT("loop.thread")
                 ? EAGAIN
                 : chassis_thread_create(&loop->thread, &attr, loop_main, loop);
    pthread_attr_destroy(&attr);
    if (rc != 0) {
        loop_close_handles(loop);
    }
    return -rc;
}

static void loop_free(struct chassis_loop *loop)
{
    while (atomic_load(&loop->wakers) != 0) {
        sched_yield();
    }
    if (loop->wake_fd >= 0) {
        close(loop->wake_fd);
    }
    if (loop->epoll_fd >= 0) {
        close(loop->epoll_fd);
    }
    if (loop_is_shared(loop)) {
        close(loop->timer_fd);
    }
    free(loop->sockets);
    chassis_short_tasks_fini(&loop->short_tasks);
    pthread_mutex_destroy(&loop->mutex);
    pthread_mutex_destroy(&loop->run_lock);
    free(loop);
}

static int start(const char *name, bool serving, struct chassis_loop **ret_loop,
                 struct chassis_error *err)
{
    struct chassis_loop *loop = chassis_base_zalloc(sizeof *loop);
    snprintf(loop->name, sizeof loop->name, "%s", name);
    loop->executor.ops = &loop_ops;
    loop->executor.name = loop->name;
    loop->alarm_due_ns = UINT64_MAX;
    loop->wake_fd = loop->epoll_fd = -1;
    atomic_init(&loop->timer_fd, -1);
    loop->n_ready = 1;
    chassis_backup_poller_init(&loop->backup_poller, loop_backup_step, loop);
    loop->serving = serving;
    chassis_short_tasks_init(&loop->short_tasks);
    chassis_queue_init(&loop->inbox);
    chassis_queue_init(&loop->deferred);
    chassis_list_init(&loop->children);
    chassis_list_init(&loop->probes);
    pthread_mutex_init(&loop->mutex, NULL);
    pthread_mutex_init(&loop->run_lock, NULL);
    int rc = init_handles(loop);
    if (rc == 0) {
        rc = start_thread(loop);
    }
    if (rc != 0) {
        chassis_backup_poller_fini(&loop->backup_poller);
        loop_free(loop);
        return chassis_error_code(err, rc, "start event loop '%s'", name);
    }
    *ret_loop = loop;
    return 0;
}

int chassis_loop_start(const char *name, struct chassis_loop **ret_loop, struct chassis_error *err)
{
    return start(name, false, ret_loop, err);
}

int chassis_loop_start_serving(const char *name, struct chassis_loop **ret_loop,
                               struct chassis_error *err)
{
    return start(name, true, ret_loop, err);
}

void chassis_loop_stop(struct chassis_loop *loop)
{
    if (loop == NULL) {
        return;
    }
    loop_ask_to_stop(loop);
    pthread_join(loop->thread, NULL);
    loop_free(loop);
}
