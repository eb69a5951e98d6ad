#include "journal/moved.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "journal/internal.h"
#include "log/file.h"

#define MOVED_TEXT "the data were moved, removed or replaced while in use"

static atomic_int exit_code = JOURNAL_MOVED_EXIT_CODE;

void journal_expect_repair(bool is_expected)
{
    exit_code = is_expected ? 1 : JOURNAL_MOVED_EXIT_CODE;
}

static _Noreturn void end_process(const char *directory, struct chassis_logger *log)
{
    chassis_log_fatal(log, MOVED_TEXT, chassis_f_str("directory", directory));
    chassis_log_file_flush();
    if (!chassis_log_on(log, CHASSIS_LOG_FATAL)) {
        fputs(MOVED_TEXT "\n", stderr);
    }
    _exit(exit_code);
}

void journal_end_if_moved(struct chassis_disk *disk, struct chassis_file *lock,
                          const char *directory, struct chassis_logger *log)
{
    if (lock != NULL && disk->ops->has_moved != NULL && disk->ops->has_moved(lock, directory)) {
        end_process(directory, log);
    }
}

uint32_t journal_find_open_segment(struct chassis_journal *j)
{
    bool is_listed = j->tail_segment - j->segments[0]->number < j->n_segments;
    return is_listed && journal_segment(j, j->tail_segment)->file != NULL ? j->tail_segment : 0;
}

void journal_end_if_gone(const struct chassis_journal *j, uint32_t open_segment)
{
    char path[JOURNAL_PATH_MAX];
    journal_end_if_moved(j->disk, j->lock, j->directory, j->log);
    journal_segment_path(path, j->directory, open_segment);
    if (open_segment != 0 && j->disk->ops->has_moved != NULL && access(path, F_OK) != 0 &&
        errno == ENOENT) {
        end_process(j->directory, j->log);
    }
}
