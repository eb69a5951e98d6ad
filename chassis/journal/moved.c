#include "journal/moved.h"

#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "log/file.h"

static atomic_int exit_code = 2;

void journal_expect_repair(bool is_expected)
{
    exit_code = is_expected ? 1 : 2;
}

void journal_end_if_moved(struct chassis_disk *disk, struct chassis_file *lock,
                          const char *directory, struct chassis_logger *log)
{
    if (lock != NULL && disk->ops->has_moved != NULL && disk->ops->has_moved(lock, directory)) {
        chassis_log_fatal(log, JOURNAL_MOVED_TEXT, chassis_f_str("directory", directory));
        chassis_log_file_flush();
        if (!chassis_log_on(log, CHASSIS_LOG_FATAL)) {
            fputs(JOURNAL_MOVED_TEXT "\n", stderr);
        }
        _exit(exit_code);
    }
}
