/* The part of a write job that runs on the writer: write, sync, high-water mark. */
#include <errno.h>

#include "base/fault.h"
#include "journal/internal.h"
#include "os/os.h"

static _Noreturn void write_failed(struct chassis_journal *j, const char *what, uint32_t segment,
                                   int rc)
{
    chassis_log_fatal(j->log, "the journal cannot write", chassis_f_str("step", what),
                      chassis_f_str("directory", j->directory), chassis_f_u64("segment", segment),
                      chassis_f_code(rc));
    CHASSIS_PANIC("journal in '%s': %s segment %x: %s: ending the process, since what the disk "
                  "holds is unknown until it is read again",
                  j->directory, what, segment, chassis_status_text(rc));
}

static void write_parts(struct chassis_journal *j, struct part *parts)
{
    for (struct part *p = parts; p != NULL; p = p->next) {
        int rc = CHASSIS_FAULT("journal.write") ? -EIO
                                                : j->disk->ops->write(p->segment->file, p->offset,
                                                                      p->bytes.data, p->bytes.len);
        if (rc < 0) {
            write_failed(j, "write", p->segment->number, rc);
        }
        chassis_counter_add(j->bytes_written, p->bytes.len);
        j->steps++;
    }
}

static void sync_files(struct chassis_journal *j, const struct files *files)
{
    uint64_t begin = chassis_os_monotonic_ns();
    for (uint32_t i = 0; i < files->n; i++) {
        struct segment *seg = files->list[i];
        int rc = CHASSIS_FAULT("journal.sync") ? -EIO : j->disk->ops->sync(seg->file);
        if (rc < 0) {
            write_failed(j, "sync", seg->number, rc);
        }
        j->steps++;
    }
    chassis_histogram_observe(j->sync_seconds, (double)(chassis_os_monotonic_ns() - begin) / 1e9);
    chassis_counter_add(j->batches, 1);
}

/* Returns the job to the owner. A small job completes on this thread if the owner is idle. The
 * journal may be freed afterwards. */
static void job_done(struct chassis_journal *j)
{
    (j->write.alone ? chassis_dispatch : chassis_post)(j->owner, &j->write.done);
}

/* Writing and syncing are two tasks, so that a simulation can crash between them. */
static void write_run(struct chassis_task *task)
{
    struct write_job *job = chassis_container_of(task, struct write_job, task);
    struct chassis_journal *j = chassis_container_of(job, struct chassis_journal, write);
    write_parts(j, job->parts);
    if (job->synced) {
        chassis_post(j->writer, &job->sync);
    } else {
        job_done(j);
    }
}

static void sync_run(struct chassis_task *task)
{
    struct write_job *job = chassis_container_of(task, struct write_job, sync);
    struct chassis_journal *j = chassis_container_of(job, struct chassis_journal, write);
    uint8_t bytes[HIGH_WATER_SIZE];
    sync_files(j, &job->files);
    high_water_encode(bytes, &job->high_water);
    int rc = j->disk->ops->write(j->high_water_file, 0, bytes, sizeof bytes);
    if (rc == 0 && job->sync_high_water) {
        rc = j->disk->ops->sync(j->high_water_file);
    }
    if (rc < 0) {
        write_failed(j, "write the high-water mark for", (uint32_t)job->high_water.segment, rc);
    }
    job_done(j);
}

void journal_writer_init(struct chassis_journal *j)
{
    j->write.task.run = write_run;
    j->write.sync.run = sync_run;
}
