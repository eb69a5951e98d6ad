/* Closing the entry ports of a Fuse whose certificate is revoked. Other machines refuse it anyway. The
 * instances on its own do not know of that, and would take calls into data that nobody else reads. */
#include <stdio.h>
#include <unistd.h>

#include "fuse/haproxy/internal.h"

/* Without the file, the next start does not resume. */
static void work_withdraw(struct fuse_haproxy_job *job)
{
    char path[256];
    snprintf(path, sizeof path, "%s/haproxy.cfg", job->haproxy->directory);
    unlink(path);
    pid_t master = job->stop != 0 ? job->stop : fuse_master_of_file(job->haproxy->directory);
    if (master != 0) {
        fuse_master_stop(master);
    }
}

static void on_withdrawn(struct fuse_haproxy *h, struct fuse_haproxy_job *job)
{
    job->stop = 0;
    h->master.pid = 0;
    haproxy_forget(h);
    h->must_look = h->changed = true;
    h->phase = FUSE_HAPROXY_IDLE;
}

void haproxy_withdraw_step(struct fuse_haproxy *h)
{
    if (h->standing != FUSE_HAPROXY_WITHDRAWING || h->servers.busy) {
        return;
    }
    chassis_log_error(h->options.log,
                      "Blueprint says that the certificate is revoked: stopping haproxy");
    h->standing = FUSE_HAPROXY_WITHDRAWN;
    h->resume_at_ns = h->save_at_ns = 0;
    h->phase = FUSE_HAPROXY_CHANGING;
    h->main.stop = h->master.pid;
    haproxy_job_post(h, &h->main, work_withdraw, on_withdrawn);
}

void fuse_haproxy_withdraw(struct fuse_haproxy *h, bool withdrawn)
{
    h->standing = withdrawn ? FUSE_HAPROXY_WITHDRAWING : FUSE_HAPROXY_WANTED;
    haproxy_schedule(h);
}
