#include "rig.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "os/files.h"
#include "os/future.h"
#include "os/os.h"

struct bench_rig rig;
static struct chassis_future *finished;
static struct chassis_error err;

void rig_init(const char *parent)
{
    snprintf(rig.directory, sizeof rig.directory, "%s/draft-bench-XXXXXX",
             parent != NULL ? parent : "/var/tmp");
    if (mkdtemp(rig.directory) == NULL) {
        die("%s: %s", rig.directory, strerror(errno));
    }
    chassis_log_set_level("", CHASSIS_LOG_WARN);
}

int rig_fini(void)
{
    return chassis_os_remove_tree(rig.directory) != 0;
}

void rig_start(const char *name)
{
    static char path[4200];
    snprintf(path, sizeof path, "%s/%s", rig.directory, name);
    rig.options = (struct chassis_journal_options){
        .disk = chassis_disk_posix(), .directory = path, .log = chassis_log_module("journal")};
    chassis_os_thread_start("loop", &rig.options.owner);
    chassis_os_thread_start("journal", &rig.options.writer);
    chassis_os_thread_start("prepare", &rig.options.preparer);
}

void rig_stop(void)
{
    chassis_os_thread_stop(rig.options.owner);
    chassis_os_thread_stop(rig.options.writer);
    chassis_os_thread_stop(rig.options.preparer);
}

static void run_step(void *data)
{
    void (**step)(void) = data;
    (*step)();
}

void rig_run(void (*step)(void))
{
    finished = chassis_future_new();
    chassis_os_post_call(rig.options.owner, run_step, &step);
    chassis_future_wait(finished);
}

void rig_done(void)
{
    chassis_future_done(finished);
}

void rig_open(void)
{
    if (chassis_journal_open(&rig.options, &rig.journal, &err) != 0) {
        CHASSIS_PANIC("%s", err.text);
    }
}

void rig_close(void)
{
    chassis_journal_close(rig.journal, chassis_future_done, finished);
}

static void open_scan(void *stream)
{
    if (chassis_journal_scan_open(rig.journal, *(uint32_t *)stream, 1, &rig.scan, &err) != 0) {
        CHASSIS_PANIC("%s", err.text);
    }
}

void rig_scan_open(uint32_t stream)
{
    chassis_os_call(rig.options.owner, open_scan, &stream);
}

void rig_scan_refresh(void)
{
    CHASSIS_ASSERT(chassis_journal_scan_refresh(rig.scan, &err) == 0);
    rig_done();
}

void rig_scan_close(void)
{
    chassis_journal_scan_close(rig.scan);
    rig_done();
}
