/* Reads on other threads that the journal waits for when it closes. */
#include "journal/internal.h"

static void job_done(struct chassis_task *task)
{
    struct journal_job *job = chassis_container_of(task, struct journal_job, task);
    struct chassis_journal *j = job->journal;
    chassis_list_remove(&job->link);
    job->done(job);
    if (j->closing) {
        journal_flush_soon(j);
    }
}

static void job_run(struct chassis_task *task)
{
    struct journal_job *job = chassis_container_of(task, struct journal_job, task);
    job->work(job);
    job->task.run = job_done;
    chassis_post(job->journal->owner, &job->task);
}

void journal_job_start(struct chassis_journal *j, struct journal_job *job,
                       struct chassis_executor *executor)
{
    job->journal = j;
    job->task.run = job_run;
    chassis_list_append(&j->jobs, &job->link);
    chassis_post(executor, &job->task);
}

void journal_jobs_drop(struct chassis_journal *j)
{
    while (!chassis_list_empty(&j->jobs)) {
        struct journal_job *job = chassis_list_entry(j->jobs.next, struct journal_job, link);
        chassis_list_remove(&job->link);
        job->drop(job);
    }
}
